//! The state of a node as lessons show it: that of its coordinator, and of the groups that it
//! leads.

use elara_base::history::Value;
use elara_base::primitives::digest::Digest;
use elara_base::primitives::sorted::{SortedMap, SortedSet};
use elara_base::primitives::text::Text;

use crate::txn_kv::store::Store;
use crate::txn_kv::transaction::{Phase, Transaction};
use crate::txn_kv::{TxnGroup, TxnKv};

impl TxnKv {
    /// The node's variables by name. Those of the groups that it leads are merged.
    pub(super) fn shown_variables(&self) -> Vec<(&'static str, Vec<Text>)> {
        let mut all: SortedMap<&'static str, Vec<String>> = SortedMap::new();
        all.insert("coordinator", self.transactions.values().map(progress).collect());
        all.insert("clock", self.clock.iter().map(|clock| clock.last().to_string()).collect());
        all.insert("mapping", self.mapping().unwrap_or_default());

        let led_groups = self.groups.iter().filter(|group| group.leader() == Some(self.id));
        for (name, items) in led_groups.filter_map(TxnGroup::state).flat_map(Store::variables) {
            all.entry(name).or_default().extend(items);
        }

        all.iter().map(|(name, items)| (*name, items.iter().map(Text::from).collect())).collect()
    }

    /// The partition in which this node would now look for each stored key.
    fn mapping(&self) -> Option<Vec<String>> {
        let table = self.groups.first()?.state()?.ownership.table.as_ref()?;
        let stored = self.groups.iter().filter_map(TxnGroup::state).flat_map(Store::keys);
        let keys: SortedSet<&Value> = stored.map(|(_, key)| key).collect();
        let partition = |key: &Value| (self.parts.partition)(table, Digest::of(key));
        Some(keys.into_iter().map(|key| format!("k{key}\u{2192}p{}", partition(key))).collect())
    }
}

/// The phase of a transaction, in words.
fn progress(transaction: &Transaction) -> String {
    let groups = transaction.accesses.len();
    let answered = groups - transaction.coordinator.missing().count();
    match transaction.phase {
        Phase::Read => format!("reading: {answered} of {groups} answers"),
        Phase::Prepare => format!("phase 1: {answered} of {groups} votes"),
        Phase::Decide(_) => "logging the decision".into(),
        Phase::CommitWait => "commit wait".into(),
        Phase::Finish(Some(_)) => "phase 2: commit".into(),
        Phase::Finish(None) => "phase 2: abort".into(),
        Phase::Place { .. } => "placing partitions".into(),
        Phase::Execute => format!("writing: {answered} of {groups} done"),
    }
}
