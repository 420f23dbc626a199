//! The nodes of a scenario and their regions.

use std::cell::RefCell;

use elara_base::primitives::ids::NodeId;
use elara_base::primitives::sorted::SortedSet;
use elara_simulation::world::cluster::{Cluster, Region};
use serde_json::json;

use crate::codec::Codec;
use crate::entries::{entries, read_entries};
use crate::error::{Decoded, Problem};
use crate::json::{Json, JsonContent, shorten};
use crate::keys::{Keys, Object};
use crate::schema::{self, reference};
use crate::target::{self, nodes_value};
use crate::values::{count, expected_number, list_of, non_empty_list_of, text};

const NODES_MAX: u64 = 10_000;
const REGIONS_MAX: usize = 1_000;

impl Object for Cluster {
    fn blank() -> Self {
        Self::default()
    }

    fn keys(&mut self, keys: &mut Keys<'_>) {
        keys.object("the cluster", "The nodes, and the regions they are in.");
        keys.key(
            "nodes",
            "the nodes' names, or how many there are (then they are called n1, n2 ..., for \
             programs n0, n1 ...)",
        )
        .synonyms(&["size", "count", "servers", "replicas"])
        .required(&mut self.names, NAMES);
        keys.publish(|context| {
            self.add_other_hosts(context.other_hosts);
            context.nodes.set(self.clone()).expect("a scenario has one cluster");
        });

        keys.key("regions", "the regions, each with its nodes; a node is in at most one")
            .omit_default(&mut self.regions, REGIONS);

        // A file lists only the spared members, and not the hosts that the system adds.
        let (mut spared, hosts): (Vec<_>, Vec<_>) =
            self.spared.iter().partition(|node| self.members().any(|member| member == **node));
        keys.key("spared", "the nodes that the nemesis, and targets such as `any`, leave out")
            .omit_default(&mut spared, SPARED);
        self.spared = [spared, hosts].concat();
    }
}

const NAMES: Codec<Vec<String>> = Codec::new(
    || {
        schema::any_of([
            schema::non_empty_list(&reference("name")),
            schema::number("integer", 1, NODES_MAX),
        ])
    },
    |json, context| {
        let names = read_names(json, context.first_node_number)?;
        match context.other_hosts.iter().find(|host| names.iter().any(|name| name == host.name)) {
            Some(host) => {
                let problem = format!("the system has a host `{}` already", host.name);
                Err(Problem::at(json, problem).hint("list only the nodes of the service"))
            }
            None => Ok(names),
        }
    },
    |names, cluster| json!(names[..names.len() - cluster.other_hosts]),
);

pub const SPARED: Codec<Vec<NodeId>> = Codec::new(
    || schema::list(&reference("name")),
    |json, context| {
        let cluster = context.cluster();
        let named = list_of(target::read_node(cluster))(json)?;
        if named.iter().any(|node| node.index() >= cluster.members().len()) {
            return Err(Problem::at(json, "only nodes of `cluster.nodes` can be spared")
                .hint("leave the other hosts out"));
        }
        if cluster.members().all(|node| named.contains(&node)) {
            return Err(Problem::at(json, "all nodes are spared")
                .hint("leave one out, or remove the nemesis"));
        }

        Ok(cluster.members().filter(|node| named.contains(node)).collect())
    },
    |nodes, cluster| nodes_value(nodes, cluster),
);

pub const REGIONS: Codec<Vec<Region>> = Codec::new(
    || schema::map(None, &schema::non_empty_list(&reference("name"))),
    |json, context| read_regions(json, context.cluster()),
    |regions, cluster| {
        let entry = |region: &Region| (region.name.clone(), nodes_value(&region.nodes, cluster));
        regions.iter().map(entry).collect()
    },
);

