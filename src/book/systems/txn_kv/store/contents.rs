//! The state of a group as animations show it: its partitions or ranges, and its first keys with
//! their versions.

use elara_base::history::Value;
use elara_base::node::note::Note;
use elara_base::node::state::{SHOWN_KEYS_MAX, ShownState, StoredKey, StoredVersion};
use elara_base::primitives::sorted::{SortedMap, SortedSet};
use elara_patterns::hybrid_clock::HybridTime;
use elara_patterns::key_range_partitions::KeyInterval;

use crate::txn_kv::command::RoutedKey;
use crate::txn_kv::store::Store;

/// The number of versions of a key that are shown.
const VERSIONS_MAX: usize = 3;

impl Store {
    /// The note that shows the keys: first their committed versions, then the values that
    /// transactions have prepared.
    pub(super) fn contents_note(&self) -> Note {
        // Each value has its point and its timestamp if it is committed.
        let mut versions: SortedMap<&Value, Vec<_>> = SortedMap::new();
        for (((point, key), at), value) in &self.values.versions {
            versions.entry(key).or_default().push((value.as_ref(), Some((*point, *at))));
        }
        for prepared in self.transactions.prepared.values() {
            for ((_, key), value) in &prepared.writes {
                versions.entry(key).or_default().push((Some(value), None));
            }
        }

        let mut keys = Vec::new();
        for (key, all) in versions.into_iter().take(SHOWN_KEYS_MAX) {
            let newest = &all[all.len().saturating_sub(VERSIONS_MAX)..];
            let shown = newest.iter().map(|(value, committed)| StoredVersion {
                value: value.cloned().unwrap_or_default(),
                version: committed.map(|(point, at)| self.version_label(point, at)),
            });
            keys.push(StoredKey { key: key.clone(), versions: shown.collect() });
        }

        let share = self.share();
        Note::from(format!("stores {share}")).showing(ShownState::Stores { share, keys })
    }

    /// The keys that have a committed version.
    pub(crate) fn keys(&self) -> SortedSet<&RoutedKey> {
        self.values.versions.keys().map(|(key, _)| key).collect()
    }

    /// The group's part of the [variables](elara_base::node::Node::variables) of its leader.
    pub(crate) fn variables(&self) -> [(&'static str, Vec<String>); 5] {
        let locked = self.transactions.prepared.values().flat_map(|prepared| &prepared.locked);
        let versions = self.values.versions.iter().map(|(((_, key), at), value)| {
            format!("k{key} = {} at {at}", value.clone().unwrap_or_default())
        });

        let partitions = self.ownership.owned.ranges.values().map(|range| {
            let is_fixed = self.ownership.table.is_some();
            let name = if is_fixed { format!("p{}", range.first) } else { bounds(range) };
            let keys = self.keys().into_iter().filter(|(point, _)| range.contains(*point));
            let keys: Vec<String> = keys.map(|(_, key)| format!("k{key}")).collect();
            if keys.is_empty() { name } else { format!("{name}: {}", keys.join(" ")) }
        });

        [
            ("locks", locked.map(|(_, key)| format!("k{key}")).collect()),
            ("decisions", vec!["commit".to_owned(); self.transactions.decided.len()]),
            ("versions", versions.collect()),
            ("partitions", partitions.collect()),
            ("group-clock", vec![self.clock.last().to_string()]),
        ]
    }

    /// A timestamp as text. If the group has several fixed partitions, the partition comes first.
    pub(super) fn version_label(&self, point: u64, at: HybridTime) -> String {
        let has_several = self.ownership.table.is_some() && self.ownership.owned.ranges.len() > 1;
        if has_several { format!("p{point}, {at}") } else { at.to_string() }
    }

    /// The part of the key space that this group owns, in words.
    fn share(&self) -> String {
        let ranges = self.ownership.owned.ranges.values();
        if self.ownership.table.is_none() {
            let ranges: Vec<String> = ranges.map(bounds).collect();
            return if ranges.is_empty() {
                "no keys".into()
            } else {
                format!("keys {}", ranges.join(", "))
            };
        }

        let partitions: Vec<String> = ranges.map(|range| range.first.to_string()).collect();
        match partitions.len() {
            0 => "no partitions".into(),
            1 => format!("partition {}", partitions[0]),
            2..=4 => format!("partitions {}", partitions.join(", ")),
            count => format!("{count} partitions"),
        }
    }
}

/// The bounds of a range, as the numbers that lie at its points
/// ([`point_in_order`](crate::txn_kv::ownership::point_in_order)).
fn bounds(range: &KeyInterval) -> String {
    // Flipping the sign bit again reverses `point_in_order`.
    let key = |point: u64| (point ^ (1 << 63)).cast_signed();
    match (range.first, range.last) {
        (0, u64::MAX) => "min to max".into(),
        (0, last) => format!("up to {}", key(last)),
        (first, u64::MAX) => format!("from {}", key(first)),
        (first, last) if first == last => key(first).to_string(),
        (first, last) => format!("{} to {}", key(first), key(last)),
    }
}
