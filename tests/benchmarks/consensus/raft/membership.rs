//! Single-server membership changes: chapter 4 of Ongaro's dissertation, with his fix of 2015.
//!
//! At first, all servers are members. The leader also replicates to those that no longer are, so
//! they do not disrupt it, and are up to date when they rejoin.

use elara::prelude::*;

use super::server::{Ctx, Server, Variant};
use super::storage::{Members, Payload};

/// A request that the leader carries out, one server at a time.
#[derive(Debug)]
pub struct Change {
    wanted: Members,
    client: ReplyToken,
}

impl Server {
    /// Whether a server's removal is committed. Until then, it may still be needed as the leader.
    pub fn is_removed(&self, server: NodeId) -> bool {
        !self.storage.members().contains(&server) && self.is_configuration_committed()
    }

    fn is_configuration_committed(&self) -> bool {
        self.storage.members_index() <= self.commit_index
    }

    pub fn on_reconfigure(&mut self, request: &Request, ctx: &mut Ctx<'_>) {
        if self.variant != Variant::Members {
            return ctx.reply(request.token, Reply::Fail("the members are fixed"));
        }
        let Some(wanted) = parse_members(&request.operation.value, ctx) else {
            return ctx.reply(request.token, Reply::Fail("malformed operation"));
        };
        if self.change.is_some() {
            return ctx.reply(request.token, Reply::Refused("another change is under way"));
        }

        self.change = Some(Change { wanted, client: request.token });
        self.continue_change(ctx);
    }

    /// Takes the next step toward the wanted members, if that is safe yet.
    pub fn continue_change(&mut self, ctx: &mut Ctx<'_>) {
        let Some(change) = &self.change else { return };

        let is_established = self.storage.position(self.commit_index).term == self.storage.term
            || self.is_off("commit-before-change");
        if !is_established || !self.is_configuration_committed() {
            // Only an entry of this term can advance the commit index.
            if self.storage.last().term != self.storage.term {
                self.propose(Payload::NoOp, ctx);
            }
            return;
        }

        if let Some(members) = next_step(self.storage.members(), &change.wanted, ctx.id()) {
            self.propose(Payload::Configuration(members), ctx);
        } else {
            ctx.reply(change.client, Reply::ok(Value::Nil));
            self.change = None;
        }
    }

    pub fn abandon_change(&mut self, ctx: &mut Ctx<'_>) {
        if let Some(change) = self.change.take() {
            ctx.reply(change.client, Reply::Unknown("leadership was lost"));
        }
    }
}

/// The next configuration, if one is needed. Additions come first, and the leader's removal last.
fn next_step(current: &Members, wanted: &Members, leader: NodeId) -> Option<Members> {
    let mut next = current.clone();
    if let Some(&added) = wanted.difference(current).next() {
        next.insert(added);
    } else {
        next.remove(current.difference(wanted).min_by_key(|&&server| server == leader)?);
    }
    Some(next)
}

fn parse_members(value: &Value, ctx: &Ctx<'_>) -> Option<Members> {
    let Value::List(list) = value else { return None };
    let server = |number: &Value| ctx.nodes().nth(number.as_int()?.try_into().ok()?);
    list.iter().map(server).collect::<Option<Members>>().filter(|members| !members.is_empty())
}
