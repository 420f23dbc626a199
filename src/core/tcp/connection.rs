//! One end of a TCP connection, as a state machine without sockets.
//!
//! The network may lose, duplicate and reorder segments, or be cut for a long time. The sender
//! keeps its data until it is acknowledged, and the receiver puts the segments in order. So a
//! connection survives a partition, and the program sees only a delay. If the peer is silent for
//! too long, the connection fails with `ETIMEDOUT`.
//!
//! After a timeout, only the first segment is sent again. Its acknowledgement shows by the echoed
//! time whether the original was lost or only slow, and only in the first case does the rest follow
//! (RFC 3522). So a slow link is not flooded.
//!
//! In most runs the timeout doubles only up to a second, as with `net.ipv4.tcp_rto_max_ms = 1000`.
//! With Linux's default of two minutes, a cluster stays silent long after a partition, and much of
//! a run is spent on waiting. So only runs with `network.linux-backoff` have that.
//!
//! Between machines, a message of more than one Ethernet packet arrives in pieces, so a `recv` may
//! return only a part of it. A segment for each packet would make large transfers expensive. So
//! only the first segment of a flight is that small, and the later ones double. On a *warm*
//! connection, only a probe is that small.
//!
//! A *request* is a SYN. A *probe* is a segment that the peer must acknowledge at once. An *orphan*
//! is a connection whose program has closed its socket.
//!
//! Source: RFC 9293, without congestion control, selective acknowledgements, urgent data and
//! simultaneous opening.

mod timers;

use std::io::ErrorKind;
use std::time::Duration;

use elara_base::primitives::time::LocalTime;

use crate::address::Route;
use crate::halves::{Receiver, SEGMENT_MAX, Sender};
use crate::segment::{Content, Incarnation, TcpSegment};

/// The default size of the send buffer, in bytes. Linux lets it grow to about this.
pub const SEND_BUFFER: usize = 2 << 20;
/// The default size of the receive buffer, in bytes.
pub const RECEIVE_BUFFER: usize = 256 << 10;

/// The least and the greatest retransmission timeout, before any backoff as on Linux. The handshake
/// begins with the greatest.
const TIMEOUT_MIN: Duration = Duration::from_millis(200);
const TIMEOUT_MAX: Duration = Duration::from_secs(1);

/// How long Linux retransmits data (`tcp_retries2`).
const DATA_TIMEOUT: Duration = Duration::from_millis(924_600);
/// How long Linux retransmits a SYN-ACK (`tcp_synack_retries`).
const ACCEPT_TIMEOUT: Duration = Duration::from_secs(63);

/// How long an acknowledgement waits for data with which it can travel, unless it covers more than
/// a packet of Ethernet.
const ACKNOWLEDGEMENT_DELAY: Duration = Duration::from_millis(40);
/// The data in a full packet of Ethernet.
pub const PACKET_BYTES: u64 = 1_448;

/// The duration of TIME-WAIT, and how long a closed socket waits for the peer to close
/// (`tcp_fin_timeout`).
const LINGER: Duration = Duration::from_secs(60);

/// The time in which a router reports that it has no route to a host.
const UNREACHABLE_DELAY: Duration = Duration::from_millis(1);

/// The states of RFC 9293, without those that follow from the two directions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Phase {
    /// SYN-SENT: it has sent a request.
    Opening,
    /// SYN-RECEIVED: it has accepted a request, and the opener has not acknowledged that.
    HalfOpen,
    /// ESTABLISHED, and the closing states until both directions are closed and acknowledged.
    Open,
    /// TIME-WAIT: it has closed first, and stays to acknowledge the peer's FIN again.
    TimeWait,
    /// It has ended, and its route is free.
    Closed,
}

/// The probes by which an idle connection notices that its peer is gone.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Keepalive {
    /// The silence before the first probe.
    pub idle: Duration,
    /// The time between two probes.
    pub interval: Duration,
    /// The number of unanswered probes that ends the connection.
    pub probes: u32,
}

/// The settings that follow from the options of the socket.
#[derive(Clone, Copy, Debug)]
pub struct Settings {
    /// The size of the receive buffer, in bytes.
    pub window: usize,
    /// How long a request is repeated.
    pub connect_timeout: Duration,
    /// `TCP_USER_TIMEOUT`: how long data may stay unacknowledged.
    pub user_timeout: Option<Duration>,
    /// `None` unless `SO_KEEPALIVE` is set.
    pub keepalive: Option<Keepalive>,
    /// Whether the peer is on another machine. Then segments are smaller, and an acknowledgement
    /// may wait for data with which it can travel.
    pub is_remote: bool,
    /// Whether the first segment of a flight to another machine may be as large as any other.
    pub is_warm: bool,
    /// Whether the retransmission timeout doubles up to two minutes.
    pub has_linux_backoff: bool,
}

