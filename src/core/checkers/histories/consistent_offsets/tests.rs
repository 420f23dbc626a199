//! Each property, with a history that violates it and a similar one that does not.

use super::*;
use crate::testing::{Script, assert_ok, assert_unknown, assert_violation};

fn check(script: &Script) -> Verdict {
    script.check("consistent-offsets")
}

fn events(events: &[(i64, i64)]) -> Value {
    Value::list(events.iter().map(|&(offset, event)| Value::list([offset.into(), event.into()])))
}

impl Script {
    fn sends(self, process: u64, event: i64, offset: i64) -> Self {
        self.invoke(process, Operation::new(functions::SEND, 0, event)).ok(process, offset)
    }

    fn polls(self, process: u64, from: i64, result: &[(i64, i64)]) -> Self {
        let poll = Operation::new(functions::POLL, 0, from);
        self.invoke(process, poll).ok(process, events(result))
    }
}

/// Two events are acknowledged, with a gap between their offsets.
fn sent() -> Script {
    Script::new().sends(1, 70, 4).sends(2, 80, 6)
}

#[test]
fn consumers_of_one_log_see_the_same_events() {
    assert_ok(&check(&sent().polls(3, 0, &[(4, 70), (6, 80)]).polls(4, 5, &[(6, 80)])));
    assert_ok(&check(&sent().polls(3, 0, &[(4, 70)]).polls(3, 5, &[])));
}

#[test]
fn two_events_at_one_offset_are_a_violation() {
    let text = "offset 4 of log 0 has two events: 70 and 80";
    assert_violation(&check(&sent().polls(3, 0, &[(4, 80)])), text);
    assert_violation(&check(&Script::new().sends(1, 70, 4).sends(2, 80, 4)), text);
}

#[test]
fn a_poll_that_skips_an_event_is_a_violation() {
    let verdict = check(&sent().polls(3, 3, &[(6, 80)]));
    assert_violation(&verdict, "c3's poll of log 0 skips 70 at offset 4");
}

#[test]
fn a_poll_from_the_beginning_may_miss_a_first_event_that_was_acknowledged_during_it() {
    let poll = Operation::new(functions::POLL, 0, 0);
    let script = Script::new().sends(2, 80, 6).invoke(3, poll).sends(1, 70, 4);
    assert_ok(&check(&script.ok(3, events(&[(6, 80)]))));
}

#[test]
fn a_log_that_ends_before_an_acknowledged_event_is_a_violation_after_the_limit() {
    let recovery = sent().polls(3, 0, &[(4, 70)]).at(100).recovery_phase();
    assert_ok(&check(&recovery.clone().at(105).polls(3, 5, &[])));
    let verdict = check(&recovery.at(115).limit_passes().polls(3, 5, &[]));
    assert_violation(&verdict, "and does not get 80 at offset 6");
}

#[test]
fn without_events_there_is_nothing_to_check() {
    assert_unknown(&check(&sent().polls(3, 7, &[])), "no poll returned an event");
}

fn send(log: i64, event: i64) -> Operation {
    Operation::new(functions::SEND, log, event)
}

fn by_log(values: impl IntoIterator<Item = (i64, Value)>) -> Value {
    Value::list(values.into_iter().map(|(log, value)| Value::list([log.into(), value])))
}

impl Script {
    /// A consumer polls the logs 0 and 1, each from an offset on.
    fn consumes(self, from: [i64; 2], result: [&[(i64, i64)]; 2]) -> Self {
        let poll =
            Operation::new(functions::POLL, Value::Nil, by_log((0..).zip(from.map(Value::Int))));
        self.invoke(3, poll).ok(3, by_log((0..).zip(result.map(events))))
    }

    fn commits(self, offset: i64) -> Self {
        let offsets = by_log([(0, offset.into())]);
        self.invoke(4, Operation::new(functions::COMMIT_OFFSETS, Value::Nil, offsets)).info(4)
    }

    fn lists(self, offset: i64) -> Self {
        let logs = Value::list([0.into()]);
        let list = Operation::new(functions::LIST_COMMITTED_OFFSETS, Value::Nil, logs);
        self.invoke(5, list).ok(5, by_log([(0, offset.into())]))
    }
}

#[test]
fn the_offsets_of_a_poll_increase_from_the_requested_one_on() {
    for (from, result, text) in [
        (0, [(6, 80), (4, 70)], "gets offset 4 after offset 6"),
        (0, [(4, 70), (4, 70)], "gets offset 4 twice"),
        (5, [(4, 70), (6, 80)], "from offset 5 on, and gets the earlier offset 4"),
    ] {
        assert_violation(&check(&sent().polls(3, from, &result)), text);
    }
}

