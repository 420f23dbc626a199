//! Moves and splits of partitions, which the leaders of the groups perform in the background.
//!
//! At each tick, a leader inspects its group and requests the next step. It keeps no plan: every
//! step is an idempotent command, and the states of the groups show which steps are done. So a new
//! leader continues where the last one stopped.
//!
//! A move has three steps. The source stops serving a range (`Release`), the target takes it over
//! with its data (`Adopt`), and the source deletes its copy (`Released`).

use elara_base::claim::ownership::{KeyRange, Ownership};
use elara_base::history::Value;
use elara_base::primitives::ids::{Generation, GroupId};
use elara_base::primitives::sorted::SortedMap;
use elara_patterns::key_range_partitions::KeyInterval;

use crate::txn_kv::command::{TransactionId, TxnCommand};
use crate::txn_kv::ownership::{Partitioning, ReleasedRange};
use crate::txn_kv::store::Store;
use crate::txn_kv::{Ctx, TxnGroup, TxnKv, TxnMessage};

/// More than the number of generations that a group can reach.
const GENERATIONS_MAX: u64 = 1_000_000;

impl TxnKv {
    /// The groups that a reconfiguration names. It lists nodes, and node `n` stands for group `n`
    /// modulo the number of groups.
    pub(super) fn groups_of(&self, nodes: &Value) -> Option<Vec<GroupId>> {
        let Value::List(nodes) = nodes else { return None };
        let count = i64::from(self.settings.groups);
        let group = |node: &Value| Some(GroupId(node.as_int()?.rem_euclid(count) as u32));

        let mut groups: Vec<GroupId> = nodes.iter().map(group).collect::<Option<_>>()?;
        groups.sort_unstable();
        groups.dedup();
        if groups.is_empty() { None } else { Some(groups) }
    }

    fn state(&self, group: GroupId) -> Option<&Store> {
        self.groups[group.0 as usize].state()
    }

    /// Requests the next step for each group that this node leads, or retries the last step if it
    /// has not taken effect.
    pub(super) fn move_ranges(&mut self, ctx: &mut Ctx<'_>) {
        let now = ctx.now();
        for group in (0..self.settings.groups).map(GroupId) {
            let Some(state) = self.state(group) else { continue };
            let is_in_flight = self.last_move_requests.get(&group).is_some_and(|(before, at)| {
                *before == state.ownership && now.since(*at) < self.settings.retry_interval()
            });
            let is_leader = self.groups[group.0 as usize].leader() == Some(ctx.id());
            if is_in_flight || !is_leader {
                continue;
            }

            let Some((to, command)) = self.next_step(group, state) else { continue };
            if let Some(leader) = self.groups[to.0 as usize].leader() {
                // A step belongs to no transaction, and its answer is ignored.
                ctx.send(leader, TxnMessage::Ask(TransactionId::default(), to, command));
            }
            self.last_move_requests.insert(group, (state.ownership.clone(), now));
        }
    }

    /// The next step, and the group that must execute it. One range moves at a time.
    fn next_step(&self, group: GroupId, state: &Store) -> Option<(GroupId, TxnCommand)> {
        if let Some(&ReleasedRange { range, to }) = state.range_to_hand_over() {
            let has_adopted = self.state(to)?.ownership.has_adopted(&range);
            return Some(if has_adopted {
                (group, TxnCommand::Released { range })
            } else {
                (to, state.adopt_command(range))
            });
        }

        // A released range still has locked keys: wait until their transactions have finished.
        if !state.ownership.leaving.is_empty() {
            return None;
        }

        if let Some((first, to)) = self.range_to_move(group, state) {
            return Some((group, TxnCommand::Release { first, to }));
        }

        let Partitioning::Ranges(keys_max) = self.partitioning() else { return None };
        let at = state.ownership.split_point(&state.points(), keys_max)?;
        Some((group, TxnCommand::Split { at }))
    }

    /// The first point of a range that should leave `group`, and its target. With fixed partitions,
    /// that is the owner in the first group's table. Otherwise it is the group with the fewest
    /// ranges.
    fn range_to_move(&self, group: GroupId, state: &Store) -> Option<(u64, GroupId)> {
        let owned = &state.ownership.owned.ranges;
        if let Some(table) = &self.state(GroupId(0))?.ownership.table {
            let mut placed = owned.keys().map(|&partition| (partition, table.owner(partition)));
            return placed.find(|(_, owner)| *owner != group);
        }

        let states = self.groups.iter().map(TxnGroup::state);
        let counts = (0..).map(GroupId).zip(states).filter_map(|(group, state)| {
            let ownership = &state?.ownership;
            Some((ownership.owned.ranges.len() + ownership.leaving.len(), group))
        });
        let (fewest, target) = counts.min()?;

        // With a difference of one, the range would move back and forth.
        if owned.len() <= fewest + 1 {
            return None;
        }
        let (last, _) = owned.last_key_value()?;
        Some((*last, target))
    }

    /// Claims the ranges of the groups that this node leads. The claimed epoch has the range's
    /// epoch in the upper digits and the leader's generation in the lower ones. So each new owner
    /// has a higher epoch, in the same group or in another one.
    pub(super) fn claim_owned(&mut self, ctx: &mut Ctx<'_>) {
        let mut served: SortedMap<u64, KeyInterval> = SortedMap::new();
        for group in self.groups.iter().filter(|group| group.leader() == Some(ctx.id())) {
            let Some(state) = group.state() else { continue };
            for range in state.ownership.owned.ranges.values() {
                let epoch = Generation(range.epoch.0 * GENERATIONS_MAX + group.generation().0);
                served.insert(range.first, KeyInterval { epoch, ..*range });
            }
        }

        if served == self.claimed_ranges {
            return;
        }

        let keys = |range: &KeyInterval| KeyRange { first: range.first, last: range.last };
        for old in self.claimed_ranges.values() {
            ctx.claim(Ownership::Disowns { range: keys(old) });
        }
        for range in served.values() {
            ctx.claim(Ownership::Owns { range: keys(range), epoch: range.epoch });
        }
        self.claimed_ranges = served;
    }
}
