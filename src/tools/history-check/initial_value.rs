//! Histories whose objects do not start with the model's initial value.
//!
//! A search simply starts from the given value. Checkers that look up the writer of each value
//! treat reads of the initial value as reads of nil, so no operation may write it.

use std::borrow::Cow;

use elara_base::history::{HistoryEvent, Phase, Value, functions};
use elara_checkers::models::Effect;
use elara_transactions::{DataType, MicroFunction, TransactionEvent};

use crate::recorded::{RecordedError, WHOLE_FILE};
use crate::{Events, Level, Recording};

impl Recording {
    /// For levels that look up the writer of each value: replaces the initial value by nil in all
    /// reads.
    pub(super) fn initial_as_nil<'a>(
        &self,
        history: &'a [HistoryEvent],
        level: &Level,
        initial: Option<&Value>,
    ) -> Result<Cow<'a, [HistoryEvent]>, RecordedError> {
        let initial = match initial {
            Some(initial) if level.looks_up_writers() => initial,
            _ => return Ok(Cow::Borrowed(history)),
        };

        let mut history = history.to_vec();
        for (position, event) in history.iter_mut().enumerate() {
            if event.operation.value != *initial {
                continue;
            }
            if event.operation.function != functions::READ {
                return Err(self.initial_written_error(position, initial));
            }
            event.operation.value = Value::Nil;
        }
        Ok(Cow::Owned(history))
    }

    /// Like `initial_as_nil`, for the reads within transactions. Fails if one writes that value.
    pub(super) fn transactions_with_initial_as_nil<'a>(
        &self,
        data_type: DataType,
        history: &'a [TransactionEvent],
        initial: Option<&Value>,
    ) -> Result<Cow<'a, [TransactionEvent]>, RecordedError> {
        let Some(initial) = initial else { return Ok(Cow::Borrowed(history)) };
        if data_type == DataType::ListAppend {
            return Err(
                self.error_at(WHOLE_FILE, "lists begin empty; leave `--initial` out".to_owned())
            );
        }

        let mut history = history.to_vec();
        for (position, event) in history.iter_mut().enumerate() {
            for operation in &mut event.operations {
                if operation.value != *initial {
                    continue;
                }
                if operation.function != MicroFunction::Read {
                    return Err(self.initial_written_error(position, initial));
                }
                operation.value = Value::Nil;
            }
        }
        Ok(Cow::Owned(history))
    }

    fn initial_written_error(&self, position: usize, initial: &Value) -> RecordedError {
        let message = format!(
            "{initial} is written here, but it is also the initial value; write other values, or \
             check the history with `--consistency linearizable`"
        );
        self.error_at(self.origins[position].line, message)
    }

    pub(super) fn error_at(&self, line: u64, message: String) -> RecordedError {
        RecordedError { file: self.file.clone(), line, message }
    }

    /// The apparent initial value: the first value that was read; for transactions, the first that
    /// was read and never written.
    pub(super) fn apparent_initial(&self, level: &Level) -> Option<Value> {
        match &self.events {
            Events::Operations(history) => {
                let specification = level.model?;
                let completions = history.iter().filter(|event| event.phase == Phase::Ok);
                let mut observed = completions.filter_map(|event| {
                    let value = &event.operation.value;
                    match specification.effect(&event.operation) {
                        Some(Effect::ReadOnly) => Some(value.clone()),
                        // A successful CAS has seen its expected value.
                        _ if event.operation.function == functions::CAS => first_element(value),
                        _ => None,
                    }
                });
                observed.next().filter(|value| *value != Value::Nil)
            }
            Events::Transactions(_, history) => {
                let values_of = |function: MicroFunction| {
                    history
                        .iter()
                        .flat_map(|event| &event.operations)
                        .filter(move |operation| operation.function == function)
                        .map(|operation| &operation.value)
                };
                let is_written =
                    |value: &Value| values_of(MicroFunction::Write).any(|written| written == value);

                values_of(MicroFunction::Read)
                    .find(|&value| *value != Value::Nil && !is_written(value))
                    .cloned()
            }
        }
    }
}

fn first_element(value: &Value) -> Option<Value> {
    let Value::List(values) = value else { return None };
    values.first().cloned()
}