/// The retransmission timer.
#[derive(Clone, Copy, Debug)]
struct Retry {
    /// When the peer last made progress.
    since: LocalTime,
    /// When to retransmit next.
    at: LocalTime,
    /// The current timeout, which doubles with each retransmission, up to a limit.
    timeout: Duration,
    /// When the first segment was first sent again.
    repeated_at: Option<LocalTime>,
}

/// One end of a connection.
#[derive(Debug)]
#[allow(clippy::struct_excessive_bools, reason = "they are independent")]
pub struct Connection {
    /// From this end to the other.
    pub route: Route,
    /// The options of its socket.
    pub settings: Settings,
    /// Its state.
    pub phase: Phase,
    /// The outgoing direction.
    pub sender: Sender,
    /// The incoming direction.
    pub receiver: Receiver,
    /// Why it was closed, until the socket takes that over.
    pub error: Option<ErrorKind>,
    /// The smoothed round-trip time.
    pub round_trip: Duration,
    /// Whether the program has closed its socket.
    pub is_orphan: bool,
    incarnation: Incarnation,
    has_closed_first: bool,
    /// Whether to send a segment even without new data.
    must_send: bool,
    /// Whether the next segment repeats the first unacknowledged one, and needs a response.
    must_probe: bool,
    /// The last acknowledgement that was sent.
    acknowledged: u64,
    /// When a delayed acknowledgement is due.
    acknowledge_at: Option<LocalTime>,
    retry: Option<Retry>,
    /// The end of TIME-WAIT, of an orphan's wait for the peer's FIN, or of a request without route.
    expires_at: Option<LocalTime>,
    /// When the last segment arrived.
    pub heard_at: LocalTime,
    /// The number of keepalive probes since then, and the time of the last.
    probes: Option<(u32, LocalTime)>,
    /// The latest timestamp of the peer, which each segment returns to it.
    echo: LocalTime,
}

impl Connection {
    /// The end that opens a connection. `number` is random.
    #[must_use]
    pub fn open(route: Route, number: u64, settings: Settings, now: LocalTime) -> Self {
        Self {
            route,
            settings,
            phase: Phase::Opening,
            sender: Sender::default(),
            receiver: Receiver::default(),
            error: None,
            round_trip: Duration::ZERO,
            is_orphan: false,
            incarnation: Incarnation { opener: number, acceptor: None },
            has_closed_first: false,
            must_send: true,
            must_probe: false,
            acknowledged: 0,
            acknowledge_at: None,
            retry: None,
            expires_at: None,
            heard_at: now,
            probes: None,
            echo: LocalTime::ZERO,
        }
    }

    /// The end that accepts a request. `number` is random.
    #[must_use]
    pub fn accept(request: &TcpSegment, number: u64, settings: Settings, now: LocalTime) -> Self {
        assert!(request.content == Content::Open, "only a request opens a connection");
        Self {
            phase: Phase::HalfOpen,
            incarnation: Incarnation { acceptor: Some(number), ..request.incarnation },
            echo: request.sent_at,
            // The number 0 is not used: the `incarnation` above replaces it.
            ..Self::open(request.route.reversed(), 0, settings, now)
        }
    }

    /// The random number of the end that has opened it. Both ends know it.
    #[must_use]
    pub const fn opener_number(&self) -> u64 {
        self.incarnation.opener
    }

    /// Whether it has ended for the program.
    #[must_use]
    pub const fn has_ended(&self) -> bool {
        matches!(self.phase, Phase::TimeWait | Phase::Closed)
    }

    /// Whether it closed its direction before the peer did.
    #[must_use]
    pub const fn has_closed_first(&self) -> bool {
        self.has_closed_first
    }

    /// Closes this direction.
    pub fn close(&mut self) {
        assert!(self.phase == Phase::Open, "only an open connection has a direction to close");
        self.has_closed_first |= !self.receiver.is_finished();
        self.sender.close();
    }

    /// Ends the connection at once. Returns the last segments: what the program has written in this
    /// turn, and a reset.
    pub fn abort(&mut self, now: LocalTime) -> Vec<TcpSegment> {
        let mut last = Vec::new();
        if matches!(self.phase, Phase::HalfOpen | Phase::Open) {
            last.extend(std::iter::from_fn(|| self.next(now)));
            last.push(self.segment(self.sender.next, Content::Reset, now));
        }
        self.end(None);
        last
    }

    /// Moves the connection out, and leaves a closed one in its place.
    pub(crate) fn take(&mut self) -> Self {
        let sender = std::mem::take(&mut self.sender);
        let receiver = std::mem::take(&mut self.receiver);
        let taken = Self { sender, receiver, ..*self };
        self.forget();
        taken
    }

