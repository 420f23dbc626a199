//! The faults of a scenario: the table of their kinds, and the timeline.
//!
//! A fault is an object. One key names the kind of fault; others give its properties and its time:
//! `at` and `for` in the timeline, `every` and a random `for` in the nemesis. The table [`FAULTS`]
//! is the only list of the kinds: the parser, the schema, `elara list faults` and `elara explain`
//! read it.

pub(crate) mod details;
mod table;

use elara_base::primitives::distribution::Distribution;
use elara_base::primitives::ids::NodeId;
use elara_base::primitives::time::Instant;
use elara_simulation::world::cluster::Topology;
use elara_simulation::world::fault::{
    ConcreteFault, MachineFault, PowerFailure, ScheduledFault, Target,
};

use crate::codec::{
    Codec, DURATION, FLAG, INTERNED_TEXT, NUMBER, ORDINAL, POSITIVE_DURATION, PROBABILITY, TIME,
};
use crate::distribution::DISTRIBUTION;
use crate::error::{Decoded, Problem};
use crate::fault::details::{
    LOSES, clock_keys, cpu_keys, disk_keys, intervention_keys, link_keys, message_keys,
    network_error_keys, point_keys,
};
pub use crate::fault::table::FAULTS;
use crate::json::{Json, JsonContent, JsonEntry, shorten};
use crate::keys::{Context, KeySchema, Keys, ObjectSchema};
use crate::maintenance::{administer_keys, damage_keys, grace_key, upgrade_keys};
use crate::schema::{self, reference};
use crate::suggest::{self, KnownName};
use crate::systems::distinct_nodes;
use crate::target::{self, TARGET};
use crate::trigger::{self, TRIGGER};
use crate::values::{duration, duration_text, list_of, one_of};
use crate::write::one_line;
use crate::{nemesis, partition};

/// A kind of fault: its syntax and its effect.
#[derive(Clone, Copy, Debug)]
pub struct FaultSpec {
    /// Its name, which is also its key.
    pub name: &'static str,
    /// Other words that people use for it, such as the names of nemeses in Jepsen.
    pub synonyms: &'static [&'static str],
    /// The effect, in a sentence.
    pub about: &'static str,
    /// An example of a timeline entry.
    pub example: &'static str,
    /// Whether it takes the key `for`. Other faults happen at one moment.
    pub has_duration: bool,
    /// The fault before its keys are read.
    pub(super) default_fault: fn() -> ConcreteFault,
}

/// Whether a fault is in the timeline or in the nemesis.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Timing {
    /// Once, at a stated time.
    Scheduled,
    /// Repeatedly, at random times.
    Generated,
}

/// The keys of each kind of fault. The first one is its name.
pub(super) fn fault_keys(fault: &mut ConcreteFault, keys: &mut Keys<'_>) {
    let name = fault.kind().name();
    match fault {
        ConcreteFault::Partition(partition) => partition::keys(partition, keys),
        ConcreteFault::Link(link) => {
            keys.key(name, "which links, and how").nested(|keys| link_keys(link, keys));
        }
        ConcreteFault::Message(fault) => {
            keys.key(name, "which message").nested(|keys| message_keys(fault, keys));
        }
        ConcreteFault::Crash { target, restart } => {
            keys.key(name, "the nodes whose process dies").required(target, TARGET);
            restart_key(restart, keys);
        }
        ConcreteFault::PowerFailure(failure) => power_keys(failure, keys),
        ConcreteFault::Wipe { target, restart } => {
            keys.key(name, "the nodes whose disk is replaced").required(target, TARGET);
            restart_key(restart, keys);
        }
        ConcreteFault::Stop { target, restart, grace } => {
            keys.key(name, "the nodes whose process is asked to end").required(target, TARGET);
            grace_key(grace, keys);
            restart_key(restart, keys);
        }
        ConcreteFault::Upgrade(upgrade) => upgrade_keys(upgrade, keys),
        ConcreteFault::Restore { target, age, restart } => {
            keys.key(name, "the nodes whose disk is replaced").required(target, TARGET);
            keys.key("age", "how long before `at` the copy is made").required(age, DURATION);
            restart_key(restart, keys);
        }
        ConcreteFault::Damage(damage) => {
            keys.key(name, "the nodes, the file, and its damage")
                .nested(|keys| damage_keys(damage, keys));
            restart_key(&mut damage.restart, keys);
        }
        ConcreteFault::Administer { server, command } => administer_keys(server, command, keys),
        ConcreteFault::Machine { target, effect } => match effect {
            MachineFault::Pause => {
                keys.key(name, "the nodes to pause").required(target, TARGET);
            }
            MachineFault::Freeze => {
                keys.key(name, "the machines to freeze").required(target, TARGET);
            }
            MachineFault::Kernel(intervention) => intervention_keys(target, intervention, keys),
            MachineFault::SlowCpu(handler) => keys
                .key(name, "the nodes, and how slow they are")
                .nested(|keys| cpu_keys(target, handler, keys)),
            MachineFault::Point(point) => keys
                .key(name, "the nodes, and the name of the point")
                .nested(|keys| point_keys(target, point, keys)),
            MachineFault::Network(error) => network_error_keys(target, error, keys),
            MachineFault::Disk(effect) => keys
                .key(name, "the nodes, and what is wrong with their disks")
                .nested(|keys| disk_keys(target, effect, keys)),
            MachineFault::Clock(effect) => keys
                .key(name, "the nodes, and what is wrong with their clocks")
                .nested(|keys| clock_keys(target, effect, keys)),
        },
        ConcreteFault::Reconfigure { members } => keys
            .key(name, "the new members, or random ones: a majority of the nodes, or most of them")
            .required(members, MEMBERS),
        ConcreteFault::Action { target, action } => action_keys(target, action, keys),
        ConcreteFault::Restart { target } => {
            keys.key(name, "the nodes to start").required(target, TARGET);
        }
        ConcreteFault::Heal { target } => {
            keys.key(name, "the nodes to heal; `all` heals everything").required(target, TARGET);
        }
    }
    keys.check(|json, context| check_spares_stores(json, fault, context.cluster()));
}

