//! The state of the nodes at a violation, in a few lines. Long states are cut to their differences.
//!
//! A *state* is the `Debug` text of a node. A *path*, such as `log[3].term`, names a part of it.

mod message;
mod readable;
mod tree;

use elara_base::primitives::ids::NodeId;
use elara_base::primitives::printable::printable_line;
use elara_base::primitives::time::Instant;
use elara_base::words::debug::Composite;
use elara_base::words::{Words, format_duration};
use elara_checkers::invariant::StateDump;

pub use crate::state::message::message_fields;
pub use crate::state::readable::readable;
pub use crate::state::tree::fields;
use crate::state::tree::{Difference, SHORT, differences};

/// A state or a value is shown whole if it has at most this many characters.
const WHOLE_MAX: usize = 120;
/// The most rows in a list.
const ROWS_MAX: usize = 10;
/// The most rows about the items of one collection.
const ITEM_ROWS_MAX: usize = 3;

/// Formats a dump as headings, each followed by indented rows: the backtrace, the notes and the
/// changes of the last handler, and the states of the nodes.
pub(crate) fn lines(dump: &StateDump, words: &Words<'_>) -> Vec<String> {
    let mut dump = dump.clone();
    for state in dump.states.iter_mut().map(|(_, state)| state).chain(&mut dump.before) {
        *state = readable(state, words);
    }

    let mut sections = vec![("Backtrace".to_owned(), dump.backtrace.clone())];
    if let Some(node) = dump.handled_by {
        let name = words.node(node);
        let last_notes = &dump.notes[dump.notes.len().saturating_sub(ROWS_MAX)..];
        let notes = last_notes.iter().map(|note| words.resolve(note));
        sections.push((format!("In its last step, {name} noted"), notes.collect()));

        let after = dump.states.iter().find(|(other, _)| *other == node);
        if dump.is_late {
            let hint = "the run was too long for a replay to keep the state before it; `run` \
                shows it, as does the test that found the failure";
            sections.push((
                format!("The changes of {name} in its last step are missing"),
                vec![hint.into()],
            ));
        } else if let Some((before, (_, after))) = dump.before.as_ref().zip(after) {
            let rows = differences(&[before, after]).into_iter().map(|(path, values)| {
                (path, format!("{} -> {}", shown(values[0]), shown(values[1])))
            });
            sections.push((format!("In its last step, {name} changed"), selected(rows.collect())));
        }
    }

    // Nodes of different types have no fields in common.
    let is_same_type =
        |(_, one): &(_, String), (_, other): &(_, String)| type_of(one) == type_of(other);
    let mut types: Vec<Vec<(NodeId, String)>> = Vec::new();
    for state in &dump.states {
        match types.iter_mut().find(|known| is_same_type(&known[0], state)) {
            Some(known) => known.push(state.clone()),
            None => types.push(vec![state.clone()]),
        }
    }
    sections.extend(types.iter().map(|nodes| states(nodes, dump.at, words)));

    let mut lines = Vec::new();
    for (heading, rows) in sections {
        if !rows.is_empty() {
            lines.push(heading + ":");
            lines.extend(rows.iter().map(|row| format!("  {row}")));
        }
    }
    lines
}

/// The fields that differ between two states of a node, each with its old and its new value.
#[must_use]
pub fn changes(before: &str, after: &str, words: &Words<'_>) -> Vec<String> {
    let [before, after] = [before, after].map(|state| readable(state, words));

    // Items that a collection has lost share a row, so that the limit hides none of them.
    let are_removed_together = |one: &Difference<'_>, next: &Difference<'_>| {
        let [one, next] = [one, next].map(|(path, values)| match values[1] {
            Some(_) => None,
            None => path.rsplit_once('[').map(|(collection, _)| collection),
        });
        one.is_some() && one == next
    };

    let mut rows = Vec::new();
    for group in differences(&[&before, &after]).chunk_by(are_removed_together) {
        let (path, values) = &group[0];
        let change = match (&values[..], group.len() - 1) {
            (&[None, new], _) => format!("new, {}", shown(new)),
            ([_, None], 0) => "removed".to_owned(),
            ([_, None], more) => format!("removed, with {more} more"),
            _ => format!("{} -> {}", shown(values[0]), shown(values[1])),
        };
        rows.push((path.clone(), change));
    }
    selected(rows)
}

