//! **Mapping stability**: a key is always in the same partition, and a resize moves no more
//! partitions than it must.
//!
//! A key maps to one partition for the life of the cluster, whichever node or client computes it,
//! and also after restarts. When a new epoch of the table adds or removes k nodes, at most k *
//! (ceil(P / N) + 1) of its P partitions move. N is the number of nodes before or after the change,
//! whichever is smaller. A rebalance without a resize has the limit for k = 1. Source: Karger et
//! al. 1997 (consistent hashing); the Dynamo paper of 2007, section 6.2 (fixed partitions).
//!
//! Input: `Mapped`, `Placed`. Not covered: whether the data moved with its partition (`durability`,
//! `linearizability`), and whether the partitions are distributed evenly.

use elara_base::claim::Claim;
use elara_base::claim::ownership::Ownership;
use elara_base::primitives::ids::{Generation, NodeId};
use elara_base::primitives::sorted::{SortedMap, SortedSet};
use elara_base::primitives::time::Instant;
use elara_base::trace::{Event, Interest, Moment};

use elara_checkers::checker_set::BuiltInChecker;
use elara_checkers::registry::{AppliesTo, Build, RegistryEntry, new_checker};
use elara_checkers::run_state::RunState;
use elara_checkers::{Evidence, Property, Verdict, Violation, When};

pub(crate) const ENTRY: RegistryEntry = RegistryEntry {
    property: Property {
        about: "A key is always in the same partition, and a resize moves no more partitions than \
            it must.",
        is_required: false,
        ..Property::new("mapping-stability", When::Always)
    },
    applies_to: AppliesTo::EverySystem,
    interest: Interest::PROTOCOL_CLAIMS,
    source: "Karger et al. 1997; DeCandia et al. 2007, section 6.2",
    needs: "`Mapped`, `Placed`",
    build: Build::Once(new_checker::<MappingStability>),
};

const EVIDENCE_MOVES_MAX: usize = 5;

/// The first claim about the partition of a key.
#[derive(Clone, Copy, Debug)]
struct FirstMapping {
    partition: u64,
    node: NodeId,
    at: Moment,
}

#[derive(Debug, Default)]
struct MappingStability {
    mapped: SortedMap<u64, FirstMapping>,
    /// The node of each partition.
    table: SortedMap<u64, NodeId>,
    /// The epoch of the table.
    epoch: Option<Generation>,
    previous_table: SortedMap<u64, NodeId>,
    /// The partitions that were placed in this epoch.
    placed: SortedSet<u64>,
    last_placed_at: Instant,
}

impl MappingStability {
    fn on_mapped(
        &mut self,
        event: &Event,
        node: NodeId,
        key: u64,
        partition: u64,
    ) -> Result<(), Violation> {
        let new = FirstMapping { partition, node, at: event.moment() };
        let first = *self.mapped.entry(key).or_insert(new);
        if first.partition == partition {
            return Ok(());
        }

        let message = format!(
            "the key with hash {key:#018x} is mapped to partition {} and to partition {partition}",
            first.partition
        );
        let violation = Violation::new(event.at, message);
        let mapped = Ownership::Mapped { key, partition: first.partition };
        Err(violation.because_both(Evidence::claimed(first.at, first.node, mapped), event))
    }

    /// Records that `epoch` places `partition` on the node `on`. Fails if the epoch has placed it
    /// on another node too. Ignores claims about older epochs.
    fn on_placed(
        &mut self,
        event: &Event,
        partition: u64,
        on: NodeId,
        epoch: Generation,
    ) -> Result<(), Violation> {
        if self.epoch.is_some_and(|current| epoch < current) {
            return Ok(());
        }

        // A new epoch begins, so the table of the previous one is complete.
        if self.epoch != Some(epoch) {
            self.check_moves()?;
            self.epoch = Some(epoch);
            self.previous_table.clone_from(&self.table);
            self.placed.clear();
        }

        self.last_placed_at = event.at;
        let earlier = self.table.insert(partition, on);
        let is_repeated = !self.placed.insert(partition);
        if is_repeated
            && let Some(other) = earlier
            && other != on
        {
            let message =
                format!("in {epoch} partition {partition} is placed on {other} and on {on}");
            return Err(Violation::new(event.at, message).because(event));
        }
        Ok(())
    }

    /// Fails if the complete table of this epoch has moved too many partitions.
    fn check_moves(&self) -> Result<(), Violation> {
        let Some(epoch) = self.epoch else { return Ok(()) };

        let mut moves = Vec::new();
        for (partition, from) in &self.previous_table {
            if let Some(to) = self.table.get(partition)
                && from != to
            {
                moves.push((partition, from, to));
            }
        }

        // The header of this file explains the limit.
        let nodes =
            |table: &SortedMap<u64, NodeId>| table.values().copied().collect::<SortedSet<_>>();
        let before = nodes(&self.previous_table);
        let after = nodes(&self.table);
        let changed_nodes =
            (before.difference(&after).count() + after.difference(&before).count()).max(1);
        let fewer_nodes = before.len().min(after.len()).max(1);
        let allowed = changed_nodes * (self.table.len().div_ceil(fewer_nodes) + 1);
        if moves.len() <= allowed {
            return Ok(());
        }

        let message = format!(
            "{epoch} moves {} of {} partitions ({} nodes before, {} after); the limit is {allowed}",
            moves.len(),
            self.table.len(),
            before.len(),
            after.len()
        );
        let evidence = moves.iter().take(EVIDENCE_MOVES_MAX).map(|(partition, from, to)| {
            format!("partition {partition} moves from {from} to {to}")
        });
        Err(Violation::new(self.last_placed_at, message).because_all(evidence))
    }
}

