//! A violation does not pass because many claims lie between its two halves.

use elara_base::claim::Claim;
use elara_base::claim::agreement::{Agreement, CommitVote, Decision};
use elara_base::claim::delivery::Delivery;
use elara_base::claim::membership::Membership;
use elara_base::claim::ownership::{KeyRange, Ownership};
use elara_base::claim::versioning::Versioning;
use elara_base::primitives::ids::{Generation, NodeId};
use elara_checkers::recent::CAPACITY;

use crate::testing::{Script, assert_ok, assert_unknown, assert_violation, dot};

const LAST: u64 = CAPACITY as u64 + 10;

/// Node 0 makes a claim for each number from 1 to [`LAST`].
fn many<C: Into<Claim>>(script: Script, claim: impl Fn(u64) -> C) -> Script {
    (1..=LAST).fold(script, |script, number| script.claim(0, claim(number)))
}

#[test]
fn an_old_view_keeps_its_leader() {
    let viewed = |view, leader| Membership::Viewed { view, leader: NodeId(leader) };
    let script = many(Script::new(), |view| viewed(view, 0)).claim(1, viewed(1, 1));
    assert_violation(&script.check("leader-agreement"), "node#1 names node#1");
}

#[test]
fn an_old_key_keeps_its_partition() {
    let mapped = |key, partition| Ownership::Mapped { key, partition };
    let script = many(Script::new(), |key| mapped(key, 1)).claim(0, mapped(1, 2));
    assert_violation(&script.check("mapping-stability"), "to partition 1 and to partition 2");
}

#[test]
fn an_old_token_keeps_its_holder() {
    let held = |token| Claim::LeaseHeld { resource: 1, token };
    let script = many(Script::new(), held).claim(1, held(1));
    assert_violation(&script.check("mutual-exclusion"), "both held the lease");
}

#[test]
fn an_old_write_keeps_its_epoch() {
    let range = KeyRange { first: 0, last: LAST };
    let owns = |epoch| Ownership::Owns { range, epoch: Generation(epoch) };
    let accepts = |key, epoch| Ownership::WriteAccepted { key, epoch: Generation(epoch) };
    let script = Script::new().claim(1, owns(1)).claim(0, owns(2));
    let script = many(script, |key| accepts(key, 2)).claim(1, accepts(1, 1));
    assert_violation(&script.check("ownership-cover"), "after node#0 did");
}

#[test]
fn an_old_version_keeps_its_writer_and_its_context() {
    let supersedes = |counter| Versioning::Supersedes {
        object: 7,
        newer: dot((1, counter + 1)),
        older: dot((1, counter)),
    };
    let script = (1..=LAST).fold(
        Script::new().writes(7, (2, 1), 1).writes(7, (1, 1), 2),
        |script, counter| {
            script.claim(0, supersedes(counter)).writes(7, (1, counter + 1), counter + 2)
        },
    );
    let check = |script: Script| script.check("clock-condition");
    assert_violation(&check(script.clone().writes(7, (2, 1), 9)), "both write version 2:1");

    let discards = |old| Versioning::Discarded { object: 7, dot: dot(old), by: dot((1, LAST)) };
    let script = script.claim(0, discards((1, 1))).claim(0, discards((2, 1)));
    assert_violation(&check(script), "version 2:1 of object 7 is dropped");
}

#[test]
fn an_old_transaction_keeps_its_decision_and_its_waiting_participants() {
    let decided =
        |transaction, decision| Agreement::Decided { transaction, participant: 0, decision };
    let voted = |transaction, vote| Agreement::Voted { transaction, participant: 1, vote };
    let script = Script::new().start(0).start(1).claim(1, voted(2, CommitVote::Yes));
    let script = many(script, |id| decided(id, Decision::Commit));
    let check = |script: Script| script.check("atomic-commitment");

    let aborted = script.clone().claim(1, decided(1, Decision::Abort));
    assert_violation(&check(aborted), "is decided Commit and Abort");
    let refused = script.clone().claim(1, voted(1, CommitVote::No));
    assert_violation(&check(refused), "which is committed");

    let repeated = script.claim(1, voted(1, CommitVote::Yes)).recovery_phase().limit_passes();
    assert_violation(&check(repeated), "never decides transaction 0x0000000000000002");
}

#[test]
fn a_late_vote_on_an_old_abort_is_in_doubt_unless_that_participant_has_decided() {
    let aborts = |transaction, participant| Agreement::Decided {
        transaction,
        participant,
        decision: Decision::Abort,
    };
    let script = Script::new().start(0).claim(0, aborts(1, 1)).claim(0, aborts(1, 129));
    let script = many(script, |id| aborts(id, 0));
    let late_vote = |participant| {
        let voted = Agreement::Voted { transaction: 1, participant, vote: CommitVote::Yes };
        script.clone().claim(0, voted).recovery_phase().limit_passes().check("atomic-commitment")
    };

    assert_ok(&late_vote(1));
    assert_ok(&late_vote(129));
    assert_violation(&late_vote(65), "participant 65 never decides");
}

#[test]
fn a_watcher_that_needs_forgotten_changes_makes_the_verdict_unknown() {
    let watches = |watcher, from| Delivery::Watches { watcher, object: 7, from };
    let notified = |watcher, revision| Delivery::Notified { watcher, object: 7, revision };
    let script = Script::new().claim(1, watches(1, 1));
    let script = many(script, |revision| Delivery::Changed { object: 7, revision });
    let script = script.claim(1, watches(2, LAST)).claim(1, notified(2, LAST));
    assert_ok(&script.check("watch-completeness"));

    for skip in [notified(1, 3), watches(1, 3)] {
        assert_unknown(
            &script.clone().claim(1, skip).check("watch-completeness"),
            "too far behind",
        );
    }
}
