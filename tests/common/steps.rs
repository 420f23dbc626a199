//! A node whose handler has crash points at known times, and reports its progress to another node.

use std::time::Duration;

use elara_base::node::context::Context;
use elara_base::node::disk::OpenMode;
use elara_base::node::{Message, Node};
use elara_base::primitives::distribution::Distribution;
use elara_base::primitives::ids::NodeId;
use elara_base::trace::Fact;
use elara_simulation::options::RecordingLevel;
use elara_simulation::outcome::Outcome;
use elara_simulation::world::fault::{ConcreteFault, Target};
use elara_simulation::world::options::DiskOptions;

use crate::builder::SimulationBuilder;

pub const MILLI: Duration = Duration::from_millis(1);

pub fn millis(count: u32) -> Duration {
    MILLI * count
}

/// Node 0 runs one handler at 10 ms: three times it writes a byte, syncs (2 ms each) and sends the
/// number of that step to node 1. After a restart, it sends 100 plus the number of bytes it finds.
pub struct Steps;

#[derive(Clone, Debug, Hash, PartialEq)]
pub struct Reached(pub u8);
impl Message for Reached {}

impl Node for Steps {
    type Message = Reached;
    type Timer = u8;

    fn on_start(&mut self, ctx: &mut Context<'_, Self>) {
        let found = ctx.disk().read_all("steps").unwrap_or_default();
        if !found.is_empty() {
            ctx.send(NodeId(1), Reached(100 + found.len() as u8));
        } else if ctx.id() == NodeId(0) && ctx.is_first_start() {
            ctx.set_timer(0, millis(10));
        }
    }

    fn on_message(&mut self, _: NodeId, reached: Reached, ctx: &mut Context<'_, Self>) {
        ctx.note(|| format!("heard {}", reached.0));
    }

    fn on_timer(&mut self, _: u8, ctx: &mut Context<'_, Self>) {
        let file = ctx.disk().open("steps", OpenMode::Any).expect("no faults");
        ctx.disk().sync_directory("").expect("no faults");
        for step in 1..=3 {
            ctx.disk().append(file, &[step]).expect("no faults");
            ctx.disk().sync(file).expect("no faults");
            ctx.send(NodeId(1), Reached(step));
        }
    }
}

/// Syncs take 2 ms, everything else no time: the directory is durable at 12 ms, the steps at 14, 16
/// and 18 ms.
pub fn steps() -> SimulationBuilder {
    SimulationBuilder::new(|_| Steps)
        .nodes(2)
        .delay(MILLI, MILLI)
        .disk(DiskOptions { sync: Distribution::Constant(millis(2)), ..DiskOptions::default() })
        .duration(millis(200))
        .recording(RecordingLevel::Trace)
}

/// The notes that begin with `heard`, without that word, each with its time in milliseconds.
pub fn heard(outcome: &Outcome) -> Vec<(u64, String)> {
    let as_message = |event: &elara_base::trace::Event| match &event.fact {
        Fact::Note(note) if note.text.starts_with("heard") => {
            Some((event.at.as_nanos() / 1_000_000, note.text["heard ".len()..].to_owned()))
        }
        _ => None,
    };
    outcome.trace.iter().filter_map(as_message).collect()
}

/// An expected result of [`heard`].
pub fn timed_notes(heard: &[(u64, &str)]) -> Vec<(u64, String)> {
    heard.iter().map(|&(at, text)| (at, text.to_owned())).collect()
}

/// This node as the target of a fault.
pub fn node_target(node: u32) -> Target {
    Target::Node(NodeId(node))
}

/// A crash of this node, which starts again after this many milliseconds, or not by itself.
pub fn crash(node: u32, restart: Option<u32>) -> ConcreteFault {
    let restart = restart.map(|after| Distribution::Constant(millis(after)));
    ConcreteFault::Crash { target: node_target(node), restart }
}
