//! The animation of a run: the cluster and its state, frame by frame.
//!
//! An animation has panels: the cluster, up to two [views](StateView) of its state, and the answers
//! that clients got. Each panel follows the trace, and draws itself as SVG at chosen moments. So
//! all layout is here. The player of a page only exchanges shapes and moves the dots of messages,
//! and [`diagram`](crate::diagram) writes the last frame of the same panels to a file.
//!
//! An animation has its own time (`pace`), because the decisive steps of a run take a millisecond,
//! and the waits between them seconds.
//!
//! A [`Lesson`] chooses the views itself, adds the panels `messages` and `memory`, and has its own
//! captions.
//!
//! Some terms recur in the panels. A *lesson* is a scenario's hand-written commentary on its run.
//! An *action* is a click in the playground, such as a fault or a request. A *lane* is the index of
//! a node or a client in the `Scene`, nodes first.
//!
//! To add a view, add a variant of `StateView` in `src/core/base/system/pattern.rs`, a `Painter` in
//! `animation/`, and a check in `tests/long/exploring/animations.rs`.

mod answers;
mod beliefs;
mod clocks;
mod cluster;
mod consequence;
mod files;
mod flights;
mod keys;
mod latency;
mod lesson;
mod logs;
mod memory;
mod messages;
mod narration;
mod owners;
mod pace;
mod records;

use elara_base::book::StateView;
use elara_base::book::lesson::{Lesson, LessonStep};
use elara_base::primitives::ids::{GroupId, NodeId, RequestId};
use elara_base::primitives::sorted::SortedMap;
use elara_base::primitives::time::Instant;
use elara_base::trace::Event;
use elara_base::words::Words;
use elara_run::report::{RunReport, RunVerdict};
use serde::Serialize;

use crate::animation::cluster::{Cluster, LinkMark, Place};
use crate::animation::flights::Flight;
use crate::animation::narration::Narration;
pub use crate::animation::pace::AnimationFrame;
use crate::diagram::canvas::Canvas;
use crate::scene::{Harm, Scene, SceneAbsence, SceneRole, StateChange, states};

/// The width of each panel, and the height of its title, in pixels.
const WIDTH: i32 = 400;
const TITLE_HEIGHT: i32 = 24;
/// The room for the name of a node, in pixels.
const NAME_WIDTH: i32 = 54;
/// The maximal number of views. More do not fit on a screen.
const VIEWS_MAX: usize = 2;

/// An animation.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "kebab-case")]
pub struct Animation {
    /// The verdict of the run.
    pub verdict: RunVerdict,
    /// The frames, in order. There is at least one.
    pub frames: Vec<AnimationFrame>,
    /// The panels. The first one is the cluster.
    pub panels: Vec<Panel>,
    /// The sentences below the panels, in order.
    pub captions: Vec<Caption>,
    /// Whether it is a lesson, whose reader steps from caption to caption.
    pub is_lesson: bool,
    /// The faults: when each begins and ends, in milliseconds of the animation, and its kind.
    faults: Vec<(u32, u32, &'static str)>,
    /// The positions of nodes and clients in the first panel.
    places: Vec<Place>,
    /// The positions of the links' marks in that panel.
    link_marks: Vec<LinkMark>,
    /// A sample of the messages, in the order of their departures.
    flights: Vec<Flight>,
    /// The changes of the nodes' states. In place of an event, each has the position of its frame.
    states: Vec<StateChange>,
    /// The start and end of each time without states, if they were too large to keep them all.
    state_gaps_ns: Vec<[u64; 2]>,
    /// The roles of the nodes, the times when they do not run, and the times when links are cut.
    roles: Vec<SceneRole>,
    absences: Vec<SceneAbsence>,
    cuts: Vec<CutLinks>,
    /// The links that the scenario's network lacks. No fault has cut them, so no action heals them.
    dead_links: Vec<[usize; 2]>,
}

/// The links that a partition cuts, as pairs of lanes.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "kebab-case")]
struct CutLinks {
    links: Vec<[usize; 2]>,
    from_ns: u64,
    to_ns: u64,
}

/// A picture that changes from frame to frame.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Panel {
    /// Its name: `cluster`, `messages`, `memory`, `answers`, or that of its view.
    pub name: &'static str,
    /// Its height, in pixels.
    pub height: i32,
    /// All elements that it ever has, as SVG.
    shapes: Vec<String>,
    /// The frames in which it changes, each with the positions of its elements in `shapes`.
    changes: Vec<(usize, Vec<usize>)>,
}

