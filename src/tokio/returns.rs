//! Checks that the main functions of hosts return, where the test depends on it.
//!
//! A script that hangs has not made its assertions. And invariants cannot see a node whose service
//! hangs during start-up, so they would hold without checking that node.

use std::collections::BTreeSet;

use elara::checker::{
    Awaited, Checker, Event, Fact, Instant, Interest, Property, Verdict, Violation, When,
};
use elara_base::node::script::{FIRST_SCRIPT_FAULT, LATE_FAULT, RETURNED};
use elara_base::primitives::ids::NodeId;
use elara_base::trace::{Milestone, Stage};

#[derive(Default)]
pub(crate) struct MainReturns {
    /// The hosts whose scripts have not finished.
    scripts: Vec<NodeId>,
    /// The number of nodes at which invariants look.
    watched: u32,
    /// The watched nodes that run, but whose service has not returned its state yet.
    starting: BTreeSet<NodeId>,
    /// The faults of scripts that are in effect.
    active_faults: BTreeSet<u32>,
    /// Whether the run has reached its time limit, instead of ending early.
    is_complete: bool,
}

impl MainReturns {
    /// A checker that waits for the main functions of the hosts in `scripts`, and of the first
    /// `watched` nodes, whose states invariants need.
    pub fn new(scripts: Vec<NodeId>, watched: u32) -> Self {
        Self { scripts, watched, ..Self::default() }
    }
}

/// The violation for a test script that still uses faults in the recovery phase, which heals all
/// faults. `script` is its host.
fn late_fault_violation(at: Instant, script: NodeId) -> Violation {
    let problem = format!("the recovery phase ends all faults, but {script} is not done with them");
    Violation::new(at, format!("{problem}: its script hangs, or it needs a longer `duration`"))
}

impl Checker for MainReturns {
    fn property(&self) -> Property {
        Property {
            about: "Each script finishes, and each service that has invariants returns its state.",
            // Otherwise a test of safety alone would pass without its assertions.
            ..Property::new("main-returns", When::Always)
        }
    }

    /// Subscribes to starts, stops and faults, and to coverage points, one of which signals that a
    /// main function has returned.
    fn interest(&self) -> Interest {
        Interest::FAULTS.and(Fact::Covered(RETURNED).class())
    }

    /// Tracks which main functions have yet to return. It fails if a test script still uses faults
    /// in the recovery phase, which heals them all.
    fn observe(&mut self, event: &Event) -> Result<(), Violation> {
        match (&event.fact, event.node) {
            (Fact::Recovery(Milestone::LimitPassed), _) => self.is_complete = true,
            (&Fact::FaultBegan { index: index @ FIRST_SCRIPT_FAULT.., .. }, _) => {
                self.active_faults.insert(index);
            }
            (Fact::FaultEnded { index, .. }, _) => _ = self.active_faults.remove(index),
            (Fact::PhaseBegan(Stage::Recovery), _) if !self.active_faults.is_empty() => {
                if let Some(&script) = self.scripts.first() {
                    return Err(late_fault_violation(event.at, script));
                }
            }
            // A script has asked for a fault after the recovery phase began.
            (Fact::Covered(LATE_FAULT), Some(script)) => {
                return Err(late_fault_violation(event.at, script));
            }
            (Fact::Started { .. }, Some(node)) if node.0 < self.watched => {
                self.starting.insert(node);
            }
            (Fact::Stopped(_), Some(node)) => _ = self.starting.remove(&node),
            (Fact::Covered(RETURNED), Some(node)) => {
                self.scripts.retain(|host| *host != node);
                self.starting.remove(&node);
            }
            _ => {}
        }
        Ok(())
    }

    /// Asks the run to go on while a test script is unfinished or a service is still starting.
    fn awaits(&self, _: Instant) -> Option<Awaited> {
        let is_running = !self.scripts.is_empty() || !self.starting.is_empty();
        is_running.then_some(Awaited::Nodes)
    }

    /// An unfinished script is a violation, if the run has had its full time. A service that is
    /// still starting only makes the verdict unknown.
    fn finish(&mut self, end: Instant) -> Verdict {
        match (self.scripts.first(), self.starting.first()) {
            (None, None) => Verdict::Ok,
            _ if !self.is_complete => Verdict::Unknown("the run has ended early".to_owned()),
            (Some(host), _) => {
                let problem = format!("the script of {host} has not finished when the run ends");
                let causes = "it hangs, or it needs a longer `duration`";
                Verdict::Violation(Violation::new(end, format!("{problem}: {causes}")))
            }
            (None, Some(node)) => Verdict::Unknown(format!(
                "invariants cannot see {node}, because its service has not returned since its start"
            )),
        }
    }
}
