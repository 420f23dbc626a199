//! A client in the recovery phase. It draws no more operations, finishes what it has begun, and
//! then does its *tasks*: the final reads, and *probes*, which are updates that must succeed.
//!
//! It repeats each of them until it succeeds. The longer it has been waiting, the longer are its
//! timeouts and its pauses, so that no retry storm can outlast the faults. It gives up only after
//! an attempt that *began* beyond the limit `recovery`.

use std::collections::VecDeque;
use std::time::Duration;

use elara_base::history::{EndedBy, HistoryEvent, Operation, Phase};
use elara_base::primitives::time::Instant;
use elara_workloads::generator::Probe;

use crate::client::{Action, Client, ListedOperation, OperationSource, State};

/// A timeout or a pause is at least the time without success, divided by this. Two minutes then
/// have some dozens of attempts, and the last ones may take over ten seconds.
const WAIT_DIVISOR: u32 = 8;

/// The least timeout of an update that cannot be retried, whatever the workload says.
const TIMEOUT_MIN: Duration = Duration::from_secs(1);

/// The pause after a success. Without one, a drain that never ends would stop the clock.
const PAUSE: Duration = Duration::from_millis(1);

/// The work of one client in a step of the recovery phase.
pub(crate) enum Task {
    /// These reads, and then the final operations of its generator, such as the drain of a queue.
    Reads(VecDeque<ListedOperation>),
    Probe(Probe),
}

/// The purpose of the current operation, and of its follow-ups.
#[derive(Default)]
enum OperationPurpose {
    /// It is left over from the load, or comes from the generator. Any definite answer will do.
    #[default]
    Other,
    FinalRead,
    /// An attempt of the probe, in which nothing has failed so far.
    Attempt,
    /// The attempt has failed. Holds the operation if a node rejected it because of the current
    /// data, as with a CAS mismatch.
    Failed(Option<Operation>),
    /// It changes the state, so that the next attempt may succeed.
    Unblock,
}

/// The start times of the first and the latest attempt since the client last made progress.
#[derive(Clone, Copy)]
struct AttemptTimes {
    first: Instant,
    latest: Instant,
}

/// The state of a client in the recovery phase.
#[derive(Default)]
pub(super) struct RecoveryWork {
    /// How long the client keeps trying without progress.
    limit: Duration,
    task: Option<Task>,
    purpose: OperationPurpose,
    attempts: Option<AttemptTimes>,
    /// The least work that the client has had left in this task.
    least_left: usize,
    has_just_failed: bool,
    has_given_up: bool,
}

impl RecoveryWork {
    /// Notes the time of the latest attempt, and of the first one since the client last made
    /// progress.
    pub fn on_attempt(&mut self, now: Instant) {
        let first = self.attempts.map_or(now, |attempts| attempts.first);
        self.attempts = Some(AttemptTimes { first, latest: now });
    }

    /// Whether an attempt has begun after the client had made no progress for the whole limit.
    pub fn is_overdue(&self) -> bool {
        self.attempts.is_some_and(|attempts| attempts.first + self.limit <= attempts.latest)
    }
}

impl Client {
    /// Ends the load, including the scripted operations with which the client has fallen behind.
    /// From now on it retries until it is answered, or has made no progress for `limit`.
    pub fn begin_recovery(&mut self, limit: Duration) {
        self.retries_forever = true;
        self.recovery =
            Some(RecoveryWork { limit, least_left: usize::MAX, ..RecoveryWork::default() });
        if !matches!(self.source, OperationSource::Single(_)) {
            self.source = OperationSource::Single(None);
        }
    }

    /// Replaces the `limit` of [`begin_recovery`](Self::begin_recovery) with a longer one.
    pub const fn raise_limit(&mut self, limit: Duration) {
        self.recovery.as_mut().expect("only the recovery phase has a limit").limit = limit;
    }

    /// Gives the client its share of the final reads, or a test update. It first finishes the
    /// operations that it has begun.
    pub fn assign(&mut self, task: Task, now: Instant, actions: &mut Vec<Action>) {
        let work = self.recovery.as_mut().expect("only the recovery phase has tasks");
        assert!(work.task.is_none() && !work.has_given_up, "the client has finished its last task");
        work.task = Some(task);
        work.least_left = usize::MAX;

        if !self.is_busy() && self.follow_up.is_none() {
            self.state = State::Thinking;
            actions.push(Action::Wake(now));
        }
    }

    /// Whether the client has given up for good.
    pub fn has_given_up(&self) -> bool {
        self.recovery.as_ref().is_some_and(|work| work.has_given_up)
    }

    /// The number of final reads that the client has not finished. Reads that depend on answers
    /// count as one.
    pub fn unfinished_reads(&self) -> usize {
        let Some(RecoveryWork { task: Some(Task::Reads(reads)), .. }) = &self.recovery else {
            return 0;
        };
        let (generated_left, _) = self.generator.final_operations_left();
        reads.len() + generated_left.min(1)
    }

