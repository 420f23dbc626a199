//! Records the state of nodes, for the explanation of a failure and for the report page.
//!
//! A state often has a log, so formatting it after each handler takes quadratic time. Only a run
//! that somebody will look at does so, from a given time on and within a budget. The repetition of
//! a run also knows the times of its violations, and formats the states for their dumps only then.

use std::any::Any;
use std::cell::Cell;
use std::fmt;
use std::ops::Range;

use elara_base::node::backtrace::own_frames;
use elara_base::node::effects::Effect;
use elara_base::node::note::NoteKind;
use elara_base::primitives::ids::NodeId;
use elara_base::primitives::sorted::SortedMap;
use elara_base::primitives::text::Text;
use elara_base::primitives::time::Instant;
use elara_base::trace::excerpt::TraceText;
use elara_checkers::invariant::{ClusterMemories, Memories, StateDump, StateFormat};

use crate::Simulation;
use crate::options::{RecordingLevel, SimulationOptions};
use crate::outcome::NodeSnapshot;
use crate::panics::{NodePanic, catch_node_panic, run_node_code};

/// A longer state is cut.
const STATE_BYTES_MAX: usize = 1 << 20;
/// The size of all snapshots of a run.
const KEPT_BYTES_MAX: usize = 16 << 20;
/// The size of all states that are formatted in case the next handler fails: a few seconds of work.
const FORMATTED_BYTES_MAX: usize = 256 << 20;
/// The estimated size of a snapshot without content, and of an item of a variable.
const ITEM_BYTES: usize = 32;

#[derive(Default)]
pub(super) struct StateRecorder {
    from: Option<Instant>,
    /// Times without snapshots, which leave the budget to the moments that matter.
    skipped: Vec<Range<Instant>>,
    /// The only times at which a violation needs states, if they are known.
    dump_times: Option<Vec<Instant>>,
    format: StateFormat,
    formatted_bytes: Cell<usize>,
    kept_bytes: usize,
    /// The node whose handler is running.
    running: Option<NodeId>,
    last_handlers: SortedMap<NodeId, LastHandler>,
}

/// The latest handler of a node.
#[derive(Default)]
struct LastHandler {
    state_before: Option<String>,
    notes: Vec<Text>,
}

impl StateRecorder {
    pub fn new(options: &SimulationOptions) -> Self {
        Self {
            from: options.states_from,
            skipped: options.snapshots_skipped.clone(),
            dump_times: options.dump_times.clone(),
            format: options.state_format.clone(),
            ..Self::default()
        }
    }

    #[inline]
    pub fn is_recording(&self, now: Instant) -> bool {
        self.from.is_some_and(|from| from <= now)
    }

    /// Whether to format states now, in case a violation needs them later.
    pub fn prepares_dump(&self, now: Instant) -> bool {
        self.dump_times.as_ref().is_none_or(|times| times.contains(&now)) && self.has_budget()
    }

    fn has_budget(&self) -> bool {
        self.formatted_bytes.get() < FORMATTED_BYTES_MAX
    }

    fn takes_snapshots(&self, now: Instant) -> bool {
        self.kept_bytes <= KEPT_BYTES_MAX && !self.skipped.iter().any(|span| span.contains(&now))
    }

    /// Formats the memory of a node. Looking must not change the verdict, so a panic of `Debug` is
    /// only shown.
    fn text(&self, node: NodeId, memory: &dyn Any) -> Option<String> {
        let mut text = LimitedText::default();
        let write = || run_node_code(node, || self.format.write(memory, &mut text));
        let text = match catch_node_panic(write) {
            Ok(None) => return None,
            Ok(Some(Ok(()))) => text.0,
            Ok(Some(Err(fmt::Error))) => text.0 + "...",
            Err(panic) => format!("its `Debug` panicked: {}", panic.message),
        };

        self.formatted_bytes.set(self.formatted_bytes.get() + text.len());
        Some(text)
    }

    /// The states of these nodes. With `handled_by`, also what its latest handler has done.
    pub fn dump(
        &self,
        at: Instant,
        nodes: &dyn Memories,
        handled_by: Option<NodeId>,
    ) -> Option<Box<StateDump>> {
        if !self.is_recording(at) {
            return None;
        }

        let states =
            nodes.all().iter().filter_map(|&(node, memory)| Some((node, self.text(node, memory)?)));
        let mut dump =
            StateDump { at, states: states.collect(), handled_by, ..StateDump::default() };
        if let Some(handler) = handled_by.and_then(|node| self.last_handlers.get(&node)) {
            dump.before.clone_from(&handler.state_before);
            dump.notes.clone_from(&handler.notes);
            dump.is_late = handler.state_before.is_none() && !self.has_budget();
        }
        Some(Box::new(dump))
    }
}

