//! **Durability of acknowledged writes**: an acknowledged write is in the final log.
//!
//! The request identifies a write: a node claims the request that each applied entry executes. The
//! *final log* is that of the node that leads the newest generation at the end. If no node leads it
//! any more, an acknowledged write counts as lost only if it is in no node's log, whether the node
//! is up or down.
//!
//! Writes that every node has in a snapshot are settled: their position in the log can no longer
//! change, so they are forgotten. If different entries were applied at one index (a split brain),
//! all of them are kept until the end.

mod final_log;
mod records;

use std::ops::RangeInclusive;

use elara_base::claim::Claim;
use elara_base::history::{HistoryEvent, Phase};
use elara_base::primitives::ids::{GroupId, LogIndex, NodeId, RequestId};
use elara_base::primitives::sorted::{SortedMap, sort_by_key};
use elara_base::primitives::text::Text;
use elara_base::primitives::time::Instant;
use elara_base::trace::{Event, Fact, Interest};
use elara_base::words::count_of;
use elara_base::words::operations::noun;

use crate::checker_set::BuiltInChecker;
use crate::log::durability::final_log::{AppliedEntry, ContestedIndices, EntryStatus, FinalLog};
use crate::log::durability::records::{WriteRecord, WriteRecords};
use crate::registry::{AppliesTo, Build, RegistryEntry, new_checker};
use crate::run_state::RunState;
use crate::{Awaited, Evidence, Observation, Property, Severity, Verdict, Violation, When};

pub(crate) const ENTRY: RegistryEntry = RegistryEntry {
    property: Property {
        about: "Each acknowledged write is in the final log.",
        severity: Severity::DataLoss,
        needs_final_reads: true,
        is_required: false,
        ..Property::new("durability", When::Always)
    },
    applies_to: AppliesTo::EverySystem,
    interest: Interest::APPLIED.and(Interest::HISTORY),
    source: "Ongaro and Ousterhout 2014, section 8; Mohan et al. 1992, section 1.1",
    needs: "`Apply` with its request, and the history",
    build: Build::Once(new_checker::<Durability>),
};

const NO_LEADER: &str =
    "no leader serves clients at the end, and the nodes do not claim their logs";
const NOT_YET_APPLIED: &str = "the run ended before an acknowledged write was applied";
const EVIDENCE_WRITES_MAX: usize = 5;
/// The minimum number of new writes between two searches for settled ones.
const SETTLE_INTERVAL_MIN: usize = 5;

struct LostWrite<'a> {
    acknowledged: Instant,
    request: RequestId,
    record: &'a WriteRecord,
    reason: Text,
}

impl LostWrite<'_> {
    /// The acknowledgement that the client got, with the reason why the write is lost.
    fn acknowledgement(&self) -> Evidence {
        let request = self.request;
        let text = Text::from(format!("gets the acknowledgement of request {request}, but "))
            .then(self.reason.clone());
        Evidence::quoting(self.acknowledged, self.record.client, text).about(request)
    }
}

#[derive(Debug, Default)]
struct Durability {
    records: WriteRecords,
    contested: ContestedIndices,
    /// The indices of the latest split brain in each group.
    split_brain: SortedMap<GroupId, RangeInclusive<LogIndex>>,
    /// The number of records at which to look for settled writes again.
    settle_above: usize,
    /// The time at which an operation last ended *ok*.
    last_success: Instant,
}

impl Durability {
    /// Tracks a client's write from its invocation to its end.
    fn on_history(&mut self, history: &HistoryEvent, run: &RunState) {
        match history.phase {
            Phase::Invoke => {
                // Forget the settled writes whenever the records have doubled, which keeps it
                // cheap.
                if self.records.len() > self.settle_above {
                    self.settle(run);
                    self.settle_above = 2 * self.records.len() + SETTLE_INTERVAL_MIN;
                }
                self.records.on_invoke(history);
            }
            Phase::Ok => {
                self.last_success = history.at;
                self.records.on_acknowledge(history);
            }
            // A write that failed or has an unknown outcome need not be in the log.
            Phase::Fail | Phase::Info => self.records.remove(history.request),
        }
    }

