//! Passes the events of `tracing`, and the claims of a service, on to its node.

use std::cell::{Cell, OnceCell};
use std::fmt::{self, Write};

use elara_base::claim::{Claim, Role};
use elara_base::node::context::Machine;
use elara_base::primitives::ids::{Generation, LogIndex};
use elara_base::primitives::names::interned;
use elara_sdk::ServiceClaim;
use tracing_core::span::{Attributes, Id, Record};
use tracing_core::{
    Dispatch, Event, Field, Interest, LevelFilter, Metadata, Subscriber, dispatcher,
};

thread_local! {
/// Whether the running node's log is recorded. If not, no line is formatted.
    static IS_LOG_READ: Cell<bool> = const { Cell::new(false) };
    /// Keeps the subscriber of a thread of the pool in place.
    static SUBSCRIPTION: OnceCell<dispatcher::DefaultGuard> = const { OnceCell::new() };
}

/// Runs code whose claims and log lines go to this machine. It must not panic.
pub(crate) fn capture<R>(machine: &mut Machine<'_>, run: impl FnOnce() -> R) -> R {
    IS_LOG_READ.set(machine.is_log_read());
    elara_sdk::RECEIVER.set(Some(forward_claim));
    let result = machine.enter(run);
    elara_sdk::RECEIVER.set(None);
    IS_LOG_READ.set(false);
    result
}

/// The code with which a new thread of the running node sends its claims and log lines there too.
pub(crate) fn for_thread() -> impl FnOnce() + Send {
    let (is_read, subscriber) = (IS_LOG_READ.get(), dispatcher::get_default(Dispatch::clone));
    move || {
        IS_LOG_READ.set(is_read);
        elara_sdk::RECEIVER.set(Some(forward_claim));
        SUBSCRIPTION.with(|guard| _ = guard.set(dispatcher::set_default(&subscriber)));
    }
}

/// Passes a service's report about itself, made through `elara_sdk`, to the checkers, in the name
/// of the node that is running.
fn forward_claim(claim: ServiceClaim<'_>) {
    Machine::current(|machine| match claim {
        ServiceClaim::Role { term, leads } => {
            machine.claim_role(Generation(term), if leads { Role::Leader } else { Role::Follower });
        }
        ServiceClaim::Applied { index, entry } => {
            machine.claim(Claim::Apply { index: LogIndex(index), digest: entry, request: None });
        }
        ServiceClaim::Snapshot { index, term, state } => {
            machine.claim(Claim::Snapshot {
                index: LogIndex(index),
                generation: Generation(term),
                state,
            });
        }
        ServiceClaim::CoveragePoint(name) => machine.cover(interned(name)),
    });
}

/// Writes one line for each event, without a time, because the trace has that. Spans are ignored.
pub(crate) struct NodeLog {
    pub level: LevelFilter,
    pub is_read: fn() -> bool,
    pub write: fn(&str),
}

impl NodeLog {
    /// A `tracing` subscriber that writes events up to `level` to the log of the simulated node
    /// that is running. It formats nothing unless that log is read.
    pub fn simulated(level: LevelFilter) -> Dispatch {
        let write = |line: &str| Machine::current(|machine| machine.log(line));
        Dispatch::new(Self { level, is_read: || IS_LOG_READ.get(), write })
    }

    fn wants(&self, metadata: &Metadata<'_>) -> bool {
        !metadata.is_span() && *metadata.level() <= self.level
    }
}

impl Subscriber for NodeLog {
    /// Never answers `always`, which `tracing` would cache: whether the log is read differs from
    /// run to run.
    fn register_callsite(&self, metadata: &'static Metadata<'static>) -> Interest {
        if self.wants(metadata) { Interest::sometimes() } else { Interest::never() }
    }

    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        (self.is_read)() && self.wants(metadata)
    }

    fn max_level_hint(&self) -> Option<LevelFilter> {
        Some(self.level)
    }

    /// Writes the event as one line: `INFO raft: elected term=3`.
    fn event(&self, event: &Event<'_>) {
        let mut line = format!("{} {}:", event.metadata().level(), event.metadata().target());
        event.record(&mut |field: &Field, value: &dyn fmt::Debug| {
            _ = match field.name() {
                "message" => write!(line, " {value:?}"),
                name => write!(line, " {name}={value:?}"),
            };
        });
        (self.write)(&line);
    }

    /// Spans are ignored, so all get the same id. `tracing` does not allow 0.
    fn new_span(&self, _: &Attributes<'_>) -> Id {
        Id::from_u64(1)
    }

    fn record(&self, _: &Id, _: &Record<'_>) {}

    fn record_follows_from(&self, _: &Id, _: &Id) {}

    fn enter(&self, _: &Id) {}

    fn exit(&self, _: &Id) {}
}
