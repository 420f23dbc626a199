//! Groups the failures of a sweep by their causes.
//!
//! A bug usually breaks a rule inside the system first. Clients notice later, differently in each
//! run. So the cause of a failure is the first internal rule that was broken. If only clients
//! noticed, their answers depend on chance, so all wrong answers have one cause.
//!
//! This signature was chosen by measurement, with 78 known bugs: 30 ablations and 48 mutants, 30
//! seeds each. The table shows how often two failures of the same bug share a group, and how often
//! two failures of different bugs in one system do not.
//!
//! ```text
//! signature                                      same bug together   different bugs apart
//! all checkers that found violations                    83%                  79%
//! the violation that harms clients most                 91%                  64%
//! the first violation                                   95%                  71%
//! the first broken internal rule                        97%                  70%
//! that rule, and the wording of the message             93%                  77%
//! ```
//!
//! The wording tells more bugs apart, but splits one bug (a missing majority) into three groups.
//!
//! Experiments distinguish bugs that break the same rule. The first few failures of a cause,
//! its *sample*, are [shrunk](crate::shrink), and those that need other faults are other
//! groups. So one bug has several groups if faults of several classes trigger it.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use elara_base::primitives::sorted::SortedMap;
use elara_base::words::join_list;
use elara_checkers::Severity;
use elara_run::report::ViolationReport;
use elara_simulation::world::fault::FaultClass;
use serde::{Deserialize, Serialize};

use crate::failure::Failure;
use crate::failure_text::FailureText;
use crate::seeds::Shard;

/// The number of failures of each cause that are shrunk.
pub const SAMPLE_SIZE: usize = 5;

/// The cause of a failure in which clients got a wrong answer, but no internal rule was broken.
const WRONG_ANSWER: &str = "wrong answer";

/// The failures with one cause that need the same faults.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
#[non_exhaustive]
pub struct CauseReport {
    /// The cause.
    pub cause: String,
    /// The number of failing runs with this cause.
    pub runs: u64,
    /// The first of these failures that clients notice, or else the first of all.
    pub example: Failure,
    /// The violation of the example, in one sentence.
    pub message: String,
    /// The checker that found it. A shrunk run may lack some violations of the example.
    pub checker: String,
    /// The first rule that the example broke, after the name of its checker, if that is another
    /// violation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub first_broken: Option<String>,
    /// The sentences that explain the example, or its shrunk run if there is one.
    pub explanation: Vec<String>,
    /// The sentences of the explanation that rest on further runs, such as a missing fsync.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub diagnosis: Vec<String>,
    /// The command that replays the shrunk run, if that was saved.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub shrunk: Option<String>,
}

impl CauseReport {
    /// The cause of this many runs, with an example and its text.
    #[must_use]
    #[doc(hidden)]
    pub fn new(runs: u64, example: Failure, text: FailureText) -> Self {
        let FailureText { message, checker, first_broken, explanation, diagnosis } = text;
        Self {
            cause: example.cause.clone(),
            // A run that lacks its expected violation has no explanation.
            checker: if checker.is_empty() { example.checker.clone() } else { checker },
            runs,
            example,
            message,
            first_broken,
            explanation,
            diagnosis,
            shrunk: None,
        }
    }

    /// Whether this group of failures makes `other` redundant. Both must need the same classes of
    /// faults, apart from those that only delay: other faults may mean another bug. Both must also
    /// have the same cause, unless `other` is only a wrong answer whose checker fails here too.
    fn covers(&self, other: &Self) -> bool {
        let checker = &other.example.checker;
        let violates_too = self.example.checker == *checker || self.example.also.contains(checker);
        let has_same_cause =
            self.cause == other.cause || (other.cause == WRONG_ANSWER && violates_too);

        let needs = |group: &Self| {
            let classes = group.example.needs.iter().flatten().copied();
            classes.filter(|class| !class.only_delays()).collect::<Vec<_>>()
        };
        has_same_cause && needs(self) == needs(other)
    }

    /// The command that replays the run of the explanation, or else the example's seed.
    #[must_use]
    #[doc(hidden)]
    pub fn replay(&self) -> &str {
        self.shrunk.as_ref().unwrap_or(&self.example.replay)
    }

