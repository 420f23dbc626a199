//! Finds wrong decisions in the claims about fencing tokens, clocks, partitions, views and transactions.
//!
//! They are derived from the claims alone, so any system that makes these claims gets the same explanations.

use elara_base::claim::Claim;
use elara_base::claim::agreement::{Agreement, CommitVote, Decision};
use elara_base::claim::membership::Membership;
use elara_base::claim::ownership::Ownership;
use elara_base::claim::versioning::Stamp;
use elara_base::primitives::ids::NodeId;
use elara_base::primitives::sorted::{SortedMap, SortedSet};
use elara_base::trace::Interest;
use elara_run::report::{Event, Fact};

use crate::inquiry::{Draft, Inquiry};
use crate::{StepSeverity, clients, decisions};

/// A transaction, and the participants that have applied it.
struct Transaction<'a> {
    begun: &'a Event,
    participants: usize,
    voted_yes: SortedSet<u64>,
    first_commit: Option<&'a Event>,
    committed: SortedSet<u64>,
}

/// The claims so far. Each value has the number of its event.
#[derive(Default)]
struct Claims<'a> {
    /// The greatest token that a node has accepted for a resource.
    tokens: SortedMap<(NodeId, u64), (u64, u64)>,
    /// The first partition of each key.
    partitions: SortedMap<u64, (u64, u64)>,
    /// The leader of each node's view, until the node removes it.
    leaders: SortedMap<NodeId, (NodeId, u64)>,
    transactions: SortedMap<u64, Transaction<'a>>,
}

/// The wrong decisions until the end of the story.
pub(super) fn mistakes<'a>(inquiry: &'a Inquiry<'a>) -> Vec<Draft<'a>> {
    let (mut claims, mut drafts) = (Claims::default(), Vec::new());
    let events =
        inquiry.index.select(Interest::PROTOCOL_CLAIMS.and(Interest::FAULTS), inquiry.last);
    for event in events.into_iter().take_while(|event| inquiry.may_be_cause(event)) {
        match (&event.fact, event.node) {
            (Fact::Claimed(claim), Some(node)) => {
                drafts.extend(claims.check(inquiry, event, node, claim));
            }
            (Fact::Stopped(_), Some(node)) => drop(claims.leaders.remove(&node)),
            _ => {}
        }
    }
    // Only a read of several keys sees a part of a transaction.
    if inquiry.keys.iter().any(|key| *key != inquiry.keys[0]) {
        drafts.extend(claims.transactions.values().filter_map(|it| partial_commit(inquiry, it)));
    }
    drafts.extend(dirty_reads(inquiry));
    drafts
}

impl<'a> Claims<'a> {
    fn check(
        &mut self,
        inquiry: &'a Inquiry<'a>,
        event: &'a Event,
        node: NodeId,
        claim: &Claim,
    ) -> Option<Draft<'a>> {
        match *claim {
            Claim::TokenAccepted { resource, token, .. } => {
                let greatest = self.tokens.entry((node, resource)).or_default();
                let (newer, seen) = *greatest;
                *greatest = (newer, seen).max((token, event.number));
                (token < newer).then(|| {
                    inquiry.mistake(event, vec![seen], move |_| {
                        format!("it has accepted token {newer}")
                    })
                })
            }
            Claim::Stamped { stamp, after, .. } if after != Stamp::NONE && stamp <= after => Some(
                inquiry
                    .mistake(event, Vec::new(), move |_| format!("it has seen timestamp {after}")),
            ),
            Claim::Ownership(Ownership::Mapped { key, partition }) => {
                let (first, mapped) =
                    *self.partitions.entry(key).or_insert((partition, event.number));
                (first != partition).then(|| {
                    inquiry.mistake(event, vec![mapped], move |_| {
                        format!("this key was in partition {first} before")
                    })
                })
            }
            Claim::Membership(Membership::Left { member }) => {
                if self.leaders.get(&node).is_some_and(|(leader, _)| *leader == member) {
                    self.leaders.remove(&node);
                }
                None
            }
            Claim::Membership(Membership::Viewed { leader, .. }) => {
                let (old, named) = self
                    .leaders
                    .insert(node, (leader, event.number))
                    .filter(|(old, _)| *old != leader)?;
                let mut downtimes = inquiry.run.overview.downtimes.iter();
                let is_down =
                    downtimes.any(|it| it.node == old && it.from <= event.at && event.at <= it.to);
                (!is_down).then(|| {
                    inquiry.mistake(event, vec![named], move |words| {
                        format!("its leader {} is up, and it has not removed it", words.node(old))
                    })
                })
            }
            Claim::Agreement(claim) => {
                self.record_agreement(event, claim);
                None
            }
            _ => None,
        }
    }

    fn record_agreement(&mut self, event: &'a Event, claim: Agreement) {
        match claim {
            Agreement::Began { transaction, participants } => {
                let state = Transaction {
                    begun: event,
                    participants: participants as usize,
                    voted_yes: SortedSet::new(),
                    first_commit: None,
                    committed: SortedSet::new(),
                };
                self.transactions.insert(transaction, state);
            }
            Agreement::Voted { transaction, participant, vote: CommitVote::Yes } => {
                let state = self.transactions.get_mut(&transaction);
                if let Some(state) = state.filter(|state| state.first_commit.is_none()) {
                    state.voted_yes.insert(participant);
                }
            }
            Agreement::Decided { transaction, participant, decision: Decision::Commit } => {
                if let Some(state) = self.transactions.get_mut(&transaction) {
                    state.first_commit.get_or_insert(event);
                    state.committed.insert(participant);
                }
            }
            _ => {}
        }
    }
}

/// A step for a transaction that one participant committed before all had voted yes, and that another one had still not committed
/// at the violation.
fn partial_commit<'a>(
    inquiry: &'a Inquiry<'a>,
    transaction: &Transaction<'a>,
) -> Option<Draft<'a>> {
    let Transaction { begun, participants, .. } = *transaction;
    let is_partial =
        transaction.committed.len() < participants && transaction.voted_yes.len() < participants;
    let commit = transaction.first_commit.filter(|_| is_partial)?;
    let draft = Draft::new(commit, move |step| {
        inquiry.retell(commit, step);
        let request =
            inquiry.index.handler_of(begun).into_iter().find_map(|event| match event.fact {
                Fact::Requested(request) => Some((event.number, request)),
                _ => None,
            });
        if let Some((arrival, request)) = request {
            step.text = format!("{} ({})", step.text, inquiry.words.request(request));
            step.grounds.push(arrival);
        }
        step.contradict("not all participants have voted yes".into(), [begun.number]);
    });
    Some(draft.with_severity(StepSeverity::Minor))
}

/// The first entry that a node showed to one of the named readers before it was committed.
fn dirty_reads<'a>(inquiry: &'a Inquiry<'a>) -> Option<Draft<'a>> {
    inquiry.violation?;
    let arrivals = inquiry.named.iter().flat_map(|it| {
        inquiry.index.arrivals(it.invoked.request).into_iter().rev().take(clients::RETRIES_MAX)
    });
    // Entries are committed in order, so the last one of an answer decides.
    let is_shown = |event: &&Event| matches!(event.fact, Fact::Claimed(Claim::Shown { .. }));
    let last_shown =
        arrivals.filter_map(|it| inquiry.index.handler_of(it).into_iter().rfind(is_shown));
    last_shown
        .filter_map(|event| decisions::uncommitted(inquiry, event))
        .min_by_key(|it| it.step.at)
}
