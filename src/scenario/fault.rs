//! The faults of a scenario: the table of their kinds, and the timeline.
//!
//! A fault is an object. One key names the kind of fault; others give its properties and its time: `at` and `for` in the
//! timeline, `every` and a random `for` in the nemesis. The table [`FAULTS`] is the only list of the kinds: the parser, the
//! schema, `elara list faults` and `elara explain` read it.

use std::time::Duration;

use elara_base::primitives::distribution::Distribution;
use elara_base::primitives::time::Instant;
use elara_simulation::world::cluster::Cluster;
use elara_simulation::world::fault::{
    ClockFault, DiskFault, DropMessage, Fault, LinkChange, LinkFault, MachineFault, Partition,
    PartitionMode, PartitionShape, PowerFailure, ScheduledFault, Swizzle, Target,
};

use crate::codec::{
    Codec, DURATION, FLAG, NUMBER, ORDINAL, POSITIVE_DURATION, PROBABILITY, TIME, word,
};
use crate::distribution::DISTRIBUTION;
use crate::error::{Decoded, Problem};
use crate::fault_kind::find_spec;
use crate::fault_objects::{clock_keys, cpu_keys, disk_keys, drop_keys, link_keys, point_keys};
use crate::json::{Json, JsonContent};
use crate::keys::{KeySchema, Keys, ObjectSchema};
use crate::losses::LOSES;
use crate::named::Named;
use crate::nemesis;
use crate::partition;
use crate::schema::{self, reference};
use crate::suggest::KnownName;
use crate::systems::distinct_nodes;
use crate::target::{self, FAULT_TARGET};
use crate::trigger::{self, TRIGGER};
use crate::values::{duration, duration_text, list_of, one_of};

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
    pub(super) default_fault: fn() -> Fault,
}

/// Whether a fault is in the timeline or in the nemesis.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Timing {
    /// Once, at a stated time.
    Scheduled,
    /// Repeatedly, at random times.
    Generated,
}

