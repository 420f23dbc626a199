//! The view of latency: the median time that successful operations took, over time, against the
//! scenario's service level.

use std::time::Duration;

use elara_base::history::Phase;
use elara_base::node::disk::DiskAction;
use elara_base::primitives::time::nanos;
use elara_base::trace::{Event, Fact};
use elara_base::words::{count_of, format_duration};

use crate::animation::{Painter, PanelHeader, Script, TITLE_HEIGHT, WIDTH, scaled};
use crate::diagram::canvas::{Anchor, Canvas};

const HEIGHT: i32 = 130;
const COLUMNS: u64 = 48;

/// A step of time in which operations succeeded.
struct Column {
    number: u64,
    /// The time at which its last operation ended.
    end_ns: u64,
    median_ns: u64,
}

pub(super) struct Latency {
    columns: Vec<Column>,
    limit: Option<u64>,
    /// The CSS class of a column above the limit. A run may have a few of them, and still meet its
    /// service level.
    late_class: &'static str,
    /// The latency at the top of the scale.
    top: u64,
    /// The numbers of successful operations, of syncs and of messages so far.
    answers: u64,
    syncs: u64,
    messages: u64,
}

impl Latency {
    /// Divides the time from the first success to the last into `COLUMNS` steps, and takes the
    /// median latency of each. `None` if no operation has succeeded.
    pub fn new(script: &Script<'_>) -> Option<Self> {
        // The end and the latency of each successful operation.
        let mut samples: Vec<(u64, u64)> = Vec::new();
        for call in script.words.index().operations() {
            if let Some(end) = call.succeeded() {
                samples.push((end.at.as_nanos(), nanos(end.at.since(call.begin.at))));
            }
        }
        samples.sort_unstable();

        let &(first_end, _) = samples.first()?;
        let &(last_end, _) = samples.last()?;
        let step = (last_end - first_end) / COLUMNS + 1;
        let column_of = |end: u64| (end - first_end) / step;

        let mut columns = Vec::new();
        for chunk in samples.chunk_by(|(one, _), (next, _)| column_of(*one) == column_of(*next)) {
            let mut latencies: Vec<u64> = chunk.iter().map(|(_, latency)| *latency).collect();
            latencies.sort_unstable();
            let (end_ns, _) = chunk[chunk.len() - 1];
            let median_ns = latencies[latencies.len() / 2];
            columns.push(Column { number: column_of(end_ns), end_ns, median_ns });
        }

        // With a limit, two runs of a scenario have the same scale.
        let limit = script.run.overview.answer_within.map(nanos);
        let longest = columns.iter().map(|column| column.median_ns).max()?;
        let top = limit.map_or(longest, |limit| limit.saturating_mul(3));

        let late_class = if script.is_too_slow() { "lost solid" } else { "info" };
        Some(Self { columns, limit, late_class, top, answers: 0, syncs: 0, messages: 0 })
    }
}

impl Painter for Latency {
    fn header(&self) -> PanelHeader {
        PanelHeader {
            name: "latency",
            title: "The median time until an answer",
            height: HEIGHT + 20,
        }
    }

    fn observe(&mut self, event: &Event) -> bool {
        match &event.fact {
            Fact::History(history) if history.phase == Phase::Ok => self.answers += 1,
            Fact::Disk { action: DiskAction::Sync, .. } => self.syncs += 1,
            Fact::Sent { .. } => self.messages += 1,
            _ => {}
        }
        // The chart changes all the time, so it asks for no frames of its own.
        false
    }

    fn draw(&self, canvas: &mut Canvas, now: u64) {
        let bottom = TITLE_HEIGHT + HEIGHT;
        let duration_text = |ns| format_duration(Duration::from_nanos(ns));

        for column in self.columns.iter().take_while(|column| column.end_ns <= now) {
            let x = 8 + scaled(column.number, COLUMNS, WIDTH - 16);
            let height = scaled(column.median_ns, self.top, HEIGHT).max(1);
            let is_late = self.limit.is_some_and(|limit| column.median_ns > limit);
            let class = if is_late { self.late_class } else { "ok" };
            canvas.rect([x, bottom - height, 6, height], class, &duration_text(column.median_ns));
        }

        let answers = count_of(self.answers, "answer");
        let syncs = count_of(self.syncs, "sync");
        let messages = count_of(self.messages, "message");
        let counts = format!("{answers} so far, for {syncs} and {messages}");
        canvas.label((8, bottom + 14), "small", &counts);

        let (level, name) =
            self.limit.map_or((self.top, "the longest"), |limit| (limit, "promised"));
        let y = bottom - scaled(level, self.top, HEIGHT);
        canvas.path(&format!("M8 {y}H{}", WIDTH - 8), "stop gap thick", "");
        canvas.text(
            (WIDTH - 8, 15),
            ("small", 11),
            Anchor::End,
            &format!("{name}: {} (dashed)", duration_text(level)),
        );
    }
}
