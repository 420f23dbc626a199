//! The crash of a node is known to all others within the stated time, and nobody else is suspected:
//! also in a large cluster, and though messages are lost.

use std::collections::BTreeSet;
use std::time::Duration;

use elara_base::claim::Claim;
use elara_base::claim::membership::{Membership, Opinion};
use elara_base::claim::ownership::Ownership;
use elara_base::primitives::ids::NodeId;
use elara_base::primitives::random::Probability;
use elara_base::primitives::time::Instant;
use elara_base::system::SystemConfig;
use elara_base::trace::{Event, Fact, Interest};
use elara_checkers::{Checker, Property, Verdict, Violation, When};
use elara_simulation::outcome::Outcome;
use elara_simulation::world::fault::{
    ConcreteFault, Partition, PartitionMode, PartitionShape, Target,
};
use elara_systems::gossip_membership::GossipMembership;
use elara_systems::gossip_membership::description::{description, settings};
use support::builder::SimulationBuilder;

/// Checks that all others suspect a node soon after it stopped, and nobody else.
struct CrashIsKnown {
    nodes: usize,
    within: Duration,
    stopped: Option<(NodeId, Instant)>,
    known_by: BTreeSet<NodeId>,
}

impl Checker for CrashIsKnown {
    fn property(&self) -> Property {
        Property::new("crash-is-known", When::Always)
    }

    fn interest(&self) -> Interest {
        Interest::PROTOCOL_CLAIMS.and(Interest::FAULTS)
    }

    fn observe(&mut self, event: &Event) -> Result<(), Violation> {
        let Some(node) = event.node else { return Ok(()) };
        match event.fact {
            // The recovery phase starts the node again.
            _ if self.stopped.is_some_and(|(_, since)| since + self.within < event.at) => {}
            Fact::Stopped(_) => self.stopped = Some((node, event.at)),
            Fact::Claimed(Claim::Membership(Membership::Thinks { of, opinion })) => {
                let has_stopped = self.stopped.is_some_and(|(stopped, _)| stopped == of);
                if opinion != Opinion::Suspects || !has_stopped {
                    return Err(Violation::new(event.at, event.to_string()));
                }
                self.known_by.insert(node);
            }
            _ => {}
        }
        Ok(())
    }

    fn finish(&mut self, end: Instant) -> Verdict {
        let informed = self.known_by.len();
        if informed == self.nodes - 1 {
            return Verdict::Ok;
        }
        Verdict::Violation(Violation::new(end, format!("only {informed} nodes know of it")))
    }
}

/// Checks that a leader has stepped down before another one leads.
#[derive(Default)]
struct OneLeader {
    leaders: BTreeSet<NodeId>,
    has_changed: bool,
}

impl Checker for OneLeader {
    fn property(&self) -> Property {
        Property::new("one-leader", When::Always)
    }

    fn interest(&self) -> Interest {
        Interest::PROTOCOL_CLAIMS
    }

    fn observe(&mut self, event: &Event) -> Result<(), Violation> {
        match event.claim() {
            Some((node, Claim::Ownership(Ownership::Owns { .. }))) => {
                self.leaders.insert(node);
                if self.leaders.len() > 1 {
                    let message = format!("{:?} lead at once", self.leaders);
                    return Err(Violation::new(event.at, message));
                }
            }
            Some((node, Claim::Ownership(Ownership::Disowns { .. }))) => {
                self.has_changed |= self.leaders.remove(&node);
            }
            _ => {}
        }
        Ok(())
    }

    fn finish(&mut self, _: Instant) -> Verdict {
        Verdict::ok_if(self.has_changed && !self.leaders.is_empty(), "no leader was replaced")
    }
}

/// The others must detect the loss of one node, but the leader must detect the loss of many.
#[test]
fn an_isolated_leader_steps_down_before_another_one_leads() {
    let settings = settings(&SystemConfig::default_of(&description().into()));
    let sizes = effort::sample_size([(5, 5), (50, 1), (100, 1)], [(5, 5), (50, 5), (200, 1)]);
    for (nodes, seeds) in sizes {
        for seed in 1..=seeds {
            let cut = Partition {
                shape: PartitionShape::Isolate(Target::Node(NodeId(0))), // it founds the cluster
                mode: PartitionMode::Cut,
                flapping: None,
                keeps_in_flight: false,
            };
            let outcome = SimulationBuilder::new(move |_| GossipMembership::new(settings))
                .nodes(nodes)
                .seed(seed)
                .fault(Duration::from_secs(10), ConcreteFault::Partition(cut))
                .duration(Duration::from_secs(25))
                .checker(OneLeader::default())
                .simulate();

            assert_eq!(outcome.violations, [], "{nodes} nodes, seed {seed}");
            assert!(
                matches!(outcome.verdicts[..], [(_, Verdict::Ok)]),
                "{nodes} nodes, seed {seed}"
            );
        }
    }
}

/// One of this many nodes crashes for good, and one message in twenty is lost.
fn crash(nodes: usize, seed: u64) -> Outcome {
    let settings = settings(&SystemConfig::default_of(&description().into()));
    // Somebody pings it within ten rounds, the suspicion spreads, and its time to refute it passes.
    let within =
        10 * settings.period + settings.spreading_time(nodes) + settings.refutation_time(nodes);
    let at = Duration::from_millis(200);
    let node = Target::Node(NodeId(nodes as u32 / 2));
    let known_by = BTreeSet::new();

    SimulationBuilder::new(move |_| GossipMembership::new(settings))
        .nodes(nodes)
        .seed(seed)
        .loss(Probability::per_million(50_000))
        .fault(at, ConcreteFault::Crash { target: node, restart: None })
        .duration(at + within)
        .checker(CrashIsKnown { nodes, within, stopped: None, known_by })
        .simulate()
}

#[test]
fn the_crash_of_one_node_is_known_to_all_in_time_and_nobody_else_is_suspected() {
    let sizes =
        effort::sample_size([(10, 10), (100, 1), (300, 1)], [(10, 30), (100, 5), (1_000, 1)]);
    for (nodes, seeds) in sizes {
        for seed in 1..=seeds {
            assert_eq!(crash(nodes, seed).violations, [], "{nodes} nodes, seed {seed}");
        }
    }
}
