//! Idempotent Receiver: a retried request gets the saved response, and is not executed again.
//!
//! **Problem**: A client that gets no response retries its request. But perhaps only the response
//! was lost, and the request was executed.
//!
//! **Rule**: Each client registers a session and numbers its requests. The server saves each
//! response under the session and the number. When the same number arrives again, it returns the
//! saved response. Each request also contains the client's *floor*, the lowest number without a
//! response. The server deletes the responses below it.
//!
//! **Invariant**: `at-most-once`: each request changes the state at most once, however often it
//! arrives.
//!
//! **What your code must do**: Replicate the session table: it is part of the state machine and its
//! snapshots. Check for duplicates when a command is *applied*, not when it is proposed, because
//! two copies may both be in the log. Expire sessions by the timestamps that the leader writes into
//! log entries, so that all replicas delete a session at the same index. Keep sessions longer than
//! any message can be delayed: late copies of a client's first requests would open its expired
//! session again, and execute twice. For an unknown session, report an unknown outcome: the request
//! may have been executed.
//!
//! **Source**: Joshi (2023), ch. 15; Ongaro's dissertation (2014), §6.3.

use std::time::Duration;

use elara_base::primitives::ids::RequestId;
use elara_base::primitives::sorted::SortedMap;
use elara_base::primitives::time::nanos;

/// The timestamp of a log entry, in nanoseconds. It never decreases, and is the same on all
/// replicas.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct LogTime(pub u64);

/// Whether a request is new.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RequestStatus<R> {
    /// Execute it and [`record`](SessionTable::record) the result.
    New,
    /// It was executed before: return this result.
    Duplicate(R),
    /// A late duplicate below the floor: the client already has its result.
    Stale,
    /// The session was never opened, or has expired.
    UnknownSession,
}

/// The session of one client.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Session<R> {
    /// The timestamp of the client's last request.
    pub last_request: LogTime,
    /// The client has all results below this number.
    pub floor: u64,
    /// The saved results from the floor on, by request number.
    pub results: SortedMap<u64, R>,
}

/// All sessions, with their saved results.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct SessionTable<R> {
    sessions: SortedMap<u64, Session<R>>,
}

impl<R> Default for SessionTable<R> {
    fn default() -> Self {
        Self { sessions: SortedMap::new() }
    }
}

impl<R: Clone> SessionTable<R> {
    /// Opens a session, or renews it.
    pub fn open(&mut self, session: u64, now: LogTime) {
        let new = Session { last_request: now, floor: 0, results: SortedMap::new() };
        let session = self.sessions.entry(session).or_insert(new);
        session.last_request = now;
    }

    // The pattern:
    /// Checks whether a request is a duplicate.
    #[must_use]
    pub fn status(&self, request: RequestId) -> RequestStatus<R> {
        let Some(session) = self.sessions.get(&request.session) else {
            return RequestStatus::UnknownSession;
        };

        match session.results.get(&request.sequence) {
            Some(result) => RequestStatus::Duplicate(result.clone()),
            None if request.sequence < session.floor => RequestStatus::Stale,
            None => RequestStatus::New,
        }
    }

    /// Saves the result of an executed request. The client has all results below `floor`.
    pub fn record(&mut self, request: RequestId, floor: u64, now: LogTime, result: R) {
        assert!(floor <= request.sequence, "the client has no result for this request yet");
        let Some(session) = self.sessions.get_mut(&request.session) else { return };

        session.last_request = now;
        session.floor = session.floor.max(floor);
        session.results.insert(request.sequence, result);

        // The client will not ask again for the results below its floor.
        while session.results.pop_first_if(|&sequence| sequence < session.floor).is_some() {}
    }

    /// Deletes the sessions whose last request is at least `idle` older than `now`.
    pub fn expire(&mut self, now: LogTime, idle: Duration) {
        let limit_nanos = nanos(idle);
        self.sessions.retain(|_, session| {
            let idle_nanos = now.0.saturating_sub(session.last_request.0);
            idle_nanos < limit_nanos
        });
    }

    /// All sessions, in order, for a snapshot.
    pub fn sessions(&self) -> impl Iterator<Item = (u64, &Session<R>)> {
        self.sessions.iter().map(|(&id, session)| (id, session))
    }

    /// Restores a session from a snapshot.
    pub fn restore(&mut self, id: u64, session: Session<R>) {
        self.sessions.insert(id, session);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn request(sequence: u64) -> RequestId {
        RequestId { session: 7, sequence }
    }

    fn opened() -> SessionTable<&'static str> {
        let mut table = SessionTable::default();
        table.open(7, LogTime(0));
        table
    }

    #[test]
    fn a_duplicate_gets_the_saved_result() {
        let mut table = opened();
        assert_eq!(table.status(request(1)), RequestStatus::New);
        table.record(request(1), 1, LogTime(1), "one");
        assert_eq!(table.status(request(1)), RequestStatus::Duplicate("one"));
    }

    #[test]
    fn a_duplicate_below_the_floor_is_not_executed() {
        let mut table = opened();
        table.record(request(1), 1, LogTime(1), "one");
        // Number 2 was a read, which is not recorded.
        table.record(request(3), 3, LogTime(2), "three");

        assert_eq!(table.status(request(1)), RequestStatus::Stale);
        assert_eq!(table.status(request(2)), RequestStatus::Stale);
        assert_eq!(table.status(request(3)), RequestStatus::Duplicate("three"));
    }

    #[test]
    fn a_client_may_have_several_requests_in_flight() {
        let mut table = opened();
        table.record(request(2), 1, LogTime(1), "two");
        assert_eq!(table.status(request(1)), RequestStatus::New);
        table.record(request(1), 1, LogTime(1), "one");
        assert_eq!(table.status(request(2)), RequestStatus::Duplicate("two"));
    }

    #[test]
    fn a_request_of_an_unknown_session_is_not_executed() {
        let table = opened();
        let unknown = RequestId { session: 8, sequence: 1 };
        assert_eq!(table.status(unknown), RequestStatus::UnknownSession);
    }

    #[test]
    fn only_idle_sessions_expire() {
        let mut table = opened();
        table.open(8, LogTime(90));
        table.expire(LogTime(100), Duration::from_nanos(100));

        assert_eq!(table.status(request(1)), RequestStatus::UnknownSession);
        let live = RequestId { session: 8, sequence: 1 };
        assert_eq!(table.status(live), RequestStatus::New);
    }

    #[test]
    fn opening_a_session_again_keeps_its_results() {
        let mut table = opened();
        table.record(request(1), 1, LogTime(1), "one");
        table.open(7, LogTime(2));
        assert_eq!(table.status(request(1)), RequestStatus::Duplicate("one"));
    }
}