    /// The labelled commands that replay the explained run and, if that was shrunk, the original
    /// run, which needs no file.
    #[must_use]
    #[doc(hidden)]
    pub fn replay_lines(&self) -> Vec<String> {
        let mut lines = vec![format!("replay: {}", self.replay())];
        if self.shrunk.is_some() {
            lines.push(format!("the original run: {}", self.example.replay));
        }
        lines
    }

    /// The cause, and the faults that it needs: `wrong answer, with clock faults`.
    #[must_use]
    #[doc(hidden)]
    pub fn name(&self) -> String {
        format!("{}{}", self.cause, self.needs())
    }

    /// The faults with which the example fails, as the end of a phrase; empty if it was not
    /// shrunk.
    #[must_use]
    #[doc(hidden)]
    pub fn needs(&self) -> String {
        match &self.example.needs {
            Some(needs) if needs.is_empty() => ", without faults".into(),
            Some(needs) => format!(
                ", with {} faults",
                join_list(needs.iter().map(|class| class.name().to_owned()).collect())
            ),
            None => String::new(),
        }
    }

    /// The violation of the example, and its checker.
    #[must_use]
    pub fn headline(&self) -> String {
        format!("{} ({})", self.message, self.checker)
    }
}

/// The groups that no worse one covers, in their order. A covered group is probably the same bug.
#[must_use]
pub fn distinct(groups: &[CauseReport]) -> Vec<&CauseReport> {
    let mut distinct: Vec<&CauseReport> = Vec::new();
    for group in groups {
        if distinct.iter().all(|worse| !worse.covers(group)) {
            distinct.push(group);
        }
    }
    distinct
}

/// The groups of failures whose examples the outputs of a sweep have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Shown {
    /// Every group.
    All,
    /// This many of the [`distinct`] groups, the worst first.
    Worst(usize),
}

impl Shown {
    /// The seeds of the examples that are shown.
    pub(crate) fn seeds_among(self, groups: &[CauseReport]) -> Vec<u64> {
        let seed = |group: &CauseReport| group.example.seed;
        match self {
            Self::All => groups.iter().map(seed).collect(),
            Self::Worst(count) => distinct(groups).into_iter().take(count).map(seed).collect(),
        }
    }
}

/// The sort key of the failures of a cause: first those that clients notice, then by seed.
/// Severities sort worst first, so `max` makes a lost write and a wrong answer rank the same.
fn rank(failure: &Failure) -> (Severity, u64) {
    (failure.severity.max(Severity::WrongAnswer), failure.seed)
}

/// Chooses the sample among the failures of one cause, and returns its seeds. Runs with different
/// classes of faults are likelier to have different bugs. So it takes the best-ranked failure of
/// each set of classes, then the second of each set, and so on. The sample of a whole sweep is thus
/// among the samples of its shards.
fn sample_of<'a>(failures: impl Iterator<Item = &'a Failure>) -> Vec<u64> {
    let mut ranked: Vec<&Failure> = failures.collect();
    ranked.sort_by_key(|failure| rank(failure));

    let mut counts = SortedMap::new();
    let mut turns = Vec::new();
    for failure in ranked {
        let turn = counts.entry(&failure.faults).or_insert(0);
        *turn += 1;
        turns.push((*turn, failure.seed));
    }

    turns.sort_by_key(|(turn, _)| *turn);
    turns.into_iter().take(SAMPLE_SIZE).map(|(_, seed)| seed).collect()
}

/// The samples of all causes so far, each failure with a `T` that belongs to it.
pub(super) struct Samples<T>(SortedMap<String, Vec<(Failure, T)>>);

impl<T> Samples<T> {
    pub const fn new() -> Self {
        Self(SortedMap::new())
    }

    /// Keeps a failure if it is in the sample of its cause so far, and evicts the one that it
    /// displaces. `data` may be costly, so it is called only for a kept failure.
    pub fn offer(&mut self, failure: &Failure, data: impl FnOnce() -> T) {
        let sample = self.0.entry(failure.cause.clone()).or_default();
        let seeds = sample_of(sample.iter().map(|(kept, _)| kept).chain([failure]));
        sample.retain(|(kept, _)| seeds.contains(&kept.seed));
        if seeds.contains(&failure.seed) {
            sample.push((failure.clone(), data()));
        }
    }

    /// The failures of all samples, those that clients notice first, and then by seed.
    pub fn worst_first(&mut self) -> Vec<&mut (Failure, T)> {
        let mut all: Vec<_> = self.0.values_mut().flatten().collect();
        all.sort_by_key(|(failure, _)| rank(failure));
        all
    }

