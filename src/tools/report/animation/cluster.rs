//! The panel of the cluster: its nodes in their regions, its links, its leaders, its faults, and
//! its clients.
//!
//! A *lane* is the index of a node or a client in the scene, nodes first. A *strip* is the low form
//! of this panel.

use std::cmp::Reverse;

use elara_base::book::StateView;
use elara_base::claim::{Claim, Role};
use elara_base::history::Phase;
use elara_base::primitives::ids::NodeId;
use elara_base::primitives::sorted::SortedMap;
use elara_base::primitives::time::Instant;
use elara_base::trace::{Endpoint, Event, Fact};
use serde::Serialize;

use crate::animation::{Painter, PanelHeader, Script, TITLE_HEIGHT, WIDTH};
use crate::diagram::canvas::Canvas;
use crate::scene::{SceneRole, SceneStep};

const HEIGHT: i32 = 196;
const MIDDLE: i32 = TITLE_HEIGHT + HEIGHT / 2 - 6;
const NODE_HALF_WIDTH: i32 = 27;
const NODE_HALF_HEIGHT: i32 = 12;
/// The button of a node reaches this far beyond its box.
const NODE_MARGIN: i32 = 5;
/// The marks of links keep this distance if they can, so that a click on one hits no other.
const MARK_DISTANCE: i32 = 18;
const MARK_ROUNDS: usize = 4;
/// The numbers of nodes, and of clients on each side, that have room.
pub(super) const NODES_MAX: usize = 10;
const CLIENTS_MAX: usize = 4;
/// The room for each client in a strip, and for the notes below them.
const STRIP_ROW: i32 = 32;
const STRIP_NOTES: i32 = 10;

/// The position of a node or a client.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(super) struct Place {
    pub lane: usize,
    name: String,
    is_node: bool,
    /// The region of a node, if regions are drawn.
    region: Option<String>,
    x: i32,
    y: i32,
}

/// The height of the panel if it is only a strip: a lesson about one node needs the room for its
/// storage.
fn strip_height(script: &Script<'_>) -> Option<i32> {
    let is_strip = script.lesson().is_some() && script.run.overview.cluster.size() == 1;
    let clients = script.scene.lanes.len().saturating_sub(1);
    is_strip.then(|| STRIP_ROW * clients.clamp(2, CLIENTS_MAX) as i32 + STRIP_NOTES)
}

/// The places of the first nodes and clients. Two or three small regions are columns; otherwise the
/// nodes form a ring.
pub(super) fn places(script: &Script<'_>) -> Vec<Place> {
    let cluster = &script.run.overview.cluster;
    let regions = cluster.regions.iter().filter(|region| !region.nodes.is_empty());
    let mut columns: Vec<_> =
        regions.map(|region| (Some(&region.name), region.nodes.clone())).collect();
    let has_regions = columns.len() >= 2;

    // The nodes outside all regions form the second column.
    let others: Vec<NodeId> = cluster
        .nodes()
        .filter(|node| columns.iter().all(|(_, nodes)| !nodes.contains(node)))
        .collect();
    if !others.is_empty() {
        columns.insert(columns.len().min(1), (None, others));
    }
    let has_columns =
        has_regions && columns.len() <= 3 && columns.iter().all(|(_, nodes)| nodes.len() <= 3);

    let place = |lane: usize, region: Option<&String>, (x, y)| Place {
        lane,
        name: script.scene.lanes[lane].name.clone(),
        is_node: lane < cluster.names.len(),
        region: region.cloned(),
        x,
        y,
    };

    let mut places = Vec::new();
    let mut clients_middle = MIDDLE + 8;
    let mut clients_step = 22;
    if let Some(height) = strip_height(script) {
        clients_middle = TITLE_HEIGHT + (height - STRIP_NOTES) / 2;
        clients_step = STRIP_ROW / 2;
        places.push(place(0, None, (WIDTH * 3 / 4, clients_middle)));
    } else if has_columns {
        let last = columns.len() as i32 - 1;
        for (column, (region, nodes)) in (0..).zip(&columns) {
            for (row, node) in (0..).zip(nodes) {
                // The middle one of three moves aside, so that it does not hide the link between
                // the other two.
                let is_middle = nodes.len() == 3 && row == 1;
                let outwards = if column == 0 { -36 } else { 36 };
                let aside = if is_middle { outwards } else { 0 };
                // A single node outside all regions is drawn higher than the middle.
                let lift = if region.is_none() && nodes.len() == 1 { -48 } else { 0 };
                let y = MIDDLE + 12 + lift + 26 * (2 * row + 1 - nodes.len() as i32);
                places.push(place(node.index(), *region, (124 + 152 * column / last + aside, y)));
            }
        }
    } else {
        let count = cluster.names.len().min(NODES_MAX);
        places.extend((0..count).map(|lane| place(lane, None, on_ring(lane as i32, count as i32))));
    }

    // With columns, the clients of the last region are on the right. All others are on the left.
    let clients = cluster.names.len()..script.scene.lanes.len();
    let last_region = if has_columns { columns.last().and_then(|(name, _)| *name) } else { None };
    let (right, left): (Vec<usize>, Vec<usize>) =
        clients.partition(|lane| Some(&script.scene.lanes[*lane].group) == last_region);
    for (x, lanes) in [(20, left), (WIDTH - 20, right)] {
        let count = lanes.len().min(CLIENTS_MAX) as i32;
        places.extend((0..count).zip(lanes).map(|(row, lane)| {
            place(lane, None, (x, clients_middle + clients_step * (2 * row + 1 - count)))
        }));
    }
    places
}

