//! Scripts, which list every operation of a workload, and the values of operations.

use elara_base::history::{FunctionName, Operation, Value, functions};
use elara_base::primitives::sorted::SortedMap;
use elara_base::primitives::time::Instant;
use elara_simulation::client::script::ScriptedOperation;
use serde_json::json;

use crate::codec::{Codec, TIME, number32, objects, read_object};
use crate::error::{Decoded, Problem};
use crate::json::{Json, JsonContent};
use crate::keys::{Context, Keys, Object};
use crate::roles::NODE_NAME;
use crate::schema::{self, reference};
use crate::values::{count32, duration, list_of, text, time_text};
use crate::workload::{check_served, definition_of};

pub(super) const SCRIPT: Codec<Vec<ScriptedOperation>> = Codec { read, ..objects() };

impl Object for ScriptedOperation {
    fn blank() -> Self {
        let operation = Operation { function: "".into(), key: Value::Nil, value: Value::Nil };
        Self { client: 0, at: Instant::ZERO, to: None, operation }
    }

    fn keys(&mut self, keys: &mut Keys<'_>) {
        keys.object(
            "the operation of the script",
            "The client, its operation, and the earliest time.",
        );
        keys.key("client", "the number of the client, from 0, over all groups")
            .required(&mut self.client, CLIENT);
        keys.key("at", "when it is invoked, at the earliest").required(&mut self.at, AT);
        keys.key("to", "the node that is asked first; the client chooses if left out")
            .optional(&mut self.to, NODE_NAME);
        operation_keys(&mut self.operation, keys);
    }
}

/// Lists the keys of a client's operation, as in `{ "do": "write", "key": 1, "value": 7 }`, and
/// checks that the key and the value fit the function.
pub(super) fn operation_keys(
    Operation { function, key, value }: &mut Operation,
    keys: &mut Keys<'_>,
) {
    keys.key("do", "the function").required(function, FUNCTION);

    // The same code reads and writes. `given_key` and `given_value` are as in the file, where
    // `None` means that the key is left out. After reading, the final check stores them.
    let mut given_key = (*key != Value::Nil).then(|| key.clone());
    keys.key(
        "key",
        "the key, a whole number or a text; the steps of a transaction name their keys",
    )
    .optional(&mut given_key, KEY);

    let takes_no_value = function.starts_with(functions::READ)
        || function == functions::DELETE
        || function == functions::POLL;
    let mut given_value = (!takes_no_value || *value != Value::Nil).then(|| value.clone());
    keys.key("value", "the argument, if the function takes one").optional(&mut given_value, VALUE);

    keys.check(|json, context| {
        let definition = definition_of(context.workload.as_ref(), function);
        // `request` names the fields that are filled from `value`, and the key may be among them.
        let is_key_in_value = definition.request.contains(&"key");
        if is_key_in_value && given_key.is_some() {
            let problem = format!("`{function}` takes its key in `value`");
            return Err(Problem::at(json, problem).hint("leave `key` out"));
        }
        if !is_key_in_value && given_key.is_none() && needs_key(function, context) {
            let problem = format!("`{function}` needs a `key`");
            return Err(Problem::at(json, problem).hint("add a whole number or a text"));
        }
        *key = given_key.unwrap_or_default();

        check_consumer(function, key, given_value.as_ref(), json)?;
        *value = if is_key_in_value {
            given_value.unwrap_or_default()
        } else {
            check_argument(function, given_value, json)?
        };

        let Some(kind) = &context.workload else { return Ok(()) };
        if kind.keys == 0 && *key != Value::Nil {
            let problem = format!("{} has no keys", kind.name);
            return Err(Problem::at(json, problem).hint("leave `key` out"));
        }

        let shape = definition.argument;
        let lacks_value = !definition.request.is_empty() && json.get("value").is_none();
        if lacks_value || !shape.fits(value) {
            let problem = format!("`{function}` needs {} as its `value`", shape.expected());
            return Err(Problem::at(json, problem));
        }
        Ok(())
    });
}

/// Whether the function acts on a key, and both the system and the workload have keys.
fn needs_key(function: &str, context: &Context<'_>) -> bool {
    functions::OF_KEYS.contains(&function)
        && context.system().keys_max > 0
        && context.workload.is_none_or(|kind| kind.keys > 0)
}

pub(super) const CLIENT: Codec<u32> = Codec { read: read_client, ..number32::<0, { u32::MAX }>() };
const AT: Codec<Instant> = Codec { read: read_time, ..TIME };

const FUNCTION: Codec<FunctionName> = Codec::new(
    || reference("function"),
    |json, context| {
        let function = context.functions.get().read(json.id, text(json)?)?;
        check_served(json.id, function, context)?;
        Ok(function.into())
    },
    |function, _| json!(function),
);

const KEY: Codec<Value> = Codec::new(
    || schema::any_of([schema::number("integer", i64::MIN, i64::MAX), schema::text()]),
    |json, _| match &json.content {
        JsonContent::Number(_) | JsonContent::Text(_) => read_value(json),
        _ => Err(Problem::expected(json, "a key: a whole number or a text")),
    },
    |key, _| json!(key),
);

