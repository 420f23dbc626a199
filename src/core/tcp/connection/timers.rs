//! A connection's timeouts are deadlines in its state, so its owner needs only the earliest.

use std::io::ErrorKind;
use std::time::Duration;

use elara_base::primitives::time::LocalTime;
use elara_base::system::SystemConfig;

use super::{
    ACCEPT_TIMEOUT, Connection, DATA_TIMEOUT, Keepalive, LINGER, Phase, Retry, TIMEOUT_MAX,
    TIMEOUT_MIN,
};

impl Connection {
    /// Starts the retransmission timer and an orphan's expiry, if they are needed and not running.
    #[inline]
    pub(super) fn start_timers(&mut self, now: LocalTime) {
        let timeout = match self.phase {
            _ if self.retry.is_some() => None,
            Phase::Opening | Phase::HalfOpen => Some(TIMEOUT_MAX),
            // This includes data that waits for the window, whose update may get lost.
            _ if self.sender.awaits_acknowledgement() => Some(self.timeout()),
            _ => None,
        };

        if let Some(timeout) = timeout {
            let started = Retry { since: now, at: now + timeout, timeout, repeated_at: None };
            self.retry.get_or_insert(started);
        }

        // The program has closed its socket, and the FIN is acknowledged. The wait for the peer's
        // FIN is limited, as by `tcp_fin_timeout`.
        if self.is_orphan && self.sender.is_finished() {
            self.expires_at.get_or_insert(now + LINGER);
        }
    }

    /// The first retransmission timeout.
    #[must_use]
    pub fn timeout(&self) -> Duration {
        (TIMEOUT_MIN + 2 * self.round_trip).min(TIMEOUT_MAX)
    }

    /// When the connection fails with `ETIMEDOUT`, unless the peer makes progress.
    fn gives_up_at(&self) -> Option<LocalTime> {
        let limit = match self.phase {
            Phase::HalfOpen => ACCEPT_TIMEOUT,
            Phase::Opening => self.settings.user_timeout.unwrap_or(self.settings.connect_timeout),
            _ => self.settings.user_timeout.unwrap_or(DATA_TIMEOUT),
        };
        self.retry.map(|retry| retry.since + limit)
    }

    /// When the next keepalive probe is due.
    fn keepalive_at(&self) -> Option<LocalTime> {
        let Keepalive { idle, interval, .. } = self.settings.keepalive?;
        let is_idle = self.phase == Phase::Open && self.retry.is_none();
        if !is_idle {
            return None;
        }

        match self.probes {
            Some((_, last_probe)) => Some(last_probe + interval),
            None => Some(self.heard_at + idle),
        }
    }

    /// When to call [`on_timeout`](Self::on_timeout). First call [`next`](Self::next) until it
    /// returns `None`, because that starts the timers.
    #[must_use]
    pub fn next_timeout(&self) -> Option<LocalTime> {
        if self.phase == Phase::Closed {
            return None;
        }

        let retry_at = earlier(self.retry.map(|retry| retry.at), self.gives_up_at());
        let idle_at = earlier(self.keepalive_at(), self.expires_at);
        earlier(self.acknowledge_at, earlier(retry_at, idle_at))
    }

    /// Handles the timeouts that have passed.
    pub fn on_timeout(&mut self, now: LocalTime) {
        let is_due = |at: Option<LocalTime>| at.is_some_and(|at| at <= now);
        if is_due(self.expires_at) {
            return self.end((self.phase == Phase::Opening).then_some(ErrorKind::HostUnreachable));
        }
        if is_due(self.gives_up_at()) {
            return self.end(Some(ErrorKind::TimedOut));
        }

        self.must_send |= is_due(self.acknowledge_at);
        // Retransmit the first unacknowledged segment, with exponential backoff.
        if let Some(retry) = &mut self.retry
            && retry.at <= now
        {
            let longest = match (self.settings.has_linux_backoff, self.phase, retry.repeated_at) {
                (false, ..) => TIMEOUT_MAX,
                // Linux first sends a tail loss probe (RFC 8985), which does not count.
                (true, Phase::Open, None) => retry.timeout,
                (true, ..) => SystemConfig::LINUX_BACKOFF_MAX,
            };
            retry.timeout = (2 * retry.timeout).min(longest);
            retry.at = now + retry.timeout;
            retry.repeated_at.get_or_insert(now);
            self.must_probe = true;
        }

        if let Some(keepalive) = self.settings.keepalive
            && is_due(self.keepalive_at())
        {
            let count = self.probes.map_or(0, |(count, _)| count);
            // As on Linux, `TCP_USER_TIMEOUT` replaces the limit on the number of probes.
            let is_dead = match self.settings.user_timeout {
                Some(timeout) => count > 0 && now.since(self.heard_at) >= timeout,
                None => count >= keepalive.probes,
            };
            if is_dead {
                return self.end(Some(ErrorKind::TimedOut));
            }
            self.probes = Some((count + 1, now));
            self.must_probe = true;
        }
    }
}

/// The earlier of two deadlines. `Option::min` would prefer a missing one.
fn earlier(one: Option<LocalTime>, other: Option<LocalTime>) -> Option<LocalTime> {
    match (one, other) {
        (Some(one), Some(other)) => Some(one.min(other)),
        _ => one.or(other),
    }
}
