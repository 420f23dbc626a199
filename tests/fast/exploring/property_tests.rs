//! A property test derives its default scenario as seldom as it can, and each case is still the run
//! that its seed gives alone.

use std::sync::atomic::{AtomicU64, Ordering};

use elara::prelude::*;
use elara::run::{RunOptions, run_on};
use elara_proptest::cases;
use proptest::prelude::*;
use proptest::test_runner::{Config, RngSeed, TestRunner};

/// Broadcasts a heartbeat with this period.
#[derive(Debug)]
struct Beating(Duration);

impl Node for Beating {
    type Message = ();
    type Timer = ();

    fn on_start(&mut self, ctx: &mut Context<'_, Self>) {
        ctx.set_timer((), self.0);
    }

    fn on_timer(&mut self, (): (), ctx: &mut Context<'_, Self>) {
        ctx.broadcast(&());
        ctx.set_timer((), self.0);
    }
}

fn runner(cases: u32) -> TestRunner {
    let rng_seed = RngSeed::Fixed(1);
    TestRunner::new(Config { cases, rng_seed, failure_persistence: None, ..Config::default() })
}

fn with_invariant(cluster: Cluster<Beating>) -> Cluster<Beating> {
    cluster.always("beats", |nodes| nodes.iter().all(|node| !node.0.is_zero()))
}

#[test]
fn the_cases_of_one_cluster_share_its_scenario() {
    // Only the runs that measure the timers have five nodes, because each case asks for two.
    static MEASUREMENTS: AtomicU64 = AtomicU64::new(0);
    let build = |config: &NodeConfig| {
        if config.id() == NodeId(4) {
            MEASUREMENTS.fetch_add(1, Ordering::Relaxed);
        }
        Beating(Duration::from_millis(50))
    };
    let check = |case: elara_proptest::Case, cluster: &Cluster<Beating>| {
        case.set("cluster.nodes=2").check(cluster).map(drop)
    };

    _ = with_invariant(Cluster::of(2..=5, build)).scenario();
    let of_one_scenario = MEASUREMENTS.swap(0, Ordering::Relaxed);
    assert!(of_one_scenario > 0);

    let built_anew =
        |case| check(case, &with_invariant(Cluster::of(2..=5, build)).shares("MEASUREMENTS"));
    runner(4).run(&cases(), built_anew).unwrap();
    assert_eq!(MEASUREMENTS.swap(0, Ordering::Relaxed), of_one_scenario);

    let period = Duration::from_millis(20);
    let capturing = with_invariant(Cluster::of(2..=5, move |config| {
        build(config);
        Beating(period)
    }))
    .shares("MEASUREMENTS");
    runner(4).run(&cases(), |case| check(case, &capturing)).unwrap();
    assert_eq!(MEASUREMENTS.swap(0, Ordering::Relaxed), of_one_scenario);
}

#[test]
fn a_cluster_that_depends_on_another_argument_gets_its_own_scenario() {
    let variants: [fn(bool) -> Cluster<Beating>; 3] = [
        |is_slow| {
            let period = Duration::from_millis(if is_slow { 5_000 } else { 50 });
            Cluster::of(2, move |_| Beating(period))
        },
        |is_slow| {
            if is_slow {
                return Cluster::of(2, |_| Beating(Duration::from_secs(5)));
            }
            Cluster::of(2, |_| Beating(Duration::from_millis(50)))
        },
        |is_slow| {
            let delay = if is_slow { "network.delay=9ms" } else { "network.delay=1ms" };
            Cluster::of(2, |_| Beating(Duration::from_millis(50))).set(delay)
        },
    ];

    for cluster_of in variants {
        let result = runner(1).run(&cases(), |case| {
            for is_slow in [false, true] {
                let cluster = with_invariant(cluster_of(is_slow));
                let options = RunOptions { seed: Some(case.seed()), ..RunOptions::default() };
                let alone = run_on(&cluster, &cluster.scenario(), &options)?;
                prop_assert_eq!(case.check(&cluster)?.digest, alone.digest);
            }
            Ok(())
        });
        result.unwrap();
    }
}
