//! Converts recorded entries to operations of sequential objects: checks the function, the key and
//! the types of the values.

use elara_base::history::{
    CallPart, EndedBy, Fails, Function, FunctionName, HistoryEvent, Lateness, Operation, Phase,
    Value, ValueShape,
};
use elara_base::primitives::ids::{ClientId, RequestId};
use elara_base::primitives::sorted::SortedMap;
use elara_base::primitives::time::Instant;
use elara_scenario::{name_hint, one_of};
use elara_workloads::Workload;
use elara_workloads::bank::BANK;
use elara_workloads::log::KAFKA;
use elara_workloads::mutex::{FENCED_LOCK, MUTEX};

use crate::recorded::{HistoryEntry, MissingValue};
use crate::{Objects, logs, models, transactions};

/// Collects the operations of a history.
pub(super) struct Operations<'a> {
    model: &'a Workload,
    objects: Objects,
    /// The line that decided whether there are many objects; `None` if no line did.
    decided_on_line: Option<u64>,
    /// The pending operation of each process.
    in_flight: SortedMap<u64, PendingOperation>,
    /// The time of the latest event.
    at: Instant,
    /// Whether the history is from a run, in which events with the same time are simultaneous.
    is_from_a_run: bool,
    pub history: Vec<HistoryEvent>,
}

/// An operation that was invoked and has not completed.
struct PendingOperation {
    /// The position of its invocation in the history.
    position: usize,
    operation: Operation,
    /// The result that the invocation already holds, or nil: see [`Operations::parse_invocation`].
    prefilled: Value,
}

impl<'a> Operations<'a> {
    pub fn new(model: &'a Workload, objects: Objects, is_from_a_run: bool) -> Self {
        let objects = if model.has_many_objects { objects } else { Objects::One };
        Self {
            model,
            objects,
            decided_on_line: None,
            in_flight: SortedMap::new(),
            at: Instant::ZERO,
            is_from_a_run,
            history: Vec::new(),
        }
    }

    /// Appends an invocation or a completion to the history. Both get the position of the
    /// invocation as the sequence number of their request. Only a successful completion has its own
    /// value.
    pub fn add(&mut self, entry: &HistoryEntry) -> Result<(), String> {
        let (position, operation) = if entry.phase == Phase::Invoke {
            let (operation, prefilled) = self.parse_invocation(entry)?;
            let position = self.history.len();
            let pending = PendingOperation { position, operation: operation.clone(), prefilled };
            self.in_flight.insert(entry.process, pending);
            (position, operation)
        } else {
            let PendingOperation { position, operation: invoked, prefilled } =
                self.in_flight.remove(&entry.process).expect("each completion has an invocation");
            match entry.phase {
                Phase::Ok => (position, self.parse_completion(invoked, &prefilled, entry)?),
                _ => (position, invoked),
            }
        };

        // Some checkers compare times. A clock that is coarse, late or missing must not hide the
        // order of the entries from them.
        let step = u64::from(!self.is_from_a_run || entry.time.is_none());
        let earliest = self.at.as_nanos().saturating_add(step);
        self.at = Instant::from_nanos(earliest.max(entry.time.unwrap_or(0)));

        let ended_by =
            if entry.phase == Phase::Invoke { EndedBy::Nothing } else { EndedBy::Answer };
        self.history.push(HistoryEvent {
            at: self.at,
            process: entry.process,
            client: ClientId::UNKNOWN,
            request: RequestId { session: 0, sequence: position as u64 },
            phase: entry.phase,
            operation,
            version: 0,
            reason: "",
            ended_by,
            lateness: Lateness::default(),
        });
        Ok(())
    }