/// A sentence about a moment of the animation.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "kebab-case")]
pub struct Caption {
    /// The first frame in which it is shown.
    pub frame: usize,
    /// The sentence, without its full stop.
    pub text: String,
    /// Whether it is the first mistake or the violation.
    pub is_wrong: bool,
    /// Whether it is the first step of a lesson, which is shown before its frame too.
    pub sets_scene: bool,
}

/// The data that all panels of an animation share.
struct Script<'a> {
    run: &'a RunReport,
    scene: &'a Scene,
    words: Words<'a>,
    /// The group whose log has the most requests of clients.
    group: GroupId,
    /// The harm to each operation (lost, wrong or unanswered), and the time when it shows.
    harms: SortedMap<RequestId, (Harm, u64)>,
    /// The labels of a lesson's messages, by the events in which they are sent.
    labels: SortedMap<u64, String>,
    /// No later event is shown.
    end: Instant,
}

/// The properties of a panel that are the same in all frames.
struct PanelHeader {
    name: &'static str,
    title: &'static str,
    /// The height below the title, in pixels.
    height: i32,
}

/// The painter of a panel. It sees each event of the trace once, in order.
trait Painter {
    fn header(&self) -> PanelHeader;
    /// Follows an event. Returns whether it deserves a frame.
    fn observe(&mut self, event: &Event) -> bool;
    /// Draws the state after the events so far. `now` is the time of the run, in nanoseconds.
    fn draw(&self, canvas: &mut Canvas, now: u64);
}

impl Script<'_> {
    fn trace(&self) -> &[Event] {
        &self.run.recording.trace
    }

    /// The events up to the end of the animation, once that end is set. No panel needs room for
    /// later ones.
    fn shown(&self) -> &[Event] {
        &self.trace()[..self.trace().partition_point(|event| event.at <= self.end)]
    }

    const fn lesson(&self) -> Option<&Lesson> {
        self.run.overview.annotations.lesson.as_ref()
    }

    /// The steps of the lesson for this run; none if they were written for another run.
    fn written_steps(&self) -> &[LessonStep] {
        match self.lesson() {
            Some(lesson) if self.run.without.is_empty() => &lesson.with,
            Some(lesson) => &lesson.without,
            None => &[],
        }
    }

    /// Whether to show the leader that each member of a group names. A lesson about gossip or
    /// failure detection has not introduced that leader, so only one that checks it shows it.
    fn shows_named_leaders(&self) -> bool {
        self.lesson().is_none() || self.run.overview.listed.contains(&"leader-agreement")
    }

    /// The name of a node for a text that may be cut.
    fn label(&self, node: NodeId) -> String {
        self.name_within(node, NAME_WIDTH)
    }

    /// The name of a node for a place of this width.
    fn name_within(&self, node: NodeId, width: i32) -> String {
        let lane = self.scene.lanes.get(node.index());
        lane.map_or_else(|| self.words.node(node), |lane| lane.name_within(width).to_owned())
    }

    /// The time of the first action in the playground. A lesson says nothing about later events.
    fn first_action(&self) -> Option<Instant> {
        self.run.overview.branches.first().map(|branch| branch.start)
    }

    /// The harm to an operation, if it can be seen by now.
    fn harm(&self, request: RequestId, now: u64) -> Option<Harm> {
        let &(harm, since) = self.harms.get(&request)?;
        (since <= now).then_some(harm)
    }

    /// Whether the run violates its service level.
    fn is_too_slow(&self) -> bool {
        self.run.violations.iter().any(|violation| violation.checker == "service-level")
    }

    /// The painter of a view; `None` if the run has nothing for it to show.
    fn view(&self, view: StateView) -> Option<Box<dyn Painter + '_>> {
        Some(match view {
            StateView::Keys => Box::new(keys::Keys::new(self)?),
            StateView::Owners => Box::new(owners::Owners::new(self)?),
            StateView::Logs => Box::new(logs::Logs::new(self)?),
            StateView::Beliefs => Box::new(beliefs::Beliefs::new(self)?),
            StateView::Files => match records::FileRecords::new(self) {
                Some(records) => Box::new(records),
                None => Box::new(files::Files::new(self)?),
            },
            StateView::Clocks => Box::new(clocks::Clocks::new(self)?),
            StateView::Latency => Box::new(latency::Latency::new(self)?),
        })
    }

    /// The views of the scene that have something to show, or else the most specific one that has.
    fn views(&self) -> Vec<StateView> {
        use StateView::{Beliefs, Files, Keys, Latency, Logs, Owners};
        if let Some(lesson) = self.lesson() {
            return lesson.views.clone();
        }

        let has_content = |view: &StateView| self.view(*view).is_some();
        let mut views: Vec<StateView> =
            self.scene.views.iter().copied().filter(has_content).collect();
        views.sort_unstable();
        views.dedup();
        views.truncate(VIEWS_MAX);

        if views.is_empty() {
            views.extend(
                [Keys, Owners, Logs, Beliefs, Files, Latency].into_iter().find(has_content),
            );
        }
        views
    }

    /// New painters for all panels, in their order on the page. Each has seen no event yet.
    fn painters(&self, views: &[StateView]) -> Vec<Box<dyn Painter + '_>> {
        let mut painters: Vec<Box<dyn Painter>> = vec![Box::new(Cluster::new(self, views))];
        if let Some(lesson) = self.lesson() {
            if let Some(messages) = messages::Messages::new(self) {
                painters.push(Box::new(messages));
            }
            if let Some(memory) = memory::Memory::new(self, lesson) {
                painters.push(Box::new(memory));
            }
        }

        painters.extend(views.iter().filter_map(|view| self.view(*view)));
        if let Some(answers) = answers::Answers::new(self, views) {
            painters.push(Box::new(answers));
        }
        painters
    }
}