const VALUE: Codec<Value> =
    Codec::new(|| reference("value"), |json, _| read_value(json), |value, _| json!(value));

/// Reads a script, in which the operations of each client must be sorted by time.
fn read(json: &Json, context: &Context<'_>) -> Decoded<Vec<ScriptedOperation>> {
    let JsonContent::List(items) = &json.content else {
        return Err(Problem::expected(json, "a list of operations"));
    };

    let mut last_time: SortedMap<u32, Instant> = SortedMap::new();
    let mut script = Vec::new();
    for item in items {
        let scripted: ScriptedOperation = read_object(item, context)?;
        let ScriptedOperation { client, at, .. } = scripted;
        if let Some(previous) = last_time.insert(client, at)
            && at < previous
        {
            let problem = format!(
                "client {client} has an operation at {} after one at {}",
                time_text(at),
                time_text(previous)
            );
            return Err(Problem::at(item, problem).hint("sort each client's operations by time"));
        }
        script.push(scripted);
    }
    Ok(script)
}

fn read_client(json: &Json, context: &Context<'_>) -> Decoded<u32> {
    let client = count32(0..=u32::MAX)(json)?;
    let clients = context.client_count.get();
    if u64::from(client) < clients {
        return Ok(client);
    }

    let hint = match clients {
        0 => "the workload has no clients".to_owned(),
        1 => "the workload has client 0 only".to_owned(),
        count => format!("the workload has the clients 0 to {}", count - 1),
    };
    Err(Problem::at(json, format!("there is no client {client}")).hint(hint))
}

fn read_time(json: &Json, context: &Context<'_>) -> Decoded<Instant> {
    let at = Instant::ZERO + duration(json)?;
    let end = context.end();
    if at < end {
        return Ok(at);
    }

    let problem = format!(
        "the operation is invoked at {}; clients send operations until {} (`duration`)",
        time_text(at),
        time_text(end)
    );
    Err(Problem::at(json, problem))
}

/// Rejects wrong arguments for the functions that consume logs, as in Kafka. They name no offsets,
/// because a consumer knows those from its earlier polls.
fn check_consumer(function: &str, key: &Value, value: Option<&Value>, json: &Json) -> Decoded<()> {
    if function == functions::LIST_COMMITTED_OFFSETS {
        let logs = value.map_or(&[][..], Value::elements);
        let is_key = |log: &Value| matches!(log, Value::Int(_) | Value::Text(_));
        if *key != Value::Nil || logs.is_empty() || !logs.iter().all(is_key) {
            let problem = "`list-committed-offsets` takes a list of keys";
            return Err(Problem::at(json, problem).hint("write `\"value\": [0, 1]`, and no `key`"));
        }
    }

    let has_content = |value: &Value| *value != Value::Nil && *value != Value::list([]);
    if function == functions::POLL && *key == Value::Nil && value.is_some_and(has_content) {
        let problem = "a `poll` without a `key` polls the logs that are assigned to its client";
        return Err(Problem::at(json, problem).hint("leave out `value`, or add a `key`"));
    }
    Ok(())
}

/// Returns the argument of an operation, or `Nil` without one. For the standard functions of keys,
/// it must have the right form.
fn check_argument(function: &str, argument: Option<Value>, operation: &Json) -> Decoded<Value> {
    let value_json = operation.get("value").unwrap_or(operation);
    let expected = match function {
        functions::WRITE | functions::APPEND => "a value",
        functions::INCREMENT => "a whole number to add",
        functions::CAS => "a list of two: the expected value and the new one",
        name if argument.is_none() || !functions::OF_KEYS.contains(&name) => {
            return Ok(argument.unwrap_or(Value::Nil));
        }
        _ => {
            let problem = format!("`{function}` takes no value");
            return Err(Problem::at(value_json, problem).hint("leave it out"));
        }
    };

    let Some(value) = argument else {
        let problem = format!("`{function}` needs a `value`");
        return Err(Problem::at(operation, problem).hint(format!("add {expected}")));
    };

    let is_valid = match (function, &value) {
        (functions::INCREMENT, value) => value.as_int().is_some(),
        (functions::CAS, Value::List(values)) => values.len() == 2,
        (functions::CAS, _) => false,
        _ => true,
    };
    if is_valid { Ok(value) } else { Err(Problem::expected(value_json, expected)) }
}

fn read_value(json: &Json) -> Decoded<Value> {
    match &json.content {
        JsonContent::Null => Ok(Value::Nil),
        JsonContent::Text(text) => Ok(text.as_str().into()),
        JsonContent::Number(number) => {
            let number = number.parse().map(Value::Int);
            number.map_err(|_| Problem::expected(json, "a whole number of at most 64 bits"))
        }
        JsonContent::List(_) => list_of(read_value)(json).map(Value::list),
        _ => Err(Problem::expected(json, "a value: null, a whole number, a text or a list")),
    }
}
