//! No code of a node crashes elara: a panic anywhere in it is a violation, and a message to a node
//! that does not exist is an error.

use std::fmt;
use std::hash::{Hash, Hasher};
use std::sync::Mutex;
use std::time::Duration;

use elara_base::claim::membership::{Membership, Opinion};
use elara_base::claim::ownership::Ownership;
use elara_base::claim::{Claim, Role};
use elara_base::node::context::Context;
use elara_base::node::{Message, Node, Reply, ReplyToken, Request};
use elara_base::primitives::distribution::Distribution;
use elara_base::primitives::ids::{Generation, NodeId};
use elara_base::primitives::random::Probability;
use elara_base::primitives::time::Instant;
use elara_base::trace::{Event, Fact, Interest};
use elara_checkers::{Checker, Property, Verdict, Violation, When};
use elara_explore::shrink::{ShrinkOptions, shrink};
use elara_run::options::RunOptions;
use elara_run::report::RunVerdict;
use elara_run::run_on;
use elara_scenario::Scenario;
use elara_scenario::checkers::checkers;
use elara_scenario::expectations::Checks;
use elara_scenario::systems::SystemChoice;
use elara_simulation::client::workload::WorkloadOptions;
use elara_simulation::options::RecordingLevel;
use elara_simulation::outcome::Outcome;
use elara_simulation::world::cluster::Topology;
use elara_simulation::world::options::{LinkOptions, NetworkOptions};
use support::builder::SimulationBuilder;
use support::clusters::opaque;
use support::steps::{MILLI, millis};

/// The method of a message that panics.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Code {
    Hash,
    Kind,
    Size,
    Clone,
    Debug,
    Drop,
}

/// A message that panics in one of its methods.
struct Bomb(Code);

impl Bomb {
    fn panic_if_in(&self, code: Code) {
        assert!(self.0 != code, "{code:?} went off");
    }
}

impl Hash for Bomb {
    fn hash<H: Hasher>(&self, _: &mut H) {
        self.panic_if_in(Code::Hash);
    }
}

impl Clone for Bomb {
    fn clone(&self) -> Self {
        self.panic_if_in(Code::Clone);
        Self(self.0)
    }
}

impl fmt::Debug for Bomb {
    fn fmt(&self, _: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.panic_if_in(Code::Debug);
        Ok(())
    }
}

impl Drop for Bomb {
    fn drop(&mut self) {
        // A second panic would end any program in Rust.
        if !std::thread::panicking() {
            self.panic_if_in(Code::Drop);
        }
    }
}

impl Message for Bomb {
    fn kind(&self) -> &'static str {
        self.panic_if_in(Code::Kind);
        "bomb"
    }

    fn size(&self) -> usize {
        self.panic_if_in(Code::Size);
        1
    }
}

/// Node 1 sends node 0 three bombs.
struct Bomber(Code);

impl Node for Bomber {
    type Message = Bomb;
    type Timer = ();

    fn on_start(&mut self, ctx: &mut Context<'_, Self>) {
        if ctx.id() == NodeId(1) {
            (0..3).for_each(|_| ctx.send(NodeId(0), Bomb(self.0)));
        }
    }

    fn on_message(&mut self, _: NodeId, bomb: Bomb, _: &mut Context<'_, Self>) {
        std::mem::forget(bomb);
    }
}

fn run_with_bombs(code: Code, link: LinkOptions) -> Outcome {
    // Only a trace needs the text and the kind of a message.
    let recording = match code {
        Code::Debug | Code::Kind => RecordingLevel::Trace,
        _ => RecordingLevel::Digest,
    };

    SimulationBuilder::new(move |_| Bomber(code))
        .nodes(2)
        .network(NetworkOptions { link, ..NetworkOptions::default() })
        .duration(millis(50))
        .recording(recording)
        .simulate()
}

