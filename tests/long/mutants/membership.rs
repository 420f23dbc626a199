//! Mistakes that people make in gossip and in the splitting of clusters, each a small wrong part in
//! a correct system, and the checker that finds it.
//!
//! Both systems are minimal. In the first, each node sends all its records to a random other one.
//! In the second, all nodes send heartbeats (`Greeting`) to all others.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use elara_base::claim::Claim;
use elara_base::claim::membership::Membership;
use elara_base::claim::ownership::{KeyRange, Ownership};
use elara_base::node::context::Context;
use elara_base::node::{Message, Node};
use elara_base::primitives::distribution::Distribution;
use elara_base::primitives::ids::{Generation, NodeId};
use elara_base::primitives::time::{Instant, LocalTime, WallTime};
use elara_base::system::Description;
use elara_patterns::emergent_leader::{Member, SplitDecision, SplitRule, View};
use elara_patterns::gossip_dissemination::{Record, Records, Version};
use elara_run::options::RunOptions;
use elara_run::report::{RunReport, RunVerdict};
use elara_run::run_on;
use elara_scenario::Scenario;
use elara_scenario::systems::SystemChoice;
use elara_simulation::client::workload::WorkloadOptions;
use elara_simulation::world::cluster::Topology;
use elara_simulation::world::fault::{
    ConcreteFault, Partition, PartitionMode, PartitionShape, ScheduledFault, Target,
};
use elara_simulation::world::nemesis::HealScope;
use support::clusters::Described;

const ROUND: Duration = Duration::from_millis(50);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Mistake {
    None,
    /// The record that arrived last counts, not the newest.
    MergeTakesLastReceived,
    /// A restarted node counts its changes from 0 again, in the same generation.
    VersionNotResetWithGeneration,
    /// The record of a node that seems dead is removed; then somebody else sends it, and the node
    /// seems new.
    DeadRemovedTooEarly,
    /// A node that passes a record on changes it.
    RelayModifiesOthersState,
    /// Each node always talks to the same other one.
    PeerNotRandom,
    /// Only the first records fit into a message, always the same ones.
    AlwaysTheSamePrefix,
    /// A node goes down as soon as it is on the smaller side.
    DownBeforeStable,
    /// A side needs a majority of those that it sees now.
    MajorityOfCurrentView,
    /// With two equal sides, both stay.
    EvenSplitWithoutTieBreak,
    /// A node that comes back gets its old position.
    RejoinKeepsOldAge,
}

/// A node that gossips about one number for each node. Only that node changes its number.
struct GossipNode {
    mistake: Mistake,
    /// Whether it looks for dead nodes. Then it talks to two others in a round, so that no live one
    /// is silent for long.
    detects_failures: bool,
    records: Records<u64>,
    /// When there was news of each node.
    last_heard: BTreeMap<NodeId, LocalTime>,
    /// The last claim about each node.
    claimed: BTreeMap<NodeId, u64>,
}

#[derive(Clone, Debug, Hash)]
struct Told(Vec<Record<u64>>);
impl Message for Told {}

impl GossipNode {
    fn new(mistake: Mistake, detects_failures: bool) -> Self {
        let records = Records::new(NodeId(0), 1, 0);
        Self {
            mistake,
            detects_failures,
            records,
            last_heard: BTreeMap::new(),
            claimed: BTreeMap::new(),
        }
    }

    fn merge_record(&mut self, mut record: Record<u64>, ctx: &Context<'_, Self>) {
        let node = record.node;
        let known = self.records.get(node).map_or(Version::default(), |known| known.version);
        match self.mistake {
            Mistake::VersionNotResetWithGeneration | Mistake::MergeTakesLastReceived
                if node == ctx.id() =>
            {
                return;
            }
            Mistake::MergeTakesLastReceived => {
                record.version.change = record.version.change.max(known.change + 1);
            }
            _ => {}
        }

        let was_removed = self.mistake == Mistake::DeadRemovedTooEarly && self.is_dead(node, ctx);
        if !self.records.merge(vec![record]).is_empty() || was_removed {
            self.last_heard.insert(node, ctx.now());
        }
    }

    fn is_dead(&self, node: NodeId, ctx: &Context<'_, Self>) -> bool {
        let last_heard = self.last_heard.get(&node);
        let is_silent =
            last_heard.is_none_or(|last_heard| ctx.now().since(*last_heard) > 12 * ROUND);
        self.detects_failures && node != ctx.id() && is_silent
    }

    /// Each node's number is an object; a dead node has none.
    fn claim(&mut self, ctx: &mut Context<'_, Self>) {
        for node in ctx.nodes() {
            let digest = match self.records.get(node) {
                Some(record) if !self.is_dead(node, ctx) => record.state,
                _ => 0,
            };
            if self.claimed.insert(node, digest) != Some(digest) {
                ctx.claim(Claim::Holds { object: u64::from(node.0), digest });
            }
        }
    }
}

