//! The overview of a long run: the leaders, the faults, and the successful writes of clients.
//!
//! Time runs to the right at a constant scale, because the reader must see how long things took.
//!
//! A *lane* is the row of one node. The first argument of `Legend::explain` is the symbol's
//! position in the legend.

use elara_base::claim::Role;

use crate::diagram::canvas::{Anchor, Canvas, area, width, wrapped};
use crate::diagram::legend::{self, Legend};
use crate::diagram::{EDGE, Picture, WIDTH, badge, draw_steps, heading};
use crate::scene::{Scene, SceneAbsence, SceneFault, SceneRole};
use crate::xml::escaped;

const NAME_WIDTH: i32 = 76;
/// The minimal height of a lane, the height of each of its groups, the gap below it, and the extra
/// gap for a partition.
const LANE: i32 = 20;
const GROUP_HEIGHT: i32 = 14;
const LANE_GAP: i32 = 7;
const PARTITION_HEIGHT: i32 = 24;
const FAULT_ROW_HEIGHT: i32 = 18;
const FAULT_ROWS_MAX: usize = 6;
const CHART_HEIGHT: i32 = 44;
/// The maximal number of nodes, and of groups of clients.
const LANES_MAX: usize = 12;
/// A chart says `none` where no write was acknowledged for at least this many steps.
const OUTAGE_STEPS_MIN: usize = 4;

/// The picture so far.
struct Overview<'a> {
    scene: &'a Scene,
    canvas: Canvas,
    legend: Legend,
    y: i32,
}

/// The overview without its frame.
pub(super) fn draw(scene: &Scene) -> Picture {
    let mut canvas = Canvas::default();
    let top = heading(scene, &mut canvas, WIDTH) + if scene.violation.is_empty() { 24 } else { 48 };

    let mut overview = Overview { scene, canvas, legend: Legend::default(), y: top };
    overview.draw_lanes();
    overview.draw_charts();
    overview.draw_time_axis(top);
    overview.draw_violation(top);
    overview.draw_explanation(top);

    let Overview { mut canvas, legend, y, .. } = overview;
    let bottom = legend.draw(&mut canvas, y + 20, WIDTH);
    Picture { canvas, width: WIDTH, height: bottom + EDGE }
}

