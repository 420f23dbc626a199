//! Mistakes that people make with transactions over partitions and with ranges that move, each a
//! small wrong part in a correct system, and the checker that finds it.
//!
//! Both systems are minimal. In the first, every node begins transactions in which all take part.
//! In the second, a range is split while others write to it.

use std::hash::Hash;
use std::time::Duration;

use elara_base::claim::agreement::{Agreement, CommitVote, Decision};
use elara_base::claim::ownership::{KeyRange, Ownership};
use elara_base::node::Node;
use elara_base::node::context::Context;
use elara_base::primitives::distribution::Distribution;
use elara_base::primitives::ids::{Generation, NodeId};
use elara_base::primitives::random::Probability;
use elara_base::primitives::sorted::SortedMap;
use elara_patterns::key_range_partitions::{KeyInterval, KeyRanges};
use elara_patterns::two_phase_commit::{Coordinator, Participant};
use elara_run::options::RunOptions;
use elara_run::report::{RunReport, RunVerdict};
use elara_run::run_on;
use elara_scenario::Scenario;
use elara_scenario::systems::SystemChoice;
use elara_simulation::client::workload::WorkloadOptions;
use elara_simulation::world::cluster::Topology;
use support::Mutants;
use support::clusters::opaque;

const NODES: u64 = 4;
/// A transaction's id is its coordinator's number times this, plus a count.
const COUNTS: u64 = 1_000_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Mistake {
    None,
    /// A participant that said yes and hears nothing for long aborts.
    TimesOutAndAbortsAfterYes,
    /// A participant in doubt is answered with an abort if there is no decision, but the
    /// coordinator does not record that abort.
    PresumedAbortRacesCommit,
    /// A coordinator that misses a vote takes it for a yes.
    LostVoteCountedAsYes,
    /// More than half are enough.
    CommitOnMajorityOfVotes,
}

#[derive(Clone, Debug, Hash)]
enum Letter {
    Prepare(u64),
    Vote(u64, bool),
    InDoubt(u64),
    Decided(u64, bool),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
enum Timer {
    Begin,
    /// The votes should be here.
    Late(u64),
    /// A participant waits for the decision.
    Waits(u64),
}

struct CommitNode {
    mistake: Mistake,
    count: u64,
    /// Each transaction that this node coordinates, with its number of yes votes.
    coordinators: SortedMap<u64, (Coordinator<NodeId>, usize)>,
    participant: Participant<u64, (), ()>,
}

type Ctx<'a> = Context<'a, CommitNode>;

const fn millis(count: u64) -> Duration {
    Duration::from_millis(count)
}

fn claim_decision(transaction: u64, commits: bool, ctx: &mut Ctx<'_>) {
    let decision = if commits { Decision::Commit } else { Decision::Abort };
    let participant = u64::from(ctx.id().0);
    ctx.claim(Agreement::Decided { transaction, participant, decision });
}

impl CommitNode {
    fn new(mistake: Mistake) -> Self {
        Self {
            mistake,
            count: 0,
            coordinators: SortedMap::new(),
            participant: Participant::default(),
        }
    }

    /// Decides as the coordinator, and sends the decision to all nodes.
    fn decide(&mut self, transaction: u64, commits: bool, ctx: &mut Ctx<'_>) {
        if self.coordinators.remove(&transaction).is_none() {
            return;
        }

        let commits = self.participant.decide(transaction, commits.then_some(())).is_some();
        claim_decision(transaction, commits, ctx);
        for node in ctx.nodes() {
            ctx.send(node, Letter::Decided(transaction, commits));
        }
    }

    fn vote(&mut self, transaction: u64, ctx: &mut Ctx<'_>) -> bool {
        let says_yes = ctx.random().below(8) > 0;
        let vote = if says_yes { CommitVote::Yes } else { CommitVote::No };
        let participant = u64::from(ctx.id().0);
        ctx.claim(Agreement::Voted { transaction, participant, vote });

        if says_yes {
            self.participant.prepare(transaction, ());
            ctx.set_timer(Timer::Waits(transaction), millis(8));
        } else {
            self.participant.refuse(transaction);
        }
        says_yes
    }
}

impl Node for CommitNode {
    type Message = Letter;
    type Timer = Timer;

