//! A correct object for each workload, and the arguments with which clients call it.

use elara_base::history::{Operation, Value};
use elara_base::primitives::random::Stream;

pub fn number(value: &Value) -> i64 {
    value.as_int().unwrap_or(0)
}

fn numbers<const N: usize>(numbers: [i64; N]) -> Value {
    Value::list(numbers.map(Value::Int))
}

/// The state in which an object begins.
pub fn initial(workload: &str) -> Value {
    match workload {
        "kv" => "".into(),
        "set" | "g-set" | "broadcast" | "queue" | "job-queue" | "watch" => Value::list([]),
        "counter" | "pn-counter" | "g-counter" => 0.into(),
        "bank" => Value::list([numbers([0, 2]), numbers([1, 2])]),
        "multi-register" | "lock" | "fenced-lock" | "kafka" => {
            Value::list([const { Value::Nil }; 3])
        }
        _ => Value::Nil,
    }
}

/// A random argument. `fresh` is the next value to write.
pub fn argument(workload: &str, function: &str, fresh: i64, stream: &mut Stream) -> Value {
    let mut below = |bound| stream.below(bound) as i64;
    let or_nil = |number: i64| if number == 0 { Value::Nil } else { number.into() };
    match (workload, function) {
        ("kv", "put" | "append") => ["a", "b"][below(2) as usize].into(),
        ("counter" | "pn-counter" | "g-counter", "add") | (_, "increment") => (below(4) - 1).into(),
        ("watch", "put") => numbers([below(2), fresh]),
        ("watch", "delete") => below(2).into(),
        ("watch", "watch") => (1 + below(2)).into(),
        ("lock", _) => numbers([fresh, 0]),
        ("mutex" | "fenced-lock", _) => or_nil(below(3)),
        (_, "cas") => Value::list([or_nil(below(3)), fresh.into()]),
        (_, "transfer") => numbers([fresh % 2, 1 - fresh % 2, 1 + below(2)]),
        (_, "txn") => Value::list((0..=below(2)).map(|_| match below(2) {
            0 => Value::list(["r".into(), below(2).into(), Value::Nil]),
            _ => Value::list(["w".into(), below(2).into(), fresh.into()]),
        })),
        (_, "poll" | "commit-offsets") => below(3).into(),
        (_, "write" | "append" | "add" | "remove" | "broadcast" | "enqueue" | "send" | "echo") => {
            fresh.into()
        }
        _ => Value::Nil,
    }
}

/// Executes an operation, and returns its result; `None` if it fails.
pub fn execute(workload: &str, state: &mut Value, operation: &Operation) -> Option<Value> {
    let function = &*operation.function;
    let argument = &operation.value;
    match (workload, function, &*state, argument) {
        ("watch", ..) => return Some(execute_on_changes(state, function, argument)),
        ("lock" | "fenced-lock" | "kafka" | "bank" | "multi-register" | "queue", ..)
        | ("set" | "g-set", "add" | "remove", ..)
        | (_, "broadcast" | "enqueue", ..) => {
            let mut items = state.elements().to_vec();
            let result = execute_on_list(workload, &mut items, operation)?;
            *state = items.into();
            return Some(result);
        }
        (_, "read" | "read-bounded" | "read-session" | "get" | "done", ..) => {}
        (_, "echo" | "write" | "put" | "delete", ..) => *state = argument.clone(),
        (_, "cas", current, _) if *current == argument.elements()[0] => {
            *state = argument.elements()[1].clone();
        }
        (_, "append", Value::Text(front), Value::Text(back)) => {
            *state = format!("{front}{back}").as_str().into();
        }
        (_, "append", Value::Nil | Value::List(_), _) => {
            *state = Value::list(state.elements().iter().chain([argument]).cloned());
        }
        (_, "add" | "increment" | "generate", Value::Nil | Value::Int(_), _) => {
            *state = (number(state) + argument.as_int().unwrap_or(1)).into();
        }
        (_, "acquire", Value::Nil, _) => *state = Value::list([argument.clone()]),
        (_, "release", Value::List(owner), _) if [&owner[0], &Value::Nil].contains(&argument) => {
            *state = Value::Nil;
        }
        (_, "cas" | "append" | "increment" | "acquire" | "release", ..) => return None,
        _ => panic!("add `{function}` of {workload} to the objects"),
    }

    Some(if has_result(operation) { state.clone() } else { argument.clone() })
}

