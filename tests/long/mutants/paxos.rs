//! Mistakes that people make in Paxos, each a small wrong part in a correct system, and the checker
//! that finds it.
//!
//! The system is minimal: one instance of [`paxos`](elara_patterns::paxos) for each slot of a log,
//! and no leader. All nodes race for the next slots, and each finds out for itself what was chosen.

use std::collections::BTreeMap;
use std::time::Duration;

use elara_base::claim::Claim;
use elara_base::claim::agreement::Agreement;
use elara_base::node::Node;
use elara_base::node::context::Context;
use elara_base::primitives::distribution::Distribution;
use elara_base::primitives::ids::{LogIndex, NodeId};
use elara_base::primitives::random::Probability;
use elara_base::primitives::time::Instant;
use elara_patterns::paxos::{Acceptor, BallotNumber, Proposal, Proposer};
use elara_run::options::RunOptions;
use elara_run::report::{RunReport, RunVerdict};
use elara_run::run_on;
use elara_scenario::Scenario;
use elara_scenario::systems::SystemChoice;
use elara_simulation::client::workload::WorkloadOptions;
use elara_simulation::world::cluster::Topology;
use elara_simulation::world::fault::{ConcreteFault, ScheduledFault, Target};
use support::Mutants;
use support::clusters::opaque;

const NODES: usize = 5;
/// How many slots are filled.
const SLOTS: u64 = 30;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Mistake {
    None,
    /// The value that was reported last is adopted, not the one with the highest number.
    AdoptLatestReceived,
    /// An acceptor accepts what is below its promise.
    AcceptLowerThanPromised,
    /// Numbers are rounds without a node.
    NumbersWithTies,
    /// One promise is enough, so the quorums of the two phases need not intersect.
    QuorumsThatDoNotMeet,
    /// An acceptor of an earlier number of this proposer counts again under the next.
    MixedBallotsCount,
    /// A learned value is applied at once, though a slot before it is open.
    GapSkipped,
    /// An acceptor answers for a slot that it has learned as if it had accepted nothing there.
    LearnedSlotsForgotten,
    /// An acceptor that lost its memory answers again.
    WipedAcceptorAnswers,
}

#[derive(Clone, Debug, Hash)]
enum Letter {
    Prepare(u64, BallotNumber),
    Promise(u64, BallotNumber, Option<Proposal<u64>>),
    Accept(u64, Proposal<u64>),
    Accepted(u64, BallotNumber),
}

/// The attempt of this node.
struct Attempt {
    slot: u64,
    ballot: BallotNumber,
    promises: Proposer<u64>,
    acceptances: Proposer<u64>,
    value: Option<u64>,
}

struct PaxosNode {
    mistake: Mistake,
    acceptors: BTreeMap<u64, Acceptor<u64>>,
    learned: BTreeMap<u64, u64>,
    highest: BallotNumber,
    attempt: Option<Attempt>,
    /// The acceptances of each slot from earlier ballots, for `MixedBallotsCount`.
    counted: BTreeMap<u64, Proposer<u64>>,
    received: u64,
    applied: u64,
    participates: bool,
}

type Ctx<'a> = Context<'a, PaxosNode>;

impl PaxosNode {
    fn new(mistake: Mistake) -> Self {
        Self {
            mistake,
            acceptors: BTreeMap::new(),
            learned: BTreeMap::new(),
            highest: BallotNumber::default(),
            attempt: None,
            counted: BTreeMap::new(),
            received: 0,
            applied: 0,
            participates: true,
        }
    }

    fn send_to_all(ctx: &mut Ctx<'_>, message: &Letter) {
        for node in ctx.nodes() {
            ctx.send(node, message.clone());
        }
    }

