//! **Progress**: once the faults and the load are over, the system serves its clients again.
//!
//! The evidence comes from the recovery phase. There, clients repeat each pending operation until
//! it is answered, and each final read and each probe until it *succeeds*. A probe is an update
//! with a fresh value; there is one for each kind of update, on each key and from each client. A
//! client that has had no success within the limit `recovery` gives up, and this checker reports
//! what it was trying to do.
//!
//! Not covered: speed, and starvation under load (see `service-level`).

use elara_base::history::{EndedBy, FunctionName, HistoryEvent, Phase};
use elara_base::primitives::ids::ClientId;
use elara_base::primitives::sorted::SortedMap;
use elara_base::primitives::text::Text;
use elara_base::primitives::time::Instant;
use elara_base::trace::{Event, Fact, FaultKind, Interest, Milestone};
use elara_base::words::operations::noun;
use elara_base::words::{count_of, format_duration};

use crate::checker_set::BuiltInChecker;
use crate::registry::{AppliesTo, Build, RegistryEntry, new_checker};
use crate::run_state::RunState;
use crate::{Evidence, Property, Severity, Verdict, Violation, When};

pub(crate) const ENTRY: RegistryEntry = RegistryEntry {
    property: Property {
        about: "After the faults, every operation is answered, and each kind of update succeeds.",
        severity: Severity::NoAnswer,
        is_required: false,
        ..Property::new("progress", When::Eventually)
    },
    applies_to: AppliesTo::MostSystems,
    interest: Interest::HISTORY.and(Interest::FAULTS),
    source: "Alpern and Schneider 1985; Dwork, Lynch and Stockmeyer 1988, section 1",
    needs: "the history",
    build: Build::Once(new_checker::<Progress>),
};

/// The calls of one function by one client, since the last one that succeeded.
#[derive(Clone, Debug)]
struct Attempts {
    count: u64,
    /// The invocation of the first.
    first: HistoryEvent,
    /// The end of the latest that has ended.
    last_end: Option<HistoryEvent>,
    /// Whether they have ended for different reasons.
    reasons_differ: bool,
}

impl Attempts {
    /// Whether the last attempt may have failed for a good reason: a node has rejected an update
    /// that no workload defines. elara cannot tell whether the state allows such an update.
    fn may_rightly_fail(&self) -> bool {
        self.last_end.as_ref().is_some_and(|end| {
            end.phase == Phase::Fail
                && end.ended_by == EndedBy::Answer
                && !end.operation.function.is_defined()
                && !end.operation.is_read()
        })
    }
}

/// Checks that no client gives up in the recovery phase.
#[derive(Debug, Default)]
struct Progress {
    attempts: SortedMap<(ClientId, FunctionName), Attempts>,
    /// Whether each function that was called in the recovery phase has succeeded there.
    has_succeeded: SortedMap<FunctionName, bool>,
    has_clock_fault: bool,
    /// The verdict on the first client that has given up.
    unserved: Option<Verdict>,
}

impl Progress {
    /// Counts a client's attempts at a function. A success resets the count, and before the
    /// recovery phase any end does. It also records which functions have succeeded in that phase.
    fn on_operation(&mut self, event: &HistoryEvent, run: &RunState) {
        let function = event.operation.function;
        let key = (event.client, function);
        let is_recovering = run.recovery.has_begun();

        if event.phase == Phase::Invoke {
            let first = || Attempts {
                count: 0,
                first: event.clone(),
                last_end: None,
                reasons_differ: false,
            };
            self.attempts.entry(key).or_insert_with(first).count += 1;
        } else if event.is_served() || !is_recovering {
            self.attempts.remove(&key);
        } else if let Some(attempts) = self.attempts.get_mut(&key) {
            let earlier = attempts.last_end.replace(event.clone());
            attempts.reasons_differ |= earlier.is_some_and(|end| end.reason != event.reason);
        }

        // An update must succeed once it is invoked in the recovery phase. A read counts only if it
        // succeeds: a failed read of the load is not repeated, and may have no final read.
        let is_new_update = event.phase == Phase::Invoke && !event.operation.is_read();
        if is_recovering && (is_new_update || event.is_served()) {
            *self.has_succeeded.entry(function).or_default() |= event.is_served();
        }
    }

    /// The verdict on a client that gives up now.
    fn verdict_on_unserved(&self, client: ClientId, now: Instant, run: &RunState) -> Verdict {
        // Between its attempts, a client may call other functions that could make them succeed. So
        // blame the function that it has tried most often.
        let own = self.attempts.values().filter(|attempts| attempts.first.client == client);
        let Some(attempts) = own.max_by_key(|attempts| (attempts.count, attempts.first.at)) else {
            return Verdict::Unknown(format!(
                "the final operations of {client} succeed, but never end"
            ));
        };

        let HistoryEvent { at, request, ref operation, .. } = attempts.first;
        let calls = count_of(attempts.count, "call");
        if attempts.may_rightly_fail() {
            return Verdict::Unknown(format!(
                "`{}` fails in {calls} after the faults; if it may, answer with a value instead, \
                 or define it in a workload with `Fails::Freely`",
                operation.function
            ));
        }

        let waited = format_duration(now.since(at));
        let text =
            Text::quotation(format!("invokes {operation}: no success in {waited} ({calls})"));
        let violation = Violation::new(now, self.describe(attempts, run)).about(request);
        Verdict::Violation(violation.because(Evidence::quoting(at, client, text).about(request)))
    }

