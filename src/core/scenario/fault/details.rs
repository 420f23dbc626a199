//! The keys of faults with many details: links, single messages, disks, clocks, processors,
//! processes, and the losses of a power failure.

use std::time::Duration;

use elara_base::primitives::fault_kind::FaultKind;
use elara_base::primitives::ids::NodeId;
use elara_base::primitives::names::interned;
use elara_base::system::Description;
use elara_base::system::survived::Fault;
use elara_simulation::world::cluster::Topology;
use elara_simulation::world::fault::{
    ClockFault, DiskFault, Intervention, LinkChange, LinkFault, Loss, MessageFault, NetworkError,
    PutError, Target,
};
use serde_json::{Value, json};

use crate::codec::{
    Codec, DURATION, FLAG, INTERNED_TEXT, Named, ORDINAL, POSITIVE_DURATION, PROBABILITY,
    SIGNED_DURATION, TEXT, number, number32, word,
};
use crate::entries::read_entries;
use crate::error::{Decoded, Problem};
use crate::json::{Json, JsonContent, shorten};
use crate::keys::{Context, Keys};
use crate::machine::DRIFT_MAX;
use crate::network::{change_keys, link_ends};
use crate::schema::{self, reference};
use crate::servers::{COMMAND, check_command_text};
use crate::suggest;
use crate::target::{self, TARGET};
use crate::trigger::EXPRESSION;
use crate::values::{integer, list_of, non_empty_list_of, one_of, text};

const TARGETS: Codec<Vec<Target>> = Codec::new(
    || schema::pair(&reference("target")),
    |json, context| non_empty_list_of(target::read(context.cluster()))(json),
    |targets, cluster| targets.iter().map(|target| target::write(target, cluster)).collect(),
);

const DRIFT: Codec<i64> = Codec::new(
    || schema::number("integer", -DRIFT_MAX, DRIFT_MAX),
    |json, _| integer(-DRIFT_MAX..=DRIFT_MAX)(json),
    |drift, _| (*drift).into(),
);

const UP_TO_A_MILLION: Codec<u32> = number32::<1, 1_000_000>();

/// Lists the keys of the fault `link`. The same code reads and writes, so the ends are first copied
/// into the form of a file, and the final check copies them back after reading.
pub fn link_keys(link: &mut LinkFault, keys: &mut Keys<'_>) {
    keys.object(
        "the link fault",
        "The links `between` two targets change, or only those `from` one `to` the other.",
    );

    // A file has either `between`, or `from` and `to`.
    let mut between = None;
    let mut from = None;
    let mut to = None;
    if link.both_ways {
        between = Some(vec![link.from.clone(), link.to.clone()]);
    } else {
        from = Some(link.from.clone());
        to = Some(link.to.clone());
    }

    keys.key("between", "two targets, both ways").optional(&mut between, TARGETS);
    keys.key("from", "the senders").optional(&mut from, TARGET);
    keys.key("to", "the receivers").optional(&mut to, TARGET);
    change_keys(&mut link.change, keys);

    keys.check(|json, context| {
        if link.change == LinkChange::default() {
            return Err(Problem::at(json, "the link fault changes nothing")
                .hint("add `delay`, `loss`, `duplication`, `corruption` or `bandwidth`"));
        }

        (link.from, link.to, link.both_ways) = link_ends(between, from, to).ok_or_else(|| {
            Problem::at(json, "the link fault does not name the ends of the links")
                .hint("write `between` with two targets, or `from` and `to`")
        })?;
        reject_self_link(json, &link.from, &link.to, context)
    });
}

/// Lists the keys of `drop-message`, or of `delay-message` if the fault has a delay.
pub fn message_keys(fault: &mut MessageFault, keys: &mut Keys<'_>) {
    match fault.delay {
        Some(_) => keys.object("the delayed message", "Which message is late, and by how much."),
        None => keys.object("the dropped message", "Which message is lost."),
    }

    keys.key("from", "the sender").required(&mut fault.from, TARGET);
    keys.key("to", "the receiver").required(&mut fault.to, TARGET);
    keys.key("kind", "the type of the message; any if left out").optional(&mut fault.kind, TEXT);
    keys.key("nth", "its number since the start of the fault, from 1; default 1")
        .defaulted(&mut fault.nth, ORDINAL);
    if let Some(delay) = &mut fault.delay {
        keys.key("by", "how much longer than usual it takes")
            .synonyms(&["delay", "for"])
            .required(delay, POSITIVE_DURATION);
    }
    keys.check(|json, context| reject_self_link(json, &fault.from, &fault.to, context));
}

