//! The view of files in a lesson: the records in each file that it has a label for.
//!
//! Their contents are from [`ShownState::Wrote`] and [`ShownState::WroteSorted`]. If the run has no
//! such notes, they are the indexes of the entries and snapshots that the node claims.
//!
//! A *level* is that of an LSM tree, and holds sorted files.

mod file;
mod layout;

use elara_base::claim::Claim;
use elara_base::node::disk::{DiskAction, DiskError, DiskFile};
use elara_base::node::state::ShownState;
use elara_base::primitives::ids::NodeId;
use elara_base::primitives::sorted::SortedMap;
use elara_base::trace::{Event, Fact};

use crate::animation::keys::shown_state;
use crate::animation::lesson::Labels;
use crate::animation::records::file::{FilePresence, RecordFile, RecordState};
use crate::animation::records::layout::{LEFT, RIGHT, ROW};
use crate::animation::{Painter, PanelHeader, Script, TITLE_HEIGHT, WIDTH, scaled};
use crate::diagram::canvas::Canvas;

/// The room above each level, for the name of the step that fills it.
const LEVEL_GAP: i32 = 15;

pub(super) struct FileRecords {
    node: NodeId,
    name: String,
    labels: Labels,
    files: SortedMap<String, RecordFile>,
    /// The labels of the levels that the run ever fills.
    levels: SortedMap<u8, String>,
    /// The level of the latest sorted file, until the next request.
    filled_level: Option<u8>,
    /// Whether only one file of the run has a label, which leaves room for a close-up.
    has_one_file: bool,
    /// The path of the latest write.
    written: String,
    /// The claimed entries that are not written yet; `None` if notes show the records.
    claimed: Option<Vec<String>>,
    /// Whether the latest handler is that of a request or of the start, and so not background work.
    is_serving: bool,
    capacity: Option<u64>,
    is_full: bool,
    height: i32,
}

impl FileRecords {
    /// The view of the first node that uses its disk, before the first event. Its layout has room
    /// for all that the run writes. `None` if the run has no lesson, or no file to draw.
    pub fn new(script: &Script<'_>) -> Option<Self> {
        let lesson = script.lesson()?;
        let has_notes = script.trace().iter().filter_map(shown_state).any(|(_, state)| {
            matches!(state, ShownState::Wrote { .. } | ShownState::WroteSorted { .. })
        });
        let node =
            script.trace().iter().find(|event| matches!(event.fact, Fact::Disk { .. }))?.node?;

        let blank = || Self {
            node,
            name: script.words.node(node),
            labels: Labels::new(&lesson.variables),
            files: SortedMap::new(),
            levels: SortedMap::new(),
            filled_level: None,
            has_one_file: false,
            written: String::new(),
            claimed: (!has_notes).then(Vec::new),
            is_serving: false,
            capacity: script.run.overview.disk_capacity,
            is_full: false,
            height: 0,
        };

        // The state at the end of the run decides the layout.
        let mut at_end = blank();
        for event in script.trace() {
            at_end.observe(event);
        }
        let has_one_file = at_end.files.values().filter(|file| file.label.is_some()).count() == 1;
        let laid_out =
            |height| Self { levels: at_end.levels.clone(), has_one_file, height, ..blank() };

        // Each frame is drawn once and thrown away, to find the height of the tallest.
        let mut trial = laid_out(0);
        let mut height = 0;
        for event in script.trace() {
            if trial.observe(event) {
                height = height.max(trial.draw_files(&mut Canvas::default(), 0));
            }
        }
        (height > 0).then(|| laid_out(height))
    }

    /// Applies a successful disk operation. Returns whether its file is drawn.
    fn apply(&mut self, action: DiskAction, operation: &DiskFile) -> bool {
        let DiskFile { path, length, new_path, .. } = operation;
        let mut file = self.files.remove(path).unwrap_or_default();

        match (action, *length) {
            (DiskAction::Write | DiskAction::SetLength, Some(bytes)) => {
                // The first write to a log is its header, so entries come only with a write that
                // extends a file which was not empty.
                let has_entries = (1..bytes).contains(&file.bytes);
                file.resize(bytes);
                self.is_full = false;
                self.written.clone_from(path);
                if has_entries && let Some(claimed) = &mut self.claimed {
                    file.add(&std::mem::take(claimed), RecordState::Unsynced);
                }
            }
            (DiskAction::Sync, Some(bytes)) => file.sync(bytes),
            (DiskAction::Read, bytes) => {
                file.is_read |= self.is_serving;
                // A power failure may have changed the length, or undone a deletion.
                file.bytes = bytes.unwrap_or(file.bytes);
                file.presence = FilePresence::Present;
            }
            (DiskAction::Rename, _) => self.written = new_path.clone().unwrap_or_default(),
            (DiskAction::Remove, _) => file.delete(),
            _ => {}
        }

        // After a rename, the file is stored under its new path.
        let path = new_path.as_ref().unwrap_or(path);
        file.label = self.labels.of(&format!("{}: {path}", self.name));
        let is_drawn = file.label.is_some();
        self.files.insert(path.clone(), file);
        is_drawn
    }

