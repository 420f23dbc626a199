//! **Atomic commitment**: a transaction takes effect everywhere or nowhere.
//!
//! AC1: all nodes that decide a transaction make the same decision. AC2: no node reverses its
//! decision. AC3: commit is decided only if all participants voted yes. AC5: once the faults are
//! over and the coordinator is back, each participant that voted yes decides. Source: Bernstein,
//! Hadzilacos and Goodman, *Concurrency Control and Recovery in Database Systems*, 1987, section
//! 7.3; Skeen 1981 for blocking.
//!
//! Input: `Began`, `Voted` and `Decided`. AC3 counts the votes only if `Began` stated their number.
//! Not covered: the effect of a decision on the data (see `snapshot-read` and the checkers of
//! transactions), and AC4, which forbids an abort without a failure. A coordinator cannot tell a
//! late vote from a lost one, so it may always abort; `progress` finds one that never commits.

use elara_base::claim::Claim;
use elara_base::claim::agreement::{Agreement, CommitVote, Decision};
use elara_base::primitives::ids::NodeId;
use elara_base::primitives::sorted::SortedMap;
use elara_base::primitives::time::Instant;
use elara_base::trace::{Event, Interest, Moment};

use elara_checkers::checker_set::BuiltInChecker;
use elara_checkers::recent::{IdSet, Recent};
use elara_checkers::recovery_phase::stale_before;
use elara_checkers::registry::{AppliesTo, Build, RegistryEntry, new_checker};
use elara_checkers::run_state::RunState;
use elara_checkers::{Awaited, Evidence, Property, Verdict, Violation, ViolationKind, When};

pub(crate) const ENTRY: RegistryEntry = RegistryEntry {
    property: Property {
        about: "A transaction takes effect on all its participants, or on none.",
        is_required: false,
        ..Property::new("atomic-commitment", When::Always)
    },
    applies_to: AppliesTo::EverySystem,
    interest: Interest::PROTOCOL_CLAIMS,
    source: "Bernstein, Hadzilacos and Goodman 1987, section 7.3",
    needs: "`Began`, `Voted`, `Decided`",
    build: Build::Once(new_checker::<AtomicCommitment>),
};

/// A vote or a decision, with its node and its time.
#[derive(Clone, Copy, Debug)]
struct CommitClaim<T> {
    value: T,
    node: NodeId,
    at: Moment,
}

#[derive(Debug, Default)]
struct TwoPhaseTransaction {
    /// The number of participants, if it is known.
    participants: Option<u32>,
    /// The node that began the transaction.
    coordinator: Option<NodeId>,
    votes: SortedMap<u64, CommitClaim<CommitVote>>,
    decisions: SortedMap<u64, CommitClaim<Decision>>,
}

impl TwoPhaseTransaction {
    /// The decision, if no participant waits for it.
    fn settled_decision(&self) -> Option<Decision> {
        let is_waiting = |(participant, vote): (&u64, &CommitClaim<CommitVote>)| {
            vote.value == CommitVote::Yes && !self.decisions.contains_key(participant)
        };
        let (_, first) = self.decisions.first_key_value()?;
        (!self.votes.iter().any(is_waiting)).then_some(first.value)
    }

    /// Adds the votes as evidence.
    fn add_votes(&self, id: u64, violation: Violation) -> Violation {
        self.votes.iter().fold(violation, |violation, (participant, vote)| {
            let CommitClaim { value, node, at } = vote;
            let voted =
                Agreement::Voted { transaction: id, participant: *participant, vote: *value };
            violation.because(Evidence::claimed(*at, *node, voted))
        })
    }

    /// The reason why the votes do not allow a commit (AC3), if there is one.
    fn reason_against_commit(&self) -> Option<String> {
        let no_vote = self.votes.iter().find(|(_, vote)| vote.value == CommitVote::No);
        if let Some((participant, _)) = no_vote {
            return Some(format!("participant {participant} voted No"));
        }

        let voted = self.votes.len();
        let needed = self.participants? as usize;
        (voted < needed).then(|| format!("only {voted} of {needed} participants have voted"))
    }
}

/// Checks AC1 to AC3, and AC5.
#[derive(Debug, Default)]
struct AtomicCommitment {
    transactions: Recent<u64, TwoPhaseTransaction>,
    /// The decision on each transaction that was evicted, and the participants that have made it.
    old_decisions: SortedMap<u64, (Decision, IdSet)>,
    has_decided: bool,
}

