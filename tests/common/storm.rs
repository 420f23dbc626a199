//! Nodes that never come to rest, for the tests of the limits of a run.

use crate::clusters::opaque;
use elara::prelude::*;
use elara::run::{RunOptions, RunReport, run_on};
use elara_base::system::DEFAULT_DESCRIPTION;
use elara_scenario::ScenarioFile;

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Storm {
    /// Both nodes lead one generation, and answer each message with two.
    TwoLeaders,
    /// Nodes answer each message with two.
    Messages,
    /// A timer of the second node fires each nanosecond.
    Timer,
    /// Nodes answer clients at once.
    Answers,
}

#[derive(Clone, Debug, Hash)]
pub struct Flood;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Again;

impl Node for Storm {
    type Message = Flood;
    type Timer = Again;

    fn on_start(&mut self, ctx: &mut Context<'_, Self>) {
        if *self == Self::TwoLeaders {
            ctx.claim_role(Generation(1), Role::Leader);
        }
        match self {
            Self::TwoLeaders | Self::Messages => ctx.send(NodeId(1 - ctx.id().0), Flood),
            Self::Timer if ctx.id() == NodeId(1) => self.on_timer(Again, ctx),
            Self::Timer | Self::Answers => {}
        }
    }

    fn on_message(&mut self, from: NodeId, _: Flood, ctx: &mut Context<'_, Self>) {
        ctx.note(|| "answers twice");
        ctx.send(from, Flood);
        ctx.send(from, Flood);
    }

    fn on_timer(&mut self, _: Again, ctx: &mut Context<'_, Self>) {
        ctx.set_timer(Again, Duration::from_nanos(1));
    }

    fn on_request(&mut self, request: Request, ctx: &mut Context<'_, Self>) {
        ctx.reply(request.token, Reply::ok(Value::Nil));
    }
}

pub fn storm(set: &[&str]) -> Scenario {
    let text = r#"{ "elara": 1, "name": "storm", "system": { "kind": "own" },
        "cluster": { "nodes": 2 },
        "network": { "delay": "1ms" }, "duration": "1s" }"#;
    let set: Vec<String> = set.iter().map(ToString::to_string).collect();
    let scenario = ScenarioFile::parse(
        std::slice::from_ref(&*DEFAULT_DESCRIPTION),
        "storm",
        text.as_bytes(),
        &set,
    );
    scenario.unwrap_or_else(|error| panic!("{error}")).scenario
}

pub fn run(nodes: Storm, set: &[&str], keep_trace: bool) -> RunReport {
    let options = RunOptions { keep_trace, ..RunOptions::default() };
    run_on(&opaque("own", move |_| nodes), &storm(set), &options).expect("it can be run")
}