    /// Tracks the indices of a split brain. It begins when two simultaneous leaders apply different
    /// entries at one index, and grows for as long as two nodes lead. `rival` is the node that has
    /// applied another entry at this index. A paused leader serves no clients, so it does not
    /// count.
    fn note_split_brain(&mut self, entry: &AppliedEntry, rival: Option<NodeId>, run: &RunState) {
        let is_running = |node| run.recovery.health().downtime_at(node, Instant::MAX).is_none();
        let leads = |node| run.log().node(node).led_generation().is_some() && is_running(node);
        let leads_too = |other| other != entry.node && leads(other) && leads(entry.node);

        if let Some(indices) = self.split_brain.get_mut(&entry.group) {
            let is_next = indices.end().next() == entry.index;
            if is_next && run.log().nodes().any(|(node, _)| leads_too(node)) {
                *indices = *indices.start()..=entry.index;
                return;
            }
            if indices.contains(&entry.index) {
                return;
            }
        }

        if rival.is_some_and(leads_too) {
            self.split_brain.insert(entry.group, entry.index..=entry.index);
        }
    }

    /// The headline for these lost writes, of which there is at least one.
    fn summary(&self, lost: &[LostWrite<'_>]) -> String {
        let first = lost[0].record;
        let is_split = |entry: &AppliedEntry| {
            self.split_brain.get(&entry.group).is_some_and(|indices| indices.contains(&entry.index))
        };
        let cause = if first.entries.iter().any(is_split) { "Split brain: " } else { "" };

        match lost.len() as u64 {
            1 => {
                format!("{cause}{}'s acknowledged {} is lost", first.client, noun(&first.operation))
            }
            count => format!("{cause}{} are lost", count_of(count, "acknowledged write")),
        }
    }

    /// Forgets the acknowledged writes up to the log's `floor`: every node that does not lag far
    /// has them in a snapshot. A write stays if nodes have applied different entries at its index.
    fn settle(&mut self, run: &RunState) {
        let contested = &self.contested;
        self.records.settle(|entry| {
            entry.index <= run.log_of(entry.group).floor && !contested.contains(entry)
        });
    }

    /// Whether the entry is in the final log of its group.
    fn status(&self, entry: &AppliedEntry, run: &RunState) -> EntryStatus {
        FinalLog::new(run.log_of(entry.group), &self.contested, self.last_success).status(entry)
    }

    /// Whether the nodes' claims are not enough to tell if some acknowledged write is in the final
    /// log.
    fn has_unknown_status(&self, run: &RunState) -> bool {
        self.records
            .unsettled()
            .filter(|(_, record)| record.acknowledged.is_some())
            .flat_map(|(_, record)| &record.entries)
            .any(|entry| self.status(entry, run) == EntryStatus::Unknown)
    }

    /// Whether an acknowledged write that no node has applied may still be applied. That is so in
    /// the recovery phase, unless one of these has happened since the acknowledgement:
    ///
    /// - a write was invoked, and applied;
    /// - the limit of the recovery phase passed;
    /// - a leader was elected or a node came back, and the final log has no unapplied entry. (If it
    ///   has one, that may be this write, because `Append` does not name its request.)
    fn may_yet_be_applied(&self, record: &WriteRecord, run: &RunState) -> bool {
        let mut last_change = self.records.newest_applied;
        if !run.has_unapplied_entries() {
            last_change = last_change.max(run.last_election()).max(run.recovery.last_node_back());
        }

        let limit = run.recovery.limit_passed().unwrap_or_default();
        let is_recent = |acknowledged: Instant| last_change.max(limit) < acknowledged;
        run.recovery.has_begun()
            && record.entries.is_empty()
            && record.acknowledged.is_some_and(is_recent)
    }

    /// The lost writes, in the order of their acknowledgements.
    fn lost_writes(&self, run: &RunState) -> Vec<LostWrite<'_>> {
        let mut lost = Vec::new();
        for (request, record) in self.records.unsettled() {
            let Some(acknowledged) = record.acknowledged else { continue };
            if record.entries.is_empty() {
                if !record.may_change_nothing() {
                    let reason = "no node ever applied it".to_owned();
                    lost.push(LostWrite { acknowledged, request, record, reason: reason.into() });
                }
                continue;
            }

            // A write that was applied several times is lost only if all its entries are.
            let statuses: Vec<EntryStatus> =
                record.entries.iter().map(|entry| self.status(entry, run)).collect();
            if let Some(EntryStatus::Lost(reason)) = statuses.last()
                && statuses.iter().all(|status| matches!(status, EntryStatus::Lost(_)))
            {
                lost.push(LostWrite { acknowledged, request, record, reason: reason.clone() });
            }
        }

        sort_by_key(&mut lost, |write| (write.acknowledged, write.request));
        lost
    }

