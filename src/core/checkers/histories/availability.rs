//! **Availability**: a stated share of all operations succeeds, also during faults. And a much
//! weaker property, which needs no statement: each function succeeds at least once.
//!
//! Source: Maelstrom's checker `availability`, and Jepsen's checker `stats`.

use std::time::Duration;

use elara_base::history::{EndedBy, Fails, FunctionName, HistoryEvent, Phase};
use elara_base::primitives::ids::RequestId;
use elara_base::primitives::sorted::{SortedMap, SortedSet};
use elara_base::primitives::time::Instant;
use elara_base::trace::{Event, Fact, Interest, Stage};
use elara_base::words::{count_of, with_thousands_separators};

use crate::checker_set::BuiltInChecker;
use crate::options::ScenarioKey;
use crate::registry::{AppliesTo, Build, RegistryEntry, new_checker};
use crate::run_state::RunState;
use crate::{Category, Checker, Property, RecoveryPhase, Severity, Verdict, Violation, When};

pub(crate) const ENTRY: RegistryEntry = RegistryEntry {
    property: Property {
        about: "A stated share of all operations succeeds, also during faults.",
        severity: Severity::NoAnswer,
        is_required: false,
        category: Category::Performance,
        ..Property::new("availability", When::Eventually)
    },
    applies_to: AppliesTo::ScenariosWithKey(ScenarioKey::Availability),
    interest: Interest::HISTORY.and(Interest::FAULTS),
    source: "Gilbert and Lynch 2002, section 2.2; Maelstrom's option `--availability`",
    needs: "the history",
    build: Build::Once(new_checker::<Availability>),
};

/// Counts the operations that were invoked before the recovery phase, and have ended.
#[derive(Debug, Default)]
struct Availability {
    has_load_ended: bool,
    pending: SortedSet<RequestId>,
    ended: u64,
    unsuccessful: u64,
    first_unsuccessful: Option<(Event, RequestId)>,
}

impl BuiltInChecker for Availability {
    fn observe(&mut self, event: &Event, _: &RunState) -> Result<(), Violation> {
        match &event.fact {
            Fact::PhaseBegan(Stage::Recovery) => self.has_load_ended = true,
            Fact::History(history) if history.phase == Phase::Invoke => {
                let is_part_of_load = !self.has_load_ended;
                if is_part_of_load {
                    self.pending.insert(history.request);
                }
            }
            Fact::History(history) if self.pending.remove(&history.request) => {
                self.ended += 1;
                if history.phase != Phase::Ok {
                    self.unsuccessful += 1;
                    self.first_unsuccessful.get_or_insert_with(|| (event.clone(), history.request));
                }
            }
            _ => {}
        }
        Ok(())
    }

    fn finish(&mut self, end: Instant, run: &RunState) -> Verdict {
        let required = match run.options.availability {
            Some(required) if self.ended > 0 => required,
            _ => return Verdict::Vacuous("no operation ended".into()),
        };
        let Some((first, request)) = &self.first_unsuccessful else { return Verdict::Ok };

        // Compare integers, so that a share of exactly the requirement passes.
        let required_ppm = (required.as_f64() * 1e6).round() as u64;
        let succeeded = self.ended - self.unsuccessful;
        if succeeded * 1_000_000 >= self.ended * required_ppm {
            return Verdict::Ok;
        }

        // If all must succeed, the first one that does not is the whole proof.
        let (at, required) = match required_ppm {
            1_000_000 => (first.at, "all must".to_owned()),
            _ => (end, format!("{} % must", f64::from(required_ppm as u32) / 1e4)),
        };
        let unsuccessful = with_thousands_separators(self.unsuccessful);
        let all = count_of(self.ended, "operation");
        let message = format!("{unsuccessful} of {all} did not succeed, but {required}");
        Verdict::Violation(Violation::new(at, message).because(first).about(*request))
    }
}

/// The time after its start, or after a fault, in which a system may refuse requests: it may be
/// electing a leader.
const READY_WITHIN: Duration = Duration::from_secs(5);

/// The number of failures that prove a function broken, if conflicts can cause them. A few may be
/// a coincidence.
const FAILURES_MIN: u64 = 30;

/// The outcomes of all calls of one function.
#[derive(Debug, Default)]
struct Calls {
    ended: u64,
    has_succeeded: bool,
    /// Whether a call has failed because of the state. Then the function is served, though other
    /// calls may time out.
    has_conflict: bool,
    /// The calls that did not succeed, though neither a fault nor the start of the system was
    /// recent.
    unexplained_failures: u64,
    first_unexplained_failure: Option<(Event, RequestId)>,
}

impl Calls {
    /// The end of a call that shows the function to be broken, if it has never succeeded. If calls
    /// fail by conflicts, as a CAS does, it takes `FAILURES_MIN` failures to rule out chance.
    fn proof(&self) -> Option<&(Event, RequestId)> {
        if self.has_conflict && self.unexplained_failures < FAILURES_MIN {
            return None;
        }
        self.first_unexplained_failure.as_ref()
    }
}

/// Checks that each function that clients call succeeds at least once. If all its calls fell into a
/// fault or the start of the system, the verdict is *unknown*.
#[derive(Debug, Default)]
pub struct EachFunctionSucceeds {
    recovery: RecoveryPhase,
    functions: SortedMap<FunctionName, Calls>,
}