impl Animation {
    /// The width of each panel, in pixels.
    pub const WIDTH: i32 = WIDTH;

    /// The animation of a run, which must have its trace.
    #[must_use]
    pub fn of(run: &RunReport, scene: &Scene) -> Self {
        let words = run.words();
        let group = logs::main_group(&run.recording.trace);
        let harms = logs::dated_harms(run, words.index(), group);
        let mut script =
            Script { run, scene, words, group, harms, labels: SortedMap::new(), end: Instant::MAX };
        let views = script.views();
        let places = cluster::places(&script);
        let traffic = flights::Traffic::new(&script, &views);

        // A lesson that does not fit the run gets an error message in place of its steps.
        let (steps, lesson_error) =
            match script.lesson().map(|lesson| lesson::captions(&script, lesson)) {
                Some(Ok(steps)) => (steps, None),
                Some(Err(message)) => (Vec::new(), Some(message)),
                None => (Vec::new(), None),
            };
        let has_steps = !steps.is_empty();
        let narration = Narration::of(&script, steps);
        let is_lesson = script.lesson().is_some() && lesson_error.is_none();

        script.end = narration.end.map_or(Instant::MAX, |(_, ns)| Instant::from_nanos(ns));
        if let Some(lesson) = script.lesson() {
            script.labels = messages::labels(&script, lesson, &traffic);
        }

        // Painters pass over the trace twice: here to choose the frames, and below to draw them.
        let (frames, mut captions) =
            pace::plan(&script, script.painters(&views), &traffic, narration);
        captions[0].sets_scene = has_steps;
        if let Some(text) = lesson_error {
            captions.insert(0, Caption { frame: 0, text, is_wrong: true, sets_scene: false });
        }

        let to_ms = |ns| pace::to_animation_ms(&frames, ns);
        let faults = scene
            .faults
            .iter()
            .filter(|fault| frames.last().is_some_and(|last| fault.from_ns <= last.ns))
            .map(|span| (to_ms(span.from_ns), to_ms(span.to_ns), span.kind));
        Self {
            verdict: run.verdict,
            panels: draw_panels(run, script.painters(&views), &frames),
            flights: traffic.flights(&script, &places, &frames),
            faults: faults.collect(),
            states: states::of_frames(run, &script.words, &frames),
            state_gaps_ns: scene.state_gaps_ns.clone(),
            roles: scene.roles.clone(),
            absences: scene.absences.clone(),
            cuts: cut_links(run),
            dead_links: dead_links(run),
            captions,
            is_lesson,
            link_marks: cluster::link_marks(&places),
            places,
            frames,
        }
    }
}

