//! The keys `servers`, `setup` and `clients`. They take the place of `system` and of the cluster's
//! `nodes`, and change some defaults, so that a short file tests something.

mod kind;
mod logs;
pub mod recipes;
pub mod shipped;

use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use elara_base::primitives::distribution::Distribution;
use elara_base::primitives::ids::NodeId;
use elara_base::primitives::notice::NoticeKind;
use elara_base::system::Description;
use elara_base::system::deployment::{CommandLine, Deployment, PLACEHOLDERS, Placeholders};
use elara_simulation::client::workload::{ClientGroup, Routing, WorkloadOptions};
use elara_simulation::world::cluster::Topology;
use elara_simulation::world::nemesis::{HealScope, Nemesis};
use elara_simulation::world::options::DiskOptions;
use elara_workloads::commands::COMMANDS;
use serde_json::json;

use crate::cluster::REGIONS;
use crate::codec::{Codec, FLAG, Named, POSITIVE_DURATION, TEXT, number32, words};
use crate::error::{Decoded, Problem};
use crate::json::{Json, JsonContent};
use crate::keys::{Context, Keys};
use crate::overrides::value_at;
pub use crate::servers::kind::COMMAND;
use crate::servers::kind::{ENVIRONMENT, KINDS};
pub use crate::servers::logs::read_regex;
use crate::suggest::did_you_mean;
use crate::values::{list_of, one_of};
use crate::workload::defaults_of_kind;
use crate::{Scenario, schema};

const SETUP_TIMEOUT_DEFAULT: Duration = Duration::from_secs(60);

/// A client whose operation takes longer is killed and started again, which costs more than most
/// operations.
const TIMEOUT_DEFAULT: Duration = Duration::from_secs(3);

/// The timeout for the workload `commands`, whose only operation is a client's whole command.
const COMMAND_TIMEOUT_DEFAULT: Duration = Duration::from_secs(3_600);

/// By default, each server of the first kind has one client, but there are at least this many.
const DEFAULT_CLIENTS_MIN: u32 = 3;

impl Scenario {
    /// Lists `servers`, and the keys that only go with it. After reading them, it sets the system,
    /// the cluster and the defaults for real servers, which later keys may override.
    pub(super) fn server_keys(&mut self, keys: &mut Keys<'_>) {
        let mut kinds =
            self.system.deployment.as_ref().map(|deployment| deployment.servers.clone());
        keys.key("servers", "the kinds of real servers, each with its name; instead of `system`")
            .optional(&mut kinds, KINDS);
        if kinds.is_none() && !keys.has("servers") {
            return;
        }

        let blank = || Deployment { setup_timeout: SETUP_TIMEOUT_DEFAULT, ..Deployment::default() };
        let mut deployment = self.system.deployment.take().unwrap_or_else(blank);
        deployment.servers = kinds.unwrap_or_default();

        keys.publish(|context| deployment.folder.clone_from(&context.folder));
        keys.key("folder", "the directory in which all commands start; default: that of this file")
            .defaulted(&mut deployment.folder, TEXT);
        keys.key("install", "how to install the programs; it is shown if one does not start")
            .optional(&mut deployment.install, TEXT);
        keys.key("setup", "a command that runs when the servers are ready, until it succeeds")
            .optional(&mut deployment.setup, COMMAND);
        keys.key("setup-timeout", "the time in which the cluster must form; default 60s")
            .defaulted(&mut deployment.setup_timeout, POSITIVE_DURATION);
        keys.key("date", "the day, or the time in UTC, at which the machines start")
            .optional(&mut deployment.date, DATE);
        verdict_keys(&mut deployment, keys);
        swarm_keys(&mut deployment, keys);

        let mut count = None;
        keys.key("clients", "the program of the clients").nested(|keys| {
            client_keys(&mut deployment.client, &mut count, keys);
        });

        keys.check(|json, context| {
            if deployment.servers.iter().all(|kind| kind.is_spared) {
                let problem = "all kinds of servers are spared";
                let hint =
                    "leave `spared` out for one; for a run without faults, write \"faults\": []";
                return Err(Problem::at(json.get("servers").unwrap_or(json), problem).hint(hint));
            }
            check_texts(json, &deployment)?;
            if count.is_some()
                && let Some(groups) = value_at(json, "workload.clients")
            {
                let problem = Problem::at(groups, "the number of clients is stated twice");
                return Err(problem.hint("remove `clients.count`, or change the number here"));
            }

            self.system.description = system_for_servers(json, context)?;
            self.workload = defaults_of_kind(json, context)?;
            self.workload.consistency = context.consistency;
            self.set_server_defaults(&deployment, count);
            if json.get("faults").is_none() {
                // Without stated faults, the default is random ones. The empty list means the usual
                // kinds.
                self.nemesis = Nemesis::Swarm(Vec::new());
            }

            context.nodes.set(self.cluster.clone()).expect("a scenario has one cluster");
            context.deployment.set(deployment.clone()).expect("a scenario has one deployment");
            context.use_system(&self.system.description);
            Ok(())
        });
        self.system.deployment = Some(deployment);
    }

