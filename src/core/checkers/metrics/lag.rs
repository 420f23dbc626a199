//! Measures how far replicas fall behind. Clients do not notice a slow follower until it is needed.

use elara_base::primitives::ids::{GroupId, LogIndex, NodeId};
use elara_base::primitives::sorted::SortedMap;

#[derive(Debug, Default)]
pub(super) struct LagMeter {
    groups: SortedMap<GroupId, Replicas>,
    lag_max: u64,
}

#[derive(Debug, Default)]
struct Replicas {
    /// The highest index that each node has ever applied. The replay of a log is no lag.
    applied: Vec<Option<u64>>,
    highest: u64,
}

impl LagMeter {
    /// Records that a node has applied the log through `index`. A node's lag grows until the node
    /// applies an entry, so its maximum occurs just before this call, or at the end of the load.
    pub fn on_applied(&mut self, group: GroupId, node: NodeId, LogIndex(index): LogIndex) {
        let Replicas { applied, highest } = self.groups.entry(group).or_default();
        applied.resize(applied.len().max(node.index() + 1), None);

        let own = applied[node.index()].get_or_insert(0);
        self.lag_max = self.lag_max.max(*highest - *own);
        *own = index.max(*own);
        *highest = index.max(*highest);
    }

    /// The greatest lag, in entries; `None` unless two replicas have applied any.
    pub fn finish(self) -> Option<u64> {
        let final_lag = |Replicas { applied, highest }: &Replicas| {
            let indices = applied.iter().flatten();
            if indices.clone().count() < 2 {
                return None;
            }
            Some(highest - indices.min()?)
        };

        let final_lag_max = self.groups.values().filter_map(final_lag).max()?;
        Some(final_lag_max.max(self.lag_max))
    }
}
