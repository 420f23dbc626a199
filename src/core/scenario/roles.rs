//! The key `roles`: names for the nodes that a target means at one moment.

use elara_base::primitives::time::Instant;
use elara_simulation::world::cluster::{NamedRole, NodeName, Topology};
use elara_simulation::world::fault::Target;

use crate::cluster::check_name;
use crate::codec::{Codec, TIME, read_object, schema_of, write_object};
use crate::entries::entries;
use crate::error::{Decoded, Problem};
use crate::json::Json;
use crate::keys::{Context, Keys, Object};
use crate::overrides::value_at;
use crate::target::{self, TARGET};
use crate::values::time_text;
use crate::{Scenario, schema};

const ROLES_MAX: usize = 100;

impl Object for NamedRole {
    fn blank() -> Self {
        Self { name: String::new(), at: Instant::ZERO, target: Target::Leader }
    }

    fn keys(&mut self, keys: &mut Keys<'_>) {
        keys.object("the role", "A name for the nodes that a target means at one moment.");
        keys.key("is", "the target, such as `leader`")
            .synonyms(&["role", "target"])
            .required(&mut self.target, TARGET);
        keys.key("at", "when the name gets its nodes; default 0s").defaulted(&mut self.at, TIME);
    }
}

pub const NAMED_ROLES: Codec<Vec<NamedRole>> = Codec::new(
    || schema::map(None, &schema_of::<NamedRole>()),
    read_roles,
    |roles, cluster| {
        roles.iter().map(|role| (role.name.clone(), write_object(role, cluster))).collect()
    },
);

/// A node, or a named role that stands for one.
pub const NODE_NAME: Codec<NodeName> = Codec::new(
    schema::text,
    |json, context| match target::read(context.cluster())(json) {
        Ok(role @ Target::Role(index)) if is_single(&role, context.cluster()) => {
            Ok(NodeName::Role(index))
        }
        // Any other target that is resolved only during the run, such as `leader`.
        Ok(role) if role.nodes(context.cluster()).is_none() => {
            let hint = "name a node, or one of the `roles` that stands for a single node";
            Err(Problem::expected(json, "one node").hint(hint))
        }
        _ => target::read_node(context.cluster())(json).map(NodeName::Fixed),
    },
    |name, cluster| match *name {
        NodeName::Fixed(node) => target::node_value(node, cluster),
        NodeName::Role(role) => target::write(&Target::Role(role), cluster),
    },
);

/// Whether a target always stands for a single node.
fn is_single(target: &Target, cluster: &Topology) -> bool {
    match target {
        Target::Role(role) => is_single(&cluster.roles[*role as usize].target, cluster),
        Target::Region(_)
        | Target::List(_)
        | Target::All
        | Target::Majority
        | Target::Minority
        | Target::Most => false,
        _ => true,
    }
}

/// Whether a node, a region, a kind of server or a role has this name.
fn is_taken(name: &str, cluster: &Topology) -> bool {
    cluster.names.iter().any(|node| node == name)
        || cluster.regions.iter().chain(cluster.named_kinds()).any(|group| group.name == name)
        || cluster.roles.iter().any(|role| role.name == name)
}

/// Reads the user's names for nodes that are chosen during the run. For example,
/// `{ "old": { "is": "leader", "at": "2s" } }` binds the name `old` to the leader at 2 s.
fn read_roles(json: &Json, context: &Context<'_>) -> Decoded<Vec<NamedRole>> {
    let mut cluster = context.cluster().clone();
    for entry in entries(json, "the roles, each with its name")? {
        let name = entry.key.clone();
        check_name(entry.id, "role", &name)?;

        // The target of a role may name the roles before it.
        let so_far = Context { nodes: cluster.clone().into(), ..Context::new(context.systems) };
        let role: NamedRole = read_object(&entry.value, &so_far)?;

        let (problem, hint) = if is_taken(&name, &cluster) {
            ("has a name that is taken", "choose another name")
        } else if cluster.roles.last().is_some_and(|last| role.at < last.at) {
            ("is bound before the role above it", "list the roles in the order of their times")
        } else if role.target.contains_trigger_node() {
            ("has no trigger, so `there` means nothing", "name another target")
        } else if cluster.roles.len() == ROLES_MAX {
            ("is one too many", "remove it, and those after it")
        } else {
            cluster.roles.push(NamedRole { name, ..role });
            continue;
        };
        return Err(Problem::at_id(entry.id, format!("the role `{name}` {problem}")).hint(hint));
    }
    Ok(cluster.roles)
}

impl Scenario {
    /// Rejects a role that is bound after its use, or after the run. A role is a name that gets its
    /// nodes at a stated time, such as "the leader at 2 s", and means nothing before then.
    pub(super) fn check_role_times(&self, json: &Json) -> Decoded<()> {
        for (index, NamedRole { name, at, .. }) in (0..).zip(&self.cluster.roles) {
            let mut script = self.workload.script.iter().flatten();
            let fault =
                self.faults.iter().position(|fault| fault.at < *at && fault.names_role(index));
            let entry =
                script.position(|entry| entry.at < *at && entry.to == Some(NodeName::Role(index)));
            let earlier = match (fault, entry) {
                (Some(fault), _) => format!("faults[{fault}] needs it"),
                (_, Some(entry)) => format!("workload.script[{entry}] needs it"),
                _ if *at > Instant::ZERO + self.duration => "the end of `duration`".to_owned(),
                _ => continue,
            };

            let time_json = value_at(json, &format!("roles.{name}.at")).unwrap_or(json);
            let problem = format!("`{name}` is bound at {}, after {earlier}", time_text(*at));
            return Err(Problem::at(time_json, problem).hint("bind it earlier"));
        }
        Ok(())
    }
}
