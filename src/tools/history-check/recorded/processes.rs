//! Tells clients from other processes, matches each completion with its invocation, and rejects a
//! history in which they do not match: guessing would change the verdict.
//!
//! A process with a number is a client. One with a name becomes a client when it calls a function
//! of some model. Only Jepsen's nemesis never does: it may invoke any function, such as `add`
//! for a node, but its completions have the type `info`.

use std::sync::Arc;

use elara_base::history::{Phase, Value, functions};
use elara_base::primitives::sorted::{SortedMap, SortedSet};
use elara_workloads::log::CRASH;

use crate::recorded::fields::{Fields, ParsedEntry, plain_name};
use crate::recorded::functions::Functions;
use crate::recorded::names::{self, ClientNames};
use crate::recorded::times::Times;
use crate::recorded::{HistoryEntry, Invocation, LineError, MissingValue};

const NEMESIS: &str = "nemesis";

/// The last event of a process that is not idle.
#[derive(Debug)]
enum LastEvent {
    /// Its operation is pending.
    Invoked(Pending),
    /// Its last operation has an unknown outcome, so the process must not appear again.
    Info { line: u64 },
}

#[derive(Debug)]
struct Pending {
    line: u64,
    function: Arc<str>,
    value: Value,
    /// The keys that elara does not know, with their values.
    others: Vec<(String, Value)>,
}

/// The invocations of a process that is not a client.
#[derive(Clone, Debug)]
pub(crate) struct IgnoredInvocations {
    /// The name of the process.
    pub process: String,
    pub count: u64,
    /// The line and the function of the first.
    pub line: u64,
    pub function: Arc<str>,
}

/// The processes that are not idle, and the position in the history.
#[derive(Debug, Default)]
pub(super) struct Processes {
    last: SortedMap<u64, LastEvent>,
    pub names: ClientNames,
    /// By the name of their process.
    pub ignored_invocations: SortedMap<Value, IgnoredInvocations>,
    /// The smallest valid index of the next entry.
    index_min: u64,
    /// The index that the next entry gets if it was recorded without one. Ignored entries count
    /// too.
    next_index: u64,
    pub times: Times,
}

impl Processes {
    /// The number of the client whose operation this entry is part of; `None` if there is none.
    pub fn client_of(
        &mut self,
        fields: &Fields,
        functions: &Functions,
    ) -> Result<Option<u64>, LineError> {
        let name = match fields.process()? {
            Value::Int(number) => return Ok(Some(number as u64)),
            name => name,
        };
        let phase = fields.phase().ok();
        let function = fields.function(functions).ok();

        if let Some(number) = self.names.number(&name) {
            // A client may also note a fault, as the nemesis does.
            let is_pending = |function: &str| match self.last.get(&number) {
                Some(LastEvent::Invoked(pending)) => {
                    function.is_empty() || *pending.function == *function
                }
                _ => false,
            };
            let is_note = phase == Some(Phase::Info) && !function.is_some_and(|it| is_pending(&it));
            return Ok((!is_note).then_some(number));
        }

        let Some(function) = function.filter(|function| {
            let is_blank = phase.is_none() && function.is_empty();
            phase != Some(Phase::Info)
                && !is_blank
                && functions.is_of_a_client(function, fields.value())
        }) else {
            return Ok(None);
        };

        if matches!(&name, Value::Text(name) if plain_name(name) == NEMESIS) {
            if !matches!(phase, Some(Phase::Ok | Phase::Fail)) || function.is_empty() {
                return Ok(None);
            }
            let message = format!(
                "the process `{NEMESIS}` completes `{function}` as a client would; give a client \
                 another name, or a fault the type `info`"
            );
            return Err(LineError::new(fields.line, message));
        }

        // No verdict depends on these two functions while a client has called no other.
        if let Some(IgnoredInvocations { process, line, function, .. }) =
            self.ignored_invocations.get(&name)
            && ![CRASH, functions::RECONFIGURE].contains(&&**function)
        {
            let message = format!(
                "no model has the function `{function}`, but process {process} is a client, as \
                 line {} shows; correct it, or give a fault the type `info`",
                fields.line
            );
            return Err(LineError::new(*line, message));
        }
        Ok(Some(self.names.add(&name)))
    }

    /// Counts an ignored entry. If it has no index, it does not restrict the indices of later
    /// entries: Jepsen's nemesis may omit them.
    pub fn ignore(&mut self, fields: &Fields) -> Result<(), LineError> {
        match fields.index()? {
            None => self.next_index += 1,
            index => _ = self.assign_index(fields.line, index)?,
        }
        Ok(())
    }