/// Rejects a fault that would stop or pause a store. Its value is only in memory.
fn check_spares_stores(json: &Json, fault: &ConcreteFault, cluster: &Topology) -> Decoded<()> {
    let is_named = |store: &NodeId| {
        let is_store = |target: &Target| *target == Target::Node(*store);
        fault.targets().iter().any(|target| target.contains(&is_store))
    };

    match cluster.stores().into_iter().find(is_named) {
        Some(store) if fault.traits().halts_nodes() => {
            let name = cluster.name(store);
            let hint = format!(r#"for an outage, write "partition": {{ "isolate": "{name}" }}"#);
            Err(Problem::at(json, format!("{name} is a store, which never stops")).hint(hint))
        }
        _ => Ok(()),
    }
}

/// The value of `action` that lets the seed choose.
const ANY_ACTION: &str = "any";

/// Lists the keys of the fault `action`. An `action` of `None` is written as `any`.
fn action_keys(target: &mut Target, action: &mut Option<&'static str>, keys: &mut Keys<'_>) {
    let mut text = action.unwrap_or(ANY_ACTION);
    keys.key("action", "the `Debug` text of the action, or `any`")
        .required(&mut text, INTERNED_TEXT);
    *action = if text == ANY_ACTION { None } else { Some(text) };

    keys.key("on", "its node; of several, one is drawn; default `all`")
        .synonyms(&["target", "nodes", "node"])
        .defaulted(target, TARGET);
    keys.check(check_has_actions);
}

/// Rejects an action in a scenario whose nodes have none.
pub(super) fn check_has_actions(json: &Json, context: &Context<'_>) -> Decoded<()> {
    let system = context.system();
    if system.has_actions() {
        return Ok(());
    }
    let problem = format!("the nodes of {} have no actions", system.name);
    Err(Problem::at(json, problem).hint("Rust nodes of your own get them with `Nodes::action`"))
}

/// Lists the key `for`, which says how long a fault lasts. `codec` reads a duration for a fault at
/// a stated time, and a distribution for a random fault.
pub(super) fn duration_key<T>(
    fault: &ConcreteFault,
    lasts: &mut Option<T>,
    codec: Codec<T>,
    keys: &mut Keys<'_>,
) {
    // The administrator is an extra client, which runs commands and asks for membership changes.
    let about = if fault.needs_administrator() {
        "the time after which the administrator gives up; never if left out"
    } else {
        "how long it lasts; until it is healed if left out"
    };
    keys.key("for", about).synonyms(&["duration", "lasts"]).optional(lasts, codec);
}

fn restart_key(restart: &mut Option<Distribution>, keys: &mut Keys<'_>) {
    keys.key("restart", "the time until the node starts again; it stays down if left out")
        .synonyms(&["for", "duration", "restart-after"])
        .optional(restart, DISTRIBUTION);
}

fn power_keys(failure: &mut PowerFailure, keys: &mut Keys<'_>) {
    keys.key("power-failure", "the nodes that lose power").required(&mut failure.target, TARGET);
    keys.key("within", "each node loses power at a random time within this span; default 0s")
        .defaulted(&mut failure.within, DURATION);
    restart_key(&mut failure.restart, keys);

    keys.key("again", "the chance that power fails again, three times at most; default 0")
        .defaulted(&mut failure.again, PROBABILITY);
    keys.key("again-within", "how soon after a restart power may fail again; default 1s")
        .defaulted(&mut failure.again_within, DURATION);
    keys.key(
        "again-after-operations",
        "power first fails again after exactly this many disk operations of the restarted node",
    )
    .optional(&mut failure.again_after_operations, ORDINAL);

    keys.key(
        "loses",
        "for some nodes, exactly what they lose, such as `rename count.new`; the \
        seed draws it for the others",
    )
    .synonyms(&["losses", "lose", "lost"])
    .omit_default(&mut failure.loses, LOSES);
    keys.key(
        "aim",
        "if its nodes have nothing unsynced, it waits at most this long for a moment \
        at which one has; default 0s",
    )
    .omit_default(&mut failure.aim, DURATION);
}

const MEMBERS: Codec<Target> = Codec::new(
    || schema::any_of([schema::non_empty_list(&reference("name")), schema::one_of(&MEMBER_SETS)]),
    |json, context| read_members(json, context.cluster()),
    target::write,
);

const MEMBER_SETS: [&str; 3] = ["all", "majority", "most"];

/// Reads the new members of a reconfiguration: a list of nodes, or one of [`MEMBER_SETS`].
fn read_members(json: &Json, cluster: &Topology) -> Decoded<Target> {
    if let JsonContent::Text(_) = json.content {
        return Ok(match one_of("set of members", MEMBER_SETS.to_vec())(json)? {
            "all" => Target::All,
            "majority" => Target::Majority,
            _ => Target::Most,
        });
    }

    let members = distinct_nodes(json, cluster)?;
    Ok(Target::List(members.into_iter().map(Target::Node).collect()))
}

impl FaultSpec {
    pub(crate) const fn known_name(&self) -> KnownName<'static> {
        KnownName { name: self.name, synonyms: self.synonyms }
    }

    /// The keys of this fault in a timeline.
    #[must_use]
    pub fn keys(&self) -> Vec<KeySchema> {
        self.schema(Timing::Scheduled).keys
    }

    /// Describes the keys of this kind of fault. `timing` chooses between an entry of `faults`,
    /// which has `at`, and a generator of random faults, which has `every`.
    pub(crate) fn schema(&self, timing: Timing) -> ObjectSchema {
        match timing {
            Timing::Scheduled => {
                Keys::describe(|keys| scheduled_keys(&mut self.default_scheduled(), keys))
            }
            Timing::Generated => Keys::describe(|keys| {
                nemesis::generator_keys(&mut nemesis::default_generator(self), keys);
            }),
        }
    }

    fn default_scheduled(&self) -> ScheduledFault {
        ScheduledFault::new(Instant::ZERO, (self.default_fault)())
    }
}

