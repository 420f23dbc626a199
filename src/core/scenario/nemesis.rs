//! The nemesis of a scenario: generators of random faults, or a swarm.

use std::time::Duration;

use elara_base::primitives::distribution::Distribution;
use elara_base::primitives::network_error::NetworkError;
use elara_base::system::survived::Fault;
use elara_simulation::client::workload::Repair;
use elara_simulation::world::assumptions::Budget;
use elara_simulation::world::cluster::Topology;
use elara_simulation::world::fault::{ConcreteFault, MachineFault, Target};
use elara_simulation::world::nemesis::{Generator, HealScope, Nemesis, SwarmEntry, swarm};
use serde_json::{Value, json};

use crate::codec::{Codec, FLAG, Named};
use crate::distribution::DISTRIBUTION;
use crate::entries::{Variant, variant};
use crate::error::{Decoded, Problem};
use crate::fault::details::{check_host, check_network_error, fault_points};
use crate::fault::{FAULTS, FaultSpec, Timing, duration_key, fault_keys, find_spec, spec_of};
use crate::json::{Json, JsonContent};
use crate::keys::{Context, Keys};
use crate::maintenance::check_version;
use crate::schema::{self, reference};
use crate::suggest::KnownName;
use crate::trigger::{self, TRIGGER};
use crate::values::{list_of, non_empty_list_of, one_of};

pub(super) const NEMESIS: Codec<Nemesis> = Codec::new(
    || {
        schema::any_of([
            schema::list(&reference("generator")),
            schema::one_of(&["swarm"]),
            schema::variant(SWARM),
        ])
    },
    read_nemesis,
    write_nemesis,
);

/// Reads the source of random faults: a list of generators, each of which repeats one fault, or a
/// swarm, in which each seed picks its own mix. A swarm without entries uses the default kinds.
fn read_nemesis(json: &Json, context: &Context<'_>) -> Decoded<Nemesis> {
    match &json.content {
        JsonContent::Text(text) if text == "swarm" => Ok(Nemesis::Swarm(Vec::new())),
        JsonContent::Object(_) => {
            let (_, kinds) = variant(json, "the nemesis", &[SWARM])?;
            non_empty_list_of(|json| read_entry(json, context))(kinds).map(Nemesis::Swarm)
        }
        JsonContent::List(items) if items.iter().any(|item| item.as_str() == Some("swarm")) => {
            let hint =
                r#"to add a command, write { "swarm": ["default", { "administer": COMMAND }] }"#;
            Err(Problem::at(json, "a swarm cannot be one of several generators").hint(hint))
        }
        JsonContent::List(_) => {
            list_of(|json| read_generator(json, context))(json).map(Nemesis::Generators)
        }
        _ => {
            let expected = "a list of generators of faults, \"swarm\", or {\"swarm\": KINDS}";
            let hint =
                "write { \"swarm\": [\"crash\", \"partition\"] } for random faults of some kinds";
            Err(Problem::expected(json, expected).hint(hint))
        }
    }
}

fn write_nemesis(nemesis: &Nemesis, cluster: &Topology) -> Value {
    match nemesis {
        Nemesis::Generators(generators) => {
            generators.iter().map(|generator| write_generator(generator, cluster)).collect()
        }
        Nemesis::Swarm(kinds) if kinds.is_empty() => json!("swarm"),
        Nemesis::Swarm(entries) => {
            let write = |entry: &SwarmEntry| match entry {
                SwarmEntry::Named(name) => json!(name),
                SwarmEntry::Stated(fault) => {
                    Keys::write(cluster, |keys| entry_keys(&mut fault.clone(), keys))
                }
            };
            json!({ "swarm": entries.iter().map(write).collect::<Value>() })
        }
    }
}

const SWARM: Variant = Variant::new(
    "swarm",
    || {
        let specs = FAULTS.iter().filter(|spec| STATED_IN_SWARMS.contains(&spec.name));
        let stated =
            specs.map(|spec| schema::of_keys(|keys| entry_keys(&mut (spec.default_fault)(), keys)));
        schema::non_empty_list(&schema::any_of(stated.chain([schema::one_of(&entry_names())])))
    },
    "kinds of faults, `default` for the usual ones, and commands",
    "Each seed draws a subset of these kinds of faults, and their intensities.",
);

