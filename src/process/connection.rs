//! A connection between programs on two machines: a small TCP.
//!
//! The network may lose, duplicate and reorder segments, or be cut for a long time. The sender buffers unacknowledged data and
//! retransmits it after a timeout; the receiver puts the segments in order. So a connection survives a partition, and the program
//! sees only a delay. A machine that has restarted answers with a reset.
//!
//! Source: RFC 9293, without congestion control, selective acknowledgements and the TIME-WAIT state.

use std::collections::VecDeque;
use std::fmt::{self, Write};
use std::time::Duration;

use elara_base::primitives::ids::NodeId;
use elara_base::primitives::random::Stream;
use elara_base::primitives::sorted::SortedMap;
use elara_base::primitives::time::LocalTime;

/// The receive window, in bytes.
pub const WINDOW: u64 = 256 * 1024;

/// The initial and the maximum retransmission timeout. It doubles after each retransmission.
const RETRANSMIT_AFTER: (Duration, Duration) = (Duration::from_millis(200), Duration::from_secs(1));

/// The id of a connection. The number is random, so a machine does not recognise connections from before its restart.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ConnectionId {
    /// The node that opened the connection.
    pub opener: NodeId,
    /// A random number, with the port of the opener in its last 16 bits.
    pub number: u64,
}

impl ConnectionId {
    /// The id of a new connection from this port.
    pub fn new(opener: NodeId, port: u16, random: &mut Stream) -> Self {
        Self { opener, number: random.word() << 16 | u64::from(port) }
    }

    /// The port of the opener.
    #[must_use]
    pub const fn port(self) -> u16 {
        self.number as u16
    }
}

/// The content of a segment.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum SegmentContent {
    /// A request to connect to this port (SYN).
    Open(u16),
    /// Data; empty in a pure acknowledgement.
    Data {
        /// The sequence number of the first byte.
        from: u64,
        /// The bytes.
        bytes: Vec<u8>,
        /// Whether the stream ends after these bytes (FIN).
        is_last: bool,
    },
    /// The connection does not exist (RST).
    Reset,
}

/// A segment of a connection.
#[derive(Clone, PartialEq, Eq, Hash)]
pub struct Segment {
    /// The connection.
    pub id: ConnectionId,
    /// The content.
    pub content: SegmentContent,
    /// The number of bytes received in order: the acknowledgement.
    pub received: u64,
    /// The number of these bytes that the program has read, which moves the window.
    pub read: u64,
    /// Whether the receiver must acknowledge this segment.
    pub needs_ack: bool,
    /// The time at which the connection was accepted, if the sender knows it. Like the initial sequence number of TCP, it
    /// distinguishes the connection from one that a late duplicate of its request opens.
    pub accepted_at: Option<LocalTime>,
}

impl Segment {
    /// The response to a segment of an unknown connection.
    #[must_use]
    pub const fn reset(id: ConnectionId) -> Self {
        Self {
            id,
            content: SegmentContent::Reset,
            received: 0,
            read: 0,
            needs_ack: false,
            accepted_at: None,
        }
    }
}

impl fmt::Debug for Segment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.content {
            SegmentContent::Open(port) => write!(f, "connects to port {port}"),
            SegmentContent::Reset => f.write_str("resets the connection"),
            SegmentContent::Data { bytes, is_last: true, .. } if bytes.is_empty() => {
                f.write_str("closes")
            }
            SegmentContent::Data { bytes, .. } if bytes.is_empty() => f.write_str("acknowledges"),
            SegmentContent::Data { bytes, .. } => write_preview(bytes, f),
        }
    }
}

/// Writes the readable start of `bytes`, and their number.
pub(crate) fn write_preview(bytes: &[u8], f: &mut fmt::Formatter<'_>) -> fmt::Result {
    let readable = |byte: &&u8| byte.is_ascii_graphic() || **byte == b' ';
    f.write_char('"')?;
    for byte in bytes.iter().take_while(readable).take(60) {
        f.write_char(char::from(*byte))?;
    }
    write!(f, "...\" ({} bytes)", bytes.len())
}