impl Panel {
    /// The SVG elements of the panel in a frame.
    pub fn at(&self, frame: usize) -> impl Iterator<Item = &str> {
        let changes = &self.changes[..self.changes.partition_point(|(from, _)| *from <= frame)];
        let indexes = changes.last().into_iter().flat_map(|(_, indexes)| indexes);
        indexes.map(|index| &*self.shapes[*index])
    }
}

/// The links between nodes that are severed from the start, but not by a fault.
fn dead_links(run: &RunReport) -> Vec<[usize; 2]> {
    let overview = &run.overview;
    let Some(severed) = overview.health.severed(Instant::ZERO) else { return Vec::new() };

    let mut links: Vec<_> = severed.iter().collect();
    links.retain(|(from, to)| (from.0.max(to.0) as usize) < overview.cluster.size());
    for span in overview.faults.iter().filter(|span| span.from == Instant::ZERO) {
        let by_fault = span.fault.severed_links(&overview.cluster);
        links.retain(|&(from, to)| !by_fault.contains(from, to));
    }
    links.iter().map(|(from, to)| [from.0 as usize, to.0 as usize]).collect()
}

/// The periods in which links between the drawn nodes are cut.
fn cut_links(run: &RunReport) -> Vec<CutLinks> {
    let cuts = run.overview.health.cuts().map(|(period, severed)| {
        let shown = run.overview.cluster.size().min(cluster::NODES_MAX);
        let links = severed.iter().map(|(from, to)| [from.0 as usize, to.0 as usize]);
        let links = links.filter(|ends| ends.iter().all(|end| *end < shown)).collect();
        CutLinks { links, from_ns: period.start.as_nanos(), to_ns: period.end.as_nanos() }
    });
    cuts.filter(|cut| !cut.links.is_empty()).collect()
}

/// Draws each panel in each frame. A shape is stored once, however many frames have it.
fn draw_panels(
    run: &RunReport,
    painters: Vec<Box<dyn Painter + '_>>,
    frames: &[AnimationFrame],
) -> Vec<Panel> {
    let panels = painters.into_iter().map(|mut painter| {
        let PanelHeader { name, title, height } = painter.header();
        let mut panel = Panel { name, height: height + TITLE_HEIGHT, ..Panel::default() };
        let mut shape_indexes = SortedMap::<String, usize>::new();
        let mut observed = 0;

        for (number, frame) in frames.iter().enumerate() {
            for event in &run.recording.trace[observed..frame.events] {
                painter.observe(event);
            }
            observed = frame.events;

            let mut canvas = Canvas::default();
            canvas.is_calm = run.verdict != RunVerdict::Violation;
            canvas.label((8, 15), "small dim", title);
            painter.draw(&mut canvas, frame.ns);

            let position = |shape: &str| {
                *shape_indexes.entry(shape.to_owned()).or_insert_with(|| {
                    panel.shapes.push(shape.to_owned());
                    panel.shapes.len() - 1
                })
            };
            let shapes: Vec<usize> = canvas.into_body().lines().map(position).collect();
            if panel.changes.last().is_none_or(|(_, before)| *before != shapes) {
                panel.changes.push((number, shapes));
            }
        }
        panel
    });
    panels.collect()
}

/// The position of `value` on a scale from 0 to `whole`, which is `width` pixels long.
fn scaled(value: u64, whole: u64, width: i32) -> i32 {
    let product = u128::from(value.min(whole)) * u128::from(width.unsigned_abs());
    (product / u128::from(whole.max(1))) as i32
}