    fn on_start(&mut self, ctx: &mut Ctx<'_>) {
        ctx.set_timer(Timer::Begin, millis(10));
    }

    fn on_timer(&mut self, timer: Timer, ctx: &mut Ctx<'_>) {
        match timer {
            Timer::Begin => {
                self.count += 1;
                let transaction = u64::from(ctx.id().0) * COUNTS + self.count;
                ctx.claim(Agreement::Began { transaction, participants: NODES as u32 });
                self.coordinators.insert(transaction, (Coordinator::new(ctx.nodes()), 0));
                for node in ctx.nodes() {
                    ctx.send(node, Letter::Prepare(transaction));
                }
                ctx.set_timer(Timer::Late(transaction), millis(14));
                ctx.set_timer(Timer::Begin, millis(30));
            }
            Timer::Late(transaction) => {
                let commits = self.mistake == Mistake::LostVoteCountedAsYes;
                self.decide(transaction, commits, ctx);
            }
            Timer::Waits(transaction) if self.participant.prepared.contains_key(&transaction) => {
                if self.mistake == Mistake::TimesOutAndAbortsAfterYes {
                    self.participant.finish(transaction);
                    claim_decision(transaction, false, ctx);
                    return;
                }

                let coordinator = NodeId((transaction / COUNTS) as u32);
                if coordinator == ctx.id() {
                    return; // it will decide
                }
                ctx.send(coordinator, Letter::InDoubt(transaction));
                ctx.set_timer(Timer::Waits(transaction), millis(20));
            }
            Timer::Waits(_) => {}
        }
    }

    fn on_message(&mut self, from: NodeId, message: Letter, ctx: &mut Ctx<'_>) {
        match message {
            Letter::Prepare(transaction) => {
                if !self.participant.has_ended(&transaction) {
                    let says_yes = self.vote(transaction, ctx);
                    ctx.send(from, Letter::Vote(transaction, says_yes));
                }
            }
            Letter::Vote(transaction, false) => self.decide(transaction, false, ctx),
            Letter::Vote(transaction, true) => {
                let Some((votes, yes)) = self.coordinators.get_mut(&transaction) else { return };
                *yes += 1;
                let is_majority = 2 * *yes > NODES as usize;
                let suffices = self.mistake == Mistake::CommitOnMajorityOfVotes && is_majority;
                if votes.on_response(&from) || suffices {
                    self.decide(transaction, true, ctx);
                }
            }
            Letter::InDoubt(transaction) => {
                let commits = if self.mistake == Mistake::PresumedAbortRacesCommit {
                    self.participant.decided.contains_key(&transaction)
                } else {
                    self.participant.decide(transaction, None).is_some()
                };
                ctx.send(from, Letter::Decided(transaction, commits));
            }
            Letter::Decided(transaction, commits) => {
                if self.participant.finish(transaction).is_some() {
                    claim_decision(transaction, commits, ctx);
                }
            }
        }
    }
}

fn run<N: Node<Message: Hash>>(
    node: impl Fn() -> N + Send + Sync + 'static,
    loss_per_million: u64,
    seed: u64,
) -> RunReport {
    let mut scenario = Scenario {
        workload: WorkloadOptions::default(),
        duration: Duration::from_secs(2),
        ..Scenario::new("plain", SystemChoice::own(), Topology::of_size(NODES as usize))
    };
    let link = &mut scenario.network.link;
    link.delay = Distribution::Uniform(millis(1), millis(8));
    link.loss = Probability::per_million(loss_per_million);

    let options = RunOptions { seed: Some(seed), ..RunOptions::default() };
    run_on(&opaque("own", move |_| node()), &scenario, &options)
        .unwrap_or_else(|error| panic!("{error}"))
}

fn run_transactions(mistake: Mistake, seed: u64) -> RunReport {
    run(move || CommitNode::new(mistake), 20_000, seed)
}

#[test]
fn without_a_mistake_each_transaction_happens_everywhere_or_nowhere() {
    for seed in 1..=10 {
        let report = run_transactions(Mistake::None, seed);
        assert_eq!(report.verdict, RunVerdict::Ok, "seed {seed}: {report}");
    }
}

#[test]
fn each_mistake_in_a_commitment_is_found() {
    let mut mutants = Mutants::of("two-phase commit");
    for mistake in [
        Mistake::TimesOutAndAbortsAfterYes,
        Mistake::PresumedAbortRacesCommit,
        Mistake::LostVoteCountedAsYes,
        Mistake::CommitOnMajorityOfVotes,
    ] {
        mutants.hunt(&mistake, "atomic-commitment", 1..=20, |seed| run_transactions(mistake, seed));
    }
    mutants.assert_all_found();
}

/// How the owner of a range and the one of its new half hear of a split.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Split {
    /// The owner splits it among its writes, and hands the upper half over.
    InTheLog,
    /// Both owners get a message of their own.
    OutsideTheLog,
}

