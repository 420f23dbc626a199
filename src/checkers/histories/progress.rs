//! **Progress** (bounded liveness): once the faults are over and the system had time to recover, it
//! answers every operation in time.
//!
//! The bound L applies twice. The system has L from the beginning of the quiet phase to recover.
//! Then it has L to answer each operation, including those that were pending when it recovered. In
//! the quiet phase a client retries a request until it is answered. If the system could then
//! execute an update twice, the client gives up the operation instead, and invokes the same update
//! as a new operation; L still counts from the first invocation. With `once` in the workload, it
//! does not invoke the update again. Then an unanswered update counts only if its request must have
//! arrived: no link loses messages, and all nodes have been back for L.
//!
//! On a lossy network, L allows for lost attempts of the usual length. But a client that has backed
//! off waits longer for each. If the update is answered in the end, this extra wait does not count.
//!
//! In a run without faults and message loss, a timeout in the quiet phase is a violation by itself,
//! unless the operation was invoked in the first L of the run. The final reads are not checked
//! here; a run in which they are not answered is *unknown*.
//!
//! A `fail` is an answer only if the state can cause it, as for a compare-and-set that does not
//! match. A system that fails every write makes no progress.

use std::time::Duration;

use elara_base::history::{EndedBy, Fails, HistoryEvent, Operation, Phase};
use elara_base::primitives::ids::{ClientId, NodeId, RequestId};
use elara_base::primitives::sorted::SortedMap;
use elara_base::primitives::text::Text;
use elara_base::primitives::time::Instant;
use elara_base::trace::{Event, Fact, FaultKind, Interest, Stage};
use elara_base::words::format_duration;
use elara_base::words::operations::noun;

use crate::checker_set::BuiltInChecker;
use crate::registry::{AppliesTo, Build, RegistryEntry, new_checker};
use crate::run_state::RunState;
use crate::{Category, Evidence, Property, STEADY, Severity, Verdict, Violation, When};

pub(crate) const ENTRY: RegistryEntry = RegistryEntry {
    property: Property {
        name: "progress",
        about: "After the faults, every operation is answered within a stated time.",
        when: When::Eventually,
        severity: Severity::NoAnswer,
        relies_on_disks: true,
        needs_final_reads: false,
        is_required: false,
        category: Category::Correctness,
    },
    applies_to: AppliesTo::MostSystems,
    interest: Interest::HISTORY.and(Interest::FAULTS),
    source: "Alpern and Schneider 1985; Dwork, Lynch and Stockmeyer 1988, section 1",
    needs: "the history",
    build: Build::Once(new_checker::<Progress>),
};

/// The maximum number of operations in the evidence.
const EVIDENCE_MAX: usize = 5;

/// The answers that show a recovery. With fewer, no client may have met a key that is stuck.
const ANSWERS_MIN: u64 = 32;

/// An operation without an answer so far.
#[derive(Clone, Debug)]
struct PendingOperation {
    since: Instant,
    request: RequestId,
    operation: Operation,
    /// The end of its first attempt.
    first_end: Option<(Instant, Phase, &'static str)>,
    /// The time of its latest invocation.
    invoked: Instant,
    /// The total time by which its timed-out retries exceeded the configured client timeout.
    extra_wait: Duration,
}

/// Checks that operations are answered in the quiet phase.
#[derive(Debug, Default)]
struct Progress {
    final_reads_began: bool,
    /// The pending operation of each client.
    pending: SortedMap<ClientId, Option<PendingOperation>>,
    answered: u64,
    missed: u64,
    first_missed: Option<(ClientId, PendingOperation)>,
    has_clock_fault: bool,
    evidence: Vec<(RequestId, Evidence)>,
}

impl Progress {
    fn on_invoke(&mut self, event: &HistoryEvent) {
        if !self.final_reads_began {
            // A retried operation is pending since its first invocation.
            let HistoryEvent { at: since, request, .. } = *event;
            let first = || PendingOperation {
                since,
                request,
                operation: event.operation.clone(),
                first_end: None,
                invoked: since,
                extra_wait: Duration::ZERO,
            };
            self.pending.entry(event.client).or_default().get_or_insert_with(first).invoked = since;
        }
    }

