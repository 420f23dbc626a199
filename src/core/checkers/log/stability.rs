//! **Stability**: the leader before a partition is the leader after it, in the same generation.
//!
//! A minority that reconnects must not depose a leader that has a majority. This is a liveness
//! property: an unnecessary election costs time, not correctness. Source: Ongaro 2014
//! (dissertation), section 9.6; Howard and Abraham, *Raft does not guarantee liveness in the face
//! of network faults*, 2020.

use elara_base::claim::{Claim, Role};
use elara_base::primitives::ids::{Generation, NodeId};
use elara_base::primitives::time::Instant;
use elara_base::trace::{Event, Fact, Interest, Moment};

use crate::checker_set::BuiltInChecker;
use crate::options::ScenarioKey;
use crate::registry::{AppliesTo, Build, RegistryEntry, new_checker};
use crate::run_state::RunState;
use crate::{Category, Evidence, Property, Verdict, Violation, When};

pub(crate) const ENTRY: RegistryEntry = RegistryEntry {
    property: Property {
        about: "The leader before a partition is the leader after it, in the same generation.",
        relies_on_disks: false,
        is_required: false,
        category: Category::Performance,
        ..Property::new("stability", When::Eventually)
    },
    applies_to: AppliesTo::ScenariosWithKey(ScenarioKey::Watch),
    interest: Interest::ELECTIONS.and(Interest::FAULTS),
    source: "Ongaro 2014 (dissertation), section 9.6; Howard and Abraham 2020",
    needs: "`Role`, and `watch` in the scenario",
    build: Build::ForEachGroup(new_checker::<Stability>),
};

#[derive(Clone, Copy, Debug)]
struct CurrentLeader {
    generation: Generation,
    node: NodeId,
    since: Moment,
}

impl CurrentLeader {
    /// The violation if this event deposes the leader.
    fn deposed_by(self, event: &Event) -> Violation {
        let Self { generation, node, since } = self;
        let message = format!(
            "{node} is deposed as leader of {generation}, though the leader should stay the same \
             after a partition"
        );
        let claim = Claim::Role { generation, role: Role::Leader, reason: None };
        Violation::new(event.at, message)
            .because(Evidence::claimed(since, node, claim))
            .because(event)
    }
}

#[derive(Debug, Default)]
struct Stability {
    /// The leader of the newest generation; `None` if it has stepped down or stopped.
    leader: Option<CurrentLeader>,
    /// The fault that stopped or paused the leader, as the reason for a *vacuous* verdict.
    interruption: Option<String>,
}

impl Stability {
    /// Notes whether an event of the leader stops, pauses or resumes it. Such a fault excuses a new
    /// election. `is_watched` is whether the period of the scenario's key `watch` has begun.
    fn track_interruption(&mut self, event: &Event, leader: NodeId, is_watched: bool) {
        let at = event.at;
        match event.fact {
            Fact::Stopped(_) => {
                self.leader = None;
                let reason = || format!("{leader}, the leader, stopped at {at}");
                self.interruption = is_watched.then(reason);
            }
            Fact::Paused => {
                self.interruption = Some(format!("{leader}, the leader, was paused at {at}"));
            }
            // A pause that ends before the watched period does not matter.
            Fact::Resumed if !is_watched => self.interruption = None,
            _ => {}
        }
    }
}

impl BuiltInChecker for Stability {
    fn observe(&mut self, event: &Event, run: &RunState) -> Result<(), Violation> {
        let is_watched = run.options.watch.as_ref().is_some_and(|watch| watch.from <= event.at);
        let previous = self.leader;
        if let Some(leader) = previous
            && event.node == Some(leader.node)
        {
            self.track_interruption(event, leader.node, is_watched);
        }

        let Some((node, &Claim::Role { generation, role, .. })) = event.claim() else {
            return Ok(());
        };
        let was_leader = previous.is_some_and(|leader| leader.node == node);
        if role == Role::Leader {
            let is_stale_or_repeated = previous.is_some_and(|leader| {
                generation < leader.generation || (generation == leader.generation && was_leader)
            });
            if is_stale_or_repeated {
                return Ok(());
            }

            self.leader = Some(CurrentLeader { generation, node, since: event.moment() });
            if !is_watched {
                self.interruption = None; // faults of earlier leaders are irrelevant
            }
        } else if was_leader {
            self.leader = None;
        } else {
            return Ok(());
        }

        // The leader has changed, or stepped down. That is a violation in the watched period,
        // unless a fault has stopped or paused the leader.
        match previous {
            Some(leader) if is_watched && self.interruption.is_none() => {
                Err(leader.deposed_by(event))
            }
            _ => Ok(()),
        }
    }