impl Node for GossipNode {
    type Message = Told;
    type Timer = ();

    fn on_start(&mut self, ctx: &mut Context<'_, Self>) {
        let clock = ctx.wall_clock().time.as_nanos() as u64 + 1;
        let resets = self.mistake != Mistake::VersionNotResetWithGeneration;
        let number = ctx.random().word();
        self.records = Records::new(ctx.id(), if resets { clock } else { 1 }, number);
        ctx.set_timer((), ROUND);
    }

    fn on_timer(&mut self, (): (), ctx: &mut Context<'_, Self>) {
        let is_early = ctx.wall_clock().time < WallTime::from_nanos(7_800_000_000);
        let changes = is_early && ctx.random().below(10) == 0;
        let number = if changes { ctx.random().word() } else { self.records.own().state };
        self.records.update(number);

        let mut nodes: Vec<NodeId> = ctx.nodes().collect();
        let mut records = self.records.select(&nodes);
        ctx.random().shuffle(&mut nodes);
        let mut peers = nodes[..if self.detects_failures { 2 } else { 1 }].to_vec();

        match self.mistake {
            Mistake::PeerNotRandom => peers = vec![NodeId(ctx.id().0 ^ 1)],
            Mistake::AlwaysTheSamePrefix => records.truncate(nodes.len() / 2),
            Mistake::RelayModifiesOthersState => {
                let others = records.iter_mut().filter(|record| record.node != ctx.id());
                others.for_each(|record| record.state |= 1);
            }
            _ => {}
        }

        for peer in peers {
            ctx.send(peer, Told(records.clone()));
        }
        self.claim(ctx);
        ctx.set_timer((), ROUND);
    }

    fn on_message(&mut self, _: NodeId, Told(records): Told, ctx: &mut Context<'_, Self>) {
        for record in records {
            self.merge_record(record, ctx);
        }
        self.claim(ctx);
    }
}

/// A node that sends heartbeats to all others, and follows the oldest member. The first view has
/// all nodes.
struct MembershipNode {
    mistake: Mistake,
    /// The incarnation of this node. It changes whenever the node starts or goes down.
    life: u64,
    view: Option<View>,
    /// The leader that it named last, also before it went down.
    leader: Option<Member>,
    split: SplitRule,
    /// The last greeting of each node, and when it came.
    greetings: BTreeMap<NodeId, (LocalTime, Greeting)>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct Greeting {
    life: u64,
    view: Option<View>,
}

impl std::hash::Hash for Greeting {
    fn hash<H: std::hash::Hasher>(&self, state: &mut H) {
        (self.life, self.view.as_ref().map(|view| view.number)).hash(state);
    }
}
impl Message for Greeting {}

const STABLE_AFTER: Duration = Duration::from_millis(500);
const EVERYTHING: KeyRange = KeyRange { first: 0, last: u64::MAX };

impl MembershipNode {
    fn new(mistake: Mistake) -> Self {
        let split = SplitRule::new(Vec::new(), STABLE_AFTER, LocalTime::ZERO);
        Self { mistake, life: 1, view: None, leader: None, split, greetings: BTreeMap::new() }
    }

    fn install(&mut self, view: View, ctx: &mut Context<'_, Self>) {
        let leader = view.leader();
        let before = self.leader.replace(leader);
        if let Some(before) = before.filter(|before| !view.contains(*before)) {
            ctx.claim(Membership::Left { member: before.node });
        }

        ctx.claim(Membership::Viewed { view: view.number, leader: leader.node });
        if leader.node == ctx.id() {
            ctx.claim(Ownership::Owns { range: EVERYTHING, epoch: Generation(view.number) });
        } else if before.is_some_and(|before| before.node == ctx.id()) {
            ctx.claim(Ownership::Disowns { range: EVERYTHING });
        }
        self.view = Some(view);
    }

    fn go_down(&mut self, ctx: &mut Context<'_, Self>) {
        ctx.claim(Ownership::Disowns { range: EVERYTHING });
        self.life += 1;
        self.view = None;
    }

    /// The nodes with a recent heartbeat that belong to no other cluster.
    fn reachable_members(&self, ctx: &Context<'_, Self>) -> Vec<Member> {
        let own = self.view.as_ref().map_or(0, |view| view.number);
        let is_reachable = |node: &NodeId| {
            let greeting = self.greetings.get(node);
            greeting.is_some_and(|(at, greeting)| {
                let view = greeting.view.as_ref().map_or(0, |view| view.number);
                ctx.now().since(*at) < 4 * ROUND && view <= own
            })
        };

        let member = |node: NodeId| Member { node, generation: self.greetings[&node].1.life };
        ctx.nodes().filter(is_reachable).map(member).collect()
    }

