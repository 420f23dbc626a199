//! The assumptions of a replicated system, and whether faults violated them. The same rule holds
//! back random faults, and checks a run afterwards.
//!
//! A replicated system survives damage to a minority of its disks: checksums reveal it, and the
//! others repair what was lost. If half of the voters or more have damaged disks, the intact ones
//! are not a majority, and no design can repair every loss. Source for what replication can repair:
//! Alagappan et al. 2018 (Protocol-Aware Recovery for Consensus-Based Storage).
//!
//! A single disk violates an assumption if it loses the newest records after a sync has reported
//! them as durable. Its node cannot notice that, and votes as if nothing was missing. So the
//! cluster may elect a leader that lacks acknowledged writes.
//!
//! The rule applies to the initial members and to the members of each reconfiguration, because the
//! simulator cannot tell when a new configuration takes effect.
//!
//! An empty or restored disk counts as damage only until it is repaired: its node restarts, is
//! readmitted and catches up. Repair needs time without other faults, because a partitioned
//! majority cannot repair a node. Silent corruption is never repaired, because it may stay
//! undetected.
//!
//! Reported errors break no assumption. The system must cope with a failed sync, a full disk and a
//! read error. A power failure loses nothing that was synced.

use std::time::Duration;

use elara_base::primitives::ids::NodeId;
use elara_base::primitives::sorted::SortedSet;
use elara_base::primitives::time::Instant;
use elara_base::system::Assumption;

use crate::world::fault::{
    ClockEffect, ConcreteFault, DataEffect, FaultRole, MachineFault, RepairDelay,
};

const CLOCK_BOUND_EXCEEDED: &str = "the error of a clock may exceed its stated bound, but the \
    system relies on the error bounds of its clocks";

const LYING_DISK: &str = "a disk that lies about syncs may lose acknowledged data when power \
    fails, and no node can notice that";

/// The reason why a run breaks the limit `may_stop` of a kind of node.
pub const TOO_MANY_DOWN: &str =
    "more nodes were down or recovering at once than `may_stop` of their kind allows";

/// The limits for random faults.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Budget {
    /// Random faults must not violate an assumption: those that would are held back.
    #[default]
    Assumptions,
    /// No limit. Only safety is checked then.
    Unlimited,
}

/// The assumptions of the system.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Assumptions {
    /// The voters at the start of the run.
    pub voters: SortedSet<NodeId>,
    /// The nodes of each further kind, which need a majority of intact disks too.
    pub other_kinds: Vec<SortedSet<NodeId>>,
    /// Further assumptions that the system declares.
    pub relies_on: Vec<Assumption>,
    /// Whether the clocks' error may exceed their reported bound even without faults.
    pub clocks_understate: bool,
    /// The longest time that replication takes to fill an empty disk, with the node up and no other
    /// fault.
    pub repair: Duration,
}

/// A period in which a fault was active.
#[derive(Clone, Copy, Debug)]
pub struct PastFault<'a> {
    /// The fault.
    pub fault: &'a ConcreteFault,
    /// The nodes that it affected.
    pub nodes: &'a [NodeId],
    /// When it began.
    pub from: Instant,
    /// When it ended; in the future while it lasts.
    pub to: Instant,
}

/// A violated assumption.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BrokenAssumption {
    /// When it was violated.
    pub at: Instant,
    /// The assumption, and how it was violated, for the report.
    pub reason: String,
}

/// A power failure that lost data which a sync had reported as durable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SilentLoss {
    /// When power failed.
    pub at: Instant,
    /// The node with this disk.
    pub node: NodeId,
}

impl From<&SilentLoss> for BrokenAssumption {
    fn from(&SilentLoss { at, node }: &SilentLoss) -> Self {
        let reason = format!(
            "when power failed at {node}, its disk lost data that a sync had reported as durable, \
             and no node can notice that"
        );
        Self { at, reason }
    }
}

