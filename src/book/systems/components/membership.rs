//! Membership: tracks which nodes are alive and which one leads, without a central server. Any node
//! can contain it.
//!
//! ```text
//!   clients: "announce this here", "what do all announce?", "who is a member?"
//!      |
//!   Membership --- each node's announcement, spread by gossip      patterns/gossip_dissemination
//!      |    \
//!      |     Detector --- detects failed nodes                     patterns/{heartbeat,
//!      |                                                                    phi_accrual, swim}
//!      |
//!   view --------- the members; the oldest one leads               patterns/emergent_leader
//! ```
//!
//! Each node publishes one [`Announcement`]. It contains everything that other members need: the
//! values of its clients, suspicions and their refutations, and the view. So a single mechanism
//! spreads all of it. A node's *record* is its announcement with a version.
//!
//! A *generation* here is not Raft's term: a node takes a new one at each start, and each time that
//! it leaves the cluster. An *incarnation* is SWIM's counter, which a member raises to refute a
//! suspicion.

pub mod detector;
pub mod messages;
pub mod options;
mod ping_rate;
mod view;

use std::rc::Rc;
use std::time::Duration;

use elara_base::claim::Claim;
use elara_base::claim::membership::{Membership as Claims, Opinion};
use elara_base::history::{Value, functions};
use elara_base::node::context::PartContext;
use elara_base::node::note::Note;
use elara_base::node::{Reply, Request};
use elara_base::primitives::digest::Digest;
use elara_base::primitives::ids::NodeId;
use elara_base::primitives::text::Text;
use elara_patterns::emergent_leader::{Member, SplitRule};
use elara_patterns::gossip_dissemination::Records;
use elara_patterns::swim::refute;

use crate::components::membership::detector::{Detector, DetectorOptions};
use crate::components::membership::messages::{
    Announcement, MemberRecord, MembershipMessage, Timer,
};
use crate::components::membership::options::{
    OnPingTimeout, Refutation, Settings, Spreading, TimeoutRule,
};

/// The coverage points of a member.
pub const COVERAGE_POINTS: &[&str] = &[
    "membership.suspicion-refuted",
    "membership.went-down",
    "membership.leader-replaced",
    "membership.newcomer-admitted",
];

/// The key under which clients read the members, leader first.
pub const MEMBERS: &str = "members";

/// The objects on which all members must eventually agree: the announced values, and the view. They
/// are separate because clients may change the values all the time.
const ANNOUNCEMENTS: u64 = 0;
const VIEW: u64 = 1;

/// The context of a member's handlers.
pub type Ctx<'a> = PartContext<'a, MembershipMessage, Timer>;

/// Cached state of a node, derived from its record and the view. This node has an entry too.
#[derive(Clone, Copy, Debug, Default)]
struct Peer {
    /// The generation of its record; 0 if there is none.
    generation: u64,
    /// The number of its view; 0 if it waits to be admitted.
    view: u64,
    /// Whether it has this node's view, or an older one that it will replace by this node's view.
    shares_view: bool,
    /// Its generation in this node's view; 0 if it is not a member.
    member_generation: u64,
    has_failed: bool,
    values_digest: u64,
}

impl Peer {
    /// Whether it is alive, and belongs to this node's cluster or waits to be admitted.
    const fn is_reachable(&self) -> bool {
        let is_member = self.member_generation == self.generation && self.shares_view;
        self.generation != 0 && !self.has_failed && (self.view == 0 || is_member)
    }
}

/// One member of a cluster.
pub struct Membership {
    settings: Settings,
    records: Records<Rc<Announcement>>,
    detector: Detector,
    split: SplitRule,
    peers: Vec<Peer>,
    leader: Option<Member>,
    /// The sum of the digests of all announced values. Equal tables have equal sums.
    values_sum: u64,
    claimed_sum: u64,
}

impl Membership {
    /// Starts a member. It waits until the cluster admits it, or forms a new cluster with the
    /// others.
    #[must_use]
    pub fn start(settings: Settings, ctx: &mut Ctx<'_>) -> Self {
        let generation = new_generation(ctx);
        let announcement = Announcement { incarnation: generation, ..Announcement::default() };
        let stable_after = settings.split_time(ctx.cluster_size());
        let split = SplitRule::new(ctx.nodes().collect(), stable_after, ctx.now());
        let mut member = Self {
            records: Records::new(ctx.id(), generation, Rc::new(announcement)),
            detector: Detector::start(&settings, ctx),
            split,
            peers: vec![Peer::default(); ctx.cluster_size()],
            leader: None,
            values_sum: 0,
            claimed_sum: 0,
            settings,
        };

        ctx.claim(Claims::WatchesAll);
        ctx.claim(Claim::Holds { object: VIEW, digest: 0 });
        // An empty change fills in this node's own entry of `peers`.
        member.update_announcement(|_| {}, ctx);
        member.claim_values(ctx);

        let delay = ctx.random().duration(Duration::ZERO, settings.period);
        ctx.set_timer(Timer::Round, delay);
        member
    }

