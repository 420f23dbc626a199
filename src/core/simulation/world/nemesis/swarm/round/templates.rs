//! Hand-written *rounds* (short sequences of faults), for situations that random round faults
//! rarely reach. A template returns `None` if the scenario does not allow the faults that it needs.
//!
//! `of_kind` plans one fault of a given kind. `SwarmKind::Sides` is a partition into two sides.

use elara_base::system::SwarmKind;

use crate::world::fault::Trigger;
use crate::world::nemesis::swarm::choice::FaultChoice;
use crate::world::nemesis::swarm::kinds::VictimCount;
use crate::world::nemesis::swarm::round::{
    FaultLength, FaultStart, RESTART_BOOST, RoundFault, RoundGenerator, RoundPlan, RoundPosition,
    UPON_REPLY, Victims, pick, weight_if,
};

/// One failover in this many is contested. The others are interrupted.
const CONTESTED_ONE_IN: u64 = 3;

impl RoundGenerator<'_> {
    /// Injects a fault while two nodes compete for leadership. Many consensus rules matter only
    /// then.
    ///
    /// ```text
    ///   interrupted                          contested
    ///
    ///   old leader | voter | new leader      leader -- voter -- candidate
    ///   both are cut off                     they share only a voter, and disks are slow
    /// ```
    ///
    /// Source: Ongaro and Ousterhout 2014, figure 8; Lamport 2001, section 2.4.
    pub(super) fn failover(&mut self) -> Option<RoundPlan> {
        let weight = |choice: &FaultChoice| match choice.kind {
            SwarmKind::PowerFailureOfOne => 4,
            SwarmKind::Reconfigure | SwarmKind::Sides => 2,
            SwarmKind::Crash | SwarmKind::Pause => 1,
            _ => 0,
        };
        let fault = pick(self.choices, weight, self.stream)?;
        let last = RoundFault::plain(fault, Victims::Same, FaultLength::Medium, self.stream.word());

        let round_faults = match last.fault.count {
            // Of the kinds above, only a reconfiguration selects its own nodes. Its request reaches
            // a leader that does not know yet that it is in a minority.
            VictimCount::SelfSelected => {
                vec![self.of_kind(SwarmKind::Sides, Victims::Minority, FaultLength::Medium)?, last]
            }
            _ if self.one_in(CONTESTED_ONE_IN) => self.contested_failover(last)?,
            _ => self.interrupted_failover(last)?,
        };
        Some(RoundPlan { round_faults })
    }

    /// Partitions the new leader before it has replicated anything. Then `last` restarts a node
    /// that may have voted for it, or targets the next node to lead or commit.
    fn interrupted_failover(&mut self, last: RoundFault) -> Option<Vec<RoundFault>> {
        let side = if self.one_in(4) { Victims::Minority } else { Victims::Leader };
        let cut = self.of_kind(SwarmKind::Sides, side, FaultLength::Medium)?;

        let upon = |trigger, planned| RoundFault {
            victims: Victims::TriggerNode,
            trigger: Some(trigger),
            ..planned
        };
        let last = if last.fault.restarts() && !self.one_in(4) {
            RoundFault { victims: Victims::Next, length: FaultLength::Moment, ..last }
        } else if self.scope.system.host.has_claims() {
            upon(Trigger::Commit, last)
        } else {
            upon(Trigger::Leadership, last)
        };
        // The first cut deposes the old leader, and the second hits its successor.
        Some(vec![cut, upon(Trigger::Leadership, cut), last])
    }

    /// Lets two rivals share one voter. `last` targets that voter, which comes back to requests
    /// from both sides.
    fn contested_failover(&mut self, last: RoundFault) -> Option<Vec<RoundFault>> {
        let slow = self.of_kind(SwarmKind::Slower, Victims::All, FaultLength::Long);
        let bridge = self.of_kind(SwarmKind::Bridge, Victims::Follower, FaultLength::Long)?;
        Some(slow.into_iter().chain([bridge, last]).collect())
    }

    /// Kills a server while one of its threads is stalled. If the other threads acknowledge work
    /// that the stalled thread has not done yet, the restart loses that work.
    pub(super) fn interrupted_stall(&mut self) -> Option<RoundPlan> {
        let stall = self.of_kind(SwarmKind::PauseThread, Victims::Leader, FaultLength::Short)?;

        let weight = |choice: &FaultChoice| {
            weight_if(choice.restarts() && !choice.targets_whole_cluster(), choice.weight)
        };
        let fault = pick(self.choices, weight, self.stream)?;
        let kill = RoundFault::plain(fault, Victims::Same, FaultLength::Moment, self.stream.word());
        Some(RoundPlan {
            round_faults: vec![stall, RoundFault { trigger: Some(UPON_REPLY), ..kill }],
        })
    }

    /// Runs an operator's command, and injects a fault while it is in progress. A compaction or a
    /// defragmentation rewrites files in many writes, and a server must recover from a crash
    /// between any two of them.
    pub(super) fn interrupted_command(&mut self, command: FaultChoice) -> RoundPlan {
        let victims = self.victims(command, RoundPosition::First);
        // A command has no random parameters, so their seed is simply 0.
        let first = RoundFault::plain(command, victims, FaultLength::Moment, 0);

        let weight = |choice: &FaultChoice| {
            let boost = if choice.restarts() { RESTART_BOOST } else { 1 };
            weight_if(!choice.is_command(), boost * choice.weight)
        };
        let Some(fault) = pick(self.choices, weight, self.stream) else {
            return RoundPlan { round_faults: vec![first] };
        };

        let mut second =
            RoundFault { start: FaultStart::AtOnce, ..self.round_fault(fault, Some(&first)) };
        if fault.restarts() {
            second.trigger = Some(Trigger::DiskOperation(self.stream.one_of(&[8, 16, 32, 64])));
        }
        if !fault.targets_whole_cluster()
            && (second.victims == Victims::TriggerNode || self.one_in(2))
        {
            second.victims = Victims::Same;
        }
        RoundPlan { round_faults: vec![first, second] }
    }
}
