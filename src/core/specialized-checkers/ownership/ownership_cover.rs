//! **Ownership cover**: an epoch gives no key to two nodes, only owners accept writes, in the order
//! of epochs, and at the end each key has exactly one owner.
//!
//! A paused owner cannot know that it has lost its keys, so for a while two nodes may claim a key,
//! in different epochs. Then only accepted writes matter. Once the faults are over and ownership is
//! stable, the ranges of the live owners must be disjoint and without gaps. Source: Chang et al.
//! 2006 (Bigtable), section 5.2; Adya et al. 2016 (Slicer).
//!
//! Input: `Owns`, `Disowns` and `WriteAccepted`. The key space is assumed to reach from the first
//! key ever owned to the last. Not covered: keys outside it, and reads from stale owners.

use elara_base::claim::Claim;
use elara_base::claim::ownership::{KeyRange, Ownership};
use elara_base::primitives::ids::{Generation, NodeId};
use elara_base::primitives::sorted::SortedMap;
use elara_base::primitives::time::Instant;
use elara_base::trace::{Event, Fact, Interest, Moment};

use elara_checkers::checker_set::BuiltInChecker;
use elara_checkers::registry::{AppliesTo, Build, RegistryEntry, new_checker};
use elara_checkers::run_state::RunState;
use elara_checkers::{Awaited, Evidence, Property, Verdict, Violation, When};

pub(crate) const ENTRY: RegistryEntry = RegistryEntry {
    property: Property {
        about: "An epoch gives no key to two nodes, only owners accept writes, and in the end each \
            key has one owner.",
        is_required: false,
        ..Property::new("ownership-cover", When::Always)
    },
    applies_to: AppliesTo::EverySystem,
    interest: Interest::PROTOCOL_CLAIMS.and(Interest::FAULTS),
    source: "Chang et al. 2006, section 5.2; Adya et al. 2016",
    needs: "`Owns`, `Disowns`, `WriteAccepted`",
    build: Build::Once(new_checker::<OwnershipCover>),
};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct OwnedRange {
    range: KeyRange,
    epoch: Generation,
    node: NodeId,
    at: Moment,
}

impl OwnedRange {
    fn evidence(&self) -> Evidence {
        let Self { range, epoch, node, at } = *self;
        Evidence::claimed(at, node, Ownership::Owns { range, epoch })
    }

    /// The parts of this range outside `removed`: none, one or two.
    fn without(self, removed: KeyRange) -> impl Iterator<Item = Self> {
        let KeyRange { first, last } = self.range;
        let below = removed.first.checked_sub(1).map(|end| KeyRange { first, last: end.min(last) });
        let above =
            removed.last.checked_add(1).map(|start| KeyRange { first: start.max(first), last });

        let parts = [below, above].into_iter().flatten();
        parts.filter(|part| part.first <= part.last).map(move |range| Self { range, ..self })
    }
}

/// The last accepted write to a key.
#[derive(Clone, Copy, Debug)]
struct LastWrite {
    epoch: Generation,
    node: NodeId,
    at: Moment,
}

#[derive(Debug, Default)]
struct OwnershipCover {
    ranges: Vec<OwnedRange>,
    /// The keys from the first to the last ever owned.
    key_space: Option<KeyRange>,
    last_change: Instant,
    last_writes: SortedMap<u64, LastWrite>,
}

impl OwnershipCover {
    /// Takes these keys out of the ranges that a node owns.
    fn remove_range(&mut self, node: NodeId, removed: KeyRange, at: Instant) {
        let without = |owned: OwnedRange| -> Vec<OwnedRange> {
            let is_affected = owned.node == node && owned.range.overlaps(removed);
            if is_affected { owned.without(removed).collect() } else { vec![owned] }
        };
        self.ranges = std::mem::take(&mut self.ranges).into_iter().flat_map(without).collect();
        self.last_change = at;
    }

    /// Records a node's claim of a range, which replaces its earlier claims of these keys. Fails if
    /// another node owns one of the keys in the same epoch.
    fn on_owns(&mut self, new: OwnedRange) -> Result<(), Violation> {
        self.remove_range(new.node, new.range, new.at.at);

        let range = new.range;
        let key_space = self.key_space.get_or_insert(range);
        *key_space = KeyRange {
            first: key_space.first.min(range.first),
            last: key_space.last.max(range.last),
        };

        let conflicts =
            |owned: &&OwnedRange| owned.epoch == new.epoch && owned.range.overlaps(range);
        if let Some(other) = self.ranges.iter().find(conflicts) {
            let message = format!(
                "{} and {} both own keys of {range} in {}",
                other.node, new.node, new.epoch
            );
            let violation = Violation::new(new.at, message);
            return Err(violation.because_both(other.evidence(), new.evidence()));
        }

        self.ranges.push(new);
        Ok(())
    }

