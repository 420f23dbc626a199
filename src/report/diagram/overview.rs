//! The overview of a long run: the leaders, the faults, and the successful writes of clients.
//!
//! Time runs to the right at a constant scale, because the reader must see how long things took.

use elara_run::report::Role;

use crate::diagram::canvas::{Anchor, Canvas, area, width, wrapped};
use crate::diagram::legend::{self, Legend};
use crate::diagram::{EDGE, WIDTH, badge, heading, steps};
use crate::scene::{Scene, SceneAbsence, SceneFault, SceneRole};
use crate::xml::escaped;

const NAME_WIDTH: i32 = 76;
/// The minimal height of a lane, the height of each of its groups, the gap below it, and the extra
/// gap for a partition.
const LANE: i32 = 20;
const GROUP_HEIGHT: i32 = 14;
const LANE_GAP: i32 = 7;
const WALL_HEIGHT: i32 = 24;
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

/// The overview without its frame, and its size.
pub(super) fn draw(scene: &Scene) -> (Canvas, i32, i32) {
    let mut canvas = Canvas::default();
    let y = heading(scene, &mut canvas, WIDTH) + if scene.violation.is_empty() { 24 } else { 48 };
    let mut overview = Overview { scene, canvas, legend: Legend::default(), y };
    let top = y;
    overview.lanes();
    overview.charts();
    overview.times(top);
    overview.violation(top);
    overview.steps(top);
    let Overview { mut canvas, legend, y, .. } = overview;
    let bottom = legend.draw(&mut canvas, y + 20, WIDTH);
    (canvas, WIDTH, bottom + EDGE)
}

