//! **Service level**: clients are answered as fast, and as often, as the scenario promises.
//!
//! Some patterns add no correctness, but save messages, syncs or round trips. Without them a system
//! is still correct, but too slow for its load. Time is virtual, so the scenario must define the
//! cost of messages and disk operations.
//!
//! Unless they have a fixed rate, waiting clients send few operations, so an outage hardly changes
//! the share of slow answers. The longest outage of the run's [metrics](crate::metrics) therefore
//! has a limit of its own. An outage that outlasts the load passes only if it is seen to end
//! in time.
//!
//! Each operation that is due in the window of the metrics counts. Refused and abandoned operations
//! count as unanswered, and so do answers that leave the outcome unknown.

use std::time::Duration;

use elara_base::history::{HistoryEvent, Lateness, Phase};
use elara_base::primitives::ids::{ClientId, RequestId};
use elara_base::primitives::random::Probability;
use elara_base::primitives::sorted::SortedMap;
use elara_base::primitives::time::Instant;
use elara_base::trace::{Event, Fact, Interest};
use elara_base::words::format_duration;

use crate::checker_set::BuiltInChecker;
use crate::metrics::{TimeSpan, is_answer};
use crate::options::{ScenarioKey, ServiceLevel};
use crate::registry::{AppliesTo, Build, RegistryEntry, new_checker};
use crate::run_state::RunState;
use crate::{Category, Evidence, Property, Severity, Verdict, Violation, When};

pub(crate) const ENTRY: RegistryEntry = RegistryEntry {
    property: Property {
        about: "Operations are answered as fast, and as often, as the scenario promises.",
        severity: Severity::NoAnswer,
        relies_on_disks: false,
        is_required: false,
        category: Category::Performance,
        ..Property::new("service-level", When::Eventually)
    },
    applies_to: AppliesTo::ScenariosWithKey(ScenarioKey::ServiceLevel),
    interest: Interest::HISTORY.and(Interest::FAULTS),
    source: "DeCandia et al. 2007, section 2.2; Little 1961",
    needs: "the history, and `service-level` in the scenario",
    build: Build::Once(new_checker::<ServiceLevelChecker>),
};

/// Checks the share of operations that are answered in time, and the throughput.
#[derive(Debug, Default)]
struct ServiceLevelChecker {
    started_at: Option<Instant>,
    pending: SortedMap<ClientId, HistoryEvent>,
    in_time: u64,
    answered: u64,
    invoked: u64,
    slowest: Option<SlowOperation>,
}

/// An operation that may be the evidence of a violation.
#[derive(Debug)]
struct SlowOperation {
    latency: Duration,
    request: RequestId,
    evidence: Evidence,
}

impl ServiceLevelChecker {
    /// Counts the end of an operation that was due in the window. Its latency runs from the time at
    /// which it was due, so it includes the wait of a client that had fallen behind.
    fn on_completion(&mut self, event: &HistoryEvent, run: &RunState) {
        let is_answer = is_answer(event);
        let Some(invocation) = self.pending.remove(&event.client) else { return };
        let latency = event.at.since(invocation.due());
        // The throughput is measured only until the recovery phase begins.
        self.answered += u64::from(is_answer && run.recovery.phase_began().is_none());
        let is_in_time =
            is_answer && run.options.service_level.is_some_and(|level| latency <= level.within);
        self.in_time += u64::from(is_in_time);

        if self.slowest.as_ref().is_none_or(|slowest| latency > slowest.latency) {
            self.slowest = Some(SlowOperation {
                latency,
                request: invocation.request,
                evidence: evidence(&invocation, &format!("took {latency:.1?}")),
            });
        }
    }

    /// Whether the operation is due between the start of the service and the recovery phase.
    fn is_in_window(&self, invocation: &HistoryEvent, run: &RunState) -> bool {
        self.started_at.is_some_and(|start| start <= invocation.due())
            && run.recovery.phase_began().is_none_or(|recovery| invocation.due() < recovery)
    }