    fn try_next_slot(&mut self, ctx: &mut Ctx<'_>) {
        let open = (1..=SLOTS).filter(|slot| !self.learned.contains_key(slot));
        let open: Vec<u64> = open.take(2).collect();
        let Some(&slot) = ctx.random().pick(&open) else { return };
        if !self.participates {
            return;
        }

        let has_ties = self.mistake == Mistake::NumbersWithTies;
        let ballot = self.highest.next_for(if has_ties { NodeId(0) } else { ctx.id() });
        self.highest = ballot;

        let quorums_intersect = self.mistake != Mistake::QuorumsThatDoNotMeet;
        if let Some(before) = self.attempt.take()
            && self.mistake == Mistake::MixedBallotsCount
        {
            self.counted.insert(before.slot, before.acceptances);
        }
        let counted = self.counted.remove(&slot);
        self.attempt = Some(Attempt {
            slot,
            ballot,
            promises: Proposer::new(if quorums_intersect { NODES } else { 1 }),
            acceptances: counted.unwrap_or_else(|| Proposer::new(NODES)),
            value: None,
        });

        Self::send_to_all(ctx, &Letter::Prepare(slot, ballot));
        let pause = ctx.random().duration(Duration::from_millis(8), Duration::from_millis(24));
        ctx.set_timer((), pause);
    }

    /// Begins phase 2, if a quorum has promised and nothing is proposed yet.
    fn propose(&mut self, ctx: &mut Ctx<'_>) {
        let Some(attempt) = &mut self.attempt else { return };
        if attempt.value.is_some() {
            return;
        }

        let own = attempt.ballot.round * 100 + u64::from(ctx.id().0);
        let Some(value) = attempt.promises.value(|| own) else { return };
        attempt.value = Some(value);
        if value == own {
            ctx.claim(Agreement::Proposed { instance: attempt.slot, value });
        }

        let proposal = Proposal { ballot: attempt.ballot, value };
        // Ask only a majority. Sometimes ask one node, as if the proposer had stopped half way.
        let mut nodes: Vec<NodeId> = ctx.nodes().collect();
        ctx.random().shuffle(&mut nodes);
        let asked = if ctx.random().below(2) == 0 { 1 } else { NODES / 2 + 1 };
        for &node in &nodes[..asked] {
            ctx.send(node, Letter::Accept(attempt.slot, proposal.clone()));
        }
    }

    fn learn(&mut self, slot: u64, value: u64, ctx: &mut Ctx<'_>) {
        if self.learned.insert(slot, value).is_none() {
            ctx.claim(Agreement::Chosen { instance: slot, value });
        }
        if self.mistake == Mistake::LearnedSlotsForgotten {
            self.acceptors.remove(&slot);
        }

        while let Some(&digest) = self.learned.get(&(self.applied + 1)) {
            self.applied += 1;
            ctx.claim(Claim::Apply { index: LogIndex(self.applied), digest, request: None });
        }
        if self.mistake == Mistake::GapSkipped && slot > self.applied {
            self.applied = slot;
            ctx.claim(Claim::Apply { index: LogIndex(slot), digest: value, request: None });
        }
    }
}

impl Node for PaxosNode {
    type Message = Letter;
    type Timer = ();

    fn on_start(&mut self, ctx: &mut Ctx<'_>) {
        // It keeps nothing on its disk, so after a crash it has lost its memory.
        self.participates = ctx.is_first_start() || self.mistake == Mistake::WipedAcceptorAnswers;
        self.try_next_slot(ctx);
    }

    fn on_timer(&mut self, (): (), ctx: &mut Ctx<'_>) {
        self.try_next_slot(ctx);
    }

