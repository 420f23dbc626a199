//! The parts of a scenario that a finished run has not tested. Each makes it *unknown*.

use elara_base::primitives::time::Instant;
use elara_base::trace::FaultKind;
use elara_base::words::{count_of, format_duration};
use elara_checkers::{Property, Verdict};
use elara_scenario::Scenario;
use elara_simulation::outcome::{MissedFault, Outcome};
use elara_simulation::world::fault::{
    ConcreteFault, Intervention, MachineFault, ScheduledFault, Target,
};
use elara_workloads::commands::COMMANDS;

use crate::report::{Overview, RunReport};

/// The reason for the verdict *unknown* if there was no data that the faults could have harmed.
pub const NO_UPDATE: &str = "no update was acknowledged before the recovery phase; raise \
    `workload.timeout` or `duration`, or make the faults milder";

const NO_FAULT: &str = "the nemesis injected no fault";

const NO_STEP: &str = "the run could take no step: it had no message, request or action, and no \
    timer within reach; if the nodes have long timers, raise `duration`";

/// Adds a reason for each gap: coverage points that were not reached, checkers that could not
/// decide or are required but vacuous, unbound roles, faults that had no effect, and missing final
/// reads.
pub fn add(report: &mut RunReport, scenario: &Scenario, outcome: &Outcome, overview: &Overview) {
    let unreached = overview.required_but_not_reached.iter().map(|point| {
        format!("the run never reached {point}, a coverage point that the scenario requires")
    });
    let mut gaps: Vec<String> = unreached.collect();

    // Undecided checkers are listed before vacuous ones. A checker that has reported a violation is
    // not vacuous, because it has tested something.
    let mut vacuous = Vec::new();
    for (property @ Property { name, is_required, .. }, verdict) in &outcome.verdicts {
        let is_violated = outcome.violations.iter().any(|(violated, _)| violated == property);
        match verdict {
            Verdict::Unknown(reason) => gaps.push(format!("{name}: {reason}")),
            Verdict::Vacuous(reason) if *is_required && !is_violated => {
                vacuous.push(format!("{name}: {reason}"));
            }
            _ => {}
        }
    }
    let first_vacuous = report.unknown_because.len() + gaps.len();
    report.idle_reasons.extend(first_vacuous..first_vacuous + vacuous.len());
    gaps.append(&mut vacuous);

    // The texts so far may call a node `node#0`.
    for gap in &mut gaps {
        *gap = overview.with_names(gap);
    }

    gaps.extend(unbound_roles(overview));
    for &MissedFault { kind, index, .. } in &outcome.missed {
        let reason = why_no_effect(index, scenario, overview);
        gaps.push(format!("the {kind} of faults[{index}] never took effect: {reason}"));
    }

    // Missing final reads matter if a checker that relies on them is required, or has passed.
    let needs_reads = |(property, verdict): &(Property, Verdict)| {
        property.needs_final_reads && (property.is_required || *verdict == Verdict::Ok)
    };
    if outcome.unfinished_reads > 0 && outcome.verdicts.iter().any(needs_reads) {
        let reads = count_of(outcome.unfinished_reads, "final read");
        gaps.push(format!("{reads} never succeeded, so the final state is not known"));
    }
    report.unknown_because.append(&mut gaps);
}

/// The number of gaps that another seed may not have: faults without effect, unbound roles, and
/// measures that no node had. A command that has failed is not among them, because its failure may
/// show a bug.
pub fn count_chance_misses(outcome: &Outcome, overview: &Overview, measures: &[Property]) -> usize {
    let is_failed_command = |missed: &MissedFault| {
        matches!(missed.kind, FaultKind::Administer | FaultKind::Execute)
            && overview.faults.iter().any(|span| span.index == missed.index)
    };
    let faults = outcome.missed.iter().filter(|missed| !is_failed_command(missed)).count();
    let lacks_measure = |(property, verdict): &&(Property, Verdict)| {
        matches!(verdict, Verdict::Vacuous(_)) && measures.contains(property)
    };
    let measures = outcome.verdicts.iter().filter(lacks_measure).count();
    faults + measures + usize::from(unbound_roles(overview).is_some())
}

/// Describes the first of the scenario's `roles` for which no nodes were found, if there is one.
fn unbound_roles(overview: &Overview) -> Option<String> {
    let is_bound = |index| overview.roles.iter().any(|role| role.index == index);
    let mut roles = (0..).zip(&overview.cluster.roles);
    let (_, role) = roles.find(|(index, _)| !is_bound(*index))?;

    let at = format_duration(role.at.since(Instant::ZERO));
    let why =
        if overview.leaders.is_empty() { "; no node has ever reported that it leads" } else { "" };
    Some(format!("the roles at {at} were never bound, because no nodes matched all of them{why}"))
}

