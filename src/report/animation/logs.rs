//! The view of logs: the entries of each node, coloured by generation, with what is synced and what
//! is committed.
//!
//! Red are the entries that are applied in contradiction to another node or to an earlier entry,
//! those that a reader has seen too early, and in a row of their own the acknowledged writes that
//! are lost.

mod claimed;

use elara_base::primitives::ids::{GroupId, NodeId, RequestId};
use elara_base::primitives::sorted::{SortedMap, SortedSet};
use elara_base::primitives::time::Instant;
use elara_base::words::count_of;
use elara_run::report::{
    Agreement, Claim, EntryOrigin, Event, Fact, RunReport, StateView, TraceIndex, Value,
};

use crate::animation::logs::claimed::{DOWN, Entry, Log};
use crate::animation::{Painter, Script, TITLE_HEIGHT, WIDTH, scaled};
use crate::diagram::canvas::{Canvas, width};
use crate::scene::{COLOURS, Harm, harms};

const LEFT: i32 = 44;
const ROW: i32 = 27;
const NODES_MAX: usize = 7;
/// Up to this length of the logs each entry has its content, and up to that one its own cell.
const LABELLED_MAX: u64 = 9;
const CELLS_MAX: u64 = 70;

/// The claims of a group's nodes.
fn claims(trace: &[Event], group: GroupId) -> impl Iterator<Item = (&Event, NodeId, &Claim)> {
    let own = trace.iter().filter(move |event| event.group == group);
    own.filter_map(|event| event.claim().map(|(node, claim)| (event, node, claim)))
}

/// The group that executes the most requests of clients.
pub(super) fn main_group(trace: &[Event]) -> GroupId {
    let mut counts: SortedMap<GroupId, usize> = SortedMap::new();
    for event in trace
        .iter()
        .filter(|event| matches!(event.claim(), Some((_, Claim::Apply { request: Some(_), .. }))))
    {
        *counts.entry(event.group).or_default() += 1;
    }
    counts.into_iter().rev().max_by_key(|(_, count)| *count).map_or(GroupId(0), |(group, _)| group)
}

/// The group, the index and the digest of a request's entry: where it was first applied, or else
/// where it was appended.
fn entry_of(index: &TraceIndex<'_>, request: RequestId) -> Option<(GroupId, u64, u64)> {
    let appended = index.arrivals(request).last().map(|arrival| index.handler_of(arrival));
    index.applications(request).into_iter().chain(appended.into_iter().flatten()).find_map(
        |event| match *event.claim()?.1 {
            Claim::Apply { index, digest, .. } | Claim::Append { index, digest, .. } => {
                Some((event.group, index.0, digest))
            }
            _ => None,
        },
    )
}

/// The harm to operations, each with the time at which it shows. A write is lost when the last log
/// drops it.
pub(super) fn dated_harms(
    run: &RunReport,
    index: &TraceIndex<'_>,
    group: GroupId,
) -> SortedMap<RequestId, (Harm, u64)> {
    let mut harms = harms(run, index);
    if harms.values().all(|(harm, _)| *harm != Harm::Lost) {
        return harms;
    }
    let (mut logs, mut drops) = (SortedMap::<NodeId, Log>::new(), SortedMap::new());
    for (event, node, claim) in claims(index.events(), group) {
        let dropped = logs.entry(node).or_default().follow(claim);
        drops.extend(dropped.into_iter().flatten().map(|digest| (digest, event.at.as_nanos())));
    }
    let kept: SortedSet<u64> =
        logs.values().flat_map(|log| log.entries.values().map(|entry| entry.digest)).collect();
    for (request, (_, since)) in harms.iter_mut().filter(|(_, (harm, _))| *harm == Harm::Lost) {
        let digest = entry_of(index, *request).map(|(.., digest)| digest);
        let dropped =
            digest.filter(|digest| !kept.contains(digest)).and_then(|digest| drops.get(&digest));
        let acknowledged = index
            .operation(*request)
            .and_then(elara_run::report::TracedOperation::ended)
            .map_or(0, |event| event.at.as_nanos());
        *since = dropped.map_or(*since, |dropped| acknowledged.max(*dropped));
    }
    harms
}

/// The number of no-ops and openings of sessions with which the logs start before a lesson does.
/// A lesson about latency leaves out its whole warm-up.
fn preamble(script: &Script<'_>) -> u64 {
    let Some(lesson) = script.lesson() else { return 0 };
    let known = script.words.index();
    let is_routine = |digest| match known.origin_of(digest) {
        _ if script.run.overview.answer_within.is_some() => true,
        Some(EntryOrigin::Request(request)) => known.operation(request).is_none(),
        origin => origin.is_some(),
    };
    claims(script.trace(), script.group)
        .take_while(|(event, ..)| event.at < Instant::ZERO + lesson.from)
        .fold(0, |count, (.., claim)| match *claim {
            Claim::Apply { index, digest, .. } if index.0 == count + 1 && is_routine(digest) => {
                index.0
            }
            _ => count,
        })
}