pub(super) const TIMELINE: Codec<Vec<ScheduledFault>> = Codec::new(
    || schema::list(&reference("fault")),
    |json, context| {
        list_of(|json| {
            let mut scheduled = find_spec(json, Timing::Scheduled)?.default_scheduled();
            Keys::read(json, context, |keys| scheduled_keys(&mut scheduled, keys))?;
            Ok(scheduled)
        })(json)
    },
    |faults, cluster| {
        let write = |fault: &ScheduledFault| {
            Keys::write(cluster, |keys| scheduled_keys(&mut fault.clone(), keys))
        };
        faults.iter().map(write).collect()
    },
);

/// A fault on one line, in the syntax of scenarios, without the keys that only a replay needs.
#[must_use]
pub fn format_fault(scheduled: &ScheduledFault, cluster: &Topology) -> String {
    let mut plain =
        ScheduledFault { stream_id: None, can_be_held_back: false, ..scheduled.clone() };
    one_line(&Keys::write(cluster, |keys| scheduled_keys(&mut plain, keys)))
}

/// Lists the keys of a fault in the timeline: those of its kind, and those that say when it acts.
fn scheduled_keys(scheduled: &mut ScheduledFault, keys: &mut Keys<'_>) {
    let ScheduledFault { at, lasts, fault, trigger, stream_id, can_be_held_back } = scheduled;
    let spec = spec_of(fault);
    keys.object(spec.name, spec.about);

    keys.key("at", "when it begins, or begins to wait for its trigger")
        .synonyms(&["time", "after", "start"])
        .required(at, AT);
    fault_keys(fault, keys);
    if spec.has_duration || lasts.is_some() {
        duration_key(fault, lasts, POSITIVE_DURATION, keys);
    }

    keys.key("upon", "the event that triggers it").optional(trigger, TRIGGER);
    keys.key("draws", "the number of its random stream; default: its index in the list")
        .optional(stream_id, NUMBER);
    keys.key("yields", "whether it is held back if it would break the system's assumptions")
        .omit_default(can_be_held_back, FLAG);

    keys.check(|json, context| trigger::check(json, fault, *trigger, context));
}

