//! Recorded failures as files that users keep: saving one, finding them again, and fitting one to a
//! cluster that has changed since.
//!
//! A record states all that its run has used, also the sizes and the times that elara has derived
//! from the cluster. Correct code may fail with those of its earlier self, so they follow the
//! cluster. What the user's own scenario has stated stays.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use elara_run::RunError;
use elara_run::report::RunReport;
use elara_run::systems::System;
use elara_scenario::{Scenario, ScenarioFile, duration_text};
use serde_json::Value;

/// The keys of a default scenario that depend on the cluster, besides `recovery`.
const DERIVED_KEYS: [&str; 6] = ["cluster", "network", "disk", "workload", "calm", "duration"];

/// Saves a record at this path, or as `NAME-2.json`, `NAME-3.json` and so on if another text is
/// there. Returns the path of the file that has it, and whether that file is new.
///
/// # Errors
/// If the file or its folder cannot be written.
pub fn save(path: &Path, json: &str) -> io::Result<(PathBuf, bool)> {
    path.parent().map_or(Ok(()), fs::create_dir_all)?;
    let stem = path.file_stem().unwrap_or_default().to_string_lossy();

    let has_text =
        |path: &Path| path.is_file() && fs::read(path).is_ok_and(|old| old == json.as_bytes());

    let mut candidate = path.to_owned();
    for number in 2_u64.. {
        // Tests run in parallel, so only the creation can tell that a name is free.
        match File::create_new(&candidate) {
            Ok(mut file) => {
                file.write_all(json.as_bytes()).inspect_err(|_| _ = fs::remove_file(&candidate))?;
                return Ok((candidate, true));
            }
            Err(error) if error.kind() != io::ErrorKind::AlreadyExists => return Err(error),
            Err(_) if has_text(&candidate) => break,
            Err(_) => candidate = path.with_file_name(format!("{stem}-{number}.json")),
        }
    }
    Ok((candidate, false))
}

/// The path itself; or if it is a folder, the JSON files in it and in its subfolders, sorted.
/// Hidden files and folders are skipped.
///
/// # Errors
/// If a folder cannot be read, or there is no such file: a suite that runs nothing must not pass.
pub fn record_files(path: &Path) -> io::Result<Vec<PathBuf>> {
    if !path.is_dir() {
        return Ok(vec![path.to_owned()]);
    }

    let mut files = Vec::new();
    add_files(path, &mut BTreeSet::new(), &mut files)?;
    if files.is_empty() {
        return Err(io::Error::other("it has no .json file; put a recorded failure into it"));
    }
    Ok(files)
}

/// Adds the JSON files below a folder, unless a link has led to it before.
fn add_files(
    folder: &Path,
    seen: &mut BTreeSet<PathBuf>,
    files: &mut Vec<PathBuf>,
) -> io::Result<()> {
    if !seen.insert(folder.canonicalize()?) {
        return Ok(());
    }

    let mut entries = fs::read_dir(folder)?.collect::<io::Result<Vec<_>>>()?;
    entries.retain(|entry| !entry.file_name().as_encoded_bytes().starts_with(b"."));
    entries.sort_by_key(fs::DirEntry::file_name);
    for path in entries.iter().map(fs::DirEntry::path) {
        if path.is_dir() {
            add_files(&path, seen, files)?;
        } else if path.extension().is_some_and(|ending| ending.eq_ignore_ascii_case("json")) {
            files.push(path);
        }
    }
    Ok(())
}

/// The record with the nearest numbers of nodes that a user's cluster now allows, and a clause that
/// says so. `None` if it allows the recorded ones, or if the user has chosen them.
///
/// # Errors
/// If the record needs a node that the cluster no longer has.
pub fn with_present_sizes(
    record: &ScenarioFile,
) -> Result<Option<(ScenarioFile, String)>, RunError> {
    let Scenario { system, cluster, .. } = &record.scenario;
    let states_size = |change: &String| change.trim_start().starts_with("cluster");
    if default_origin(record).is_none_or(|origin| origin.is_fixed("cluster"))
        || system.description.default_changes.iter().any(states_size)
    {
        return Ok(None);
    }

    let kinds = &system.description.kinds;
    let recorded = cluster.kind_sizes();
    let sizes = kinds.iter().zip(&recorded);
    let sizes: Vec<usize> =
        sizes.map(|(kind, &size)| size.clamp(kind.count_min, kind.count_max)).collect();
    if recorded.starts_with(&sizes) {
        return Ok(None);
    }

    let nodes_of = |sizes: &[usize]| match kinds[..] {
        [_] => Value::from(sizes[0]),
        _ => kinds.iter().map(|kind| kind.name).zip(sizes.iter().copied()).collect(),
    };
    let [old, new] = [nodes_of(&recorded), nodes_of(&sizes)];
    let change = format!("the record has {old} nodes, and the cluster now has {new}");
    match record.scenario.set(&format!("cluster.nodes={new}")) {
        Ok(scenario) => Ok(Some((ScenarioFile { scenario, ..record.clone() }, change))),
        Err(error) => Err(RunError::new(format!(
            "{change}, which do not fit it ({}); edit the record, or record the bug again",
            error.problem
        ))),
    }
}

/// The scenario that has found a recorded failure, if that was the default one of a user's cluster.
fn default_origin(record: &ScenarioFile) -> Option<Scenario> {
    let system = &record.scenario.system.description;
    (system.has_default_scenario && record.scenario.name == system.name).then(|| record.origin())?
}

/// The record for a cluster whose default scenario has changed: it waits at least as long as that
/// scenario does now, and searches with its sizes and times. `None` if they have not changed, or if
/// another scenario has found the failure.
///
/// This runs the nodes, to measure their timers.
#[must_use]
pub fn with_present_times(system: &dyn System, record: &ScenarioFile) -> Option<ScenarioFile> {
    let found_by = default_origin(record)?;
    let present = system.default_scenario()?.ok()?;
    let derived =
        |scenario: &Scenario| (scenario.recovery, scenario.duration, scenario.cluster.size());
    if derived(&present) == derived(&found_by) {
        return None;
    }

    let mut followed = record.clone();
    if !found_by.is_fixed("recovery") {
        followed.scenario.recovery = present.recovery.max(found_by.recovery);
    }

    let present = ScenarioFile::from(present).origin_settings()?;
    let origin = followed.annotations.failure.as_mut()?.origin.as_mut()?.as_object_mut()?;
    for key in DERIVED_KEYS.into_iter().filter(|key| !found_by.is_fixed(key)) {
        match present.get(key) {
            Some(value) => origin.insert(key.to_owned(), value.clone()),
            None => origin.remove(key),
        };
    }
    Some(followed)
}

/// The record [with the present times](with_present_times), if its `replay` has missed a deadline
/// that they move; and a clause that says so.
#[must_use]
pub fn with_more_time(
    system: &dyn System,
    record: &ScenarioFile,
    replay: &RunReport,
) -> Option<(ScenarioFile, String)> {
    let mut violations = replay.conclusive_violations();
    if !replay.fails() || !violations.any(|found| found.property.is_liveness()) {
        return None;
    }

    let followed = with_present_times(system, record)?;
    let recovery = followed.scenario.recovery;
    let change = format!("the nodes' timers have changed, so it waits {}", duration_text(recovery));
    (recovery > record.scenario.recovery).then_some((followed, change))
}