/// Rejects a link whose two ends are the same single node. Targets that are only resolved during
/// the run, such as `leader`, are accepted.
fn reject_self_link(json: &Json, from: &Target, to: &Target, context: &Context<'_>) -> Decoded<()> {
    let single_node =
        |target: &Target| target.nodes(context.cluster()).filter(|nodes| nodes.len() == 1);
    match (single_node(from), single_node(to)) {
        (Some(from), Some(to)) if from == to => {
            Err(Problem::at(json, "there is no link from a node to itself")
                .hint("name two different nodes"))
        }
        _ => Ok(()),
    }
}

pub fn disk_keys(target: &mut Target, effect: &mut DiskFault, keys: &mut Keys<'_>) {
    keys.object("the disk fault", "The nodes, and the faults of their disks.");
    keys.key("nodes", "the nodes").required(target, TARGET);
    keys.key("sync-failure", "fsync returns an error, and no later fsync writes its data")
        .optional(&mut effect.sync_failure, PROBABILITY);
    keys.key("lying-sync", "fsync returns ok and does nothing")
        .optional(&mut effect.lying_sync, PROBABILITY);
    keys.key("read-error", "a read returns an error").optional(&mut effect.read_error, PROBABILITY);
    keys.key("write-error", "a write returns an error")
        .optional(&mut effect.write_error, PROBABILITY);
    keys.key("full", "a write that needs space returns an error").optional(&mut effect.full, FLAG);
    keys.key("slower", "operations take this many times as long")
        .synonyms(&["sync", "access", "latency", "delay"])
        .optional(&mut effect.slower, UP_TO_A_MILLION);
    keys.key("stalled", "no operation completes until the fault ends")
        .optional(&mut effect.stalled, FLAG);
    keys.key("bit-rot", "this many durable bits flip when the fault begins")
        .optional(&mut effect.bit_rot, UP_TO_A_MILLION);
    keys.key("misdirected-write", "a write goes to a wrong position")
        .optional(&mut effect.misdirected_write, PROBABILITY);
    keys.key("latent-sectors", "this many sectors become unreadable until they are written again")
        .optional(&mut effect.latent_sectors, UP_TO_A_MILLION);

    require_effect(*effect == DiskFault::default(), "disk", keys);
}

pub fn clock_keys(target: &mut Target, effect: &mut ClockFault, keys: &mut Keys<'_>) {
    keys.object("the clock fault", "The nodes, and the faults of their clocks.");
    keys.key("nodes", "the nodes").required(target, TARGET);
    keys.key("step", "the wall clock jumps by this much")
        .optional(&mut effect.step, SIGNED_DURATION);
    keys.key("drift-ppm", "the clock runs fast, or slow, by this much while the fault lasts")
        .optional(&mut effect.drift_ppm, DRIFT);
    keys.key("bound", "the error bound that the clock states while the fault lasts")
        .optional(&mut effect.bound, DURATION);

    require_effect(*effect == ClockFault::default(), "clock", keys);
}

/// Rejects a fault of the `device` ("disk" or "clock") if `is_empty` says that it sets no effect.
/// The hint offers all keys listed so far but the first, which is `nodes`.
fn require_effect(is_empty: bool, device: &str, keys: &mut Keys<'_>) {
    let names = keys.names();
    keys.check(|json, _| {
        if !is_empty {
            return Ok(());
        }

        let problem = format!("the {device} fault does not say what is wrong");
        Err(Problem::at(json, problem).hint(format!("add {}", suggest::one_of(&names[1..]))))
    });
}

pub fn point_keys(target: &mut Target, name: &mut &'static str, keys: &mut Keys<'_>) {
    keys.object("the fault point", "The fault point that fails, and the nodes.");
    keys.key("nodes", "the nodes").required(target, TARGET);
    keys.key("name", "the name that the system gives it").required(name, POINT);
}

const POINT: Codec<&'static str> = Codec::new(
    || reference("name"),
    |json, context| one_of("fault point", fault_points(json, context.system())?)(json),
    |name, _| json!(name),
);

