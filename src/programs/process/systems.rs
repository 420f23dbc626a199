//! The systems whose nodes are real programs.

use std::sync::{Arc, LazyLock};

use elara_base::node::StackFrame;
use elara_base::node::host::Host;
use elara_base::primitives::ids::NodeId;
use elara_base::system::deployment::Deployment;
use elara_base::system::inputs::RecordedInputs;
use elara_base::system::{Description, OwnWorkload, SystemConfig};
use elara_base::trace::FaultKind;
use elara_checkers::Checker;
use elara_run::RunError;
use elara_run::inputs::describe_changes;
use elara_run::programs::Programs;
use elara_run::report::ProcessorUsage;
use elara_run::systems::{HostRecord, HostResult, PlannedRun, Simulate, System};
use elara_simulation::world::disk::DiskImage;
use elara_workloads::Workload;

use crate::call_notes::with_call_notes;
use crate::hosts::{self, ProgramHost};
use crate::inputs::with_inputs;
use crate::worker::with_worker_if_needed;
use crate::{catch_host_error, first_disks, inputs, source, uncontrolled_sources};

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
        crate::check_machine().map_err(RunError::of_machine)?;

        let scenario = planned.scenario;
        let folder = scenario.system.deployment.as_ref().map_or("", |servers| &servers.folder);
        let checked_run = || check_programs(planned).and_then(|()| with_worker_if_needed(run));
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
        Ok(HostRecord { inputs: Some(Arc::new(inputs)), usage, ..HostRecord::default() })
    }

    fn machine_notice(&self) -> Option<&'static str> {
        crate::check_machine().ok()?
    }

    fn programs(&self) -> Option<&dyn Programs> {
        Some(self)
    }
}

impl Programs for ProgramHost {
    fn first_disks(&self, deployment: &Deployment) -> Result<Arc<[DiskImage]>, String> {
        first_disks::first_disks(deployment)
    }

    fn has_host_error(&self) -> bool {
        crate::has_host_error()
    }

    fn watch_calls(&self, runs: &mut dyn FnMut()) -> Vec<String> {
        uncontrolled_sources(|| with_call_notes(runs)).1
    }

    fn place_of_disk_call(&self, node: NodeId, call: u64, run: &dyn Fn()) -> Option<String> {
        source::source_location_of_disk_call(node, call, run)
    }

    fn name_frames(&self, frames: Vec<&mut StackFrame>) {
        source::name_frames(frames);
    }

    fn own_inputs(&self) -> RecordedInputs {
        inputs::own_inputs()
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

/// Programs for Maelstrom and real servers, with further workloads. They are never freed.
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
    let (result, usage) = crate::measure_usage(run);
    let [starts, clients, servers, elara] = usage.times;
    let times = [("starts", starts), ("clients", clients), ("servers", servers), ("elara", elara)];
    let usage = ProcessorUsage { times, stops: usage.stops, single_steps: usage.single_steps };
    (result, (usage.stops > 0).then_some(usage))
}
