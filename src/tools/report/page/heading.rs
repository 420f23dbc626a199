//! The verdict at the top of a page. It has the words of the terminal, so that the page's script
//! decides nothing.

use elara_explore::judgement::{Headline, Judgement, judge_all};
use elara_explore::summary::SweepReport;
use elara_run::repeat::difference_notice;
use elara_run::report::{RunReport, RunVerdict};
use elara_run::variations::VariationReport;
use serde::Serialize;

use crate::scene::Scene;
use crate::text::{count_of, verdict_line, verdict_name};

/// The data of a page's heading.
#[derive(Serialize)]
pub(super) struct Heading {
    /// `ok`, `unknown`, `violation`, `not-as-expected` or `not-deterministic`.
    verdict: &'static str,
    /// The verdict in one sentence.
    text: String,
    /// Sentences about what limits it.
    warnings: Vec<String>,
}

impl Heading {
    pub fn of_run(run: &RunReport, scene: &Scene) -> Self {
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
        Self { verdict, text, warnings }
    }

    pub fn of_sweep(sweep: &SweepReport) -> Self {
        let differences = sweep.differences.first_key_value();
        let mut warnings =
            Vec::from_iter(differences.map(|(seed, how)| difference_notice(*seed, how)));
        warnings.extend(sweep.searches_off.iter().cloned());
        warnings.extend(
            sweep
                .known
                .iter()
                .map(|(name, runs)| format!("known failure in {}: {name}", count_of(*runs, "run"))),
        );
        if sweep.failures.is_empty() {
            warnings.extend(Some(sweep.exposure.untested()).filter(|text| !text.is_empty()));
            let not_tested = sweep.exposure.not_tested(&sweep.not_tested);
            warnings.extend(not_tested.iter().map(|text| format!("Not tested: {text}")));
        }
        Self { warnings, ..Self::of(&sweep.judgement(), &sweep.headline()) }
    }

    /// The verdict on several sweeps together; `None` for a single one.
    pub fn of_all(sweeps: &[SweepReport]) -> Option<Self> {
        let [first, _, ..] = sweeps else { return None };
        let noun = if first.setting.is_empty() { "scenario" } else { "setting" };
        let (judgement, headline) = judge_all(sweeps, noun);
        Some(Self::of(&judgement, &headline))
    }

    fn of(judgement: &Judgement, headline: &Headline) -> Self {
        Self { verdict: judgement.name(), text: headline.sentence(), warnings: Vec::new() }
    }
}
