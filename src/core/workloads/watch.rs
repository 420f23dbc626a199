//! Watches: streams of the changes of a store, in which each change has the next *revision*.
//!
//! ```text
//! revision            5      6       7      8      9
//! changes             put    delete  put    put
//! watch from 6               delete  put                        is right so far
//! watch from 6               delete         put                 skips revision 7
//! watch from 6               delete                progress 9   promises too much
//! ```
//!
//! A store may spend revisions on other things, so a gap is wrong only if an earlier or a later
//! answer shows a change in it. A watch that merely stalls is not noticed.
//!
//! Source: the watch guarantees of etcd (ordered, unique, reliable, resumable, bookmarkable), in
//! <https://etcd.io/docs/v3.5/learning/api_guarantees/>.

use std::cell::Cell;
use std::ops::Range;
use std::rc::Rc;
use std::time::Duration;

use elara_base::history::{
    Fails, Function, FunctionName, HistoryEvent, Operation, Phase, Phrases, Value, ValueShape,
};
use elara_base::primitives::sorted::SortedMap;
use elara_base::primitives::time::Instant;
use elara_base::trace::{Event, Interest};
use elara_checkers::{Checker, ClientCall, ClientCalls, Property, Verdict, Violation, When};

use crate::Workload;
use crate::generator::{Choices, OperationGenerator};
use crate::level::Level;

/// Writes, and watches that must report them.
pub static WATCH: Workload = Workload {
    functions: &[(&PUT, 3), (&DELETE, 3), (&REVISION, 2), (&WATCH_FUNCTION, 3)],
    keys: 3,
    arguments: &[("watch", (-20, 10))],
    generators: |plan| plan.each(&Watcher::default()),
    reads_every_node: true,
    levels: || {
        let about = "The revisions in answers respect real time, \
                     and a watch delivers each change since its start revision, once and in order.";
        vec![Level::new("gapless", about, |_| Box::<GaplessWatches>::default())]
    },
    has_many_objects: false,
    ..Workload::new(
        "watch",
        "A store in which each change has a revision, and watches of all its keys.",
    )
};

