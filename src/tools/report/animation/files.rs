//! The view of files: what one node has written to its disk, what of it is synced, and what is
//! lost.

use std::path::Path;

use elara_base::node::disk::{DiskAction, DiskError, DiskFile};
use elara_base::primitives::ids::NodeId;
use elara_base::primitives::sorted::SortedMap;
use elara_base::trace::{Event, Fact};
use elara_base::words::count_of;

use crate::animation::{Painter, PanelHeader, Script, TITLE_HEIGHT, WIDTH, scaled};
use crate::diagram::canvas::Canvas;

const LEFT: i32 = 150;
const ROW: i32 = 17;
const ROWS_MAX: usize = 7;
/// The number of characters of a name that have room.
const NAME_MAX: usize = 21;

/// A file that a node has written.
#[derive(Clone, Debug, Default)]
struct WrittenFile {
    /// Its length, and the length that is durable, in bytes.
    bytes: u64,
    durable: u64,
    state: FileState,
}

/// Whether the content of a file is durable.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum FileState {
    /// Not all of it: a power failure may lose the rest.
    #[default]
    Unsynced,
    /// All of it.
    Synced,
    /// A power failure has lost a part of it, even if more was written since.
    Lost,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Files {
    node: Option<NodeId>,
    name: String,
    written: SortedMap<String, WrittenFile>,
    deleted: u64,
    /// Whether the latest write found no room.
    is_full: bool,
    /// The size of the disk, if it is limited.
    capacity: Option<u64>,
    /// The length of the longest file of the run.
    longest: u64,
    /// The greatest number of files that are drawn at one time.
    rows: usize,
}

impl Files {
    /// The files of the node of the first mistake, or else of the first node that writes.
    pub fn new(script: &Script<'_>) -> Option<Self> {
        let writes = script
            .trace()
            .iter()
            .filter(|event| matches!(event.fact, Fact::Disk { action: DiskAction::Write, .. }));
        let mistake_lane =
            script.scene.explanation.iter().find(|step| step.is_wrong).and_then(|step| step.lane);
        let node = writes
            .filter_map(|event| event.node)
            .min_by_key(|node| (Some(node.index()) != mistake_lane, *node))?;

        let capacity = script.run.overview.disk_capacity;
        let mut view =
            Self { node: Some(node), name: script.words.node(node), capacity, ..Self::default() };

        // A trial pass over the trace measures the panel.
        let mut trial = view.clone();
        for event in script.trace() {
            if trial.observe(event) {
                view.longest =
                    trial.written.values().map(|file| file.bytes).fold(view.longest, u64::max);
                view.rows = view.rows.max(trial.written.len().min(ROWS_MAX));
            }
        }
        (view.rows > 0).then_some(view)
    }
}

/// Shortens a path: an ellipsis replaces its longest run of four or more zeros, and then its start
/// if it is still too long.
fn short_name(path: &str) -> String {
    let zeros = (4..=20).rev().map(|count| "0".repeat(count)).find(|zeros| path.contains(zeros));
    let name = zeros.map_or_else(|| path.to_owned(), |zeros| path.replace(&zeros, "\u{2026}"));
    match name.chars().count().saturating_sub(NAME_MAX) {
        0 => name,
        more => std::iter::once('\u{2026}').chain(name.chars().skip(more + 1)).collect(),
    }
}

fn size(bytes: u64) -> String {
    match bytes {
        ..1_000 => format!("{bytes} B"),
        1_000..10_000_000 => format!("{} kB", (bytes + 500) / 1_000),
        _ => format!("{} MB", bytes / 1_000_000),
    }
}

impl Painter for Files {
    fn header(&self) -> PanelHeader {
        let height = ROW * (self.rows as i32 + 1) + 8;
        PanelHeader { name: "files", title: "Files (dashed: not synced)", height }
    }

    fn observe(&mut self, event: &Event) -> bool {
        let files = &mut self.written;
        match &event.fact {
            _ if event.node != self.node => return false,
            Fact::Disk { action, error, file, .. } => match (file.get(), action, error) {
                (Some(file), _, None) => {
                    self.deleted += u64::from(apply_operation(files, *action, file));
                    self.is_full &= *action != DiskAction::Write;
                    return !matches!(
                        action,
                        DiskAction::Open | DiskAction::Read | DiskAction::Directory
                    );
                }
                // After a failed sync, the unsynced data is gone.
                (Some(file), DiskAction::Sync, _) => {
                    if let Some(written) = files.get_mut(&file.path) {
                        written.lose_unsynced();
                    }
                }
                // Only the first of these errors changes the picture.
                (.., Some(DiskError::Full)) => return !std::mem::replace(&mut self.is_full, true),
                _ => return false,
            },
            // A lying disk may have lost data of any file.
            Fact::DiskLost { was_reported_durable: true, .. } => {
                files.values_mut().for_each(|file| file.state = FileState::Lost);
            }
            Fact::DiskLost { lost, torn, details, .. } if lost + torn > 0 => {
                // Without the details, any file may be the one.
                let is_affected = |path: &str| {
                    details
                        .get()
                        .is_none_or(|failure| failure.losses.iter().any(|loss| loss.path == path))
                };
                for (path, file) in files.iter_mut() {
                    if is_affected(path) {
                        file.lose_unsynced();
                    }
                }
            }
            // The trace does not say which files an older copy has.
            Fact::Wiped | Fact::Restored(_) => files.clear(),
            Fact::Damaged(damaged) => {
                if let Some(file) = files.get_mut(&damaged.path) {
                    file.state = FileState::Lost;
                }
            }
            _ => return false,
        }
        true
    }

