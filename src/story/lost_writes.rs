//! The files that matter when real servers lose an update: those that they wrote while they handled it.
//!
//! A power failure may take hundreds of writes and names, and the trace does not show which of them held the update.

use elara_base::primitives::ids::NodeId;
use elara_base::trace::Interest;
use elara_base::trace::index::TracedOperation;
use elara_base::words::log_lines::{Gravity, gravity};
use elara_base::words::losses::{lost_amount, lost_parts, lost_parts_if, shown_path};
use elara_base::words::{count_of, join_list};
use elara_run::report::{DiskAction, DiskFile, Event, Fact, Stop};

use crate::inquiry::{Inquiry, is_sync};
use crate::servers::{during, missed_update};
use crate::{StepSeverity, StoryStep};

/// The step of an update names no more than this many files.
const FILES_MAX: usize = 2;

/// The step of a power failure names no more than this many losses.
const LOSSES_MAX: usize = 3;

/// The lines of a log after a power failure that are searched for the names of files.
const COMPLAINTS_MAX: usize = 20;

/// The successful writes among these events, each with its node.
fn writes<'a>(events: impl Iterator<Item = &'a Event>) -> Vec<(NodeId, &'a DiskFile)> {
    let write = |event: &'a Event| match &event.fact {
        Fact::Disk { action: DiskAction::Write, error: None, file, .. } => {
            event.node.zip(file.get())
        }
        _ => None,
    };
    events.filter_map(write).collect()
}

/// The clauses about the losses of one disk that undo any of these writes.
fn losses_of(loss: &Event, writes: &[(NodeId, &DiskFile)]) -> Vec<String> {
    let own = writes.iter().filter(|(node, _)| Some(*node) == loss.node);
    lost_parts_if(&loss.fact, &|unsynced, it| {
        own.clone().any(|(_, write)| unsynced.undoes(it, &write.path, &write.effect))
    })
}

/// Explains that an update was on no disk when it was acknowledged, if its server has lost power before the event `until`. That
/// is the root cause if no other server can have kept a copy, unless a later sync may have saved it.
pub(super) fn explain_volatile(
    inquiry: &Inquiry<'_>,
    (write, sent): (&TracedOperation<'_>, &Event),
    until: &Event,
    step: &mut StoryStep,
) -> Option<()> {
    let meanwhile = during(inquiry.words, write).iter().take_while(|it| it.number < sent.number);
    if meanwhile.clone().any(is_sync) {
        return None;
    }
    let stop = inquiry.index.select(Interest::FAULTS, until.number).into_iter().find(|it| {
        it.number > sent.number
            && it.node == sent.node
            && it.fact == Fact::Stopped(Stop::PowerFailure)
    })?;
    let losses = inquiry.disk_failures.iter().filter(|it| it.cause == stop.number);
    let written = writes(meanwhile.filter(|it| it.node == sent.node));
    let mut lost = Vec::new();
    for &write in &written {
        let path = shown_path(&write.1.path);
        if !lost.contains(&path) && losses.clone().any(|it| !losses_of(it, &[write]).is_empty()) {
            lost.push(path);
        }
    }
    // If all that it wrote has survived, a sync would have changed nothing.
    if lost.is_empty() && !written.is_empty() {
        return None;
    }
    let is_alone = inquiry.run.overview.cluster.size() == 1;
    let mut later =
        inquiry.index.after(sent.number).iter().take_while(|it| it.number < stop.number);
    if is_alone && (!lost.is_empty() || !later.any(is_sync)) {
        step.severity = StepSeverity::Major;
    }
    let who = if is_alone { "it has synced nothing" } else { "no server has synced anything" };
    let files = not_even(lost);
    step.contradict(format!("{who} since the request{files}"), [sent.number, stop.number]);
    Some(())
}

/// The end of a clause about files that were written, but lost; empty if there are none.
fn not_even(mut files: Vec<String>) -> String {
    let noun = match files.len() {
        0 => return String::new(),
        1 => "write",
        _ => "writes",
    };
    let others = files.split_off(files.len().min(FILES_MAX)).len() as u64;
    files.extend((others > 0).then(|| count_of(others, "other file")));
    format!(", not even its {noun} to {}", join_list(files))
}

/// The clauses about the lost data of the files that their server complains about afterwards.
fn complained_about(inquiry: &Inquiry<'_>, loss: &Event) -> Vec<String> {
    let later =
        inquiry.index.notes().iter().filter(|it| it.node == loss.node && it.number > loss.number);
    let complaints = later.filter_map(|it| match &it.fact {
        Fact::Note(note) if gravity(&note.text) > Gravity::Plain => Some(&note.text),
        _ => None,
    });
    let complaints: Vec<_> = complaints.take(COMPLAINTS_MAX).collect();
    lost_parts_if(&loss.fact, &|unsynced, it| {
        let path = unsynced.file_of(it).map(|file| shown_path(&file.path));
        path.is_some_and(|path| complaints.iter().any(|line| line.contains(&path)))
    })
}

/// Describes the losses of one power failure by the files of the missed update, or else by those in
/// the complaints of the servers. `None` if it has lost none of them.
pub(super) fn describe(inquiry: &Inquiry<'_>, losses: &[&Event]) -> Option<String> {
    inquiry.run.overview.has_servers.then_some(())?;
    let update = missed_update(inquiry).map(|(_, update)| update);
    let written = update.map(|it| writes(during(inquiry.words, it).iter()));
    let mut named: Vec<(String, Vec<NodeId>)> = Vec::new();
    let mut has_more = false;
    for loss in losses.iter().filter(|loss| update.is_none_or(|it| loss.number > it.begin.number)) {
        let clauses = written
            .as_ref()
            .map_or_else(|| complained_about(inquiry, loss), |it| losses_of(loss, it));
        has_more |= clauses.len() < lost_parts(&loss.fact).len();
        for clause in clauses {
            if let Some((_, nodes)) = named.iter_mut().find(|(known, _)| *known == clause) {
                nodes.extend(loss.node);
            } else if named.len() < LOSSES_MAX {
                named.push((clause, Vec::from_iter(loss.node)));
            } else {
                has_more = true;
            }
        }
    }
    named.first()?;
    let names =
        |nodes: &[NodeId]| join_list(nodes.iter().map(|&it| inquiry.words.node(it)).collect());
    let all = names(&losses.iter().filter_map(|loss| loss.node).collect::<Vec<_>>());
    let mut parts = vec![match losses {
        [loss] => format!("{all} {}", lost_amount(&loss.fact)?),
        _ => format!("{all} lose data that they had not synced"),
    }];
    parts.extend(named.into_iter().map(|(clause, nodes)| match losses {
        [_] => clause,
        _ => format!("on {}, {clause}", names(&nodes)),
    }));
    parts.extend(has_more.then(|| "more is lost".to_owned()));
    Some(parts.join("; "))
}
