//! The data of a scenario file, and errors that name the location and the fix.
//!
//! ```text
//! bytes --> JSON tree --> (--set) --> keys, one function per object --> Scenario
//!            json.rs    overrides.rs   cluster.rs, network.rs, fault.rs ...
//! ```
//!
//! Reading is strict: anything unknown is an error, because a run would look clean if a fault were
//! silently ignored. Each key is defined once, for reading, for writing and for the JSON Schema
//! (see `keys.rs`). To add a key, add a line to the function that lists the keys of its object.
//!
//! **This crate is internal to elara.** Any release may change it; depend on `elara` instead.

pub mod checkers;
mod cluster;
mod codec;
mod comment;
mod defaults;
mod distribution;
mod encoding;
mod entries;
mod error;
pub mod fault;
mod file;
mod fixed;
mod inputs;
mod json;
pub mod expectations;
mod keys;
pub mod known;
mod lesson;
mod machine;
mod maintenance;
mod messages;
pub mod nemesis;
mod network;
mod overrides;
mod partition;
mod reading;
mod roles;
pub mod schema;
mod origin;
mod script;
pub mod seed;
mod servers;
mod steps;
mod suggest;
mod syntax;
pub mod systems;
mod target;
mod trigger;
mod units;
mod unknown_key;
mod validate;
mod values;
pub mod workload;
mod write;

use std::time::Duration;

use elara_base::primitives::random::Probability;
use elara_base::primitives::time::Instant;
use elara_base::system::HostProfile;
use elara_base::system::deployment::Deployment;
use elara_base::system::inputs::RecordedInputs;
use elara_checkers::ServiceLevel;
use elara_simulation::client::workload::{Repair, WorkloadOptions};
use elara_simulation::steps::plan::Step;
use elara_simulation::world::assumptions::Budget;
use elara_simulation::world::cluster::Topology;
use elara_simulation::world::fault::ScheduledFault;
use elara_simulation::world::nemesis::{FaultWindow, HealScope, Nemesis};
use elara_simulation::world::options::{
    ClockOptions, CpuOptions, DiskOptions, Limits, NetworkOptions,
};
use elara_workloads::commands::COMMANDS;
use serde_json::Value;

use crate::codec::{Codec, DURATION, POSITIVE_DURATION, PROBABILITY, TEXT, number, object, word};
pub use crate::encoding::as_utf8;
use crate::error::{Decoded, Problem};
pub use crate::error::{ErrorLocation, ScenarioError, SourceExcerpt, too_large};
use crate::expectations::{CHECKS, Checks, WatchedMinority};
use crate::fault::TIMELINE;
pub use crate::file::{Annotations, ScenarioFile};
pub use crate::fixed::path_covers;
use crate::json::Json;
pub use crate::keys::KeySchema;
use crate::keys::{Context, Keys, Object};
use crate::known::KnownFailure;
use crate::nemesis::NEMESIS;
use crate::roles::NAMED_ROLES;
use crate::seed::SEED;
pub use crate::servers::recipes::read_recipes;
pub use crate::suggest::{KnownName, did_you_mean, name_hint, one_of};
use crate::systems::{COVERAGE_POINTS, PATTERNS, SYSTEM, SystemChoice};
pub use crate::values::{duration_text, parse_duration};
use crate::values::{duration_up_to, text};

/// The version of the format, the value of the key `elara`.
const FORMAT_VERSION: u64 = 1;

/// The maximal size of a scenario file, in bytes: enough for a recorded failure with a hundred
/// thousand faults.
pub const SIZE_MAX: u64 = 16 << 20;

/// The seed if neither the scenario nor the command line has one.
const SEED_DEFAULT: u64 = 1;

/// The duration that [`Scenario::new`] sets. A file must state its own.
const DURATION_DEFAULT: Duration = Duration::from_secs(10);

