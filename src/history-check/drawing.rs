//! The operations of a history, for reports that draw them.

use elara_base::history::Phase;
use elara_base::primitives::sorted::SortedMap;
use serde::Serialize;

use crate::{Events, Recording, transactions};

/// An operation, for reports that draw it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct OperationReport {
    /// The index of its invocation.
    pub index: u64,
    /// The index of its completion; `None` if it never completed.
    pub ended: Option<u64>,
    /// The process that invoked it.
    pub process: u64,
    /// The position of its invocation among the entries.
    pub from: usize,
    /// The position of its completion; `None` if it may still take effect.
    pub to: Option<usize>,
    /// The operation and its result.
    pub label: String,
    /// How it completed; `Invoke` if it never did.
    pub outcome: Phase,
}

impl Recording {
    /// All operations, in the order of their invocations.
    #[must_use]
    pub fn operations(&self) -> Vec<OperationReport> {
        match &self.events {
            Events::Operations(history) => {
                let lines = history.iter().map(|event| {
                    let result =
                        event.operation.shows_result().then(|| event.operation.value.to_string());
                    (event.process, event.phase, event.operation.to_string(), result)
                });
                self.pair_up(lines)
            }
            Events::Transactions(_, history) => {
                let lines = history.iter().map(|event| {
                    let text = transactions::label(&event.operations);
                    (event.process, event.phase, text.clone(), Some(text))
                });
                self.pair_up(lines)
            }
        }
    }

    /// Pairs invocations with completions. Each line has the process, the phase, the operation and
    /// its result.
    fn pair_up(
        &self,
        lines: impl Iterator<Item = (u64, Phase, String, Option<String>)>,
    ) -> Vec<OperationReport> {
        let mut operations: Vec<OperationReport> = Vec::new();
        let mut in_flight = SortedMap::new();
        for (position, (process, phase, invoked, result)) in lines.enumerate() {
            let index = self.origins[position].index;
            if phase == Phase::Invoke {
                in_flight.insert(process, operations.len());
                operations.push(OperationReport {
                    index,
                    ended: None,
                    process,
                    from: position,
                    to: None,
                    label: invoked,
                    outcome: phase,
                });
                continue;
            }
            let invocation = in_flight.remove(&process).expect("each completion has an invocation");
            let operation: &mut OperationReport = &mut operations[invocation];
            (operation.ended, operation.outcome) = (Some(index), phase);
            // An operation with an unknown outcome may take effect at any later time.
            operation.to = (phase != Phase::Info).then_some(position);
            match result {
                Some(result)
                    if phase == Phase::Ok && matches!(self.events, Events::Transactions(..)) =>
                {
                    operation.label = result;
                }
                Some(result) if phase == Phase::Ok && !operation.label.ends_with(&result) => {
                    operation.label = format!("{}: {result}", operation.label);
                }
                _ => {}
            }
        }
        operations
    }
}
