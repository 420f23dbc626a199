//! The notable events of a run, each as a sentence. Short reports, verbose reports and the captions
//! of animations all choose from this one list.
//!
//! Faults, leaders and failed checks come from the overview that every run has. `effects` adds what
//! they meant for the clients, and `traced` the details that only a trace has. The steps that lead
//! to a violation are not chosen here, but in `elara-explanation`.

mod effects;
pub(crate) mod requests;
mod traced;

use elara_base::claim::{Claim, Role};
use elara_base::primitives::time::{Instant, nanos};
use elara_base::trace::{Fact, Stop};
use elara_base::words::Words;
use elara_checkers::Severity;
use elara_explanation::faults;
use elara_run::report::{Overview, RunReport};

use crate::text::span;

/// The subject of a notable event. Each report shows some topics.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Topic {
    /// The end of the set-up of real servers.
    Setup,
    /// Faults that hit nodes.
    Faults,
    /// Faults that cut links or repair something, as the schedule states them.
    CutsAndRepairs,
    /// Their results: links that are cut or healed, nodes that are back, and lost messages.
    FaultResults,
    /// Nodes that stop themselves.
    Exits,
    /// New leaders.
    Leaders,
    /// The leader that each member of a group names.
    Views,
    /// Nodes that take over keys or partitions.
    Owners,
    /// Candidates, and leaders that lose their quorum.
    Elections,
    /// The opinions of failure detectors.
    Members,
    /// Nodes that have read their log after a restart.
    Replays,
    /// Nodes that have got the entries which they had missed while they were down.
    CatchUps,
    /// Single operations.
    Clients,
    /// The attempts of the requests that a user has sent in the playground.
    Requests,
    /// Violations.
    Checks,
    /// Outages, detections and replays, which sum up a span of the run.
    Effects,
}

/// Whether the sentence about a fault says how long the fault will last.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Durations {
    Shown,
    /// For an animation, whose reader has not seen the end yet.
    Hidden,
}

/// One event, in words.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct NotableEvent {
    pub at: Instant,
    pub topic: Topic,
    pub text: String,
    /// The number of its event in the trace, if later events at the same time must not be shown
    /// with it.
    pub cut_after: Option<u64>,
}

impl NotableEvent {
    const fn new(at: Instant, topic: Topic, text: String) -> Self {
        Self { at, topic, text, cut_after: None }
    }
}

/// The events of a run that need no trace, in order of time.
pub(crate) fn events(
    run: &RunReport,
    words: &Words<'_>,
    durations: Durations,
) -> Vec<NotableEvent> {
    let overview = &run.overview;
    let end = Instant::from_nanos(run.virtual_ns);

    let mut events = Vec::new();
    if let Some(at) = overview.setup_end {
        let text = "the set-up is over: clients and faults begin".to_owned();
        events.push(NotableEvent::new(at, Topic::Setup, text));
    }
    events.extend(fault_events(overview, end, durations));
    events.extend(exits(overview, words, end));
    events.extend(leaders(overview, words));
    events.extend(violations(run));
    events.extend(effects::of(run));

    events.sort_by_key(|event| event.at);
    events
}

/// The [`events`] of a run and the further ones of its trace, if `is_wanted` accepts their time and
/// topic.
pub(crate) fn events_with_trace(
    run: &RunReport,
    words: &Words<'_>,
    is_wanted: impl Fn(Instant, Topic) -> bool,
) -> Vec<NotableEvent> {
    let mut events = events(run, words, Durations::Hidden);
    events.retain(|event| is_wanted(event.at, event.topic));
    events.extend(traced::of(run, words, is_wanted));

    events.sort_by_key(|event| event.at);
    events
}

fn fault_events(overview: &Overview, end: Instant, durations: Durations) -> Vec<NotableEvent> {
    // A sentence has no duration if its fault lasts beyond the time that the reader knows.
    let known_until = |at| if durations == Durations::Shown { end } else { at };

    let mut events = Vec::new();
    for span in &overview.faults {
        let cuts_links = !span.fault.severed_links(&overview.cluster).is_empty();
        let is_cut_or_repair = cuts_links || span.fault.is_repair();
        let topic = if is_cut_or_repair { Topic::CutsAndRepairs } else { Topic::Faults };
        let text = faults::describe(overview, span, known_until(span.from));
        events.push(NotableEvent::new(span.from, topic, text));
    }

    for outage in overview.power_losses.iter().filter(|outage| outage.is_repeat) {
        let until = known_until(outage.at);
        if let Some(text) =
            faults::describe_repeated_outage(overview, outage.node, outage.at, until)
        {
            events.push(NotableEvent::new(outage.at, Topic::Faults, text));
        }
    }
    events
}

/// A sentence for each time that a node has stopped itself, with whether it came back.
fn exits(overview: &Overview, words: &Words<'_>, end: Instant) -> Vec<NotableEvent> {
    let mut events = Vec::new();
    for downtime in overview.health.downtimes() {
        let Some(reason) = downtime.reason.exit_reason() else { continue };

        let stops = words.predicate(&Fact::Stopped(Stop::Exit(reason)));
        let back = if downtime.to < end {
            format!("it is back after {}", span(nanos(downtime.to.since(downtime.from))))
        } else {
            "it does not come back".to_owned()
        };
        let text = format!("{} {stops}; {back}", words.node(downtime.node));
        events.push(NotableEvent::new(downtime.from, Topic::Exits, text));
    }
    events
}

fn leaders(overview: &Overview, words: &Words<'_>) -> Vec<NotableEvent> {
    let mut events = Vec::new();
    for leader in &overview.leaders {
        let claim = Claim::Role { generation: leader.generation, role: Role::Leader, reason: None };
        let text = format!("{} {}", words.replica(leader.node, leader.group), words.claim(&claim));
        events.push(NotableEvent::new(leader.from, Topic::Leaders, text));
    }
    events
}

fn violations(run: &RunReport) -> Vec<NotableEvent> {
    let mut events = Vec::new();
    for violation in &run.violations {
        let mut text = format!("{} check fails", violation.checker);
        // The explanation has the messages of the violations that clients notice.
        if violation.severity() == Severity::InternalRule {
            text = format!("{text}: {}", violation.message);
        }
        events.push(NotableEvent::new(Instant::from_nanos(violation.at_ns), Topic::Checks, text));
    }
    events
}
