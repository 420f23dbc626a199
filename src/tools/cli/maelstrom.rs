//! A test as the options of `maelstrom test` describe it, and the scenario that does the same.
//!
//! Source: Maelstrom 0.2.4 (`core.clj`, `net.clj`, `client.clj`), and the generators of Jepsen
//! 0.3.7 that it uses.

use std::time::Duration;

use elara_base::system::PROGRAM_HOST;
use elara_scenario::{duration_text, name_hint};
use elara_simulation::world::nemesis::swarm::MAELSTROM_KINDS;
use elara_transactions::{CONSISTENCIES, Consistency};
use elara_workloads::Workload;
use elara_workloads::key_value::has_registers;
use elara_workloads::transactions::data_type;
use serde_json::{Value, json};

/// The shortest delay between nodes, a guess at that of Maelstrom's pipes. Without any delay no two
/// requests would overlap, and nodes that retry at once would stop the virtual time.
const DELAY_MIN: Duration = Duration::from_micros(250);

/// The time after which a client gives up an operation.
const TIMEOUT: Duration = Duration::from_secs(5);

/// The time that Maelstrom gives a system to converge.
const RECOVERY: Duration = Duration::from_secs(10);

/// A kind of random faults. Maelstrom has only partitions.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, clap::ValueEnum)]
pub enum NemesisKind {
    /// Nodes cannot reach each other; clients still reach their nodes.
    Partition,
    /// A program is killed and started again; its files stay.
    Crash,
    /// One machine or all lose power, and with it data that was not synced.
    PowerFailure,
    /// A program is paused for a while.
    Pause,
    /// The wall clock of a node jumps forward or back.
    Clock,
    /// Each seed draws its own mix of the other kinds in the list; if there are none, of a
    /// swarm's default kinds.
    Swarm,
}

impl NemesisKind {
    /// The name of this kind in a scenario's list of random faults, `{ "swarm": [...] }`. `None`
    /// for `Swarm`, which is no fault itself.
    const fn name_in_swarm(self) -> Option<&'static str> {
        match self {
            Self::Partition => Some("partition"),
            Self::Crash => Some("crash"),
            Self::PowerFailure => Some("power-failure"),
            Self::Pause => Some("pause"),
            Self::Clock => Some("clock-step"),
            Self::Swarm => None,
        }
    }
}

/// A test of a program. [`Test::new`] has Maelstrom's defaults.
#[derive(Clone, Debug, PartialEq)]
pub struct Test {
    /// The command that starts a node.
    pub command: String,
    /// The name of the workload.
    pub workload: String,
    /// The number of nodes.
    pub nodes: u32,
    /// The number of clients; `None`: one for each node, for `lin-kv` two.
    pub clients: Option<u32>,
    /// How long clients invoke operations, and faults happen.
    pub time_limit: Duration,
    /// The number of operations per second of all clients together, if they are answered at once.
    pub rate: f64,
    /// The delay between nodes, and between nodes and services.
    pub latency: Duration,
    /// The neighbours that `broadcast` suggests; `None`: a grid.
    pub topology: Option<String>,
    /// The kinds of faults.
    pub faults: Vec<NemesisKind>,
    /// The mean duration of a partition, and of the time until the next one.
    pub fault_interval: Duration,
    /// The share of the operations that must succeed.
    pub availability: Option<f64>,
    /// The consistency models of transactions, by their names in Elle; none: `strict-serializable`.
    pub consistency_models: Vec<String>,
}

impl Test {
    /// A test of five nodes for a minute, with five operations per second, without faults.
    #[must_use]
    pub fn new(command: &str, workload: &str) -> Self {
        Self {
            command: command.to_owned(),
            workload: workload.to_owned(),
            nodes: 5,
            clients: None,
            time_limit: Duration::from_secs(60),
            rate: 5.0,
            latency: Duration::ZERO,
            topology: None,
            faults: Vec::new(),
            fault_interval: Duration::from_secs(10),
            availability: None,
            consistency_models: Vec::new(),
        }
    }

    /// The scenario, as JSON.
    ///
    /// # Errors
    /// There is no such workload, a model cannot be checked, the rate is not above 0, or programs
    /// cannot run on this machine.
    pub fn scenario(&self, known: &[Workload]) -> Result<Value, String> {
        let name = &self.workload;
        let names = known.iter().map(|workload| workload.name);
        let workload = known.iter().find(|workload| workload.name == name);
        let workload = workload
            .ok_or_else(|| format!("there is no workload `{name}`; {}", name_hint(name, names)))?;

        let delay = duration_text(self.latency.max(DELAY_MIN));
        let options = json!({ "command": self.command, "service-delay": [delay, delay] });
        let mut scenario = json!({
            "elara": 1,
            "name": self.workload,
            "system": { "kind": PROGRAM_HOST, "options": options },
            "cluster": { "nodes": self.nodes },
            "network": { "delay": delay, "client-delay": "0s" },
            "disk": { "sync": { "uniform": ["0.5ms", "3ms"] } },
            "workload": self.workload_section(workload)?,
            "nemesis": self.nemesis(),
            // As in Maelstrom, all nodes recover in the end. A swarm would leave some stopped.
            "recovery-heals": "all",
            "limits": { "pace": self.pace() },
            "duration": duration_text(self.time_limit),
        });

        if workload.reads_every_node {
            scenario["recovery"] = json!(duration_text(RECOVERY));
        }
        if self.workload == "broadcast"
            && let Some(topology) = &self.topology
        {
            scenario["system"]["options"]["topology"] = json!(topology);
        }
        if let Some(share) = self.availability {
            scenario["availability"] = json!(share);
        }
        // Only workloads of transactions have a data type. The first level becomes the workload's,
        // and the others become further checks.
        if data_type(workload).is_some() && !self.consistency_models.is_empty() {
            let levels = self.levels()?;
            scenario["workload"]["consistency"] = json!(levels[0]);
            if levels.len() > 1 {
                scenario["checks"] = json!(levels[1..]);
            }
        }
        Ok(scenario)
    }

