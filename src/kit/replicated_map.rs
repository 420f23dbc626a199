//! A key-value map on top of any replicated log. It turns a crate that only orders bytes into a
//! service.
//!
//! ```text
//!     request -> command() -> bytes -> the log orders them -> apply() on every node
//!             -> the node with the client replies
//! ```
//!
//! Reads go through the log too, so the map is linearizable if the log is correct. There are no
//! sessions, so a client must not retry an update that got no response: it could execute twice. The
//! shipped systems have sessions, and serve reads faster.

use elara_base::history::{Operation, Value, functions};
use elara_base::node::context::Machine;
use elara_base::node::{Reply, ReplyToken, Request};
use elara_base::primitives::ids::RequestId;
use elara_base::primitives::sorted::SortedMap;

use crate::update::Update;

/// The map, and the clients of this node that wait for a response.
#[derive(Clone, Debug, Default)]
pub struct ReplicatedMap {
    objects: SortedMap<Value, Value>,
    waiting: SortedMap<RequestId, ReplyToken>,
}

impl ReplicatedMap {
    /// Converts a request to a command for the log. The client gets its response when the command
    /// is applied on this node.
    #[must_use]
    pub fn command(&mut self, request: Request) -> Vec<u8> {
        self.waiting.insert(request.id, request.token);
        serde_json::to_vec(&(request.id, request.operation))
            .expect("ids and operations always serialize")
    }

    /// Executes the next command of the log: `read`, `write`, `cas`, `delete`, `increment` or
    /// `append`. Returns the request id for [`Claim::Apply`](elara_base::claim::Claim::Apply);
    /// `None` for a read.
    ///
    /// # Panics
    /// If `command` is not from [`command`](Self::command).
    pub fn apply(&mut self, command: &[u8], machine: &mut Machine<'_>) -> Option<RequestId> {
        let (id, operation): (RequestId, Operation) =
            serde_json::from_slice(command).expect("the bytes are from `command`");
        let reply = self.execute(&operation);
        if let Some(token) = self.waiting.remove(&id) {
            machine.reply(token, reply);
        }
        (!functions::is_read(&operation.function)).then_some(id)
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
