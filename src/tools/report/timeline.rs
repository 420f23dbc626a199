//! The timeline of a run as text: a row for the faults, one for each node, and one for each group
//! of clients.
//!
//! If several groups (replicated logs) have leaders, a leader's row shows the number of its group,
//! so that the leaders of different groups do not look like a split brain.
//!
//! It is as wide as the page, and has at most 24 rows for nodes. A larger cluster has rows only for
//! the nodes to which something happened.

use std::ops::Range;
use std::rc::Rc;

use elara_base::primitives::ids::{GroupId, NodeId};
use elara_base::primitives::sorted::{SortedMap, SortedSet};
use elara_base::primitives::time::Instant;
use elara_base::trace::LinkSet;
use elara_run::report::Overview;
use elara_simulation::outcome::{LeaderSpan, TimelineStep};

use crate::names::elide_middle;
use crate::text::{ColorMode, Style, TextColor, count_of, span};

/// The number of labels on the axis.
const TICKS: u64 = 5;
/// The minimal and the maximal width of the names.
const NAME_WIDTH_MIN: usize = 10;
const NAME_WIDTH_MAX: usize = 20;
/// The maximal number of nodes with a row.
const NODES_MAX: usize = 24;

/// The meaning of the characters, besides those of leaders.
const LEGEND: [&str; 6] = ["─ up", "╌ cut off", "░ paused", "· down", "▼═ fault", "× none ok"];

/// The timeline of a run with this length; empty if the length is zero.
#[must_use]
pub fn render(overview: &Overview, length_ns: u64, style: Style) -> String {
    if length_ns == 0 {
        return String::new();
    }

    let colors = style.colors;
    let groups: Vec<String> = overview.groups.iter().map(|name| format!("ok {name}")).collect();
    let cuts = cuts(overview);
    let nodes = shown_nodes(overview, &cuts);
    let labels = nodes.iter().map(|node| &overview.cluster.names[node.index()]).chain(&groups);
    let longest = labels.map(|name| name.chars().count()).max().unwrap_or(0);
    let name_width = longest.clamp(NAME_WIDTH_MIN, NAME_WIDTH_MAX);
    // Each label has the same, even number of columns.
    let columns = (style.width - name_width - 3) as u64 / (2 * TICKS) * (2 * TICKS);

    let has_groups = overview.leaders.windows(2).any(|pair| pair[0].group != pair[1].group);
    let chart = Chart { overview, cuts, length_ns, colors, name_width, columns, has_groups };

    let mut text = colors.paint(TextColor::Bold, "Timeline");
    text.push('\n');
    text += &chart.axis();
    text += &chart.row("faults", |cell| chart.faults(cell));
    for &node in &nodes {
        text += &chart.row(&overview.name(node), |cell| chart.node(node, cell));
    }

    let others = (overview.cluster.size() - nodes.len()) as u64;
    if others > 0 {
        text += &match nodes.len() {
            0 => format!("  {others} nodes, always up\n"),
            NODES_MAX => format!("  and {}\n", count_of(others, "more node")),
            _ => format!("  and {others} more nodes, always up\n"),
        };
    }

    let count_max = chart.count_max();
    for (group, name) in groups.iter().enumerate() {
        text += &chart.row(name, |cell| chart.activity(group, cell, count_max));
    }

    let leads = match (has_groups, text.contains('+')) {
        (false, _) => "█ leads",
        (true, false) => "1 leads group 1",
        (true, true) => "1 leads group 1  + leads several",
    };
    for line in legend(style.width, leads) {
        text += &format!("{}\n", colors.paint(TextColor::Dim, &line));
    }
    text + "\n"
}

/// A period in which the same links were severed, and the members that this cut off.
type Cut = (Range<Instant>, Rc<[NodeId]>);

fn cuts(overview: &Overview) -> Vec<Cut> {
    let members: Vec<NodeId> = overview.cluster.members().collect();
    // A flapping partition has the same links many times.
    let mut cache: SortedMap<&LinkSet, Rc<[NodeId]>> = SortedMap::new();
    let mut cuts = Vec::new();
    for (period, links) in overview.health.cuts() {
        let cut_off = cache.entry(links).or_insert_with(|| {
            members.iter().copied().filter(|node| links.cuts_off(*node, &members)).collect()
        });
        cuts.push((period, Rc::clone(cut_off)));
    }
    cuts
}

/// The nodes that get a row: all, or in a large cluster those that led, were down or were cut off.
fn shown_nodes(overview: &Overview, cuts: &[Cut]) -> Vec<NodeId> {
    if overview.cluster.size() <= NODES_MAX {
        return overview.cluster.nodes().collect();
    }

    let down = overview.health.downtimes().iter().map(|downtime| downtime.node);
    let leading = overview.leaders.iter().map(|leader| leader.node);
    let cut_off = cuts.iter().flat_map(|(_, nodes)| nodes.iter().copied());

    let mut seen = SortedSet::new();
    let affected =
        leading.chain(down).chain(cut_off).filter(|node| node.index() < overview.cluster.size());
    let mut nodes: Vec<NodeId> =
        affected.filter(|node| seen.insert(*node)).take(NODES_MAX).collect();
    nodes.sort_unstable();
    nodes
}