pub(super) struct Logs<'a> {
    script: &'a Script<'a>,
    nodes: SortedMap<NodeId, Log>,
    /// The number of entries at the start that are not drawn.
    skipped: u64,
    /// The greatest number of entries after these, and the generations of the run in order.
    length: u64,
    generations: Vec<u64>,
    /// The lost writes of this group, each with its index and its digest.
    lost: SortedMap<RequestId, (u64, u64)>,
}

impl<'a> Logs<'a> {
    pub fn new(script: &'a Script<'a>) -> Option<Self> {
        let (mut logs, mut length) = (SortedMap::new(), 0);
        for (_, node, claim) in claims(script.trace(), script.group) {
            match *claim {
                Claim::Append { index, .. } | Claim::Apply { index, .. } => {
                    length = length.max(index.0);
                }
                Claim::Agreement(Agreement::Accepted { instance, .. }) => {
                    length = length.max(instance);
                }
                Claim::Recovering | Claim::Role { .. } => {}
                _ => continue,
            }
            if node.index() < NODES_MAX {
                logs.entry(node).or_default();
            }
        }
        let lost = script.harms.iter().filter(|(_, (harm, _))| *harm == Harm::Lost).filter_map(
            |(request, _)| {
                let (group, index, digest) = entry_of(script.words.index(), *request)?;
                (group == script.group).then_some((*request, (index, digest)))
            },
        );
        let (lost, skipped) = (lost.collect(), preamble(script));
        let generations = script
            .scene
            .roles
            .iter()
            .map(|role| role.generation.0)
            .filter(|generation| *generation > 0);
        let generations = generations.collect::<SortedSet<u64>>().into_iter().collect();
        // If the pattern is about logs, it also matters that they stay empty.
        let is_asked_for = script.scene.views.contains(&StateView::Logs) && !logs.is_empty();
        (length > 0 || is_asked_for).then_some(Self {
            script,
            nodes: logs,
            skipped,
            length: length.saturating_sub(skipped).max(5),
            generations,
            lost,
        })
    }

    /// The position of the end of an entry.
    fn x(&self, index: u64) -> i32 {
        LEFT + scaled(index.saturating_sub(self.skipped), self.length, WIDTH - LEFT - 8)
    }

    /// Draws entries, each with its index, its digest and its class. In a long log, neighbours of
    /// one class are one bar.
    fn draw_entries(
        &self,
        canvas: &mut Canvas,
        (owner, y): (&str, i32),
        entries: &[(u64, u64, String)],
    ) {
        let are_joined = |one: &(u64, u64, String), next: &(u64, u64, String)| {
            self.length > CELLS_MAX
                && one.2 == next.2
                && self.x(next.0.saturating_sub(1)) <= self.x(one.0) + 1
        };
        for run in entries.chunk_by(are_joined) {
            let ((first, digest, class), last) = (&run[0], run[run.len() - 1].0);
            let (from, to) = (self.x(first.saturating_sub(1)), self.x(last));
            let gap = if self.is_labelled() { 3 } else { i32::from(self.length <= CELLS_MAX) };
            let title = match self.length {
                ..=CELLS_MAX => {
                    format!("{owner}, index {first}: {}", self.script.words.content(*digest))
                }
                _ => format!("{owner}, index {first} to {last}"),
            };
            canvas.rect([from, y, (to - from - gap).max(1), ROW - 8], class, &title);
            if self.is_labelled() {
                let content = &self.label(*digest, to - from);
                canvas.fitted(
                    (i32::midpoint(from, to - gap), y + 13),
                    "small",
                    content,
                    to - from + 6,
                );
            }
        }
    }

    /// The writes of a visitor must not take the labels from the entries of a lesson.
    fn is_labelled(&self) -> bool {
        self.length <= if self.script.first_action().is_some() { 2 } else { 1 } * LABELLED_MAX
    }

    /// The content of an entry for a cell of this width. In a narrow one, the value says more than
    /// the function.
    fn label(&self, digest: u64, room: i32) -> String {
        let words = &self.script.words;
        let content = words.short_content(digest);
        let Some(EntryOrigin::Request(request)) = words.index().origin_of(digest) else {
            return if room < width("no-op", 10) { String::new() } else { content };
        };
        match words.index().operation(request).map(|call| &call.invoked.operation.value) {
            Some(Value::Int(value)) if width(&content, 10) >= room => value.to_string(),
            Some(_) => content,
            // Sessions differ only in their clients.
            None => {
                let delivery = words
                    .index()
                    .arrivals(request)
                    .first()
                    .and_then(|event| words.index().event(event.cause));
                match delivery.map(|event| &event.fact) {
                    Some(Fact::Delivered { from, .. }) => {
                        let client = words.endpoint(*from);
                        let labels = [format!("{client} {content}"), content];
                        labels.into_iter().find(|label| width(label, 10) < room).unwrap_or(client)
                    }
                    _ => content,
                }
            }
        }
    }

