//! The table of all kinds of faults, with their synonyms, examples and defaults.

use std::time::Duration;

use elara_simulation::world::fault::{
    ClockFault, ConcreteFault, DEFAULT_GRACE, DamageKind, DiskFault, FileDamage, Intervention,
    LinkChange, LinkFault, MachineFault, MessageFault, NetworkError, Partition, PartitionMode,
    PartitionShape, PowerFailure, PutError, Target, Upgrade,
};

use crate::fault::FaultSpec;

/// All kinds of faults. The first match wins, so `restart` must come after the faults that have a
/// `restart` key.
pub const FAULTS: [FaultSpec; 30] = [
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
            ConcreteFault::Partition(Partition {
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
        example: concat!(
            r#"{ "at": "9s", "link": { "from": "n1", "to": "n2", "loss": 1.0 }, "#,
            r#""for": "2s" }"#
        ),
        has_duration: true,
        default_fault: || {
            let change = LinkChange::default();
            ConcreteFault::Link(LinkFault {
                from: Target::All,
                to: Target::All,
                both_ways: false,
                change,
            })
        },
    },
    FaultSpec {
        name: "drop-message",
        synonyms: &["drop", "lose-message"],
        about: "The n-th message of a type after the start of the fault is lost.",
        example: concat!(
            r#"{ "at": "4s", "drop-message": { "from": "n1", "to": "n2", "#,
            r#""kind": "append", "nth": 3 } }"#
        ),
        has_duration: false,
        default_fault: || next_message(None),
    },
    FaultSpec {
        name: "delay-message",
        synonyms: &["late-message", "slow-message"],
        about: "The n-th message of a type after the start of the fault is late.",
        example: r#"{ "at": "4s", "delay-message": { "from": "n1", "to": "n2", "by": "2s" } }"#,
        has_duration: false,
        default_fault: || next_message(Some(Duration::ZERO)),
    },
    FaultSpec {
        name: "crash",
        synonyms: &["kill", "sigkill", "node-start-stopper"],
        about: "The process dies; what it wrote survives in the operating system's page cache.",
        example: r#"{ "at": "5s", "crash": "leader", "restart": "2s" }"#,
        has_duration: false,
        default_fault: || ConcreteFault::Crash { target: Target::All, restart: None },
    },
    FaultSpec {
        name: "stop",
        synonyms: &["sigterm", "terminate", "shutdown", "shut-down", "graceful-stop"],
        about: "The process is asked to end, as by SIGTERM, and is killed if it takes too long.",
        example: r#"{ "at": "5s", "stop": "leader", "grace": "3s", "restart": "2s" }"#,
        has_duration: false,
        default_fault: || ConcreteFault::Stop {
            target: Target::All,
            restart: None,
            grace: DEFAULT_GRACE,
        },
    },
    FaultSpec {
        name: "upgrade",
        synonyms: &["rollback", "downgrade", "rolling-upgrade", "rolling-restart", "deploy"],
        about: "The nodes are stopped one after the other, and start in another version.",
        example: r#"{ "at": "5s", "upgrade": "all", "gap": "1s" }"#,
        has_duration: false,
        default_fault: || ConcreteFault::Upgrade(Upgrade::of(Target::All)),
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
        example: concat!(
            r#"{ "at": "20s", "power-failure": "all", "within": "5ms", "#,
            r#""restart": { "uniform": ["0s", "30s"] } }"#
        ),
        has_duration: false,
        default_fault: || {
            let base = PowerFailure::of(Target::All, Duration::ZERO);
            let again_within = Duration::from_secs(1);
            ConcreteFault::PowerFailure(PowerFailure { restart: None, again_within, ..base })
        },
    },
    FaultSpec {
        name: "wipe",
        synonyms: &["amnesia", "replace-disk", "delete-data"],
        about: "The disk is replaced by an empty one; a node that runs loses power first.",
        example: r#"{ "at": "9s", "wipe": "n3", "restart": "1s" }"#,
        has_duration: false,
        default_fault: || ConcreteFault::Wipe { target: Target::All, restart: None },
    },
    FaultSpec {
        name: "restore",
        synonyms: &["snapshot", "backup", "restore-disk", "restore-snapshot"],
        about: "The disk is replaced by an older copy of itself; a node that runs loses power \
            first.",
        example: r#"{ "at": "9s", "restore": "n3", "age": "5s", "restart": "1s" }"#,
        has_duration: false,
        default_fault: || ConcreteFault::Restore {
            target: Target::All,
            age: Duration::ZERO,
            restart: None,
        },
    },
    FaultSpec {
        name: "damage",
        synonyms: &["corrupt-file", "file-corruption", "truncate-file", "corrupt", "delete-file"],
        about: "A file gets a flipped bit or zeros, is cut, or is removed; a node that runs loses \
            power first.",
        example: concat!(
            r#"{ "at": "9s", "damage": { "nodes": "n3", "file": "*", "how": "flip" }, "#,
            r#""restart": "1s" }"#
        ),
        has_duration: false,
        default_fault: || ConcreteFault::Damage(FileDamage::of(Target::All, "*", DamageKind::Flip)),
    },
    FaultSpec {
        name: "pause",
        synonyms: &["sigstop", "hammer-time", "suspend", "gc", "gc-pause", "stop-the-world"],
        about: "No code runs on the node, as after SIGSTOP; its clock goes on, and its kernel \
            answers TCP.",
        example: r#"{ "at": "7s", "pause": "n1", "for": "3s" }"#,
        has_duration: true,
        default_fault: || MachineFault::Pause.on(Target::All),
    },
    FaultSpec {
        name: "freeze",
        synonyms: &["vm-pause", "hang"],
        about: "The whole machine is paused, so not even TCP is answered; its clock goes on.",
        example: r#"{ "at": "7s", "freeze": "n1", "for": "3s" }"#,
        has_duration: true,
        default_fault: || MachineFault::Freeze.on(Target::All),
    },
    FaultSpec {
        name: "kill-process",
        synonyms: &["pkill", "oom-kill"],
        about: "One process of a real server gets SIGKILL; the others go on.",
        example: r#"{ "at": "7s", "kill-process": "any", "matching": "checkpointer" }"#,
        has_duration: false,
        default_fault: || MachineFault::Kernel(Intervention::KillProcess("")).on(Target::All),
    },
    FaultSpec {
        name: "pause-process",
        synonyms: &["stop-process"],
        about: "One process of a real program is stopped, as by SIGSTOP; the others go on.",
        example: r#"{ "at": "7s", "pause-process": "any", "matching": "walwriter", "for": "3s" }"#,
        has_duration: true,
        default_fault: || MachineFault::Kernel(Intervention::PauseProcess("")).on(Target::All),
    },
    FaultSpec {
        name: "pause-thread",
        synonyms: &["stall-thread", "stalled-thread"],
        about: "One thread of a real program stalls before it writes or sends; the others go on.",
        example: r#"{ "at": "7s", "pause-thread": "leader", "matching": "etcd", "for": "3s" }"#,
        has_duration: true,
        default_fault: || MachineFault::Kernel(Intervention::PauseThread("")).on(Target::All),
    },
    FaultSpec {
        name: "reset-connections",
        synonyms: &["reset-connection", "tcp-reset", "reset-peer", "tcpkill"],
        about: "The TCP connections of a node to other machines are reset at both ends.",
        example: r#"{ "at": "7s", "reset-connections": "any" }"#,
        has_duration: false,
        default_fault: || MachineFault::Kernel(Intervention::ResetConnections).on(Target::All),
    },
    FaultSpec {
        name: "network-error",
        synonyms: &["dns", "dns-error", "no-route", "unreachable", "socket-error"],
        about: "A node's look-ups of names, its new connections or its `accept` get errors.",
        example: r#"{ "at": "7s", "network-error": "any", "how": "lookup-fails", "for": "3s" }"#,
        has_duration: true,
        default_fault: || MachineFault::Network(NetworkError::LookupFails).on(Target::All),
    },
    FaultSpec {
        name: "cancel",
        synonyms: &["cancellation", "drop-handler", "abort-task"],
        about: "An async service's handler of a client's operation is dropped at an `await`.",
        example: r#"{ "at": "7s", "cancel": "n1", "nth": 3 }"#,
        has_duration: false,
        default_fault: || MachineFault::Kernel(Intervention::Cancel(1)).on(Target::All),
    },
    FaultSpec {
        name: "put-error",
        synonyms: &["resend-put", "s3-error"],
        about: "A put to an object store gets an error that the client of S3 hides or renames.",
        example: r#"{ "at": "7s", "put-error": "n1", "how": "server-error" }"#,
        has_duration: false,
        default_fault: || {
            MachineFault::Kernel(Intervention::FailPut(PutError::ServerError)).on(Target::All)
        },
    },
    FaultSpec {
        name: "execute",
        synonyms: &["exec", "ssh"],
        about: "A command runs on the machine of a real server, among its processes and files.",
        example: r#"{ "at": "7s", "execute": "rm -r cache", "on": "any" }"#,
        has_duration: true,
        default_fault: || MachineFault::Kernel(Intervention::Execute("")).on(Target::All),
    },
    FaultSpec {
        name: "slow-cpu",
        synonyms: &["cpu", "slow", "slow-node"],
        about: "Each handler of the node takes this much processor time.",
        example: concat!(
            r#"{ "at": "7s", "slow-cpu": { "nodes": "leader", "handler": "5ms" }, "#,
            r#""for": "3s" }"#
        ),
        has_duration: true,
        default_fault: || MachineFault::SlowCpu(Duration::ZERO).on(Target::All),
    },
    FaultSpec {
        name: "fault-point",
        synonyms: &["failpoint", "fail-point", "buggify"],
        about: "A fault point fails: a place in the code of the nodes that the system has named.",
        example: concat!(
            r#"{ "at": "7s", "fault-point": { "nodes": "leader", "name": "flush-fails" }, "#,
            r#""for": "3s" }"#
        ),
        has_duration: true,
        default_fault: || MachineFault::Point("").on(Target::All),
    },
    FaultSpec {
        name: "disk",
        synonyms: &["bitflip", "bit-flip", "disk-full", "enospc", "io-error", "fsync-failure"],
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
        about: "An administrator asks the system to change its members to this set.",
        example: r#"{ "at": "12s", "reconfigure": ["n1", "n2", "n4"] }"#,
        has_duration: true,
        default_fault: || ConcreteFault::Reconfigure { members: Target::All },
    },
    FaultSpec {
        name: "administer",
        synonyms: &["admin", "shell", "command", "compact", "defrag"],
        about: "An administrator runs a command against real servers; it may fail.",
        example: concat!(
            r#"{ "at": "12s", "#,
            r#""administer": "etcdctl --endpoints {server}:2379 defrag", "for": "3s" }"#
        ),
        has_duration: true,
        default_fault: || ConcreteFault::Administer { server: Target::Any, command: String::new() },
    },
    FaultSpec {
        name: "action",
        synonyms: &["input", "propose"],
        about: "A Rust node takes one of the actions that its cluster defines. It is no fault.",
        example: r#"{ "at": "2s", "action": "Compact { keep: 2 }", "on": "leader" }"#,
        has_duration: false,
        default_fault: || ConcreteFault::Action { target: Target::All, action: None },
    },
    FaultSpec {
        name: "restart",
        synonyms: &[],
        about: "A node that is down starts.",
        example: r#"{ "at": "25s", "restart": "n1" }"#,
        has_duration: false,
        default_fault: || ConcreteFault::Restart { target: Target::All },
    },
    FaultSpec {
        name: "heal",
        synonyms: &["recover", "repair", "reset"],
        about: "All current faults on the target end, and nodes that are down start.",
        example: r#"{ "at": "30s", "heal": "all" }"#,
        has_duration: false,
        default_fault: || ConcreteFault::Heal { target: Target::All },
    },
];

/// The fault that hits the next message on any link.
const fn next_message(delay: Option<Duration>) -> ConcreteFault {
    ConcreteFault::Message(MessageFault {
        from: Target::All,
        to: Target::All,
        kind: None,
        nth: 1,
        delay,
    })
}