    /// Handles a message from another member.
    pub fn on_message(&mut self, from: NodeId, message: MembershipMessage, ctx: &mut Ctx<'_>) {
        match message {
            MembershipMessage::Digest(digest) => {
                let (records, wanted) = self.records.compare(&digest);
                if !records.is_empty() || !wanted.is_empty() {
                    ctx.send(from, MembershipMessage::Records { records, wanted });
                }
            }
            MembershipMessage::Records { records, wanted } => {
                self.merge_records(records, ctx);
                if !wanted.is_empty() {
                    let records = self.records.select(&wanted);
                    ctx.send(from, MembershipMessage::Records { records, wanted: Vec::new() });
                }
            }
            MembershipMessage::Ping { requester, suspected } => {
                if let Some(incarnation) = suspected {
                    self.on_suspicion(ctx.id(), incarnation, ctx);
                }
                ctx.send(from, MembershipMessage::Ack { requester, target: ctx.id() });
            }
            MembershipMessage::PingRequest { target } => {
                ctx.send(target, MembershipMessage::Ping { requester: from, suspected: None });
            }
            MembershipMessage::Ack { requester, target } if requester == ctx.id() => {
                self.detector.on_ack(target);
            }
            // This node has pinged on behalf of another, and forwards the ack.
            MembershipMessage::Ack { requester, target } => {
                ctx.send(requester, MembershipMessage::Ack { requester, target });
            }
        }
    }

    /// Handles a timer.
    pub fn on_timer(&mut self, timer: Timer, ctx: &mut Ctx<'_>) {
        match timer {
            Timer::Round => self.on_round_timer(ctx),
            Timer::PingTimeout => self.send_ping_requests(ctx),
        }
    }

    /// Handles a client's request: to announce a value, or to list the announced values of a key.
    pub fn on_request(&mut self, request: Request, ctx: &mut Ctx<'_>) {
        let operation = request.operation;
        let reply = match &*operation.function {
            functions::WRITE => {
                self.update_announcement(
                    |state| state.values.insert(operation.key, operation.value),
                    ctx,
                );
                self.claim_values(ctx);
                Reply::ok(Value::Nil)
            }
            function if function.starts_with(functions::READ) => {
                Reply::ok(self.announced_values(&operation.key, ctx))
            }
            _ => Reply::Fail("members take announcements and list them, and do nothing else"),
        };
        ctx.reply(request.token, reply);
    }

    /// See [`Node::variables`](elara_base::node::Node::variables).
    #[must_use]
    pub fn variables(&self) -> Vec<(&'static str, Vec<Text>)> {
        let nodes = (0..self.peers.len() as u32).map(NodeId);
        let records = nodes.filter_map(|node| self.records.get(node));
        let versions =
            records.map(|record| format!("{} v{}", record.node, record.version.change).into());

        let members = self.announcement().view.iter().flat_map(|view| &view.members);
        let members = members.map(|member| member.node.to_string().into());
        vec![("versions", versions.collect()), ("members", members.collect())]
    }

    /// Describes the event that this member waits for.
    #[must_use]
    pub fn waits_for(&self) -> String {
        match &self.announcement().view {
            None => "a leader that admits it".into(),
            Some(view) => format!("requests (it follows {})", view.leader().node),
        }
    }

    /// The values that live nodes announce under a key. Under [`MEMBERS`] it returns the members,
    /// oldest first.
    fn announced_values(&self, key: &Value, ctx: &Ctx<'_>) -> Value {
        if *key == Value::from(MEMBERS) {
            let view = self.announcement().view.iter();
            let members = view.flat_map(|view| &view.members);
            return Value::list(members.map(|member| Value::Int(i64::from(member.node.0))));
        }

        let live = ctx.nodes().filter(|node| !self.peers[node.index()].has_failed);
        let records = live.filter_map(|node| self.records.get(node));
        Value::list(records.filter_map(|record| record.state.values.get(key)).cloned())
    }