    /// The scenario's key `nemesis`: a list of generators of random faults, or a swarm, in which
    /// each seed picks its own mix of faults.
    fn nemesis(&self) -> Value {
        let mut faults = self.faults.clone();
        faults.sort_unstable();
        faults.dedup();
        // `Swarm` is the last variant, so sorting has moved it to the end.
        match faults[..] {
            [NemesisKind::Swarm] => json!({ "swarm": MAELSTROM_KINDS }),
            [.., NemesisKind::Swarm] => {
                let kinds: Value =
                    faults.into_iter().filter_map(NemesisKind::name_in_swarm).collect();
                json!({ "swarm": kinds })
            }
            _ => faults.iter().flat_map(|&kind| self.generators(kind)).collect(),
        }
    }

    /// Translates Elle's names in `--consistency-models` to elara's consistency levels, without
    /// duplicates. They replace the workload's default level.
    fn levels(&self) -> Result<Vec<&'static str>, String> {
        let mut levels = Vec::new();
        for model in &self.consistency_models {
            let level = Consistency::of_model(model)?.ok_or_else(|| {
                let hint = name_hint(model, CONSISTENCIES.iter().map(|level| level.name));
                format!("there is no consistency model `{model}`; {hint}")
            })?;
            if !levels.contains(&level.name) {
                levels.push(level.name);
            }
        }
        Ok(levels)
    }

    /// The scenario's key `workload`, with clients like Maelstrom's: each stays with one node and
    /// never repeats an update, and their pauses are chosen so that together they reach `rate`.
    fn workload_section(&self, workload: &Workload) -> Result<Value, String> {
        if !cfg!(all(target_os = "linux", any(target_arch = "x86_64", target_arch = "aarch64"))) {
            return Err("programs can only run on Linux on x86-64 or arm64".into());
        }

        let is_key_value = has_registers(workload);
        let clients_per_node = if is_key_value { 2 } else { 1 };
        let clients = self.clients.unwrap_or(self.nodes.saturating_mul(clients_per_node));
        // Pauses are uniform, so the longest one is twice their mean.
        let longest_pause = Duration::try_from_secs_f64(2.0 * f64::from(clients) / self.rate);
        let longest_pause = longest_pause.map_err(|_| "the rate must be above 0")?;
        // A key-value client waits ten times the latency, and at least a second.
        let timeout =
            if is_key_value { (10 * self.latency).max(Duration::from_secs(1)) } else { TIMEOUT };

        Ok(json!({
            "kind": workload.name,
            "clients": [{ "count": clients }],
            "routing": "fixed",
            "think": uniform(Duration::ZERO, longest_pause),
            "timeout": duration_text(timeout),
            "retry": duration_text(timeout),
            "once": true,
        }))
    }

    /// The limit of events per second, above which the nodes count as flooding each other. An event
    /// of a program takes far longer than one of a Rust node, so reaching the usual limit would
    /// take many minutes. This limit lets each node wake up five times per millisecond, and
    /// exchange two messages with every other node per operation.
    fn pace(&self) -> u64 {
        let nodes = u64::from(self.nodes);
        let wakeups = 5_000 * nodes;
        let operations = (self.rate.ceil() as u64).max(10);
        let events_per_operation = 100 + 4 * nodes * nodes;
        wakeups + operations * events_per_operation
    }

    /// The entries of the scenario's `nemesis` that repeat this kind of fault at random intervals.
    /// With `in-turn`, the first fault comes at once, so that every run tests it, and each interval
    /// counts from the end of the previous fault.
    fn generators(&self, kind: NemesisKind) -> Vec<Value> {
        let interval = self.fault_interval;
        let up_to = |longest| uniform(Duration::ZERO, longest);
        let downtime = uniform(interval / 100, interval / 10);
        let in_turn = |every: Duration, mut fault: Value| {
            fault["every"] = up_to(every);
            fault["in-turn"] = json!(true);
            fault
        };
        let step = |step: &str| json!({ "clock": { "nodes": "any", "step": step } });

        match kind {
            NemesisKind::Partition => {
                vec![in_turn(
                    2 * interval,
                    json!({ "partition": "random-shape", "for": up_to(2 * interval) }),
                )]
            }
            NemesisKind::Crash => {
                vec![in_turn(interval, json!({ "crash": "any", "restart": downtime }))]
            }
            NemesisKind::PowerFailure => vec![
                in_turn(interval, json!({ "power-failure": "any", "restart": downtime })),
                json!({
                    "power-failure": "all",
                    "restart": downtime,
                    "every": up_to(2 * interval),
                }),
            ],
            NemesisKind::Pause => {
                vec![in_turn(interval, json!({ "pause": "any", "for": up_to(interval / 2) }))]
            }
            NemesisKind::Clock => {
                ["-2s", "-10ms", "3s"].map(|size| in_turn(2 * interval, step(size))).into()
            }
            NemesisKind::Swarm => unreachable!("a swarm draws its own generators"),
        }
    }
}

fn uniform(low: Duration, high: Duration) -> Value {
    json!({ "uniform": [duration_text(low), duration_text(high)] })
}
