//! The data from which the page and the diagram of a run are drawn: nodes, leaders, faults, client operations, and the events
//! around the violation.
//!
//! A [`Scene`] has a limited size, however long the run was. The events that are left out are counted.

pub(super) mod selection;
mod disks;
mod events;
pub(super) mod fields;
mod operations;
mod relevance;
mod window;
pub(super) mod wording;

use crate::kernel::sorted::{SortedMap, SortedSet};

use serde::Serialize;
use serde_json::{Map, Value};

use crate::kernel::ids::{Generation, GroupId, NodeId, RequestId};
use crate::kernel::time::Instant;
use crate::report::scene::disks::NodeFiles;
use crate::report::scene::operations::{activity, operations};
use crate::report::scene::window::Window;
use crate::report::text::expectation;
use crate::run::report::{Claim, Event, Fact, Role, RunReport, ViolationReport};
use crate::story::{StepSeverity, Story, uses_promises};

/// The number of colours for generations.
const COLOURS: usize = 6;

/// The data of a picture of a run.
#[derive(Clone, Debug, Default, Serialize)]
#[serde(rename_all = "kebab-case")]
pub struct Scene {
    /// The scenario, and the patterns that were off.
    pub title: String,
    /// The nodes, and then the clients.
    pub lanes: Vec<Lane>,
    /// The length of the run.
    pub length_ns: u64,
    /// The time of the violation that the story explains, or of the first fault.
    pub focus_ns: u64,
    /// The time of the root cause; without one, the same as the focus.
    pub wrong_ns: u64,
    /// Whether the verdict was expected, in a few words.
    pub expectation: String,
    /// The steps that led to the violation, if there was one.
    pub story: Vec<SceneStep>,
    /// The two steps of the story that contradict each other, in a sentence; empty if there are none.
    pub contradiction: String,
    /// The violation, in a sentence; empty if there is none.
    pub violation: String,
    /// The checker that found it.
    pub checker: String,
    /// Whether clients see the violation in their answers.
    pub is_seen: bool,
    /// The numbers of the events of the root cause, the latest one first; without a root cause, those of the last step.
    pub causes: Vec<u64>,
    /// The patterns that were off, each with its naive replacement.
    pub off: Vec<String>,
    /// The phases of the run.
    pub phases: Vec<Span>,
    /// The faults, as they happened.
    pub faults: Vec<Span>,
    /// The times when nodes did not run.
    pub absences: Vec<Span>,
    /// The files of the first nodes at the time of the violation, or at the end of the run.
    pub disks: Vec<NodeFiles>,
    /// The roles of nodes over time, if nodes claim any.
    pub roles: Vec<Span>,
    /// The operations of clients. If there are too many, those around the focus.
    pub operations: Vec<SceneOperation>,
    /// The time around which all events are shown.
    pub around_ns: u64,
    /// The events, as `--trace` writes them: all events around that time and around the steps of the story. The rest of the run
    /// is reduced to faults, elections, and the latest claims of each node before the next complete part. The violation is an
    /// event too. `rank` is the importance of an event, from 0 to 3; `late` marks a message that took much longer than others.
    pub events: Vec<Map<String, Value>>,
    /// The gaps: the number of the next event, and how many events are missing before it.
    pub missing: Vec<(u64, u64)>,
    /// The evidence of the violation: each fact, with its event if it has one.
    pub evidence: Vec<(String, Option<u64>)>,
    /// A description of each log entry in these events, by its digest.
    pub contents: SortedMap<String, String>,
    /// The same in one or two words, for the boxes of a diagram.
    #[serde(skip)]
    pub short_contents: SortedMap<String, String>,
    /// The operations that ended in each step of time, for each group of clients.
    pub activity: Activity,
}

/// A node or a client.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Lane {
    /// Its name.
    pub name: String,
    /// The group of the client; empty for a node.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub group: String,
}

