//! Locks that never expire, and so have a sequential model. For one with a lease, see `lock.rs`.
//!
//! Sources: the model `mutex` of Knossos, and Jepsen's test of Hazelcast.

use std::time::Duration;

use elara_base::history::{
    EndedBy, Fails, Function, FunctionName, HistoryEvent, Operation, Phase, Value, ValueShape,
};
use elara_checkers::models::{FencedLock, Mutex};

use crate::Workload;
use crate::generator::{Choices, OperationGenerator};
use crate::level::Level;

/// A lock that one client holds at a time.
pub static MUTEX: Workload = Workload {
    functions: &[(&ACQUIRE, 1)],
    further_functions: &[&RELEASE],
    generators: |plan| plan.each(&MutexClient),
    levels: || Level::searches(&Mutex).into(),
    needs_two_answers: true,
    ..Workload::new("mutex", "A lock without a lease, held by at most one owner; free at first.")
};

/// Like [`MUTEX`], but each holder gets a higher token.
pub static FENCED_LOCK: Workload = Workload {
    name: "fenced-lock",
    about: "A lock without a lease that numbers its holders with growing fencing tokens.",
    functions: &[(&ACQUIRE_TOKEN, 1)],
    further_functions: &[&RELEASE_TOKEN],
    levels: || Level::searches(&FencedLock).into(),
    ..MUTEX
};

static ACQUIRE: Function = Function {
    result: ValueShape::Argument,
    request: &["owner"],
    example: [r#"{"type": "acquire", "owner": 7}"#, "{}"],
    fails: Fails::OnConflict,
    observes: |_| true,
    ..Function::new("acquire", "Takes the lock for an owner. Fails if it is held.")
};

static RELEASE: Function = Function {
    request: &["owner"],
    example: [r#"{"type": "release", "owner": 7}"#, "{}"],
    observes: |_| true,
    ..Function::follow_up(
        "release",
        "Frees the lock. Fails unless this owner holds it; nil is any owner.",
    )
};

static ACQUIRE_TOKEN: Function = Function {
    about: "Takes the lock, and returns a token above 0 and all earlier ones. Fails if it is held.",
    result: ValueShape::Number,
    reply: Some("token"),
    example: [r#"{"type": "acquire", "owner": 7}"#, r#"{"token": 33}"#],
    ..ACQUIRE
};

static RELEASE_TOKEN: Function = Function {
    about: "Frees the lock. Fails unless this token holds it; nil is any token.",
    argument: ValueShape::NumberOrNil,
    request: &["token"],
    example: [r#"{"type": "release", "token": 33}"#, "{}"],
    ..RELEASE
};

/// The time before each release, in which others find the lock held.
const HOLD_TIME: Duration = Duration::from_millis(100);

/// Releases each lock that it may hold, and repeats the release until it is answered: nothing else
/// would free the lock.
#[derive(Clone)]
struct MutexClient;

impl OperationGenerator for MutexClient {
    fn draw(&mut self, function: FunctionName, choices: &mut Choices<'_>) -> Operation {
        Operation::new(function, Value::Nil, choices.unique())
    }

    /// Frees the lock, whoever holds it, after an acquisition of the recovery phase has failed. A
    /// delayed acquisition may have arrived after its own release, so that nobody else frees it.
    fn unblock(&mut self, failed: &Operation, _: &mut Choices<'_>) -> Option<Operation> {
        let release = if failed.function.is(&ACQUIRE) { &RELEASE } else { &RELEASE_TOKEN };
        Some(Operation::new(release, Value::Nil, Value::Nil))
    }

    fn learn(&mut self, argument: &Value, ended: &HistoryEvent) -> Option<(Duration, Operation)> {
        let Operation { function, value, .. } = &ended.operation;
        if *function == RELEASE.name {
            let is_answered = ended.ended_by == EndedBy::Answer && ended.phase != Phase::Info;
            return if is_answered { None } else { Some((HOLD_TIME, ended.operation.clone())) };
        }

        // An acquisition has ended. If its token is unknown, nil releases any token.
        let release = match ended.phase {
            Phase::Fail => return None,
            _ if function.is(&ACQUIRE) => Operation::new(&RELEASE, Value::Nil, argument.clone()),
            Phase::Ok => Operation::new(&RELEASE_TOKEN, Value::Nil, value.clone()),
            _ => Operation::new(&RELEASE_TOKEN, Value::Nil, Value::Nil),
        };
        Some((HOLD_TIME, release))
    }
}
