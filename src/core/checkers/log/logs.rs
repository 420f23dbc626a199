//! The replicated logs according to the nodes' claims, derived once for all checkers.
//!
//! A node's log survives stops: until a restarted node has claimed its log again (`Recovering` ...
//! `Recovered`), its previous log stands for the contents of the disk.
//!
//! A *generation* is a term in Raft. A disk is *suspect* if a fault may have made it lose synced
//! data.

use std::collections::VecDeque;

use elara_base::claim::{Claim, Role};
use elara_base::primitives::ids::{Generation, LogIndex, NodeId, RequestId};
use elara_base::primitives::sorted::SortedMap;
use elara_base::primitives::time::Instant;
use elara_base::trace::{Event, Fact, Moment, Stage, Stop};

use crate::log::window::{Fingerprints, IndexWindow, SLACK};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct LogEntry {
    /// The generation whose leader created it.
    pub generation: Generation,
    pub digest: u64,
}

/// A log: a snapshot through `base`, and the entries after it.
///
/// Invariant: `entries[i]` has the index `base + 1 + i`.
#[derive(Clone, Debug, Default)]
pub(super) struct ClaimedLog {
    /// The last index that the snapshot covers, 0 if there is none.
    pub base: LogIndex,
    /// The generation of the entry at `base`, if it was claimed.
    pub base_generation: Option<Generation>,
    pub durable: LogIndex,
    entries: VecDeque<LogEntry>,
}

impl ClaimedLog {
    pub fn last(&self) -> LogIndex {
        LogIndex(self.base.0 + self.entries.len() as u64)
    }

    /// The entry at an index; `None` if the snapshot covers the index, or the log ends before it.
    pub fn get(&self, index: LogIndex) -> Option<&LogEntry> {
        self.entries.get(index.0.checked_sub(self.base.0 + 1)? as usize)
    }

    /// All entries after the snapshot.
    pub fn entries(&self) -> impl Iterator<Item = (LogIndex, &LogEntry)> {
        (self.base.0 + 1..).map(LogIndex).zip(&self.entries)
    }

    /// The generation of the entry at an index, if it is known; 0 before the first.
    pub fn generation(&self, index: LogIndex) -> Option<Generation> {
        match index {
            LogIndex(0) => Some(Generation(0)),
            _ if index == self.base => self.base_generation,
            _ => self.get(index).map(|entry| entry.generation),
        }
    }

    /// Whether the log has this entry, or a snapshot covers its index.
    pub fn holds(&self, index: LogIndex, entry: LogEntry) -> bool {
        index <= self.base || self.get(index) == Some(&entry)
    }

    /// The generation of the last entry; 0 if there is none after the base.
    pub fn last_generation(&self) -> Generation {
        self.entries.back().map_or(Generation(0), |entry| entry.generation)
    }

    /// Puts an entry at `index`, in place of any entries from there on.
    fn append(&mut self, index: LogIndex, entry: LogEntry) {
        self.truncate(index);
        if index != self.last().next() {
            // After a gap, or below the snapshot, the log restarts here with an unknown history.
            self.entries.clear();
            self.base = index.previous();
            self.base_generation = None;
        }
        self.entries.push_back(entry);
    }

    /// Removes the entries from `from` on. They no longer count as durable.
    fn truncate(&mut self, from: LogIndex) {
        let retained = from.0.saturating_sub(self.base.0 + 1);
        self.entries.truncate(retained as usize);
        self.durable = self.durable.min(self.last());
    }

    /// Replaces the log through `index` by a snapshot, unless it has a newer one. As in Raft, the
    /// entries after `index` stay only if the entry there is of the snapshot's generation.
    fn snapshot(&mut self, index: LogIndex, generation: Generation) {
        if index < self.base {
            return;
        }

        if self.get(index).is_some_and(|entry| entry.generation == generation) {
            self.entries.drain(..(index.0 - self.base.0) as usize);
        } else if index != self.base {
            self.entries.clear();
        }

        self.base = index;
        self.base_generation = Some(generation);
        self.durable = self.durable.max(index).min(self.last());
    }
}

