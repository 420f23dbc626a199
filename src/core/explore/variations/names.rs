//! Finds the names in a record that the code no longer has.
//!
//! A record names messages, timers and actions by their `Debug` text. After a renaming, its steps
//! cannot happen, so it would pass with the bug in place. But a fix may also keep a message from
//! being sent in just this run. So a name is *stale* only if many fresh seeds never show it either.

use elara_base::node::variant::timer_kind;
use elara_base::primitives::names::interned;
use elara_base::trace::HELLO;
use elara_base::words::join_list;
use elara_run::options::RunOptions;
use elara_run::report::{Exposure, RunReport};
use elara_run::systems::System;
use elara_run::{RunError, has_action, run_on};
use elara_scenario::{Scenario, ScenarioFile};
use elara_simulation::steps::plan::{MessageClass, MessageName, SYNC_WORK, Step};
use elara_simulation::world::fault::{ConcreteFault, MessageFault};

/// The seeds in which a name must be missing.
const SEEDS: u64 = 256;

/// The kinds of messages that are not the nodes' own.
const ELARAS_KINDS: [&str; 4] = ["request", "reply", HELLO, MessageClass::ALL_KINDS];

/// Something that a record names, as an [`Exposure`] counts it.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Name {
    Message(&'static str),
    Timer(&'static str),
    /// Its whole text.
    Action(&'static str),
}

impl Name {
    fn of_timer(text: &str) -> Self {
        Self::Timer(timer_kind(&format_args!("{text}")))
    }

    fn occurs_in(self, exposure: &Exposure) -> bool {
        match self {
            Self::Message(kind) => exposure.messages.contains_key(kind),
            Self::Timer(kind) => exposure.timers.contains_key(kind),
            Self::Action(_) => false,
        }
    }

    fn phrase(self) -> String {
        match self {
            Self::Message(kind) => format!("the message `{kind}`"),
            Self::Timer("") => "a timer that is no variant of an enum".to_owned(),
            Self::Timer(kind) => format!("the timer `{kind}`"),
            Self::Action(text) => format!("the action `{text}`"),
        }
    }
}

/// Checks that the messages, timers and actions of a record of Rust nodes still exist. `replay` is
/// its run.
///
/// # Errors
/// The stale names, and the fix.
pub fn check(
    system: &dyn System,
    record: &ScenarioFile,
    replay: &RunReport,
    stop: &(dyn Fn() -> bool + Sync),
) -> Result<(), RunError> {
    let scenario = &record.scenario;
    if system.description().ships_with_elara || !scenario.host().can_be_stepped() {
        return Ok(());
    }

    let mut missing = Vec::new();
    for name in names_in(scenario) {
        match name {
            // The generators of actions tell at once which ones exist.
            Name::Action(text) if !has_action(system, scenario, text)? => {
                return Err(stale(&[name]));
            }
            Name::Message(_) | Name::Timer(_) if !name.occurs_in(&replay.exposure) => {
                missing.push(name);
            }
            _ => {}
        }
    }
    if missing.is_empty() {
        return Ok(());
    }

    let Some(search) = record.origin().or_else(|| system.default_scenario()?.ok()) else {
        return Ok(());
    };
    for seed in 1..=SEEDS {
        let without = scenario.without.clone();
        let options = RunOptions { seed: Some(seed), without, ..RunOptions::default() };
        let run = run_on(system, &search, &options)?;

        missing.retain(|name| !name.occurs_in(&run.exposure));
        if missing.is_empty() || stop() {
            return Ok(());
        }
    }

    Err(stale(&missing))
}

fn stale(names: &[Name]) -> RunError {
    let names = join_list(names.iter().map(|name| name.phrase()).collect());
    RunError::new(format!(
        "the record names {names}, which the nodes no longer have, so it tests nothing; after a \
         renaming, edit the record too, and after a removal, delete it"
    ))
}

/// The names in the steps and the faults of a scenario, each once.
fn names_in(scenario: &Scenario) -> Vec<Name> {
    let in_steps = scenario.steps.iter().flatten().filter_map(|step| match step {
        Step::Deliver(MessageName { kind, .. }) | Step::Lose(Some(MessageClass { kind, .. })) => {
            Some(Name::Message(kind))
        }
        Step::Timer { name, .. } => Some(Name::of_timer(name)),
        Step::Stall { work, .. } if **work != *SYNC_WORK => Some(Name::of_timer(work)),
        Step::Action { action, .. } => Some(Name::Action(action)),
        _ => None,
    });
    let in_faults = scenario.faults.iter().filter_map(|scheduled| match &scheduled.fault {
        ConcreteFault::Action { action: Some(action), .. } => Some(Name::Action(action)),
        ConcreteFault::Message(MessageFault { kind: Some(kind), .. }) => {
            Some(Name::Message(interned(kind)))
        }
        _ => None,
    });

    let mut names = Vec::new();
    for name in in_steps.chain(in_faults) {
        let is_elaras = matches!(name, Name::Message(kind) if ELARAS_KINDS.contains(&kind));
        if !is_elaras && !names.contains(&name) {
            names.push(name);
        }
    }
    names
}
