//! The definition of a test: the service, its clients, other hosts, invariants and the scenario.

use std::any::TypeId;
use std::collections::BTreeMap;
use std::marker::PhantomData;
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, Once, OnceLock};
use std::time::Duration;
use std::{fmt, fs};

use elara::checker::{Checker, When};
use elara::scenario::Scenario;
use elara::system::{
    Assumption, Description, FileSystem, InvariantResult, NodeStates, System, SystemConfig,
};
use elara_base::node::host::{Host, Nodes};
use elara_base::system::{HostProfile, OtherHost, Presentation};
use elara_base::trace::FaultKind;
use elara_checkers::exit::ExitChecker;
use elara_checkers::invariant::{Invariant, StateFormat, debug_format};
use elara_tcp::packet::PACKET_NAMES;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value as Json, json};
use tracing_core::{Dispatch, Level, LevelFilter, dispatcher};

use crate::host::{Main, execute_with, main_of};
use crate::log::NodeLog;
use crate::node::{AsyncNode, HostCode};
use crate::returns::MainReturns;
use crate::view::View;
use crate::{
    ClientContext, HostContext, IntoReply, NodeId, Operation, Result, ScriptContext, sandbox,
};

/// The description of a service that has none: its members are fixed, all of them come back after
/// the faults, and its disks are sound. Base your own on it: `Description { name, ..DEFAULTS }`.
pub const DEFAULTS: Description = Description {
    about: "An async service, with the clients of its test.",
    survives: &[
        "crash",
        "power-failure",
        "pause",
        "freeze",
        "partition",
        "reset-connections",
        "link",
        "slower",
    ],
    relies_on: &[Assumption::FixedMembers, Assumption::DurableDisks, Assumption::AllNodesReturn],
    file_system: FileSystem::Ext4,
    generation_name: "term",
    host: HostProfile::ASYNC_SERVICES,
    ..Description::new("async")
};

const READS_CLOCK: &str =
    "it reads a clock, but only nodes have one; use times that they have stored";

const NO_HOOKS: &str = "elara can neither reorder tasks nor seed `select!` in this build; put \
    `build.rustflags = [\"--cfg\", \"tokio_unstable\"]` into .cargo/config.toml, or add \
    `--cfg tokio_unstable` to `RUSTFLAGS` if that is set";

/// Begins the definition of a test. `start` runs on each node whenever the node starts.
///
/// It may serve for ever. Or it may spawn tasks and return a handle or a state, which
/// [clients](Cluster::client) and [invariants](Cluster::always) then get; the tasks go on running.
/// An error [ends the process](HostContext::exit). A panic in any task fails the test.
pub fn service<S: 'static>(
    start: impl AsyncFn(HostContext) -> Result<S> + Send + Sync + 'static,
) -> Cluster<S> {
    Cluster {
        closures: vec![Closure::of(&start)],
        service: HostCode {
            main: main_of(start),
            execute: None,
            view: None,
            skips_destructors: false,
        },
        fixtures: Vec::new(),
        step_time_max: sandbox::STEP_TIME_MAX,
        functions: &[],
        other_hosts: Vec::new(),
        invariants: Vec::new(),
        state_format: None,
        checkers: Vec::new(),
        description: DEFAULTS,
        changes: Vec::new(),
        log_level: LevelFilter::INFO,
        tracer: None,
        whole_description: OnceLock::new(),
        log: OnceLock::new(),
        state_type: PhantomData,
    }
}

