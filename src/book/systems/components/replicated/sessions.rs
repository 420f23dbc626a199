//! Sessions: wraps a state machine so that it executes each request only once
//! ([`idempotent_receiver`](elara_patterns::idempotent_receiver)).
//!
//! Leaders write the time into their commands, so all replicas expire a session at the same index.
//! The saved results are part of the snapshot; otherwise a retry after a restart would execute
//! twice.

use std::fmt;
use std::time::Duration;

use elara_base::history::{Value, functions};
use elara_base::node::context::Machine;
use elara_base::node::disk::DiskError;
use elara_base::node::{Reply, Request};
use elara_base::primitives::ids::{LogIndex, RequestId};
use elara_base::primitives::sorted::SortedMap;
use elara_base::primitives::text::Text;
use elara_base::primitives::time::{LocalTime, nanos};
use elara_patterns::idempotent_receiver::{LogTime, RequestStatus, Session, SessionTable};

use crate::components::codec::{Reader, Writer};
use crate::components::encodable::Encodable;
use crate::components::engine::Command;
use crate::components::replicated::log_clock::LogClock;
use crate::components::replicated::state_machine::{ApplyResult, StateMachine};

/// How often expired sessions are removed within one expiry period.
const SWEEPS_PER_EXPIRY: u64 = 8;

// The tags of an encoded outcome.
const TAG_OK: u8 = 0;
const TAG_ERROR: u8 = 1;

/// A command of a session.
#[derive(Clone, PartialEq, Eq, Hash)]
pub struct SessionCommand<C> {
    /// The time at which the leader accepted the command.
    pub at: LogTime,
    /// The id of the request.
    pub request: RequestId,
    /// The command to execute; `None` to open a session.
    pub command: Option<C>,
}

/// Short, because a message in a trace may contain hundreds of commands.
impl<C: fmt::Debug> fmt::Debug for SessionCommand<C> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.command {
            Some(command) => write!(f, "{command:?} ({})", self.request),
            None => write!(f, "new session ({})", self.request),
        }
    }
}

impl<C: Command> Command for SessionCommand<C> {
    fn encode(&self, writer: &mut Writer) {
        writer.number(self.at.0);
        self.request.write(writer);
        writer.tag(u8::from(self.command.is_some()));
        if let Some(command) = &self.command {
            command.encode(writer);
        }
    }

    fn decode(reader: &mut Reader<'_>) -> Option<Self> {
        let at = LogTime(reader.number()?);
        let request = RequestId::read(reader)?;
        let command = match reader.tag()? {
            0 => None,
            1 => Some(C::decode(reader)?),
            _ => return None,
        };
        Some(Self { at, request, command })
    }
}

/// The saved outcome of a request: a value and its version, or an error.
type Outcome = Result<(Value, u64), &'static str>;

fn to_reply(outcome: Outcome) -> Reply {
    match outcome {
        Ok((value, version)) => Reply::Ok { value, version },
        Err(reason) => Reply::Fail(reason),
    }
}

/// Decides whether to execute a request, given the result of the duplicate check. Only an ablation
/// changes the result.
pub type DuplicateRule = fn(RequestStatus<()>) -> RequestStatus<()>;

/// A state machine with sessions.
#[derive(Clone)]
pub struct Sessions<S> {
    state: S,
    table: SessionTable<Outcome>,
    clock: LogClock,
    /// The time at which expired sessions were last removed.
    last_sweep: LogTime,
    /// The time without a request after which a session expires.
    expiry: Duration,
    on_duplicate: DuplicateRule,
}

impl<S: StateMachine> Sessions<S> {
    /// Wraps `state`. Sessions expire after `expiry` without a request.
    #[must_use]
    pub fn new(state: S, expiry: Duration, on_duplicate: DuplicateRule) -> Self {
        Self {
            state,
            table: SessionTable::default(),
            clock: LogClock::default(),
            last_sweep: LogTime(0),
            expiry,
            on_duplicate,
        }
    }

    /// Checks whether a request is a duplicate. Returns its status, which an ablation may have
    /// changed, and the saved outcome if there is one.
    fn deduplicate(&self, request: RequestId) -> (RequestStatus<()>, Option<Outcome>) {
        let (status, outcome) = match self.table.status(request) {
            RequestStatus::Duplicate(outcome) => (RequestStatus::Duplicate(()), Some(outcome)),
            RequestStatus::New => (RequestStatus::New, None),
            RequestStatus::Stale => (RequestStatus::Stale, None),
            RequestStatus::UnknownSession => (RequestStatus::UnknownSession, None),
        };
        ((self.on_duplicate)(status), outcome)
    }

    /// Executes a new request, and saves its outcome for retries.
    fn execute(
        &mut self,
        index: LogIndex,
        request: RequestId,
        command: &S::Command,
        machine: &mut Machine<'_>,
    ) -> Result<ApplyResult, DiskError> {
        let outcome = match self.state.apply(index, command, machine)?.reply {
            Reply::Ok { value, version } => Ok((value, version)),
            Reply::Fail(reason) => {
                assert!(S::FAILURES.contains(&reason), "`{reason}` is missing from FAILURES");
                Err(reason)
            }
            other => panic!("a state machine replies `Ok` or `Fail`, not {other:?}"),
        };
        let executed = outcome.is_ok().then_some(request);

        // A client sends one request at a time, so it no longer waits for earlier ones. The table
        // drops the outcomes below this floor.
        let floor = request.sequence;
        self.table.record(request, floor, self.clock.time, outcome.clone());
        Ok(ApplyResult { reply: to_reply(outcome), executed })
    }

