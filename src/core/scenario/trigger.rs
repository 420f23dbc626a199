//! The trigger of a fault: the key `upon`.

use elara_base::primitives::ids::NodeId;
use elara_base::primitives::names::interned;
use elara_base::primitives::role::Role;
use elara_base::system::deployment::{Deployment, PACKET_KINDS};
use elara_simulation::world::cluster::NodeName;
use elara_simulation::world::fault::{ConcreteFault, DiskAction, EventFilter, Trigger};
use serde_json::json;

use crate::codec::{
    Codec, INTERNED_TEXT, Named, ORDINAL, names, read_named, read_object, schema_of, word,
    write_named, write_object,
};
use crate::entries::{Variant, variant};
use crate::error::{Decoded, Problem};
use crate::json::Json;
use crate::keys::{Context, Keys, Object};
use crate::maintenance::PATH_PATTERN;
use crate::roles::NODE_NAME;
use crate::schema;
use crate::servers::read_regex;
use crate::suggest::name_hint;
use crate::target::NODE;
use crate::values::count;

/// The triggers without parameters.
impl Named for Trigger {
    const TYPE_NAME: &'static str = "trigger";
    const NAMES: &'static [(&'static str, Self)] = &[
        ("commit", Self::Commit),
        ("election", Self::Election),
        ("leadership", Self::Leadership),
        ("recovery", Self::Recovery),
    ];
}

const DISK_OPERATION: Variant = Variant::new(
    "disk-operation",
    || schema::number("integer", 1, u64::MAX),
    "its number, from 1",
    "The k-th disk operation from `at` on, on the nodes that can be the target.",
);

const ACTION: Variant = Variant::new(
    "action",
    schema_of::<NodeAction>,
    "its node and its number",
    "The k-th disk operation, message or reply of one node, from `at` on.",
);

/// The value of the trigger `action`.
#[derive(Clone)]
struct NodeAction {
    node: NodeId,
    nth: u64,
}

impl Object for NodeAction {
    fn blank() -> Self {
        Self { node: NodeId(0), nth: 1 }
    }

    fn keys(&mut self, keys: &mut Keys<'_>) {
        keys.object("the action", "A disk operation, a message or a reply of a node.");
        keys.key("of", "the node").required(&mut self.node, NODE);
        keys.key("nth", "its number from `at` on, from 1").required(&mut self.nth, ORDINAL);
    }
}

/// A valid regular expression.
pub const EXPRESSION: Codec<&'static str> =
    Codec { read: |json, _| read_regex(json).map(|pattern| interned(&pattern)), ..INTERNED_TEXT };

/// The keys that name an event filter, each with its description and its codec.
const FILTERS: [(&str, &str, Codec<&str>); 4] = [
    ("coverage", "the name of a coverage point that a node reaches", INTERNED_TEXT),
    ("log", "a regular expression that matches in a line of a node's log", EXPRESSION),
    ("message", "the type of a message that a node sends", INTERNED_TEXT),
    (
        "file",
        "a pattern of paths, such as `*.wal`, on which a node completes an operation",
        PATH_PATTERN,
    ),
];

/// A trigger that counts events, with its keys as a file has them.
#[derive(Clone)]
struct FilterKeys {
    /// The values of [`FILTERS`]. Exactly one is set.
    texts: [Option<&'static str>; 4],
    operation: Option<DiskAction>,
    node: Option<NodeName>,
    nth: u64,
}

impl FilterKeys {
    /// The keys of a trigger that fires at the `nth` event that matches `filter`, on `node` or else
    /// on any node. The slots of `texts` are `coverage`, `log`, `message` and `file`.
    fn of(filter: EventFilter, node: Option<NodeName>, nth: u64) -> Self {
        let (texts, operation) = match filter {
            EventFilter::CoveragePoint(name) => ([Some(name), None, None, None], None),
            EventFilter::Log(expression) => ([None, Some(expression), None, None], None),
            EventFilter::Message(kind) => ([None, None, Some(kind), None], None),
            EventFilter::File(path, operation) => ([None, None, None, Some(path)], operation),
        };
        Self { texts, operation, node, nth }
    }

    /// Builds the trigger, if exactly one slot of `texts` is set: `coverage`, `log`, `message` or
    /// `file`. An error points at `json`.
    fn into_trigger(self, json: &Json) -> Decoded<Trigger> {
        let filter = match (self.texts, self.operation) {
            ([Some(name), None, None, None], None) => EventFilter::CoveragePoint(name),
            ([None, Some(expression), None, None], None) => EventFilter::Log(expression),
            ([None, None, Some(kind), None], None) => EventFilter::Message(kind),
            ([None, None, None, Some(path)], operation) => EventFilter::File(path, operation),
            _ => {
                let hint = "write one of `coverage`, `log`, `message` and `file`; only `file` has \
                    an `operation`";
                return Err(
                    Problem::at(json, "the trigger does not name exactly one event").hint(hint)
                );
            }
        };
        Ok(Trigger::Event { filter, node: self.node, nth: self.nth })
    }
}

impl Object for FilterKeys {
    fn blank() -> Self {
        Self { texts: [None; 4], operation: None, node: None, nth: 1 }
    }