    /// Lets a new connection fail soon with `EHOSTUNREACH`. Its request never leaves.
    pub fn lose_route(&mut self) {
        assert!(self.phase == Phase::Opening, "only a request gets this error at once");
        self.must_send = false;
        self.expires_at = Some(self.heard_at + UNREACHABLE_DELAY);
    }

    /// Ends the connection without a segment.
    pub fn forget(&mut self) {
        self.end(None);
    }

    fn end(&mut self, error: Option<ErrorKind>) {
        self.phase = Phase::Closed;
        self.error = error;
        self.sender.abandon();
    }

    /// Drops the `count` bytes that the program has read. If that frees enough of the buffer, a
    /// window update is due.
    pub fn consume(&mut self, count: usize) {
        self.receiver.consume(count);
        self.must_send |= self.phase == Phase::Open
            && !self.receiver.is_finished()
            && self.receiver.has_window_update(self.settings.window);
    }

    /// Makes the next segment a probe, to which a peer that has lost the connection responds with a
    /// reset.
    pub const fn challenge(&mut self) {
        self.must_probe = true;
    }

    /// The next segment to send, if there is one.
    pub fn next(&mut self, now: LocalTime) -> Option<TcpSegment> {
        self.next_within(SEGMENT_MAX, now)
    }

    /// Like [`next`](Self::next), for a segment of at most `bytes_max` bytes.
    #[inline]
    pub fn next_within(&mut self, bytes_max: usize, now: LocalTime) -> Option<TcpSegment> {
        assert!(bytes_max > 0, "a segment can make progress");
        self.start_timers(now);
        let may_send = self.must_send || self.must_probe || self.sender.has_unsent();
        if may_send { self.build_next(bytes_max.min(SEGMENT_MAX), now) } else { None }
    }

    /// The part of [`next_within`](Self::next_within) that an idle connection skips.
    fn build_next(&mut self, bytes_max: usize, now: LocalTime) -> Option<TcpSegment> {
        let must_probe = std::mem::take(&mut self.must_probe);
        // New writes get a segment even if the window is closed. If the process ends before that
        // segment is sent, the writes are undone: see `orphan.rs`.
        let writes_from = self.sender.writes_from.take();
        let must_send = std::mem::take(&mut self.must_send) || must_probe || writes_from.is_some();

        // A probe starts again at the first unacknowledged byte.
        let sequence = if must_probe { self.sender.acknowledged } else { self.sender.next };
        // Between machines, the limit is the data in flight before the segment, or one packet.
        let in_flight = (sequence - self.sender.acknowledged).max(PACKET_BYTES) as usize;
        let starts_slowly = self.settings.is_remote && (must_probe || !self.settings.is_warm);
        let limit = if starts_slowly { in_flight.min(bytes_max) } else { bytes_max };

        let content = match self.phase {
            Phase::Opening if must_send => Content::Open,
            Phase::HalfOpen if must_send => Content::Accept,
            Phase::Opening | Phase::HalfOpen | Phase::Closed => return None,
            Phase::Open | Phase::TimeWait => {
                let (bytes, is_last) = self.sender.piece(sequence, limit);
                if bytes.is_empty() && !is_last && !must_send {
                    return None;
                }
                Content::Data { bytes, is_last }
            }
        };

        let plain = self.segment(sequence, content, now);
        let segment = TcpSegment { is_probe: must_probe, writes_from, ..plain };
        self.sender.next = self.sender.next.max(sequence + segment.length());
        Some(segment)
    }

    /// Builds a segment. It acknowledges all that has arrived, and so cancels the delayed ACK.
    #[inline]
    fn segment(&mut self, sequence: u64, content: Content, now: LocalTime) -> TcpSegment {
        self.acknowledged = self.receiver.next;
        self.acknowledge_at = None;

        TcpSegment {
            route: self.route,
            content,
            incarnation: self.incarnation,
            sequence,
            received: self.receiver.next,
            window_end: self.receiver.advertise(self.settings.window),
            is_probe: false,
            writes_from: None,
            has_received_end: self.receiver.is_finished(),
            sent_at: now,
            echo: self.echo,
        }
    }

    /// Whether a segment with this connection's route belongs to it, and not to an earlier or later
    /// one.
    #[must_use]
    pub fn owns(&self, segment: &TcpSegment) -> bool {
        if self.incarnation.opener != segment.incarnation.opener {
            return false;
        }

        // Before the handshake is complete, the opener does not know the acceptor's number.
        match (self.phase, &segment.content) {
            (Phase::Opening, content) => matches!(content, Content::Accept | Content::Reset),
            (_, Content::Open) => true,
            _ => self.incarnation.acceptor == segment.incarnation.acceptor,
        }
    }