/// The log and the role of one node, according to its claims.
#[derive(Clone, Debug, Default)]
pub(super) struct NodeLog {
    /// The log that the node has claimed; during a recovery, the part that it has claimed again so
    /// far.
    pub log: ClaimedLog,
    /// The log before the restart, while the node recovers.
    pub before_restart: Option<ClaimedLog>,
    /// The node's role and its generation; `None` while it is down.
    role: Option<(Generation, Role)>,
    /// The last index that the node has applied since its last start, if it has claimed that.
    pub applied: Option<LogIndex>,
    /// The last durable index on a disk that was replaced or damaged: the node may have
    /// acknowledged everything through it.
    pub lost_through: LogIndex,
    /// The last index in the node's snapshot; `None` before its first start.
    snapshot_index: Option<LogIndex>,
    /// Whether the node claims the entries that it appends. If not, `log` consists of the entries
    /// that it has applied.
    pub claims_log: bool,
    /// When and why the node stopped itself during a recovery in the recovery phase, unless it has
    /// restarted since.
    pub failed_recovery: Option<(Moment, &'static str)>,
    /// Whether the disk may have lost synced data. Then missing entries prove nothing about the
    /// node.
    pub has_suspect_disk: bool,
}

impl NodeLog {
    /// The log on the node's disk, according to its claims.
    pub fn on_disk(&self) -> &ClaimedLog {
        self.before_restart.as_ref().unwrap_or(&self.log)
    }

    /// The generation that the node leads; `None` if it is not a leader.
    pub fn led_generation(&self) -> Option<Generation> {
        match self.role {
            Some((generation, Role::Leader)) => Some(generation),
            _ => None,
        }
    }

    /// Whether the node is still claiming the log that it found on its disk.
    pub const fn is_recovering(&self) -> bool {
        self.before_restart.is_some()
    }

    /// Updates the node's log and role with one of its claims.
    fn on_claim(&mut self, claim: &Claim) {
        match *claim {
            Claim::Role { generation, role, .. } => self.role = Some((generation, role)),
            Claim::Append { index, generation, digest } => {
                self.claims_log = true;
                self.log.append(index, LogEntry { generation, digest });
            }
            Claim::Apply { index, digest, .. } => {
                self.applied = Some(index);
                // The log of a node that claims none consists of the entries that it applies.
                if index > self.log.last() {
                    self.log.append(index, LogEntry { generation: Generation(0), digest });
                }
            }
            Claim::Truncate { from } => self.log.truncate(from),
            Claim::Durable { index } => {
                self.log.durable = self.log.durable.max(index.min(self.log.last()));
            }
            Claim::Snapshot { index, generation, .. } => {
                self.log.snapshot(index, generation);
                self.applied = self.applied.map(|applied| applied.max(index));
                self.snapshot_index = Some(index);
            }
            Claim::Recovering => {
                let log = std::mem::take(&mut self.log);
                // If an earlier recovery was interrupted, the log from before that one still
                // counts.
                self.before_restart.get_or_insert(log);
                self.applied = None;
                self.snapshot_index.get_or_insert(LogIndex(0));
            }
            Claim::Recovered { applied, .. } => {
                if let Some(before) = self.before_restart.take() {
                    // The recovered entries that were durable before still are. If a suspect disk
                    // has lost others, note how far the node may have acknowledged.
                    let retained = before.durable.min(self.log.last());
                    self.log.durable = self.log.durable.max(retained);
                    if self.has_suspect_disk && retained < before.durable {
                        self.lost_through = self.lost_through.max(before.durable);
                    }
                }
                self.applied = Some(applied);
            }
            _ => {} // no effect on the log
        }
    }

