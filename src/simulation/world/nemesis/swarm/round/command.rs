//! Rounds that strike while an operator's command is in progress. A compaction or a defragmentation
//! rewrites files in many steps, and a server must recover from between any two of them.

use crate::world::fault::Trigger;
use crate::world::nemesis::swarm::choice::FaultChoice;
use crate::world::nemesis::swarm::round::{
    Composer, Cue, RoundPlan, RoundStep, StepLength, Victims, pick,
};

impl Composer<'_> {
    /// The command, and a strike if the scenario allows any.
    pub(super) fn interrupted_command(&mut self, command: FaultChoice) -> RoundPlan {
        let first = RoundStep::plain(command, self.victims(command, false), StepLength::Moment, 0);
        let weight = |choice: &FaultChoice| match choice {
            _ if choice.is_command() => 0,
            _ if choice.restarts() => 3 * choice.weight,
            _ => choice.weight,
        };
        let strike = pick(self.choices, weight, self.stream).map(|strike| {
            let mut step = RoundStep { cue: Cue::AtOnce, ..self.step(strike, Some(&first)) };
            if strike.restarts() {
                step.trigger = Some(Trigger::DiskOperation(8 << self.stream.below(4)));
            }
            if !strike.strikes_any_kind() && (step.victims == Victims::There || self.one_in(2)) {
                step.victims = Victims::Same;
            }
            step
        });
        RoundPlan { steps: [first].into_iter().chain(strike).collect() }
    }
}
