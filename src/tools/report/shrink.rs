//! The report of a shrunk failure: its size before and after, its explanation, and how to replay
//! it.
//!
//! *Shrinking* removes faults, operations and nodes from a failing run for as long as it still
//! fails.

use elara_base::words::count_of;
use elara_explore::shrink::{Shrunk, Size};
use serde_json::{Value, json};

use crate::text::{ColorMode, Detail, Style, TextColor, hanging, span, state_text};

/// Where the command line saved the shrunk failure, and how long shrinking took.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SavedRecord {
    /// The file that the record was written to.
    pub file: String,
    /// The command that replays it.
    pub replay: String,
    /// The real duration, in nanoseconds.
    pub wall_ns: u64,
}

/// The report as text.
#[must_use]
pub fn text(shrunk: &Shrunk, saved: &SavedRecord, style: Style) -> String {
    let colors = style.colors;
    let mut text = header(shrunk, colors);

    if style.detail != Detail::Quiet {
        text += &table(shrunk, colors);
        text += &format!("\n{}\n", colors.paint(TextColor::Bold, "What happens"));
        let explanation = &shrunk.explanation;
        let paragraphs =
            [&[explanation.summary(), explanation.step_lines()].concat(), &explanation.experiments];
        for paragraph in paragraphs.into_iter().filter(|paragraph| !paragraph.is_empty()) {
            text += &indented_paragraph(paragraph, style.width);
        }
        text += &state_text(&shrunk.report, Some(explanation), "  ");
    }

    if !shrunk.harsher.is_empty() {
        text += &format!("{}\n", colors.paint(TextColor::Bold, "Harsher than the original"));
        text += &indented_paragraph(&shrunk.harsher, style.width);
    }
    if let Some(stop) = &shrunk.report.stopped {
        text += &explanation_text(&[stop.to_string()], style.width);
    }

    let runs = count_of(shrunk.runs, "run");
    let is_random = shrunk.record.scenario.workload.script.is_none() && shrunk.after.operations > 0;
    let end = match (shrunk.complete, is_random) {
        (true, _) if shrunk.after.steps.is_some() => "no step can be left out",
        (true, false) => "no fault and no operation can be left out",
        (true, true) => {
            "no fault can be left out; the operations stay random, because their script does not \
             fail"
        }
        (false, _) => "stopped at the limit of runs or time; a shorter one may exist",
    };
    text += &format!("{runs} in {}; {end}\n", span(saved.wall_ns));
    if let Some(rate) =
        shrunk.record.annotations.failure.as_ref().and_then(|failure| failure.variations)
    {
        text += &format!(
            "{} of {} variations fail too; after a fix, `replay` tries them again\n",
            rate.failed, rate.runs
        );
    }

    text += &format!("Written to {}\n", saved.file);
    text += &format!("Replay      {}\n", colors.paint(TextColor::Bold, &saved.replay));
    text
}

/// Wraps sentences into a paragraph below a heading, followed by an empty line.
fn indented_paragraph(sentences: &[String], width: usize) -> String {
    let mut text = String::new();
    for line in explanation_text(sentences, width - 2).lines() {
        text += &format!("  {line}\n");
    }
    text + "\n"
}

/// Wraps an explanation into lines of at most `width` columns. Each sentence begins a new line.
#[must_use]
pub fn explanation_text(explanation: &[String], width: usize) -> String {
    let mut text = String::new();
    for sentence in explanation {
        let indent = &sentence[..sentence.len() - sentence.trim_start().len()];
        text += &hanging(sentence, indent, width);
    }
    text
}

fn header(shrunk: &Shrunk, colors: ColorMode) -> String {
    let scenario = &shrunk.record.scenario;
    let mut parts = vec![scenario.subject().to_owned(), format!("seed {}", shrunk.seed)];
    if !scenario.without.is_empty() {
        parts.push(format!("without {}", scenario.without.join(", ")));
    }

    let mut text =
        format!("{}  {}\n", colors.paint(TextColor::Bold, &scenario.name), parts.join(" · "));
    text += &format!("{} is violated", colors.paint(TextColor::Red, &shrunk.checker));
    if !shrunk.also.is_empty() {
        text += &format!("; the original run also violated {}", shrunk.also.join(", "));
    }
    text.push('\n');
    text
}

