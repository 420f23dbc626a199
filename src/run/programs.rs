//! Runs an external program as the system under test. This needs Linux on x86-64 or arm64.

mod first_disks;

use elara_base::node::host::Host;
use elara_base::system::{Description, OwnWorkload, SystemConfig};
use elara_base::trace::{Event, Fact};
use elara_checkers::Checker;
pub(crate) use elara_process::call_notes::with_call_notes;
use elara_process::hosts::{self, MAELSTROM, ProgramHost, SERVERS, SERVICE};
pub(crate) use elara_process::inputs::with_inputs;
pub use elara_process::inputs::{RunInputs, own_inputs};
pub use elara_process::source::name_frames;
pub use elara_process::source::source_location_of_disk_call;
pub(crate) use elara_process::{catch_host_error, has_host_error, uncontrolled_sources};

pub(crate) use crate::programs::first_disks::first_disks;
use crate::report::ProcessorUsage;
use crate::systems::System;

impl System for ProgramHost {
    fn description(&self) -> &'static Description {
        self.0
    }

    fn host(&self, config: SystemConfig) -> Box<dyn Host> {
        self.nodes(&config)
    }

    fn checkers(&self, config: &SystemConfig) -> Vec<Box<dyn Checker>> {
        self.own_checkers(config)
    }

    fn check_options(&self, config: &SystemConfig) -> Result<(), String> {
        hosts::check(config)
    }

    fn check_command(&self, command: &str) -> Result<(), String> {
        hosts::check_command(command)
    }

    fn check_machine(&self) -> Result<(), String> {
        elara_process::check_machine().map(drop)
    }

    fn machine_notice(&self) -> Option<&'static str> {
        elara_process::check_machine().ok()?
    }
}

/// Programs for Maelstrom, real servers, and services on tokio.
#[must_use]
pub fn programs() -> Vec<&'static dyn System> {
    static HOSTS: [ProgramHost; 3] =
        [ProgramHost(&MAELSTROM), ProgramHost(&SERVERS), ProgramHost(&SERVICE)];
    HOSTS.iter().map(|host| host as &dyn System).collect()
}

/// The systems `program` and `servers`, whose scenarios can also name these workloads of your own.
/// There are none on a platform that cannot run programs. They are never freed, so call it once.
#[must_use]
pub fn programs_with(workloads: &'static [&'static dyn OwnWorkload]) -> Vec<&'static dyn System> {
    let host = |host| ProgramHost(Box::leak(Box::new(Description { workloads, ..host })));
    [MAELSTROM, SERVERS].map(|base| Box::leak(Box::new(host(base))) as &dyn System).into()
}

/// Executes `run`, and also returns its real cost. That is `None` if no thread of a program has
/// stopped for elara, which means that no program has run.
pub fn measure_usage<T>(run: impl FnOnce() -> T) -> (T, Option<ProcessorUsage>) {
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
