//! The files of each node, as its disk operations in the trace describe them.

use serde::Serialize;

use crate::kernel::sorted::SortedMap;
use crate::run::report::{DiskAction, Fact, RunReport};

/// The maximal number of nodes whose files are shown, and of files for each node.
const NODES_MAX: usize = 5;
const FILES_MAX: usize = 12;

/// The files that a node has written.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct NodeFiles {
    /// The node's lane.
    pub lane: u32,
    /// The files, by path. If there are too many, the last ones.
    pub files: Vec<WrittenFile>,
    /// The number of deleted files.
    pub deleted: usize,
}

/// A file that a node has written.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct WrittenFile {
    /// Its path.
    pub path: String,
    /// Its length, in bytes.
    pub bytes: u64,
    /// Whether all of it is durable.
    pub state: FileState,
    /// The length that is durable.
    #[serde(skip)]
    durable: u64,
}

/// Whether the content of a file is durable.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum FileState {
    /// Not all of it: a power failure may lose the rest.
    #[default]
    Unsynced,
    /// All of it.
    Synced,
    /// A power failure has lost a part of it, even if more was written since.
    Lost,
}

/// The files of the nodes at this time.
pub(super) fn disks(run: &RunReport, end_ns: u64) -> Vec<NodeFiles> {
    let mut disks: SortedMap<u32, (SortedMap<String, WrittenFile>, usize)> = SortedMap::new();
    for event in run.recording.trace.iter().take_while(|event| event.at.as_nanos() <= end_ns) {
        let Some(node) = event.node.filter(|node| node.index() < NODES_MAX) else { continue };
        let (files, deleted) = disks.entry(node.0).or_default();
        match event.fact {
            Fact::Disk { action, error: None, .. } => {
                let text = run.recording.texts.get(&event.number).map_or("", String::as_str);
                *deleted += usize::from(apply_operation(files, action, text));
            }
            // After a failed sync, the unsynced data is gone.
            Fact::Disk { action: DiskAction::Sync, .. } => {
                let text = run.recording.texts.get(&event.number).map_or("", String::as_str);
                let path = text.rsplit_once(" (").map_or(text, |(path, _)| path);
                files.get_mut(path).into_iter().for_each(WrittenFile::lose_unsynced);
            }
            // A lying disk may have lost data of any file.
            Fact::DiskLost { was_reported_durable: true, .. } => {
                files.values_mut().for_each(|file| file.state = FileState::Lost);
            }
            Fact::DiskLost { lost, torn, .. } if lost + torn > 0 => {
                files.values_mut().for_each(WrittenFile::lose_unsynced);
            }
            Fact::Wiped => files.clear(),
            _ => {}
        }
    }
    let nodes = disks.into_iter().map(|(lane, (files, deleted))| {
        let first = files.len().saturating_sub(FILES_MAX);
        NodeFiles { lane, files: files.into_values().skip(first).collect(), deleted }
    });
    nodes.filter(|disk| !disk.files.is_empty()).collect()
}

impl WrittenFile {
    /// Marks the file as partly lost if its end was not synced.
    fn lose_unsynced(&mut self) {
        if self.bytes > self.durable {
            self.state = FileState::Lost;
        }
    }
}

/// Applies a successful disk operation to the files. `text` is its description in the trace. Returns whether it deletes a file.
fn apply_operation(
    files: &mut SortedMap<String, WrittenFile>,
    action: DiskAction,
    text: &str,
) -> bool {
    let length = || {
        let (path, length) = text.strip_suffix(" bytes)")?.rsplit_once(" (")?;
        Some((path.to_owned(), length.parse().ok()?))
    };
    match action {
        DiskAction::Write | DiskAction::SetLength => {
            let Some((path, bytes)) = length() else { return false };
            let file = files.entry(path.clone()).or_default();
            if bytes == 0 {
                *file = WrittenFile::default(); // it was truncated
            }
            (file.path, file.bytes) = (path, bytes);
            if file.state == FileState::Synced {
                file.state = FileState::Unsynced;
            }
        }
        // A read shows the real length, which a power failure may have changed.
        DiskAction::Read => {
            let file = length().and_then(|(path, bytes)| Some((files.get_mut(&path)?, bytes)));
            if let Some((file, bytes)) = file {
                file.bytes = bytes;
            }
        }
        // A sync covers what was there when it began.
        DiskAction::Sync => {
            let file = length().and_then(|(path, bytes)| Some((files.get_mut(&path)?, bytes)));
            if let Some((file, bytes)) = file {
                file.durable = bytes;
                if file.state == FileState::Unsynced && bytes == file.bytes {
                    file.state = FileState::Synced;
                }
            }
        }
        DiskAction::Rename => {
            if let Some((from, to)) = text.split_once(" -> ")
                && let Some(file) = files.remove(from)
            {
                files.insert(to.to_owned(), WrittenFile { path: to.to_owned(), ..file });
            }
        }
        DiskAction::Remove => return files.remove(text).is_some(),
        _ => {}
    }
    false
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kernel::ids::{GroupId, NodeId};
    use crate::kernel::time::Instant;
    use crate::report::sample;
    use crate::run::report::Event;

    #[test]
    fn a_power_failure_loses_what_was_not_synced_and_deleted_files_are_counted() {
        let mut run = sample::split_brain();
        let disk = |action| Fact::Disk { action, bytes: 0, error: None };
        let facts = [
            (disk(DiskAction::Write), "log/1 (50 bytes)"),
            (disk(DiskAction::Sync), "log/1 (50 bytes)"),
            (disk(DiskAction::Write), "new (9 bytes)"),
            (disk(DiskAction::Rename), "new -> manifest"),
            (disk(DiskAction::Write), "log/0 (70 bytes)"),
            (disk(DiskAction::Remove), "log/0"),
            (Fact::DiskLost { lost: 1, survived: 0, torn: 0, was_reported_durable: false }, ""),
        ];
        run.recording.trace.clear();
        for (number, (fact, text)) in (1..).zip(facts) {
            let (at, node) = (Instant::from_nanos(number), Some(NodeId(0)));
            run.recording.texts.insert(number, text.to_owned());
            run.recording.trace.push(Event { at, number, cause: 0, node, group: GroupId(0), fact });
        }
        let file = |path: &str, bytes, state, durable| WrittenFile {
            path: path.to_owned(),
            bytes,
            state,
            durable,
        };
        let files =
            vec![file("log/1", 50, FileState::Synced, 50), file("manifest", 9, FileState::Lost, 0)];
        assert_eq!(disks(&run, u64::MAX), [NodeFiles { lane: 0, files, deleted: 1 }]);
    }
}
