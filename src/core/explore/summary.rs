//! The result of a sweep, and the JSON document of `elara sweep` and `elara merge`.
//!
//! Merging the documents of all shards gives the same document as a sweep without shards, so
//! nothing in it depends on the order of the runs.

use std::collections::{BTreeMap, BTreeSet};

use elara_base::primitives::sorted::{SortedMap, SortedSet};
use elara_base::system::inputs::Fingerprint;
use elara_base::words::log_lines::masked;
use elara_checkers::When;
use elara_checkers::metrics::LatencyScope;
use elara_checkers::metrics::named::MetricDistribution;
use elara_run::report::{Exposure, ProcessorUsage, RunReport, RunVerdict, Tolerance};
use elara_run::systems::System;
use elara_run::untested::Omission;
use elara_run::{not_tested, searches_off};
use elara_scenario::Scenario;
use elara_simulation::world::nemesis::Nemesis;
use serde::{Deserialize, Serialize};

use crate::causes::CauseReport;
use crate::failure::Failure;
use crate::seeds::{Seeds, Shard};
use crate::shrink::Shrunk;

/// The maximal number of reasons for unknown verdicts. All shards keep the same ones.
pub const REASONS_MAX: usize = 100;

/// The result of a sweep over the seeds of one scenario, or of one shard of it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct SweepReport {
    /// The version of elara.
    pub elara: String,
    /// The scenario's name.
    pub scenario: String,
    /// The digest of the whole scenario, as 16 hexadecimal digits.
    pub scenario_digest: String,
    /// The system's name.
    pub system: String,
    /// The patterns that were off.
    pub without: Vec<String>,
    /// A sentence for each setting that has ruled out a kind of search.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub searches_off: Vec<String>,
    /// A sentence for each part of a user's cluster that the scenario cannot test.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[doc(hidden)]
    pub not_tested: Vec<String>,
    /// Whether a swarm has drawn the faults. The metrics then say little about the system.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    #[doc(hidden)]
    pub is_swarm: bool,
    /// The values of `--vary` with which it ran, each as `PATH=VALUE`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[doc(hidden)]
    pub setting: Vec<String>,
    /// The range of seeds.
    pub seeds: Seeds,
    /// The shard; `None` for the whole range.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[doc(hidden)]
    pub shard: Option<Shard>,
    /// Why it ended early, if it did.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[doc(hidden)]
    pub stopped: Option<Stopped>,
    /// The number of seeds of the range that were run, and the run without actions if it has
    /// failed.
    pub runs: u64,
    /// Runs without violations.
    pub ok: u64,
    /// Runs with a violation, expected or not.
    pub violations: u64,
    /// Runs with an unknown verdict.
    pub unknown: u64,
    /// The number of runs with each of the scenario's known failures.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub known: BTreeMap<String, u64>,
    /// The number of runs that are ok with each [caveat](RunReport::caveats).
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub caveats: BTreeMap<String, u64>,
    /// Runs of remembered seeds outside the range.
    #[doc(hidden)]
    pub remembered: RememberedRuns,
    /// The failures, grouped by cause; the worst first.
    pub causes: Vec<CauseReport>,
    /// The runs with an unexpected verdict, including remembered ones, sorted by seed.
    pub failures: Vec<Failure>,
    /// For each checker, the number of runs with each verdict.
    #[doc(hidden)]
    pub checkers: SortedMap<String, CheckerRuns>,
    /// The reasons for unknown verdicts.
    #[doc(hidden)]
    pub unknown_because: SortedMap<String, UnknownReason>,
    /// Whether there were more reasons than [`REASONS_MAX`].
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    #[doc(hidden)]
    pub unknown_because_cut: bool,
    /// The number of runs that were repeated and compared.
    pub run_twice: u64,
    /// The seeds whose repeated run was different.
    pub not_deterministic: Vec<u64>,
    /// The first event that differs, for each of these seeds.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub differences: BTreeMap<u64, String>,
    /// The number of events in all runs.
    pub events: u64,
    /// The virtual time of all runs, in nanoseconds.
    pub virtual_ns: u64,
    /// The real duration, in nanoseconds. The only field that differs between identical sweeps.
    pub wall_ns: u64,
    /// The number of runs with each kind of fault.
    pub faults: BTreeMap<String, u64>,
    /// The number of runs in which the nemesis held back each kind of fault, to keep the system's
    /// assumptions.
    pub held_back: BTreeMap<String, u64>,
    /// Counts of the faults, leader changes and other stress in all runs.
    #[doc(hidden)]
    pub exposure: Exposure,
    /// The number of runs with each kind of notice.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[doc(hidden)]
    pub notices: BTreeMap<String, u64>,
    /// The number of runs that reached each coverage point.
    pub coverage: BTreeMap<String, u64>,
    /// Coverage points of the system and of the scenario that no run reached.
    pub never_reached: BTreeSet<String>,
    /// The distribution of each metric over the runs of the range, by a key such as
    /// `longest-outage-ns`, or `west.p99-ns` for a group of clients.
    pub metrics: BTreeMap<String, MetricDistribution>,
    /// The operations that the latencies in `metrics` cover.
    pub latency_of: LatencyScope,
    /// The installed programs and libraries that the runs have used.
    #[serde(default, skip_serializing_if = "Fingerprint::is_empty")]
    #[doc(hidden)]
    pub fingerprint: Fingerprint,
    /// The first failing run, for callers in code.
    #[serde(skip)]
    pub first_failure: Option<Box<RunReport>>,
    /// The run of each cause's example, by its seed. A merged report has none.
    #[serde(skip)]
    #[doc(hidden)]
    pub examples: SortedMap<u64, RunReport>,
    /// The shrunk runs of those examples that have one.
    #[serde(skip)]
    #[doc(hidden)]
    pub shrunk: SortedMap<u64, Shrunk>,
    /// The real cost of the programs of all seeds, if the command line has measured it.
    #[serde(skip)]
    #[doc(hidden)]
    pub usage: Option<ProcessorUsage>,
}

