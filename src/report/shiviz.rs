//! The trace of a run for [ShiViz](https://bestchai.bitbucket.io/shiviz/), which draws the
//! happens-before graph.
//!
//! The first line is the regular expression by which ShiViz reads the rest. The second line, its
//! delimiter between runs, is empty. The vector clock of an event merges the clock of the previous
//! event on its host with that of its cause.

use elara_base::primitives::sorted::SortedMap;
use elara_base::words::Words;
use elara_run::report::{Endpoint, Event, RunReport};
use serde_json::{Map, Value, json};

use crate::trace::{Record, kind};

/// How ShiViz reads an event: two lines, the first of which has the clock.
const EXPRESSION: &str = r"(?<host>\S*) (?<clock>{.*})\n(?<time>\S*) (?<event>.*)";
/// The host of faults and phases, which do not happen on a node.
const WORLD: &str = "world";

/// A vector clock: the number of events on each host up to and including an event.
type Clock = SortedMap<Option<Endpoint>, u64>;

/// All events of the trace.
#[must_use]
pub fn render(run: &RunReport) -> String {
    let endpoints: Vec<_> =
        run.recording.trace.iter().map(|event| run.endpoint_of(event)).collect();
    let words = run.words();
    let mut last_uses = last_uses(run, &endpoints);
    let mut hosts: SortedMap<Option<Endpoint>, Clock> = SortedMap::new();
    let mut cause_clocks: SortedMap<u64, Clock> = SortedMap::new();
    let mut text = format!("{EXPRESSION}\n\n");
    for (event, endpoint) in run.recording.trace.iter().zip(endpoints) {
        let clock = hosts.entry(endpoint).or_default();
        for (host, count) in cause_clocks.get(&event.cause).into_iter().flatten() {
            let seen = clock.entry(*host).or_default();
            *seen = (*seen).max(*count);
        }
        *clock.entry(endpoint).or_default() += 1;
        text += &format!("{} {}\n", host_name(run, endpoint), clock_value(run, clock));
        text += &format!("{} {}\n", event.at, describe(event, run, &words));
        if last_uses.contains_key(&event.number) {
            cause_clocks.insert(event.number, clock.clone());
        }
        // After the last effect of a cause, its clock is no longer needed.
        if last_uses.get(&event.cause) == Some(&event.number) {
            last_uses.remove(&event.cause);
            cause_clocks.remove(&event.cause);
        }
    }
    text
}

/// For each event that caused events on other hosts, the last of these.
fn last_uses(run: &RunReport, endpoints: &[Option<Endpoint>]) -> SortedMap<u64, u64> {
    let trace = &run.recording.trace;
    let mut uses = SortedMap::new();
    for (event, endpoint) in trace.iter().zip(endpoints) {
        let cause = trace.binary_search_by_key(&event.cause, |cause| cause.number);
        if cause.is_ok_and(|cause| endpoints[cause] != *endpoint) {
            uses.insert(event.cause, event.number);
        }
    }
    uses
}

fn host_name(run: &RunReport, endpoint: Option<Endpoint>) -> String {
    endpoint.map_or_else(|| WORLD.to_owned(), |endpoint| run.overview.endpoint_name(endpoint))
}

fn clock_value(run: &RunReport, clock: &Clock) -> Value {
    let entries = clock.iter().map(|(endpoint, count)| (host_name(run, *endpoint), json!(count)));
    Value::Object(entries.collect::<Map<_, _>>())
}

/// Describes an event in one line: its kind, its fields and its text.
fn describe(event: &Event, run: &RunReport, words: &Words<'_>) -> String {
    let kind = kind(&event.fact);
    let mut line = kind.to_owned();
    for (name, value) in Record::with_text(event, run, words).0 {
        let value = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
        line += &match name {
            // These are written elsewhere, or the vector clock implies them.
            "event" | "at-ns" | "cause" | "on" | "kind" => continue,
            "text" => format!(": {value}"),
            // `phase calm` is clear without the name of the field.
            _ if name == kind => format!(" {value}"),
            _ => format!(" {name} {value}"),
        };
    }
    line.split_whitespace().collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sample;

    /// ShiViz requires that the clock of a host counts its events one by one, only refers to
    /// existing events, and includes their clocks.
    #[test]
    fn vector_clocks_are_consistent() {
        let run = sample::traced();
        let log = render(&run);
        let (head, events) = log.split_once("\n\n").expect("a line without a separator");
        assert_eq!(head, EXPRESSION);
        let lines: Vec<&str> = events.lines().collect();
        assert_eq!(lines.len(), 2 * run.recording.trace.len());
        let mut known: SortedMap<(String, u64), SortedMap<String, u64>> = SortedMap::new();
        for pair in lines.chunks(2) {
            let (host, clock) = pair[0].split_once(' ').expect("a host and its clock");
            let clock: SortedMap<String, u64> = serde_json::from_str(clock).expect("it is JSON");
            let mut expected = SortedMap::from([(host.to_owned(), clock[host])]);
            for (other, count) in &clock {
                let count = count - u64::from(other == host);
                let previous = known.get(&(other.clone(), count));
                assert!(
                    count == 0 || previous.is_some(),
                    "{}: nobody was at {other} {count}",
                    pair[0]
                );
                for (host, count) in previous.into_iter().flatten() {
                    let count_max = expected.entry(host.clone()).or_default();
                    *count_max = (*count_max).max(*count);
                }
            }
            assert_eq!(clock, expected, "{}", pair[1]);
            assert!(known.insert((host.to_owned(), clock[host]), clock).is_none());
        }
        assert!(known.values().any(|clock| clock.len() > 4), "messages tell what others know");
        assert!(log.contains(" phase calm\n") && log.contains(" paused\n"), "{log}");
    }
}
