//! How acknowledged writes are kept or lost.

use elara_base::history::{Operation, functions};

use super::*;
use crate::testing::{Script, assert_ok, assert_unknown, assert_violation};

const NAME: &str = "durability";

fn write(value: i64) -> Operation {
    Operation::new(functions::WRITE, 1, value)
}

/// Node 0 leads, applies the write and acknowledges it; node 1 has it too.
fn acknowledged() -> Script {
    Script::new()
        .start(0)
        .start(1)
        .leader(0, 1)
        .invoke(7, write(5))
        .append(0, (1, 1), 11)
        .append(1, (1, 1), 11)
        .apply_for(0, 1, 11, 1)
        .ok(7, 5)
        .apply_for(1, 1, 11, 1)
}

#[test]
fn a_write_in_the_log_of_the_last_leader_is_kept() {
    assert_ok(&acknowledged().check(NAME));
    assert_ok(&acknowledged().stop(0).leader(1, 2).check(NAME));
}

#[test]
fn a_write_that_the_last_leader_lacks_is_lost() {
    let verdict = acknowledged().start(2).leader(2, 2).check(NAME);
    assert_violation(&verdict, "1 acknowledged write is lost; the first is write k1 5 of c7");
    assert_violation(&verdict, "the log of node#2 ends at index 0");
    assert_violation(&verdict, "node#0 applies index 1");
}

#[test]
fn a_loss_is_a_split_brain_only_if_two_simultaneous_leaders_have_applied_different_entries() {
    let is_split_brain = |script: Script| {
        let Verdict::Violation(found) = script.check(NAME) else { panic!("the write is lost") };
        found.summary.unwrap().starts_with("Split brain")
    };
    let replaced =
        |script: Script| script.start(2).leader(2, 2).append(2, (1, 2), 22).apply(2, 1, 22);

    assert!(is_split_brain(replaced(acknowledged())));
    assert!(!is_split_brain(replaced(acknowledged().stop(0))));
    assert!(!is_split_brain(replaced(acknowledged().pause(0))));
    assert!(!is_split_brain(acknowledged().start(2).leader(2, 2)));
}

#[test]
fn the_write_that_was_acknowledged_first_is_reported_first() {
    let script = Script::new().leader(0, 1).invoke(7, write(5)).invoke(8, write(6));
    let script = script.append(0, (1, 1), 11).append(0, (2, 1), 12);
    let script = script.apply_for(0, 1, 11, 1).apply_for(0, 2, 12, 2).ok(8, 6).ok(7, 5);

    let verdict = script.start(2).leader(2, 2).check(NAME);
    assert_violation(&verdict, "2 acknowledged writes are lost; the first is write k1 6 of c8");
}

#[test]
fn a_write_is_lost_if_the_only_log_that_has_it_cannot_be_recovered() {
    let alone = Script::new().start(0).invoke(7, write(5)).append(0, (1, 1), 11).durable(0, 1);
    let down = alone.apply_for(0, 1, 11, 1).ok(7, 5).stop(0).start(0).recovering(0);
    assert_ok(&down.check(NAME));
    assert_ok(&down.clone().exit(0, "the disk failed").check(NAME));

    let gives_up = down.recovery_phase().exit(0, "a record is missing");
    let expected = "node#0 does not recover its log: a record is missing";
    assert_violation(&gives_up.check(NAME), expected);
    assert_ok(&gives_up.disk_suspect(0).check(NAME));
}

#[test]
fn without_a_serving_leader_or_claimed_logs_the_verdict_is_unknown() {
    let applied = Script::new().start(0).leader(0, 1).invoke(7, write(5)).apply_for(0, 1, 11, 1);
    let back = applied.ok(7, 5).stop(0).start(0).recovering(0).recovered(0, 0, (0, 0));
    assert_unknown(&back.check(NAME), "no leader serves clients at the end");

    // A leader of Paxos learns the old entries only after its election.
    let elected = back.leader(0, 2);
    assert_unknown(&elected.check(NAME), "no leader serves clients at the end");

    let serving = elected.invoke(8, Operation::new(functions::READ, 1, 0)).ok(8, 0);
    assert_violation(&serving.check(NAME), "the log of node#0 ends at index 0");
}

#[test]
fn an_overwritten_write_is_lost() {
    let verdict = acknowledged().append(2, (1, 2), 99).leader(2, 2).check(NAME);
    assert_violation(&verdict, "node#2 has another entry at index 1 (0x0000000000000063)");
}

#[test]
fn a_write_that_is_acknowledged_early_must_be_applied_later() {
    let early = Script::new().leader(0, 1).invoke(7, write(5)).ok(7, 5);
    let other = early.invoke(8, write(6)).append(0, (1, 1), 12).apply_for(0, 1, 12, 2).ok(8, 6);
    assert_violation(&other.check(NAME), "no node ever applied it");

    let late = other.append(0, (2, 1), 11).apply_for(0, 2, 11, 1);
    assert_ok(&late.check(NAME));
}

