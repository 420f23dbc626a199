//! The key `network.messages`: rules that drop, delay, duplicate or corrupt single messages.

use elara_base::primitives::ids::ClientId;
use elara_base::primitives::sorted::SortedSet;
use elara_simulation::world::cluster::Topology;
use elara_simulation::world::fault::ADMINISTRATORS_MAX;
use elara_simulation::world::network::fates::{DeliveryPlan, ExplicitFate, LinkEnd, MessageFate};
use serde_json::{Value, json};

use crate::codec::{Codec, DURATION, FLAG, NUMBER, objects, read_object};
use crate::error::{Decoded, Problem};
use crate::json::Json;
use crate::keys::{Context, Keys, Object};
use crate::schema;
use crate::target;
use crate::values::list_of;

pub const FATES: Codec<Vec<MessageFate>> = Codec { read, ..objects() };

const LINK_END: Codec<LinkEnd> =
    Codec::new(schema::text, read_link_end, |link_end, cluster| link_end_value(*link_end, cluster));

const CLIENT_PREFIX: &str = "client ";

/// Reads the rules that drop, delay, duplicate or damage single messages, and rejects two rules for
/// the same message. A message is identified by its sender, its receiver and its number.
fn read(json: &Json, context: &Context<'_>) -> Decoded<Vec<MessageFate>> {
    let messages = list_of(|json| Ok((json, read_object::<MessageFate>(json, context)?)))(json)?;

    let mut seen = SortedSet::new();
    for (json, MessageFate { from, to, number, .. }) in &messages {
        if !seen.insert((*from, *to, *number)) {
            let problem = "there is already an entry for this message";
            return Err(Problem::at(json, problem).hint("keep one of the two"));
        }
    }
    Ok(messages.into_iter().map(|(_, message)| message).collect())
}

impl Object for MessageFate {
    fn blank() -> Self {
        let unset = LinkEnd::Client(ClientId(0));
        let fate = ExplicitFate::Delivered(DeliveryPlan::default());
        Self { from: unset, to: unset, number: 0, fate }
    }

    /// Lists the keys of a rule for one message. A file describes the message's loss or delivery
    /// with four flat keys, so the enum is taken apart first and rebuilt at the end.
    fn keys(&mut self, keys: &mut Keys<'_>) {
        keys.object("the message", "The fate of one message, instead of a random one.");

        let (mut lost, mut plan) = match self.fate {
            ExplicitFate::Lost => (true, DeliveryPlan::default()),
            ExplicitFate::LostAfter(delay) => {
                (true, DeliveryPlan { delay: Some(delay), ..DeliveryPlan::default() })
            }
            ExplicitFate::Delivered(plan) => (false, plan),
        };

        keys.key("from", "the sender: a node, or a client as \"client 3\"")
            .required(&mut self.from, LINK_END);
        keys.key("to", "the receiver, in the same form").required(&mut self.to, LINK_END);
        keys.key(
            "number",
            "its number among the messages from this sender to this receiver, from 0",
        )
        .required(&mut self.number, NUMBER);

        keys.key("lost", "it is lost").omit_default(&mut lost, FLAG);
        keys.key("delay", "the time until it arrives, or is lost")
            .optional(&mut plan.delay, DURATION);
        keys.key("duplicate", "the time until it arrives again")
            .optional(&mut plan.duplicate, DURATION);
        keys.key("damaged", "it is damaged, and dropped by the receiver")
            .omit_default(&mut plan.damaged, FLAG);

        keys.check(|json, _| {
            self.fate = if lost {
                plan.delay.map_or(ExplicitFate::Lost, ExplicitFate::LostAfter)
            } else {
                ExplicitFate::Delivered(plan)
            };

            let reject = |problem, hint| Err(Problem::at(json, problem).hint(hint));
            match (self.from, self.to) {
                (from, to) if from == to => reject(
                    "a message from a node to itself does not use the network",
                    "name two different ends",
                ),
                (LinkEnd::Client(_), LinkEnd::Client(_)) => {
                    reject("clients do not send messages to each other", "name a client and a node")
                }
                _ if lost && (plan.damaged || plan.duplicate.is_some()) => reject(
                    "a message that is lost does not arrive",
                    "remove `lost`, or the other keys",
                ),
                _ if !lost && plan == DeliveryPlan::default() => reject(
                    "the entry does not say what happens to the message",
                    "add `lost`, `delay`, `duplicate` or `damaged`",
                ),
                (LinkEnd::Node(_), LinkEnd::Node(_)) => Ok(()),
                _ if plan.duplicate.is_some() => reject(
                    "messages from and to clients are never duplicated",
                    "leave `duplicate` out",
                ),
                _ => Ok(()),
            }
        });
    }
}

/// Reads a sender or a receiver: the name of a node, or a client such as `client 3`.
fn read_link_end(json: &Json, context: &Context<'_>) -> Decoded<LinkEnd> {
    let name =
        json.as_str().ok_or_else(|| Problem::expected(json, "the name of a node or a client"))?;
    let Some(number) = name.strip_prefix(CLIENT_PREFIX) else {
        return target::read_node(context.cluster())(json).map(LinkEnd::Node);
    };

    // The administrators, extra clients that run commands and ask for membership changes, follow
    // those of the workload. How many there are depends on the faults, which a swarm draws later.
    let clients = context.client_count.get();
    let last = clients + ADMINISTRATORS_MAX as u64 - 1;
    let number = number.parse().ok().filter(|&number| u64::from(number) <= last);
    number.map(|number| LinkEnd::Client(ClientId(number))).ok_or_else(|| {
        let hint = format!(
            "clients are counted from \"client 0\", and {clients} to {last} are the administrators",
        );
        Problem::expected(json, "a node or a client of the workload").hint(hint)
    })
}

fn link_end_value(link_end: LinkEnd, cluster: &Topology) -> Value {
    match link_end {
        LinkEnd::Node(node) => target::node_value(node, cluster),
        LinkEnd::Client(client) => json!(format!("{CLIENT_PREFIX}{}", client.0)),
    }
}
