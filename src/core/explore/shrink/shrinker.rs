//! The best failing scenario so far, and the ways in which passes try candidates for it.

use elara_base::primitives::time::Instant;
use elara_run::minimize;
use elara_run::report::{RunReport, ViolationReport};
use elara_scenario::Scenario;

use crate::shrink::runner::{CandidateRunner, FailingRun, violation_by};
use crate::shrink::{ShrinkOptions, ShrinkProgress, Size};

/// A simplification of a scenario; `None` if it changes nothing or is impossible.
pub(super) type ScenarioEdit = Box<dyn Fn(&Scenario) -> Option<Scenario> + Sync>;

/// An edit that applies this change in place.
pub(super) fn edit(change: impl Fn(&mut Scenario) + Sync + 'static) -> ScenarioEdit {
    Box::new(move |scenario| {
        let mut changed = scenario.clone();
        change(&mut changed);
        (changed != *scenario).then_some(changed)
    })
}

/// The shortest failing scenario so far, and the runner for shorter candidates.
pub(super) struct Shrinker<'a> {
    /// The scenario of the original run, with all that its seed has drawn.
    pub original: &'a Scenario,
    pub runner: CandidateRunner<'a>,
    pub best: FailingRun,
    /// Whether the original run is explained by its messages, and not by its claims.
    pub shows_messages: bool,
    /// The number of seeds to try each candidate with.
    pub seeds: u64,
    /// The limit of `seeds`, whatever a pass asks for.
    pub seeds_max: u64,
    pub file_name: &'a str,
    pub options: &'a ShrinkOptions<'a>,
}

impl<'a> Shrinker<'a> {
    /// A shrinker that begins with `best`. `file_name` is that of the record.
    pub fn new(
        runner: CandidateRunner<'a>,
        original: &'a Scenario,
        best: FailingRun,
        file_name: &'a str,
        options: &'a ShrinkOptions<'a>,
    ) -> Self {
        let shrinker = Self {
            original,
            runner,
            shows_messages: best.report.overview.shows_messages,
            best,
            seeds: 1,
            seeds_max: u64::MAX,
            file_name,
            options,
        };
        shrinker.show_progress();
        shrinker
    }

    /// Continues with another form of the failure (steps or timed faults), even if that is larger.
    pub fn restart_from(&mut self, failing: FailingRun) {
        self.runner.compare_with(&failing);
        self.best = failing;
    }

    pub fn best(&self) -> &Scenario {
        &self.best.scenario
    }

    /// The run of the best scenario, up to the violation.
    pub fn report(&self) -> &RunReport {
        &self.best.report
    }

    pub fn violation(&self) -> &ViolationReport {
        let found = violation_by(self.report(), self.runner.checker());
        found.expect("a candidate is kept only if this checker finds a violation")
    }

    /// The time of the violation, as a scenario counts it.
    pub fn violation_time(&self) -> Instant {
        self.report().overview.scenario_time(Instant::from_nanos(self.violation().at_ns))
    }

    /// Tries one change, and keeps it if the scenario still fails. Returns whether it did.
    pub fn apply(&mut self, change: impl Fn(&mut Scenario) + Sync + 'static) -> bool {
        self.apply_all(vec![edit(change)])
    }

    /// Tries each edit in order, and keeps those with which the scenario still fails. Returns
    /// whether it kept any.
    #[expect(clippy::needless_pass_by_value, reason = "each caller makes its list for this call")]
    pub fn apply_all(&mut self, edits: Vec<ScenarioEdit>) -> bool {
        // The index of the first edit that is not tried yet. It moves only when an edit is kept.
        let mut next = 0;
        while let Some(offset) =
            self.first_failing(edits.len() - next, &|scenario, index| edits[next + index](scenario))
        {
            next += offset + 1;
        }
        next > 0
    }

    /// Tries all edits in one run, and if that loses the failure, one by one. Returns whether it
    /// kept any.
    pub fn apply_together(&mut self, edits: Vec<ScenarioEdit>) -> bool {
        let mut combined = self.best().clone();
        for edit in &edits {
            combined = edit(&combined).unwrap_or(combined);
        }
        self.keep_first([combined]) || self.apply_all(edits)
    }

    /// Makes the first candidate that still fails the new best scenario, and returns whether there
    /// is one. Candidates come in order of preference, so the search ends at one that equals the
    /// best.
    pub fn keep_first(&mut self, candidates: impl IntoIterator<Item = Scenario>) -> bool {
        let mut distinct = Vec::new();
        for candidate in candidates.into_iter().take_while(|candidate| candidate != self.best()) {
            if !distinct.contains(&candidate) {
                distinct.push(candidate);
            }
        }
        self.first_failing(distinct.len(), &|_, index| Some(distinct[index].clone())).is_some()
    }

    /// Keeps the first edit with which the scenario still fails. Returns whether there is one.
    pub fn apply_first(&mut self, edits: &[ScenarioEdit]) -> bool {
        self.first_failing(edits.len(), &|scenario, index| edits[index](scenario)).is_some()
    }

    /// Removes as many items of a list as possible. `store` puts a shorter list into a scenario.
    /// Returns whether it removed any.
    pub fn minimize<T: Clone + Sync>(
        &mut self,
        items: &[T],
        store: impl Fn(&mut Scenario, Vec<T>) + Sync,
    ) -> bool {
        // The callback gets `count` candidates. `list(index)` has the positions that one keeps.
        let kept = minimize::minimize(items.len(), &mut |count, list| {
            self.first_failing(count, &|scenario, index| {
                let kept = list(index).into_iter().map(|position| items[position].clone());
                let mut smaller = scenario.clone();
                store(&mut smaller, kept.collect());
                Some(smaller)
            })
        });
        kept.len() < items.len()
    }

    /// Makes the first failing candidate the new best, and returns its index. Each candidate is
    /// tried with `self.seeds` seeds. `make(best, i)` builds candidate `i` of `count`, or skips it
    /// with `None`.
    pub fn first_failing(
        &mut self,
        count: usize,
        make: &(dyn Fn(&Scenario, usize) -> Option<Scenario> + Sync),
    ) -> Option<usize> {
        let best = &self.best.scenario;
        let others = (1..).filter(|seed| *seed != best.seed);
        let seed_count = self.seeds.min(self.seeds_max) as usize;
        let seeds: Vec<u64> = [best.seed].into_iter().chain(others).take(seed_count).collect();

        // `index` goes through all seeds of the first candidate, then those of the second, and so
        // on.
        let with_seed = |index: usize| {
            let candidate = make(best, index / seeds.len())?;
            // Edits ignore named roles, and may break them. Roles remain only if the failure needs
            // them.
            if !candidate.cluster.roles.is_empty() && candidate.validate().is_err() {
                return None;
            }
            Some(Scenario { seed: seeds[index % seeds.len()], ..candidate })
        };

        let mut kept = None;
        if let Some((index, failing)) =
            self.runner.first_failing(&self.best, count * seeds.len(), &with_seed)
        {
            self.best = failing;
            kept = Some(index / seeds.len());
        }
        self.show_progress();
        kept
    }

    fn show_progress(&self) {
        (self.options.watch)(ShrinkProgress {
            runs: self.runner.runs(),
            size: Size::of(self.best(), self.report()),
            best: self.best(),
            run: self.report(),
            file_name: self.file_name,
        });
    }
}
