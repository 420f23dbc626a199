//! The view of owners: which node believes that it owns each partition, over time; and its lease as
//! a span on two clocks, its own and the grantor's.
//!
//! A bar is pale where the owner's lease is over by its own clock. Red are the times in which two
//! nodes count on one partition.

use elara_base::primitives::ids::NodeId;
use elara_base::primitives::sorted::{SortedMap, SortedSet};
use elara_base::primitives::time::nanos;
use elara_run::report::{Claim, Event, Fact, KeyRange, Ownership, Role, ShownState};

use crate::animation::keys::shown_state;
use crate::animation::{Painter, Script, TITLE_HEIGHT, WIDTH, lesson, scaled};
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

fn overlaps(one: &[(u64, u64)], other: &[(u64, u64)]) -> Spans {
    let pairs = one
        .iter()
        .flat_map(|one| other.iter().map(|other| (one.0.max(other.0), one.1.min(other.1))));
    pairs.filter(|(from, to)| from < to).collect()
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
    /// The lease of each holder by the grantor's clock (`false`), and by its own.
    leases: SortedMap<(NodeId, bool), Spans>,
}

impl<'a> Owners<'a> {
    pub fn new(script: &'a Script<'a>) -> Option<Self> {
        let (mut ranges, mut owners, mut has_leases) = (SortedSet::new(), SortedSet::new(), false);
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
        // A part of the owners, or of a range, would show gaps where there are none.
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
        let end = steps.and_then(|steps| Some(steps.last()?.moment.1)).unwrap_or(end);
        let (ranges, owners) =
            (ranges.into_iter().take(RANGES_MAX).collect(), owners.into_iter().collect());
        let view = Self {
            script,
            ranges,
            nodes: owners,
            has_leases,
            end: end + end / 8,
            owned: SortedMap::new(),
            leases: SortedMap::new(),
        };
        (!view.ranges.is_empty()).then_some(view)
    }

    /// A lease by its holder's own clock or by the grantor's. One without an end has none on both.
    fn lease(&self, holder: NodeId, is_own: bool) -> Option<&Spans> {
        let granted = self.leases.get(&(holder, false));
        let endless = granted.filter(|spans| spans.iter().any(|(_, to)| *to > FOR_EVER_NS));
        self.leases.get(&(holder, is_own)).map(|spans| endless.unwrap_or(spans))
    }

    /// The position of a time.
    fn x(&self, ns: u64) -> i32 {
        LEFT + scaled(ns, self.end, RIGHT - LEFT)
    }

    fn bars(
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

    fn draw_range(&self, canvas: &mut Canvas, range: KeyRange, top: i32, now: u64) {
        let name = match (range.first, range.last) {
            (0, u64::MAX) => "all keys".to_owned(),
            (first, last) if first == last => format!("partition {first}"),
            _ => format!("keys {range}"),
        };
        let height = LANE * self.nodes.len() as i32;
        canvas.clipped((8, top + height / 2 + 4), "small", &name, LEFT);
        canvas.rect([LEFT, top, RIGHT - LEFT, height], "region", "");
        let mut valid: Vec<Spans> = Vec::new();
        for (lane, owner) in self.nodes.iter().enumerate() {
            let owned =
                overlaps(self.owned.get(&(range, *owner)).map_or(&[], |spans| spans), &[(0, now)]);
            let (y, colour) = (top + LANE * lane as i32, format!("g{}", (lane + 1) % COLOURS));
            let title = format!("{} owns {name}", self.script.words.node(*owner));
            self.bars(canvas, &owned, (y, LANE), (&format!("{colour} f"), &title));
            valid.push(
                self.lease(*owner, true)
                    .map_or_else(|| owned.clone(), |lease| overlaps(&owned, lease)),
            );
            self.bars(canvas, &valid[lane], (y, LANE), (&colour, &title));
            let name_length = self.script.words.node(*owner).len() as i32;
            if let Some((from, _)) = valid[lane]
                .iter()
                .find(|(from, to)| self.x(*to) - self.x(*from) > 6 * name_length + 6)
            {
                canvas.label(
                    (self.x(*from) + 3, y + 10),
                    "on tiny",
                    &self.script.words.node(*owner),
                );
            }
        }
        let last = valid
            .iter()
            .flatten()
            .map(|(_, to)| *to)
            .max()
            .filter(|last| self.x(now) - self.x(*last) > 90);
        if let Some(last) = last {
            let class = if self.script.scene.mistake_ns.is_some_and(|at| at <= now) {
                "small bad"
            } else {
                "small dim"
            };
            canvas.centred(
                (i32::midpoint(self.x(last), self.x(now)), top + height / 2 + 4),
                class,
                "nobody serves it",
            );
        }
        for (lane, one) in valid.iter().enumerate() {
            let both: Spans =
                valid[lane + 1..].iter().flat_map(|other| overlaps(one, other)).collect();
            self.bars(
                canvas,
                &both,
                (top, height),
                ("bad f edge-bad", &format!("two nodes own {name}")),
            );
        }
    }
}

impl Painter for Owners<'_> {
    fn format(&self) -> (&'static str, &'static str, i32) {
        let owners = self.nodes.len() as i32;
        let leases = if self.has_leases { 8 + (2 * LANE + 8) * owners } else { 0 };
        (
            "owners",
            if self.has_leases {
                "Owners over time (pale: its lease is over)"
            } else {
                "Owners over time"
            },
            (LANE * owners + 5) * self.ranges.len() as i32 + leases + 14,
        )
    }