    /// Lists the keys of `cluster`, whose nodes are the servers.
    pub(super) fn region_keys(&mut self, keys: &mut Keys<'_>) {
        keys.object("the cluster", "The regions of the servers.");
        keys.key("regions", "the regions, each with its servers; a server is in at most one")
            .omit_default(&mut self.cluster.regions, REGIONS);
    }

    /// Sets the defaults that differ for real servers. `clients` is the value of `clients.count`.
    fn set_server_defaults(&mut self, deployment: &Deployment, clients: Option<u32>) {
        let description = &self.system.description;
        self.cluster = Topology::of_servers(deployment);

        let default_clients = deployment.servers[0].count.max(DEFAULT_CLIENTS_MIN);
        self.workload =
            with_program_defaults(self.workload.clone(), clients.unwrap_or(default_clients));
        if self.workload.kind == Some(COMMANDS) {
            self.workload.clients = vec![ClientGroup::of(clients.unwrap_or(1))];
            self.workload.limit = Some(1);
            self.workload.once = true;
            self.workload.timeout = COMMAND_TIMEOUT_DEFAULT;
        }

        // Real programs need delays: without them, a loop of requests would take no time.
        let micros = |low, high| {
            Distribution::Uniform(Duration::from_micros(low), Duration::from_micros(high))
        };
        self.network.link.delay = micros(200, 2_000);
        self.disk =
            DiskOptions { sync: micros(500, 3_000), ..DiskOptions::of(description.file_system) };

        self.recovery = description.host.default_recovery();
        // Each client stays with one server, so the recovery phase must heal all servers.
        self.heal_scope = Some(HealScope::All);
    }
}

/// The defaults for clients that are programs.
fn with_program_defaults(workload: WorkloadOptions, clients: u32) -> WorkloadOptions {
    WorkloadOptions {
        clients: vec![ClientGroup::of(clients)],
        think: Distribution::Exponential(Duration::from_millis(100)),
        timeout: TIMEOUT_DEFAULT,
        retry: TIMEOUT_DEFAULT,
        backoff: Duration::from_millis(200),
        routing: Routing::Fixed,
        ..workload
    }
}

fn client_keys(client: &mut CommandLine, count: &mut Option<u32>, keys: &mut Keys<'_>) {
    keys.object(
        "the clients",
        "A program that executes the operations of a workload, or any command.",
    );
    keys.key("run", "the command of a client; `{server}` is the name of its server")
        .synonyms(&["command", "program"])
        .required(&mut client.run, COMMAND);
    keys.key("count", "how many; default: one for each server, and at least 3; for `commands` 1")
        .optional(count, number32::<1, 100>());
    keys.key("environment", "the variables of the command")
        .synonyms(&["env"])
        .omit_default(&mut client.environment, ENVIRONMENT);
}

/// The known system that runs real servers. Not every build of elara has one.
fn system_for_servers(json: &Json, context: &Context<'_>) -> Decoded<Arc<Description>> {
    let found = context.systems.iter().find(|system| system.host.has_client_programs);
    found.cloned().ok_or_else(|| {
        Problem::at_key(json, "servers", "this program cannot run servers")
            .hint("use elara's command line on Linux, on x86-64 or arm64")
    })
}

/// Checks the placeholders, such as `{server}`, in the commands, variables and files of the servers
/// and the clients.
fn check_texts(scenario: &Json, deployment: &Deployment) -> Decoded<()> {
    let kinds =
        deployment.servers.iter().filter_map(|kind| scenario.get("servers")?.get(&kind.name));
    let mut parts: Vec<&Json> = scenario.get("setup").into_iter().collect();
    parts.extend(scenario.get("check"));
    for owner in kinds.chain(scenario.get("clients")) {
        let keys = ["run", "bootstrap", "setup", "init", "environment", "files", "versions"];
        parts.extend(keys.into_iter().filter_map(|key| owner.get(key)));
        parts.extend(owner.get("ready").and_then(|ready| ready.get("command")));
    }

    parts.into_iter().try_for_each(|json| check_command_text(json, deployment))
}

