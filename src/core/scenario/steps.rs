//! The key `steps`: the order of all deliveries, timers and requests.

use std::sync::Arc;
use std::time::Duration;

use elara_base::primitives::ids::NodeId;
use elara_simulation::client::script::ScriptedOperation;
use elara_simulation::steps::plan::{Firings, MessageClass, MessageName, Step};
use serde_json::json;

use crate::codec::{Codec, DURATION, FLAG, INTERNED_TEXT, number32};
use crate::error::{Decoded, Problem};
use crate::fault::check_has_actions;
use crate::json::Json;
use crate::keys::{Context, Keys, Object, join_with_and};
use crate::script::{CLIENT, operation_keys};
use crate::target::{self, nodes_value, read_node};
use crate::values::{list_of, non_empty_list_of, text};
use crate::{Scenario, schema};

const STEPS: Codec<Vec<Step>> = Codec::new(
    || {
        let mut kinds = blank_steps().map(|(_, step)| step).to_vec();
        // Two kinds have a second form: a request with its operation, and a loss of named messages.
        let operation = Some(ScriptedOperation::blank().operation);
        kinds.push(Step::Request { client: 0, to: NodeId(0), operation });
        kinds.push(Step::Lose(Some(BLANK_GROUP)));

        let describe = |mut step| schema::of_keys(|keys| step_keys(&mut step, keys));
        schema::list(&schema::any_of(kinds.into_iter().map(describe)))
    },
    read_steps,
    |steps, cluster| {
        let write = |step: &Step| Keys::write(cluster, |keys| step_keys(&mut step.clone(), keys));
        steps.iter().map(write).collect()
    },
);

const NODE: Codec<NodeId> = Codec { schema: schema::text, ..target::NODE };

const NODES: Codec<Vec<NodeId>> = Codec::new(
    || schema::non_empty_list(&schema::text()),
    |json, context| non_empty_list_of(read_node(context.cluster()))(json),
    |nodes, cluster| nodes_value(nodes, cluster),
);

const TIMER: Codec<Arc<str>> =
    Codec::new(schema::text, |json, _| text(json).map(Arc::from), |name, _| json!(name));

const COUNT: Codec<u32> = number32::<0, 1_000_000>();

const UNTIL_SEND: &str = "until-send";
const FIRING_COUNT: Codec<u32> = number32::<1, 100_000>();

const FIRINGS: Codec<Firings> = Codec::new(
    || schema::any_of([(FIRING_COUNT.schema)(), json!({ "const": UNTIL_SEND })]),
    |json, context| match text(json) {
        Ok(UNTIL_SEND) => Ok(Firings::UntilSend),
        Ok(_) => Err(Problem::expected(json, "a number of firings")
            .hint(format!("write a whole number, or \"{UNTIL_SEND}\""))),
        Err(_) => (FIRING_COUNT.read)(json, context).map(Firings::Count),
    },
    |times, _| match times {
        Firings::Count(count) => json!(count),
        Firings::UntilSend => json!(UNTIL_SEND),
    },
);

const BLANK_GROUP: MessageClass = MessageClass { from: NodeId(0), to: NodeId(0), kind: "" };

/// The value of `lose` in a step that loses all messages.
const ALL_MESSAGES: Codec<()> = Codec::new(
    || json!({ "const": "all" }),
    |json, _| match text(json)? {
        "all" => Ok(()),
        _ => Err(Problem::expected(json, "\"all\"").hint("to lose one kind, add `from` and `to`")),
    },
    |(), _| json!("all"),
);

