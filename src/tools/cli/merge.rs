//! `elara merge`: merges the results of the shards of a sweep or a crash test.

pub mod sweeps;

use std::fmt::Display;
use std::path::Path;

use elara_crash_test::report::CrashReport;
use elara_report::Exit;
use elara_report::crash_test::CrashAdvice;
use serde_json::Value;

use crate::arguments::sweep::MergeArguments;
use crate::merge::sweeps::ShardReport;
use crate::program::Program;
use crate::{Failure, crash_test, files, sweep};

/// The commands whose results can be merged.
const SWEEP: &str = "sweep";
const CRASH_TEST: &str = "crash-test";

/// Merges files. A sweep over several scenarios has a list of documents, so the n-th documents of
/// all files belong together.
pub fn merge(arguments: &MergeArguments, program: &Program<'_>) -> Result<Exit, Failure> {
    let mut files: Vec<ShardFile> =
        arguments.files.iter().map(|path| ShardFile::read(path)).collect::<Result<_, _>>()?;
    // Only the report of a crash test has this key, for its crash points.
    if files[0].documents[0].get("points").is_some() {
        return merge_crash_tests(files, arguments, program);
    }

    let MergeArguments { output, metrics, .. } = arguments;
    let mut rows = sweep::open_outputs(output, metrics)?;
    // Indexed by file, then by sweep. Each run of a sweep has one row.
    let shard_rows: Vec<Vec<Vec<Value>>> = files.iter_mut().map(ShardFile::take_rows).collect();
    let sweeps_by_file: Vec<Vec<ShardReport>> =
        files.into_iter().map(ShardFile::into_sweeps).collect::<Result<_, _>>()?;

    let scenario_count = sweeps_by_file[0].len();
    if let Some(index) = sweeps_by_file.iter().position(|sweeps| sweeps.len() != scenario_count) {
        let one = arguments.files[0].display();
        let other = arguments.files[index].display();
        let message = format!(
            "{one} and {other} have different numbers of scenarios or settings; merge the shards \
             of one sweep"
        );
        return Err(Failure::Other(message));
    }

    let mut merged = Vec::new();
    for index in 0..scenario_count {
        let shards: Vec<ShardReport> =
            sweeps_by_file.iter().map(|sweeps| sweeps[index].clone()).collect();
        let report = sweeps::merge(&shards).map_err(Failure::Other)?;

        for (ShardReport { file, report }, sweeps) in shards.iter().zip(&shard_rows) {
            let rows = &sweeps[index];
            if rows.len() as u64 != report.runs || !rows.iter().all(|row| row["seed"].is_u64()) {
                return Err(invalid_file_error(
                    file,
                    SWEEP,
                    &"`rows` does not have a row for each run",
                ));
            }
        }
        if let Some(notice) = sweeps::fingerprint_notice(&shards) {
            program.terminal.notice(&notice);
        }

        if let Some(rows) = &mut rows {
            let mut all: Vec<&Value> =
                shard_rows.iter().flat_map(|sweeps| &sweeps[index]).collect();
            all.sort_by_key(|row| row["seed"].as_u64());
            for row in all {
                rows.push(row);
            }
            rows.end_sweep();
        }
        merged.push(report);
    }

    let mut printed = Ok(());
    // Each scenario has a report for each setting of `--vary`, in the same order. So the next
    // scenario begins where the first setting comes again.
    for settings in merged.chunk_by(|_, next| next.setting != merged[0].setting) {
        printed = printed.and(sweep::print_text(settings, output, metrics, program));
    }
    // A merge has no traces, so its page shows no example runs.
    printed.and(sweep::finish(&merged, &[], rows.as_ref(), output, metrics))
}

/// Merges the shards of a crash test, and writes and prints the result as `crash-test` would.
fn merge_crash_tests(
    files: Vec<ShardFile>,
    arguments: &MergeArguments,
    program: &Program<'_>,
) -> Result<Exit, Failure> {
    if arguments.metrics.csv.is_some() || arguments.metrics.plot.is_some() {
        return Err(Failure::Other(
            "a crash test has no metrics; leave out --csv and --plot".into(),
        ));
    }

    let mut reports = Vec::new();
    for ShardFile { name, documents } in files {
        for mut document in documents {
            // These two keys belong to the document, not to the report.
            if let Some(members) = document.as_object_mut() {
                members.retain(|key, _| key != "elara" && key != "verdict");
            }
            let report = serde_json::from_value(document);
            reports.push(report.map_err(|error| invalid_file_error(&name, CRASH_TEST, &error))?);
        }
    }

    let report = CrashReport::merge(reports).map_err(Failure::Other)?;
    crash_test::finish(&report, &CrashAdvice::default(), &arguments.output, program)
}

/// The documents in a file: at least one.
struct ShardFile {
    name: String,
    documents: Vec<Value>,
}

impl ShardFile {
    fn read(path: &Path) -> Result<Self, Failure> {
        let name = path.display().to_string();
        let value = serde_json::from_str(&files::read_text(path)?);
        let documents = match value.map_err(|error| invalid_file_error(&name, SWEEP, &error))? {
            Value::Array(documents) => documents,
            document => vec![document],
        };
        if documents.is_empty() {
            return Err(invalid_file_error(&name, SWEEP, &"the list is empty"));
        }
        Ok(Self { name, documents })
    }

    /// Removes the rows, one for each run, from the document of each sweep, and returns them. The
    /// rest of a document can then be parsed as a report.
    fn take_rows(&mut self) -> Vec<Vec<Value>> {
        let take =
            |document: &mut Value| match document.as_object_mut()?.shift_remove(sweep::ROWS_KEY)? {
                Value::Array(rows) => Some(rows),
                _ => None,
            };
        self.documents.iter_mut().map(|document| take(document).unwrap_or_default()).collect()
    }

    fn into_sweeps(self) -> Result<Vec<ShardReport>, Failure> {
        let parse = |mut document: Value| {
            // The merged runs are judged anew.
            if let Some(members) = document.as_object_mut() {
                members.shift_remove("verdict");
            }
            match serde_json::from_value(document) {
                Ok(report) => Ok(ShardReport { file: self.name.clone(), report }),
                Err(error) => Err(invalid_file_error(&self.name, SWEEP, &error)),
            }
        };
        self.documents.into_iter().map(parse).collect()
    }
}

/// The error for a file that is not a result of this command.
fn invalid_file_error(file: &str, command: &str, problem: &dyn Display) -> Failure {
    let noun = command.replace('-', " ");
    let hint = format!("name a file that `elara {command} --out FILE` wrote");
    Failure::Other(format!("{file} is not the result of a {noun}: {problem}; {hint}"))
}
