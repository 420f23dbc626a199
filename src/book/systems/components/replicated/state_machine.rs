//! A replicated state machine: its state changes only by commands, in log order.

use elara_base::history::Value;
use elara_base::node::context::Machine;
use elara_base::node::disk::DiskError;
use elara_base::node::{Reply, Request};
use elara_base::primitives::ids::{LogIndex, RequestId};
use elara_base::primitives::text::Text;
use elara_base::primitives::time::LocalTime;

use crate::components::codec::{Reader, Writer};
use crate::components::engine::Command;

/// The result of a command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ApplyResult {
    /// The response to the client.
    pub reply: Reply,
    /// The id of the request, if it took effect and the state machine tracks requests.
    pub executed: Option<RequestId>,
}

impl From<Reply> for ApplyResult {
    fn from(reply: Reply) -> Self {
        Self { reply, executed: None }
    }
}

/// A replicated state machine.
///
/// It must be deterministic: the same commands in the same order give the same state and the same
/// replies on every node. So [`apply`](Self::apply) may use the disk of its `machine`, but not the
/// clock or random numbers.
pub trait StateMachine: Clone + 'static {
    /// The commands that change it.
    type Command: Command;

    /// All errors that a command can return in [`Reply::Fail`].
    const FAILURES: &'static [&'static str];

    /// Called when the node starts. Ignore the files of an earlier start: the engine restores the
    /// state from its snapshot and log.
    ///
    /// # Errors
    /// Disk errors: the node stops.
    fn start(&mut self, machine: &mut Machine<'_>) -> Result<(), DiskError> {
        let _ = machine;
        Ok(())
    }

    /// Converts a request to a command; `None` if it is malformed. Called on the leader.
    fn command(&self, request: &Request, now: LocalTime) -> Option<Self::Command>;

    /// The saved response to a request that was already executed, so that it is not proposed again.
    fn saved_reply(&self, request: RequestId) -> Option<Reply> {
        let _ = request;
        None
    }

    /// Executes a command.
    ///
    /// # Errors
    /// Disk errors: the node stops.
    fn apply(
        &mut self,
        index: LogIndex,
        command: &Self::Command,
        machine: &mut Machine<'_>,
    ) -> Result<ApplyResult, DiskError>;

    /// Returns the value of an object.
    ///
    /// # Errors
    /// Disk errors: the node stops.
    fn query(&self, key: &Value, machine: &mut Machine<'_>) -> Result<Value, DiskError>;

    /// Called when this node becomes the leader. It may change only local state, which
    /// [`encode`](Self::encode) leaves out.
    fn on_elected(&mut self, now: LocalTime) {
        let _ = now;
    }

    /// See [`Node::variables`](elara_base::node::Node::variables).
    fn variables(&self) -> Vec<(&'static str, Vec<Text>)> {
        Vec::new()
    }

    /// Encodes the whole state. Equal states have equal encodings.
    ///
    /// # Errors
    /// Disk errors: the node stops.
    fn encode(&self, writer: &mut Writer, machine: &mut Machine<'_>) -> Result<(), DiskError>;

    /// Replaces the state by an encoded one; `None` if the bytes are invalid.
    ///
    /// # Errors
    /// Disk errors: the node stops.
    fn restore(
        &mut self,
        reader: &mut Reader<'_>,
        machine: &mut Machine<'_>,
    ) -> Option<Result<(), DiskError>>;
}
