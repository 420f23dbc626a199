//! A client in a stepped run. It is not woken, so steps take the place of its pauses and timeouts.

use elara_base::history::Operation;
use elara_base::primitives::ids::NodeId;
use elara_base::primitives::time::Instant;

use crate::client::script::as_scripted;
use crate::client::{Action, Client, State};

impl Client {
    /// Whether the client's last request has been neither answered nor refused.
    pub const fn awaits_reply(&self) -> bool {
        matches!(self.state, State::Waiting { .. }) && !self.backing_off
    }

    /// Whether the client has a request that it would send again by itself.
    pub fn can_resend(&self) -> bool {
        matches!(self.state, State::Waiting { .. }) && (self.backing_off || self.may_retry())
    }

    /// The node to which the client's last request was redirected, if it was.
    pub const fn redirected_to(&self) -> Option<NodeId> {
        if self.backing_off { self.leader } else { None }
    }

    /// Sends the current request again, to this node. An unanswered attempt may still take effect.
    pub fn resend_now(&mut self, to: NodeId, now: Instant, actions: &mut Vec<Action>) {
        assert!(self.can_resend(), "an update without a session is never sent twice");

        if !std::mem::take(&mut self.backing_off)
            && let State::Waiting { request_state, .. } = &mut self.state
        {
            request_state.mark_in_doubt();
        }

        self.scripted_node = Some(to);
        self.send_attempt(now, actions);
    }

    /// Gives up its current operation, and invokes the next: a follow-up that its workload demands,
    /// or else the stated one, or else a random one. Returns it, unless it is a follow-up.
    pub fn invoke_now(
        &mut self,
        to: NodeId,
        stated: Option<Operation>,
        now: Instant,
        actions: &mut Vec<Action>,
    ) -> Option<Operation> {
        self.abandon(now, actions);

        let is_follow_up = self.follow_up.is_some();
        if !is_follow_up {
            self.pinned_node = self.fixed_node();
            // `invoke_next` takes this operation before any other.
            self.to_reinvoke = stated;
        }
        self.scripted_node = Some(to);
        self.invoke_next(now, actions);

        match &self.state {
            State::Waiting { operation, .. } if !is_follow_up => as_scripted(operation),
            _ => None,
        }
    }
}
