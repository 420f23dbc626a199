//! **Consensus**: in each instance one value is chosen, and it was proposed.
//!
//! Agreement and integrity: no two nodes learn different chosen values, and no node learns two,
//! even after a restart. Validity: a chosen value was proposed before. Termination: once the faults
//! are over, every node that proposed a value and has been up since learns the chosen value,
//! or installs a state that includes it. Source: Lamport, *Paxos Made Simple*, 2001,
//! section 2.1; Chandra and Toueg 1996, section 2.4; Fischer, Lynch and Paterson 1985 for why
//! termination needs a time without faults.
//!
//! Input: `Proposed`, `Chosen` and `CaughtUp`. Not covered: two values that were both accepted by
//! majorities, if no node learns one of them; and whether a proposer that was restarted learns the
//! chosen value.

use elara_base::claim::Claim;
use elara_base::claim::agreement::Agreement;
use elara_base::primitives::ids::{GroupId, NodeId};
use elara_base::primitives::sorted::SortedMap;
use elara_base::primitives::time::Instant;
use elara_base::trace::{Event, Interest, Moment};

use crate::checker_set::BuiltInChecker;
use crate::recent::{IdSet, Recent};
use crate::recovery_phase::stale_before;
use crate::registry::{AppliesTo, Build, RegistryEntry, new_checker};
use crate::run_state::RunState;
use crate::{Awaited, Evidence, Property, Verdict, Violation, ViolationKind, When};

pub(crate) const ENTRY: RegistryEntry = RegistryEntry {
    property: Property {
        about: "In each instance one value is chosen, it was proposed, and its proposers learn it.",
        is_required: false,
        ..Property::new("consensus", When::Always)
    },
    applies_to: AppliesTo::EverySystem,
    interest: Interest::PROTOCOL_CLAIMS,
    source: "Lamport 2001, section 2.1; Chandra and Toueg 1996, section 2.4",
    needs: "`Proposed`, `Chosen`; `CaughtUp`, if nodes install snapshots",
    build: Build::ForEachGroup(new_checker::<Consensus>),
};

#[derive(Debug, Default)]
struct Instance {
    /// The first proposer of each value.
    proposed: SortedMap<u64, (NodeId, Moment)>,
    /// The proposers, each with the time of its first proposal.
    proposers: SortedMap<NodeId, Moment>,
    /// The value that each node learned first.
    learned: SortedMap<NodeId, LearnedValue>,
    /// The value that any node learned first.
    chosen: Option<LearnedValue>,
}

impl Instance {
    /// The chosen value, if all proposers have learned it.
    fn settled_value(&self) -> Option<u64> {
        let is_settled = self.proposers.keys().all(|node| self.learned.contains_key(node));
        let chosen = self.chosen?;
        is_settled.then_some(chosen.value)
    }

    fn proposals(&self, id: u64) -> impl Iterator<Item = Evidence> {
        self.proposed.iter().map(move |(value, &(node, at))| {
            Evidence::claimed(at, node, Agreement::Proposed { instance: id, value: *value })
        })
    }
}

#[derive(Clone, Copy, Debug)]
struct LearnedValue {
    value: u64,
    node: NodeId,
    at: Moment,
}

impl LearnedValue {
    fn evidence(self, id: u64) -> Evidence {
        let Self { value, node, at } = self;
        Evidence::claimed(at, node, Agreement::Chosen { instance: id, value })
    }
}

#[derive(Debug, Default)]
struct Consensus {
    instances: Recent<u64, Instance>,
    /// The chosen value of each instance that was evicted, and the nodes that have learned it.
    old_values: SortedMap<u64, (u64, IdSet)>,
    /// The last instance that each node's installed snapshot includes: the node need not learn the
    /// values up to it.
    caught_up: SortedMap<NodeId, u64>,
    /// The highest instance in which a value is chosen.
    last_chosen: Option<u64>,
    group: GroupId,
}

