//! The doubts that elara's own faults leave: they have hit nothing, or their effects have outlasted
//! them, so that a correct system could not recover.

use std::time::Duration;

use elara_base::primitives::time::Instant;
use elara_base::system::deployment::CHECK;
use elara_base::words::format_duration;
use elara_checkers::Violation;
use elara_checkers::registry::{self, PropertyKind};
use elara_scenario::Scenario;
use elara_simulation::outcome::{Downtime, MissedFault, Outcome};
use elara_simulation::world::assumptions::harms_disk;
use elara_simulation::world::fault::{Fault, Intervention, MachineFault, ScheduledFault, Target};

use crate::report::Overview;

const NEVER_STRUCK: &str = "the nemesis never struck";

/// A server that was started less than this ago may be about to give up again.
const START_MAX: Duration = Duration::from_secs(5);

/// Turns the violations that only say "it does not serve" into unknown verdicts, if the faults have
/// left real servers a good reason. Wrong answers and crashes stay violations.
pub fn withdraw_excused(outcome: &mut Outcome, recovery: Duration) {
    for (checker, violation) in std::mem::take(&mut outcome.violations) {
        let excuse = given_up(outcome, violation.at)
            .or_else(|| set_back(outcome, violation.at, recovery).filter(|_| checker != "forbid"));
        match excuse.filter(|_| needs_service(checker, &violation)) {
            Some(excuse) => {
                outcome.unknown.push((checker, violation.message.then("; but ").then(excuse)));
            }
            None => outcome.violations.push((checker, violation)),
        }
    }
}

fn needs_service(checker: &str, violation: &Violation) -> bool {
    match checker {
        CHECK | "commands" | "forbid" => true,
        // A server keeps ending, maybe for want of another one.
        "exit" => violation.ends_run,
        _ if violation.assumes_expiry => true,
        _ => registry::entry(checker).is_some_and(|it| it.kind == PropertyKind::Liveness),
    }
}

/// A clause about a server with a bad disk that has ended by itself, and is not back at this time.
fn given_up(outcome: &Outcome, at: Instant) -> Option<String> {
    let is_away = |it: &&Downtime| it.reason == "exit" && it.from <= at && at <= it.to + START_MAX;
    outcome.downtimes.iter().filter(is_away).find_map(|Downtime { node, from, .. }| {
        let mut earlier = outcome.faults.iter().filter(|it| it.from <= *from);
        let kind =
            earlier.find(|it| it.nodes.contains(node) && harms_disk(&it.fault))?.fault.kind();
        Some(format!("{node} has given up after the fault `{kind}`, as it may with a bad disk"))
    })
}

/// A clause about a clock that was so far ahead that its deadlines may not pass within the recovery.
fn set_back(outcome: &Outcome, at: Instant, recovery: Duration) -> Option<String> {
    let (node, step) = outcome.clock_setback.filter(|&(_, step)| recovery / 2 <= step)?;
    let is_after = outcome.phases.iter().any(|phase| phase.name == "quiet" && phase.from <= at);
    let step = format_duration(step);
    is_after.then(|| {
        format!("the clock of {node} was set back by {step}, so its leases may still last")
    })
}

/// The reason of a run in which no random fault took effect, with the fate of the first one.
pub fn why_never_struck(scenario: &Scenario, overview: &Overview) -> String {
    let is_harm = |fault: &Fault| !matches!(fault, Fault::Restart { .. } | Fault::Heal { .. });
    let first = (0..)
        .zip(scenario.faults.iter().chain(&overview.played.faults))
        .find(|(_, it)| it.can_be_held_back && is_harm(&it.fault));
    let Some((index, first)) = first else {
        return format!(
            "{NEVER_STRUCK}: no harmful fault was due within `duration`; shorten `every`"
        );
    };
    let reason = if overview.held_back.iter().any(|it| it.index == index) {
        "it would have broken an assumption of the system"
    } else {
        obstacle(index, scenario, overview)
    };
    format!("{NEVER_STRUCK}; as for its first {}, {reason}", first.fault.kind())
}

/// The reason why a scheduled fault never took effect.
pub fn why_missed(missed: &MissedFault, scenario: &Scenario, overview: &Overview) -> String {
    let (kind, index) = (missed.kind, missed.index);
    let reason = obstacle(index, scenario, overview);
    format!("the {kind} of faults[{index}] never took effect: {reason}")
}

fn obstacle(index: u32, scenario: &Scenario, overview: &Overview) -> &'static str {
    let has_begun = overview.faults.iter().any(|span| span.index == index);
    let scheduled = scenario.faults.iter().chain(&overview.played.faults).nth(index as usize);
    match scheduled {
        Some(ScheduledFault { fault, .. })
            if overview.leaders.is_empty()
                && fault
                    .targets()
                    .iter()
                    .any(|it| matches!(it, Target::Leader | Target::LeaderOf(_))) =>
        {
            "no node has ever reported that it leads"
        }
        Some(scheduled) if scheduled.trigger.is_some() && !has_begun => {
            "its trigger never occurred at a time when the fault had a target"
        }
        Some(ScheduledFault { fault: Fault::DropMessage(_), .. }) => "no such message was sent",
        Some(ScheduledFault { fault: Fault::Partition(_) | Fault::Link(_), .. }) if has_begun => {
            "there is no link between the nodes that it named"
        }
        Some(ScheduledFault { fault: Fault::Administer { .. }, .. }) if has_begun => {
            "its command did not succeed; `--logs DIR` keeps its output, and with `for` it may fail"
        }
        Some(ScheduledFault {
            fault: Fault::Machine { effect: MachineFault::Kernel(it), .. },
            ..
        }) if has_begun => match it {
            Intervention::KillProcess(_) | Intervention::PauseProcess(_) => {
                "no process had such a command line"
            }
            Intervention::ResetConnections(_) => "no such connection was open",
            Intervention::Execute(_) => {
                "its command failed or never started; `--logs DIR` keeps its output"
            }
        },
        Some(scheduled) if scheduled.fault.needs_administrator() => {
            "too many earlier changes were still unanswered, or no node matched"
        }
        Some(ScheduledFault { fault: Fault::Damage(_), .. }) => {
            "no matching node had such a file with data at that place"
        }
        Some(ScheduledFault { fault: Fault::Upgrade(_), .. }) => {
            "no matching node had that version"
        }
        Some(ScheduledFault { fault, .. })
            if !has_begun
                && fault.targets().iter().any(|it| {
                    it.contains(&|it| matches!(it, Target::LeaderOf(_) | Target::Role(_)))
                }) =>
        {
            "no running node had that role"
        }
        _ => "no matching node was up",
    }
}