/// The names of a system's fault points: the places in its code that a scenario can make fail
/// (failpoints). It is an error at `json` if there are none.
pub fn fault_points(json: &Json, system: &Description) -> Decoded<Vec<&'static str>> {
    if !system.fault_points.is_empty() {
        return Ok(system.fault_points.clone());
    }

    let hint = if system.host.can_have(FaultKind::FaultPoint) {
        "your own cluster declares them with `.fault_point(NAME)`"
    } else {
        "only Rust nodes and async services can have them"
    };
    Err(Problem::at(json, format!("{} has no fault points", system.name)).hint(hint))
}

pub fn cpu_keys(target: &mut Target, handler: &mut Duration, keys: &mut Keys<'_>) {
    keys.object("the slow processor", "The nodes, and how slow they are.");
    keys.key("nodes", "the nodes").required(target, TARGET);
    keys.key("handler", "how long each handler takes").required(handler, POSITIVE_DURATION);
}

const INTERNED_COMMAND: Codec<&'static str> = Codec {
    read: |json, context| (COMMAND.read)(json, context).map(|command| interned(&command)),
    ..INTERNED_TEXT
};

/// Lists the keys of a fault that the kernel of a node carries out.
pub fn intervention_keys(
    target: &mut Target,
    intervention: &mut Intervention,
    keys: &mut Keys<'_>,
) {
    let name = intervention.kind().name();
    match intervention {
        Intervention::KillProcess(pattern) | Intervention::PauseProcess(pattern) => {
            keys.key(name, "the nodes, on each of which one process is affected")
                .required(target, TARGET);
            keys.key(
                "matching",
                "a regular expression over command lines; of several, one is drawn",
            )
            .synonyms(&["process", "name", "pattern"])
            .required(pattern, EXPRESSION);
        }
        Intervention::PauseThread(pattern) => {
            keys.key(name, "the nodes, on each of which one thread is paused")
                .required(target, TARGET);
            keys.key("matching", "a regular expression over the command line of its process")
                .synonyms(&["process", "name", "pattern"])
                .required(pattern, EXPRESSION);
        }
        Intervention::ResetConnections | Intervention::ResetBeforeWrite(_) => {
            keys.key(name, "the nodes whose connections are reset").required(target, TARGET);
            let mut write = match *intervention {
                Intervention::ResetBeforeWrite(nth) => Some(nth),
                _ => None,
            };
            keys.key("before-write", "wait until the node begins its n-th write to one of them")
                .optional(&mut write, ORDINAL);
            *intervention =
                write.map_or(Intervention::ResetConnections, Intervention::ResetBeforeWrite);
        }
        Intervention::Cancel(nth) => {
            keys.key(name, "the nodes, on each of which one handler is dropped")
                .required(target, TARGET);
            keys.key(
                "nth",
                "when: each wait of a handler counts at its start and at its end; default 1; with \
                 0, the newest running handler is dropped at once",
            )
            .defaulted(nth, number::<0, { u64::MAX }>());
        }
        Intervention::FailPut(error) => {
            keys.key(name, "the nodes, on each of which one put gets the error")
                .required(target, TARGET);
            keys.key("how", "the error; default server-error").defaulted(error, word());
        }
        Intervention::Execute(command) => {
            keys.key(name, "the command, which has the server's directory and environment")
                .required(command, INTERNED_COMMAND);
            keys.key("on", "the servers, on each of which it runs")
                .synonyms(&["server", "target", "nodes", "node"])
                .required(target, TARGET);
        }
    }

    keys.check(|json, context| {
        check_host(json, *intervention, context)?;
        match (*intervention, context.deployment.get()) {
            (Intervention::Execute(_), Some(deployment)) => {
                check_command_text(json.get(name).unwrap_or(json), deployment)
            }
            _ => Ok(()),
        }
    });
}

impl Named for PutError {
    const TYPE_NAME: &'static str = "error of a put";
    const NAMES: &'static [(&'static str, Self)] = &[
        (Self::ServerError.name(), Self::ServerError),
        (Self::Timeout.name(), Self::Timeout),
        (Self::Conflict.name(), Self::Conflict),
    ];
}

pub fn network_error_keys(target: &mut Target, error: &mut NetworkError, keys: &mut Keys<'_>) {
    keys.key(FaultKind::NetworkError.name(), "the nodes whose calls get the error")
        .required(target, TARGET);
    keys.key("how", "the error").required(error, word());
    keys.check(|json, context| check_network_error(json, *error, context));
}

