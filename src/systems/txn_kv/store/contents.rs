//! The state of a group as pictures show it: its partitions or ranges, and its first keys with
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
        let committed = self
            .values
            .versions
            .iter()
            .map(|(((point, key), at), value)| (key, value.as_ref(), Some((*point, *at))));
        let writes =
            self.transactions.prepared.values().flat_map(|prepared| prepared.writes.iter());
        let all = committed.chain(writes.map(|((_, key), value)| (key, Some(value), None)));
        let mut versions: SortedMap<&Value, Vec<_>> = SortedMap::new();
        for (key, value, at) in all {
            versions.entry(key).or_default().push((value, at));
        }
        let keys = versions.into_iter().take(SHOWN_KEYS_MAX).map(|(key, all)| {
            let newest = all[all.len().saturating_sub(VERSIONS_MAX)..].iter().map(|(value, at)| {
                StoredVersion {
                    value: value.cloned().unwrap_or_default(),
                    version: at.map(|(point, at)| self.placed(point, at)),
                }
            });
            StoredKey { key: key.clone(), versions: newest.collect() }
        });
        let share = self.share();
        Note::from(format!("stores {share}"))
            .showing(ShownState::Stores { share, keys: keys.collect() })
    }

    /// The keys that have a committed version.
    pub(crate) fn keys(&self) -> SortedSet<&RoutedKey> {
        self.values.versions.keys().map(|(key, _)| key).collect()
    }

    /// The group's part of the [variables](elara_base::node::Node::variables) of its leader.
    pub(crate) fn variables(&self) -> [(&'static str, Vec<String>); 5] {
        let locked = self.transactions.prepared.values().flat_map(|it| it.locked.iter());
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

    /// A timestamp, after the number of its key's partition if the group has several fixed ones.
    pub(super) fn placed(&self, point: u64, at: HybridTime) -> String {
        let has_several = self.ownership.table.is_some() && self.ownership.owned.ranges.len() > 1;
        if has_several { format!("p{point}, {at}") } else { at.to_string() }
    }

    fn share(&self) -> String {
        let ranges = self.ownership.owned.ranges.values();
        let (noun, parts): (_, Vec<String>) = match self.ownership.table {
            Some(_) => ("partitions", ranges.map(|range| range.first.to_string()).collect()),
            None => ("keys", ranges.map(bounds).collect()),
        };
        match &parts[..] {
            [] => format!("no {noun}"),
            [only] if self.ownership.table.is_some() => format!("partition {only}"),
            [_, _, _, _, _, ..] if self.ownership.table.is_some() => {
                format!("{} {noun}", parts.len())
            }
            _ => format!("{noun} {}", parts.join(", ")),
        }
    }
}

/// The bounds of a range, as the numbers that lie at its points
/// ([`point_in_order`](crate::txn_kv::ownership::point_in_order)).
fn bounds(range: &KeyInterval) -> String {
    let key = |point: u64| (point ^ (1 << 63)).cast_signed();
    match (range.first, range.last) {
        (0, u64::MAX) => "min to max".into(),
        (0, last) => format!("up to {}", key(last)),
        (first, u64::MAX) => format!("from {}", key(first)),
        (first, last) if first == last => key(first).to_string(),
        (first, last) => format!("{} to {}", key(first), key(last)),
    }
}