/// Rejects malformed or misspelled placeholders, such as `{sever}` for `{server}`, in all texts
/// inside `json`.
pub fn check_command_text(json: &Json, deployment: &Deployment) -> Decoded<()> {
    let text = match &json.content {
        JsonContent::Text(text) => text.clone(),
        // A repetition may span the lines of a file.
        JsonContent::List(lines) => {
            lines.iter().filter_map(Json::as_str).collect::<Vec<_>>().join("\n")
        }
        JsonContent::Object(entries) => {
            return entries
                .iter()
                .try_for_each(|entry| check_command_text(&entry.value, deployment));
        }
        _ => return Ok(()),
    };

    // The text is filled in only to find errors, so any node and any address will do.
    let placeholders = Placeholders {
        deployment,
        machine: NodeId(0),
        server: NodeId(0),
        address: |_| String::new(),
    };
    let filled = placeholders.fill(&text).map_err(|why| {
        Problem::at(json, why).hint("write a repetition as `{each:TEXT}` or `{each KIND:TEXT}`")
    })?;

    // The braces that are left belong to another language, unless they look like a typing error.
    // The last three placeholders are not plain words in braces, so no typo is compared to them.
    let [plain_names @ .., _each, _peers, _first] = PLACEHOLDERS;
    for (at, _) in filled.match_indices('{') {
        let Some((word, _)) = filled[at + 1..].split_once('}') else { continue };
        let is_shell_variable = filled[..at].ends_with('$');
        let is_word = word.len() > 3 && word.bytes().all(|byte| byte.is_ascii_lowercase());
        if is_word
            && !is_shell_variable
            && let Some(hint) = did_you_mean(word, plain_names)
        {
            let problem = format!("there is no placeholder `{{{word}}}`");
            return Err(Problem::at(json, problem).hint(hint));
        }
    }
    Ok(())
}

impl Named for NoticeKind {
    const TYPE_NAME: &'static str = "notice";
    const NAMES: &'static [(&'static str, Self)] = &Self::ALL;
}

/// Lists `check` and `forbid`, which add to the checks of the workload.
fn verdict_keys(deployment: &mut Deployment, keys: &mut Keys<'_>) {
    keys.key("check", "a command that is repeated after the faults; it must succeed in `recovery`")
        .optional(&mut deployment.check, COMMAND);
    keys.key("forbid", "the notices that are violations, such as `killed-client` and `exit`")
        .omit_default(&mut deployment.forbid, words());
}

/// The paths of the settings that a swarm can draw for real servers.
const DRAWABLE: [&str; 11] = [
    "setup-synced",
    "network.delay",
    "network.client-delay",
    "disk.sync",
    "clients.count",
    "workload.think",
    "workload.eager",
    "workload.keys",
    "workload.operations",
    "workload.timeout",
    "duration",
];

const DRAWN: Codec<Vec<&'static str>> = Codec::new(
    || schema::list(&schema::one_of(&DRAWABLE)),
    |json, _| list_of(one_of("key that can be drawn", DRAWABLE.to_vec()))(json),
    |keys, _| json!(keys),
);

/// Lists `setup-synced` and `drawn`. The latter names the settings that swarm testing picks at
/// random for each seed: by default, those that the file leaves out. A file that elara writes
/// states all settings, so it needs the explicit list.
fn swarm_keys(deployment: &mut Deployment, keys: &mut Keys<'_>) {
    keys.key("setup-synced", "whether all disks are synced at the end of the set-up")
        .omit_default(&mut deployment.is_setup_synced, FLAG);

    keys.check(|json, _| {
        let is_stated = |key: &str| value_at(json, key).is_some();
        deployment.drawn = DRAWABLE.into_iter().filter(|key| !is_stated(key)).collect();
        if is_stated("workload.clients") {
            deployment.drawn.retain(|key| *key != "clients.count");
        }
        Ok(())
    });
    keys.key("drawn", "the keys whose values a swarm draws; default: those that are not stated")
        .defaulted(&mut deployment.drawn, DRAWN);
}

/// The time for a date that has none. It is late, so that the certificates of that day are valid.
const TIME_OF_DAY: &str = "T23:55:00Z";

/// The wall clock at the start of a run, as the time since the Unix epoch.
const DATE: Codec<Duration> = Codec::new(
    schema::text,
    |json, _| {
        json.as_str().and_then(parse_date).ok_or_else(|| {
            Problem::expected(json, "a date from 1980 to 2199")
                .hint("write \"2030-01-31\", or \"2030-01-31T12:00:00Z\"")
        })
    },
    |date, _| {
        let text = humantime::format_rfc3339(UNIX_EPOCH + *date).to_string();
        json!(text.trim_end_matches(TIME_OF_DAY))
    },
);

/// Parses `2030-01-31` or `2030-01-31T12:00:00Z` into the time since the Unix epoch.
fn parse_date(text: &str) -> Option<Duration> {
    // A clock has 63 bits of nanoseconds, and faults move it in both directions, so the year must
    // be from 1980 to 2199. Such dates sort as texts.
    if !text.is_ascii() || !("1980".."2200").contains(&text) {
        return None;
    }

    let with_time = if text.contains('T') { text.into() } else { format!("{text}{TIME_OF_DAY}") };
    humantime::parse_rfc3339(&with_time).ok()?.duration_since(UNIX_EPOCH).ok()
}
