//! The operations of clients, and their answers, in words.

use crate::history::{Operation, Value, functions};
use crate::words::{join_list, logs};

/// An invocation as a noun: `write of 5 to key 0`.
#[must_use]
pub fn noun(operation: &Operation) -> String {
    if let Some(words) = logs::invocation(operation) {
        return words.noun;
    }
    let Operation { function, key, value } = operation;
    match (&**function, value) {
        (functions::WRITE, value) if *key == Value::Nil => format!("write of {value}"),
        (functions::CAS, Value::List(values)) if *key == Value::Nil && values.len() == 2 => {
            format!("change from {} to {}", values[0], values[1])
        }
        (function, _)
            if *key == Value::Nil
                && (functions::is_about_a_key(function) || function == functions::POLL) =>
        {
            call(operation)
        }
        (functions::WRITE, value) => format!("write of {value} to key {key}"),
        (function, _) if functions::is_read(function) => format!("read of key {key}"),
        (functions::DELETE, _) => format!("deletion of key {key}"),
        (functions::INCREMENT, value) => format!("increment of key {key} by {value}"),
        (functions::APPEND, value) => format!("append of {value} to key {key}"),
        (functions::CAS, Value::List(values)) if values.len() == 2 => {
            format!("change of key {key} from {} to {}", values[0], values[1])
        }
        (functions::SEND, value) => format!("event {value} in log {key}"),
        (functions::POLL, from) => format!("poll of log {key} from offset {from} on"),
        (functions::TRANSFER, Value::List(values)) if values.len() == 3 => {
            format!("transfer of {} from account {} to account {}", values[2], values[0], values[1])
        }
        (functions::BROADCAST, value) => format!("broadcast of {value}"),
        (functions::ADD_ELEMENT, value) => format!("addition of {value} to the set"),
        (functions::BALANCES, _) => "read of all accounts".into(),
        (functions::RECONFIGURE, _) => "change of the members".into(),
        _ => call(operation),
    }
}

/// An invocation as a clause about its client: `writes 5 to key 0`.
#[must_use]
pub fn clause(operation: &Operation) -> String {
    if let Some(words) = logs::invocation(operation) {
        return words.clause;
    }
    let Operation { function, key, value } = operation;
    match (&**function, value) {
        (function, _) if *key == Value::Nil && functions::is_about_a_key(function) => {
            format!("calls {}", call(operation))
        }
        (functions::WRITE, value) => format!("writes {value} to key {key}"),
        (functions::READ, _) => format!("reads key {key}"),
        (functions::READ_BOUNDED, _) => format!("reads key {key}, accepting older data"),
        (functions::READ_SESSION, _) => format!("reads key {key} in its session"),
        (functions::DELETE, _) => format!("deletes key {key}"),
        (functions::INCREMENT, value) => format!("adds {value} to key {key}"),
        (functions::APPEND, value) => format!("appends {value} to key {key}"),
        (functions::CAS, Value::List(values)) if values.len() == 2 => {
            format!("sets key {key} from {} to {}", values[0], values[1])
        }
        (functions::SEND, value) => format!("sends {value} to log {key}"),
        (functions::POLL, _) if *key == Value::Nil => "polls its logs".to_owned(),
        (functions::POLL, from) => format!("polls log {key} from offset {from} on"),
        (functions::TRANSFER, Value::List(values)) if values.len() == 3 => {
            format!("moves {} from account {} to account {}", values[2], values[0], values[1])
        }
        (functions::BROADCAST, value) => format!("broadcasts {value}"),
        (functions::ADD_ELEMENT, value) => format!("adds {value} to the set"),
        (functions::BALANCES, _) => "reads all accounts".to_owned(),
        (functions::RECONFIGURE, _) => "asks for a change of the members".into(),
        _ => format!("calls {}", call(operation)),
    }
}

