//! `elara merge`: merges the results of the shards of a sweep or a crash test.

pub mod sweeps;

use std::fmt::Display;
use std::path::PathBuf;

use elara_crash_test::report::CrashReport;
use elara_report::Exit;
use elara_report::crash_test::CrashAdvice;
use serde::Deserialize;
use serde_json::value::RawValue;
use serde_json::{Map, Value};

use crate::arguments::sweep::MergeArguments;
use crate::merge::sweeps::ShardReport;
use crate::outputs::CHECKSUM_KEY;
use crate::program::Program;
use crate::{Failure, crash_test, files, sweep};

/// The commands whose results can be merged.
const SWEEP: &str = "sweep";
const CRASH_TEST: &str = "crash-test";

/// The maximal size of all files together. They are all in memory at once.
const SIZE_MAX: u64 = 4 << 30;

/// Merges files. A sweep over several scenarios has a list of documents, so the n-th documents of
/// all files belong together.
pub fn merge(arguments: &MergeArguments, program: &Program<'_>) -> Result<Exit, Failure> {
    let mut files = read_all(&arguments.files)?;
    // Only the report of a crash test has this key, for its crash points.
    if files[0].documents[0].members.contains_key("points") {
        return merge_crash_tests(files, arguments, program);
    }

    let MergeArguments { output, metrics, .. } = arguments;
    let mut rows = sweep::open_outputs(output, metrics)?;
    // Indexed by file, then by sweep. Each run of a sweep has one row.
    let shard_rows: Vec<Vec<Option<Vec<Row>>>> =
        files.iter_mut().map(ShardFile::take_rows).collect();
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
            if sweeps[index].as_ref().map(|rows| rows.len() as u64) != Some(report.runs) {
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
            let mut all: Vec<&Row> =
                shard_rows.iter().flat_map(|sweeps| &sweeps[index]).flatten().collect();
            all.sort_by_key(|row| row.seed);
            for Row { text, .. } in all {
                rows.push(&serde_json::from_str(text.get()).expect("it was parsed for its seed"));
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
        for document in documents {
            let mut members = document.into_report();
            members.shift_remove("elara");
            let report = serde_json::from_value(members.into());
            reports.push(report.map_err(|error| invalid_file_error(&name, CRASH_TEST, &error))?);
        }
    }

    let report = CrashReport::merge(reports).map_err(Failure::Other)?;
    crash_test::finish(&report, &CrashAdvice::default(), &arguments.output, program)
}

/// Reads the files, unless they are too large.
fn read_all(paths: &[PathBuf]) -> Result<Vec<ShardFile>, Failure> {
    let too_large = |path: &PathBuf| {
        Failure::Other(format!(
            "with {}, the files are larger than {} GiB together; split the seeds into several \
             sweeps, and merge each",
            path.display(),
            SIZE_MAX >> 30
        ))
    };

    // Refuse before any file is read, if their sizes are known.
    let mut left = SIZE_MAX;
    for path in paths {
        let size = path.metadata().map_or(0, |file| file.len());
        left = left.checked_sub(size).ok_or_else(|| too_large(path))?;
    }

    let mut left = SIZE_MAX;
    let read = |path: &PathBuf| {
        let text = files::read_text(path, left)?.ok_or_else(|| too_large(path))?;
        left = left.saturating_sub(text.len() as u64);
        ShardFile::parse(path.display().to_string(), &text)
    };
    paths.iter().map(read).collect()
}

/// The documents in a file: at least one.
struct ShardFile {
    name: String,
    documents: Vec<Document>,
}

#[derive(Deserialize)]
#[serde(expecting = "an object")]
struct Document {
    /// One for each run of a sweep. They are most of a file, and stay text: a [`Value`] takes many
    /// times the memory.
    rows: Option<Box<RawValue>>,
    #[serde(flatten)]
    members: Map<String, Value>,
}

impl Document {
    /// The members that belong to the report. The merged runs are judged anew.
    fn into_report(mut self) -> Map<String, Value> {
        self.members.retain(|key, _| key != "verdict" && key != CHECKSUM_KEY);
        self.members
    }
}

struct Row {
    seed: u64,
    text: Box<RawValue>,
}

impl Row {
    fn parse(text: Box<RawValue>) -> Option<Self> {
        let row: Value = serde_json::from_str(text.get()).ok()?;
        Some(Self { seed: row["seed"].as_u64()?, text })
    }
}

impl ShardFile {
    fn parse(name: String, text: &str) -> Result<Self, Failure> {
        let documents = if text.trim_start().starts_with('[') {
            serde_json::from_str(text)
        } else {
            serde_json::from_str(text).map(|document| vec![document])
        };
        let documents = documents.map_err(|error| invalid_file_error(&name, SWEEP, &error))?;
        if documents.is_empty() {
            return Err(invalid_file_error(&name, SWEEP, &"the list is empty"));
        }
        Ok(Self { name, documents })
    }

    /// Removes the rows from the document of each sweep, and returns them; `None` for invalid ones.
    fn take_rows(&mut self) -> Vec<Option<Vec<Row>>> {
        let take = |document: &mut Document| {
            let Some(list) = document.rows.take() else { return Some(Vec::new()) };
            let rows: Vec<Box<RawValue>> = serde_json::from_str(list.get()).ok()?;
            rows.into_iter().map(Row::parse).collect()
        };
        self.documents.iter_mut().map(take).collect()
    }

    fn into_sweeps(self) -> Result<Vec<ShardReport>, Failure> {
        let parse = |document: Document| match serde_json::from_value(document.into_report().into())
        {
            Ok(report) => Ok(ShardReport { file: self.name.clone(), report }),
            Err(error) => Err(invalid_file_error(&self.name, SWEEP, &error)),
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