/// One step of the story.
#[derive(Clone, Debug, Default, Serialize)]
#[serde(rename_all = "kebab-case")]
pub struct SceneStep {
    /// When it happened.
    pub at_ns: u64,
    /// The event, in a sentence.
    pub text: String,
    /// Its events.
    pub events: Vec<u64>,
    /// Whether it is the root cause.
    pub is_wrong: bool,
}

/// A state or an activity that lasts for some time.
#[derive(Clone, Debug, Default, Serialize)]
#[serde(rename_all = "kebab-case")]
pub struct Span {
    /// The kind: `partition`, `crash`, `leader`, `quiet` ...
    pub kind: String,
    /// Details; empty if there are none.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub text: String,
    /// The lanes that it is about; empty for all lanes.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub lanes: Vec<u32>,
    /// For a partition: the nodes on each side.
    #[serde(skip)]
    pub sides: Vec<Vec<NodeId>>,
    /// For a node in several groups (replicated logs): the position of the group, from 0, and the number of groups.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub part: Option<(u32, u32)>,
    /// The number of the colour for the generation of a role.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub colour: Option<usize>,
    /// When it began.
    pub from_ns: u64,
    /// When it ended.
    pub to_ns: u64,
}

/// An operation of a client.
#[derive(Clone, Debug, Default, Serialize)]
#[serde(rename_all = "kebab-case")]
pub struct SceneOperation {
    /// The client's lane.
    pub lane: u32,
    /// The process, as in the history.
    pub process: u64,
    /// The operation.
    pub asked: String,
    /// `ok`, `fail` or `info`; empty if it never ended.
    pub outcome: String,
    /// The result, or the reason why there is none.
    pub result: String,
    /// `bad` if the violation is about it, `proof` if it is evidence.
    #[serde(skip_serializing_if = "str::is_empty")]
    pub proves: &'static str,
    /// When it was invoked.
    pub from_ns: u64,
    /// When it ended; the end of the run if it did not.
    pub to_ns: u64,
}

/// The operations that ended in each step of time.
#[derive(Clone, Debug, Default, Serialize)]
#[serde(rename_all = "kebab-case")]
pub struct Activity {
    /// The length of a step.
    pub step_ns: u64,
    /// The groups of clients, each with `[ok, failed, unknown]` for every step.
    pub groups: Vec<(String, Vec<[u64; 3]>)>,
    /// The successful operations other than reads, for each group and each step.
    pub changes: Vec<Vec<u64>>,
    /// The median and the maximal latency of the successful operations in each step, in nanoseconds; zeros if there were none.
    pub latency_ns: Vec<[u64; 2]>,
}

impl Scene {
    /// The scene of a run, which must have its trace and its history.
    #[must_use]
    pub fn of(run: &RunReport, story: Option<&Story>) -> Self {
        Self::around(run, story, None)
    }

