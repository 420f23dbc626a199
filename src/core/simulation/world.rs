//! The simulated world: network, disks, clocks, power, and the faults in them.
//!
//! These models only compute outcomes: whether and when a message arrives, which data survives a
//! power failure, what a clock reads. They schedule nothing; the event loop does that.

pub mod assumptions;
pub(crate) mod clock;
pub mod cluster;
pub mod disk;
pub mod fault;
pub mod nemesis;
pub mod network;
pub mod options;
pub(crate) mod path_pattern;
