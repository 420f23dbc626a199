//! Where two runs diverge: the last event that both have, and its consequences in each of them.
//!
//! The first event that differs often explains little, because it may only be missing in one of the
//! runs. So the report names the cause, which both runs share, and for each run the consequences
//! that the other run does not have:
//!
//! ```text
//! n2 receives message append-reply from n1. Then
//!   with majority-quorum:     n2 counts index 2 as committed only at 1.15s
//!   without majority-quorum:  n2 counts index 2 as committed; answers c0: ok
//! ```

use std::mem::discriminant;

use elara_base::claim::Claim;
use elara_base::node::disk::DiskAction;
use elara_base::primitives::sorted::SortedSet;
use elara_base::trace::{Endpoint, Event, Fact, first_difference};
use elara_base::words::{Sentence, Words, pictures};
use elara_run::report::RunReport;
use serde::Serialize;

use crate::text::span;

/// The maximal number of consequences that are named.
const SHOWN_MAX: usize = 3;
/// The maximal number of consequences of one event that are compared.
const COMPARED_MAX: usize = 2_000;
/// The maximal number of characters in an excerpt.
const EXCERPT_MAX: usize = 40;

/// Where two runs diverge.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub struct Divergence {
    /// The time of the first event that differs.
    pub at_ns: u64,
    /// The number of events before it, which are the same.
    pub same_events: u64,
    /// The last cause that both runs share, in a sentence; empty if the differing events have no
    /// common cause.
    pub cause: String,
    /// The events that only the first run had then, and those that only the second one had, in
    /// words.
    pub then: [String; 2],
}

impl Divergence {
    /// Says how long the runs are the same, without a full stop.
    pub(crate) fn sentence(&self) -> String {
        let Self { at_ns, same_events, cause, .. } = self;
        if *same_events == 0 {
            return "The runs differ from the beginning".to_owned();
        }

        let how_long =
            if *at_ns == 0 { "at first".into() } else { format!("for {}", span(*at_ns)) };
        let until = if cause.is_empty() { String::new() } else { format!(", until {cause}") };
        format!("The runs are the same {how_long}{until}")
    }

    /// Where two runs diverge; `None` if they are the same.
    pub(super) fn of(runs: [&RunReport; 2]) -> Option<Self> {
        let (one, other) = first_difference(&runs[0].recording.trace, &runs[1].recording.trace)?;
        let first = [one, other];
        let events = first.into_iter().flatten();
        let number = events.clone().map(|event| event.number).min()?;
        // Of two different causes, take the later one. The number 0 stands for no cause.
        let cause = events.clone().map(|event| event.cause).max().unwrap_or(0);
        let mut cause = runs[0].recording.event(cause);
        let words = runs.map(RunReport::words);

        // For each run, the consequences of the cause that the other run does not have.
        let all = runs.map(|run| consequences(run, cause, number));
        let only = [0, 1].map(|side| {
            let is_unique =
                |event: &&Event| !all[1 - side].iter().any(|other| are_alike(event, other));
            all[side].iter().copied().filter(is_unique).collect::<Vec<_>>()
        });

        // Only the most important ones are named.
        let top = only
            .each_ref()
            .map(|events| events.iter().map(|event| importance(&event.fact)).max().unwrap_or(0));
        let mut then = [0, 1].map(|side| {
            // A coverage point is not worth showing if the other run does something.
            if top[side] == 0 && top[1 - side] > 0 {
                return String::new();
            }
            let is_top = |event: &&Event| importance(&event.fact) == top[side];
            let shown: Vec<&Event> = only[side].iter().copied().filter(is_top).collect();
            in_words(&shown, &words[side])
        });

        if then[0] == then[1] {
            // The consequences read the same, or there are none: describe the events themselves.
            then = differing_events(runs, first, &words);
            // The cause of only one of the two events does not explain the other one.
            cause = cause.filter(|cause| events.clone().all(|event| event.cause == cause.number));
        } else if let Some(idle) = then.iter().position(String::is_empty) {
            // One run does nothing special here. It may do later what the other run does now.
            let mut later = runs[idle].recording.events_from(number).iter();
            let delayed =
                later.find(|event| only[1 - idle].iter().any(|step| catches_up(event, step)));
            let actor = cause.and_then(|cause| words[0].endpoint_of(cause));
            let actor = actor.map_or_else(|| "the node".into(), |actor| words[0].endpoint(actor));
            then[idle] = match delayed {
                Some(event) => {
                    format!("{} only at {}", brief(event, &words[idle]), span(event.at.as_nanos()))
                }
                None => format!("{actor} does not do what it does in the other run"),
            };
        }

        Some(Self {
            at_ns: events.map(|event| event.at.as_nanos()).min()?,
            same_events: number - 1,
            cause: cause.map(|cause| brief(cause, &words[0]).to_string()).unwrap_or_default(),
            then,
        })
    }
}

