//! Mistakes that people make in Raft, each a small wrong part in a correct system, and the checker
//! that finds it.
//!
//! The system is minimal: it has no clients and no snapshots. A leader appends a number to its log
//! at each heartbeat, and sends each follower the next two that it lacks. Timeouts are so short
//! that leaders change all the time.

use std::collections::BTreeMap;
use std::time::Duration;

use elara_base::claim::{Claim, Role};
use elara_base::node::Node;
use elara_base::node::context::Context;
use elara_base::node::disk::OpenMode;
use elara_base::primitives::ids::{Generation, LogIndex, NodeId};
use elara_run::options::RunOptions;
use elara_run::report::{RunReport, RunVerdict};
use elara_run::run_on;
use support::Mutants;
use support::clusters::opaque;

use crate::sample::saved_seed_first;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Mistake {
    None,
    /// A vote is not written down.
    VoteNotDurable,
    /// A vote for an earlier candidacy counts for this one.
    CountVotesOfOldGeneration,
    /// Two of four nodes are enough.
    HalfIsEnough,
    /// A leader counts its own entry before its disk has it.
    CountSelfBeforeSync,
    /// Answers are counted, not nodes.
    CountAnswerTwice,
    /// A follower applies up to the leader's commit index, whatever is in its log there.
    FollowerAppliesUnverifiedTail,
    /// A node that restarts truncates its log to the commit index that it knew.
    TruncateToMark,
    /// A follower cuts its log after the entry that the message names, even if the message is old.
    TruncateOnEveryAppend,
    /// A follower appends entries if they leave no gap, without checking the previous entry.
    SkipPreviousCheck,
}

#[derive(Clone, Debug, Hash)]
enum Letter {
    /// A candidate's generation, and generation and index of its last entry.
    Ask(u64, (u64, u64)),
    Vote(u64),
    /// Entries are generations and values.
    Append {
        generation: u64,
        previous: (u64, u64),
        entries: Vec<(u64, u64)>,
        commit: u64,
    },
    /// A generation, and either the index through which the logs match or the index to retry after.
    Reply(u64, Result<u64, u64>),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
enum Timer {
    Election,
    Heartbeat,
}

struct RaftNode {
    mistake: Mistake,
    generation: u64,
    voted_for: Option<NodeId>,
    log: Vec<(u64, u64)>,
    /// The last index that is on the disk.
    durable: u64,
    role: Role,
    votes: Vec<NodeId>,
    next: BTreeMap<NodeId, u64>,
    matched: BTreeMap<NodeId, u64>,
    /// The match index of every reply, for `CountAnswerTwice`.
    answers: Vec<u64>,
    commit: u64,
    applied: u64,
}

type Ctx<'a> = Context<'a, RaftNode>;

impl RaftNode {
    fn new(mistake: Mistake) -> Self {
        Self {
            mistake,
            generation: 0,
            voted_for: None,
            log: Vec::new(),
            durable: 0,
            role: Role::Follower,
            votes: Vec::new(),
            next: BTreeMap::new(),
            matched: BTreeMap::new(),
            answers: Vec::new(),
            commit: 0,
            applied: 0,
        }
    }

    fn end(&self) -> u64 {
        self.log.len() as u64
    }

    /// Generation and index of the last entry.
    fn last(&self) -> (u64, u64) {
        (self.log.last().map_or(0, |&(generation, _)| generation), self.end())
    }

    fn generation_at(&self, index: u64) -> Option<u64> {
        if index == 0 {
            return Some(0);
        }
        self.log.get(index as usize - 1).map(|&(generation, _)| generation)
    }

    /// Appends the whole state to the file as one record. Recovery uses the last complete record.
    fn save(&mut self, ctx: &mut Ctx<'_>) {
        let voted_for = self.voted_for.map_or(0, |node| u64::from(node.0) + 1);
        let mut words = vec![self.end(), self.generation, voted_for, self.commit];
        words.extend(self.log.iter().flat_map(|&(generation, value)| [generation, value]));
        let bytes: Vec<u8> = words.into_iter().flat_map(u64::to_le_bytes).collect();

        let mut disk = ctx.disk();
        let file = disk.open("state", OpenMode::Any).expect("no disk faults");
        disk.append(file, &bytes).expect("no disk faults");
        disk.sync(file).expect("no disk faults");
        disk.sync_directory("").expect("no disk faults");
        disk.close(file);

        if self.end() > self.durable {
            ctx.claim(Claim::Durable { index: LogIndex(self.end()) });
        }
        self.durable = self.end();
    }