impl AtomicCommitment {
    /// Records a vote on the transaction `id`. Fails on a no after a commit decision (AC3).
    fn on_vote(
        &mut self,
        id: u64,
        participant: u64,
        vote: CommitClaim<CommitVote>,
    ) -> Result<(), Violation> {
        // All participants of an old commit have voted and decided.
        if let Some((Decision::Commit, _)) = self.old_decisions.get(&id) {
            if vote.value != CommitVote::No {
                return Ok(());
            }
            let voted = Agreement::Voted { transaction: id, participant, vote: vote.value };
            let violation = Violation::new(vote.at, late_no_message(id, participant));
            return Err(violation.because(Evidence::claimed(vote.at, vote.node, voted)));
        }

        let transaction = self.transactions.entry(id);
        transaction.votes.insert(participant, vote);
        if vote.value != CommitVote::No {
            return Ok(());
        }

        let commit =
            transaction.decisions.iter().find(|(_, claim)| claim.value == Decision::Commit);
        let Some((&decider, commit)) = commit else { return Ok(()) };
        let violation = Violation::new(vote.at, late_no_message(id, participant))
            .because(decision_evidence(id, decider, commit));
        Err(transaction.add_votes(id, violation))
    }

    /// Records the decision of the participant `decider` on the transaction `id`, and checks AC1 to
    /// AC3.
    fn on_decision(
        &mut self,
        id: u64,
        decider: u64,
        claim: CommitClaim<Decision>,
    ) -> Result<(), Violation> {
        self.has_decided = true;
        match self.old_decisions.get(&id).map(|(decision, _)| decision) {
            Some(old) if *old != claim.value => {
                let message =
                    format!("transaction {id:#018x} is decided {old:?} and {:?}", claim.value);
                let evidence = decision_evidence(id, decider, &claim);
                return Err(Violation::new(claim.at, message).because(evidence));
            }
            Some(Decision::Commit) => return Ok(()),
            // After an abort, a participant may still vote, and then has to decide.
            Some(Decision::Abort) | None => {}
        }

        let transaction = self.transactions.entry(id);

        // AC2: no node reverses its decision.
        if let Some(previous) = transaction.decisions.get(&decider)
            && previous.value != claim.value
        {
            let message =
                format!("participant {decider} reverses its decision on transaction {id:#018x}");
            return Err(Violation::new(claim.at, message).because_both(
                decision_evidence(id, decider, previous),
                decision_evidence(id, decider, &claim),
            ));
        }

        // AC1: all nodes make the same decision.
        let other = transaction.decisions.iter().find(|(_, other)| other.value != claim.value);
        if let Some((participant, other)) = other {
            let message = format!(
                "transaction {id:#018x} is decided {:?} and {:?}",
                other.value, claim.value
            );
            return Err(Violation::new(claim.at, message).because_both(
                decision_evidence(id, *participant, other),
                decision_evidence(id, decider, &claim),
            ));
        }
        transaction.decisions.insert(decider, claim);

        // AC3: a commit needs the yes of every participant.
        if claim.value == Decision::Commit
            && let Some(reason) = transaction.reason_against_commit()
        {
            let message = format!("transaction {id:#018x} is committed although {reason}");
            let violation = Violation::new(claim.at, message)
                .blaming(claim.at)
                .because(decision_evidence(id, decider, &claim));
            return Err(transaction.add_votes(id, violation));
        }
        Ok(())
    }

    /// Finds a participant that voted yes before `limit`, and has not decided (AC5).
    fn find_undecided(&self, limit: Instant, run: &RunState) -> Option<Violation> {
        // The time to decide starts with the vote, or when the voter or the coordinator came back.
        let is_overdue = |vote: &CommitClaim<CommitVote>, coordinator: NodeId| {
            let Some(voter_since) = run.recovery.live_since(vote.node) else { return false };
            let Some(coordinator_since) = run.recovery.live_since(coordinator) else {
                return false;
            };
            let waiting_since = voter_since.max(coordinator_since).max(vote.at.at);
            vote.value == CommitVote::Yes && waiting_since < limit
        };

        self.transactions.iter().find_map(|(&id, transaction)| {
            let undecided = transaction.votes.iter().find(|(participant, vote)| {
                let coordinator = transaction.coordinator.unwrap_or(vote.node);
                is_overdue(vote, coordinator)
                    && !transaction.decisions.contains_key(participant)
                    && !self
                        .old_decisions
                        .get(&id)
                        .is_some_and(|(_, old)| old.contains(**participant))
            });
            let (participant, _) = undecided?;

            let message = format!("participant {participant} never decides transaction {id:#018x}");
            let violation = transaction.add_votes(id, Violation::new(limit, message));
            Some(transaction.decisions.iter().fold(violation, |violation, (decider, claim)| {
                violation.because(decision_evidence(id, *decider, claim))
            }))
        })
    }
}

