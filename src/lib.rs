//! Deterministic simulation testing of distributed systems.
//!
//! elara runs a whole cluster (network, disks, clocks, power) in one thread, injects faults, and
//! checks invariants. The same seed always gives the same run.
//!
//! ```
//! use elara::prelude::*;
//!
//! /// Spreads the highest id that it knows.
//! #[derive(Debug)]
//! struct Gossip(NodeId);
//!
//! #[derive(Clone, Debug, Hash)]
//! struct Highest(NodeId);
//!
//! impl Node for Gossip {
//!     type Message = Highest;
//!     type Timer = ();
//!
//!     fn on_start(&mut self, ctx: &mut Context<'_, Self>) {
//!         self.on_timer((), ctx);
//!     }
//!
//!     fn on_timer(&mut self, (): (), ctx: &mut Context<'_, Self>) {
//!         ctx.broadcast(&Highest(self.0));
//!         ctx.set_timer((), Duration::from_millis(500));
//!     }
//!
//!     fn on_message(&mut self, _: NodeId, Highest(id): Highest, _: &mut Context<'_, Self>) {
//!         self.0 = self.0.max(id);
//!     }
//! }
//!
//! Cluster::of(3, |config| Gossip(config.id()))
//!     .eventually("all-agree", |nodes| nodes.pairs().all(|(a, b)| a.0 == b.0))
//!     .expect_ok(1..=20);
//! ```
//!
//! 1. Implement a [`node`]. The [`prelude`] has the imports.
//! 2. Build a [`Cluster`], with the faults that it survives and its invariants.
//! 3. Test it with [`Cluster::expect_ok`], or with the crate `elara-proptest`.
//! 4. For one particular experiment, write a [`scenario`].
//!
//! # Features
//!
//! All features are on by default. To test only your own nodes, use `default-features = false`.
//!
//! - `book`: the eight systems that come with elara, such as Raft, and their scenarios.
//! - `cli`: the command line, also for your own systems.
//! - `programs`: the kernel on which real programs and crash tests run, on Linux.
//!
//! # Stability
//!
//! Semantic versioning covers the items in this documentation, and nothing else. A struct with
//! hidden fields may get more fields, so build it with `..Default::default()`.

mod cluster;
mod definition;
mod nodes;

pub use crate::cluster::Cluster;
pub use crate::nodes::Nodes;

/// The parts that the builder of `elara-tokio` shares.
#[doc(hidden)]
pub mod internal {
    pub use elara_base::system::{OptionKind, SWITCH, SessionSupport};
    pub use elara_explore::testing::expect_ok_for;

    pub use crate::definition::Definition;
}

/// The imports for a node, its system and its checkers: `use elara::prelude::*;`.
pub mod prelude {
    #[doc(no_inline)]
    pub use std::{process::ExitCode, time::Duration};

    #[doc(no_inline)]
    pub use crate::{
        Cluster, Nodes,
        checker::{
            Awaited, Checker, Event, Fact, Instant as VirtualInstant, Interest, Property,
            RecoveryPhase, Verdict, Violation, When,
        },
        claim::{Claim, Digest, Generation, LogIndex, Role},
        history::{ClientId, RequestId, Value, functions},
        node::{
            Context, DiskError, DiskTicket, FileId, Journal, LinkState, LocalTime, Machine, Node,
            NodeConfig, NodeId, OpenMode, PartContext, ReplicatedMap, Reply, ReplyToken, Request,
        },
        scenario::Scenario,
        system::{AtMost, Fault, NodeStates, System},
        workload,
    };
}

/// The code under test: a [`Node`](node::Node), and its view of the simulated machine.
///
/// A node is a state machine. It handles messages, timers and client requests, and acts through
/// its [`Context`](node::Context). A crash drops its memory; only its disk survives.
pub mod node {
    pub use elara_base::node::context::{Context, Disk, Machine, PartContext};
    pub use elara_base::node::disk::{DiskError, DiskTicket, FileId, OpenMode};
    pub use elara_base::node::effects::Outbox;
    pub use elara_base::node::note::Note;
    pub use elara_base::node::state::{ShownState, StoredKey, StoredVersion};
    pub use elara_base::node::{LinkState, Node, Reply, ReplyToken, Request};
    pub use elara_base::primitives::ids::{GroupId, NodeId};
    pub use elara_base::primitives::random::{Probability, Stream};
    pub use elara_base::primitives::time::{LocalTime, WallReading, WallTime};
    pub use elara_base::system::NodeConfig;
    pub use elara_kit::journal::Journal;
    pub use elara_kit::replicated_map::ReplicatedMap;
}

/// The types that the methods of a [`Cluster`] take.
pub mod system {
    pub use elara_base::system::AtMost;
    pub use elara_checkers::invariant::{InvariantResult, NodeStates};
    #[cfg(feature = "programs")]
    pub use elara_run::programs::programs_with;
    pub use elara_run::systems::System;

    pub use crate::definition::Fault;
    pub use crate::nodes::NodeCount;
}

/// The operations of clients, and their results.
pub mod history {
    pub use elara_base::history::{FunctionName, HistoryEvent, Operation, Phase, Value, functions};
    pub use elara_base::primitives::ids::{ClientId, RequestId};
}

