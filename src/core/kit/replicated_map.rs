//! A key-value map on top of any replicated log. It turns a crate that only orders bytes into a
//! service.
//!
//! ```text
//!     request -> command() -> bytes -> the log orders them -> apply() on every node
//!             -> the node with the client replies
//! ```
//!
//! If reads go through the log too, the map is linearizable as long as the log is correct. A
//! protocol with a read index or a lease can serve them directly. There are no sessions, so a
//! client must not retry an update that got no response: it could execute twice.

use std::fmt;
use std::io::Write;

use elara_base::history::{Operation, Value, functions};
use elara_base::node::context::Machine;
use elara_base::node::{Reply, ReplyToken, Request};
use elara_base::primitives::ids::RequestId;
use elara_base::primitives::names::interned;
use elara_base::primitives::sorted::SortedMap;

use crate::update::Update;

/// The map, and the clients of this node that wait for a response.
#[derive(Clone, Default)]
pub struct ReplicatedMap {
    objects: SortedMap<Value, Value>,
    waiting: SortedMap<RequestId, ReplyToken>,
}

impl ReplicatedMap {
    /// Converts a request to a command for the log. The client gets its response when the command
    /// is applied on this node.
    ///
    /// A command is a short text such as `write(0,10) id=2.0.1`, because counterexamples show it.
    #[must_use]
    pub fn command(&mut self, request: Request) -> Vec<u8> {
        let Request { id, token, operation, .. } = request;
        self.waiting.insert(id, token);
        encode(id, &operation).expect("a vector takes all bytes")
    }

    /// Executes the next command of the log: `read`, `write`, `cas`, `delete`, `increment` or
    /// `append`. Returns the request id for [`Claim::Apply`](elara_base::claim::Claim::Apply);
    /// `None` for a read.
    ///
    /// # Panics
    /// If `command` is not from [`command`](Self::command).
    pub fn apply(&mut self, command: &[u8], machine: &mut Machine<'_>) -> Option<RequestId> {
        let (id, operation) = decode(command).expect("the bytes are from `command`");
        let reply = self.execute(&operation);
        if let Some(token) = self.waiting.remove(&id) {
            machine.reply(token, reply);
        }
        (!functions::is_read(&operation.function)).then_some(id)
    }

    /// Answers a `read` from the current state, without the log. The caller must have proven that
    /// this state is current, for example with a read index.
    ///
    /// # Panics
    /// If the request is an update.
    pub fn read(&self, request: &Request, machine: &mut Machine<'_>) {
        assert!(request.operation.is_read(), "an update must go through the log");
        let value = self.objects.get(&request.operation.key).cloned().unwrap_or_default();
        machine.reply(request.token, Reply::ok(value));
    }

    /// The state after the commands that were applied, as JSON. Equal states give equal bytes.
    #[must_use]
    pub fn snapshot(&self) -> Vec<u8> {
        let objects = self.objects.iter().filter(|(_, value)| **value != Value::Nil);
        serde_json::to_vec(&objects.collect::<Vec<_>>()).expect("values can be written")
    }

    /// Replaces the state by a snapshot. Clients whose commands it covers get no response.
    ///
    /// # Panics
    /// If the bytes are not from [`snapshot`](Self::snapshot).
    pub fn restore(&mut self, snapshot: &[u8]) {
        let objects: Vec<(Value, Value)> =
            serde_json::from_slice(snapshot).expect("the bytes are from `snapshot`");
        self.objects = objects.into_iter().collect();
    }

    fn execute(&mut self, operation: &Operation) -> Reply {
        let object = self.objects.entry(operation.key.clone()).or_default();
        if operation.function == functions::READ {
            return Reply::ok(object.clone());
        }

        let Some(update) = Update::parse(operation) else {
            return Reply::Fail("unknown-operation");
        };
        match update.change.apply(object) {
            Ok((new, response)) => {
                *object = new;
                Reply::ok(response)
            }
            Err(reason) => Reply::Fail(reason),
        }
    }
}

/// Shows only the replicated state.
impl fmt::Debug for ReplicatedMap {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut map = f.debug_map();
        for (key, value) in self.objects.iter().filter(|(_, value)| **value != Value::Nil) {
            map.entry(&format_args!("{key}"), &format_args!("{value}"));
        }
        map.finish()
    }
}

/// Writes a command as `function(key,value) id=A.B.SEQUENCE`, with the key and the value in JSON. A
/// nil value is left out.
fn encode(id: RequestId, operation: &Operation) -> std::io::Result<Vec<u8>> {
    let mut command = Vec::new();
    write!(command, "{}(", operation.function)?;
    serde_json::to_writer(&mut command, &operation.key)?;
    if operation.value != Value::Nil {
        command.push(b',');
        serde_json::to_writer(&mut command, &operation.value)?;
    }

    // Print the session as its two 32-bit halves, which are small numbers.
    write!(command, ") id={}.{}.{}", id.session >> 32, id.session as u32, id.sequence)?;
    Ok(command)
}

/// The inverse of `encode`; `None` if the bytes have another form.
fn decode(command: &[u8]) -> Option<(RequestId, Operation)> {
    let (call, id) = str::from_utf8(command).ok()?.rsplit_once(") id=")?;
    let (function, arguments) = call.split_once('(')?;

    let mut numbers = id.split('.').map(str::parse::<u64>).map_while(Result::ok);
    let session = numbers.next()? << 32 | numbers.next()?;
    let id = RequestId { session, sequence: numbers.next()? };

    // The key may contain commas, so only the parser knows where it ends.
    let mut values = serde_json::Deserializer::from_str(arguments).into_iter();
    let key = values.next()?.ok()?;
    let value = match &arguments[values.byte_offset()..] {
        "" => Value::Nil,
        rest => serde_json::from_str(rest.strip_prefix(',')?).ok()?,
    };
    Some((id, Operation { function: interned(function).into(), key, value }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_snapshot_replaces_the_whole_state() {
        let map_of = |key: i64, value: Value| {
            let mut map = ReplicatedMap::default();
            map.execute(&Operation { function: "write".into(), key: key.into(), value });
            map
        };
        let mut source = map_of(1, Value::list([7.into(), "text".into()]));
        let snapshot = source.snapshot();

        let mut target = map_of(2, 8.into());
        target.restore(&snapshot);
        assert_eq!(target.objects, source.objects);

        source.execute(&Operation { function: "read".into(), key: 3.into(), value: Value::Nil });
        assert_eq!(source.snapshot(), snapshot, "a read changes nothing");
    }

    #[test]
    fn a_command_is_readable_and_survives_encoding() {
        let id = RequestId { session: 2 << 32, sequence: 1 };
        let write = Operation { function: "write".into(), key: 0.into(), value: 10.into() };
        assert_eq!(encode(id, &write).unwrap(), b"write(0,10) id=2.0.1");

        let id = RequestId { session: u64::MAX, sequence: u64::MAX };
        let values = [Value::Nil, (-1).into(), "(\") id=1".into(), Value::list([Value::Nil])];
        for key in &values {
            for value in &values {
                let operation =
                    Operation { key: key.clone(), value: value.clone(), ..write.clone() };
                assert_eq!(decode(&encode(id, &operation).unwrap()), Some((id, operation)));
            }
        }
    }
}
