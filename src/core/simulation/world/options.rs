//! The properties of network, disks, clocks and processors, as plain data. Every default means "no
//! fault, no delay".

use std::time::Duration;

use elara_base::node::unsynced::FileSystem;
use elara_base::primitives::distribution::Distribution;
use elara_base::primitives::random::Probability;

use crate::world::clock::max_magnitude;
use crate::world::fault::LinkChange;
use crate::world::network::fates::MessageFate;

/// The network.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NetworkOptions {
    /// The properties of every link, unless a region changes them.
    pub link: LinkOptions,
    /// Properties of the links between or within regions. Later entries win.
    pub regions: Vec<RegionLink>,
    /// The delay between clients and nodes, in both directions; `None`: as on the other links.
    pub client_delay: Option<Distribution>,
    /// Whether each restart gives its node a new address. The old one then answers nothing.
    pub new_addresses: bool,
    /// Whether nodes communicate over connections, as with TCP. Then the messages from one node to
    /// another arrive in order and once. A message that would be lost or damaged is retransmitted,
    /// which takes [`RETRANSMISSION`](crate::world::network::RETRANSMISSION). Only a cut or a
    /// restart loses messages, and [`Node::on_link`](elara_base::node::Node::on_link) reports it.
    pub ordered: bool,
    /// Whether the retransmission timeout of TCP doubles up to two minutes, as on Linux, and not up
    /// to one second. `None`: only in some seeds of a service's swarm.
    pub linux_backoff: Option<bool>,
    /// Messages with explicit fates, each at most once.
    pub fates: Vec<MessageFate>,
}

impl NetworkOptions {
    /// Whether TCP backs off as on Linux, in a run whose seed has made its choices.
    #[must_use]
    #[doc(hidden)]
    pub fn has_linux_backoff(&self) -> bool {
        self.linux_backoff == Some(true)
    }

    /// The delay of a fast message on the fastest link.
    #[must_use]
    pub fn fast_delay(&self) -> Duration {
        let regions = self.regions.iter().filter_map(|region| region.change.delay);
        regions
            .map(|delay| delay.tenth_percentile())
            .fold(self.link.delay.tenth_percentile(), Duration::min)
    }

    /// Removes random loss, duplication and corruption from all links.
    pub(crate) fn make_reliable(&mut self) {
        self.link.loss = Probability::NEVER;
        self.link.duplication = Probability::NEVER;
        self.link.corruption = Probability::NEVER;
        for RegionLink { change, .. } in &mut self.regions {
            *change = LinkChange { loss: None, duplication: None, corruption: None, ..*change };
        }
    }

    /// The same network without randomness: each message takes `delay`, and none is lost,
    /// duplicated or damaged, unless `fates` prescribes that for it.
    #[must_use]
    pub fn without_randomness(&self, delay: Duration) -> Self {
        let mut options = self.clone();
        options.link.delay = Distribution::Constant(delay);
        if let Some(client_delay) = &mut options.client_delay {
            *client_delay = Distribution::Constant(client_delay.tenth_percentile());
        }
        options.make_reliable();

        for region in &mut options.regions {
            region.change.delay = None;
        }
        options.regions.retain(|region| region.change != LinkChange::default());
        options
    }
}

/// One direction of a link.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LinkOptions {
    /// The delay of messages.
    pub delay: Distribution,
    /// The probability that a message is lost.
    pub loss: Probability,
    /// The probability that a message arrives a second time, with a separate delay.
    pub duplication: Probability,
    /// The probability that a message is corrupted, so that the checksum does not match.
    pub corruption: Probability,
    /// Bytes per second; `None`: no limit.
    pub bandwidth: Option<u64>,
    /// The maximum number of bytes that wait for bandwidth; further messages are lost.
    pub queue_bytes: Option<u64>,
}

/// Different properties for the links between two regions, or within one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RegionLink {
    /// The sender's region, by its index in the cluster.
    pub from: usize,
    /// The receiver's region, by its index in the cluster.
    pub to: usize,
    /// The differences.
    pub change: LinkChange,
}

/// The disks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DiskOptions {
    /// The time of a read or write.
    pub access: Distribution,
    /// The time of a sync of a file or a directory.
    pub sync: Distribution,
    /// The capacity in bytes; `None`: no limit.
    pub capacity: Option<u64>,
    /// The rules by which a power failure loses unsynced changes.
    pub file_system: FileSystem,
    /// A power failure tosses coins for unsynced data and changes. This is the chance that a coin
    /// keeps them: with 0 nothing survives, and with 1 everything does.
    pub survival: Probability,
    /// The probability that a power failure tears one of the sectors being written.
    pub tearing: Probability,
}

impl DiskOptions {
    /// The defaults for this file system. On ext4 no sector is torn, because real devices write a
    /// sector atomically.
    #[must_use]
    pub fn of(file_system: FileSystem) -> Self {
        match file_system {
            FileSystem::Posix => Self::default(),
            FileSystem::Ext4 => {
                Self { file_system, tearing: Probability::NEVER, ..Self::default() }
            }
        }
    }
}

impl Default for DiskOptions {
    fn default() -> Self {
        Self {
            access: Distribution::default(),
            sync: Distribution::default(),
            capacity: None,
            file_system: FileSystem::Posix,
            survival: Probability::per_million(500_000),
            tearing: Probability::per_million(500_000),
        }
    }
}

/// The clocks. Each node draws its own values.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ClockOptions {
    /// The range of the wall clock's initial offset, in nanoseconds.
    pub offset: (i64, i64),
    /// The range of the clock's drift, in parts per million.
    pub drift_ppm: (i64, i64),
    /// The error bound that the clock reports; `None`: one that covers all errors that these
    /// options allow.
    pub bound: Option<Duration>,
    /// Whether the wall clock draws a new offset at each boot.
    pub reset_on_boot: bool,
}

impl ClockOptions {
    /// Whether the error of a clock may exceed its reported bound within this time, without any
    /// fault.
    #[must_use]
    pub fn may_exceed_bound(&self, within: Duration) -> bool {
        self.bound.is_some_and(|bound| bound < self.error_max(within))
    }

    /// The greatest error of a clock within this time, without any fault.
    #[must_use]
    pub fn error_max(&self, within: Duration) -> Duration {
        // Microseconds times parts per million are picoseconds, of which 1,000 make a nanosecond.
        let drifted = within.as_micros() * u128::from(max_magnitude(self.drift_ppm)) / 1_000;
        Duration::from_nanos(max_magnitude(self.offset)) + Duration::from_nanos(drifted as u64)
    }
}

/// The processors.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CpuOptions {
    /// The processor time of each handler, without its disk operations.
    pub handler: Duration,
    /// Whether async tasks run in the order in which they become ready. Otherwise the seed decides.
    pub fifo_tasks: bool,
}

/// The budget of a run. A run that exceeds it is stopped. `None`: the limit is derived from the
/// rest of the scenario.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Limits {
    /// The number of events of the whole run. Without it, `pace` applies.
    pub events: Option<u64>,
    /// The number of events in a second of virtual time, unless `events` is given. A run may be
    /// four seconds ahead of it.
    pub pace: Option<u64>,
    /// The memory for undelivered messages and queued events, in bytes. It is estimated from their
    /// numbers.
    pub memory: Option<u64>,
    /// The number of events in the trace, if one is kept.
    pub trace: Option<u64>,
}
