//! The faults that a *script*, the test code on a node, injects during the run. They are ordinary
//! faults, except that no scenario lists them.

use std::time::Duration;

use elara_base::node::script::{FIRST_SCRIPT_FAULT, LATE_FAULT, ScriptFault, ScriptOrder};
use elara_base::primitives::ids::NodeId;
use elara_base::trace::Stage;

use crate::Simulation;
use crate::faults::{FaultId, ScheduleIndex};
use crate::outcome::FaultOrigin;
use crate::world::fault::{
    ConcreteFault, MachineFault, Partition, PartitionMode, PartitionShape, PowerFailure,
    ScheduledFault, Target,
};

impl Simulation {
    /// Begins or ends a fault for the script that runs on the node `script`.
    pub(crate) fn on_script_order(&mut self, script: NodeId, cause: u64, order: ScriptOrder) {
        // The checkers of liveness rely on a recovery phase without faults.
        if self.lifecycle.is_in_recovery() {
            return self.reach_coverage_point(Some(script), cause, LATE_FAULT);
        }

        match order {
            ScriptOrder::Begin(number, fault) => {
                // A script's first fault postpones the recovery phase, which would heal it.
                if self.faults.running_scripts.insert(script) {
                    self.plan_recovery();
                }
                let fault_id = self.begin_script_fault(to_scenario_fault(fault));
                self.faults.of_scripts.insert((script, number), fault_id);
            }
            ScriptOrder::End(number) => self.end_fault(self.faults.of_scripts[&(script, number)]),
        }
    }

    /// Lets the recovery phase begin, if it has only waited for this script.
    pub(crate) fn on_main_returned(&mut self, host: NodeId) {
        if self.faults.running_scripts.remove(&host) {
            self.plan_recovery();
        }
    }

    /// Begins a script's fault at once, and enters the phase `Chaos` if the run is still calm.
    /// Returns the id that ends the fault.
    fn begin_script_fault(&mut self, fault: ConcreteFault) -> FaultId {
        if self.is_phase_due(Stage::Chaos) {
            self.enter_phase(Stage::Chaos);
        }

        let index = FIRST_SCRIPT_FAULT + self.options.script_faults.len() as ScheduleIndex;
        self.options.script_faults.push(ScheduledFault::new(self.now, fault));

        let fault_id = self.faults.spans.len() as FaultId;
        assert!(self.begin_fault(index), "a script names its nodes");
        assert_eq!(self.faults.spans[fault_id as usize].origin, FaultOrigin::Script);
        fault_id
    }
}

/// The fault of a script, as a scenario would state it.
fn to_scenario_fault(fault: ScriptFault) -> ConcreteFault {
    let sides = |groups: [Vec<NodeId>; 2]| {
        PartitionShape::Sides(groups.iter().map(|nodes| Target::of(nodes)).collect())
    };
    let partition = |shape, mode| {
        ConcreteFault::Partition(Partition { shape, mode, flapping: None, keeps_in_flight: false })
    };

    match fault {
        ScriptFault::Partition(groups) => partition(sides(groups), PartitionMode::Cut),
        ScriptFault::Hold(groups) => partition(sides(groups), PartitionMode::Stalled),
        ScriptFault::OneWay([from, to]) => {
            let shape = PartitionShape::OneWay(Target::of(&from), Target::of(&to));
            partition(shape, PartitionMode::Cut)
        }
        ScriptFault::Crash(nodes) => {
            ConcreteFault::Crash { target: Target::of(&nodes), restart: None }
        }
        ScriptFault::PowerFailure(nodes) => {
            let brief = PowerFailure::of(Target::of(&nodes), Duration::ZERO);
            ConcreteFault::PowerFailure(PowerFailure { restart: None, ..brief })
        }
        ScriptFault::Pause(nodes) => MachineFault::Pause.on(Target::of(&nodes)),
        ScriptFault::Restart(nodes) => ConcreteFault::Restart { target: Target::of(&nodes) },
        ScriptFault::Heal => ConcreteFault::Heal { target: Target::All },
    }
}