    /// Removes a failure from its sample, and returns its data.
    pub fn take(&mut self, failure: &Failure) -> Option<T> {
        let sample = self.0.get_mut(&failure.cause)?;
        let position = sample.iter().position(|(kept, _)| kept.seed == failure.seed)?;
        let (_, data) = sample.remove(position);
        Some(data)
    }
}

/// Whether a failure that `needs` these classes of faults may have the same bug as a failure that
/// needs only `fewer`. If `fewer` is empty, only delays may be added: a bug that needs no fault at
/// all must not hide one that needs a crash.
fn may_be_same_bug(needs: &BTreeSet<FaultClass>, fewer: &BTreeSet<FaultClass>) -> bool {
    if fewer.is_empty() {
        return needs.iter().all(|class| class.only_delays());
    }
    fewer.iter().all(|class| needs.contains(class))
}

/// Whether a failure has the cause of an example, and all classes of faults that this needs.
#[must_use]
pub fn may_belong(failure: &Failure, example: &Failure) -> bool {
    let classes = failure.needs.as_ref().unwrap_or(&failure.faults);
    failure.cause == example.cause
        && example.needs.iter().flatten().all(|class| classes.contains(class))
}

/// The position of the example to whose group a failure belongs; `None` if none has its cause. A
/// failure that was not shrunk joins the first one whose faults it has too.
#[must_use]
pub fn group_of<'a>(
    failure: &Failure,
    examples: impl Iterator<Item = &'a Failure>,
) -> Option<usize> {
    let classes = failure.needs.as_ref().unwrap_or(&failure.faults);
    let of_cause = examples.enumerate().filter(|(_, example)| example.cause == failure.cause);
    let best = of_cause.min_by_key(|(_, example)| {
        let needs = example.needs.as_ref();
        let fits = needs.is_some_and(|needs| may_be_same_bug(classes, needs));

        // The criteria, the most important first. `false` sorts before `true`.
        (
            example.seed != failure.seed,
            needs != Some(classes),
            !fits,
            !may_belong(failure, example),
            rank(example),
        )
    });
    best.map(|(position, _)| position)
}

/// Groups the failures of a sweep by their cause and by the classes of faults that they need, the
/// worst group first. The groups have no text yet. In a `shard`, failures with different needs
/// stay apart, because the merge of the shards may need their examples.
pub fn group(failures: &mut [Failure], shard: Option<Shard>) -> Vec<CauseReport> {
    let mut ranked: Vec<&mut Failure> = failures.iter_mut().collect();
    ranked.sort_by(|one, other| (&one.cause, rank(one)).cmp(&(&other.cause, rank(other))));

    let mut examples: Vec<Failure> = Vec::new();
    for of_cause in ranked.chunk_by_mut(|one, next| one.cause == next.cause) {
        // Forget the needs of failures outside the final sample. Whether they were shrunk depends
        // on the order of the runs, and the groups must not.
        let sample = sample_of(of_cause.iter().map(|failure| &**failure));
        for failure in of_cause.iter_mut().filter(|failure| !sample.contains(&failure.seed)) {
            failure.needs = None;
        }

        for failure in of_cause.iter().filter(|failure| failure.needs.is_some()) {
            if !of_cause.iter().any(|other| represents(other, failure, shard)) {
                examples.push(Failure::clone(failure));
            }
        }
        // The best-ranked failure is an example even if it was not shrunk.
        if of_cause[0].needs.is_none() {
            examples.push(of_cause[0].clone());
        }
    }

    let report = |example: &Failure| CauseReport::new(0, example.clone(), FailureText::default());
    let mut reports: Vec<CauseReport> = examples.iter().map(report).collect();
    for failure in failures {
        reports[group_of(failure, examples.iter()).expect("each cause has an example")].runs += 1;
    }

    reports.sort_by_key(|report| (report.example.severity, Reverse(report.runs)));
    reports
}

/// Whether `example` can stand for another shrunk failure of the same cause, so that this needs no
/// group of its own.
fn represents(example: &Failure, failure: &Failure, shard: Option<Shard>) -> bool {
    let Some(example_needs) = &example.needs else { return false };
    let Some(needs) = &failure.needs else { return false };

    if example_needs == needs {
        return rank(example) < rank(failure);
    }
    shard.is_none() && example.severity <= failure.severity && may_be_same_bug(needs, example_needs)
}

