//! A cluster with a planted bug: each node counts requests, and writes its count without an fsync.

use std::collections::BTreeMap;

use elara::prelude::*;
use elara::scenario::parse;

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

/// Two clients use three nodes. About every three seconds a node loses power, and about as often a
/// node is paused.
pub fn scenario() -> Scenario {
    let json = r#"{
      "elara": 1, "name": "counters",
      "workload": {
        "clients": [{ "count": 2 }], "operations": { "increment": 1 }, "routing": "roaming"
      },
      "nemesis": [
        { "every": { "exponential": "3s" }, "power-failure": "any", "restart": "500ms" },
        { "every": { "exponential": "3s" }, "pause": "any", "for": "200ms" }
      ],
      "duration": "10s"
    }"#;
    parse(&counters(), json).expect("it is valid")
}
