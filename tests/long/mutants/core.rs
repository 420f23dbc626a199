//! Mistakes that people make with a consistent core, leases and watches, each a small change around
//! the real consistent-core, and the checker that finds it.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::time::Duration;

use elara_base::node::context::{Context, PartContext};
use elara_base::node::disk::{DiskError, DiskTicket};
use elara_base::node::effects::Outbox;
use elara_base::node::{Node, Request};
use elara_base::primitives::ids::{GroupId, NodeId};
use elara_base::primitives::time::LocalTime;
use elara_base::system::SystemConfig;
use elara_patterns::emergent_leader::Member;
use elara_run::options::RunOptions;
use elara_run::report::{RunReport, RunVerdict};
use elara_run::run_on;
use elara_scenario::Scenario;
use elara_systems::components::core_state::{MemberReport, Owners};
use elara_systems::components::fenced_store::StoreAction;
use elara_systems::consistent_core::description::{description, settings};
use elara_systems::consistent_core::{
    ConsistentCoreNode, CoreUpdate, Message, OnTable, OwnerUpdate, Parts, Subscription, Timer,
};
use support::Mutants;
use support::clusters::Described;

use crate::sample::saved_seed_first;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Mistake {
    None,
    /// A data node goes on with what it owned although its lease is over. (The store still refuses
    /// its writes.)
    CachedOwnersAfterLeaseLoss,
    /// The holder counts its lease from the answer, not from when it asked.
    LeaseFromReplyTime,
    /// A node of the core that was paused finds by its own clock that leases are over, and has the
    /// new leader end them (etcd, issue 12528).
    OldLeaderRevokes,
    /// The store looks at the tokens of writes only, not when a new owner reads the partition.
    ReadsBeforeItFences,
    /// The renewal of a lease and the changes of owners travel apart, and the changes get lost.
    RenewalWithoutChanges,
    /// A data node that goes to another node of the core takes over its table, though that node may
    /// be behind.
    ResumesOnLaggingNode,
    /// A watch is resumed one revision too late.
    ResumesAfterAGap,
}

/// A node with a mistake.
struct MutantNode {
    node: ConsistentCoreNode,
    mistake: Mistake,
    outbox: Outbox<Message, Timer>,
    /// When it last heard from each member, by its own clock.
    last_heard: BTreeMap<Member, LocalTime>,
    /// The owners of the partitions, as the data nodes know them.
    known_owners: RefCell<Owners>,
    /// The number of updates from the core so far.
    update_count: u64,
}

type Ctx<'a> = Context<'a, MutantNode>;

impl MutantNode {
    fn new(mistake: Mistake, config: &SystemConfig) -> Self {
        let mut settings = settings(config);
        settings.parts = match mistake {
            Mistake::CachedOwnersAfterLeaseLoss => {
                Parts { may_serve: |_, _| true, ..Parts::default() }
            }
            Mistake::ReadsBeforeItFences => Parts {
                accepts_token: |fence, token, action| match action {
                    StoreAction::Open => token >= fence.0,
                    StoreAction::Put(..) => fence.admit(token),
                },
                ..Parts::default()
            },
            Mistake::ResumesOnLaggingNode => Parts {
                subscription: |watch| match watch.position {
                    Some(position) if !watch.has_switched_node => {
                        Subscription::ChangesAfter(position.through)
                    }
                    _ => Subscription::Owners,
                },
                on_table: OnTable::Apply,
                ..Parts::default()
            },
            _ => Parts::default(),
        };

        Self {
            node: ConsistentCoreNode::new(settings),
            mistake,
            outbox: Outbox::default(),
            last_heard: BTreeMap::new(),
            known_owners: RefCell::default(),
            update_count: 0,
        }
    }

