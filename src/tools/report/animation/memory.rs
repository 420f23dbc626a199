//! The panel of what a lesson's nodes have in memory: their variables, and their timers.
//!
//! A timer is drawn as a graph of the time that it has left. A timer that is reset again and again
//! looks like a sawtooth, and one that fires runs down to zero.

use std::time::Duration;

use elara_base::book::lesson::Lesson;
use elara_base::primitives::ids::NodeId;
use elara_base::primitives::sorted::SortedMap;
use elara_base::trace::{Event, Fact};
use elara_base::words::format_duration;
use elara_simulation::outcome::NodeSnapshot;

use crate::animation::lesson::Labels;
use crate::animation::{Painter, PanelHeader, Script, TITLE_HEIGHT, WIDTH, scaled};
use crate::diagram::canvas::{Canvas, width};

const ROW: i32 = 21;
const ROWS_MAX: usize = 12;
/// The room for the time that a timer has left.
const REMAINDER: i32 = 66;
/// The graph of a timer covers this many of its longest timeouts.
const TIMEOUTS_SHOWN: u64 = 3;

#[derive(Clone, PartialEq, Eq)]
enum RowContent {
    /// The node is down, or has no such variable or timer now.
    Nothing,
    Items(Vec<String>),
    /// The time at which a timer fires.
    Deadline(u64),
}

/// A new content of a row, with the event and the time of the change.
struct RowChange {
    event: u64,
    ns: u64,
    content: RowContent,
}

struct MemoryRow {
    node: NodeId,
    label: String,
    changes: Vec<RowChange>,
}

pub(super) struct Memory<'a> {
    script: &'a Script<'a>,
    rows: Vec<MemoryRow>,
    /// The number of the latest event.
    last_event: u64,
}

impl<'a> Memory<'a> {
    /// Collects all changes of the variables and timers that the lesson labels, from the snapshots
    /// of the nodes. `None` if there are none.
    pub fn new(script: &'a Script<'a>, lesson: &Lesson) -> Option<Self> {
        let labels = [&lesson.variables, &lesson.timers].map(Labels::new);
        let mut memory = Self { script, rows: Vec::new(), last_event: 0 };

        let mut snapshots = script.run.recording.snapshots.iter().peekable();
        for event in script.shown() {
            if matches!(event.fact, Fact::Stopped(_))
                && let Some(node) = event.node
            {
                // A node that stops loses all its variables and timers.
                memory.update(node, event.number, event.at.as_nanos(), &[]);
            }
            while let Some(snapshot) = snapshots.next_if(|snapshot| snapshot.after <= event.number)
            {
                let contents = contents(script, &labels, snapshot);
                memory.update(snapshot.node, snapshot.after, snapshot.at.as_nanos(), &contents);
            }
        }

        // Rows with one label are neighbours, so that nodes can be compared.
        let mut ranks = SortedMap::new();
        for (rank, row) in memory.rows.iter().enumerate() {
            ranks.entry(row.label.clone()).or_insert(rank);
        }
        memory.rows.sort_by_key(|row| (ranks.get(&row.label).copied(), row.node));
        memory.rows.truncate(ROWS_MAX);
        (!memory.rows.is_empty()).then_some(memory)
    }

    /// Records the new contents of a node's rows. The rows that `contents` lacks become empty.
    fn update(&mut self, node: NodeId, event: u64, ns: u64, contents: &[(String, RowContent)]) {
        for (label, _) in contents {
            if !self.rows.iter().any(|row| row.node == node && row.label == *label) {
                self.rows.push(MemoryRow { node, label: label.clone(), changes: Vec::new() });
            }
        }

        for MemoryRow { label, changes, .. } in self.rows.iter_mut().filter(|row| row.node == node)
        {
            let own = contents.iter().find(|(name, _)| name == label);
            let content = own.map_or(RowContent::Nothing, |(_, content)| content.clone());
            // Drop changes that are dated later: a crash has interrupted their handler.
            changes.truncate(changes.partition_point(|change| change.ns <= ns));
            if changes.last().is_none_or(|last| last.content != content) {
                changes.push(RowChange { event, ns, content });
            }
        }
    }

    /// The longest timeout of the timers with this label; `None` if it is that of a variable.
    fn longest_timeout(&self, label: &str) -> Option<u64> {
        let changes =
            self.rows.iter().filter(|row| row.label == label).flat_map(|row| &row.changes);
        let timeout = |change: &RowChange| match change.content {
            RowContent::Deadline(deadline) => Some(deadline.saturating_sub(change.ns)),
            _ => None,
        };
        changes.filter_map(timeout).max()
    }
}

