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

use serde::{Deserialize, Serialize};

use crate::checkers::{PANIC, Severity};
use crate::explore::failure::Failure;
use crate::kernel::sorted::SortedMap;
use crate::run::report::ViolationReport;

/// The cause of a failure in which clients got a wrong answer, but no internal rule was broken.
const WRONG_ANSWER: &str = "wrong answer";

/// The failures with one cause.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct CauseReport {
    /// The cause.
    pub cause: String,
    /// The number of failing runs with this cause.
    pub runs: u64,
    /// The clearest of these failures: clients notice it, few other rules are broken, and it goes wrong early.
    pub example: Failure,
}

/// Groups failures by cause, the worst first. The order of the failures does not matter.
#[must_use]
pub fn group(failures: &[Failure]) -> Vec<CauseReport> {
    let mut groups: SortedMap<&str, Vec<&Failure>> = SortedMap::new();
    for failure in failures {
        groups.entry(&failure.cause).or_default().push(failure);
    }
    // Where many rules are broken, a lost write may be the result of another bug.
    let clarity = |failure: &&&Failure| {
        let severity = Severity::of(&failure.checker).max(Severity::WrongAnswer);
        (severity, failure.also.len(), failure.at_ns, failure.seed)
    };
    let reports = groups.into_iter().map(|(cause, failures)| {
        let example = failures.iter().min_by_key(clarity).expect("a group has a failure");
        let (cause, runs) = (cause.to_owned(), failures.len() as u64);
        CauseReport { cause, runs, example: (*example).clone() }
    });
    let mut reports: Vec<CauseReport> = reports.collect();
    reports.sort_by_key(|report| (Severity::of(&report.example.checker), Reverse(report.runs)));
    reports
}

/// The cause of a failure whose first broken rule is this one.
#[must_use]
pub(super) fn cause(ViolationReport { checker, message, .. }: &ViolationReport) -> String {
    if Severity::of(checker) == Severity::WrongAnswer {
        return WRONG_ANSWER.to_owned();
    }
    match message.rsplit_once(", at ") {
        // The rule is an assertion in the code, so its location names it.
        Some((_, location)) if checker == PANIC => format!("{checker} at {location}"),
        _ => checker.clone(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cause_is_a_rule_or_wrong_answers_or_the_location_of_a_panic() {
        let cause_of = |checker: &str, message: &str| {
            let (checker, message) = (checker.to_owned(), message.to_owned());
            cause(&ViolationReport { checker, message, ..ViolationReport::default() })
        };
        assert_eq!(cause_of("log-matching", "n1 and n2 differ, at index 7"), "log-matching");
        for checker in ["linearizability", "session-guarantees"] {
            assert_eq!(cause_of(checker, "read k1 of c2 is answered with 7"), WRONG_ANSWER);
        }
        let text = "n1 panicked: no entry, at key 7, at src/node.rs:12:5";
        assert_eq!(cause_of(PANIC, text), "panic at src/node.rs:12:5");
        assert_eq!(cause_of(PANIC, "n1 panicked: no entry"), "panic");
    }

    #[test]
    fn clients_notice_the_example_and_the_order_of_failures_does_not_matter() {
        let failure = |seed, checker: &str, cause: &str, at_ns| Failure {
            seed,
            checker: checker.into(),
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
        let groups = group(&failures);
        let summary: Vec<_> =
            groups.iter().map(|it| (&*it.cause, it.runs, it.example.seed)).collect();
        assert_eq!(summary, [("no majority", 2, 2), ("twice", 5, 4)]);
        failures.reverse();
        assert_eq!(group(&failures), groups);
    }
}
