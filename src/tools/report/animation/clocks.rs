//! The view of clocks: timestamps in real-time order, each linked to its rank in timestamp order.
//! Below them is each clock's uncertainty interval, beside the real time of the operation.
//!
//! Two crossed lines are red if the later timestamp had to be greater: its node had seen the other
//! one, or the other operation had ended before its own began.

use elara_base::book::StateView;
use elara_base::claim::Claim;
use elara_base::claim::versioning::Stamp;
use elara_base::node::state::ShownState;
use elara_base::primitives::ids::NodeId;
use elara_base::primitives::sorted::{SortedMap, SortedSet};
use elara_base::primitives::time::WallTime;
use elara_base::trace::index::TracedOperation;
use elara_base::trace::{Event, Fact};
use elara_base::words::operations;

use crate::animation::keys::shown_state;
use crate::animation::{Painter, PanelHeader, Script, TITLE_HEIGHT, WIDTH, scaled};
use crate::diagram::canvas::{Anchor, Canvas, truncate_to};

const ROW: i32 = 26;
const INTERVAL_ROW: i32 = 40;
const CLOCK_ROW: i32 = 21;
const STAMPS_MAX: usize = 5;
/// The number of causes through which a timestamp is traced to its request.
const CAUSES_MAX: usize = 64;
/// The intervals share a scale, so those that are later than this after the first one are left out.
const INTERVALS_SPAN_NS: u64 = 200_000_000;

/// A timestamp that a node has issued.
struct IssuedStamp<'a> {
    event: &'a Event,
    stamp: Stamp,
    /// The timestamp that the node had seen, and that `stamp` must exceed.
    after: Stamp,
    operation: Option<&'a TracedOperation<'a>>,
    /// The earliest and the latest possible time, by the node's clock.
    interval: Option<(u64, u64)>,
}

impl IssuedStamp<'_> {
    /// The real times at which its operation began and ended. The time of the timestamp's event
    /// stands in for a missing one.
    fn operation_span(&self) -> (u64, u64) {
        let begin = self.operation.map_or(self.event.at, |call| call.begin.at);
        let end =
            self.operation.and_then(TracedOperation::ended).map_or(self.event.at, |end| end.at);
        (begin.as_nanos(), end.as_nanos())
    }

    /// How far its interval has moved by `now`. An interval moves with its clock until the
    /// operation ends. Drift is not drawn.
    fn interval_shift(&self, now: u64) -> u64 {
        let (_, end) = self.operation_span();
        end.min(now).saturating_sub(self.event.at.as_nanos())
    }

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
    let wall = WallTime::from_nanos(ns.next_multiple_of(1_000_000).cast_signed());
    Stamp { wall, counter: 0 }.to_string()
}

pub(super) struct Clocks<'a> {
    script: &'a Script<'a>,
    stamps: Vec<IssuedStamp<'a>>,
    /// The number of the latest event.
    last_event: u64,
}

