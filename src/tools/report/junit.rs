//! The report as JUnit XML, which CI services show.
//!
//! Runs are one suite with a test case for each. A sweep is its own suite: one case for all runs
//! together, and one for each cause of failures, each reason for an unknown verdict, and each seed
//! that is not deterministic. Nobody would read ten thousand cases that passed. A cause has the
//! same name in each sweep, so CI can show when it first appeared.
//!
//! Readers of this format differ. GitLab shows the text of a failure but not its `message`, so the
//! text repeats it. It also keeps only one case of each name, so names are unique. Jenkins takes
//! the part before the last dot of a class for its package.

use crate::ablate::{AblationReport, RunWithoutPattern};
use elara_crash_test::report::CrashReport;
use elara_explanation::Explanation;
use elara_explore::causes::CauseReport;
use elara_explore::failure::Failure;
use elara_explore::failure_text::FailureText;
use elara_explore::judgement::Judgement;
use elara_explore::summary::SweepReport;
use elara_run::report::{RunReport, RunVerdict};
use elara_run::variations::VariationReport;

use crate::crash_test::{check_output, conditions, safe, sentences, subject};
use crate::xml::escaped;

const HEAD: &str = "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n";

struct Suite {
    name: String,
    wall_ns: Option<u64>,
    cases: Vec<Case>,
}

/// A test case, which has passed unless it has a problem.
struct Case {
    class: String,
    name: String,
    wall_ns: Option<u64>,
    problem: Option<Problem>,
}

impl Case {
    fn new(system: &str, name: String, problem: Option<Problem>) -> Self {
        Self { class: format!("elara.{system}"), name, wall_ns: None, problem }
    }
}

struct Problem {
    outcome: Outcome,
    kind: String,
    message: String,
    text: String,
}