/// The position of one of `count` nodes on an ellipse.
fn on_ring(number: i32, count: i32) -> (i32, i32) {
    // Bhaskara's approximation, in thousandths, because floating point may differ between
    // platforms.
    let sine = |degrees: i32| {
        let sign = if degrees % 360 < 180 { 1 } else { -1 };
        let angle = degrees % 180;
        sign * 4_000 * angle * (180 - angle) / (40_500 - angle * (180 - angle))
    };

    // Clockwise from the top. An even number of nodes is turned back by half a step.
    let angle = 360 * number / count + if count % 2 == 0 { 360 - 180 / count } else { 0 };
    let (radius_x, radius_y) = match count {
        1 => (0, 0),
        6.. => (135, 70),
        _ => (112, 70),
    };
    (226 + radius_x * sine(angle) / 1_000, MIDDLE + 6 - radius_y * sine(angle + 90) / 1_000)
}

/// The point of a link that has its button, and its cross while it is cut.
#[derive(Clone, Copy, Debug, Serialize)]
pub(super) struct LinkMark {
    /// The lanes of the two nodes.
    ends: [usize; 2],
    x: i32,
    y: i32,
}

/// The marks of all links between nodes. A mark is in the middle of its link, unless another mark
/// or a node is there, as where links cross.
pub(super) fn link_marks(places: &[Place]) -> Vec<LinkMark> {
    let nodes: Vec<&Place> = places.iter().filter(|place| place.is_node).collect();
    let mut links = Vec::new();
    for (number, one) in nodes.iter().enumerate() {
        links.extend(nodes[number + 1..].iter().map(|other| [*one, *other]));
    }

    let mark_at = |[one, other]: [&Place; 2], percent: i32| LinkMark {
        ends: [one.lane, other.lane],
        x: (one.x * (100 - percent) + other.x * percent) / 100,
        y: (one.y * (100 - percent) + other.y * percent) / 100,
    };
    // The square of the distance to the nearest other mark, as far as it matters.
    let room = |mark: LinkMark, marks: &[LinkMark]| {
        let is_on = |node: &&Place| {
            (node.x - mark.x).abs() <= NODE_HALF_WIDTH + NODE_MARGIN
                && (node.y - mark.y).abs() <= NODE_HALF_HEIGHT + NODE_MARGIN
        };
        let others = marks.iter().filter(|other| other.ends != mark.ends);
        let squares = others.map(|other| (other.x - mark.x).pow(2) + (other.y - mark.y).pow(2));
        if nodes.iter().any(is_on) { 0 } else { squares.fold(MARK_DISTANCE.pow(2), Ord::min) }
    };

    let mut marks: Vec<LinkMark> = links.iter().map(|link| mark_at(*link, 50)).collect();
    let crowded: Vec<usize> = (0..marks.len())
        .filter(|position| room(marks[*position], &marks) < MARK_DISTANCE.pow(2))
        .collect();
    // A mark on a crossing would seem to belong to both links, so the middle stays taken.
    marks.extend(
        crowded.iter().map(|at| LinkMark { ends: [0, 0], ..marks[*at] }).collect::<Vec<_>>(),
    );

    // One mark makes room for another, so each of them moves several times.
    for &position in crowded.iter().cycle().take(MARK_ROUNDS * crowded.len()) {
        let offsets = (0..=40).flat_map(|offset| [offset, -offset]);
        let candidates = offsets.map(|offset| mark_at(links[position], 50 + offset));
        let best = candidates.min_by_key(|mark| Reverse(room(*mark, &marks)));
        marks[position] = best.expect("there are candidates");
    }
    marks.truncate(links.len());
    marks
}

pub(super) struct Cluster<'a> {
    script: &'a Script<'a>,
    places: Vec<Place>,
    link_marks: Vec<LinkMark>,
    /// Elections are hidden if the animation is about a higher layer, such as keys or clocks.
    shows_roles: bool,
    /// The class for the state of each client's latest operation.
    clients: SortedMap<usize, &'static str>,
}