impl<'a> Clocks<'a> {
    /// The view of at most `STAMPS_MAX` timestamps of the run; `None` if no node has issued any.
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
            // A note right after the claim has the clock's uncertainty interval.
            let interval = match index.after(event.number).first().and_then(shown_state) {
                Some((_, ShownState::Uncertainty { earliest, latest })) => Some((
                    earliest.as_nanos().max(0).unsigned_abs(),
                    latest.as_nanos().max(0).unsigned_abs(),
                )),
                _ => None,
            };
            Some(IssuedStamp {
                event,
                stamp,
                after,
                operation: requests.next().and_then(|request| index.operation(request)),
                interval,
            })
        };
        let mut stamps: Vec<IssuedStamp<'a>> = script.trace().iter().filter_map(issued).collect();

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

        (!stamps.is_empty()).then_some(Self { script, stamps, last_event: 0 })
    }

    fn name(&self, issued: &IssuedStamp<'_>) -> String {
        let node = issued.event.node.map(|node| self.script.label(node)).unwrap_or_default();
        match issued.operation {
            Some(operation) => {
                format!("{node}: {}", operations::short_request(&operation.invoked.operation))
            }
            None => node,
        }
    }

    /// The stamps whose intervals are drawn, with these intervals. Beside another view they have no
    /// room.
    fn intervals(&self) -> impl Iterator<Item = (&IssuedStamp<'a>, (u64, u64))> + Clone {
        let views =
            self.script.lesson().map_or(&self.script.scene.views[..], |lesson| &lesson.views[..]);
        let stamps = if views == [StateView::Clocks] { &self.stamps[..] } else { &[] };

        let limit = self.stamps[0].event.at.as_nanos() + INTERVALS_SPAN_NS;
        let early = stamps.iter().filter(move |issued| issued.event.at.as_nanos() <= limit);
        early.filter_map(|issued| Some((issued, issued.interval?)))
    }

    /// The upper bound of the wall clock of each node that issues timestamps. It is extrapolated
    /// from the node's latest timestamp, or else from its first. Empty unless this is a lesson that
    /// draws no intervals.
    fn wall_clocks(&self, now: u64) -> SortedMap<NodeId, u64> {
        let mut clocks = SortedMap::new();
        if self.script.lesson().is_none() || self.intervals().next().is_some() {
            return clocks;
        }

        for issued in &self.stamps {
            if let Some(node) = issued.event.node
                && let Some((_, latest)) = issued.interval
                && (issued.event.number <= self.last_event || !clocks.contains_key(&node))
            {
                clocks.insert(node, (latest + now).saturating_sub(issued.event.at.as_nanos()));
            }
        }
        clocks
    }

    fn draw_wall_clocks(&self, canvas: &mut Canvas, now: u64) {
        let mut y = TITLE_HEIGHT + 22 + ROW * self.stamps.len() as i32;
        for (node, time) in &self.wall_clocks(now) {
            let name = format!("{}: wall clock now (upper bound)", self.script.label(*node));
            canvas.clipped((8, y + 13), "small", &name, 206);
            canvas.rect([218, y, 60, CLOCK_ROW - 3], "g2 f", "");
            canvas.centred((248, y + 13), "small", &seconds(*time));
            y += CLOCK_ROW;
        }
    }

    /// Draws the stamps in real-time order on the left, and in timestamp order on the right.
    fn draw_orders(&self, canvas: &mut Canvas) {
        let shown = &self.stamps
            [..self.stamps.partition_point(|issued| issued.event.number <= self.last_event)];
        let y = |row: usize| TITLE_HEIGHT + 26 + ROW * row as i32;
        canvas.text((152, TITLE_HEIGHT + 8), ("small dim", 11), Anchor::End, "in real time");
        canvas.label((218, TITLE_HEIGHT + 8), "small dim", "by timestamp");

        for (row, issued) in shown.iter().enumerate() {
            // Its row on the right. Equal timestamps keep their real-time order.
            let rank = shown
                .iter()
                .enumerate()
                .filter(|(other, rival)| (rival.stamp, *other) < (issued.stamp, row))
                .count();
            let is_wrong = shown[..row].iter().any(|earlier| issued.contradicts(earlier));
            let is_crossed =
                is_wrong || shown[row + 1..].iter().any(|later| later.contradicts(issued));

            let name = truncate_to(&self.name(issued), 11, 165);
            canvas.text((152, y(row) + 4), ("small", 11), Anchor::End, &name);

            if let Some((earliest, latest)) = issued.interval {
                let limit = if earliest < latest { "up to " } else { "" };
                let text = format!("wall clock: {limit}{}", seconds(latest));
                canvas.text((152, y(row) + 14), ("tiny", 9), Anchor::End, &text);
            }

            let title = format!("{} has the timestamp {}", self.name(issued), issued.stamp);
            let line_class = if is_crossed { "edge-bad" } else { "stop" };
            canvas.path(&format!("M160 {}L210 {}", y(row), y(rank)), line_class, &title);

            let request =
                issued.operation.map(|call| operations::short_request(&call.invoked.operation));
            let request = request.map(|request| format!("({request})")).unwrap_or_default();
            let text = format!("{} {request}", issued.stamp);
            let text_class = if is_wrong { "small bad" } else { "small" };
            canvas.two_lines((218, y(rank) + 4), text_class, text.trim_end(), WIDTH - 235);
        }
    }

    /// Draws a row for each timestamp, on a common time axis: its operation as a bar, its clock's
    /// uncertainty as a line, and the timestamp as a diamond.
    fn draw_intervals(&self, canvas: &mut Canvas, now: u64) {
        // The scale covers all intervals and all operations.
        let times = self.intervals().flat_map(|(issued, (earliest, latest))| {
            let (from, to) = issued.operation_span();
            [earliest, latest + issued.interval_shift(u64::MAX), from, to]
        });
        let Some(first) = times.clone().min() else { return };
        let last = times.max().unwrap_or(first);
        let x = |ns: u64| 136 + scaled(ns.saturating_sub(first), last - first, WIDTH - 160);

        let top = TITLE_HEIGHT + 34 + ROW * self.stamps.len() as i32;
        canvas.label(
            (8, top),
            "small dim",
            "Operation (bar), the clock's uncertainty (line), timestamp (\u{25c6})",
        );

        for (row, (issued, (earliest, latest))) in (0..).zip(self.intervals()) {
            if issued.event.number > self.last_event {
                continue;
            }
            let y = top + 26 + INTERVAL_ROW * row;
            let (from, to) = issued.operation_span();
            let [earliest, latest] = [earliest, latest].map(|end| end + issued.interval_shift(now));

            if x(latest) - x(earliest) > 40 {
                let text = format!("{} to {}", seconds(earliest), seconds(latest));
                canvas.centred((i32::midpoint(x(earliest), x(latest)), y + 17), "tiny dim", &text);
            }
            let stamp = issued.stamp.wall.as_nanos().max(0).unsigned_abs();
            canvas.centred((x(stamp), y - 10), "tiny", &issued.stamp.to_string());
            canvas.clipped((8, y + 4), "small", &self.name(issued), 140);

            let bar = [x(from), y - 7, (x(to.min(now)) - x(from)).max(2), 14];
            canvas.rect(bar, if to <= now { "ok" } else { "info" }, "");
            let interval_line = format!("M{} {}v8m0 -4H{}m0 -4v8", x(earliest), y - 4, x(latest));
            canvas.path(&interval_line, "stop", "");

            // An answer before its timestamp is harmless until another timestamp slips in between.
            let is_early = to < stamp
                && self.stamps.iter().any(|later| {
                    later.event.number <= self.last_event && later.contradicts(issued)
                });
            let diamond = format!("M{} {}l6 6l-6 6l-6 -6z", x(stamp), y - 6);
            canvas.path(&diamond, if is_early { "bad" } else { "badge" }, "");
        }
    }
}

impl Painter for Clocks<'_> {
    fn header(&self) -> PanelHeader {
        let intervals = self.intervals().count() as i32;
        let orders_height = 22 + ROW * self.stamps.len() as i32;
        let intervals_height = INTERVAL_ROW * intervals + 20 * intervals.min(1);
        let clocks_height = CLOCK_ROW * self.wall_clocks(0).len() as i32;

        let height = orders_height + intervals_height + clocks_height;
        PanelHeader { name: "clocks", title: "The order of operations", height }
    }

    fn observe(&mut self, event: &Event) -> bool {
        self.last_event = event.number;
        self.stamps.iter().any(|issued| issued.event.number == event.number)
    }

    fn draw(&self, canvas: &mut Canvas, now: u64) {
        self.draw_orders(canvas);
        self.draw_wall_clocks(canvas, now);
        self.draw_intervals(canvas, now);
    }
}
