//! The view of owners: which node believes that it owns each partition, over time; and its lease as
//! a span on two clocks, its own and the grantor's.
//!
//! A bar is pale where the owner's lease is over by its own clock, and red where two nodes both
//! believe that they own the partition, and neither's lease is over.

use elara_base::claim::ownership::{KeyRange, Ownership};
use elara_base::claim::{Claim, Role};
use elara_base::node::state::ShownState;
use elara_base::primitives::ids::NodeId;
use elara_base::primitives::sorted::{SortedMap, SortedSet};
use elara_base::primitives::time::nanos;
use elara_base::trace::{Event, Fact};

use crate::animation::keys::shown_state;
use crate::animation::{Painter, PanelHeader, Script, TITLE_HEIGHT, WIDTH, lesson, scaled};
use crate::diagram::canvas::Canvas;
use crate::scene::COLOURS;

const LEFT: i32 = 112;
/// The height of the lane of one owner in the row of a partition.
const LANE: i32 = 13;
/// The end of the scale. The time that a lease has left stands beside it.
const RIGHT: i32 = WIDTH - 64;
/// A lease that ends later than this, a year, never expires.
const FOR_EVER_NS: u64 = 365 * 24 * 60 * 60 * 1_000_000_000;
const RANGES_MAX: usize = 4;
const OWNERS_MAX: usize = 5;

/// Spans of time, in order. An open one ends at `u64::MAX`.
type Spans = Vec<(u64, u64)>;

/// The times that are in both lists of spans.
fn overlaps(one: &[(u64, u64)], other: &[(u64, u64)]) -> Spans {
    let mut common = Vec::new();
    for &(one_from, one_to) in one {
        for &(other_from, other_to) in other {
            let from = one_from.max(other_from);
            let to = one_to.min(other_to);
            if from < to {
                common.push((from, to));
            }
        }
    }
    common
}

/// The clock by which a lease is measured.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum LeaseClock {
    Grantor,
    Holder,
}

pub(super) struct Owners<'a> {
    script: &'a Script<'a>,
    ranges: Vec<KeyRange>,
    nodes: Vec<NodeId>,
    has_leases: bool,
    /// The time at the end of the scale: a little after the lesson, the violation, or the last
    /// operation.
    end: u64,
    owned: SortedMap<(KeyRange, NodeId), Spans>,
    /// The lease of each holder, by each of the two clocks.
    leases: SortedMap<(NodeId, LeaseClock), Spans>,
}

impl<'a> Owners<'a> {
    /// The view; `None` if no node claims a range, if ranges overlap, or if there are too many
    /// owners.
    pub fn new(script: &'a Script<'a>) -> Option<Self> {
        let mut ranges = SortedSet::new();
        let mut owners = SortedSet::new();
        let mut has_leases = false;
        for event in script.trace() {
            if let Some((node, Claim::Ownership(Ownership::Owns { range, .. }))) = event.claim() {
                ranges.insert(*range);
                owners.insert(node);
            }
            if let Some((_, ShownState::Lease { holder, .. })) = shown_state(event) {
                owners.insert(*holder);
                has_leases = true;
            }
        }

        // Drawing only some of the owners, or a part of a range, would show gaps that do not exist.
        let is_split =
            ranges.iter().zip(ranges.iter().skip(1)).any(|(one, next)| one.overlaps(*next));
        if is_split || owners.len() > OWNERS_MAX {
            return None;
        }

        let scene = script.scene;
        let last = scene
            .operations
            .iter()
            .map(|operation| operation.to_ns)
            .max()
            .unwrap_or(scene.length_ns);
        let end = if scene.violation.is_empty() { last } else { scene.focus_ns };
        let steps = script.lesson().and_then(|lesson| lesson::captions(script, lesson).ok());
        let end = match steps.as_deref() {
            Some([.., last_step]) => {
                let (_, ns) = last_step.moment;
                ns
            }
            _ => end,
        };

        let view = Self {
            script,
            ranges: ranges.into_iter().take(RANGES_MAX).collect(),
            nodes: owners.into_iter().collect(),
            has_leases,
            end: end + end / 8,
            owned: SortedMap::new(),
            leases: SortedMap::new(),
        };
        (!view.ranges.is_empty()).then_some(view)
    }

