//! The service as a system, and the scenario in which a test runs it.

use std::fmt::Debug;
use std::ops::RangeInclusive;
use std::path::Path;
use std::{env, fs};

use elara_base::command_line::quoted;
use elara_base::history::Operation;
use elara_base::node::host::Host;
use elara_base::system::{Description, SystemConfig};
use elara_checkers::Checker;
use elara_explore::testing::{command_of_this_test, expect_ok_on};
use elara_process::hosts::{PROGRAM, ProgramHost, SERVICE};
use elara_process::program::ProgramSettings;
use elara_run::systems::System;
use elara_scenario::Scenario;
use serde_json::{Value as Json, json};

use crate::guest::{self, IntoReply, Node};

/// The environment variable of a process that is to become a node; its value is the name of the service.
const NODE: &str = "ELARA_NODE";

/// A service without clients.
pub struct Service<S> {
    serve: S,
    name: &'static str,
}

/// A service that runs on every node of a cluster. It may be any async code; if it returns, the node has failed.
pub const fn service<T: Debug, S: AsyncFnOnce(Node) -> T>(serve: S) -> Service<S> {
    Service { serve, name: "service" }
}

impl<T: Debug, S: AsyncFnOnce(Node) -> T> Service<S> {
    /// Names the service and its scenario. A test with several services must name them.
    #[must_use]
    pub fn named(self, name: &'static str) -> Self {
        Self { name, ..self }
    }

    /// The clients. `client` executes one operation on the node to which the client is connected. `functions` are the operations
    /// that clients choose from, such as `read`, `write`, `cas` (compare and set), `increment` or `append`.
    ///
    /// elara starts this program again for each node. In that process, this function never returns: it runs the node.
    #[must_use]
    #[allow(clippy::disallowed_methods, reason = "a process learns here that it is a node")]
    pub fn client<A: IntoReply + 'static>(
        self,
        functions: &'static [&'static str],
        client: impl AsyncFn(Node, Operation) -> A + 'static,
    ) -> Cluster {
        let Self { serve, name } = self;
        if env::var(NODE).is_ok_and(|node| node == name) {
            guest::run(serve, client);
        }
        Cluster { name, functions, program: command_of_this_test(), nodes: 3, set: Vec::new() }
    }
}

/// A service on the nodes of a cluster, with its clients. Its [scenario](Self::scenario) names the test as its program, so the
/// command line of elara can run, sweep and shrink it.
#[derive(Clone, Debug)]
pub struct Cluster {
    name: &'static str,
    functions: &'static [&'static str],
    program: String,
    nodes: u32,
    set: Vec<String>,
}

impl Cluster {
    /// The number of nodes; 3 by default.
    #[must_use]
    pub fn nodes(self, nodes: u32) -> Self {
        Self { nodes, ..self }
    }

    fn command(&self) -> String {
        format!("{NODE}={} {}", quoted(self.name), self.program)
    }

    /// Changes the scenario, as `--set` does on the command line: `duration=20s`, or `nemesis="swarm"`.
    #[must_use]
    pub fn set(mut self, change: impl Into<String>) -> Self {
        self.set.push(change.into());
        self
    }

    /// The scenario: clients ask any node, power fails now and then, and links are cut.
    ///
    /// # Panics
    /// If a change of [`set`](Self::set) is invalid; the message says why.
    #[must_use]
    pub fn scenario(&self) -> Scenario {
        let mut nemesis = vec![
            json!({ "power-failure": "any", "every": { "exponential": "3s" }, "restart": "0.5s" }),
        ];
        if self.nodes > 1 {
            let every = json!({ "exponential": "5s" });
            nemesis.push(json!({ "partition": "random-sides", "every": every, "for": "1s" }));
        }
        let operations = self.functions.iter().map(|name| ((*name).to_owned(), json!(1)));
        let scenario = json!({
            "elara": 1,
            "name": self.name,
            "system": { "kind": SERVICE.name, "options": { PROGRAM: self.command() } },
            "cluster": { "nodes": self.nodes },
            "network": { "delay": { "uniform": ["0.5ms", "2ms"] } },
            "disk": { "sync": { "uniform": ["0.5ms", "3ms"] } },
            "workload": {
                "clients": [{ "count": 3 }],
                "operations": Json::Object(operations.collect()),
                "keys": 3,
                "routing": "roaming",
                "think": { "exponential": "50ms" },
            },
            "nemesis": nemesis,
            // A swarm would leave some nodes down for ever, and not every service is replicated.
            "tail": "all",
            "duration": "10s",
            "quiet": "8s",
        });
        let text = scenario.to_string();
        let parsed = Scenario::parse_with(&[&SERVICE], self.name, text.as_bytes(), &self.set);
        parsed.unwrap_or_else(|error| panic!("{error}"))
    }

    /// Runs the scenario with each of these seeds, and expects every run to be ok.
    ///
    /// # Panics
    /// If a run is not ok: with the explanation of the first one, and the command that repeats it.
    #[track_caller]
    pub fn expect_ok(&self, seeds: RangeInclusive<u64>) {
        expect_ok_on(&ProgramHost(&SERVICE), &self.scenario(), seeds);
    }

    /// Writes the scenario to a file, for `elara run`, `elara sweep` and `elara shrink`.
    ///
    /// # Panics
    /// If the file cannot be written, or as [`scenario`](Self::scenario).
    #[track_caller]
    pub fn write_scenario(&self, path: impl AsRef<Path>) -> &Self {
        let path = path.as_ref();
        let folder = path.parent().map_or(Ok(()), fs::create_dir_all);
        if let Err(error) = folder.and_then(|()| fs::write(path, self.scenario().to_json())) {
            panic!("cannot write {}: {error}", path.display());
        }
        self
    }
}

/// So that a test can pass its cluster to `run_on`, and a program to `elara::cli::main`.
impl System for Cluster {
    fn description(&self) -> &'static Description {
        ProgramHost(&SERVICE).description()
    }

    fn host(&self, config: SystemConfig) -> Box<dyn Host> {
        let named = Some(config.text(PROGRAM)).filter(|command| !command.is_empty());
        ProgramSettings::of_service(named.unwrap_or_else(|| self.command())).host()
    }

    fn checkers(&self, config: &SystemConfig) -> Vec<Box<dyn Checker>> {
        ProgramHost(&SERVICE).checkers(config)
    }

    fn runs_programs(&self) -> bool {
        true
    }

    fn check_machine(&self) -> Result<(), String> {
        ProgramHost(&SERVICE).check_machine()
    }

    fn machine_notice(&self) -> Option<&'static str> {
        ProgramHost(&SERVICE).machine_notice()
    }
}
