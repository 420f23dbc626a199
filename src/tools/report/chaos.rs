//! The part of the text report about random faults: those that a swarm drew, those that were held
//! back, and the nodes that were healed.
//!
//! A *swarm* is the random mix of faults and settings that a seed chooses. A fault is *held back*
//! if it was not injected because it would have broken an assumption of the system.

use elara_run::report::RunReport;

use crate::text::{hanging, wrapped};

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
