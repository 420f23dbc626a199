//! `elara merge`: merges the results of a sweep's shards.

use std::path::Path;

use elara_explore::merge::{self, ShardReport};
use elara_explore::summary::SweepReport;
use elara_report::Exit;
use serde_json::Value;

use crate::arguments::sweep::MergeArguments;
use crate::program::Program;
use crate::{Failure, files, sweep};

/// Merges files. A sweep over several scenarios has a list of documents, so the n-th documents of all files belong together.
pub fn merge(arguments: &MergeArguments, program: &Program<'_>) -> Result<Exit, Failure> {
    let files: Vec<Vec<ShardReport>> =
        arguments.files.iter().map(|path| read(path)).collect::<Result<_, _>>()?;
    let scenario_count = files[0].len();
    if let Some(other) = files.iter().position(|shards| shards.len() != scenario_count) {
        let [one, other] = [0, other].map(|index| arguments.files[index].display());
        let message = format!(
            "{one} and {other} have different numbers of scenarios; merge the shards of one sweep"
        );
        return Err(Failure::Other(message));
    }
    let mut merged = Vec::new();
    for index in 0..scenario_count {
        let shards: Vec<ShardReport> = files.iter().map(|shards| shards[index].clone()).collect();
        let report = merge::merge(&shards).map_err(Failure::Other)?;
        sweep::print_text(&report, &arguments.output, program)?;
        merged.push(report);
    }
    sweep::finish(&merged, &[], &arguments.output)
}

fn read(path: &Path) -> Result<Vec<ShardReport>, Failure> {
    let file = path.display().to_string();
    let invalid = |problem: String| {
        let hint = "name a file that `elara sweep --out FILE` wrote";
        Failure::Other(format!("{file} is not the result of a sweep: {problem}; {hint}"))
    };
    let text = files::read_text(path)?;
    let value: Value = serde_json::from_str(&text).map_err(|error| invalid(error.to_string()))?;
    let documents = match value {
        Value::Array(documents) => documents,
        document => vec![document],
    };
    if documents.is_empty() {
        return Err(invalid("the list is empty".into()));
    }
    let parse_shard = |document: Value| {
        // Another version may use the same names for other data.
        let own_version = env!("CARGO_PKG_VERSION");
        match document.get("elara").and_then(Value::as_str) {
            Some(version) if version != own_version => Err(Failure::Other(format!(
                "{file} was written by elara {version}, this is {own_version}; merge it with that version"
            ))),
            _ => serde_json::from_value::<SweepReport>(document)
                .map(|report| ShardReport { file: file.clone(), report })
                .map_err(|error| invalid(error.to_string())),
        }
    };
    documents.into_iter().map(parse_shard).collect()
}