    /// Returns the operation, and its result or nil: some tools write a read's result into its
    /// invocation afterwards. With `Objects::Guess`, the first invocation also decides whether
    /// values are pairs of a key and a value.
    fn parse_invocation(&mut self, entry: &HistoryEntry) -> Result<(Operation, Value), String> {
        let function = FunctionName::from(self.find_function(entry)?);
        if self.is_kafka() {
            let (key, value) = logs::key_and_value(&function, entry)?;
            return Ok((Operation { function, key, value }, Value::Nil));
        }

        if let Some(missing) = &entry.missing_value
            && self.needs_argument(function.definition())
        {
            return Err(missing_value_error(function, missing, "its argument"));
        }

        let &Function { argument: shape, result: result_shape, import, .. } = function.definition();
        if self.objects == Objects::Guess {
            // `[key, [from, to]]` could also be a compare-and-swap from `key` to a list, but that
            // is rare.
            let has_key = matches!(&entry.value, Value::List(pair) if pair.len() == 2
                && shape.fits(&pair[1]));
            self.objects = if has_key { Objects::Many } else { Objects::One };
            self.decided_on_line = Some(entry.line);
        }

        let (key, value) = self.split_key(entry)?;
        // `import` converts a value from the forms that other tools record.
        let value = import(&value, CallPart::Argument);
        if shape.fits(&value) {
            return Ok((Operation { function, key, value }, Value::Nil));
        }

        // The value is not an argument. A function without arguments may hold its result here.
        if shape != ValueShape::Nil || !result_shape.fits(&value) {
            return Err(self.shape_error(entry, "invoked", shape));
        }
        let is_pair = matches!(&value, Value::List(pair) if pair.len() == 2);
        if is_pair && self.decided_on_line.is_some() {
            return Err(format!(
                "`{function}` is invoked with {value}; if that is a key, say `--objects many`, and \
                 if it is the answer, say `--objects one`"
            ));
        }
        let operation = Operation { function, key, value: Value::Nil };
        Ok((operation, value))
    }

    /// Returns the `invoked` operation with its result. The result must have the same key, and must
    /// equal `prefilled` unless that is nil.
    fn parse_completion(
        &self,
        invoked: Operation,
        prefilled: &Value,
        entry: &HistoryEntry,
    ) -> Result<Operation, String> {
        let &Function { result: shape, reply, import, .. } = invoked.function.definition();
        // Some writers omit a key whose value is nil. That is certain only if no other key could
        // hold the result.
        if let Some(missing) = &entry.missing_value
            && missing.other_key.is_some()
            && reply.is_some()
        {
            return Err(missing_value_error(invoked.function, missing, "its result, even nil,"));
        }

        let (key, value) = match (&entry.value, self.objects) {
            _ if self.is_kafka() => logs::key_and_value(&invoked.function, entry)?,
            // An empty result still belongs to the key of the invocation.
            (Value::Nil, Objects::Many) => (invoked.key.clone(), Value::Nil),
            _ => self.split_key(entry)?,
        };

        if key != invoked.key {
            return Err(format!(
                "`{}` was invoked on key {} and is answered on key {key}; an answer names the same \
                 key",
                invoked.function, invoked.key
            ));
        }

        let value = import(&value, CallPart::Result);
        if !shape.fits(&value) {
            return Err(self.shape_error(entry, "answered", shape));
        }
        if *prefilled != Value::Nil && *prefilled != value {
            return Err(format!(
                "`{}` was invoked with {prefilled} and is answered with {value}; expected nil in \
                 the invocation, or the answer",
                invoked.function
            ));
        }
        if shape == ValueShape::Argument && !self.is_from_a_run {
            self.check_acknowledgement(&invoked, &value)?;
        }
        Ok(Operation { value, ..invoked })
    }

    /// The checkers ignore the result of a function such as `write`. Fails if that result shows
    /// that the operation was not as invoked.
    fn check_acknowledgement(&self, invoked: &Operation, result: &Value) -> Result<(), String> {
        let function = invoked.function;
        if *result == invoked.value || *result == Value::Nil {
            return Ok(());
        }

        if function.definition().fails == Fails::OnConflict && *result == Value::from("false") {
            return Err(format!(
                "`{function}` is answered with false, but `ok` says that it took effect; if it did \
                 not, give it the type `fail`"
            ));
        }
        let is_plain_success = ["true", "ok", "OK"].map(Value::from).contains(result);
        if invoked.value == Value::Nil
            && self.needs_argument(function.definition())
            && !is_plain_success
        {
            return Err(format!(
                "`{function}` was invoked with nil and is answered with {result}; put its argument \
                 in the invocation"
            ));
        }
        Ok(())
    }

