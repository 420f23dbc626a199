//! Where two runs diverge: the last event that both have, and its consequences in each of them.
//!
//! The first event that differs often explains little, because it may only be missing in one of the runs. So the report names the
//! cause, which both runs share, and for each run the consequences that the other run does not have:
//!
//! ```text
//! n2 receives message append-reply from n1. Then
//!   with majority-quorum:     n2 takes no such step
//!   without majority-quorum:  n2 knows index 2 to be committed; answers c0: ok
//! ```

use serde::Serialize;

use crate::kernel::sorted::SortedMap;
use crate::report::compare::words::{sentence, split_camel_case};
use crate::report::text::span;
use crate::run::report::{Claim, DiskAction, Event, Fact, RunReport, first_difference};
use crate::story;

/// The maximal number of consequences that are named.
const SHOWN_MAX: usize = 3;
/// The maximal number of characters in an excerpt of a message.
const EXCERPT_MAX: usize = 60;

const CLOSING: [char; 3] = [')', ']', '}'];

/// Where two runs diverge.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub struct Divergence {
    /// The time of the first event that differs.
    pub at_ns: u64,
    /// The number of events before it, which are the same.
    pub same_events: u64,
    /// The last cause that both runs share, in a sentence; empty if the differing events have no common cause.
    pub cause: String,
    /// The events that only the first run had then, and those that only the second one had, in words.
    pub then: [String; 2],
}

/// An event in words, and its importance.
struct Consequence {
    subject: String,
    clause: String,
    weight: u8,
}

impl Divergence {
    /// Where two runs diverge; `None` if they are the same.
    pub(super) fn of(runs: [&RunReport; 2]) -> Option<Self> {
        let (one, other) = first_difference(&runs[0].recording.trace, &runs[1].recording.trace)?;
        let first = [one, other];
        let events = first.into_iter().flatten();
        let number = events.clone().map(|event| event.number).min()?;
        let mut cause = events.clone().map(|event| event.cause).max().unwrap_or(0);
        let contents = runs.map(story::contents);
        let words = |side: usize, event: &Event| sentence(runs[side], event, &contents[side]);
        let all = [0, 1].map(|side| consequences(runs[side], cause, number, &contents[side]));
        let only = [0, 1].map(|side| only_in(&all[side], &all[1 - side]));
        let top_weight = only.each_ref().map(|it| it.iter().map(|it| it.weight).max().unwrap_or(0));
        // A coverage mark is not worth showing if the other run does something.
        let is_silent = |side: usize| top_weight[side] == 0 && top_weight[1 - side] > 0;
        let mut then = [0, 1].map(|side| {
            if is_silent(side) {
                String::new()
            } else {
                format_consequences(&only[side], top_weight[side])
            }
        });
        if then.iter().all(String::is_empty) {
            then = differing_events(runs, first, words);
            // The cause of only one of the two events does not explain the other one.
            if events.clone().any(|event| event.cause != cause) {
                cause = 0;
            }
        } else if let Some(silent) = then.iter().position(String::is_empty) {
            let actor = runs[0].recording.event(cause).and_then(|event| runs[0].endpoint_of(event));
            let actor = actor.map(|actor| runs[0].overview.endpoint_name(actor));
            then[silent] =
                format!("{} takes no such step", actor.unwrap_or_else(|| "the node".into()));
        }
        let cause = runs[0].recording.event(cause).map(|event| words(0, event));
        Some(Self {
            at_ns: events.map(|event| event.at.as_nanos()).min()?,
            same_events: number - 1,
            cause: cause.map(|(subject, clause)| format!("{subject} {clause}")).unwrap_or_default(),
            then,
        })
    }
}

/// The events from `number` on that one event caused directly.
fn consequences(
    run: &RunReport,
    cause: u64,
    number: u64,
    contents: &SortedMap<String, String>,
) -> Vec<Consequence> {
    let since = run.recording.trace.partition_point(|event| event.number < number);
    let events =
        run.recording.trace[since..].iter().filter(|event| cause > 0 && event.cause == cause);
    let consequences = events.map(|event| {
        let (subject, mut clause) = sentence(run, event, contents);
        if matches!(event.fact, Fact::TimerFired { .. }) {
            clause = format!("fires at {}", span(event.at.as_nanos()));
        }
        Consequence { subject, clause, weight: weight(&event.fact) }
    });
    consequences.collect()
}

