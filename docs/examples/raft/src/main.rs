//! The published crate raft, which `TiKV` uses, as a node: a replicated map of keys to values.
//!
//! raft has no storage on disk. It returns the entries that must be durable before its messages are
//! sent, and this node writes them to a journal.

use elara::prelude::*;
use protobuf::Message as Protobuf;
use raft::eraftpb::{Entry, Message as Wire};
use raft::storage::MemStorage;
use raft::{Config, RawNode, Ready, StateRole};

/// The interval of raft's ticks.
const TICK: Duration = Duration::from_millis(20);

/// The minimum election timeout, in ticks. The maximum is twice as long.
const ELECTION_TICK: usize = 10;

/// The first byte of a journal record is its type.
const ENTRY: u8 = 0;
const HARD_STATE: u8 = 1;

type Raft = RawNode<MemStorage>;

/// A node: raft, its journal, and the map that results from its log.
#[derive(Default)]
struct Replica {
    syncs: bool,
    raft: Option<Raft>,
    /// The term, and the election timeout that was drawn for it, in ticks.
    timeout: (u64, usize),
    journal: Option<Journal>,
    map: ReplicatedMap,
}

impl Replica {
    /// Recovers raft's state from the journal.
    fn open(&mut self, ctx: &mut Context<'_, Self>) -> Result<MemStorage, DiskError> {
        let voters: Vec<u64> = ctx.nodes().map(number).collect();
        let store = MemStorage::new_with_conf_state((voters, vec![]));
        let (journal, records) = Journal::open(&mut ctx.disk(), "journal")?;
        self.journal = Some(journal);
        for record in records {
            match record[0] {
                ENTRY => store.wl().append(&[parsed(&record)]).expect("it follows the last one"),
                _ => store.wl().set_hardstate(parsed(&record)),
            }
        }
        Ok(store)
    }

    /// Writes new entries, then the hard state.
    fn save(&mut self, ready: &Ready, ctx: &mut Context<'_, Self>) -> Result<(), DiskError> {
        let journal = self.journal.as_mut().expect("it was opened at the start");
        let entries = ready.entries().iter().map(|entry| (ENTRY, entry.write_to_bytes()));
        let state = ready.hs().map(|state| (HARD_STATE, state.write_to_bytes()));
        for (kind, bytes) in entries.chain(state) {
            let record = [&[kind], &bytes.expect("it can be written")[..]].concat();
            journal.append(&mut ctx.disk(), &record)?;
        }
        if self.syncs && ready.must_sync() { journal.sync(&mut ctx.disk()) } else { Ok(()) }
    }

    /// Calls raft, and stops the node if its disk fails.
    fn step<R>(&mut self, ctx: &mut Context<'_, Self>, act: impl FnOnce(&mut Raft) -> R) {
        if self.try_step(ctx, act).is_err() {
            ctx.stop("its disk failed");
        }
    }

    /// Calls raft, and then processes its `Ready` in the required order.
    fn try_step<R>(
        &mut self,
        ctx: &mut Context<'_, Self>,
        act: impl FnOnce(&mut Raft) -> R,
    ) -> Result<(), DiskError> {
        let mut raft = self.raft.take().expect("it is there between two handlers");
        act(&mut raft);
        // raft's own generator cannot be seeded, so the node draws the election timeout, a new one
        // for each term.
        if self.timeout.0 != raft.raft.term || self.timeout.1 == 0 {
            let longer = ctx.random().below(ELECTION_TICK as u64) as usize;
            self.timeout = (raft.raft.term, ELECTION_TICK + longer);
        }
        raft.raft.set_randomized_election_timeout(self.timeout.1);
        while raft.has_ready() {
            let mut ready = raft.ready();
            send(ready.take_messages(), ctx);
            self.apply(&ready.take_committed_entries(), ctx);
            self.save(&ready, ctx)?;
            let store = raft.store().clone();
            store.wl().append(ready.entries()).expect("raft appends without gaps");
            if let Some(hard_state) = ready.hs() {
                store.wl().set_hardstate(hard_state.clone());
            }
            send(ready.take_persisted_messages(), ctx);
            let mut rest = raft.advance(ready);
            if let Some(commit) = rest.commit_index() {
                store.wl().mut_hard_state().set_commit(commit);
            }
            send(rest.take_messages(), ctx);
            self.apply(&rest.take_committed_entries(), ctx);
            raft.advance_apply();
        }
        self.raft = Some(raft);
        Ok(())
    }

