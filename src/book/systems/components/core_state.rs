//! The state machine of a [consistent core](elara_patterns::consistent_core), replicated by a
//! [`Group`](crate::components::group::Group): the live members, and the owner of each partition.
//! Its only command is a member's report that it is alive.
//!
//! Members get no response to a report: they see its effect by watching the state. A report needs
//! no session, because executing it twice or late is harmless: at worst, a dead member owns
//! partitions until its lease expires.

use std::time::Duration;

use elara_base::claim::delivery::Delivery;
use elara_base::node::context::Machine;
use elara_base::node::note::Note;
use elara_base::node::state::ShownState;
use elara_base::primitives::ids::{NodeId, RequestId};
use elara_base::primitives::sorted::SortedMap;
use elara_base::primitives::time::{LocalTime, nanos};
use elara_patterns::consistent_core::{ConsistentCore, OwnerChange};
use elara_patterns::emergent_leader::Member;
use elara_patterns::idempotent_receiver::LogTime;
use elara_patterns::lease::{Grant, Lease, LeaseTable};

use crate::components::codec::{Reader, Writer};
use crate::components::encodable::{Encodable, impl_encodable};
use crate::components::engine::Command;
use crate::components::group::GroupState;
use crate::components::replicated::log_clock::LogClock;

/// The coverage points of the state.
pub const COVERAGE_POINTS: &[&str] = &["core.partition-assigned", "core.partition-freed"];

/// The id of the owner table in [`Delivery`] claims.
pub const OWNERS: u64 = 0;

/// A member's heartbeat, which renews its lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct MemberReport {
    /// The member.
    pub member: Member,
    /// The time at which the report was sent, on the member's clock.
    pub requested_at: LocalTime,
    /// The partition that the member gives back, if any, and its fencing token.
    pub released: Option<(u64, u64)>,
}

/// A report in the log, with its log time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct StampedReport {
    at: LogTime,
    report: MemberReport,
}

impl Command for StampedReport {
    fn encode(&self, writer: &mut Writer) {
        let MemberReport { member, requested_at, released } = self.report;
        self.at.write(writer);
        member.write(writer);
        requested_at.write(writer);
        write_as_list(released, writer);
    }

    fn decode(reader: &mut Reader<'_>) -> Option<Self> {
        let at = LogTime::read(reader)?;
        let member = Member::read(reader)?;
        let requested_at = LocalTime::read(reader)?;
        let released = Vec::read(reader)?.pop();
        Some(Self { at, report: MemberReport { member, requested_at, released } })
    }
}

/// The replicated state.
#[derive(Clone, Debug)]
pub struct CoreState {
    clock: LogClock,
    facts: ConsistentCore<Member>,
}

impl CoreState {
    /// The state before the first report: see [`ConsistentCore::new`].
    #[must_use]
    pub fn new(partitions: u64, lease: Duration, changes_kept: usize) -> Self {
        let facts = ConsistentCore::new(partitions, lease, changes_kept);
        Self { clock: LogClock::default(), facts }
    }

    /// The facts that the cluster agrees on.
    #[must_use]
    pub const fn facts(&self) -> &ConsistentCore<Member> {
        &self.facts
    }

    /// A partition whose owner has not reported for `silence`, and that owner. If leases are
    /// shorter than `silence`, there is none, because such an owner has lost its partitions by
    /// then.
    #[must_use]
    pub fn grant_of_silent_member(&self, silence: Duration) -> Option<(u64, Member)> {
        let LeaseTable { length, leases, grants, .. } = &self.facts.owners;
        let is_silent = |lease: &Lease| {
            let renewed_at = lease.expires_at.0 - nanos(*length);
            renewed_at + nanos(silence) <= self.clock.time.0
        };

        let mut holders = grants.iter().map(|(partition, grant)| (*partition, grant.holder));
        holders.find(|(_, holder)| leases.get(holder).is_some_and(is_silent))
    }

    /// The command for a report that reaches the leader now.
    #[must_use]
    pub fn stamped(&self, report: MemberReport, now: LocalTime) -> StampedReport {
        StampedReport { at: self.clock.stamp(now), report }
    }
}

/// A note for the trace: the lease of `holder` ends after `remaining`, by this node's clock.
#[must_use]
pub fn lease_note(holder: NodeId, remaining: Duration) -> Note {
    const YEAR: Duration = Duration::from_secs(365 * 24 * 60 * 60);
    let span =
        if remaining > YEAR { "ever".into() } else { format!("{} ms more", remaining.as_millis()) };
    Note::from(format!("counts on the lease of {holder} for {span}"))
        .showing(ShownState::Lease { holder, remaining })
}

impl GroupState for CoreState {
    type Command = StampedReport;
    type Response = ();