static PUT: Function = Function {
    argument: ValueShape::Pair,
    result: ValueShape::Number,
    request: &["key", "value"],
    reply: Some("revision"),
    example: [r#"{"type": "put", "key": 1, "value": 7}"#, r#"{"revision": 5}"#],
    fails: Fails::Never,
    words: |call| Phrases::new(call, "write of $1 to key $0", "writes $1 to key $0"),
    result_words: revision_words,
    ..Function::new("put", "Sets a key, and returns the revision of that change.")
};

static DELETE: Function = Function {
    result: ValueShape::NumberOrNil,
    request: &["key"],
    reply: Some("revision"),
    example: [r#"{"type": "delete", "key": 1}"#, r#"{"revision": 6}"#],
    fails: Fails::Never,
    words: |call| Phrases::new(call, "deletion of key $value", "deletes key $value"),
    result_words: revision_words,
    ..Function::new(
        "delete",
        "Removes a key, and returns the revision; nil if there was no such key.",
    )
};

static REVISION: Function = Function {
    result: ValueShape::Number,
    reply: Some("revision"),
    example: [r#"{"type": "revision"}"#, r#"{"revision": 6}"#],
    final_reads: |_| vec![Operation::new(&REVISION, Value::Nil, Value::Nil)],
    words: |call| Phrases::new(call, "read of the revision", "reads the revision"),
    ..Function::read("revision", "Returns the current revision of the store.")
};

static WATCH_FUNCTION: Function = Function {
    // Its first revision, and the distance from the latest one that was drawn; nil if it resumes.
    argument: ValueShape::Any,
    result: ValueShape::List,
    request: &["from"],
    encode: Some(|call| serde_json::json!({ "from": start_of(&call.value) })),
    reply: Some("events"),
    example: [
        r#"{"type": "watch", "from": 2}"#,
        r#"{"events": [["compacted", 5], ["put", 5, 1, 7], ["delete", 6, 1], ["progress", 9]]}"#,
    ],
    final_reads: |_| vec![Operation::new(&WATCH_FUNCTION, Value::Nil, vec![1.into(), Value::Nil])],
    scripted: |call| call.value.elements().last().cloned(),
    words: |call| Phrases::new(call, "watch from revision $0", "watches from revision $0"),
    ..Function::read(
        "watch",
        "Returns the next events from a revision on, which may be a future one. Reuse the open \
         stream if a call continues from its position. `progress` promises that nothing up to its \
         revision is missing, and must not be lower than the watch's position. `compacted` says \
         that the history before its revision was deleted.",
    )
};

fn revision_words(call: &Operation) -> Option<(String, String)> {
    call.value.as_int().map(|revision| (format!("revision {revision}"), revision.to_string()))
}

/// The first revision that a watch asks for.
fn start_of(argument: &Value) -> Option<i64> {
    argument.elements().first().unwrap_or(argument).as_int()
}

/// A key, and its new value unless it is deleted.
type Change = (Value, Option<Value>);

fn change_in_words((key, value): &Change) -> String {
    match value {
        Some(value) => format!("the write of {value} to key {key}"),
        None => format!("the deletion of key {key}"),
    }
}

enum WatchEvent {
    Change(Change),
    Progress,
    Compacted,
}

fn parse_event(value: &Value) -> Option<(i64, WatchEvent)> {
    let [Value::Text(kind), Value::Int(revision), rest @ ..] = value.elements() else {
        return None;
    };
    // Callers add 1 to the revision.
    if *revision == i64::MAX {
        return None;
    }

    let event = match (&**kind, rest) {
        ("put", [key, value]) => WatchEvent::Change((key.clone(), Some(value.clone()))),
        ("delete", [key]) => WatchEvent::Change((key.clone(), None)),
        ("progress", []) => WatchEvent::Progress,
        ("compacted", []) => WatchEvent::Compacted,
        _ => return None,
    };
    Some((*revision, event))
}

/// One in this many watches starts near the latest revision. The others resume.
const WATCHES_PER_JUMP: u64 = 3;

/// Mostly resumes its watch, and sometimes begins one near the latest revision.
#[derive(Clone, Default)]
struct Watcher {
    /// The revision at which its watch resumes.
    next: i64,
    /// The highest revision that any client knows.
    latest: Rc<Cell<i64>>,
}

impl OperationGenerator for Watcher {
    fn draw(&mut self, function: FunctionName, choices: &mut Choices<'_>) -> Operation {
        let argument = match &*function {
            "put" => Value::list([choices.key(), choices.unique().into()]),
            "delete" => choices.key(),
            "watch" if choices.stream.below(WATCHES_PER_JUMP) == 0 => {
                choices.argument(function).map_or(Value::Nil, Value::Int)
            }
            _ => Value::Nil,
        };
        Operation::new(function, Value::Nil, argument)
    }

    /// Adds the start revision to a watch. Its drawn argument is the distance from the latest
    /// revision, or nil to resume.
    fn complete(&mut self, operation: &mut Operation) {
        let Operation { function, value, .. } = operation;
        if !function.is(&WATCH_FUNCTION) || !value.elements().is_empty() {
            return;
        }

        if let Some(distance) = value.as_int() {
            self.next = self.latest.get().saturating_add(distance);
        }
        self.next = self.next.max(1);
        *value = Value::list([self.next.into(), value.clone()]);
    }

    /// Learns the latest revision from an answer, and moves the watch past the events that it got.
    fn learn(&mut self, _: &Value, ended: &HistoryEvent) -> Option<(Duration, Operation)> {
        if ended.phase != Phase::Ok {
            return None;
        }
        let result = &ended.operation.value;
        self.latest.update(|latest| latest.max(result.as_int().unwrap_or(0)));

        for (revision, event) in result.elements().iter().filter_map(parse_event) {
            // A compaction names the first revision that is still there.
            let next = if matches!(event, WatchEvent::Compacted) { revision } else { revision + 1 };
            self.next = self.next.max(next);
        }
        None
    }
}

/// Revisions in which a watch has shown no change.
struct Gap {
    revisions: Range<i64>,
    ends_with_progress: bool,
    watch: Rc<ClientCall>,
}

/// For one change: the updates whose revision is unknown, and the revisions whose update is
/// unknown. Both are in the order of the history.
#[derive(Default)]
struct Unmatched {
    /// The invocation events of the updates that are pending, or have an unknown outcome.
    invoked: Vec<u64>,
    /// The revisions that only watches have shown, each with the first such event.
    shown: Vec<(i64, u64)>,
}

impl Unmatched {
    /// Removes and returns a *phantom*: a revision that no update can have made. Each revision
    /// needs its own update, which was invoked before a watch showed the revision.
    fn take_phantom(&mut self) -> Option<i64> {
        let mut updates = self.invoked.iter();
        let index = self.shown.iter().position(|(_, shown_at)| {
            updates.next().is_none_or(|invoked_at| invoked_at > shown_at)
        })?;

        let (revision, _) = self.shown.remove(index);
        Some(revision)
    }
}

/// Checks the revisions in all answers, and that no watch skips or repeats a change.
#[derive(Default)]
struct GaplessWatches {
    calls: ClientCalls,
    /// The change of each revision, with a call that shows it: its update, once that is answered.
    changes: SortedMap<i64, (Change, Rc<ClientCall>)>,
    unmatched: SortedMap<Change, Unmatched>,
    gaps: Vec<Gap>,
    /// The calls that have shown a higher revision than all before them, with that revision.
    highest: Vec<(i64, Rc<ClientCall>)>,
    has_events: bool,
}

impl GaplessWatches {
    /// Handles the invocation or the end of a put or a delete, and checks its revision.
    fn on_update(&mut self, change: Change, call: &Rc<ClientCall>) -> Result<(), Violation> {
        let unmatched = self.unmatched.entry(change.clone()).or_default();
        let revision = match call.ended.phase {
            Phase::Invoke => {
                unmatched.invoked.push(call.invoked.event);
                return Ok(());
            }
            Phase::Info => return Ok(()),
            Phase::Ok => call.result().as_int(),
            Phase::Fail => None,
        };

        unmatched.invoked.retain(|invoked| *invoked != call.invoked.event);
        unmatched.shown.retain(|(shown, _)| Some(*shown) != revision);
        let phantoms = self.check_phantoms(&change, call);
        let Some(revision) = revision else { return phantoms };

        // Run all checks, because they also update the state. The first violation counts.
        let real_time = self.on_answer(revision, call);
        let uniqueness = self.on_change(revision, change, call);
        real_time.and(uniqueness).and(phantoms)
    }

    /// Checks that each revision of this change can come from an update.
    fn check_phantoms(&mut self, change: &Change, call: &ClientCall) -> Result<(), Violation> {
        let Some(phantom) = self.unmatched.get_mut(change).and_then(Unmatched::take_phantom) else {
            return Ok(());
        };

        let text = format!(
            "{} has more revisions than calls that can have made it",
            change_in_words(change)
        );
        // The evidence is the call that showed the phantom, or else another call with this change.
        let shown = self
            .changes
            .get(&phantom)
            .or_else(|| self.changes.values().rfind(|(other, _)| other == change));
        let shown_by = shown.map_or(call, |(_, by)| by);
        Err(call.contradicts(shown_by, text).with_signature("phantom"))
    }

    /// Records that this call proves the store to have reached `revision`.
    fn record(&mut self, revision: i64, call: &Rc<ClientCall>) {
        if self.highest.last().is_none_or(|(highest, _)| *highest < revision) {
            self.highest.push((revision, Rc::clone(call)));
        }
    }

    /// Checks the revision in an answer against real time. A read must not be older than any answer
    /// before its invocation, and an update must be newer.
    fn on_answer(&mut self, revision: i64, call: &Rc<ClientCall>) -> Result<(), Violation> {
        self.record(revision, call);

        let ended_before =
            self.highest.iter().rfind(|(_, earlier)| earlier.end.event < call.invoked.event);
        let Some((known, earlier)) = ended_before else { return Ok(()) };

        let is_read = call.ended.operation.is_read();
        let is_new_enough = if is_read { revision >= *known } else { revision > *known };
        if is_new_enough {
            return Ok(());
        }

        let kind = if is_read { "a read" } else { "an update" };
        let text = format!(
            "{kind} gets revision {revision}, though revision {known} existed before it began"
        );
        Err(call.contradicts(earlier, text).with_signature("old revision"))
    }

    /// Records that an update or a watch shows this change at `revision`. Each revision has one
    /// change, and one update that made it.
    fn on_change(
        &mut self,
        revision: i64,
        change: Change,
        call: &Rc<ClientCall>,
    ) -> Result<(), Violation> {
        let is_update = |call: &ClientCall| !call.ended.operation.is_read();
        let Some((known, shown_by)) = self.changes.get_mut(&revision) else {
            return self.on_new_revision(revision, change, call);
        };

        if *known != change || (is_update(call) && is_update(shown_by)) {
            let text = format!(
                "revision {revision} is given to two changes: {} and {}",
                change_in_words(known),
                change_in_words(&change)
            );
            return Err(call.contradicts(shown_by, text).with_signature("reused revision"));
        }

        if is_update(call) {
            *shown_by = Rc::clone(call);
        }
        Ok(())
    }

    /// Records the first call that shows the change of `revision`.
    fn on_new_revision(
        &mut self,
        revision: i64,
        change: Change,
        call: &Rc<ClientCall>,
    ) -> Result<(), Violation> {
        if call.ended.operation.is_read() {
            let unmatched = self.unmatched.entry(change.clone()).or_default();
            unmatched.shown.push((revision, call.end.event));
        }
        let phantoms = self.check_phantoms(&change, call);
        self.changes.insert(revision, (change, Rc::clone(call)));
        phantoms?;

        // An earlier watch may have skipped this revision.
        for gap in &self.gaps {
            if gap.revisions.contains(&revision) {
                self.check_gap(gap)?;
            }
        }
        Ok(())
    }

    /// Checks that no change is known in the revisions that a watch has skipped.
    fn check_gap(&self, gap: &Gap) -> Result<(), Violation> {
        let Gap { revisions, ends_with_progress, watch } = gap;
        let Some((revision, (change, shown_by))) = self.changes.range(revisions.clone()).next()
        else {
            return Ok(());
        };

        let missing = format!("revision {revision}, {}", change_in_words(change));
        let (text, signature) = if *ends_with_progress {
            let last = revisions.end - 1;
            let text = format!("a watch reports progress up to revision {last} without {missing}");
            (text, "early progress")
        } else {
            (format!("a watch skips {missing}"), "skipped event")
        };

        let [earlier, later] = if watch.end.event < shown_by.end.event {
            [watch, shown_by]
        } else {
            [shown_by, watch]
        };
        Err(later.contradicts(earlier, text).with_signature(signature))
    }

    /// Checks the events of a watch in order. `next` is the first revision that it has not covered.
    fn on_watch(&mut self, watch: &Rc<ClientCall>) -> Result<(), Violation> {
        let Some(mut next) = start_of(&watch.argument) else { return Ok(()) };
        let wrong = |text, signature| watch.violation(text).with_signature(signature);

        for value in watch.result().elements() {
            let Some((revision, event)) = parse_event(value) else {
                let text = format!(
                    "a watch returns {value}, which is no event; see `elara explain watch`"
                );
                return Err(wrong(text, "malformed"));
            };

            // The event claims that these revisions have no change. Progress includes its own.
            let ends_with_progress = matches!(event, WatchEvent::Progress);
            let revisions = next..revision + i64::from(ends_with_progress);
            match event {
                WatchEvent::Compacted => {
                    // The store has deleted all earlier revisions, so skipping them is no gap.
                    self.record(revision.saturating_sub(1), watch);
                    next = next.max(revision);
                    continue;
                }
                WatchEvent::Progress if revisions.end < next => {
                    let text = format!(
                        "a watch that waits for revision {next} reports progress up to revision \
                         {revision} only"
                    );
                    return Err(wrong(text, "old progress"));
                }
                // Progress that only repeats the watch's position says nothing about the store.
                WatchEvent::Progress if revisions.is_empty() => {}
                WatchEvent::Progress => self.record(revision, watch),
                WatchEvent::Change(_) if revision < next => {
                    let text = format!(
                        "a watch that waits for revision {next} goes back to the event of revision \
                         {revision}"
                    );
                    return Err(wrong(text, "old event"));
                }
                WatchEvent::Change(change) => {
                    self.has_events = true;
                    self.record(revision, watch);
                    self.on_change(revision, change, watch)?;
                }
            }

            if !revisions.is_empty() {
                let gap = Gap { revisions, ends_with_progress, watch: Rc::clone(watch) };
                self.check_gap(&gap)?;
                self.gaps.push(gap);
            }
            next = revision + 1;
        }
        Ok(())
    }
}

impl Checker for GaplessWatches {
    fn property(&self) -> Property {
        Property::of_answers("gapless-watches", When::Always)
    }

    fn interest(&self) -> Interest {
        Interest::HISTORY
    }

    fn observe(&mut self, event: &Event) -> Result<(), Violation> {
        let Some(call) = self.calls.observe(event).map(Rc::new) else { return Ok(()) };
        match (&*call.ended.operation.function, call.argument.elements(), call.result()) {
            ("put", [key, value], _) => self.on_update((key.clone(), Some(value.clone())), &call),
            ("delete", ..) => self.on_update((call.argument.clone(), None), &call),
            _ if call.ended.phase != Phase::Ok => Ok(()),
            ("revision", _, Value::Int(revision)) => self.on_answer(*revision, &call),
            ("watch", ..) => self.on_watch(&call),
            _ => Ok(()),
        }
    }

    fn can_continue(&self) -> bool {
        true
    }

    fn finish(&mut self, _: Instant) -> Verdict {
        Verdict::ok_if(self.has_events, "no watch has returned a change")
    }
}