/// All kinds of faults. The first match wins, so `restart` must come after the faults that have a `restart` key.
pub const FAULTS: [FaultSpec; 15] = [
    FaultSpec {
        name: "partition",
        synonyms: &[
            "split",
            "cut",
            "isolate",
            "disconnect",
            "network-partition",
            "partitioner",
            "partition-halves",
            "partition-random-halves",
            "partition-random-node",
            "partition-majorities-ring",
            "majorities-ring",
            "bisect",
        ],
        about: "Groups of nodes cannot reach each other: links are cut, stalled or slowed.",
        example: r#"{ "at": "10s", "partition": ["east", "west"], "for": "60s" }"#,
        has_duration: true,
        default_fault: || {
            Fault::Partition(Partition {
                shape: PartitionShape::RandomSides,
                mode: PartitionMode::Cut,
                flapping: None,
                keeps_in_flight: false,
            })
        },
    },
    FaultSpec {
        name: "link",
        synonyms: &[
            "packet",
            "packet-loss",
            "latency",
            "delay",
            "loss",
            "flaky",
            "netem",
            "slow-network",
        ],
        about: "Some links get another delay, loss, duplication, corruption or bandwidth.",
        example: r#"{ "at": "9s", "link": { "from": "n1", "to": "n2", "loss": 1.0 }, "for": "2s" }"#,
        has_duration: true,
        default_fault: || {
            let (from, to, change) = (Target::All, Target::All, LinkChange::default());
            Fault::Link(LinkFault { from, to, both_ways: false, change })
        },
    },
    FaultSpec {
        name: "drop-message",
        synonyms: &["drop", "lose-message"],
        about: "The n-th message of a type after the start of the fault is lost.",
        example: r#"{ "at": "4s", "drop-message": { "from": "n1", "to": "n2", "kind": "append", "nth": 3 } }"#,
        has_duration: false,
        default_fault: || {
            let (from, to) = (Target::All, Target::All);
            Fault::DropMessage(DropMessage { from, to, kind: None, nth: 1 })
        },
    },
    FaultSpec {
        name: "crash",
        synonyms: &["kill", "stop", "sigkill", "terminate", "node-start-stopper"],
        about: "The process dies; what it wrote survives in the operating system's page cache.",
        example: r#"{ "at": "5s", "crash": "leader", "restart": "2s" }"#,
        has_duration: false,
        default_fault: || Fault::Crash { target: Target::All, restart: None },
    },
    FaultSpec {
        name: "power-failure",
        synonyms: &[
            "power",
            "power-loss",
            "power-off",
            "power-outage",
            "reboot",
            "lazyfs",
            "lose-unfsynced-writes",
        ],
        about: "Machines lose power: data, names and lengths that were not synced may be lost.",
        example: r#"{ "at": "20s", "power-failure": "all", "within": "5ms", "restart": { "uniform": ["0s", "30s"] } }"#,
        has_duration: false,
        default_fault: || {
            let base = PowerFailure::of(Target::All, Duration::ZERO);
            let again_within = Duration::from_secs(1);
            Fault::PowerFailure(PowerFailure { restart: None, again_within, ..base })
        },
    },
    FaultSpec {
        name: "wipe",
        synonyms: &["amnesia", "replace-disk", "delete-data"],
        about: "The disk is replaced by an empty one; a node that runs loses power first.",
        example: r#"{ "at": "9s", "wipe": "n3", "restart": "1s" }"#,
        has_duration: false,
        default_fault: || Fault::Wipe { target: Target::All, restart: None },
    },
    FaultSpec {
        name: "pause",
        synonyms: &[
            "sigstop",
            "hammer-time",
            "freeze",
            "suspend",
            "gc",
            "gc-pause",
            "stop-the-world",
        ],
        about: "No code runs on the node, as in a long garbage collection; its clock goes on.",
        example: r#"{ "at": "7s", "pause": "n1", "for": "3s" }"#,
        has_duration: true,
        default_fault: || MachineFault::Pause.on(Target::All),
    },
    FaultSpec {
        name: "swizzle",
        synonyms: &["swizzle-clog", "clog"],
        about: "A random half of the nodes fails, one after the other, and recovers in another order.",
        example: r#"{ "at": "7s", "swizzle": "cut", "for": "6s" }"#,
        has_duration: true,
        default_fault: || Fault::Swizzle { mode: Swizzle::Cut },
    },
    FaultSpec {
        name: "slow-cpu",
        synonyms: &["cpu", "slow", "slow-node"],
        about: "Each handler of the node takes this much processor time.",
        example: r#"{ "at": "7s", "slow-cpu": { "nodes": "leader", "handler": "5ms" }, "for": "3s" }"#,
        has_duration: true,
        default_fault: || MachineFault::SlowCpu(Duration::ZERO).on(Target::All),
    },
    FaultSpec {
        name: "fault-point",
        synonyms: &["failpoint", "fail-point", "buggify"],
        about: "A fault point fails: a place in the code of the nodes that the system has named.",
        example: r#"{ "at": "7s", "fault-point": { "nodes": "leader", "name": "flush-fails" }, "for": "3s" }"#,
        has_duration: true,
        default_fault: || MachineFault::Point("").on(Target::All),
    },
    FaultSpec {
        name: "disk",
        synonyms: &[
            "bitflip",
            "bit-flip",
            "corrupt-file",
            "file-corruption",
            "truncate-file",
            "disk-full",
            "enospc",
            "io-error",
            "fsync-failure",
        ],
        about: "A disk fails, lies about syncs, fills up, stalls or loses data.",
        example: r#"{ "at": "8s", "disk": { "nodes": "n2", "sync-failure": 1.0 }, "for": "1s" }"#,
        has_duration: true,
        default_fault: || MachineFault::Disk(DiskFault::default()).on(Target::All),
    },
    FaultSpec {
        name: "clock",
        synonyms: &[
            "clock-skew",
            "skew",
            "bump",
            "bump-time",
            "strobe",
            "strobe-time",
            "clock-scrambler",
            "reset-time",
        ],
        about: "A clock jumps, runs fast or slow, or states another error bound.",
        example: r#"{ "at": "9s", "clock": { "nodes": "n1", "step": "-5s" } }"#,
        has_duration: true,
        default_fault: || MachineFault::Clock(ClockFault::default()).on(Target::All),
    },
    FaultSpec {
        name: "reconfigure",
        synonyms: &["membership", "members", "join", "leave", "add-node", "remove-node"],
        about: "The administrator asks the system to change its members to this set.",
        example: r#"{ "at": "12s", "reconfigure": ["n1", "n2", "n4"] }"#,
        has_duration: false,
        default_fault: || Fault::Reconfigure { members: Target::All },
    },
    FaultSpec {
        name: "restart",
        synonyms: &[],
        about: "A node that is down starts.",
        example: r#"{ "at": "25s", "restart": "n1" }"#,
        has_duration: false,
        default_fault: || Fault::Restart { target: Target::All },
    },
    FaultSpec {
        name: "heal",
        synonyms: &["recover", "repair", "reset"],
        about: "All current faults on the target end, and nodes that are down start.",
        example: r#"{ "at": "30s", "heal": "all" }"#,
        has_duration: false,
        default_fault: || Fault::Heal { target: Target::All },
    },
];

impl Named for Swizzle {
    const TYPE_NAME: &'static str = "kind of swizzle";
    const NAMES: &'static [(&'static str, Self)] =
        &[("cut", Self::Cut), ("pause", Self::Pause), ("crash", Self::Crash)];
}

