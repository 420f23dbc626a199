//! The view of latency: the median time that successful operations took, over time, against the
//! scenario's service level.

use std::time::Duration;

use elara_base::primitives::time::nanos;
use elara_base::words::{count_of, format_duration};
use elara_run::report::{DiskAction, Event, Fact, Phase};

use crate::animation::{Painter, Script, TITLE_HEIGHT, WIDTH, scaled};
use crate::diagram::canvas::{Anchor, Canvas};

const HEIGHT: i32 = 130;
const COLUMNS: u64 = 48;

pub(super) struct Latency {
    /// For each step of time in which operations succeeded: its number, its end, and the median
    /// latency.
    columns: Vec<(u64, u64, u64)>,
    limit: Option<u64>,
    /// The class of a column above the limit. A run may have a few of them, and still keep its
    /// promise.
    late: &'static str,
    /// The latency at the top of the scale.
    top: u64,
    /// The numbers of successful operations, of syncs and of messages so far.
    counts: [u64; 3],
}

impl Latency {
    pub fn new(script: &Script<'_>) -> Option<Self> {
        let operations = script.words.index().operations().iter();
        let mut ends: Vec<(u64, u64)> = operations
            .filter_map(|call| {
                call.succeeded().map(|end| (end.at.as_nanos(), nanos(end.at.since(call.begin.at))))
            })
            .collect();
        ends.sort_unstable();
        let (first, last) = (ends.first()?.0, ends.last()?.0);
        let step = (last - first) / COLUMNS + 1;
        let columns = ends
            .chunk_by(|one, next| (one.0 - first) / step == (next.0 - first) / step)
            .map(|ends| {
                let mut latencies: Vec<u64> = ends.iter().map(|(_, latency)| *latency).collect();
                latencies.sort_unstable();
                ((ends[0].0 - first) / step, ends[ends.len() - 1].0, latencies[latencies.len() / 2])
            });
        let columns: Vec<_> = columns.collect();
        let limit = script.run.overview.answer_within.map(nanos);
        let longest = columns.iter().map(|(.., median)| *median).max()?;
        // With a limit, two runs of a scenario have the same scale.
        let late = if script.is_too_slow() { "lost solid" } else { "info" };
        Some(Self {
            counts: [0; 3],
            columns,
            limit,
            late,
            top: limit.map_or(longest, |limit| limit.saturating_mul(3)),
        })
    }
}

impl Painter for Latency {
    fn format(&self) -> (&'static str, &'static str, i32) {
        ("latency", "The median time until an answer", HEIGHT + 20)
    }

    fn observe(&mut self, event: &Event) -> bool {
        match &event.fact {
            Fact::History(history) if history.phase == Phase::Ok => self.counts[0] += 1,
            Fact::Disk { action: DiskAction::Sync, .. } => self.counts[1] += 1,
            Fact::Sent { .. } => self.counts[2] += 1,
            _ => {}
        }
        false
    }

    fn draw(&self, canvas: &mut Canvas, now: u64) {
        let bottom = TITLE_HEIGHT + HEIGHT;
        let words = |ns| format_duration(Duration::from_nanos(ns));
        for &(number, _, median) in self.columns.iter().take_while(|(_, end, _)| *end <= now) {
            let height = scaled(median, self.top, HEIGHT).max(1);
            let class =
                if self.limit.is_some_and(|limit| median > limit) { self.late } else { "ok" };
            canvas.rect(
                [8 + scaled(number, COLUMNS, WIDTH - 16), bottom - height, 6, height],
                class,
                &words(median),
            );
        }
        let [answers, syncs, messages] = [0, 1, 2]
            .map(|index| count_of(self.counts[index], ["answer", "sync", "message"][index]));
        canvas.label(
            (8, bottom + 14),
            "small",
            &format!("{answers} so far, for {syncs} and {messages}"),
        );
        let (level, name) =
            self.limit.map_or((self.top, "the longest"), |limit| (limit, "promised"));
        let y = bottom - scaled(level, self.top, HEIGHT);
        canvas.path(&format!("M8 {y}H{}", WIDTH - 8), "stop gap thick", "");
        canvas.text(
            (WIDTH - 8, 15),
            ("small", 11),
            Anchor::End,
            &format!("{name}: {} (dashed)", words(level)),
        );
    }
}