    fn load(&mut self, ctx: &mut Ctx<'_>) {
        let bytes = ctx.disk().read_all("state").unwrap_or_default();
        let word = |bytes: &[u8]| u64::from_le_bytes(bytes.try_into().expect("8 bytes"));
        let words: Vec<u64> = bytes.chunks_exact(8).map(word).collect();

        let mut rest = &words[..];
        while let [end, generation, voted_for, commit, entries @ ..] = rest
            && let Some((entries, later)) = entries.split_at_checked(2 * *end as usize)
        {
            self.generation = *generation;
            self.voted_for = voted_for.checked_sub(1).map(|node| NodeId(node as u32));
            self.log = entries.chunks_exact(2).map(|entry| (entry[0], entry[1])).collect();
            if self.mistake == Mistake::TruncateToMark {
                self.log.truncate(*commit as usize);
            }
            rest = later;
        }
        self.durable = self.end();
    }

    fn set_role(&mut self, role: Role, ctx: &mut Ctx<'_>) {
        self.role = role;
        ctx.claim_role(Generation(self.generation), role);
        let timeout = ctx.random().duration(Duration::from_millis(20), Duration::from_millis(60));
        ctx.set_timer(Timer::Election, timeout);
    }

    /// Becomes a follower if `generation` is newer than its own.
    fn observe(&mut self, generation: u64, ctx: &mut Ctx<'_>) {
        if generation > self.generation {
            self.generation = generation;
            self.voted_for = None;
            self.save(ctx);
            self.set_role(Role::Follower, ctx);
        }
    }

    fn vote(&mut self, candidate: NodeId, ctx: &mut Ctx<'_>) {
        self.voted_for = Some(candidate);
        if self.mistake != Mistake::VoteNotDurable {
            self.save(ctx);
        }
        ctx.claim(Claim::Vote { generation: Generation(self.generation), candidate });
    }

    fn majority(&self, ctx: &Ctx<'_>) -> usize {
        let half = ctx.cluster_size() / 2;
        if self.mistake == Mistake::HalfIsEnough { half } else { half + 1 }
    }

    fn push(&mut self, (generation, value): (u64, u64), ctx: &mut Ctx<'_>) {
        self.log.push((generation, value));
        let index = LogIndex(self.end());
        ctx.claim(Claim::Append { index, generation: Generation(generation), digest: value });
    }

    fn truncate_after(&mut self, through: u64, ctx: &mut Ctx<'_>) {
        if through < self.end() {
            ctx.claim(Claim::Truncate { from: LogIndex(through + 1) });
            self.log.truncate(through as usize);
            self.durable = self.durable.min(through);
        }
    }

    /// Appends a number, and sends each follower what it lacks, two entries at a time.
    fn send_heartbeats(&mut self, ctx: &mut Ctx<'_>) {
        let value = self.generation << 32 | self.end();
        self.push((self.generation, value), ctx);
        if self.mistake != Mistake::CountSelfBeforeSync {
            self.save(ctx);
        }

        for peer in ctx.peers() {
            let before = self.next.get(&peer).copied().unwrap_or(self.end()) - 1;
            let previous = (self.generation_at(before).expect("it is in the log"), before);
            let entries = self.log[before as usize..].iter().take(2).copied().collect();
            let generation = self.generation;
            let commit = self.commit;
            ctx.send(peer, Letter::Append { generation, previous, entries, commit });
        }
        ctx.set_timer(Timer::Heartbeat, Duration::from_millis(10));
    }

    fn commit_and_apply(&mut self, commit: u64, ctx: &mut Ctx<'_>) {
        if commit > self.commit {
            self.commit = commit;
            ctx.claim(Claim::Commit { index: LogIndex(commit) });
        }
        while self.applied < self.commit.min(self.end()) {
            let (_, digest) = self.log[self.applied as usize];
            self.applied += 1;
            ctx.claim(Claim::Apply { index: LogIndex(self.applied), digest, request: None });
        }
    }

