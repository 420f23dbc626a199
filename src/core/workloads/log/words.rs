//! The operations of [consumers](elara_base::history::logs) in words. They may name
//! hundreds of logs, which are then only counted.

use elara_base::history::{Operation, Phrases, Value, functions, logs};
use elara_base::words::{count_of, join_list};

/// The maximum number of logs that a sentence names.
const LOGS_NAMED_MAX: usize = 3;

/// The words for a consumer's call; `None` for any other operation. A consumer's call has no key,
/// because its argument lists the logs.
pub(super) fn invocation(operation: &Operation) -> Option<Phrases> {
    if operation.key != Value::Nil {
        return None;
    }
    let Value::List(parts) = &operation.value else { return None };

    let count = count_of(parts.len() as u64, "log");
    let offsets = || logs::offsets(operation);

    let (noun, verb, object, short) = match &*operation.function {
        functions::POLL => {
            let each = offsets().map(|(log, from)| format!("log {log} from offset {from} on"));
            let from_the_beginning = offsets().all(|(_, from)| from == 0);
            let all = if from_the_beginning { " from the beginning" } else { "" };
            ("poll of", "polls", list(each, "no log", format!("{count}{all}")), "poll")
        }
        functions::COMMIT_OFFSETS => {
            let each = offsets().map(|(log, offset)| format!("offset {offset} of log {log}"));
            let object = list(each, "no offset", format!("offsets of {count}"));
            ("commit of", "commits", object, "commit")
        }
        functions::LIST_COMMITTED_OFFSETS => {
            let of = list(parts.iter().map(|log| format!("log {log}")), "no log", count.clone());
            let offsets = if parts.len() == 1 { "offset" } else { "offsets" };
            ("request for", "asks for", format!("the committed {offsets} of {of}"), "committed")
        }
        _ => return None,
    };

    // The short form names a single log, and counts several.
    let short = match (&**parts, offsets().next()) {
        ([_], Some((log, offset))) => format!("{short} k{log} {offset}"),
        ([log], None) => format!("{short} k{log}"),
        _ => format!("{short} {count}"),
    };
    Some(Phrases { noun: format!("{noun} {object}"), clause: format!("{verb} {object}"), short })
}

/// Describes the result of a consumer's poll, or of its request for committed offsets; `None` for
/// any other operation.
///
/// Returns a long text and a short one, such as `offset 4 for log 1` and `k1 4`.
pub(super) fn result_in_words(completed: &Operation) -> Option<(String, String)> {
    if logs::is_consumer_poll(completed) {
        // The result pairs each log with its events. Logs without events are not mentioned.
        let non_empty =
            || logs::by_log(completed).filter(|(_, events)| !events.elements().is_empty());
        let total = non_empty().map(|(_, events)| events.elements().len() as u64).sum();
        let event_count = count_of(total, "event");
        let log_count = count_of(non_empty().count() as u64, "log");

        let each = non_empty().map(|(log, events)| format!("{events} for log {log}"));
        let full = list(each, "no events", format!("{event_count} of {log_count}"));
        return Some((full, event_count));
    }
    if completed.function != functions::LIST_COMMITTED_OFFSETS {
        return None;
    }

    let offsets = || logs::offsets(completed);
    let count = count_of(offsets().count() as u64, "offset");
    let full = offsets().map(|(log, offset)| format!("offset {offset} for log {log}"));
    let short = offsets().map(|(log, offset)| format!("k{log} {offset}"));
    Some((list(full, "no offsets", count.clone()), list(short, "none", count)))
}

/// Joins a few items. Returns `none` if there are none, and `many` if there are too many to name.
fn list(items: impl Iterator<Item = String>, none: &str, many: String) -> String {
    let items: Vec<String> = items.take(LOGS_NAMED_MAX + 1).collect();
    match items.len() {
        0 => none.to_owned(),
        1..=LOGS_NAMED_MAX => join_list(items),
        _ => many,
    }
}

#[cfg(test)]
mod tests {
    use elara_base::history::{Operation, Value, functions};
    use elara_base::words::operations::{answer, clause, noun};

    fn operation(function: &'static str, pairs: &[(i64, Value)]) -> Operation {
        let pairs = pairs.iter().map(|(log, value)| Value::list([(*log).into(), value.clone()]));
        Operation::new(
            crate::log::KAFKA.function(function).expect("it is about logs"),
            Value::Nil,
            Value::list(pairs),
        )
    }

    #[test]
    fn few_logs_are_named_and_many_are_counted() {
        let poll = |pairs: &[_]| operation(functions::POLL, pairs);
        let two = poll(&[(3, 2.into()), (5, 0.into())]);
        assert_eq!(clause(&two), "polls log 3 from offset 2 on and log 5 from offset 0 on");
        assert_eq!(clause(&poll(&[])), "polls no log");
        let four = poll(&[1, 2, 3, 4].map(|log| (log, 0.into())));
        assert_eq!(noun(&four), "poll of 4 logs from the beginning");

        let events = Value::list([Value::list([2.into(), 70.into()])]);
        let answered = |pairs: &[_]| answer(&two, &poll(pairs)).expect("a poll has a result");
        assert_eq!(answered(&[(3, events.clone()), (5, Value::list([]))]), "[[2, 70]] for log 3");
        assert_eq!(answered(&[1, 2, 3, 4].map(|log| (log, events.clone()))), "4 events of 4 logs");
        assert_eq!(answered(&[]), "no events");

        let commit = operation(functions::COMMIT_OFFSETS, &[(3, 2.into())]);
        assert_eq!(clause(&commit), "commits offset 2 of log 3");
    }
}