    /// Fails if `node` does not own `key` in `epoch`, or if another node accepted the previous
    /// write to the key in the same or a later epoch.
    fn on_write_accepted(
        &mut self,
        event: &Event,
        node: NodeId,
        key: u64,
        epoch: Generation,
    ) -> Result<(), Violation> {
        let covers_key = |owned: &&OwnedRange| owned.node == node && owned.range.contains(key);
        let owned_range = self.ranges.iter().find(covers_key).copied();
        if owned_range.is_none_or(|owned_range| owned_range.epoch != epoch) {
            let message =
                format!("{node} accepts a write to key {key} in {epoch}, but does not own it then");
            let facts = owned_range.iter().map(OwnedRange::evidence);
            return Err(Violation::new(event.at, message).because_all(facts).because(event));
        }

        let new = LastWrite { epoch, node, at: event.moment() };
        let last = self.last_writes.insert(key, new).unwrap_or(new);
        if last.node == node || last.epoch < epoch {
            return Ok(());
        }

        let message = format!(
            "{node} accepts a write to key {key} in {epoch} after {} did in {}",
            last.node, last.epoch
        );
        let accepted = Ownership::WriteAccepted { key, epoch: last.epoch };
        let earlier = Evidence::claimed(last.at, last.node, accepted);
        Err(Violation::new(event.at, message).because_both(earlier, event))
    }

    /// The violation if a key has two live owners, or none.
    fn cover_violation(&self, end: Instant, run: &RunState) -> Option<Violation> {
        let key_space = self.key_space?;
        let health = run.recovery.health();
        let is_live = |owned: &&OwnedRange| health.live_since(owned.node).is_some();

        // The core is the majority that the recovery phase has healed. An owner that reaches only a
        // part of the core is not live, but may still have a majority. So its keys are no gap.
        let reaches_core = |node| {
            let is_connected =
                |&peer: &NodeId| health.reaches(node, peer, end) && health.reaches(peer, node, end);
            health.up_since(node).is_some() && health.core().into_iter().flatten().any(is_connected)
        };
        let may_serve = |owned: &&OwnedRange| is_live(owned) || reaches_core(owned.node);
        let mut ranges: Vec<&OwnedRange> = self.ranges.iter().filter(may_serve).collect();
        ranges.sort_by_key(|owned| (owned.range, owned.node));

        // The ranges are sorted, so any overlap shows between two neighbours.
        let live: Vec<&OwnedRange> = ranges.iter().copied().filter(is_live).collect();
        for (lower, upper) in live.iter().zip(live.iter().skip(1)) {
            if lower.range.overlaps(upper.range) {
                let message = format!(
                    "{} and {} both own key {} in the end",
                    lower.node, upper.node, upper.range.first
                );
                let violation = Violation::new(end, message);
                return Some(violation.because_both(lower.evidence(), upper.evidence()));
            }
        }

        // The first key that no range covers so far, and the range that ends before it.
        let mut gap = key_space.first;
        let mut before: Option<&OwnedRange> = None;
        for owned in ranges {
            if gap < owned.range.first {
                break;
            }
            if gap <= owned.range.last {
                // There is no gap if the range reaches the greatest key.
                gap = owned.range.last.checked_add(1)?;
                before = Some(owned);
            }
        }
        if gap > key_space.last {
            return None;
        }

        let message = format!("in the end nobody owns key {gap}, of the keys {key_space}");
        let violation = Violation::new(end, message)
            .because(format!("{} ownership changed for the last time", self.last_change));
        Some(violation.because_all(before.map(OwnedRange::evidence)))
    }
}

impl BuiltInChecker for OwnershipCover {
    fn observe(&mut self, event: &Event, _: &RunState) -> Result<(), Violation> {
        let Some(node) = event.node else { return Ok(()) };
        let at = event.at;
        match event.fact {
            Fact::Stopped(_) => {
                let before = self.ranges.len();
                self.ranges.retain(|owned| owned.node != node);
                if self.ranges.len() < before {
                    self.last_change = at;
                }
            }
            Fact::Claimed(Claim::Ownership(claim)) => match claim {
                Ownership::Owns { range, epoch } => {
                    return self.on_owns(OwnedRange { range, epoch, node, at: event.moment() });
                }
                Ownership::Disowns { range } => self.remove_range(node, range, at),
                Ownership::WriteAccepted { key, epoch } => {
                    return self.on_write_accepted(event, node, key, epoch);
                }
                Ownership::Mapped { .. } | Ownership::Placed { .. } => {}
            },
            _ => {}
        }
        Ok(())
    }

