//! The key `loses` of a power failure: for each of some nodes, a list of losses.

use elara_base::primitives::ids::NodeId;
use elara_simulation::world::cluster::Cluster;
use elara_simulation::world::fault::Loss;
use serde_json::{Value, json};

use crate::codec::Codec;
use crate::entries::read_entries;
use crate::error::{Decoded, Problem};
use crate::json::{Json, JsonContent, shorten};
use crate::values::{list_of, text};
use crate::{schema, suggest};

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

fn read_losses(json: &Json, cluster: &Cluster) -> Decoded<Vec<(NodeId, Vec<Loss>)>> {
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

fn read_loss(json: &Json) -> Decoded<Loss> {
    let text = text(json)?;
    text.parse().map_err(|hint: String| {
        Problem::at(json, format!("`{}` is not a loss", shorten(text))).hint(hint)
    })
}