    fn observe(&mut self, event: &Event) -> bool {
        let (Some(node), now) = (event.node, event.at.as_nanos()) else { return false };
        let mut end = |is_given_up: &dyn Fn(KeyRange) -> bool| {
            let own = self
                .owned
                .iter_mut()
                .filter(|((range, owner), _)| *owner == node && is_given_up(*range));
            own.filter_map(|(_, spans)| spans.last_mut()).for_each(|(_, to)| *to = now.min(*to));
        };
        match (&event.fact, shown_state(event)) {
            (Fact::Claimed(Claim::Ownership(Ownership::Owns { range, .. })), _) => {
                end(&|other| other.overlaps(*range));
                self.owned.entry((*range, node)).or_default().push((now, u64::MAX));
            }
            (Fact::Claimed(Claim::Ownership(Ownership::Disowns { range })), _) => {
                end(&|other| other.overlaps(*range));
            }
            (Fact::Stopped(_), _) => end(&|_| true),
            (_, Some((_, ShownState::Lease { holder, remaining }))) => {
                // A follower of the grantor applies a renewal late, which does not prolong the
                // lease.
                let mut roles = self.script.scene.roles.iter();
                let role = roles.rfind(|span| span.lane == node.index() && span.from_ns <= now);
                if *holder != node && role.is_some_and(|span| span.role != Role::Leader) {
                    return false;
                }
                let (spans, until) = (
                    self.leases.entry((*holder, *holder == node)).or_default(),
                    now.saturating_add(nanos(*remaining)),
                );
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
        for (lane, owner) in self.nodes.iter().enumerate().filter(|_| self.has_leases) {
            let name = self.script.words.node(*owner);
            y += 8;
            for (is_own, label) in
                [(true, format!("lease of {name}")), (false, "on the grantor's clock".to_owned())]
            {
                canvas.clipped(
                    (8, y + 8),
                    if is_own { "small" } else { "tiny" },
                    &label,
                    LEFT + if is_own { 6 } else { 30 },
                );
                let spans = self.lease(*owner, is_own).map_or(&[][..], |spans| spans);
                let title = format!(
                    "the lease of {name} by {} clock",
                    if is_own { "its own" } else { "the grantor's" }
                );
                self.bars(
                    canvas,
                    spans,
                    (y + 2, 6),
                    (&format!("g{}", (lane + 1) % COLOURS), &title),
                );
                let left = match spans.last() {
                    None => String::new(),
                    Some(&(_, to)) if to > FOR_EVER_NS => "no expiry".to_owned(),
                    Some(&(_, to)) if to <= now => "expired".to_owned(),
                    Some((_, to)) => format!("{} ms left", (to - now) / 1_000_000),
                };
                canvas.label((RIGHT + 3, y + 8), "tiny", &left);
                y += LANE;
            }
        }
        canvas.centred((self.x(now), y + 10), "tiny", "now");
        let cause = self.script.scene.mistake_ns.filter(|_| self.script.lesson().is_none());
        let is_late = cause.filter(|at| *at <= now);
        for (at, class) in [(now, "stop")].into_iter().chain(is_late.map(|at| (at, "edge-bad"))) {
            canvas.path(&format!("M{} {}V{y}", self.x(at), TITLE_HEIGHT - 3), class, "");
        }
    }
}