/// The workloads for [`Cluster::clients`], and the parts of a custom one: functions, operation
/// generators and consistency levels. `docs/reference/workloads.md` describes both.
pub mod workload {
    pub use elara_base::history::{Fails, Function, Phrases, ValueShape};
    pub use elara_base::system::OwnWorkload;
    pub use elara_checkers::{ClientCall, ClientCalls, Patience};
    pub use elara_workloads::Workload;
    pub use elara_workloads::generator::{Choices, OperationGenerator, RunPlan};
    pub use elara_workloads::ids::UNIQUE_IDS;
    pub use elara_workloads::key_value::{CAS_REGISTER, KEY_VALUE, REGISTER};
    pub use elara_workloads::level::{Conditions, Level};
    pub use elara_workloads::transactions::LIST_APPEND;
}

/// Claims: a node's reports about its own state, such as "I lead term 3". They let the built-in
/// checkers test the protocol, let faults target the leader, and add detail to explanations.
pub mod claim {
    pub use elara_base::claim::agreement::{Agreement, CommitVote, Decision};
    pub use elara_base::claim::delivery::{ChannelFrame, Delivery};
    pub use elara_base::claim::membership::{Membership, Opinion};
    pub use elara_base::claim::ownership::{KeyRange, Ownership};
    pub use elara_base::claim::versioning::{Stamp, VersionId, Versioning};
    pub use elara_base::claim::{Claim, Role, RoleEvent};
    pub use elara_base::primitives::digest::Digest;
    pub use elara_base::primitives::ids::{Generation, LogIndex};
}

/// Custom checkers, which observe the events of a run. For a rule about the state of the nodes, an
/// [invariant](Cluster::always) is simpler.
pub mod checker {
    pub use elara_base::primitives::text::Text;
    pub use elara_base::primitives::time::Instant;
    pub use elara_base::trace::{
        Absence, Downtime, Endpoint, Event, Fact, FaultKind, FaultPeriod, Health, Interest,
        LinkSet, Milestone, Moment, Stage, Stop,
    };
    pub use elara_checkers::{
        Actor, Awaited, Category, Checker, Evidence, Property, RecoveryPhase, Severity, Verdict,
        Violation, ViolationKind, When,
    };
}

/// An experiment: the cluster, the workload, the faults and the checks.
///
/// Its JSON format is the one way to describe it, in files and in code.
/// `docs/reference/scenarios.md` has the keys.
pub mod scenario {
    pub use elara_scenario::{ErrorLocation, Scenario, ScenarioError};

    /// Reads a scenario of this system from JSON text.
    ///
    /// # Errors
    /// The first problem, with its line and the fix.
    pub fn parse(
        system: &dyn crate::system::System,
        json: &str,
    ) -> Result<Scenario, ScenarioError> {
        Scenario::parse_with(&[system.description()], "scenario", json.as_bytes(), &[])
    }
}

/// One run of a scenario, and its report.
pub mod run {
    pub use elara_run::options::RunOptions;
    pub use elara_run::report::metrics::FunctionMetrics;
    pub use elara_run::report::{
        FailureId, Latency, LatencyScope, MessageCounts, Metrics, OperationCounts, Ratio,
        RunRecording, RunReport, RunVerdict, ServiceMetrics, TimeSpan, ViolationReport,
        ViolationStatus,
    };
    pub use elara_run::{RunError, RunErrorKind, run_on};
}

/// Many runs: a sweep finds a failing seed, and shrinking reduces it to a counterexample.
pub mod explore {
    pub use elara_checkers::metrics::named::MetricDistribution;
    pub use elara_explore::causes::CauseReport;
    pub use elara_explore::failure::{Failure, failure_scenario};
    pub use elara_explore::seeds::Seeds;
    pub use elara_explore::shrink::{ShrinkError, ShrinkOptions, Shrunk, Size, shrink};
    pub use elara_explore::summary::SweepReport;
    pub use elara_explore::sweep::{SweepOptions, sweep};
    pub use elara_run::pool::Pool;
    pub use elara_run::report::FaultClass;
}

/// Scenarios as `#[test]` functions. A failure prints the shrunk counterexample, its explanation,
/// and the command that replays it. Paths are relative to the root of the package.
pub mod testing {
    pub use elara_explore::testing::{expect_fixed, expect_ok_on, load_for, replay_on};
    #[cfg(feature = "book")]
    pub use elara_explore::testing::{expect_ok, load};
}

/// Crash-consistency tests: power fails at every step of a closure that uses real files.
#[cfg(feature = "programs")]
pub mod crash_test {
    pub use elara_base::node::unsynced::FileSystem;
    pub use elara_crash_test::CrashFaults;
    pub use elara_crash_test::closures::{ClosureResult, CrashTest};
    pub use elara_crash_test::report::CrashReport;
    pub use elara_crash_test::store::{KeyValueStore, StoreEntries, StoreResult, StoreWorkload};
}

/// The systems and the scenarios that come with elara.
#[cfg(feature = "book")]
pub mod book {
    /// The name of each scenario (its path in `scenarios/`, without `.json`), and its text.
    /// Scenarios for real servers are left out.
    pub static SCENARIOS: &[(&str, &str)] = include!(concat!(env!("OUT_DIR"), "/scenarios.rs"));

    /// The system of this name, as `elara list systems` shows it.
    ///
    /// # Panics
    /// If there is none; the message names a similar one.
    #[must_use]
    #[track_caller]
    pub fn system(name: &str) -> &'static dyn crate::system::System {
        let systems = elara_run::systems::all();
        let Some(system) = systems.iter().find(|system| system.description().name == name) else {
            let names = systems.iter().map(|system| system.description().name);
            panic!("there is no system `{name}`; {}", elara_scenario::name_hint(name, names));
        };
        *system
    }
}

/// The whole command line, for your own systems.
#[cfg(feature = "cli")]
pub mod cli {
    pub use elara_cli::main;
}
