//! Checks an explanation against its trace, as a reader would: it takes the finished sentences, and
//! looks up what they say.
//!
//! It shares no code with the explanations. Its searches are slow and plain.

mod sentences;

use std::collections::BTreeSet;

use elara_base::claim::agreement::Agreement;
use elara_base::claim::membership::Membership;
use elara_base::claim::{Claim, Role};
use elara_base::history::Phase;
use elara_base::primitives::ids::NodeId;
use elara_base::primitives::time::Instant;
use elara_explanation::{Explanation, ExplanationStep, StepSource};
use elara_run::report::{Event, Fact, NoteKind, RunReport};

type Check = Result<(), String>;

fn require(holds: bool, problem: &str) -> Check {
    if holds { Ok(()) } else { Err(problem.to_owned()) }
}

/// All that is false in an explanation, or has no proof.
pub fn problems(explanation: &Explanation, run: &RunReport) -> Vec<String> {
    let steps = explanation.steps.iter().filter_map(|step| {
        // The tests of the benchmark check the effects of listed inputs.
        check_step(step, &step.action(), run)
            .err()
            .map(|problem| format!("{problem}: {}", step.sentence()))
    });
    check_whole(explanation, run).err().into_iter().chain(steps).collect()
}

fn check_whole(explanation: &Explanation, run: &RunReport) -> Check {
    require(explanation.steps.is_sorted_by_key(|step| step.at), "the steps are not in order")?;
    let Some(violation) = run.violations.iter().find(|it| it.checker == explanation.checker) else {
        return require(explanation.first_mistake().is_none(), "a run that passed has a mistake");
    };
    let text = explanation.lines().join("\n");
    let is_raw = |word: &str| word.contains("node#") || word.starts_with("0x") && word.len() >= 18;
    require(
        !text.split([' ', '(']).any(is_raw) && !text.contains("request s"),
        "a reference has no name",
    )?;
    let is_invocation = |event: &&Event| match &event.fact {
        Fact::History(it) => violation.found.requests.first() == Some(&it.request),
        _ => false,
    };
    let Some(named) = run.recording.trace.iter().find(is_invocation) else { return Ok(()) };
    // Of several anomalies among transactions, the explanation has the earliest.
    let is_transaction = matches!(&named.fact, Fact::History(it) if it.operation.function == "txn");
    require(
        is_transaction || explanation.steps.iter().any(|it| it.events.contains(&named.number)),
        "the named operation is missing",
    )?;
    // "c0 reads 10 from key 0, 353 ms after c1's write of 20 was acknowledged"
    let Some((read, write)) =
        explanation.violation.split_once(" after ").filter(|it| it.1.contains("'s write of "))
    else {
        return Ok(());
    };
    let Fact::History(invoked) = &named.fact else { unreachable!("it is an invocation") };
    let history = &run.recording.history;
    let answer = history
        .iter()
        .find(|it| it.request == invoked.request && it.phase == Phase::Ok)
        .ok_or("it has no answer")?;
    let start = format!(
        "{} reads {} from key {}, ",
        invoked.client, answer.operation.value, invoked.operation.key
    );
    let (_, gap) = read.split_once(&start).ok_or("the headline has another read")?;
    let is_write = |it: &&elara_base::history::HistoryEvent| {
        (it.phase, &it.operation.key) == (Phase::Ok, &invoked.operation.key)
            && write.starts_with(&format!("{}'s write of {} was", it.client, it.operation.value))
            && it.operation.function == "write"
            && it.at <= invoked.at
    };
    let write = history.iter().rfind(is_write).ok_or("the headline has no such write")?;
    require(
        is_span(if gap == "right" { "0 s" } else { gap }, write.at, invoked.at),
        "the headline has a wrong time",
    )
}

/// Checks that a sentence is true of the events of a step, which must be one of this run.
pub fn check_step(step: &ExplanationStep, text: &str, run: &RunReport) -> Check {
    let events: Option<Vec<_>> = step.events.iter().map(|it| run.recording.event(*it)).collect();
    let events = events.ok_or("an event does not exist")?;
    require(
        events.is_empty() || events.iter().any(|it| it.at == step.at),
        "no event has its time",
    )?;
    match step.source() {
        // The words of a checker are held by its own tests.
        StepSource::Checker(name) => {
            return require(!run.held.iter().any(|held| held == name), "this rule has held");
        }
        StepSource::Evidence => return Ok(()),
        StepSource::Event | StepSource::Node => {}
    }
    let event = *events.first().ok_or("it has no event")?;
    let judge = Judge { run, text, events };
    match &event.fact {
        // The start and the end of a failed command are steps of their own.
        Fact::History(it) if text.ends_with("starts its command") => {
            require(it.phase == Phase::Invoke, "it does not start")
        }
        Fact::History(it) if it.phase == Phase::Fail => {
            require(text.ends_with(it.reason), "another reason")
        }
        Fact::History(_) => judge.operation(event),
        Fact::Claimed(Claim::Role { role: Role::Leader, .. }) => judge.election(event),
        Fact::FaultBegan { .. } => judge.fault(event),
        _ => judge.names_and_numbers(),
    }
}

struct Judge<'a> {
    run: &'a RunReport,
    text: &'a str,
    events: Vec<&'a Event>,
}

