//! The view of clocks: timestamps in the order of real time, linked to their places in the order of
//! their values; and below, the interval that each clock could vouch for, beside the real time of
//! the operation.
//!
//! Two crossed lines are red if the later timestamp had to be greater: its node had seen the other
//! one, or the other operation had ended before its own began.

use elara_base::primitives::ids::NodeId;
use elara_base::primitives::sorted::{SortedMap, SortedSet};
use elara_base::primitives::time::WallTime;
use elara_base::words::operations;
use elara_run::report::{Claim, Event, Fact, ShownState, Stamp, StateView, TracedOperation};

use crate::animation::keys::shown_state;
use crate::animation::{Painter, Script, TITLE_HEIGHT, WIDTH, scaled};
use crate::diagram::canvas::{Anchor, Canvas, truncate_to};

const ROW: i32 = 26;
const INTERVAL_ROW: i32 = 40;
const CLOCK_ROW: i32 = 21;
const STAMPS_MAX: usize = 5;
/// The number of causes through which a timestamp is traced to its request.
const CAUSES_MAX: usize = 64;
/// The intervals share a scale, so those that are later than this after the first one are left out.
const INTERVALS_SPAN_NS: u64 = 200_000_000;

struct Issued<'a> {
    event: &'a Event,
    stamp: Stamp,
    after: Stamp,
    operation: Option<&'a TracedOperation<'a>>,
    /// The earliest and the latest possible time, by the node's clock.
    interval: Option<(u64, u64)>,
}

impl Issued<'_> {
    /// Whether this timestamp had to be greater than an earlier one, and is not.
    fn contradicts(&self, earlier: &Self) -> bool {
        let ended = earlier.operation.and_then(TracedOperation::succeeded);
        let is_later =
            ended.zip(self.operation).is_some_and(|(ended, own)| ended.at <= own.begin.at);
        self.stamp < earlier.stamp && (is_later || earlier.stamp <= self.after)
    }
}

/// A time, rounded up to the millisecond as timestamps are.
fn seconds(ns: u64) -> String {
    Stamp { wall: WallTime::from_nanos(ns.next_multiple_of(1_000_000).cast_signed()), counter: 0 }
        .to_string()
}

pub(super) struct Clocks<'a> {
    script: &'a Script<'a>,
    stamps: Vec<Issued<'a>>,
    /// The number of the latest event.
    seen: u64,
}

