//! The behaviour of the network in a scenario.

use elara_simulation::world::fault::LinkChange;
use elara_simulation::world::options::{NetworkOptions, RegionLink};

use crate::codec::{Codec, FLAG, PROBABILITY, SIZE};
use crate::distribution::DISTRIBUTION;
use crate::error::Problem;
use crate::keys::{Keys, Object};
use crate::messages::FATES;
use crate::schema::{self, reference};
use crate::target::{REGION, region_value};
use crate::values::{list_of, size, size_value};

impl Object for NetworkOptions {
    fn blank() -> Self {
        Self::default()
    }

    fn keys(&mut self, keys: &mut Keys<'_>) {
        keys.object("the network", "How links behave. Default: no delay, no loss.");

        // These keys are shared with link faults, so the values pass through a `LinkChange`.
        let mut change = LinkChange {
            delay: Some(self.link.delay),
            loss: Some(self.link.loss),
            duplication: Some(self.link.duplication),
            corruption: Some(self.link.corruption),
            bandwidth: self.link.bandwidth,
        };
        change_keys(&mut change, keys);
        self.link.delay = change.delay.unwrap_or_default();
        self.link.loss = change.loss.unwrap_or_default();
        self.link.duplication = change.duplication.unwrap_or_default();
        self.link.corruption = change.corruption.unwrap_or_default();
        self.link.bandwidth = change.bandwidth;

        keys.key(
            "client-delay",
            "how long a message between a client and a node takes; default: as `delay`",
        )
        .optional(&mut self.client_delay, DISTRIBUTION);
        keys.key(
            "queue",
            "the size of the queue, in bytes; when it is full, messages are dropped; \
            default: no limit",
        )
        .optional(&mut self.link.queue_bytes, SIZE);
        keys.key("ordered", "whether nodes use connections, which keep messages in order")
            .omit_default(&mut self.ordered, FLAG);
        keys.key(
            "linux-backoff",
            "whether TCP's retransmission timeout doubles up to two minutes, as on Linux, and not \
            up to a second; default: in some seeds of a service's swarm",
        )
        .optional(&mut self.linux_backoff, FLAG);
        keys.key("links", "overrides for links between regions; later entries win")
            .omit_default(&mut self.regions, REGION_LINKS);
        keys.key("new-addresses", "whether each restart gives its node a new address")
            .omit_default(&mut self.new_addresses, FLAG);
        keys.key("messages", "rules for single messages: drop, delay or duplicate them")
            .omit_default(&mut self.fates, FATES);

        keys.check(|json, context| {
            if !self.new_addresses || context.system().host.can_change_addresses() {
                return Ok(());
            }
            let key = json.get("new-addresses").unwrap_or(json);
            Err(Problem::at(
                key,
                "`new-addresses` needs an async service in process, without servers",
            )
            .hint("remove it; other nodes keep their addresses"))
        });
    }
}

/// The properties that the network, the links between regions and the link faults share.
pub fn change_keys(change: &mut LinkChange, keys: &mut Keys<'_>) {
    keys.key("delay", "how long a message takes")
        .synonyms(&["latency"])
        .omit_none(&mut change.delay, DISTRIBUTION);
    keys.key("loss", "the share of messages that are lost")
        .synonyms(&["drop", "packet-loss"])
        .optional(&mut change.loss, PROBABILITY);
    keys.key("duplication", "the share of messages that arrive twice")
        .optional(&mut change.duplication, PROBABILITY);
    keys.key("corruption", "the share of messages that are damaged, and dropped by the receiver")
        .optional(&mut change.corruption, PROBABILITY);
    keys.key("bandwidth", "bytes per second; no limit if left out")
        .optional(&mut change.bandwidth, BANDWIDTH);
}

const BANDWIDTH: Codec<u64> = Codec::new(
    || reference("size"),
    |json, _| match size(json)? {
        0 => Err(Problem::at(json, "a bandwidth of zero lets nothing pass")
            .hint("leave it out for no limit; use a partition to cut a link")),
        bytes => Ok(bytes),
    },
    |bytes, _| size_value(*bytes),
);

/// The links between regions. An entry with `between` becomes one link for each direction.
const REGION_LINKS: Codec<Vec<RegionLink>> = Codec::new(
    || schema::list(&schema::of_keys(|keys| link_keys(&mut Vec::new(), keys))),
    |json, context| {
        let links = list_of(|json| {
            let mut links = Vec::new();
            Keys::read(json, context, |keys| link_keys(&mut links, keys)).map(|()| links)
        })(json)?;
        Ok(links.concat())
    },
    |links, cluster| {
        let link = |link| Keys::write(cluster, |keys| link_keys(&mut vec![link], keys));
        links.iter().copied().map(link).collect()
    },
);

const REGION_PAIR: Codec<Vec<usize>> = Codec::new(
    || schema::pair(&reference("name")),
    |json, context| list_of(|json| (REGION.read)(json, context))(json),
    |regions, cluster| regions.iter().map(|&region| region_value(region, cluster)).collect(),
);

/// Lists the keys of an entry of `links`. Reading adds a link to `links` for each direction;
/// writing takes the one link that is in it.
fn link_keys(links: &mut Vec<RegionLink>, keys: &mut Keys<'_>) {
    keys.object("the link", "Overrides for the links between two regions, or inside one region.");

    let mut between = None;
    let mut from = links.first().map(|link| link.from);
    let mut to = links.first().map(|link| link.to);
    let mut change = links.first().map(|link| link.change).unwrap_or_default();

    keys.key(
        "between",
        "two regions, in both directions; the same region twice for the links inside it",
    )
    .optional(&mut between, REGION_PAIR);
    keys.key("from", "the region of the senders").optional(&mut from, REGION);
    keys.key("to", "the region of the receivers").optional(&mut to, REGION);
    change_keys(&mut change, keys);

    keys.check(|json, _| {
        if change == LinkChange::default() {
            return Err(Problem::at(json, "the link changes nothing")
                .hint("add `delay`, `loss`, `duplication`, `corruption` or `bandwidth`"));
        }
        let (from, to, both_ways) = link_ends(between, from, to).ok_or_else(|| {
            Problem::at(json, "the entry does not name its two regions")
                .hint("write `between` with two regions, or `from` and `to`")
        })?;

        links.push(RegionLink { from, to, change });
        if both_ways && from != to {
            links.push(RegionLink { from: to, to: from, change });
        }
        Ok(())
    });
}

/// Returns `(from, to, both_ways)`. `None` unless the entry has either `between` with two ends, or
/// `from` and `to`.
pub fn link_ends<T>(
    between: Option<Vec<T>>,
    from: Option<T>,
    to: Option<T>,
) -> Option<(T, T, bool)> {
    match (between.map(<[T; 2]>::try_from), from, to) {
        (Some(Ok([a, b])), None, None) => Some((a, b, true)),
        (None, Some(from), Some(to)) => Some((from, to, false)),
        _ => None,
    }
}
