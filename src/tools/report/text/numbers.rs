//! The part of a verbose report that counts operations, messages and coverage, and has the
//! checkers' own evidence.

use std::collections::BTreeMap;

use elara_base::primitives::time::nanos;
use elara_run::report::{MessageCounts, ProcessorUsage, RunReport, ViolationReport};
use elara_scenario::checkers;

use crate::text::{Page, TextColor, comma_list, span, with_thousands_separators};
use crate::{chaos, metrics, operations};

/// All counts of a run, the evidence of each violation, and the checks that held.
pub(super) fn render(run: &RunReport, page: &mut Page) {
    statistics(run, page);
    page.field_lines("Held back", &chaos::held_back(run, page.value_width()));
    page.field_lines("Recovery phase", chaos::healed_nodes(run).as_slice());
    coverage(run, page);

    // The real duration is unknown if the run was one of many.
    let wall = if run.wall_ns == 0 { String::new() } else { format!(" in {}", span(run.wall_ns)) };
    let events = with_thousands_separators(run.events);
    let virtual_time = span(run.virtual_ns);
    page.field("Run", &format!("{virtual_time} of virtual time{wall}, {events} events"));
    page.line(&format!("digest {}", run.digest));
    if let Some(usage) = &run.usage {
        processor(usage, page);
    }

    for (index, violation) in run.violations.iter().enumerate() {
        evidence(violation, if index == 0 { "Evidence" } else { "" }, page);
    }
    page.wrapped_field("Held", &comma_list(&run.held));
    for (checker, reason) in &run.nothing_to_check {
        // Most built-in checkers that a system does not declare are about other kinds of systems.
        let is_irrelevant = run.overview.undeclared.contains(&checker.as_str())
            && checkers::entry(checker).is_some();
        if !is_irrelevant {
            page.wrapped_line(&format!("nothing to check for {checker}: {reason}"));
        }
    }
}

pub(crate) fn processor(usage: &ProcessorUsage, page: &mut Page) {
    let total = span(nanos(usage.times.iter().map(|(_, time)| time).sum()));
    let parts = usage.times.iter().filter(|(_, time)| !time.is_zero());
    let parts = comma_list(parts.map(|&(name, time)| format!("{name} {}", span(nanos(time)))));
    page.wrapped_field("CPU time", &format!("{total}: {parts}"));

    let [stops, steps] = [usage.stops, usage.single_steps].map(with_thousands_separators);
    page.line(&format!("{stops} stops of programs, {steps} of them single steps"));
}

fn statistics(run: &RunReport, page: &mut Page) {
    page.field("Operations", &operations::outcome_counts(run.operations));
    page.wrapped_line(&operations::failure_reasons(run));

    let window = run.metrics.service.measured;
    if window.length_ns > 0 {
        let [from, to] = [window.start(), window.end()].map(|time| span(time.as_nanos()));
        page.field("Measured", &format!("from {from} to {to}"));
    }
    page.field_lines("Metrics", &metrics::aligned(&metrics::cells(&run.metrics)));

    page.wrapped_field("Messages", &message_counts(run.messages));
    page.line(&format!("{} duplicated", with_thousands_separators(run.messages.duplicated)));

    let disk = run.disk;
    let [writes, syncs, bytes] =
        [disk.writes, disk.syncs, disk.bytes].map(with_thousands_separators);
    page.field("Disks", &format!("{writes} writes, {syncs} syncs, {bytes} bytes"));
    page.line(&format!(
        "{} sectors lost, {} torn",
        with_thousands_separators(disk.lost_sectors),
        with_thousands_separators(disk.torn_sectors)
    ));

    page.wrapped_field("Faults", &names_with_counts(&run.faults));
}

/// The messages that were sent, and what became of them.
pub(crate) fn message_counts(messages: MessageCounts) -> String {
    let [sent, delivered, lost, cut] =
        [messages.sent, messages.delivered, messages.lost, messages.cut]
            .map(with_thousands_separators);
    format!("{sent} sent, {delivered} delivered, {lost} lost, {cut} dropped by partitions")
}

fn coverage(run: &RunReport, page: &mut Page) {
    page.wrapped_field("Coverage", &names_with_counts(&run.coverage));
    let required = &run.overview.required_but_not_reached;
    if !required.is_empty() {
        let missing = format!("required, but never reached: {}", required.join(", "));
        page.line(&page.colors.paint(TextColor::Yellow, &missing));
    } else if !run.never_reached.is_empty() {
        page.wrapped_line(&format!("never reached: {}", run.never_reached.join(", ")));
    }
}

fn evidence(violation: &ViolationReport, name: &str, page: &mut Page) {
    page.wrapped_field(name, &format!("{}: {}", violation.checker, violation.message));
    for fact in &violation.evidence {
        page.line(&format!("  {fact}"));
    }
}

pub(crate) fn names_with_counts(counts: &BTreeMap<String, u64>) -> String {
    let entry = |(name, count): (_, &u64)| format!("{name} {}", with_thousands_separators(*count));
    comma_list(counts.iter().map(entry))
}
