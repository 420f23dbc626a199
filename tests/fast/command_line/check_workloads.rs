//! Edge cases of the checkers of queues and locks, on handwritten histories.

use expect_test::expect;
use support::program::{elara, out};

use super::check_claims::{verdict, violation};
use super::check_cli::verdicts;

/// Operations one after the other, each as `PROCESS FUNCTION ARGUMENT OUTCOME RESULT`. An event
/// takes a second.
fn history(operations: &str) -> String {
    let mut lines = Vec::new();
    for operation in operations.split("; ") {
        let words: Vec<&str> = operation.split(' ').collect();
        let [process, function, argument, outcome, ..] = words[..] else { panic!("{operation}") };
        let result = words.get(4).copied().unwrap_or(argument);

        for (phase, value) in [("invoke", argument), (outcome, result)] {
            let second = lines.len() + 1;
            let event = format!(":process {process} :type :{phase} :f :{function} :value {value}");
            lines.push(format!("{{{event} :time {second}000000000}}"));
        }
    }
    lines.join("\n")
}

/// Each case has its operations, and the first letters of its verdicts at these levels.
#[track_caller]
fn assert_verdicts(model: &str, levels: &[&str], cases: &[(String, &str)]) {
    let histories: Vec<String> = cases.iter().map(|(operations, _)| history(operations)).collect();
    for (index, level) in levels.iter().enumerate() {
        let found = verdicts(&format!("--model {model} --consistency {level}"), &histories);
        for ((operations, letters), verdict) in cases.iter().zip(found) {
            assert_eq!(verdict[..1], letters[index..=index], "{level}: {operations}");
        }
    }
}

#[test]
fn each_level_of_a_queue_forbids_its_anomalies_and_no_others() {
    let levels = ["at-least-once", "at-most-once", "exactly-once", "fifo"];
    let cases = [
        ("1 drain nil ok [1,2]", "oooo"),
        ("1 drain nil ok [2]", "vovv"),
        ("1 dequeue nil ok 1; 1 dequeue nil ok nil", "vovv"),
        // Nothing shows that the queue is empty.
        ("1 dequeue nil ok 1; 1 drain nil info", "uouu"),
        ("1 drain nil ok [1,2,3]", "vvvv"),
        ("0 enqueue 3 fail; 1 drain nil ok [1,2,3]", "vvvv"),
        ("0 enqueue 3 info; 1 drain nil ok [1,2,3]", "oooo"),
        ("0 enqueue 3 info; 1 drain nil ok [1,2]", "oooo"),
        ("0 enqueue 3 info; 2 enqueue 3 ok; 1 drain nil ok [1,2,3,3]", "oooo"),
        ("0 enqueue 2 ok; 1 drain nil ok [1,2]", "vovv"),
        ("1 dequeue nil ok 1; 1 ack 1 ok; 2 drain nil ok [1,2]", "ovvo"),
        ("1 dequeue nil ok 1; 1 ack 1 info; 2 drain nil ok [1,2]", "ovoo"),
        (
            "1 dequeue nil ok 1; 1 ack 1 ok; 1 dequeue nil ok 1; 1 ack 1 fail; 2 drain nil ok [2]",
            "ovvo",
        ),
        // The first consumer has died before its ack. Without any ack, the queue may have none.
        ("1 dequeue nil ok 1; 2 dequeue nil ok 1; 2 ack 1 ok; 2 drain nil ok [2]", "ovoo"),
        ("1 dequeue nil ok 1; 2 dequeue nil ok 1; 2 drain nil ok [2]", "ovuo"),
        ("1 drain nil ok [1,2,3]; 0 enqueue 3 ok", "vvvv"),
        ("0 enqueue 3 info; 1 dequeue nil ok 3; 1 drain nil ok [1,2]", "ooov"),
        ("1 drain nil ok [1]; 2 drain nil info", "uouu"),
        ("1 dequeue nil ok 2; 1 dequeue nil ok 1", "ooov"),
        // The first consumer may have held message 1 meanwhile, but not message 2 as well.
        ("2 dequeue nil info; 1 dequeue nil ok 2; 1 dequeue nil ok 1", "oooo"),
        ("0 enqueue 3 ok; 2 dequeue nil info; 1 dequeue nil ok 3; 1 drain nil ok [1,2]", "ooov"),
    ];
    let cases =
        cases.map(|(rest, letters)| (format!("0 enqueue 1 ok; 0 enqueue 2 ok; {rest}"), letters));
    assert_verdicts("queue", &levels, &cases);

    let lost = history("0 enqueue 1 ok; 0 enqueue 2 ok; 1 drain nil ok [2]");
    expect!["message 1 was enqueued, but is not delivered in the end"]
        .assert_eq(&violation("", &lost));
}

