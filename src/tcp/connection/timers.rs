//! A connection's timeouts are deadlines in its state, so its owner needs only the earliest.

use std::io::ErrorKind;
use std::time::Duration;

use elara_base::primitives::time::LocalTime;

use super::{
    ACCEPT_PATIENCE, Connection, DATA_PATIENCE, Keepalive, LINGER, Phase, Retry, TIMEOUT_MAX,
    TIMEOUT_MIN,
};

impl Connection {
    pub(super) fn start_timers(&mut self, now: LocalTime) {
        let timeout = match self.phase {
            Phase::Opening | Phase::HalfOpen => Some(TIMEOUT_MAX),
            // This includes data that waits for the window, whose update may get lost.
            _ if self.sender.awaits_acknowledgement() => Some(self.timeout()),
            _ => None,
        };
        let start = |timeout| Retry { since: now, at: now + timeout, timeout, repeated_at: None };
        self.retry = self.retry.or(timeout.map(start));
        if self.is_orphan && self.sender.is_finished() {
            self.expires_at.get_or_insert(now + LINGER);
        }
    }

    /// The first retransmission timeout.
    #[must_use]
    pub fn timeout(&self) -> Duration {
        (TIMEOUT_MIN + 2 * self.round_trip).min(TIMEOUT_MAX)
    }

    fn gives_up_at(&self) -> Option<LocalTime> {
        let patience = match self.phase {
            Phase::HalfOpen => ACCEPT_PATIENCE,
            Phase::Opening => self.settings.user_timeout.unwrap_or(self.settings.connect_timeout),
            _ => self.settings.user_timeout.unwrap_or(DATA_PATIENCE),
        };
        self.retry.map(|retry| retry.since + patience)
    }

    fn keepalive_at(&self) -> Option<LocalTime> {
        let is_idle = self.phase == Phase::Open && self.retry.is_none();
        let Keepalive { idle, interval, .. } = self.settings.keepalive.filter(|_| is_idle)?;
        Some(self.probes.map_or(self.heard_at + idle, |(_, last)| last + interval))
    }

    /// When to call [`on_timeout`](Self::on_timeout). It is valid when [`next`](Self::next) has
    /// returned `None`.
    #[must_use]
    pub fn next_timeout(&self) -> Option<LocalTime> {
        let retry_at = self.retry.map(|retry| retry.at);
        let all = [
            self.acknowledge_at,
            retry_at,
            self.gives_up_at(),
            self.keepalive_at(),
            self.expires_at,
        ];
        all.into_iter().flatten().min().filter(|_| self.phase != Phase::Closed)
    }

    /// Handles the timeouts that have passed.
    pub fn on_timeout(&mut self, now: LocalTime) {
        let is_due = |at: Option<LocalTime>| at.is_some_and(|at| at <= now);
        if is_due(self.expires_at) {
            return self.end(None);
        }
        if is_due(self.gives_up_at()) {
            return self.end(Some(ErrorKind::TimedOut));
        }
        self.must_send |= is_due(self.acknowledge_at);
        if let Some(retry) = self.retry.as_mut().filter(|retry| retry.at <= now) {
            retry.timeout = (2 * retry.timeout).min(TIMEOUT_MAX);
            retry.at = now + retry.timeout;
            retry.repeated_at.get_or_insert(now);
            self.must_probe = true;
        }
        if let Some(keepalive) = self.settings.keepalive.filter(|_| is_due(self.keepalive_at())) {
            let count = self.probes.map_or(0, |(count, _)| count);
            let is_dead = match self.settings.user_timeout {
                Some(timeout) => count > 0 && now.since(self.heard_at) >= timeout,
                None => count >= keepalive.probes,
            };
            if is_dead {
                return self.end(Some(ErrorKind::TimedOut));
            }
            (self.probes, self.must_probe) = (Some((count + 1, now)), true);
        }
    }
}
