//! The data from which the page and the diagram of a run are drawn: nodes, leaders, faults, client
//! operations, and the events around the violation.
//!
//! A [`Scene`] has a limited size, however long the run was. The events that are left out are
//! counted.

mod conditions;
mod events;
mod operations;
mod spans;
pub(crate) mod states;
mod steps;
mod window;

use elara_base::book::StateView;
use elara_base::primitives::ids::NodeId;
use elara_base::primitives::time::Instant;
use elara_base::trace::Interest;
use elara_base::trace::index::TraceIndex;
use elara_base::words::Words;
use elara_explanation::Explanation;
use elara_run::report::{Overview, RunReport, RunVerdict, ViolationReport};
use serde::Serialize;

use crate::names::{fits, labels};
pub use crate::scene::events::{Rank, SceneEvent};
pub(crate) use crate::scene::operations::harms;
pub use crate::scene::operations::{Activity, Harm, OperationGap, Proof, SceneOperation};
pub(crate) use crate::scene::spans::COLOURS;
pub use crate::scene::spans::{SceneAbsence, SceneFault, SceneRole};
pub use crate::scene::states::StateChange;
pub use crate::scene::steps::StepTable;
use crate::scene::window::Window;
use crate::text::expectation;

/// The data of a picture of a run.
#[derive(Clone, Debug, Default, Serialize)]
#[serde(rename_all = "kebab-case")]
pub struct Scene {
    /// The scenario, and the patterns that were off.
    pub title: String,
    /// The nodes, and then the clients.
    pub lanes: Vec<Lane>,
    /// If the run is a shrunk failure: the seed of the run that has failed first. Shrinking may
    /// have given this run another one.
    pub shrunk_from_seed: Option<u64>,
    /// The length of the run.
    pub length_ns: u64,
    /// The time of the violation that the explanation explains, or of the first fault.
    pub focus_ns: u64,
    /// The time of the first mistake, if the explanation has one.
    pub mistake_ns: Option<u64>,
    /// The verdict.
    pub verdict: RunVerdict,
    /// Whether a repetition of the run has differed from it.
    #[serde(skip)]
    pub has_difference: bool,
    /// Whether the verdict was expected, in a few words.
    pub expectation: String,
    /// The steps that led to the violation, if there was one.
    pub explanation: Vec<SceneStep>,
    /// Those steps as a sequence diagram, if they list the inputs of the nodes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub steps: Option<StepTable>,
    /// The steps that contradict each other, and the faults that are left out; may be empty.
    pub contradiction: String,
    /// The sentences about the loss of data that the violation needs, if it needs one.
    pub diagnosis: Vec<String>,
    /// The violation, in a sentence; empty if there is none.
    pub violation: String,
    /// The checker that found it.
    pub checker: String,
    /// Whether clients see the violation in their answers.
    pub is_seen: bool,
    /// The numbers of the events of the first mistake, the latest one first; empty if the
    /// explanation has none.
    pub causes: Vec<u64>,
    /// The patterns that were off, each with its naive replacement.
    pub off: Vec<String>,
    /// The faults, as they happened.
    pub faults: Vec<SceneFault>,
    /// The times when nodes did not run.
    pub absences: Vec<SceneAbsence>,
    /// The views of the animation. Without any, it chooses one.
    #[serde(skip)]
    pub views: Vec<StateView>,
    /// The roles of nodes over time, if nodes claim any.
    pub roles: Vec<SceneRole>,
    /// Whether a node can be up without a role, as a server whose log shows only that it leads.
    #[serde(skip)]
    pub has_partial_roles: bool,
    /// The operations of clients. If there are too many, those around the violations and the steps.
    pub operations: Vec<SceneOperation>,
    /// The number of operations before the final reads, if the run has such reads. Shrinking counts
    /// only these.
    pub operations_before_final_reads: Option<usize>,
    /// The operations that are left out.
    pub operation_gaps: Vec<OperationGap>,
    /// The time at which the page opens: the one that the user has chosen, or else `focus_ns`.
    pub around_ns: u64,
    /// All events around that time, the violations and the steps of the explanation, in order. The
    /// rest of the run is reduced to faults, elections, and the latest claims of each node before
    /// the next complete part. A page writes them with their fields.
    #[serde(skip)]
    pub events: Vec<SceneEvent>,
    /// The changes of the nodes' states at these events.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub states: Vec<StateChange>,
    /// The start and end of each time without states, if they were too large to keep them all.
    pub state_gaps_ns: Vec<[u64; 2]>,
    /// Latency and throughput over time as SVG, if the run has operations.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub plot: Option<String>,
    /// The number of events in the whole trace.
    pub trace_length: usize,
    /// The gaps: the number of the next event, and how many events are missing before it.
    pub missing: Vec<(u64, u64)>,
    /// The evidence of the violation: each fact, with its event if it has one.
    pub evidence: Vec<(String, Option<u64>)>,
    /// The other violations, each with its time, its sentence and the event that shows it.
    pub also_violated: Vec<(u64, String, u64)>,
    /// The operations that ended in each step of time, for each group of clients.
    #[serde(skip)]
    pub activity: Activity,
}