/// Decisions are the most important events, coverage marks the least.
const fn weight(fact: &Fact) -> u8 {
    match fact {
        Fact::Marked(_) => 0,
        Fact::TimerFired { .. }
        | Fact::Claimed(Claim::Durable { .. } | Claim::Holds { .. } | Claim::Delivery(_))
        | Fact::Disk {
            action: DiskAction::Open | DiskAction::Read | DiskAction::Directory, ..
        } => 1,
        Fact::Disk { .. } | Fact::Sent { .. } => 2,
        // The node says why it decided so.
        Fact::Note(_) => 4,
        _ => 3,
    }
}

/// The consequences that the other run does not have.
fn only_in<'a>(own: &'a [Consequence], others: &[Consequence]) -> Vec<&'a Consequence> {
    let is_in_both = |it: &&Consequence| {
        others.iter().any(|other| (&other.subject, &other.clause) == (&it.subject, &it.clause))
    };
    own.iter().filter(|it| !is_in_both(it)).collect()
}

/// The consequences with this weight, as a sentence.
fn format_consequences(consequences: &[&Consequence], weight: u8) -> String {
    let mut sentences: Vec<String> = Vec::new();
    let mut last = "";
    for Consequence { subject, clause, .. } in consequences.iter().filter(|it| it.weight == weight)
    {
        let text = if subject == last { clause.clone() } else { format!("{subject} {clause}") };
        // The same message to several nodes is one clause.
        if let Some((action, receiver)) =
            text.rsplit_once(" to ").filter(|_| text.starts_with("sends message"))
            && let Some(previous) =
                sentences.last_mut().filter(|it| it.contains(&format!("{action} to ")))
        {
            *previous = format!("{} and {receiver}", previous.replace(" and ", ", "));
        } else if !sentences.contains(&text) {
            sentences.push(text);
        }
        last = subject;
    }
    sentences.truncate(SHOWN_MAX);
    sentences.join("; ")
}

/// The first events that differ. If they have the same words, their times or their contents differ.
fn differing_events<'a>(
    runs: [&'a RunReport; 2],
    events: [Option<&Event>; 2],
    words: impl Fn(usize, &Event) -> (String, String),
) -> [String; 2] {
    let texts = [0, 1].map(|side| {
        events[side].map_or_else(
            || "the run ends".to_owned(),
            |event| {
                let (subject, clause) = words(side, event);
                format!("{subject} {clause}")
            },
        )
    });
    let [Some(one), Some(other)] = events else { return texts };
    if texts[0] != texts[1] {
        return texts;
    }
    if one.at != other.at {
        let at = [one, other].map(|event| span(event.at.as_nanos()));
        return [0, 1].map(|side| format!("{} after {}", texts[side], at[side]));
    }
    let content = |side: usize, event: &Event| {
        runs[side].recording.texts.get(&event.number).map_or("", String::as_str)
    };
    let contents = [content(0, one), content(1, other)];
    if contents[0] == contents[1] {
        // The difference cannot be seen here, but in its consequences.
        let after = |run: &'a RunReport, event: &Event| {
            let from = run.recording.trace.partition_point(|it| it.number <= event.number);
            run.recording.trace[from..].iter()
        };
        let mut later = after(runs[0], one).zip(after(runs[1], other));
        let visible = later.find(|(one, other)| words(0, one) != words(1, other));
        return visible.map_or(texts, |(one, other)| {
            [words(0, one), words(1, other)].map(|(subject, clause)| format!("{subject} {clause}"))
        });
    }
    let [first, second] = [0, 1].map(|side| {
        let field = excerpt(contents[side], contents[1 - side]);
        // The case of quoted text is data, and may be the difference.
        if field.contains('"') { field } else { split_camel_case(&field) }
    });
    [format!("{}: {first}", texts[0]), format!("{}: {second}", texts[1])]
}