    /// Removes expired sessions from time to time, at the same index on all replicas.
    fn expire(&mut self) {
        let since_last_sweep = self.clock.time.0 - self.last_sweep.0;
        if since_last_sweep >= nanos(self.expiry) / SWEEPS_PER_EXPIRY {
            self.last_sweep = self.clock.time;
            self.table.expire(self.clock.time, self.expiry);
        }
    }
}

impl<S: StateMachine> StateMachine for Sessions<S> {
    type Command = SessionCommand<S::Command>;

    const FAILURES: &'static [&'static str] = S::FAILURES;

    fn start(&mut self, machine: &mut Machine<'_>) -> Result<(), DiskError> {
        self.state.start(machine)
    }

    fn command(&self, request: &Request, now: LocalTime) -> Option<Self::Command> {
        let opens_session = request.operation.function == functions::OPEN_SESSION;
        let command = if opens_session { None } else { Some(self.state.command(request, now)?) };
        Some(SessionCommand { at: self.clock.stamp(now), request: request.id, command })
    }

    fn saved_reply(&self, request: RequestId) -> Option<Reply> {
        match self.deduplicate(request) {
            (RequestStatus::Duplicate(()), Some(outcome)) => Some(to_reply(outcome)),
            _ => None,
        }
    }

    /// Opens a session, or executes a request unless it is a retry or its session is unknown.
    fn apply(
        &mut self,
        index: LogIndex,
        session: &Self::Command,
        machine: &mut Machine<'_>,
    ) -> Result<ApplyResult, DiskError> {
        self.clock.advance(session.at);
        let request = session.request;
        let Some(command) = &session.command else {
            self.table.open(request.session, self.clock.time);
            self.expire();
            return Ok(Reply::Ok { value: Value::Nil, version: index.0 }.into());
        };

        let applied = match self.deduplicate(request) {
            (RequestStatus::New, _) => self.execute(index, request, command, machine)?,
            (RequestStatus::UnknownSession, _) => Reply::SessionExpired.into(),
            // A retry. If a later request of the session has been executed, the outcome is gone.
            (_, outcome) => {
                machine.cover("client.duplicate-suppressed");
                outcome.map_or(Reply::Unknown("the result is forgotten"), to_reply).into()
            }
        };
        self.expire();
        Ok(applied)
    }

    fn query(&self, key: &Value, machine: &mut Machine<'_>) -> Result<Value, DiskError> {
        self.state.query(key, machine)
    }

    /// The variables of the wrapped state machine, and the saved outcomes, for animations.
    fn variables(&self) -> Vec<(&'static str, Vec<Text>)> {
        let mut saved = Vec::new();
        for (id, session) in self.table.sessions() {
            for (&sequence, outcome) in &session.results {
                let result = match outcome {
                    Ok((value, _)) => value.to_string(),
                    Err(reason) => (*reason).to_owned(),
                };
                let client = RequestId { session: id, sequence }.client();
                let text = format!("c{}'s request {sequence} returned {result}", client.0);
                saved.push(Text::quotation(text));
            }
        }

        [self.state.variables(), vec![("sessions", saved)]].concat()
    }

    fn on_elected(&mut self, now: LocalTime) {
        self.clock.on_elected(now);
        self.state.on_elected(now);
    }

    fn encode(&self, writer: &mut Writer, machine: &mut Machine<'_>) -> Result<(), DiskError> {
        writer.number(self.clock.time.0);
        writer.number(self.last_sweep.0);

        writer.number(self.table.sessions().count() as u64);
        for (id, session) in self.table.sessions() {
            writer.number(id);
            write_session(writer, session);
        }

        self.state.encode(writer, machine)
    }

    fn restore(
        &mut self,
        reader: &mut Reader<'_>,
        machine: &mut Machine<'_>,
    ) -> Option<Result<(), DiskError>> {
        self.clock.time = LogTime(reader.number()?);
        self.last_sweep = LogTime(reader.number()?);

        self.table = SessionTable::default();
        for _ in 0..reader.count()? {
            let id = reader.number()?;
            self.table.restore(id, read_session(reader, S::FAILURES)?);
        }

        self.state.restore(reader, machine)
    }
}

fn write_session(writer: &mut Writer, session: &Session<Outcome>) {
    writer.number(session.last_request.0);
    writer.number(session.floor);

    writer.number(session.results.len() as u64);
    for (sequence, outcome) in &session.results {
        writer.number(*sequence);
        match outcome {
            Ok((value, version)) => {
                writer.tag(TAG_OK);
                writer.value(value);
                writer.number(*version);
            }
            Err(reason) => {
                writer.tag(TAG_ERROR);
                writer.bytes(reason.as_bytes());
            }
        }
    }
}

/// Decodes a session. The text of each error must be one of `failures`.
fn read_session(reader: &mut Reader<'_>, failures: &[&'static str]) -> Option<Session<Outcome>> {
    let last_request = LogTime(reader.number()?);
    let floor = reader.number()?;

    let mut results = SortedMap::new();
    for _ in 0..reader.count()? {
        let sequence = reader.number()?;
        let outcome = match reader.tag()? {
            TAG_OK => Ok((reader.value()?, reader.number()?)),
            TAG_ERROR => {
                let reason = reader.bytes()?;
                Err(*failures.iter().find(|failure| failure.as_bytes() == reason)?)
            }
            _ => return None,
        };
        results.insert(sequence, outcome);
    }
    Some(Session { last_request, floor, results })
}