/// Returns [`NO_UPDATE`] if the run needed an update before its recovery phase, and had none.
pub fn why_no_update(
    scenario: &Scenario,
    outcome: &Outcome,
    overview: &Overview,
) -> Option<String> {
    // A command may work for the whole run.
    if !outcome.has_updates || scenario.workload.kind == Some(COMMANDS) {
        return None;
    }
    // A script may be written to show that its few updates are refused.
    if scenario.workload.script.is_some() {
        return None;
    }

    let recovery = overview.health.recovery_since()?;
    if outcome.first_update.is_some_and(|first| first <= recovery) {
        return None;
    }
    Some(NO_UPDATE.to_owned())
}

/// Explains why no random fault took effect, by saying what prevented the first one.
pub fn why_no_fault(scenario: &Scenario, overview: &Overview) -> String {
    if overview.played.steps.is_some() {
        return NO_STEP.to_owned();
    }

    let first = (0..)
        .zip(scenario.faults.iter().chain(&overview.played.faults))
        // Only random faults can be held back.
        .find(|(_, scheduled)| scheduled.can_be_held_back && scheduled.fault.is_disturbance());

    let Some((index, first)) = first else {
        return format!("{NO_FAULT}: no harmful fault was due within `duration`; shorten `every`");
    };

    let reason = if overview.held_back.iter().any(|fault| fault.index == index) {
        "it would have broken an assumption of the system"
    } else {
        why_no_effect(index, scenario, overview)
    };
    format!("{NO_FAULT}; as for its first {}, {reason}", first.fault.kind())
}

/// The reason why the fault at this index of the schedule never took effect.
fn why_no_effect(index: u32, scenario: &Scenario, overview: &Overview) -> &'static str {
    const NO_NODE: &str = "no matching node was up";

    let scheduled = scenario.faults.iter().chain(&overview.played.faults).nth(index as usize);
    let Some(ScheduledFault { fault, trigger, .. }) = scheduled else { return NO_NODE };
    let has_begun = overview.faults.iter().any(|span| span.index == index);

    let is_leader = |target: &Target| matches!(target, Target::Leader | Target::LeaderOf(_));
    if overview.leaders.is_empty() && fault.targets().into_iter().any(is_leader) {
        return "no node has ever reported that it leads";
    }
    if trigger.is_some() && !has_begun {
        return "its trigger never occurred at a time when the fault had a target";
    }

    let is_role = |target: &Target| matches!(target, Target::LeaderOf(_) | Target::Role(_));
    let targets_role = fault.targets().iter().any(|target| target.contains(&is_role));
    match fault {
        ConcreteFault::Message(_) => "no such message was sent",
        ConcreteFault::Partition(_) | ConcreteFault::Link(_) if has_begun => {
            "there is no link between the nodes that it named"
        }
        ConcreteFault::Administer { .. } if has_begun => {
            "its command did not succeed; `--logs DIR` keeps its output, and with `for` it may fail"
        }
        ConcreteFault::Machine { effect: MachineFault::Kernel(action), .. } if has_begun => {
            match action {
                Intervention::KillProcess(_) | Intervention::PauseProcess(_) => {
                    "no process had such a command line"
                }
                Intervention::PauseThread(_) => {
                    "no process had such a command line, or it wrote and sent too little meanwhile"
                }
                Intervention::ResetConnections => "no connection was open",
                Intervention::ResetBeforeWrite(_) => "the node wrote too seldom to another one",
                Intervention::Cancel(_) => "no handler waited often enough",
                Intervention::FailPut(_) => "no `ObjectStore` got a put that can have this error",
                Intervention::Execute(_) => {
                    "its command failed or never started; `--logs DIR` keeps its output"
                }
            }
        }
        ConcreteFault::Machine { effect: MachineFault::Network(_), .. } if has_begun => {
            "no call that can have this error was made meanwhile"
        }
        _ if fault.needs_administrator() => {
            "too many earlier changes were still unanswered, or no node matched"
        }
        ConcreteFault::Action { .. } => "no matching node was up and had such an action",
        ConcreteFault::Damage(_) => "no matching node had such a file with data at that place",
        ConcreteFault::Upgrade(_) => "no matching node had that version",
        _ if targets_role && !has_begun => "no running node had that role",
        _ => NO_NODE,
    }
}
