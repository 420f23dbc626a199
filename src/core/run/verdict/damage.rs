//! Nodes that stop themselves, and the damage to their disks that justifies it.
//!
//! Exiting is a correct reaction to lost or corrupt data. A node has *recovered* once it has run
//! for the repair time, not counting the time under faults. After that, an empty or older disk
//! explains nothing. Corruption may be detected at any time, so it may still be the cause.

use elara_base::primitives::ids::NodeId;
use elara_base::primitives::time::Instant;
use elara_base::trace::{Downtime, FaultKind};
use elara_checkers::exit::START_MAX;
use elara_simulation::outcome::FaultSpan;
use elara_simulation::world::fault::{DataEffect, FaultClass};

use crate::checker_selection::repair_time;
use crate::verdict::Circumstances;

/// A fault that may have destroyed durable data of a node.
pub struct Damage {
    /// The fault, as a noun.
    pub cause: String,
    /// Whether the node has had the time to repair its data since then.
    pub has_recovered: bool,
}

/// A node that has stopped itself, and is not back at the end of the run.
pub struct LostNode {
    /// The node and its own reason, as a clause.
    pub text: String,
    /// Whether it refuses to start, though nothing is wrong with its disk.
    pub is_unexplained: bool,
}

impl Circumstances<'_> {
    /// An earlier fault that has lost or corrupted this node's data, and so may explain its failure
    /// at `at`. One that the node has had no time to repair is preferred.
    pub(super) fn damage(&self, node: NodeId, at: Instant) -> Option<Damage> {
        // Each candidate has its time, its name, and its effect.
        let mut candidates = Vec::new();
        for span in self.faults_of(node) {
            let effect = span.fault.traits().data;
            if effect != DataEffect::Kept {
                candidates.push((span.from, span.fault.kind().name(), effect));
            }
        }
        for loss in self.outcome.silent_losses.iter().filter(|loss| loss.node == node) {
            candidates.push((loss.at, "lying-sync", DataEffect::Corrupted));
        }

        let mut damages = Vec::new();
        for (from, name, effect) in candidates.into_iter().filter(|&(from, ..)| from <= at) {
            let has_recovered = self.has_recovered(node, from, at);
            // A node may detect corruption at any later time.
            if effect == DataEffect::Corrupted || !has_recovered {
                damages.push(Damage { cause: format!("the fault `{name}`"), has_recovered });
            }
        }
        damages.into_iter().min_by_key(|damage| damage.has_recovered)
    }

    /// Whether the node has had enough fault-free time between `since` and `until`, without a
    /// restart in between, to fetch lost data from its peers.
    fn has_recovered(&self, node: NodeId, since: Instant, until: Instant) -> bool {
        // The node runs from the end of each downtime to the start of the next one.
        let starts = [since].into_iter().chain(self.stops_of(node).map(|stop| stop.to.max(since)));
        let ends = self.stops_of(node).map(|stop| stop.from.min(until)).chain([until]);

        // A wrong clock does not keep a node from catching up.
        let blocks_repair = |kind| kind != FaultKind::Clock;
        starts.zip(ends).any(|(start, end)| {
            self.overview.health.fault_free_time(start..end, blocks_repair)
                >= repair_time(self.scenario)
        })
    }

    /// Whether a node's failure at the time `failure` explains its `exit`: the node exited soon
    /// after the failure, and has not stayed up long enough since then to count as recovered.
    pub(super) fn explains_exit(&self, failure: Instant, exit: &Downtime) -> bool {
        let Some(next_stop) = self.stops_of(exit.node).find(|stop| failure <= stop.from) else {
            return false;
        };

        let has_exited_soon =
            next_stop.is_exit() && next_stop.from <= exit.from.min(failure + START_MAX);
        has_exited_soon && !self.has_recovered(exit.node, failure, exit.from)
    }

    /// The node's latest exit up to the time `at`, unless the node has had the time to start again.
    pub(super) fn recent_exit(&self, node: NodeId, at: Instant) -> Option<&Downtime> {
        let exits = self.stops_of(node).filter(|stop| stop.is_exit());
        exits.filter(|exit| exit.from <= at && at <= exit.to + START_MAX).last()
    }

    /// Describes the node if it has stopped itself after the faults, and the run ends without it.
    pub(super) fn lost_node(&self, node: NodeId) -> Option<LostNode> {
        let recovery = self.overview.health.recovery_since()?;
        let end = self.outcome.end;
        let exit = self.recent_exit(node, end).filter(|exit| recovery <= exit.from)?;

        // An exit soon after the previous downtime is a failed start.
        let previous = self.stops_of(node).take_while(|stop| *stop != exit).last();
        let previous = previous.filter(|stop| exit.from < stop.to + START_MAX);
        let is_lost = if self.overview.host().is_supervised {
            // It is in a crash loop, even if its supervisor has just restarted it: it has not been
            // up for longer than before its last exit.
            previous.is_some_and(|stop| {
                stop.is_exit() && end.since(exit.to) <= exit.from.since(stop.to)
            })
        } else {
            exit.to == end
        };
        if !is_lost {
            return None;
        }

        let has_faulty_disk = self
            .faults_of(node)
            .any(|span| span.fault.traits().class == FaultClass::Disk && exit.from <= span.to);
        let damage = self.damage(node, exit.from);
        let is_unexplained = previous.is_some() && damage.is_none() && !has_faulty_disk;

        let verb = if previous.is_some() { "cannot start again" } else { "has stopped for good" };
        let after = damage.map(|damage| format!(" after {}", damage.cause)).unwrap_or_default();
        let reason = exit.reason.exit_reason()?;
        let text = format!("{} {verb}{after}: {reason}", self.overview.name(node));
        Some(LostNode { text, is_unexplained })
    }

    /// The times in which a node was down, in order.
    pub(super) fn stops_of(&self, node: NodeId) -> impl Iterator<Item = &Downtime> {
        self.overview.health.downtimes_of(node).filter(|stop| !stop.is_pause())
    }

    fn faults_of(&self, node: NodeId) -> impl Iterator<Item = &FaultSpan> {
        self.overview.faults.iter().filter(move |span| span.nodes.contains(&node))
    }
}