    /// Whether a function has an argument that may be nil, so that its type cannot show that it is
    /// missing. Jepsen's mutexes have no owners, and the total of a bank needs no amounts.
    fn needs_argument(&self, function: &Function) -> bool {
        matches!(function.argument, ValueShape::Any | ValueShape::Text)
            && !function.request.is_empty()
            && ![&MUTEX, &FENCED_LOCK, &BANK].contains(&self.model)
    }

    fn is_kafka(&self) -> bool {
        *self.model == KAFKA
    }

    /// Looks up the entry's function in the model. The error suggests another name or model.
    fn find_function(&self, entry: &HistoryEntry) -> Result<&'static Function, String> {
        let name = &*entry.function;
        let found = models::find_function(self.model, name)
            .or_else(|| self.model.function(transactions::function_of(entry)));
        if let Some(function) = found {
            return Ok(function);
        }

        let known = self.model.all_functions().map(|function| function.name);
        if name.is_empty() {
            let known: Vec<&str> = known.collect();
            return Err(format!("the entry has no `f`; expected {}", one_of(&known)));
        }

        let others = models::with_functions(&[name], &elara_workloads::known(&[]));
        let others: Vec<&str> = others.iter().map(|model| model.name).collect();
        let model = self.model.name;
        Err(if others.is_empty() {
            format!("{model} has no function `{name}`; {}", name_hint(name, known))
        } else {
            format!(
                "{model} has no function `{name}`, but {} has; choose it with `--model`",
                one_of(&others)
            )
        })
    }

    /// Splits the entry's value into key and value. With a single object, the key is nil.
    fn split_key(&self, entry: &HistoryEntry) -> Result<(Value, Value), String> {
        if self.objects != Objects::Many {
            return Ok((Value::Nil, entry.value.clone()));
        }
        match &entry.value {
            Value::List(pair) if pair.len() == 2 => Ok((pair[0].clone(), pair[1].clone())),
            other => Err(format!(
                "the value is {other}; expected [key, value]{}",
                self.objects_hint(entry)
            )),
        }
    }

    /// The message for a value that lacks the expected `shape`. `verb` is "invoked" or "answered".
    fn shape_error(&self, entry: &HistoryEntry, verb: &str, shape: ValueShape) -> String {
        let HistoryEntry { function, value, .. } = entry;
        let expected = match self.model.function(function) {
            Some(known) if shape == ValueShape::Pair => format!("[{}]", known.request.join(", ")),
            _ => shape.expected().to_owned(),
        };
        let expected = match self.objects {
            Objects::Many => format!("[key, {expected}]"),
            _ => expected,
        };

        format!(
            "`{function}` is {verb} with {value}; expected {expected}{}",
            self.objects_hint(entry)
        )
    }

    /// Explains why a key is expected or not, with the fix.
    fn objects_hint(&self, entry: &HistoryEntry) -> String {
        match (self.objects, self.decided_on_line) {
            _ if !self.model.has_many_objects => String::new(),
            (Objects::Many, None) => ", as `--objects many` says".into(),
            (_, None) => ", as `--objects one` says".into(),
            (Objects::Many, Some(line)) => {
                format!(" as on line {line}; if there is only one object, say `--objects one`")
            }
            (_, Some(line)) if line == entry.line => {
                ", or [key, value] with several objects".into()
            }
            (_, Some(line)) => format!(
                " without a key as on line {line}; if there are several objects, say `--objects \
                 many`"
            ),
        }
    }
}

/// The message for an entry without the key `value`, which must hold `content`.
fn missing_value_error(function: FunctionName, missing: &MissingValue, content: &str) -> String {
    let instead =
        missing.other_key.as_ref().map(|key| format!(", but `{key}`")).unwrap_or_default();
    format!("the `{function}` has no `value`{instead}; put {content} under the key `value`")
}
