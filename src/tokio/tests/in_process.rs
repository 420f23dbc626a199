//! The limits of a node in elara's process, and how they are reported.

use std::hint::black_box;

use super::*;

#[test]
fn a_stack_overflow_ends_only_the_node() {
    fn recurse(depth: u64) -> u64 {
        if black_box(depth) == u64::MAX { 0 } else { black_box(recurse(depth + 1)) }
    }
    let check = async |_| Err(io::Error::other(recurse(0).to_string()));
    expect_end(&cluster(check).in_process(), "SIGSEGV ended it");
}

#[test]
fn an_endless_loop_ends_the_node() {
    let check = async |_| {
        while black_box(true) {}
        Ok(())
    };
    expect_end(&cluster(check).nodes(1).in_process(), "without a system call");
}

#[test]
fn an_unsupported_call_is_named() {
    let check = async |_| std::process::Command::new("/bin/true").status().map(drop);
    let advice = "`clone` to start a program: run the service without `in_process`";
    expect_end(&cluster(check).in_process(), advice);
}

#[test]
#[should_panic(expected = "run it without `in_process`")]
fn a_service_that_depends_on_its_addresses_is_reported() {
    let check = async |node: Node| connection(node).await?.write_u64(&raw const node as u64).await;
    cluster(check).in_process().expect_ok(1..=1);
}
