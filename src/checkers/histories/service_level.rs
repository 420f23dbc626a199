//! **Service level**: clients are answered as fast, and as often, as the scenario promises.
//!
//! Some patterns add no correctness, but save messages, syncs or round trips. Without them a system is still correct, but too
//! slow for its load. Time is virtual, so the scenario must define the cost of messages and disk operations.
//!
//! Waiting clients send few operations, so an outage hardly changes the share of slow answers. Outages therefore have a separate
//! limit: the longest time in which a client waited and no client was answered.
//!
//! The service starts with the first answer. From then until the quiet phase, each invoked operation counts. Refused and
//! abandoned operations count as unanswered, and so do answers that leave the outcome unknown.

use std::time::Duration;

use elara_base::history::{EndedBy, HistoryEvent, Operation, Phase};
use elara_base::primitives::ids::{ClientId, RequestId};
use elara_base::primitives::sorted::SortedMap;
use elara_base::primitives::time::Instant;
use elara_base::trace::{Event, Fact, Interest};

use crate::checker_set::BuiltInChecker;
use crate::options::{ScenarioKey, ServiceLevel};
use crate::registry::{AppliesTo, Build, RegistryEntry, new_checker};
use crate::run_state::RunState;
use crate::{Evidence, Property, Severity, Verdict, Violation, When};