#[test]
fn a_holder_whose_lease_has_ended_must_not_overwrite_its_successor() {
    let levels = ["exclusive", "fenced", "lease=3s", "lease=9s"];
    let overtaken = "0 acquire [1,0] ok 5; 0 read [1,5] ok nil; 1 acquire [2,0] ok 6; 1 read [2,6] \
        ok nil; 1 write [2,6] ok; 1 release [2,6] ok";

    let mut cases = Vec::new();
    for (late_write, token, seen, expected) in [
        ("fail", 7, 2, "ooov"),
        ("ok", 7, 1, "vvov"),
        ("info", 7, 2, "ooov"),
        ("info", 7, 1, "vvov"),
        ("fail", 7, 1, "vvvv"),
        ("fail", 4, 2, "ovov"),
    ] {
        let operations = format!(
            "{overtaken}; 0 write [1,5] {late_write}; 1 acquire [3,0] ok {token}; \
             1 read [3,{token}] ok {seen}; 1 write [3,{token}] ok"
        );
        cases.push((operations, expected));
    }
    assert_verdicts("lock", &levels, &cases);
}

#[test]
fn a_lock_must_be_free_again_after_the_faults() {
    let recovery = "{:process :elara :type :info :f :recovery :value 3000000000 :time 0}\n";
    let refused = history("0 acquire [1,0] ok 5; 0 release [1,5] info; 1 acquire [2,0] fail");
    expect!["nobody holds the lock, but it cannot be acquired 3 s after the faults"]
        .assert_eq(&violation("--model lock", &(recovery.to_owned() + &refused)));
}

#[test]
fn a_lease_is_unknown_if_the_history_cannot_decide_it() {
    let repeated = "0 acquire [1,0] info; 2 acquire [1,0] ok 5; 1 acquire [2,0] ok 6";
    let with_lease = |lease, operations| {
        verdict(&format!("--model lock --consistency lease={lease}"), &history(operations))
    };

    assert_eq!(
        ["0s", "4s", "6s"].map(|lease| with_lease(lease, repeated)),
        ["unknown", "ok", "violation"]
    );
    assert_eq!(with_lease("4s", &format!("{repeated}; 1 acquire [3,0] info")), "unknown");
}

#[test]
fn a_job_is_lost_only_if_a_read_after_the_limit_lacks_it() {
    let jobs = history("0 enqueue 1 ok; 0 enqueue 2 ok; 0 done nil ok [1]; 0 done nil ok [1]");
    for (limit, expected) in [("nil", "unknown"), ("5000000000", "violation")] {
        let recovery =
            format!("{{:process :elara :type :info :f :recovery :value {limit} :time 0}}\n");
        assert_eq!(verdict("--model job-queue", &(recovery + &jobs)), expected);
    }
}

#[test]
fn a_list_of_micro_operations_is_a_transaction_whatever_its_function_is() {
    let operations = history("0 txn [[:w,1,5]] ok; 0 read [[:r,1,nil]] ok [[:r,1,5]]");
    for arguments in ["", "--model rw-register", "--model multi-register"] {
        assert_eq!(verdict(arguments, &operations), "ok");
    }
}

/// Single events, each as `PROCESS:TYPE:FUNCTION:VALUE`.
fn events(events: &str) -> String {
    let lines = events.split(' ').map(|event| {
        let [process, phase, function, value] = event.split(':').collect::<Vec<_>>()[..] else {
            panic!("{event}")
        };
        format!("{{:process {process} :type :{phase} :f :{function} :value {value}}}")
    });
    lines.collect::<Vec<_>>().join("\n")
}