    /// Lengthens a timeout or a pause in proportion to the time without progress, so that retries
    /// cannot overload a recovering system. Before the recovery phase, it stays as it is.
    pub(super) fn stretch_wait(&self, wait: Duration, now: Instant) -> Duration {
        match self.recovery {
            Some(RecoveryWork { attempts: Some(attempts), .. }) => {
                wait.max(now.since(attempts.first) / WAIT_DIVISOR)
            }
            _ => wait,
        }
    }

    /// The time after which the client gives up an update that cannot be retried.
    pub(super) fn update_timeout(&self) -> Duration {
        match self.recovery {
            Some(_) => self.options.timeout.max(TIMEOUT_MIN),
            None => self.options.timeout,
        }
    }

    /// The pause before the next operation of the client's task.
    pub(super) fn task_pause(&self, now: Instant) -> Duration {
        let has_just_failed = self.recovery.as_ref().is_some_and(|work| work.has_just_failed);
        let pause = if has_just_failed { self.backoff(now) } else { Duration::ZERO };
        let (_, generator_pause) = self.generator.final_operations_left();
        pause.max(PAUSE) + generator_pause
    }

    /// The next operation in the recovery phase: a final read, or an attempt at a probe, an update
    /// that must succeed. If the data made the last attempt fail, an operation that changes the
    /// data may come first. `None` if the task is done.
    pub(super) fn next_task_operation(&mut self) -> Option<Operation> {
        let work = self.recovery.as_mut()?;
        let previous_purpose = std::mem::take(&mut work.purpose);
        if work.has_just_failed {
            self.reinvoked_attempt = self.attempt + 1;
        }

        match work.task.as_ref()? {
            Task::Reads(reads) => {
                if let Some((read, node)) = reads.front() {
                    work.purpose = OperationPurpose::FinalRead;
                    self.pinned_node = node.or(self.pinned_node);
                    return Some(read.clone());
                }

                let operation = self.generator.next_final();
                if operation.is_none() {
                    work.task = None;
                    work.attempts = None;
                }
                operation
            }
            Task::Probe(probe) => {
                if let OperationPurpose::Failed(Some(failed)) = previous_purpose
                    && let Some(operation) =
                        self.generator.unblock(probe, &failed, &mut self.stream)
                {
                    work.purpose = OperationPurpose::Unblock;
                    return Some(operation);
                }

                work.purpose = OperationPurpose::Attempt;
                Some(self.generator.attempt(probe, &mut self.stream))
            }
        }
    }

    /// Whether the client's task repeats the current operation if that does not succeed.
    pub(super) fn is_repeated_by_task(&self) -> bool {
        self.recovery.as_ref().is_some_and(|work| !matches!(work.purpose, OperationPurpose::Other))
    }

    /// Notes the end of an operation in the recovery phase. If less work is left than ever before
    /// in this task, the client's time limit starts anew. The generator must have seen `ended`
    /// already.
    pub(super) fn advance_task(&mut self, ended: &HistoryEvent) {
        let Some(work) = &mut self.recovery else { return };
        work.has_just_failed = !ended.is_served();

        // A final read is done when it is served. A probe is done when its attempt and all
        // follow-ups have been served.
        match (&work.purpose, &mut work.task) {
            (OperationPurpose::FinalRead, Some(Task::Reads(reads))) if ended.is_served() => {
                reads.pop_front();
                work.purpose = OperationPurpose::Other;
            }
            (OperationPurpose::Attempt, _) if !ended.is_served() => {
                let is_conflict = ended.phase == Phase::Fail && ended.ended_by == EndedBy::Answer;
                work.purpose =
                    OperationPurpose::Failed(is_conflict.then(|| ended.operation.clone()));
            }
            (OperationPurpose::Attempt, _) if self.follow_up.is_none() => work.task = None,
            _ => {}
        }

        // A success alone is no progress: a queue may deliver the same message for ever.
        let left_in_task = match &work.task {
            Some(Task::Reads(reads)) => {
                let (generated_left, _) = self.generator.final_operations_left();
                reads.len().saturating_add(generated_left)
            }
            Some(Task::Probe(_)) => 1,
            None => 0,
        };
        let left = left_in_task.saturating_add(usize::from(self.to_reinvoke.is_some()));

        let is_answered = ended.ended_by == EndedBy::Answer && ended.phase != Phase::Info;
        if is_answered && left < work.least_left {
            work.least_left = left;
            work.attempts = None;
        }
    }

    /// Gives up for good. A refused operation is ended, but an unanswered one stays open in the
    /// history.
    pub(super) fn retire(&mut self, now: Instant, actions: &mut Vec<Action>) {
        if matches!(self.state, State::Waiting { .. }) && self.backing_off {
            self.end_with_refusal(now, actions);
        }
        self.state = State::Done;
        self.recovery.as_mut().expect("only the recovery phase has a limit").has_given_up = true;
        actions.push(Action::Retire);
    }
}
