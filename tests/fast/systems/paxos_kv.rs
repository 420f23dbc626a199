//! The behaviour of paxos-kv where it differs from raft-kv.

use std::time::Duration;

use elara_base::primitives::distribution::Distribution;
use elara_base::primitives::ids::NodeId;
use elara_base::system::SystemConfig;
use elara_simulation::options::RecordingLevel;
use elara_simulation::world::fault::{Fault, Target};
use elara_systems::paxos_kv::PaxosKv;
use elara_systems::paxos_kv::description::{DESCRIPTION, settings};

use crate::common::builder::SimulationBuilder;

/// An acceptor that does not know what it promised must not answer: it would be a majority's
/// missing node, and say yes twice.
#[test]
fn a_node_whose_disk_was_replaced_stops_and_says_why_and_the_others_go_on() {
    let settings = settings(&SystemConfig::default_of(&DESCRIPTION));
    let restart = Some(Distribution::Constant(Duration::from_millis(100)));
    let outcome = SimulationBuilder::new(move |_| PaxosKv::new(settings.clone()))
        .nodes(3)
        .clients(3, &[("write", 1), ("read", 1)])
        .sessions()
        .fault(Duration::from_secs(2), Fault::Wipe { target: Target::Node(NodeId(2)), restart })
        .duration(Duration::from_secs(4))
        .recording(RecordingLevel::Trace)
        .simulate();
    let says = |event: &elara_base::trace::Event| {
        event.node == Some(NodeId(2))
            && format!("{:?}", event.fact).contains("its disk lost what it had promised")
    };
    let stopped = outcome.trace.iter().find(|event| says(event)).expect("it says why it stops");
    let later = |event: &&elara_base::trace::Event| event.at > stopped.at;
    let applied = outcome.trace.iter().filter(later).filter(|event| {
        matches!(
            event.fact,
            elara_base::trace::Fact::Claimed(elara_base::claim::Claim::Apply { .. })
        )
    });
    assert!(applied.count() > 100, "two of three are a majority");
}