/// Reads the names of the nodes. If only their number is given, they count from `first_number`.
fn read_names(json: &Json, first_number: usize) -> Decoded<Vec<String>> {
    if let JsonContent::Number(_) = json.content {
        let size = count(1..=NODES_MAX)(json)?;
        return Ok(Cluster::numbered_from(first_number, size as usize).names);
    }

    let JsonContent::List(items) = &json.content else {
        let mut problem = expected_number(json, "the list of the nodes' names, or their number");
        if json.as_str().is_some() && problem.hint.is_empty() {
            problem = problem.hint(format!("write [{}]", json.sketch()));
        }
        return Err(problem);
    };

    if items.is_empty() {
        return Err(Problem::at(json, "the cluster is empty").hint("declare at least one node"));
    }
    if items.len() as u64 > NODES_MAX {
        let problem = format!("the cluster has {} nodes", items.len());
        return Err(Problem::at(json, problem).hint(format!("the limit is {NODES_MAX}")));
    }

    let mut seen = SortedSet::new();
    for item in items {
        let name = item.as_str().ok_or_else(|| Problem::expected(item, "the name of a node"))?;
        check_name(item.id, "node", name)?;

        if let Some(number) = name.strip_prefix('c')
            && number.parse::<u32>().is_ok()
        {
            let problem = format!("`{name}` is the name of a client in reports");
            return Err(
                Problem::at(item, problem).hint(format!("call the node `c-{number}`, for example"))
            );
        }

        if !seen.insert(name) {
            let problem = format!("the node `{name}` is declared twice");
            return Err(Problem::at(item, problem).hint("keep one of them"));
        }
    }

    items.iter().map(|item| text(item).map(str::to_owned)).collect()
}

/// Reads regions such as `{ "east": ["n1", "n2"] }`. A fault can name a region in the place of a
/// node, so the two must not share a name.
fn read_regions(json: &Json, cluster: &Cluster) -> Decoded<Vec<Region>> {
    let object_name = "the regions, each with its nodes";
    let count = entries(json, object_name)?.len();
    if count > REGIONS_MAX {
        let problem = format!("the cluster has {count} regions");
        return Err(Problem::at(json, problem).hint(format!("the limit is {REGIONS_MAX}")));
    }

    let assigned: RefCell<SortedSet<NodeId>> = RefCell::default();
    read_entries(json, object_name, |entry| {
        check_name(entry.id, "region", &entry.key)?;
        let is_kind = cluster.kinds.iter().any(|kind| kind.name == entry.key);
        if is_kind || cluster.node(&entry.key).is_some() {
            let problem = format!("`{}` is the name of a node already", entry.key);
            return Err(Problem::at_id(entry.id, problem).hint("give the region another name"));
        }

        let nodes = non_empty_list_of(|item| {
            let node = target::read_node(cluster)(item)?;
            if assigned.borrow_mut().insert(node) {
                return Ok(node);
            }
            let problem = format!("the node `{}` is in a region already", cluster.name(node));
            Err(Problem::at(item, problem).hint("a node is in at most one region"))
        })(&entry.value)?;
        Ok(Region { name: entry.key.clone(), nodes })
    })
}

/// Checks a name that the user gives to a node, a region or the like. Names appear in reports and
/// paths, so they must be short and simple. They must also differ from roles such as `leader`.
/// `kind` is the noun for the error, such as "node", and `id` is the JSON value or key that the
/// error points at.
pub fn check_name(id: u32, kind: &str, name: &str) -> Decoded<()> {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-_".contains(&byte);
    let has_valid_start = name.starts_with(|c: char| c.is_ascii_alphanumeric());
    if !has_valid_start || name.len() > 64 || !name.bytes().all(is_allowed) {
        let problem = format!("\"{}\" cannot be the name of a {kind}", shorten(name));
        let hint = "use 1 to 64 letters, digits, `-` and `_`, a letter or digit first";
        return Err(Problem::at_id(id, problem).hint(hint));
    }

    if target::ROLES.iter().any(|(role, ..)| *role == name) {
        let problem = format!("`{name}` cannot be the name of a {kind}: it is a role for faults");
        return Err(Problem::at_id(id, problem).hint("choose another name"));
    }
    Ok(())
}