#[test]
fn no_event_may_appear_later_where_a_poll_found_none() {
    let text = "c3's poll of log 0 skips 90 at offset 5";
    assert_violation(&check(&sent().polls(3, 0, &[(4, 70), (6, 80)]).sends(1, 90, 5)), text);

    let continued = sent().polls(3, 6, &[(6, 80)]).polls(3, 5, &[(6, 80)]);
    assert_violation(&check(&continued.clone().sends(1, 90, 5)), text);
    assert_ok(&check(&continued.sends(4, 90, 3)));
}

#[test]
fn a_log_has_an_event_at_most_as_often_as_it_was_sent() {
    let twice = [(4, 70), (6, 80), (7, 70)];
    let text = "message 70 is duplicated in log 0, at offsets 4 and 7";
    assert_violation(&check(&sent().polls(3, 0, &twice)), text);
    assert_ok(&check(&sent().invoke(1, send(0, 70)).info(1).polls(3, 0, &twice)));

    assert_violation(&check(&sent().polls(3, 7, &[(7, 90)])), "which nobody has sent to it");
    let elsewhere = sent().invoke(1, send(1, 90)).polls(3, 7, &[(7, 90)]);
    assert_violation(&check(&elsewhere), "gets 90 at offset 7, which was sent to log 1");
}

#[test]
fn the_event_of_a_failed_send_is_never_polled() {
    let sending = sent().invoke(1, send(0, 90));
    let text = "log 0 has 90 at offset 7, though c1's send of it had failed";
    assert_violation(&check(&sending.clone().fail(1).polls(3, 7, &[(7, 90)])), text);
    assert_violation(&check(&sending.clone().polls(3, 7, &[(7, 90)]).fail(1)), text);
    assert_ok(&check(&sending.fail(1).sends(1, 90, 7).polls(3, 7, &[(7, 90)])));
}

#[test]
fn the_offsets_of_one_producer_increase() {
    let text = "c2 sends 80 and then 90 to log 0, and their offsets decrease: 6, then 5";
    assert_violation(&check(&sent().sends(2, 90, 5)), text);
    assert_ok(&check(&sent().sends(1, 90, 5).polls(3, 0, &[(4, 70)])));
}

#[test]
fn a_consumer_may_miss_only_what_another_poll_returns() {
    let recovery =
        sent().consumes([0, 0], [&[(4, 70)], &[]]).at(100).recovery_phase().at(115).limit_passes();

    let stalled = recovery.clone().consumes([5, 0], [&[], &[]]);
    let text = "80 was acknowledged at offset 6 of log 0, and no poll ever returns it";
    assert_violation(&check(&stalled), text);
    assert_ok(&check(&stalled.consumes([0, 0], [&[(6, 80)], &[]])));

    let lost = sent().consumes([0, 0], [&[(6, 80)], &[]]);
    assert_violation(&check(&lost), "skips 70 at offset 4");

    let limited = recovery.invoke(1, send(1, 90)).ok(1, 0).consumes([5, 0], [&[], &[(0, 90)]]);
    assert_unknown(&check(&limited), "no poll returned 1 acknowledged event");
}

#[test]
fn a_committed_offset_is_not_ahead_of_an_event_that_nobody_has_committed() {
    let polled = sent().polls(3, 0, &[(4, 70), (6, 80)]);
    assert_ok(&check(&polled.clone().lists(0).lists(4).commits(4).lists(6).lists(0)));
    assert_ok(&check(&polled.clone().commits(6).commits(4).lists(7)));

    let text = "gets 7 as the committed offset of log 0, but nobody has committed 80 at offset 6";
    assert_violation(&check(&polled.clone().commits(4).lists(7)), text);
    assert_violation(&check(&polled.lists(5)), "nobody has committed 70 at offset 4");
}

#[test]
fn an_old_event_is_checked_without_its_witness() {
    let count = crate::recent::CAPACITY as i64 + 1;
    let script = (0..count).fold(Script::new(), |script, event| script.sends(1, event, event));
    let polls = |events: &[(i64, i64)]| check(&script.clone().polls(3, 0, events));
    assert_ok(&polls(&[(0, 0), (1, 1)]));
    assert_violation(&polls(&[(0, 1)]), "has two events: 0 and 1");
    assert_violation(&polls(&[(1, 1)]), "skips 0 at offset 0");
    assert_violation(&polls(&[(count, 0)]), "message 0 is duplicated");
    assert_violation(&polls(&[(count, -1)]), "which nobody has sent");
}
