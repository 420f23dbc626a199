//! The view of logs: the entries of each node, coloured by generation, with what is synced and what
//! is committed.
//!
//! Red are the entries that are applied in contradiction to another node or to an earlier entry,
//! those that a reader has seen too early, and in a row of their own the acknowledged writes that
//! are lost.
//!
//! A *generation* is Raft's term. An entry is identified by its *digest*, a hash of its content.

mod claimed;

use elara_base::book::StateView;
use elara_base::claim::Claim;
use elara_base::claim::agreement::Agreement;
use elara_base::history::functions::ITEMS;
use elara_base::history::{Operation, Value};
use elara_base::primitives::ids::{GroupId, NodeId, RequestId};
use elara_base::primitives::sorted::{SortedMap, SortedSet};
use elara_base::primitives::time::Instant;
use elara_base::trace::index::{EntryOrigin, TraceIndex};
use elara_base::trace::{Event, Fact};
use elara_base::words::count_of;
use elara_run::report::RunReport;

use crate::animation::logs::claimed::{DOWN, Entry, Log};
use crate::animation::{Painter, PanelHeader, Script, TITLE_HEIGHT, WIDTH, scaled};
use crate::diagram::canvas::{Canvas, width};
use crate::scene::{COLOURS, Harm, harms};

const LEFT: i32 = 44;
const ROW: i32 = 27;
const NODES_MAX: usize = 7;
/// In logs up to this length, each entry is labelled with its content.
const LABELLED_MAX: u64 = 9;
/// In logs up to this length, each entry has its own cell.
const CELLS_MAX: u64 = 70;

/// A log entry as it is drawn.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct EntryCell {
    index: u64,
    digest: u64,
    class: CellClass,
}