    /// The sentence about an operation that never succeeds. Reports print it, and the scenario's
    /// list of `known` failures matches it.
    fn describe(&self, attempts: &Attempts, run: &RunState) -> Text {
        let is_clock_wrong = self.has_clock_fault && !run.options.corrects_clocks;
        let except_clocks = if is_clock_wrong { " but those of clocks" } else { "" };
        let lasting_faults = run.recovery.lasting_faults();
        let though = match lasting_faults {
            Some(_) => "though enough nodes are up and connected".to_owned(),
            None => format!("though all faults{except_clocks} are over"),
        };

        // An explanation shows the first attempt, so say if this reason is from another one.
        let last = if attempts.reasons_differ { ", in its last attempt" } else { "" };
        let outcome = match attempts.last_end.as_ref().map(|end| (end.phase, end.reason)) {
            None => format!("never gets a result, {though}"),
            Some((Phase::Fail, reason)) => format!("fails, {though}: {reason}{last}"),
            Some((_, reason)) => format!("has an unknown outcome, {though}: {reason}{last}"),
        };

        let HistoryEvent { client, operation, .. } = &attempts.first;
        let text =
            Text::from(format!("{client}'s ")).quote(format!("{} {outcome}", noun(operation)));
        match lasting_faults {
            Some(faults) => text.then(format!("; {faults}")),
            None => text,
        }
    }
}

impl BuiltInChecker for Progress {
    fn observe(&mut self, event: &Event, run: &RunState) -> Result<(), Violation> {
        match &event.fact {
            Fact::FaultBegan { kind: FaultKind::Clock, .. } => self.has_clock_fault = true,
            Fact::History(history) => self.on_operation(history, run),
            // A client gives up. The first violation stands; an unknown verdict may be replaced.
            Fact::Recovery(Milestone::Unserved(client))
                if !self.unserved.as_ref().is_some_and(Verdict::is_violation) =>
            {
                self.unserved = Some(self.verdict_on_unserved(*client, event.at, run));
            }
            _ => {}
        }
        Ok(())
    }

    fn finish(&mut self, _: Instant, _: &RunState) -> Verdict {
        if let Some(verdict) = self.unserved.take() {
            return verdict;
        }

        // An update that only follows reads has no probe, such as the commit of a consumer.
        if let Some((function, _)) = self.has_succeeded.iter().find(|(_, succeeded)| !**succeeded) {
            return Verdict::Unknown(format!("`{function}` has never succeeded after the faults"));
        }

        let reason = "no operation was sent in the recovery phase (`\"checks\": \"safety\"` skips \
            this checker)";
        Verdict::ok_if(!self.has_succeeded.is_empty(), reason)
    }
}

#[cfg(test)]
mod tests {
    use elara_base::history::Operation;

    use super::*;
    use crate::testing::{Script, assert_ok, assert_unknown, assert_violation, read, write};

    fn check(script: &Script) -> Verdict {
        script.check("progress")
    }

    fn recovery() -> Script {
        Script::new().at(100).recovery_phase()
    }

    #[test]
    fn a_success_is_progress_however_late_it_comes() {
        let late = recovery().invoke(1, write(1)).fail(1).invoke(1, write(2)).at(900_000).ok(1, 2);
        assert_ok(&check(&late));
    }

    #[test]
    fn a_client_that_gives_up_is_a_violation_about_its_first_attempt() {
        let hangs = Script::new().invoke(1, read()).at(100).recovery_phase().at(5_000).unserved(1);
        assert_violation(&check(&hangs), "never gets a result, though all faults are over");
        assert_violation(&check(&hangs), "no success in 5 s (1 call)");

        let fails = recovery().invoke(1, read()).fail(1).invoke(1, write(1)).ok(1, 1);
        let fails = fails.invoke(1, read()).fail(1).unserved(1);
        assert_violation(&check(&fails), "fails, though all faults are over");
        assert_violation(&check(&fails), "(2 calls)");
    }

    #[test]
    fn the_message_says_if_only_the_last_attempt_has_ended_for_its_reason() {
        let first = recovery().invoke(1, read()).fail_because(1, "no leader");
        let script = first.invoke(1, read()).fail_because(1, "no room").unserved(1);
        assert_violation(&check(&script), "no room, in its last attempt");
    }

    #[test]
    fn a_function_of_which_only_the_name_is_known_may_be_right_to_fail_but_not_to_hang() {
        let invoked = recovery().invoke(1, Operation::new("sell", 1, 1));
        assert_unknown(&check(&invoked.clone().fail(1).unserved(1)), "`sell` fails in 1 call");
        assert_violation(&check(&invoked.unserved(1)), "never gets a result");
    }

    #[test]
    fn an_update_that_never_succeeds_is_no_evidence_even_if_nobody_repeats_it() {
        let script = recovery().invoke(1, read()).ok(1, 5).invoke(1, write(1)).fail(1);
        assert_unknown(&check(&script), "`write` has never succeeded");
    }

    #[test]
    fn the_message_mentions_a_minority_that_stays_unavailable() {
        let mentions_minority = |script: Script| {
            let verdict = check(&script.invoke(1, read()).unserved(1));
            let Verdict::Violation(found) = verdict else { panic!("not {verdict:?}") };
            let mentions_cut = found.message.contains("lasts for ever");
            assert_ne!(mentions_cut, found.message.contains("all faults are over"));
            mentions_cut
        };
        assert!(mentions_minority(recovery().left_cut_off(1, 0)));
        assert!(!mentions_minority(recovery().left_cut_off(1, 0).fault_ends(0)));
        assert!(!mentions_minority(recovery().at(105).exit(1, "out of memory")));
    }

    #[test]
    fn operations_before_the_recovery_phase_are_no_evidence() {
        let script = Script::new().invoke(1, read()).ok(1, 5).recovery_phase();
        assert_unknown(&check(&script), "no operation was sent");
    }
}