impl BuiltInChecker for MappingStability {
    fn observe(&mut self, event: &Event, _: &RunState) -> Result<(), Violation> {
        match event.claim() {
            Some((node, &Claim::Ownership(Ownership::Mapped { key, partition }))) => {
                self.on_mapped(event, node, key, partition)
            }
            Some((_, &Claim::Ownership(Ownership::Placed { partition, on, epoch }))) => {
                self.on_placed(event, partition, on, epoch)
            }
            _ => Ok(()),
        }
    }

    fn finish(&mut self, _: Instant, _: &RunState) -> Verdict {
        if let Err(violation) = self.check_moves() {
            return Verdict::Violation(violation);
        }
        let checked = !self.mapped.is_empty() || !self.table.is_empty();
        Verdict::ok_if(checked, "no node ever mapped a key or placed a partition")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{Script, assert_ok, assert_unknown, assert_violation};

    const NAME: &str = "mapping-stability";

    impl Script {
        fn maps(self, node: u32, key: u64, partition: u64) -> Self {
            self.claim(node, Ownership::Mapped { key, partition })
        }

        fn places(self, epoch: u64, lines: impl IntoIterator<Item = (u64, u32)>) -> Self {
            lines.into_iter().fold(self, |script, (partition, on)| {
                let claim =
                    Ownership::Placed { partition, on: NodeId(on), epoch: Generation(epoch) };
                script.claim(0, claim)
            })
        }
    }

    /// Twelve partitions on nodes 1, 2 and 3, in turn.
    fn placed() -> Script {
        Script::new().places(1, (0..12).map(|partition| (partition, 1 + partition as u32 % 3)))
    }

    #[test]
    fn stable_keys_and_few_moves_are_allowed() {
        let script =
            Script::new().maps(0, 5, 1).maps(1, 5, 1).stop(0).start(0).maps(0, 5, 1).maps(0, 6, 2);
        assert_ok(&script.check(NAME));
        assert_ok(&placed().places(2, (0..5).map(|partition| (partition, 4))).check(NAME));
    }

    #[test]
    fn a_key_in_two_partitions_is_a_violation() {
        let verdict = Script::new().maps(0, 5, 1).maps(1, 5, 2).check(NAME);
        assert_violation(
            &verdict,
            "0x0000000000000005 is mapped to partition 1 and to partition 2",
        );
        assert_violation(
            &verdict,
            "node#0 maps the key with hash 0x0000000000000005 to partition 1",
        );
    }

    #[test]
    fn a_resize_with_too_many_moves_is_a_violation() {
        let script = placed().places(2, (0..6).map(|partition| (partition, 4)));
        let verdict = script.check(NAME);
        assert_violation(
            &verdict,
            "generation 2 moves 6 of 12 partitions (3 nodes before, 4 after); the limit is 5",
        );
        assert_violation(&verdict, "partition 0 moves from node#1 to node#4");

        let Verdict::Violation(violation) = verdict else { panic!("it is one") };
        assert_eq!(violation.at, Instant::from_nanos(17_000_000));

        let more = script.places(3, [(0, 4)]);
        assert_violation(&more.check(NAME), "generation 2 moves 6 of 12");
    }

    #[test]
    fn placement_modulo_the_number_of_nodes_is_a_violation() {
        let script =
            placed().places(2, (0..12).map(|partition| (partition, 1 + partition as u32 % 4)));
        assert_violation(&script.check(NAME), "generation 2 moves 9 of 12");
    }

    #[test]
    fn each_added_or_removed_node_allows_more_moves() {
        let two = (0..9).map(|partition| (partition, 4 + partition as u32 % 2));
        assert_ok(&placed().places(2, two.clone()).check(NAME));
        let verdict = placed().places(2, two.chain([(9, 2), (10, 1)])).check(NAME);
        assert_violation(&verdict, "(3 nodes before, 5 after); the limit is 10");

        let gone = (0..12).filter(|partition| partition % 3 == 2).map(|partition| (partition, 1));
        assert_ok(&placed().places(2, gone).check(NAME));
        assert_ok(
            &placed()
                .places(2, (0..12).step_by(3).take(3).map(|partition| (partition, 2)))
                .check(NAME),
        );

        let swapped = (0..6).map(|partition| (partition, 1 + (partition as u32 + 1) % 3));
        assert_violation(&placed().places(2, swapped).check(NAME), "3 after); the limit is 5");
    }

    #[test]
    fn two_tables_of_one_epoch_are_a_violation() {
        let verdict = placed().places(1, [(3, 2)]).check(NAME);
        assert_violation(&verdict, "in generation 1 partition 3 is placed on node#1 and on node#2");
        assert_ok(&placed().places(1, [(3, 1)]).check(NAME));
        assert_ok(
            &placed().places(2, [(3, 2)]).places(1, [(3, 3)]).places(3, [(3, 1)]).check(NAME),
        );
    }

    #[test]
    fn without_a_mapping_there_is_nothing_to_check() {
        assert_unknown(&Script::new().start(0).check(NAME), "no node ever mapped a key");
        assert_ok(&placed().check(NAME));
    }
}