fn table(shrunk: &Shrunk, colors: ColorMode) -> String {
    let title = format!("{:<14}{:>12}{:>12}", "", "before", "after");
    let mut text = format!("\n{}\n", colors.paint(TextColor::Bold, &title));

    let steps = [shrunk.before.steps, shrunk.after.steps];
    if steps != [None, None] {
        let [before, after] =
            steps.map(|count| count.map_or("timed".into(), |count| count.to_string()));
        text += &format!("{:<14}{before:>12}{after:>12}\n", "steps");
    }
    for ((name, before), (_, after)) in rows(&shrunk.before).into_iter().zip(rows(&shrunk.after)) {
        text += &format!("{name:<14}{before:>12}{after:>12}\n");
    }
    text
}

fn rows(size: &Size) -> [(&'static str, String); 6] {
    [
        ("faults", size.faults.to_string()),
        ("operations", size.operations.to_string()),
        ("clients", size.clients.to_string()),
        ("nodes", size.nodes.to_string()),
        ("virtual time", span(size.virtual_ns)),
        ("events", size.events.to_string()),
    ]
}

/// The report as one JSON document.
#[must_use]
pub fn json(shrunk: &Shrunk, saved: &SavedRecord) -> String {
    let scenario = &shrunk.record.scenario;
    let document = json!({
        "elara": shrunk.report.elara,
        "scenario": scenario.name,
        "system": scenario.subject(),
        "seed": scenario.seed,
        "without": scenario.without,
        "checker": shrunk.checker,
        "also": shrunk.also,
        "harsher": shrunk.harsher,
        "before": size(&shrunk.before),
        "after": size(&shrunk.after),
        "runs": shrunk.runs,
        "complete": shrunk.complete,
        "digest": shrunk.report.digest,
        "explanation": shrunk.explanation.lines(),
        "finding": shrunk.finding,
        "file": saved.file,
        "wall-ns": saved.wall_ns,
        "replay": saved.replay,
    });
    let text = serde_json::to_string_pretty(&document).expect("a document is plain data");
    format!("{text}\n")
}

fn size(size: &Size) -> Value {
    let Size { faults, steps, operations, clients, nodes, virtual_ns, events } = size;
    json!({
        "faults": faults,
        "steps": steps,
        "operations": operations,
        "clients": clients,
        "nodes": nodes,
        "virtual-ns": virtual_ns,
        "events": events,
    })
}

#[cfg(test)]
mod tests {
    use elara_explanation::Explanation;
    use elara_scenario::Scenario;
    use elara_scenario::systems::SystemChoice;
    use elara_simulation::world::cluster::Topology;

    use super::*;
    use crate::sample;

    fn shrunk() -> Shrunk {
        let cluster = Topology::of_size(3);
        let after = Size {
            steps: None,
            faults: 1,
            operations: 2,
            clients: 1,
            nodes: 3,
            virtual_ns: 2_150_000_000,
            events: 236,
        };
        Shrunk {
            record: Scenario::new(
                "coast",
                SystemChoice::of(elara_systems::SYSTEMS[0].description.clone()),
                cluster,
            )
            .into(),
            report: sample::split_brain(),
            explanation: Explanation {
                violation: "c0's write of 7 to key 0 was acknowledged, and is lost".into(),
                checker: "durability".into(),
                steps: vec![sample::step(1_000_000_000, "n1 is paused for 2s")],
                ..Explanation::default()
            },
            finding: None,
            seed: 57,
            checker: "durability".into(),
            also: vec!["linearizability".into()],
            harsher: vec!["network.loss 0.5 (was 0.01)".into()],
            before: Size { faults: 14, operations: 9_000, clients: 6, ..after },
            after,
            runs: 321,
            complete: false,
            file_name: "coast-seed-57-durability.json".into(),
        }
    }

    #[test]
    fn the_report_has_the_sizes_the_explanation_and_the_replay() {
        let saved = SavedRecord {
            file: "short.json".into(),
            replay: "elara replay short.json".into(),
            wall_ns: 4_200_000_000,
        };

        let report = text(&shrunk(), &saved, Style::default());
        let expected = "\
coast  raft-kv · seed 57
durability is violated; the original run also violated linearizability

                    before       after
faults                  14           1
operations            9000           2
clients                  6           1
nodes                    3           3
virtual time         2.15s       2.15s
events                 236         236

What happens
  Violation: c0's write of 7 to key 0 was acknowledged, and is lost
    (durability).
  1. 1 s: n1 is paused for 2s.

Harsher than the original
  network.loss 0.5 (was 0.01)

321 runs in 4.2s; stopped at the limit of runs or time; a shorter one may exist
Written to short.json
Replay      elara replay short.json
";
        assert_eq!(report, expected, "\n{report}");

        let document: Value = serde_json::from_str(&json(&shrunk(), &saved)).expect("it is JSON");
        assert_eq!(
            (&document["before"]["faults"], &document["complete"]),
            (&json!(14), &json!(false))
        );
    }
}