    fn on_completion(&mut self, event: &HistoryEvent, run: &RunState) {
        let pending = self.pending.get_mut(&event.client).and_then(Option::take);
        let Some(mut pending) = pending else { return };
        if event.ended_by == EndedBy::Timeout
            && pending.first_end.is_some()
            && !run.options.lossless
        {
            let wait = event.at.since(pending.invoked);
            pending.extra_wait += wait.saturating_sub(run.options.client_timeout);
        }
        pending.first_end.get_or_insert((event.at, event.phase, event.reason));
        let within = run.options.progress_within;
        let Some(deadline) = deadline(&pending, run) else { return };
        let is_answer = event.ended_by == EndedBy::Answer && event.phase != Phase::Info;
        let warmed_up = Instant::ZERO + within;
        let has_arrived = (run.is_fault_free && warmed_up <= pending.since)
            || (run.options.once && must_have_arrived(&pending, run));
        let is_missed = event.ended_by == EndedBy::Timeout && has_arrived;
        if !is_answer && !is_missed {
            if !run.options.once || pending.operation.is_read() {
                self.pending.insert(event.client, Some(pending)); // the client retries it
            }
            return;
        }
        let is_served = event.phase == Phase::Ok || (is_answer && may_fail(&pending.operation));
        if is_served && event.at <= deadline + pending.extra_wait {
            self.answered += 1;
            return;
        }
        let latency = event.at.since(pending.since);
        let reason = if event.reason.is_empty() { "no reason given" } else { event.reason };
        self.record_miss(
            event.client,
            &pending,
            &format!("{} after {latency:?} ({reason})", event.phase),
        );
    }

    /// The sentence about an operation that has missed its deadline. Reports print it, and `known`
    /// matches it.
    fn describe(&self, client: ClientId, missed: &PendingOperation, run: &RunState) -> Text {
        let is_clock_wrong = self.has_clock_fault && !run.options.corrects_clocks;
        let but = if is_clock_wrong { " but those of clocks" } else { "" };
        let though = format!("though all faults{but} are over");
        let fate = match missed.first_end {
            None => format!("never gets a result, {though}"),
            Some((at, Phase::Ok, _)) => format!(
                "is answered only after {}, {though}",
                format_duration(at.since(missed.since))
            ),
            Some((_, Phase::Fail, reason)) => format!("fails, {though}: {reason}"),
            Some((_, _, reason)) => format!("has an unknown outcome, {though}: {reason}"),
        };
        // This depends on the seed. It comes last, so that `known` matches with and without it.
        let nodes = run.options.nodes;
        let left_out =
            (0..nodes as u32).filter(|node| run.quiet.is_left_out(NodeId(*node))).count();
        let is_core = left_out > 0 && 2 * left_out < nodes;
        let except = if is_core { "; but a minority stays unavailable" } else { "" };
        Text::from(format!("{client}'s "))
            .quote(format!("{} {fate}{except}", noun(&missed.operation)))
    }

    fn record_miss(&mut self, client: ClientId, pending: &PendingOperation, outcome: &str) {
        self.missed += 1;
        self.first_missed.get_or_insert_with(|| (client, pending.clone()));
        if self.evidence.len() < EVIDENCE_MAX {
            let PendingOperation { since, request, operation, .. } = pending;
            let text = Text::quotation(format!("invokes {operation}: {outcome}"));
            self.evidence.push((*request, Evidence::quoting(*since, client, text).about(*request)));
        }
    }
}

/// The time limit for an answer; the system must have recovered first. `None` before the quiet
/// phase.
fn deadline(pending: &PendingOperation, run: &RunState) -> Option<Instant> {
    let within = run.options.progress_within;
    let recovered = run.quiet.deadline(Instant::ZERO, within)?;
    Some(recovered.max(pending.since) + within)
}

/// Whether all nodes had been back for L at the invocation, and no link loses messages.
fn must_have_arrived(pending: &PendingOperation, run: &RunState) -> bool {
    let quiet = &run.quiet;
    let recovered = quiet.deadline(quiet.last_node_back(), run.options.progress_within);
    run.options.lossless
        && !quiet.is_any_node_away()
        && recovered.is_some_and(|recovered| recovered < pending.since)
}

/// Whether an operation can fail because of the state, as a compare-and-set can. Unknown functions
/// count as such.
fn may_fail(operation: &Operation) -> bool {
    operation.function.definition().fails != Fails::Never
}

impl BuiltInChecker for Progress {
    fn observe(&mut self, event: &Event, run: &RunState) -> Result<(), Violation> {
        match &event.fact {
            Fact::FaultBegan { kind: FaultKind::Clock, .. } => self.has_clock_fault = true,
            Fact::PhaseBegan(Stage::Audit) => self.final_reads_began = true,
            Fact::History(history) if history.phase == Phase::Invoke => self.on_invoke(history),
            Fact::History(history) => self.on_completion(history, run),
            _ => {}
        }
        Ok(())
    }

