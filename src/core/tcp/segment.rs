//! The segments of TCP.

use elara_base::primitives::time::LocalTime;

use crate::address::Route;

/// Distinguishes a connection from others with the same route, as the initial sequence numbers of
/// TCP do. Each end chooses a random number. So a machine does not recognise connections from
/// before its restart, and a late duplicate of a request opens another connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Incarnation {
    /// The number of the end that has sent the request.
    pub opener: u64,
    /// `None` until the opener has the response to its request.
    pub acceptor: Option<u64>,
}

/// The flags and the data of a segment.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Content {
    /// A request to connect (SYN).
    Open,
    /// The response to it (SYN and ACK).
    Accept,
    /// Data; empty in a pure acknowledgement.
    Data {
        /// The next part of the stream.
        bytes: Vec<u8>,
        /// Whether the stream ends after these bytes (FIN).
        is_last: bool,
    },
    /// The connection does not exist (RST).
    Reset,
}

/// A segment. Sequence numbers count the bytes of one direction from 0, and the FIN takes one more.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct TcpSegment {
    /// Its sender and its receiver.
    pub route: Route,
    /// Its flags and its data.
    pub content: Content,
    /// Its connection.
    pub incarnation: Incarnation,
    /// The sequence number of the content.
    pub sequence: u64,
    /// The next sequence number that the sender expects: the acknowledgement.
    pub received: u64,
    /// The first sequence number for which the sender has no room.
    pub window_end: u64,
    /// Whether the receiver must acknowledge it at once, even if it is empty.
    pub is_probe: bool,
    /// In the first segment after some writes: the length of the stream before them. If the process
    /// ends before it has sent this segment, they are [undone](crate::orphan).
    pub writes_from: Option<u64>,
    /// Whether `received` includes the end of the stream.
    pub has_received_end: bool,
    /// The sender's clock.
    pub sent_at: LocalTime,
    /// The latest reading of the receiver's clock that the sender has seen (RFC 7323).
    pub echo: LocalTime,
}

impl TcpSegment {
    /// Its data, if any.
    #[must_use]
    pub fn bytes(&self) -> &[u8] {
        if let Content::Data { bytes, .. } = &self.content { bytes } else { &[] }
    }

    /// How many sequence numbers it takes.
    #[must_use]
    pub fn length(&self) -> u64 {
        let has_fin = matches!(self.content, Content::Data { is_last: true, .. });
        self.bytes().len() as u64 + u64::from(has_fin)
    }

    /// Whether a machine that does not know its connection responds with a reset. It ignores a
    /// reset, and a repeated acknowledgement of its FIN: Linux would still be in TIME-WAIT, but
    /// here an orphan is forgotten as soon as it is closed.
    #[must_use]
    pub fn is_refused(&self) -> bool {
        let only_acknowledges_fin = self.has_received_end && self.length() == 0 && !self.is_probe;
        self.content != Content::Reset && !only_acknowledges_fin
    }

    /// The response to a segment of an unknown connection.
    #[must_use]
    pub fn refusal(&self) -> Self {
        assert!(self.content != Content::Reset, "a reset has no response");
        Self {
            route: self.route.reversed(),
            content: Content::Reset,
            incarnation: self.incarnation,
            sequence: self.received,
            received: 0,
            window_end: 0,
            is_probe: false,
            writes_from: None,
            has_received_end: false,
            sent_at: LocalTime::ZERO,
            echo: self.sent_at,
        }
    }
}