    fn keys(&mut self, keys: &mut Keys<'_>) {
        keys.object(
            "the trigger",
            "The n-th coverage point, line of a log, message, or operation on a file.",
        );

        for ((name, about, codec), text) in FILTERS.into_iter().zip(&mut self.texts) {
            keys.key(name, about).optional(text, codec);
        }

        keys.key("operation", "the kind of operation on the file; any if left out")
            .optional(&mut self.operation, word());
        keys.key("of", "the only node that counts; all if left out")
            .synonyms(&["node", "from", "on"])
            .optional(&mut self.node, NODE_NAME);
        keys.key("nth", "its number from `at` on, from 1; default 1")
            .defaulted(&mut self.nth, ORDINAL);
    }
}

impl Named for DiskAction {
    const TYPE_NAME: &'static str = "operation";
    const NAMES: &'static [(&'static str, Self)] = &[
        ("open", Self::Open),
        ("read", Self::Read),
        ("write", Self::Write),
        ("set-length", Self::SetLength),
        ("sync", Self::Sync),
        ("sync-directory", Self::SyncDirectory),
        ("directory", Self::Directory),
        ("rename", Self::Rename),
        ("remove", Self::Remove),
        ("link", Self::Link),
        ("exchange", Self::Exchange),
        ("set-attribute", Self::SetAttribute),
    ];
}

pub const TRIGGER: Codec<Trigger> = Codec::new(
    || {
        let named = schema::one_of(&names::<Trigger>());
        schema::any_of([
            named,
            schema::variant(DISK_OPERATION),
            schema::variant(ACTION),
            schema_of::<FilterKeys>(),
        ])
    },
    read,
    |trigger, cluster| match *trigger {
        Trigger::DiskOperation(nth) => json!({ "disk-operation": nth }),
        Trigger::Action { node, nth } => {
            json!({ "action": write_object(&NodeAction { node, nth }, cluster) })
        }
        Trigger::Event { filter, node, nth } => {
            write_object(&FilterKeys::of(filter, node, nth), cluster)
        }
        _ => write_named(trigger),
    },
);

/// Reads the event that a fault waits for, such as `"commit"`, `{ "disk-operation": 3 }` or
/// `{ "log": "recovering" }`.
fn read(json: &Json, context: &Context<'_>) -> Decoded<Trigger> {
    if !json.is_object() {
        return read_named(json);
    }
    if FILTERS.iter().any(|(name, ..)| json.get(name).is_some()) {
        return read_object::<FilterKeys>(json, context)?.into_trigger(json);
    }

    // The filters are listed only for the hint of an error.
    let mut variants = vec![DISK_OPERATION, ACTION];
    variants.extend(FILTERS.map(|(name, about, _)| Variant::new(name, schema::text, about, about)));
    match variant(json, "the trigger", &variants)? {
        (key, action) if key == ACTION.key => {
            let NodeAction { node, nth } = read_object(action, context)?;
            Ok(Trigger::Action { node, nth })
        }
        (_, nth) => count(1..=u64::MAX)(nth).map(Trigger::DiskOperation),
    }
}

/// Rejects a trigger that can never fire on real servers, and the target `there` in a fault without
/// a trigger.
pub fn check(
    json: &Json,
    fault: &ConcreteFault,
    trigger: Option<Trigger>,
    context: &Context<'_>,
) -> Decoded<()> {
    if let Some(trigger) = trigger
        && let Some(servers) = context.deployment.get()
        && !servers.has_other_nodes()
        && let Some((reason, hint)) = why_it_never_fires(trigger, servers)
    {
        let problem = format!("this trigger can never fire: {reason}");
        return Err(Problem::at_key(json, "upon", problem).hint(hint));
    }

    if trigger.is_none() && fault.targets().iter().any(|target| target.contains_trigger_node()) {
        let problem =
            "`there` is the node at which a trigger happened, but the fault has no trigger";
        let hint = "add one, such as \"upon\": \"commit\", or name another target";
        return Err(Problem::at(json, problem).hint(hint));
    }
    Ok(())
}

/// The reason why real servers never cause the event that a fault waits for, and a hint; `None` if
/// they may cause it. Coverage points always pass, because programs may declare their own during
/// the run.
fn why_it_never_fires(trigger: Trigger, deployment: &Deployment) -> Option<(String, String)> {
    let role = match trigger {
        Trigger::Election => Role::Candidate,
        Trigger::Leadership => Role::Leader,
        Trigger::Commit | Trigger::Recovery => {
            let hint =
                "wait for a line of their log, as in { \"log\": \"recovering\" }, or for a `file`";
            return Some(("real servers do not report that to elara".into(), hint.into()));
        }
        Trigger::Event { filter: EventFilter::Message(kind), .. } => {
            let known = [&["reply"][..], &PACKET_KINDS].concat();
            let reason = "elara sees only the packets of real servers, and none has this type";
            return (!known.contains(&kind)).then(|| (reason.into(), name_hint(kind, known)));
        }
        _ => return None,
    };

    // Only the log of a real server shows its role.
    let is_logged = deployment.servers.iter().any(|kind| kind.logs_role(role));
    let name = role.name();
    let hint = format!("add \"logs\": {{ \"{name}\": PATTERN }} to a kind in `servers`");
    (!is_logged).then(|| (format!("no log shows a {name}"), hint))
}
