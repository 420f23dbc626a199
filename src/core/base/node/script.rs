//! The faults that the script of a test asks for while it runs.

use serde::{Deserialize, Serialize};

use crate::primitives::ids::NodeId;

/// The index of a script's first fault, far above those of the schedule. A swarm extends the
/// schedule during a run, but a recorded failure lists all faults from the start. A script's faults
/// must get the same indices in both cases.
pub const FIRST_SCRIPT_FAULT: u32 = 1_000_000_000;

/// The coverage point of a fault that was refused, because the recovery phase had begun.
pub const LATE_FAULT: &str = "script.late-fault";

/// The coverage point at which a script or the start of a service has returned.
pub const RETURNED: &str = "main.returned";

/// The coverage point of an async service that is asked to stop, and listens for that.
pub const STOP_HANDLED: &str = "stop.handled";
/// The coverage point of one that does not listen, and so ends at once.
pub const STOP_UNHANDLED: &str = "stop.unhandled";
/// The coverage point of a shutdown that has failed or hung, which another fault may explain.
pub const STOP_EXCUSED: &str = "stop.excused";

/// The start of the line in which a traced script writes an order, in JSON.
pub const ORDER_LINE: &str = "elara-order ";

/// The line with which a traced service announces its call of `HostContext::exit`. After a request
/// to stop, that end is no failure.
pub const EXIT_LINE: &str = "elara-exit";

/// A request to the simulation. Each script numbers its own faults.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ScriptOrder {
    /// A fault begins, and gets this number.
    Begin(u32, ScriptFault),
    /// The fault with this number ends.
    End(u32),
}

/// A fault without a time or a length.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ScriptFault {
    /// Packets between the two groups are lost.
    Partition([Vec<NodeId>; 2]),
    /// Packets from the first group to the second are lost.
    OneWay([Vec<NodeId>; 2]),
    /// Packets between the two groups wait.
    Hold([Vec<NodeId>; 2]),
    /// The processes crash.
    Crash(Vec<NodeId>),
    /// The machines lose power.
    PowerFailure(Vec<NodeId>),
    /// The processes are paused.
    Pause(Vec<NodeId>),
    /// The nodes start, if they are down.
    Restart(Vec<NodeId>),
    /// All faults end.
    Heal,
}