/// The keys of each kind of fault. The first one is its name.
pub(super) fn fault_keys(fault: &mut Fault, keys: &mut Keys<'_>) {
    let name = fault.kind();
    match fault {
        Fault::Partition(partition) => partition::keys(partition, keys),
        Fault::Link(link) => {
            keys.key(name, "which links, and how").nested(|keys| link_keys(link, keys));
        }
        Fault::DropMessage(drop) => {
            keys.key(name, "which message").nested(|keys| drop_keys(drop, keys));
        }
        Fault::Crash { target, restart } => {
            keys.key(name, "the nodes whose process dies").required(target, FAULT_TARGET);
            restart_key(restart, keys);
        }
        Fault::PowerFailure(failure) => power_keys(failure, keys),
        Fault::Wipe { target, restart } => {
            keys.key(name, "the nodes whose disk is replaced").required(target, FAULT_TARGET);
            restart_key(restart, keys);
        }
        Fault::Swizzle { mode } => keys.key(name, "how the nodes fail").required(mode, word()),
        Fault::Machine { target, effect } => match effect {
            MachineFault::Pause => {
                keys.key(name, "the nodes to pause").required(target, FAULT_TARGET);
            }
            MachineFault::SlowCpu(handler) => keys
                .key(name, "the nodes, and how slow they are")
                .nested(|keys| cpu_keys(target, handler, keys)),
            MachineFault::Point(point) => keys
                .key(name, "the nodes, and the name of the point")
                .nested(|keys| point_keys(target, point, keys)),
            MachineFault::Disk(effect) => keys
                .key(name, "the nodes, and what is wrong with their disks")
                .nested(|keys| disk_keys(target, effect, keys)),
            MachineFault::Clock(effect) => keys
                .key(name, "the nodes, and what is wrong with their clocks")
                .nested(|keys| clock_keys(target, effect, keys)),
        },
        Fault::Reconfigure { members } => keys
            .key(name, "the new members, or random ones: a majority of the nodes, or most of them")
            .required(members, MEMBERS),
        Fault::Restart { target } => {
            keys.key(name, "the nodes to start").required(target, FAULT_TARGET);
        }
        Fault::Heal { target } => {
            keys.key(name, "the nodes to heal; `all` heals everything")
                .required(target, FAULT_TARGET);
        }
    }
}

fn restart_key(restart: &mut Option<Distribution>, keys: &mut Keys<'_>) {
    keys.key("restart", "the time until the node starts again; it stays down if left out")
        .synonyms(&["for", "duration", "restart-after"])
        .optional(restart, DISTRIBUTION);
}

fn power_keys(failure: &mut PowerFailure, keys: &mut Keys<'_>) {
    keys.key("power-failure", "the nodes that lose power")
        .required(&mut failure.target, FAULT_TARGET);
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
    keys.key("loses", "for some nodes, exactly what they lose, such as `rename count.new`; the seed draws it for the others")
        .synonyms(&["losses", "lose", "lost"])
        .omit_default(&mut failure.loses, LOSES);
    keys.key("aim", "if its nodes have nothing unsynced, it waits at most this long for a moment at which one has; default 0s")
        .omit_default(&mut failure.aim, DURATION);
}

const MEMBERS: Codec<Target> = Codec::new(
    || schema::any_of([schema::non_empty_list(&reference("name")), schema::one_of(&MEMBER_SETS)]),
    |json, context| read_members(json, context.cluster()),
    target::write,
);

const MEMBER_SETS: [&str; 3] = ["all", "majority", "most"];

fn read_members(json: &Json, cluster: &Cluster) -> Decoded<Target> {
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

fn scheduled_keys(scheduled: &mut ScheduledFault, keys: &mut Keys<'_>) {
    let ScheduledFault { at, lasts, fault, trigger, stream_id, can_be_held_back } = scheduled;
    let spec = spec_of(fault);
    keys.object(spec.name, spec.about);
    keys.key("at", "when it begins, or begins to wait for its trigger")
        .synonyms(&["time", "after", "start"])
        .required(at, AT);
    fault_keys(fault, keys);
    if spec.has_duration || lasts.is_some() {
        keys.key("for", "how long it lasts; until it is healed if left out")
            .synonyms(&["duration", "lasts"])
            .optional(lasts, POSITIVE_DURATION);
    }
    keys.key("upon", "the event that triggers it").optional(trigger, TRIGGER);
    keys.key("draws", "the number of its random stream; default: its index in the list")
        .optional(stream_id, NUMBER);
    keys.key("yields", "whether it is held back if it would break the system's assumptions")
        .omit_default(can_be_held_back, FLAG);
    keys.check(|json, _| trigger::check(json, fault, *trigger));
}

const AT: Codec<Instant> = Codec {
    read: |json, context| {
        let (at, end) = (duration(json)?, context.duration.get());
        if at > end {
            let problem = format!("the fault begins at {}", duration_text(at));
            let hint = format!("faults must begin by {} (`duration`)", duration_text(end));
            return Err(Problem::at(json, problem).hint(hint));
        }
        Ok(Instant::ZERO + at)
    },
    ..TIME
};

pub(super) fn spec_of(fault: &Fault) -> &'static FaultSpec {
    let spec = FAULTS.iter().find(|spec| spec.name == fault.kind());
    spec.expect("every kind of fault is in the table")
}