#[test]
fn a_write_that_no_disk_has_is_lost_even_without_a_leader() {
    let all_down = acknowledged().stop(0).stop(1);
    assert_ok(&all_down.check(NAME));

    let back = |script: Script, node| {
        script.start(node).recovering(node).recovered(node, 0, (0, 0)).follower(node, 2)
    };
    let one = back(all_down, 0);
    assert_ok(&one.check(NAME)); // node 1 may still have it

    let verdict = back(one, 1).check(NAME);
    assert_violation(&verdict, "the log of node#0 ends at index 0; the log of node#1 ends");
}

#[test]
fn a_stale_leader_does_not_have_the_final_log() {
    let script = Script::new()
        .leader(0, 1)
        .leader(1, 2)
        .invoke(7, write(5))
        .append(1, (1, 2), 11)
        .apply_for(1, 1, 11, 1)
        .ok(7, 5);
    assert_ok(&script.check(NAME));
    assert_ok(&script.stop(1).check(NAME));
}

#[test]
fn after_a_split_brain_one_side_loses_its_writes() {
    let split = acknowledged()
        .leader(2, 2)
        .invoke(8, write(6))
        .append(2, (1, 2), 22)
        .apply_for(2, 1, 22, 2)
        .ok(8, 6);
    assert_violation(&split.check(NAME), "write k1 5 of c7");

    // The same after all nodes have taken a snapshot that covers the contested index.
    let covered = [0, 1, 2].iter().fold(split, |script, &node| script.snapshot(node, (1, 2), 7));
    let verdict = covered.clone().leader(2, 3).check(NAME);
    assert_violation(&verdict, "1 acknowledged write is lost; the first is write k1 5 of c7");
    assert_violation(&verdict, "node#2 has another entry at index 1 (0x0000000000000016)");

    let verdict = covered.clone().leader(0, 3).check(NAME);
    assert_violation(&verdict, "1 acknowledged write is lost; the first is write k1 6 of c8");
    assert_violation(&verdict, "node#0 has another entry at index 1 (0x000000000000000b)");

    // Node 1 applied its entry before the conflict, so the checker has not recorded which one.
    assert_ok(&covered.leader(1, 3).check(NAME));
}

#[test]
fn the_last_entry_that_a_node_applied_at_an_index_counts() {
    let split = acknowledged()
        .leader(2, 2)
        .invoke(8, write(6))
        .append(2, (1, 2), 22)
        .apply_for(2, 1, 22, 2)
        .ok(8, 6)
        .apply_for(2, 1, 11, 1)
        .leader(2, 3);
    let covered = [0, 1, 2].iter().fold(split, |script, &node| script.snapshot(node, (1, 2), 7));

    assert_violation(&covered.check(NAME), "the first is write k1 6 of c8");
}

#[test]
fn failed_writes_and_those_of_unknown_outcome_may_be_missing() {
    let script = acknowledged()
        .invoke(8, write(6))
        .apply_for(1, 2, 12, 2)
        .info(8)
        .invoke(9, write(7))
        .apply_for(1, 3, 13, 3)
        .fail(9);
    assert_ok(&script.check(NAME));
}

#[test]
fn a_write_that_was_executed_twice_is_kept_if_one_entry_is() {
    let script = acknowledged().append(0, (2, 1), 12).apply_for(0, 2, 12, 1);
    let second = script.clone().append(2, (1, 2), 99).append(2, (2, 1), 12).leader(2, 3);
    assert_ok(&second.check(NAME));

    let first = script.append(2, (1, 1), 11).append(2, (2, 2), 99).leader(2, 3);
    assert_ok(&first.check(NAME));
}

#[test]
fn two_equal_executions_of_a_write_are_two_entries() {
    let script = acknowledged().append(0, (2, 1), 11).apply_for(0, 2, 11, 1);
    let second = script.append(2, (1, 2), 99).append(2, (2, 1), 11).leader(2, 3);
    assert_ok(&second.check(NAME));
}

#[test]
fn an_entry_that_two_nodes_applied_is_listed_once() {
    let verdict = acknowledged().start(2).leader(2, 2).check(NAME);
    let Verdict::Violation(violation) = verdict else { panic!("not {verdict:?}") };
    assert_eq!(
        violation.facts(),
        [
            "0.006000s node#0 applies index 1 (request s1.1)",
            "0.007000s c7 gets the acknowledgement of request s1.1, but the log of \
             node#2 ends at index 0",
            "0.011000s the final log lacks request s1.1: the log of node#2 ends at index 0",
        ]
    );
}

#[test]
fn deletes_may_change_nothing_and_reads_need_no_entry() {
    let deleted = acknowledged().invoke(8, Operation::new(functions::DELETE, 2, 0)).ok(8, 0);
    assert_ok(&deleted.check(NAME));

    let read = acknowledged().invoke(8, Operation::new(functions::READ, 1, 0)).ok(8, 5);
    assert_ok(&read.check(NAME));

    let incremented = acknowledged().invoke(8, Operation::new(functions::INCREMENT, 2, 1)).ok(8, 1);
    assert_violation(&incremented.check(NAME), "increment k2 1 of c8");
}