/// One end of a connection.
///
/// Sequence numbers count the bytes of one direction, and its end counts as one more.
#[derive(Debug)]
#[allow(clippy::struct_excessive_bools, reason = "they are independent")]
pub struct Connection {
    id: ConnectionId,
    /// The requested port, until the other end has responded.
    opening: Option<u16>,
    /// Whether it has accepted a request, and the other end has not confirmed that yet.
    is_half_open: bool,
    accepted_at: Option<LocalTime>,
    unacknowledged: VecDeque<u8>,
    /// The sequence number of the first unacknowledged byte.
    acknowledged: u64,
    /// The next sequence number to send.
    sent: u64,
    /// The sequence number of the end, once the program has closed this direction.
    end: Option<u64>,
    /// The number of bytes that the program at the other end has read.
    peer_read: u64,
    /// The number of bytes received in order, and how many of them the program has read.
    received: u64,
    read: u64,
    /// Segments that arrived out of order, by sequence number.
    out_of_order: SortedMap<u64, (Vec<u8>, bool)>,
    has_received_all: bool,
    /// Whether to send a segment even without new data: an acknowledgement, or a connection request.
    must_send: bool,
    /// Whether the next segment needs an acknowledgement.
    needs_ack: bool,
    timeout: Duration,
    retransmit_at: Option<LocalTime>,
}

impl Connection {
    /// The end that opens a connection to `port`.
    #[must_use]
    pub fn open(id: ConnectionId, port: u16) -> Self {
        Self {
            opening: Some(port),
            needs_ack: true,
            accepted_at: None,
            ..Self::accepted(id, LocalTime::ZERO)
        }
    }

    /// The end that accepts a connection, and repeats that until the other end confirms it (the three-way handshake).
    #[must_use]
    pub fn half_open(id: ConnectionId, now: LocalTime) -> Self {
        Self { is_half_open: true, needs_ack: true, ..Self::accepted(id, now) }
    }

    /// The end that accepts a connection. It sends an acknowledgement.
    #[must_use]
    pub fn accepted(id: ConnectionId, now: LocalTime) -> Self {
        Self {
            id,
            opening: None,
            is_half_open: false,
            accepted_at: Some(now),
            unacknowledged: VecDeque::new(),
            acknowledged: 0,
            sent: 0,
            end: None,
            peer_read: 0,
            received: 0,
            read: 0,
            out_of_order: SortedMap::new(),
            has_received_all: false,
            must_send: true,
            needs_ack: false,
            timeout: RETRANSMIT_AFTER.0,
            retransmit_at: None,
        }
    }

    /// Whether the other end has not responded yet.
    #[must_use]
    pub const fn is_opening(&self) -> bool {
        self.opening.is_some()
    }

    /// Whether the other end has closed its direction, and all its data has arrived.
    #[must_use]
    pub const fn has_received_all(&self) -> bool {
        self.has_received_all
    }

    /// Whether the program has closed its direction.
    #[must_use]
    pub const fn is_closed(&self) -> bool {
        self.end.is_some()
    }

    /// Whether both directions are closed and acknowledged.
    #[must_use]
    pub fn is_finished(&self) -> bool {
        self.has_received_all && self.end.is_some_and(|end| self.acknowledged > end)
    }

    /// The free space in the send buffer, in bytes.
    #[must_use]
    pub fn room(&self) -> usize {
        (WINDOW as usize).saturating_sub(self.unacknowledged.len())
    }

    /// Adds data to send.
    pub fn write(&mut self, bytes: &[u8]) {
        debug_assert!(self.end.is_none(), "a closed direction has no more data");
        self.unacknowledged.extend(bytes);
    }

    /// Closes this direction.
    pub fn close(&mut self) {
        let end = self.acknowledged + self.unacknowledged.len() as u64;
        self.end.get_or_insert(end);
    }

    /// Reports that the program has read `count` bytes.
    pub fn on_read(&mut self, count: usize) {
        let before = self.read;
        self.read += count as u64;
        // The other end may wait for space in the window.
        self.must_send |= before / (WINDOW / 2) != self.read / (WINDOW / 2);
    }