/// The legend, in lines of at most `width` columns.
fn legend(width: usize, leads: &str) -> Vec<String> {
    let mut lines = vec![String::new()];
    for entry in [leads].into_iter().chain(LEGEND) {
        let last = lines.last_mut().expect("there is a first line");
        if last.chars().count() + 2 + entry.chars().count() <= width {
            *last += &format!("  {entry}");
        } else {
            lines.push(format!("  {entry}"));
        }
    }
    lines
}

struct Chart<'a> {
    overview: &'a Overview,
    cuts: Vec<Cut>,
    length_ns: u64,
    colors: ColorMode,
    name_width: usize,
    /// The number of columns for the time.
    columns: u64,
    /// Whether several groups have leaders.
    has_groups: bool,
}

/// A character, and its colour if it has one.
type Cell = (char, Option<TextColor>);

impl Chart<'_> {
    /// The time that a column covers, in nanoseconds.
    fn time_range(&self, column: u64) -> Range<u64> {
        let edge = |column: u64| {
            (u128::from(self.length_ns) * u128::from(column) / u128::from(self.columns)) as u64
        };
        edge(column)..edge(column + 1).max(edge(column) + 1)
    }

    /// The times at equal distances.
    fn axis(&self) -> String {
        let step = self.columns / TICKS;
        let ticks = (0..TICKS).map(|tick| {
            let label = span(self.time_range(tick * step).start);
            format!("{label:<width$}", width = step as usize)
        });
        let line = format!("  {:<1$} {2}", "", self.name_width, ticks.collect::<String>());
        format!("{}\n", line.trim_end())
    }

    /// A row with its name. `cell` gets the time that a column covers, and returns its character.
    /// Neighbours of one colour are painted together.
    fn row(&self, name: &str, cell: impl Fn(Range<u64>) -> Cell) -> String {
        let mut line = format!("  {:<1$} ", elide_middle(name, self.name_width), self.name_width);
        let mut segment = String::new();
        let mut color = None;
        for column in 0..self.columns {
            let (character, next) = cell(self.time_range(column));
            if next != color {
                line += &self.paint_if_colored(&segment, color);
                segment.clear();
                color = next;
            }
            segment.push(character);
        }
        line += &self.paint_if_colored(&segment, color);
        format!("{}\n", line.trim_end())
    }

    fn paint_if_colored(&self, text: &str, color: Option<TextColor>) -> String {
        match color {
            Some(color) if !text.is_empty() => self.colors.paint(color, text),
            _ => text.to_owned(),
        }
    }

    fn faults(&self, cell: Range<u64>) -> Cell {
        let faults = self.overview.health.fault_periods();
        if faults.iter().any(|fault| cell.contains(&fault.from.as_nanos())) {
            return ('▼', Some(TextColor::Yellow));
        }

        let lasting = faults.iter().any(|fault| overlaps(fault.from, fault.to, &cell));
        if lasting { ('═', Some(TextColor::Yellow)) } else { (' ', None) }
    }

    /// The cell of a node: down or paused, or else cut off, leading or up.
    fn node(&self, node: NodeId, cell: Range<u64>) -> Cell {
        let overview = self.overview;
        let downtimes = overview.health.downtimes_of(node);
        let mut downtimes =
            downtimes.filter(|downtime| overlaps(downtime.from, downtime.to, &cell)).peekable();
        if downtimes.peek().is_some() {
            let down = downtimes.any(|downtime| !downtime.is_pause());
            return (if down { '·' } else { '░' }, Some(TextColor::Red));
        }

        let mut cuts =
            self.cuts.iter().filter(|(period, _)| overlaps(period.start, period.end, &cell));
        let is_cut_off = cuts.any(|(_, nodes)| nodes.contains(&node));
        match (is_cut_off, self.leadership(node, &cell)) {
            (true, symbol) => (symbol.unwrap_or('╌'), Some(TextColor::Yellow)),
            (false, Some(symbol)) => (symbol, Some(TextColor::Green)),
            (false, None) => ('─', None),
        }
    }

    /// The symbol of a node that leads in this cell. If there are several groups, it is the group's
    /// number. A node that leads several groups gets `+`, unless one of them has a second leader:
    /// then it gets that group's number.
    fn leadership(&self, node: NodeId, cell: &Range<u64>) -> Option<char> {
        let leaders =
            self.overview.leaders.iter().filter(|leader| overlaps(leader.from, leader.to, cell));
        let (own, others): (Vec<&LeaderSpan>, Vec<_>) =
            leaders.partition(|leader| leader.node == node);
        let first_group = own.first()?.group;
        if !self.has_groups {
            return Some('█');
        }

        let digit = |group: GroupId| char::from_digit(group.0, 36).unwrap_or('+');
        if own.iter().all(|leader| leader.group == first_group) {
            return Some(digit(first_group));
        }

        let has_rival = |own: &&LeaderSpan| {
            others
                .iter()
                .any(|other| other.group == own.group && other.from < own.to && own.from < other.to)
        };
        Some(own.into_iter().find(has_rival).map_or('+', |leader| digit(leader.group)))
    }

    /// The cell of a group of clients: a bar for its successes, which is full at `count_max`; `×`
    /// if none succeeded; blank if the clients were idle.
    fn activity(&self, group: usize, cell: Range<u64>, count_max: u64) -> Cell {
        const BARS: [char; 8] = ['▁', '▂', '▃', '▄', '▅', '▆', '▇', '█'];
        let TimelineStep { ended, has_waited, .. } = self.busiest_step(group, &cell);
        if ended.total() == 0 && !has_waited {
            return (' ', None);
        }
        if ended.ok == 0 {
            return ('×', Some(TextColor::Red));
        }
        let height = (ended.ok * 8).div_ceil(count_max.max(1)).clamp(1, 8);
        (BARS[height as usize - 1], None)
    }

    /// The step with the most successes, among the steps of the group's timeline that overlap the
    /// cell.
    fn busiest_step(&self, group: usize, cell: &Range<u64>) -> TimelineStep {
        let step = elara_base::primitives::time::nanos(self.overview.step).max(1);
        let first = (cell.start / step) as usize;
        let last = ((cell.end - 1) / step) as usize;
        let steps = self.overview.timeline[group].iter().skip(first).take(last - first + 1);
        let busyness = |step: &TimelineStep| (step.ended.ok, step.ended.total(), step.has_waited);
        steps.copied().max_by_key(busyness).unwrap_or_default()
    }

    fn count_max(&self) -> u64 {
        self.overview.timeline.iter().flatten().map(|step| step.ended.ok).max().unwrap_or(0)
    }
}