/// The first field of a text in which it differs from the other text.
fn excerpt(text: &str, other: &str) -> String {
    let same = text.chars().zip(other.chars()).take_while(|(one, other)| one == other);
    let same: usize = same.map(|(one, _)| one.len_utf8()).sum();
    let start = text[..same].rfind(", ").map_or(0, |comma| comma + 2);
    let rest = &text[start..];
    let end = rest[same - start..].find(", ").map_or(rest.len(), |comma| same - start + comma);
    let field: String = rest[..end].chars().take(EXCERPT_MAX).collect();
    // The brackets around the whole are not part of the field.
    let count = |text: &str, of: [char; 3]| text.matches(of).count();
    let mut field = field.trim_end();
    while let Some(inner) = field.strip_suffix(CLOSING)
        && count(field, CLOSING) > count(field, ['(', '[', '{'])
    {
        field = inner.trim_end();
    }
    field.to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kernel::ids::{GroupId, LogIndex, NodeId};
    use crate::kernel::time::Instant;
    use crate::report::sample;
    use crate::run::report::Endpoint;

    fn run(facts: Vec<(u64, Fact)>) -> RunReport {
        let mut run = sample::split_brain();
        let numbered = facts.into_iter().zip(1..);
        let event = |((cause, fact), number): ((u64, Fact), u64)| {
            let (at, node) = (Instant::from_nanos(number * 1_000_000), Some(NodeId(1)));
            Event { at, number, cause, node, group: GroupId(0), fact }
        };
        run.recording.trace = numbered.map(event).collect();
        run
    }

    fn delivered() -> (u64, Fact) {
        (0, Fact::Delivered { from: Endpoint(0), number: 1, kind: "append-reply" })
    }

    fn sync() -> (u64, Fact) {
        (1, Fact::Disk { action: DiskAction::Sync, bytes: 0, error: None })
    }

    fn commit() -> (u64, Fact) {
        (1, Fact::Claimed(Claim::Commit { index: LogIndex(2) }))
    }

    #[test]
    fn equal_runs_do_not_diverge() {
        let run = run(vec![delivered(), commit()]);
        assert_eq!(Divergence::of([&run, &run]), None);
    }

    #[test]
    fn a_divergence_names_the_shared_cause_and_what_only_one_run_does() {
        let (with, without) =
            (run(vec![delivered(), sync(), commit()]), run(vec![delivered(), commit()]));
        let divergence = Divergence::of([&with, &without]).expect("they differ");
        assert_eq!((divergence.at_ns, divergence.same_events), (2_000_000, 1));
        assert_eq!(divergence.cause, "e2 receives message append-reply from e1");
        assert_eq!(divergence.then, ["e2 syncs its disk", "e2 takes no such step"]);
    }

    #[test]
    fn events_with_different_causes_share_none() {
        let paused = (0, Fact::Paused);
        let (one, other) = (run(vec![delivered(), sync()]), run(vec![delivered(), paused, sync()]));
        let divergence = Divergence::of([&one, &other]).expect("they differ");
        assert_eq!((divergence.same_events, &*divergence.cause), (1, ""));
        assert_eq!(divergence.then, ["e2 syncs its disk", "e2 is paused"]);
    }

    #[test]
    fn events_with_the_same_words_are_told_apart_by_their_content() {
        let sent = |digest| {
            let (from, to) = (Endpoint(1), Endpoint(0));
            (1, Fact::Sent { from, to, number: 1, kind: "vote", digest })
        };
        let (mut one, mut other) =
            (run(vec![delivered(), sent(1)]), run(vec![delivered(), sent(2)]));
        one.recording.texts.insert(2, "Vote(Request { round: 1, wants: ChangesAfter(7) })".into());
        other.recording.texts.insert(2, "Vote(Request { round: 1, wants: Nothing })".into());
        let divergence = Divergence::of([&one, &other]).expect("they differ");
        let expected = [
            "e2 sends message vote to e1: wants: changes after (7)",
            "e2 sends message vote to e1: wants: nothing",
        ];
        assert_eq!(divergence.then, expected);
    }
}
