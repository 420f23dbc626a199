//! Chooses the *final reads* of a recorded history: those that must show all updates, at a
//! consistency level that is only eventual.

use elara_base::history::{HistoryEvent, Phase};
use elara_base::primitives::sorted::SortedSet;
use elara_base::primitives::time::Instant;
use elara_checkers::recorded::Settling;
use elara_checkers::{VisibilityDeadline, When};
use elara_workloads::level::{Level, Method};

use crate::by_key::positions_by_key;
use crate::{Origin, Recording, logs};

/// Whether the result of an operation depends on the state, so that it could show a bug.
pub(crate) fn observes_state(event: &HistoryEvent) -> bool {
    (event.operation.function.definition().observes)(&event.operation)
}

impl Recording {
    /// Decides which reads must show all updates. The history of a run states its own rule. Other
    /// tools mark their final reads. Without marks, only the successful read that began last is
    /// final, as in Jepsen's `set-full`: any other may come from a node that is still catching up.
    /// Each key has its own final reads. For logs, `logs::final_poll` decides instead.
    pub(crate) fn visibility(&self, history: &[HistoryEvent], level: &Level) -> VisibilityDeadline {
        if let Some(settling) = &self.remarks.settling {
            return VisibilityDeadline::stated(settling.clone());
        }

        let mut finals = SortedSet::new();
        // A run states no rule if it had no recovery phase, or its model has no eventual level.
        if self.remarks.is_from_a_run || level.property.when != When::Eventually {
            return VisibilityDeadline::stated(Settling::FinalReads(finals));
        }

        if matches!(level.method, Method::Offsets) {
            finals.extend(logs::final_poll(history, &self.origins));
        } else {
            for positions in positions_by_key(history).values() {
                let events = positions.iter().map(|&at| (&history[at], self.origins[at].marks));
                let reads = events.filter(|(event, _)| observes_state(event));
                let marked = reads.clone().filter(|(_, marks)| marks.is_final);
                finals.extend(marked.clone().map(|(event, _)| event.request));

                if marked.count() == 0 {
                    let successful = reads.filter(|(event, _)| event.phase == Phase::Ok);
                    finals.extend(successful.map(|(event, _)| event.request).max());
                }
            }
        }
        VisibilityDeadline::stated(Settling::FinalReads(finals))
    }
}

/// Counts the acknowledged updates that came so late that no read has to show them.
pub(crate) fn late_updates(history: &[HistoryEvent], visibility: &VisibilityDeadline) -> u64 {
    let should_show = |acknowledged_at, read: &HistoryEvent| {
        visibility.should_show(acknowledged_at, read, history[Origin::invocation(read)].at)
    };
    let late_on_key = |positions: &Vec<usize>| {
        let events = positions.iter().map(|&position| &history[position]);
        let completions = events.filter(|event| event.phase == Phase::Ok);
        let (reads, updates): (Vec<_>, Vec<_>) =
            completions.partition(|event| observes_state(event));

        // A final read is one that must show even an update from time 0.
        let final_reads = reads.into_iter().filter(|read| should_show(Instant::ZERO, read));
        let Some(last_read) = final_reads.max_by_key(|read| read.request) else {
            return updates.len() as u64;
        };
        updates.iter().filter(|update| !should_show(update.at, last_read)).count() as u64
    };
    positions_by_key(history).values().map(late_on_key).sum()
}