    /// Counts an ignored invocation.
    pub fn ignore_invocation(
        &mut self,
        fields: &Fields,
        function: Arc<str>,
    ) -> Result<(), LineError> {
        let name = fields.process()?;
        let process = names::display(&name);
        let first = IgnoredInvocations { process, count: 0, line: fields.line, function };
        self.ignored_invocations.entry(name).or_insert(first).count += 1;
        Ok(())
    }

    /// Matches an entry with its invocation.
    pub fn add(&mut self, entry: ParsedEntry) -> Result<HistoryEntry, LineError> {
        let ParsedEntry { line, index, process, phase, mut function, value, others, time, marks } =
            entry;
        // An `index` states the order, so the entry's time need not agree with it.
        let checked_time = if index.is_some() { None } else { time };
        self.times.add(line, process, phase == Phase::Invoke, checked_time)?;
        let index = self.assign_index(line, index)?;

        let completed = match phase {
            Phase::Invoke => None,
            _ => Some(self.on_completion(process, phase, &mut function, line)?),
        };
        let missing_value = value.is_none().then(|| {
            let earlier = completed.as_ref().map_or(&[][..], |invoked| &invoked.others);
            MissingValue { other_key: key_with_news(&others, earlier) }
        });
        let value = value.unwrap_or_default();

        if phase == Phase::Invoke {
            let function = Arc::clone(&function);
            self.on_invoke(process, Pending { line, function, value: value.clone(), others })?;
        }
        let invoked = completed.map(|Pending { line, value, .. }| Invocation { line, value });
        Ok(HistoryEntry {
            line,
            index,
            process,
            phase,
            function,
            value,
            missing_value,
            time,
            invoked,
            marks,
        })
    }

    /// Returns the recorded index, or else the next one. Indices must increase.
    fn assign_index(&mut self, line: u64, index: Option<u64>) -> Result<u64, LineError> {
        let index = index.unwrap_or(self.next_index);
        if index < self.index_min {
            let last = self.index_min - 1;
            let message =
                format!("index {index} comes after index {last}; sort the entries by index");
            return Err(LineError::new(line, message));
        }

        self.index_min = index.saturating_add(1);
        self.next_index = self.index_min;
        Ok(index)
    }

    /// Records a pending operation. Fails if the process has another one that may be in flight.
    fn on_invoke(&mut self, process: u64, invoked: Pending) -> Result<(), LineError> {
        let line = invoked.line;
        let message = match self.last.insert(process, LastEvent::Invoked(invoked)) {
            None => return Ok(()),
            Some(LastEvent::Invoked(Pending { line: earlier, function, .. })) => format!(
                "process {process} invokes while its `{function}` of line {earlier} is in flight; \
                 complete that first, with `info` if its outcome is unknown"
            ),
            Some(LastEvent::Info { line: earlier }) => format!(
                "process {process} invokes again after its `info` of line {earlier}, although that \
                 operation may still be in flight; continue with a new process number or name"
            ),
        };
        Err(LineError::new(line, message))
    }

    /// Returns the invocation that the entry completes. If `function` is empty, fills it in from
    /// the invocation.
    fn on_completion(
        &mut self,
        process: u64,
        phase: Phase,
        function: &mut Arc<str>,
        line: u64,
    ) -> Result<Pending, LineError> {
        let message = match self.last.remove(&process) {
            Some(LastEvent::Invoked(invoked))
                if invoked.function == *function || function.is_empty() =>
            {
                *function = Arc::clone(&invoked.function);
                if phase == Phase::Info {
                    self.last.insert(process, LastEvent::Info { line });
                }
                return Ok(invoked);
            }
            Some(LastEvent::Invoked(Pending { line: earlier, function: invoked, .. })) => format!(
                "process {process} completes `{function}`, but it invoked `{invoked}` on line \
                 {earlier}; both entries need the same `f`"
            ),
            Some(LastEvent::Info { line: earlier }) => format!(
                "process {process} completes a `{function}` that already ended with `info` on line \
                 {earlier}; keep one of them"
            ),
            None => format!(
                "process {process} has `{phase}` of `{function}` without an `invoke` before it; \
                 add the invocation"
            ),
        };
        Err(LineError::new(line, message))
    }
}

/// The first of an entry's unknown keys that may hold its value: one that is not nil, and not just
/// repeated from the invocation. Jepsen's `error` holds none.
fn key_with_news(others: &[(String, Value)], invoked: &[(String, Value)]) -> Option<String> {
    let repeated: SortedSet<_> = invoked.iter().collect();
    let mut new = others.iter().filter(|pair| !repeated.contains(pair));
    new.find(|(key, value)| *value != Value::Nil && key != "error").map(|(key, _)| key.clone())
}