    fn needs_quiet(&self, _: When, now: Instant, _: &RunState) -> bool {
        let mut pending = self.pending.values().flatten();
        self.answered < ANSWERS_MIN || pending.any(|operation| operation.since + STEADY <= now)
    }

    fn finish(&mut self, end: Instant, run: &RunState) -> Verdict {
        let mut waiting: Vec<_> = std::mem::take(&mut self.pending).into_iter().collect();
        waiting.sort_by_key(|(_, pending)| pending.as_ref().map(|pending| pending.since));
        for (client, pending) in waiting {
            let is_late = |pending: &PendingOperation| {
                deadline(pending, run).is_some_and(|deadline| deadline < end)
            };
            if let Some(pending) = pending.filter(is_late) {
                self.record_miss(client, &pending, "no answer when the run ended");
            }
        }
        let total = self.answered + self.missed;
        if total == 0 {
            let reason = "no operation was sent in the quiet phase (`\"checks\": \"safety\"` skips \
                this checker)";
            return Verdict::Vacuous(reason.into());
        }
        let Some((client, first)) = &self.first_missed else { return Verdict::Ok };
        let message = self.describe(*client, first, run);
        let count = format!(
            "{} of {total} operations in the quiet phase were not answered within {:?}",
            self.missed, run.options.progress_within
        );
        let (requests, evidence) = std::mem::take(&mut self.evidence).into_iter().unzip();
        Verdict::Violation(
            Violation { evidence, requests, ..Violation::new(end, message) }.because(count),
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::CheckerOptions;
    use crate::testing::{
        Script, TEN_MILLIS, assert_ok, assert_unknown, assert_violation, read, write,
    };
    use elara_base::history::functions;

    fn options() -> CheckerOptions {
        CheckerOptions { progress_within: TEN_MILLIS, ..CheckerOptions::new(3) }
    }

    fn check(script: &Script) -> Verdict {
        script.check_with("progress", &options())
    }

    /// The quiet phase starts at 100 ms, so the system must have recovered at 110 ms.
    fn quiet() -> Script {
        Script::new().at(100).quiet_phase()
    }

    #[test]
    fn operations_that_are_answered_in_time_are_progress() {
        assert_ok(&check(&quiet().at(110).invoke(1, read()).at(120).ok(1, 5).at(200)));
    }

    #[test]
    fn an_answer_that_takes_too_long_is_a_violation() {
        let script = quiet().at(110).invoke(1, read()).at(121).ok(1, 5).at(200);
        assert_violation(&check(&script), "c1 invokes read k1: ok after 11ms");
    }

    #[test]
    fn the_time_limit_starts_after_recovery() {
        for pending in
            [Script::new().invoke(1, read()).at(100).quiet_phase(), quiet().invoke(1, read())]
        {
            assert_ok(&check(&pending.clone().at(120).ok(1, 5)));
            assert_violation(&check(&pending.clone().at(121).ok(1, 5)), "1 of 1 operations");
            assert_violation(&check(&pending.at(121)), "no answer when the run ended");
        }
    }

    #[test]
    fn a_missing_answer_is_a_violation_after_the_time_limit() {
        let hanging = quiet().at(110).invoke(1, read()).ok(1, 5).at(150).invoke(1, read());
        assert_violation(&check(&hanging.clone().at(161)), "1 of 2 operations");
        assert_ok(&check(&hanging.at(160)));
    }

    #[test]
    fn a_failure_is_an_answer_only_if_the_state_can_cause_it() {
        let cas = Operation::new(functions::CAS, 1, 1);
        assert_ok(&check(&quiet().at(110).invoke(1, cas).fail(1).at(200)));
        for operation in [read(), write(1)] {
            let fails = quiet().at(110).invoke(1, operation).fail(1).at(200);
            assert_violation(&check(&fails), "fail after 1ms");
        }
    }

    #[test]
    fn an_operation_without_an_answer_is_pending_until_its_retry_is_answered() {
        let ends = [
            (Phase::Info, EndedBy::Timeout),
            (Phase::Info, EndedBy::Answer),
            (Phase::Fail, EndedBy::Refusal),
        ];
        for (phase, ended_by) in ends {
            let script = Script::new().fault(FaultKind::Crash).at(100).quiet_phase();
            let script = script.at(110).invoke(1, write(1)).gives_up(1, phase, ended_by);
            let again = script.clone().at(115).invoke(1, write(1));
            assert_ok(&check(&again.clone().at(120).ok(1, 1)));
            assert_violation(&check(&again.at(121).ok(1, 1)), "ok after 11ms");
            assert_violation(&check(&script.at(200)), "no answer when the run ended");
        }
    }

    #[test]
    fn updates_that_are_invoked_only_once_may_stay_unanswered() {
        let once = CheckerOptions { once: true, ..options() };
        let script = Script::new().fault(FaultKind::Crash).at(100).quiet_phase().at(110);
        let lost = |operation| {
            let script = script.clone().invoke(1, operation);
            script.gives_up(1, Phase::Info, EndedBy::Timeout).at(130)
        };
        let next = lost(write(1)).invoke(1, write(2)).ok(1, 2);
        assert_ok(&next.check_with("progress", &once));
        assert_violation(&next.check_with("progress", &options()), "ok after 21ms");
        assert_violation(
            &lost(read()).check_with("progress", &once),
            "no answer when the run ended",
        );
        let later = script.clone().at(111).invoke(1, write(1));
        let later = later.gives_up(1, Phase::Info, EndedBy::Timeout).at(130);
        assert_violation(&later.check_with("progress", &once), "info after 1ms");
        let lossy = CheckerOptions { lossless: false, ..once };
        assert_unknown(&later.check_with("progress", &lossy), "no operation was sent");
    }

    #[test]
    fn a_timeout_without_faults_or_loss_is_a_violation() {
        let times_out = |script: Script| {
            let script = script.at(110).invoke(1, write(1)).info(1);
            script.invoke(1, write(1)).ok(1, 1)
        };
        assert_violation(&check(&times_out(quiet())), "info after 1ms");
        assert_ok(&check(&times_out(Script::new().stop(1).at(100).quiet_phase())));
        let lossy = CheckerOptions { lossless: false, ..options() };
        assert_ok(&times_out(quiet()).check_with("progress", &lossy));
    }

    #[test]
    fn the_message_mentions_a_minority_that_stays_unavailable() {
        let mentions_minority = |script: Script| {
            let verdict = check(&script.at(110).invoke(1, read()).at(200));
            let Verdict::Violation(found) = verdict else { panic!("not {verdict:?}") };
            found.message.contains("a minority stays unavailable")
        };
        let stopped = Script::new().stop(1).at(100).quiet_phase();
        assert!(mentions_minority(stopped.clone()));
        assert!(mentions_minority(Script::new().pause(1).at(100).quiet_phase()));
        assert!(mentions_minority(quiet().left_cut_off(1, 0)));
        assert!(!mentions_minority(stopped.start(1)));
        assert!(!mentions_minority(quiet().at(105).exit(1, "out of memory")));
    }

    #[test]
    fn the_backoff_of_a_client_on_a_lossy_network_is_not_blamed_on_the_system() {
        let lossless = CheckerOptions { client_timeout: Duration::from_millis(2), ..options() };
        let lossy = CheckerOptions { lossless: false, ..lossless.clone() };
        let times_out = |script: Script, (from, to)| {
            script.at(from).invoke(1, write(1)).at(to).gives_up(1, Phase::Info, EndedBy::Timeout)
        };
        let script = Script::new().fault(FaultKind::Crash).at(100).quiet_phase();
        let script = [(110, 112), (113, 117)].into_iter().fold(script, times_out);
        let answered = |at| script.clone().invoke(1, write(1)).at(at).ok(1, 1);
        assert_ok(&answered(122).check_with("progress", &lossy));
        assert_violation(&answered(123).check_with("progress", &lossy), "ok after 13ms");
        assert_violation(&answered(122).check_with("progress", &lossless), "ok after 12ms");
        assert_violation(&script.at(121).check_with("progress", &lossy), "no answer");
    }

    #[test]
    fn the_evidence_shows_only_the_first_unanswered_operations() {
        let invoke = |script: Script, process| script.at_once().invoke(process, read());
        let verdict = check(&(0..EVIDENCE_MAX as u64 + 3).fold(quiet(), invoke).at(200));
        assert_violation(&verdict, "8 of 8 operations");
        let Verdict::Violation(violation) = verdict else { panic!("not {verdict:?}") };
        assert_eq!(violation.evidence.len(), EVIDENCE_MAX + 1);
    }

    #[test]
    fn operations_before_the_quiet_phase_and_final_reads_are_not_checked() {
        let script = Script::new().invoke(1, read()).info(1).at(100).quiet_phase();
        let script = script.audit_phase().invoke(1, read()).at(200);
        assert_unknown(&check(&script), "no operation was sent");
    }
}
