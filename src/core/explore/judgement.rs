//! The verdict on many runs: one pure function of their [`SweepReport`].
//!
//! The exit code, the first line of a report, the panic of a test, `JUnit` and the page all read
//! this answer. A shard is judged like a sweep, except that it leaves its unreached `sometimes` to
//! the merge: another shard may reach them.
//!
//! An unknown run makes the sweep unknown, unless it is inconclusive by chance: no random fault
//! took effect in it, or it is one of a minority in which a scheduled fault missed, or the faults
//! left no time for any update. If all stepped or all timed runs are unknown, and they are at least
//! eight, the sweep is unknown too. A failed command of `administer` or `execute` is never
//! tolerated.

use elara_base::words::{count_of, with_thousands_separators};
use elara_run::report::Search;

use crate::failure::Failure;
use crate::summary::{Stopped, SweepReport, UnknownReason};

/// The verdict on a sweep or a test. The variants are in the order of their severity.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Judgement {
    /// It has passed.
    Ok,
    /// No run has failed, but the runs prove too little.
    Unknown(UnknownCause),
    /// A run has a new violation, or lacks the expected one.
    Violation,
    /// Two runs of one seed differ.
    NotDeterministic,
}

/// Why runs without a failure do not pass. The first variant that applies is reported.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum UnknownCause {
    /// The sweep has ended before its first run.
    NoRun,
    /// It was interrupted.
    Interrupted,
    /// One of its shards has ended before its first run.
    EmptyShard,
    /// A seed could not be run.
    Error,
    /// All runs of a main search are unknown, and they are this many.
    UnknownSearch(Search, u64),
    /// More runs are unknown than chance explains.
    UnknownRuns,
    /// Each run has a known failure, which may hide another.
    OnlyKnownFailures,
    /// These properties must be true sometimes, and never were.
    Unreached(Vec<String>),
}

impl Judgement {
    /// Its name in documents.
    #[must_use]
    pub const fn name(&self) -> &'static str {
        match self {
            Self::Ok => "ok",
            Self::Unknown(_) => "unknown",
            Self::Violation => "violation",
            Self::NotDeterministic => "not-deterministic",
        }
    }
}

/// The first line of a report, as a clause.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Headline {
    /// The verdict, and its main reason.
    pub text: String,
    /// Whether the runs have passed, but the text says why that is worth less than it seems.
    pub has_caveat: bool,
}

impl Headline {
    /// The text as a sentence.
    #[must_use]
    pub fn sentence(&self) -> String {
        let mut sentence = format!("{}.", self.text);
        sentence[..1].make_ascii_uppercase();
        sentence
    }
}

impl SweepReport {
    /// Whether it has passed: it was finished, no run failed or differed from its repetition,
    /// enough runs were checked, and each `sometimes` was reached.
    #[must_use]
    pub fn as_expected(&self) -> bool {
        self.judgement() == Judgement::Ok
    }
}

#[doc(hidden)]
impl SweepReport {
    /// The verdict. The most severe result wins.
    #[must_use]
    pub fn judgement(&self) -> Judgement {
        if !self.not_deterministic.is_empty() {
            Judgement::NotDeterministic
        } else if !self.failures.is_empty() {
            Judgement::Violation
        } else {
            self.unknown_cause().map_or(Judgement::Ok, Judgement::Unknown)
        }
    }

    fn unknown_cause(&self) -> Option<UnknownCause> {
        if let Some(cause) = self.unfinished() {
            return Some(cause);
        }
        if self.untolerated_unknowns().next().is_some() {
            let search = self.exposure.unknown_search();
            return Some(search.map_or(UnknownCause::UnknownRuns, |(kind, runs)| {
                UnknownCause::UnknownSearch(kind, runs)
            }));
        }

        // A violation that is no failure is a known one, or else the expected one.
        let known: u64 = self.known.values().sum();
        if known > 0 && self.ok == 0 && self.violations <= known {
            return Some(UnknownCause::OnlyKnownFailures);
        }

        let unreached = self.unreached();
        let is_whole = self.shard.is_none_or(|shard| shard.of == 1);
        (is_whole && !unreached.is_empty()).then_some(UnknownCause::Unreached(unreached))
    }

    /// Why the sweep is unfinished, if it is. One that reaches its time limit is finished.
    #[must_use]
    pub fn unfinished(&self) -> Option<UnknownCause> {
        match self.stopped? {
            _ if self.all_runs() == 0 => Some(UnknownCause::NoRun),
            Stopped::Interrupted => Some(UnknownCause::Interrupted),
            Stopped::EmptyShard => Some(UnknownCause::EmptyShard),
            Stopped::Error => Some(UnknownCause::Error),
            // Runs without a set-up are unknown, and their reason says more.
            Stopped::Time | Stopped::MaxFailures | Stopped::Setup => None,
        }
    }

    /// The reasons for unknown verdicts that occurred in more runs than is tolerated; all of them
    /// if a whole search is unknown. Any one keeps the sweep from passing.
    pub fn untolerated_unknowns(&self) -> impl Iterator<Item = (&String, &UnknownReason)> {
        let decided = self.ok + self.violations;
        let lacks_search = self.exposure.unknown_search().is_some();
        self.unknown_because.iter().filter(move |(_, reason)| {
            lacks_search || !reason.tolerance.accepts(reason.runs, decided)
        })
    }

    /// The properties that must be true sometimes, and were in none of these runs.
    fn unreached(&self) -> Vec<String> {
        let checkers = self.checkers.iter();
        let unreached = checkers.filter(|(_, runs)| runs.is_sometimes && runs.held == 0);
        unreached.map(|(name, _)| name.clone()).collect()
    }

    const fn all_runs(&self) -> u64 {
        self.runs + self.remembered.runs
    }

