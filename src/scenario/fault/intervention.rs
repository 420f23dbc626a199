//! The keys of the faults that the kernel of a node carries out.

use elara_base::primitives::names::interned;
use elara_simulation::world::fault::{Intervention, Target};

use crate::codec::{Codec, INTERNED_TEXT, number32};
use crate::error::{Decoded, Problem};
use crate::json::Json;
use crate::keys::{Context, Keys};
use crate::servers::{COMMAND, check_command_text};
use crate::target::{FAULT_TARGET, TARGET};
use crate::trigger::EXPRESSION;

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
                .required(target, FAULT_TARGET);
            keys.key(
                "matching",
                "a regular expression over command lines; of several, one is drawn",
            )
            .synonyms(&["process", "name", "pattern"])
            .required(pattern, EXPRESSION);
        }
        Intervention::PauseThread(pattern) => {
            keys.key(name, "the nodes, on each of which one thread is paused")
                .required(target, FAULT_TARGET);
            keys.key("matching", "a regular expression over the command line of its process")
                .synonyms(&["process", "name", "pattern"])
                .required(pattern, EXPRESSION);
        }
        Intervention::ResetConnections(port) => {
            keys.key(name, "the nodes whose connections are reset").required(target, FAULT_TARGET);

            let mut number = port.map(u32::from);
            keys.key("port", "only those with this port at one end")
                .optional(&mut number, number32::<1, 65_535>());
            *port = number.map(|number| number as u16);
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

/// Rejects an intervention that the nodes of the scenario cannot carry out.
pub fn check_host(json: &Json, intervention: Intervention, context: &Context<'_>) -> Decoded<()> {
    let host = context.system.get().host;
    if host.can_have(intervention.kind()) {
        return Ok(());
    }

    let (needed, other) = match intervention {
        Intervention::ResetConnections(_) => ("nodes with TCP connections", "partition"),
        Intervention::PauseProcess(_) | Intervention::PauseThread(_) => ("real processes", "pause"),
        Intervention::KillProcess(_) => ("real servers", "crash"),
        Intervention::Execute(_) => ("real servers", "damage"),
    };
    let hint = if host.has_tcp && intervention.is_pause() {
        format!("use `{other}`, or run the service with `traced`")
    } else {
        format!("use `{other}`, or describe the cluster with `servers` and `clients`")
    };
    Err(Problem::at(json, format!("`{}` needs {needed}", intervention.kind())).hint(hint))
}