/// A test as plain data: the system, the cluster, the workload, the faults and the checks. With a
/// seed, it decides the events and the violations of a run.
///
/// Read it from JSON, and change it with [`set`](Self::set).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Scenario {
    /// The name in reports.
    pub name: String,
    /// A description for readers.
    pub about: String,
    /// The seed, unless the command line gives another.
    pub seed: u64,
    /// The system under test.
    #[doc(hidden)]
    pub system: SystemChoice,
    /// The nodes and their regions.
    #[doc(hidden)]
    pub cluster: Topology,
    /// The network.
    #[doc(hidden)]
    pub network: NetworkOptions,
    /// Each node's disk.
    #[doc(hidden)]
    pub disk: DiskOptions,
    /// Each node's clock.
    #[doc(hidden)]
    pub clock: ClockOptions,
    /// Each node's processor.
    #[doc(hidden)]
    pub cpu: CpuOptions,
    /// The operations of the clients.
    #[doc(hidden)]
    pub workload: WorkloadOptions,
    /// The faults at stated times, in the file's order.
    #[doc(hidden)]
    pub faults: Vec<ScheduledFault>,
    /// The random faults.
    #[doc(hidden)]
    pub nemesis: Nemesis,
    /// The steps that take the place of the faults and the load.
    #[doc(hidden)]
    pub steps: Option<Vec<Step>>,
    /// Whether a step that cannot happen is skipped. Otherwise it is an error.
    #[doc(hidden)]
    pub skips_impossible_steps: bool,
    /// The paths of the values that a swarm leaves as they are, such as `cluster.nodes`.
    #[doc(hidden)]
    pub fixed: Vec<String>,
    /// The time without random faults at the beginning.
    pub calm: Duration,
    /// The limits on random faults.
    #[doc(hidden)]
    pub budget: Budget,
    /// The time of the faults and the load. Then both end, and the recovery phase begins.
    pub duration: Duration,
    /// The limit for each wait in the recovery phase. The phase ends as soon as the system has
    /// shown that it works, so only a stuck system uses this time.
    pub recovery: Duration,
    /// The traffic that the nodes need to converge.
    #[doc(hidden)]
    pub repair: Repair,
    /// The nodes that the recovery phase heals; `None` means all, unless a swarm chooses.
    #[doc(hidden)]
    pub heal_scope: Option<HealScope>,
    /// The budget of a run.
    #[doc(hidden)]
    pub limits: Limits,
    /// The patterns that are off.
    pub without: Vec<String>,
    /// The checkers.
    #[doc(hidden)]
    pub checks: Checks,
    /// The nodes and the time window for `quiet-minority` and `stability`.
    #[doc(hidden)]
    pub watch: Option<WatchedMinority>,
    /// The required latency and throughput.
    #[doc(hidden)]
    pub service_level: Option<ServiceLevel>,
    /// The share of the operations that must succeed.
    #[doc(hidden)]
    pub availability: Option<Probability>,
    /// The coverage points that a run must reach, or its verdict is *unknown*.
    pub coverage: Vec<String>,
    /// The failures that count as expected.
    #[doc(hidden)]
    pub known: Vec<KnownFailure>,
    /// In a recorded failure of programs: the real machine as they saw it. A run restores it.
    #[doc(hidden)]
    pub inputs: Option<RecordedInputs>,
}

impl Scenario {
    /// A scenario without faults and clients, like a file with the required keys only: seed 1, ten
    /// seconds, and the default checkers of the system. Set the rest by struct update.
    #[must_use]
    #[doc(hidden)]
    pub fn new(name: &str, system: SystemChoice, cluster: Topology) -> Self {
        Self {
            name: name.to_owned(),
            about: String::new(),
            seed: SEED_DEFAULT,
            recovery: system.description.host.default_recovery(),
            disk: DiskOptions::of(system.description.file_system),
            system,
            cluster,
            network: NetworkOptions::default(),
            clock: ClockOptions::default(),
            cpu: CpuOptions::default(),
            workload: WorkloadOptions::default(),
            faults: Vec::new(),
            nemesis: Nemesis::default(),
            steps: None,
            skips_impossible_steps: false,
            fixed: Vec::new(),
            budget: Budget::default(),
            repair: Repair::default(),
            heal_scope: None,
            limits: Limits::default(),
            calm: calm_default(DURATION_DEFAULT),
            duration: DURATION_DEFAULT,
            without: Vec::new(),
            checks: Checks::Default,
            watch: None,
            service_level: None,
            availability: None,
            coverage: Vec::new(),
            known: Vec::new(),
            inputs: None,
        }
    }