#[test]
fn a_write_is_settled_when_all_its_entries_are() {
    // The write is applied at index 1, which all nodes have in a snapshot, and again at index 2.
    let begun = Script::new().start(0).leader(0, 1).invoke(7, write(5));
    let applied = begun.append(0, (1, 1), 11).apply_for(0, 1, 11, 1).snapshot(0, (1, 1), 7);
    let again = applied.append(0, (2, 1), 12).apply_for(0, 2, 12, 1).ok(7, 5);

    let verdict = again.leader(2, 2).check(NAME);
    assert_violation(&verdict, "1 acknowledged write is lost; the first is write k1 5 of c7");
}

#[test]
fn the_last_settled_write_must_be_in_the_final_log() {
    let second = acknowledged().invoke(8, write(6)).append(0, (2, 1), 12).append(1, (2, 1), 12);
    let second = second.apply_for(0, 2, 12, 2).apply_for(1, 2, 12, 2).ok(8, 6);
    let settled = second.snapshot(0, (2, 1), 7).snapshot(1, (2, 1), 7);

    let shorter = |script: Script, node| {
        let restarted = script.stop(node).start(node).recovering(node);
        restarted.snapshot(node, (1, 1), 7).recovered(node, 1, (1, 7))
    };

    let verdict = shorter(shorter(settled, 0), 1).check(NAME);
    let expected = "the final log ends at index 1, but request s1.2 was applied at index 2";
    assert_violation(&verdict, expected);
}

#[test]
fn a_settled_write_is_lost_if_the_final_log_ends_before_it() {
    let settled = acknowledged().snapshot(0, (1, 1), 7).snapshot(1, (1, 1), 7);
    assert_ok(&settled.check(NAME));

    let empty = |script: Script, node| {
        script.stop(node).start(node).recovering(node).recovered(node, 0, (0, 0))
    };
    let verdict = empty(empty(settled, 0), 1).leader(0, 1).check(NAME);
    assert_violation(&verdict, "the final log ends at index 0");
}

#[test]
fn without_acknowledged_or_applied_writes_the_verdict_is_unknown() {
    let unacknowledged = Script::new().invoke(7, write(5)).apply_for(0, 1, 11, 1);
    assert_unknown(&unacknowledged.check(NAME), "no write was acknowledged");
    let silent = Script::new().invoke(7, write(5)).ok(7, 5);
    assert_unknown(&silent.check(NAME), "no node claimed");
}

#[test]
fn snapshots_bound_the_memory() {
    let mut checker = Durability::default();
    let mut script = Script::new().start(0).leader(0, 1);
    for index in 1..=5000 {
        script = script
            .invoke(7, write(5))
            .append(0, (index, 1), index)
            .apply_for(0, index, index, index);
        // Sometimes the snapshot precedes the answer, and sometimes the write fails or times out.
        script = match index % 10 {
            0 => script.snapshot(0, (index, 1), 0).ok(7, 5),
            3 => script.fail(7),
            7 => script.info(7),
            _ => script.ok(7, 5),
        };
    }

    let run = script.pass_to(&mut checker);
    assert!(checker.records.len() < 50, "{}", checker.records.len());
    assert_eq!(checker.finish(Instant::ZERO, &run), Verdict::Ok);
    assert_eq!(checker.records.len(), 0);
}

#[test]
fn memory_is_bounded_if_no_node_claims_whose_requests_it_applies() {
    let mut checker = Durability::default();
    let requests = 0..records::UNAPPLIED_MAX + 10;
    let script = requests.fold(Script::new(), |script, _| script.invoke(7, write(5)).ok(7, 5));
    script.pass_to(&mut checker);
    assert_eq!(checker.records.len(), records::UNAPPLIED_MAX);
}

#[test]
fn a_write_that_is_not_yet_applied_is_not_lost() {
    let early = acknowledged().recovery_phase().invoke(8, write(6)).ok(8, 6);
    assert!(matches!(early.check(NAME), Verdict::Unknown(_)));
    for later in [early.clone().at(600_000).limit_passes(), early.start(1)] {
        assert_violation(&later.check(NAME), "no node ever applied it");
    }
}

#[test]
fn an_unapplied_write_may_survive_a_failover_in_the_log_of_the_next_leader() {
    let early = acknowledged().recovery_phase().invoke(8, write(6)).append(0, (2, 1), 12).ok(8, 6);
    let failover = |script: Script| script.stop(0).leader(1, 2);
    assert_violation(&failover(early.clone()).check(NAME), "no node ever applied it");

    let replicated = failover(early.append(1, (2, 1), 12));
    assert_unknown(&replicated.check(NAME), NOT_YET_APPLIED);
    assert_ok(&replicated.clone().apply_for(1, 2, 12, 2).check(NAME));
    assert_violation(&replicated.at(600_000).limit_passes().check(NAME), "no node ever applied it");
}
