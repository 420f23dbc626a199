//! The imports for writing a node, its checker, its description and its scenarios: `use elara::prelude::*;`.
//!
//! elara's `Instant` (true virtual time) is exported as [`VirtualInstant`], so that it does not clash with the one in `std`.

pub use std::process::ExitCode;
pub use std::time::Duration;

pub use crate::checkers::{Checker, QuietPeriod, Rule, Verdict, Violation};
pub use crate::claim::{Claim, Role};
pub use crate::client::workload::{Routing, Workload};
#[cfg(feature = "book")]
pub use crate::components::journal::Journal;
pub use crate::history::{Value, functions};
pub use crate::node::context::Context;
pub use crate::node::disk::{DiskError, DiskTicket, FileId, OpenMode};
pub use crate::node::{LinkState, Message, Node, Reply, ReplyToken, Request};
pub use crate::primitives::digest::Digest;
pub use crate::primitives::distribution::Distribution;
pub use crate::primitives::ids::{ClientId, Generation, LogIndex, NodeId, RequestId};
pub use crate::primitives::time::{Instant as VirtualInstant, LocalTime};
pub use crate::run::systems::{OwnSystem, System};
pub use crate::scenario::Scenario;
pub use crate::scenario::systems::SystemChoice;
pub use crate::simulation::Simulation;
pub use crate::system::{
    Ablation, Assumption, Description, LatencyBounds, OptionKind, OptionSchema, OptionValue,
    SessionSupport, SystemConfig, TimeBounds,
};
pub use crate::trace::{Event, Fact, Interest};
pub use crate::world::cluster::Cluster;
pub use crate::world::fault::{Fault, MachineFault, PowerFailure, ScheduledFault, Target};
pub use crate::world::nemesis::{Generator, Nemesis};