    /// Runs one periodic round: gossips with a random peer, checks for failed nodes, updates the
    /// view, and schedules the next round.
    fn on_round_timer(&mut self, ctx: &mut Ctx<'_>) {
        if self.detector.needs_heartbeats() {
            // The same announcement with a new version is the heartbeat.
            self.records.update(Rc::clone(&self.records.own().state));
        }

        if self.settings.rules.spreading == Spreading::Rounds
            && let Some(peer) = random_peer(ctx)
        {
            ctx.send(peer, MembershipMessage::Digest(self.records.digest()));
        }

        self.ping_next(ctx);
        self.detect_failures(ctx);
        self.update_view(ctx);
        self.claim_values(ctx);

        let period = self.settings.period;
        let delay = ctx.random().duration(period * 9 / 10, period * 11 / 10);
        ctx.set_timer(Timer::Round, delay);
    }

    /// Asks the detector about each peer, and reports those that have failed or recovered.
    fn detect_failures(&mut self, ctx: &mut Ctx<'_>) {
        let now = ctx.now();
        for node in ctx.peers() {
            let has_failed = self.detector.has_failed(node, now);
            let peer = &mut self.peers[node.index()];
            if peer.has_failed == has_failed {
                continue;
            }
            peer.has_failed = has_failed;

            // Only an ablation uses this rule. Point it out in the trace.
            if has_failed && self.settings.rules.timeout == TimeoutRule::Fixed {
                ctx.note(|| {
                    Note::from(format!("counts {node} as failed after a fixed time"))
                        .contradicted_by(format!("it never measured how often {node} sends"))
                });
            }
            let opinion = if has_failed { Opinion::Suspects } else { Opinion::Trusts };
            ctx.claim(Claims::Thinks { of: node, opinion });
        }
    }

    /// Suspects the nodes that sent no ack, and pings the next ones.
    fn ping_next(&mut self, ctx: &mut Ctx<'_>) {
        let Some(swim) = self.detector.swim() else { return };

        let unanswered = swim.unanswered().iter().filter(|&&node| !swim.suspects(node));
        let suspected: Vec<_> = unanswered.map(|&node| (node, swim.incarnation(node))).collect();

        for &(node, incarnation) in &suspected {
            swim.suspect(node, incarnation, ctx.now());
        }

        let others = ctx.cluster_size() - 1;
        for node in self.detector.ping_next(others, ctx.random()) {
            let Some(swim) = self.detector.swim() else { return };
            let suspected = swim.suspects(node).then(|| swim.incarnation(node));
            ctx.send(node, MembershipMessage::Ping { requester: ctx.id(), suspected });
            ctx.set_timer(Timer::PingTimeout, self.settings.period / 3);
        }

        if !suspected.is_empty() {
            let rules = self.settings.rules;
            for &(node, _) in &suspected {
                ctx.note(|| rules.suspicion_note(node));
            }
            self.update_announcement(|state| state.suspects.extend(suspected), ctx);
        }
    }

    /// Requests indirect pings of the nodes that sent no ack: the fault may be in the link, not in
    /// the node.
    fn send_ping_requests(&mut self, ctx: &mut Ctx<'_>) {
        let DetectorOptions::Swim(helpers_max) = self.settings.detector else { return };
        if self.settings.rules.on_ping_timeout == OnPingTimeout::Suspect {
            return;
        }

        let Some(swim) = self.detector.swim() else { return };
        for target in swim.unanswered().to_vec() {
            // Takes consecutive nodes from a random start, so that no helper is chosen twice.
            let others: Vec<NodeId> = ctx.peers().filter(|&node| node != target).collect();
            let Some(&first) = ctx.random().pick(&others) else { return };
            let helpers = others.iter().cycle().skip_while(|node| **node != first);
            for &helper in helpers.take(helpers_max.min(others.len())) {
                ctx.send(helper, MembershipMessage::PingRequest { target });
            }
        }
    }

    fn announcement(&self) -> &Rc<Announcement> {
        &self.records.own().state
    }

    fn me(&self) -> Member {
        let record = self.records.own();
        Member { node: record.node, generation: record.version.generation }
    }

    /// Changes this node's announcement, and gives it a new version.
    fn update_announcement<T>(
        &mut self,
        change: impl FnOnce(&mut Announcement) -> T,
        ctx: &mut Ctx<'_>,
    ) {
        let previous = Rc::clone(self.announcement());
        let mut announcement = Announcement::clone(&previous);
        change(&mut announcement);
        self.records.update(Rc::new(announcement));

        self.update_peer(ctx.id(), ctx);

        // Without gossip, the changed values go to all nodes right now, and never again.
        if self.settings.rules.spreading == Spreading::Once {
            let mut records = self.records.select(&[ctx.id()]);
            let sent = Rc::make_mut(&mut records[0].state);
            sent.values.retain(|key, value| previous.values.get(key) != Some(value));
            ctx.note(|| {
                Note::from("sends this change only once").contradicted_by("messages may be lost")
            });
            ctx.broadcast(&MembershipMessage::Records { records, wanted: Vec::new() });
        }
    }

