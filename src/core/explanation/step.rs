//! The steps of an explanation. A step gets its sentence when it is made, and nothing can change
//! it.

use elara_base::primitives::ids::NodeId;
use elara_base::primitives::time::Instant;
use elara_base::trace::{Event, Fact};
use elara_base::words::{Sentence, Words, join_list};
use elara_checkers::{Actor, Evidence, Observation, Violation};

use crate::render::Renderer;
use crate::selection::{Selection, decisive_event};
use crate::traffic::Transaction;

/// The author of a step's sentence.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StepSource {
    /// The renderer of events.
    Event,
    /// The checker of the violation, in a piece of its evidence.
    Evidence,
    /// The checker of this name, which has found its rule broken.
    Checker(&'static str),
    /// The node's own code, in a note that names a fact against its decision.
    Node,
}

/// How much a step seems to matter. A report that lacks room leaves out the last kinds first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Relevance {
    /// The proof, the first finding and the faults. They always stay.
    Essential,
    /// Events that the trace links to the essential steps.
    Linked,
    /// Events that help to understand the other steps.
    Context,
    /// Events that are only near in time.
    Nearby,
}

/// One step on the way to a violation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ExplanationStep {
    /// The time of its first event. A step without events describes the state at this time.
    pub at: Instant,
    /// The node that acts, if a node does.
    pub node: Option<NodeId>,
    /// The numbers of its events in the trace.
    pub events: Vec<u64>,
    /// How much it seems to matter.
    pub relevance: Relevance,
    /// The last event of a step of a list, with all that follows from it; otherwise 0.
    pub last_event: u64,
    /// The routine steps of a list for which it stands. Each of them has a number.
    pub folded: Vec<Self>,
    /// Whether it also stands for later inputs of its kind.
    pub repeats: bool,
    pub(crate) source: StepSource,
    pub(crate) sentence: Sentence,
    /// The other nodes of which the same sentence is true in the same millisecond.
    pub(crate) similar_nodes: Vec<String>,
    /// In a stepped run: all that follows from it before the next step.
    pub(crate) effects: Vec<String>,
    /// Whether it shows a transaction. `effects` then has its statements, if they are several.
    pub(crate) is_transaction: bool,
}

impl ExplanationStep {
    pub(crate) fn new(at: Instant, source: StepSource, sentence: Sentence) -> Self {
        Self {
            at,
            node: None,
            events: Vec::new(),
            relevance: Relevance::Essential,
            last_event: 0,
            folded: Vec::new(),
            repeats: false,
            source,
            sentence,
            similar_nodes: Vec::new(),
            effects: Vec::new(),
            is_transaction: false,
        }
    }

    /// A step in the explanation of a run that follows the scenario's `steps`: a list of actions,
    /// such as delivering a message or firing a timer. Its sentence reads
    /// `action => effect; effect`.
    pub(crate) fn listed(
        at: Instant,
        source: StepSource,
        action: String,
        effects: Vec<String>,
    ) -> Self {
        let sentence = Sentence { clause: action, ..Sentence::default() };
        Self { effects, ..Self::new(at, source, sentence) }
    }

    fn of_event(renderer: &Renderer<'_>, event: &Event) -> Self {
        let source = match &event.fact {
            Fact::Note(note) if !note.contradicted_by.is_empty() => StepSource::Node,
            _ => StepSource::Event,
        };
        let step = Self::new(event.at, source, renderer.sentence(event));
        Self { node: event.node, events: renderer.events(event), ..step }
    }

    fn of_transaction(renderer: &Renderer<'_>, transaction: &Transaction<'_>) -> Self {
        let (sentence, statements) = renderer.describe_transaction(transaction);
        let begin = transaction.begin();
        Self {
            node: begin.node,
            events: renderer.events_of_transaction(transaction),
            is_transaction: true,
            effects: statements,
            ..Self::new(begin.at, StepSource::Event, sentence)
        }
    }

    /// The step of a piece of evidence. One without a time is about the state at `end`.
    #[must_use]
    pub fn of_evidence(words: &Words<'_>, evidence: &Evidence, end: Instant) -> Self {
        Self::of_observation(words, evidence, end, &|input| words.sentence(input))
    }

    /// As [`Self::of_evidence`]. `sentence_of` describes the input that has broken an invariant.
    fn of_observation(
        words: &Words<'_>,
        evidence: &Evidence,
        end: Instant,
        sentence_of: &dyn Fn(&Event) -> Sentence,
    ) -> Self {
        let (node, subject) = match evidence.actor {
            Some(Actor::Node(node)) => (Some(node), words.node(node)),
            Some(Actor::Client(client)) => (None, words.client(client)),
            None => (None, String::new()),
        };

        let event = evidence.event.and_then(|number| words.index().event(number));
        let sentence = match (&evidence.observation, event) {
            (Observation::Breaks(name), Some(event)) => {
                let input = sentence_of(event);
                let clause = format!("{input}; when {subject} has handled that, `{name}` is false");
                Sentence { clause, ..Sentence::default() }
            }
            _ => Sentence { subject, clause: evidence.clause(words), ..Sentence::default() },
        };

        let step = Self::new(evidence.at.unwrap_or(end), StepSource::Evidence, sentence);
        Self { node, events: evidence.event.into_iter().collect(), ..step }
    }