    /// A holder's lease by one clock. One that is endless at the grantor is endless on both.
    fn lease(&self, holder: NodeId, clock: LeaseClock) -> Option<&Spans> {
        let granted = self.leases.get(&(holder, LeaseClock::Grantor));
        let endless = granted.filter(|spans| spans.iter().any(|(_, to)| *to > FOR_EVER_NS));
        self.leases.get(&(holder, clock)).map(|spans| endless.unwrap_or(spans))
    }

    /// The position of a time.
    fn x(&self, ns: u64) -> i32 {
        LEFT + scaled(ns, self.end, RIGHT - LEFT)
    }

    /// Draws each span of time as a bar, unless it begins beyond the scale.
    fn draw_bars(
        &self,
        canvas: &mut Canvas,
        spans: &[(u64, u64)],
        (y, height): (i32, i32),
        (class, title): (&str, &str),
    ) {
        for &(from, to) in spans.iter().filter(|(from, _)| self.x(*from) < RIGHT) {
            canvas.rect(
                [self.x(from), y, (self.x(to) - self.x(from)).max(1), height],
                class,
                title,
            );
        }
    }

    /// Draws the row of a partition, with a lane for each owner. It marks the present gap if no
    /// owner has served the partition for long, and the times at which two serve it.
    fn draw_range(&self, canvas: &mut Canvas, range: KeyRange, top: i32, now: u64) {
        let name = match (range.first, range.last) {
            (0, u64::MAX) => "all keys".to_owned(),
            (first, last) if first == last => format!("partition {first}"),
            _ => format!("keys {range}"),
        };

        let height = LANE * self.nodes.len() as i32;
        canvas.clipped((8, top + height / 2 + 4), "small", &name, LEFT);
        canvas.rect([LEFT, top, RIGHT - LEFT, height], "region", "");

        // For each owner, the times at which it owns the range and considers its lease valid.
        let mut valid: Vec<Spans> = Vec::new();
        for (lane, owner) in self.nodes.iter().enumerate() {
            let y = top + LANE * lane as i32;
            let colour = format!("g{}", (lane + 1) % COLOURS);
            let owner_name = self.script.words.node(*owner);
            let title = format!("{owner_name} owns {name}");

            let claimed = self.owned.get(&(range, *owner)).map_or(&[][..], |spans| spans);
            let owned = overlaps(claimed, &[(0, now)]);
            self.draw_bars(canvas, &owned, (y, LANE), (&format!("{colour} f"), &title));

            let leased = match self.lease(*owner, LeaseClock::Holder) {
                Some(lease) => overlaps(&owned, lease),
                None => owned,
            };
            self.draw_bars(canvas, &leased, (y, LANE), (&colour, &title));

            // The name goes into the first bar that is wide enough.
            let name_width = 6 * owner_name.len() as i32 + 6;
            if let Some((from, _)) =
                leased.iter().find(|(from, to)| self.x(*to) - self.x(*from) > name_width)
            {
                canvas.label((self.x(*from) + 3, y + 10), "on tiny", &owner_name);
            }
            valid.push(leased);
        }

        let last_served = valid.iter().flatten().map(|(_, to)| *to).max();
        if let Some(last) = last_served
            && self.x(now) - self.x(last) > 90
        {
            let is_after_mistake = self.script.scene.mistake_ns.is_some_and(|at| at <= now);
            let class = if is_after_mistake { "small bad" } else { "small dim" };
            let middle = i32::midpoint(self.x(last), self.x(now));
            canvas.centred((middle, top + height / 2 + 4), class, "nobody serves it");
        }

        for (lane, one) in valid.iter().enumerate() {
            let both: Spans =
                valid[lane + 1..].iter().flat_map(|other| overlaps(one, other)).collect();
            let title = format!("two nodes own {name}");
            self.draw_bars(canvas, &both, (top, height), ("bad f edge-bad", &title));
        }
    }