/// A node or a client.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Lane {
    /// Its name.
    pub name: String,
    /// Its name for narrow places, where a long name could be mistaken for another.
    pub label: String,
    /// The group of the client; empty for a node.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub group: String,
}

impl Lane {
    /// Its name if that fits into `width` pixels of a small text, and else its label.
    pub(crate) fn name_within(&self, width: i32) -> &str {
        if fits(&self.name, width) { &self.name } else { &self.label }
    }
}

/// One step of the explanation.
#[derive(Clone, Debug, Default, Serialize)]
#[serde(rename_all = "kebab-case")]
pub struct SceneStep {
    /// Its number in the explanation.
    pub number: usize,
    /// When it happened.
    pub at_ns: u64,
    /// The event, in a sentence.
    pub text: String,
    /// Its events.
    pub events: Vec<u64>,
    /// The lane of the node that acts, if a node does.
    #[serde(skip)]
    pub lane: Option<usize>,
    /// Whether a checker, or the node's own code, objects to it.
    pub is_wrong: bool,
}

impl Scene {
    /// The scene of a run, which must have its trace and its history.
    #[must_use]
    pub fn of(run: &RunReport, explanation: Option<&Explanation>) -> Self {
        Self::around(run, explanation, None)
    }

    /// Like [`Scene::of`], but shows most events and operations around `at`, if given.
    #[must_use]
    pub fn around(run: &RunReport, explanation: Option<&Explanation>, at: Option<Instant>) -> Self {
        let words = run.words();
        let mut scene = Self::outline_with(run, &words, explanation, at);

        let chosen = at.map(|at| last_position(words.index(), at.as_nanos()));
        let moments = scene.moments(words.index());
        let window = Window::around(words.index().events().len(), &moments, chosen);
        let (events, missing) = window.events(words.index());
        scene.missing = missing;
        scene.events = events::in_words(run, &words, &events, &scene);

        // A moment that the user asks for is among the events, and seldom among the steps.
        if at.is_none()
            && let Some(explanation) = explanation
            && explanation.lists_inputs
        {
            scene.steps = Some(StepTable::of(run, &words, explanation));
        }
        events::rank(&mut scene);

        let numbers = scene.events.iter().map(|event| (event.number(), event.number()));
        scene.states = states::until_events(run, &words, numbers);
        scene.plot = (!run.recording.history.is_empty()).then(|| crate::plot::of_run(run));
        scene
    }

    /// The scene without its events, which cost most of the time. An animation needs none.
    #[must_use]
    pub fn outline(run: &RunReport, explanation: Option<&Explanation>) -> Self {
        Self::outline_with(run, &run.words(), explanation, None)
    }

    /// Builds everything except the events, the states, the step table and the plot.
    fn outline_with(
        run: &RunReport,
        words: &Words<'_>,
        explanation: Option<&Explanation>,
        at: Option<Instant>,
    ) -> Self {
        let overview = &run.overview;
        let first_fault = overview.faults.first().map(|fault| fault.from.as_nanos());
        let focus =
            explanation.map(|explanation| explanation.at.as_nanos()).or(first_fault).unwrap_or(0);
        let index = words.index();
        let steps = explanation.into_iter().flat_map(Explanation::numbered_steps);
        let steps = steps.map(|(number, step)| SceneStep {
            number,
            at_ns: step.at.as_nanos(),
            text: step.sentence(),
            events: step.events.clone(),
            lane: step.node.map(NodeId::index),
            is_wrong: step.is_wrong(),
        });

        let violation = explained_violation(run, explanation);
        let others = run
            .violations
            .iter()
            .filter(|other| violation.is_none_or(|explained| explained.checker != other.checker));
        let also_violated = others.map(|other| {
            let text = format!("{}: {}", other.checker, words.resolve(&other.found.message));
            (other.at_ns, text, showing_event(words, other))
        });

        // The name of a recorded failure often contains the patterns that were off.
        let off = run.without.iter().filter(|off| !run.scenario.contains(&**off));
        let without = match &off.map(|off| &**off).collect::<Vec<_>>()[..] {
            [] => String::new(),
            off => format!(" without {}", off.join(" and ")),
        };

        let mistake = explanation.and_then(Explanation::first_mistake);
        let select = |class| index.select(Interest::FAULTS.and(class), u64::MAX);
        let mut scene = Self {
            title: format!("{}{without}", run.scenario),
            lanes: lanes(overview),
            shrunk_from_seed: None,
            length_ns: run.virtual_ns,
            focus_ns: focus,
            mistake_ns: mistake.map(|step| step.at.as_nanos()),
            verdict: run.verdict,
            has_difference: run.difference.is_some(),
            expectation: match run.difference {
                Some(_) => "not as expected".to_owned(),
                None => expectation(run),
            },
            explanation: steps.collect(),
            steps: None,
            contradiction: explanation.and_then(Explanation::remarks).unwrap_or_default(),
            diagnosis: explanation
                .map(|explanation| explanation.experiments.clone())
                .unwrap_or_default(),
            violation: explanation
                .map(|explanation| explanation.violation.clone())
                .unwrap_or_default(),
            checker: explanation.map(|explanation| explanation.checker.clone()).unwrap_or_default(),
            is_seen: explanation.is_some_and(|explanation| explanation.is_seen),
            causes: mistake.iter().flat_map(|step| step.events.iter().rev()).copied().collect(),
            off: explanation.map(|explanation| explanation.off.clone()).unwrap_or_default(),
            faults: spans::faults(run),
            absences: spans::absences(run),
            views: overview.views.clone(),
            has_partial_roles: run.overview.host().is_black_box(),
            roles: spans::roles(&select(Interest::ELECTIONS), run),
            operations: Vec::new(),
            operations_before_final_reads: overview.final_reads_from.map(|_| run.invoked().count()),
            operation_gaps: Vec::new(),
            around_ns: at.map_or(focus, Instant::as_nanos),
            trace_length: index.events().len(),
            missing: Vec::new(),
            evidence: violation.map_or_else(Vec::new, |violation| evidence(words, violation)),
            also_violated: also_violated.collect(),
            events: Vec::new(),
            states: Vec::new(),
            state_gaps_ns: (run.recording.snapshot_gaps.iter())
                .map(|gap| [gap.start.as_nanos(), gap.end.as_nanos()])
                .collect(),
            plot: None,
            activity: operations::activity(run, index),
        };

        let mut moments = scene.moments(index);
        moments.push(last_position(index, scene.around_ns));
        (scene.operations, scene.operation_gaps) =
            operations::operations(run, index, &moments, violation, explanation);
        scene
    }