impl Overview<'_> {
    /// The position of a time.
    fn x(&self, at: u64) -> i32 {
        let wide = u128::from((WIDTH - 2 * EDGE - NAME_WIDTH) as u32);
        let share = u128::from(at.min(self.scene.length_ns)) * wide;
        EDGE + NAME_WIDTH + (share / u128::from(self.scene.length_ns.max(1))) as i32
    }

    fn name(&mut self, y: i32, name: &str) {
        let name = wrapped(name, 13, NAME_WIDTH - 8, 1).concat();
        self.canvas.text((EDGE + NAME_WIDTH - 10, y), ("name", 14), Anchor::End, &name);
    }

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

    fn lanes(&mut self) {
        let nodes = self.scene.lanes.iter().take_while(|lane| lane.group.is_empty()).count();
        let mut nodes: Vec<usize> = (0..nodes.min(LANES_MAX)).collect();
        // The nodes of each side of the first partition are next to each other.
        if let Some(first) = self.scene.faults.iter().find(|fault| !fault.sides.is_empty()) {
            nodes.sort_by_key(|&node| side(first, node).unwrap_or(usize::MAX));
        }
        for (index, &node) in nodes.iter().enumerate() {
            let is_wall =
                |fault: &&SceneFault| index > 0 && separates(fault, nodes[index - 1], node);
            let walls: Vec<&SceneFault> = self.scene.faults.iter().filter(is_wall).collect();
            if !walls.is_empty() {
                for wall in walls {
                    self.wall(wall);
                }
                self.y += WALL_HEIGHT;
            }
            self.node(node);
        }
        self.faults(&nodes);
    }

    /// Draws the faults that no lane and no partition shows, in as few rows as possible.
    fn faults(&mut self, nodes: &[usize]) {
        let scene = self.scene;
        let is_visible = |fault: &SceneFault| {
            fault.stops_nodes || nodes.windows(2).any(|pair| separates(fault, pair[0], pair[1]))
        };
        let mut row_ends: Vec<i32> = Vec::new();
        for fault in scene.faults.iter().filter(|fault| !is_visible(fault)) {
            let (from, to) = (self.x(fault.from_ns), self.x(fault.to_ns));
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

    fn wall(&mut self, wall: &SceneFault) {
        let ends = (self.x(wall.from_ns), self.x(wall.to_ns));
        let text = format!("cut: {}", wall.text);
        self.rect(ends, (self.y + 3, 10), "fill=\"url(#w)\"", &text);
        let fits = |text: &&str| width(text, 11) + 20 <= ends.1 - ends.0;
        if let Some(text) = [&*text, "cut"].into_iter().find(fits) {
            let (middle, half) = (i32::midpoint(ends.0, ends.1), width(text, 11) / 2 + 4);
            self.rect((middle - half, middle + half), (self.y, 16), "class=\"card\"", "");
            self.label(ends, self.y + 12, "small", &[text]);
        }
        let sample = "<rect x=\"-16\" y=\"-5\" width=\"32\" height=\"10\" fill=\"url(#w)\"/>";
        self.legend.explain(9, sample, "a partition");
    }

    /// Draws the lane of a node, with a row for each of its groups.
    fn node(&mut self, node: usize) {
        let scene = self.scene;
        let roles: Vec<&SceneRole> = scene.roles.iter().filter(|it| it.lane == node).collect();
        let absences: Vec<&SceneAbsence> =
            scene.absences.iter().filter(|it| it.lane == node).collect();
        let height = LANE.max(GROUP_HEIGHT * roles.first().map_or(1, |it| it.part.1 as i32));
        self.name(self.y + height / 2 + 5, &scene.lanes[node].name);
        if roles.is_empty() || scene.has_partial_roles {
            self.rect((self.x(0), self.x(scene.length_ns)), (self.y, height), "class=\"up\"", "");
        }
        for role in roles {
            // A paused node keeps its role, so the label must end before the pause.
            let pause = absences.get(absences.partition_point(|it| it.from_ns <= role.from_ns));
            self.role(role, height, pause.map_or(role.to_ns, |it| it.from_ns));
        }
        for absence in absences {
            self.absence(absence, height);
        }
        self.y += height + LANE_GAP;
    }

    fn absence(&mut self, absence: &SceneAbsence, height: i32) {
        let from = self.x(absence.from_ns);
        let to = self.x(absence.to_ns).max(from + 2);
        let (top, middle) = (self.y, self.y + height / 2);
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

    fn role(&mut self, role: &SceneRole, lane_height: i32, label_end_ns: u64) {
        let ends = (self.x(role.from_ns), self.x(role.to_ns));
        let look = format!(
            "class=\"g{}{}\"",
            role.colour,
            if role.role == Role::Leader { "" } else { " f" }
        );
        let height = lane_height / role.part.1 as i32;
        let top = self.y + height * role.part.0 as i32;
        let sample = legend::sample(&look);
        if role.role == Role::Leader {
            self.rect(ends, (top, height), &look, &role.text);
            let labels = &role.leader_labels;
            let room = (ends.0, ends.1.min(self.x(label_end_ns)));
            self.label(room, top + height / 2 + 4, "on", &labels.each_ref().map(String::as_str));
            self.legend.explain(1, &sample, "leads; the colour shows the generation (term)");
        } else if ends.0 < ends.1 {
            self.rect(ends, (top + height / 4, height / 2), &look, &role.text);
            self.legend.explain(3, &sample, "follows");
        }
    }

    /// Draws the successful writes of each group of clients as columns.
    fn charts(&mut self) {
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
            let (all, red) = (area(counts), area(lost));
            let (left, right) = (self.x(0), self.x(self.scene.length_ns));
            self.canvas.path(&all, "done", "");
            if lost.iter().any(|count| *count > 0) {
                self.canvas.path(&red, "lost solid", "");
                self.legend.explain(
                    16,
                    &legend::sample("class=\"lost solid\""),
                    "acknowledged, but lost",
                );
            }
            self.canvas
                .push(format_args!("<path d=\"M{left} {baseline}H{right}\" class=\"arrow\"/>"));
            let mut from = 0;
            for run in counts.chunk_by(|a, b| (*a == 0) == (*b == 0)) {
                let ends = (
                    self.x(from as u64 * activity.step_ns),
                    self.x((from + run.len()) as u64 * activity.step_ns),
                );
                // At the end, clients may have nothing to send.
                let is_before_end = from + run.len() < counts.len();
                if run[0] == 0 && run.len() >= OUTAGE_STEPS_MIN && is_before_end {
                    self.label(ends, baseline - 6, "halo", &["none", "0"]);
                }
                from += run.len();
            }
            self.y += CHART_HEIGHT + 10;
        }
    }

    /// Draws the time axis below the lanes and charts, with grid lines up to the top.
    fn times(&mut self, top: i32) {
        let seconds = self.scene.length_ns / 1_000_000_000;
        let steps = [1, 2, 5, 10, 20, 30, 60, 120, 300, 600, 1_800, 3_600];
        let step = steps.into_iter().find(|step| seconds / step <= 10).unwrap_or(seconds.max(1));
        self.y += 10;
        for second in (0..=seconds).step_by(step as usize) {
            let x = self.x(second * 1_000_000_000);
            let (from, to) = (top - 4, self.y - 8);
            self.canvas.draw_below(format_args!("<path d=\"M{x} {from}V{to}\" class=\"grid\"/>"));
            let text = format!("{second} s");
            self.canvas.text((x, self.y + 6), ("small dim", 11), Anchor::Middle, &text);
        }
        self.y += 12;
    }

    fn violation(&mut self, top: i32) {
        if self.scene.violation.is_empty() {
            return;
        }
        let x = self.x(self.scene.mistake_ns.unwrap_or(self.scene.focus_ns));
        let (from, to) = (top - 34, self.y - 18);
        self.canvas.push(format_args!("<path d=\"M{x} {from}V{to}\" class=\"edge-bad\"/>"));
        let (text, anchor) = (
            if self.scene.mistake_ns.is_some() { "mistake" } else { "violation" },
            if x > WIDTH - 100 { Anchor::End } else { Anchor::Start },
        );
        let side = if anchor == Anchor::End { -6 } else { 6 };
        self.canvas.text((x + side, top - 26), ("small bad", 11), anchor, text);
    }

    /// Writes the steps of the explanation below the picture, and their numbers above it.
    fn steps(&mut self, top: i32) {
        let mut free = 0;
        for (number, step) in self.scene.explanation.iter().enumerate() {
            let at = self.x(step.at_ns).max(free);
            if at < WIDTH - EDGE - 8 {
                badge(&mut self.canvas, (at, top - 12), number + 1, step.is_wrong);
                free = at + 18;
            }
        }
        if !self.scene.explanation.is_empty() {
            self.y = steps(self.scene, &mut self.canvas, (WIDTH, self.y + 22)) - 6;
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