    /// Draws a summary with the disk's usage, and then a bar for the size of each file.
    fn draw(&self, canvas: &mut Canvas, _: u64) {
        let total: u64 = self.written.values().map(|file| file.bytes).sum();
        let files = count_of(self.written.len() as u64, "file");
        let summary = format!("{}: {files}, {} deleted", self.name, self.deleted);
        canvas.clipped((8, TITLE_HEIGHT + 10), "small", &summary, LEFT);

        if let Some(capacity) = self.capacity {
            canvas.rect([LEFT, TITLE_HEIGHT, 180, 12], "box", "");
            let used = scaled(total, capacity, 180).max(1);
            let used_class = if self.is_full { "lost solid" } else { "g0" };
            canvas.rect([LEFT, TITLE_HEIGHT, used, 12], used_class, "");
            let (class, text) = if self.is_full {
                ("small bad", "disk full".into())
            } else {
                ("small dim", format!("of {}", size(capacity)))
            };
            canvas.label((LEFT + 186, TITLE_HEIGHT + 10), class, &text);
        }

        // Prefer damaged files, and then the last ones by name, which are usually the newest.
        let mut shown: Vec<_> = self.written.iter().rev().collect();
        shown.sort_by_key(|(_, file)| file.state != FileState::Lost);
        shown.truncate(ROWS_MAX);
        shown.sort_by_key(|(path, _)| *path);

        for (row, (path, file)) in (1..).zip(shown) {
            let y = TITLE_HEIGHT + 6 + ROW * row;
            let (class, remark) = match file.state {
                FileState::Synced => ("ok", ""),
                FileState::Unsynced => ("info", ", not synced"),
                FileState::Lost => ("lost", ", partly lost"),
            };
            canvas.label((8, y + 10), "small dim", &short_name(path));

            let scale = self.capacity.unwrap_or(self.longest);
            let bar_width = scaled(file.bytes, scale, WIDTH - LEFT - 110).max(2);
            let text = size(file.bytes) + remark;
            canvas.rect([LEFT, y, bar_width, ROW - 5], class, &format!("{path}: {text}"));
            let text_class = if class == "lost" { "small bad" } else { "small dim" };
            canvas.label((LEFT + bar_width + 5, y + 10), text_class, &text);
        }
    }
}

impl WrittenFile {
    /// Marks the file as partly lost if its end was not synced.
    fn lose_unsynced(&mut self) {
        if self.bytes > self.durable {
            self.state = FileState::Lost;
        }
    }
}

/// Applies a successful disk operation to the files. Returns whether it deletes a file.
fn apply_operation(
    files: &mut SortedMap<String, WrittenFile>,
    action: DiskAction,
    DiskFile { path, length, new_path, .. }: &DiskFile,
) -> bool {
    match (action, *length, new_path) {
        (DiskAction::Write | DiskAction::SetLength, Some(bytes), _) => {
            let file = files.entry(path.clone()).or_default();
            if bytes == 0 {
                *file = WrittenFile::default(); // it was truncated
            }
            file.bytes = bytes;
            if file.state == FileState::Synced {
                file.state = FileState::Unsynced;
            }
        }
        // A read shows the real length, which a power failure may have changed.
        (DiskAction::Read, Some(bytes), _) => {
            if let Some(file) = files.get_mut(path) {
                file.bytes = bytes;
            }
        }
        // A sync covers what was there when it began.
        (DiskAction::Sync, Some(bytes), _) => {
            let Some(file) = files.get_mut(path) else { return false };
            file.durable = bytes;
            if file.state == FileState::Unsynced && bytes == file.bytes {
                file.state = FileState::Synced;
            }
        }
        (DiskAction::Rename, _, Some(to)) => {
            // The files of a directory move with it.
            let moved: Vec<String> =
                files.keys().filter(|other| Path::new(other).starts_with(path)).cloned().collect();
            for old in moved {
                let file = files.remove(&old).expect("it was just found");
                files.insert(old.replacen(path, to, 1), file);
            }
        }
        (DiskAction::Remove, ..) => return files.remove(path).is_some(),
        _ => {}
    }
    false
}
