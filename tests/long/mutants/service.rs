//! Mistakes that people make in the service in front of a replicated log, each a small wrong part
//! around the real Raft, and the checker that finds it.

use std::collections::BTreeMap;

use elara_base::history::{Value, functions};
use elara_base::node::context::Machine;
use elara_base::node::disk::{DiskError, DiskResult, DiskTicket};
use elara_base::node::{Node, Reply, Request};
use elara_base::primitives::ids::{Generation, LogIndex, NodeId, RequestId};
use elara_base::primitives::time::LocalTime;
use elara_base::system::SystemConfig;
use elara_patterns::majority_quorum::Voters;
use elara_patterns::replicated_log::Position;
use elara_run::options::RunOptions;
use elara_run::report::{RunReport, RunVerdict};
use elara_run::run_on;
use elara_scenario::Scenario;
use elara_systems::components::codec::{Reader, Writer};
use elara_systems::components::engine::{Command, Engine, EngineContext, EngineTimer, Output};
use elara_systems::components::key_value::{KeyValue, Update};
use elara_systems::components::raft::{Raft, RaftSettings};
use elara_systems::components::replicated::sessions::Sessions;
use elara_systems::components::replicated::state_machine::{ApplyResult, StateMachine};
use elara_systems::components::replicated::{Replicated, ServiceSettings};
use elara_systems::components::storage::ReadRetries;
use elara_systems::raft_kv::description::{description, settings};
use elara_systems::raft_kv::{self, Settings};
use support::Mutants;
use support::clusters::Described;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Mistake {
    None,
    /// A repeated request is recognised when it arrives, not when it is executed: two copies can be
    /// under way.
    CheckAtProposeNotAtApply,
    /// Only the leader remembers which requests it has executed.
    TableOnLeaderOnly,
    /// A snapshot holds the objects, and not which requests were executed.
    TableNotInSnapshot,
    /// Each node decides by its own clock whether an update came too late.
    NondeterministicApply,
    /// A client that waits for an index gets whatever is committed there, even after its leader was
    /// replaced.
    KeyedByIndexOnly,
    /// A read is served when its index is known, and not when it is applied.
    WaitForCommitNotApplied,
}

/// A command with the request that asked for it; without an update it opens a session.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Numbered(RequestId, Option<Update>);

impl Command for Numbered {
    fn encode(&self, writer: &mut Writer) {
        let Self(request, update) = self;
        writer.number(request.session);
        writer.number(request.sequence);
        writer.tag(u8::from(update.is_some()));
        if let Some(update) = update {
            update.encode(writer);
        }
    }

    fn decode(reader: &mut Reader<'_>) -> Option<Self> {
        let request = RequestId { session: reader.number()?, sequence: reader.number()? };
        let update = if reader.tag()? == 1 { Some(Update::decode(reader)?) } else { None };
        Some(Self(request, update))
    }
}

/// The objects, and the last request of each client.
#[derive(Clone)]
struct Store {
    mistake: Mistake,
    leads: bool,
    last: BTreeMap<u64, (u64, Reply)>,
    objects: KeyValue,
}

impl Store {
    fn executed(&self, request: RequestId) -> Option<Reply> {
        let (sequence, reply) = self.last.get(&request.session)?;
        (*sequence >= request.sequence).then(|| reply.clone())
    }
}

impl StateMachine for Store {
    type Command = Numbered;