/// Why a sweep ended early. A merged sweep has the greatest reason of its shards.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Stopped {
    /// Its time limit was reached.
    Time,
    /// It found the maximal number of failing seeds.
    MaxFailures,
    /// The set-up has failed in all of its first runs.
    Setup,
    /// One of the merged shards ended before its first run.
    EmptyShard,
    /// It was interrupted.
    Interrupted,
    /// A seed could not be run.
    Error,
}

/// Counts of remembered seeds outside the range.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RememberedRuns {
    /// The number of runs.
    pub runs: u64,
    /// The number of failures among them.
    pub failures: u64,
}

/// The verdicts of one checker. In the remaining runs it was undecided.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct CheckerRuns {
    /// Whether the system declares the property. Most other checkers are about other kinds of
    /// systems.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_declared: bool,
    /// Whether the property must hold in some run.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_sometimes: bool,
    /// The number of runs in which its property held.
    pub held: u64,
    /// The number of runs in which it found a violation.
    pub failed: u64,
    /// The number of runs in which it had nothing to check.
    pub nothing_to_check: u64,
    /// Why it had nothing to check: the first reason in alphabetical order.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub why: Option<String>,
}

impl CheckerRuns {
    /// Whether the system declares the property, and no run had anything to check.
    #[must_use]
    pub const fn is_never_reached(&self) -> bool {
        self.is_declared && self.nothing_to_check > 0 && self.held + self.failed == 0
    }

    /// Adds the runs of another shard.
    pub fn add(&mut self, other: &Self) {
        self.is_declared |= other.is_declared;
        self.is_sometimes |= other.is_sometimes;
        self.held += other.held;
        self.failed += other.failed;
        self.nothing_to_check += other.nothing_to_check;
        let reasons = [self.why.take(), other.why.clone()];
        self.why = reasons.into_iter().flatten().min();
    }
}

/// How often a reason for an unknown verdict occurred.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct UnknownReason {
    /// The number of runs with this reason.
    pub runs: u64,
    /// The smallest of their seeds.
    pub first_seed: u64,
    /// How many of them the sweep accepts.
    #[doc(hidden)]
    pub tolerance: Tolerance,
}

impl SweepReport {
    /// The scenario values that `--vary` has set for this sweep, such as `("cluster.nodes", "5")`.
    #[doc(hidden)]
    pub fn assignments(&self) -> impl Iterator<Item = (&str, &str)> {
        self.setting.iter().filter_map(|assignment| assignment.split_once('='))
    }

    /// The scenario's name, with the setting if it has one.
    #[must_use]
    #[doc(hidden)]
    pub fn title(&self) -> String {
        if self.setting.is_empty() {
            return self.scenario.clone();
        }
        format!("{} with {}", self.scenario, self.setting.join(" "))
    }