#[test]
fn a_panic_in_any_method_of_a_message_is_a_violation_of_its_sender() {
    let always = Probability::ALWAYS;
    let link = LinkOptions { delay: Distribution::Constant(MILLI), ..LinkOptions::default() };
    let twice = LinkOptions { duplication: always, ..link };
    let damaged = LinkOptions { corruption: always, ..link };
    let lost = LinkOptions { loss: always, ..link };
    // It is still under way when the run ends.
    let slow = LinkOptions { delay: Distribution::Constant(millis(5_000)), ..link };

    let cases = [
        (Code::Hash, link),
        (Code::Kind, link),
        (Code::Size, link),
        (Code::Debug, link),
        (Code::Clone, twice),
        (Code::Drop, damaged),
        (Code::Drop, lost),
        (Code::Drop, slow),
    ];

    for (code, link) in cases {
        let outcome = run_with_bombs(code, link);
        let [(checker, violation)] = &outcome.violations[..] else {
            panic!("{code:?}: {:?}", outcome.violations)
        };
        assert_eq!(checker.name, "panic");
        let expected = format!(
            "node#1 panicked: {code:?} went off, at tests/fast/simulation/hostile_nodes.rs"
        );
        assert!(violation.message.starts_with(&expected), "{}", violation.message);
    }
}

/// Cannot be dropped, and waits for a timer that cannot be hashed.
struct Sticky;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Fuse;

impl Hash for Fuse {
    fn hash<H: Hasher>(&self, _: &mut H) {
        panic!("a fuse has no digest");
    }
}

impl Drop for Sticky {
    fn drop(&mut self) {
        panic!("it stays");
    }
}

impl Node for Sticky {
    type Message = Bomb;
    type Timer = Fuse;

    fn on_start(&mut self, ctx: &mut Context<'_, Self>) {
        if ctx.id() == NodeId(2) {
            ctx.set_timer(Fuse, millis(10));
        }
    }

    fn on_message(&mut self, _: NodeId, _: Bomb, _: &mut Context<'_, Self>) {}
}

#[test]
fn a_panic_while_hashing_a_timer_or_dropping_a_node_is_a_violation() {
    let run =
        |nodes| SimulationBuilder::new(|_| Sticky).nodes(nodes).duration(millis(50)).simulate();
    let message = |outcome: &Outcome| {
        assert_eq!(outcome.violations.len(), 1, "the first panic says enough");
        let (_, violation) = &outcome.violations[0];
        violation.message.clone()
    };

    assert!(message(&run(3)).starts_with("node#2 panicked: a fuse has no digest"));
    assert!(message(&run(2)).starts_with("node#0 panicked: it stays"));
}

/// Assumes seven nodes, however many there are: it sends to all of them, makes claims about the
/// last one, and redirects most requests to nodes that may not exist.
#[derive(Default)]
struct AssumesSeven {
    greets_all: bool,
    requests: u32,
}

#[derive(Clone, Debug, Hash)]
struct Hello;
impl Message for Hello {}

const LAST: NodeId = NodeId(6);

impl Node for AssumesSeven {
    type Message = Hello;
    type Timer = ();

    fn on_start(&mut self, ctx: &mut Context<'_, Self>) {
        if self.greets_all {
            (0..=LAST.0).for_each(|node| ctx.send(NodeId(node), Hello));
        }

        let generation = Generation(1);
        for claim in [
            Claim::Role { generation, role: Role::Follower, reason: None },
            Claim::Vote { generation, candidate: LAST },
            Membership::Thinks { of: LAST, opinion: Opinion::Trusts }.into(),
            Membership::Viewed { view: 1, leader: LAST }.into(),
            Membership::Left { member: LAST }.into(),
            Ownership::Placed { partition: 0, on: LAST, epoch: generation }.into(),
            Ownership::Mapped { key: 0, partition: 0 }.into(),
        ] {
            ctx.claim(claim);
        }
    }

    fn on_message(&mut self, from: NodeId, _: Hello, ctx: &mut Context<'_, Self>) {
        if from == NodeId(1) && ctx.id() == NodeId(0) {
            ctx.cover("greeted");
            ctx.claim(("greeted", 0));
        }
    }