    const FAILURES: &'static [&'static str] = KeyValue::FAILURES;

    fn command(&self, request: &Request, now: LocalTime) -> Option<Numbered> {
        let opens = request.operation.function == functions::OPEN_SESSION;
        let update = if opens { None } else { Some(self.objects.command(request, now)?) };
        Some(Numbered(request.id, update))
    }

    fn saved_reply(&self, request: RequestId) -> Option<Reply> {
        self.executed(request)
    }

    fn apply(
        &mut self,
        index: LogIndex,
        Numbered(request, update): &Numbered,
        machine: &mut Machine<'_>,
    ) -> Result<ApplyResult, DiskError> {
        let done = Reply::Ok { value: Value::Nil, version: index.0 };
        let Some(update) = update else { return Ok(done.into()) };

        let remembers = match self.mistake {
            Mistake::CheckAtProposeNotAtApply => false,
            Mistake::TableOnLeaderOnly => self.leads,
            _ => true,
        };
        if remembers && let Some(reply) = self.executed(*request) {
            return Ok(reply.into());
        }

        let is_late = (machine.now().as_nanos() / 1_000_000).is_multiple_of(50);
        let applied = if self.mistake == Mistake::NondeterministicApply && is_late {
            done.into()
        } else {
            self.objects.apply(index, update, machine)?
        };

        if remembers || self.mistake == Mistake::CheckAtProposeNotAtApply {
            self.last.insert(request.session, (request.sequence, applied.reply.clone()));
        }
        Ok(ApplyResult { executed: Some(*request), ..applied })
    }

    fn query(&self, key: &Value, machine: &mut Machine<'_>) -> Result<Value, DiskError> {
        self.objects.query(key, machine)
    }

    fn on_elected(&mut self, _: LocalTime) {
        self.leads = true;
    }

    fn encode(&self, writer: &mut Writer, machine: &mut Machine<'_>) -> Result<(), DiskError> {
        self.objects.encode(writer, machine)?;

        if self.mistake == Mistake::TableNotInSnapshot {
            writer.number(0);
            return Ok(());
        }

        writer.number(self.last.len() as u64);
        for (session, (sequence, reply)) in &self.last {
            let Reply::Ok { value, version } = reply else { panic!("increments succeed") };
            writer.number(*session);
            writer.number(*sequence);
            writer.value(value);
            writer.number(*version);
        }
        Ok(())
    }

    fn restore(
        &mut self,
        reader: &mut Reader<'_>,
        machine: &mut Machine<'_>,
    ) -> Option<Result<(), DiskError>> {
        let restored = self.objects.restore(reader, machine)?;

        self.last.clear();
        for _ in 0..reader.count()? {
            let session = reader.number()?;
            let sequence = reader.number()?;
            let reply = Reply::Ok { value: reader.value()?, version: reader.number()? };
            self.last.insert(session, (sequence, reply));
        }
        Some(restored)
    }
}

/// Raft, with slightly changed outputs.
struct MutantEngine {
    raft: raft_kv::Engine,
    mistake: Mistake,
    me: NodeId,
    /// Whether the host believes that it leads.
    leads: bool,
}

type Ctx<'a> = EngineContext<'a, raft_kv::Engine>;
type EngineOutput = Output<<raft_kv::Engine as Engine>::Command>;

impl Engine for MutantEngine {
    type Command = <raft_kv::Engine as Engine>::Command;
    type Message = <raft_kv::Engine as Engine>::Message;
    type Settings = (RaftSettings, Mistake);

    fn start(
        (settings, mistake): &Self::Settings,
        retries: ReadRetries,
        ctx: &mut Ctx<'_>,
    ) -> Result<Self, DiskError> {
        let raft = Raft::start(settings, retries, ctx)?;
        Ok(Self { raft, mistake: *mistake, me: ctx.id(), leads: false })
    }

    fn next_output(&mut self) -> Option<EngineOutput> {
        let output = self.raft.next_output()?;
        Some(match (self.mistake, output) {
            (Mistake::KeyedByIndexOnly, Output::Committed(position, payload)) => {
                Output::Committed(Position { generation: Generation(0), ..position }, payload)
            }
            (Mistake::KeyedByIndexOnly, Output::Leader(leader)) => {
                // A host that led does not learn that it no longer leads, so it fails none of its
                // waiting requests.
                if self.leads {
                    return self.next_output();
                }
                self.leads = leader == Some(self.me);
                Output::Leader(leader)
            }
            (Mistake::WaitForCommitNotApplied, Output::ReadIndex(read, Some(_))) => {
                Output::ReadIndex(read, Some(LogIndex(0)))
            }
            (_, output) => output,
        })
    }

    fn propose(
        &mut self,
        commands: Vec<Self::Command>,
        ctx: &mut Ctx<'_>,
    ) -> Result<Option<Position>, DiskError> {
        let first = self.raft.propose(commands, ctx)?;
        Ok(match self.mistake {
            Mistake::KeyedByIndexOnly => {
                first.map(|first| Position { generation: Generation(0), ..first })
            }
            _ => first,
        })
    }

    fn on_message(
        &mut self,
        from: NodeId,
        message: Self::Message,
        ctx: &mut Ctx<'_>,
    ) -> DiskResult {
        self.raft.on_message(from, message, ctx)
    }

    fn on_timer(&mut self, timer: EngineTimer, ctx: &mut Ctx<'_>) -> DiskResult {
        self.raft.on_timer(timer, ctx)
    }

    fn on_disk(&mut self, ticket: DiskTicket, result: DiskResult, ctx: &mut Ctx<'_>) -> DiskResult {
        self.raft.on_disk(ticket, result, ctx)
    }

    fn leader(&self) -> Option<NodeId> {
        self.raft.leader()
    }

