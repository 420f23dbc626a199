//! The view of files in a lesson: the records in each file that it has a label for.
//!
//! Their contents are from [`ShownState::Wrote`]. If the run has no such notes, they are the indexes
//! of the entries and snapshots that the node claims.

use elara_base::primitives::ids::NodeId;
use elara_base::primitives::sorted::SortedMap;
use elara_run::report::{Claim, DiskAction, DiskError, DiskFile, Event, Fact, ShownState};

use crate::diagram::canvas::{Canvas, width};
use crate::film::keys::shown_state;
use crate::film::lesson::Labels;
use crate::film::{Painter, Script, TITLE_HEIGHT, WIDTH, scaled};

const ROW: i32 = 23;
/// The records of a file are between its label and a remark.
const LEFT: i32 = 92;
const RIGHT: i32 = WIDTH - 54;

struct FileRecord {
    text: String,
    /// The lengths of its file before and after it was written.
    start: u64,
    end: u64,
    is_lost: bool,
}

#[derive(Default)]
struct RecordFile {
    label: Option<String>,
    records: Vec<FileRecord>,
    /// Its length, and the length that is durable, in bytes.
    bytes: u64,
    durable: u64,
    /// These two are shown until the next request.
    is_read: bool,
    is_deleted: bool,
}

impl RecordFile {
    fn add(&mut self, texts: &[String]) {
        let start = self.records.iter().rfind(|it| it.end < self.bytes).map_or(0, |it| it.end);
        let record = |text| FileRecord { text, start, end: self.bytes, is_lost: false };
        self.records.extend(texts.iter().cloned().map(record));
    }
}

pub(super) struct FileRecords {
    node: NodeId,
    name: String,
    labels: Labels,
    files: SortedMap<String, RecordFile>,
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
    /// The files of the first node that uses its disk.
    pub fn new(script: &Script<'_>) -> Option<Self> {
        let lesson = script.lesson()?;
        let mut states = script.trace().iter().filter_map(shown_state);
        let has_notes = states.any(|(_, state)| matches!(state, ShownState::Wrote { .. }));
        let node = script.trace().iter().find(|it| matches!(it.fact, Fact::Disk { .. }))?.node?;
        let empty = |height| Self {
            node,
            name: script.words.node(node),
            labels: Labels::new(&lesson.variables),
            files: SortedMap::new(),
            written: String::new(),
            claimed: (!has_notes).then(Vec::new),
            is_serving: false,
            capacity: script.run.overview.disk_capacity,
            is_full: false,
            height,
        };
        let (mut trial, mut height) = (empty(0), 0);
        for event in script.trace() {
            if trial.observe(event) {
                height = height.max(trial.draw_files(&mut Canvas::default(), 0));
            }
        }
        (height > 0).then(|| empty(height))
    }

    /// Applies a successful disk operation. Returns whether its file is drawn.
    fn apply(&mut self, action: DiskAction, operation: &DiskFile) -> bool {
        let DiskFile { path, length, new_path, .. } = operation;
        let mut file = self.files.remove(path).unwrap_or_default();
        match (action, *length) {
            (DiskAction::Write | DiskAction::SetLength, Some(bytes)) => {
                file.records.retain(|it| !it.is_lost && it.end <= bytes);
                // The first write to a log is its header.
                let has_entries = (1..bytes).contains(&file.bytes);
                (file.bytes, file.durable) = (bytes, file.durable.min(bytes));
                (file.is_deleted, self.is_full) = (false, false);
                self.written.clone_from(path);
                if let Some(claimed) = self.claimed.as_mut().filter(|_| has_entries) {
                    file.add(&std::mem::take(claimed));
                }
            }
            (DiskAction::Sync, Some(bytes)) => file.durable = bytes,
            (DiskAction::Read, _) => file.is_read |= self.is_serving,
            (DiskAction::Rename, _) => self.written = new_path.clone().unwrap_or_default(),
            (DiskAction::Remove, _) => (file.is_deleted, file.bytes) = (true, 0),
            _ => {}
        }
        let path = new_path.as_ref().unwrap_or(path);
        file.label = self.labels.of(&format!("{}: {path}", self.name));
        let is_drawn = file.label.is_some();
        self.files.insert(path.clone(), file);
        is_drawn
    }

