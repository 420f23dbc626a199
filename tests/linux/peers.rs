//! The faults of elara look to a peer as the signals of Linux do.

use std::path::Path;
use std::time::Duration;

use serde_json::{Value, json};

use crate::lab::Lab;

/// The lines of a client of `peers.py`: natively, and then under each of these faults.
fn seen<const N: usize>(client: &str, faults: [Value; N]) -> (Vec<String>, [Vec<String>; N]) {
    let lab = Lab::new();
    lab.install(&Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/linux/peers.py"), "peers.py");

    let run = |line: String| {
        let run = lab
            .natively(&["sh", "-c", &format!("cp ../peers.py .; {line}")], Duration::from_secs(60));
        let observations = run.lines.iter().filter_map(|line| line.split_once("saw "));
        let seen: Vec<String> = observations.map(|(_, text)| text.to_owned()).collect();
        assert!(seen.len() >= 3, "{}: {:#?}", run.ending, run.lines);
        seen
    };

    let under_elara = faults.map(|fault| {
        let scenario = json!({
            "elara": 1, "name": "peers", "duration": "9s", "faults": [fault],
            "servers": {
                "db": { "run": "python3 -S peers.py serve; sleep 99", "ready": { "port": 7000 } }
            },
            "clients": { "run": format!("python3 -S peers.py {client} db1") },
            "workload": "commands",
        });
        run(format!(
            "echo '{scenario}' > s.json; ELARA_TRUST=1 ../elara run s.json --logs logs > \
            out; cat logs/c0* >&2"
        ))
    });
    (run(format!("python3 -S peers.py {client}")), under_elara)
}

#[test]
fn a_killed_process_closes_its_connections_in_order() {
    let (linux, [crash, process]) = seen(
        "kill",
        [
            json!({ "at": "1s", "crash": "db" }),
            json!({ "at": "1s", "kill-process": "db", "matching": "serve" }),
        ],
    );
    assert_eq!(crash, linux);
    assert_eq!(process, linux);
}

#[test]
fn the_kernel_of_a_paused_process_answers_and_a_frozen_machine_does_not() {
    let (linux, [pause, process, freeze]) = seen(
        "stop",
        [
            json!({ "at": "1s", "pause": "db", "for": "7s" }),
            json!({ "at": "1s", "pause-process": "db", "matching": "serve", "for": "7s" }),
            json!({ "at": "1s", "freeze": "db", "for": "7s" }),
        ],
    );
    assert_eq!(pause, linux);
    assert_eq!(process, linux);
    assert!(freeze.iter().all(|line| !linux.contains(line)), "{freeze:?}");
}

#[test]
fn only_a_message_of_several_ethernet_packets_arrives_in_pieces() {
    let (linux, [elara]) = seen("pieces", [json!({ "at": "8s", "pause": "db" })]);
    assert_eq!(elara, linux);
    assert!(linux[2].ends_with("True"), "{linux:?}");
}