impl Assumptions {
    /// The first assumption that these faults violated. The faults are in the order in which they
    /// began.
    #[must_use]
    pub fn broken_by(&self, faults: &[PastFault<'_>]) -> Option<BrokenAssumption> {
        if self.clocks_understate && self.relies_on.contains(&Assumption::BoundedClockError) {
            return Some(BrokenAssumption {
                at: Instant::ZERO,
                reason: CLOCK_BOUND_EXCEEDED.to_owned(),
            });
        }

        // Each set needs a majority of intact disks: the initial voters, the nodes of each further
        // kind, and the members of each reconfiguration so far.
        let mut voter_sets = vec![self.voters.clone()];
        voter_sets.extend_from_slice(&self.other_kinds);
        let mut damages: Vec<PastFault<'_>> = Vec::new();
        for (index, current) in faults.iter().enumerate() {
            if let Some(reason) = unsurvivable_reason(&self.relies_on, current.fault) {
                return Some(BrokenAssumption { at: current.from, reason: reason.to_owned() });
            }

            let traits = current.fault.traits();
            if !traits.threatens_majority() {
                continue;
            }
            if traits.role == FaultRole::MembershipChange {
                voter_sets.push(current.nodes.iter().copied().collect());
            } else {
                damages.push(*current);
            }

            let until_now = &faults[..=index];
            let unrepaired: Vec<&PastFault<'_>> = damages
                .iter()
                .filter(|damage| !self.is_repaired(damage, until_now, current.from))
                .collect();
            let damaged: SortedSet<NodeId> =
                unrepaired.iter().flat_map(|damage| damage.nodes).copied().collect();

            let lacks_intact_majority = |voters: &&SortedSet<NodeId>| {
                let count = voters.intersection(&damaged).count();
                // Half is enough: two intact disks of four are not a majority.
                !voters.is_empty() && 2 * count >= voters.len()
            };
            if let Some(voters) = voter_sets.iter().find(lacks_intact_majority) {
                let kinds =
                    unrepaired.iter().flat_map(|damage| silent_damage(damage.fault)).collect();
                return Some(BrokenAssumption {
                    at: current.from,
                    reason: describe_damage(voters, &damaged, &kinds),
                });
            }
        }
        None
    }

    /// Whether a replaced disk is repaired at `now`: its node has been up for the repair time
    /// without other `faults`.
    pub(crate) fn is_repaired(
        &self,
        damage: &PastFault<'_>,
        faults: &[PastFault<'_>],
        now: Instant,
    ) -> bool {
        if !damage.fault.traits().data.replaces_disk() || damage.to > now {
            return false;
        }

        // Look for a gap of `self.repair` between the faults, which are ordered by their starts.
        let mut fault_free_since = damage.to;
        for other in faults {
            if fault_free_since + self.repair <= other.from.min(now) {
                break;
            }
            fault_free_since = fault_free_since.max(blocks_repair_until(other));
        }
        fault_free_since + self.repair <= now
    }
}

/// Why the nemesis must never inject this fault into a system with these assumptions; `None` if it
/// may.
pub(crate) fn exclusion_reason(
    relies_on: &[Assumption],
    fault: &ConcreteFault,
) -> Option<&'static str> {
    if fault.traits().has_lying_sync {
        return Some(LYING_DISK);
    }
    unsurvivable_reason(relies_on, fault)
}

/// Why a system with these assumptions cannot survive this fault on even one node; `None` if it
/// can.
fn unsurvivable_reason(relies_on: &[Assumption], fault: &ConcreteFault) -> Option<&'static str> {
    use Assumption::{
        BoundedClockError, DurableDisks, FixedMembers, NoRestoredDisks, NoWipedDisks,
    };

    let traits = fault.traits();
    relies_on.iter().find_map(|assumption| match (assumption, traits.data) {
        (FixedMembers, _) if traits.role == FaultRole::MembershipChange => {
            Some("a reconfiguration was due, but the system relies on fixed members")
        }
        (NoWipedDisks | DurableDisks, DataEffect::Emptied) => Some(
            "a disk was replaced by an empty one, but the system relies on the data on its disks",
        ),
        (NoWipedDisks | NoRestoredDisks | DurableDisks, DataEffect::Reverted) => Some(
            "a disk was replaced by an older copy, but the system relies on the data on its disks",
        ),
        (DurableDisks, DataEffect::Corrupted) => {
            Some("a disk may have lost or changed durable data, and the system relies on all disks")
        }
        (BoundedClockError, _) if traits.clock != ClockEffect::None => Some(CLOCK_BOUND_EXCEEDED),
        _ => None,
    })
}