    /// The violation if the final log of a group ends before its last settled write.
    fn lost_settled_write(&self, end: Instant, run: &RunState) -> Option<Violation> {
        for (request, entry) in self.records.last_settled() {
            let last = run.log_of(entry.group).final_index();
            if last < entry.index {
                let message = format!(
                    "acknowledged writes are lost: the final log ends at {last}, but request \
                     {request} was applied at {}",
                    entry.index
                );
                let violation = Violation::new(end, message).because(entry.evidence(request));
                return Some(violation.about(request));
            }
        }
        None
    }

    /// The violation for these lost writes, of which there is at least one.
    fn loss_violation(&self, lost: &[LostWrite<'_>], end: Instant) -> Violation {
        let LostWrite { acknowledged, request, record, reason } = &lost[0];
        let message = format!(
            "{} acknowledged {} lost; the first is {} of {}, request {request}, acknowledged at \
             {acknowledged}: ",
            lost.len(),
            if lost.len() == 1 { "write is" } else { "writes are" },
            record.operation,
            record.client,
        );
        let mut violation = Violation::new(end, Text::from(message).then(reason.clone()));
        violation.requests = lost.iter().map(|write| write.request).collect();

        for write in lost.iter().take(EVIDENCE_WRITES_MAX) {
            let applied = write.record.entries.iter().map(|entry| entry.evidence(write.request));
            violation = violation.because_all(applied).because(write.acknowledgement());
        }

        let text = Text::from(format!("the final log lacks request {request}: "));
        let remark = Observation::Remark(text.then(reason.clone()));
        let missing = Evidence { at: Some(end), ..remark.into() }.about(*request);
        violation.because(missing).with_summary(Text::quotation(self.summary(lost)))
    }
}

impl BuiltInChecker for Durability {
    fn observe(&mut self, event: &Event, run: &RunState) -> Result<(), Violation> {
        if let Fact::History(history) = &event.fact {
            self.on_history(history, run);
        } else if let Some((node, &Claim::Apply { index, digest, request })) = event.claim() {
            let entry =
                AppliedEntry { index, digest, group: event.group, node, at: event.moment() };
            // The first entry that any node has applied at this index, before this event.
            let first = run.log().applied.get(index);
            self.contested.on_apply(entry, first);

            let rival = first.filter(|first| first.digest != digest).map(|first| first.node);
            if rival.is_some() || !self.split_brain.is_empty() {
                self.note_split_brain(&entry, rival, run);
            }

            // An entry that another node has applied before is recorded already.
            let is_recorded =
                first.is_some_and(|first| first.digest == digest && first.request == request);
            if !is_recorded && let Some(request) = request {
                self.records.on_apply(request, entry);
            }
        }
        Ok(())
    }

    /// Keeps the recovery phase going while an acknowledged write may still be applied.
    fn awaits(&self, _: Instant, run: &RunState) -> Option<Awaited> {
        if self.records.vacuous_reason().is_some() {
            return None;
        }

        let is_unapplied = |record: &WriteRecord| {
            record.entries.is_empty()
                && !record.may_change_nothing()
                && self.may_yet_be_applied(record, run)
        };
        self.records.unsettled().any(|(_, record)| is_unapplied(record)).then_some(Awaited::Nodes)
    }

    fn finish(&mut self, end: Instant, run: &RunState) -> Verdict {
        if let Some(reason) = self.records.vacuous_reason() {
            return Verdict::Vacuous(reason.into());
        }

        self.settle(run);
        let (pending, lost): (Vec<_>, Vec<_>) = self
            .lost_writes(run)
            .into_iter()
            .partition(|write| self.may_yet_be_applied(write.record, run));

        if !lost.is_empty() {
            Verdict::Violation(self.loss_violation(&lost, end))
        } else if let Some(violation) = self.lost_settled_write(end, run) {
            Verdict::Violation(violation)
        } else if self.has_unknown_status(run) {
            Verdict::Unknown(NO_LEADER.into())
        } else if pending.is_empty() {
            Verdict::Ok
        } else {
            Verdict::Unknown(NOT_YET_APPLIED.into())
        }
    }
}

#[cfg(test)]
mod tests;