/// The cause of a failure whose first broken rule is this one.
#[must_use]
pub(super) fn cause(violation: &ViolationReport) -> String {
    let failure = violation.failure_id();
    // A checker with signatures stands for many rules, such as all assertions in the code.
    if failure.signature.is_none() && violation.severity() == Severity::WrongAnswer {
        return WRONG_ANSWER.to_owned();
    }
    failure.to_string()
}

#[cfg(test)]
mod tests {
    use elara_checkers::Violation;
    use elara_scenario::checkers;

    use super::*;

    #[test]
    fn a_cause_is_a_rule_a_wrong_answer_or_a_signature() {
        let cause_of = |checker: &str, signature: Option<&str>| {
            cause(&ViolationReport {
                checker: checker.to_owned(),
                property: checkers::entry(checker).unwrap().property,
                message: "n1 has no entry, at key 7".to_owned(),
                found: Violation {
                    signature: signature.map(str::to_owned),
                    ..Violation::default()
                },
                ..ViolationReport::default()
            })
        };

        assert_eq!(cause_of("log-matching", None), "log-matching");
        for checker in ["linearizability", "session-guarantees"] {
            assert_eq!(cause_of(checker, None), WRONG_ANSWER);
        }
        assert_eq!(cause_of("panic", Some("src/node.rs:12:5")), "panic: src/node.rs:12:5");
        assert_eq!(cause_of("panic", None), "panic", "its message is no location");
    }

    /// Reads a class as a merge reads it from the report of a shard.
    fn class(name: &str) -> FaultClass {
        let class: FaultClass = serde_json::from_value(name.into()).expect("it is a class");
        assert_eq!(class.name(), name);
        class
    }

    /// The example's seed and the size of each group, if the seeds from 1 on need these faults.
    fn groups(needs: &[&str]) -> Vec<(u64, u64)> {
        let failure = |(needs, seed): (&&str, u64)| {
            let faults: BTreeSet<FaultClass> = needs.split_whitespace().map(class).collect();
            Failure { seed, needs: Some(faults.clone()), faults, ..Failure::default() }
        };
        let mut failures: Vec<Failure> = needs.iter().zip(1..).map(failure).collect();

        let reports = group(&mut failures, None);
        failures.reverse();
        assert_eq!(group(&mut failures, None), reports);
        reports.iter().map(|report| (report.example.seed, report.runs)).collect()
    }

    #[test]
    fn failures_that_need_other_faults_are_other_groups() {
        assert_eq!(groups(&["clock", "restart", "clock"]), [(1, 2), (2, 1)]);
        assert_eq!(groups(&["restart network", "restart"]), [(2, 2)]);
        assert_eq!(groups(&["network", "", "power-failure"]), [(2, 2), (3, 1)]);
    }

    #[test]
    fn a_failure_outside_the_sample_joins_a_group_whose_faults_it_has() {
        let needs =
            ["clock", "restart", "clock disk", "clock pause", "clock network", "restart disk"];
        assert_eq!(groups(&needs), [(1, 4), (2, 2)]);
    }

    #[test]
    fn a_late_failure_with_other_faults_is_in_the_sample() {
        let needs = ["clock", "clock", "clock", "clock", "clock", "clock", "restart"];
        assert_eq!(groups(&needs), [(1, 6), (7, 1)]);
    }

    #[test]
    fn a_mild_failure_with_fewer_faults_does_not_hide_a_loss_of_data() {
        let failure = |seed, severity, needs: &[&str]| {
            let needs = Some(needs.iter().copied().map(class).collect());
            Failure { seed, severity, needs, ..Failure::default() }
        };
        let mut failures = [
            failure(1, Severity::InternalRule, &["restart"]),
            failure(2, Severity::DataLoss, &["restart", "pause"]),
        ];

        assert_eq!(group(&mut failures, None)[0].example.seed, 2);
    }

    #[test]
    fn the_example_is_a_failure_that_clients_notice() {
        let failure = |seed, severity| Failure { seed, severity, ..Failure::default() };
        let mut failures = [failure(1, Severity::InternalRule), failure(2, Severity::WrongAnswer)];
        assert_eq!(group(&mut failures, None)[0].example.seed, 2);
    }
}
