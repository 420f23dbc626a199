//! A short run, message by message: time runs downwards, each node and each client has a lane, messages are arrows between lanes,
//! and the steps of the story are on the right.

use crate::diagram::boxes::EventBox;
use crate::diagram::canvas::{Canvas, wrapped};
use crate::diagram::legend::Legend;
use crate::diagram::steps::Steps;
use crate::diagram::time::{SpaceNeed, TimeScale};
use crate::diagram::walls::{Wall, walls};
use crate::diagram::{EDGE, WIDTH, boxes, heading, lanes, messages};
use crate::scene::Scene;
use crate::scene::selection::Selection;
use crate::text::with_thousands_separators;

/// The widths of the times on the left, and of the steps on the right.
pub(super) const TIMES: i32 = 58;
pub(super) const STEPS: i32 = 300;
/// The width of one of two pictures side by side, and the position of their first moment.
const HALF_WIDTH: i32 = 520;
const TOP: i32 = 62;
/// The minimal distance between two lanes. Many lanes make the picture wider.
const LANE_MIN: i32 = 94;
/// The maximal distance in one of two pictures, so that a picture with two lanes fits on a phone.
const LANE_MAX: i32 = 138;
/// The width of a lane.
pub(super) const LANE: i32 = 16;

/// The layout, which all parts of the picture use.
pub(super) struct Layout<'a> {
    pub scene: &'a Scene,
    pub selection: Selection,
    /// The lanes to show, from left to right, as indices into the lanes of the scene.
    pub lanes: Vec<usize>,
    /// The position of the first lane, and the distance between lanes.
    first: i32,
    pub lane_distance: i32,
    pub scale: TimeScale,
    pub walls: Vec<Wall>,
    pub event_boxes: Vec<EventBox>,
    pub top: i32,
}

impl Layout<'_> {
    /// The position of a lane, if it is shown.
    pub fn x(&self, lane: usize) -> Option<i32> {
        let column = self.lanes.iter().position(|shown| *shown == lane)?;
        Some(self.first + self.lane_distance * column as i32)
    }

    /// Half the width of a lane at this time, or of its box.
    pub fn half(&self, lane: usize, at: u64) -> i32 {
        let mut event_boxes = self.event_boxes.iter();
        event_boxes
            .find(|event_box| (event_box.lane, event_box.at) == (lane, at))
            .map_or(LANE / 2, EventBox::half)
    }

    /// The left and the right end of the lanes.
    pub fn sides(&self) -> (i32, i32) {
        let half = self.lane_distance / 2;
        (self.first - half, self.first + self.lane_distance * (self.lanes.len() as i32 - 1) + half)
    }
}

/// The picture without its frame, and its size.
pub(super) fn draw(scene: &Scene) -> (Canvas, i32, i32) {
    let selection = Selection::of(scene);
    let lanes = lanes::shown(scene, &selection);
    let draft = Draft::of(scene, (selection, lanes), (WIDTH, STEPS));
    let mut canvas = Canvas::default();
    let top = heading(scene, &mut canvas, draft.width) + 56;
    let mut needs = draft.steps.needs(draft.lanes.len());
    needs.extend(draft.needs());
    draft.finish(canvas, (TimeScale::new(needs, top), top), None)
}

/// The pictures of two runs side by side, with the same lanes and one scale of time, so that they are easy to compare. They
/// have neither heading nor texts. A line marks the moment at which the runs diverge.
pub(super) fn draw_pair(scenes: [&Scene; 2], divergence: Option<u64>) -> [(Canvas, i32, i32); 2] {
    let [mut first, mut second] = scenes.map(|scene| {
        let selection = Selection::of(scene);
        let lanes = lanes::shown(scene, &selection);
        (selection, lanes)
    });
    if scenes[0].lanes == scenes[1].lanes {
        if let Some(at) = divergence {
            first.0.add_before(at, &second.0);
            second.0.add_before(at, &first.0);
        }
        first.1.retain(|lane| !second.1.contains(lane));
        second.1.append(&mut first.1);
        first.1.clone_from(&second.1);
    }
    let [first, second] = [(scenes[0], first), (scenes[1], second)]
        .map(|(scene, shown)| Draft::of(scene, shown, (HALF_WIDTH, 0)));
    let mut needs = first.needs();
    let columns = first.lanes.len();
    needs.extend(
        second.needs().into_iter().map(|it| SpaceNeed { column: columns + it.column, ..it }),
    );
    let column = columns + second.lanes.len();
    let divergence = divergence.filter(|_| !needs.is_empty());
    needs.extend(divergence.map(|at| SpaceNeed { at, column, height: 0 }));
    let scale = TimeScale::new(needs, TOP);
    [first, second].map(|draft| draft.finish(Canvas::default(), (scale.clone(), TOP), divergence))
}