    /// The slowest operation, counting those that are still pending at `end`.
    fn take_slowest(&mut self, end: Instant) -> SlowOperation {
        let oldest_pending = self.pending.values().min_by_key(|invocation| invocation.due());
        let unanswered = oldest_pending.map(|invocation| SlowOperation {
            latency: end.since(invocation.due()),
            request: invocation.request,
            evidence: evidence(invocation, "no answer"),
        });

        let candidates = self.slowest.take().into_iter().chain(unanswered);
        candidates.max_by_key(|operation| operation.latency).expect("an operation was invoked")
    }
}

/// The invocation of a slow operation as evidence. `outcome` ends the clause: `no answer`.
fn evidence(invocation: &HistoryEvent, outcome: &str) -> Evidence {
    let HistoryEvent { at, client, request, operation, lateness: Lateness(late), .. } = invocation;
    let late =
        if late.is_zero() { String::new() } else { format!(", {late:.1?} after it was due") };
    Evidence::at(*at, *client, format_args!("invokes {operation}{late}: {outcome}")).about(*request)
}

/// The violation of the limit for outages.
fn long_outage(outage: TimeSpan, limit: Duration, end: Instant) -> Violation {
    let from = outage.start();
    let to = outage.end();
    let at_least = if outage.is_unfinished { "at least " } else { "" };
    let message = format!(
        "no operation succeeded for {at_least}{}; the limit is {}",
        format_duration(outage.length()),
        format_duration(limit)
    );
    Violation::new(end, message).because(format!("{from} to {to}: no operation succeeds"))
}

impl BuiltInChecker for ServiceLevelChecker {
    fn observe(&mut self, event: &Event, run: &RunState) -> Result<(), Violation> {
        // The window of the metrics decides what counts. If its start moves, count from zero again.
        let started_at = run.meter.service.start;
        if started_at != self.started_at {
            *self = Self { started_at, ..Self::default() };
        }

        match &event.fact {
            Fact::History(history) if history.phase != Phase::Invoke => {
                self.on_completion(history, run);
            }
            Fact::History(history) if self.is_in_window(history, run) => {
                self.invoked += 1;
                self.pending.insert(history.client, (**history).clone());
            }
            _ => {}
        }
        Ok(())
    }

    /// Checks the promises in this order: the longest outage, the share of operations that were
    /// answered in time, and the throughput.
    fn finish(&mut self, end: Instant, run: &RunState) -> Verdict {
        let (started_at, promised) = match self.started_at.zip(run.options.service_level) {
            Some(both) if self.invoked > 0 => both,
            _ => return Verdict::Vacuous("no operation was invoked after the first answer".into()),
        };
        let ServiceLevel { within, share, per_second, outage } = promised;

        if let Some(longest) = run.meter.service.longest_outage(end)
            && let Some(limit) = outage
            && longest.length() > limit
        {
            return Verdict::Violation(long_outage(longest, limit, end));
        }

        // Operations that were due, but that a busy client never invoked, count as late.
        let invoked = self.invoked + run.meter.service.missed_before_recovery;
        let in_time = self.in_time;
        let duration = run.recovery.phase_began().unwrap_or(end).since(started_at);
        let answers_min = duration.as_secs_f64() * per_second as f64;

        let message = if (in_time as f64) < share.as_f64() * invoked as f64 {
            let percent = 100.0 * share.as_f64();
            // Any share below 100 % allows a slow operation, in a run that is long enough. So a
            // single one proves nothing if this run is too short to allow it.
            let tolerates_none = (1.0 - share.as_f64()) * (invoked as f64) < 1.0;
            let is_outlier = in_time > 0 && in_time + 1 == invoked;
            if is_outlier && tolerates_none && share != Probability::ALWAYS {
                return Verdict::Unknown(format!(
                    "1 of {invoked} operations was late, which are too few to judge a share of \
                     {percent:.1} %; raise `duration`, or set `share` to 1"
                ));
            }
            format!(
                "{in_time} of {invoked} operations were answered within {within:?}; the target is \
                 {percent:.1} %"
            )
        } else if (self.answered as f64) < answers_min {
            let answered = self.answered;
            let duration = format_duration(duration);
            format!(
                "{answered} operations were answered in {duration}, not {per_second} per second"
            )
        } else if let Some(limit) = outage
            && let Some(doubt) = run.meter.service.doubt_about_outage(limit, end)
        {
            return Verdict::Unknown(format!(
                "an outage was open at the end of the load, and {doubt}; raise `duration`"
            ));
        } else {
            return Verdict::Ok;
        };

        let SlowOperation { request, evidence, .. } = self.take_slowest(end);
        Verdict::Violation(Violation::new(end, message).because(evidence).about(request))
    }
}