/// A text that refuses to grow beyond [`STATE_BYTES_MAX`].
#[derive(Default)]
struct LimitedText(String);

impl fmt::Write for LimitedText {
    fn write_str(&mut self, part: &str) -> fmt::Result {
        if self.0.len() + part.len() > STATE_BYTES_MAX {
            return Err(fmt::Error);
        }
        self.0.push_str(part);
        Ok(())
    }
}

impl Simulation {
    fn state_of(&self, node: NodeId) -> Option<String> {
        self.states.text(node, self.host.memory(node)?)
    }

    /// Saves the state of a node, in case its next handler panics or breaks an invariant. If
    /// snapshots begin now, or resume after a gap, it also takes one of each running node.
    #[cold]
    pub(super) fn before_watched_handler(&mut self, node: NodeId) {
        let mut needs_all_snapshots = self.states.kept_bytes == 0 && self.now > Instant::ZERO;
        let now = self.now;
        if self.states.takes_snapshots(now)
            && let Some(gap) = self.open_snapshot_gap()
        {
            gap.end = now;
            needs_all_snapshots = true;
        }

        // If snapshots begin in the middle of a run, an idle node may never get one.
        if needs_all_snapshots {
            let running = self.machines.iter().filter(|machine| machine.has_valid_memory());
            for other in running.map(|machine| machine.id).collect::<Vec<_>>() {
                self.take_snapshot(other, self.now);
            }
        }

        self.states.running = Some(node);
        let state_before = if self.states.prepares_dump(now) { self.state_of(node) } else { None };
        self.states.last_handlers.insert(node, LastHandler { state_before, notes: Vec::new() });
    }

    #[cold]
    pub(super) fn after_watched_handler(&mut self, node: NodeId) {
        self.states.running = None;
        self.keep_notes(node);
        self.take_snapshot(node, self.effects.now);
    }

    /// Saves the notes that the latest handler has written, to show them if it has caused a
    /// violation.
    fn keep_notes(&mut self, node: NodeId) {
        let notes = self.effects.list.iter().filter_map(|(_, effect)| match effect {
            Effect::Note(_, note) if note.kind != NoteKind::State && !note.kind.is_traffic() => {
                Some(note.text.clone())
            }
            _ => None,
        });
        self.states.last_handlers.entry(node).or_default().notes = notes.collect();
    }

    /// The state of a node that has panicked. It includes the notes of the handler, which never
    /// reach the trace.
    pub(super) fn dump_at_panic(&mut self, panic: &NodePanic) -> Option<Box<StateDump>> {
        self.keep_notes(panic.node);
        let memory_of = |node| if node == panic.node { self.host.memory(node) } else { None };
        let memory = ClusterMemories::new(panic.node.0 + 1, memory_of);
        let mut dump = self.states.dump(self.now, &memory, self.states.running)?;

        dump.input = self.states.running.map(|node| self.machines[node.index()].timers.cause);
        dump.backtrace =
            panic.backtrace.iter().flat_map(|frames| own_frames(&frames.to_string())).collect();
        Some(dump)
    }

    /// The period without snapshots that has not ended yet, if there is one.
    fn open_snapshot_gap(&mut self) -> Option<&mut Range<Instant>> {
        self.observer.outcome.snapshot_gaps.last_mut().filter(|gap| gap.end == Instant::MAX)
    }

    /// Saves the state and the timers of a node for the HTML report. If this time is skipped or the
    /// memory for snapshots is used up, it records a gap instead.
    fn take_snapshot(&mut self, node: NodeId, at: Instant) {
        if self.observer.recording < RecordingLevel::Snapshots {
            return;
        }
        if !self.states.takes_snapshots(self.now) {
            if self.open_snapshot_gap().is_none() {
                self.observer.outcome.snapshot_gaps.push(self.now..Instant::MAX);
            }
            return;
        }

        let timers = self.machines[node.index()].timers.deadlines().map(|(timer, deadline)| {
            let mut name = TraceText::default();
            // The write fails when the excerpt is full.
            let _ = self.host.describe_timer(node, timer, &mut name);
            (name.into(), deadline)
        });
        let timers = run_node_code(node, || timers.collect());
        let variables = run_node_code(node, || self.host.variables(node));
        let after = self.observer.trace.last_number();
        let state = self.state_of(node);

        let items: usize = variables.iter().map(|(_, items)| 1 + items.len()).sum();
        self.states.kept_bytes += (1 + items) * ITEM_BYTES + state.as_ref().map_or(0, String::len);
        self.observer.outcome.snapshots.push(NodeSnapshot {
            node,
            after,
            at,
            state,
            variables,
            timers,
        });
    }
}
