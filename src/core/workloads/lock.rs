//! Locks. A lock with a lease cannot promise mutual exclusion: its holder may pause until the lease
//! has ended. So `lock` tests what the lock is for, a read-modify-write of a resource:
//!
//! ```text
//! c0   acquire   read: 0   . . . . . . pause . . . . . . .   write 1   the resource must refuse it
//! c1                           acquire   read: 0   write 2
//! ```
//!
//! `mutex.rs` has the strict models, for locks that never expire.
//!
//! Sources: Kleppmann 2016, "How to do distributed locking"; the workloads `lock-set` and
//! `lock-etcd-set` in Jepsen's test of etcd 3.4.3.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use elara_base::history::{
    Fails, Function, FunctionName, HistoryEvent, Operation, Phase, Phrases, Value, ValueShape,
};
use elara_base::primitives::sorted::SortedMap;
use elara_base::primitives::time::Instant;
use elara_base::trace::{Event, Interest};
use elara_base::words::format_duration;
use elara_checkers::{
    Awaited, Checker, ClientCall, ClientCalls, Property, Verdict, Violation, ViolationKind,
    VisibilityDeadline, When,
};
use serde_json::json;

use crate::Workload;
use crate::generator::{Choices, OperationGenerator};
use crate::level::{Conditions, Level};

/// Leases on locks, with fencing tokens.
pub static LOCK: Workload = Workload {
    functions: &[(&ACQUIRE, 1)],
    further_functions: &[&READ, &WRITE, &RELEASE],
    arguments: &[("acquire", (0, 200))],
    generators: |plan| plan.each(&LockClient::default()),
    levels,
    has_many_objects: false,
    needs_two_answers: true,
    ..Workload::new(
        "lock",
        "A lock with a lease. Each holder reads a resource, writes it, and releases the lock.",
    )
};