    /// Forgets the log after the disk is replaced, but notes how much of it was durable.
    fn wipe(&mut self) {
        let lost_through = self.lost_through.max(self.on_disk().durable);
        let Self { snapshot_index, has_suspect_disk, .. } = *self;
        *self = Self { lost_through, snapshot_index, has_suspect_disk, ..Self::default() };
    }
}

/// The first claim about the entry applied at an index, or about the state after it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct FirstClaim {
    pub digest: u64,
    /// The request that the entry executes.
    pub request: Option<RequestId>,
    pub node: NodeId,
    pub at: Moment,
}

/// One replicated log: the log of each node, and the applied entries.
#[derive(Debug, Default)]
pub(crate) struct ReplicatedLog {
    nodes: Vec<NodeLog>,
    /// The first entry applied at each index.
    pub applied: IndexWindow<FirstClaim>,
    /// The same, also for the indices that `applied` has evicted.
    pub(super) ever_applied: Fingerprints,
    /// The first digest of the state after each index.
    pub(super) states: SortedMap<LogIndex, FirstClaim>,
    in_recovery_phase: bool,
    /// The generation of the last claim to lead.
    last_leader_generation: Option<Generation>,
    /// The time of that claim.
    pub last_leader_since: Option<Instant>,
    /// All nodes have the entries through this index in a snapshot, except for nodes that lag far
    /// behind. No checker needs them any more.
    pub(super) floor: LogIndex,
}

impl ReplicatedLog {
    /// Updates the logs with a claim of a node, its start or stop, or a fault of its disk.
    pub fn observe(&mut self, event: &Event) {
        self.in_recovery_phase |= event.fact == Fact::PhaseBegan(Stage::Recovery);
        let Some(node) = event.node else { return };
        self.add_node(node);
        let node_log = &mut self.nodes[node.index()];

        match &event.fact {
            Fact::Claimed(claim) => {
                node_log.on_claim(claim);
                self.record_claim(event, node, claim);
            }
            Fact::Started { .. } | Fact::Stopped(_) => {
                node_log.role = None;
                node_log.applied = None;
                // A recovery has failed if the node exits in the middle of it, after the faults.
                node_log.failed_recovery = match event.fact {
                    Fact::Stopped(Stop::Exit(reason))
                        if self.in_recovery_phase && node_log.is_recovering() =>
                    {
                        Some((event.moment(), reason))
                    }
                    _ => None,
                };
                if matches!(event.fact, Fact::Started { .. }) {
                    // From its first start on, a node without a snapshot holds the floor back.
                    node_log.snapshot_index.get_or_insert(LogIndex(0));
                }
            }
            Fact::Wiped => node_log.wipe(),
            Fact::DiskSuspect => node_log.has_suspect_disk = true,
            _ => {}
        }
    }

    /// Records the last leader, and the first claim about each applied entry and each state.
    fn record_claim(&mut self, event: &Event, node: NodeId, claim: &Claim) {
        let first = |digest, request| FirstClaim { digest, request, node, at: event.moment() };
        let node_log = &self.nodes[node.index()];

        match *claim {
            Claim::Role { generation, role: Role::Leader, .. } => {
                self.last_leader_generation = Some(generation);
                self.last_leader_since = Some(event.at);
            }
            Claim::Apply { index, digest, request } if self.applied.get(index).is_none() => {
                self.applied.set(index, first(digest, request), self.floor);
                self.ever_applied.add(index, digest);
            }
            Claim::Snapshot { index, state, .. } => {
                if !node_log.is_recovering() {
                    self.states.entry(index).or_insert(first(state, None));
                }
                self.raise_floor();
            }
            Claim::Recovered { applied, state, .. } if !node_log.has_suspect_disk => {
                self.states.entry(applied).or_insert(first(state, None));
            }
            _ => {}
        }
    }

    /// Raises the floor to the oldest snapshot of any node. A node that lags holds it back by at
    /// most [`SLACK`] entries from the newest snapshot.
    fn raise_floor(&mut self) {
        let snapshots = self.nodes.iter().filter_map(|node| node.snapshot_index);
        let lowest = snapshots.clone().min().unwrap_or_default();
        let highest = snapshots.max().unwrap_or_default();

        let slack_limit = LogIndex(highest.0.saturating_sub(SLACK));
        self.floor = self.floor.max(lowest).max(slack_limit);
    }

