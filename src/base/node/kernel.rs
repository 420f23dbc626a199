//! The further inputs of a node that stands for a whole machine, with processes or TCP connections.
//!
//! Only elara's own hosts of programs and async services have them, so they are no part of
//! [`Node`].

use std::any::Any;

use crate::node::context::Context;
use crate::node::intervention::InterventionOrder;
use crate::node::{Detached, Node, Reply, Request, Symptoms};
use crate::primitives::ids::NodeId;
use crate::primitives::time::LocalTime;

/// The kernel's side of a node `N`, which implements this itself. Its host must be built
/// [`with_kernel_hooks`](super::host::Nodes::with_kernel_hooks).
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

    /// The process ends while its machine keeps running. Returns the messages that the operating
    /// system sends on its behalf, for example to close connections. If `is_interrupted`, the last
    /// handler's pending effects were dropped, and the messages must not reveal them.
    fn last_messages(&mut self, is_interrupted: bool) -> Vec<(NodeId, N::Message)> {
        let _ = is_interrupted;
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