impl<'a> Cluster<'a> {
    pub fn new(script: &'a Script<'a>, views: &[StateView]) -> Self {
        let is_above = |view: &StateView| {
            matches!(view, StateView::Keys | StateView::Owners | StateView::Clocks)
        };
        let places = places(script);
        Self {
            script,
            link_marks: link_marks(&places),
            places,
            shows_roles: !views.iter().any(is_above),
            clients: SortedMap::new(),
        }
    }

    fn height(&self) -> i32 {
        strip_height(self.script).unwrap_or(HEIGHT)
    }

    fn nodes(&self) -> impl Iterator<Item = &Place> + Clone {
        self.places.iter().filter(|place| place.is_node)
    }

    /// The step of the explanation with the first mistake; `None` in a lesson, which has its own
    /// captions.
    fn mistake(&self) -> Option<&SceneStep> {
        if self.script.lesson().is_some() {
            return None;
        }
        self.script.scene.explanation.iter().find(|step| step.is_wrong)
    }

    fn draw_regions(&self, canvas: &mut Canvas) {
        let nodes: Vec<&Place> = self.nodes().collect();
        for region in nodes.chunk_by(|one, next| one.region == next.region) {
            let Some(name) = &region[0].region else { continue };
            let xs = region.iter().map(|place| place.x);
            let left = xs.clone().min().unwrap_or(0) - 36;
            let right = xs.max().unwrap_or(0) + 36;
            canvas.rect([left, TITLE_HEIGHT, right - left, HEIGHT - 12], "region", "");
            canvas.centred((i32::midpoint(left, right), TITLE_HEIGHT + 12), "small dim", name);
        }
    }

    fn draw_links(&self, canvas: &mut Canvas, now: u64) {
        let severed = self.script.run.overview.health.severed(Instant::from_nanos(now));
        let mut marks = self.link_marks.iter();
        for (number, one) in self.nodes().enumerate() {
            for (other, mark) in self.nodes().skip(number + 1).zip(&mut marks) {
                let line = format!("M{} {}L{} {}", one.x, one.y, other.x, other.y);
                let [from, to] = [one, other].map(|place| Endpoint(place.lane as u32));
                if severed.is_some_and(|links| links.separates(from, to)) {
                    let title = format!("the link between {} and {} is cut", one.name, other.name);
                    canvas.path(&line, "wall gap", &title);

                    let x = mark.x - 5;
                    let y = mark.y - 5;
                    canvas.path(&format!("M{x} {y}l10 10m0 -10l-10 10"), "wall thick", "");
                } else {
                    canvas.path(&line, "grid", "");
                }
            }
        }
    }

    /// Whether a span of time includes this moment. A span that ends with the run includes its end.
    fn includes(&self, (from, to): (u64, u64), now: u64) -> bool {
        from <= now && (now < to || to == self.script.run.virtual_ns)
    }

    /// Draws a node as a box: with a crown if it leads, with the reason below it if it is down or
    /// paused, and with a badge once it has made the first mistake.
    fn draw_node(&self, canvas: &mut Canvas, place: &Place, now: u64) {
        let scene = self.script.scene;
        let Place { lane, name, x, y, .. } = place;
        let absence = scene
            .absences
            .iter()
            .find(|span| span.lane == *lane && self.includes((span.from_ns, span.to_ns), now));
        let is_current = |span: &&SceneRole| {
            span.lane == *lane
                && span.group.is_none_or(|group| group == self.script.group)
                && self.includes((span.from_ns, span.to_ns), now)
        };
        let role = if self.shows_roles { scene.roles.iter().rfind(is_current) } else { None };
        let leadership = role.filter(|span| span.role == Role::Leader);

        let top = y - NODE_HALF_HEIGHT;
        let area = [x - NODE_HALF_WIDTH, top, 2 * NODE_HALF_WIDTH, 2 * NODE_HALF_HEIGHT];
        match (absence, leadership) {
            (Some(absence), _) => canvas.rect(area, "fail", &format!("{name}: {}", absence.text)),
            (None, Some(role)) => {
                canvas.rect(area, &format!("g{}", role.colour), &format!("{name}: {}", role.text));
            }
            (None, None) => canvas.rect(area, "box", ""),
        }
        if let Some(role) = leadership {
            let crown = format!("M{} {}v-10l5 4l4 -6l4 6l5 -4v10z", x - 9, top - 1);
            canvas.path(&crown, &format!("g{}", role.colour), "");
        }

        let class = if absence.is_some() {
            "small dim"
        } else if leadership.is_some() {
            "on"
        } else {
            "small"
        };
        let label = scene.lanes[*lane].name_within(2 * NODE_HALF_WIDTH);
        canvas.fitted((*x, y + 4), class, label, 2 * NODE_HALF_WIDTH);

        let below = match (absence, role) {
            (Some(absence), _) => &absence.text,
            (None, Some(role)) if role.role == Role::Candidate => "candidate",
            _ => "",
        };
        canvas.centred((*x, y + NODE_HALF_HEIGHT + 12), "halo warm", below);

        if self.mistake().is_some_and(|step| step.at_ns <= now && step.lane == Some(*lane)) {
            let right = x + NODE_HALF_WIDTH;
            canvas.rect([right - 7, top - 7, 14, 14], "badge wrong", "the first mistake is here");
            canvas.centred((right, top + 4), "badge-text", "!");
        }
    }

