//! The rules of the network, one for each test.

mod chance;
mod explicit;
mod faults;
mod recovery;

use std::time::Duration;

use elara_base::primitives::distribution::Distribution;
use elara_base::primitives::ids::NodeId;
use elara_base::primitives::random::Probability;
use elara_base::trace::LinkSet;

use super::*;
use crate::world::cluster::Region;

const A: Endpoint = Endpoint(0);
const B: Endpoint = Endpoint(1);
const C: Endpoint = Endpoint(2);
const MILLI: Duration = Duration::from_millis(1);
const SIZE: usize = 100;

fn at(millis: u64) -> Instant {
    Instant::from_nanos(millis * 1_000_000)
}

fn percent(percent: u64) -> Probability {
    Probability::per_million(percent * 10_000)
}

/// Three nodes without clients, with these properties on every link.
fn network(link: LinkOptions) -> Network {
    network_of(3, link)
}

fn network_of(size: usize, link: LinkOptions) -> Network {
    let options = NetworkOptions { link, ..NetworkOptions::default() };
    Network::new(42, &Topology::of_size(size), &options, &[])
}

fn send(network: &mut Network, now: Instant, from: Endpoint, to: Endpoint) -> SendResult {
    network.send(now, Envelope { from, to, kind: "message", size: SIZE })
}

/// The arrival of a message that is certain to arrive.
fn arrival(sent: SendResult) -> Instant {
    match sent.outcome {
        SendOutcome::Deliver { at, .. } => at,
        other => panic!("{other:?}"),
    }
}

fn links(network: &Network, pairs: &[(Endpoint, Endpoint)]) -> LinkSet {
    let mut links = LinkSet::empty(network.endpoints().len());
    for &(from, to) in pairs {
        links.insert(from, to);
    }
    links
}

fn begin(network: &mut Network, id: u32, pairs: &[(Endpoint, Endpoint)], impairment: Impairment) {
    let links = links(network, pairs);
    network.begin_fault(id, LinkEffect { links, impairment });
}

const CUT: Impairment = Impairment::Cut(InFlight::Affected);
const STALL: Impairment = Impairment::Stalled(InFlight::Affected);
const CUT_LOSS: SendOutcome = SendOutcome::Lost(LossReason::Cut);

fn constant(millis: u64) -> LinkOptions {
    let delay = Distribution::Constant(Duration::from_millis(millis));
    LinkOptions { delay, ..LinkOptions::default() }
}