/// The state is the list of all events, whose revisions count from 1.
fn execute_on_changes(state: &mut Value, function: &str, argument: &Value) -> Value {
    let events = state.elements();
    let latest = events.len() as i64;
    let last_of_key = events.iter().map(Value::elements).rfind(|event| event[2] == *argument);

    let change = match function {
        "revision" => return latest.into(),
        "watch" => {
            let progress =
                (latest % 2 == 1).then(|| Value::list(["progress".into(), latest.into()]));
            return Value::list(
                events.iter().skip(number(argument) as usize - 1).cloned().chain(progress),
            );
        }
        "put" => argument.elements(),
        _ if last_of_key.is_none_or(|event| event[0] == "delete".into()) => return Value::Nil,
        _ => std::slice::from_ref(argument),
    };

    let event = [&[function.into(), (latest + 1).into()], change].concat();
    *state = Value::list(events.iter().cloned().chain([event.into()]));
    (latest + 1).into()
}

/// Whether an answer is more than an acknowledgement.
pub fn has_result(operation: &Operation) -> bool {
    operation.function.definition().reply.is_some()
}

/// A lock is `[holder, token, resource]`, and a log `[events, committed offset, _]`.
fn execute_on_list(workload: &str, items: &mut Vec<Value>, operation: &Operation) -> Option<Value> {
    let argument = &operation.value;
    let parts = operation.value.elements();
    match &*operation.function {
        function @ ("add" | "broadcast" | "remove") => {
            items.retain(|element| element != argument);
            if function != "remove" {
                items.push(argument.clone());
            }
            items.sort();
        }
        "enqueue" => items.push(argument.clone()),
        "dequeue" if !items.is_empty() => return Some(items.remove(0)),
        "dequeue" | "ack" => {}
        "balances" => return Some(items.clone().into()),
        "transfer" => {
            for (account, sign) in [(number(&parts[0]), -1), (number(&parts[1]), 1)] {
                let pair = &mut items[account as usize];
                *pair = numbers([account, number(&pair.elements()[1]) + sign * number(&parts[2])]);
            }
        }
        "txn" => {
            return Some(Value::list(parts.iter().map(|step| {
                let [function, key, value] = step.elements() else { panic!("{step}") };
                let register = &mut items[number(key) as usize];
                if *function == "w".into() {
                    *register = value.clone();
                }
                Value::list([function.clone(), key.clone(), register.clone()])
            })));
        }
        // Two owners in three find that the lease has ended.
        "acquire" if items[0] == Value::Nil || workload == "lock" && number(&parts[0]) % 3 > 0 => {
            items[1] = (number(&items[1]) + 1).into();
            items[0] = parts.first().unwrap_or(&items[1]).clone();
            return Some(items[1].clone());
        }
        "release" if items[0] == Value::Nil => return None,
        "release" if [&items[0], &Value::Nil].contains(&parts.first().unwrap_or(argument)) => {
            items[0] = Value::Nil;
        }
        "read" => return Some(items[2].clone()),
        "write" if items[0] == parts[0] => items[2] = parts[0].clone(),
        "acquire" | "release" | "write" => return None,
        "send" => {
            let offset = items[0].elements().len() as i64;
            items[0] =
                [items[0].elements(), &[numbers([offset, number(argument)])]].concat().into();
            return Some(offset.into());
        }
        "poll" => {
            let events = items[0].elements().iter().skip(number(argument) as usize);
            return Some(Value::list(events.cloned()));
        }
        "commit-offsets" => items[1] = argument.clone(),
        "list-committed-offsets" => return Some(number(&items[1]).into()),
        function => panic!("add `{function}` of {workload} to the objects"),
    }
    Some(argument.clone())
}