    /// Goes down if the split rule says so. Otherwise the oldest remaining member publishes a new
    /// view if the members have changed.
    fn update_view(&mut self, ctx: &mut Context<'_, Self>) {
        let reachable = self.reachable_members(ctx);
        let is_reachable = |node: NodeId| reachable.iter().any(|member| member.node == node);
        let missing: Vec<NodeId> = ctx.nodes().filter(|&node| !is_reachable(node)).collect();
        let is_minority = 2 * reachable.len() < ctx.cluster_size();
        let is_even_split = 2 * reachable.len() == ctx.cluster_size();

        let mut decision = self.split.decide(missing.clone(), ctx.now());
        let Some(view) = self.view.clone() else { return };
        match self.mistake {
            Mistake::DownBeforeStable if is_minority => decision = SplitDecision::GoDown,
            Mistake::MajorityOfCurrentView if decision == SplitDecision::GoDown => {
                decision = SplitDecision::Stay;
            }
            Mistake::EvenSplitWithoutTieBreak
                if is_even_split && decision == SplitDecision::GoDown =>
            {
                decision = SplitDecision::Stay;
            }
            _ => {}
        }
        if decision == SplitDecision::GoDown {
            return self.go_down(ctx);
        }

        let has_restarted = |member: Member| {
            reachable.iter().any(|other| other.node == member.node && *other != member)
        };
        let leaves = |member: Member| {
            has_restarted(member)
                || decision == SplitDecision::Stay && missing.contains(&member.node)
        };
        let newcomers: Vec<Member> =
            reachable.iter().copied().filter(|member| !view.contains(*member)).collect();
        let mut members = view.next_members(leaves, &newcomers);
        if self.mistake == Mistake::RejoinKeepsOldAge {
            members.sort_unstable();
        }

        let me = Member { node: ctx.id(), generation: self.life };
        let oldest = view.members.iter().copied().find(|member| !leaves(*member));
        if members != view.members && oldest == Some(me) {
            let number = (view.number / 8 + 1) * 8 + u64::from(ctx.id().0);
            self.install(View { number, publisher: me, members }, ctx);
        }
    }
}

impl Node for MembershipNode {
    type Message = Greeting;
    type Timer = ();

    fn on_start(&mut self, ctx: &mut Context<'_, Self>) {
        self.life = ctx.wall_clock().time.as_nanos() as u64;
        self.split = SplitRule::new(ctx.nodes().collect(), STABLE_AFTER, ctx.now());
        if ctx.is_first_start() {
            let members: Vec<Member> =
                ctx.nodes().map(|node| Member { node, generation: 0 }).collect();
            let view = View { number: 1, publisher: members[0], members };
            for node in ctx.nodes() {
                let greeting = Greeting { life: 0, view: Some(view.clone()) };
                self.greetings.insert(node, (ctx.now(), greeting));
            }
            self.install(view, ctx);
        }
        self.on_timer((), ctx);
    }

    fn on_timer(&mut self, (): (), ctx: &mut Context<'_, Self>) {
        let greeting = Greeting { life: self.life, view: self.view.clone() };
        self.greetings.insert(ctx.id(), (ctx.now(), greeting.clone()));
        ctx.broadcast(&greeting);
        self.update_view(ctx);
        ctx.set_timer((), ROUND);
    }

