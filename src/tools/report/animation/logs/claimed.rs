//! The log of one node, rebuilt from its claims.

use elara_base::claim::Claim;
use elara_base::claim::agreement::Agreement;
use elara_base::node::disk::DiskAction;
use elara_base::primitives::ids::RequestId;
use elara_base::primitives::sorted::SortedMap;
use elara_base::trace::Fact;

/// The remark about the log of a node that has stopped.
pub(super) const DOWN: &str = "down";

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Entry {
    pub generation: u64,
    pub digest: u64,
    pub is_synced: bool,
    pub is_applied: bool,
    /// It executed a request for the second time, or a reader saw it before it was committed.
    pub is_wrong: bool,
}

/// A log, as its node has claimed it.
#[derive(Clone, Debug, Default)]
pub(super) struct Log {
    pub entries: SortedMap<u64, Entry>,
    pub snapshot: u64,
    pub commit: u64,
    durable: u64,
    /// `Some` while the node replays its log.
    entries_before_restart: Option<SortedMap<u64, Entry>>,
    /// The index at which the node has executed each request.
    executed: SortedMap<RequestId, u64>,
    /// A few words about a stop or a restart, until the log is in use again.
    pub remark: &'static str,
    /// Whether the node has written since its last sync.
    is_dirty: bool,
    /// A claim of durability that was made too early, and takes effect at the next sync.
    premature: Option<Claim>,
}

impl Log {
    /// Follows the node's disk and its stops. Returns whether the picture has changed.
    pub fn follow_machine(&mut self, fact: &Fact) -> bool {
        match fact {
            Fact::Disk { action: DiskAction::Write, .. } => self.is_dirty = true,
            Fact::Disk { action: DiskAction::Sync, .. } => {
                self.is_dirty = false;
                return self.premature.take().and_then(|claim| self.follow(&claim)).is_some();
            }
            Fact::Stopped(_) => self.remark = DOWN,
            _ => {}
        }
        matches!(fact, Fact::Stopped(_))
    }

    /// Follows a claim. Returns `None` if it is about something else, and otherwise the digests of
    /// the entries that it drops.
    pub fn follow(&mut self, claim: &Claim) -> Option<Vec<u64>> {
        let mut dropped = Vec::new();
        if self.entries_before_restart.is_none()
            && matches!(claim, Claim::Append { .. } | Claim::Apply { .. })
        {
            self.remark = "";
        }

        match *claim {
            Claim::Append { index, generation, digest } => {
                self.entries.insert(
                    index.0,
                    Entry { generation: generation.0, digest, ..Entry::default() },
                );
            }
            // In Paxos, the instance is the index.
            Claim::Agreement(Agreement::Accepted { instance, generation, value }) => {
                let entry = Entry {
                    generation: generation.0,
                    digest: value,
                    is_synced: true,
                    ..Entry::default()
                };
                if let Some(old) = self.entries.insert(instance, entry)
                    && old.digest != value
                {
                    dropped.push(old.digest);
                }
            }
            Claim::Apply { index, digest, request } => {
                // A node may apply what it has never claimed to append.
                let fresh = Entry { digest, is_synced: true, ..Entry::default() };
                let entry = self.entries.entry(index.0).or_insert(fresh);
                if entry.digest != digest {
                    dropped.push(std::mem::replace(entry, fresh).digest);
                }
                entry.is_applied = true;
                // The entry is wrong if its request was first executed at another index.
                entry.is_wrong |= request.is_some_and(|request| {
                    *self.executed.entry(request).or_insert(index.0) != index.0
                });
            }
            // A reader has seen the entry.
            Claim::Shown { index, .. } => {
                self.entries.get_mut(&index.0)?.is_wrong |= index.0 > self.commit;
            }
            Claim::Truncate { from } => {
                dropped.extend(self.entries.range(from.0..).map(|(_, entry)| entry.digest));
                self.entries.retain(|index, _| *index < from.0);
                self.executed.retain(|_, index| *index < from.0);
                self.durable = self.durable.min(from.0.saturating_sub(1));
            }
            Claim::Durable { .. } if self.is_dirty => self.premature = Some(*claim),
            Claim::Durable { index } => {
                let newer = self.entries.range(self.durable.saturating_add(1)..).map(|(at, _)| *at);
                for at in newer.take_while(|at| *at <= index.0).collect::<Vec<u64>>() {
                    self.entries.get_mut(&at).expect("it was just found").is_synced = true;
                }
                self.durable = index.0;
            }
            Claim::Commit { index } => self.commit = index.0,
            Claim::Snapshot { index, .. } => {
                self.snapshot = index.0;
                self.entries.retain(|at, _| *at > index.0);
            }
            // A replay appends the entries again. The old ones are kept aside, even across a second
            // restart, so that `Recovered` can tell which are gone.
            Claim::Recovering => {
                let entries_before_restart = self
                    .entries_before_restart
                    .take()
                    .unwrap_or_else(|| std::mem::take(&mut self.entries));
                let remark = if entries_before_restart.is_empty() { "" } else { "replays its log" };
                *self = Self {
                    entries_before_restart: Some(entries_before_restart),
                    remark,
                    ..Self::default()
                };
            }
            Claim::Recovered { .. } => {
                let entries_before_restart = self.entries_before_restart.take()?;
                self.remark = if entries_before_restart.is_empty() { "" } else { "log replayed" };
                let is_gone = |(index, old): &(&u64, &Entry)| {
                    self.entries.get(*index).is_none_or(|new| new.digest != old.digest)
                };
                dropped.extend(
                    entries_before_restart
                        .range(self.snapshot.saturating_add(1)..)
                        .filter(is_gone)
                        .map(|(_, old)| old.digest),
                );
            }
            _ => return None,
        }
        Some(dropped)
    }

    /// The last index of the log, or of its snapshot.
    pub fn last(&self) -> u64 {
        self.entries.keys().next_back().copied().unwrap_or(0).max(self.snapshot)
    }
}
