//! The bodies of the requests that clients send to a program.

use elara_base::history::{Operation, functions};
use serde_json::{Value as Json, json};

use crate::protocol::{Protocol, kafka};

/// The start of each text that the workload `echo` sends. A number follows.
pub(super) const ECHO_PREFIX: &str = "Please echo ";

/// The body of the request for an operation, without its `msg_id`.
#[must_use]
pub fn body(operation: &Operation, protocol: Protocol) -> Json {
    let Operation { function, key, value } = operation;
    let (key, value) = (json!(key), json!(value));
    match &**function {
        functions::CAS => json!({ "type": "cas", "key": key, "from": value[0], "to": value[1] }),
        functions::WRITE => json!({ "type": "write", "key": key, "value": value }),
        functions::READ if protocol == Protocol::KeyValue => json!({ "type": "read", "key": key }),
        functions::TRANSACTION => json!({ "type": "txn", "txn": value }),
        "echo" => json!({ "type": "echo", "echo": format!("{ECHO_PREFIX}{value}") }),
        functions::BROADCAST => json!({ "type": "broadcast", "message": value }),
        functions::ADD_ELEMENT => json!({ "type": "add", "element": value }),
        "add" => json!({ "type": "add", "delta": value }),
        other => kafka::request(operation).unwrap_or_else(|| json!({ "type": other })),
    }
}

#[cfg(test)]
mod tests {
    use elara_base::history::Value;

    use super::*;

    #[test]
    fn requests_contain_only_values_that_maelstrom_sends() {
        let cas = Operation::new(functions::CAS, 5, Value::list([0.into(), 2.into()]));
        assert_eq!(
            body(&cas, Protocol::KeyValue),
            json!({ "type": "cas", "key": 5, "from": 0, "to": 2 })
        );
        assert_eq!(body(&Operation::new("echo", 0, 35), Protocol::Plain)["echo"], "Please echo 35");
        let read = Operation::new(functions::READ, 0, Value::Nil);
        assert_eq!(body(&read, Protocol::Counter), json!({ "type": "read" }));
    }
}