    /// The positions in the trace that a reader wants to see: the focus, the other violations, and
    /// the steps of the explanation from the last to the first.
    fn moments(&self, index: &TraceIndex<'_>) -> Vec<usize> {
        let position = |event: &u64| index.before(*event).len();
        let mut moments = vec![last_position(index, self.focus_ns)];
        moments.extend(self.also_violated.iter().map(|(.., event)| position(event)));

        for step in self.explanation.iter().rev() {
            moments.extend(step.events.iter().map(position));
            if step.events.is_empty() {
                moments.push(last_position(index, step.at_ns));
            }
        }
        moments
    }

    /// The event with this number, if the scene has it.
    #[must_use]
    pub fn event(&self, number: u64) -> Option<&SceneEvent> {
        events::position(&self.events, number).map(|position| &self.events[position])
    }

    /// The numbers of the events that are evidence of the violation.
    pub(super) fn evidence_events(&self) -> impl DoubleEndedIterator<Item = u64> {
        self.evidence.iter().filter_map(|(_, event)| *event)
    }
}

/// The lanes of the nodes, and then those of the clients.
fn lanes(overview: &Overview) -> Vec<Lane> {
    let names = &overview.cluster.names;
    let nodes = (names.iter().zip(labels(names))).map(|(name, label)| Lane {
        name: name.clone(),
        label,
        ..Lane::default()
    });
    let clients = overview.clients.iter().enumerate().map(|(number, &group)| Lane {
        name: format!("c{number}"),
        label: format!("c{number}"),
        group: overview.groups[group].clone(),
    });
    nodes.chain(clients).collect()
}

/// The position in the trace of the last event up to a time in nanoseconds.
fn last_position(index: &TraceIndex<'_>, ns: u64) -> usize {
    index.events().partition_point(|event| event.at.as_nanos() <= ns).saturating_sub(1)
}

/// The number of the event that shows a violation: its latest evidence, or else the last event up
/// to its time.
fn showing_event(words: &Words<'_>, violation: &ViolationReport) -> u64 {
    let index = words.index();
    let last = index.events().get(last_position(index, violation.at_ns));
    let last = last.map_or(0, |event| event.number);

    let events = evidence(words, violation).into_iter().filter_map(|(_, event)| event);
    events.filter(|event| *event <= last).max().unwrap_or(last)
}

/// The violation that the explanation is about.
fn explained_violation<'a>(
    run: &'a RunReport,
    explanation: Option<&Explanation>,
) -> Option<&'a ViolationReport> {
    let mut violations = run.conclusive_violations().chain(&run.violations);
    violations
        .find(|found| explanation.is_some_and(|explanation| explanation.checker == found.checker))
}

/// The evidence of a violation, each fact with its event. For an operation, that is its last event.
fn evidence(words: &Words<'_>, violation: &ViolationReport) -> Vec<(String, Option<u64>)> {
    let last_event_of = |request| {
        let operation = words.index().operation(request)?;
        Some(operation.end.map_or(operation.begin, |(end, _)| end).number)
    };
    let facts = violation.found.evidence.iter();
    facts
        .map(|fact| (fact.line(words), fact.event.or_else(|| last_event_of(fact.request?))))
        .collect()
}