/// An event in words, without its details.
fn brief(event: &Event, words: &Words<'_>) -> Sentence {
    Sentence { detail: String::new(), ..words.sentence(event) }
}

/// The events from `number` on that one event caused directly.
fn consequences<'a>(run: &'a RunReport, cause: Option<&Event>, number: u64) -> Vec<&'a Event> {
    let Some(cause) = cause else { return Vec::new() };
    let later = run.recording.events_from(number).iter();
    later.filter(|event| event.cause == cause.number).take(COMPARED_MAX).collect()
}

/// Whether two events are the same step, though perhaps with other contents. A timer is only the
/// same at the same time.
fn are_alike(one: &Event, other: &Event) -> bool {
    let are_alike = match (&one.fact, &other.fact) {
        (Fact::Sent { to, kind, .. }, Fact::Sent { to: other_to, kind: other_kind, .. }) => {
            (to, kind) == (other_to, other_kind)
        }
        (Fact::Replied { to, reply, .. }, Fact::Replied { to: other_to, reply: other, .. }) => {
            (to, reply.get().map(discriminant)) == (other_to, other.get().map(discriminant))
        }
        (
            Fact::Disk { action, bytes, error, .. },
            Fact::Disk { action: other_action, bytes: other_bytes, error: other_error, .. },
        ) => (action, bytes, error) == (other_action, other_bytes, other_error),
        (Fact::History(one), Fact::History(other)) => {
            (one.client, one.phase, &one.operation) == (other.client, other.phase, &other.operation)
        }
        (Fact::TimerFired { .. }, _) => (one.at, &one.fact) == (other.at, &other.fact),
        (one, other) => one == other,
    };
    are_alike && (one.node, one.group) == (other.node, other.group)
}

/// Whether `later` makes the same commit or decision that `step` has made earlier in the other run.
/// Only those count: a message or a sync comes again and again, so a later one need not be the
/// same.
fn catches_up(later: &Event, step: &Event) -> bool {
    let is_same = match (&later.fact, &step.fact) {
        (Fact::Claimed(Claim::Commit { index }), Fact::Claimed(Claim::Commit { index: first })) => {
            index >= first
        }
        (Fact::Claimed(Claim::Agreement(later)), Fact::Claimed(Claim::Agreement(step))) => {
            later == step
        }
        _ => false,
    };
    is_same && (later.node, later.group) == (step.node, step.group)
}