    /// Draws a client as a circle in the colour of its latest operation, or red after any harm.
    fn draw_client(&self, canvas: &mut Canvas, Place { lane, name, x, y, .. }: &Place, now: u64) {
        let is_of_client = |request| {
            let call = self.script.words.index().operation(request);
            call.is_some_and(|call| {
                self.script.run.overview.client(call.invoked.client).0 as usize == *lane
            })
        };
        let mut harms = self.script.harms.iter();
        let is_harmed = harms.any(|(request, (_, since))| *since <= now && is_of_client(*request));

        let class =
            if is_harmed { "lost" } else { self.clients.get(lane).copied().unwrap_or("box") };
        canvas.push(format_args!("<circle cx=\"{x}\" cy=\"{y}\" r=\"14\" class=\"{class}\"/>"));
        canvas.centred((*x, y + 4), if is_harmed { "small bad" } else { "small" }, name);
    }
}

impl Painter for Cluster<'_> {
    fn header(&self) -> PanelHeader {
        let has_leaders = self.shows_roles
            && self.script.scene.roles.iter().any(|span| span.role == Role::Leader);
        let has_mistake = self.mistake().is_some_and(|mistake| mistake.lane.is_some());
        let title = match (has_leaders, has_mistake) {
            (true, true) => "Clients and nodes (crown: leader, !: mistake)",
            (true, false) => "Clients and nodes (crown: leader)",
            (false, true) => "Clients and nodes (!: mistake)",
            (false, false) => "Clients and nodes",
        };
        PanelHeader { name: "cluster", title, height: self.height() }
    }

    fn observe(&mut self, event: &Event) -> bool {
        match &event.fact {
            Fact::History(history) => {
                let class = match history.phase {
                    Phase::Ok => "ok",
                    Phase::Fail => "fail",
                    Phase::Invoke | Phase::Info => "info",
                };
                let lane = self.script.run.overview.client(history.client).0 as usize;
                self.clients.insert(lane, class);
                true
            }
            Fact::Claimed(Claim::Role { .. }) => {
                self.shows_roles && event.group == self.script.group
            }
            Fact::Started { .. } | Fact::Stopped(_) | Fact::Paused | Fact::Resumed => true,
            _ => false,
        }
    }

    fn draw(&self, canvas: &mut Canvas, now: u64) {
        self.draw_regions(canvas);
        self.draw_links(canvas, now);
        for place in &self.places {
            if place.is_node {
                self.draw_node(canvas, place, now);
            } else {
                self.draw_client(canvas, place, now);
            }
        }

        // Nodes and links show the other faults.
        let faults = self.script.scene.faults.iter().filter(|fault| {
            self.includes((fault.from_ns, fault.to_ns), now)
                && !fault.stops_nodes
                && !fault.severs_links
        });
        let mut notes: Vec<String> =
            faults.map(|fault| format!("{} fault {}", fault.kind, fault.text)).collect();
        let hidden = self.script.scene.lanes.len() - self.places.len();
        if hidden > 0 {
            notes.push(format!("{hidden} more clients or nodes are not drawn"));
        }

        let bottom = TITLE_HEIGHT + self.height() - 1;
        canvas.fitted((WIDTH / 2, bottom), "small dim", &notes.join("; "), WIDTH - 16);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_link_of_a_ring_has_its_own_mark() {
        for count in 2..=NODES_MAX {
            let place = |lane: usize| {
                let (x, y) = on_ring(lane as i32, count as i32);
                Place { lane, name: String::new(), is_node: true, region: None, x, y }
            };
            let marks = link_marks(&(0..count).map(place).collect::<Vec<_>>());
            assert_eq!(marks.len(), count * (count - 1) / 2);

            // Beyond seven nodes the marks are closer, and the page makes their buttons smaller.
            let least = if count <= 7 { MARK_DISTANCE } else { 8 };
            for (position, one) in marks.iter().enumerate() {
                for other in &marks[position + 1..] {
                    let square = (one.x - other.x).pow(2) + (one.y - other.y).pow(2);
                    assert!(square >= least.pow(2), "{count} nodes: {one:?} and {other:?}");
                }
            }
        }
    }
}