static ACQUIRE: Function = Function {
    // The owner, and its pause before each step in milliseconds.
    argument: ValueShape::Pair,
    result: ValueShape::NumberOrNil,
    request: &["owner", "pause"],
    encode: Some(|call| json!({ "owner": call.value.elements().first() })),
    reply: Some("token"),
    example: [r#"{"type": "acquire", "owner": 7}"#, r#"{"token": 33}"#],
    fails: Fails::OnConflict,
    words: |call| {
        Phrases::new(call, "acquisition of the lock for owner $0", "acquires the lock for owner $0")
    },
    result_words: |call| {
        call.value.as_int().map(|token| (format!("token {token}"), token.to_string()))
    },
    ..Function::new(
        "acquire",
        "Takes the lock for an owner, and returns its fencing token or nil. Fails if the lock is \
         held.",
    )
};

static READ: Function = Function {
    argument: ValueShape::Pair,
    result: ValueShape::State,
    request: &["owner", "token"],
    reply: Some("value"),
    example: [r#"{"type": "read", "owner": 7, "token": 33}"#, r#"{"value": 5}"#],
    words: |call| {
        Phrases::new(call, "read of the resource as owner $0", "reads the resource as owner $0")
    },
    ..Function::follow_up(
        "read",
        "Returns the value of the resource; nil at first. May fail if the token is stale.",
    )
};

static WRITE: Function = Function {
    argument: ValueShape::Pair,
    request: &["owner", "token"],
    example: [r#"{"type": "write", "owner": 7, "token": 33}"#, "{}"],
    words: |call| Phrases::new(call, "write of $0 to the resource", "writes $0 to the resource"),
    ..Function::follow_up("write", "Sets the resource to the owner. Fails if the token is stale.")
};

static RELEASE: Function = Function {
    argument: ValueShape::Pair,
    request: &["owner", "token"],
    example: [r#"{"type": "release", "owner": 7, "token": 33}"#, "{}"],
    words: |call| {
        Phrases::new(call, "release of the lock of owner $0", "releases the lock of owner $0")
    },
    ..Function::follow_up(
        "release",
        "Frees the lock if this owner holds it. It also follows an acquisition of unknown outcome.",
    )
};

const PAUSE_MS_MAX: i64 = 3_600_000;

/// Follows each successful acquisition with a read, a write and a release.
#[derive(Clone, Default)]
struct LockClient {
    /// The pause before the read, and before the write.
    pause: Duration,
    /// Whether its acquisition in a round of final operations is still to come.
    must_try: bool,
    /// The owner of the last such acquisition of any client. These owners are negative.
    final_owner: Rc<Cell<i64>>,
}

impl OperationGenerator for LockClient {
    fn draw(&mut self, function: FunctionName, choices: &mut Choices<'_>) -> Operation {
        // A probe of the recovery phase does not pause, so that it cannot outlast its lease.
        let pause = if choices.is_probe() { None } else { choices.argument(function) };
        let argument = [choices.unique(), pause.unwrap_or_default()];
        Operation::new(function, Value::Nil, Value::list(argument.map(Value::Int)))
    }

    /// Returns the next call of the critical section. The lock is also released after a failed read
    /// or write, and after an acquisition of unknown outcome.
    fn learn(&mut self, argument: &Value, ended: &HistoryEvent) -> Option<(Duration, Operation)> {
        let Operation { function, value, .. } = &ended.operation;
        // The second element is the pause of an acquisition, and the token of any other call.
        let [owner, second] = argument.elements() else { return None };

        let (next, token) = match (&**function, ended.phase) {
            ("acquire", Phase::Ok) => {
                let pause_ms = second.as_int()?.clamp(0, PAUSE_MS_MAX);
                self.pause = Duration::from_millis(pause_ms as u64);
                (&READ, value)
            }
            ("acquire", Phase::Info) => (&RELEASE, &Value::Nil),
            ("read", Phase::Ok) => (&WRITE, second),
            ("read" | "write", _) => (&RELEASE, second),
            _ => return None,
        };

        let next = Operation::new(next, Value::Nil, Value::list([owner.clone(), token.clone()]));
        let pause = if next.function.is(&RELEASE) { Duration::ZERO } else { self.pause };
        Some((pause, next))
    }

    fn begin_final(&mut self) -> Vec<Operation> {
        self.must_try = true;
        Vec::new()
    }

    /// One acquisition in each round of final operations, to show that the lock is free again.
    fn next_final(&mut self) -> Option<Operation> {
        if !self.must_try {
            return None;
        }
        self.must_try = false;

        self.final_owner.update(|owner| owner - 1);
        let owner = self.final_owner.get();
        let pause_ms = 0;
        Some(Operation::new(&ACQUIRE, Value::Nil, vec![owner.into(), pause_ms.into()]))
    }
}

fn levels() -> Vec<Level> {
    let exclusive = "No holder overwrites an update that it has not read, and the lock is free \
        again after the faults.";
    let fenced =
        "Exclusive, and each acquisition has a greater fencing token than those before it.";
    let lease = "Nobody gets the lock until its holder releases it, or DURATION has passed since \
        the holder requested it. Updates may be lost.";

    vec![
        Level::new("exclusive", exclusive, |conditions| {
            CriticalSections::boxed(EXCLUSIVE, conditions)
        }),
        Level::new("fenced", fenced, |conditions| CriticalSections::boxed(FENCED, conditions)),
        Level {
            bound: Some(Duration::ZERO),
            ..Level::new("lease", lease, |conditions| CriticalSections::boxed(LEASES, conditions))
        },
    ]
}

const EXCLUSIVE: &str = "exclusive-updates";
const FENCED: &str = "fenced-updates";
const LEASES: &str = "exclusive-leases";

/// Checks the critical sections.
#[derive(Default)]
struct CriticalSections {
    name: &'static str,
    lease: Duration,
    visibility: VisibilityDeadline,
    calls: ClientCalls,
    /// The successful acquisitions, in order.
    acquisitions: Vec<ClientCall>,
    /// The last acquisition that has failed, if it began after the last release.
    refusal: Option<ClientCall>,
    /// Whether an acquisition had an unknown outcome, and none has succeeded since.
    is_unanswered: bool,
    /// Whether an owner got the lock twice, which makes its reads and writes ambiguous.
    is_ambiguous: bool,
    /// The first request of each owner. A repeated one may get the lease of the first.
    requested: SortedMap<Value, Instant>,
    /// The event in which the last release ended.
    released: u64,
    /// By owner: the acquisitions whose release was not invoked, the reads, and the writes that
    /// have not failed.
    holders: SortedMap<Value, ClientCall>,
    reads: SortedMap<Value, ClientCall>,
    writes: SortedMap<Value, ClientCall>,
    /// For each value of the resource, the owner that has read it and then replaced it.
    successors: SortedMap<Value, Value>,
}

impl CriticalSections {
    fn boxed(name: &'static str, conditions: &Conditions) -> Box<dyn Checker> {
        let lease = conditions.bound.unwrap_or_default();
        let visibility = conditions.visibility.clone();
        Box::new(Self { name, lease, visibility, ..Self::default() })
    }

    /// Checks a successful acquisition against the other holders and tokens, and records it.
    fn on_acquired(&mut self, owner: &Value, call: ClientCall) -> Result<(), Violation> {
        // A lease begins no earlier than its request, so it certainly lasts until this time.
        let lease_end = |owner: &Value| self.requested[owner] + self.lease;

        // Answers may be late, so either grant may have been the first. Two holders are certain
        // only if each got its answer before the other's lease could end.
        let overlapping = self
            .holders
            .iter()
            .find(|(other, held)| call.end.at < lease_end(other) && held.end.at < lease_end(owner));
        if let Some((other, held)) = overlapping {
            let age = format_duration(call.end.at.since(self.requested[other]));
            let lease = format_duration(self.lease);
            let text = format!(
                "owner {owner} gets the lock at most {age} into the lease of owner {other}, which \
                 lasts {lease}"
            );
            return Err(call.contradicts(held, text).with_signature("two holders"));
        }

        if self.name == FENCED {
            self.check_token(owner, &call)?;
        }

        self.refusal = None;
        self.is_unanswered = false;
        self.holders.insert(owner.clone(), call.clone());
        self.acquisitions.push(call);
        Ok(())
    }

    /// Checks that the token is unique, and greater than those that were returned before `call`.
    fn check_token(&self, owner: &Value, call: &ClientCall) -> Result<(), Violation> {
        let token = call.result();
        if *token == Value::Nil {
            let text = format!("owner {owner} gets the lock without a fencing token");
            return Err(call.violation(text).with_signature("no token"));
        }

        let conflicts = |other: &&ClientCall| {
            let ended_before = other.end.event < call.invoked.event;
            other.result() == token || (ended_before && other.result() > token)
        };
        let Some(earlier) = self.acquisitions.iter().rfind(conflicts) else { return Ok(()) };

        let text = format!(
            "owner {owner} gets token {token}, after token {} was given out",
            earlier.result()
        );
        Err(call.contradicts(earlier, text).with_signature("stale token"))
    }

    /// Records that the write of this owner has taken effect, as `proof` shows. It is a lost update
    /// if another owner has replaced the same value. The level `lease` allows that.
    fn on_written(&mut self, owner: &Value, proof: &ClientCall) -> Result<(), Violation> {
        if self.name == LEASES {
            return Ok(());
        }
        let Some(read) = self.reads.get(owner) else { return Ok(()) };

        let value = read.result();
        let other = &*self.successors.entry(value.clone()).or_insert_with(|| owner.clone());
        if other == owner {
            return Ok(());
        }

        let text = format!(
            "lost update: owners {other} and {owner} both read {value} under the lock, and both \
             then wrote"
        );

        // Attach the other calls of both owners as evidence.
        let mut violation = proof.violation(text);
        let calls = self.acquisitions.iter().chain(self.reads.values()).chain(self.writes.values());
        for call in calls {
            let caller = call.argument.elements().first();
            let is_involved = caller == Some(other) || caller == Some(owner);
            if is_involved && call.ended.request != proof.ended.request {
                violation = violation.about(call.ended.request);
            }
        }
        Err(violation.with_signature("lost update"))
    }

    /// Checks a successful read of the resource, and records it.
    fn on_read(&mut self, owner: &Value, call: &ClientCall) -> Result<(), Violation> {
        let value = call.result();
        if *value != Value::Nil && !self.writes.contains_key(value) {
            let text =
                format!("owner {owner} reads {value}, but no write of it can have taken effect");
            return Err(call.violation(text).with_signature("garbage read"));
        }

        self.reads.insert(owner.clone(), call.clone());

        // Each owner writes its own name, so the value shows whose write has taken effect.
        self.on_written(value, call)
    }

    /// Checks that no client has read the value of a write that fails.
    fn on_write_failed(&mut self, owner: &Value, write: &ClientCall) -> Result<(), Violation> {
        // Forget the failed write. If it repeats a write of unknown outcome, that first write
        // stays, and explains any read.
        self.writes.retain(|_, first| first.invoked != write.invoked);
        if self.writes.contains_key(owner) {
            return Ok(());
        }

        let Some(read) = self.reads.values().find(|read| read.result() == owner) else {
            return Ok(());
        };
        let text = format!("the write of {owner} fails, though a read has returned it");
        Err(write.contradicts(read, text).with_signature("garbage read"))
    }

    /// The violation if the lock has stayed held for all the time that a recovery may take.
    fn stuck(&self) -> Option<Violation> {
        let refusal = self.refusal.as_ref()?;
        let last = self.acquisitions.last()?;
        // A refusal proves nothing until the lock has had the whole recovery time to become free.
        if !self.visibility.must_show(last.end.at, &refusal.ended, refusal.invoked.at) {
            return None;
        }

        let when = self.visibility.limit_in_words();
        let text = format!("nobody holds the lock, but it cannot be acquired {when}");
        let violation = refusal.violation(text).about(last.ended.request);
        Some(violation.with_signature("stuck").with_kind(ViolationKind::Liveness))
    }
}

impl Checker for CriticalSections {
    fn property(&self) -> Property {
        Property::of_answers(self.name, When::Eventually)
    }

    fn interest(&self) -> Interest {
        Interest::HISTORY.and(Interest::FAULTS)
    }

    fn observe(&mut self, event: &Event) -> Result<(), Violation> {
        self.visibility.observe(event);
        let Some(call) = self.calls.observe(event) else { return Ok(()) };
        let Some(owner) = call.argument.elements().first().cloned() else { return Ok(()) };
        if self.is_ambiguous {
            return Ok(());
        }

        match (&*call.ended.operation.function, call.ended.phase) {
            ("acquire", Phase::Invoke) => {
                self.requested.entry(owner).or_insert(call.invoked.at);
            }
            ("acquire", Phase::Info) => self.is_unanswered = true,
            ("acquire", Phase::Ok) if self.reads.contains_key(&owner) => self.is_ambiguous = true,
            ("acquire", Phase::Ok) => self.on_acquired(&owner, call)?,
            // The lock was refused although nobody holds it, so it may be stuck.
            ("acquire", Phase::Fail)
                if self.holders.is_empty() && call.invoked.event > self.released =>
            {
                self.refusal = Some(call);
            }
            ("read", Phase::Ok) => self.on_read(&owner, &call)?,
            ("write", Phase::Invoke) => {
                self.writes.entry(owner).or_insert(call);
            }
            ("write", Phase::Ok) => self.on_written(&owner, &call)?,
            ("write", Phase::Fail) => self.on_write_failed(&owner, &call)?,
            ("release", Phase::Invoke) => {
                self.holders.remove(&owner);
            }
            ("release", _) => {
                self.released = call.end.event;
                self.refusal = None;
            }
            _ => {}
        }
        Ok(())
    }

    /// Keeps the final acquisitions going while the lock may still be held, until it is seen to be
    /// free or stuck.
    fn awaits(&self, _: Instant) -> Option<Awaited> {
        let may_be_held = self.refusal.is_some() || self.is_unanswered;
        (may_be_held && self.stuck().is_none()).then_some(Awaited::Data)
    }

    fn finish(&mut self, end: Instant) -> Verdict {
        if self.is_ambiguous {
            return Verdict::Unknown(
                "an owner got the lock twice; give each acquisition its own".into(),
            );
        }
        if let Some(violation) = self.stuck() {
            return Verdict::Violation(violation);
        }
        if self.awaits(end).is_some() {
            return Verdict::Unknown(
                "no acquisition shows that the lock is free in the end".into(),
            );
        }

        if self.name != LEASES {
            Verdict::ok_if(self.successors.len() > 1, "no two holders wrote the resource")
        } else if self.lease.is_zero() {
            Verdict::Vacuous("a lease of no time excludes nobody".into())
        } else {
            Verdict::ok_if(self.acquisitions.len() > 1, "the lock had no two holders")
        }
    }
}
