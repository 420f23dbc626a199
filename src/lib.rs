//! elara: a deterministic simulator of distributed systems.
//!
//! It runs a whole cluster (network, disks, clocks, power) in one thread. The same seed always gives the same run.
//!
//! # The data flow, which is also the reading order
//!
//! ```text
//! scenario.json -> scenario -> run -> simulation (kernel + world + nodes + clients)
//!                                          |
//!                                    trace + history -> checkers -> verdict -> report
//!
//! explore = many runs: sweep, shrink
//! ```
//!
//! - A [`scenario`] describes the cluster, the workload and the faults.
//! - The [`kernel`] has time, the event queue and random numbers. The [`node`] interface and the [`world`] (network, disks,
//!   clocks, faults) use it.
//! - [`client`]s send operations, and write a [`history`]. Nodes report what they do as [`claim`]s, such as "leads generation 3".
//!   The [`trace`] has all events of a run.
//! - The [`simulation`] is the event loop. It orders events, and leaves their effects to the world and the nodes.
//! - [`checkers`] check the trace and the history. They do not depend on any system.
//! - [`patterns`] are the parts that [`systems`] are built from. Everything else knows a system only by its description
//!   ([`system`]).
//! - [`run`](mod@run) runs a scenario once and returns a report. [`explore`] runs many seeds, and shrinks the failures.
//! - [`words`] gives each event its sentence and its label. [`story`] explains what led to a violation.
//! - [`report`] renders the results; [`cli`] is the command line.
//!
//! # A node of your own
//!
//! Implement [`node::Node`], report claims for the checkers, and start with
//! [`Simulation::builder`](simulation::Simulation::builder). `docs/examples/own_node.rs` is a complete example. [`prelude`] has
//! the imports that you need, and `cli::main` gives your program the whole command line.

#[doc(inline)]
pub use elara_checkers as checkers;
#[doc(inline)]
pub use elara_core::{claim, command_line, history, kernel, node, system, trace, words};
#[doc(inline)]
pub use elara_patterns as patterns;
#[cfg(has_ptrace)]
#[doc(inline)]
pub use elara_process as process;
#[doc(inline)]
pub use elara_simulation as simulation;
#[doc(inline)]
pub use elara_simulation::{client, world};
#[doc(inline)]
pub use elara_systems as systems;
#[doc(inline)]
pub use elara_systems::components;

pub mod scenario;
pub mod run;
pub mod story;
pub mod explore;
pub mod prelude;
#[cfg(feature = "cli")]
pub mod report;
#[cfg(feature = "cli")]
pub mod cli;