    fn on_message(&mut self, from: NodeId, message: Letter, ctx: &mut Ctx<'_>) {
        match message {
            Letter::Prepare(slot, ballot) if self.participates => {
                self.highest = self.highest.max(ballot);
                let acceptor = self.acceptors.entry(slot).or_default();
                if let Ok(accepted) = acceptor.prepare(ballot) {
                    ctx.send(from, Letter::Promise(slot, ballot, accepted.cloned()));
                }
            }
            Letter::Accept(slot, proposal) if self.participates => {
                let ballot = proposal.ballot;
                let acceptor = self.acceptors.entry(slot).or_default();
                if self.mistake == Mistake::AcceptLowerThanPromised {
                    *acceptor = Acceptor::default();
                }
                if acceptor.accept(proposal).is_ok() {
                    ctx.send(from, Letter::Accepted(slot, ballot));
                }
            }
            Letter::Promise(slot, ballot, mut accepted) => {
                let Some(attempt) = &mut self.attempt else { return };
                if (attempt.slot, attempt.ballot) != (slot, ballot) {
                    return;
                }

                self.received += 1;
                if let Some(accepted) = &mut accepted
                    && self.mistake == Mistake::AdoptLatestReceived
                {
                    accepted.ballot.round = self.received;
                }
                attempt.promises.on_promise(from, accepted.as_ref());
                self.propose(ctx);
            }
            Letter::Accepted(slot, ballot) => {
                let Some(attempt) = &mut self.attempt else { return };
                if (attempt.slot, attempt.ballot) != (slot, ballot) {
                    return;
                }
                attempt.acceptances.on_accepted(from);
                if let Some(value) = attempt.value
                    && attempt.acceptances.is_chosen()
                {
                    self.learn(slot, value, ctx);
                    self.try_next_slot(ctx);
                }
            }
            Letter::Prepare(..) | Letter::Accept(..) => {}
        }
    }
}

/// A node loses its memory, again and again.
fn wipes() -> Vec<ScheduledFault> {
    let wipe = |time: u32| {
        let restart = Some(Distribution::Constant(Duration::from_millis(2)));
        let crash = ConcreteFault::Crash { target: Target::Node(NodeId(0)), restart };
        ScheduledFault::new(Instant::ZERO + Duration::from_millis(u64::from(time) * 15), crash)
    };
    (1..100).map(wipe).collect()
}

fn run(mistake: Mistake, faults: Vec<ScheduledFault>, seed: u64) -> RunReport {
    let mut scenario = Scenario {
        workload: WorkloadOptions::default(),
        faults,
        duration: Duration::from_secs(4),
        ..Scenario::new("race", SystemChoice::own(), Topology::of_size(NODES))
    };
    let link = &mut scenario.network.link;
    link.delay = Distribution::Uniform(Duration::from_millis(1), Duration::from_millis(8));
    link.loss = Probability::per_million(20_000);

    let options = RunOptions { seed: Some(seed), ..RunOptions::default() };
    run_on(&opaque("own", move |_| PaxosNode::new(mistake)), &scenario, &options)
        .unwrap_or_else(|error| panic!("{error}"))
}

#[test]
fn without_a_mistake_all_nodes_agree_on_every_slot() {
    for seed in 1..=effort::sample_size(5, 20) {
        for faults in [Vec::new(), wipes()] {
            let report = run(Mistake::None, faults, seed);
            assert_eq!(report.verdict, RunVerdict::Ok, "seed {seed}: {report}");
        }
    }
}

#[test]
fn each_mistake_is_found() {
    let mistakes = [
        (Mistake::AdoptLatestReceived, "consensus"),
        (Mistake::AcceptLowerThanPromised, "consensus"),
        (Mistake::NumbersWithTies, "consensus"),
        (Mistake::QuorumsThatDoNotMeet, "consensus"),
        (Mistake::MixedBallotsCount, "consensus"),
        (Mistake::GapSkipped, "state-machine-safety"),
        (Mistake::LearnedSlotsForgotten, "consensus"),
        (Mistake::WipedAcceptorAnswers, "consensus"),
    ];
    let mut mutants = Mutants::of("Paxos");
    for (mistake, checker) in mistakes {
        let faults = || if mistake == Mistake::WipedAcceptorAnswers { wipes() } else { Vec::new() };
        mutants.hunt(&mistake, checker, 1..=60, |seed| run(mistake, faults(), seed));
    }
    mutants.assert_all_found();
}