    /// The scenario with one field changed, in the syntax of `--set`: `network.loss=0.05`. This is
    /// like editing the file, so a swarm may still vary the value unless `fixed` lists it.
    ///
    /// # Errors
    /// If the path or the value is invalid.
    pub fn set(&self, change: &str) -> Result<Self, ScenarioError> {
        Ok(ScenarioFile::from(self).set(change)?.scenario)
    }

    /// Writes the scenario, with all its keys. Reading it gives the same scenario.
    #[must_use]
    pub fn to_json(&self) -> String {
        ScenarioFile::from(self).to_json()
    }

    /// The patterns that the scenario switches off, followed by those in `extra`.
    #[must_use]
    #[doc(hidden)]
    pub fn patterns_off_with(&self, extra: &[String]) -> Vec<String> {
        let mut without = self.without.clone();
        without.extend(extra.iter().filter(|name| !self.without.contains(name)).cloned());
        without
    }

    /// The kind of host that runs its nodes.
    #[must_use]
    #[doc(hidden)]
    pub fn host(&self) -> HostProfile {
        self.system.description.host
    }

    /// Its real servers: those of its key `servers`, or those that run beside its system.
    #[must_use]
    #[doc(hidden)]
    pub fn servers(&self) -> Option<Deployment> {
        match &self.system.description.servers {
            Some(servers) => Some(servers.among(&self.cluster.names)),
            None => self.system.deployment.clone(),
        }
    }

    /// The time window in which random faults begin.
    #[must_use]
    #[doc(hidden)]
    pub fn fault_window(&self) -> FaultWindow {
        FaultWindow { from: Instant::ZERO + self.calm, to: Instant::ZERO + self.duration }
    }
}

/// The default time without random faults at the beginning: long enough to elect a leader.
fn calm_default(duration: Duration) -> Duration {
    (duration / 10).min(Duration::from_secs(1))
}

/// Writes a file as JSON. It is cloned because `keys`, which also reads, needs `&mut self`.
fn to_value(file: &ScenarioFile) -> Value {
    Keys::write(&file.scenario.cluster, |keys| file.clone().keys(keys))
}

fn root_schema() -> Value {
    schema::of_keys(|keys| blank().keys(keys))
}

/// A file before any key is read.
fn blank() -> ScenarioFile {
    Scenario::new("", SystemChoice::own(), Topology::default()).into()
}

impl Scenario {
    /// Lists the keys that precede the annotations. Order matters: a key can only be validated
    /// against earlier ones.
    fn keys(&mut self, keys: &mut Keys<'_>) {
        keys.object("the scenario", "A scenario of elara.");
        // The next two keys have no field in a scenario, so they are bound to temporary values.
        keys.key("$schema", "the schema, for editors; it has no effect").optional(&mut None, TEXT);
        keys.key("elara", "the version of the format: 1")
            .required(&mut { FORMAT_VERSION }, VERSION);
        keys.key("name", "the scenario's name").required(&mut self.name, NAME);
        keys.key("about", "its description")
            .synonyms(&["description"])
            .defaulted(&mut self.about, TEXT);
        keys.key("seed", "a number or a git commit hash; default 1")
            .defaulted(&mut self.seed, SEED);

        self.system_keys(keys);
        keys.key("workload", "what the clients do")
            .nested_optional(|keys| self.workload.keys(keys));
        keys.publish(|context| context.client_count.set(self.workload.groups().count() as u64));
        keys.key("network", "the network").nested_optional(|keys| self.network.keys(keys));
        keys.check(|json, _| self.check_links(json));
        keys.key("disk", "each node's disk").nested_optional(|keys| self.disk.keys(keys));
        keys.key("clock", "each node's clock").defaulted(&mut self.clock, object());
        keys.key("cpu", "each node's processor").defaulted(&mut self.cpu, object());

        self.fault_keys(keys);
        keys.key("limits", "when a run that does not end is stopped")
            .omit_default(&mut self.limits, object());
        self.check_keys(keys);
    }