#[derive(Clone, Debug, Hash)]
enum Order {
    Write(u64),
    Split,
    Take(KeyInterval),
}

/// Nodes 0 and 1 have the keys, and node 2 writes and orders the split.
struct RangeNode {
    split: Split,
    ranges: KeyRanges,
}

/// The two timers of node 2.
const WRITE_TIMER: bool = false;
const SPLIT_TIMER: bool = true;

impl RangeNode {
    fn take(&mut self, range: KeyInterval, ctx: &mut Context<'_, Self>) {
        self.ranges.insert(range);
        let KeyInterval { first, last, epoch } = range;
        ctx.claim(Ownership::Owns { range: KeyRange { first, last }, epoch });
    }
}

impl Node for RangeNode {
    type Message = Order;
    type Timer = bool;

    fn on_start(&mut self, ctx: &mut Context<'_, Self>) {
        match ctx.id() {
            NodeId(0) => self.take(KeyInterval { first: 0, last: 99, epoch: Generation(1) }, ctx),
            NodeId(2) => {
                ctx.set_timer(WRITE_TIMER, millis(1));
                ctx.set_timer(SPLIT_TIMER, millis(500));
            }
            _ => {}
        }
    }

    fn on_timer(&mut self, timer: bool, ctx: &mut Context<'_, Self>) {
        if timer == SPLIT_TIMER {
            ctx.send(NodeId(0), Order::Split);
            if self.split == Split::OutsideTheLog {
                let epoch = Generation(2);
                ctx.send(NodeId(1), Order::Take(KeyInterval { first: 50, last: 99, epoch }));
            }
            return;
        }

        let key = ctx.random().below(100);
        ctx.send(NodeId(0), Order::Write(key));
        ctx.send(NodeId(1), Order::Write(key));
        ctx.set_timer(WRITE_TIMER, Duration::from_micros(200));
    }

    fn on_message(&mut self, _: NodeId, order: Order, ctx: &mut Context<'_, Self>) {
        match order {
            Order::Write(key) => {
                if let Some(range) = self.ranges.find(key) {
                    ctx.claim(Ownership::WriteAccepted { key, epoch: range.epoch });
                }
            }
            Order::Take(range) => self.take(range, ctx),
            Order::Split => {
                self.ranges.split(50);
                let upper = self.ranges.remove(50).expect("it was just cut off");
                let lower = self.ranges.remove(0).expect("it was just cut off");
                ctx.claim(Ownership::Disowns { range: KeyRange { first: 50, last: 99 } });
                self.take(lower, ctx);
                if self.split == Split::InTheLog {
                    ctx.send(NodeId(1), Order::Take(upper));
                }
            }
        }
    }
}

fn run_ranges(split: Split, seed: u64) -> RunReport {
    run(move || RangeNode { split, ranges: KeyRanges::default() }, 0, seed)
}

#[test]
fn a_split_outside_the_log_gives_a_key_two_owners() {
    for seed in 1..=5 {
        let report = run_ranges(Split::InTheLog, seed);
        assert_eq!(report.verdict, RunVerdict::Ok, "seed {seed}: {report}");
    }

    let mut mutants = Mutants::of("key ranges");
    mutants.hunt(&Split::OutsideTheLog, "ownership-cover", 1..=20, |seed| {
        run_ranges(Split::OutsideTheLog, seed)
    });
    mutants.assert_all_found();
}
