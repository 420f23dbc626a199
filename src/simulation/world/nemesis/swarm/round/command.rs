//! Rounds that inject a fault while an operator's command is in progress. A compaction or a
//! defragmentation rewrites files in many steps, and a server must recover from a crash between any
//! two of them.

use crate::world::fault::Trigger;
use crate::world::nemesis::swarm::choice::FaultChoice;
use crate::world::nemesis::swarm::round::{
    RoundGenerator, RoundPlan, RoundStep, StepLength, StepStart, Victims, pick,
};

impl RoundGenerator<'_> {
    /// The command, followed by a fault if the scenario allows any.
    pub(super) fn interrupted_command(&mut self, command: FaultChoice) -> RoundPlan {
        let first = RoundStep::plain(command, self.victims(command, false), StepLength::Moment, 0);
        let weight = |choice: &FaultChoice| match choice {
            _ if choice.is_command() => 0,
            _ if choice.restarts() => 3 * choice.weight,
            _ => choice.weight,
        };
        let fault = pick(self.choices, weight, self.stream).map(|fault| {
            let mut step = RoundStep { start: StepStart::AtOnce, ..self.step(fault, Some(&first)) };
            if fault.restarts() {
                step.trigger = Some(Trigger::DiskOperation(8 << self.stream.below(4)));
            }
            if !fault.targets_whole_cluster()
                && (step.victims == Victims::TriggerNode || self.one_in(2))
            {
                step.victims = Victims::Same;
            }
            step
        });
        RoundPlan { steps: [first].into_iter().chain(fault).collect() }
    }
}