    /// Whether a segment has bytes that have not arrived yet. If nobody will read them, the caller
    /// resets the connection.
    #[must_use]
    pub fn has_new_bytes(&self, segment: &TcpSegment) -> bool {
        let end = segment.sequence + segment.bytes().len() as u64;
        !segment.bytes().is_empty() && end > self.receiver.next
    }

    /// Handles a segment that it [owns](Self::owns).
    pub fn receive(&mut self, segment: TcpSegment, now: LocalTime) {
        assert!(self.owns(&segment), "the caller refuses the segments of other connections");
        assert!(self.phase != Phase::Closed, "a closed connection has no route");

        self.echo = self.echo.max(segment.sent_at);
        match (self.phase, &segment.content) {
            (_, Content::Reset) => return self.on_reset(segment.sequence),
            (_, Content::Open) => {
                // A repeated SYN: the response may have been lost.
                self.must_send |= self.phase == Phase::HalfOpen;
                return;
            }
            (Phase::Opening | Phase::HalfOpen, _) => {
                // The handshake is complete.
                self.phase = Phase::Open;
                self.incarnation = segment.incarnation;
                self.retry = None;
                self.round_trip = now.since(segment.echo).min(TIMEOUT_MAX);
            }
            _ => {}
        }

        self.heard_at = now;
        self.probes = None;
        self.must_send |= segment.is_probe || segment.content == Content::Accept;
        self.on_acknowledgement(&segment, now);

        if segment.length() > 0 {
            self.on_data(segment, now);
        }

        // Both directions are closed and acknowledged. The end that closed first enters TIME-WAIT.
        if self.phase == Phase::Open && self.sender.is_finished() && self.receiver.is_finished() {
            self.phase = if self.has_closed_first { Phase::TimeWait } else { Phase::Closed };
            self.expires_at = Some(now + LINGER);
            // A busy node has thousands of connections in TIME-WAIT, so free their buffers.
            self.sender.abandon();
        }
    }

    /// Handles a reset with this sequence number. The state decides which error the program gets.
    fn on_reset(&mut self, sequence: u64) {
        match self.phase {
            Phase::Opening => self.end(Some(ErrorKind::ConnectionRefused)),
            Phase::TimeWait => self.end(None),
            // The reset has overtaken data, or is older than the last data. It gets only a
            // challenge ACK (RFC 5961, section 3.2).
            _ if sequence != self.receiver.next => self.must_send = true,
            // In CLOSE-WAIT, Linux reports `EPIPE`.
            _ if self.receiver.is_finished() && !self.sender.is_closed() => {
                self.end(Some(ErrorKind::BrokenPipe));
            }
            _ => self.end(Some(ErrorKind::ConnectionReset)),
        }
    }

    /// Handles the acknowledgement and the window in a segment, and adjusts the retransmission
    /// timer.
    fn on_acknowledgement(&mut self, segment: &TcpSegment, now: LocalTime) {
        let was_window_closed = !self.sender.has_window();
        let is_new = self.sender.acknowledge(segment.received, segment.window_end);

        if is_new {
            // The smoothed round-trip time of RFC 6298.
            let sample = now.since(segment.echo).min(TIMEOUT_MAX);
            self.round_trip = (7 * self.round_trip + sample) / 8;

            // If this answers a retransmission, the original was lost: send the rest again too.
            let repeated_at = self.retry.take().and_then(|retry| retry.repeated_at);
            if repeated_at.is_some_and(|at| at <= segment.echo) {
                self.sender.next = self.sender.acknowledged;
            }
        } else if was_window_closed && self.sender.has_window() {
            // The window has opened, so stop probing it.
            self.retry = None;
        } else if let Some(retry) = &mut self.retry
            && was_window_closed
            && self.settings.user_timeout.is_none()
            && !self.is_orphan
        {
            // The peer responds, but its program does not read. It is alive, so postpone giving up.
            retry.since = now;
        }
    }

    /// Stores the data or the FIN of a segment, and decides when to acknowledge it.
    fn on_data(&mut self, segment: TcpSegment, now: LocalTime) {
        let Content::Data { bytes, is_last } = segment.content else { return };
        let is_in_order = segment.sequence == self.receiver.next;
        self.receiver.accept(segment.sequence, bytes, is_last);

        // Delay the acknowledgement of a little data in order: it may travel with the reply.
        let may_wait = self.settings.is_remote
            && is_in_order
            && !self.receiver.is_finished()
            && self.receiver.next - self.acknowledged <= PACKET_BYTES;
        if may_wait {
            self.acknowledge_at.get_or_insert(now + ACKNOWLEDGEMENT_DELAY);
        } else {
            self.must_send = true;
        }
    }
}