    /// The failures in words, such as `3 of 100 runs failed`.
    #[must_use]
    pub fn failure_count(&self) -> String {
        let [failures, total] =
            [self.failures.len() as u64, self.all_runs()].map(with_thousands_separators);
        format!("{failures} of {total} runs {}", Failure::predicate(&self.failures))
    }

    /// The [judgement](Self::judgement) in words.
    #[must_use]
    pub fn headline(&self) -> Headline {
        let text = match self.judgement() {
            Judgement::Ok => return self.headline_of_pass(),
            Judgement::Unknown(cause) => self.headline_of_unknown(&cause),
            Judgement::Violation => match self.causes.first() {
                Some(worst) if worst.example.lacks_violation => {
                    format!("not as expected: {}", self.failure_count())
                }
                _ => format!("violation: {}", self.failure_count()),
            },
            Judgement::NotDeterministic => {
                let different = count_of(self.not_deterministic.len() as u64, "run");
                let failed = self.causes.first().map(|worst| format!("; {}", worst.headline()));
                let failed = failed.unwrap_or_default();
                format!("not deterministic: {different} did not repeat{failed}")
            }
        };
        Headline { text, has_caveat: false }
    }

    fn headline_of_unknown(&self, cause: &UnknownCause) -> String {
        let runs = count_of(self.all_runs(), "run");
        match cause {
            UnknownCause::NoRun => "unknown, because it ended before the first run".to_owned(),
            UnknownCause::Interrupted => {
                format!("unknown, because it was interrupted after {runs}")
            }
            UnknownCause::EmptyShard => {
                "unknown, because a shard ended before its first run".to_owned()
            }
            UnknownCause::Error => format!("unknown, because an error stopped it after {runs}"),
            UnknownCause::UnknownSearch(search, runs) => {
                format!("unknown: all {runs} {} are unknown", search.noun())
            }
            UnknownCause::UnknownRuns if self.unknown == 0 => {
                "unknown, because of a remembered seed".to_owned()
            }
            UnknownCause::UnknownRuns => {
                let [unknown, total] =
                    [self.unknown, self.all_runs()].map(with_thousands_separators);
                format!("unknown: {unknown} of {total} runs were not fully checked")
            }
            UnknownCause::OnlyKnownFailures => format!(
                "unknown: none of {runs} was checked without the known failure `{}`, which may \
                 hide others",
                self.known.keys().cloned().collect::<Vec<_>>().join("` or `")
            ),
            UnknownCause::Unreached(names) => format!(
                "unknown: `{}` must be true sometimes, but never was in {runs}; try more runs or \
                 other faults",
                names.join("`, `")
            ),
        }
    }

    fn headline_of_pass(&self) -> Headline {
        let [total, failed, unknown] =
            [self.all_runs(), self.violations, self.unknown].map(with_thousands_separators);
        let is_plain = self.violations == 0 && self.known.is_empty() && self.caveats.is_empty();

        let (text, has_caveat) = if !self.without.is_empty() && is_plain {
            let off = self.without.join(" and ");
            (format!("ok, though {off} is off: none of the {total} runs needed it"), true)
        } else if !self.known.is_empty() {
            let text = match self.unknown {
                0 => format!("{failed} of {total} runs had a known or expected one"),
                _ => {
                    format!("some are known, and {unknown} of {total} runs were not fully checked")
                }
            };
            (format!("no new failure; {text}"), true)
        } else if self.unknown > 0 {
            (format!("ok, though {unknown} of {total} runs tested too little"), false)
        } else if self.violations > 0 {
            (format!("ok: all {total} runs had the expected violation"), false)
        } else {
            (format!("ok: all {total} runs passed"), false)
        };

        match self.main_caveat() {
            Some(caveat) => {
                let caveat = caveat.split_whitespace().collect::<Vec<_>>().join(" ");
                Headline { text: format!("{text}; but {caveat}"), has_caveat: true }
            }
            None => Headline { text, has_caveat },
        }
    }

    /// The most important reason why a sweep that has passed is worth less than it seems.
    fn main_caveat(&self) -> Option<String> {
        let unreached = self.unreached();
        if !unreached.is_empty() {
            let names = unreached.join("`, `");
            Some(format!("`{names}` was never true in this shard, so only `merge` can judge it"))
        } else if let Some((caveat, runs)) = self.caveats.iter().max_by_key(|(_, runs)| **runs) {
            Some(format!("in {}, {caveat}", count_of(*runs, "run")))
        } else if let Some(command) = self.exposure.failing_commands().next() {
            Some(format!("`{command}` never succeeded"))
        } else {
            self.exposure
                .lacks_failover()
                .then(|| "no run failed over to another leader".to_owned())
        }
    }
}

/// The most severe verdict on several sweeps, and its headline. `noun` is the word for one of them,
/// such as `setting`.
#[must_use]
pub fn judge_all(sweeps: &[SweepReport], noun: &str) -> (Judgement, Headline) {
    let judgements: Vec<Judgement> = sweeps.iter().map(SweepReport::judgement).collect();
    let worst = judgements.iter().max().cloned().unwrap_or(Judgement::Ok);
    let alike = judgements.iter().filter(|other| other.name() == worst.name()).count();

    let all = count_of(sweeps.len() as u64, noun);
    let text = match worst {
        Judgement::Ok => format!("ok: no run failed, with {all}"),
        Judgement::Unknown(_) => format!("unknown: {alike} of {all} were not fully checked"),
        Judgement::Violation => format!("violation: runs failed with {alike} of {all}"),
        Judgement::NotDeterministic => {
            format!("not deterministic: runs did not repeat with {alike} of {all}")
        }
    };
    (worst, Headline { text, has_caveat: false })
}