impl<'a> Clocks<'a> {
    pub fn new(script: &'a Script<'a>) -> Option<Self> {
        let index = script.words.index();
        let issued = |event: &'a Event| {
            let Fact::Claimed(Claim::Stamped { stamp, after, .. }) = event.fact else {
                return None;
            };
            let causes = std::iter::successors(Some(event), |effect| index.event(effect.cause))
                .take(CAUSES_MAX);
            // The arrival of a request is recorded right after the delivery of its message.
            let mut requests =
                causes.filter_map(|cause| match index.after(cause.number).first()?.fact {
                    Fact::Requested(request) => Some(request),
                    _ => None,
                });
            let interval = match index.after(event.number).first().and_then(shown_state) {
                Some((_, ShownState::Uncertainty { earliest, latest })) => Some((
                    earliest.as_nanos().max(0).unsigned_abs(),
                    latest.as_nanos().max(0).unsigned_abs(),
                )),
                _ => None,
            };
            Some(Issued {
                event,
                stamp,
                after,
                operation: requests.next().and_then(|request| index.operation(request)),
                interval,
            })
        };
        let mut stamps: Vec<Issued<'a>> = script.trace().iter().filter_map(issued).collect();
        // The last stamp of an operation is the one that counts.
        let mut requests = SortedSet::new();
        stamps.reverse();
        stamps.retain(|issued| {
            issued.operation.is_none_or(|operation| requests.insert(operation.invoked.request))
        });
        stamps.reverse();
        // The stamps up to the first contradiction are shown, or else the first ones.
        let recent = |at: usize| &stamps[(at + 1).saturating_sub(STAMPS_MAX)..at];
        let wrong = (0..stamps.len())
            .find(|at| recent(*at).iter().any(|earlier| stamps[*at].contradicts(earlier)));
        stamps.drain(..wrong.map_or(0, |wrong| (wrong + 1).saturating_sub(STAMPS_MAX)));
        stamps.truncate(STAMPS_MAX);
        (!stamps.is_empty()).then_some(Self { script, stamps, seen: 0 })
    }

    fn name(&self, issued: &Issued<'_>) -> String {
        let node = issued.event.node.map(|node| self.script.words.node(node)).unwrap_or_default();
        match issued.operation {
            Some(operation) => {
                format!("{node}: {}", operations::short_request(&operation.invoked.operation))
            }
            None => node,
        }
    }

    /// The stamps whose intervals are drawn, with these intervals. Beside another view they have no
    /// room.
    fn intervals(&self) -> impl Iterator<Item = (&Issued<'a>, (u64, u64))> + Clone {
        let limit = self.stamps[0].event.at.as_nanos() + INTERVALS_SPAN_NS;
        let early = self.stamps.iter().filter(move |issued| issued.event.at.as_nanos() <= limit);
        let views =
            self.script.lesson().map_or(&self.script.scene.views[..], |lesson| &lesson.views[..]);
        let is_alone = views == [StateView::Clocks];
        early.filter_map(|issued| Some((issued, issued.interval?))).filter(move |_| is_alone)
    }

    /// The upper bound of each stamping node's wall clock, for a lesson that draws no intervals. It
    /// is extrapolated from the node's latest timestamp, or else from its first.
    fn wall_clocks(&self, now: u64) -> SortedMap<NodeId, u64> {
        let mut clocks = SortedMap::new();
        let is_drawn = self.script.lesson().is_some() && self.intervals().next().is_none();
        for issued in self.stamps.iter().filter(|_| is_drawn) {
            if let (Some(node), Some((_, latest))) = (issued.event.node, issued.interval)
                && (issued.event.number <= self.seen || !clocks.contains_key(&node))
            {
                clocks.insert(node, (latest + now).saturating_sub(issued.event.at.as_nanos()));
            }
        }
        clocks
    }

    fn draw_wall_clocks(&self, canvas: &mut Canvas, now: u64) {
        let mut y = TITLE_HEIGHT + 22 + ROW * self.stamps.len() as i32;
        for (node, time) in &self.wall_clocks(now) {
            let name = format!("{}: wall clock now (upper bound)", self.script.words.node(*node));
            canvas.clipped((8, y + 13), "small", &name, 206);
            canvas.rect([218, y, 60, CLOCK_ROW - 3], "g2 f", "");
            canvas.centred((248, y + 13), "small", &seconds(*time));
            y += CLOCK_ROW;
        }
    }

    fn draw_orders(&self, canvas: &mut Canvas) {
        let shown =
            &self.stamps[..self.stamps.partition_point(|issued| issued.event.number <= self.seen)];
        let y = |row: usize| TITLE_HEIGHT + 26 + ROW * row as i32;
        canvas.text((152, TITLE_HEIGHT + 8), ("small dim", 11), Anchor::End, "in real time");
        canvas.label((218, TITLE_HEIGHT + 8), "small dim", "by timestamp");
        for (row, issued) in shown.iter().enumerate() {
            let rank = shown
                .iter()
                .enumerate()
                .filter(|(other, rival)| (rival.stamp, *other) < (issued.stamp, row))
                .count();
            let is_wrong = shown[..row].iter().any(|earlier| issued.contradicts(earlier));
            let is_crossed =
                is_wrong || shown[row + 1..].iter().any(|later| later.contradicts(issued));
            canvas.text(
                (152, y(row) + 4),
                ("small", 11),
                Anchor::End,
                &truncate_to(&self.name(issued), 11, 165),
            );
            if let Some((earliest, latest)) = issued.interval {
                let limit = if earliest < latest { "up to " } else { "" };
                let text = format!("wall clock: {limit}{}", seconds(latest));
                canvas.text((152, y(row) + 14), ("tiny", 9), Anchor::End, &text);
            }
            let title = format!("{} has the timestamp {}", self.name(issued), issued.stamp);
            canvas.path(
                &format!("M160 {}L210 {}", y(row), y(rank)),
                if is_crossed { "edge-bad" } else { "stop" },
                &title,
            );
            let asked =
                issued.operation.map(|call| operations::short_request(&call.invoked.operation));
            let text = format!(
                "{} {}",
                issued.stamp,
                asked.map(|request| format!("({request})")).unwrap_or_default()
            );
            canvas.two_lines(
                (218, y(rank) + 4),
                if is_wrong { "small bad" } else { "small" },
                text.trim_end(),
                WIDTH - 235,
            );
        }
    }

    fn draw_intervals(&self, canvas: &mut Canvas, now: u64) {
        let span = |issued: &Issued<'_>| {
            let end = issued
                .operation
                .and_then(TracedOperation::ended)
                .map_or(issued.event.at, |ended| ended.at);
            (
                issued.operation.map_or(issued.event.at, |call| call.begin.at).as_nanos(),
                end.as_nanos(),
            )
        };
        // An interval moves on with its clock until the operation ends. Drift is not drawn.
        let moved = |issued: &Issued<'_>, now: u64| {
            span(issued).1.min(now).saturating_sub(issued.event.at.as_nanos())
        };
        let ends = self.intervals().flat_map(|(issued, (from, to))| {
            [from, to + moved(issued, u64::MAX), span(issued).0, span(issued).1]
        });
        let (Some(first), Some(last)) = (ends.clone().min(), ends.max()) else { return };
        let x = |ns: u64| 136 + scaled(ns.saturating_sub(first), last - first, WIDTH - 160);
        let top = TITLE_HEIGHT + 34 + ROW * self.stamps.len() as i32;
        canvas.label(
            (8, top),
            "small dim",
            "Operation (bar), the clock's uncertainty (line), timestamp (\u{25c6})",
        );
        for (row, (issued, (earliest, latest))) in
            (0..).zip(self.intervals()).filter(|(_, (issued, _))| issued.event.number <= self.seen)
        {
            let (y, (from, to)) = (top + 26 + INTERVAL_ROW * row, span(issued));
            let [earliest, latest] = [earliest, latest].map(|end| end + moved(issued, now));
            if x(latest) - x(earliest) > 40 {
                let text = format!("{} to {}", seconds(earliest), seconds(latest));
                canvas.centred((i32::midpoint(x(earliest), x(latest)), y + 17), "tiny dim", &text);
            }
            let stamp = issued.stamp.wall.as_nanos().max(0).unsigned_abs();
            canvas.centred((x(stamp), y - 10), "tiny", &issued.stamp.to_string());
            canvas.clipped((8, y + 4), "small", &self.name(issued), 140);
            canvas.rect(
                [x(from), y - 7, (x(to.min(now)) - x(from)).max(2), 14],
                if to <= now { "ok" } else { "info" },
                "",
            );
            canvas.path(
                &format!("M{} {}v8m0 -4H{}m0 -4v8", x(earliest), y - 4, x(latest)),
                "stop",
                "",
            );
            // An answer before its timestamp is harmless until another timestamp slips in between.
            let is_early = to < stamp
                && self
                    .stamps
                    .iter()
                    .any(|later| later.event.number <= self.seen && later.contradicts(issued));
            canvas.path(
                &format!("M{} {}l6 6l-6 6l-6 -6z", x(stamp), y - 6),
                if is_early { "bad" } else { "badge" },
                "",
            );
        }
    }
}

impl Painter for Clocks<'_> {
    fn format(&self) -> (&'static str, &'static str, i32) {
        let intervals = self.intervals().count() as i32;
        (
            "clocks",
            "The order of operations",
            22 + ROW * self.stamps.len() as i32
                + INTERVAL_ROW * intervals
                + 20 * intervals.min(1)
                + CLOCK_ROW * self.wall_clocks(0).len() as i32,
        )
    }

    fn observe(&mut self, event: &Event) -> bool {
        self.seen = event.number;
        self.stamps.iter().any(|issued| issued.event.number == event.number)
    }

    fn draw(&self, canvas: &mut Canvas, now: u64) {
        self.draw_orders(canvas);
        self.draw_wall_clocks(canvas, now);
        self.draw_intervals(canvas, now);
    }
}