    fn draw_log(&self, canvas: &mut Canvas, (node, log): (NodeId, &Log), y: i32) {
        let name = self.script.words.node(node);
        canvas.clipped((8, y + 13), "small", &name, LEFT);
        if log.snapshot > 0 {
            canvas.rect(
                [LEFT, y, self.x(log.snapshot) - LEFT, ROW - 8],
                "up",
                &format!("{name}: a snapshot through index {}", log.snapshot),
            );
        }
        // Of entries that contradict each other, the one that most nodes have applied is taken to
        // be right.
        let is_contradicted = |index: &u64, entry: &Entry| {
            let applied = || {
                self.nodes
                    .values()
                    .filter_map(|log| log.entries.get(index))
                    .filter(|other| other.is_applied)
            };
            let agreeing = || applied().filter(|other| other.digest == entry.digest).count();
            entry.is_applied && self.is_labelled() && 2 * agreeing() <= applied().count()
        };
        // A pixel of a long log stands for many entries, so a sample of them is enough.
        let stride = log.entries.len().div_ceil(4 * WIDTH as usize).max(1);
        let shown = log
            .entries
            .iter()
            .step_by(stride)
            .chain(log.entries.iter().next_back().filter(|_| stride > 1));
        let entries = shown.filter(|(index, _)| !(1..=self.skipped).contains(*index)).map(
            |(index, entry)| {
                let colour =
                    self.generations.partition_point(|generation| *generation <= entry.generation)
                        % COLOURS;
                let look =
                    if entry.is_wrong || is_contradicted(index, entry) { " edge-bad" } else { "" };
                let fill = match (entry.is_synced, self.is_labelled()) {
                    (false, _) => "info".to_owned(),
                    (true, true) if log.remark == DOWN => "box".to_owned(),
                    (true, true) => format!("g{colour} f"),
                    (true, false) => format!("g{colour}"),
                };
                (*index, entry.digest, fill + look)
            },
        );
        self.draw_entries(canvas, (&name, y), &entries.collect::<Vec<_>>());
        if log.commit > 0 && log.remark != DOWN {
            let mark =
                format!("M{} {}l-5 7h10z", self.x(log.commit.min(log.last())) - 1, y + ROW - 10);
            canvas.path(&mark, "badge", &format!("{name}: committed through index {}", log.commit));
        }
        let end = self.x(log.last()) + 4;
        if !self.is_labelled() || end + width(log.remark, 10) <= WIDTH {
            canvas.label((end.min(WIDTH - width(log.remark, 11)), y + 13), "halo warm", log.remark);
        }
    }
}

impl Painter for Logs<'_> {
    fn format(&self) -> (&'static str, &'static str, i32) {
        (
            "logs",
            "Logs (\u{25b2} committed, dashed: not synced, colour: generation)",
            ROW * (self.nodes.len() as i32 + 1),
        )
    }

    fn observe(&mut self, event: &Event) -> bool {
        let log = event.node.and_then(|node| self.nodes.get_mut(&node));
        if log.is_some_and(|log| log.follow_machine(&event.fact)) {
            return true;
        }
        let claim = event.claim().filter(|_| event.group == self.script.group);
        claim.and_then(|(node, claim)| self.nodes.get_mut(&node)?.follow(claim)).is_some()
    }

    fn draw(&self, canvas: &mut Canvas, now: u64) {
        let mut y = TITLE_HEIGHT;
        for (node, log) in &self.nodes {
            self.draw_log(canvas, (*node, log), y);
            y += ROW;
        }
        let lost =
            self.lost.iter().filter(|(request, _)| self.script.harm(**request, now).is_some());
        let class = if self.is_labelled() { "lost" } else { "lost solid" };
        let mut lost: Vec<_> =
            lost.map(|(_, (index, digest))| (*index, *digest, class.to_owned())).collect();
        lost.sort();
        if let Some((last, ..)) = lost.last() {
            canvas.label((8, y + 13), "small bad", "lost");
            self.draw_entries(canvas, ("lost", y), &lost);
            if self.x(*last) < WIDTH - 90 {
                canvas.label(
                    (self.x(*last) + 4, y + 13),
                    "small bad",
                    &count_of(lost.len() as u64, "write"),
                );
            }
        } else if self.is_labelled() {
            canvas.label((8, y + 8), "tiny dim", "index");
            for index in self.skipped + 1..=self.skipped + self.length {
                let middle = i32::midpoint(self.x(index - 1), self.x(index));
                canvas.centred((middle, y + 8), "tiny dim", &index.to_string());
            }
        }
    }
}
