//! The part of the text report about random faults: those that a swarm drew, those that were held
//! back, and the nodes that were healed.

use elara_base::primitives::fault_kind::FaultKind;
use elara_base::words::join_list;
use elara_run::report::{Exposure, RunReport};

use crate::text::{count_of, hanging, with_thousands_separators, wrapped};

/// One fault of a kind, and several.
fn nouns(kind: &str) -> [String; 2] {
    let known = [
        (FaultKind::Crash, ["crash", "crashes"]),
        (FaultKind::Partition, ["partition", "partitions"]),
        (FaultKind::Pause, ["pause", "pauses"]),
        (FaultKind::PowerFailure, ["power failure", "power failures"]),
    ];
    match known.iter().find(|(known, _)| known.name() == kind) {
        Some((_, nouns)) => nouns.map(str::to_owned),
        None => [format!("{kind} fault"), format!("{kind} faults")],
    }
}

/// All that the system has been through.
pub(crate) fn injected(exposure: &Exposure) -> String {
    let mut faults = Vec::new();
    for (kind, &count) in exposure.faults.iter().filter(|(_, count)| **count > 0) {
        let noun = &nouns(kind)[usize::from(count > 1)];
        faults.push(format!("{} {noun}", with_thousands_separators(count)));
    }
    if exposure.steps > 0 {
        faults.push(format!("{} in a chosen order", count_of(exposure.steps, "step")));
    }

    let mut parts = vec![if faults.is_empty() { "none".to_owned() } else { join_list(faults) }];
    if let Some(changes @ 1..) = exposure.leader_changes {
        parts.push(format!("{} of leader", count_of(changes, "change")));
    }
    if exposure.operations_in_faults > 0 {
        let operations = count_of(exposure.operations_in_faults, "operation");
        parts.push(format!("{operations} overlapped a fault"));
    }
    parts.join("; ")
}

/// A sentence about what it has not been through; empty if nothing is missing.
pub(crate) fn untested(exposure: &Exposure) -> String {
    // Steps cut links and delay nodes without such faults.
    let implied = [FaultKind::Link, FaultKind::Partition, FaultKind::Pause].map(FaultKind::name);
    let mut missing = Vec::new();
    for (kind, &count) in &exposure.faults {
        if count == 0 && !(exposure.steps > 0 && implied.contains(&kind.as_str())) {
            missing.push(format!("no {}", nouns(kind)[0]));
        }
    }

    if exposure.lacks_failover() {
        missing.push("no other leader".to_owned());
    }
    if exposure.operations_in_faults == 0 && exposure.faults.values().any(|count| *count > 0) {
        missing.push("no operation during a fault".to_owned());
    }
    if exposure.lacks_losses() {
        missing.push("no loss of unsynced data".to_owned());
    }
    missing.extend(exposure.failing_commands().map(|command| format!("no success of `{command}`")));

    if missing.is_empty() { String::new() } else { format!("There was {}.", join_list(missing)) }
}

/// The rounds and the settings that a swarm drew, in lines of at most `width` columns.
pub fn drawn(run: &RunReport, width: usize) -> String {
    if run.overview.drawn.is_empty() {
        return String::new();
    }
    let mut text = String::from("Drawn by the seed (--drawn FILE saves it as a scenario)\n");
    for line in &run.overview.drawn {
        text += &hanging(line, "  ", width);
    }
    text.push('\n');
    text
}

/// The faults that were held back, counted by kind and reason, in lines of at most `width` columns.
pub fn held_back(run: &RunReport, width: usize) -> Vec<String> {
    let mut counts: Vec<(String, u64)> = Vec::new();
    for fault in &run.overview.held_back {
        let reason = run.with_names(&format!("{}: {}", fault.kind, fault.reason));
        match counts.iter_mut().find(|(other, _)| *other == reason) {
            Some((_, count)) => *count += 1,
            None => counts.push((reason, 1)),
        }
    }
    let line = |(reason, count): &(String, u64)| {
        let times = if *count == 1 { String::new() } else { format!("{count} times ") };
        wrapped(&format!("{times}{reason}"), width)
    };
    counts.iter().flat_map(line).collect()
}

/// The nodes that the recovery phase healed, if it did not heal all.
pub fn healed_nodes(run: &RunReport) -> Option<String> {
    let core = run.overview.health.core()?;
    let names: Vec<String> = core.iter().map(|&node| run.overview.name(node)).collect();
    Some(format!("only {} were healed", names.join(" ")))
}
