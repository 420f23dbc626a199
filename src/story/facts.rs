//! Steps for the evidence of a violation, and for full disks.

use elara_base::claim::Claim;
use elara_base::claim::membership::{Membership, Opinion};
use elara_base::primitives::ids::NodeId;
use elara_base::primitives::time::Instant;
use elara_run::report::{
    Actor, DiskError, Event, Evidence, Fact, Observation, Severity, ViolationReport,
};
use elara_simulation::world::options::DiskOptions;

use crate::inquiry::{Draft, Inquiry};
use crate::{StepSeverity, StoryStep};

/// At most this many pieces of evidence are shown.
const PROOF_MAX: usize = 6;

/// The evidence that is about nodes. Evidence about clients is described with their operations.
pub(super) fn proof<'a>(
    inquiry: &'a Inquiry<'a>,
    violation: &'a ViolationReport,
) -> Vec<Draft<'a>> {
    let is_answered = inquiry.named.first().is_some_and(|it| it.succeeded().is_some());
    // The application of a write and the versions that a read returned are described with the client's operation.
    let is_answer = |fact: &Evidence| {
        let event = fact.event.and_then(|event| inquiry.index.event(event));
        let claim = event.and_then(Event::claim).map(|(_, claim)| claim);
        violation.severity() <= Severity::WrongAnswer
            && matches!(claim, Some(Claim::Apply { .. } | Claim::Versioning(_)))
            // After a late answer, the nodes are only idle in the end.
            || matches!(fact.observation, Observation::Waits(_)) && is_answered
            // A reading within its limit proves nothing.
            || matches!(claim, Some(Claim::Gauge { value, cap, .. }) if value <= cap)
    };
    let facts = violation.found.evidence.iter().filter_map(|fact| match fact.actor {
        Some(Actor::Node(node)) if !is_answer(fact) => Some((fact, node)),
        _ => None,
    });
    // The program of a client may report a bug too.
    let events = violation.found.evidence.iter().filter_map(|it| inquiry.index.event(it.event?));
    let of_clients = events.filter(|it| matches!(it.fact, Fact::Incident(_)) && it.node.is_none());
    let is_waiting = |node| {
        facts
            .clone()
            .any(|(fact, it)| it == node && matches!(fact.observation, Observation::Waits(_)))
    };
    let step = |(fact, node): (&'a Evidence, NodeId)| {
        let event = fact.event.and_then(|event| inquiry.index.event(event));
        if let (Some(event), Observation::Fact(_)) = (event, &fact.observation) {
            return with_reason(inquiry, event);
        }
        if let (Some(event), Observation::Breaks(name)) = (event, &fact.observation) {
            return Draft::new(event, move |step| {
                inquiry.retell(event, step);
                let node = inquiry.words.node(node);
                step.text += &format!("; when {node} has handled that, `{name}` is false");
            });
        }
        // The nodes say at the end of the run what they wait for.
        let at = fact.at.unwrap_or(Instant::from_nanos(inquiry.run.virtual_ns));
        let (subject, text) = (inquiry.words.node(node), fact.clause(inquiry.words));
        let events = Vec::from_iter(fact.event);
        // A checker's remark may rest on anything in the run.
        let grounds = vec![inquiry.final_event()];
        let mut step = StoryStep {
            at,
            node: Some(node),
            subject,
            text,
            events,
            grounds,
            ..StoryStep::default()
        };
        // Waiting for a node that is itself waiting is a deadlock, unless that node leads.
        if let Observation::Waits(what) = &fact.observation
            && let Some(other) = what.leading_node()
            && is_waiting(other)
            && !leads_after_faults(inquiry, other)
        {
            step.contradict(
                format!("{} does not lead, and waits too", inquiry.words.node(other)),
                [],
            );
            step.severity = StepSeverity::Minor;
        }
        step.into()
    };
    facts.clone().take(PROOF_MAX).map(step).chain(of_clients.map(|it| inquiry.draft(it))).collect()
}

/// Whether a node leads at any time after the faults have ended.
fn leads_after_faults(inquiry: &Inquiry<'_>, node: NodeId) -> bool {
    let overview = &inquiry.run.overview;
    let quiet = overview
        .phases
        .iter()
        .find(|phase| phase.name == "quiet")
        .map_or(inquiry.end, |it| it.from);
    overview.leaders.iter().any(|span| span.node == node && span.to >= quiet.min(inquiry.end))
}

/// The step of an event. If a node suspects another one, it has the reason.
fn with_reason<'a>(inquiry: &'a Inquiry<'a>, event: &'a Event) -> Draft<'a> {
    let Fact::Claimed(Claim::Membership(Membership::Thinks { of, opinion: Opinion::Suspects })) =
        event.fact
    else {
        return inquiry.draft(event);
    };
    Draft::new(event, move |step| {
        inquiry.retell(event, step);
        let reason = match inquiry.causing_message(event).filter(|(_, from, _)| *from != of.into())
        {
            Some((arrival, from, kind)) => {
                step.grounds.push(arrival.number);
                let message = inquiry.words.message(arrival, kind);
                Some(format!("has received {message} from {}", inquiry.words.endpoint(from)))
            }
            None => inquiry.silence(event, of, &mut step.grounds),
        };
        if let Some(reason) = reason {
            step.text = format!("{}: it {reason}", step.text);
        }
    })
}

/// Steps for the writes that find their disk at its capacity.
pub(super) fn full_disks<'a>(inquiry: &'a Inquiry<'a>, disk: &DiskOptions) -> Vec<Draft<'a>> {
    let Some(bytes) = disk.capacity else { return Vec::new() };
    let is_full = |it: &&Event| matches!(it.fact, Fact::Disk { error: Some(DiskError::Full), .. });
    let step = |event| {
        Draft::new(event, move |step| {
            inquiry.retell(event, step);
            step.text += &format!(" of {} kB", bytes / 1_000);
        })
    };
    inquiry.disk_failures.iter().copied().filter(is_full).map(step).collect()
}
