//! Measures how far replicas fall behind. Clients do not notice a slow follower until it is needed.

use elara_base::primitives::ids::{GroupId, LogIndex, NodeId};
use elara_base::primitives::sorted::SortedMap;

#[derive(Debug, Default)]
pub(super) struct LagMeter {
    groups: SortedMap<GroupId, Replicas>,
    most: u64,
}

#[derive(Debug, Default)]
struct Replicas {
    /// The highest index that each node has ever applied. The replay of a log is no lag.
    applied: Vec<Option<u64>>,
    highest: u64,
}

impl LagMeter {
    /// A lag grows until its node applies an entry, so it is enough to look then, and in the end.
    pub fn on_applied(&mut self, group: GroupId, node: NodeId, LogIndex(index): LogIndex) {
        let Replicas { applied, highest } = self.groups.entry(group).or_default();
        applied.resize(applied.len().max(node.index() + 1), None);

        let own = applied[node.index()].get_or_insert(0);
        self.most = self.most.max(*highest - *own);
        *own = index.max(*own);
        *highest = index.max(*highest);
    }

    /// The greatest lag, in entries; `None` unless two replicas have applied any.
    pub fn finish(self) -> Option<u64> {
        let last_lag = |Replicas { applied, highest }: &Replicas| {
            applied.iter().flatten().nth(1)?;
            Some(highest - applied.iter().flatten().min()?)
        };
        Some(self.groups.values().filter_map(last_lag).max()?.max(self.most))
    }
}
