//! The failure detectors that a member can use.
//!
//! With a fixed timeout or phi-accrual, each member changes its record in each round, as a
//! heartbeat. A member whose record does not change for too long counts as failed. SWIM sends
//! pings, and a suspected member can refute the suspicion.

use std::time::Duration;

use elara_base::primitives::ids::NodeId;
use elara_base::primitives::random::Stream;
use elara_base::primitives::time::LocalTime;
use elara_patterns::heartbeat::HeartbeatMonitor;
use elara_patterns::phi_accrual::PhiAccrual;
use elara_patterns::swim::Swim;

use crate::components::membership::Ctx;
use crate::components::membership::options::{Monitoring, OnSuspicion, Settings};
use crate::components::membership::ping_rate::PingRate;

/// The failure detector, with its parameter.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DetectorOptions {
    /// A node counts as failed if its record does not change for this time.
    FixedTimeout(Duration),
    /// A node counts as failed when its phi exceeds this threshold.
    PhiAccrual(u64),
    /// SWIM, with the number of nodes that send an indirect ping (the paper's k).
    Swim(usize),
}

#[derive(Clone, Debug)]
pub(super) enum Detector {
    /// The same timeout for all nodes.
    FixedTimeout(HeartbeatMonitor),
    /// One detector for each node.
    PhiAccrual(Vec<PhiAccrual>),
    /// SWIM, and the number of concurrent pings.
    Swim(Swim, PingRate),
    /// No node ever counts as failed.
    Absent,
}

impl Detector {
    pub fn start(settings: &Settings, ctx: &Ctx<'_>) -> Self {
        let nodes = ctx.cluster_size();
        let now = ctx.now();

        match settings.detector {
            _ if settings.rules.monitoring == Monitoring::Never => Self::Absent,
            DetectorOptions::FixedTimeout(timeout) => {
                let mut monitor = HeartbeatMonitor::new(nodes, timeout);
                ctx.peers().for_each(|node| monitor.restart(node, now));
                Self::FixedTimeout(monitor)
            }
            DetectorOptions::PhiAccrual(threshold) => {
                let estimate = 2 * settings.period;
                Self::PhiAccrual(vec![PhiAccrual::new(threshold, estimate, now); nodes])
            }
            DetectorOptions::Swim(_) => {
                let timeout = match settings.rules.on_suspicion {
                    OnSuspicion::AwaitRefutation => settings.refutation_time(nodes),
                    OnSuspicion::CountAsFailed => Duration::ZERO,
                };
                Self::Swim(Swim::new(ctx.id(), nodes, timeout), PingRate::default())
            }
        }
    }

    /// Whether members must change their record in each round.
    pub const fn needs_heartbeats(&self) -> bool {
        matches!(self, Self::FixedTimeout(_) | Self::PhiAccrual(_))
    }

    /// A newer record of `node` arrived, with this incarnation.
    pub fn on_record(&mut self, node: NodeId, incarnation: u64, now: LocalTime) {
        match self {
            Self::FixedTimeout(monitor) => monitor.restart(node, now),
            Self::PhiAccrual(nodes) => nodes[node.index()].on_heartbeat(now),
            Self::Swim(swim, _) => swim.alive(node, incarnation),
            Self::Absent => {}
        }
    }

    pub fn has_failed(&self, node: NodeId, now: LocalTime) -> bool {
        match self {
            Self::FixedTimeout(monitor) => monitor.suspects(node, now),
            Self::PhiAccrual(nodes) => nodes[node.index()].suspects(now),
            Self::Swim(swim, _) => swim.has_failed(node, now),
            Self::Absent => false,
        }
    }

    /// Starts a SWIM period, and returns the nodes to ping; other detectors ping nobody. `others`
    /// is the number of nodes besides this one.
    pub fn ping_next(&mut self, others: usize, random: &mut Stream) -> Vec<NodeId> {
        let Self::Swim(swim, ping_rate) = self else { return Vec::new() };
        let count = ping_rate.start_period(swim.unanswered().len(), others);
        let pinged = swim.ping_next(count, random).to_vec();
        ping_rate.set_pinged(pinged.len());
        pinged
    }

    /// Records an ack from `node`. An ack that SWIM no longer expects, even a second one for the
    /// same ping, counts as late, which is a sign of slow links.
    pub fn on_ack(&mut self, node: NodeId) {
        if let Self::Swim(swim, ping_rate) = self
            && !swim.on_ack(node)
        {
            ping_rate.on_late_ack();
        }
    }

    /// The SWIM detector, if this is one.
    pub const fn swim(&mut self) -> Option<&mut Swim> {
        match self {
            Self::Swim(swim, _) => Some(swim),
            _ => None,
        }
    }
}