    /// The report before the first run of a scenario.
    pub(crate) fn before_runs(
        system: &dyn System,
        scenario: &Scenario,
        without: &[String],
    ) -> Self {
        let coverage_points = system.description().reachable_coverage_points().map(str::to_owned);
        let sentences = |all: Vec<Omission>| all.iter().map(Omission::to_string).collect();
        Self {
            elara: env!("CARGO_PKG_VERSION").to_owned(),
            scenario: scenario.name.clone(),
            system: scenario.subject().to_owned(),
            without: scenario.patterns_off_with(without),
            searches_off: sentences(searches_off(scenario)),
            not_tested: sentences(not_tested(scenario)),
            is_swarm: matches!(scenario.nemesis, Nemesis::Swarm(_)),
            latency_of: scenario
                .workload
                .interval()
                .map_or(LatencyScope::Successes, |_| LatencyScope::All),
            never_reached: coverage_points.chain(scenario.coverage.iter().cloned()).collect(),
            ..Self::default()
        }
    }

    /// Marks the checkers so far that the system declares, and those that must hold sometimes.
    pub(crate) fn mark_checkers(&mut self, system: &dyn System) {
        let description = system.description();
        let invariants = system.invariants().iter().map(|invariant| &invariant.property.name);
        for name in description.promised().iter().chain(description.invariants).chain(invariants) {
            if let Some(runs) = self.checkers.get_mut(*name) {
                runs.is_declared = true;
            }
        }

        for property in system.properties() {
            if let Some(runs) = self.checkers.get_mut(property.name) {
                runs.is_sometimes |= property.when == When::Sometimes;
            }
        }
    }

    /// Counts a run of the range.
    pub(super) fn add_run(&mut self, run: &RunReport) {
        self.runs += 1;
        match run.verdict {
            RunVerdict::Ok => self.ok += 1,
            RunVerdict::Violation => self.violations += 1,
            RunVerdict::Unknown => self.unknown += 1,
        }

        count_each(&mut self.known, &run.known);
        if run.verdict == RunVerdict::Ok {
            count_each(&mut self.caveats, &run.caveats);
        }

        for (key, measured) in run.metrics.by_key() {
            self.metrics
                .entry(key)
                .or_insert_with(|| MetricDistribution::new(measured.unit))
                .add(measured);
        }
        self.exposure.add_run(run);
        self.events += run.events;
        self.virtual_ns += run.virtual_ns;

        count_each(&mut self.faults, run.faults.keys());
        count_each(&mut self.held_back, run.held_back.keys());
        count_each(&mut self.coverage, run.coverage.keys());
        // Count each kind of notice once per run.
        for reasons in run.notices.chunk_by(|one, next| one.kind == next.kind) {
            *self.notices.entry(reasons[0].kind.to_owned()).or_default() += 1;
        }

        self.never_reached.extend(run.never_reached.iter().cloned());
        self.never_reached.retain(|point| !self.coverage.contains_key(point));

        for name in &run.held {
            self.checkers.entry(name.clone()).or_default().held += 1;
        }
        let failed: SortedSet<&String> =
            run.conclusive_violations().map(|found| &found.checker).collect();
        for name in failed {
            self.checkers.entry(name.clone()).or_default().failed += 1;
        }
        for (name, why) in &run.nothing_to_check {
            let why = Some(why.clone());
            let vacuous = CheckerRuns { nothing_to_check: 1, why, ..Default::default() };
            self.checkers.entry(name.clone()).or_default().add(&vacuous);
        }
    }

    /// Notes why a run is unexpectedly unknown, or not deterministic, if it is. Reasons that differ
    /// only in numbers and names count once per run.
    pub(super) fn add_problems(&mut self, run: &RunReport) {
        if run.verdict == RunVerdict::Unknown && !run.as_expected {
            let mut templates = SortedSet::new();
            for reason in
                run.unknown_because.iter().filter(|reason| templates.insert(mask_details(reason)))
            {
                let runs =
                    UnknownReason { runs: 1, first_seed: run.seed, tolerance: run.tolerance };
                self.add_unknown_reason(reason, runs);
            }
        }
        self.add_difference(run);
    }

    /// Lists the seed of a run as not deterministic, if a repetition has differed from the run.
    #[doc(hidden)]
    pub fn add_difference(&mut self, run: &RunReport) {
        if let Some(difference) = &run.difference
            && self.differences.insert(run.seed, difference.clone()).is_none()
        {
            insert_sorted(&mut self.not_deterministic, run.seed, |seed| *seed);
        }
    }