#[cfg(test)]
mod tests {
    use elara_base::history::EndedBy;
    use elara_base::primitives::random::Probability;

    use elara_base::trace::FaultKind;

    use super::*;
    use crate::CheckerOptions;
    use crate::testing::{Script, assert_ok, assert_unknown, assert_violation, read, write};

    /// Half of the operations within 10 ms, 50 per second, and no outage above 90 ms.
    fn check(script: &Script) -> Verdict {
        let share = Probability::per_million(500_000);
        let within = Duration::from_millis(10);
        let outage = Some(Duration::from_millis(90));
        let promised = ServiceLevel { within, share, per_second: 50, outage };
        let options = CheckerOptions { service_level: Some(promised), ..CheckerOptions::new(3) };
        script.check_with("service-level", &options)
    }

    /// The service starts at 100 ms.
    fn served() -> Script {
        Script::new().invoke(1, read()).at(100).ok(1, 5)
    }

    #[test]
    fn fast_and_frequent_answers_are_as_promised() {
        let script = served().at(110).invoke(1, read()).at(120).ok(1, 5);
        assert_ok(&check(&script.at_once().recovery_phase()));
    }

    #[test]
    fn too_many_slow_answers_are_a_violation() {
        let script = served().at(110).invoke(1, read()).at(120).ok(1, 5);
        let one_slow = script.at(121).invoke(1, read()).at(132).ok(1, 5);
        assert_ok(&check(&one_slow.clone().at(140).recovery_phase()));

        let two_slow =
            one_slow.at(133).invoke(1, write(1)).at(145).ok(1, 5).at_once().recovery_phase();
        assert_violation(
            &check(&two_slow),
            "1 of 3 operations were answered within 10ms; the target is 50.0 %",
        );
        assert_violation(&check(&two_slow), "c1 invokes write k1 1: took 12.0ms");
    }

    #[test]
    fn too_few_answers_are_a_violation() {
        let script = served().at(110).invoke(1, read()).at(120).ok(1, 5).at(150).recovery_phase();
        assert_violation(&check(&script), "1 operations were answered in 50 ms, not 50 per second");
    }

    /// Twenty fast answers, and then no client is answered for a while; clients give up and invoke
    /// new operations.
    fn outage(millis: u64) -> Script {
        let fast =
            |script: Script, n: u64| script.at(101 + n).invoke(1, read()).at(102 + n).ok(1, 5);
        let script = (0..20).fold(served(), |script, n| fast(script, 2 * n)).at(150);
        let script = script.invoke(1, read()).at(170).info(1).invoke(11, read());
        script.at(140 + millis).ok(11, 5).at_once().recovery_phase()
    }

    #[test]
    fn an_outage_is_a_violation_although_most_answers_are_fast() {
        assert_ok(&check(&outage(90)));
        assert_violation(
            &check(&outage(91)),
            "no operation succeeded for 91 ms; the limit is 90 ms",
        );
    }

    #[test]
    fn refusals_and_missing_answers_do_not_count_as_answers() {
        let refused = served().at(110).invoke(1, read());
        let refused = refused.gives_up(1, Phase::Fail, EndedBy::Refusal);
        assert_violation(&check(&refused), "0 of 1 operations");
        assert_violation(&check(&served().at(110).invoke(1, read()).at(190)), "0 of 1 operations");
    }

    #[test]
    fn the_recovery_phase_is_not_checked() {
        let script = served().recovery_phase().at(110).invoke(1, read()).at(200).ok(1, 5);
        assert_unknown(&check(&script), "no operation was invoked after the first answer");
    }

    #[test]
    fn the_service_starts_with_a_fault_that_comes_before_the_first_answer() {
        let down = Script::new().fault(FaultKind::Crash).invoke(1, read()).invoke(2, read());
        assert_violation(&check(&down.at(15).ok(1, 5).ok(2, 5)), "0 of 2 operations");
    }
}
