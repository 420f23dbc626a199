//! The operations of a history, for reports that draw them.

use elara_base::history::{Phase, Value};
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
    /// The process's label in the report: its name, or `p` and its number.
    pub who: String,
    /// The position of its invocation among the entries.
    pub from: usize,
    /// The position of its completion; `None` if it may still take effect.
    pub to: Option<usize>,
    /// Its key, if it is an operation on one of several objects.
    #[serde(skip)]
    pub key: Option<String>,
    /// The operation and its result.
    pub label: String,
    /// How it completed; `Invoke` if it never did.
    pub outcome: Phase,
}

/// An invocation or a completion, as text.
struct LabeledEvent {
    process: u64,
    phase: Phase,
    key: Option<String>,
    label: String,
    /// `None` if the operation has no result to show.
    result: Option<String>,
}

impl Recording {
    /// All operations, in the order of their invocations.
    #[must_use]
    pub fn operations(&self) -> Vec<OperationReport> {
        match &self.events {
            Events::Operations(history) => self.pair_up(history.iter().map(|event| {
                let operation = &event.operation;
                LabeledEvent {
                    process: event.process,
                    phase: event.phase,
                    key: (operation.key != Value::Nil).then(|| operation.key.to_string()),
                    label: operation.to_string(),
                    result: operation.shows_result().then(|| operation.value.to_string()),
                }
            })),
            Events::Transactions(_, history) => self.pair_up(history.iter().map(|event| {
                let label = transactions::label(&event.operations);
                LabeledEvent {
                    process: event.process,
                    phase: event.phase,
                    key: None,
                    label: label.clone(),
                    result: Some(label),
                }
            })),
        }
    }

    /// Pairs invocations with completions.
    fn pair_up(&self, events: impl Iterator<Item = LabeledEvent>) -> Vec<OperationReport> {
        let mut operations: Vec<OperationReport> = Vec::new();
        let mut in_flight = SortedMap::new();

        for (position, LabeledEvent { process, phase, key, label, result }) in events.enumerate() {
            let index = self.origins[position].index;
            if phase == Phase::Invoke {
                in_flight.insert(process, operations.len());
                let name = self.client_names.name(process);
                operations.push(OperationReport {
                    index,
                    ended: None,
                    process,
                    who: name.map_or_else(|| format!("p{process}"), str::to_owned),
                    from: position,
                    to: None,
                    key,
                    label,
                    outcome: phase,
                });
                continue;
            }

            let invocation = in_flight.remove(&process).expect("each completion has an invocation");
            let operation: &mut OperationReport = &mut operations[invocation];
            operation.ended = Some(index);
            operation.outcome = phase;
            // An operation with an unknown outcome may take effect at any later time.
            operation.to = (phase != Phase::Info).then_some(position);

            // A transaction's result repeats its operations, so it replaces the label. Any other
            // result is appended, unless the label already ends with it.
            if phase == Phase::Ok
                && let Some(result) = result
            {
                if matches!(self.events, Events::Transactions(..)) {
                    operation.label = result;
                } else if !operation.label.ends_with(&result) {
                    operation.label = format!("{}: {result}", operation.label);
                }
            }
        }
        operations
    }
}