    pub(super) fn add_failure(&mut self, failure: Failure) {
        insert_sorted(&mut self.failures, failure, |failure| failure.seed);
    }

    /// Adds runs with this reason. Reasons that differ only in numbers and names are counted
    /// together, with the text of the smallest seed. If there are too many, the last one in
    /// alphabetical order is dropped, so the result does not depend on the order of the runs.
    #[doc(hidden)]
    pub fn add_unknown_reason(&mut self, reason: &str, mut runs: UnknownReason) {
        let all = &mut self.unknown_because;
        let template = mask_details(reason);
        let mut words = reason.to_owned();

        let similar =
            all.iter().find(|(known, _)| *known == reason || mask_details(known) == template);
        if let Some((known, earlier)) = similar.map(|(known, runs)| (known.clone(), *runs)) {
            all.remove(&known);
            runs.runs += earlier.runs;
            runs.tolerance = runs.tolerance.min(earlier.tolerance);
            if (earlier.first_seed, &known) < (runs.first_seed, &words) {
                runs.first_seed = earlier.first_seed;
                words = known;
            }
        }
        all.insert(words, runs);

        if all.len() > REASONS_MAX
            && let Some(last) = all.keys().max_by_key(|known| mask_details(known)).cloned()
        {
            all.remove(&last);
            self.unknown_because_cut = true;
        }
    }
}

/// Adds one to the count of each name.
fn count_each<'a>(counts: &mut BTreeMap<String, u64>, names: impl IntoIterator<Item = &'a String>) {
    for name in names {
        *counts.entry(name.clone()).or_default() += 1;
    }
}

/// A reason without the numbers and names in which runs differ.
fn mask_details(reason: &str) -> String {
    masked(reason, &[])
}

/// Inserts an item into a sorted list, usually at its end.
fn insert_sorted<T>(list: &mut Vec<T>, item: T, key: impl Fn(&T) -> u64) {
    let index = list.partition_point(|known| key(known) <= key(&item));
    list.insert(index, item);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_runs_that_are_unknown_by_chance_are_tolerated() {
        for (tolerance, unknown, ok, passes) in [
            (Tolerance::None, 1, 99, false),
            (Tolerance::Minority, 49, 51, true),
            (Tolerance::Minority, 50, 50, false),
            (Tolerance::Any, 99, 1, true),
            (Tolerance::Any, 100, 0, false),
        ] {
            let mut report = SweepReport { ok, unknown, ..SweepReport::default() };
            report.add_unknown_reason(
                "why",
                UnknownReason { runs: unknown, first_seed: 1, tolerance },
            );
            assert_eq!(
                report.untolerated_unknowns().next().is_none(),
                passes,
                "{tolerance:?}, {unknown}"
            );
        }
    }

    #[test]
    fn kept_reasons_do_not_depend_on_the_order_of_the_runs() {
        let seeds: Vec<u64> = (0..1_000).collect();
        let summary = |seeds: &mut dyn Iterator<Item = &u64>| {
            let mut report = SweepReport::default();
            for &seed in seeds {
                let runs = UnknownReason { runs: 1, first_seed: seed, tolerance: Tolerance::None };
                let word: String = [seed % 10, seed % 150 / 10]
                    .iter()
                    .map(|letter| char::from(b'a' + *letter as u8))
                    .collect();
                report.add_unknown_reason(&format!("n{seed} says {word}"), runs);
            }
            report
        };

        let forward = summary(&mut seeds.iter());
        let backward = summary(&mut seeds.iter().rev());
        assert_eq!(forward, backward);
        assert_eq!(forward.unknown_because.len(), REASONS_MAX);
        assert!(forward.unknown_because_cut);
        // Each reason occurs 6 or 7 times in 1,000 seeds, including those that came when the list
        // was full.
        assert!(forward.unknown_because.values().all(|reason| reason.runs >= 6));
    }

    #[test]
    fn failures_are_sorted_by_seed() {
        let mut report = SweepReport::default();
        for seed in [70, 2, 5, 9] {
            report.add_failure(Failure { seed, ..Failure::default() });
        }
        let seeds: Vec<u64> = report.failures.iter().map(|failure| failure.seed).collect();
        assert_eq!(seeds, [2, 5, 9, 70]);
    }
}