    fn finish(&mut self, end: Instant, run: &RunState) -> Verdict {
        let Some(watch) = &run.options.watch else {
            return Verdict::Vacuous("the scenario names no period to watch".into());
        };
        if let Some(reason) = &self.interruption {
            return Verdict::Vacuous(reason.clone());
        }
        if end < watch.to {
            return Verdict::Vacuous(format!("the run ended before {}", watch.to));
        }

        let had_leader = self.leader.is_some_and(|leader| leader.since.at < watch.from);
        Verdict::ok_if(had_leader, "no node led when the watched period began")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{Script, assert_ok, assert_unknown, assert_violation};
    use crate::{CheckerOptions, PartitionedMinority};

    const NAME: &str = "stability";

    /// Watched from 100 ms to 200 ms, in a run of 300 ms.
    fn check(script: Script) -> Verdict {
        check_until(script, 300)
    }

    fn check_until(script: Script, end: u64) -> Verdict {
        let watch = PartitionedMinority {
            from: Instant::from_nanos(100_000_000),
            to: Instant::from_nanos(200_000_000),
            nodes: vec![NodeId(2)],
            voters: (0..3).map(NodeId).collect(),
            clients: Vec::new(),
            messages_max: 0,
            refused_within: std::time::Duration::ZERO,
        };
        let options = CheckerOptions { watch: Some(watch), ..CheckerOptions::new(3) };
        script.at(end).check_with(NAME, &options)
    }

    fn led() -> Script {
        Script::new().leader(1, 1).leader(0, 2).follower(1, 2).at(100)
    }

    #[test]
    fn a_leader_that_stays_is_stable() {
        assert_ok(&check(led()));
        assert_ok(&check(led().leader(0, 2).follower(1, 2)));
        assert_ok(&check(led().leader(1, 1).at(210).follower(1, 2)));
    }

    #[test]
    fn a_new_leader_is_a_violation_even_after_the_watched_period() {
        let verdict = check(led().leader(2, 3));
        assert_violation(&verdict, "node#0 is deposed as leader of generation 2");
        assert_violation(&check(led().at(250).leader(2, 3)), "deposed");
        assert_violation(&check(led().at(250).leader(0, 3)), "deposed");
        assert_violation(&check(led().leader(2, 2)), "deposed");
    }

    #[test]
    fn a_leader_that_steps_down_is_a_violation() {
        assert_violation(&check(led().follower(0, 3)), "deposed");
    }

    #[test]
    fn without_a_leader_before_the_period_the_verdict_is_unknown() {
        assert_unknown(&check(Script::new().at(150).leader(0, 1)), "no node led");
        assert_unknown(&check(Script::new().leader(0, 1).follower(0, 1)), "no node led");
        assert_unknown(&check(Script::new().leader(0, 1).stop(0)), "no node led");
        assert_unknown(&check(Script::new().at(100).leader(0, 1)), "no node led");
        assert_unknown(&led().check(NAME), "names no period");
    }

    #[test]
    fn if_a_fault_stops_the_leader_the_verdict_is_unknown() {
        assert_unknown(&check(led().stop(0).leader(1, 3)), "node#0, the leader, stopped");
        let paused = led().pause(0).leader(1, 3).resume(0).follower(0, 3);
        assert_unknown(&check(paused), "node#0, the leader, was paused at 0.100000s");

        let before = Script::new().leader(0, 2).pause(0);
        assert_unknown(
            &check(before.clone().at(150).leader(1, 3)),
            "node#0, the leader, was paused",
        );
        assert_ok(&check(before.clone().resume(0).at(100)));

        let other = before.clone().leader(1, 3).resume(0).follower(0, 3).at(150);
        assert_violation(&check(other.leader(2, 4)), "node#1 is deposed");
        assert_violation(&check(before.resume(0).at(150).leader(1, 3)), "deposed");
    }

    #[test]
    fn a_run_that_ends_too_early_is_unknown() {
        assert_unknown(&check_until(led(), 199), "the run ended before 0.200000s");
        assert_ok(&check_until(led(), 200));
    }
}
