//! The state that several checkers need, derived from the events once.

use elara_base::primitives::ids::{GroupId, LogIndex};
use elara_base::primitives::time::Instant;
use elara_base::trace::{Event, Fact};

use crate::CheckerOptions;
use crate::log::logs::ReplicatedLog;
use crate::metrics::Meter;
use crate::recovery_phase::RecoveryPhase;

/// A replication group and its log.
struct GroupLog {
    group: GroupId,
    log: ReplicatedLog,
}

/// The state of a run that all checkers share. Checkers observe an event before this state includes
/// it.
pub struct RunState {
    /// The settings of the checkers.
    pub options: CheckerOptions,
    /// The nodes that are live, and the beginning of the recovery phase.
    pub recovery: RecoveryPhase,
    pub(crate) meter: Meter,
    /// Each replication group has its own log. A node may belong to several groups.
    logs: Vec<GroupLog>,
    /// The index in `logs` of the group whose claim the checkers observe.
    pub group: usize,
}

impl RunState {
    /// The state before the first event.
    #[must_use]
    pub fn new(options: CheckerOptions) -> Self {
        let logs = vec![GroupLog { group: GroupId(0), log: ReplicatedLog::default() }];
        Self {
            recovery: RecoveryPhase::default(),
            meter: Meter::default(),
            options,
            logs,
            group: 0,
        }
    }

    /// Selects the log of the event's group, before the checkers observe the event.
    pub fn select_group(&mut self, event: &Event) {
        if self.logs[self.group].group != event.group {
            let index = self.logs.iter().position(|entry| entry.group == event.group);
            self.group = index.unwrap_or_else(|| {
                self.logs.push(GroupLog { group: event.group, log: ReplicatedLog::default() });
                self.logs.len() - 1
            });
        }

        if let Some(node) = event.node {
            self.logs[self.group].log.add_node(node);
        }
    }

    /// Updates the state with an event that the checkers have observed.
    pub fn observe(&mut self, event: &Event) {
        // A claim belongs to one group. Other events, such as a crash, concern all groups.
        if matches!(event.fact, Fact::Claimed(_)) {
            self.logs[self.group].log.observe(event);
        } else {
            self.recovery.observe(event);
            for entry in &mut self.logs {
                entry.log.observe(event);
            }
        }
    }

    /// The log of the group whose claim the checkers observe.
    pub(crate) fn log(&self) -> &ReplicatedLog {
        &self.logs[self.group].log
    }

    /// Whether several groups have applied entries: their indices are independent.
    #[must_use]
    pub fn has_several_logs(&self) -> bool {
        self.logs.iter().filter(|entry| entry.log.applied.last() > LogIndex(0)).count() > 1
    }

    /// The log of a group that has made a claim.
    pub(crate) fn log_of(&self, group: GroupId) -> &ReplicatedLog {
        let entry = self.logs.iter().find(|entry| entry.group == group);
        &entry.expect("the group has made a claim").log
    }

    /// Whether the final log of any group ends with entries that no node has applied yet.
    #[must_use]
    pub fn has_unapplied_entries(&self) -> bool {
        self.logs.iter().any(|GroupLog { log, .. }| log.final_index() > log.applied.last())
    }

    /// When a node last became leader, in any group.
    #[must_use]
    pub fn last_election(&self) -> Instant {
        self.logs.iter().filter_map(|entry| entry.log.last_leader_since).max().unwrap_or_default()
    }
}