    /// The step of a violation that this checker has found. It is tied to the event that the
    /// checker blames only if that event has the time of the violation.
    #[must_use]
    pub fn of_finding(words: &Words<'_>, checker: &'static str, found: &Violation) -> Self {
        let sentence = Sentence { clause: words.resolve(&found.message), ..Sentence::default() };
        let event = decisive_event(found).and_then(|number| words.index().event(number));
        let event = event.filter(|event| event.at == found.at);
        Self {
            node: event.and_then(|event| event.node),
            events: event.iter().map(|event| event.number).collect(),
            ..Self::new(found.at, StepSource::Checker(checker), sentence)
        }
    }

    /// The author of its sentence.
    #[must_use]
    pub const fn source(&self) -> StepSource {
        self.source
    }

    /// Whether a checker, or the node's own code, has flagged it as a mistake.
    #[must_use]
    pub const fn is_wrong(&self) -> bool {
        matches!(self.source, StepSource::Checker(_) | StepSource::Node)
    }

    /// Whether it shows a transaction on a database, or a single statement.
    #[must_use]
    pub const fn is_transaction(&self) -> bool {
        self.is_transaction
    }

    /// A label that names the checker or the node that has flagged it, if it is wrong.
    #[must_use]
    pub fn label(&self) -> Option<String> {
        match self.source {
            StepSource::Checker(name) => Some(format!("violation of {name}")),
            StepSource::Node => Some("flagged by the node".into()),
            StepSource::Event | StepSource::Evidence => None,
        }
    }

    /// Its sentence, without time and full stop.
    #[must_use]
    pub fn sentence(&self) -> String {
        match &self.effects[..] {
            [] => self.action(),
            effects => format!("{} => {}", self.action(), effects.join("; ")),
        }
    }

    /// The effects of an input of a node, such as the fields that it has changed, or the statements
    /// of a transaction.
    #[must_use]
    pub fn effects(&self) -> &[String] {
        &self.effects
    }

    /// Its sentence without the effects.
    #[must_use]
    pub fn action(&self) -> String {
        let sentence = &self.sentence;
        match &self.similar_nodes[..] {
            [] => sentence.to_string(),
            [one] => format!("{sentence}; {one} does the same"),
            all => format!("{sentence}; {} do the same", join_list(all.to_vec())),
        }
    }

    /// Merges the next step into this one if they differ only in the node. Returns whether it did.
    pub(crate) fn try_merge(&mut self, next: &Self, words: &Words<'_>) -> bool {
        // The parts that must be equal; `None` unless the step's node is the subject of its
        // sentence.
        let line = |step: &Self| {
            let Sentence { subject, clause, detail } = step.sentence.clone();
            let millis = step.at.since(Instant::ZERO).as_millis();
            (words.node(step.node?) == subject).then_some((millis, step.source, clause, detail))
        };

        let is_similar = self.node != next.node
            && line(self).is_some()
            && line(self) == line(next)
            && self.effects == next.effects;
        if is_similar {
            self.similar_nodes.push(next.sentence.subject.clone());
            self.events.extend(&next.events);
            self.relevance = self.relevance.min(next.relevance);
        }
        is_similar
    }
}

/// The steps of all that is selected, in order of time.
pub(crate) fn of_selection(
    selection: &Selection<'_>,
    renderer: &Renderer<'_>,
) -> Vec<ExplanationStep> {
    let words = renderer.words;
    let end = Instant::from_nanos(renderer.run.virtual_ns);

    // An event that a checker blames is shown by the step of that finding.
    let is_blamed =
        |number| selection.findings.iter().any(|(_, found)| found.mistake == Some(number));
    let events = selection
        .events
        .values()
        .filter(|(event, _)| event.node.is_none() || !is_blamed(event.number));
    let events = events.map(|&(event, relevance)| ExplanationStep {
        relevance,
        ..ExplanationStep::of_event(renderer, event)
    });

    let transactions = selection.transactions.iter().map(|&(transaction, relevance)| {
        ExplanationStep { relevance, ..ExplanationStep::of_transaction(renderer, transaction) }
    });

    let evidence = selection.evidence.iter().map(|(fact, relevance)| ExplanationStep {
        relevance: *relevance,
        ..ExplanationStep::of_observation(words, fact, end, &|input| renderer.sentence(input))
    });

    // A later finding may be only a result of the first.
    let findings = selection.findings.iter().enumerate();
    let findings = findings.map(|(position, (property, found))| ExplanationStep {
        relevance: if position == 0 || found.mistake.is_some() {
            Relevance::Essential
        } else {
            Relevance::Linked
        },
        ..ExplanationStep::of_finding(words, property.name, found)
    });

    let mut steps: Vec<ExplanationStep> =
        events.chain(transactions).chain(evidence).chain(findings).collect();
    sort(&mut steps);
    steps.dedup_by(|next, step| step.try_merge(next, words));
    steps
}

/// Puts steps into the order of the trace. A step without events describes a state, and comes after
/// the events of its time.
pub(crate) fn sort(steps: &mut [ExplanationStep]) {
    steps.sort_by_key(|step| (step.at, step.events.first().copied().unwrap_or(u64::MAX)));
}
