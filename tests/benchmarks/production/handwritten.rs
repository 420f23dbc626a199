//! The yardstick: the random loop that a team would write for its replica, without elara.
//!
//! It has the example's `Peer` and all its invariants, so only the search differs. Each seed draws
//! the weights of the moves. After them, all faults end, and the cluster must serve a write.

use std::collections::BTreeMap;

use elara_raft::invariants::{CommittedLog, Elections, Promises, has_caught_up};
use elara_raft::peer::{Peer, Settings};
use elara_raft::storage::{StateMachine, Store};
use raft::prelude::Message;

const MOVES: u64 = 3_000;
const RECOVERY_MOVES_MAX: u64 = 60_000;

/// A message can come back while it is among this many latest ones.
const MEMORY: usize = 200;

/// The name of the broken rule.
type Failure = &'static str;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Move {
    Deliver,
    Tick,
    Burst,
    Write,
    Read,
    ChangeVoters,
    Transfer,
    Compact,
    Partition,
    PowerFailure,
    Drop,
    Replay,
    Stall,
}

/// The thread of a node that does not run.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Stall {
    None,
    Writer,
    Applier,
}

/// The generator SplitMix64.
struct Random(u64);

impl Random {
    fn below(&mut self, bound: usize) -> usize {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.0 ^ self.0 >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ mixed >> 27).wrapping_mul(0x94d0_49bb_1331_11eb);
        (mixed >> 33) as usize % bound
    }

    fn pick<T: Copy>(&mut self, items: &[T]) -> T {
        items[self.below(items.len())]
    }
}

/// The last value that was written. Values grow along the log.
#[derive(Default)]
struct Register(u64);

impl StateMachine for Register {
    fn snapshot(&self) -> Vec<u8> {
        self.0.to_le_bytes().into()
    }

    fn restore(&mut self, snapshot: &[u8]) {
        self.0 = u64::from_le_bytes(snapshot.try_into().expect("it is a number"));
    }
}

struct Machine {
    peer: Peer<Register>,
    records: Vec<Vec<u8>>,
    synced: usize,
    stall: Stall,
}

struct Simulator {
    random: Random,
    settings: Settings,
    machines: Vec<Machine>,
    in_flight: Vec<Message>,
    old: Vec<Message>,
    /// A delivery takes any of this many oldest messages.
    window: usize,
    /// A bit for each node: its side of the partition.
    sides: usize,
    /// The highest value that any node has applied, and that value at the start of each read.
    written: u64,
    reads: BTreeMap<u64, u64>,
    log: CommittedLog,
    elections: Elections,
    promises: Promises,
}

/// Runs one seed.
pub fn run(seed: u64) -> Result<(), Failure> {
    let mut simulator = Simulator::new(Random(seed << 32));
    let moves = weighted_moves(&mut simulator.random);
    for number in 1..=MOVES {
        let chosen = simulator.random.pick(&moves);
        simulator.make_move(chosen, number)?;
    }

    simulator.sides = 0;
    for node in 0..simulator.machines.len() {
        simulator.machines[node].stall = Stall::None;
        simulator.work(node)?;
    }
    for number in MOVES + 1..MOVES + RECOVERY_MOVES_MAX {
        let has_served = simulator.written > MOVES;
        if has_served && has_caught_up(|| simulator.machines.iter().map(|machine| &machine.peer)) {
            return Ok(());
        }

        let probes =
            !has_served && simulator.in_flight.is_empty() && simulator.random.below(50) == 0;
        simulator.make_move(if probes { Move::Write } else { Move::Deliver }, number)?;
    }
    Err("no recovery")
}

/// A list in which each move occurs as often as its weight says.
fn weighted_moves(random: &mut Random) -> Vec<Move> {
    let mut moves = vec![Move::Deliver; 200];
    for usual in [Move::Tick, Move::Burst, Move::Write] {
        moves.extend(vec![usual; 4 * random.pick(&[1, 2, 4])]);
    }

    for (optional, weight) in [
        (Move::Read, 4),
        (Move::ChangeVoters, 2),
        (Move::Transfer, 2),
        (Move::Compact, 1),
        (Move::Partition, 1),
        (Move::PowerFailure, 1),
        (Move::Drop, 2),
        (Move::Replay, 2),
        (Move::Stall, 2),
    ] {
        moves.extend(vec![optional; weight * random.pick(&[0, 1, 4])]);
    }
    moves
}