fn overlaps(from: Instant, to: Instant, cell: &Range<u64>) -> bool {
    from.as_nanos() < cell.end && cell.start < to.as_nanos()
}

#[cfg(test)]
mod tests {
    use elara_base::trace::{Event, Fact, Health, Stop};
    use elara_run::report::RunReport;

    use super::*;
    use crate::sample;

    #[test]
    fn a_time_in_which_clients_only_wait_is_an_outage() {
        let mut run = sample::split_brain();
        let render = |run: &RunReport| render(&run.overview, run.virtual_ns, Style::default());

        run.overview.timeline[0][1..3].fill(TimelineStep::default());
        assert!(render(&run).contains("ok east    ███████             ███"));

        run.overview.timeline[0][1].has_waited = true;
        assert!(render(&run).contains("ok east    ███████×××××××      ███"), "{}", render(&run));
    }

    #[test]
    fn a_leader_has_the_number_of_its_group_if_several_groups_have_leaders() {
        let mut run = sample::split_brain();
        let row = |run: &RunReport, name: &str| {
            let text = render(&run.overview, run.virtual_ns, Style::default());
            let row = text.lines().find_map(|line| line.trim().strip_prefix(name));
            let mut signs: Vec<char> = row.expect("it has a row").trim().chars().collect();
            signs.dedup();
            String::from_iter(signs)
        };

        assert_eq!([row(&run, "e1"), row(&run, "w1")], ["█", "─╌█─·"]);

        let west = run.overview.leaders[1];
        run.overview.leaders[1].group = GroupId(2);
        assert_eq!([row(&run, "e1"), row(&run, "w1")], ["0", "─╌2─·"]);

        run.overview.leaders.push(LeaderSpan { group: GroupId(1), ..west });
        assert_eq!(row(&run, "w1"), "─╌+─·");

        // A split brain in one group is not hidden by the others.
        run.overview.leaders.push(west);
        assert_eq!([row(&run, "e1"), row(&run, "w1")], ["0", "─╌0─·"]);
    }

    #[test]
    fn the_timeline_fits_the_page() {
        let mut run = sample::split_brain();
        run.overview.cluster.names =
            (0..1_000).map(|n| format!("a-node-with-a-long-name-{n}")).collect();
        run.overview.health = Health::default();
        let more = [3, 13, 900].into_iter().chain(100..200);
        for node in more {
            let at = Instant::from_nanos(run.virtual_ns);
            let node = Some(NodeId(node));
            let fact = Fact::Stopped(Stop::PowerFailure);
            let event = Event { at, number: 0, cause: 0, node, group: GroupId(0), fact };
            run.overview.health.observe(&event);
        }

        for width in 60..=160 {
            let style = Style { width, ..Style::default() };
            let text = render(&run.overview, run.virtual_ns, style);
            let longest = text.lines().map(|line| line.chars().count()).max();
            assert!((width - 10..=width).contains(&longest.unwrap_or(0)), "{width}: {text}");
            assert!(text.lines().count() < 40);
            assert!(text.contains("and 976 more nodes"));
            assert!(text.contains("name-900 ") && !text.contains("name-4 "), "{text}");
            // Long names that differ stay different.
            assert!(text.contains("ong-name-3 ") && text.contains("ng-name-13 "), "{text}");
        }
    }

    #[test]
    fn a_run_shorter_than_its_columns_is_still_drawn() {
        let run = sample::split_brain();
        assert!(render(&run.overview, 1, Style::default()).contains("faults"));
        assert!(render(&run.overview, 0, Style::default()).is_empty());
    }
}
