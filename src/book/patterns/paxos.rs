//! Paxos: nodes agree on one value, even if several propose values at once and some of them crash.
//!
//! **Problem**: A proposer that writes a value to a majority may crash halfway, and the next one
//! cannot tell whether that value was already chosen. If it then writes another value, the nodes
//! disagree.
//!
//! **Rule**: Each attempt has a unique *ballot number* and two phases. *Prepare*: the proposer
//! sends its ballot to the acceptors. Each acceptor promises to reject lower ballots, and returns
//! the proposal that it accepted last, if there is one. *Accept*: after promises from a majority,
//! the proposer asks the acceptors to accept a value. This must be the value with the highest
//! ballot among the returned proposals; only if there are none, the proposer may choose its own. A
//! value is *chosen* when a majority has accepted it in the same ballot.
//!
//! **Invariant**: `consensus`: at most one value is chosen. Any two majorities share an acceptor,
//! so a proposer with a majority of promises learns of every value that may have been chosen.
//!
//! **What your code must do**: Write promises and accepted proposals to disk before you reply.
//! Never use a ballot number twice. Let only one node propose at a time, or two proposers may
//! outbid each other forever.
//!
//! **Source**: Lamport, *Paxos Made Simple*, 2001, section 2; Joshi (2023), ch. 11.

use elara_base::primitives::ids::NodeId;
use elara_base::primitives::sorted::SortedSet;

use crate::majority_quorum::majority;

/// The number of an attempt. The node breaks ties, so no two nodes share a number. The default is
/// lower than all others.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct BallotNumber {
    /// The round, which increases with each attempt.
    pub round: u64,
    /// The proposer.
    pub node: NodeId,
}

impl BallotNumber {
    /// A higher number for an attempt of `node`.
    #[must_use]
    pub const fn next_for(self, node: NodeId) -> Self {
        Self { round: self.round + 1, node }
    }
}

/// A value, proposed in a ballot.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Proposal<V> {
    /// The ballot.
    pub ballot: BallotNumber,
    /// The value.
    pub value: V,
}

/// The acceptor refused, because it has promised this higher ballot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HigherPromise(pub BallotNumber);

/// The state of an acceptor, which must be durable.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Acceptor<V> {
    promised: BallotNumber,
    accepted: Option<Proposal<V>>,
}

impl<V> Default for Acceptor<V> {
    fn default() -> Self {
        Self { promised: BallotNumber::default(), accepted: None }
    }
}

impl<V> Acceptor<V> {
    // The pattern:
    /// Phase 1: promises to reject ballots below `ballot`, and returns the last accepted proposal.
    ///
    /// # Errors
    /// If it has promised a higher ballot.
    pub fn prepare(&mut self, ballot: BallotNumber) -> Result<Option<&Proposal<V>>, HigherPromise> {
        if ballot < self.promised {
            return Err(HigherPromise(self.promised));
        }
        self.promised = ballot;
        Ok(self.accepted.as_ref())
    }

    /// Phase 2: accepts a proposal.
    ///
    /// # Errors
    /// If it has promised a higher ballot.
    pub fn accept(&mut self, proposal: Proposal<V>) -> Result<(), HigherPromise> {
        // Accepting a ballot also promises it.
        self.prepare(proposal.ballot)?;
        self.accepted = Some(proposal);
        Ok(())
    }

    /// The highest promised ballot.
    #[must_use]
    pub const fn promised(&self) -> BallotNumber {
        self.promised
    }

    /// The last accepted proposal.
    #[must_use]
    pub const fn accepted(&self) -> Option<&Proposal<V>> {
        self.accepted.as_ref()
    }
}

/// One attempt of a proposer.
#[derive(Clone, Debug)]
pub struct Proposer<V> {
    majority: usize,
    promised_by: SortedSet<NodeId>,
    /// The proposal with the highest ballot that the acceptors returned with their promises.
    highest: Option<Proposal<V>>,
    accepted_by: SortedSet<NodeId>,
}

impl<V: Clone> Proposer<V> {
    /// A new attempt. `acceptors` is the number of all acceptors.
    #[must_use]
    pub const fn new(acceptors: usize) -> Self {
        Self {
            majority: majority(acceptors),
            promised_by: SortedSet::new(),
            highest: None,
            accepted_by: SortedSet::new(),
        }
    }