    /// Runs a handler of the real node, and tracks the owners in the messages that it sends.
    fn delegate(
        &mut self,
        ctx: &mut Ctx<'_>,
        handle: impl FnOnce(&mut ConsistentCoreNode, &mut PartContext<'_, Message, Timer>),
    ) {
        let node = &mut self.node;
        let known_owners = &self.known_owners;
        let on_send = |message: Message| {
            let mut known_owners = known_owners.borrow_mut();
            match &message {
                Message::Update(CoreUpdate {
                    content: OwnerUpdate::Owners { owners, .. }, ..
                }) => {
                    *known_owners = owners.clone();
                }
                Message::Update(CoreUpdate {
                    content: OwnerUpdate::Changes { changes, .. },
                    ..
                }) => {
                    for change in changes {
                        match change.owner {
                            Some(grant) => known_owners.insert(change.partition, grant),
                            None => known_owners.remove(&change.partition),
                        };
                    }
                }
                _ => {}
            }
            message
        };

        ctx.part(GroupId(0), &mut self.outbox, (on_send, |timer| timer), |ctx| handle(node, ctx));
    }

    /// Applies the mistake to an incoming message.
    fn distort(&mut self, message: Message, now: LocalTime) -> Message {
        match (self.mistake, message) {
            (Mistake::LeaseFromReplyTime, Message::Update(update)) => {
                Message::Update(CoreUpdate { renewed: update.renewed.map(|_| now), ..update })
            }
            (Mistake::RenewalWithoutChanges, Message::Update(update)) => {
                self.update_count += 1;
                let has_changes = matches!(&update.content,
                    OwnerUpdate::Changes { changes, .. } if !changes.is_empty());
                let content = if has_changes && self.update_count.is_multiple_of(2) {
                    OwnerUpdate::Nothing
                } else {
                    update.content
                };
                Message::Update(CoreUpdate { content, ..update })
            }
            (
                Mistake::ResumesAfterAGap,
                Message::Report(report, Subscription::ChangesAfter(revision)),
            ) if revision > 0 => Message::Report(report, Subscription::ChangesAfter(revision + 1)),
            (_, message) => message,
        }
    }

    /// Ends the leases of members from which this node has not heard for a second.
    fn revoke(&mut self, ctx: &mut Ctx<'_>) {
        let now = ctx.now();
        let lease = Duration::from_secs(1);
        let silent =
            self.last_heard.iter().filter(|(_, last_heard)| now.since(**last_heard) > lease);
        let silent: Vec<Member> = silent.map(|(member, _)| *member).collect();

        for member in silent {
            self.last_heard.remove(&member);
            let known_owners = self.known_owners.borrow();
            for (partition, grant) in
                known_owners.iter().filter(|(_, grant)| grant.holder == member)
            {
                let revoker = Member { node: ctx.id(), generation: 0 };
                let released = Some((*partition, grant.token));
                let report = MemberReport { member: revoker, requested_at: now, released };
                ctx.broadcast(&Message::Forwarded(report));
            }
        }
    }
}

impl Node for MutantNode {
    type Message = Message;
    type Timer = Timer;

    fn on_start(&mut self, ctx: &mut Ctx<'_>) {
        self.delegate(ctx, Node::on_start);
    }

    fn on_message(&mut self, from: NodeId, message: Message, ctx: &mut Ctx<'_>) {
        if self.mistake == Mistake::OldLeaderRevokes {
            self.revoke(ctx);
            if let Message::Report(report, _) | Message::Forwarded(report) = &message {
                self.last_heard.insert(report.member, ctx.now());
            }
        }

        let message = self.distort(message, ctx.now());
        self.delegate(ctx, |node, ctx| node.on_message(from, message, ctx));
    }

    fn on_timer(&mut self, timer: Timer, ctx: &mut Ctx<'_>) {
        self.delegate(ctx, |node, ctx| node.on_timer(timer, ctx));
    }

    fn on_request(&mut self, request: Request, ctx: &mut Ctx<'_>) {
        self.delegate(ctx, |node, ctx| node.on_request(request, ctx));
    }

