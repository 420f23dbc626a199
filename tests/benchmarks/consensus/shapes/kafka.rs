//! The replication of one partition in Kafka.
//!
//! A controller appoints the leader from the in-sync replicas (ISR). Followers pull its log, and an
//! entry is committed when all of the ISR have it. The ISR can shrink to one broker, which must
//! then return, so the cluster tolerates no lasting loss.
//!
//! Source: Kafka's improvement proposals 101, 279 and 497.

mod broker;
mod controller;

use std::collections::BTreeSet;

use elara::prelude::*;
use serde::{Deserialize, Serialize};

pub use self::broker::Broker;
pub use self::controller::Controller;
use crate::common::{AGREEMENT, Command, SAFETY, agreement};
use crate::subject::{Bug, Subject};

pub const BUGS: &[Bug] = &[
    Bug {
        name: "epoch-truncation",
        about: "A follower of a new leader truncates its log to its own high-water mark. Source: \
            KIP-101.",
        violates: SAFETY,
    },
    Bug {
        name: "epoch-in-answer",
        about: "A follower keeps entries of an epoch that the leader never saw. Source: KIP-279.",
        violates: SAFETY,
    },
    Bug {
        name: "join-at-epoch-start",
        about: "A follower joins the ISR at the stale high-water mark of a new leader. Source: \
            KAFKA-7128.",
        violates: SAFETY,
    },
    Bug {
        name: "diverged-is-no-ack",
        about: "The offset of a diverged fetch counts as replicated. Source: KAFKA-13141.",
        violates: SAFETY,
    },
    Bug {
        name: "maximal-isr",
        about: "A leader does not wait for a follower that it has asked to add to the ISR. \
            Source: KIP-497.",
        violates: SAFETY,
    },
];

pub fn subject() -> Subject {
    Subject::new(cluster(controller()), BUGS)
}

pub fn controller() -> Nodes<Controller> {
    Nodes::new("controller", 1, Controller::new)
}

pub fn cluster(controller: Nodes<Controller>) -> Cluster<Broker> {
    let brokers = Nodes::new("broker", 3, Broker::new).role(Broker::role);
    Cluster::new("kafka", brokers)
        .nodes(controller)
        .clients(&workload::CAS_REGISTER)
        .survives([Fault::Crash, Fault::PowerFailure])
        .generation_name("epoch")
        .always(AGREEMENT, agreement(|broker: &Broker| &broker.state))
}

/// The controller's decision about the partition.
#[derive(Clone, Debug, Hash, Serialize, Deserialize)]
pub struct Partition {
    /// Grows with each change.
    version: u64,
    /// Grows when a leader is appointed, or has restarted.
    epoch: u64,
    leader: NodeId,
    isr: BTreeSet<NodeId>,
}

impl Partition {
    /// The state of a new partition, which all nodes know.
    fn first(config: &NodeConfig) -> Self {
        let brokers = config.nodes_of("broker");
        Self { version: 1, epoch: 1, leader: brokers[0], isr: brokers.into_iter().collect() }
    }
}

#[derive(Clone, Debug, Hash, Serialize, Deserialize)]
pub struct Entry {
    epoch: u64,
    command: Command,
}

/// The end of a log, or of a prefix of it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct LogEnd {
    length: usize,
    last_epoch: u64,
}

#[derive(Clone, Debug, Hash)]
pub enum Message {
    /// To the controller. `restarts` tells the lives of a broker apart.
    Heartbeat {
        restarts: u64,
        version: u64,
    },
    /// From the controller, to one life of a broker.
    State {
        restarts: u64,
        partition: Partition,
    },
    /// The leader asks the controller to replace the ISR of this version.
    AlterIsr {
        version: u64,
        isr: BTreeSet<NodeId>,
    },
    Fetch {
        epoch: u64,
        end: LogEnd,
        high_water_mark: usize,
    },
    Records {
        epoch: u64,
        after: LogEnd,
        entries: Vec<Entry>,
        high_water_mark: usize,
    },
    /// The log that ends at `asked` is no prefix of the leader's. Its last epoch, or the one
    /// before, ends at `common` there.
    Diverged {
        epoch: u64,
        asked: LogEnd,
        common: LogEnd,
    },
}
