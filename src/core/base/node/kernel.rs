//! The extra inputs of a node that simulates a whole machine, with processes or TCP connections.
//!
//! Only elara's own hosts of programs and async services have them, so they are not part of
//! [`Node`].

use std::any::Any;

use crate::node::context::Context;
use crate::node::intervention::InterventionOrder;
use crate::node::{Detached, Node, Reply, Request, Symptoms};
use crate::primitives::ids::NodeId;
use crate::primitives::time::{Instant, LocalTime};

/// The kernel's side of a node `N`, which implements this itself. Its host must be built
/// [`with_kernel_hooks`](super::host::NodeHost::with_kernel_hooks).
pub trait KernelHooks<N: Node> {
    /// The client on this machine invokes an operation, which is meant for `server`. Only the
    /// machines of the clients of [real servers](crate::system::deployment) get this input. Answer
    /// as for a request.
    fn on_invocation(&mut self, server: NodeId, request: Request, ctx: &mut Context<'_, N>) {
        let _ = server;
        ctx.reply(request.token, Reply::Refused("this machine runs no client"));
    }

    /// The kernel must carry out a part of the fault with this number.
    fn on_intervention(&mut self, fault: u32, order: InterventionOrder, ctx: &mut Context<'_, N>);

    /// Ends the node's process. [`take_orphans`](Self::take_orphans) follows.
    fn kill(&mut self) {}

    /// Takes the connections of the programs that have ended on this node's `machine`.
    fn take_orphans(&mut self, machine: NodeId) -> Vec<Box<dyn Orphan<N::Message>>> {
        let _ = machine;
        Vec::new()
    }

    /// The part of the node that invariants see, if it exists yet.
    fn memory(&self) -> Option<&dyn Any> {
        None
    }

    /// Describes the node if it has stopped itself, or no longer answers. Reports show this,
    /// whatever the verdict is.
    fn symptoms(&self, _now: LocalTime) -> Option<Symptoms> {
        None
    }

    /// Hands the node's real processes, if any, over to a debugger. This ends the run.
    fn detach(&mut self) -> Option<Detached> {
        None
    }
}

/// A connection whose process has ended. Its machine serves it until it is closed or power fails,
/// whether another process runs there or not.
pub trait Orphan<M> {
    /// Handles a message for the machine. Returns whether it belongs to this connection.
    fn receive(&mut self, message: &M, now: Instant) -> bool;

    /// Takes back a message, because the process ended before its handler could send it.
    fn withdraw(&mut self, message: &M);

    /// Handles the timeouts that have passed, and returns the messages to send now.
    fn poll(&mut self, now: Instant) -> Vec<(NodeId, M)>;

    /// After a poll: the time of the next one, or `None` if the connection has ended.
    fn next_poll(&self) -> Option<Instant>;
}