/// Each kind of step before its keys are read, with the key that identifies it.
fn blank_steps() -> [(&'static str, Step); 13] {
    let node = NodeId(0);
    let delivery =
        MessageName { from: node, to: node, kind: "", sent_in: None, skip: 0, is_copy: false };
    [
        ("deliver", Step::Deliver(delivery)),
        ("timer", Step::Timer { node, name: "".into(), times: Firings::ONCE }),
        ("request", Step::Request { client: 0, to: node, operation: None }),
        ("retry", Step::Retry { client: 0, to: node }),
        ("reconfigure", Step::Reconfigure { to: node, members: Vec::new() }),
        ("action", Step::Action { node, action: "" }),
        ("crash", Step::Restart { node, loses_power: false, after_disk_waits: None }),
        ("power-failure", Step::Restart { node, loses_power: true, after_disk_waits: None }),
        ("stall", Step::Stall { node, work: "".into() }),
        ("resume", Step::Resume { node, work: "".into(), is_once: false }),
        ("lose", Step::Lose(None)),
        ("reconnect", Step::Reconnect([node; 2])),
        ("wait", Step::Wait(Duration::ZERO)),
    ]
}

/// Reads the events of a run whose order the file dictates. They are numbered from 1, and a step
/// can only deliver a message that was sent before it.
fn read_steps(json: &Json, context: &Context<'_>) -> Decoded<Vec<Step>> {
    let steps = list_of(|json| Ok((json, read_step(json, context)?)))(json)?;
    for (number, (json, step)) in (1..).zip(&steps) {
        if let Step::Deliver(MessageName { sent_in: Some(sent_in), .. }) = step
            && *sent_in >= number
        {
            let problem = format!("step {number} cannot deliver a message of step {sent_in}");
            return Err(Problem::at(json, problem).hint("name an earlier step in `sent-in`"));
        }
    }

    Ok(steps.into_iter().map(|(_, step)| step).collect())
}

/// Reads one step. The keys that it has choose a blank step of the right kind and form, whose
/// fields `step_keys` then fills.
fn read_step(json: &Json, context: &Context<'_>) -> Decoded<Step> {
    let Some((_, mut step)) = blank_steps().into_iter().find(|(key, _)| json.get(key).is_some())
    else {
        let keys = join_with_and(&blank_steps().map(|(key, _)| key));
        let hint = format!("write an object with one of the keys {keys}");
        return Err(Problem::expected(json, "a step").hint(hint));
    };

    if let Step::Request { operation, .. } = &mut step
        && json.get("do").is_some()
    {
        *operation = Some(ScriptedOperation::blank().operation);
    }
    if let Step::Lose(group) = &mut step
        && (json.get("from").is_some() || json.get("to").is_some())
    {
        *group = Some(BLANK_GROUP);
    }
    Keys::read(json, context, |keys| step_keys(&mut step, keys))?;
    Ok(step)
}

/// Lists the keys of this kind of step, for reading, writing and the schema.
fn step_keys(step: &mut Step, keys: &mut Keys<'_>) {
    keys.object("the step", "One step of a stepped run.");
    match step {
        Step::Deliver(MessageName { from, to, kind, sent_in, skip, is_copy }) => {
            keys.key("deliver", "the kind of the message that arrives")
                .required(kind, INTERNED_TEXT);
            keys.key("from", "its sender").required(from, NODE);
            keys.key("to", "its receiver").required(to, NODE);
            keys.key("sent-in", "the step that sent it, from 1; default: the latest that sent one")
                .optional(sent_in, COUNT);
            keys.key("skip", "the number of such messages of that step to pass over")
                .omit_default(skip, COUNT);
            keys.key("copy", "whether it may have arrived before").omit_default(is_copy, FLAG);
        }
        Step::Timer { node, name, times } => {
            keys.key("timer", "the `Debug` text of the timer that fires").required(name, TIMER);
            keys.key("on", "its node").required(node, NODE);

            let mut repeated = (*times != Firings::ONCE).then_some(*times);
            keys.key("times", "how often it fires in a row, or `until-send`; default 1")
                .optional(&mut repeated, FIRINGS);
            *times = repeated.unwrap_or(Firings::ONCE);
        }
        Step::Request { client, to, operation } => {
            keys.key("request", "the node that gets a client's next operation").required(to, NODE);
            keys.key("client", "the number of the client").required(client, CLIENT);
            if let Some(operation) = operation {
                operation_keys(operation, keys);
            }
        }
        Step::Retry { client, to } => {
            keys.key("retry", "the node that gets a client's request again").required(to, NODE);
            keys.key("client", "the number of the client").required(client, CLIENT);
        }
        Step::Reconfigure { to, members } => {
            keys.key("reconfigure", "the new members").required(members, NODES);
            keys.key("to", "the node that gets the request").required(to, NODE);
        }
        Step::Action { node, action } => {
            keys.key("action", "the `Debug` text of the action").required(action, INTERNED_TEXT);
            keys.key("on", "its node").required(node, NODE);
            keys.check(check_has_actions);
        }
        Step::Restart { node, loses_power, after_disk_waits } => {
            let key = if *loses_power { "power-failure" } else { "crash" };
            keys.key(key, "the node that stops, and starts again").required(node, NODE);
            keys.key("after-disk-waits", "it stops inside the previous step, after N disk waits")
                .optional(after_disk_waits, COUNT);
        }
        Step::Stall { node, work } => {
            keys.key("stall", "the work that waits: `fsync`, or the name of deferred work")
                .required(work, TIMER);
            keys.key("on", "its node").required(node, NODE);
        }
        Step::Resume { node, work, is_once } => {
            keys.key("resume", "the stalled work that goes on").required(work, TIMER);
            keys.key("on", "its node").required(node, NODE);
            keys.key("once", "whether only its oldest piece ends").omit_default(is_once, FLAG);
        }
        Step::Lose(None) => {
            keys.key("lose", "`all`: every message in flight is lost")
                .required(&mut (), ALL_MESSAGES);
        }
        Step::Lose(Some(MessageClass { from, to, kind })) => {
            keys.key("lose", "the kind of the messages in flight that are lost")
                .required(kind, INTERNED_TEXT);
            keys.key("from", "their sender").required(from, NODE);
            keys.key("to", "their receiver").required(to, NODE);
        }
        Step::Reconnect([one, other]) => {
            keys.key("reconnect", "a node whose connection breaks").required(one, NODE);
            keys.key("to", "the other end").required(other, NODE);
            keys.check(|json, _| {
                if one == other {
                    let problem = "a node has no connection to itself";
                    return Err(Problem::at(json, problem).hint("name two different nodes"));
                }
                Ok(())
            });
        }
        Step::Wait(length) => keys.key("wait", "the time that passes").required(length, DURATION),
    }
}

impl Scenario {
    pub(super) fn step_keys(&mut self, keys: &mut Keys<'_>) {
        keys.key(
            "steps",
            "all deliveries, timers and requests before the recovery phase, in order",
        )
        .optional(&mut self.steps, STEPS);
        keys.key("skip-impossible-steps", "whether a step that cannot happen is no error")
            .omit_default(&mut self.skips_impossible_steps, FLAG);
    }

    /// Rejects `steps`, which dictates the order of all events, if the nodes or the network cannot
    /// run that way, or if the scenario also has a key that relies on times, such as `faults`.
    pub(super) fn check_steps(&self, json: &Json) -> Decoded<()> {
        let Some(steps) = &self.steps else { return Ok(()) };
        let Some(json) = json.get("steps") else { return Ok(()) };
        if !self.host().can_be_stepped() {
            let problem = "only nodes that implement `Node` can run step by step";
            return Err(Problem::at(json, problem).hint("use `faults` instead"));
        }

        let timed = [
            ("faults", !self.faults.is_empty()),
            ("nemesis", !self.nemesis.is_none()),
            ("roles", !self.cluster.roles.is_empty()),
            ("workload.script", self.workload.script.is_some()),
            ("workload.rate", self.workload.rate.is_some()),
            ("watch", self.watch.is_some()),
            ("service-level", self.service_level.is_some()),
            ("availability", self.availability.is_some()),
        ];
        if let Some((key, _)) = timed.iter().find(|(_, is_set)| *is_set) {
            let problem =
                format!("`steps` decides what happens and when, but there is also `{key}`");
            return Err(Problem::at(json, problem).hint("remove one of the two"));
        }

        if !self.network.ordered && steps.iter().any(|step| matches!(step, Step::Reconnect(_))) {
            let problem = "`reconnect` needs connections";
            return Err(Problem::at(json, problem).hint("set `network.ordered`"));
        }
        if self.network.ordered && steps.iter().any(|step| matches!(step, Step::Lose(_))) {
            let problem = "a connection loses messages only when it breaks";
            return Err(Problem::at(json, problem).hint("use `reconnect` in place of `lose`"));
        }
        Ok(())
    }
}
