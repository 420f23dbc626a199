//! Chained `HotStuff`: a block is committed when it begins three certified blocks of consecutive
//! rounds. One validator is Byzantine, because it has a twin.
//!
//! Signatures are implied. The parent of a block is certified, and a message of a round proves that
//! the round before it has ended.
//!
//! Source: Yin et al. 2019, *`HotStuff`: BFT Consensus with Linearity and Responsiveness*.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{Hash, Hasher};
use std::sync::Arc;
use std::{fmt, iter};

use elara::prelude::*;

use crate::subject::{Bug, Subject, planted};

const ROUND_TIMEOUT: Duration = Duration::from_millis(200);
/// A commit needs three proposals and the collection of the last votes.
const ROUNDS_PER_LEADER: u64 = 4;

const ONE_CHAIN: &str = "one-chain";
const CHAIN_GROWS: &str = "chain-grows";

pub const BUGS: &[Bug] = &[
    Bug {
        name: "vote-once",
        about: "A validator votes for every proposal of its round. Source: Bano et al. 2021, \
            Twins: BFT Systems Made Robust.",
        violates: &[ONE_CHAIN],
    },
    Bug {
        name: "preferred-round",
        about: "A validator votes for a block that conflicts with its lock. Source: Bano et al. \
            2021, Twins: BFT Systems Made Robust.",
        violates: &[ONE_CHAIN],
    },
    Bug {
        name: "consecutive-rounds",
        about: "Three certified blocks commit the first, whatever their rounds. Source: \
            relab/hotstuff#249.",
        violates: &[ONE_CHAIN],
    },
    Bug {
        name: "stable-leader",
        about: "The leader changes in each round, so with one of four validators down there are \
            never enough live leaders in a row. Source: Giridharan et al. 2023, BeeGees: Stayin' \
            Alive in Chained BFT.",
        violates: &[CHAIN_GROWS],
    },
];

pub fn subject() -> Subject {
    let validators = validators(4).may_lose(AtMost::UnderAThird).twins(1);
    Subject::new(cluster(validators), BUGS)
}

pub fn validators(count: usize) -> Nodes<Validator> {
    Nodes::new("validator", count, Validator::new).role(|node| {
        let leads = node.leader_of(node.round) == node.id;
        (node.round, if leads { Role::Leader } else { Role::Follower })
    })
}

pub fn cluster(validators: Nodes<Validator>) -> Cluster<Validator> {
    let mut longest = Block::default();
    let mut at_recovery = None;

    Cluster::new("hotstuff", validators)
        .generation_name("round")
        .always(ONE_CHAIN, move |nodes| {
            for block in nodes.iter().map(|node| &node.committed) {
                if block.extends(&longest) {
                    longest = block.clone();
                } else if !longest.extends(block) {
                    return Err(format!("{block:?} and {longest:?} are both committed"));
                }
            }
            Ok(())
        })
        .eventually(CHAIN_GROWS, move |nodes| {
            let rounds = || nodes.iter().map(|node| node.committed.round);
            let before = *at_recovery.get_or_insert_with(|| rounds().max().unwrap_or(0));
            rounds().all(|round| round > before)
        })
}

/// Identifies a block. A round has two proposals only if its leader has a twin.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
struct BlockId {
    round: u64,
    is_of_twin: bool,
}

/// The default is the genesis block.
#[derive(Clone, Default)]
pub struct Block {
    round: u64,
    is_of_twin: bool,
    parent: Option<Arc<Block>>,
}

impl Block {
    const fn id(&self) -> BlockId {
        BlockId { round: self.round, is_of_twin: self.is_of_twin }
    }

    fn parent(&self) -> &Self {
        self.parent.as_deref().unwrap_or(self)
    }

    fn extends(&self, other: &Self) -> bool {
        let mut chain = iter::successors(Some(self), |block| block.parent.as_deref());
        chain.find(|block| block.round <= other.round).is_some_and(|block| block.id() == other.id())
    }
}

impl Hash for Block {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.id().hash(state);
    }
}

/// `b7'/b5` is the twin's block of round 7, whose parent is that of round 5.
impl fmt::Debug for Block {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mark = |block: &Self| if block.is_of_twin { "'" } else { "" };
        write!(f, "b{}{}/b{}{}", self.round, mark(self), self.parent().round, mark(self.parent()))
    }
}

#[derive(Clone, Debug, Hash)]
pub enum Message {
    Proposal(Block),
    Vote(Block),
    Timeout { round: u64, certified: Block },
}