    fn generation(&self) -> Generation {
        self.raft.generation()
    }

    fn is_syncing(&self) -> bool {
        self.raft.is_syncing()
    }

    fn read_index(&mut self, read: u64, ctx: &mut Ctx<'_>) -> DiskResult {
        self.raft.read_index(read, ctx)
    }

    fn reconfigure(&mut self, members: Voters, ctx: &mut Ctx<'_>) -> DiskResult {
        self.raft.reconfigure(members, ctx)
    }

    fn wants_snapshot(&self) -> bool {
        self.raft.wants_snapshot()
    }

    fn save_snapshot(&mut self, state: &[u8], ctx: &mut Ctx<'_>) -> DiskResult {
        self.raft.save_snapshot(state, ctx)
    }

    fn waits_for(&self) -> String {
        self.raft.waits_for()
    }
}

fn with_store(mistake: Mistake, config: &SystemConfig) -> Replicated<Raft<Numbered>, Store> {
    let Settings { engine, options, rules, .. } = settings(config);
    let state =
        Store { mistake, leads: false, last: BTreeMap::new(), objects: KeyValue::default() };
    Replicated::new(ServiceSettings { engine, options, rules, state })
}

fn with_engine(
    mistake: Mistake,
    config: &SystemConfig,
) -> Replicated<MutantEngine, Sessions<KeyValue>> {
    let Settings { engine, options, rules, state } = settings(config);
    Replicated::new(ServiceSettings { engine: (engine, mistake), options, rules, state })
}

fn run<N: Node<Message: elara_base::node::Message>>(
    node: fn(Mistake, &SystemConfig) -> N,
    mistake: Mistake,
    scenario: &Scenario,
    seed: u64,
) -> RunReport {
    let system = Described::new(description(), move |_, config| node(mistake, config));
    let options = RunOptions { seed: Some(seed), ..RunOptions::default() };
    run_on(&system, scenario, &options).unwrap_or_else(|error| panic!("{error}"))
}

/// A shipped scenario, changed like on the command line.
fn changed(name: &str, set: &[&str]) -> Scenario {
    let file = format!("{}/scenarios/patterns/{name}.json", env!("CARGO_MANIFEST_DIR"));
    let bytes = std::fs::read(&file).expect("a shipped scenario");
    let set: Vec<String> = set.iter().map(ToString::to_string).collect();
    support::parse(&file, &bytes, &set).unwrap_or_else(|error| panic!("{error}"))
}

/// Clients increment counters and retry early, replies are lost, and all nodes restart each second.
fn counters() -> Scenario {
    let crashes = [1, 2, 3, 4, 5].map(|at| {
        format!(
            r#"{{ "at": "{at}s", "crash": "all", "restart": {{ "uniform": ["1ms", "100ms"] }} }}"#
        )
    });
    let faults = format!("faults=[{}]", crashes.join(","));
    let snapshots = "system.options.snapshot-every=3";
    changed("15-idempotent-receiver", &["coverage=[]", "workload.retry=4ms", snapshots, &faults])
}

/// The leader is back among the others before its clients give up.
fn short_partition() -> Scenario {
    changed("14-request-waiting-list", &["faults[0].for=850ms"])
}

#[test]
fn without_a_mistake_nothing_is_found() {
    for seed in 1..=2 {
        let report = run(with_store, Mistake::None, &counters(), seed);
        assert_eq!(report.verdict, RunVerdict::Ok, "{report}");
        let report = run(with_engine, Mistake::None, &short_partition(), seed);
        assert_eq!(report.verdict, RunVerdict::Ok, "{report}");
    }
}

#[test]
fn each_mistake_is_found() {
    let mut mutants = Mutants::of("the service");
    for (mistake, checker) in [
        (Mistake::CheckAtProposeNotAtApply, "at-most-once"),
        (Mistake::TableOnLeaderOnly, "at-most-once"),
        (Mistake::TableNotInSnapshot, "at-most-once"),
        (Mistake::NondeterministicApply, "linearizability"),
    ] {
        mutants.hunt(&mistake, checker, 1..=20, |seed| run(with_store, mistake, &counters(), seed));
    }

    let followers = changed("33-raft-read-index", &["network.links[0].loss=0.2"]);
    for (mistake, checker, scenario) in [
        (Mistake::KeyedByIndexOnly, "durability", short_partition()),
        (Mistake::WaitForCommitNotApplied, "linearizability", followers),
    ] {
        mutants.hunt(&mistake, checker, 1..=20, |seed| run(with_engine, mistake, &scenario, seed));
    }
    mutants.assert_all_found();
}
