//! Runs an external program as the system under test. This needs Linux on x86-64 or arm64.

mod first_disks;

use elara_workloads::Workload;
use std::sync::{Arc, LazyLock};

use elara_base::node::host::Host;
use elara_base::system::{Description, OwnWorkload, SystemConfig};
use elara_base::trace::{Event, Fact, FaultKind};
use elara_checkers::Checker;
pub(crate) use elara_process::call_notes::with_call_notes;
use elara_process::catch_host_error;
use elara_process::hosts::{self, ProgramHost};
use elara_process::inputs::with_inputs;
pub use elara_process::inputs::{RunInputs, own_inputs};
pub use elara_process::source::name_frames;
pub use elara_process::source::source_location_of_disk_call;
pub(crate) use elara_process::{has_host_error, uncontrolled_sources};

use crate::RunError;
use crate::inputs::describe_changes;
pub(crate) use crate::programs::first_disks::first_disks;
use crate::report::ProcessorUsage;
use crate::systems::{HostRecord, HostResult, PlannedRun, Simulate, System};

impl System for ProgramHost {
    fn description(&self) -> &Arc<Description> {
        &self.0
    }

    fn host(&self, config: SystemConfig) -> Box<dyn Host> {
        self.nodes(&config)
    }

    fn checkers(&self, config: &SystemConfig) -> Vec<Box<dyn Checker>> {
        self.own_checkers(config)
    }

    /// Records the real files that the programs read. A failure of this machine becomes an error,
    /// so that the nodes are not blamed for it.
    fn around_run(&self, planned: &PlannedRun<'_>, run: Simulate<'_>) -> HostResult {
        elara_process::check_machine().map_err(RunError::of_machine)?;

        let scenario = planned.scenario;
        let folder = scenario.system.deployment.as_ref().map_or("", |servers| &servers.folder);
        let checked_run = || check_programs(planned).and_then(|()| run());
        let recorded_run = || with_inputs(scenario.inputs.as_ref(), folder.as_ref(), checked_run);
        let (((result, inputs), host_error), usage) =
            measure_usage(|| catch_host_error(recorded_run));

        if let Some(error) = host_error {
            return Err(RunError::of_machine(error));
        }
        if let Err(mut error) = result {
            if let Some(changes) = describe_changes(&inputs) {
                error.message = format!("{}\n{changes}", error.message);
            }
            return Err(error);
        }

        let usage = if planned.options.measures_usage { usage } else { None };
        Ok(HostRecord { inputs: Some(inputs), usage })
    }

    fn machine_notice(&self) -> Option<&'static str> {
        elara_process::check_machine().ok()?
    }
}

/// Checks that the programs of a run exist on this machine.
fn check_programs(planned: &PlannedRun<'_>) -> Result<(), RunError> {
    hosts::check(planned.config).map_err(RunError::of_machine)?;

    // Only `administer` commands can be checked here: the others may run a program that exists only
    // on a server's simulated disk.
    for (kind, command) in planned.scenario.commands_of_faults() {
        if kind == FaultKind::Administer {
            hosts::check_command(command).map_err(RunError::of_machine)?;
        }
    }
    Ok(())
}

/// Programs for Maelstrom, real servers, and services on tokio.
#[must_use]
pub fn programs() -> Vec<&'static dyn System> {
    static HOSTS: LazyLock<[ProgramHost; 3]> = LazyLock::new(|| {
        [hosts::maelstrom(), hosts::servers(), hosts::service()]
            .map(|host| ProgramHost(host.into()))
    });
    HOSTS.iter().map(|host| host as &dyn System).collect()
}

/// The systems `program` and `servers`, whose scenarios can also name these workloads of your own.
/// There are none on a platform that cannot run programs. They are never freed, so call it once.
#[must_use]
pub fn programs_with(workloads: &[&'static Workload]) -> Vec<&'static dyn System> {
    let mut systems: Vec<&dyn System> = Vec::new();
    for mut host in [hosts::maelstrom(), hosts::servers()] {
        host.workloads.extend(workloads.iter().map(|&own| own as &dyn OwnWorkload));
        systems.push(Box::leak(Box::new(ProgramHost(host.into()))));
    }
    systems
}

/// Executes `run`, and also returns its real cost. That is `None` if no thread of a program has
/// stopped for elara, which means that no program has run.
fn measure_usage<T>(run: impl FnOnce() -> T) -> (T, Option<ProcessorUsage>) {
    let (result, usage) = elara_process::measure_usage(run);
    let [starts, clients, servers, elara] = usage.times;
    let times = [("starts", starts), ("clients", clients), ("servers", servers), ("elara", elara)];
    let usage = ProcessorUsage { times, stops: usage.stops, single_steps: usage.single_steps };
    (result, (usage.stops > 0).then_some(usage))
}

/// The system calls at which two runs of a program diverge. `runs` has the trace of each run, and
/// the first event that differs.
pub(crate) fn diverging_calls<'a>(runs: [(&'a [Event], &Event); 2]) -> Option<[&'a Event; 2]> {
    let [one, other] = runs.map(|(trace, event)| calls_before(trace, event));
    let (one, other) =
        one.iter().zip(&other).find(|(one, other)| note_text(one) != note_text(other))?;
    Some([one, other])
}

/// The system calls of the event's node since its previous input, from the notes in the trace.
fn calls_before<'a>(trace: &'a [Event], last: &Event) -> Vec<&'a Event> {
    let before = trace.iter().rev().skip_while(|event| event.number >= last.number);
    let before = before.filter(|event| event.node == last.node);
    let is_input = |event: &&Event| {
        matches!(
            event.fact,
            Fact::Started { .. }
                | Fact::Delivered { .. }
                | Fact::Requested(_)
                | Fact::TimerFired { .. }
        )
    };

    let notes = before.take_while(|event| !is_input(event));
    let mut calls: Vec<&Event> = notes.filter(|event| note_text(event).is_some()).collect();
    calls.reverse();
    calls
}

fn note_text(event: &Event) -> Option<&str> {
    match &event.fact {
        Fact::Note(note) => Some(&note.text),
        _ => None,
    }
}