/// The variables and the timers of a snapshot that have labels.
fn contents(
    script: &Script<'_>,
    [of_variables, of_timers]: &[Labels; 2],
    snapshot: &NodeSnapshot,
) -> Vec<(String, RowContent)> {
    let words = &script.words;
    let node = words.node(snapshot.node);

    let variables = snapshot.variables.iter().filter_map(|(name, items)| {
        let label = of_variables.of(&format!("{node}: {name}"))?;
        Some((label, RowContent::Items(items.iter().map(|item| words.resolve(item)).collect())))
    });
    let timers = snapshot.timers.iter().filter_map(|(name, deadline)| {
        let label = of_timers.of(&format!("{node}: {}", words.plain(name)))?;
        Some((label, RowContent::Deadline(deadline.as_nanos())))
    });
    variables.chain(timers).collect()
}

/// Draws the items of a variable as boxes, and the number of those that do not fit.
fn draw_items(canvas: &mut Canvas, (mut x, y): (i32, i32), items: &[String]) {
    canvas.label((x, y + 13), "small dim", if items.is_empty() { "empty" } else { "" });
    for (index, item) in items.iter().enumerate() {
        let room = WIDTH - 26 - x;
        let length = width(item, 10) + 12;
        if length > room && index > 0 {
            let rest = items.len() - index;
            canvas.label((x, y + 13), "small dim", &format!("+{rest}"));
            return;
        }

        let length = length.min(room);
        canvas.rect([x, y, length, ROW - 3], "g1 f", item);
        canvas.fitted((x + length / 2, y + 13), "small", item, length);
        x += length + 3;
    }
}

/// Draws the sawtooth of a timer, with `now` at its right edge, and the time that is left. `past`
/// has the timer's changes so far, and the timeout `longest` has the full height.
fn draw_timer(
    canvas: &mut Canvas,
    (left, y): (i32, i32),
    past: &[RowChange],
    longest: u64,
    now: u64,
) {
    let right = WIDTH - REMAINDER;
    let baseline = y + ROW - 3;
    let span = longest.saturating_mul(TIMEOUTS_SHOWN);
    let x = |ns: u64| right - scaled(now - ns, span, right - left);

    let ends = past.iter().skip(1).map(|change| change.ns).chain([now]);
    let mut sawtooth = String::new();
    for (change, end) in past.iter().zip(ends) {
        let RowContent::Deadline(deadline) = change.content else { continue };
        let from = change.ns.max(now.saturating_sub(span));
        let to = end.min(deadline);
        if from <= to {
            let top = |ns: u64| baseline - scaled(deadline - ns, longest, ROW - 4);
            let end = x(to).max(x(from) + 1);
            sawtooth +=
                &format!("M{} {baseline}V{}L{end} {}V{baseline}z", x(from), top(from), top(to));
        }
    }

    canvas.path(&format!("M{left} {baseline}H{right}"), "grid", "");
    canvas.path(&sawtooth, "warm", "");

    let remainder = match past.last().map(|change| &change.content) {
        Some(RowContent::Deadline(deadline)) => {
            format!("in {}", format_duration(Duration::from_nanos(deadline.saturating_sub(now))))
        }
        _ => "not set".to_owned(),
    };
    canvas.label((right + 6, y + 14), "small dim", &remainder);
}

impl Painter for Memory<'_> {
    fn header(&self) -> PanelHeader {
        let title = if self.rows.iter().any(|row| self.longest_timeout(&row.label).is_some()) {
            "State of the nodes (a timer counts down, and fires at zero)"
        } else {
            "State of the nodes"
        };
        PanelHeader { name: "memory", title, height: ROW * self.rows.len() as i32 + 4 }
    }

    fn observe(&mut self, event: &Event) -> bool {
        self.last_event = event.number;
        self.rows.iter().any(|row| {
            row.changes.binary_search_by_key(&self.last_event, |change| change.event).is_ok()
        })
    }

    fn draw(&self, canvas: &mut Canvas, now: u64) {
        let name = |row: &MemoryRow| format!("{}: {}", self.script.label(row.node), row.label);
        let widest = self.rows.iter().map(|row| width(&name(row), 10)).max().unwrap_or(0);
        let left = (widest + 18).min(WIDTH / 2);

        for (number, row) in (0..).zip(&self.rows) {
            let y = TITLE_HEIGHT + ROW * number;
            canvas.clipped((8, y + 13), "small", &name(row), left - 10);

            let count = row
                .changes
                .partition_point(|change| change.event <= self.last_event && change.ns <= now);
            let past = &row.changes[..count];
            match (self.longest_timeout(&row.label), past.last().map(|change| &change.content)) {
                (Some(longest), _) => draw_timer(canvas, (left, y), past, longest, now),
                (None, Some(RowContent::Items(items))) => draw_items(canvas, (left, y), items),
                (None, _) => canvas.label((left, y + 13), "small dim", "\u{2013}"),
            }
        }
    }
}
