//! Reports as people read them.

use elara_base::words::Words;
use elara_checkers::Violation;
use elara_explanation::{ExplanationStep, Relevance};
use expect_test::expect_file;

use super::*;
use crate::sample;

const NEXT: Option<&str> =
    Some("elara shrink west-coast-partition --without majority-quorum --seed 7");

fn verbose() -> Style {
    Style { detail: Detail::Verbose, ..Style::default() }
}

/// An explanation with this many steps, of which the second is the first mistake.
fn explanation(steps: u64) -> Explanation {
    let step = |number| {
        let at_ns = number * 1_000_000_000;
        let text = format!("e1 does thing {number}");
        if number == 2 {
            let found = Violation::new(Instant::from_nanos(at_ns), text);
            return ExplanationStep::of_finding(&Words::default(), "a-rule", &found);
        }
        let mut step = sample::step(at_ns, &text);
        step.relevance = if number == steps { Relevance::Essential } else { Relevance::Context };
        step
    };
    Explanation {
        violation: "e1 and w1 applied different writes".into(),
        checker: "state-machine-safety".into(),
        at: Instant::from_nanos(steps * 1_000_000_000),
        off: vec!["Without majority-quorum: Each side decides alone.".into()],
        steps: (1..=steps).map(step).collect(),
        ..Explanation::default()
    }
}

#[test]
fn the_report_has_its_parts_in_order() {
    for (style, expected) in [
        (Style::default(), expect_file!["../golden/split_brain.txt"]),
        (verbose(), expect_file!["../golden/split_brain_verbose.txt"]),
    ] {
        let text = render(&sample::split_brain(), Some(&explanation(3)), NEXT, style);
        expected.assert_eq(&text);
    }
}

#[test]
fn the_first_line_is_the_verdict() {
    let first = |run: &RunReport| {
        render(run, None, None, Style::default()).lines().next().map(str::to_owned).expect("a line")
    };

    let mut run = sample::split_brain();
    run.violations[0].message = "e1 panicked: they differ\n  left: 1\n right: 2".into();
    assert_eq!(
        first(&run),
        "Violation: e1 panicked: they differ left: 1 right: 2 (state-machine-safety)."
    );

    run.verdict = RunVerdict::Unknown;
    run.unknown_because = vec!["w1 never answered".into()];
    assert_eq!(first(&run), "Unknown: w1 never answered.");

    run.verdict = RunVerdict::Ok;
    run.as_expected = true;
    run.violations = Vec::new();
    assert!(
        first(&run)
            .starts_with("Ok: 1 check held over 8,626 operations, though majority-quorum is off")
    );

    run.without.clear();
    assert_eq!(first(&run), "Ok: 1 check held over 8,626 operations.");

    run.as_expected = false;
    run.overview.annotations.expect = Expectation::Violation("progress".into());
    assert!(first(&run).starts_with("Not as expected: no violation of progress was found"));
}

#[test]
fn a_quiet_report_is_the_verdict_and_the_replay() {
    let style = Style { detail: Detail::Quiet, ..Style::default() };
    let expected = "west-coast-partition seed 7: violation of state-machine-safety, with \
        majority-quorum off: e1 and w1 applied different writes\n  replay: elara run \
        west-coast-partition --seed 7 --without majority-quorum\n";
    assert_eq!(render(&sample::split_brain(), Some(&explanation(3)), NEXT, style), expected);

    let mut good = sample::split_brain();
    good.as_expected = true;
    assert_eq!(render(&good, None, NEXT, style).lines().count(), 1);
}

#[test]
fn colours_only_add_escape_sequences() {
    let report = |colors| {
        render(
            &sample::split_brain(),
            Some(&explanation(30)),
            NEXT,
            Style { colors, ..Style::default() },
        )
    };

    let coloured = report(ColorMode::Ansi);
    let mut plain = String::new();
    for (index, part) in coloured.split('\x1b').enumerate() {
        let end = if index == 0 { Some(0) } else { part.find('m').map(|end| end + 1) };
        plain.push_str(&part[end.expect("an escape ends with m")..]);
    }

    assert!(coloured.contains("\x1b[1;31m"));
    assert_eq!(plain, report(ColorMode::Plain));
}

#[test]
fn a_long_explanation_keeps_its_mistake_and_its_end_unless_the_report_is_verbose() {
    let run = sample::split_brain();
    let explanation = explanation(40);

    let text = render(&run, Some(&explanation), NEXT, Style::default());
    assert_eq!(rows(&text, WIDTH), ROWS_MAX, "{text}");
    assert!(text.contains("violation of a-rule: e1 does thing 2."), "{text}");

    let shown = text.matches("e1 does thing").count();
    assert!(text.contains(&format!("\n{shown}. 40 s: ")), "the numbers have no gaps: {text}");
    let more = 40 - shown;
    assert!(text.contains(&format!("\n-v shows {more} more steps.\n")), "{text}");

    assert_eq!(
        render(&run, Some(&explanation), NEXT, verbose()).matches("e1 does thing").count(),
        40
    );
}

#[test]
fn an_unknown_verdict_has_all_its_reasons_and_a_violation_needs_none() {
    let mut run = sample::split_brain();
    run.unknown_because = vec!["a doubt".into(), "one more ".repeat(20)];
    assert!(!render(&run, None, None, Style::default()).contains("a doubt"));

    run.verdict = RunVerdict::Unknown;
    run.violations[0].status = elara_run::report::ViolationStatus::Excused(String::new());
    let explanation = Explanation { excused: true, ..explanation(3) };
    let text = render(&run, Some(&explanation), None, Style::default());
    assert!(text.starts_with("Unknown: a doubt.\n"), "{text}");
    let reason = text.find("one more");
    let found = text.find("applied different writes");
    assert!(reason.is_some() && reason < found, "{text}");
    assert!(text.lines().all(|line| line.chars().count() <= WIDTH), "{text}");
}

#[test]
fn a_long_outage_during_a_fault_has_a_sentence() {
    let mut run = sample::split_brain();
    run.verdict = RunVerdict::Ok;
    run.violations = Vec::new();
    let text = |run: &RunReport| one_line(&render(run, None, None, Style::default()));
    assert!(
        text(&run).contains("10.000s no operation of the clients in west succeeds for 60s"),
        "{}",
        text(&run)
    );

    let west = run.metrics.groups.get_mut("west").unwrap();
    west.longest_outage.as_mut().unwrap().length_ns = 1_000_000;
    west.longest_write_outage.as_mut().unwrap().is_unfinished = true;
    assert!(text(&run).contains("get no write acknowledged for at least 60s"), "{}", text(&run));
    assert!(!text(&run).contains("clients in east"));

    run.overview.faults.clear();
    assert!(!text(&run).contains("clients in west"));
}

#[test]
fn durations_have_a_suitable_unit() {
    let shown =
        [0, 999, 4_200_000, 75_000_000, 1_000_000_000, 90_000_000_000, 1_234_567_890].map(span);
    assert_eq!(shown, ["0s", "999ns", "4.2ms", "75ms", "1s", "90s", "1.23s"]);
    assert_eq!(with_thousands_separators(1_234_567), "1,234,567");
}