    /// Adds the records of a note to the file of the latest write; `None` if it shows none.
    fn add_shown(&mut self, event: &Event) -> Option<()> {
        let (level, records) = match shown_state(event)?.1 {
            ShownState::Wrote { records } => (None, records),
            ShownState::WroteSorted { level, records } => (Some(*level), records),
            _ => return None,
        };

        let file = self.files.get_mut(&self.written)?;
        file.add(records, RecordState::Unsynced);
        if let Some(level) = level
            && let Some(label) = self.labels.of(&format!("{}: level {level}", self.name))
        {
            self.levels.insert(level, label);
            file.level = Some(level);
            self.filled_level = Some(level);
        }
        Some(())
    }

    /// The files to draw in a level, or outside all levels.
    fn files_in(&self, level: Option<u8>) -> impl Iterator<Item = &RecordFile> {
        self.files.values().filter(move |file| {
            file.level == level && file.label.is_some() && file.presence != FilePresence::Hidden
        })
    }

    /// Draws the files from `y` downwards, and returns where they end.
    fn draw_files(&self, canvas: &mut Canvas, mut y: i32) -> i32 {
        let draw_file = if self.has_one_file { layout::draw_close_up } else { layout::draw_row };
        for file in self.files_in(None) {
            // An empty file may be a sorted one whose level is not known yet.
            if self.levels.is_empty() || !file.records.is_empty() {
                y = draw_file(canvas, file, y);
            }
        }

        for (&level, label) in &self.levels {
            if self.filled_level == Some(level) {
                let step = if level == 0 { "\u{2193} flush" } else { "\u{2193} compaction" };
                canvas.centred((WIDTH / 2, y + 11), "small warm", step);
            }
            let files: Vec<&RecordFile> = self.files_in(Some(level)).collect();
            y = layout::draw_level(canvas, label, &files, y + LEVEL_GAP);
        }
        y
    }

    /// Draws the disk space that the labelled files use, out of the space that the others leave.
    fn draw_usage(&self, canvas: &mut Canvas, capacity: u64) {
        let [used, hidden] = [true, false].map(|is_drawn| {
            let files = self.files.values().filter(|file| file.label.is_some() == is_drawn);
            files.map(|file| file.bytes).sum::<u64>()
        });
        let used_width = scaled(used, capacity.saturating_sub(hidden), RIGHT - LEFT);

        let y = TITLE_HEIGHT;
        canvas.label((8, y + 11), "small", "disk space");
        canvas.rect([LEFT, y, RIGHT - LEFT, 13], "box", "");
        canvas.rect([LEFT, y, used_width, 13], if self.is_full { "lost solid" } else { "g0" }, "");
        canvas.label((RIGHT + 6, y + 11), "small bad", if self.is_full { "full" } else { "" });
    }

    const fn usage_height(&self) -> i32 {
        if self.capacity.is_some() { ROW } else { 0 }
    }
}

impl Painter for FileRecords {
    fn header(&self) -> PanelHeader {
        let height = self.usage_height() + self.height + 4;
        PanelHeader { name: "files", title: "Files on disk (dashed: not synced yet)", height }
    }

    /// Updates the files from an event, and returns whether the picture may have changed.
    fn observe(&mut self, event: &Event) -> bool {
        match &event.fact {
            _ if event.node != Some(self.node) => return false,
            Fact::Requested(_) | Fact::Claimed(Claim::Recovering) => {
                self.is_serving = true;
                self.filled_level = None;
                self.files.values_mut().for_each(RecordFile::clear_remarks);
            }
            // Recovery has found a torn tail in the log that it has read.
            Fact::Covered("wal.torn-tail-cut") => {
                let read = self.files.values_mut().filter(|file| file.is_read);
                read.for_each(RecordFile::reject_torn);
            }
            Fact::TimerFired { .. } => {
                self.is_serving = false;
                return false;
            }
            Fact::Disk { error: Some(DiskError::Full), .. } => self.is_full = true,
            Fact::Disk { action, error: None, file, .. } => {
                return file.get().is_some_and(|file| self.apply(*action, file));
            }
            // Without notes, the claims stand for the records. Appended entries wait for the next
            // write, but those of a replay are on disk already.
            Fact::Claimed(claim) => {
                match (claim, &mut self.claimed, self.files.get_mut(&self.written)) {
                    (Claim::Append { index, .. }, Some(claimed), _) => {
                        claimed.push(format!("#{}", index.0));
                    }
                    (Claim::Recovered { .. }, Some(claimed), _) => claimed.clear(),
                    (Claim::Snapshot { index, .. }, Some(_), Some(file))
                        if file.records.is_empty() =>
                    {
                        file.add(&[format!("the state after #{}", index.0)], RecordState::Synced);
                    }
                    _ => return false,
                }
            }
            Fact::DiskLost { details, .. } => {
                for loss in details.get().into_iter().flat_map(|details| &details.losses) {
                    if let Some(file) = self.files.get_mut(&loss.path) {
                        file.lose(&loss.part);
                    }
                }
            }
            _ => return self.add_shown(event).is_some(),
        }
        true
    }

    fn draw(&self, canvas: &mut Canvas, _: u64) {
        if let Some(capacity) = self.capacity {
            self.draw_usage(canvas, capacity);
        }
        self.draw_files(canvas, TITLE_HEIGHT + self.usage_height());
    }
}