impl Problem {
    fn new(outcome: Outcome, kind: &str, message: &str, text: &str) -> Self {
        Self { outcome, kind: kind.into(), message: message.into(), text: text.into() }
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Outcome {
    Failure,
    Error,
}

/// The test suite of these runs, each with the explanation of its violation if there is one.
#[must_use]
pub fn render(runs: &[(RunReport, Option<Explanation>)]) -> String {
    let cases = runs.iter().map(|(run, explanation)| {
        let name = format!("{} seed {}", title(&run.scenario, &run.without), run.seed);
        let problem = run_problem(run, explanation.as_ref());
        Case { wall_ns: Some(run.wall_ns), ..Case::new(&run.system, name, problem) }
    });
    let wall_ns: u64 = runs.iter().map(|(run, _)| run.wall_ns).sum();
    document(&[Suite { name: "elara".into(), wall_ns: Some(wall_ns), cases: cases.collect() }])
}

/// The test suites of these sweeps.
#[must_use]
pub fn render_sweeps(sweeps: &[SweepReport]) -> String {
    document(&sweeps.iter().map(sweep_suite).collect::<Vec<_>>())
}

/// The test suite of paired runs.
#[must_use]
pub fn render_ablation(report: &AblationReport) -> String {
    let mut cases = Vec::new();
    for row in &report.rows {
        let problem = (!row.as_expected).then(|| {
            let message = match &row.off_result {
                None => format!("no violation of {}", row.violates.join(" or ")),
                Some(RunWithoutPattern { difference: Some(difference), .. }) => difference.clone(),
                Some(_) => format!("with every pattern on, {}", row.on.problem),
            };
            Problem::new(Outcome::Failure, "ablation", &message, &message)
        });
        cases.push(Case::new(&row.system, title(&row.scenario, &row.off), problem));
    }

    if report.interrupted {
        cases.push(Case {
            class: "elara".into(),
            name: "all ablations".into(),
            wall_ns: None,
            problem: Some(Problem::new(Outcome::Error, "unknown", "it was interrupted", "")),
        });
    }
    document(&[Suite { name: "elara".into(), wall_ns: Some(report.wall_ns), cases }])
}

/// The test suite of a crash test: one case for all states together, and one for each mistake.
#[must_use]
pub fn render_crash_test(report: &CrashReport) -> String {
    let title = format!("{} {}", subject(report), conditions(report));
    let case = |name: &str, problem| Case::new("crash-test", format!("{title}: {name}"), problem);

    let mut cases = vec![case("all states", crash_test_problem(report))];
    for group in &report.groups {
        let (before, after) = sentences(group);
        let lines = [vec![group.summary()], before, check_output(group).collect(), after].concat();
        let text = format!("{}\nreplay: {}", lines.join("\n"), group.replay);
        let message = safe(&group.finding.conclusion);
        let problem = Problem::new(Outcome::Failure, "crash-test", &message, &text);
        cases.push(case(&safe(&group.finding.signature), Some(problem)));
    }
    document(&[Suite { name: title, wall_ns: None, cases }])
}

/// The problem of a crash test as a whole, if there is one.
fn crash_test_problem(report: &CrashReport) -> Option<Problem> {
    let (outcome, mut reasons) = match report.verdict() {
        RunVerdict::Ok => return None,
        RunVerdict::Violation => {
            (Outcome::Failure, vec!["each mistake is a case below".to_owned()])
        }
        RunVerdict::Unknown => (Outcome::Error, Vec::new()),
    };
    reasons.extend(report.doubts.iter().map(|doubt| safe(doubt)));
    let message = format!("{}: {}", report.coverage(), reasons.join("; "));
    Some(Problem::new(outcome, "crash-test", &message, &message))
}

/// The problem of a sweep as a whole, if there is one.
fn sweep_problem(sweep: &SweepReport) -> Option<Problem> {
    let outcome = match sweep.judgement() {
        Judgement::Ok => return None,
        Judgement::Violation => Outcome::Failure,
        Judgement::Unknown(_) | Judgement::NotDeterministic => Outcome::Error,
    };
    let message = sweep.headline().sentence();
    Some(Problem::new(outcome, sweep.judgement().name(), &message, &message))
}

/// The suite of one sweep, with the cases that the header of this file lists.
fn sweep_suite(sweep: &SweepReport) -> Suite {
    // CI services show the suites of all shards together.
    let shard = sweep.shard.map(|shard| format!(" shard {shard}")).unwrap_or_default();
    let title = title(&sweep.title(), &sweep.without) + &shard;
    let case = |name: &str, problem| Case::new(&sweep.system, format!("{title} {name}"), problem);
    let wall_ns = Some(sweep.wall_ns);
    let all_seeds = case(&format!("seeds {}", sweep.seeds), sweep_problem(sweep));
    let mut cases = vec![Case { wall_ns, ..all_seeds }];

    for group in &sweep.causes {
        // Names must be unique, so groups with the same cause get their longer names.
        let is_split = sweep.causes.iter().filter(|other| other.cause == group.cause).count() > 1;
        let name = if is_split { group.name() } else { group.cause.clone() };
        cases.push(case(&name, Some(cause_problem(group))));
    }

    for (reason, occurrences) in sweep.untolerated_unknowns() {
        let text =
            format!("{reason}\nruns: {}, first seed: {}", occurrences.runs, occurrences.first_seed);
        let problem = Problem::new(Outcome::Error, "unknown", reason, &text);
        cases.push(case(&format!("unknown: {reason}"), Some(problem)));
    }

    for seed in &sweep.not_deterministic {
        let difference = sweep.differences.get(seed).map_or("", String::as_str);
        let text = format!("two runs differ; {difference}");
        let problem = Problem::new(Outcome::Error, "not-deterministic", "two runs differ", &text);
        cases.push(case(&format!("seed {seed} twice"), Some(problem)));
    }
    Suite { name: title, wall_ns, cases }
}

fn cause_problem(cause: &CauseReport) -> Problem {
    let mut text = cause.explanation.join("\n");
    if let Some(rule) = &cause.first_broken {
        text += &format!("\nbroken rule: {rule}");
    }
    text += &format!("\nruns: {}\n{}", cause.runs, cause.replay_lines().join("\n"));
    Problem::new(Outcome::Failure, &cause.checker, &cause.message, &text)
}

/// The problem of a run, if there is one. Unexpected and missing violations are failures. Unknown
/// verdicts and runs that do not repeat are errors.
fn run_problem(run: &RunReport, explanation: Option<&Explanation>) -> Option<Problem> {
    let outcome = if run.fails() {
        Outcome::Failure
    } else if !run.as_expected || run.difference.is_some() {
        Outcome::Error
    } else {
        return None;
    };

    let (kind, message, mut lines) = if run.as_expected {
        ("not-deterministic".to_owned(), "two runs differ".to_owned(), Vec::new())
    } else if run.verdict == RunVerdict::Unknown {
        let reasons = run.unknown_because.join("; ");
        let explanation = explanation.map(Explanation::lines).unwrap_or_default();
        ("unknown".to_owned(), reasons.clone(), [vec![reasons], explanation].concat())
    } else {
        let FailureText { message, explanation, .. } = FailureText::of(run, explanation);
        let kind = match Failure::of(run) {
            Some(failure) if run.verdict == RunVerdict::Violation => failure.checker,
            _ => "missing-violation".into(),
        };
        (kind, message, explanation)
    };
    lines.extend(run.difference_notice());
    lines.extend(run.variations.iter().flat_map(VariationReport::lines));

    let text = format!("{}\nreplay: {}", lines.join("\n"), run.replay);
    Some(Problem { outcome, kind, message, text })
}

/// The XML document of these suites.
fn document(suites: &[Suite]) -> String {
    let mut xml = format!("{HEAD}<testsuites {}>\n", totals(suites));
    for suite in suites {
        let totals = totals(std::slice::from_ref(suite));
        xml += &format!("  <testsuite name=\"{}\" {totals}>\n", escaped(&suite.name));
        xml.extend(suite.cases.iter().map(case_element));
        xml += "  </testsuite>\n";
    }
    xml + "</testsuites>\n"
}

/// The attributes that count the cases of these suites and add up their times.
fn totals(suites: &[Suite]) -> String {
    let cases = || suites.iter().flat_map(|suite| &suite.cases);
    let problems = || cases().filter_map(|case| case.problem.as_ref());

    let tests = cases().count();
    let failures = problems().filter(|problem| problem.outcome == Outcome::Failure).count();
    let errors = problems().count() - failures;
    let time = time_attribute(suites.iter().map(|suite| suite.wall_ns).sum());
    format!("tests=\"{tests}\" failures=\"{failures}\" errors=\"{errors}\"{time}")
}

fn case_element(case: &Case) -> String {
    let class = escaped(&case.class);
    let name = escaped(&case.name);
    let time = time_attribute(case.wall_ns);
    let head = format!("    <testcase classname=\"{class}\" name=\"{name}\"{time}");
    let Some(Problem { outcome, kind, message, text }) = &case.problem else {
        return head + "/>\n";
    };

    let tag = match outcome {
        Outcome::Failure => "failure",
        Outcome::Error => "error",
    };
    let attributes = format!("type=\"{}\" message=\"{}\"", escaped(kind), escaped(message));
    format!("{head}>\n      <{tag} {attributes}>{}</{tag}>\n    </testcase>\n", escaped(text))
}

/// The name of a scenario, with the patterns that were off. Otherwise CI would merge the results
/// with and without a pattern.
fn title(scenario: &str, without: &[String]) -> String {
    match without {
        [] => scenario.to_owned(),
        _ => format!("{scenario} without {}", without.join(", ")),
    }
}

/// The attribute `time`, in seconds, after a space; empty if no time was measured.
fn time_attribute(wall_ns: Option<u64>) -> String {
    let Some(nanos) = wall_ns else { return String::new() };
    format!(" time=\"{}.{:06}\"", nanos / 1_000_000_000, nanos % 1_000_000_000 / 1_000)
}

#[cfg(test)]
mod tests {
    use elara_base::primitives::sorted::SortedSet;
    use elara_explore::summary::UnknownReason;
    use expect_test::expect_file;

    use super::*;
    use crate::sample;

    #[test]
    fn a_violation_is_a_failure_and_carries_its_replay() {
        let mut good = sample::split_brain();
        good.as_expected = true;
        let xml = render(&[(sample::split_brain(), None), (good, None)]);
        assert_eq!(xml.matches("<failure ").count(), 1, "{xml}");
        expect_file!["golden/junit.xml"].assert_eq(&xml);
    }

    #[test]
    fn a_sweep_is_a_suite_of_its_problems() {
        let xml = render_sweeps(&[sample::sweep()]);
        let totals = r#"tests="4" failures="1" errors="3" time="4.000000""#;
        assert_eq!(xml.matches(totals).count(), 2, "{xml}");
        assert_eq!(xml.matches("<testcase ").count(), 4, "{xml}");

        let lost = escaped("c0's write of <7> is lost");
        let rule = "broken rule: election-safety: e1 and w1 both lead generation 2";
        let text = format!(
            "Violation: {lost} (durability).\n{rule}\nruns: 2\nreplay: elara run coast.json --seed \
             7</failure>"
        );
        let failure = format!("<failure type=\"durability\" message=\"{lost}\">{text}");
        assert!(xml.contains(&failure), "{xml}");
        let name = r#"name="coast election-safety""#;
        assert!(xml.contains(name), "{xml}");
        assert!(xml.contains(r#"<error type="not-deterministic""#), "{xml}");
        assert!(xml.contains(r#"message="Not deterministic: "#), "{xml}");
    }

    #[test]
    fn case_names_are_unique() {
        let mut sweep = sample::sweep();
        let occurrences = UnknownReason {
            runs: 2,
            first_seed: 12,
            tolerance: elara_run::report::Tolerance::None,
        };
        sweep.unknown_because.insert("the budget is spent".into(), occurrences);
        sweep.unknown_because.insert("too few reads".into(), occurrences);

        let xml = render_sweeps(&[sweep]);
        let heads = xml.lines().filter(|line| line.contains("<testcase "));
        let names: Vec<&str> = heads.filter_map(|line| line.split('"').nth(3)).collect();
        let different: SortedSet<&str> = names.iter().copied().collect();
        assert_eq!((names.len(), different.len()), (6, 6), "{names:?}");
    }

    #[test]
    fn names_include_the_patterns_that_were_off() {
        let mut run = sample::split_brain();
        run.without = vec!["lease".into()];
        let mut sweep = sample::sweep();
        sweep.without = vec!["lease".into()];

        assert!(render(&[(run, None)]).contains(" without lease seed "));
        let xml = render_sweeps(&[sweep]);
        assert!(xml.contains(r#"<testsuite name="coast without lease" "#), "{xml}");
        assert!(xml.contains(r#"name="coast without lease election-safety""#), "{xml}");
    }

    #[test]
    fn a_paired_run_is_a_case() {
        let xml = render_ablation(&sample::ablation());
        assert_eq!(xml.matches(r#"tests="2" failures="1" errors="0" time="4.000000""#).count(), 2);
        assert!(xml.contains(r#"name="west-coast-partition without majority-quorum"/>"#), "{xml}");
        assert!(xml.contains(
            r#"<failure type="ablation" message="no violation of stability">no violation"#
        ));
    }

    #[test]
    fn an_unknown_verdict_is_an_error() {
        let mut run = sample::split_brain();
        run.verdict = RunVerdict::Unknown;
        run.unknown_because = vec!["vacuous".into()];
        assert!(render(&[(run, None)]).contains(r#"<error type="unknown" message="vacuous">"#));
    }
}
