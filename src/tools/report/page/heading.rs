//! The verdict at the top of a page. It has the words of the terminal, so that the page's script
//! decides nothing.

use elara_crash_test::report::CrashReport;
use elara_explore::judgement::{Headline, Judgement, judge_all};
use elara_explore::summary::SweepReport;
use elara_history_check::CheckReport;
use elara_run::repeat::difference_notice;
use elara_run::report::{RunReport, RunVerdict};
use elara_run::variations::VariationReport;
use serde::Serialize;

use crate::scene::Scene;
use crate::text::{count_of, verdict_line, verdict_name};
use crate::xml::escaped;
use crate::{crash_test, sweep};

/// The data of a page's heading.
#[derive(Clone, Serialize)]
#[serde(rename_all = "kebab-case")]
pub struct Heading {
    /// `ok`, `unknown`, `violation`, `not-as-expected`, `not-deterministic` or `not-checked`.
    verdict: &'static str,
    /// Whether the verdict is `ok`, but the text says why that is worth less than it seems.
    has_caveat: bool,
    /// The rest of the verdict's line: the scenario, its seeds, and the like.
    about: String,
    /// The verdict in one sentence.
    pub(crate) text: String,
    /// Sentences about what limits it.
    warnings: Vec<String>,
}

impl Heading {
    pub(super) fn of_run(run: &RunReport, scene: &Scene) -> Self {
        let verdict = match run.verdict {
            _ if run.difference.is_some() => Judgement::NotDeterministic.name(),
            RunVerdict::Ok if run.fails() => "not-as-expected",
            verdict => verdict_name(verdict),
        };

        let mut warnings = run.variations.as_ref().map(VariationReport::lines).unwrap_or_default();
        let other = scene.also_violated.first().map(|(_, text, _)| text);
        let violation = [&scene.violation].into_iter().chain(other).find(|text| !text.is_empty());
        let text = match violation {
            Some(text) if run.verdict == RunVerdict::Violation => text.clone(),
            _ if !warnings.is_empty() => warnings.remove(0),
            _ => verdict_line(run, None),
        };

        warnings.extend(run.difference_notice());
        warnings.extend(run.earlier_known_notice());
        if run.verdict == RunVerdict::Unknown {
            warnings.extend(run.caveats.iter().map(|caveat| format!("Note: {caveat}.")));
        } else {
            warnings.extend(run.stopped.as_ref().map(|stop| format!("Note: {stop}.")));
        }

        let mut about = vec![scene.expectation.clone(), run.scenario.clone(), run.system.clone()];
        about.push(match scene.shrunk_from_seed.or_else(|| original_seed(run)) {
            Some(seed) if seed == run.seed => format!("shrunk from seed {seed}"),
            Some(seed) => format!("seed {}, shrunk from seed {seed}", run.seed),
            None => format!("seed {}", run.seed),
        });
        // A recorded failure is often named after the pattern that was off.
        let off = run.without.iter().filter(|off| !run.scenario.contains(&**off));
        let off: Vec<&str> = off.map(String::as_str).collect();
        if !off.is_empty() {
            about.push(format!("without {}", off.join(", ")));
        }
        Self { warnings, ..Self::new(verdict, &about, text) }
    }

    pub(super) fn of_sweep(sweep: &SweepReport) -> Self {
        let differences = sweep.differences.first_key_value();
        let mut warnings =
            Vec::from_iter(differences.map(|(seed, how)| difference_notice(*seed, how)));
        warnings.extend(sweep::early_stop(sweep));
        warnings.extend(sweep.searches_off.iter().cloned());
        warnings.extend(sweep::known_and_remembered(sweep));
        if sweep.failures.is_empty() {
            warnings.extend(Some(sweep.exposure.untested()).filter(|text| !text.is_empty()));
            let not_tested = sweep.exposure.not_tested(&sweep.not_tested);
            warnings.extend(not_tested.iter().map(|text| format!("Not tested: {text}")));
        }

        let about = [vec![sweep.title()], sweep::properties(sweep)].concat();
        Self { warnings, ..Self::of(&sweep.judgement(), &about, &sweep.headline()) }
    }

    /// The verdict on several sweeps together; `None` for a single one.
    pub(super) fn of_all(sweeps: &[SweepReport]) -> Option<Self> {
        let [first, _, ..] = sweeps else { return None };
        let mut scenarios: Vec<&str> = sweeps.iter().map(|sweep| &*sweep.scenario).collect();
        scenarios.dedup();
        let mut about = scenarios.join(", ");

        let paths: Vec<&str> = first.assignments().map(|(path, _)| path).collect();
        if !paths.is_empty() {
            about += &format!(", by {}", paths.join(" and "));
        }
        let noun = if paths.is_empty() { "scenario" } else { "setting" };
        let (judgement, headline) = judge_all(sweeps, noun);
        Some(Self::of(&judgement, &[about], &headline))
    }

    pub(super) fn of_check(check: &CheckReport) -> Self {
        let operations = count_of(check.operations, "operation");
        let judged = format!("judged as {} at the level {}", check.model, check.consistency);
        let about = [check.history.clone(), format!("{operations}, {judged}")];

        let reasons = check.unknown_because.iter().filter(|reason| **reason != check.summary);
        let not_checked = check.not_checked.iter().map(|what| format!("Not checked: {what}"));
        let warnings = reasons.cloned().chain(not_checked).collect();
        Self { warnings, ..Self::new(verdict_name(check.verdict), &about, check.summary.clone()) }
    }

    pub(crate) fn of_crash_test(report: &CrashReport) -> Self {
        let verdict = match report.verdict() {
            RunVerdict::Ok if report.at_risk.is_some() => "not-checked",
            verdict => verdict_name(verdict),
        };
        let about = [crash_test::subject(report), crash_test::conditions(report)];
        Self::new(verdict, &about, crash_test::verdict_line(report))
    }

    fn of(judgement: &Judgement, about: &[String], headline: &Headline) -> Self {
        let has_caveat = headline.has_caveat;
        Self { has_caveat, ..Self::new(judgement.name(), about, headline.sentence()) }
    }

    fn new(verdict: &'static str, about: &[String], text: String) -> Self {
        Self { verdict, has_caveat: false, about: about.join(" · "), text, warnings: Vec::new() }
    }

    /// The heading for a page without scripts, as `head.js` builds it.
    pub(crate) fn html(&self) -> String {
        let Self { verdict, has_caveat, about, text, warnings } = self;
        let caveat = if *has_caveat { " caveat" } else { "" };
        let mut html = format!(
            "<header class=\"{verdict}{caveat}\">\n\
             <p class=\"verdict\"><strong>{}</strong> · {}</p>\n\
             <h1>{}</h1>\n",
            verdict.replace('-', " "),
            escaped(about),
            escaped(text)
        );
        for warning in warnings {
            html += &format!("<p class=\"note warning\">{}</p>\n", escaped(warning));
        }
        html + "</header>\n"
    }
}

/// If the run replays a shrunk record: the seed of the run that has failed first.
fn original_seed(run: &RunReport) -> Option<u64> {
    let failure = run.overview.annotations.failure.as_ref().filter(|failure| failure.shrunk)?;
    failure.origin.as_ref()?.get("seed")?.as_u64()
}
