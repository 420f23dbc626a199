//! The final log, as far as the nodes' claims show it.
//!
//! It is the log of the node that leads at the end of a run. An index is *contested* if nodes have
//! applied different entries there.

use elara_base::claim::Claim;
use elara_base::primitives::ids::{GroupId, LogIndex, NodeId, RequestId};
use elara_base::primitives::sorted::SortedMap;
use elara_base::primitives::text::Text;
use elara_base::primitives::time::Instant;
use elara_base::trace::Moment;

use crate::Evidence;
use crate::log::logs::{FirstClaim, ReplicatedLog};

const CONTESTED_MAX: usize = 4096;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct AppliedEntry {
    pub index: LogIndex,
    pub digest: u64,
    pub group: GroupId,
    pub node: NodeId,
    pub at: Moment,
}

impl AppliedEntry {
    pub fn evidence(&self, request: RequestId) -> Evidence {
        let Self { index, digest, node, at, .. } = *self;
        Evidence::claimed(at, node, Claim::Apply { index, digest, request: Some(request) })
    }
}

/// Whether an applied entry is in the final log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum EntryStatus {
    /// It is in the final log, or no claim contradicts that.
    Survives,
    /// No leader serves clients at the end, and a node that does not claim its log may have the
    /// entry on its disk.
    Unknown,
    /// It is not in the final log, for this reason.
    Lost(Text),
}

/// The indices at which different entries were applied, each with the last entry of each node
/// there. A node is missing if it applied the same entry as the first node, before any node
/// differed.
#[derive(Debug, Default)]
pub(super) struct ContestedIndices(SortedMap<(GroupId, LogIndex), Vec<AppliedEntry>>);

impl ContestedIndices {
    /// Records an applied entry if its index is contested, or becomes so now while fewer than
    /// `CONTESTED_MAX` are. `first` is the first entry that any node has applied at that index.
    pub fn on_apply(&mut self, entry: AppliedEntry, first: Option<&FirstClaim>) {
        let key = (entry.group, entry.index);
        if let Some(entries) = self.0.get_mut(&key) {
            entries.retain(|other| other.node != entry.node);
            entries.push(entry);
        } else if let Some(&FirstClaim { digest, node, at, .. }) = first
            && digest != entry.digest
            && self.0.len() < CONTESTED_MAX
        {
            let first = AppliedEntry { digest, node, at, ..entry };
            self.0.insert(key, if node == entry.node { vec![entry] } else { vec![first, entry] });
        }
    }

    /// Whether different entries were applied at this index.
    pub fn contains(&self, entry: &AppliedEntry) -> bool {
        self.0.contains_key(&(entry.group, entry.index))
    }

    /// The digest of the entry that a node applied last at a contested index.
    fn digest_applied_by(&self, node: NodeId, entry: &AppliedEntry) -> Option<u64> {
        let entries = self.0.get(&(entry.group, entry.index))?;
        entries.iter().find(|entry| entry.node == node).map(|entry| entry.digest)
    }
}

/// The final log of a group.
pub(super) struct FinalLog<'a> {
    log: &'a ReplicatedLog,
    contested: &'a ContestedIndices,
    /// The node that has the final log; `None` if there is no leader at the end.
    leader: Option<NodeId>,
    /// Whether a leader may still be about to apply old entries: there is none, or no operation has
    /// succeeded since its election.
    may_catch_up: bool,
}

impl<'a> FinalLog<'a> {
    /// `last_success` is the time at which an operation of a client last succeeded.
    pub fn new(
        log: &'a ReplicatedLog,
        contested: &'a ContestedIndices,
        last_success: Instant,
    ) -> Self {
        let is_new = log.last_leader_since.is_some_and(|since| since > last_success);
        // Nodes that do not claim their appends show only the entries that they have applied. A new
        // leader may then have more entries than it has shown.
        let logs_are_hidden = log.nodes().all(|(_, node_log)| !node_log.claims_log);
        let may_catch_up = log.has_lost_leader() || (is_new && logs_are_hidden);
        Self { log, contested, leader: log.leader(), may_catch_up }
    }

    /// Whether the leader's log has this entry; without a leader, whether any node's log has it.
    pub fn status(&self, entry: &AppliedEntry) -> EntryStatus {
        if let Some(leader) = self.leader {
            return self.status_on_node(leader, entry);
        }

        // Without a leader, the entry is lost only if no node has it.
        let mut lost = Vec::new();
        let mut is_unknown = false;
        for (node, _) in self.log.nodes() {
            match self.status_on_node(node, entry) {
                EntryStatus::Survives => return EntryStatus::Survives,
                EntryStatus::Unknown => is_unknown = true,
                EntryStatus::Lost(reason) => lost.push(reason),
            }
        }
        if is_unknown {
            return EntryStatus::Unknown;
        }

        let reasons = lost.into_iter().reduce(|all, next| all.then("; ").then(next));
        EntryStatus::Lost(reasons.unwrap_or_default())
    }

    /// Whether the log on this node's disk has the entry.
    fn status_on_node(&self, node: NodeId, entry: &AppliedEntry) -> EntryStatus {
        let AppliedEntry { index, digest, .. } = *entry;
        let node_log = self.log.node(node);
        let log = node_log.on_disk();

        // A node that cannot recover its log from an undamaged disk has lost all of it.
        if let Some((_, reason)) = node_log.failed_recovery
            && !node_log.has_suspect_disk
        {
            let problem = Text::from(format!("{node} does not recover its log: "));
            return EntryStatus::Lost(problem.quote(reason));
        }

        if index > log.last() && self.may_catch_up && !node_log.claims_log {
            return EntryStatus::Unknown;
        }
        if index > log.last() {
            return EntryStatus::Lost(format!("the log of {node} ends at {}", log.last()).into());
        }

        // If a snapshot covers the index, only the node's `Apply` claim shows which entry it had.
        let in_log = log.get(index).map(|entry| entry.digest);
        match in_log.or_else(|| self.contested.digest_applied_by(node, entry)) {
            Some(found) if found != digest => EntryStatus::Lost(
                format!("{node} has another entry at {index} ({found:#018x})").into(),
            ),
            _ => EntryStatus::Survives,
        }
    }
}
