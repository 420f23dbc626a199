//! Two-Phase Commit: a transaction over several partitions takes effect on all of them, or on none.
//!
//! **Problem**: A transfer takes money from one partition and puts it into another. Each may refuse
//! or fail, and a coordinator that fails between the two writes leaves half a transfer behind.
//!
//! **Rule**: First all participants *prepare*: they lock the keys and promise that they can commit
//! the transaction, even after a crash. If all vote yes, the coordinator writes the decision to the
//! log of one participant, and then all apply it. A participant that voted yes must not decide
//! alone, however long it waits: it asks the participant whose log holds the decision.
//!
//! **Invariant**: `atomic-commitment`: all participants reach the same decision, and it is *commit*
//! only if all voted yes. `snapshot-read`: no client reads half a transaction.
//!
//! **What your code must do**: Make a promise and a decision durable before you send them, best in
//! a replicated log: then a failed coordinator blocks no participant. If that log has no decision
//! yet, any participant may write *abort* there. The first decision counts, so a later commit is
//! rejected. Messages may arrive twice: do not prepare a finished transaction again.
//!
//! **Source**: Joshi (2023), ch. 21; Gray, *Notes on Data Base Operating Systems* (1978);
//! Bernstein, Hadzilacos and Goodman (1987), ch. 7. Without a decision, abort: *presumed abort*,
//! Mohan et al. (1986).

use elara_base::primitives::sorted::{SortedMap, SortedSet};

/// Tracks the responses that a coordinator still needs: votes in the first phase, acknowledgements
/// in the second.
#[derive(Clone, Debug)]
pub struct Coordinator<P> {
    missing: SortedSet<P>,
}

impl<P: Ord> Coordinator<P> {
    /// Starts a phase, without any responses.
    #[must_use]
    pub fn new(participants: impl IntoIterator<Item = P>) -> Self {
        Self { missing: participants.into_iter().collect() }
    }

    /// Records a response. Returns whether all participants have responded: only then may the
    /// coordinator decide to commit.
    pub fn on_response(&mut self, participant: &P) -> bool {
        self.missing.remove(participant);
        self.missing.is_empty()
    }

    /// The participants that have not responded, for retries.
    pub fn missing(&self) -> impl Iterator<Item = &P> {
        self.missing.iter()
    }
}

/// The transactions of a participant: `X` is the id of a transaction, ordered by its start; `W` is
/// the work that the participant promised to do; `D` is the record of a decision to commit.
///
/// All of it is part of the participant's durable state.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Participant<X, W, D> {
    /// The transactions for which it voted yes, and which it has not finished yet. Their keys are
    /// locked. Without a known decision, they are *in doubt*.
    pub prepared: SortedMap<X, W>,
    /// The decisions to commit that were made here, until all participants have applied them.
    pub decided: SortedMap<X, D>,
    /// The transactions that have ended here, or were refused.
    pub ended: SortedSet<X>,
    /// All transactions before this one have ended too.
    pub oldest: X,
}

impl<X: Default, W, D> Default for Participant<X, W, D> {
    fn default() -> Self {
        Self {
            prepared: SortedMap::new(),
            decided: SortedMap::new(),
            ended: SortedSet::new(),
            oldest: X::default(),
        }
    }
}

impl<X: Ord + Copy, W, D: Clone> Participant<X, W, D> {
    /// Whether a transaction has already ended. Then a request to prepare it is a late duplicate.
    pub fn has_ended(&self, transaction: &X) -> bool {
        *transaction < self.oldest || self.ended.contains(transaction)
    }

    // The pattern:
    /// Votes yes, and promises to do the work.
    pub fn prepare(&mut self, transaction: X, work: W) {
        assert!(
            !self.has_ended(&transaction),
            "a transaction that has ended is not prepared again"
        );
        self.prepared.insert(transaction, work);
    }

    /// Votes no. Repeated requests get the same answer.
    pub fn refuse(&mut self, transaction: X) {
        self.ended.insert(transaction);
    }

    // The pattern:
    /// Decides a transaction, on the participant whose log holds the decision. Returns the
    /// decision: the earlier one if there is one, otherwise the proposal (`None` means abort). A
    /// transaction that is not prepared here can only be aborted.
    pub fn decide(&mut self, transaction: X, proposal: Option<D>) -> Option<D> {
        if let Some(decision) = self.decided.get(&transaction) {
            return Some(decision.clone());
        }

        if let Some(commit) = proposal
            && self.prepared.contains_key(&transaction)
        {
            self.decided.insert(transaction, commit.clone());
            return Some(commit);
        }

        // An abort is not kept in `decided`: the transaction ends here, so it cannot commit.
        self.finish(transaction);
        None
    }

    /// Ends a transaction that is decided. Returns the work that was promised, to be applied if the
    /// decision is to commit.
    pub fn finish(&mut self, transaction: X) -> Option<W> {
        self.ended.insert(transaction);
        self.prepared.remove(&transaction)
    }

    /// All participants have applied the decision, so none will ask for it.
    pub fn forget(&mut self, transaction: X) {
        self.decided.remove(&transaction);
    }

    /// Treats all transactions before `oldest` as ended, and drops their records.
    pub fn forget_before(&mut self, oldest: X) {
        self.oldest = self.oldest.max(oldest);
        self.ended.retain(|transaction| *transaction >= self.oldest);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn prepared() -> Participant<u64, &'static str, u64> {
        let mut participant = Participant::default();
        participant.prepare(7, "take 5");
        participant
    }

    #[test]
    fn commit_needs_a_yes_from_all_participants() {
        let mut coordinator = Coordinator::new(["a", "b"]);
        assert!(!coordinator.on_response(&"a"));
        assert!(!coordinator.on_response(&"a"), "the same answer counts once");
        assert_eq!(coordinator.missing().collect::<Vec<_>>(), [&"b"]);
        assert!(coordinator.on_response(&"b"));
    }

    #[test]
    fn the_first_decision_is_final() {
        let mut participant = prepared();
        assert_eq!(participant.decide(7, Some(100)), Some(100));
        assert_eq!(participant.decide(7, None), Some(100), "a participant in doubt asks");

        assert_eq!(participant.finish(7), Some("take 5"));
        assert_eq!(participant.decide(7, None), Some(100), "others may still ask");

        participant.forget(7);
        assert!(participant.decided.is_empty());
    }

    #[test]
    fn a_commit_after_an_abort_is_rejected() {
        let mut participant = prepared();
        assert_eq!(participant.decide(7, None), None);
        assert_eq!(participant.decide(7, Some(100)), None);
        assert!(participant.prepared.is_empty());
    }

    #[test]
    fn a_transaction_that_is_over_is_not_prepared_again() {
        let mut participant = prepared();
        participant.finish(7);
        assert!(participant.has_ended(&7), "a copy of the message came late");

        participant.forget_before(8);
        assert!(participant.ended.is_empty() && participant.has_ended(&7));

        participant.refuse(9);
        assert!(participant.has_ended(&9), "a no stays a no, though a lock may be free by now");
        assert!(!participant.has_ended(&10));
    }
}