fn late_no_message(id: u64, participant: u64) -> String {
    format!("participant {participant} votes No on transaction {id:#018x}, which is committed")
}

fn decision_evidence(
    transaction: u64,
    participant: u64,
    claim: &CommitClaim<Decision>,
) -> Evidence {
    let decided = Agreement::Decided { transaction, participant, decision: claim.value };
    Evidence::claimed(claim.at, claim.node, decided)
}

impl BuiltInChecker for AtomicCommitment {
    fn observe(&mut self, event: &Event, _: &RunState) -> Result<(), Violation> {
        let Some((node, &Claim::Agreement(claim))) = event.claim() else { return Ok(()) };
        self.transactions.make_room(|id, transaction| {
            let Some(decision) = transaction.settled_decision() else { return false };
            let (_, deciders) =
                self.old_decisions.entry(id).or_insert_with(|| (decision, IdSet::default()));
            transaction.decisions.keys().for_each(|participant| deciders.insert(*participant));
            true
        });

        let at = event.moment();
        match claim {
            Agreement::Began { transaction, participants } => {
                let transaction = self.transactions.entry(transaction);
                transaction.participants = Some(participants);
                transaction.coordinator = Some(node);
                Ok(())
            }
            Agreement::Voted { transaction, participant, vote } => {
                self.on_vote(transaction, participant, CommitClaim { value: vote, node, at })
            }
            Agreement::Decided { transaction, participant, decision } => {
                let claim = CommitClaim { value: decision, node, at };
                self.on_decision(transaction, participant, claim)
            }
            Agreement::Proposed { .. }
            | Agreement::Accepted { .. }
            | Agreement::Chosen { .. }
            | Agreement::CaughtUp { .. } => Ok(()),
        }
    }

    fn awaits(&self, now: Instant, run: &RunState) -> Option<Awaited> {
        self.find_undecided(stale_before(now), run).map(|_| Awaited::Nodes)
    }

    fn finish(&mut self, _: Instant, run: &RunState) -> Verdict {
        if let Some(limit) = run.recovery.limit_passed()
            && let Some(violation) = self.find_undecided(limit, run)
        {
            return Verdict::Violation(violation.with_kind(ViolationKind::Liveness));
        }
        Verdict::ok_if(self.has_decided, "no node ever decided a transaction")
    }
}

#[cfg(test)]
mod tests {
    use CommitVote::{No, Yes};
    use Decision::{Abort, Commit};

    use super::*;
    use crate::testing::{Script, assert_ok, assert_unknown, assert_violation};
    use elara_base::trace::FaultKind;

    const NAME: &str = "atomic-commitment";

    fn check(script: &Script) -> Verdict {
        script.check(NAME)
    }

    impl Script {
        fn began(self, transaction: u64, participants: u32) -> Self {
            self.claim(0, Agreement::Began { transaction, participants })
        }

        /// Each participant is the node with the same number.
        fn votes(self, transaction: u64, participant: u32, vote: CommitVote) -> Self {
            let claim = Agreement::Voted { transaction, participant: u64::from(participant), vote };
            self.claim(participant, claim)
        }

        fn decides(self, transaction: u64, participant: u32, decision: Decision) -> Self {
            let claim =
                Agreement::Decided { transaction, participant: u64::from(participant), decision };
            self.claim(participant, claim)
        }
    }

    /// Node 0 coordinates; nodes 1 and 2 have voted yes on transaction 0x0000000000000007.
    fn prepared() -> Script {
        let script = Script::new().start(0).start(1).start(2).began(7, 2);
        script.votes(7, 1, Yes).votes(7, 2, Yes)
    }

    fn committed() -> Script {
        prepared().decides(7, 0, Commit).decides(7, 1, Commit).decides(7, 2, Commit)
    }

