//! Rounds that kill a server while one of its threads is stalled. If the other threads answer for
//! work that this one has not done yet, the restart loses what they have acknowledged.

use crate::world::fault::{Trigger, TriggerSign};
use crate::world::nemesis::swarm::choice::FaultChoice;
use crate::world::nemesis::swarm::kinds::SwarmKind;
use crate::world::nemesis::swarm::round::{
    Composer, RoundPlan, RoundStep, StepLength, Victims, pick,
};

impl Composer<'_> {
    /// `None` if the scenario does not allow both faults.
    pub(super) fn interrupted_stall(&mut self) -> Option<RoundPlan> {
        let stall = self.of_kind(SwarmKind::PauseThread, Victims::Leader, StepLength::Below)?;
        let weight = |choice: &FaultChoice| {
            if choice.restarts() && !choice.strikes_any_kind() { choice.weight } else { 0 }
        };
        let strike = pick(self.choices, weight, self.stream)?;
        let strike =
            RoundStep::plain(strike, Victims::Same, StepLength::Moment, self.stream.word());
        let reply = Trigger::Sign { sign: TriggerSign::Message("reply"), node: None, nth: 3 };
        Some(RoundPlan { steps: vec![stall, RoundStep { trigger: Some(reply), ..strike }] })
    }
}