/// Ranks the consequences. A node's notes on its decisions are the most important, and coverage
/// points the least.
fn importance(fact: &Fact) -> u8 {
    match fact {
        Fact::Covered(_) => 0,
        Fact::Note(note) if note.state.is_some() || note.text.is_empty() => 1,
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

/// The first of these consequences, as a sentence. The same message to several nodes is one clause.
fn in_words(events: &[&Event], words: &Words<'_>) -> String {
    // The receivers of all these messages that have one sender and one type.
    let receivers_of = |sender: Endpoint, message_kind: &str| -> SortedSet<Endpoint> {
        let receiver = |event: &&Event| match event.fact {
            Fact::Sent { from, to, kind, .. } if from == sender && kind == message_kind => Some(to),
            _ => None,
        };
        events.iter().filter_map(receiver).collect()
    };

    let mut shown: Vec<Sentence> = Vec::new();
    for event in events {
        let mut sentence = brief(event, words);
        if let Fact::Sent { from, kind, .. } = event.fact {
            sentence.clause = words.sends(event, kind, &Vec::from_iter(receivers_of(from, kind)));
        } else if let Fact::TimerFired { .. } = event.fact {
            sentence.clause += &format!(" at {}", span(event.at.as_nanos()));
        }

        if !shown.contains(&sentence) {
            shown.push(sentence);
        }
        if shown.len() == SHOWN_MAX {
            break;
        }
    }

    let texts = shown.iter().enumerate().map(|(index, sentence)| {
        let has_same_subject = index > 0 && shown[index - 1].subject == sentence.subject;
        if has_same_subject { sentence.clause.clone() } else { sentence.to_string() }
    });
    texts.collect::<Vec<_>>().join("; ")
}

/// Describes the first differing event of each run so that the two texts differ. It tries their
/// words, their times, their contents, and at last the events after them.
fn differing_events(
    runs: [&RunReport; 2],
    events: [Option<&Event>; 2],
    words: &[Words<'_>; 2],
) -> [String; 2] {
    let text = |side: usize, event: &Event| words[side].sentence(event).to_string();
    let texts = [0, 1]
        .map(|side| events[side].map_or_else(|| "the run ends".into(), |event| text(side, event)));
    let [Some(one), Some(other)] = events else { return texts };

    if texts[0] != texts[1] {
        return texts;
    }
    if one.at != other.at {
        let at = [one, other].map(|event| span(event.at.as_nanos()));
        return [0, 1].map(|side| format!("{} after {}", texts[side], at[side]));
    }

    let contents = [content(runs[0], &words[0], one), content(runs[1], &words[1], other)];
    if contents[0] != contents[1] {
        return [0, 1].map(|side| {
            format!("{}: {}", texts[side], excerpt(&contents[side], &contents[1 - side]))
        });
    }

    // The difference cannot be seen here, but in its consequences.
    let later = words[0].index().after(one.number).iter().zip(words[1].index().after(other.number));
    let later = later.filter(|(one, other)| one != other).take(COMPARED_MAX);
    let mut later = later.map(|(one, other)| [text(0, one), text(1, other)]);
    later.find(|[one, other]| one != other).unwrap_or(texts)
}

/// The node's description of a message or a timer, or the file of a disk operation.
fn content(run: &RunReport, words: &Words<'_>, event: &Event) -> String {
    // The next event sends a reply as a message.
    let number = event.number + u64::from(matches!(event.fact, Fact::Replied { .. }));
    pictures::file(&event.fact)
        .or_else(|| run.recording.texts.get(&number).map(|text| words.plain(text)))
        .unwrap_or_default()
}

/// The words of a text around the first one in which it differs from the other text. Nodes write
/// these texts, so they can have any form.
fn excerpt(text: &str, other: &str) -> String {
    let words: Vec<&str> = text.split(' ').collect();
    let same = words.iter().zip(other.split(' ')).take_while(|(one, other)| *one == other).count();

    // The word before may say what differs.
    let from = match same.checked_sub(1) {
        Some(before) if words[before].contains(char::is_alphabetic) => before,
        _ => same,
    };

    let mut length = 0;
    let fitting = words[from..].iter().take_while(|word| {
        length += word.len() + 1;
        length <= EXCERPT_MAX
    });
    let to = (from + fitting.count()).max(same + 1).min(words.len());

    let dots = |is_cut: bool| if is_cut { "…" } else { "" };
    format!("{}{}{}", dots(from > 0), words[from..to].join(" "), dots(to < words.len()))
}

#[cfg(test)]
mod tests {
    use elara_base::node::Reply;
    use elara_base::primitives::ids::LogIndex;
    use elara_base::primitives::traced::Traced;

    use super::*;
    use crate::sample;

    fn run(facts: Vec<(u64, Fact)>) -> RunReport {
        sample::with_trace(
            (1..).zip(facts).map(|(at, (cause, fact))| (at * 1_000_000, cause, fact)),
        )
    }

    fn delivered() -> (u64, Fact) {
        (0, Fact::Delivered { from: Endpoint(0), number: 1, kind: "append-reply" })
    }

    fn sync() -> (u64, Fact) {
        (1, Fact::Disk { action: DiskAction::Sync, bytes: 0, error: None, file: Traced::default() })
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
        let with = run(vec![delivered(), sync(), commit()]);
        let without = run(vec![delivered(), commit()]);

        let divergence = Divergence::of([&with, &without]).expect("they differ");
        assert_eq!((divergence.at_ns, divergence.same_events), (2_000_000, 1));
        assert_eq!(divergence.cause, "e2 receives message append-reply from e1");
        assert_eq!(
            divergence.then,
            ["e2 syncs a file", "e2 does not do what it does in the other run"]
        );
    }

    #[test]
    fn replies_of_different_kinds_are_different_steps() {
        let replied = |reply| {
            (1, Fact::Replied { to: Endpoint(3), digest: 0, reply: Traced::when(true, || reply) })
        };
        let one = run(vec![delivered(), replied(Reply::NotLeader(None))]);
        let other = run(vec![delivered(), commit(), replied(Reply::ok(1))]);
        let expected =
            ["e2 answers c0: not leader", "e2 counts index 2 as committed; answers c0: ok"];
        assert_eq!(Divergence::of([&one, &other]).expect("they differ").then, expected);
    }

    #[test]
    fn one_message_to_several_nodes_is_one_clause() {
        let sent = |to| {
            (
                1,
                Fact::Sent {
                    from: Endpoint(1),
                    to: Endpoint(to),
                    number: 1,
                    kind: "hand to and",
                    digest: 0,
                },
            )
        };
        let one = run(vec![delivered(), sent(0), sent(2)]);
        let other = run(vec![delivered()]);

        let divergence = Divergence::of([&one, &other]).expect("they differ");
        assert_eq!(divergence.then[0], "e2 sends message hand to and to e1 and w1");
    }

    #[test]
    fn events_with_different_causes_share_none() {
        let paused = (0, Fact::Paused);
        let one = run(vec![delivered(), sync()]);
        let other = run(vec![delivered(), paused, sync()]);

        let divergence = Divergence::of([&one, &other]).expect("they differ");
        assert_eq!((divergence.same_events, &*divergence.cause), (1, ""));
        assert_eq!(divergence.then, ["e2 syncs a file", "e2 is paused"]);
    }

    #[test]
    fn events_with_the_same_words_are_distinguished_by_their_content() {
        let sent = |digest| {
            (1, Fact::Sent { from: Endpoint(1), to: Endpoint(0), number: 1, kind: "vote", digest })
        };
        let mut one = run(vec![delivered(), sent(1)]);
        let mut other = run(vec![delivered(), sent(2)]);

        one.recording.texts.insert(2, "Vote(Request { round: 1, wants: ChangesAfter(7) })".into());
        other.recording.texts.insert(2, "Vote(Request { round: 1, wants: Nothing })".into());

        let divergence = Divergence::of([&one, &other]).expect("they differ");
        let expected = [
            "e2 sends message vote to e1: …wants changes after 7)",
            "e2 sends message vote to e1: …wants nothing)",
        ];
        assert_eq!(divergence.then, expected);
    }
}
