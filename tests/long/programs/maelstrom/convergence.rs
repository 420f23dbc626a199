//! The workloads that converge: the final reads, the topologies and the figures.

use super::{assert_found, assert_ok, reports};

const BROADCAST: &str = "-w broadcast --time-limit 4 --rate 20";

#[test]
fn a_node_that_misses_messages_is_found_wherever_the_clients_are() {
    assert_ok("flood.py", BROADCAST);
    assert_found("flood.py deaf", BROADCAST, "all-messages-arrive", "read at n4 lacks");
    let one_client = format!("{BROADCAST} --node-count 3 --concurrency 1");
    assert_found("flood.py deaf", &one_client, "all-messages-arrive", "c0's read at n2 lacks 0,");
}

#[test]
fn the_explanation_shows_the_broadcast_of_the_missing_value() {
    let (_, text) = super::run("flood.py deaf", &format!("{BROADCAST} --seed 3"));
    let (_, rest) = text.split_once(" lacks ").expect("a value is missing");
    let (value, _) = rest.split_once(',').expect("a value is missing");
    assert!(text.contains(&format!(" broadcasts {value};")), "{text}");
}

/// The file that elara writes runs without a question, and shrinking keeps the names of the nodes
/// without a gap.
#[test]
fn a_lost_message_shrinks_to_one_broadcast_on_two_nodes() {
    let folder = temp_dir::TempDir::new().expect("a folder for the test");
    let [drawn, small] =
        ["drawn.json", "small.json"].map(|name| folder.child(name).display().to_string());
    let elara = |arguments: &[&str]| {
        let mut elara = std::process::Command::new(env!("CARGO_BIN_EXE_elara"));
        elara.args(arguments).env("XDG_STATE_HOME", folder.path()).env_remove("ELARA_TRUST");
        String::from_utf8(elara.output().expect("elara starts").stdout).expect("it is text")
    };

    let node = crate::programs::runnable("python3 tests/programs/flood.py deaf");
    elara(&[
        "run",
        "--node",
        &node,
        "-w",
        "broadcast",
        "--nodes",
        "3",
        "--time-limit",
        "2",
        "--drawn",
        &drawn,
    ]);

    let text = elara(&["shrink", &drawn, "--out", &small]);
    assert!(
        text.contains("read at n1 lacks") && !text.contains("n2") && !text.contains("other value"),
        "{text}"
    );
}

#[test]
fn neighbours_must_relay_on_a_grid() {
    assert_found("flood.py no-relay", BROADCAST, "all-messages-arrive", "lacks");
    assert_ok("flood.py no-relay", &format!("{BROADCAST} --topology total"));
}

#[test]
fn lost_and_invented_values_are_found() {
    for (workload, checker) in
        [("broadcast", "all-messages-arrive"), ("g-set", "all-elements-stay")]
    {
        let options = format!("-w {workload} --node-count 2 --time-limit 4 --rate 20");
        assert_ok("flood.py", &options);
        assert_found("flood.py", &format!("{options} --nemesis partition"), checker, "lacks");
        assert_found("flood.py no-zero", &options, checker, "lacks 0,");
        assert_found("flood.py invents", &options, checker, "returns -1, which nobody had added");
    }
}

#[test]
fn a_wrong_sum_is_found() {
    for workload in ["g-counter", "pn-counter"] {
        let options =
            format!("-w {workload} --node-count 2 --time-limit 2 --rate 50 --nemesis partition");
        assert_ok("counter.py", &options);
        assert_found("counter.py twice", &options, "sum", "but the sum is");
    }
}

/// A broadcast crosses each of the four links of the line once. Half of the operations are reads.
#[test]
fn the_figures_are_those_that_the_topology_implies() {
    let options = "-w broadcast --time-limit 5 --rate 100 --latency 100 --topology line";
    let report = &reports("flood.py", options, 1)[0];
    let figures = &report["figures"];
    let messages = report["messages-per-operation"].as_f64();
    let figure = |name: &str| figures[name].as_f64().unwrap_or_else(|| panic!("{figures}"));

    assert!(messages.is_some_and(|messages| (1.8..2.2).contains(&messages)), "{messages:?}");
    assert!((200e6..300e6).contains(&figure("median-stable-latency-ns")), "{figures}");
    assert!((380e6..=400e6).contains(&figure("maximum-stable-latency-ns")), "{figures}");
}