impl EachFunctionSucceeds {
    /// Counts the end of a call for its function. A failure is held against the function only if
    /// all nodes are up, and no fault or start was recent.
    fn on_completion(&mut self, history: &HistoryEvent, event: &Event) {
        let ready_at = |since: Instant| since.max(self.recovery.last_node_back()) + READY_WITHIN;
        let may_be_unavailable = self.recovery.is_any_node_away()
            || self.recovery.fault_free_since().is_none_or(|since| event.at < ready_at(since));

        let function = history.operation.function;
        let fails = function.definition().fails;
        // Even a healthy system may always reject some functions, so their errors show nothing.
        let is_error = history.phase != Phase::Ok && history.ended_by != EndedBy::Timeout;
        if fails == Fails::Freely && is_error {
            return;
        }

        let calls = self.functions.entry(function).or_default();
        calls.ended += 1;
        calls.has_succeeded |= history.phase == Phase::Ok;
        let is_failure_answer = history.phase == Phase::Fail && history.ended_by == EndedBy::Answer;
        calls.has_conflict |= is_failure_answer && fails == Fails::OnConflict;

        if !calls.has_succeeded && !may_be_unavailable {
            calls.unexplained_failures += 1;
            calls.first_unexplained_failure.get_or_insert_with(|| (event.clone(), history.request));
        }
    }
}

impl Checker for EachFunctionSucceeds {
    fn property(&self) -> Property {
        Property {
            about: "Each function that clients call succeeds at least once.",
            ..Property::new("each-function-succeeds", When::Always)
        }
    }

    fn interest(&self) -> Interest {
        Interest::HISTORY.and(Interest::FAULTS)
    }

    fn observe(&mut self, event: &Event) -> Result<(), Violation> {
        self.recovery.observe(event);
        if let Fact::History(history) = &event.fact
            && history.phase != Phase::Invoke
        {
            self.on_completion(history, event);
        }
        Ok(())
    }

    fn finish(&mut self, end: Instant) -> Verdict {
        // Of the functions that never succeeded, prefer one that is proven to be broken.
        let unsuccessful = self.functions.iter().filter(|(_, calls)| !calls.has_succeeded);
        let Some((function, calls)) = unsuccessful.min_by_key(|(_, calls)| calls.proof().is_none())
        else {
            return Verdict::ok_if(!self.functions.is_empty(), "no operation ended");
        };

        let message = format!("`{function}` never succeeded in {}", count_of(calls.ended, "call"));
        match calls.proof() {
            Some((event, request)) => {
                Verdict::Violation(Violation::new(end, message).because(event).about(*request))
            }
            None => Verdict::Unknown(format!("{message}, which may be bad luck; run for longer")),
        }
    }
}

#[cfg(test)]
mod tests {
    use elara_base::history::{Operation, functions};
    use elara_base::primitives::random::Probability;

    use super::*;
    use crate::CheckerOptions;
    use crate::testing::{Script, assert_ok, assert_unknown, assert_violation, read, write};
    use elara_base::trace::FaultKind;

    fn availability(script: &Script, per_million: u64) -> Verdict {
        let availability = Some(Probability::per_million(per_million));
        script
            .check_with("availability", &CheckerOptions { availability, ..CheckerOptions::new(3) })
    }

    fn each_function(script: &Script) -> Verdict {
        let mut checker = EachFunctionSucceeds::default();
        for event in script.events() {
            assert_eq!(Checker::observe(&mut checker, event), Ok(()));
        }

        Checker::finish(&mut checker, Instant::MAX)
    }

    #[test]
    fn the_share_of_successes_must_reach_the_stated_one() {
        let half = Script::new().invoke(1, read()).ok(1, 1).invoke(1, write(1)).info(1);

        assert_ok(&availability(&half, 500_000));
        assert_violation(
            &availability(&half, 505_000),
            "1 of 2 operations did not succeed, but 50.5 % must",
        );
        assert_violation(&availability(&half, 1_000_000), "but all must");
    }

    #[test]
    fn final_reads_do_not_count() {
        let script = Script::new().invoke(1, write(1)).info(1).recovery_phase();
        assert_violation(&availability(&script.invoke(2, read()).ok(2, 1), 500_000), "1 of 1");
    }

    #[test]
    fn a_function_that_never_succeeds_is_broken_unless_it_had_no_chance() {
        let fails = |script: Script| script.invoke(1, write(1)).info(1);
        let late = fails(Script::new().at(5_000));
        assert_violation(&each_function(&late), "`write` never succeeded in 1 call");
        assert_ok(&each_function(&late.invoke(2, write(2)).ok(2, 2)));

        assert_unknown(&each_function(&fails(Script::new())), "bad luck");
        assert_unknown(
            &each_function(&fails(Script::new().fault(FaultKind::Partition).at(9_000))),
            "bad luck",
        );
    }

    #[test]
    fn a_few_conflicts_prove_nothing() {
        let conflicts = |count| {
            let cas = Operation::new(functions::CAS, 1, 1);
            (0..count)
                .fold(Script::new().at(5_000), |script, _| script.invoke(1, cas.clone()).fail(1))
        };

        assert_unknown(&each_function(&conflicts(FAILURES_MIN - 1)), "bad luck");
        assert_violation(&each_function(&conflicts(FAILURES_MIN)), "`cas` never succeeded");

        let with_timeout = conflicts(3).invoke(2, Operation::new(functions::CAS, 1, 1)).info(2);
        assert_unknown(&each_function(&with_timeout), "bad luck");
    }
}
