//! What a user expects of hickory-resolver. Each release has a copy of this module.

use std::net::{IpAddr, Ipv4Addr};
use std::time::Duration;

use elara_tokio::Cluster;
use rand::seq::SliceRandom;
use tokio::time::{Instant, sleep, timeout};

use super::hickory::TokioResolver;
use super::hickory::config::{LookupIpStrategy, ResolverOpts};
use crate::dns::server::serve;
use crate::{FAULTS, SLACK};

const TIMEOUT: Duration = Duration::from_millis(500);
const RETRIES: u32 = 2;

fn resolver(servers: impl Iterator<Item = IpAddr>) -> TokioResolver {
    let mut options = ResolverOpts::default();
    options.timeout = TIMEOUT;
    options.attempts = RETRIES as usize;
    options.ip_strategy = LookupIpStrategy::Ipv4Only;
    super::resolver(&servers.collect::<Vec<_>>(), options)
}

/// Fails if the resolver does, and panics if its answer is wrong.
async fn look_up(resolver: &TokioResolver, number: u32) -> elara_tokio::Result {
    let answer = resolver.lookup_ip(format!("host{number}.test.")).await?;
    assert_eq!(answer.iter().collect::<Vec<_>>(), [Ipv4Addr::from(number)]);
    Ok(())
}

fn servers() -> Cluster {
    elara_tokio::service(async |_| serve().await).nodes(3..=5)
}

pub fn one_server_is_enough() -> Cluster {
    servers().script("client", async |sim| {
        let resolver = resolver(sim.host().nodes());
        for number in 0..10 {
            let mut nodes = sim.nodes();
            nodes.shuffle(&mut rand::rng());
            nodes.truncate(rand::random_range(1..nodes.len()));

            let cut = sim.partition("client", nodes).await;
            let result = look_up(&resolver, number).await;
            assert!(result.is_ok(), "a look-up fails although a server is reachable: {result:?}");
            cut.heal().await;
        }
        Ok(())
    })
}

pub fn a_look_up_ends_in_time() -> Cluster {
    let cluster = servers().script("client", async |sim| {
        let resolver = resolver(sim.host().nodes());
        let start = Instant::now();
        for number in (0..).take_while(|_| start.elapsed() < FAULTS) {
            let limit = (1 + RETRIES) * TIMEOUT + SLACK;
            let attempt = timeout(limit, look_up(&resolver, number)).await;
            assert!(attempt.is_ok(), "a look-up outlasts the timeouts of all its attempts");
            sleep(TIMEOUT / 2).await;
        }
        Ok(())
    });
    cluster.set("nemesis=swarm")
}
