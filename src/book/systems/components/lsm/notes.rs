//! Notes for the trace about runs (the sorted files of an LSM tree) and keys. They show from which
//! run a wrong answer came.
//!
//! A note may be *contradicted by* a fact that shows its decision to be wrong. Reports print both.

use std::cmp::Reverse;
use std::rc::Rc;

use elara_base::history::Value;
use elara_base::node::note::{Note, NoteKind};
use elara_base::node::state::{SHOWN_KEYS_MAX, ShownState};
use elara_base::primitives::sorted::SortedSet;
use elara_base::primitives::text::Text;
use elara_patterns::bloom_filter::KeyHash;
use elara_patterns::manifest::FileNumber;
use elara_patterns::sequence_numbers::KeyVersion;

use crate::components::codec::Reader;
use crate::components::lsm::run::Run;

fn format_runs(file_numbers: &[u64]) -> String {
    match file_numbers {
        [] => "nothing".into(),
        [one] => format!("run {one}"),
        all => {
            let all: Vec<String> = all.iter().map(ToString::to_string).collect();
            format!("runs {}", all.join(", "))
        }
    }
}

fn file_numbers<'a>(runs: impl IntoIterator<Item = &'a Rc<Run>>) -> Vec<u64> {
    runs.into_iter().map(|run| run.number.0).collect()
}

/// Decodes a key or a value. Bytes that are not an encoded [`Value`] are shown as text.
fn decode(bytes: &[u8]) -> Value {
    let value = Reader::new(bytes).value();
    value.unwrap_or_else(|| String::from_utf8_lossy(bytes).as_ref().into())
}

/// A change of a key, in a few characters.
pub(super) fn format_change(key: &[u8], value: Option<&[u8]>) -> String {
    let key = decode(key);
    match value {
        Some(value) => format!("k{key}={}", decode(value)),
        None => format!("k{key} tombstone"),
    }
}

/// Shows the records of the latest append to the log.
pub(super) fn wrote(records: impl Iterator<Item = String>) -> Note {
    let records: Vec<String> = records.take(SHOWN_KEYS_MAX).collect();
    let text = Text::from("writes records, starting with ").quote(records.join(", "));
    Note::from(text).showing(ShownState::Wrote { records })
}

/// Shows the level and the records of the run that was just written.
pub(super) fn wrote_run(level: u8, records: impl Iterator<Item = String>) -> Note {
    let records: Vec<String> = records.take(SHOWN_KEYS_MAX).collect();
    let text = Text::from(format!("writes a run in level {level}, starting with "));
    Note::from(text.quote(records.join(", "))).showing(ShownState::WroteSorted { level, records })
}

/// A note about a key. `contradicted_by` is shown only if there are `files` that contradict the
/// decision.
fn key_note(text: String, key: Value, files: Vec<u64>, contradicted_by: String) -> Note {
    let contradicted_by = if files.is_empty() { String::new() } else { contradicted_by };
    Note::from(text).contradicted_by(contradicted_by).about(key).files(files)
}

pub(super) fn flushed(runs: &[Rc<Run>]) -> Note {
    let files = file_numbers(runs);
    let text = format!("writes its memtable to {}", format_runs(&files));
    Note::from(text).kind(NoteKind::Files).files(files)
}

pub(super) fn merged(inputs: &[Rc<Run>], outputs: &[Rc<Run>]) -> Note {
    let from = file_numbers(inputs);
    let to = file_numbers(outputs);
    let text = format!("merges {} into {}", format_runs(&from), format_runs(&to));
    Note::from(text).kind(NoteKind::Files).files([from, to].concat())
}

/// The live runs after a start. The manifest should contain all of them.
pub(super) fn opened(runs: &[Rc<Run>], manifest: &SortedSet<FileNumber>) -> Note {
    let note = Note::from(format!("starts with {}", format_runs(&file_numbers(runs))));
    let unknown = file_numbers(runs.iter().filter(|run| !manifest.contains(&run.number)));
    if unknown.is_empty() {
        return note;
    }

    let contradicted_by =
        format!("its manifest has removed {} (the files still exist)", format_runs(&unknown));
    note.contradicted_by(contradicted_by).files(unknown)
}

/// A note that a merge or a flush has dropped a version that is still needed. `older` are the runs
/// that may hold an older version, which then reappears.
pub(super) fn dropped<'a>(
    version: &KeyVersion<'_>,
    older: impl Iterator<Item = &'a Rc<Run>>,
) -> Note {
    let kind = if version.value.is_none() { "deletion" } else { "newest value" };
    let key = decode(version.key);
    let older = file_numbers(older.filter(|run| may_have(run, version.key)));
    let contradicted_by = format!("{} may have an older value of it", format_runs(&older));
    key_note(format!("drops the {kind} of key {key}"), key, older, contradicted_by)
}

fn may_have(run: &Run, key: &[u8]) -> bool {
    run.covers(key) && run.filter().may_contain(KeyHash::of(key))
}

/// A note on a lookup of the key `wanted`, which has `read` some of `all` runs. It points out two
/// mistakes: reading a run that its bloom filter rules out, and skipping a newer run.
pub(super) fn lookup(wanted: &[u8], all: &[Rc<Run>], read: &[&Rc<Run>], is_found: bool) -> Note {
    let name = decode(wanted);
    let needlessly_read = file_numbers(read.iter().copied().filter(|run| !may_have(run, wanted)));
    let is_plain_hit = is_found && needlessly_read.is_empty();

    let last = match read.last() {
        Some(last) if is_plain_hit => last,
        _ => {
            let contradicted_by =
                format!("{} of the bloom filters had excluded it", needlessly_read.len());
            let read = format_runs(&file_numbers(read.iter().copied()));
            let result = if is_found { "it in the last" } else { "no value" };
            let text = format!("looks for key {name} in {read}, and finds {result}");
            return key_note(text, name, needlessly_read, contradicted_by);
        }
    };

    // The value may be stale if the search skipped a newer run.
    let is_skipped_and_newer = |run: &&Rc<Run>| {
        let is_earlier_in_search =
            (run.level(), Reverse(run.newest())) < (last.level(), Reverse(last.newest()));
        is_earlier_in_search
            && may_have(run, wanted)
            && read.iter().all(|read| read.number != run.number)
    };
    let newer = file_numbers(all.iter().filter(is_skipped_and_newer));
    let contradicted_by = format!("{} may have a newer one", format_runs(&newer));
    let text = format!("finds the value of key {name} in run {}", last.number.0);
    key_note(text, name, newer, contradicted_by)
}