    /// Adds a node, unless it is known already.
    pub fn add_node(&mut self, node: NodeId) {
        if self.nodes.len() <= node.index() {
            self.nodes.resize_with(node.index() + 1, NodeLog::default);
        }
    }

    /// Panics unless the node was added.
    pub(super) fn node(&self, node: NodeId) -> &NodeLog {
        &self.nodes[node.index()]
    }

    pub(super) fn nodes(&self) -> impl Iterator<Item = (NodeId, &NodeLog)> {
        self.nodes.iter().enumerate().map(|(index, node)| (NodeId(index as u32), node))
    }

    /// The last index of the leader's log; without a leader, that of the longest log.
    pub fn final_index(&self) -> LogIndex {
        if let Some(leader) = self.leader() {
            return self.node(leader).on_disk().last();
        }
        self.nodes.iter().map(|node| node.on_disk().last()).max().unwrap_or_default()
    }

    /// Whether nodes have claimed to lead, but none leads now.
    pub(super) fn has_lost_leader(&self) -> bool {
        self.last_leader_generation.is_some() && self.leader().is_none()
    }

    /// The leader of the newest generation, which has the final log. `None` if the last claim to
    /// lead was of a newer generation, whose leader has stopped or stepped down.
    pub(super) fn leader(&self) -> Option<NodeId> {
        let leaders = self.nodes().filter_map(|(node, log)| Some((log.led_generation()?, node)));
        let (led_generation, node) = leaders.max()?;
        (Some(led_generation) >= self.last_leader_generation).then_some(node)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::Script;

    fn log_after(script: &Script) -> ReplicatedLog {
        let mut log = ReplicatedLog::default();
        script.events().iter().for_each(|event| log.observe(event));
        log
    }

    fn node_after(script: &Script) -> NodeLog {
        log_after(script).node(NodeId(0)).clone()
    }

    fn filled() -> Script {
        Script::new().append(0, (1, 1), 11).append(0, (2, 1), 12).append(0, (3, 2), 13)
    }

    #[test]
    fn an_append_within_the_log_truncates_the_rest() {
        let node = node_after(&filled().append(0, (2, 3), 22));
        assert_eq!((node.log.base, node.log.last()), (LogIndex(0), LogIndex(2)));

        let never_longer = node_after(&Script::new().append(0, (1, 1), 11).append(0, (2, 3), 22));
        assert_eq!(node.log.get(LogIndex(2)), never_longer.log.get(LogIndex(2)));

        let last = node_after(&filled().append(0, (3, 3), 33));
        assert_eq!((last.log.base, last.log.last()), (LogIndex(0), LogIndex(3)));
    }

    #[test]
    fn a_log_without_claims_consists_of_the_applied_entries() {
        let node = node_after(&Script::new().apply(0, 1, 11).apply(0, 2, 12));
        assert_eq!(node.log.last(), LogIndex(2));
        assert_eq!(node_after(&filled().apply(0, 3, 13)).log.last_generation(), Generation(2));
    }

    #[test]
    fn a_log_with_a_gap_restarts_with_an_unknown_history() {
        let node = node_after(&filled().snapshot(0, (1, 1), 7).append(0, (9, 2), 19));
        assert_eq!((node.log.base, node.log.generation(LogIndex(8))), (LogIndex(8), None));
        assert_eq!((node.log.last(), node.log.get(LogIndex(3))), (LogIndex(9), None));
        assert_eq!(node.log.get(LogIndex(9)).map(|entry| entry.digest), Some(19));
    }

    #[test]
    fn a_snapshot_right_before_a_gap_reveals_the_generation_there() {
        let node = node_after(&Script::new().append(0, (9, 2), 19).snapshot(0, (8, 2), 7));
        assert_eq!(node.log.generation(LogIndex(8)), Some(Generation(2)));
        assert_eq!(node.log.last(), LogIndex(9));
    }

    #[test]
    fn durable_entries_are_in_the_log() {
        let durable = |script: Script| node_after(&script).log.durable;
        assert_eq!(durable(filled().durable(0, 1)), LogIndex(1));
        assert_eq!(durable(filled().durable(0, 9)), LogIndex(3));

        let shorter = filled().durable(0, 3).stop(0).start(0).recovering(0);
        assert_eq!(durable(shorter.append(0, (1, 1), 11).recovered(0, 1, (0, 0))), LogIndex(1));
    }

    #[test]
    fn a_truncation_also_reduces_the_durable_index() {
        let node = node_after(&filled().durable(0, 3).truncate(0, 2));
        assert_eq!((node.log.last(), node.log.durable), (LogIndex(1), LogIndex(1)));
    }

    #[test]
    fn a_snapshot_within_the_log_keeps_the_rest() {
        let whole = node_after(&filled()).log.get(LogIndex(3)).copied();
        let node = node_after(&filled().snapshot(0, (2, 1), 7));
        assert_eq!((node.log.base, node.log.last()), (LogIndex(2), LogIndex(3)));
        assert_eq!(node.log.get(LogIndex(3)).copied(), whole);
        assert_eq!(node.log.durable, LogIndex(2));
    }

    #[test]
    fn a_conflicting_snapshot_replaces_the_log() {
        let node = node_after(&filled().snapshot(0, (2, 5), 7));
        assert_eq!((node.log.base, node.log.last()), (LogIndex(2), LogIndex(2)));
        assert_eq!(node.log.generation(LogIndex(2)), Some(Generation(5)));
    }

    #[test]
    fn until_a_node_has_recovered_its_disk_has_the_previous_log() {
        let script = filled().durable(0, 2).stop(0).start(0).recovering(0).append(0, (1, 1), 11);
        let node = node_after(&script);
        assert_eq!(node.on_disk().last(), LogIndex(3));
        assert!(node.is_recovering());

        let again = script.stop(0).start(0).recovering(0).append(0, (1, 1), 11);
        assert_eq!(node_after(&again).on_disk().last(), LogIndex(3), "recovery was interrupted");

        let node = node_after(&again.append(0, (2, 1), 12).recovered(0, 2, (0, 0)));
        assert_eq!((node.log.last(), node.log.durable), (LogIndex(2), LogIndex(2)));
        assert!(!node.is_recovering());
    }

    #[test]
    fn a_stop_ends_the_role_and_a_wipe_ends_the_log() {
        let led = filled().role(0, 2, Role::Leader).durable(0, 3);
        assert_eq!(node_after(&led).led_generation(), Some(Generation(2)));
        assert_eq!(
            node_after(&led.clone().start(0)).led_generation(),
            None,
            "a start implies an earlier stop"
        );

        let stopped = led.stop(0);
        assert_eq!(node_after(&stopped).led_generation(), None);

        let node = node_after(&stopped.wipe(0));
        assert_eq!((node.log.last(), node.lost_through), (LogIndex(0), LogIndex(3)));
    }

    #[test]
    fn the_floor_waits_for_slow_nodes_but_only_up_to_the_slack() {
        let far = 2 * SLACK + 10;
        let script = Script::new().start(0).start(1).snapshot(0, (100, 1), 0);
        assert_eq!(log_after(&script).floor, LogIndex(0));

        let script = script.snapshot(1, (60, 1), 0).snapshot(1, (60, 1), 0);
        assert_eq!(log_after(&script).floor, LogIndex(60));
        assert_eq!(log_after(&script.snapshot(0, (far, 1), 0)).floor, LogIndex(far - SLACK));
    }

    #[test]
    fn snapshots_evict_the_applied_entries() {
        let count = 100;
        let script = (1..=count).fold(Script::new().start(0), |script, index| {
            script.apply(0, index, index).snapshot(0, (index, 1), index)
        });

        let log = log_after(&script.apply(0, count + 1, 1));
        assert_eq!(log.applied.iter().count(), 1);
    }
}