    fn apply(
        &mut self,
        &StampedReport { at, report }: &StampedReport,
        machine: &mut Machine<'_>,
    ) -> ((), Option<RequestId>) {
        // Leases expire by the time in the log, so that all nodes agree. `catch_up` only adjusts
        // the times that this node will put on new reports as the leader.
        self.clock.advance(at);
        self.clock.catch_up(machine.now());

        let previous_revision = self.facts.changes.revision;
        let MemberReport { member, requested_at, released } = report;
        self.facts.report(member, requested_at, released, self.clock.time);
        machine.note(|| lease_note(member.node, self.facts.owners.length));

        // Each change of an owner is one revision. The rest only reports the new ones to the trace.
        let revisions = previous_revision + 1..=self.facts.changes.revision;
        let new_count = revisions.clone().count();
        for change in self.facts.changes.changes.iter().rev().take(new_count) {
            let is_assigned = change.owner.is_some();
            machine.cover(if is_assigned {
                "core.partition-assigned"
            } else {
                "core.partition-freed"
            });
        }

        for revision in revisions {
            machine.claim(Delivery::Changed { object: OWNERS, revision });
        }
        ((), None)
    }

    fn on_elected(&mut self, now: LocalTime) {
        self.clock.on_elected(now);
    }

    fn encode(&self, writer: &mut Writer) {
        let ConsistentCore { owners, changes, .. } = &self.facts;
        self.clock.time.write(writer);
        owners.last_token.write(writer);
        owners.leases.write(writer);
        owners.grants.write(writer);

        changes.revision.write(writer);
        writer.number(changes.changes.len() as u64);
        for change in &changes.changes {
            change.partition.write(writer);
            write_as_list(change.owner, writer);
        }
    }

    fn restore(&mut self, reader: &mut Reader<'_>) -> Option<()> {
        let ConsistentCore { owners, changes, .. } = &mut self.facts;
        self.clock.time = LogTime::read(reader)?;
        owners.last_token = reader.number()?;
        owners.leases = SortedMap::read(reader)?;
        owners.grants = SortedMap::read(reader)?;

        changes.revision = reader.number()?;
        changes.changes.clear();
        for _ in 0..reader.count()? {
            let partition = reader.number()?;
            let owner = Vec::read(reader)?.pop();
            changes.changes.push_back(OwnerChange { partition, owner });
        }
        Some(())
    }
}

impl_encodable!(struct Lease { requested_at, expires_at });
impl_encodable!(struct Grant<Member> { holder, token });

/// Writes an optional value as a list with at most one item.
fn write_as_list<T: Encodable>(value: Option<T>, writer: &mut Writer) {
    Vec::from_iter(value).write(writer);
}

/// The owner of each partition, with its fencing token. Partitions without an owner are missing.
pub type Owners = SortedMap<u64, Grant<Member>>;

#[cfg(test)]
mod tests {
    use elara_base::primitives::ids::NodeId;

    use super::*;
    use crate::components::engine_bench::on_machine;
    use crate::components::storage::test_disk::TestDisk;

    fn report(node: u32, at: u64, released: Option<(u64, u64)>) -> StampedReport {
        let member = Member { node: NodeId(node), generation: 7 };
        let requested_at = LocalTime::from_nanos(at);
        StampedReport { at: LogTime(at), report: MemberReport { member, requested_at, released } }
    }

    #[test]
    fn a_report_survives_encoding() {
        for report in [report(1, 5, None), report(2, 6, Some((3, 4)))] {
            let mut writer = Writer::default();
            report.encode(&mut writer);
            let bytes = writer.finish();

            assert_eq!(StampedReport::decode(&mut Reader::new(&bytes)), Some(report));
            assert_eq!(StampedReport::decode(&mut Reader::new(&bytes[1..])), None);
        }
    }

    /// So tokens and revisions continue after a restart, and leases expire at the same time as
    /// without a restart.
    #[test]
    fn a_snapshot_has_leases_tokens_and_changes() {
        on_machine(&mut TestDisk::default(), |machine| {
            let empty = CoreState::new(3, Duration::from_nanos(100), 4);
            let mut state = empty.clone();
            let reports = [report(1, 0, None), report(2, 50, None), report(1, 60, Some((2, 3)))];
            for report in &reports {
                state.apply(report, machine);
            }

            let mut writer = Writer::default();
            state.encode(&mut writer);
            let mut restored = empty;
            let read = restored.restore(&mut Reader::new(&writer.finish()));

            assert_eq!((read, restored.facts()), (Some(()), state.facts()));
            let owners: Vec<_> = state.facts().owners.grants.iter().collect();
            let holders = owners.iter().map(|(partition, grant)| (**partition, grant.holder.node));
            assert_eq!(holders.collect::<Vec<_>>(), [(0, NodeId(1)), (1, NodeId(1))]);
        });
    }
}