/// The name of the struct in a `Debug` text, if it is one.
fn type_of(state: &str) -> Option<&str> {
    Composite::parse(state).filter(Composite::is_struct).map(|composite| composite.name)
}

/// The heading and the rows about the states of some nodes. Short states are shown whole.
fn states(nodes: &[(NodeId, String)], at: Instant, words: &Words<'_>) -> (String, Vec<String>) {
    let names: Vec<String> = nodes.iter().map(|(node, _)| words.node(*node)).collect();
    let states: Vec<&str> = nodes.iter().map(|(_, state)| state.as_str()).collect();
    let is_cut = states.iter().any(|state| state.ends_with("..."));
    let at = format_duration(at.since(Instant::ZERO))
        + if is_cut { " (only its first MiB)" } else { "" };

    if states.len() <= ROWS_MAX && states.iter().all(|state| state.len() <= WHOLE_MAX) {
        let rows =
            names.iter().zip(states).map(|(name, state)| format!("{name}: {}", shown(Some(state))));
        return (format!("State at {at}"), rows.collect());
    }

    let mut differing = differences(&states);
    if differing.is_empty() {
        let mut rows = fields(states[0]);
        // The first row only names the type, unless there are no others.
        rows.drain(..usize::from(rows.len() > 1));
        let rows = rows.into_iter().map(|(path, value)| (path, shown(Some(&value))));
        return (format!("State of {} at {at}", names.join(", ")), selected(rows.collect()));
    }

    // A replica that lags is normal. Two that disagree are the likelier cause. So a field comes
    // last if it is only absent on some nodes, and equal on all others.
    differing
        .sort_by_key(|(_, values)| values.iter().flatten().min() == values.iter().flatten().max());
    let rows = differing.into_iter().map(|difference| by_node(difference, &names));
    (format!("State at {at}, where the nodes differ"), selected(rows.collect()))
}

/// The path of a field, and its distinct values with their nodes, such as `3 on n1, n2; 4 on n3`.
fn by_node((path, values): Difference<'_>, names: &[String]) -> (String, String) {
    let mut groups: Vec<(Option<&str>, Vec<&str>)> = Vec::new();
    for (value, name) in values.into_iter().zip(names) {
        match groups.iter_mut().find(|(known, _)| *known == value) {
            Some((_, nodes)) => nodes.push(name),
            None => groups.push((value, vec![name])),
        }
    }

    let groups =
        groups.iter().map(|(value, nodes)| format!("{} on {}", shown(*value), nodes.join(", ")));
    (path, printable_line(&groups.collect::<Vec<_>>().join("; "), 3 * WHOLE_MAX))
}

/// A value as one printable line of limited length; `None` is shown as "absent".
fn shown(value: Option<&str>) -> String {
    printable_line(value.unwrap_or("absent"), WHOLE_MAX)
}

/// Formats the first few pairs of a path and a text, and says how many are left out. Each
/// collection gets only a few rows, so that a long one does not hide the fields after it.
fn selected(rows: Vec<(String, String)>) -> Vec<String> {
    let total = rows.len();
    let mut collections = Vec::new();
    let mut lines = Vec::new();
    for (path, text) in rows {
        let collection = path.split('[').next().unwrap_or_default().to_owned();
        let siblings = collections.iter().filter(|other| **other == collection).count();
        if lines.len() < ROWS_MAX && siblings < ITEM_ROWS_MAX {
            collections.push(collection);
            lines.push(format!("{}: {text}", printable_line(&path, SHORT)));
        }
    }

    let rest = total - lines.len();
    if rest > 0 {
        lines
            .push(format!("and {rest} more; `--report` writes a page with the state at each step"));
    }
    lines
}