/// A [`service`] on the nodes of a cluster. `S` is the value that it returns, and `V` the
/// [view](Self::view) of it that invariants get.
///
/// It is a [`System`], so it goes wherever your own nodes go: into `elara-proptest`,
/// `elara::testing`, `elara::explore` and `elara::cli::main`.
#[must_use = "a cluster tests nothing until it is run, for example by `expect_ok`"]
pub struct Cluster<S = (), V = S> {
    pub(crate) service: HostCode,
    fixtures: Vec<PathBuf>,
    /// The real time after which a node that stays in one step is stuck. Our own tests shorten it.
    #[doc(hidden)]
    pub step_time_max: Duration,
    pub(crate) closures: Vec<Closure>,
    /// The functions that clients choose from, such as `read`.
    functions: &'static [&'static str],
    other_hosts: Vec<(OtherHost, Main)>,
    invariants: Vec<Invariant>,
    state_format: Option<StateFormat>,
    checkers: Vec<Box<dyn Fn() -> Box<dyn Checker> + Send + Sync>>,
    pub(crate) description: Description,
    /// The arguments of [`Self::set`].
    changes: Vec<String>,
    pub(crate) log_level: LevelFilter,
    pub(crate) tracer: Option<Tracer>,
    /// `description`, completed with the hosts and the tracer when it is first needed.
    pub(crate) whole_description: OnceLock<&'static Description>,
    log: OnceLock<Dispatch>,
    state_type: PhantomData<fn() -> (S, V)>,
}

/// The facts about a function of the test that decide whether another process can repeat it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Closure {
    id: TypeId,
    /// Whether it captures variables, which would have other values in another process.
    pub captures: bool,
}

impl Closure {
    /// Identifies a closure by its type. One that captures nothing has the size 0.
    fn of<F: 'static>(_: &F) -> Self {
        Self { id: TypeId::of::<F>(), captures: size_of::<F>() > 0 }
    }
}

/// The parts of a cluster that differ if it is traced.
#[allow(dead_code, reason = "only the feature `traced` builds it")]
pub(crate) struct Tracer {
    /// Runs the nodes as programs.
    pub kernel: &'static dyn System,
    /// Its options, with the command line of the programs.
    pub options: Json,
    /// Creates the programs of a run.
    pub host: Box<dyn Fn(SystemConfig) -> Box<dyn Host> + Send + Sync>,
    /// Whether this process is a node of a later cluster of the same test, and so skips this one.
    pub is_bypassed: bool,
}

