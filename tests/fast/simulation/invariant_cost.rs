//! A check of invariants looks up only the nodes that they read.

use std::any::Any;
use std::cell::Cell;

use elara::prelude::*;
use elara_base::node::host::NodeHost;
use elara_base::node::intervention::InterventionOrder;
use elara_base::node::kernel::KernelHooks;
use elara_checkers::invariant::{Invariant, NodeStates};
use elara_checkers::{Checkers, Verdict, When};
use elara_simulation::Simulation;
use elara_simulation::options::SimulationOptions;
use elara_simulation::world::cluster::Topology;

const NODES: usize = 100;

thread_local! {
    static HANDLERS: Cell<usize> = const { Cell::new(0) };
    static LOOKUPS: Cell<usize> = const { Cell::new(0) };
}

/// Counts its handlers, and how often its memory is looked up. Every other node waits for its disk
/// in each handler.
struct Counted;

impl Node for Counted {
    type Message = ();
    type Timer = ();

    fn on_start(&mut self, ctx: &mut Context<'_, Self>) {
        HANDLERS.set(HANDLERS.get() + 1);
        if ctx.id().0.is_multiple_of(2) {
            Journal::open(&mut ctx.disk(), "journal").expect("the disk works");
        }
        ctx.set_timer((), Duration::from_millis(100));
    }

    fn on_timer(&mut self, (): (), ctx: &mut Context<'_, Self>) {
        self.on_start(ctx);
    }
}

impl KernelHooks<Self> for Counted {
    fn on_intervention(&mut self, _: u32, _: InterventionOrder, _: &mut Context<'_, Self>) {}

    fn memory(&self) -> Option<&dyn Any> {
        LOOKUPS.set(LOOKUPS.get() + 1);
        Some(self)
    }
}

/// The lookups for each handler, rounded down, in a run with three copies of this invariant.
fn lookups_per_handler(when: When, holds: fn(&NodeStates<'_, Counted>) -> bool) -> usize {
    HANDLERS.set(0);
    LOOKUPS.set(0);

    let mut options = SimulationOptions {
        cluster: Topology::of_size(NODES),
        duration: Duration::from_secs(2),
        ..SimulationOptions::default()
    };
    options.workload.clients.clear();
    let invariants = ["a", "b", "c"].map(|name| Invariant::new(name, when, holds));
    let checkers = invariants.iter().fold(Checkers::default(), Checkers::with);
    let host = Box::new(NodeHost::with_kernel_hooks(|_| Counted));

    let outcome = Simulation::with_host(options, host, checkers).run();
    let passed = outcome.verdicts.iter().filter(|(_, verdict)| *verdict == Verdict::Ok);
    assert_eq!(passed.count(), invariants.len(), "{:?}", outcome.violations);
    LOOKUPS.get() / HANDLERS.get()
}

#[test]
fn the_changed_node_is_looked_up_once_for_all_invariants() {
    for when in [When::Always, When::Eventually, When::Sometimes] {
        assert!(lookups_per_handler(when, |nodes| nodes.changed().count() > 0) <= 1, "{when:?}");
    }
}

#[test]
fn a_node_that_is_read_by_its_id_costs_one_lookup() {
    assert!(lookups_per_handler(When::Always, |nodes| nodes.get(NodeId(1)).is_some()) <= 1 + 3);
}

#[test]
fn invariants_that_read_all_nodes_share_one_list() {
    let lookups = lookups_per_handler(When::Always, |nodes| nodes.iter().count() >= NODES / 2);
    assert!((NODES / 2..=NODES + 1).contains(&lookups), "{lookups}");
}