/// The faults that a swarm's list cannot give by their name alone.
const NOT_IN_SWARMS: [&str; 5] = ["restart", "heal", "administer", "execute", "action"];

/// The faults that a swarm's list can spell out, to give them a certain command, version or
/// process.
const STATED_IN_SWARMS: [&str; 6] =
    ["administer", "execute", "upgrade", "kill-process", "pause-process", "pause-thread"];

/// The names that a swarm's list accepts.
fn entry_names() -> Vec<&'static str> {
    [vec![swarm::DEFAULT_KINDS], swarm_kinds()].concat()
}

/// Lists the keys of a fault that is spelled out in a swarm's list. It has no times.
fn entry_keys(fault: &mut ConcreteFault, keys: &mut Keys<'_>) {
    let spec = spec_of(fault);
    keys.object(spec.name, spec.about);
    fault_keys(fault, keys);
}

/// Reads an entry of a swarm's list: the name of a kind of fault, or a fault with its details.
fn read_entry(json: &Json, context: &Context<'_>) -> Decoded<SwarmEntry> {
    if let Some(name @ ("administer" | "execute")) = json.as_str() {
        let target = if name == "execute" { r#", "on": "any""# } else { "" };
        let hint = format!(r#"write {{ "{name}": COMMAND{target} }} in its place"#);
        return Err(Problem::at(json, format!("`{name}` needs its command")).hint(hint));
    }

    if !json.is_object() {
        let known = |name| match FAULTS.iter().find(|spec| spec.name == name) {
            Some(spec) => spec.known_name(),
            None => KnownName::from(name),
        };
        let name = one_of("kind of fault", entry_names().into_iter().map(known).collect())(json)?;
        check_named_kind(json, name, context)?;
        return Ok(name.into());
    }

    let FaultSpec { name, default_fault, .. } = find_spec(json, Timing::Generated)?;
    if !STATED_IN_SWARMS.contains(name) {
        let hint =
            format!("name its kind instead; only {} can be objects", STATED_IN_SWARMS.join(", "));
        return Err(Problem::at(json, format!("a swarm takes no details of `{name}`")).hint(hint));
    }

    let mut fault = default_fault();
    Keys::read(json, context, |keys| entry_keys(&mut fault, keys))?;

    let is_bound_later = |target: &Target| matches!(target, Target::Role(_) | Target::TriggerNode);
    if fault.targets().iter().any(|target| target.contains(&is_bound_later)) {
        let hint = "write `any`, or name the nodes";
        return Err(Problem::at(json, "a swarm knows neither named roles nor `there`").hint(hint));
    }
    Ok(SwarmEntry::Stated(fault))
}

/// Rejects an entry of `{ "swarm": [...] }` that names a kind of fault which the system cannot
/// have. Otherwise no seed would inject that fault, and the user would believe it tested.
fn check_named_kind(json: &Json, name: &str, context: &Context<'_>) -> Decoded<()> {
    let system = context.system();
    if matches!(name, "lost-call" | "slow-call") && !system.is_exposed_to(Fault::Call) {
        let problem = format!("`{name}` needs a store, but {} has none", system.name);
        return Err(Problem::at(json, problem).hint("for messages, use `link` or `slow-link`"));
    }

    if let Some(error) = NetworkError::ALL.into_iter().find(|error| error.name() == name) {
        return check_network_error(json, error, context);
    }
    if matches!(name, "reset-before-write" | "late-wake") && !system.host.may_have_tcp() {
        let problem = format!("`{name}` needs nodes with TCP connections");
        return Err(Problem::at(json, problem).hint("use `partition` or `pause`"));
    }

    let Some(spec) = FAULTS.iter().find(|spec| spec.name == name) else { return Ok(()) };
    match (spec.default_fault)() {
        ConcreteFault::Machine { effect: MachineFault::Kernel(intervention), .. } => {
            check_host(json, intervention, context)
        }
        ConcreteFault::Machine { effect: MachineFault::Point(_), .. } => {
            fault_points(json, system).map(drop)
        }
        ConcreteFault::Machine { effect: MachineFault::Network(error), .. } => {
            check_network_error(json, error, context)
        }
        ConcreteFault::Upgrade(_) => check_version(json, None, context),
        ConcreteFault::Reconfigure { .. } if system.host.has_client_programs => {
            let problem = "elara does not know how these servers change their members";
            let hint = r#"replace "reconfigure" in the swarm by { "administer": COMMAND }"#;
            Err(Problem::at(json, problem).hint(hint))
        }
        _ => Ok(()),
    }
}

/// The sorted names that limit the random faults in `{ "swarm": [...] }`: kinds of faults such as
/// `clock`, and single effects of them such as `clock-step`.
#[must_use]
pub fn swarm_kinds() -> Vec<&'static str> {
    let faults = FAULTS.iter().map(|spec| spec.name).filter(|name| !NOT_IN_SWARMS.contains(name));
    let mut kinds: Vec<&str> = faults.chain(swarm::kinds()).collect();
    kinds.sort_unstable();
    kinds.dedup();
    kinds
}

const EVERY: Codec<Distribution> = Codec {
    read: |json, context| {
        let every = (DISTRIBUTION.read)(json, context)?;
        if every.upper_bound() > Duration::ZERO {
            return Ok(every);
        }

        let problem = "a fault every 0s would stop the virtual time";
        Err(Problem::at(json, problem).hint("write a longer time span, such as \"5s\""))
    },
    ..DISTRIBUTION
};

/// A generator before its keys are read.
pub(super) fn default_generator(spec: &FaultSpec) -> Generator {
    Generator {
        every: Distribution::default(),
        in_turn: false,
        lasts: None,
        fault: (spec.default_fault)(),
        trigger: None,
    }
}

/// Lists the keys of a generator: those of its kind of fault, and those that say when it acts.
pub(super) fn generator_keys(generator: &mut Generator, keys: &mut Keys<'_>) {
    let Generator { every, in_turn, lasts, fault, trigger } = generator;
    let spec = spec_of(fault);
    keys.object(spec.name, spec.about);

    keys.key("every", "the time from one fault to the next")
        .synonyms(&["interval", "period"])
        .required(every, EVERY);
    keys.key(
        "in-turn",
        "whether the first fault begins at once, and `every` counts from the end of each",
    )
    .omit_default(in_turn, FLAG);

    fault_keys(fault, keys);
    if spec.has_duration || lasts.is_some() {
        duration_key(fault, lasts, DISTRIBUTION, keys);
    }
    keys.key("upon", "the event that triggers it").optional(trigger, TRIGGER);
    keys.check(|json, context| trigger::check(json, fault, *trigger, context));
}

fn read_generator(json: &Json, context: &Context<'_>) -> Decoded<Generator> {
    let mut generator = default_generator(find_spec(json, Timing::Generated)?);
    Keys::read(json, context, |keys| generator_keys(&mut generator, keys))?;
    Ok(generator)
}

fn write_generator(generator: &Generator, cluster: &Topology) -> Value {
    Keys::write(cluster, |keys| generator_keys(&mut generator.clone(), keys))
}

impl Named for Budget {
    const TYPE_NAME: &'static str = "budget";
    const NAMES: &'static [(&'static str, Self)] =
        &[("assumptions", Self::Assumptions), ("unlimited", Self::Unlimited)];
}

impl Named for Repair {
    const TYPE_NAME: &'static str = "repair";
    const NAMES: &'static [(&'static str, Self)] =
        &[("background", Self::Background), ("on-read", Self::OnRead), ("on-write", Self::OnWrite)];
}

impl Named for HealScope {
    const TYPE_NAME: &'static str = "scope";
    const NAMES: &'static [(&'static str, Self)] =
        &[("all", Self::All), ("majority", Self::Majority), ("core", Self::Core)];
}
