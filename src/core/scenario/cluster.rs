//! The nodes of a scenario and their regions.

use std::cell::RefCell;

use elara_base::primitives::ids::NodeId;
use elara_base::primitives::sorted::SortedSet;
use elara_base::system::{Description, NodeKind};
use elara_simulation::world::cluster::{Region, Topology};
use serde_json::{Value, json};

use crate::codec::Codec;
use crate::entries::{entries, read_entries};
use crate::error::{Decoded, Problem};
use crate::json::{Json, JsonContent, shorten};
use crate::keys::{Keys, Object};
use crate::schema::{self, reference};
use crate::suggest::name_hint;
use crate::target::{self, nodes_value};
use crate::values::{count, expected_number, non_empty_list_of, text};

const NODES_MAX: u64 = 10_000;
const REGIONS_MAX: usize = 1_000;

impl Object for Topology {
    fn blank() -> Self {
        Self::default()
    }

    fn keys(&mut self, keys: &mut Keys<'_>) {
        keys.object("the cluster", "The nodes, and the regions they are in.");
        keys.key(
            "nodes",
            "the nodes' names, or how many there are (then they are called n1, n2 ..., for \
             programs n0, n1 ...); with several kinds of nodes, the number of each",
        )
        .synonyms(&["size", "count", "servers", "replicas"])
        .required(&mut self.names, NAMES);
        keys.publish(|context| {
            self.add_kinds(context.kinds);
            self.add_other_hosts(context.other_hosts);
            context.nodes.set(self.clone()).expect("a scenario has one cluster");
        });

        keys.key("regions", "the regions, each with its nodes; a node is in at most one")
            .omit_default(&mut self.regions, REGIONS);
    }
}

/// The key `nodes`: the names of the nodes or their number, or a number for each kind of node. The
/// names must not collide with those of the twins and the other hosts that the system adds.
const NAMES: Codec<Vec<String>> = Codec::new(
    || {
        schema::any_of([
            schema::non_empty_list(&reference("name")),
            schema::number("integer", 1, NODES_MAX),
            schema::map(None, &schema::number("integer", 1, NODES_MAX)),
        ])
    },
    |json, context| {
        let [kind] = context.kinds else { return read_kind_sizes(json, context.kinds) };
        let names = read_names(json, context.first_node_number)?;
        check_size(json, kind, names.len())?;
        if let Some(name) = names.iter().find(|name| kind.twins > 0 && name.ends_with("-twin")) {
            let problem = format!("`{name}` looks like the name of a twin");
            return Err(Problem::at(json, problem).hint("list only the original nodes"));
        }

        let mut taken =
            context.other_hosts.iter().flat_map(|host| [Some(host.name), host.server_kind]);
        match taken.find_map(|host| names.iter().find(|name| host == Some(name))) {
            Some(host) => {
                let problem = format!("the system has a host `{host}` already");
                Err(Problem::at(json, problem).hint("list only the nodes of the service"))
            }
            None => Ok(names),
        }
    },
    |names, cluster| match &cluster.kinds[..] {
        [] | [_] => json!(names[..cluster.members().len()]),
        kinds => kinds.iter().map(|kind| (kind.name.clone(), kind.nodes.len())).collect(),
    },
);

pub const REGIONS: Codec<Vec<Region>> = Codec::new(
    || schema::map(None, &schema::non_empty_list(&reference("name"))),
    |json, context| read_regions(json, context.cluster()),
    |regions, cluster| {
        let entry = |region: &Region| (region.name.clone(), nodes_value(&region.nodes, cluster));
        regions.iter().map(entry).collect()
    },
);

/// Reads the number of nodes of each kind, such as `{ "broker": 3, "controller": 1 }`, and returns
/// their names.
fn read_kind_sizes(json: &Json, kinds: &[NodeKind]) -> Decoded<Vec<String>> {
    let example: Value = kinds.iter().map(|kind| (kind.name, kind.count_max)).collect();
    if !json.is_object() {
        let problem = Problem::expected(json, "the number of nodes of each kind");
        return Err(problem.hint(format!("write {example}")));
    }

    let mut sizes: Vec<usize> = kinds.iter().map(|kind| kind.count_max).collect();
    for entry in entries(json, "the kinds of nodes")? {
        let Some(position) = kinds.iter().position(|kind| kind.name == entry.key) else {
            let problem = format!("the cluster has no kind of node `{}`", shorten(&entry.key));
            let hint = name_hint(&entry.key, kinds.iter().map(|kind| kind.name));
            return Err(Problem::at_id(entry.id, problem).hint(hint));
        };
        sizes[position] = count(1..=NODES_MAX)(&entry.value)? as usize;
        check_size(&entry.value, &kinds[position], sizes[position])?;
    }

    let total: usize = sizes.iter().sum();
    if total as u64 > NODES_MAX {
        let problem = format!("the cluster has {total} nodes");
        return Err(Problem::at(json, problem).hint(format!("the limit is {NODES_MAX}")));
    }
    Ok(Topology::names_of_kinds(kinds, &sizes))
}

/// Rejects more nodes than the system has memory for. `scenario` is the object of the whole file.
pub fn check_size_for(system: &Description, cluster: &Topology, scenario: &Json) -> Decoded<()> {
    let Some(limit) = system.nodes_max.filter(|limit| cluster.size() > *limit) else {
        return Ok(());
    };
    let json = scenario.get("cluster").unwrap_or(scenario);
    let problem = format!("the cluster has {} nodes", cluster.size());
    let hint = format!("the limit for {} is {limit}", system.name);
    Err(Problem::at_key(json, "nodes", problem).hint(hint))
}

/// Rejects a number of nodes with which their kind cannot tolerate the failures that it claims to.
fn check_size(json: &Json, kind: &NodeKind, size: usize) -> Decoded<()> {
    let hint = || format!("use at least {} nodes", kind.count_min);
    kind.check_count(size).map_err(|problem| Problem::at(json, problem).hint(hint()))
}

/// Reads the names of the nodes. If only their number is given, they count from `first_number`.
fn read_names(json: &Json, first_number: usize) -> Decoded<Vec<String>> {
    if let JsonContent::Number(_) = json.content {
        let size = count(1..=NODES_MAX)(json)?;
        return Ok(Topology::numbered_from(first_number, size as usize).names);
    }

    let JsonContent::List(items) = &json.content else {
        let mut problem = expected_number(json, "the list of the nodes' names, or their number");
        if json.as_str().is_some() && problem.hint.is_empty() {
            problem = problem.hint(format!("write [{}]", json.abbreviated()));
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
fn read_regions(json: &Json, cluster: &Topology) -> Decoded<Vec<Region>> {
    let object_name = "the regions, each with its nodes";
    let count = entries(json, object_name)?.len();
    if count > REGIONS_MAX {
        let problem = format!("the cluster has {count} regions");
        return Err(Problem::at(json, problem).hint(format!("the limit is {REGIONS_MAX}")));
    }

    let assigned: RefCell<SortedSet<NodeId>> = RefCell::default();
    read_entries(json, object_name, |entry| {
        check_name(entry.id, "region", &entry.key)?;
        let is_kind = cluster.named_kinds().any(|kind| kind.name == entry.key);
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