/// The parts of a picture that do not depend on the scale of time.
struct Draft<'a> {
    scene: &'a Scene,
    selection: Selection,
    steps: Steps,
    has_texts: bool,
    lanes: Vec<usize>,
    lane_distance: i32,
    event_boxes: Vec<EventBox>,
    width: i32,
}

impl<'a> Draft<'a> {
    /// The draft of a picture with this width, or more if it has many lanes, and this space for texts on the right.
    fn of(
        scene: &'a Scene,
        (selection, lanes): (Selection, Vec<usize>),
        (width, texts): (i32, i32),
    ) -> Self {
        let count = lanes.len().max(1) as i32;
        let most = if texts == 0 { LANE_MAX } else { width };
        let lane_distance = ((width - 2 * EDGE - TIMES - texts) / count).clamp(LANE_MIN, most);
        let width = 2 * EDGE + TIMES + texts + lane_distance * count;
        let event_boxes = boxes::event_boxes(scene, &selection, lane_distance);
        let (steps, has_texts) = (Steps::of(scene), texts > 0);
        Self { scene, selection, steps, has_texts, lanes, lane_distance, event_boxes, width }
    }

    fn needs(&self) -> Vec<SpaceNeed> {
        let column = |lane| self.lanes.iter().position(|shown| *shown == lane).unwrap_or_default();
        let need = |at, lane| SpaceNeed { at, column: column(lane), height: 0 };
        let boxes = self.event_boxes.iter().filter_map(|event_box| event_box.need(&self.lanes));
        let ends = self.selection.messages.iter();
        let boxes = boxes.chain(self.steps.needs_on(&self.lanes));
        boxes.chain(ends.flat_map(|it| [need(it.sent, it.from), need(it.ended, it.to)])).collect()
    }

    fn finish(
        self,
        mut canvas: Canvas,
        (scale, top): (TimeScale, i32),
        divergence: Option<u64>,
    ) -> (Canvas, i32, i32) {
        let Self { scene, selection, steps, has_texts, lanes, lane_distance, event_boxes, width } =
            self;
        let first = EDGE + TIMES + lane_distance / 2;
        let walls = walls(scene, &lanes, (first, lane_distance));
        let layout = Layout {
            scene,
            selection,
            lanes,
            first,
            lane_distance,
            scale,
            walls,
            event_boxes,
            top,
        };
        let mut legend = Legend::default();
        legend.notes = notes(&layout, width);
        lanes::draw(&layout, &mut canvas, &mut legend);
        messages::draw(&layout, &mut canvas, &mut legend);
        boxes::draw(&layout, &mut canvas);
        if has_texts {
            steps.draw_texts(&layout, &mut canvas);
        }
        steps.draw_numbers(&layout, &mut canvas);
        lanes::label_generations(&layout, &mut canvas);
        messages::label(&layout, &mut canvas);
        if let Some(at) = divergence {
            draw_divergence(&layout, &mut canvas, &mut legend, at);
        }
        let bottom = legend.draw(&mut canvas, layout.scale.end + 34, width);
        (canvas, width, bottom + EDGE)
    }
}

/// A line at the moment at which two runs diverge.
fn draw_divergence(layout: &Layout<'_>, canvas: &mut Canvas, legend: &mut Legend, at: u64) {
    const LOOK: &str = "class=\"stop\" stroke-dasharray=\"7 4\"";
    let (y, (left, right)) = (layout.scale.y(at) - 9, layout.sides());
    canvas.draw_below(format_args!("<path d=\"M{left} {y}H{right}\" {LOOK}/>"));
    legend.explain(16, &format!("<path d=\"M-16 0H16\" {LOOK}/>"), "the runs begin to differ");
}

/// The notes below the legend.
fn notes(layout: &Layout<'_>, width: i32) -> Vec<String> {
    let mut notes = Vec::new();
    let room = width.min(WIDTH) - 2 * EDGE;
    if layout
        .selection
        .node_events
        .iter()
        .any(|it| it.claim.is_some_and(|it| it.1.entry().is_some()))
    {
        notes.extend(wrapped("A log entry is shown as: #index (content).", 11, room, 4));
    }
    if layout.selection.routine > 0 {
        let routine = with_thousands_separators(layout.selection.routine as u64);
        let text = format!("{routine} other messages, such as heartbeats, are not shown.");
        notes.extend(wrapped(&text, 11, room, 4));
    }
    notes
}
