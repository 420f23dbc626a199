//! A broker: the leader of the partition, or a follower that fetches from it.

use std::collections::{BTreeMap, BTreeSet};

use elara::prelude::*;
use serde::{Deserialize, Serialize};

use super::{BUGS, Entry, LogEnd, Message, Partition};
use crate::common::{StateMachine, Storage};
use crate::subject::planted;

const TICK: Duration = Duration::from_millis(100);
/// A follower that has not caught up for this long leaves the ISR.
const LAG_MAX: Duration = Duration::from_millis(400);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Timer {
    Tick,
    Lag(NodeId),
}

#[derive(Serialize, Deserialize)]
enum Record {
    Started,
    /// The log is cut to `keep` entries, and extended.
    Log {
        keep: usize,
        entries: Vec<Entry>,
        high_water_mark: usize,
    },
}

/// A fetch that waits for news.
#[derive(Debug)]
struct ParkedFetch {
    end: LogEnd,
    high_water_mark: usize,
}

#[derive(Debug)]
pub struct Broker {
    id: NodeId,
    controller: NodeId,
    bugs: Vec<&'static str>,
    restarts: u64,
    /// `None` after a restart, until the controller has answered.
    partition: Option<Partition>,
    log: Vec<Entry>,
    high_water_mark: usize,
    pub state: StateMachine,
    storage: Storage,

    // The rest is for a leader.
    /// The length of its log when its epoch began.
    epoch_start: usize,
    /// The length of each follower's log.
    fetched: BTreeMap<NodeId, usize>,
    parked: BTreeMap<NodeId, ParkedFetch>,
    /// The ISR for which it has asked. The controller may have accepted it already.
    proposed_isr: Option<BTreeSet<NodeId>>,
}

impl Node for Broker {
    type Message = Message;
    type Timer = Timer;

    fn on_start(&mut self, ctx: &mut Context<'_, Self>) {
        for record in self.storage.open(ctx.machine()) {
            match record {
                Record::Started => self.restarts += 1,
                Record::Log { keep, entries, high_water_mark } => {
                    self.log.truncate(keep);
                    self.log.extend(entries);
                    self.high_water_mark = high_water_mark;
                }
            }
        }
        self.storage.queue(&Record::Started);
        self.storage.flush(ctx.machine());

        if let Some(first) = self.partition.take().filter(|_| self.restarts == 0) {
            self.adopt(first, ctx);
        }
        self.on_tick(ctx);
    }

    fn on_timer(&mut self, timer: Timer, ctx: &mut Context<'_, Self>) {
        let Timer::Lag(follower) = timer else { return self.on_tick(ctx) };
        if self.leads() && self.proposed_isr.is_none() {
            let mut isr = self.isr().clone();
            if isr.remove(&follower) {
                self.propose(isr, ctx);
            }
        }
    }

    fn on_request(&mut self, request: Request, ctx: &mut Context<'_, Self>) {
        if !self.leads() {
            let leader = self.partition.as_ref().map(|partition| partition.leader);
            return ctx.reply(request.token, Reply::NotLeader(leader));
        }

        let entry = Entry { epoch: self.epoch(), command: self.state.command(request) };
        self.write(self.log.len(), vec![entry], ctx);
        self.advance(ctx);
    }

    fn on_message(&mut self, from: NodeId, message: Message, ctx: &mut Context<'_, Self>) {
        match message {
            Message::State { restarts, partition }
                if restarts == self.restarts && partition.version > self.version() =>
            {
                self.adopt(partition, ctx);
            }
            Message::Fetch { epoch, end, high_water_mark } if epoch == self.epoch() => {
                self.on_fetch(from, ParkedFetch { end, high_water_mark }, ctx);
            }
            Message::Records { epoch, after, entries, high_water_mark }
                if epoch == self.epoch() && after == self.end() =>
            {
                self.write(after.length, entries, ctx);
                self.commit(high_water_mark, ctx);
                self.fetch(ctx);
            }
            Message::Diverged { epoch, asked, common }
                if epoch == self.epoch() && asked == self.end() =>
            {
                let mut keep = common.length;
                if !self.lacks("epoch-in-answer") {
                    keep = keep.min(self.end_of(common.last_epoch).length);
                }
                self.write(keep, Vec::new(), ctx);
                self.fetch(ctx);
            }
            // It is stale.
            _ => {}
        }
    }
}

impl Broker {
    pub fn new(config: &NodeConfig) -> Self {
        Self {
            id: config.id(),
            controller: config.nodes_of("controller")[0],
            bugs: planted(BUGS, config).collect(),
            restarts: 0,
            partition: Some(Partition::first(config)),
            log: Vec::new(),
            high_water_mark: 0,
            state: StateMachine::default(),
            storage: Storage::default(),
            epoch_start: 0,
            fetched: BTreeMap::new(),
            parked: BTreeMap::new(),
            proposed_isr: None,
        }
    }

    pub fn role(&self) -> (u64, Role) {
        (self.epoch(), if self.leads() { Role::Leader } else { Role::Follower })
    }

    fn lacks(&self, safeguard: &str) -> bool {
        self.bugs.contains(&safeguard)
    }

    fn leads(&self) -> bool {
        self.partition.as_ref().is_some_and(|partition| partition.leader == self.id)
    }

    fn epoch(&self) -> u64 {
        self.partition.as_ref().map_or(0, |partition| partition.epoch)
    }

    fn version(&self) -> u64 {
        self.partition.as_ref().map_or(0, |partition| partition.version)
    }