impl Named for NetworkError {
    const TYPE_NAME: &'static str = "network error";
    const NAMES: &'static [(&'static str, Self)] = &[
        (Self::LookupFails.name(), Self::LookupFails),
        (Self::LookupSlow.name(), Self::LookupSlow),
        (Self::LookupStale.name(), Self::LookupStale),
        (Self::HostUnreachable.name(), Self::HostUnreachable),
        (Self::AcceptFails.name(), Self::AcceptFails),
    ];
}

/// Rejects a network error that the scenario's kind of nodes cannot have.
pub fn check_network_error(json: &Json, error: NetworkError, context: &Context<'_>) -> Decoded<()> {
    let host = context.system().host;
    if host.can_have_error(error) {
        Ok(())
    } else if host.may_have_tcp() {
        let problem =
            format!("`{}` needs an async service in process, without servers", error.name());
        Err(Problem::at(json, problem).hint("use `lookup-fails`"))
    } else {
        let problem = "`network-error` needs nodes with TCP connections";
        Err(Problem::at(json, problem).hint("use `partition`"))
    }
}

/// Rejects a fault of processes or TCP connections if the scenario's kind of nodes does not support
/// it. The hint names a similar fault, such as `crash` for `kill-process`.
pub fn check_host(json: &Json, intervention: Intervention, context: &Context<'_>) -> Decoded<()> {
    let host = context.system().host;
    let service_fault = match intervention {
        Intervention::Cancel(_) => Some(Fault::Cancellation),
        Intervention::FailPut(_) => Some(Fault::Call),
        _ => None,
    };
    if host.can_have(intervention.kind())
        && service_fault.is_none_or(|fault| context.system().is_exposed_to(fault))
    {
        return Ok(());
    }

    let (needed, other) = match intervention {
        Intervention::ResetConnections | Intervention::ResetBeforeWrite(_) => {
            ("nodes with TCP connections", "partition")
        }
        Intervention::PauseProcess(_) | Intervention::PauseThread(_) => ("real processes", "pause"),
        Intervention::KillProcess(_) => ("real servers", "crash"),
        Intervention::Execute(_) => ("real servers", "damage"),
        Intervention::Cancel(_) => ("the `client` function of an async service", "crash"),
        Intervention::FailPut(_) => ("an async service with a store", "drop-message"),
    };
    let hint = if service_fault.is_some() {
        format!("use `{other}`")
    } else if host.has_tcp && intervention.is_pause() {
        format!("use `{other}`, or run the service with `traced`")
    } else {
        format!("use `{other}`, or describe the cluster with `servers` and `clients`")
    };
    Err(Problem::at(json, format!("`{}` needs {needed}", intervention.kind())).hint(hint))
}

/// The key `loses` of a power failure: some nodes, each with the unsynced changes that it loses.
pub const LOSES: Codec<Vec<(NodeId, Vec<Loss>)>> = Codec::new(
    || schema::map(None, &schema::list(&schema::text())),
    |json, context| read_losses(json, context.cluster()),
    |loses, cluster| {
        let name = |node: NodeId| {
            cluster.names.get(node.index()).cloned().unwrap_or_else(|| node.to_string())
        };
        Value::Object(loses.iter().map(|(node, losses)| (name(*node), json!(losses))).collect())
    },
);

/// Reads an object such as `{ "n1": ["rename count.new"] }`.
fn read_losses(json: &Json, cluster: &Topology) -> Decoded<Vec<(NodeId, Vec<Loss>)>> {
    if matches!(json.content, JsonContent::List(_) | JsonContent::Text(_)) {
        let hint =
            format!(r#"name the node, as in {{ "{}": ["rename count.new"] }}"#, cluster.names[0]);
        return Err(Problem::expected(json, "an object (the losses of each node)").hint(hint));
    }

    read_entries(json, "the losses of each node", |entry| {
        let node = cluster.node(&entry.key).ok_or_else(|| {
            let problem = format!("there is no node `{}` in the cluster", shorten(&entry.key));
            let names = cluster.names.iter().map(String::as_str);
            Problem::at_id(entry.id, problem).hint(suggest::name_hint(&entry.key, names))
        })?;
        Ok((node, list_of(read_loss)(&entry.value)?))
    })
}

/// Reads one unsynced change that a power failure undoes, such as `"rename count.new"`.
fn read_loss(json: &Json) -> Decoded<Loss> {
    let text = text(json)?;
    text.parse().map_err(|hint: String| {
        Problem::at(json, format!("`{}` is not a loss", shorten(text))).hint(hint)
    })
}