impl<S: 'static, V: 'static> Cluster<S, V> {
    /// Adds clients, whose answers elara checks for linearizability. They choose from `functions`,
    /// such as `read`, `write`, `cas`, `increment` or `append`; with none, the scenario's workload
    /// decides. `execute` runs one operation, as a task on the node to which it was sent.
    pub fn client<A: IntoReply>(
        mut self,
        functions: &'static [&'static str],
        execute: impl AsyncFn(ClientContext<S>, Operation) -> A + Send + Sync + 'static,
    ) -> Self {
        self.redefine();
        self.closures.push(Closure::of(&execute));
        self.service.execute = Some(execute_with(execute));
        Self { functions, ..self }
    }

    /// Adds a host that runs other code than the service, such as a proxy or an object store.
    /// Faults hit it as any node, but it gets no operations of clients, and invariants do not see
    /// it.
    ///
    /// # Panics
    /// If another host has this name.
    pub fn host<T: 'static>(
        self,
        name: &'static str,
        start: impl AsyncFn(HostContext) -> Result<T> + Send + Sync + 'static,
    ) -> Self {
        self.with_host(OtherHost { name, is_script: false }, start)
    }

    /// Adds a host that runs a script with assertions. The test fails if the script panics, returns
    /// an error, or has not finished when the run ends. Its argument injects faults.
    ///
    /// With a script there are no random faults by default, and they never hit its host. Shrinking
    /// removes only random faults, because the script may rely on everything else.
    ///
    /// # Panics
    /// If another host has this name.
    pub fn script(
        self,
        name: &'static str,
        script: impl AsyncFn(ScriptContext<S>) -> Result + Send + Sync + 'static,
    ) -> Self {
        let main = async move |host| script(ScriptContext::new(host)).await;
        self.with_host(OtherHost { name, is_script: true }, main)
    }

    /// Adds a machine besides the nodes of the service, such as a proxy or a test script, which
    /// runs `main` at each start.
    fn with_host<T: 'static>(
        mut self,
        host: OtherHost,
        main: impl AsyncFn(HostContext) -> Result<T> + Send + Sync + 'static,
    ) -> Self {
        self.redefine();
        self.closures.push(Closure::of(&main));

        let is_new = self.other_hosts.iter().all(|(other, _)| other.name != host.name);
        assert!(is_new, "two hosts are called `{}`; rename one", host.name);
        self.other_hosts.push((host, main_of(main)));
        self
    }

    /// Lets invariants see a copy of a part of each node's state, in place of the value that the
    /// service has returned. The invariants of a traced cluster need that.
    ///
    /// `view` runs on the node whenever all its tasks wait. A traced node sends the result as JSON.
    /// While it waits for its disk, or other threads do the work, invariants see an earlier view.
    ///
    /// # Panics
    /// If the cluster has an invariant already.
    #[track_caller]
    pub fn view<W: Serialize + DeserializeOwned + 'static>(
        mut self,
        view: impl Fn(&S) -> W + Send + Sync + 'static,
    ) -> Cluster<S, W> {
        self.redefine();
        let is_first = self.invariants.is_empty() && self.state_format.is_none();
        assert!(is_first, "call `view` before the invariants and `show_state`");
        self.closures.push(Closure::of(&view));

        Cluster {
            service: HostCode { view: Some(View::new(view)), ..self.service },
            fixtures: self.fixtures,
            step_time_max: self.step_time_max,
            closures: self.closures,
            functions: self.functions,
            other_hosts: self.other_hosts,
            invariants: self.invariants,
            state_format: self.state_format,
            checkers: self.checkers,
            description: self.description,
            changes: self.changes,
            log_level: self.log_level,
            tracer: self.tracer,
            whole_description: self.whole_description,
            log: self.log,
            state_type: PhantomData,
        }
    }

    /// Adds a safety invariant, as [`OwnSystem::always`](elara::system::OwnSystem::always) does. It
    /// sees the values that the service has returned, whenever all tasks of a node wait.
    pub fn always<R: InvariantResult>(
        self,
        name: &'static str,
        holds: impl FnMut(&NodeStates<'_, V>) -> R + Clone + Send + Sync + 'static,
    ) -> Self
    where
        V: fmt::Debug,
    {
        self.with_invariant(name, When::Always, holds).show_state()
    }

    /// Adds a liveness property: see
    /// [`OwnSystem::eventually`](elara::system::OwnSystem::eventually).
    pub fn eventually<R: InvariantResult>(
        self,
        name: &'static str,
        holds: impl FnMut(&NodeStates<'_, V>) -> R + Clone + Send + Sync + 'static,
    ) -> Self
    where
        V: fmt::Debug,
    {
        self.with_invariant(name, When::Eventually, holds).show_state()
    }

    /// Adds a coverage point: see [`OwnSystem::sometimes`](elara::system::OwnSystem::sometimes).
    pub fn sometimes<R: InvariantResult>(
        self,
        name: &'static str,
        holds: impl FnMut(&NodeStates<'_, V>) -> R + Clone + Send + Sync + 'static,
    ) -> Self {
        self.with_invariant(name, When::Sometimes, holds)
    }

    /// Shows the `Debug` text of each node's state in the report page, and at a panic or a false
    /// invariant. [`always`](Self::always) and [`eventually`](Self::eventually) imply it.
    pub fn show_state(self) -> Self
    where
        V: fmt::Debug,
    {
        Self { state_format: Some(debug_format::<V>()), ..self }
    }

    /// Adds a condition on the states of all nodes; `when` says whether it must hold always,
    /// eventually or sometimes. It fails if it reads a clock, because only nodes have clocks.
    fn with_invariant<R: InvariantResult>(
        mut self,
        name: &'static str,
        when: When,
        mut holds: impl FnMut(&NodeStates<'_, V>) -> R + Clone + Send + Sync + 'static,
    ) -> Self {
        self.redefine();
        self.invariants.push(Invariant::new(name, when, move |nodes| {
            let result = sandbox::without_clock(|| holds(nodes)).ok_or(READS_CLOCK)?;
            result.problem().map_or(Ok(()), Err)
        }));
        self
    }

    /// Adds a checker of the events of a run. It is built for each run.
    pub fn checker<C: Checker + 'static>(
        mut self,
        build: impl Fn() -> C + Send + Sync + 'static,
    ) -> Self {
        self.checkers.push(Box::new(move || Box::new(build())));
        self
    }

    /// States the name of the system, its options, its guarantees and the faults that it survives,
    /// in place of [`DEFAULTS`].
    pub fn described(mut self, description: &Description) -> Self {
        self.redefine();
        Self { description: *description, ..self }
    }

    /// The most verbose level of `tracing` that goes to the log of a node; `INFO` by default. Only
    /// runs that keep a trace pay for it.
    pub fn log_level(mut self, level: Level) -> Self {
        self.redefine();
        Self { log_level: level.into(), log: OnceLock::new(), ..self }
    }

    /// Lets the nodes read this real file or folder with `std::fs`. They can always read the files
    /// of the system, such as `/etc`. A look at any other real path fails the test.
    pub fn fixtures(mut self, path: impl Into<PathBuf>) -> Self {
        self.fixtures.push(path.into());
        self
    }

    /// Runs no destructor when a node stops, and so leaks its memory. A service needs this if two
    /// of its destructors panic in one task, because Rust aborts then. A single panic is ignored.
    pub const fn skip_destructors(mut self) -> Self {
        self.service.skips_destructors = true;
        self
    }

    /// Call this before each change of the cluster's definition. It clears the cached description,
    /// and panics after `traced`: the nodes' processes run the test only up to that call, so they
    /// would miss the change.
    fn redefine(&mut self) {
        assert!(self.tracer.is_none(), "call `traced` after the cluster is defined");
        self.whole_description.take();
    }

    /// The number of nodes that run the service; 3 by default.
    pub fn nodes(self, count: u32) -> Self {
        self.set(format!("cluster.nodes={count}"))
    }

    /// Changes the [scenario](Self::scenario), in the syntax of `--set`: `duration=20s`. As in a
    /// scenario file, a swarm may still vary the value unless `fixed` lists it.
    pub fn set(mut self, change: impl Into<String>) -> Self {
        self.changes.push(change.into());
        self
    }

    /// The scenario: three nodes, three clients if there is a [`client`](Self::client), and ten
    /// seconds of a swarm's random faults unless there is a [`script`](Self::script).
    ///
    /// # Panics
    /// If a change of [`set`](Self::set) is invalid; the message says why.
    #[must_use]
    #[track_caller]
    pub fn scenario(&self) -> Scenario {
        let name = self.description.name;
        let mut scenario = json!({
            "elara": 1,
            "name": name,
            "system": { "kind": self.description().name },
            "cluster": { "nodes": 3 },
            "network": { "delay": { "uniform": ["0.5ms", "2ms"] } },
            "disk": { "sync": { "uniform": ["0.5ms", "3ms"] } },
            "workload": { "clients": [] },
            "duration": "10s",
        });

        if self.service.execute.is_some() {
            scenario["workload"] = json!({
                "clients": [{ "count": 3 }],
                "keys": 3,
                "routing": "roaming",
                "think": { "exponential": "50ms" },
            });
        }
        for function in self.functions {
            // All functions get the same weight.
            scenario["workload"]["operations"][function] = json!(1);
        }
        if !self.has_scripts() {
            scenario["nemesis"] = json!("swarm");
        }
        if let Some(tracer) = &self.tracer {
            scenario["system"]["options"] = tracer.options.clone();
        }

        let text = scenario.to_string();
        match Scenario::parse_with(&[self.description()], name, text.as_bytes(), &self.changes) {
            Ok(scenario) => scenario,
            Err(error) => panic!("{error}"),
        }
    }

    /// The code of the extra hosts, such as proxies and test scripts, in the order of their ids.
    /// They execute no client operations, and show invariants no state.
    pub(crate) fn other_code(&self) -> Vec<HostCode> {
        let HostCode { skips_destructors, .. } = self.service;
        let mains = self.other_hosts.iter().map(|(_, main)| Arc::clone(main));
        mains.map(|main| HostCode { main, execute: None, view: None, skips_destructors }).collect()
    }

    fn has_scripts(&self) -> bool {
        self.other_hosts.iter().any(|(host, _)| host.is_script)
    }

    /// Runs the scenario with each of these seeds, and expects every run to be ok.
    ///
    /// # Panics
    /// As [`elara::testing::expect_ok_on`]: with a counterexample, and the command that repeats it.
    #[track_caller]
    pub fn expect_ok(&self, seeds: RangeInclusive<u64>) {
        if !self.tracer.as_ref().is_some_and(|tracer| tracer.is_bypassed) {
            elara::testing::expect_ok_on(self, &self.scenario(), seeds);
        }
    }

    /// Writes the scenario to a file, for `run`, `sweep` and `shrink` on the command line.
    ///
    /// # Panics
    /// If the file cannot be written, or as [`scenario`](Self::scenario).
    #[track_caller]
    pub fn write_scenario(&self, path: impl AsRef<Path>) {
        let path = path.as_ref();
        let folder = path.parent().map_or(Ok(()), fs::create_dir_all);
        if let Err(error) = folder.and_then(|()| fs::write(path, self.scenario().to_json())) {
            panic!("cannot write {}: {error}", path.display());
        }
    }
}

impl<S: 'static, V: 'static> System for Cluster<S, V> {
    /// The user's description, completed with the extra hosts. If the nodes run as real processes
    /// (`tracer`), the name, the options and the kind of host are those of elara's kernel.
    fn description(&self) -> &'static Description {
        // A scenario keeps its description for ever, so a few hundred bytes are leaked.
        self.whole_description.get_or_init(|| {
            // Your description need not be based on `DEFAULTS`, so its host does not count.
            let Description { name, options, host, .. } = match &self.tracer {
                Some(tracer) => *tracer.kernel.description(),
                None => Description { host: DEFAULTS.host, ..self.description },
            };

            let other_hosts: Vec<_> = self.other_hosts.iter().map(|(host, _)| *host).collect();
            Box::leak(Box::new(Description {
                name,
                options,
                host,
                other_hosts: other_hosts.leak(),
                presentation: Presentation {
                    message_names: &[PACKET_NAMES],
                    ..self.description.presentation
                },
                ..self.description
            }))
        })
    }

    /// Creates the nodes of one run: as real processes if the cluster is traced, or else as tokio
    /// runtimes in this process.
    fn host(&self, config: SystemConfig) -> Box<dyn Host> {
        if let Some(tracer) = &self.tracer {
            return (tracer.host)(config);
        }
        in_process(config, self.service.clone(), self.other_code())
    }

    /// Makes one throwaway run for each service, so that lazy statics are initialised. A static
    /// with a `HashMap` changes the hash seeds of all later maps in the run that builds it, so that
    /// run would not repeat.
    fn warm_up(&self, run: &dyn Fn()) {
        static FIRST_RUNS: Mutex<BTreeMap<Vec<Closure>, Arc<Once>>> = Mutex::new(BTreeMap::new());
        if self.tracer.is_some() {
            return;
        }

        let mut all = FIRST_RUNS.lock().expect("nothing panics while it has the lock");
        let first_run =
            Arc::clone(all.entry(self.closures.clone()).or_insert_with(|| Once::new().into()));
        drop(all);
        first_run.call_once_force(|_| run());
    }

    /// Calls `run` on a new thread whose randomness and clocks are simulated, and whose `tracing`
    /// events go to the nodes' logs. Nodes that are real processes (`tracer`) need none of this.
    fn enclose(&self, seed: u64, run: Box<dyn FnOnce() + Send + '_>) {
        if self.tracer.is_some() {
            return run();
        }

        // The self-test starts threads, which a node may not do.
        sandbox::is_available();
        let log = self.log.get_or_init(|| NodeLog::simulated(self.log_level));
        let run = || dispatcher::with_default(log, run);
        sandbox::enclose(seed, &self.fixtures, self.step_time_max, run);
    }

    /// The checkers of one run: that no node ends with an error, that main functions return where
    /// the test depends on it, and the user's own.
    fn checkers(&self, config: &SystemConfig) -> Vec<Box<dyn Checker>> {
        let mut checkers = match &self.tracer {
            Some(tracer) => tracer.kernel.checkers(config),
            None => vec![Box::new(ExitChecker::default()) as _],
        };

        if self.has_scripts() || !self.invariants.is_empty() {
            // The nodes of the service have the lowest ids, and the other hosts follow.
            let nodes = config.node_names().len().saturating_sub(self.other_hosts.len()) as u32;
            let scripts = (nodes..).zip(&self.other_hosts).filter(|(_, (host, _))| host.is_script);
            let scripts = scripts.map(|(id, _)| NodeId(id)).collect();
            let watched = if self.invariants.is_empty() { 0 } else { nodes };
            checkers.push(Box::new(MainReturns::new(scripts, watched)));
        }

        checkers.extend(self.checkers.iter().map(|build| build()));
        checkers
    }

    fn state_format(&self) -> Option<StateFormat> {
        self.state_format
    }

    fn invariants(&self) -> &[Invariant] {
        &self.invariants
    }

    /// The sources of nondeterminism that the simulation cannot control, each with its remedy.
    fn leaks(&self) -> Vec<&'static str> {
        sandbox::leaks()
    }

    /// Checks that this computer can run the nodes. Only real processes (`tracer`) need more
    /// than the right build of tokio.
    fn check_machine(&self) -> std::result::Result<(), String> {
        if !cfg!(tokio_unstable) {
            return Err(NO_HOOKS.to_owned());
        }
        self.tracer.as_ref().map_or(Ok(()), |tracer| tracer.kernel.check_machine())
    }

    fn check_fault(&self, kind: FaultKind) -> std::result::Result<(), String> {
        if kind == FaultKind::Reconfigure && self.service.execute.is_none() {
            return Err("`reconfigure` reaches a service through its `client` function, but this \
                one has none; add it with `.client(..)`"
                .into());
        }
        Ok(())
    }

    /// A warning for the user if this computer runs the nodes only with a restriction.
    fn machine_notice(&self) -> Option<&'static str> {
        match &self.tracer {
            Some(tracer) => tracer.kernel.machine_notice(),
            None => (!sandbox::is_available()).then_some(
                "elara cannot override the C library here, so `HashMap` order, `rand` and \
                `std::time` do not repeat, and idle time is slower; that needs Linux with glibc",
            ),
        }
    }
}

/// The hosts of a run. This is not generic, so that it is compiled with this crate's optimisation.
fn in_process(config: SystemConfig, service: HostCode, others: Vec<HostCode>) -> Box<dyn Host> {
    let config = Arc::new(config);
    let nodes = Nodes::new(move |id| {
        let (host, code) = context_and_code(id, &config, &service, &others);
        AsyncNode::new(host, code)
    });
    Box::new(nodes.with_kernel_hooks())
}

/// The context and the code of one host. The nodes of the service have the lowest ids.
pub(crate) fn context_and_code(
    id: NodeId,
    config: &Arc<SystemConfig>,
    service: &HostCode,
    others: &[HostCode],
) -> (HostContext, HostCode) {
    let nodes = (config.node_names().len() - others.len()) as u32;
    let code = id.0.checked_sub(nodes).map_or(service, |other| &others[other as usize]);
    (HostContext { id, nodes, config: Arc::clone(config) }, code.clone())
}