    fn on_message(&mut self, from: NodeId, greeting: Greeting, ctx: &mut Context<'_, Self>) {
        let me = Member { node: ctx.id(), generation: self.life };
        if let Some(view) = greeting.view.clone() {
            let follows = self.view.as_ref().map(|own| own.accepts(&view));
            match follows {
                Some(true) if !view.contains(me) => self.go_down(ctx),
                Some(true) => self.install(view, ctx),
                None if view.contains(me) => self.install(view, ctx),
                _ => {}
            }
        }
        self.greetings.insert(from, (ctx.now(), greeting));
    }
}

fn gossip() -> Description {
    Description {
        promises: Some(vec!["convergence"]),
        staleness: |_, _| ROUND,
        ..Description::new("tellers")
    }
}

fn membership() -> Description {
    Description {
        promises: Some(vec!["leader-agreement", "ownership-cover"]),
        staleness: |_, _| ROUND,
        ..Description::new("greeters")
    }
}

fn at(millis: u64, fault: ConcreteFault) -> ScheduledFault {
    ScheduledFault::new(Instant::ZERO + Duration::from_millis(millis), fault)
}

fn scenario(system: Arc<Description>, nodes: usize, faults: Vec<ScheduledFault>) -> Scenario {
    let workload =
        WorkloadOptions { timeout: Duration::from_millis(1), ..WorkloadOptions::default() };
    let mut scenario = Scenario {
        workload,
        faults,
        duration: Duration::from_secs(8),
        ..Scenario::new("mutants", SystemChoice::of(system), Topology::of_size(nodes))
    };

    let fast = Duration::from_millis(1);
    let slow = Duration::from_millis(3);
    scenario.network.link.delay = Distribution::Uniform(fast, slow);
    scenario
}

fn run_gossip(mistake: Mistake, heal_scope: HealScope, seed: u64) -> RunReport {
    let restart = Some(Distribution::Constant(Duration::from_millis(10)));
    let crash = ConcreteFault::Crash { target: Target::Node(NodeId(3)), restart };
    let detects_failures = heal_scope == HealScope::Majority;

    // Records that overwrite each other at random become equal in the end, by chance. So the limit
    // is what gossip needs.
    let scenario = Scenario {
        heal_scope: Some(heal_scope),
        recovery: 30 * ROUND,
        ..scenario(gossip().into(), 16, vec![at(7_900, crash)])
    };

    let options = RunOptions { seed: Some(seed), ..RunOptions::default() };
    run_on(
        &Described::new(gossip(), move |_, _| GossipNode::new(mistake, detects_failures)),
        &scenario,
        &options,
    )
    .unwrap_or_else(|error| panic!("{error}"))
}

/// The leader restarts, then the cluster is split into two sides, and at last each node is alone
/// for a moment.
fn run_membership(mistake: Mistake, seed: u64) -> RunReport {
    let nodes = if mistake == Mistake::EvenSplitWithoutTieBreak { 4 } else { 5 };
    let cut = |begin, sides: &[Range<u32>], millis| {
        let side = |side: &Range<u32>| {
            Target::List(side.clone().map(|number| Target::Node(NodeId(number))).collect())
        };
        let cut = Partition {
            shape: PartitionShape::Sides(sides.iter().map(side).collect()),
            mode: PartitionMode::Cut,
            flapping: None,
            keeps_in_flight: false,
        };
        at(begin, ConcreteFault::Partition(cut)).lasting(Some(Duration::from_millis(millis)))
    };

    let restart = Some(Distribution::Constant(Duration::from_millis(1_500)));
    let alone: Vec<Range<u32>> = (0..nodes).map(|node| node..node + 1).collect();
    let faults = vec![
        at(500, ConcreteFault::Crash { target: Target::Node(NodeId(0)), restart }),
        cut(3_500, &[0..2, 2..nodes], 2_000),
        cut(7_500, &alone, 400),
    ];

    let options = RunOptions { seed: Some(seed), ..RunOptions::default() };
    let system = Described::new(membership(), move |_, _| MembershipNode::new(mistake));
    run_on(&system, &scenario(membership().into(), nodes as usize, faults), &options)
        .unwrap_or_else(|error| panic!("{error}"))
}

#[test]
fn without_a_mistake_all_nodes_converge_and_follow_one_leader() {
    for seed in 1..=effort::sample_size(3, 10) {
        for heal_scope in [HealScope::All, HealScope::Majority] {
            let report = run_gossip(Mistake::None, heal_scope, seed);
            assert_eq!(report.verdict, RunVerdict::Ok, "seed {seed}: {report}");
        }
        let report = run_membership(Mistake::None, seed);
        assert_eq!(report.verdict, RunVerdict::Ok, "seed {seed}: {report}");
    }
}

#[test]
fn each_mistake_is_found() {
    let gossip_mistakes = [
        (Mistake::MergeTakesLastReceived, HealScope::All),
        (Mistake::VersionNotResetWithGeneration, HealScope::All),
        (Mistake::DeadRemovedTooEarly, HealScope::Majority),
        (Mistake::RelayModifiesOthersState, HealScope::All),
        (Mistake::PeerNotRandom, HealScope::All),
        (Mistake::AlwaysTheSamePrefix, HealScope::All),
    ];
    let membership_mistakes = [
        (Mistake::DownBeforeStable, "ownership-cover"),
        (Mistake::MajorityOfCurrentView, "ownership-cover"),
        (Mistake::EvenSplitWithoutTieBreak, "ownership-cover"),
        (Mistake::RejoinKeepsOldAge, "leader-agreement"),
    ];

    let finds = |report: &RunReport, checker: &str| {
        report.violations.iter().any(|found| *found.checker == *checker)
    };
    for (mistake, heal_scope) in gossip_mistakes {
        let found =
            (1..=10).any(|seed| finds(&run_gossip(mistake, heal_scope, seed), "convergence"));
        assert!(found, "convergence does not find {mistake:?}");
    }
    for (mistake, checker) in membership_mistakes {
        let found = (1..=10).any(|seed| finds(&run_membership(mistake, seed), checker));
        assert!(found, "{checker} does not find {mistake:?}");
    }
}
