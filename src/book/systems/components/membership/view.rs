//! The view of the cluster: its members and its leader. Members adopt newer views, and the oldest
//! reachable member publishes changes.
//!
//! A member is a node in one *generation*. The node takes a new one when it starts or leaves the
//! cluster, and then waits to be admitted as a new member.

use std::rc::Rc;

use elara_base::claim::Claim;
use elara_base::claim::membership::Membership as Claims;
use elara_base::claim::ownership::{KeyRange, Ownership};
use elara_base::primitives::digest::Digest;
use elara_base::primitives::ids::{Generation, NodeId};
use elara_patterns::emergent_leader::{Member, SplitDecision, View};

use crate::components::membership::options::LeaderRule;
use crate::components::membership::{Ctx, Membership, VIEW, new_generation};

/// The leader claims to own all keys, so the checker `ownership-cover` detects two leaders.
const ALL_KEYS: KeyRange = KeyRange { first: 0, last: u64::MAX };

impl Membership {
    /// Adopts a newer view, or leaves the cluster if that view does not contain this node.
    pub(super) fn on_view(&mut self, view: &Rc<View>, ctx: &mut Ctx<'_>) {
        let me = self.me();
        let accepts = match &self.announcement().view {
            Some(local) => local.accepts(view),
            None => view.contains(me),
        };
        if !accepts || self.settings.rules.leadership == LeaderRule::LowestAddress {
            return;
        }

        if view.contains(me) { self.install(Rc::clone(view), ctx) } else { self.leave(ctx) }
    }

    /// Makes `view` the view of this node, and reports its members and leader to the checkers.
    fn install(&mut self, view: Rc<View>, ctx: &mut Ctx<'_>) {
        for peer in &mut self.peers {
            peer.member_generation = 0;
        }
        for member in &view.members {
            self.peers[member.node.index()].member_generation = member.generation;
        }

        let leader = view.leader();
        let old_leader = self.leader.replace(leader);
        if let Some(old_leader) = old_leader
            && old_leader != leader
        {
            ctx.cover("membership.leader-replaced");
            // The old leader has left if the new view lacks it. We also report that if this node
            // has left meanwhile, and so has no view: its new cluster may be another one, in which
            // the old leader is a younger member.
            if !view.contains(old_leader) || self.announcement().view.is_none() {
                ctx.claim(Claims::Left { member: old_leader.node });
            }
        }

        let digest = Digest::of(&view.members);
        ctx.claim(Claims::Viewed { view: digest, leader: leader.node });
        ctx.claim(Claim::Holds { object: VIEW, digest });

        let me = self.me();
        if leader == me {
            ctx.claim(Ownership::Owns { range: ALL_KEYS, epoch: Generation(view.number) });
        } else if old_leader == Some(me) {
            ctx.claim(Ownership::Disowns { range: ALL_KEYS });
        }

        self.update_announcement(|state| state.view = Some(view), ctx);
        for node in ctx.peers() {
            self.peers[node.index()].shares_view = self.shares_view(node);
        }
    }

    /// Leaves the cluster, and waits to be admitted again.
    pub(super) fn leave(&mut self, ctx: &mut Ctx<'_>) {
        ctx.cover("membership.went-down");
        let view = self.announcement().view.as_ref();
        let is_leader = view.is_some_and(|view| view.leader().node == ctx.id());
        if is_leader {
            ctx.claim(Ownership::Disowns { range: ALL_KEYS });
        }

        let generation = new_generation(ctx).max(self.me().generation + 1);
        self.records.begin_generation(generation);
        for peer in &mut self.peers {
            peer.member_generation = 0;
        }

        ctx.claim(Claim::Holds { object: VIEW, digest: 0 });
        self.update_announcement(|state| state.view = None, ctx);
    }

    /// Whether `node` has the same view as this node, or an older one that it will replace by this
    /// node's view. If not, it may belong to another cluster that formed at the same time, although
    /// this node's view lists it.
    pub(super) fn shares_view(&self, node: NodeId) -> bool {
        let view_of = |node| self.records.get(node).and_then(|record| record.state.view.as_ref());
        let Some(remote) = view_of(node) else { return false };
        let Some(local) = view_of(self.me().node) else { return false };

        // A node that has left or restarted may use one of its view numbers again.
        let is_same = remote.number == local.number && remote.publisher == local.publisher;
        is_same || remote.accepts(local)
    }