#[test]
fn a_late_response_neither_hides_a_violation_nor_causes_one() {
    let set = "0:invoke:add:1 1:invoke:read:nil 1:ok:read:[1] 0:fail:add:1";
    let lock = "0:invoke:write:[1,5] 1:invoke:read:[2,6] 1:ok:read:1 0:fail:write:[1,5]";
    for (arguments, history) in
        [("--model set --consistency every-read", set), ("--model lock", lock)]
    {
        let summary = violation(arguments, &events(history));
        assert!(summary.contains("1 fails, though a read has returned it"), "{summary}");
    }

    let queue = "0:invoke:enqueue:1 0:ok:enqueue:1 0:invoke:enqueue:2 0:ok:enqueue:2 \
        1:invoke:dequeue:nil 0:invoke:dequeue:nil 0:ok:dequeue:2 0:invoke:dequeue:nil \
        0:ok:dequeue:1 1:ok:dequeue:1";
    assert_eq!(verdict("--model queue --consistency fifo", &events(queue)), "ok");
}

/// The histories and verdicts are those of `set-full-test` and `total-queue-test` in Jepsen's
/// `checker_test.clj`.
#[test]
fn the_test_cases_of_jepsen_have_the_same_violations() {
    // A lowercase letter invokes an operation. A capital, a digit or `-` completes it.
    let set_history = |letters: &str| {
        let each = letters.chars().map(|letter| match letter {
            'a' => "0:invoke:add:0",
            'A' => "0:ok:add:0",
            'b' => "1:invoke:add:1",
            'B' => "1:ok:add:1",
            'r' => "2:invoke:read:nil",
            '-' => "2:ok:read:#{}",
            '0' => "2:ok:read:#{0}",
            '1' => "2:ok:read:#{1}",
            '2' => "2:ok:read:#{0,1}",
            _ => "3:invoke:read:nil 3:ok:read:#{1}",
        });
        events(&each.collect::<Vec<_>>().join(" "))
    };

    let mut cases = Vec::new();
    for (histories, expected) in [
        ("aAr0", "ok"),
        ("aAr- abr1ABr2r0r- aAbr1Br!0", "violation"),
        ("aA ar- ra-A raA- ar-A arA-", "unknown"),
        // Jepsen calls these valid. Their read overlaps the addition, so it could not have failed.
        ("ra0A raA0 ar0A arA0", "unknown"),
    ] {
        cases.extend(histories.split(' ').map(|letters| (letters, expected)));
    }

    let histories: Vec<String> = cases.iter().map(|(letters, _)| set_history(letters)).collect();
    for level in ["eventual", "every-read"] {
        let found = verdicts(&format!("--model set --consistency {level}"), &histories);
        for ((letters, expected), verdict) in cases.iter().zip(&found) {
            assert_eq!(verdict, expected, "{letters} {level}");
        }
    }

    let arguments = "--model queue --consistency at-least-once";
    let begun = "1:invoke:enqueue:1 2:invoke:enqueue:2 2:ok:enqueue:2";
    let sane = "3:invoke:dequeue:1 3:ok:dequeue:1 3:invoke:dequeue:2 3:ok:dequeue:2";
    assert_eq!(verdict(arguments, &events(&format!("{begun} {sane}"))), "ok");

    let broken = "3:invoke:enqueue:3 3:ok:enqueue:3 4:invoke:dequeue:nil 5:invoke:dequeue:nil \
        5:ok:dequeue:9 6:invoke:dequeue:nil 6:ok:dequeue:3 7:invoke:dequeue:nil 7:ok:dequeue:3";
    expect!["message 9 is delivered, but no enqueue of it can have taken effect"]
        .assert_eq(&violation(arguments, &events(&format!("{begun} {broken}"))));
}

#[test]
fn each_workload_is_listed_and_each_checker_states_its_property() {
    let listed = out(&elara(&["list", "workloads"]));
    let names = listed.lines().skip(1).filter_map(|line| line.split_whitespace().next());
    assert!(names.eq(elara_workloads::known(&[]).iter().map(|workload| workload.name)), "{listed}");

    let checkers = out(&elara(&["list", "checkers"]));
    assert!(
        checkers.contains("all-elements-stay") && !checkers.contains("Checks each run"),
        "{checkers}"
    );
}