pub(crate) const ENTRY: RegistryEntry = RegistryEntry {
    property: Property {
        name: "service-level",
        about: "Operations are answered as fast, and as often, as the scenario promises.",
        when: When::Eventually,
        severity: Severity::NoAnswer,
        relies_on_disks: false,
        needs_final_reads: false,
        is_required: false,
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
    first_answer_at: Option<Instant>,
    quiet_phase_at: Option<Instant>,
    pending: SortedMap<ClientId, (Instant, RequestId, Operation)>,
    in_time: u64,
    answered: u64,
    invoked: u64,
    /// The slowest operation and its duration.
    slowest: Option<(Duration, RequestId, Evidence)>,
    /// The start of the current outage: a client has been waiting since then, and no client was answered.
    outage_since: Option<Instant>,
    /// The duration and the start.
    longest_outage: (Duration, Instant),
}

impl ServiceLevelChecker {
    fn on_completion(&mut self, event: &HistoryEvent, run: &RunState) {
        let is_answer = event.ended_by == EndedBy::Answer && event.phase != Phase::Info;
        let pending = self.pending.remove(&event.client);
        if is_answer {
            self.first_answer_at.get_or_insert(event.at);
            self.end_outage(event.at);
        }
        let Some((since, request, operation)) = pending else { return };
        let latency = event.at.since(since);
        self.answered += u64::from(is_answer && self.quiet_phase_at.is_none());
        let is_in_time =
            is_answer && run.options.service_level.is_some_and(|level| latency <= level.within);
        self.in_time += u64::from(is_in_time);
        if self.slowest.as_ref().is_none_or(|(longest, ..)| latency > *longest) {
            let text = format_args!("invokes {operation}: took {latency:?}");
            self.slowest =
                Some((latency, request, Evidence::at(since, event.client, text).about(request)));
        }
    }

    /// Ends the current outage, if there is one. The next one may start at once.
    fn end_outage(&mut self, at: Instant) {
        if let Some(since) = self.outage_since.take() {
            self.longest_outage = self.longest_outage.max((at.since(since), since));
        }
        self.outage_since =
            (!self.pending.is_empty() && self.quiet_phase_at.is_none()).then_some(at);
    }
}

impl BuiltInChecker for ServiceLevelChecker {
    fn observe(&mut self, event: &Event, run: &RunState) -> Result<(), Violation> {
        match &event.fact {
            Fact::PhaseBegan("quiet") => {
                self.quiet_phase_at = Some(event.at);
                self.end_outage(event.at);
            }
            Fact::History(history) if history.phase != Phase::Invoke => {
                self.on_completion(history, run);
            }
            Fact::History(history)
                if self.first_answer_at.is_some() && self.quiet_phase_at.is_none() =>
            {
                self.invoked += 1;
                self.outage_since.get_or_insert(event.at);
                let operation = (event.at, history.request, history.operation.clone());
                self.pending.insert(history.client, operation);
            }
            _ => {}
        }
        Ok(())
    }

    fn finish(&mut self, end: Instant, run: &RunState) -> Verdict {
        let (Some(first_answer_at), Some(promised)) =
            (self.first_answer_at.filter(|_| self.invoked > 0), run.options.service_level)
        else {
            return Verdict::Vacuous("no operation was invoked after the first answer".into());
        };
        if self.quiet_phase_at.is_none() {
            self.end_outage(end);
        }
        let ServiceLevel { within, share, per_second, outage } = promised;
        let (longest, since) = self.longest_outage;
        if outage.is_some_and(|limit| longest > limit) {
            let message = format!("clients waited for {longest:?}, and no client was answered");
            let evidence = format!("{since} to {}: no answer to any client", since + longest);
            return Verdict::Violation(Violation::new(end, message).because(evidence));
        }
        let (invoked, in_time) = (self.invoked, self.in_time);
        let duration = self.quiet_phase_at.unwrap_or(end).since(first_answer_at);
        let answers_min = duration.as_secs_f64() * per_second as f64;
        let message = if (in_time as f64) < share.as_f64() * invoked as f64 {
            let percent = 100.0 * share.as_f64();
            format!(
                "{in_time} of {invoked} operations were answered within {within:?}; the target is {percent:.1} %"
            )
        } else if (self.answered as f64) < answers_min {
            let answered = self.answered;
            format!(
                "{answered} operations were answered in {duration:?}, not {per_second} per second"
            )
        } else {
            return Verdict::Ok;
        };
        let waiting = self.pending.iter().min_by_key(|(_, (since, ..))| *since);
        let waiting = waiting.map(|(client, (since, request, operation))| {
            let text = format_args!("invokes {operation}: no answer");
            (end.since(*since), *request, Evidence::at(*since, *client, text).about(*request))
        });
        let slowest =
            self.slowest.take().into_iter().chain(waiting).max_by_key(|(latency, ..)| *latency);
        let (_, request, slowest) = slowest.expect("an operation was invoked");
        Verdict::Violation(Violation::new(end, message).because(slowest).about(request))
    }
}

#[cfg(test)]
mod tests {
    use elara_base::primitives::random::Probability;

    use super::*;
    use crate::CheckerOptions;
    use crate::testing::{Script, assert_ok, assert_unknown, assert_violation, read, write};

    /// Half of the operations within 10 ms, 50 per second, and no outage above 90 ms.
    fn check(script: &Script) -> Verdict {
        let share = Probability::per_million(500_000);
        let (within, outage) = (Duration::from_millis(10), Some(Duration::from_millis(90)));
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
        assert_ok(&check(&script.at_once().phase("quiet")));
    }

    #[test]
    fn too_many_slow_answers_are_a_violation() {
        let script = served().at(110).invoke(1, read()).at(120).ok(1, 5);
        let one_slow = script.at(121).invoke(1, read()).at(132).ok(1, 5);
        assert_ok(&check(&one_slow.clone().at(140).phase("quiet")));
        let two_slow =
            one_slow.at(133).invoke(1, write(1)).at(145).ok(1, 5).at_once().phase("quiet");
        assert_violation(
            &check(&two_slow),
            "1 of 3 operations were answered within 10ms; the target is 50.0 %",
        );
        assert_violation(&check(&two_slow), "c1 invokes write k1 1: took 12ms");
    }

    #[test]
    fn too_few_answers_are_a_violation() {
        let script = served().at(110).invoke(1, read()).at(120).ok(1, 5).at(150).phase("quiet");
        assert_violation(&check(&script), "1 operations were answered in 50ms, not 50 per second");
    }

    /// Twenty fast answers, and then no client is answered for a while; clients give up and invoke new operations.
    fn outage(millis: u64) -> Script {
        let fast =
            |script: Script, n: u64| script.at(101 + n).invoke(1, read()).at(102 + n).ok(1, 5);
        let script = (0..20).fold(served(), |script, n| fast(script, 2 * n)).at(150);
        let script = script.invoke(1, read()).at(170).info(1).invoke(11, read());
        script.at(150 + millis).ok(11, 5).at_once().phase("quiet")
    }

    #[test]
    fn an_outage_is_a_violation_although_most_answers_are_fast() {
        assert_ok(&check(&outage(90)));
        assert_violation(
            &check(&outage(91)),
            "clients waited for 91ms, and no client was answered",
        );
    }

    #[test]
    fn refusals_and_missing_answers_do_not_count_as_answers() {
        let refused = served().at(110).invoke(1, read());
        let refused = refused.gives_up(1, Phase::Fail, EndedBy::Refusal);
        assert_violation(&check(&refused), "0 of 1 operations");
        assert_violation(&check(&served().at(110).invoke(1, read()).at(200)), "0 of 1 operations");
    }

    #[test]
    fn the_quiet_phase_is_not_checked() {
        let script = served().phase("quiet").at(110).invoke(1, read()).at(200).ok(1, 5);
        assert_unknown(&check(&script), "no operation was invoked after the first answer");
    }
}