    /// With [`Spreading::Once`], a record contains only the changed values. Adds the unchanged ones
    /// from the stored record.
    fn fill_in_values(&self, mut updated: Vec<MemberRecord>) -> Vec<MemberRecord> {
        for record in &mut updated {
            if let Some(stored) = self.records.get(record.node) {
                let mut values = stored.state.values.clone();
                values.extend(record.state.values.clone());
                Rc::make_mut(&mut record.state).values = values;
            }
        }
        updated
    }

    /// Stores the received records that are newer, and acts on their suspicions and views.
    fn merge_records(&mut self, mut records: Vec<MemberRecord>, ctx: &mut Ctx<'_>) {
        if self.settings.rules.spreading == Spreading::Once {
            records = self.fill_in_values(records);
        }

        let generation = self.me().generation;
        let updated = self.records.merge(records);
        if self.me().generation != generation {
            // The merge has raised this node's generation: it had a higher one before its restart,
            // so the others have ignored its new records. It must be admitted again.
            self.leave(ctx);
        }

        for node in updated {
            let announcement = Rc::clone(&self.update_peer(node, ctx).state);
            self.detector.on_record(node, announcement.incarnation, ctx.now());

            let suspected = self.announcement().suspects.get(&node);
            let is_refuted =
                suspected.is_some_and(|suspected| *suspected < announcement.incarnation);
            if is_refuted {
                self.update_announcement(|state| state.suspects.remove(&node), ctx);
            }

            for (&suspected, &incarnation) in &announcement.suspects {
                self.on_suspicion(suspected, incarnation, ctx);
            }
            if let Some(view) = &announcement.view {
                self.on_view(view, ctx);
            }
        }
        self.claim_values(ctx);
    }

    /// Adopts a suspicion of another node, or refutes a suspicion of this one.
    fn on_suspicion(&mut self, suspected: NodeId, incarnation: u64, ctx: &mut Ctx<'_>) {
        if suspected != ctx.id() {
            if let Some(swim) = self.detector.swim() {
                swim.suspect(suspected, incarnation, ctx.now());
            }
            return;
        }

        let current = self.announcement().incarnation;
        let Some(higher) = refute(current, incarnation) else { return };
        ctx.cover("membership.suspicion-refuted");

        let announced = match self.settings.rules.refutation {
            Refutation::HigherIncarnation => higher,
            Refutation::SameIncarnation => {
                ctx.note(|| {
                    Note::from("announces that it is alive").contradicted_by(
                        "it uses the suspected incarnation, so the others ignore this",
                    )
                });
                current
            }
        };
        self.update_announcement(|state| state.incarnation = announced, ctx);
    }

    /// Updates the state of a node after its record has changed.
    fn update_peer(&mut self, node: NodeId, ctx: &mut Ctx<'_>) -> &MemberRecord {
        let shares_view = self.shares_view(node);
        let record = self.records.get(node).expect("only nodes with a record are updated");
        let view = record.state.view.as_ref().map_or(0, |view| view.number);
        let values_digest = Digest::of(&(node, &record.state.values));

        let peer = &mut self.peers[node.index()];
        if peer.values_digest != values_digest {
            ctx.note(|| messages::values_note(node, &record.state.values));
        }

        self.values_sum =
            self.values_sum.wrapping_sub(peer.values_digest).wrapping_add(values_digest);
        let generation = record.version.generation;
        *peer = Peer { generation, view, shares_view, values_digest, ..*peer };
        record
    }

    /// Reports the digest of all announced values to the checkers, if it has changed.
    fn claim_values(&mut self, ctx: &mut Ctx<'_>) {
        if self.claimed_sum != self.values_sum {
            self.claimed_sum = self.values_sum;
            ctx.claim(Claim::Holds { object: ANNOUNCEMENTS, digest: self.values_sum });
        }
    }
}

/// A new generation, taken from the clock so that it needs no disk. The lowest bits are random, so
/// two starts almost always have different generations, even if the clock is reset each time.
fn new_generation(ctx: &mut Ctx<'_>) -> u64 {
    // The clock may show a negative time. Flipping the highest bit keeps the order of signed
    // numbers.
    let clock = (ctx.wall_clock().time.as_nanos() as u64) ^ (1 << 63);
    (clock & !0xffff) | ctx.random().below(1 << 16)
}

/// A random node other than this one; `None` in a cluster of one node.
fn random_peer(ctx: &mut Ctx<'_>) -> Option<NodeId> {
    let others = ctx.cluster_size() as u64 - 1;
    if others == 0 {
        return None;
    }

    let distance = 1 + ctx.random().below(others) as u32;
    Some(NodeId((ctx.id().0 + distance) % ctx.cluster_size() as u32))
}