    /// Like [`Scene::of`], but shows all events around `at`, if given, instead of those around the focus.
    #[must_use]
    pub fn around(run: &RunReport, story: Option<&Story>, at: Option<Instant>) -> Self {
        let overview = &run.overview;
        let nodes = overview
            .cluster
            .names
            .iter()
            .map(|name| Lane { name: name.clone(), ..Lane::default() });
        let clients = overview.clients.iter().enumerate().map(|(number, &group)| Lane {
            name: format!("c{number}"),
            group: overview.groups[group].clone(),
        });
        let first_fault = overview.faults.first().map(|fault| fault.from.as_nanos());
        let focus = story.map(|story| story.at.as_nanos()).or(first_fault).unwrap_or(0);
        let around = at.map_or(focus, Instant::as_nanos);
        let window = Window::around(run, around, story);
        let steps = story.iter().flat_map(|story| &story.steps).map(|step| SceneStep {
            at_ns: step.at.as_nanos(),
            text: step.sentence(),
            events: step.events.clone(),
            is_wrong: step.severity == StepSeverity::RootCause,
        });
        let phase = |phase: &crate::run::report::RunPhase| span(phase.name, phase.from, phase.to);
        let violation = explained_violation(run, story);
        let (operations, latency_ns) = operations(run, focus, violation);
        // The name of a recorded failure often contains the patterns that were off.
        let off = run.without.iter().filter(|off| !run.scenario.contains(&**off));
        let without = match &off.map(|off| &**off).collect::<Vec<_>>()[..] {
            [] => String::new(),
            off => format!(" without {}", off.join(" and ")),
        };
        let (mut events, missing) = window.events(run);
        if uses_promises(run) {
            events.iter_mut().for_each(reword_vote_as_promise);
        }
        let wrong = story
            .and_then(|story| story.steps.iter().find(|it| it.severity == StepSeverity::RootCause));
        let mut scene = Self {
            contents: contents(run, &events),
            short_contents: crate::story::short_contents(run),
            title: format!("{}{without}", run.scenario),
            lanes: nodes.chain(clients).collect(),
            length_ns: run.virtual_ns,
            focus_ns: focus,
            wrong_ns: wrong.map_or(focus, |step| step.at.as_nanos()),
            expectation: expectation(run),
            story: steps.collect(),
            contradiction: story.map(|story| story.contradiction.clone()).unwrap_or_default(),
            violation: story.map(|story| story.violation.clone()).unwrap_or_default(),
            checker: story.map(|story| story.checker.clone()).unwrap_or_default(),
            is_seen: story.is_some_and(|story| story.is_seen),
            causes: story.filter(|it| !it.violation.is_empty()).map(causes).unwrap_or_default(),
            off: story.map(|story| story.off.clone()).unwrap_or_default(),
            phases: overview.phases.iter().map(phase).collect(),
            faults: faults(run),
            absences: overview
                .downtimes
                .iter()
                .map(|it| Span { lanes: vec![it.node.0], ..span(it.reason, it.from, it.to) })
                .collect(),
            disks: disks::disks(run, story.map_or(run.virtual_ns, |story| story.at.as_nanos())),
            roles: roles(run),
            operations,
            around_ns: around,
            missing,
            evidence: violation.map_or_else(Vec::new, |violation| evidence(run, violation)),
            events,
            activity: activity(run, latency_ns),
        };
        events::add_violation(&mut scene);
        events::mark_late(&mut scene.events);
        events::rank(&mut scene);
        scene
    }

    /// The end of a diagram: the focus, or the end of an operation that proves the violation and succeeds after it.
    pub(super) fn end_ns(&self) -> u64 {
        let proofs =
            self.operations.iter().filter(|it| !it.proves.is_empty() && it.outcome == "ok");
        proofs.map(|operation| operation.to_ns).fold(self.focus_ns, u64::max)
    }
}

/// In Paxos, a vote is a promise.
fn reword_vote_as_promise(event: &mut Map<String, Value>) {
    if event.get("claim").is_some_and(|claim| claim == "vote")
        && let Some(Value::String(text)) = event.get_mut("text")
    {
        *text = text.replace("votes for", "promises to follow");
    }
}

/// The violation that the story is about.
fn explained_violation<'a>(
    run: &'a RunReport,
    story: Option<&Story>,
) -> Option<&'a ViolationReport> {
    run.violations.iter().find(|it| story.is_some_and(|story| story.checker == it.checker))
}

/// The evidence of a violation, each fact with its event. For an operation, that is its last event.
fn evidence(run: &RunReport, violation: &ViolationReport) -> Vec<(String, Option<u64>)> {
    let end = |request: RequestId| {
        let mut history = run.recording.trace.iter().rev().filter_map(|event| match &event.fact {
            Fact::History(history) => Some((event.number, history.request)),
            _ => None,
        });
        history.find(|(_, of)| *of == request).map(|(event, _)| event)
    };
    let facts = violation.evidence.iter().zip(&violation.found.evidence);
    facts.map(|(text, fact)| (text.clone(), fact.event.or_else(|| end(fact.request?)))).collect()
}

