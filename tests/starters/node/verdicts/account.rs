//! A test does not claim what had no effect, and leaves out nothing that its cluster can do.

use std::fs::{self, File, OpenOptions};
use std::io::Write;
use std::path::Path;

use elara::explore::{Seeds, SweepOptions, sweep};
use elara::prelude::*;
use elara::testing::replay_on;
use support::{failure_of, saved_file};
use temp_dir::TempDir;

use super::{Counter, assert_says, counter_nodes, outcome_of};

/// Asks for the fault point `asked` at each tick.
#[derive(Debug)]
struct Asking;

impl Node for Asking {
    type Message = ();
    type Timer = ();

    fn on_start(&mut self, ctx: &mut Context<'_, Self>) {
        _ = ctx.fault_point("asked");
        ctx.set_timer((), Duration::from_millis(100));
    }

    fn on_timer(&mut self, (): (), ctx: &mut Context<'_, Self>) {
        self.on_start(ctx);
    }
}

fn summary_of(cluster: &Cluster<Asking>) -> String {
    let options = SweepOptions { seeds: Seeds { from: 1, to: 64 }, ..SweepOptions::default() };
    let report = sweep(cluster, &cluster.scenario(), &options).expect("it can be run");
    let lines = report.exposure.summary(&report.not_tested);
    lines.iter().map(|(label, text)| format!("{label}: {text}")).collect::<Vec<_>>().join("\n")
}

#[test]
fn settings_and_fault_points_that_nothing_reads_are_not_tested() {
    let cluster = || {
        let build = |config: &NodeConfig| {
            _ = config.is_on("read");
            Asking
        };
        Cluster::of(3, build)
            .switch("read")
            .switch("pre-vote")
            .limit("batch", 8)
            .fault_point("flush-fails")
    };

    let summary = summary_of(&cluster());
    assert_says(
        &summary,
        "Not tested: the setting `batch` and the setting `pre-vote`: read by no node",
    );
    assert_says(&summary, "Not tested: the fault point `flush-fails`: ");
    assert_says(&summary, "Settings: read: ");
    assert!(
        !summary.contains("pre-vote: ") && !summary.contains("fault-point faults"),
        "{summary}"
    );

    let summary = summary_of(&cluster().fault_point("asked"));
    assert!(summary.contains("fault-point fault") && !summary.contains("`asked`"), "{summary}");
}

#[test]
fn a_rare_action_is_drawn_and_replayed() {
    #[derive(Debug)]
    enum Order {
        Put,
        Compact,
    }

    let nodes = counter_nodes(|_, _| {}).action(
        |random, _| if random.below(10_000) == 0 { Order::Compact } else { Order::Put },
        |_, order, _| assert!(matches!(order, Order::Put), "it compacts"),
    );
    let cluster = Cluster::new("rare", nodes);
    let message = failure_of(|| cluster.expect_ok(1..=1_000));
    assert_says(&message, "it compacts");
    assert!(replay_on(&cluster, saved_file(&message)).fails());
}

/// The message of a test whose nodes use a real folder at each start, if it fails.
fn outcome_with_files(faults: &[Fault], use_folder: fn(&Path)) -> Option<String> {
    let folder = TempDir::new().expect("there is room");
    let path = folder.path().to_owned();
    fs::write(path.join("fixture"), "").expect("there is room");

    let nodes = Nodes::new("counter", 2, move |_| {
        use_folder(&path);
        Counter { sent: 0, highest: 0, check: |_, _| {} }
    });
    outcome_of(|| Cluster::new("files", nodes).survives(faults.iter().copied()).expect_ok(1..=4))
}

#[test]
fn state_in_real_files_does_not_pass_for_survival() {
    let stores: [fn(&Path); 3] = [
        |folder| {
            _ = fs::read(folder.join("state"));
            _ = fs::write(folder.join("./state"), "1");
        },
        |folder| {
            _ = OpenOptions::new().read(true).append(true).create(true).open(folder.join("state"));
        },
        |folder| {
            _ = folder.join("state").exists();
            _ = File::create(folder.join("state"));
        },
    ];
    for store in stores {
        for fault in [Fault::Crash, Fault::PowerFailure] {
            let message = outcome_with_files(&[fault], store).expect("the test fails");
            assert_says(&message, "state`, which no crash");
            assert_says(&message, "`ctx.disk()`");
        }
        assert_eq!(outcome_with_files(&[], store), None, "it does not claim to survive a crash");
    }

    let replace = |folder: &Path| {
        _ = fs::write(folder.join("new"), "1");
        _ = fs::rename(folder.join("new"), folder.join("state"));
    };
    let message = outcome_with_files(&[], replace).expect("the test fails, whatever it survives");
    assert_says(&message, "removes or renames the real file");
}

#[test]
fn a_logger_and_a_fixture_are_harmless() {
    let log = |folder: &Path| {
        _ = fs::read(folder.join("fixture"));
        _ = OpenOptions::new().read(true).write(true).open("/dev/null");

        let path = folder.join("log");
        if path.metadata().is_ok_and(|log| log.len() > 20) {
            return;
        }
        let log = OpenOptions::new().append(true).create(true).open(path);
        writeln!(log.expect("there is room"), "a line").expect("there is room");
    };
    assert_eq!(outcome_with_files(&[Fault::Crash, Fault::PowerFailure], log), None);
}
