//! Checks an explanation against its trace, as a reader would: it takes the finished sentences, and
//! looks up what they say.
//!
//! It shares no code with the explanations. Its searches are slow and plain.

mod sentences;

use std::collections::BTreeSet;

use elara_base::claim::agreement::Agreement;
use elara_base::claim::membership::Membership;
use elara_base::claim::{Claim, Role};
use elara_base::history::{HistoryEvent, Phase};
use elara_base::node::note::NoteKind;
use elara_base::primitives::ids::NodeId;
use elara_base::primitives::time::Instant;
use elara_base::trace::{Event, Fact};
use elara_explanation::{Explanation, ExplanationStep, StepSource};
use elara_run::report::RunReport;

type Check = Result<(), String>;

fn require(holds: bool, problem: &str) -> Check {
    if holds { Ok(()) } else { Err(problem.to_owned()) }
}

/// Returns each statement of an explanation that is false or has no evidence in the trace.
pub fn problems(explanation: &Explanation, run: &RunReport) -> Vec<String> {
    let steps = explanation.steps.iter().filter_map(|step| {
        // The tests of the benchmark check the effects of listed inputs.
        check_step(step, &step.action(), run)
            .err()
            .map(|problem| format!("{problem}: {}", step.sentence()))
    });
    check_whole(explanation, run).err().into_iter().chain(steps).collect()
}

/// Checks the properties that do not belong to a single step.
fn check_whole(explanation: &Explanation, run: &RunReport) -> Check {
    require(explanation.steps.is_sorted_by_key(|step| step.at), "the steps are not in order")?;
    let violation = run.violations.iter().find(|found| found.checker == explanation.checker);
    let Some(violation) = violation else {
        return require(explanation.first_mistake().is_none(), "a run that passed has a mistake");
    };

    let text = explanation.lines().join("\n");
    let is_raw_id =
        |word: &str| word.contains("node#") || word.starts_with("0x") && word.len() >= 18;
    require(
        !text.split([' ', '(']).any(is_raw_id) && !text.contains("request s"),
        "a reference has no name",
    )?;

    // The operation that the violation names must be a step.
    let first_request = violation.found.requests.first();
    let invocation = run.recording.trace.iter().find_map(|event| match &event.fact {
        Fact::History(entry) if first_request == Some(&entry.request) => {
            Some((event.number, entry))
        }
        _ => None,
    });
    let Some((number, invoked)) = invocation else { return Ok(()) };
    let has_step = explanation.steps.iter().any(|step| step.events.contains(&number));
    // Of several anomalies among transactions, the explanation has the earliest.
    let is_transaction = invoked.operation.function == "txn";
    require(is_transaction || has_step, "the named operation is missing")?;

    check_stale_read(&explanation.violation, invoked, &run.recording.history)
}

/// Checks a headline like "c0 reads 10 from key 0, 353 ms after c1's write of 20 was acknowledged".
/// Other headlines pass.
fn check_stale_read(headline: &str, read: &HistoryEvent, history: &[HistoryEvent]) -> Check {
    let Some((read_text, write_text)) = headline.split_once(" after ") else { return Ok(()) };
    if !write_text.contains("'s write of ") {
        return Ok(());
    }

    let answer = history
        .iter()
        .find(|entry| entry.request == read.request && entry.phase == Phase::Ok)
        .ok_or("it has no answer")?;
    let start = format!(
        "{} reads {} from key {}, ",
        read.client, answer.operation.value, read.operation.key
    );
    let (_, gap) = read_text.split_once(&start).ok_or("the headline has another read")?;

    let is_named_write = |entry: &&HistoryEvent| {
        let operation = &entry.operation;
        entry.phase == Phase::Ok
            && operation.key == read.operation.key
            && write_text
                .starts_with(&format!("{}'s write of {} was", entry.client, operation.value))
            && operation.function == "write"
            && entry.at <= read.at
    };
    let write = history.iter().rfind(is_named_write).ok_or("the headline has no such write")?;

    let gap = if gap == "right" { "0 s" } else { gap };
    require(starts_with_duration(gap, write.at, read.at), "the headline has a wrong time")
}

/// Checks that a sentence is true of the events of a step, which must be one of this run.
pub fn check_step(step: &ExplanationStep, text: &str, run: &RunReport) -> Check {
    let events: Option<Vec<_>> =
        step.events.iter().map(|number| run.recording.event(*number)).collect();
    let events = events.ok_or("an event does not exist")?;
    require(
        events.is_empty() || events.iter().any(|event| event.at == step.at),
        "no event has its time",
    )?;

    match step.source() {
        // Each checker's own tests cover its wording.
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
        Fact::History(entry) if text.ends_with("starts its command") => {
            require(entry.phase == Phase::Invoke, "it does not start")
        }
        Fact::History(entry) if entry.phase == Phase::Fail => {
            require(text.ends_with(entry.reason), "another reason")
        }
        Fact::History(_) => judge.operation(event),
        Fact::Claimed(Claim::Role { role: Role::Leader, .. }) => judge.election(event),
        Fact::FaultBegan { .. } => judge.fault(event),
        _ => judge.names_and_numbers(),
    }
}

/// Checks one sentence against the events that its step refers to.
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
fn starts_with_duration(text: &str, from: Instant, to: Instant) -> bool {
    let words = words(text);
    let (unit_nanos, precision_nanos) = match words.get(1) {
        Some(&"us") => (1e3, 1e3),
        Some(&"ms") => (1e6, 1e6),
        _ => (1e9, 1e6),
    };
    let Ok(stated) = words[0].parse::<f64>() else { return false };

    let actual_nanos = to.since(from).as_nanos() as f64;
    let error_nanos = actual_nanos - (stated * unit_nanos).round();
    (0.0..precision_nanos).contains(&error_nanos)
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
        let run = self.run;
        let mut nodes = BTreeSet::new();
        let mut texts = Vec::new();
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
                    match note.kind {
                        NoteKind::Knows(source) => _ = nodes.insert(source),
                        NoteKind::Socket(socket, _) => _ = nodes.insert(socket.peer),
                        _ => {}
                    }
                }
                Fact::Claimed(claim) => {
                    nodes.extend(named_node(claim));
                    for (name, number) in numbers_of(claim) {
                        known.insert((name.into(), number));
                    }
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
            numbers(self.text).iter().all(|number| known.contains(number)),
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
