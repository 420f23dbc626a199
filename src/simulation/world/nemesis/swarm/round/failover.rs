//! Rounds that strike while two nodes want to lead. Many rules of consensus matter only then, and
//! independent steps hardly ever get there.
//!
//! ```text
//!   interrupted                          contested
//!
//!   old leader | voter | new leader      leader -- voter -- candidate
//!   both are cut off                     they share only a voter, and disks are slow
//! ```
//!
//! Source: Ongaro and Ousterhout 2014, figure 8; Lamport 2001, section 2.4.

use crate::world::fault::Trigger;
use crate::world::nemesis::swarm::choice::FaultChoice;
use crate::world::nemesis::swarm::kinds::{SwarmKind, VictimCount};
use crate::world::nemesis::swarm::round::{
    Composer, RoundPlan, RoundStep, StepLength, Victims, pick,
};

impl Composer<'_> {
    /// `None` if the scenario does not allow its partition.
    pub(super) fn failover(&mut self) -> Option<RoundPlan> {
        let weight = |it: &FaultChoice| match it.kind {
            SwarmKind::PowerFailureOfOne => 4,
            SwarmKind::Reconfigure | SwarmKind::Sides => 2,
            SwarmKind::Crash | SwarmKind::Pause => 1,
            _ => 0,
        };
        let strike = pick(self.choices, weight, self.stream)?;
        let strike = RoundStep::plain(strike, Victims::Same, StepLength::Near, self.stream.word());
        let steps = match strike.strike.count {
            // The request reaches a leader that does not know yet that it is in a minority.
            VictimCount::Drawn => {
                vec![self.of_kind(SwarmKind::Sides, Victims::Minority, StepLength::Near)?, strike]
            }
            _ if self.one_in(3) => self.contested(strike)?,
            _ => self.interrupted(strike)?,
        };
        Some(RoundPlan { steps })
    }

    /// The successor is cut off before it has replicated anything. Then a node restarts that may
    /// have voted for it, or the strike hits whoever gets further.
    fn interrupted(&mut self, strike: RoundStep) -> Option<Vec<RoundStep>> {
        let side = if self.one_in(4) { Victims::Minority } else { Victims::Leader };
        let cut = self.of_kind(SwarmKind::Sides, side, StepLength::Near)?;
        let upon = |it, step| RoundStep { victims: Victims::There, trigger: Some(it), ..step };
        let strike = if strike.strike.restarts() && !self.one_in(4) {
            RoundStep { victims: Victims::Next, length: StepLength::Moment, ..strike }
        } else if self.scope.system.has_setup {
            upon(Trigger::Leadership, strike) // a program claims no commits
        } else {
            upon(Trigger::Commit, strike)
        };
        Some(vec![cut, upon(Trigger::Leadership, cut), strike])
    }

    /// The strike hits the voter, which returns to requests from both sides.
    fn contested(&mut self, strike: RoundStep) -> Option<Vec<RoundStep>> {
        let slow = self.of_kind(SwarmKind::Slower, Victims::All, StepLength::Above);
        let bridge = self.of_kind(SwarmKind::Bridge, Victims::Follower, StepLength::Above)?;
        Some(slow.into_iter().chain([bridge, strike]).collect())
    }
}
