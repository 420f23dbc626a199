//! A custom node with a bug, and the checker that finds it.
//!
//! Each node counts requests, and writes its count to disk without a sync. After a power failure
//! the count goes back, and the node returns a number twice.

use std::collections::BTreeMap;

use elara::prelude::*;
use elara::run::{RunOptions, run_on};

/// A node that counts its requests.
#[derive(Debug, Default)]
pub struct Counter {
    file: Option<FileId>,
    count: u64,
}

impl Node for Counter {
    type Message = ();
    type Timer = ();

    fn on_start(&mut self, ctx: &mut Context<'_, Self>) {
        let bytes = ctx.disk().read_all("count").unwrap_or_default();
        self.count = bytes.try_into().map_or(0, u64::from_le_bytes);
        self.file = ctx.disk().open("count", OpenMode::Any).ok();
        ctx.disk().sync_directory("").expect("the disk has no faults");
    }

    fn on_request(&mut self, request: Request, ctx: &mut Context<'_, Self>) {
        let file = self.file.expect("opened at the start");
        self.count += 1;
        ctx.disk().write(file, 0, &self.count.to_le_bytes()).expect("the disk has no faults");
        // The bug: `ctx.disk().sync(file)` is missing here.
        ctx.claim(("counted", self.count));
        ctx.reply(request.token, Reply::ok(self.count as i64));
    }
}

/// Checks that no node returns a number twice. It has the last count of each node.
#[derive(Default)]
pub struct NeverTwice(BTreeMap<NodeId, u64>);

impl Checker for NeverTwice {
    fn property(&self) -> Property {
        Property::new("never-twice", When::Always)
    }

    fn interest(&self) -> Interest {
        Interest::CUSTOM_CLAIMS
    }

    fn observe(&mut self, event: &Event) -> Result<(), Violation> {
        let Some((node, &Claim::Custom { name: "counted", a: count, .. })) = event.claim() else {
            return Ok(());
        };
        if self.0.insert(node, count) >= Some(count) {
            let message = format!("{node} gave out {count} twice");
            return Err(Violation::new(event.at, message).because(event));
        }
        Ok(())
    }

    fn finish(&mut self, _: VirtualInstant) -> Verdict {
        Verdict::ok_if(!self.0.is_empty(), "nobody claimed `counted`")
    }
}

/// Each node has its own count, so the cluster promises only answers, not linearizable numbers.
pub fn counters() -> Cluster<Counter> {
    Cluster::new("counters", Nodes::new("node", 1..=3, |_| Counter::default()))
        .survives([Fault::PowerFailure])
        .promises(&["progress"])
        .checker(NeverTwice::default)
}

/// Two clients send requests to three nodes, which all lose power after two seconds.
const SCENARIO: &str = r#"{
  "elara": 1, "name": "counters",
  "workload": {
    "clients": [{ "count": 2 }], "operations": { "increment": 1 }, "routing": "roaming"
  },
  "disk": { "survival": 0 },
  "faults": [{ "at": "2s", "power-failure": "all", "restart": "1s" }],
  "duration": "5s"
}"#;

/// Makes one run, which shows the bug.
fn main() {
    let scenario = elara::scenario::parse(&counters(), SCENARIO).expect("it is valid");
    let run = run_on(&counters(), &scenario, &RunOptions::default()).expect("it can be run");
    assert_eq!(run.violations[0].checker, "never-twice", "elara finds the planted bug");
    println!("{run}");
}

#[test]
fn one_run_finds_the_planted_bug() {
    main();
}