const AT: Codec<Instant> = Codec {
    read: |json, context| {
        let at = duration(json)?;
        let end = context.duration.get();
        if at > end {
            let problem = format!("the fault begins at {}", duration_text(at));
            let hint = format!("faults must begin by {} (`duration`)", duration_text(end));
            return Err(Problem::at(json, problem).hint(hint));
        }
        Ok(Instant::ZERO + at)
    },
    ..TIME
};

pub(super) fn spec_of(fault: &ConcreteFault) -> &'static FaultSpec {
    let spec = FAULTS.iter().find(|spec| spec.name == fault.kind().name());
    spec.expect("every kind of fault is in the table")
}

/// The only fault name that is also a key of other faults. `{"kill": ..., "restart": ...}` is a
/// misspelled crash, not a restart.
const RESTART: &str = "restart";

/// The kind of fault that the object's keys name. The error suggests the kind that was meant.
/// `timing` only decides whether the example in that error has `at` or `every`.
pub(super) fn find_spec(json: &Json, timing: Timing) -> Decoded<&'static FaultSpec> {
    let JsonContent::Object(entries) = &json.content else {
        let problem = Problem::expected(json, "an object (a fault)");
        let hint = json.as_str().and_then(lookup).map(|spec| example_hint(spec, timing));
        return Err(problem.hint(hint.unwrap_or_default()));
    };

    let exact = FAULTS.iter().find(|spec| entries.iter().any(|entry| entry.key == spec.name));
    if let Some(spec) = exact
        && spec.name != RESTART
    {
        return Ok(spec);
    }

    // A synonym of another fault takes precedence over `restart`.
    for entry in entries.iter().filter(|entry| entry.key != RESTART) {
        if let Some(spec) = lookup(&entry.key) {
            return Err(unknown_key(entry, spec.name));
        }
    }
    if let Some(spec) = exact {
        return Ok(spec);
    }

    let names = FAULTS.map(|spec| spec.name);
    for entry in entries {
        if let Some(similar) = suggest::nearest(&entry.key, names) {
            return Err(unknown_key(entry, similar));
        }
    }

    // The name may be a value, as in `{"kind": "crash"}`.
    let hint = match entries.iter().find_map(|entry| lookup(entry.value.as_str()?)) {
        Some(spec) => example_hint(spec, timing),
        None => format!("add one of {}", suggest::one_of(&names)),
    };
    Err(Problem::at(json, "the fault does not say what goes wrong").hint(hint))
}

fn unknown_key(entry: &JsonEntry, intended: &str) -> Problem {
    let problem = format!("unknown key `{}` in a fault", shorten(&entry.key));
    Problem::at_id(entry.id, problem).hint(format!("did you mean `{intended}`?"))
}

/// Finds a kind of fault by its name or a synonym.
fn lookup(word: &str) -> Option<&'static FaultSpec> {
    FAULTS.iter().find(|spec| spec.known_name().matches(word))
}

/// A hint that shows the fault's example, adapted to the timeline or the nemesis.
fn example_hint(spec: &FaultSpec, timing: Timing) -> String {
    let example = match timing {
        Timing::Scheduled => spec.example.to_owned(),
        Timing::Generated => spec.example.replacen("\"at\"", "\"every\"", 1),
    };
    format!("write it as {example}")
}
