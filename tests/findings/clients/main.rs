//! Published client libraries run unchanged against small servers. `README.md` lists their bugs.

#![allow(clippy::duplicate_mod, reason = "the properties are compiled for each release")]

mod dns;
mod nats;
#[path = "../../../docs/examples/services/repeated.rs"]
mod repeated;

use std::time::Duration;

/// The time in which a default scenario has faults.
const FAULTS: Duration = Duration::from_secs(10);
/// A call may outlast its timeout by this much.
const SLACK: Duration = Duration::from_millis(100);