    /// Draws the lease of the owner in `lane` by one clock, with the time that it has left.
    fn draw_lease(&self, canvas: &mut Canvas, lane: usize, clock: LeaseClock, y: i32, now: u64) {
        let owner = self.nodes[lane];
        let name = self.script.label(owner);
        let whose = match clock {
            LeaseClock::Holder => {
                canvas.clipped((8, y + 8), "small", &format!("lease of {name}"), LEFT + 6);
                "its own"
            }
            LeaseClock::Grantor => {
                canvas.clipped((8, y + 8), "tiny", "on the grantor's clock", LEFT + 30);
                "the grantor's"
            }
        };

        let spans = self.lease(owner, clock).map_or(&[][..], |spans| spans);
        let colour = format!("g{}", (lane + 1) % COLOURS);
        let title = format!("the lease of {name} by {whose} clock");
        self.draw_bars(canvas, spans, (y + 2, 6), (&colour, &title));

        let remaining = match spans.last() {
            None => String::new(),
            Some(&(_, to)) if to > FOR_EVER_NS => "no expiry".to_owned(),
            Some(&(_, to)) if to <= now => "expired".to_owned(),
            Some((_, to)) => format!("{} ms left", (to - now) / 1_000_000),
        };
        canvas.label((RIGHT + 3, y + 8), "tiny", &remaining);
    }

    /// Ends a node's ownership of the ranges that `is_released` selects.
    fn release(&mut self, node: NodeId, now: u64, is_released: impl Fn(KeyRange) -> bool) {
        for ((range, owner), spans) in &mut self.owned {
            if *owner == node
                && is_released(*range)
                && let Some((_, to)) = spans.last_mut()
            {
                *to = now.min(*to);
            }
        }
    }
}

impl Painter for Owners<'_> {
    fn header(&self) -> PanelHeader {
        let owners = self.nodes.len() as i32;
        let (title, leases_height) = if self.has_leases {
            ("Owners over time (pale: its lease is over)", 8 + (2 * LANE + 8) * owners)
        } else {
            ("Owners over time", 0)
        };
        let height = (LANE * owners + 5) * self.ranges.len() as i32 + leases_height + 14;
        PanelHeader { name: "owners", title, height }
    }

    fn observe(&mut self, event: &Event) -> bool {
        let Some(node) = event.node else { return false };
        let now = event.at.as_nanos();

        match (&event.fact, shown_state(event)) {
            (Fact::Claimed(Claim::Ownership(Ownership::Owns { range, .. })), _) => {
                self.release(node, now, |other| other.overlaps(*range));
                self.owned.entry((*range, node)).or_default().push((now, u64::MAX));
            }
            (Fact::Claimed(Claim::Ownership(Ownership::Disowns { range })), _) => {
                self.release(node, now, |other| other.overlaps(*range));
            }
            (Fact::Stopped(_), _) => self.release(node, now, |_| true),
            (_, Some((_, ShownState::Lease { holder, remaining }))) => {
                // A follower of the grantor applies a renewal late, which does not prolong the
                // lease.
                let mut roles = self.script.scene.roles.iter();
                let role = roles.rfind(|span| span.lane == node.index() && span.from_ns <= now);
                if *holder != node && role.is_some_and(|span| span.role != Role::Leader) {
                    return false;
                }

                let clock = if *holder == node { LeaseClock::Holder } else { LeaseClock::Grantor };
                let spans = self.leases.entry((*holder, clock)).or_default();
                let until = now.saturating_add(nanos(*remaining));
                // A renewal in time prolongs the current span. After a gap, a new span begins.
                match spans.last_mut() {
                    Some((_, to)) if now <= *to => *to = until.max(*to),
                    _ => spans.push((now, until)),
                }
                return *holder == node;
            }
            _ => return false,
        }
        true
    }

    fn draw(&self, canvas: &mut Canvas, now: u64) {
        let mut y = TITLE_HEIGHT;
        for range in &self.ranges {
            self.draw_range(canvas, *range, y, now);
            y += LANE * self.nodes.len() as i32 + 5;
        }

        if self.has_leases {
            for lane in 0..self.nodes.len() {
                y += 8;
                for clock in [LeaseClock::Holder, LeaseClock::Grantor] {
                    self.draw_lease(canvas, lane, clock, y, now);
                    y += LANE;
                }
            }
        }

        // Vertical lines mark the present and, outside lessons, the first mistake once it is made.
        let line_at = |ns: u64| format!("M{} {}V{y}", self.x(ns), TITLE_HEIGHT - 3);
        canvas.centred((self.x(now), y + 10), "tiny", "now");
        canvas.path(&line_at(now), "stop", "");
        if self.script.lesson().is_none()
            && let Some(mistake) = self.script.scene.mistake_ns
            && mistake <= now
        {
            canvas.path(&line_at(mistake), "edge-bad", "");
        }
    }
}