impl Overview<'_> {
    /// The position of a time.
    fn x(&self, at: u64) -> i32 {
        let wide = u128::from((WIDTH - 2 * EDGE - NAME_WIDTH) as u32);
        let share = u128::from(at.min(self.scene.length_ns)) * wide;
        EDGE + NAME_WIDTH + (share / u128::from(self.scene.length_ns.max(1))) as i32
    }

    /// Writes the name of a row in the left margin.
    fn name(&mut self, y: i32, name: &str) {
        let name = wrapped(name, 13, NAME_WIDTH - 8, 1).concat();
        self.canvas.text((EDGE + NAME_WIDTH - 10, y), ("name", 14), Anchor::End, &name);
    }

    /// Draws a rectangle at least one pixel wide. `look` has its further SVG attributes, and
    /// `title` is its tooltip.
    fn rect(&mut self, (from, to): (i32, i32), (top, height): (i32, i32), look: &str, title: &str) {
        let width = (to - from).max(1);
        let title = escaped(title);
        let shape =
            format!("<rect x=\"{from}\" y=\"{top}\" width=\"{width}\" height=\"{height}\" {look}");
        if title.is_empty() {
            self.canvas.push(format_args!("{shape}/>"));
        } else {
            self.canvas.push(format_args!("{shape}><title>{title}</title></rect>"));
        }
    }

    /// Writes the first of these texts that fits into a band, if there is space.
    fn label(&mut self, (from, to): (i32, i32), y: i32, class: &str, texts: &[&str]) {
        let fits = |text: &&&str| width(text, 11) + 8 <= to - from;
        if let Some(text) = texts.iter().find(fits) {
            let position = (i32::midpoint(from, to), y);
            if self.canvas.is_free(area(position, 11, Anchor::Middle, text)) {
                self.canvas.text(position, (class, 11), Anchor::Middle, text);
            }
        }
    }

    /// Draws the lanes of the nodes with the partitions between them, and the other faults below.
    fn draw_lanes(&mut self) {
        // The nodes come first in `lanes`. Only clients have a group there.
        let nodes = self.scene.lanes.iter().take_while(|lane| lane.group.is_empty()).count();
        let mut nodes: Vec<usize> = (0..nodes.min(LANES_MAX)).collect();
        // The nodes of each side of the first partition are next to each other.
        if let Some(first) = self.scene.faults.iter().find(|fault| !fault.sides.is_empty()) {
            nodes.sort_by_key(|&node| side(first, node).unwrap_or(usize::MAX));
        }

        for (index, &node) in nodes.iter().enumerate() {
            let is_above =
                |fault: &&SceneFault| index > 0 && separates(fault, nodes[index - 1], node);
            let partitions: Vec<&SceneFault> = self.scene.faults.iter().filter(is_above).collect();
            if !partitions.is_empty() {
                for partition in partitions {
                    self.draw_partition(partition);
                }
                self.y += PARTITION_HEIGHT;
            }
            self.draw_node(node);
        }
        self.draw_faults(&nodes);
    }

    /// Draws the faults that no lane and no partition shows, in as few rows as possible.
    fn draw_faults(&mut self, nodes: &[usize]) {
        let scene = self.scene;
        let is_visible = |fault: &SceneFault| {
            fault.stops_nodes || nodes.windows(2).any(|pair| separates(fault, pair[0], pair[1]))
        };

        let mut row_ends: Vec<i32> = Vec::new();
        for fault in scene.faults.iter().filter(|fault| !is_visible(fault)) {
            let from = self.x(fault.from_ns);
            let to = self.x(fault.to_ns);
            let row = row_ends.iter().position(|end| *end < from).unwrap_or(row_ends.len());
            if row == FAULT_ROWS_MAX {
                continue;
            }
            row_ends.resize(row_ends.len().max(row + 1), 0);
            row_ends[row] = to.max(from + 2) + 2;

            let top = self.y + FAULT_ROW_HEIGHT * row as i32;
            self.rect((from, to), (top, FAULT_ROW_HEIGHT - 4), "class=\"up\"", fault.kind);
            self.label((from, to), top + 11, "small", &[fault.kind]);
        }

        if !row_ends.is_empty() {
            self.name(self.y + 12, "faults");
            self.y += FAULT_ROW_HEIGHT * row_ends.len() as i32 + 6;
        }
    }

    /// Draws a partition as a hatched band between two lanes.
    fn draw_partition(&mut self, partition: &SceneFault) {
        let from = self.x(partition.from_ns);
        let to = self.x(partition.to_ns);
        let text = format!("cut: {}", partition.text);
        self.rect((from, to), (self.y + 3, 10), "fill=\"url(#w)\"", &text);

        let fits = |text: &&str| width(text, 11) + 20 <= to - from;
        if let Some(text) = [&*text, "cut"].into_iter().find(fits) {
            let middle = i32::midpoint(from, to);
            let half = width(text, 11) / 2 + 4;
            self.rect((middle - half, middle + half), (self.y, 16), "class=\"card\"", "");
            self.label((from, to), self.y + 12, "small", &[text]);
        }

        let sample = "<rect x=\"-16\" y=\"-5\" width=\"32\" height=\"10\" fill=\"url(#w)\"/>";
        self.legend.explain(9, sample, "a partition");
    }

    /// Draws the lane of a node, with a row for each of its groups.
    fn draw_node(&mut self, node: usize) {
        let scene = self.scene;
        let roles: Vec<&SceneRole> = scene.roles.iter().filter(|role| role.lane == node).collect();
        let absences: Vec<&SceneAbsence> =
            scene.absences.iter().filter(|absence| absence.lane == node).collect();
        let (_, groups) = roles.first().map_or((0, 1), |role| role.part);
        let height = LANE.max(GROUP_HEIGHT * groups as i32);

        self.name(
            self.y + height / 2 + 5,
            scene.lanes[node].name_within((NAME_WIDTH - 8) * 10 / 13),
        );
        if roles.is_empty() || scene.has_partial_roles {
            self.rect((self.x(0), self.x(scene.length_ns)), (self.y, height), "class=\"up\"", "");
        }

        for role in roles {
            // A paused node keeps its role, so the label must end before the pause.
            let next = absences.partition_point(|absence| absence.from_ns <= role.from_ns);
            let label_end_ns = absences.get(next).map_or(role.to_ns, |absence| absence.from_ns);
            self.draw_role(role, height, label_end_ns);
        }
        for absence in absences {
            self.draw_absence(absence, height);
        }
        self.y += height + LANE_GAP;
    }

    /// Draws over a lane: hatched for a pause, and a dotted line for a node that is down.
    fn draw_absence(&mut self, absence: &SceneAbsence, height: i32) {
        let from = self.x(absence.from_ns);
        let to = self.x(absence.to_ns).max(from + 2);
        let top = self.y;
        let middle = top + height / 2;
        self.rect((from, to), (top, height), "class=\"card\"", &absence.text);

        if absence.is_pause {
            let look = "fill=\"url(#p)\"";
            self.rect((from, to), (top, height), look, &absence.text);
            self.legend.explain(5, &legend::sample(look), "is paused");
            return;
        }

        self.canvas.push(format_args!("<path d=\"M{from} {middle}H{to}\" class=\"down\"/>"));
        self.canvas.push(format_args!("<path d=\"M{from} {top}v{height}\" class=\"edge-bad\"/>"));
        self.label((from, to), middle + 4, "halo", &[&absence.text, "down"]);
        self.legend.explain(4, "<path d=\"M-16 0H16\" class=\"down\"/>", "is down");
    }

    /// Draws a role in the row of its group: a full band for a leader, and otherwise a thin, pale
    /// one. A leader's label must end before `label_end_ns`.
    fn draw_role(&mut self, role: &SceneRole, lane_height: i32, label_end_ns: u64) {
        let from = self.x(role.from_ns);
        let to = self.x(role.to_ns);
        let (row, rows) = role.part;
        let height = lane_height / rows as i32;
        let top = self.y + height * row as i32;

        let is_leader = role.role == Role::Leader;
        let look = format!("class=\"g{}{}\"", role.colour, if is_leader { "" } else { " f" });
        let sample = legend::sample(&look);
        if is_leader {
            self.rect((from, to), (top, height), &look, &role.text);
            let labels = &role.leader_labels;
            let room = (from, to.min(self.x(label_end_ns)));
            self.label(room, top + height / 2 + 4, "on", &labels.each_ref().map(String::as_str));
            self.legend.explain(1, &sample, "leads; the colour shows the generation (term)");
        } else if from < to {
            self.rect((from, to), (top + height / 4, height / 2), &look, &role.text);
            self.legend.explain(3, &sample, "follows");
        }
    }

    /// Draws the successful writes of each group of clients as columns.
    fn draw_charts(&mut self) {
        let activity = &self.scene.activity;
        let count_max = activity.changes.iter().flatten().copied().max().unwrap_or(0).max(1);
        if activity.changes.is_empty() {
            return;
        }

        self.y += 22;
        let title = "Writes that were acknowledged to clients";
        self.canvas.text((EDGE + NAME_WIDTH, self.y), ("small dim", 11), Anchor::Start, title);
        self.y += 10;

        let groups = activity.groups.iter().zip(&activity.changes).zip(&activity.lost);
        for ((group, counts), lost) in groups.take(LANES_MAX) {
            let baseline = self.y + CHART_HEIGHT;
            self.name(baseline - 4, group);

            let at = |step: usize| self.x(step as u64 * activity.step_ns);
            let column = |(step, &count): (usize, &u64)| {
                let height = (count * (CHART_HEIGHT as u64 - 4)).div_ceil(count_max) as i32;
                format!("V{}H{}", baseline - height, at(step + 1))
            };
            let area = |counts: &[u64]| {
                let columns: Vec<String> = counts.iter().enumerate().map(column).collect();
                format!("M{} {baseline}{}V{baseline}z", at(0), columns.concat())
            };
            let all_path = area(counts);
            let lost_path = area(lost);

            self.canvas.path(&all_path, "done", "");
            if lost.iter().any(|count| *count > 0) {
                self.canvas.path(&lost_path, "lost solid", "");
                let sample = legend::sample("class=\"lost solid\"");
                self.legend.explain(16, &sample, "acknowledged, but lost");
            }

            let left = self.x(0);
            let right = self.x(self.scene.length_ns);
            self.canvas
                .push(format_args!("<path d=\"M{left} {baseline}H{right}\" class=\"arrow\"/>"));
            self.label_outages(counts, baseline);
            self.y += CHART_HEIGHT + 10;
        }
    }

    /// Labels the long stretches of a chart in which no write was acknowledged.
    fn label_outages(&mut self, counts: &[u64], baseline: i32) {
        let step_ns = self.scene.activity.step_ns;
        let mut from = 0;
        for stretch in counts.chunk_by(|one, next| (*one == 0) == (*next == 0)) {
            let to = from + stretch.len();
            // At the end, clients may have nothing to send.
            let is_before_end = to < counts.len();
            if stretch[0] == 0 && stretch.len() >= OUTAGE_STEPS_MIN && is_before_end {
                let ends = (self.x(from as u64 * step_ns), self.x(to as u64 * step_ns));
                self.label(ends, baseline - 6, "halo", &["none", "0"]);
            }
            from = to;
        }
    }

    /// Draws the time axis below the lanes and charts, with grid lines up to the top.
    fn draw_time_axis(&mut self, top: i32) {
        let seconds = self.scene.length_ns / 1_000_000_000;
        let steps = [1, 2, 5, 10, 20, 30, 60, 120, 300, 600, 1_800, 3_600];
        let step = steps.into_iter().find(|step| seconds / step <= 10).unwrap_or(seconds.max(1));

        self.y += 10;
        for second in (0..=seconds).step_by(step as usize) {
            let x = self.x(second * 1_000_000_000);
            let from = top - 4;
            let to = self.y - 8;
            self.canvas.draw_below(format_args!("<path d=\"M{x} {from}V{to}\" class=\"grid\"/>"));
            let text = format!("{second} s");
            self.canvas.text((x, self.y + 6), ("small dim", 11), Anchor::Middle, &text);
        }
        self.y += 12;
    }

    fn draw_violation(&mut self, top: i32) {
        if self.scene.violation.is_empty() {
            return;
        }

        let x = self.x(self.scene.mistake_ns.unwrap_or(self.scene.focus_ns));
        let from = top - 34;
        let to = self.y - 18;
        self.canvas.push(format_args!("<path d=\"M{x} {from}V{to}\" class=\"edge-bad\"/>"));

        let text = if self.scene.mistake_ns.is_some() { "mistake" } else { "violation" };
        let (anchor, offset) = if x > WIDTH - 100 { (Anchor::End, -6) } else { (Anchor::Start, 6) };
        self.canvas.text((x + offset, top - 26), ("small bad", 11), anchor, text);
    }

    /// Writes the steps of the explanation below the picture, and their numbers above it.
    fn draw_explanation(&mut self, top: i32) {
        // A badge moves right until it is clear of the previous one.
        let mut free_x = 0;
        for (number, step) in self.scene.explanation.iter().enumerate() {
            let x = self.x(step.at_ns).max(free_x);
            if x < WIDTH - EDGE - 8 {
                badge(&mut self.canvas, (x, top - 12), number + 1, step.is_wrong);
                free_x = x + 18;
            }
        }

        if !self.scene.explanation.is_empty() {
            self.y = draw_steps(self.scene, &mut self.canvas, WIDTH, self.y + 22) - 6;
        }
    }
}

/// The side of a partition that a lane is on; `None` for clients, and for nodes that reach all
/// sides.
fn side(partition: &SceneFault, lane: usize) -> Option<usize> {
    partition.sides.iter().position(|side| side.iter().any(|node| node.index() == lane))
}

fn separates(fault: &SceneFault, one: usize, other: usize) -> bool {
    side(fault, one).zip(side(fault, other)).is_some_and(|(one, other)| one != other)
}