    /// Lists the keys that say what runs, and for how long. A scenario has either `servers` and
    /// `clients`, or `system` and `cluster`.
    fn system_keys(&mut self, keys: &mut Keys<'_>) {
        self.server_keys(keys);
        // The schema describes the keys of both forms.
        let has_servers = self.system.deployment.is_some() && !matches!(keys, Keys::Describe(_));

        let cluster =
            keys.key("cluster", "the nodes and their regions; for servers, only `regions`");
        if has_servers {
            cluster.nested_optional(|keys| self.region_keys(keys));
        } else {
            cluster.required(&mut self.cluster, object());
        }

        let duration = keys
            .key("duration", "the time of the faults and the load; for servers, 10s by default")
            .synonyms(&["time", "time-limit", "length"]);
        if has_servers {
            duration.defaulted(&mut self.duration, POSITIVE_DURATION);
        } else {
            duration.required(&mut self.duration, POSITIVE_DURATION);
        }
        keys.publish(|context| {
            context.with_regions.set(self.cluster.clone()).expect("a scenario has one cluster");
            context.duration.set(self.duration);
            self.calm = calm_default(self.duration);
        });

        if !has_servers {
            keys.key("system", "the system under test").required(&mut self.system, SYSTEM);
            keys.check(|json, context| self.set_system_defaults(json, context));
        }

        keys.key(
            "recovery",
            "the limit for each wait after the faults; default 120s, and 60s for programs",
        )
        .synonyms(&["quiet", "settle", "grace"])
        .defaulted(&mut self.recovery, POSITIVE_DURATION);
        keys.key(
            "repair",
            "when replicas converge: in the `background` (default), `on-read` or `on-write`",
        )
        .synonyms(&["read-repair", "converges"])
        .omit_default(&mut self.repair, word());

        keys.key("roles", "names for the nodes that have a role at a time, for faults and scripts")
            .synonyms(&["bind", "bindings"])
            .omit_default(&mut self.cluster.roles, NAMED_ROLES);
        keys.publish(|context| {
            context.with_roles.set(self.cluster.clone()).expect("a scenario has one cluster");
        });
    }

    /// Sets the defaults that depend on the system, in a scenario without real servers.
    fn set_system_defaults(&mut self, json: &Json, context: &Context<'_>) -> Decoded<()> {
        if context.workload == Some(COMMANDS) {
            let problem = "the workload `commands` needs a scenario with `servers` and `clients`";
            let hint = "name another one; `elara list workloads` shows all";
            return Err(Problem::at_key(json, "workload", problem).hint(hint));
        }

        let description = &self.system.description;
        cluster::check_size_for(description, &self.cluster, json)?;
        if let Err((problem, fix)) = description.check_faults(&self.cluster.kind_sizes()) {
            let problem = format!("{} makes no sense: {problem}", description.name);
            return Err(Problem::at_key(json, "system", problem).hint(fix));
        }

        self.recovery = description.host.default_recovery();
        self.disk = DiskOptions::of(description.file_system);
        self.network.ordered = description.needs_ordered_links;
        if let Some(servers) = self.servers() {
            context.deployment.set(servers).expect("a scenario has one deployment");
        }

        if context.workload.is_some() || description.host.is_defined_by_workload {
            self.workload = workload::defaults_of_kind(json, context)?;
        } else if json.get("workload").is_some() {
            self.workload.operations = workload::default_operations(description);
        }
        Ok(())
    }

    /// Rejects unordered links if the system needs ordered ones.
    fn check_links(&self, json: &Json) -> Decoded<()> {
        if self.system.description.needs_ordered_links && !self.network.ordered {
            let problem = format!("{} states that it needs ordered links", self.system.name());
            return Err(Problem::at_key(json, "network", problem).hint("leave `ordered` out"));
        }
        Ok(())
    }