impl Consensus {
    /// Checks validity, integrity and agreement.
    fn on_chosen(&mut self, id: u64, new: LearnedValue) -> Result<(), Violation> {
        let LearnedValue { value, node, at } = new;
        self.last_chosen = self.last_chosen.max(Some(id));
        let old_value = self.old_values.get(&id).map(|(value, _)| *value);
        if let Some(old) = old_value
            && old != value
        {
            let message =
                format!("two values are chosen for instance {id}: {old:#018x} and {value:#018x}");
            return Err(Violation::new(at, message).because(new.evidence(id)));
        }

        let instance = self.instances.entry(id);
        if !instance.proposed.contains_key(&value) && old_value.is_none() {
            let message =
                format!("{value:#018x} is chosen for instance {id}, but no node has proposed it");
            let violation = Violation::new(at, message).because_all(instance.proposals(id));
            return Err(violation.because(new.evidence(id)));
        }

        let first_of_node = *instance.learned.entry(node).or_insert(new);
        let first_of_all = *instance.chosen.get_or_insert(new);
        // Prefer the node's own earlier value as evidence, if that one conflicts.
        let earlier = if first_of_node.value == value { first_of_all } else { first_of_node };
        if earlier.value == value {
            return Ok(());
        }

        let values = format!("for instance {id}: {:#018x} and {value:#018x}", earlier.value);
        let message = if earlier.node == node {
            format!("{node} learns two values {values}")
        } else {
            format!("two values are chosen {values}")
        };
        let violation = Violation::new(at, message).because_all(instance.proposals(id));
        Err(violation.because_both(earlier.evidence(id), new.evidence(id)))
    }

    /// Checks that proposers learn the chosen value. It fails if one has been waiting since before
    /// `limit`. Only a proposer that has stayed up since its proposal counts.
    fn check_termination(&self, limit: Instant, run: &RunState) -> Result<(), Violation> {
        for (&id, instance) in self.instances.iter() {
            for (&node, &proposed) in &instance.proposers {
                let other_leader = run.log_of(self.group).leader().filter(|leader| *leader != node);
                // A new leader may never see the last proposals of an old one. Their instances stay
                // open until clients send more.
                let is_abandoned = self.last_chosen < Some(id) && other_leader.is_some();
                // Under a partial cut, a node may reach a majority and still not hear the leader.
                let is_cut_from_leader =
                    other_leader.is_some_and(|leader| run.recovery.is_link_cut(node, leader));
                if is_abandoned || is_cut_from_leader {
                    continue;
                }

                let is_in_snapshot = self.caught_up.get(&node).is_some_and(|&last| last >= id);
                let old = self.old_values.get(&id);
                let had_learned = old.is_some_and(|(_, nodes)| nodes.contains(node.0.into()));
                if is_in_snapshot || had_learned || instance.learned.contains_key(&node) {
                    continue;
                }

                let has_stayed_up =
                    run.recovery.running_since(node).is_some_and(|since| since <= proposed.at);
                let waiting_since = run.recovery.live_since(node).unwrap_or(limit).max(proposed.at);
                if has_stayed_up && waiting_since < limit {
                    let message = format!("{node} never learns the value chosen for instance {id}");
                    return Err(Violation::new(limit, message)
                        .because(Evidence::new(proposed, node, "proposes a value"))
                        .because_all(instance.proposals(id)));
                }
            }
        }
        Ok(())
    }
}

impl BuiltInChecker for Consensus {
    fn observe(&mut self, event: &Event, _: &RunState) -> Result<(), Violation> {
        let Some((node, &Claim::Agreement(claim))) = event.claim() else { return Ok(()) };
        self.group = event.group;
        self.instances.make_room(|id, instance| {
            let Some(value) = instance.settled_value() else { return false };
            let (_, learners) =
                self.old_values.entry(id).or_insert_with(|| (value, IdSet::default()));
            instance.learned.keys().for_each(|node| learners.insert(node.0.into()));
            true
        });

        match claim {
            Agreement::Proposed { instance, value } => {
                let instance = self.instances.entry(instance);
                instance.proposed.entry(value).or_insert((node, event.moment()));
                instance.proposers.entry(node).or_insert(event.moment());
                Ok(())
            }
            Agreement::Chosen { instance, value } => {
                self.on_chosen(instance, LearnedValue { value, node, at: event.moment() })
            }
            Agreement::CaughtUp { through } => {
                self.caught_up.insert(node, through);
                Ok(())
            }
            _ => Ok(()),
        }
    }