fn contents(run: &RunReport, events: &[Map<String, Value>]) -> SortedMap<String, String> {
    let texts = events.iter().filter_map(|event| event.get("text")?.as_str());
    let words = texts.flat_map(|text| text.split([' ', '(', ')']));
    let named: SortedSet<&str> = words.filter(|word| word.len() == 16).collect();
    let all = crate::story::contents(run).into_iter();
    all.filter(|(digest, _)| named.contains(&**digest)).collect()
}

/// The events of the root cause; without a root cause, those of the last step that has any.
fn causes(story: &Story) -> Vec<u64> {
    let root_cause = story.steps.iter().find(|step| step.severity == StepSeverity::RootCause);
    let step = root_cause.or_else(|| story.steps.iter().rev().find(|step| !step.events.is_empty()));
    step.map(|step| step.events.iter().rev().copied().collect()).unwrap_or_default()
}

fn span(kind: &str, from: Instant, to: Instant) -> Span {
    let (from_ns, to_ns) = (from.as_nanos(), to.as_nanos());
    Span { kind: kind.into(), from_ns, to_ns, ..Span::default() }
}

fn faults(run: &RunReport) -> Vec<Span> {
    let overview = &run.overview;
    let faults = overview.faults.iter().map(|fault| Span {
        text: overview.sides.get(&fault.index).cloned().unwrap_or_default(),
        sides: overview.nodes_by_side(fault),
        lanes: fault.nodes.iter().map(|node| node.0).collect(),
        ..span(fault.fault.kind(), fault.from, fault.to)
    });
    faults.collect()
}

/// The roles of nodes, each until the next one or until the node stopped. A node has a role in each of its groups.
fn roles(run: &RunReport) -> Vec<Span> {
    let claims = || run.recording.trace.iter().filter_map(|event| Some((event, role_of(event)?)));
    let members: SortedSet<(NodeId, GroupId)> = claims().map(|(_, (member, ..))| member).collect();
    let part = |(node, group): (NodeId, GroupId)| {
        let of_node = members.range((node, GroupId(0))..=(node, GroupId(u32::MAX)));
        let index = of_node.clone().take_while(|(_, other)| *other < group).count();
        let count = of_node.count();
        (count > 1).then_some((index as u32, count as u32))
    };
    let mut roles: Vec<Span> = Vec::new();
    let mut current: SortedMap<(NodeId, GroupId), usize> = SortedMap::new();
    for event in &run.recording.trace {
        let mut end = |member| {
            if let Some(role) = current.remove(&member) {
                roles[role].to_ns = event.at.as_nanos();
            }
        };
        if let (Fact::Stopped(_), Some(node)) = (&event.fact, event.node) {
            members.iter().copied().filter(|(of, _)| *of == node).for_each(end);
        } else if let Some((member, generation, role)) = role_of(event) {
            end(member);
            current.insert(member, roles.len());
            let kind = format!("{role:?}").to_lowercase();
            roles.push(Span {
                text: generation.0.to_string(),
                lanes: vec![member.0.0],
                part: part(member),
                ..span(&kind, event.at, Instant::from_nanos(run.virtual_ns))
            });
        }
    }
    let generations: SortedSet<u64> = roles.iter().filter_map(|it| it.text.parse().ok()).collect();
    for role in &mut roles {
        let generation = role.text.parse().unwrap_or(0);
        role.colour = Some(generations.range(1..=generation).count() % COLOURS);
    }
    roles
}

fn role_of(event: &Event) -> Option<((NodeId, GroupId), Generation, Role)> {
    let Fact::Claimed(Claim::Role { generation, role, .. }) = event.fact else { return None };
    Some(((event.node?, event.group), generation, role))
}