    /// Draws the files from `y` downwards, and returns where they end.
    fn draw_files(&self, canvas: &mut Canvas, mut y: i32) -> i32 {
        for file in self.files.values() {
            let Some(label) = &file.label else { continue };
            let ink = if file.is_deleted { "small dim" } else { "small" };
            canvas.clipped((8, y + 14), ink, label, LEFT);
            let mut x = LEFT;
            for FileRecord { text, end, is_lost, .. } in &file.records {
                let wide = (width(text, 10) + 12).min(RIGHT - LEFT);
                if x + wide > RIGHT {
                    (x, y) = (LEFT, y + ROW - 2);
                }
                let class = match (file.is_deleted, *is_lost) {
                    (true, _) => "region",
                    (_, true) => "lost",
                    _ if *end > file.durable => "info",
                    _ => "ok",
                };
                canvas.rect([x, y, wide, ROW - 4], class, text);
                canvas.fitted((x + wide / 2, y + 14), ink, text, wide);
                x += wide + 2;
            }
            let remarks = [
                (file.is_deleted, "deleted"),
                (file.records.is_empty(), "empty"),
                (file.records.iter().any(|it| it.is_lost), "lost"),
                (file.is_read, "\u{2190} read"),
            ];
            if let Some((_, remark)) = remarks.iter().find(|(applies, _)| *applies) {
                canvas.label((x + 4, y + 14), "small warm", remark);
            }
            y += ROW;
        }
        y
    }

    /// Draws how much the files with labels use of the room that the others leave.
    fn draw_usage(&self, canvas: &mut Canvas, capacity: u64) {
        let [used, hidden] = [true, false].map(|is_drawn| {
            let files = self.files.values().filter(|it| it.label.is_some() == is_drawn);
            files.map(|it| it.bytes).sum::<u64>()
        });
        let (y, wide) = (TITLE_HEIGHT, scaled(used, capacity.saturating_sub(hidden), RIGHT - LEFT));
        canvas.label((8, y + 11), "small", "disk space");
        canvas.rect([LEFT, y, RIGHT - LEFT, 13], "box", "");
        canvas.rect([LEFT, y, wide, 13], if self.is_full { "lost solid" } else { "g0" }, "");
        canvas.label((RIGHT + 6, y + 11), "small bad", if self.is_full { "full" } else { "" });
    }

    const fn usage_height(&self) -> i32 {
        if self.capacity.is_some() { ROW } else { 0 }
    }
}

impl Painter for FileRecords {
    fn format(&self) -> (&'static str, &'static str, i32) {
        ("files", "Files on disk (dashed: not synced yet)", self.usage_height() + self.height + 4)
    }

    fn observe(&mut self, event: &Event) -> bool {
        match &event.fact {
            _ if event.node != Some(self.node) => return false,
            Fact::Requested(_) | Fact::Claimed(Claim::Recovering) => {
                self.is_serving = true;
                self.files.retain(|_, file| !file.is_deleted);
                self.files.values_mut().for_each(|file| file.is_read = false);
            }
            Fact::TimerFired { .. } => {
                self.is_serving = false;
                return false;
            }
            Fact::Disk { error: Some(DiskError::Full), .. } => self.is_full = true,
            Fact::Disk { action, error: None, file, .. } => {
                return file.get().is_some_and(|file| self.apply(*action, file));
            }
            Fact::Claimed(claim) => {
                match (claim, &mut self.claimed, self.files.get_mut(&self.written)) {
                    (Claim::Append { index, .. }, Some(claimed), _) => {
                        claimed.push(format!("#{}", index.0));
                    }
                    (Claim::Recovered { .. }, Some(claimed), _) => claimed.clear(),
                    (Claim::Snapshot { index, .. }, Some(_), Some(file))
                        if file.records.is_empty() =>
                    {
                        file.add(&[format!("the state after #{}", index.0)]);
                    }
                    _ => return false,
                }
            }
            Fact::DiskLost { details, .. } => {
                for loss in details.get().into_iter().flat_map(|it| &it.losses) {
                    let Some(file) = self.files.get_mut(&loss.path) else { continue };
                    let lost = loss.part.bytes().unwrap_or(0..u64::MAX);
                    for it in &mut file.records {
                        it.is_lost |= lost.start.max(file.durable) < it.end && it.start < lost.end;
                    }
                }
            }
            _ => {
                let Some((_, ShownState::Wrote { records })) = shown_state(event) else {
                    return false;
                };
                let Some(file) = self.files.get_mut(&self.written) else { return false };
                file.add(records);
            }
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