impl Simulator {
    fn new(mut random: Random) -> Self {
        let size = random.pick(&[3, 3, 4, 5]);
        let settings = Settings {
            id: 0,
            pre_vote: random.pick(&[false, true]),
            check_quorum: random.pick(&[false, true]),
            log_entries: random.pick(&[1, 4, 64]),
            inflight_appends: random.pick(&[1, 4, 64]),
            append_entries: random.pick(&[1, 32]),
            has_unique_reads: true,
            has_synced_sole_voter: true,
        };

        let mut machines = Vec::new();
        for node in 0..size {
            let peer = start(settings, node, size, &[], &mut random);
            machines.push(Machine { peer, records: Vec::new(), synced: 0, stall: Stall::None });
        }

        Self {
            window: random.pick(&[1, 4, 1_000]),
            random,
            settings,
            machines,
            in_flight: Vec::new(),
            old: Vec::new(),
            sides: 0,
            written: 0,
            reads: BTreeMap::new(),
            log: CommittedLog::default(),
            elections: Elections::default(),
            promises: Promises::default(),
        }
    }

    /// Makes a move at a random node. `number` is its value or its id.
    fn make_move(&mut self, chosen: Move, number: u64) -> Result<(), Failure> {
        let size = self.machines.len();
        let random = &mut self.random;
        let mut node = random.below(size);
        if matches!(chosen, Move::Write | Move::ChangeVoters | Move::Transfer) {
            let mut nodes = (node..size).chain(0..node);
            node = nodes.find(|&other| self.machines[other].peer.leads()).unwrap_or(node);
        }

        let machine = &mut self.machines[node];
        let peer = &mut machine.peer;
        match chosen {
            Move::Deliver if !self.in_flight.is_empty() => return self.deliver(),
            Move::Deliver | Move::Tick => peer.tick(),
            Move::Burst => (0..random.below(12)).for_each(|_| peer.tick()),
            Move::Write => _ = peer.propose(number.to_le_bytes().into()),
            Move::Read if peer.read(number) => _ = self.reads.insert(number, self.written),
            Move::ChangeVoters => {
                let voters: Vec<u64> = (1..=size as u64).filter(|_| random.below(3) > 0).collect();
                if voters.len() > size / 2 {
                    peer.change_voters(number, &voters);
                }
            }
            Move::Transfer if peer.leads() => {
                peer.node.transfer_leader(random.below(size) as u64 + 1)
            }
            Move::Compact => peer.compact(),
            Move::Partition => self.sides = random.below(1 << size),
            Move::PowerFailure => {
                machine.records.truncate(machine.synced);
                *peer = start(self.settings, node, size, &machine.records, random);
            }
            Move::Drop if !self.in_flight.is_empty() => {
                self.old.push(self.in_flight.remove(random.below(self.in_flight.len())));
            }
            Move::Replay if !self.old.is_empty() => {
                let age = random.below(self.old.len().min(MEMORY));
                self.in_flight.push(self.old[self.old.len() - 1 - age].clone());
            }
            Move::Stall => {
                let stalls = [Stall::None, Stall::None, Stall::None, Stall::Writer, Stall::Applier];
                machine.stall = random.pick(&stalls);
            }
            Move::Read | Move::Transfer | Move::Drop | Move::Replay => {}
        }
        self.work(node)
    }

    fn deliver(&mut self) -> Result<(), Failure> {
        let position = self.random.below(self.window.min(self.in_flight.len()));
        let message = self.in_flight.remove(position);
        self.old.push(message.clone());

        let from = message.from as usize - 1;
        let to = message.to as usize - 1;
        if self.sides >> from & 1 == self.sides >> to & 1 {
            self.machines[to].peer.step(message);
        }
        self.work(to)
    }

    /// Lets the threads of a node run until they are idle, and checks it after each of their steps.
    fn work(&mut self, node: usize) -> Result<(), Failure> {
        let Machine { peer, records, synced, stall } = &mut self.machines[node];
        loop {
            peer.poll();
            self.log.check(peer, |_| false).or(Err("committed-log"))?;
            self.elections.check(peer).or(Err("elected-by-quorum"))?;
            self.promises.check(peer).or(Err("promises-are-kept"))?;

            let value = peer.node.store().machine.0;
            self.written = self.written.max(value);
            if peer.output.reads.drain(..).any(|id| value < self.reads[&id]) {
                return Err("stale read");
            }

            if *stall != Stall::Applier && peer.has_unapplied() {
                peer.apply_next(Register::restore);
            } else if *stall != Stall::Writer
                && let Some(write) = peer.output.writes.pop_front()
            {
                records.extend(Some(write.record).filter(|record| !record.is_empty()));
                if write.must_sync {
                    *synced = records.len();
                }
                peer.on_persisted(write.ready);
            } else {
                self.in_flight.append(&mut peer.output.messages);
                return Ok(());
            }
        }
    }
}

fn start(
    settings: Settings,
    node: usize,
    size: usize,
    records: &[Vec<u8>],
    random: &mut Random,
) -> Peer<Register> {
    let settings = Settings { id: node as u64 + 1, ..settings };
    Peer::new(settings, Store::recover(size as u64, records), random.below(1 << 30) as u64)
}
