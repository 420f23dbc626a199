//! Adds to a report what only the system knows about its own invariants and checkers.

use elara_base::primitives::time::Instant;
use elara_checkers::PANIC;
use elara_checkers::{Property, ViolationKind, When};

use crate::report::RunReport;
use crate::systems::System;

/// Whether only the messages and states of the nodes can explain a violation of this property.
pub(super) fn needs_states(system: &dyn System, property: &Property) -> bool {
    *property == PANIC || property.is_liveness() || system.properties().contains(property)
}

/// Notes which of the system's `always` and `eventually` the run has judged.
pub(super) fn count_invariants(system: &dyn System, run: &mut RunReport) {
    for invariant in system.invariants() {
        let Property { name, when, .. } = invariant.property;
        let is_judged = run.held.iter().any(|held| held == name)
            || run.violations.iter().any(|found| found.checker == name);
        if when != When::Sometimes {
            run.exposure.invariants.insert(name.to_owned(), is_judged.into());
        }
    }
}

/// Adds the likely reason to each `eventually` that is false in a run in which nothing has happened
/// to the nodes, although they have actions; and to each measure that lacked a load.
pub(super) fn note_missing_actions(
    system: &dyn System,
    load_began: Option<Instant>,
    run: &mut RunReport,
) {
    const NOTE: &str = "; but until then, this run has no fault and no action. Actions are not \
        promised, so an invariant that needs one must say so, as in \
        \"if anybody has proposed, all decide\": \
        `!nodes.iter().any(|node| node.has_proposed) || nodes.iter().all(|node| node.has_decided)`";
    const LOAD_NOTE: &str = "; but this run has no fault. If an action hinders progress by design, \
        declare it with `.disruption(..)`; if a node need not progress, let its measure be `None`";
    const NO_LOAD_NOTE: &str = "; but the load is empty: the nodes have no actions, and clients \
        send nothing meanwhile. If the measure grows only with input, add `.action(..)`";

    let has_actions = system.description().has_actions();
    let is_undisturbed =
        run.overview.faults.is_empty() && run.messages.lost == 0 && run.exposure.steps == 0;

    for violation in &mut run.violations {
        let mut invariants = system.invariants().iter();
        let Some(invariant) = invariants.find(|found| found.property.name == violation.checker)
        else {
            continue;
        };

        let is_stuck = invariant.needs_load() && violation.found.kind == ViolationKind::Liveness;
        let is_false = invariant.property.when == When::Eventually && !invariant.needs_load();
        let is_after_load = load_began.is_some_and(|began| began.as_nanos() < violation.at_ns);
        let note = if is_stuck && !has_actions {
            NO_LOAD_NOTE
        } else if is_stuck && is_undisturbed {
            LOAD_NOTE
        } else if is_false && has_actions && !is_after_load && is_undisturbed {
            NOTE
        } else {
            continue;
        };
        violation.message.push_str(note);
        violation.found.message = violation.found.message.clone().then(note);
    }
}
