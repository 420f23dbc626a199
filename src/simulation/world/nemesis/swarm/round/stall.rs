//! Rounds that kill a server while one of its threads is stalled. If the other threads acknowledge
//! work that the stalled thread has not done yet, the restart loses that work.

use crate::world::fault::{EventFilter, Trigger};
use crate::world::nemesis::swarm::choice::FaultChoice;
use crate::world::nemesis::swarm::kinds::SwarmKind;
use crate::world::nemesis::swarm::round::{
    RoundGenerator, RoundPlan, RoundStep, StepLength, Victims, pick,
};

impl RoundGenerator<'_> {
    /// `None` if the scenario does not allow both faults.
    pub(super) fn interrupted_stall(&mut self) -> Option<RoundPlan> {
        let stall = self.of_kind(SwarmKind::PauseThread, Victims::Leader, StepLength::Short)?;
        let weight = |choice: &FaultChoice| {
            if choice.restarts() && !choice.targets_whole_cluster() { choice.weight } else { 0 }
        };
        let fault = pick(self.choices, weight, self.stream)?;
        let fault = RoundStep::plain(fault, Victims::Same, StepLength::Moment, self.stream.word());
        let reply = Trigger::Event { filter: EventFilter::Message("reply"), node: None, nth: 3 };
        Some(RoundPlan { steps: vec![stall, RoundStep { trigger: Some(reply), ..fault }] })
    }
}
