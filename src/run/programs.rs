//! Runs an external program as the system under test. This needs Linux on x86-64 or arm64.

mod first_disks;

use elara_base::node::host::Host;
use elara_base::system::{Description, SystemConfig};
use elara_base::trace::{Event, Fact};
use elara_checkers::Checker;
use elara_process::assertions::AssertionsHold;
pub use elara_process::call_notes::with_call_notes;
use elara_process::exit::Exit;
pub(crate) use elara_process::inputs::with_inputs;
pub use elara_process::inputs::{RunInputs, own_inputs};
use elara_process::program::ProgramSettings;
use elara_process::servers::checkers::OF_SERVERS;
pub use elara_process::source::name_frames;
pub use elara_process::source::place_of_disk_call;
use elara_process::workloads::{PROGRAM, SERVICE, WORKLOADS, Workload};
pub(crate) use elara_process::{catch_host_error, has_host_error};

pub(crate) use crate::programs::first_disks::first_disks;
use crate::systems::System;

impl System for Workload {
    fn description(&self) -> &'static Description {
        self.description
    }

    fn host(&self, config: SystemConfig) -> Box<dyn Host> {
        Self::host(self, &config)
    }

    fn checkers(&self, config: &SystemConfig) -> Vec<Box<dyn Checker>> {
        Self::checkers(self, config)
    }

    fn checker_names(&self) -> Vec<&'static str> {
        let checkers = Self::checkers(self, &SystemConfig::default_of(self.description));
        checkers.iter().map(|checker| checker.name()).chain(OF_SERVERS).collect()
    }

    fn runs_programs(&self) -> bool {
        true
    }

    fn check_options(&self, config: &SystemConfig) -> Result<(), String> {
        self.check(config)
    }

    fn check_command(&self, config: &SystemConfig, command: &str) -> Result<(), String> {
        Self::check_command(config, command)
    }

    fn check_machine(&self) -> Result<(), String> {
        elara_process::check_machine().map(drop)
    }

    fn machine_notice(&self) -> Option<&'static str> {
        elara_process::check_machine().ok()?
    }
}

/// The system of all services on tokio. Its option `program` is the test that defines the service and its clients.
#[derive(Clone, Copy, Debug)]
pub struct TokioService;

impl System for TokioService {
    fn description(&self) -> &'static Description {
        &SERVICE
    }

    fn host(&self, config: SystemConfig) -> Box<dyn Host> {
        ProgramSettings::of_service(config.text(PROGRAM)).host()
    }

    fn checkers(&self, _: &SystemConfig) -> Vec<Box<dyn Checker>> {
        vec![Box::new(Exit::default()), Box::new(AssertionsHold::default())]
    }

    fn runs_programs(&self) -> bool {
        true
    }

    fn check_options(&self, config: &SystemConfig) -> Result<(), String> {
        elara_process::command::check(&config.text(PROGRAM))
    }

    fn check_machine(&self) -> Result<(), String> {
        elara_process::check_machine().map(drop)
    }

    fn machine_notice(&self) -> Option<&'static str> {
        elara_process::check_machine().ok()?
    }
}

/// One system per workload, and that of services on tokio. The command of the program is an option of each.
#[must_use]
pub fn programs() -> Vec<&'static dyn System> {
    WORKLOADS
        .iter()
        .map(|workload| workload as &dyn System)
        .chain([&TokioService as &dyn System])
        .collect()
}

/// Explains why two runs of a program differ. `runs` has the trace of each run, and the first event that differs. The
/// explanation shows the system calls just before these events.
pub(crate) fn explain_divergence(runs: [(&[Event], &Event); 2]) -> Option<String> {
    let [one, other] = runs.map(|(trace, event)| calls_before(trace, event));
    let (one, other) = one.iter().zip(&other).find(|(one, other)| text(one) != text(other))?;
    Some(format!("\nbecause of these system calls:\n  {one}\n  {other}"))
}

/// The system calls of the event's node since its previous input, from the notes in the trace.
fn calls_before<'a>(trace: &'a [Event], last: &Event) -> Vec<&'a Event> {
    let before = trace.iter().rev().skip_while(|event| event.number >= last.number);
    let before = before.filter(|event| event.node == last.node);
    let is_input = |event: &&Event| {
        let input = &event.fact;
        matches!(input, Fact::Started { .. } | Fact::Delivered { .. } | Fact::Requested(_))
            || matches!(input, Fact::TimerFired { .. })
    };
    let notes = before.take_while(|event| !is_input(event));
    let mut calls: Vec<&Event> = notes.filter(|event| text(event).is_some()).collect();
    calls.reverse();
    calls
}

fn text(event: &Event) -> Option<&str> {
    match &event.fact {
        Fact::Note(note) => Some(&note.text),
        _ => None,
    }
}