    #[test]
    fn a_transaction_with_all_votes_may_commit_everywhere() {
        assert_ok(&check(
            &committed().decides(7, 1, Commit).at(100).recovery_phase().at(200).limit_passes(),
        ));

        let refused = Script::new().began(8, 2).votes(8, 1, Yes).votes(8, 2, No);
        assert_ok(&check(&refused.decides(8, 0, Abort).decides(8, 1, Abort)));
        assert_ok(&check(&Script::new().began(8, 2).votes(8, 1, Yes).decides(8, 0, Abort)));
    }

    #[test]
    fn two_different_outcomes_are_a_violation() {
        let verdict =
            check(&prepared().fault(FaultKind::Crash).decides(7, 1, Commit).decides(7, 2, Abort));
        assert_violation(&verdict, "transaction 0x0000000000000007 is decided Commit and Abort");
        assert_violation(
            &verdict,
            "node#2 aborts transaction 0x0000000000000007 for participant 2",
        );
    }

    #[test]
    fn a_reversed_decision_is_a_violation() {
        let script = Script::new().began(7, 1).votes(7, 1, Yes).fault(FaultKind::Crash);
        let verdict = check(&script.decides(7, 1, Abort).decides(7, 1, Commit));
        assert_violation(
            &verdict,
            "participant 1 reverses its decision on transaction 0x0000000000000007",
        );
        assert_violation(&verdict, "node#1 commits transaction");
    }

    #[test]
    fn a_commit_without_all_votes_is_a_violation() {
        let one = Script::new().began(7, 2).votes(7, 1, Yes);
        let verdict = check(&one.clone().decides(7, 0, Commit));
        assert_violation(&verdict, "only 1 of 2 participants have voted");
        assert_violation(
            &verdict,
            "node#1 votes yes on transaction 0x0000000000000007 for participant 1",
        );

        let verdict = check(&one.clone().votes(7, 2, No).decides(7, 0, Commit));
        assert_violation(&verdict, "participant 2 voted No");

        let unknown = Script::new().votes(7, 1, Yes).votes(7, 2, No).decides(7, 0, Commit);
        assert_violation(&check(&unknown), "participant 2 voted No");
        assert_ok(&check(&Script::new().votes(7, 1, Yes).decides(7, 0, Commit)));
    }

    #[test]
    fn a_vote_against_a_committed_transaction_is_a_violation() {
        let verdict = check(&committed().votes(7, 1, No));
        assert_violation(
            &verdict,
            "participant 1 votes No on transaction 0x0000000000000007, which is committed",
        );
        assert_violation(&verdict, "node#0 commits transaction");

        assert_ok(&check(&committed().votes(7, 1, Yes)));
        assert_ok(&check(&Script::new().decides(7, 0, Abort).votes(7, 1, No)));
    }

    #[test]
    fn a_coordinator_may_abort_although_all_have_voted_yes() {
        assert_ok(&check(&prepared().decides(7, 0, Abort)));
    }

    #[test]
    fn a_participant_that_stays_in_doubt_is_a_violation() {
        let script =
            prepared().decides(7, 0, Commit).decides(7, 1, Commit).at(100).recovery_phase();
        let verdict = check(&script.clone().at(111).limit_passes());
        assert_violation(&verdict, "participant 2 never decides transaction 0x0000000000000007");
        assert_violation(&verdict, "node#0 commits transaction");

        assert_ok(&check(&script.clone().at(110)));
        assert_ok(&check(&script.clone().stop(2).at(200).limit_passes()));
        assert_ok(&check(&script.clone().stop(0).at(200).limit_passes()));
        assert_ok(&check(&script.stop(2).at(195).start(2).at(205)));

        let late = committed().at(100).recovery_phase().at(150).began(8, 1).votes(8, 1, Yes);
        assert_ok(&check(&late.clone().at(161)));
        assert_violation(
            &check(&late.at(162).limit_passes()),
            "never decides transaction 0x0000000000000008",
        );

        let no =
            committed().began(8, 1).votes(8, 1, No).at(100).recovery_phase().at(200).limit_passes();
        assert_ok(&check(&no));
    }

    #[test]
    fn without_decisions_there_is_nothing_to_check() {
        assert_unknown(&check(&prepared()), "no node ever decided");
        assert_unknown(&check(&Script::new()), "no node ever decided");
    }
}
