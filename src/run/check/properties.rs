//! The workloads of Maelstrom that are neither sequential objects nor transactions. Each has one property, and the checker that
//! runs have for it.

use elara_base::history::{HistoryEvent, Phase, functions};
use elara_base::primitives::sorted::SortedSet;
use elara_base::primitives::time::Instant;
use elara_checkers::histories::consistent_offsets;
use elara_checkers::histories::eventual::{Sum, Union};
use elara_checkers::histories::workloads::{Echo, Unique};
use elara_checkers::recorded::{HistoryVerdict, Settling, replay};

use crate::check::{Origin, logs};

pub(super) const ECHO: &str = "echo";
pub(super) const GENERATE: &str = "generate";
pub(super) const BROADCAST: &str = functions::BROADCAST;
pub(super) const ADD: &str = "add";
pub(super) const ADD_ELEMENT: &str = functions::ADD_ELEMENT;

/// The property of a workload.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Property {
    /// Each answer has the value of its request.
    Echo,
    /// No id is generated twice.
    UniqueIds,
    /// All messages arrive in the end.
    Messages,
    /// All elements are read in the end.
    Elements,
    /// The sum of all additions is read in the end.
    Sum,
    /// An event keeps its offset in its log.
    Offsets,
}

impl Property {
    /// The name of its checker in runs.
    pub(super) const fn checker(self) -> &'static str {
        match self {
            Self::Echo => "echo",
            Self::UniqueIds => "unique-ids",
            Self::Messages => "all-messages-arrive",
            Self::Elements => "all-elements-stay",
            Self::Sum => "sum",
            Self::Offsets => consistent_offsets::NAME,
        }
    }

    /// Its name as a consistency level, and what it promises.
    pub(super) const fn level(self) -> (&'static str, &'static str) {
        match self {
            Self::Echo => ("same-value", "Each answer has the value of its request."),
            Self::UniqueIds => ("unique", "No id is generated twice."),
            Self::Messages | Self::Elements => (
                "eventual",
                "Reads return only values that were sent, and the final reads all that were acknowledged.",
            ),
            Self::Sum => (
                "eventual",
                "The final reads return the sum of all acknowledged additions and of some whose outcome is unknown.",
            ),
            Self::Offsets => (
                consistent_offsets::NAME,
                "Each event that was sent has one offset, and no poll skips, repeats or loses one.",
            ),
        }
    }

    /// Whether only reads at the end must show all updates.
    pub(super) const fn is_eventual(self) -> bool {
        matches!(self, Self::Messages | Self::Elements | Self::Sum)
    }

    pub(super) fn check(self, history: &[HistoryEvent], settling: &Settling) -> HistoryVerdict {
        let union = |function| Union::of(self.checker(), function).recorded(settling.clone());
        match self {
            Self::Echo => replay(Echo::default(), history),
            Self::UniqueIds => replay(Unique::default(), history),
            Self::Messages => replay(union(BROADCAST), history),
            Self::Elements => replay(union(ADD_ELEMENT), history),
            Self::Sum => replay(Sum::recorded(settling.clone()), history),
            Self::Offsets => consistent_offsets::check(history, settling.clone()),
        }
    }

    /// The reads of another tool's history that must show all updates: those that are marked as final. Without marks it is the
    /// answered read that began last, as in Jepsen's `set-full`: any other may come from a node that is still catching up.
    pub(super) fn final_reads(self, history: &[HistoryEvent], origins: &[Origin]) -> Settling {
        if self == Self::Offsets {
            return Settling::FinalReads(logs::final_poll(history, origins).into_iter().collect());
        }
        let reads = || {
            let events = history.iter().zip(origins);
            events.filter(|(event, _)| event.operation.function == functions::READ)
        };
        let marked = reads().filter(|(_, origin)| origin.marks.is_final);
        let mut finals: SortedSet<_> = marked.map(|(event, _)| event.request).collect();
        if finals.is_empty() {
            let answered = reads().filter(|(event, _)| event.phase == Phase::Ok);
            finals.extend(answered.map(|(event, _)| event.request).max());
        }
        Settling::FinalReads(finals)
    }
}

/// How many acknowledged updates came so late that no read must show them.
pub(super) fn late_updates(history: &[HistoryEvent], settling: &Settling) -> u64 {
    let answers = history.iter().filter(|event| event.phase == Phase::Ok);
    let (reads, updates): (Vec<_>, Vec<_>) =
        answers.partition(|event| event.operation.function == functions::READ);
    let must_show = |known, read: &HistoryEvent| {
        settling.must_show(known, read, history[Origin::invocation(read)].at)
    };
    let finals = reads.into_iter().filter(|read| must_show(Instant::ZERO, read));
    let last = finals.max_by_key(|read| read.request);
    let due =
        updates.iter().filter(|update| last.is_some_and(|last| must_show(update.at, last))).count();
    (updates.len() - due) as u64
}
