//! gossip-membership: tracks which nodes are alive and which one leads, without a central server.
//!
//! The component [`membership`](crate::components::membership) implements the protocol, and any
//! other node can embed it. The node here consists of only that component.

pub mod ablations;
pub mod description;

use elara_base::node::context::Context;
use elara_base::node::{Node, Request};
use elara_base::primitives::ids::NodeId;
use elara_base::primitives::text::Text;

use crate::components::membership::Membership;
use crate::components::membership::messages::{MembershipMessage, Timer};
use crate::components::membership::options::{Rules, Settings};

/// The rules that an ablation may replace.
#[derive(Clone, Copy, Default)]
pub struct Parts {
    /// The rules of the membership component.
    pub membership: Rules,
}

/// A node that is only a member of the cluster.
pub struct GossipMembership {
    settings: Settings,
    /// `None` before the start.
    membership: Option<Membership>,
}

impl GossipMembership {
    /// A node with these settings.
    #[must_use]
    pub const fn new(settings: Settings) -> Self {
        Self { settings, membership: None }
    }

    fn membership(&mut self) -> &mut Membership {
        self.membership.as_mut().expect("a node starts before it handles events")
    }
}

impl Node for GossipMembership {
    type Message = MembershipMessage;
    type Timer = Timer;

    fn on_start(&mut self, ctx: &mut Context<'_, Self>) {
        self.membership = Some(Membership::start(self.settings, ctx));
    }

    fn on_message(
        &mut self,
        from: NodeId,
        message: MembershipMessage,
        ctx: &mut Context<'_, Self>,
    ) {
        self.membership().on_message(from, message, ctx);
    }

    fn on_timer(&mut self, timer: Timer, ctx: &mut Context<'_, Self>) {
        self.membership().on_timer(timer, ctx);
    }

    fn on_request(&mut self, request: Request, ctx: &mut Context<'_, Self>) {
        self.membership().on_request(request, ctx);
    }

    fn variables(&self) -> Vec<(&'static str, Vec<Text>)> {
        self.membership.as_ref().map(Membership::variables).unwrap_or_default()
    }

    fn waits_for(&self) -> String {
        self.membership.as_ref().map(Membership::waits_for).unwrap_or_default()
    }
}