    fn on_disk(&mut self, ticket: DiskTicket, result: Result<(), DiskError>, ctx: &mut Ctx<'_>) {
        self.delegate(ctx, |node, ctx| node.on_disk(ticket, result, ctx));
    }
}

fn run(mistake: Mistake, scenario: &Scenario, seed: u64) -> RunReport {
    let system = Described::new(description(), move |_, config| MutantNode::new(mistake, config));
    let options = RunOptions { seed: Some(seed), ..RunOptions::default() };
    run_on(&system, scenario, &options).unwrap_or_else(|error| panic!("{error}"))
}

/// The scenario of the split core, with more clients, other faults, and this share of reads.
fn with_faults(faults: &str, reads: u32) -> Scenario {
    let file = format!("{}/scenarios/patterns/25-consistent-core.json", env!("CARGO_MANIFEST_DIR"));
    let bytes = std::fs::read(&file).expect("a shipped scenario");
    let set = [
        format!("faults={faults}"),
        format!(r#"workload.operations={{ "write": 1, "read": {reads} }}"#),
        "workload.clients[0].count=8".into(),
        "workload.timeout=3s".into(),
        "coverage=[]".into(),
    ];
    support::parse(&file, &bytes, &set).unwrap_or_else(|error| panic!("{error}"))
}

/// A data node is cut off from most of the core.
const SPLIT: &str =
    r#"[{ "at": "4s", "partition": [["core-1", "data-1"], ["core-2", "core-3"]], "for": "4s" }]"#;
/// A data node is cut off from the whole core.
const ISOLATED: &str = r#"[
    { "at": "3s", "partition": [["data-1"], ["core-1", "core-2", "core-3"]], "for": "1.3s" },
    { "at": "6s", "partition": [["data-2"], ["core-1", "core-2", "core-3"]], "for": "1.3s" }]"#;
/// The leader of the core is paused. When it is back, a data node does not hear from the core, for
/// less than a lease.
const DEPOSED: &str = r#"[
    { "at": "4s", "pause": "leader", "for": "2s" },
    { "at": "5.95s", "partition": [["data-1"], ["core-1", "core-2", "core-3"]], "for": "700ms" }]"#;
/// The requests of a data node to the store take long, and meanwhile it loses its lease.
const SLOW: &str = r#"[
    { "at": "2s", "link": { "from": "data-1", "to": "store", "delay": "900ms" }, "for": "6s" },
    { "at": "4s", "partition": [["data-1"], ["core-1", "core-2", "core-3"]], "for": "4s" }]"#;
/// One node of the core is behind the others when data nodes turn to it.
const LAGGING: &str = r#"[
    { "at": "4s", "partition": [["core-1"], ["core-2", "core-3"]], "for": "5s" },
    { "at": "4s", "pause": "data-1", "for": "2s" },
    { "at": "7s", "pause": "core-3", "for": "1s" }]"#;

#[test]
fn without_a_mistake_nothing_is_found() {
    for faults in [SPLIT, ISOLATED, DEPOSED, SLOW, LAGGING] {
        for seed in 1..=effort::sample_size(1, 3) {
            let report = run(Mistake::None, &with_faults(faults, 1), seed);
            assert_eq!(report.verdict, RunVerdict::Ok, "{report}");
        }
    }
}

#[test]
fn each_mistake_is_found() {
    let mut mutants = Mutants::of("consistent-core");
    for (mistake, checker, faults, saved_seed) in [
        (Mistake::CachedOwnersAfterLeaseLoss, "linearizability", SPLIT, 15),
        (Mistake::LeaseFromReplyTime, "linearizability", SPLIT, 13),
        (Mistake::OldLeaderRevokes, "linearizability", DEPOSED, 82),
        (Mistake::ReadsBeforeItFences, "mutual-exclusion", SLOW, 4),
        (Mistake::RenewalWithoutChanges, "linearizability", ISOLATED, 3),
        (Mistake::ResumesOnLaggingNode, "watch-completeness", LAGGING, 1),
        (Mistake::ResumesAfterAGap, "watch-completeness", SPLIT, 1),
    ] {
        // Make writes rare: a new owner that writes at once raises the fence with that write.
        let reads = if mistake == Mistake::ReadsBeforeItFences { 40 } else { 1 };
        let scenario = with_faults(faults, reads);
        let seeds = saved_seed_first(saved_seed, 200);
        mutants.hunt(&mistake, checker, seeds, |seed| run(mistake, &scenario, seed));
    }
    mutants.assert_all_found();
}
