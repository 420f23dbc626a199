//! Saved failures stay apart, and `expect_fixed` judges them by the code as it is now.

use std::collections::BTreeSet;
use std::fs;

use elara::prelude::*;
use elara::testing::expect_fixed;
use support::{failure_of, saved_file};
use temp_dir::TempDir;

use super::{assert_says, counters, in_process, role};

#[derive(Clone, Debug, Hash)]
enum Message {
    Data,
    Ack,
}

/// The first node broadcasts until all have answered, but at most `tries` times.
#[derive(Debug)]
struct Sender {
    tries: u64,
    retry: Duration,
    missing: BTreeSet<NodeId>,
}

impl Node for Sender {
    type Message = Message;
    type Timer = ();

    fn on_start(&mut self, ctx: &mut Context<'_, Self>) {
        self.on_timer((), ctx);
    }

    fn on_timer(&mut self, (): (), ctx: &mut Context<'_, Self>) {
        if self.tries > 0 && !self.missing.is_empty() {
            self.tries -= 1;
            ctx.broadcast(&Message::Data);
            ctx.set_timer((), self.retry);
        }
    }

    fn on_message(&mut self, from: NodeId, message: Message, ctx: &mut Context<'_, Self>) {
        match message {
            Message::Data => ctx.send(from, Message::Ack),
            Message::Ack => _ = self.missing.remove(&from),
        }
    }
}

/// The code knows its number of nodes, whatever a scenario says.
fn broadcast(size: u32, tries: u64, retry_ms: u64) -> Cluster<Sender> {
    let nodes = Nodes::new("peer", size as usize, move |config| {
        let receivers = if config.id() == NodeId(0) { 1..size } else { 0..0 };
        let missing = receivers.map(NodeId).collect();
        Sender { tries, retry: Duration::from_millis(retry_ms), missing }
    });
    Cluster::new("broadcast", nodes)
        .eventually("done", |nodes| nodes.iter().all(|node| node.missing.is_empty()))
}

fn record_of<N: Node>(cluster: &Cluster<N>) -> String {
    saved_file(&failure_of(|| cluster.expect_ok(1..=64))).to_owned()
}

#[test]
fn a_record_follows_the_present_timers_and_sizes() {
    let record = record_of(&broadcast(3, 2, 10));
    for (size, retry_ms) in [(3, 10), (3, 60_000), (5, 10), (5, 60_000)] {
        expect_fixed(&broadcast(size, u64::MAX, retry_ms), &record);
        let message = failure_of(|| expect_fixed(&broadcast(size, 2, retry_ms), &record));
        assert_says(&message, "Not fixed: ");
    }
}

#[test]
fn the_records_in_subfolders_are_run() {
    let cluster = counters("nested", |count, highest| assert!(count >= highest));
    let folder = TempDir::new().expect("there is room");
    fs::create_dir_all(folder.child("old/older")).expect("there is room");
    fs::copy(record_of(&cluster), folder.child("old/older/BUG.JSON")).expect("there is room");
    #[cfg(unix)]
    std::os::unix::fs::symlink(folder.path(), folder.child("old/up")).expect("there is room");

    let message = failure_of(|| expect_fixed(&cluster, &folder.path().to_string_lossy()));
    assert_says(&message, "BUG.JSON: ");
    assert_eq!(message.matches("Not fixed").count(), 1, "{message}");
}

#[test]
fn two_failures_with_one_name_get_two_files_and_one_failure_gets_one() {
    let twin = |limit| {
        counters("twin", |_, _| {})
            .always("few", move |nodes| nodes.iter().all(|node| node.sent < limit))
    };
    let files = [2, 3, 2].map(|limit| record_of(&twin(limit)));
    assert!(files[0] != files[1] && files[0] == files[2], "{files:?}");
}

#[test]
fn a_panic_that_has_moved_is_told_from_another_one_in_its_file() {
    let record =
        record_of(&counters("panics", |count, highest| assert!(count != highest, "{count} again")));

    let moved =
        counters("panics", |count, highest| assert!(count != highest, "{} again", count + 7));
    assert_says(&failure_of(|| expect_fixed(&moved, &record)), "Not fixed: ");

    let other =
        counters("panics", |count, highest| assert!(count != highest, "the gap is too small"));
    assert_says(&failure_of(|| expect_fixed(&other, &record)), "Another failure: ");
}

#[test]
fn the_record_of_a_run_that_has_ended_the_process_is_a_regression_test() {
    let aborting = counters("aborting", |count, highest| {
        if count < highest {
            std::process::abort();
        }
    });
    match role().as_deref() {
        Some("search") => return aborting.expect_ok(1..=64),
        Some(record) => return expect_fixed(&aborting, record),
        None => {}
    }

    let (_, text) = in_process(&[("ROLE", "search")]);
    let (_, rest) = text.split_once("ELARA_RECORD=").expect(&text);
    let (record, _) = rest.split_once(' ').expect(&text);

    let (has_passed, text) = in_process(&[("ROLE", record)]);
    assert!(!has_passed && text.contains("has aborted"), "{text}");
    expect_fixed(&counters("aborting", |_, _| {}), record);
}

#[test]
fn a_failure_after_a_known_one_names_it() {
    let cluster = counters("consequence", |_, _| {})
        .always("below-two", |nodes| nodes.iter().all(|node| node.sent < 2))
        .always("below-four", |nodes| nodes.iter().all(|node| node.sent < 4))
        .known("issue 1", "below-two", "");
    let message = failure_of(|| cluster.expect_ok(1..=8));
    assert_says(&message, "It follows the known failure `issue 1` (below-two)");
}