    fn awaits(&self, now: Instant, run: &RunState) -> Option<Awaited> {
        self.cover_violation(now, run).map(|_| Awaited::Nodes)
    }

    fn lacks_first_claim(&self) -> bool {
        self.key_space.is_none() && self.last_writes.is_empty()
    }

    fn finish(&mut self, end: Instant, run: &RunState) -> Verdict {
        if self.lacks_first_claim() {
            return Verdict::Vacuous("no node ever owned a key".into());
        }
        match self.cover_violation(end, run) {
            None => Verdict::Ok,
            Some(violation) if run.recovery.limit_passed().is_some() => {
                Verdict::Violation(violation)
            }
            Some(_) => Verdict::Vacuous("the run ended before ownership had settled".into()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{Script, assert_ok, assert_unknown, assert_violation};

    const NAME: &str = "ownership-cover";
    const UNSETTLED: &str = "before ownership had settled";

    fn check(script: &Script) -> Verdict {
        script.check(NAME)
    }

    fn keys((first, last): (u64, u64)) -> KeyRange {
        KeyRange { first, last }
    }

    impl Script {
        fn owns(self, node: u32, range: (u64, u64), epoch: u64) -> Self {
            self.claim(node, Ownership::Owns { range: keys(range), epoch: Generation(epoch) })
        }

        fn disowns(self, node: u32, range: (u64, u64)) -> Self {
            self.claim(node, Ownership::Disowns { range: keys(range) })
        }

        fn puts(self, node: u32, key: u64, epoch: u64) -> Self {
            self.claim(node, Ownership::WriteAccepted { key, epoch: Generation(epoch) })
        }
    }

    /// Node 0 owns the lower half, node 1 the upper one.
    fn shared() -> Script {
        let script = Script::new().start(0).start(1).start(2);
        script.owns(0, (0, 49), 1).owns(1, (50, u64::MAX), 1)
    }

    fn recovery(script: Script) -> Script {
        script.at(100).recovery_phase().at(200).limit_passes()
    }

    #[test]
    fn an_owner_outside_the_core_counts_if_it_reaches_a_part_of_it() {
        let isolated = shared().at(100).recovery_phase().left_cut_off(1, 0);
        let bridged = isolated.clone().sever(&[(0, 1), (1, 0)]);

        assert_violation(&check(&isolated.at(200).limit_passes()), "nobody owns key 50");
        assert_ok(&check(&bridged.at(200).limit_passes()));
    }

    #[test]
    fn disjoint_ranges_without_gaps_are_a_cover() {
        assert_ok(&check(&recovery(shared().puts(0, 0, 1).puts(0, 49, 1).puts(1, 50, 1))));

        let moved =
            shared().disowns(0, (20, 49)).owns(2, (20, 49), 2).puts(2, 20, 2).puts(0, 19, 1);
        assert_ok(&check(&recovery(moved.clone().puts(2, 49, 2))));
        assert_ok(&check(&recovery(
            moved.disowns(2, (20, 49)).owns(0, (20, 49), 3).puts(0, 49, 3),
        )));

        assert_ok(&check(&recovery(shared().owns(0, (0, 49), 2).puts(0, 3, 2))));

        let narrow = shared().disowns(0, (1, 48)).puts(0, 0, 1).puts(0, 49, 1);
        assert_ok(&check(&recovery(narrow.owns(2, (1, 48), 2))));
    }

    #[test]
    fn an_epoch_that_gives_a_key_to_two_nodes_is_a_violation() {
        for range in [(49, 60), (30, 40), (0, 0)] {
            let verdict = check(&Script::new().owns(0, (0, 49), 1).owns(2, range, 1));
            assert_violation(&verdict, "node#0 and node#2 both own keys of");
            assert_violation(&verdict, "node#0 owns keys 0 to 49 in generation 1");
        }
        assert_violation(&check(&Script::new().owns(0, (9, 9), 1).owns(1, (5, 9), 1)), "both own");
    }

    #[test]
    fn a_write_accepted_by_a_former_owner_is_a_violation() {
        let script = shared().puts(0, 30, 1).owns(2, (0, 49), 2).puts(2, 30, 2);
        let verdict = check(&script.clone().puts(0, 30, 1));
        assert_violation(
            &verdict,
            "node#0 accepts a write to key 30 in generation 1 after node#2 did",
        );
        assert_violation(&verdict, "node#2 accepts a write to key 30 in generation 2");
        assert_ok(&check(&recovery(script.puts(0, 31, 1).disowns(0, (0, 49)))));

        let again = shared().puts(0, 30, 1).stop(0).owns(2, (0, 49), 1).puts(2, 30, 1);
        assert_violation(&check(&again), "in generation 1 after node#0 did in generation 1");
    }

    #[test]
    fn a_write_to_a_key_that_is_not_owned_is_a_violation() {
        let script = shared().disowns(0, (30, 30));
        let verdict = check(&script.clone().puts(0, 30, 1));
        assert_violation(
            &verdict,
            "node#0 accepts a write to key 30 in generation 1, but does not own",
        );
        assert_ok(&check(&recovery(script.puts(0, 29, 1).puts(0, 31, 1).owns(2, (30, 30), 2))));
        assert_violation(&check(&shared().puts(1, 49, 1)), "but does not own it then");
        assert_violation(&check(&shared().puts(0, 49, 2)), "node#0 owns keys 0 to 49");
        assert_violation(&check(&shared().stop(0).start(0).puts(0, 0, 1)), "does not own it then");
        assert_violation(&check(&Script::new().puts(0, 0, 1)), "does not own it then");
    }

    #[test]
    fn a_key_without_an_owner_in_the_end_is_a_violation() {
        for (gone, key) in [((0, 0), 0), ((20, 29), 20), ((49, 49), 49)] {
            let verdict = check(&recovery(shared().disowns(0, gone)));
            assert_violation(
                &verdict,
                &format!("in the end nobody owns key {key}, of the keys 0 to "),
            );
            assert_violation(&verdict, "ownership changed for the last time");
        }

        let top = check(&recovery(shared().disowns(1, (u64::MAX, u64::MAX))));
        assert_violation(&top, "nobody owns key 18446744073709551615");
        assert_violation(&top, "node#1 owns keys 50 to 18446744073709551614");
        assert_violation(&check(&recovery(shared().stop(1))), "nobody owns key 50");
        assert_violation(&check(&recovery(shared().pause(0))), "nobody owns key 0");
        assert_violation(&check(&recovery(shared().stop(0).stop(1))), "nobody owns key 0");
    }

    #[test]
    fn two_owners_in_the_end_are_a_violation() {
        let script = recovery(shared().owns(2, (40, 49), 2));
        assert_violation(&check(&script), "node#0 and node#2 both own key 40 in the end");
        assert_violation(&check(&script), "node#2 owns keys 40 to 49 in generation 2");
        assert_ok(&check(&script.stop(2)));
        assert_ok(&check(&recovery(shared().owns(2, (40, 49), 2)).disowns(0, (40, 49))));
    }

    #[test]
    fn ownership_has_time_to_settle() {
        let script = shared().at(100).recovery_phase().at(150).disowns(0, (0, 9));
        assert_unknown(&check(&script.clone().at(160)), UNSETTLED);
        assert_violation(&check(&script.clone().at(161).limit_passes()), "nobody owns key 0");
        assert_ok(&check(&script.at(160).owns(2, (0, 9), 2).at(300)));

        let stops = shared().at(100).recovery_phase().at(150).stop(0);
        assert_unknown(&check(&stops.clone().at(160)), UNSETTLED);
        assert_violation(&check(&stops.stop(2).at(161).limit_passes()), "nobody owns key 0");
        assert_unknown(&check(&shared().disowns(0, (0, 9)).at(200)), UNSETTLED);
    }

    #[test]
    fn a_partitioned_owner_has_time_to_settle_after_it_reconnects() {
        let left = shared().owns(2, (0, 49), 2).at(100).recovery_phase().left_cut_off(0, 0);
        assert_ok(&check(&left.clone().at(200).limit_passes()));
        let back = left.at(150).fault_ends(0);
        assert_unknown(&check(&back.clone().at(160)), UNSETTLED);
        assert_violation(&check(&back.at(161).limit_passes()), "node#0 and node#2 both own key 0");
    }

    #[test]
    fn without_owners_there_is_nothing_to_check() {
        assert_unknown(
            &check(&Script::new().start(0).disowns(0, (1, 2))),
            "no node ever owned a key",
        );
    }
}