/// An operation that has no words of its own: `add(5) on key 0`.
fn call(Operation { function, key, value }: &Operation) -> String {
    let argument = if *value == Value::Nil { String::new() } else { format!("({value})") };
    let on = if *key == Value::Nil { String::new() } else { format!(" on key {key}") };
    format!("{function}{argument}{on}")
}

/// The result of a successful operation; `None` if it only acknowledges the operation. Balances that are nil are left out.
#[must_use]
pub fn answer(invoked: &Operation, completed: &Operation) -> Option<String> {
    if let Some((result, _)) = logs::result(completed) {
        return Some(result);
    }
    let result = &completed.value;
    match (&*invoked.function, result) {
        (functions::TRANSFER, _)
        | (functions::BROADCAST | functions::ADD_ELEMENT | "add", Value::Nil) => None,
        (functions::BALANCES, Value::List(pairs)) => Some(balances(pairs)),
        // These results may equal the argument by chance.
        (functions::INCREMENT | functions::SEND, _) => Some(result.to_string()),
        (function, _) if functions::is_read(function) => Some(result.to_string()),
        _ => (*result != invoked.value).then(|| result.to_string()),
    }
}

/// The result of an operation, whether it tells anything or not.
#[must_use]
pub fn result(invoked: &Operation, result: &Value) -> String {
    match result {
        Value::List(pairs) if invoked.function == functions::BALANCES => balances(pairs),
        _ => logs::result(&Operation { value: result.clone(), ..invoked.clone() })
            .map_or_else(|| result.to_string(), |(result, _)| result),
    }
}

/// A successful operation, to follow its client: `read of key 0 is answered with 5`, `write of 5 to key 0 is acknowledged`.
#[must_use]
pub fn with_result(invoked: &Operation, value: &Value) -> String {
    let completed = Operation { value: value.clone(), ..invoked.clone() };
    let tells = functions::is_query(&invoked.function)
        || (*value != Value::Nil && answer(invoked, &completed).is_some());
    if tells {
        format!("{} is answered with {}", noun(invoked), result(invoked, value))
    } else {
        format!("{} is acknowledged", noun(invoked))
    }
}

fn balances(pairs: &[Value]) -> String {
    let balances = pairs.iter().filter_map(|pair| match pair {
        Value::List(pair) if pair.len() == 2 && pair[1] != Value::Nil => {
            Some(format!("{} for account {}", pair[1], pair[0]))
        }
        _ => None,
    });
    let mut balances: Vec<String> = balances.collect();
    if balances.is_empty() {
        return "that all are empty".to_owned();
    }
    if balances.len() < pairs.len() {
        balances.push("nothing else".to_owned());
    }
    join_list(balances)
}

/// An invocation in few words, for pictures.
#[must_use]
pub fn short_request(operation: &Operation) -> String {
    if let Some(words) = logs::invocation(operation) {
        return words.short;
    }
    match (&*operation.function, &operation.value) {
        (functions::BALANCES, _) => "balances".to_owned(),
        (functions::TRANSFER, Value::List(values)) if values.len() == 3 => {
            format!("transfer {} from {} to {}", values[2], values[0], values[1])
        }
        _ => operation.to_string(),
    }
}

/// The result of a successful operation in few words, for pictures.
#[must_use]
pub fn short_answer(completed: &Operation) -> String {
    match (&*completed.function, balance_sum(&completed.value)) {
        (functions::BALANCES, Some(sum)) => format!("sum {sum}"),
        (functions::TRANSFER, _) => "done".to_owned(),
        _ => {
            logs::result(completed).map_or_else(|| completed.value.to_string(), |(_, short)| short)
        }
    }
}

/// The sum in the result of [`functions::BALANCES`]; `None` for any other value, or if the sum overflows.
#[must_use]
pub fn balance_sum(balances: &Value) -> Option<i64> {
    let Value::List(pairs) = balances else { return None };
    pairs.iter().try_fold(0_i64, |sum, pair| match pair {
        Value::List(pair) => sum.checked_add(pair.get(1)?.as_int().unwrap_or(0)),
        _ => None,
    })
}