    fn on_request(&mut self, request: Request, ctx: &mut Context<'_, Self>) {
        self.requests += 1;
        let reply = if self.requests.is_multiple_of(3) {
            Reply::ok(0)
        } else if self.requests.is_multiple_of(2) {
            Reply::NotLeader(Some(LAST))
        } else {
            Reply::NotLeader(Some(NodeId(3)))
        };
        ctx.reply(request.token, reply);
    }
}

/// Reports a violation when node 0 receives a message from node 1.
#[derive(Default)]
struct Unsociable;

impl Checker for Unsociable {
    fn property(&self) -> Property {
        Property::new("unsociable", When::Always)
    }

    fn interest(&self) -> Interest {
        Interest::CLAIMS
    }

    fn observe(&mut self, event: &Event) -> Result<(), Violation> {
        match event.fact {
            Fact::Claimed(Claim::Custom { .. }) => Err(Violation::new(event.at, "it was greeted")),
            _ => Ok(()),
        }
    }

    fn finish(&mut self, _: Instant) -> Verdict {
        Verdict::Ok
    }
}

/// A scenario with every checker that needs no key of its own.
fn scenario(nodes: usize) -> Scenario {
    let entries = checkers().filter(|entry| entry.key().is_none());
    let names = entries.map(|entry| entry.property.name.to_owned());
    Scenario {
        workload: WorkloadOptions::of(3, &[("write", 1)]),
        checks: Checks::Only(names.collect()),
        duration: Duration::from_secs(2),
        ..Scenario::new("believers", SystemChoice::own(), Topology::of_size(nodes))
    }
}

#[test]
fn a_message_to_a_missing_node_is_an_error() {
    let system = opaque("own", |_| AssumesSeven { greets_all: true, requests: 0 });
    let error = run_on(&system, &scenario(3), &RunOptions::default()).unwrap_err();
    let expected = "n1 sends `hello` to `NodeId(3)`, but the ids of this run go from 0 to 2; take";
    assert!(error.message.starts_with("with seed ") && error.message.contains(expected), "{error}");
}

#[test]
fn clients_ignore_redirects_to_a_missing_node() {
    let system = opaque("own", |_| AssumesSeven::default());
    let run = run_on(&system, &scenario(3), &RunOptions::default()).expect("it runs");

    assert_eq!(run.messages.sent, run.messages.lost + run.messages.delivered);
    assert!(run.operations.ok > 100, "{run}");
    assert!(run.violations.iter().all(|found| found.checker != "panic"), "{run}");
}

#[test]
fn shrinking_keeps_nodes_that_others_send_to() {
    let system = opaque("own", |_| AssumesSeven { greets_all: true, requests: 0 });
    let system = system.checker(Unsociable::default);
    let scenario = Scenario { checks: Checks::Default, ..scenario(7) };
    let options = ShrinkOptions { checker: Some("unsociable".into()), ..ShrinkOptions::default() };
    let shrunk = shrink(&system, &scenario, &options).expect("it fails");

    assert_eq!(shrunk.after.nodes, 7, "{:?}", shrunk.explanation);
    assert_eq!(shrunk.report.verdict, RunVerdict::Violation);
}

/// Answers each request under the first token that it ever saw, in whatever run.
struct Confused;

static FIRST: Mutex<Option<ReplyToken>> = Mutex::new(None);

impl Node for Confused {
    type Message = Hello;
    type Timer = ();

    fn on_start(&mut self, _: &mut Context<'_, Self>) {}

    fn on_message(&mut self, _: NodeId, _: Hello, _: &mut Context<'_, Self>) {}

    fn on_request(&mut self, request: Request, ctx: &mut Context<'_, Self>) {
        let token = *FIRST.lock().expect("nobody panics with it").get_or_insert(request.token);
        ctx.reply(token, Reply::ok(0));
    }
}

#[test]
fn an_answer_to_a_request_of_another_run_is_a_panic_of_the_node() {
    let run = |nodes| {
        let cluster = SimulationBuilder::new(|_| Confused).nodes(nodes).clients(1, &[("write", 1)]);
        cluster.duration(millis(500)).simulate()
    };

    assert!(run(1).operations.ok > 0);
    for nodes in [2, 5] {
        let (checker, violation) = &run(nodes).violations[0];
        assert_eq!(checker.name, "panic");
        assert!(violation.message.contains("does not exist in this run"), "{}", violation.message);
    }
}