    fn awaits(&self, now: Instant, run: &RunState) -> Option<Awaited> {
        // Some proposal may always be on its way, so only those that are not recent count.
        self.check_termination(stale_before(now), run).err().map(|_| Awaited::Nodes)
    }

    fn finish(&mut self, _: Instant, run: &RunState) -> Verdict {
        if let Some(limit) = run.recovery.limit_passed()
            && let Err(violation) = self.check_termination(limit, run)
        {
            return Verdict::Violation(violation.with_kind(ViolationKind::Liveness));
        }

        Verdict::ok_if(self.last_chosen.is_some(), "no node ever learned that a value is chosen")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{Script, assert_ok, assert_unknown, assert_violation};

    const NAME: &str = "consensus";

    fn check(script: &Script) -> Verdict {
        script.check(NAME)
    }

    impl Script {
        fn proposes(self, node: u32, instance: u64, value: u64) -> Self {
            self.claim(node, Agreement::Proposed { instance, value })
        }

        fn learns(self, node: u32, instance: u64, value: u64) -> Self {
            self.claim(node, Agreement::Chosen { instance, value })
        }
    }

    /// Nodes 0 and 1 propose 10 and 11 for instance 3, and 11 is chosen.
    fn chosen() -> Script {
        let script = Script::new().start(0).start(1).start(2);
        script.proposes(0, 3, 10).proposes(1, 3, 11).learns(1, 3, 11)
    }

    #[test]
    fn the_last_proposal_of_a_deposed_leader_may_stay_open() {
        let open = Script::new().start(0).start(1).leader(0, 1).proposes(0, 1, 7).recovery_phase();
        assert_violation(&check(&open.clone().at(60_000).limit_passes().start(2)), "never learns");

        let deposed = open.leader(1, 2).at(60_000).limit_passes().start(2);
        assert_unknown(&check(&deposed), "no node ever learned");
    }

    #[test]
    fn one_proposed_value_per_instance_is_consensus() {
        let script = chosen().learns(0, 3, 11).learns(2, 3, 11).stop(2).start(2).learns(2, 3, 11);
        let script = script
            .proposes(0, 4, 10)
            .learns(0, 4, 10)
            .at(100)
            .recovery_phase()
            .at(200)
            .limit_passes();
        assert_ok(&check(&script));
    }

    #[test]
    fn two_chosen_values_are_a_violation() {
        let verdict = check(&chosen().learns(2, 3, 10));
        assert_violation(&verdict, "two values are chosen for instance 3");
        assert_violation(&verdict, "node#1 learns that 0x000000000000000b");
        assert_violation(&verdict, "node#2 learns that 0x000000000000000a");
        assert_violation(&verdict, "node#0 proposes 0x000000000000000a");
    }

    #[test]
    fn a_node_that_learns_two_values_is_a_violation() {
        let script = chosen().stop(1).start(1).learns(1, 3, 10);
        assert_violation(&check(&script), "node#1 learns two values for instance 3");
    }

    #[test]
    fn a_value_without_a_proposal_is_a_violation() {
        let verdict = check(&chosen().learns(0, 4, 11));
        assert_violation(&verdict, "no node has proposed it");
        assert_violation(&check(&chosen().learns(0, 3, 99)), "node#1 proposes 0x000000000000000b");
        assert_violation(
            &check(&Script::new().learns(0, 1, 5)),
            "node#0 learns that 0x0000000000000005",
        );
    }

    #[test]
    fn a_proposer_that_never_learns_the_chosen_value_is_a_violation() {
        let script = chosen().at(100).recovery_phase();
        let verdict = check(&script.clone().at(111).limit_passes());
        assert_violation(&verdict, "node#0 never learns the value chosen for instance 3");
        assert_violation(&verdict, "node#0 proposes a value");
        assert_ok(&check(&script.clone().at(110)));
        assert_ok(&check(&script.clone().learns(0, 3, 11).at(200).limit_passes()));

        let proposes = script.learns(0, 3, 11).at(150).proposes(2, 4, 12);
        assert_ok(&check(&proposes.clone().at(160)));
        assert_violation(&check(&proposes.at(161).limit_passes()), "node#2 never learns");
    }

    #[test]
    fn a_proposer_that_installed_the_state_need_not_learn_the_chosen_value() {
        let caught_up = |through| chosen().claim(0, Agreement::CaughtUp { through });
        assert_ok(&check(&caught_up(3).at(100).recovery_phase().at(200).limit_passes()));
        let short = check(&caught_up(2).at(100).recovery_phase().at(200).limit_passes());
        assert_violation(&short, "node#0 never learns the value chosen for instance 3");
    }

    #[test]
    fn a_partitioned_proposer_has_time_to_learn_after_it_reconnects() {
        let left = chosen().at(100).recovery_phase().left_cut_off(0, 0);
        assert_ok(&check(&left.clone().at(200).limit_passes()));

        let back = left.at(150).fault_ends(0);
        assert_ok(&check(&back.clone().at(160)));
        assert_violation(&check(&back.at(161).limit_passes()), "node#0 never learns");
    }

    #[test]
    fn a_proposer_need_not_learn_while_it_cannot_hear_the_leader() {
        let elected = || chosen().leader(1, 1).at(100).recovery_phase();
        assert_ok(&check(&elected().isolate(1, 0).at(200).limit_passes()));

        let other_cut = check(&elected().isolate(2, 0).at(200).limit_passes());
        assert_violation(&other_cut, "node#0 never learns");
    }

    #[test]
    fn a_stopped_proposer_need_not_learn_the_chosen_value() {
        assert_ok(&check(&chosen().stop(0).at(100).recovery_phase().at(200).limit_passes()));
        assert_ok(&check(
            &chosen().stop(0).start(0).at(100).recovery_phase().at(200).limit_passes(),
        ));

        let both = Script::new().start(0).at_once().proposes(0, 3, 10).start(1).learns(1, 3, 10);
        assert_violation(
            &check(&both.at(100).recovery_phase().at(200).limit_passes()),
            "node#0 never learns",
        );
    }

    #[test]
    fn without_a_choice_there_is_nothing_to_check() {
        assert_unknown(&check(&Script::new().start(0).proposes(0, 1, 1)), "no node ever learned");
    }

    #[test]
    fn only_a_proposal_that_has_been_open_for_a_while_is_awaited() {
        let open = chosen().at(100).recovery_phase();
        assert_eq!(open.awaited_by(NAME), None);
        assert_eq!(open.clone().at(700).awaited_by(NAME), Some(Awaited::Nodes));
        assert_eq!(open.learns(0, 3, 11).at(700).awaited_by(NAME), None);
    }

    #[test]
    fn old_instances_are_checked_like_recent_ones() {
        let proposed = |instance, value| Agreement::Proposed { instance, value };
        let chosen = |instance, value| Agreement::Chosen { instance, value };
        let last = crate::recent::CAPACITY as u64 + 10;
        let many = |start: Script| {
            (1..=last).fold(start, |script, id| {
                script.claim(0, proposed(id, id)).claim(0, chosen(id, id))
            })
        };

        let script = many(Script::new());
        let check = |id, value| script.clone().claim(1, chosen(id, value)).check("consensus");
        assert_ok(&check(1, 1));
        assert_violation(&check(1, 2), "two values are chosen for instance 1");
        assert_violation(&check(last + 1, 1), "no node has proposed it");

        let again = many(Script::new().start(0).start(1).start(64));
        let propose =
            |node| again.clone().claim(node, proposed(1, 1)).recovery_phase().limit_passes();
        assert_ok(&propose(0).check("consensus"));
        assert_violation(&propose(1).check("consensus"), "node#1 never learns");
        assert_violation(&propose(64).check("consensus"), "node#64 never learns");

        let waiting = many(Script::new().start(0).start(1).claim(1, proposed(1, 9)));
        let verdict = waiting.recovery_phase().limit_passes().check("consensus");
        assert_violation(&verdict, "node#1 never learns the value chosen for instance 1");
    }
}
