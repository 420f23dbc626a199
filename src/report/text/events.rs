//! The part "What happened" of a verbose report: each phase of the run, with its faults, leaders
//! and failed checks.

use elara_base::primitives::time::{Instant, nanos};
use elara_explanation::faults;
use elara_run::report::{Claim, Fact, Role, RunReport, Severity, Stop};

use crate::operations;
use crate::text::{Style, TextColor, course, precise, span, wrapped};

/// The width of the time before an event.
const TIME_COLUMNS: usize = 15;

pub(super) fn render(run: &RunReport, style: Style, text: &mut String) {
    let events = course::with_effects(run);
    *text += &format!("{}\n", style.colors.paint(TextColor::Bold, "What happened"));
    for (index, phase) in run.overview.phases.iter().enumerate() {
        // As precise as the times of the events, so that none of them seems to be outside its
        // phase.
        let [from, to] = [phase.from, phase.to].map(|at| match at.as_nanos() {
            nanos @ ..1_000_000_000 => span(nanos),
            _ => format!("{}s", precise(at).trim_end_matches(['s', '0']).trim_end_matches('.')),
        });
        let head = format!("{} {from} to {to}", phase.stage);
        let counts = phase.operations;
        let outcome =
            if counts.total() == 0 { String::new() } else { operations::outcome_counts(counts) };
        *text += format!("  {head:<22} {outcome}").trim_end();
        text.push('\n');
        // An event at the very end belongs to the last phase.
        let is_last = index + 1 == run.overview.phases.len();
        let within = |at: Instant| phase.from <= at && (at < phase.to || is_last);
        let in_phase: Vec<_> = events.iter().filter(|(at, _)| within(*at)).collect();
        for (at, event) in in_phase {
            *text += &event_lines(*at, event, style.width);
        }
    }
    text.push('\n');
}

/// An event after its time.
pub(super) fn event_lines(at: Instant, event: &str, width: usize) -> String {
    let mut text = String::new();
    for (index, line) in wrapped(event, width - TIME_COLUMNS).iter().enumerate() {
        let at = if index == 0 { precise(at) } else { String::new() };
        text += &format!("    {at:>9}  {line}\n");
    }
    text
}

/// The notable events, in order of time.
pub(super) fn events(run: &RunReport) -> Vec<(Instant, String)> {
    let overview = &run.overview;
    let end = Instant::from_nanos(run.virtual_ns);
    let words = overview.words();
    let faults = overview.faults.iter().map(|it| (it.from, faults::describe(overview, it, end)));
    let repeats = overview.power_losses.iter().filter(|outage| outage.is_repeat).filter_map(|it| {
        Some((it.at, faults::describe_repeated_outage(overview, it.node, it.at, end)?))
    });
    let faults = faults.chain(repeats);
    let leaders = overview.leaders.iter().map(|leader| {
        let elected =
            Claim::Role { generation: leader.generation, role: Role::Leader, reason: None };
        (
            leader.from,
            format!("{} {}", words.replica(leader.node, leader.group), words.claim(&elected)),
        )
    });
    let violations = run.violations.iter().map(|violation| {
        let mut text = format!("{} check fails", violation.checker);
        // The explanation explains the violations that clients notice.
        if violation.severity() == Severity::InternalRule {
            text = format!("{text}: {}", violation.message);
        }
        (Instant::from_nanos(violation.at_ns), text)
    });
    let exits = overview.health.downtimes().iter().filter_map(|exit| {
        let reason = exit.reason.exit_reason()?;
        let back = if exit.to < end {
            format!("it is back after {}", span(nanos(exit.to.since(exit.from))))
        } else {
            "it does not come back".to_owned()
        };
        let stops = words.predicate(&Fact::Stopped(Stop::Exit(reason)));
        Some((exit.from, format!("{} {stops}; {back}", words.node(exit.node))))
    });
    let setup = overview
        .setup_end
        .map(|at| (at, "the set-up is over: clients and faults begin".to_owned()));
    let mut events: Vec<(Instant, String)> =
        setup.into_iter().chain(faults).chain(exits).chain(leaders).chain(violations).collect();
    events.sort_by_key(|(at, _)| *at);
    events
}