    fn advance_commit(&mut self, ctx: &mut Ctx<'_>) {
        let counts_early = self.mistake == Mistake::CountSelfBeforeSync;
        let mut match_indexes = vec![if counts_early { self.end() } else { self.durable }];
        if self.mistake == Mistake::CountAnswerTwice {
            match_indexes.extend(&self.answers);
        } else {
            match_indexes.extend(self.matched.values());
        }

        match_indexes.sort_unstable_by(|a, b| b.cmp(a));
        let quorum_index =
            match_indexes.get(self.majority(ctx) - 1).copied().unwrap_or(0).min(self.end());
        let is_of_own_generation = self.generation_at(quorum_index) == Some(self.generation);
        if is_of_own_generation {
            self.commit_and_apply(quorum_index, ctx);
        }
    }

    /// Handles the entries of an `Append`. Returns the result for the `Reply`.
    fn append_entries(
        &mut self,
        previous: (u64, u64),
        entries: Vec<(u64, u64)>,
        ctx: &mut Ctx<'_>,
    ) -> Result<u64, u64> {
        let (generation, index) = previous;
        let leaves_no_gap = self.mistake == Mistake::SkipPreviousCheck && index <= self.end();
        if self.generation_at(index) != Some(generation) && !leaves_no_gap {
            return Err(self.end().min(index - 1) / 2);
        }

        if self.mistake == Mistake::TruncateOnEveryAppend {
            self.truncate_after(index, ctx);
        }

        let verified = index + entries.len() as u64;
        for (position, entry @ (entry_generation, _)) in (index + 1..).zip(entries) {
            if self.generation_at(position).is_some_and(|known| known != entry_generation) {
                self.truncate_after(position - 1, ctx);
            }
            if position > self.end() {
                self.push(entry, ctx);
            }
        }
        self.save(ctx);
        Ok(verified)
    }
}

impl Node for RaftNode {
    type Message = Letter;
    type Timer = Timer;

    fn on_start(&mut self, ctx: &mut Ctx<'_>) {
        ctx.claim(Claim::Recovering);
        self.load(ctx);
        for (index, &(generation, digest)) in (1..).zip(&self.log) {
            let index = LogIndex(index);
            let generation = Generation(generation);
            ctx.claim(Claim::Append { index, generation, digest });
        }
        ctx.claim(Claim::Recovered { last: LogIndex(self.end()), applied: LogIndex(0), state: 0 });
        ctx.claim(Claim::Durable { index: LogIndex(self.end()) });
        self.set_role(Role::Follower, ctx);
    }

    fn on_timer(&mut self, timer: Timer, ctx: &mut Ctx<'_>) {
        match timer {
            Timer::Heartbeat if self.role == Role::Leader => self.send_heartbeats(ctx),
            Timer::Election if self.role != Role::Leader => {
                self.generation += 1;
                self.votes = vec![ctx.id()];
                self.vote(ctx.id(), ctx);
                self.set_role(Role::Candidate, ctx);
                ctx.broadcast(&Letter::Ask(self.generation, self.last()));
            }
            _ => {}
        }
    }

