//! The logs of the programs of a run: a file for each machine, and one that merges them.
//!
//! Each line begins with its virtual time. The lines of a program follow the name of its machine
//! and a `|`, and those of elara a `*`: starts, ends, faults, and the operations of a client. The
//! last line is elara's too, so that the checksum of the file changes no line of a program.

use elara_base::node::incident::IncidentKind;
use elara_base::node::note::NoteKind;
use elara_base::primitives::sorted::SortedMap;
use elara_base::primitives::time::Instant;
use elara_base::trace::{Endpoint, Event, Fact};
use elara_base::words::Words;
use elara_explanation::faults;
use elara_run::report::RunReport;
use elara_simulation::world::fault::FaultEnd;

/// The name of the log of all machines. With this ending, `*.log` names no line twice.
pub const MERGED: &str = "merged.txt";

/// The name and the text of each file: for each node, for each client whose program has run, and
/// for all together. The run must have its events.
#[must_use]
pub fn render(run: &RunReport) -> Vec<(String, String)> {
    let words = run.words();
    let mut logs: SortedMap<Endpoint, String> = SortedMap::new();
    let mut merged = String::new();
    let width = run.overview.cluster.names.iter().map(String::len).max().unwrap_or_default();
    let format_line = |at: Instant, writer: &str, text: &str| {
        let seconds = at.as_nanos() / BILLION;
        let nanos = at.as_nanos() % BILLION;
        format!("{seconds:4}.{:06} {writer:width$} {text}\n", nanos / 1_000)
    };
    let mut spans = run.overview.faults.iter();

    for event in &run.recording.trace {
        // A fault's line goes to the logs of all nodes that it concerns.
        let fault = match event.fact {
            Fact::FaultBegan { .. } => {
                let span = spans.next().expect("each fault that begins has a span");
                Some((span, faults::describe(&run.overview, span, Instant::MAX)))
            }
            // If a fault ends by itself, the lines of its machines show that.
            Fact::FaultEnded { index, .. } | Fact::FaultResumed { index, .. } => {
                let span = run.overview.faults.iter().find(|span| span.index == index);
                let span = span.filter(|span| span.fault.traits().ends == FaultEnd::WhenUndone);
                span.map(|span| (span, words.sentence(event).to_string()))
            }
            _ => None,
        };

        // Appends one line to the logs of these machines, and to the merged log.
        let mut add = |machines: &[Endpoint], (writer, text): (String, String)| {
            let line = format_line(event.at, &writer, &text);
            for &machine in machines {
                *logs.entry(machine).or_default() += &line;
            }
            merged += &line;
        };

        if let Some((span, text)) = fault {
            // A cut concerns both sides.
            let is_cut = span.fault.traits().severs_links();
            let is_concerned = |node: &_| is_cut || span.nodes.contains(node);
            let nodes = run.overview.cluster.nodes().filter(is_concerned).map(Endpoint::from);
            add(&nodes.collect::<Vec<_>>(), (String::new(), format!("* {text}")));
        } else if let Some(line) = line(run, &words, event) {
            add(words.endpoint_of(event).as_slice(), line);
        }
    }

    let files = logs.into_iter().map(|(machine, log)| (words.endpoint(machine) + ".log", log));
    let files = files.chain([(MERGED.to_owned(), merged)]);

    let end = run.recording.trace.last().map_or(Instant::ZERO, |event| event.at);
    let last_line = format_line(end, "", "* end of the log");
    files.map(|(name, log)| (name, log + &last_line)).collect()
}

const BILLION: u64 = 1_000_000_000;

/// The writer and the line for an event of a machine, if its log has one. Only a program is named
/// as a writer, because elara's sentences have the name in them.
fn line(run: &RunReport, words: &Words<'_>, event: &Event) -> Option<(String, String)> {
    let is_shown = match &event.fact {
        Fact::Note(note) if note.kind == NoteKind::Log => {
            return Some((words.endpoint(words.endpoint_of(event)?), format!("| {}", note.text)));
        }
        Fact::Incident(incident) => {
            incident.kind == IncidentKind::Assertion || incident.client.is_some()
        }
        Fact::History(_) => run.overview.host().has_client_programs,
        Fact::Disk { error, .. } => matches!(error, Some(error) if error.is_fault()),
        Fact::Upgraded(_)
        | Fact::Damaged(_)
        | Fact::CommandEnded(_)
        | Fact::Intervened(_)
        | Fact::ClockCorrected(_)
        | Fact::Started { .. }
        | Fact::Stopped(_)
        | Fact::Resumed
        | Fact::DiskLost { .. } => true,
        _ => false,
    };
    is_shown.then(|| (String::new(), format!("* {}", words.sentence(event))))
}