#[derive(Debug)]
pub struct Validator {
    id: NodeId,
    validators: usize,
    is_twin: bool,
    bugs: Vec<&'static str>,
    round: u64,
    /// The last round in which it has voted or timed out.
    voted: u64,
    /// Its lock: it votes for no block whose parent is from an earlier round.
    preferred: u64,
    /// The latest block whose certificate it knows.
    certified: Block,
    committed: Block,
    votes: BTreeMap<BlockId, BTreeSet<NodeId>>,
    timeouts: BTreeSet<NodeId>,
}

impl Node for Validator {
    type Message = Message;
    type Timer = ();

    fn on_start(&mut self, ctx: &mut Context<'_, Self>) {
        self.enter(1, ctx);
    }

    fn on_timer(&mut self, (): (), ctx: &mut Context<'_, Self>) {
        self.voted = self.round;
        send_to_all(
            &Message::Timeout { round: self.round, certified: self.certified.clone() },
            ctx,
        );
        ctx.set_timer((), ROUND_TIMEOUT);
    }

    fn on_message(&mut self, from: NodeId, message: Message, ctx: &mut Context<'_, Self>) {
        match message {
            Message::Proposal(block) => self.on_proposal(block, ctx),
            Message::Vote(block) => self.on_vote(from, &block, ctx),
            Message::Timeout { round, certified } => self.on_timeout(from, round, &certified, ctx),
        }
    }
}

impl Validator {
    fn new(config: &NodeConfig) -> Self {
        Self {
            id: config.id(),
            validators: config.cluster_size(),
            is_twin: config.is_twin(),
            bugs: planted(BUGS, config).collect(),
            round: 0,
            voted: 0,
            preferred: 0,
            certified: Block::default(),
            committed: Block::default(),
            votes: BTreeMap::new(),
            timeouts: BTreeSet::new(),
        }
    }

    fn lacks(&self, safeguard: &str) -> bool {
        self.bugs.contains(&safeguard)
    }

    const fn quorum(&self) -> usize {
        self.validators * 2 / 3 + 1
    }

    fn leader_of(&self, round: u64) -> NodeId {
        let rounds_per_leader = if self.lacks("stable-leader") { 1 } else { ROUNDS_PER_LEADER };
        NodeId((round.saturating_sub(1) / rounds_per_leader % self.validators as u64) as u32)
    }

    fn on_proposal(&mut self, block: Block, ctx: &mut Context<'_, Self>) {
        self.learn_certificate(block.parent());
        self.enter(block.round, ctx);

        let is_first = block.round > self.voted || self.lacks("vote-once");
        let is_safe = block.parent().round >= self.preferred || self.lacks("preferred-round");
        if block.round == self.round && is_first && is_safe {
            self.voted = block.round;
            ctx.send(self.leader_of(block.round + 1), Message::Vote(block));
        }
    }

    fn on_vote(&mut self, from: NodeId, block: &Block, ctx: &mut Context<'_, Self>) {
        if block.round < self.round {
            return;
        }

        let voters = self.votes.entry(block.id()).or_default();
        voters.insert(from);
        if voters.len() == self.quorum() {
            self.learn_certificate(block);
            self.enter(block.round + 1, ctx);
        }
    }

    fn on_timeout(
        &mut self,
        from: NodeId,
        round: u64,
        certified: &Block,
        ctx: &mut Context<'_, Self>,
    ) {
        // The twin ignores this certificate, so that it may propose on top of an old block.
        if !self.is_twin {
            self.learn_certificate(certified);
        }
        self.enter(round, ctx);

        if round == self.round {
            self.timeouts.insert(from);
            if self.timeouts.len() == self.quorum() {
                self.enter(round + 1, ctx);
            }
        }
    }

    /// Begins a later round, in which the leader proposes a block.
    fn enter(&mut self, round: u64, ctx: &mut Context<'_, Self>) {
        if round <= self.round {
            return;
        }
        self.round = round;
        self.timeouts.clear();
        self.votes.retain(|block, _| block.round >= round);
        ctx.set_timer((), ROUND_TIMEOUT);

        if self.leader_of(round) == self.id {
            let parent = Some(Arc::new(self.certified.clone()));
            send_to_all(&Message::Proposal(Block { round, is_of_twin: self.is_twin, parent }), ctx);
        }
    }

    fn learn_certificate(&mut self, block: &Block) {
        if block.round > self.certified.round {
            self.certified = block.clone();
        }
        self.preferred = self.preferred.max(block.parent().round);

        let first = block.parent().parent();
        let are_consecutive = first.round + 2 == block.round || self.lacks("consecutive-rounds");
        if are_consecutive && first.round > self.committed.round {
            self.committed = first.clone();
        }
    }
}

fn send_to_all(message: &Message, ctx: &mut Context<'_, Validator>) {
    ctx.broadcast(message);
    ctx.send(ctx.id(), message.clone());
}