/// The time until which a fault may prevent the repair of other nodes.
fn blocks_repair_until(past: &PastFault<'_>) -> Instant {
    match past.fault.traits().blocks_repair {
        RepairDelay::None => Instant::ZERO,
        RepairDelay::WhileActive => past.to,
        RepairDelay::Unbounded => Instant::MAX,
    }
}

/// The reason, for the report, why these voters lack a majority of intact disks. `kinds` names the
/// damage, such as `wipe` or `bit-rot`.
fn describe_damage(
    voters: &SortedSet<NodeId>,
    damaged: &SortedSet<NodeId>,
    kinds: &SortedSet<&'static str>,
) -> String {
    let names: Vec<String> = voters.intersection(damaged).map(ToString::to_string).collect();
    let kinds: Vec<&str> = kinds.iter().copied().collect();
    format!(
        "the disks of {} of {} voters ({}) may have lost or changed durable data ({}), and \
         replication can only repair a minority",
        names.len(),
        voters.len(),
        names.join(", "),
        kinds.join(", ")
    )
}

/// The names under which a report lists this fault's damage to data: the effects of a disk fault,
/// such as `bit-rot`, or else the fault's kind, such as `wipe`.
fn silent_damage(fault: &ConcreteFault) -> Vec<&'static str> {
    match fault {
        ConcreteFault::Machine { effect: MachineFault::Disk(effect), .. } => {
            effect.silent_damage().collect()
        }
        _ => vec![fault.kind().name()],
    }
}

#[cfg(test)]
mod tests {
    use elara_base::primitives::random::Probability;

    use super::*;
    use crate::world::fault::{ClockFault, DiskFault, Target};

    fn misdirecting() -> ConcreteFault {
        disk(DiskFault { misdirected_write: Some(Probability::ALWAYS), ..DiskFault::default() })
    }

    fn seconds(count: u64) -> Instant {
        Instant::from_nanos(count * 1_000_000_000)
    }

    /// A cluster of five voters. One fault begins each second, on these nodes, and lasts for this
    /// many seconds.
    fn broken(faults: &[(ConcreteFault, &[u32], u64)]) -> Option<BrokenAssumption> {
        let nodes = |nodes: &[u32]| nodes.iter().map(|&node| NodeId(node)).collect::<Vec<_>>();
        let damaged: Vec<Vec<NodeId>> =
            faults.iter().map(|(_, damaged, _)| nodes(damaged)).collect();

        let mut all = Vec::new();
        for (index, (fault, _, lasts)) in faults.iter().enumerate() {
            let from = seconds(index as u64);
            let to = seconds(index as u64 + lasts);
            all.push(PastFault { fault, nodes: &damaged[index], from, to });
        }

        let voters = (0..5).map(NodeId).collect();
        let repair = Duration::from_secs(2);
        Assumptions { voters, repair, ..Assumptions::default() }.broken_by(&all)
    }

    fn disk(effect: DiskFault) -> ConcreteFault {
        MachineFault::Disk(effect).on(Target::All)
    }

    fn wipe() -> ConcreteFault {
        ConcreteFault::Wipe { target: Target::Any, restart: None }
    }

    fn pause() -> ConcreteFault {
        MachineFault::Pause.on(Target::Any)
    }

    fn reconfigure() -> ConcreteFault {
        ConcreteFault::Reconfigure { members: Target::List(Vec::new()) }
    }

    #[test]
    fn only_a_majority_of_damaged_disks_violates_an_assumption() {
        assert_eq!(broken(&[(misdirecting(), &[0, 1], 9)]), None);

        let found = broken(&[(misdirecting(), &[0, 1, 2], 9)]).expect("a majority");
        let names = "the disks of 3 of 5 voters (node#0, node#1, node#2)";
        assert!(found.reason.contains(names), "{}", found.reason);
        assert!(found.reason.contains("(misdirected-write)"), "{}", found.reason);
    }