    /// An acceptor promised this ballot, and returned its last accepted proposal.
    pub fn on_promise(&mut self, acceptor: NodeId, accepted: Option<&Proposal<V>>) {
        self.promised_by.insert(acceptor);

        if let Some(accepted) = accepted
            && self.highest.as_ref().is_none_or(|highest| accepted.ballot > highest.ballot)
        {
            self.highest = Some(accepted.clone());
        }
    }

    // The pattern:
    /// The value to propose: one that may have been chosen, or else `own_value`. `None` without a
    /// majority of promises.
    pub fn value(&self, own_value: impl FnOnce() -> V) -> Option<V> {
        if self.promised_by.len() < self.majority {
            return None;
        }

        match &self.highest {
            Some(highest) => Some(highest.value.clone()),
            None => Some(own_value()),
        }
    }

    /// An acceptor accepted the value in this ballot.
    pub fn on_accepted(&mut self, acceptor: NodeId) {
        self.accepted_by.insert(acceptor);
    }

    /// Whether the value is chosen.
    #[must_use]
    pub fn is_chosen(&self) -> bool {
        self.accepted_by.len() >= self.majority
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const A: NodeId = NodeId(0);
    const B: NodeId = NodeId(1);
    const C: NodeId = NodeId(2);

    fn ballot(round: u64, node: NodeId) -> BallotNumber {
        BallotNumber { round, node }
    }

    fn proposal(ballot: BallotNumber, value: char) -> Proposal<char> {
        Proposal { ballot, value }
    }

    /// "Different proposers choose their numbers from disjoint sets" (section 2.2).
    #[test]
    fn ballot_numbers_are_unique() {
        let first = ballot(4, C).next_for(A);
        let second = ballot(4, C).next_for(B);
        assert!(ballot(4, C) < first && first < second);
    }

    /// "P1a. An acceptor can accept a proposal numbered n iff it has not responded to a prepare
    /// request having a number greater than n."
    #[test]
    fn an_acceptor_keeps_its_promise() {
        let mut acceptor = Acceptor::default();
        assert_eq!(acceptor.prepare(ballot(2, A)), Ok(None));
        assert_eq!(acceptor.accept(proposal(ballot(1, B), 'b')), Err(HigherPromise(ballot(2, A))));

        assert_eq!(acceptor.accept(proposal(ballot(2, A), 'a')), Ok(()));

        assert_eq!(acceptor.prepare(ballot(1, C)), Err(HigherPromise(ballot(2, A))));
        assert_eq!(acceptor.prepare(ballot(3, C)), Ok(Some(&proposal(ballot(2, A), 'a'))));
    }

    /// "P2c. ... either (a) no acceptor in S has accepted any proposal numbered less than n, or (b)
    /// v is the value of the highest-numbered proposal among all proposals numbered less than n
    /// accepted by the acceptors in S."
    #[test]
    fn a_proposer_adopts_the_value_with_the_highest_ballot() {
        let mut proposer = Proposer::new(5);
        proposer.on_promise(A, Some(&proposal(ballot(3, B), 'b')));
        proposer.on_promise(A, Some(&proposal(ballot(3, B), 'b')));
        proposer.on_promise(B, None);
        assert_eq!(proposer.value(|| 'o'), None, "a promise that arrives twice counts once");

        proposer.on_promise(C, Some(&proposal(ballot(2, C), 'c')));
        assert_eq!(proposer.value(|| 'o'), Some('b'));

        // If no acceptor has accepted anything, the proposer is free to choose.
        let mut free = Proposer::new(3);
        free.on_promise(A, None);
        free.on_promise(B, None);
        assert_eq!(free.value(|| 'o'), Some('o'));
    }

    /// "P2. If a proposal with value v is chosen, then every higher-numbered proposal that is
    /// chosen has value v."
    #[test]
    fn a_chosen_value_survives_a_crash_of_its_proposer() {
        let mut acceptors = [Acceptor::default(), Acceptor::default(), Acceptor::default()];
        let mut first = Proposer::<char>::new(3);

        for node in [A, B] {
            let accepted = acceptors[node.index()].accept(proposal(ballot(1, A), 'a'));
            assert_eq!(accepted, Ok(()));
            first.on_accepted(node);
        }
        assert!(first.is_chosen(), "now A crashes");

        let mut second = Proposer::new(3);
        for node in [B, C] {
            let accepted = acceptors[node.index()].prepare(ballot(1, C)).expect("C outbids A");
            second.on_promise(node, accepted);
        }
        assert_eq!(second.value(|| 'c'), Some('a'));
    }
}
