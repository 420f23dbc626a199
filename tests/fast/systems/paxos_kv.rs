//! The behaviour of paxos-kv where it differs from raft-kv.

use std::time::Duration;

use elara_base::claim::Claim;
use elara_base::primitives::distribution::Distribution;
use elara_base::primitives::ids::NodeId;
use elara_base::system::SystemConfig;
use elara_base::trace::{Event, Fact};
use elara_simulation::options::RecordingLevel;
use elara_simulation::world::fault::{ConcreteFault, Target};
use elara_systems::paxos_kv::PaxosKv;
use elara_systems::paxos_kv::description::{description, settings};
use support::builder::SimulationBuilder;

/// An acceptor that has lost its promises must not answer. It could join a second majority, and
/// accept a conflicting value.
#[test]
fn a_node_with_a_wiped_disk_stops_with_a_reason_and_the_others_continue() {
    let settings = settings(&SystemConfig::default_of(&description().into()));
    let restart = Some(Distribution::Constant(Duration::from_millis(100)));
    let outcome = SimulationBuilder::new(move |_| PaxosKv::new(settings.clone()))
        .nodes(3)
        .clients(3, &[("write", 1), ("read", 1)])
        .sessions()
        .fault(
            Duration::from_secs(2),
            ConcreteFault::Wipe { target: Target::Node(NodeId(2)), restart },
        )
        .duration(Duration::from_secs(4))
        .recording(RecordingLevel::Trace)
        .simulate();

    let is_stop_reason = |event: &&Event| {
        event.node == Some(NodeId(2))
            && format!("{:?}", event.fact).contains("its disk lost what it had promised")
    };
    let stopped = outcome.trace.iter().find(is_stop_reason).expect("it says why it stops");

    let later = outcome.trace.iter().filter(|event| event.at > stopped.at);
    let applied = later.filter(|event| matches!(event.fact, Fact::Claimed(Claim::Apply { .. })));
    assert!(applied.count() > 100, "two of three are a majority");
}