    fn apply(&mut self, entries: &[Entry], ctx: &mut Context<'_, Self>) {
        // A new leader starts with an empty entry.
        for entry in entries.iter().filter(|entry| !entry.data.is_empty()) {
            self.map.apply(&entry.data, ctx.machine());
        }
    }
}

fn parsed<M: Protobuf>(record: &[u8]) -> M {
    M::parse_from_bytes(&record[1..]).expect("the record is intact")
}

fn send(messages: Vec<Wire>, ctx: &mut Context<'_, Replica>) {
    for message in messages {
        ctx.send(NodeId(message.to as u32 - 1), message);
    }
}

/// raft numbers nodes from 1.
fn number(node: NodeId) -> u64 {
    u64::from(node.0) + 1
}

impl Node for Replica {
    type Message = Wire;
    type Timer = ();

    fn on_start(&mut self, ctx: &mut Context<'_, Self>) {
        let Ok(store) = self.open(ctx) else { return ctx.stop("its disk failed") };
        let config = Config {
            id: number(ctx.id()),
            heartbeat_tick: ELECTION_TICK / 5,
            election_tick: ELECTION_TICK,
            ..Config::default()
        };
        let logger = slog::Logger::root(slog::Discard, slog::o!());
        self.raft = Some(RawNode::new(&config, store, &logger).expect("a valid configuration"));
        ctx.set_timer((), TICK);
    }

    fn on_timer(&mut self, (): (), ctx: &mut Context<'_, Self>) {
        self.step(ctx, RawNode::tick);
        ctx.set_timer((), TICK);
    }

    fn on_message(&mut self, _: NodeId, message: Self::Message, ctx: &mut Context<'_, Self>) {
        // raft returns an error for obsolete messages, which can be ignored.
        self.step(ctx, |raft| raft.step(message));
    }

    fn on_request(&mut self, request: Request, ctx: &mut Context<'_, Self>) {
        // A follower would forward the proposal, and the leader would append each copy of that
        // message. The map has no sessions, so it would execute a write twice.
        let raft = &self.raft.as_ref().expect("it is there between two handlers").raft;
        if raft.state != StateRole::Leader {
            let leader = raft.leader_id.checked_sub(1).map(|index| NodeId(index as u32));
            return ctx.reply(request.token, Reply::NotLeader(leader));
        }

        let command = self.map.command(request);
        self.step(ctx, |raft| raft.propose(Vec::new(), command));
    }
}

/// The term and the role of a node.
fn role(replica: &Replica) -> (u64, Role) {
    match replica.raft.as_ref().map(|node| (node.raft.term, node.raft.state)) {
        Some((term, StateRole::Leader)) => (term, Role::Leader),
        Some((term, StateRole::Candidate)) => (term, Role::Candidate),
        Some((term, _)) => (term, Role::Follower),
        None => (0, Role::Follower),
    }
}

fn system() -> Cluster<Replica> {
    let replica = |config: &NodeConfig| Replica {
        syncs: config.is_on("synced-journal"),
        ..Replica::default()
    };
    let replicas = Nodes::new("replica", 3..=5, replica)
        .may_lose(AtMost::Minority)
        .role(role)
        .show(role)
        .message_kind(|message| &message.msg_type);

    Cluster::new("raft", replicas)
        .clients(&workload::REGISTER)
        .survives([Fault::Crash, Fault::PowerFailure])
        .generation_name("term")
        .safeguard(
            "synced-journal",
            "Nothing is synced: a loss of power takes back votes and acknowledged entries.",
        )
}

fn main() -> ExitCode {
    elara::cli::main(&[&system()])
}

#[cfg(test)]
mod tests {
    use elara::run::RunOptions;
    use elara::testing::{expect_ok_on, load_for};

    use super::*;

    #[test]
    fn it_survives_cuts_and_power_failures() {
        let scenario = load_for(&system(), "scenarios/cuts-and-power.json");
        expect_ok_on(&system(), &scenario, 1..=50);
    }

    #[test]
    fn it_survives_the_swarm_which_tells_its_messages_apart() {
        let cluster = system();
        cluster.expect_ok(1..=50);

        let run = elara::run::run_on(&cluster, &cluster.scenario(), &RunOptions::default());
        let kinds = run.expect("it is valid").exposure.messages;
        assert!(
            kinds.contains_key("msg-append") && kinds.contains_key("msg-heartbeat"),
            "{kinds:?}"
        );
    }

    #[test]
    fn old_bugs_stay_fixed() {
        elara::testing::expect_fixed(&system(), "scenarios/regressions");
    }
}