    fn unreachable_nodes(&self, ctx: &Ctx<'_>) -> Vec<NodeId> {
        let peers = self.peers.iter().zip(ctx.nodes());
        peers.filter(|(peer, _)| !peer.is_reachable()).map(|(_, node)| node).collect()
    }

    /// Leaves the cluster if this node is in the minority. Otherwise, publishes a new view if the
    /// members have changed and this node is the oldest reachable one.
    pub(super) fn update_view(&mut self, ctx: &mut Ctx<'_>) {
        // `Stay`: this side has the majority, and may remove the missing nodes. `GoDown`: it has no
        // majority. `Wait`: the set of missing nodes is not stable yet.
        let decision = self.split.decide(self.unreachable_nodes(ctx), ctx.now());
        let view = self.announcement().view.clone();
        if self.settings.rules.leadership == LeaderRule::LowestAddress {
            return self.follow_lowest_address(decision, ctx);
        }
        if decision == SplitDecision::GoDown && view.is_some() {
            return self.leave(ctx);
        }

        let is_newcomer = |node: &NodeId| {
            let peer = &self.peers[node.index()];
            peer.view == 0 && peer.member_generation != peer.generation && peer.is_reachable()
        };
        let members = match view {
            None if decision != SplitDecision::Stay => return,
            // All nodes wait to be admitted: the first one forms the cluster.
            None => self.to_members(ctx.nodes().filter(is_newcomer)),
            Some(view) => {
                // A member leaves if its node is back in another generation, or is missing for
                // good.
                let is_leaving = |member: Member| {
                    let peer = &self.peers[member.node.index()];
                    if peer.is_reachable() {
                        peer.generation != member.generation
                    } else {
                        decision == SplitDecision::Stay
                    }
                };

                // Only the oldest member that stays may change the view.
                let oldest = view.members.iter().find(|&&member| !is_leaving(member));
                if oldest != Some(&self.me()) {
                    return;
                }

                let newcomers = self.to_members(ctx.nodes().filter(is_newcomer));
                let members = view.next_members(is_leaving, &newcomers);
                if members == view.members {
                    return;
                }
                if members.iter().any(|member| !view.contains(*member)) {
                    ctx.cover("membership.newcomer-admitted");
                }
                members
            }
        };

        if members[0] == self.me() {
            self.publish(members, ctx);
        }
    }

    /// The naive rule: all reachable nodes are members, and the one with the lowest address leads.
    fn follow_lowest_address(&mut self, decision: SplitDecision, ctx: &mut Ctx<'_>) {
        let is_live = |node: &NodeId| {
            let peer = &self.peers[node.index()];
            peer.generation != 0 && !peer.has_failed
        };
        let members = self.to_members(ctx.nodes().filter(is_live));

        let is_new = self.announcement().view.as_ref().is_none_or(|view| view.members != members);
        if !is_new || decision == SplitDecision::Wait {
            return;
        }

        if self.leader.is_some_and(|old| old != members[0]) {
            let lowest = members[0].node;
            ctx.note(|| {
                format!("treats {lowest} as the leader, because it has the lowest address")
            });
        }
        self.publish(members, ctx);
    }

    fn to_members(&self, nodes: impl Iterator<Item = NodeId>) -> Vec<Member> {
        nodes.map(|node| Member { node, generation: self.peers[node.index()].generation }).collect()
    }

    /// Publishes a view. Each publisher has its own view numbers: of three nodes, n1 uses 3, 6, 9
    /// ..., and n2 uses 4, 7, 10 ...
    fn publish(&mut self, members: Vec<Member>, ctx: &mut Ctx<'_>) {
        let highest = self.peers.iter().map(|peer| peer.view).max().unwrap_or_default();
        // A node that forms a new cluster may not know the views of an earlier one. So it starts
        // from its generation, which comes from the clock and is higher than their numbers.
        let highest = if highest == 0 { self.me().generation } else { highest };

        let nodes = self.peers.len() as u64;
        let number = (highest / nodes + 1) * nodes + u64::from(ctx.id().0);
        self.install(Rc::new(View { number, publisher: self.me(), members }), ctx);
    }
}