/// The CSS classes of a cell. A page has millions of cells, so only its bars get them as text.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct CellClass {
    fill: Fill,
    is_wrong: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Fill {
    Named(&'static str),
    Colour(usize),
    PaleColour(usize),
}

impl CellClass {
    fn text(self) -> String {
        let edge = if self.is_wrong { " edge-bad" } else { "" };
        match self.fill {
            Fill::Named(name) => format!("{name}{edge}"),
            Fill::Colour(colour) => format!("g{colour}{edge}"),
            Fill::PaleColour(colour) => format!("g{colour} f{edge}"),
        }
    }
}

/// The claims of a group's nodes.
fn claims(trace: &[Event], group: GroupId) -> impl Iterator<Item = (&Event, NodeId, &Claim)> {
    let own = trace.iter().filter(move |event| event.group == group);
    own.filter_map(|event| event.claim().map(|(node, claim)| (event, node, claim)))
}

/// The group that executes the most requests of clients.
pub(super) fn main_group(trace: &[Event]) -> GroupId {
    let mut counts: SortedMap<GroupId, usize> = SortedMap::new();
    for event in trace {
        if let Some((_, Claim::Apply { request: Some(_), .. })) = event.claim() {
            *counts.entry(event.group).or_default() += 1;
        }
    }

    // In reverse, so that the lowest group wins a tie.
    counts.into_iter().rev().max_by_key(|(_, count)| *count).map_or(GroupId(0), |(group, _)| group)
}

/// The group, the index and the digest of a request's entry: where it was first applied, or else
/// where it was appended.
fn entry_of(index: &TraceIndex<'_>, request: RequestId) -> Option<(GroupId, u64, u64)> {
    let appended = index.arrivals(request).last().map(|arrival| index.handler_of(arrival));
    let mut events = index.applications(request).into_iter().chain(appended.into_iter().flatten());
    events.find_map(|event| match event.claim()? {
        (_, &(Claim::Apply { index, digest, .. } | Claim::Append { index, digest, .. })) => {
            Some((event.group, index.0, digest))
        }
        _ => None,
    })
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

    let has_carts =
        index.operations().iter().any(|call| *call.invoked.operation.function == *ITEMS);

    // Replay the logs to find when each entry was last dropped.
    let mut logs = SortedMap::<NodeId, Log>::new();
    let mut drops = SortedMap::new();
    for (event, node, claim) in claims(index.events(), group) {
        let dropped = logs.entry(node).or_default().follow(claim);
        drops.extend(dropped.into_iter().flatten().map(|digest| (digest, event.at.as_nanos())));
    }
    let kept: SortedSet<u64> =
        logs.values().flat_map(|log| log.entries.values().map(|entry| entry.digest)).collect();

    for (request, (harm, since)) in &mut harms {
        if *harm == Harm::Lost
            && let Some((.., digest)) = entry_of(index, *request)
            && !kept.contains(&digest)
            && let Some(&dropped) = drops.get(&digest)
        {
            let end = index
                .operation(*request)
                .and_then(elara_base::trace::index::TracedOperation::ended);
            let acknowledged = end.map_or(0, |end| end.at.as_nanos());
            *since = acknowledged.max(dropped);
        } else if *harm == Harm::Lost
            && has_carts
            && let Some(missed) = missed_since(index, *request)
        {
            *since = missed.as_nanos().min(*since);
        }
    }
    harms
}

/// For an item that was added to a cart: the end of the first read from which on no read has it.
/// The checker waits much longer, until the replicas have had time to agree.
fn missed_since(index: &TraceIndex<'_>, request: RequestId) -> Option<Instant> {
    let add = index.operation(request)?;
    let acknowledged = add.succeeded()?.at;
    let Operation { key, value: item, .. } = &add.invoked.operation;

    let mut reads = index.operations_on(key, u64::MAX);
    reads.retain(|read| *read.invoked.operation.function == *ITEMS && read.begin.at > acknowledged);
    let mut answers: Vec<_> = reads.iter().filter_map(|read| read.succeeded()).collect();
    answers.sort_by_key(|answer| answer.at);

    let last_with = answers.iter().rposition(|end| end.operation.value.elements().contains(item));
    answers.get(last_with.map_or(0, |position| position + 1)).map(|answer| answer.at)
}

/// The number of entries at the start of the logs that a lesson does not draw: the no-ops and the
/// openings of sessions that are applied before it begins. A lesson about latency leaves out its
/// whole warm-up.
fn preamble_length(script: &Script<'_>) -> u64 {
    let Some(lesson) = script.lesson() else { return 0 };
    let trace_index = script.words.index();
    let is_routine = |digest| match trace_index.origin_of(digest) {
        _ if script.run.overview.answer_within.is_some() => true,
        // A request that is no operation opens a session.
        Some(EntryOrigin::Request(request)) => trace_index.operation(request).is_none(),
        origin => origin.is_some(),
    };

    let mut count = 0;
    let all = claims(script.trace(), script.group);
    for (.., claim) in all.take_while(|(event, ..)| event.at < Instant::ZERO + lesson.from) {
        if let Claim::Apply { index, digest, .. } = *claim
            && index.0 == count + 1
            && is_routine(digest)
        {
            count = index.0;
        }
    }
    count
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
    /// The view of the main group's logs; `None` if they stay empty, unless the scene asks for them
    /// and some node has one.
    pub fn new(script: &'a Script<'a>) -> Option<Self> {
        let mut logs = SortedMap::new();
        let mut length = 0;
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

        let mut lost = SortedMap::new();
        for (request, (harm, _)) in &script.harms {
            if *harm == Harm::Lost
                && let Some((group, index, digest)) = entry_of(script.words.index(), *request)
                && group == script.group
            {
                lost.insert(*request, (index, digest));
            }
        }

        let skipped = preamble_length(script);
        let generations = script
            .scene
            .roles
            .iter()
            .map(|role| role.generation.0)
            .filter(|generation| *generation > 0);
        let generations = generations.collect::<SortedSet<u64>>().into_iter().collect();

        // If the pattern is about logs, it also matters that they stay empty.
        let is_requested = script.scene.views.contains(&StateView::Logs) && !logs.is_empty();
        (length > 0 || is_requested).then_some(Self {
            script,
            nodes: logs,
            skipped,
            length: length.saturating_sub(skipped).max(5),
            generations,
            lost,
        })
    }

    /// The horizontal position of the right edge of the entry at `index`.
    fn x(&self, index: u64) -> i32 {
        LEFT + scaled(index.saturating_sub(self.skipped), self.length, WIDTH - LEFT - 8)
    }

    /// Draws the entries of one row. In a long log, neighbours of one class merge into one bar.
    fn draw_entries(&self, canvas: &mut Canvas, owner: &str, y: i32, cells: &[EntryCell]) {
        let are_joined = |one: &EntryCell, next: &EntryCell| {
            self.length > CELLS_MAX
                && one.class == next.class
                && self.x(next.index.saturating_sub(1)) <= self.x(one.index) + 1
        };
        let gap = if self.is_labelled() { 3 } else { i32::from(self.length <= CELLS_MAX) };

        for bar in cells.chunk_by(are_joined) {
            let EntryCell { index: first, digest, class } = &bar[0];
            let last = bar[bar.len() - 1].index;
            let from = self.x(first.saturating_sub(1));
            let to = self.x(last);

            let title = if self.length <= CELLS_MAX {
                format!("{owner}, index {first}: {}", self.script.words.content(*digest))
            } else {
                format!("{owner}, index {first} to {last}")
            };
            canvas.rect([from, y, (to - from - gap).max(1), ROW - 8], &class.text(), &title);

            if self.is_labelled() {
                let content = self.label(*digest, to - from);
                let middle = i32::midpoint(from, to - gap);
                canvas.fitted((middle, y + 13), "small", &content, to - from + 6);
            }
        }
    }

    /// Whether entries show their content. The limit doubles after an action in the playground, so
    /// that the user's writes do not cost a lesson its labels.
    fn is_labelled(&self) -> bool {
        let factor = if self.script.first_action().is_some() { 2 } else { 1 };
        self.length <= factor * LABELLED_MAX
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
            // The entry opens a session. Such entries differ only in their clients, so name the
            // client.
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

    /// Draws the row of a node: its snapshot, its entries, a triangle at its commit index, and its
    /// remark.
    fn draw_log(&self, canvas: &mut Canvas, node: NodeId, log: &Log, y: i32) {
        let name = self.script.name_within(node, LEFT);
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
        let last_entry = if stride > 1 { log.entries.iter().next_back() } else { None };
        let mut cells = Vec::new();
        for (index, entry) in log.entries.iter().step_by(stride).chain(last_entry) {
            if (1..=self.skipped).contains(index) {
                continue;
            }

            let rank =
                self.generations.partition_point(|generation| *generation <= entry.generation);
            let colour = rank % COLOURS;
            // The class `info` is dashed.
            let fill = match (entry.is_synced, self.is_labelled()) {
                (false, _) => Fill::Named("info"),
                (true, true) if log.remark == DOWN => Fill::Named("box"),
                (true, true) => Fill::PaleColour(colour),
                (true, false) => Fill::Colour(colour),
            };
            let class =
                CellClass { fill, is_wrong: entry.is_wrong || is_contradicted(index, entry) };
            cells.push(EntryCell { index: *index, digest: entry.digest, class });
        }
        self.draw_entries(canvas, &name, y, &cells);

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
    fn header(&self) -> PanelHeader {
        PanelHeader {
            name: "logs",
            title: "Logs (\u{25b2} committed, dashed: not synced, colour: generation)",
            height: ROW * (self.nodes.len() as i32 + 1),
        }
    }

    fn observe(&mut self, event: &Event) -> bool {
        let log = event.node.and_then(|node| self.nodes.get_mut(&node));
        if log.is_some_and(|log| log.follow_machine(&event.fact)) {
            return true;
        }

        if event.group != self.script.group {
            return false;
        }
        let Some((node, claim)) = event.claim() else { return false };
        self.nodes.get_mut(&node).is_some_and(|log| log.follow(claim).is_some())
    }

    fn draw(&self, canvas: &mut Canvas, now: u64) {
        let mut y = TITLE_HEIGHT;
        for (node, log) in &self.nodes {
            self.draw_log(canvas, *node, log, y);
            y += ROW;
        }

        let fill = Fill::Named(if self.is_labelled() { "lost" } else { "lost solid" });
        let class = CellClass { fill, is_wrong: false };
        let mut lost = Vec::new();
        for (request, &(index, digest)) in &self.lost {
            if self.script.harm(*request, now).is_some() {
                lost.push(EntryCell { index, digest, class });
            }
        }
        lost.sort();

        // The last row has the lost writes, or else the indexes of a labelled log.
        if let Some(last) = lost.last() {
            canvas.label((8, y + 13), "small bad", "lost");
            self.draw_entries(canvas, "lost", y, &lost);
            let end = self.x(last.index);
            if end < WIDTH - 90 {
                canvas.label((end + 4, y + 13), "small bad", &count_of(lost.len() as u64, "write"));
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