    /// Rejects a `recovery-heals` that would leave nodes out which the system needs.
    fn check_heal_scope(&self, json: &Json) -> Decoded<()> {
        if self.heal_scope.unwrap_or_default() == HealScope::All
            || self.system.description.tolerates_losses()
        {
            return Ok(());
        }

        let problem = format!("{} may lose no node, so all must be healed", self.system.name());
        let hint =
            "leave `recovery-heals` out, or state `may_lose` for a kind of node of your cluster";
        Err(Problem::at_key(json, "recovery-heals", problem).hint(hint))
    }

    /// Lists the keys that say which faults happen: at stated times (`faults`), at random
    /// (`nemesis`), or in a stated order of events (`steps`).
    fn fault_keys(&mut self, keys: &mut Keys<'_>) {
        keys.key("faults", "the faults at stated times").defaulted(&mut self.faults, TIMELINE);
        keys.check(|json, _| self.check_role_times(json));

        keys.key("nemesis", "the faults that the seed draws").defaulted(&mut self.nemesis, NEMESIS);
        keys.key("fixed", "the paths of values that a swarm must not change; `--set` adds its own")
            .omit_default(&mut self.fixed, fixed::PATHS);

        self.step_keys(keys);
        keys.key("calm", "no random faults before this; default a tenth of `duration`, 1s at most")
            .defaulted(&mut self.calm, CALM);
        keys.key(
            "budget",
            "whether random faults respect the system's `assumptions` (default) or are `unlimited`",
        )
        .defaulted(&mut self.budget, word());
        keys.key(
            "recovery-heals",
            "the nodes that the recovery phase heals: `all`, the `majority` that the system needs, \
            or such a `core` around which all cuts last; default: all, or drawn by a swarm",
        )
        .omit_none(&mut self.heal_scope, word());
        keys.check(|json, _| self.check_heal_scope(json));
    }

    /// Lists the keys that say how a run is judged.
    fn check_keys(&mut self, keys: &mut Keys<'_>) {
        keys.key("without", "the patterns that are off").defaulted(&mut self.without, PATTERNS);

        keys.key(
            "checks",
            "the checkers: a list adds to the default ones; `safety`, `all-but` and \
            `only` remove some",
        )
        .defaulted(&mut self.checks, CHECKS);
        keys.check(|json, _| self.check_levels(json));

        keys.key(
            "watch",
            "the partitioned nodes and the period for `quiet-minority` and `stability`",
        )
        .optional(&mut self.watch, object());
        keys.key("service-level", "how fast clients must be answered")
            .optional(&mut self.service_level, object());
        keys.key("availability", "the share of operations that must succeed, also during faults")
            .optional(&mut self.availability, PROBABILITY);
        keys.key("coverage", "the coverage points that must be reached")
            .defaulted(&mut self.coverage, COVERAGE_POINTS);
    }
}

const VERSION: Codec<u64> =
    Codec { read: |json, _| read_version(json), ..number::<FORMAT_VERSION, FORMAT_VERSION>() };
const NAME: Codec<String> = Codec { read: |json, _| read_name(json), ..TEXT };
const CALM: Codec<Duration> =
    Codec { read: |json, context| duration_up_to(json, context.duration.get()), ..DURATION };

fn read_version(json: &Json) -> Decoded<u64> {
    if json.as_number() == Some(&FORMAT_VERSION.to_string()) {
        return Ok(FORMAT_VERSION);
    }

    let problem = format!("unknown version of the format: {}", json.describe());
    Err(Problem::at(json, problem).hint(format!("this elara reads version {FORMAT_VERSION}")))
}

/// Reads the name of a scenario, which must fit on a line.
fn read_name(json: &Json) -> Decoded<String> {
    const LENGTH_MAX: usize = 200;

    let name = text(json)?;
    let is_too_long = name.chars().count() > LENGTH_MAX;
    if name.trim().is_empty() || name.chars().any(char::is_control) || is_too_long {
        let expected = format!("a name of 1 to {LENGTH_MAX} characters");
        return Err(Problem::expected(json, expected));
    }
    Ok(name.to_owned())
}