    fn isr(&self) -> &BTreeSet<NodeId> {
        &self.partition.as_ref().expect("only a leader asks").isr
    }

    fn end(&self) -> LogEnd {
        self.end_of(u64::MAX)
    }

    /// The end of the entries of this epoch and earlier ones.
    fn end_of(&self, epoch: u64) -> LogEnd {
        let length = self.log.partition_point(|entry| entry.epoch <= epoch);
        LogEnd { length, last_epoch: self.log[..length].last().map_or(0, |entry| entry.epoch) }
    }

    /// Sends a heartbeat, and repeats the requests that may have been lost.
    fn on_tick(&mut self, ctx: &mut Context<'_, Self>) {
        ctx.set_timer(Timer::Tick, TICK);
        let heartbeat = Message::Heartbeat { restarts: self.restarts, version: self.version() };
        ctx.send(self.controller, heartbeat);

        self.fetch(ctx);
        if let Some(isr) = self.proposed_isr.take() {
            self.propose(isr, ctx);
        }
    }

    fn adopt(&mut self, partition: Partition, ctx: &mut Context<'_, Self>) {
        let is_new_epoch = partition.epoch > self.epoch();
        self.partition = Some(partition);
        self.proposed_isr = None;

        if is_new_epoch {
            self.fetched.clear();
            self.parked.clear();
            self.epoch_start = self.log.len();
            if !self.leads() && self.lacks("epoch-truncation") {
                self.write(self.high_water_mark, Vec::new(), ctx);
            }
            self.fetch(ctx);
        }

        if self.leads() {
            for &follower in self.isr().iter().filter(|broker| **broker != self.id) {
                ctx.set_timer(Timer::Lag(follower), LAG_MAX);
            }
            self.advance(ctx);
        }
    }

    fn fetch(&self, ctx: &mut Context<'_, Self>) {
        if let Some(Partition { epoch, leader, .. }) = self.partition
            && leader != self.id
        {
            let high_water_mark = self.high_water_mark;
            ctx.send(leader, Message::Fetch { epoch, end: self.end(), high_water_mark });
        }
    }

    fn on_fetch(&mut self, follower: NodeId, fetch: ParkedFetch, ctx: &mut Context<'_, Self>) {
        let end = fetch.end;
        let common = self.end_of(end.last_epoch);
        let has_other_epoch = common.last_epoch != end.last_epoch && !self.lacks("epoch-in-answer");
        if common.length < end.length || has_other_epoch {
            ctx.send(follower, Message::Diverged { epoch: self.epoch(), asked: end, common });
            if !self.lacks("diverged-is-no-ack") {
                return;
            }
        } else {
            self.parked.insert(follower, fetch);
        }

        self.fetched.insert(follower, end.length);
        if end.length >= self.log.len() {
            ctx.set_timer(Timer::Lag(follower), LAG_MAX);
        }

        // The high-water mark of a new leader may be behind that of the last one.
        let has_earlier_epochs =
            end.length >= self.epoch_start || self.lacks("join-at-epoch-start");
        let has_caught_up = end.length >= self.high_water_mark && has_earlier_epochs;
        if has_caught_up && self.proposed_isr.is_none() && !self.isr().contains(&follower) {
            let mut isr = self.isr().clone();
            isr.insert(follower);
            self.propose(isr, ctx);
        }
        self.advance(ctx);
    }

    fn propose(&mut self, isr: BTreeSet<NodeId>, ctx: &mut Context<'_, Self>) {
        self.proposed_isr = Some(isr.clone());
        ctx.send(self.controller, Message::AlterIsr { version: self.version(), isr });
    }

    /// Commits the entries that all of the ISR have, and answers the fetches for which it has news.
    fn advance(&mut self, ctx: &mut Context<'_, Self>) {
        let mut followers = self.isr().clone();
        if !self.lacks("maximal-isr") {
            followers.extend(self.proposed_isr.iter().flatten());
        }
        followers.remove(&self.id);
        let lengths = followers.iter().map(|broker| self.fetched.get(broker).copied().unwrap_or(0));
        self.commit(lengths.fold(self.log.len(), usize::min), ctx);

        let epoch = self.epoch();
        let high_water_mark = self.high_water_mark;
        self.parked.retain(|&follower, fetch| {
            let entries = self.log[fetch.end.length..].to_vec();
            if entries.is_empty() && fetch.high_water_mark >= high_water_mark {
                return true;
            }
            ctx.send(
                follower,
                Message::Records { epoch, after: fetch.end, entries, high_water_mark },
            );
            false
        });
    }

    fn commit(&mut self, high_water_mark: usize, ctx: &mut Context<'_, Self>) {
        self.high_water_mark = self.high_water_mark.max(high_water_mark);
        while self.state.executed() < self.high_water_mark {
            self.state.execute(&self.log[self.state.executed()].command, ctx.machine());
        }
    }

    /// Durably cuts the log to `keep` entries, and extends it.
    fn write(&mut self, keep: usize, entries: Vec<Entry>, ctx: &mut Context<'_, Self>) {
        if keep == self.log.len() && entries.is_empty() {
            return;
        }
        self.log.truncate(keep);
        self.log.extend_from_slice(&entries);
        self.high_water_mark = self.high_water_mark.min(keep);

        self.storage.queue(&Record::Log { keep, entries, high_water_mark: self.high_water_mark });
        self.storage.flush(ctx.machine());
    }
}