    /// The next segment to send, if there is one.
    pub fn next(&mut self, now: LocalTime) -> Option<Segment> {
        let buffered = self.unacknowledged.len();
        let start = buffered.min((self.sent - self.acknowledged) as usize);
        let room = (self.peer_read + WINDOW).saturating_sub(self.sent) as usize;
        let count = room.min(buffered - start);
        let from = self.sent;
        let is_last = self.end == Some(from + count as u64);
        // If the window is full, its update may get lost. The timeout then asks for it again.
        if buffered > 0 {
            self.retransmit_at.get_or_insert(now + self.timeout);
        }
        let content = match self.opening {
            Some(_) if !self.must_send => return None,
            Some(port) => SegmentContent::Open(port),
            None if count == 0 && !is_last && !self.must_send => return None,
            None => {
                let bytes = self.unacknowledged.make_contiguous()[start..start + count].to_vec();
                self.sent += count as u64 + u64::from(is_last);
                SegmentContent::Data { from, bytes, is_last }
            }
        };
        let needs_ack = std::mem::take(&mut self.needs_ack) || self.sent > from;
        self.must_send = false;
        if needs_ack {
            self.retransmit_at.get_or_insert(now + self.timeout);
        }
        Some(Segment {
            id: self.id,
            content,
            received: self.received,
            read: self.read,
            needs_ack,
            accepted_at: self.accepted_at,
        })
    }

    /// Whether a segment ends the connection: it is a reset, or it shows that one of the two ends was opened by a duplicate.
    #[must_use]
    pub fn is_reset_by(&self, segment: &Segment) -> bool {
        let times = self.accepted_at.zip(segment.accepted_at);
        matches!(segment.content, SegmentContent::Reset)
            || times.is_some_and(|(own, other)| own != other)
    }

    /// Handles a segment that does not [reset](Self::is_reset_by) the connection. Returns the bytes that are now in order.
    pub fn receive(&mut self, segment: Segment, now: LocalTime) -> Vec<u8> {
        self.accepted_at = self.accepted_at.or(segment.accepted_at);
        self.must_send |= segment.needs_ack;
        self.peer_read = self.peer_read.max(segment.read);
        let is_request = matches!(segment.content, SegmentContent::Open(_));
        let is_confirmed = !is_request && std::mem::take(&mut self.is_half_open);
        if segment.received > self.acknowledged || self.opening.take().is_some() || is_confirmed {
            let last_byte = segment.received.min(self.end.unwrap_or(u64::MAX));
            self.unacknowledged.drain(..last_byte.saturating_sub(self.acknowledged) as usize);
            self.acknowledged = segment.received.max(self.acknowledged);
            self.sent = self.sent.max(self.acknowledged);
            self.timeout = RETRANSMIT_AFTER.0;
            self.retransmit_at = None;
        }
        if self.has_unacknowledged() {
            self.retransmit_at.get_or_insert(now + self.timeout);
        }
        if let SegmentContent::Data { from, bytes, is_last } = segment.content
            && from + bytes.len() as u64 + u64::from(is_last) > self.received
        {
            // The usual case needs no copy.
            if from == self.received && !is_last && self.out_of_order.is_empty() {
                self.received += bytes.len() as u64;
                return bytes;
            }
            self.out_of_order.insert(from, (bytes, is_last));
        }
        if self.out_of_order.is_empty() { Vec::new() } else { self.take_ordered() }
    }

    fn take_ordered(&mut self) -> Vec<u8> {
        let mut arrived = Vec::new();
        while let Some((from, (bytes, is_last))) =
            self.out_of_order.pop_first_if(|&from| from <= self.received)
        {
            // A retransmitted segment may contain more than the original.
            let received_before = (self.received - from) as usize;
            arrived.extend(bytes.iter().skip(received_before));
            self.received = self.received.max(from + bytes.len() as u64);
            if is_last && !self.has_received_all {
                self.has_received_all = true;
                self.received += 1;
            }
        }
        arrived
    }

    fn has_unacknowledged(&self) -> bool {
        !self.unacknowledged.is_empty() || self.end.is_some_and(|end| self.acknowledged <= end)
    }

    /// When to call [`retransmit`](Self::retransmit).
    #[must_use]
    pub const fn retransmit_at(&self) -> Option<LocalTime> {
        self.retransmit_at
    }

    /// Retransmits everything after the last acknowledged byte, if the timeout has passed.
    pub fn retransmit(&mut self, now: LocalTime) {
        if self.retransmit_at.is_some_and(|at| at <= now) {
            (self.retransmit_at, self.sent) = (None, self.acknowledged);
            // There may be no data to send, if the window was full and its update was lost. So this requests an acknowledgement.
            (self.must_send, self.needs_ack) = (true, true);
            self.timeout = (2 * self.timeout).min(RETRANSMIT_AFTER.1);
        }
    }
}

#[cfg(test)]
mod tests;