    fn on_message(&mut self, from: NodeId, message: Letter, ctx: &mut Ctx<'_>) {
        match message {
            Letter::Ask(generation, last) => {
                self.observe(generation, ctx);
                let is_free = self.voted_for.is_none_or(|node| node == from);
                if generation == self.generation && is_free && last >= self.last() {
                    self.vote(from, ctx);
                    ctx.send(from, Letter::Vote(generation));
                }
            }
            Letter::Vote(generation) => {
                let counts = generation == self.generation
                    || self.mistake == Mistake::CountVotesOfOldGeneration;
                if self.role == Role::Candidate && counts && !self.votes.contains(&from) {
                    self.votes.push(from);
                    if self.votes.len() >= self.majority(ctx) {
                        self.set_role(Role::Leader, ctx);
                        self.next = ctx.peers().map(|peer| (peer, self.end() + 1)).collect();
                        self.matched.clear();
                        self.answers.clear();
                        self.send_heartbeats(ctx);
                    }
                }
            }
            Letter::Append { generation, previous, entries, commit } => {
                self.observe(generation, ctx);
                if generation < self.generation {
                    ctx.send(from, Letter::Reply(self.generation, Err(0)));
                    return;
                }

                self.set_role(Role::Follower, ctx);
                let result = self.append_entries(previous, entries, ctx);
                ctx.send(from, Letter::Reply(generation, result));
                if let Ok(verified) = result {
                    let unverified = self.mistake == Mistake::FollowerAppliesUnverifiedTail;
                    let known = if unverified { self.end() } else { verified };
                    self.commit_and_apply(commit.min(known), ctx);
                }
            }
            Letter::Reply(generation, result) => {
                self.observe(generation, ctx);
                if self.role != Role::Leader || generation != self.generation {
                    return;
                }

                match result {
                    Ok(through) => {
                        let matched = self.matched.entry(from).or_default();
                        *matched = through.max(*matched);
                        self.next.insert(from, (*matched + 1).min(self.log.len() as u64));
                        self.answers.push(through);
                        self.advance_commit(ctx);
                    }
                    Err(end) => {
                        let known = self.matched.get(&from).copied().unwrap_or(0);
                        self.next.insert(from, end.max(known).min(self.end() - 1) + 1);
                    }
                }
            }
        }
    }
}

/// Nodes lose power and are cut off, and messages are late.
const SCENARIO: &str = r#"{
  "elara": 1, "name": "plain-raft", "system": { "kind": "own" }, "cluster": { "nodes": 4 },
  "network": { "delay": { "uniform": ["1ms", "12ms"] }, "loss": 0.02 },
  "disk": { "sync": "0.2ms", "survival": 0, "tearing": 0 },
  "nemesis": [
    { "power-failure": "any", "restart": { "uniform": ["1ms", "10ms"] },
      "every": { "exponential": "100ms" } },
    { "partition": { "isolate": "any" }, "every": { "exponential": "100ms" },
      "for": { "uniform": ["20ms", "200ms"] } },
    { "partition": "random-sides", "every": { "exponential": "200ms" },
      "for": { "uniform": ["20ms", "200ms"] } }
  ],
  "duration": "1s",
  "checks": { "only": ["election-safety", "log-matching", "leader-completeness",
                       "state-machine-safety", "recovery-equivalence"] }
}"#;

/// Messages may be on their way for longer than an election.
const SLOW: &[&str] =
    &["duration=300ms", "nemesis=[]", r#"network.delay={"uniform":["1ms","40ms"]}"#];

/// One of three nodes loses power again and again, and is back at once.
const POWER_FAILURES: &[&str] = &[
    "duration=500ms",
    "cluster.nodes=3",
    r#"network.delay={"uniform":["1ms","20ms"]}"#,
    r#"nemesis=[{"power-failure":"any","restart":"1ms","every":{"exponential":"60ms"}}]"#,
];

fn run(mistake: Mistake, set: &[&str], seed: u64) -> RunReport {
    let set: Vec<String> = set.iter().map(ToString::to_string).collect();
    let scenario = support::parse("plain-raft", SCENARIO.as_bytes(), &set);
    let scenario = scenario.unwrap_or_else(|error| panic!("{error}"));
    let options = RunOptions { seed: Some(seed), ..RunOptions::default() };
    run_on(&opaque("own", move |_| RaftNode::new(mistake)), &scenario, &options)
        .unwrap_or_else(|error| panic!("{error}"))
}

#[test]
fn without_a_mistake_nothing_is_found() {
    for seed in 1..=15 {
        let report = run(Mistake::None, &[], seed);
        assert_eq!(report.verdict, RunVerdict::Ok, "seed {seed}: {report}");
        for set in [SLOW, POWER_FAILURES] {
            let report = run(Mistake::None, set, seed);
            assert!(report.violations.is_empty(), "seed {seed}: {report}");
        }
    }
}

#[test]
fn each_mistake_is_found() {
    let mut mutants = Mutants::of("Raft");
    for (mistake, checker, set, saved_seed) in [
        (Mistake::VoteNotDurable, "election-safety", POWER_FAILURES, 54),
        (Mistake::CountVotesOfOldGeneration, "election-safety", SLOW, 36),
        (Mistake::HalfIsEnough, "election-safety", &[], 4),
        (Mistake::CountSelfBeforeSync, "leader-completeness", &[], 1),
        (Mistake::CountAnswerTwice, "leader-completeness", &[], 1),
        (Mistake::FollowerAppliesUnverifiedTail, "state-machine-safety", &[], 19),
        (Mistake::TruncateToMark, "recovery-equivalence", &[], 1),
        (Mistake::TruncateOnEveryAppend, "leader-completeness", &[], 1),
        (Mistake::SkipPreviousCheck, "log-matching", &[], 19),
    ] {
        let seeds = saved_seed_first(saved_seed, 60);
        mutants.hunt(&mistake, checker, seeds, |seed| run(mistake, set, seed));
    }
    mutants.assert_all_found();
}