/// The words of a text, without punctuation.
fn words(text: &str) -> Vec<&str> {
    let words = text.split(|c: char| !c.is_alphanumeric() && c != '-' && c != '.');
    words.map(|word| word.trim_end_matches('.')).filter(|word| !word.is_empty()).collect()
}

/// The numbers in a text that say what they count, as in `index 3`.
fn numbers(text: &str) -> Vec<(String, u64)> {
    let words = words(text);
    let pairs = words
        .windows(2)
        .filter(|pair| ["index", "generation", "instance", "token"].contains(&pair[0]));
    pairs.filter_map(|pair| Some((pair[0].to_owned(), pair[1].parse().ok()?))).collect()
}

/// Whether a text begins with the time between two instants, rounded down to its last digit.
fn is_span(text: &str, from: Instant, to: Instant) -> bool {
    let (words, nanos) = (words(text), to.since(from).as_nanos() as f64);
    let (unit, precision) = match words.get(1) {
        Some(&"us") => (1e3, 1e3),
        Some(&"ms") => (1e6, 1e6),
        _ => (1e9, 1e6),
    };
    words[0]
        .parse::<f64>()
        .is_ok_and(|said| (0.0..precision).contains(&(nanos - (said * unit).round())))
}

impl Judge<'_> {
    fn after(&self, phrase: &str) -> Option<&str> {
        self.text.split_once(phrase).map(|(_, rest)| rest)
    }

    fn number_after(&self, phrase: &str) -> Option<u64> {
        words(&self.after(phrase)?.replace(',', "")).first()?.parse().ok()
    }

    fn nodes(&self, text: &str) -> BTreeSet<NodeId> {
        let cluster = &self.run.overview.cluster;
        cluster.nodes().filter(|node| words(text).contains(&cluster.name(*node))).collect()
    }

    /// Each node, index and generation in the sentence is in an event that the step refers to.
    fn names_and_numbers(&self) -> Check {
        let (run, mut nodes, mut texts) = (self.run, BTreeSet::new(), Vec::new());
        let mut known: BTreeSet<(String, u64)> = BTreeSet::from([("index".into(), 0)]);
        let inputs = self.events.iter().filter_map(|event| run.recording.event(event.cause));
        for event in self.events.iter().copied().chain(inputs) {
            nodes.extend(event.node);
            match &event.fact {
                Fact::Sent { to: other, .. }
                | Fact::Lost { to: other, .. }
                | Fact::Delivered { from: other, .. } => {
                    nodes.insert(NodeId(other.0));
                }
                Fact::Note(note) => {
                    texts.push(format!("{} {}", note.text, note.contradicted_by));
                    if let NoteKind::Knows(source) = note.kind {
                        nodes.insert(source);
                    }
                }

                Fact::Claimed(claim) => {
                    nodes.extend(named_node(claim));
                    known.extend(numbers_of(claim).into_iter().map(|(name, it)| (name.into(), it)));
                }
                _ => {}
            }
        }
        for text in texts {
            known.extend(numbers(&text));
            nodes.extend(self.nodes(&run.with_names(&text)));
        }
        require(
            self.nodes(self.text).is_subset(&nodes),
            "it names a node that is in none of its events",
        )?;
        require(
            numbers(self.text).iter().all(|it| known.contains(it)),
            "it has a number that is in none of its events",
        )
    }
}

fn named_node(claim: &Claim) -> Option<NodeId> {
    match *claim {
        Claim::Vote { candidate: node, .. }
        | Claim::Role { reason: Some(elara_base::claim::RoleEvent::HeardLeader(node)), .. }
        | Claim::Ownership(elara_base::claim::ownership::Ownership::Placed { on: node, .. })
        | Claim::Membership(
            Membership::Thinks { of: node, .. }
            | Membership::Viewed { leader: node, .. }
            | Membership::Left { member: node },
        ) => Some(node),
        _ => None,
    }
}

fn numbers_of(claim: &Claim) -> Vec<(&'static str, u64)> {
    use elara_base::claim::ownership::Ownership::{Owns, Placed, WriteAccepted};
    match *claim {
        Claim::Role { generation, .. }
        | Claim::Vote { generation, .. }
        | Claim::Ownership(
            Owns { epoch: generation, .. }
            | WriteAccepted { epoch: generation, .. }
            | Placed { epoch: generation, .. },
        ) => {
            vec![("generation", generation.0)]
        }
        Claim::Append { index, generation, .. } | Claim::Snapshot { index, generation, .. } => {
            vec![("index", index.0), ("generation", generation.0)]
        }
        Claim::Truncate { from: index }
        | Claim::Durable { index }
        | Claim::Commit { index }
        | Claim::Apply { index, .. } => vec![("index", index.0)],
        Claim::Shown { index, mark, .. } => vec![("index", index.0), ("index", mark.0)],
        Claim::Recovered { last, applied, .. } => vec![("index", last.0), ("index", applied.0)],
        Claim::LeaseHeld { token, .. }
        | Claim::LeaseEnded { token, .. }
        | Claim::TokenAccepted { token, .. } => vec![("token", token)],
        Claim::Agreement(Agreement::Accepted { instance, generation, .. }) => {
            vec![("instance", instance), ("index", instance), ("generation", generation.0)]
        }
        Claim::Agreement(
            Agreement::Proposed { instance, .. } | Agreement::Chosen { instance, .. },
        ) => vec![("instance", instance)],
        _ => Vec::new(),
    }
}
