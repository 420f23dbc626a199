//! Ordinary programs cause no violation: they end children, log to `/tmp`, send much data and map
//! large files.

#![allow(
    clippy::disallowed_types,
    clippy::disallowed_methods,
    reason = "one test is about real time"
)]

use std::path::Path;
use std::time::{Duration, Instant};

use super::maelstrom::{assert_ok, reports};

const OPTIONS: &str = "-w echo --node-count 2 --time-limit 3 --rate 20";

#[test]
fn a_program_can_end_its_children_and_share_a_lock_with_them() {
    for behavior in ["end_a_child", "give_up_on_a_child", "share_a_lock"] {
        assert_ok(&format!("everyday.py {behavior}"), OPTIONS);
    }
}

#[test]
fn standard_output_is_a_pipe_as_asyncio_requires() {
    assert_ok("everyday.py write_with_asyncio", OPTIONS);
}

#[test]
fn the_host_name_is_that_of_the_node() {
    assert_ok("everyday.py look_up_its_name", OPTIONS);
}

#[test]
fn each_node_has_its_own_temporary_files() {
    assert_ok("everyday.py log_to_tmp", OPTIONS);
    assert!(!Path::new("/tmp/elara-everyday.log").exists());
}

#[test]
fn a_large_transfer_arrives_whole() {
    assert_ok("everyday.py send_a_megabyte", OPTIONS);
    assert_ok(
        "everyday.py send_a_megabyte",
        &format!(r#"{OPTIONS} --set network.delay={{"exponential":"5ms"}}"#),
    );
}

/// Comparing the gigabyte after each of the 600 requests would take many minutes.
#[test]
fn a_mapping_that_never_changes_costs_nothing() {
    let start = Instant::now();
    assert_ok("everyday.py map_a_large_file", "-w echo --node-count 1 --time-limit 3 --rate 100");
    assert!(start.elapsed() < Duration::from_secs(30), "it took {:?}", start.elapsed());
}

#[test]
fn a_read_error_of_the_disk_reaches_the_program() {
    let has_eio = |options: &str| {
        let report = &reports("everyday.py read_a_file", options, 1)[0];
        assert_eq!(report["verdict"], "ok", "{report:#}");
        report["coverage"].get("read.error-5").is_some()
    };
    let fault = r#"faults=[{"at":"1s","disk":{"nodes":"all","read-error":1},"for":"1s"}]"#;
    assert!(has_eio(&format!("{OPTIONS} --set {fault}")));
    assert!(!has_eio(OPTIONS));
}