    #[test]
    fn damage_adds_up_over_the_run_and_each_node_counts_once() {
        let rot = disk(DiskFault { bit_rot: Some(1), ..DiskFault::default() });
        let twice = [(misdirecting(), &[0][..], 0), (rot.clone(), &[0], 0), (wipe(), &[0, 4], 9)];
        assert_eq!(broken(&twice), None);

        let found = broken(&[(misdirecting(), &[0], 0), (rot, &[1], 0), (wipe(), &[4], 9)]);
        let found = found.expect("a majority");
        assert_eq!(found.at, seconds(2));
        assert!(found.reason.contains("(bit-rot, misdirected-write, wipe)"), "{}", found.reason);
    }

    /// Two disks are replaced, at 0 s and 1 s; their nodes are up a second later. `meanwhile`
    /// begins at 2 s and lasts for `lasts` seconds. The third disk is replaced at `at`.
    fn third_wipe(at: u64, meanwhile: ConcreteFault, lasts: u64) -> Option<BrokenAssumption> {
        let mut all = vec![(wipe(), &[0][..], 1), (wipe(), &[1], 1), (meanwhile, &[3], lasts)];
        let nothing = disk(DiskFault::default());
        all.resize(at as usize, (nothing, &[], 0));
        all.push((wipe(), &[2], 1));
        broken(&all)
    }

    #[test]
    fn a_replaced_disk_is_damage_until_it_is_repaired() {
        // Up again at 2 s, repaired 2 s later.
        let nothing = || disk(DiskFault::default());
        assert!(third_wipe(3, nothing(), 0).is_some());
        assert_eq!(third_wipe(4, nothing(), 0), None);

        // A pause from 2 s to 5 s: repaired at 7 s.
        assert!(third_wipe(6, pause(), 3).is_some());
        assert_eq!(third_wipe(7, pause(), 3), None);

        // A node that got a disk error may stay down.
        let reported = disk(DiskFault { full: Some(true), ..DiskFault::default() });
        assert!(third_wipe(60, reported, 3).is_some());
    }

    #[test]
    fn clock_faults_matter_only_if_the_system_relies_on_error_bounds() {
        let clock = MachineFault::Clock(ClockFault::default()).on(Target::Any);
        let fault =
            PastFault { fault: &clock, nodes: &[NodeId(0)], from: seconds(3), to: seconds(4) };
        let trusting = Assumptions {
            relies_on: vec![Assumption::BoundedClockError],
            ..Assumptions::default()
        };
        let broken =
            |assumptions: &Assumptions| assumptions.broken_by(&[fault]).map(|broken| broken.at);

        assert_eq!(broken(&trusting), Some(seconds(3)));
        assert_eq!(broken(&Assumptions::default()), None);

        let understating = Assumptions { clocks_understate: true, ..trusting };
        assert_eq!(broken(&understating), Some(seconds(0)));
    }

    #[test]
    fn no_random_fault_makes_a_disk_lie() {
        let lying = DiskFault { lying_sync: Some(Probability::ALWAYS), ..DiskFault::default() };
        assert_eq!(exclusion_reason(&[], &disk(lying)), Some(LYING_DISK));
        assert_eq!(exclusion_reason(&[], &misdirecting()), None);
    }

    #[test]
    fn reported_disk_errors_violate_no_assumption() {
        let reported = DiskFault {
            sync_failure: Some(Probability::ALWAYS),
            read_error: Some(Probability::ALWAYS),
            write_error: Some(Probability::ALWAYS),
            full: Some(true),
            ..DiskFault::default()
        };
        let never = DiskFault {
            lying_sync: Some(Probability::NEVER),
            bit_rot: Some(0),
            ..DiskFault::default()
        };

        let all: &[u32] = &[0, 1, 2, 3, 4];
        assert_eq!(broken(&[(disk(reported), all, 9), (disk(never), all, 9)]), None);
    }

    #[test]
    fn the_members_of_a_reconfiguration_are_voters_too() {
        let damaged = (misdirecting(), &[1, 2, 5][..], 1);
        let found = broken(&[(reconfigure(), &[0, 1, 2], 0), damaged.clone()]).expect("a majority");
        assert!(found.reason.contains("2 of 3 voters (node#1, node#2)"), "{}", found.reason);

        let after = broken(&[damaged, (reconfigure(), &[0, 1, 2], 0)]).expect("a majority");
        assert_eq!(after.at, seconds(1), "earlier damage counts too");
    }
}
