//! The coordinator's first task: it finds the groups that own the keys of a request.

use elara_base::claim::ownership::Ownership;
use elara_base::history::{Operation, Value, functions};
use elara_base::node::Reply;
use elara_base::node::note::Note;
use elara_base::primitives::digest::Digest;
use elara_base::primitives::ids::{Generation, GroupId};
use elara_base::primitives::sorted::SortedMap;

use crate::txn_kv::command::{Access, reads_and_changes};
use crate::txn_kv::ownership::{Partitioning, point_in_order};
use crate::txn_kv::transaction::Phase;
use crate::txn_kv::{Ctx, TxnKv};

impl TxnKv {
    pub(super) fn partitioning(&self) -> Partitioning {
        (self.parts.partitioning)(self.settings.partitioning)
    }

    /// The point of a key (see [`ownership`](super::ownership)); `None` until the disk has been
    /// read.
    fn point_of(&self, key: &Value, ctx: &mut Ctx<'_>) -> Option<u64> {
        let Some(table) = &self.groups[0].state()?.ownership.table else {
            return Some(point_in_order(key));
        };

        let hash = Digest::of(key);
        let partition = (self.parts.partition)(table, hash);
        ctx.claim(Ownership::Mapped { key: hash, partition });
        Some(partition)
    }

    /// The epoch and the owner of the range with this point, according to the local replicas;
    /// `None` while the range moves.
    fn owner_of(&self, point: u64) -> Option<(Generation, GroupId)> {
        let states = (0..).map(GroupId).zip(&self.groups);
        let owners = states.filter_map(|(group, replica)| {
            let range = replica.state()?.ownership.owned.find(point)?;
            Some((range.epoch, group))
        });
        // If a stale replica still lists the range, the highest epoch is the newer owner.
        owners.max()
    }

    /// The first phase of a request, and its reads and changes by the group that owns their keys.
    /// An error is the reply for the client.
    pub(super) fn plan(
        &self,
        operation: &Operation,
        ctx: &mut Ctx<'_>,
    ) -> Result<(Phase, SortedMap<GroupId, Vec<Access>>), Reply> {
        const MALFORMED: Reply = Reply::Fail("malformed operation");
        const NO_OWNER: Reply = Reply::Refused("a partition is not there yet");

        // A reconfiguration changes the partition table, which is in the first group's log.
        if operation.function == functions::RECONFIGURE {
            let groups = self.groups_of(&operation.value).ok_or(MALFORMED)?;
            let table = self.groups[0].state().and_then(|state| state.ownership.table.as_ref());
            let after = table.map_or(Generation(0), |table| table.epoch);
            let accesses = [(GroupId(0), Vec::new())].into_iter().collect();
            return Ok((Phase::Place { groups, after }, accesses));
        }

        let requested = reads_and_changes(operation).ok_or(MALFORMED)?;
        if requested.is_empty() {
            return Err(MALFORMED);
        }
        let is_read_only = requested.iter().all(|(_, change)| change.is_none());

        let mut accesses: SortedMap<GroupId, Vec<Access>> = SortedMap::new();
        for (index, (key, change)) in (0..).zip(requested) {
            let point = self.point_of(&key, ctx).ok_or(NO_OWNER)?;
            let (epoch, group) = self.owner_of(point).ok_or(NO_OWNER)?;
            let access = Access { index, key: (point, key), change, epoch };
            accesses.entry(group).or_default().push(access);
        }

        let phase = if is_read_only { Phase::Read } else { (self.parts.first_phase)() };
        Ok((phase, accesses))
    }

    /// A note if a read of neighbouring keys needs several groups, because an ablation has replaced
    /// the configured ranges by hashing.
    pub(super) fn note_on_scattered_read(
        &self,
        accesses: &SortedMap<GroupId, Vec<Access>>,
    ) -> Option<Note> {
        if self.partitioning() == self.settings.partitioning || accesses.len() == 1 {
            return None;
        }

        let keys = accesses.values().flatten().map(|access| access.client_key().as_int());
        let mut keys: Vec<i64> = keys.collect::<Option<_>>()?;
        keys.sort_unstable();
        let are_neighbours = keys.windows(2).all(|pair| pair[0].abs_diff(pair[1]) == 1);
        if !are_neighbours {
            return None;
        }

        let first = keys.first()?;
        let last = keys.last()?;
        let note =
            Note::from(format!("asks {} groups for the keys {first} to {last}", accesses.len()));
        Some(note.contradicted_by("these keys are neighbours: only their hashes are far apart"))
    }
}
