//! Reads the servers that a Rust test runs beside its service.
//!
//! A *recipe* is the value of one entry of `servers`. The recipes are joined to the text of that
//! key, so they are expanded and checked as in a scenario, and an error quotes the user's line.

use elara_base::system::deployment::{CommandLine, Deployment};
use serde_json::json;

use crate::error::{Decoded, Document};
use crate::json::Json;
use crate::keys::Context;
use crate::reading::parse_tree;
use crate::servers::kind::KINDS;
use crate::servers::{SETUP_TIMEOUT_DEFAULT, check_texts};
use crate::{ErrorLocation, ScenarioError, comment};

/// Reads pairs of a name and a recipe: the name of a shipped server, or a JSON object.
///
/// # Errors
/// The first problem, with its key and the fix.
pub fn read_recipes(recipes: &[(&str, String)]) -> Result<Deployment, ScenarioError> {
    let entry = |(name, recipe): &(&str, String)| {
        let is_json = recipe.trim_start().starts_with(['{', '"']);
        let value = if is_json { recipe.clone() } else { json!(recipe).to_string() };
        format!("{}: {value}", json!(name))
    };
    let entries: Vec<String> = recipes.iter().map(entry).collect();
    let text = &format!("{{ \"servers\": {{\n{}\n}} }}", entries.join(",\n"));

    let document = Document { file: "the recipes", text, overrides: &[] };
    let servers = parse_tree(&document, &[])
        .and_then(|mut tree| read(&mut tree).map_err(|problem| document.error(&tree, problem)));
    // The user has never seen this text, so the numbers of its lines mean nothing.
    let (name, _) = recipes.last().expect("there is a recipe");
    let location = ErrorLocation::Code(format!("the server `{name}`"));
    servers.map_err(|error| ScenarioError { location, ..error })
}

fn read(tree: &mut Json) -> Decoded<Deployment> {
    comment::remove(tree)?;
    let kinds = tree.get("servers").expect("the text has this key");
    let deployment = Deployment {
        folder: ".".to_owned(),
        servers: (KINDS.read)(kinds, &Context::new(&[]))?,
        setup_timeout: SETUP_TIMEOUT_DEFAULT,
        // The test is about the service, and not about the first start of its servers.
        is_setup_synced: true,
        client: CommandLine { run: "true".to_owned(), environment: Vec::new() },
        install: tree.get("install").and_then(Json::as_str).map(str::to_owned),
        ..Deployment::default()
    };
    check_texts(tree, &deployment)?;
    Ok(deployment)
}
