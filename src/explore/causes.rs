//! Groups the failures of a sweep by their causes, so that one bug is one group.
//!
//! A bug usually breaks a rule inside the system first. Clients notice later, differently in each run. So the cause of a
//! failure is the first internal rule that was broken. If only clients noticed, their answers depend on chance, so all wrong
//! answers have one cause.
//!
//! This signature was chosen by measurement, with 78 known bugs: 30 ablations and 48 mutants, 30 seeds each. The table shows how
//! often two failures of the same bug share a group, and how often two failures of different bugs in one system do not.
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
//! The wording tells more bugs apart, but splits one bug (a missing majority) into three groups. Bugs that break the same rule
//! first share a group: once one of them is fixed, the next sweep shows the other.

use std::cmp::Reverse;

use elara_base::primitives::sorted::SortedMap;
use elara_checkers::Severity;
use elara_run::report::ViolationReport;
use serde::{Deserialize, Serialize};

use crate::account::Account;
use crate::failure::Failure;

/// The cause of a failure in which clients got a wrong answer, but no internal rule was broken.
const WRONG_ANSWER: &str = "wrong answer";

/// The failures with one cause.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
#[non_exhaustive]
pub struct CauseReport {
    /// The cause.
    pub cause: String,
    /// The number of failing runs with this cause.
    pub runs: u64,
    /// The clearest of these failures: clients notice it, few other rules are broken, and it goes wrong early.
    pub example: Failure,
    /// The violation of the example, in one sentence.
    pub message: String,
    /// The first rule that the example broke, after the name of its checker, if that is another violation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub first_broken: Option<String>,
    /// The story of the example, one sentence each.
    pub story: Vec<String>,
    /// Those among them that name the loss which the violation needs, and the missing sync.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub diagnosis: Vec<String>,
}

impl CauseReport {
    /// The cause of this many runs, with an example and its account.
    #[must_use]
    #[doc(hidden)]
    pub fn new(runs: u64, example: Failure, account: Account) -> Self {
        let Account { message, first_broken, story, diagnosis } = account;
        Self {
            cause: example.cause.clone(),
            runs,
            example,
            message,
            first_broken,
            story,
            diagnosis,
        }
    }

    /// The violation of the example, and its checker.
    #[must_use]
    pub fn headline(&self) -> String {
        format!("{} ({})", self.message, self.example.checker)
    }
}

/// Failures by cause. Of each cause it keeps the clearest, with a `T` that belongs to it. The order of the failures does not
/// matter, so the clearest of a whole sweep is also the clearest of its shard.
pub(super) struct Causes<T>(SortedMap<String, (u64, Failure, T)>);

impl<T> Causes<T> {
    pub const fn new() -> Self {
        Self(SortedMap::new())
    }

    /// Adds this many runs that have the cause of this failure.
    pub fn add(&mut self, runs: u64, failure: &Failure, data: impl FnOnce() -> T) {
        // Where many rules are broken, a lost write may be the result of another bug.
        let clarity = |failure: &Failure| {
            let severity = failure.severity.max(Severity::WrongAnswer);
            (severity, failure.also.len(), failure.at_ns, failure.seed)
        };
        let group = match self.0.remove(&failure.cause) {
            Some((known, example, kept)) if clarity(&example) <= clarity(failure) => {
                (known + runs, example, kept)
            }
            other => (other.map_or(0, |(known, ..)| known) + runs, failure.clone(), data()),
        };
        self.0.insert(failure.cause.clone(), group);
    }

    /// The causes, the worst first.
    pub fn into_reports(self, mut account: impl FnMut(T) -> Account) -> Vec<CauseReport> {
        let report = |(_, (runs, example, data))| CauseReport::new(runs, example, account(data));
        let mut reports: Vec<CauseReport> = self.0.into_iter().map(report).collect();
        reports.sort_by_key(|report| (report.example.severity, Reverse(report.runs)));
        reports
    }
}

/// The cause of a failure whose first broken rule is this one.
#[must_use]
pub(super) fn cause(ViolationReport { checker, property, found, .. }: &ViolationReport) -> String {
    match &found.signature {
        // Such a checker stands for many rules, such as all assertions in the code.
        Some(signature) => format!("{checker}: {signature}"),
        None if property.severity == Severity::WrongAnswer => WRONG_ANSWER.to_owned(),
        None => checker.clone(),
    }
}

#[cfg(test)]
mod tests {
    use elara_checkers::{Violation, registry};

    use super::*;

    #[test]
    fn a_cause_is_a_rule_or_wrong_answers_or_a_signature() {
        let cause_of = |checker: &str, signature: Option<&str>| {
            cause(&ViolationReport {
                checker: checker.to_owned(),
                property: registry::entry(checker).unwrap().property,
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

    #[test]
    fn clients_notice_the_example_and_the_order_of_failures_does_not_matter() {
        let failure = |seed, checker: &str, cause: &str, at_ns| Failure {
            seed,
            checker: checker.into(),
            severity: registry::entry(checker).unwrap().property.severity,
            cause: cause.into(),
            at_ns,
            ..Failure::default()
        };
        let mut failures = vec![
            failure(1, "at-most-once", "twice", 5),
            failure(2, "durability", "no majority", 90),
            failure(3, "linearizability", "twice", 70),
            failure(4, "linearizability", "twice", 60),
            failure(5, "leader-completeness", "no majority", 5),
            failure(6, "linearizability", "twice", 60),
            Failure { also: vec!["panic".into()], ..failure(7, "durability", "twice", 1) },
        ];
        let group = |failures: &[Failure]| {
            let mut causes = Causes::new();
            for failure in failures {
                causes.add(1, failure, || failure.seed.to_string());
            }
            causes.into_reports(|message| Account { message, ..Account::default() })
        };
        let groups = group(&failures);
        assert!(groups.iter().all(|it| it.message == it.example.seed.to_string()));
        let summary: Vec<_> =
            groups.iter().map(|it| (&*it.cause, it.runs, it.example.seed)).collect();
        assert_eq!(summary, [("no majority", 2, 2), ("twice", 5, 4)]);
        failures.reverse();
        assert_eq!(group(&failures), groups);
    }
}
