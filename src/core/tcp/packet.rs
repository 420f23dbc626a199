//! The packets that travel between two nodes.

use std::fmt::{self, Write};

use elara_base::node::Message;
use elara_base::system::deployment::TCP_DATA;

use crate::address::Route;
use crate::segment::{Content, TcpSegment};

/// The size of the headers of IPv4 and TCP, and of IPv4 and UDP, in bytes.
const TCP_HEADERS: usize = 40;
const UDP_HEADERS: usize = 28;

/// The maximum number of bytes that a preview of a payload shows.
const PREVIEW_BYTES_MAX: usize = 60;

/// The names of the kinds of packets in sentences.
pub const PACKET_NAMES: &[(&str, &str)] = &[
    ("tcp-open", "a TCP SYN"),
    ("tcp-ack", "a TCP ACK"),
    ("tcp-data", "TCP data"),
    ("tcp-reset", "a TCP RST"),
];

/// A segment or a datagram between two nodes.
#[derive(Clone, PartialEq, Eq, Hash)]
pub struct Packet(pub IpPayload);

/// The content of a packet. The boxes keep the events of a simulation small.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum IpPayload {
    /// TCP.
    Segment(Box<TcpSegment>),
    /// UDP.
    Datagram(Box<Datagram>),
    /// No socket has taken a datagram with this route: "port unreachable" of ICMP.
    Unreachable(Box<Route>),
}

/// A message of UDP.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Datagram {
    /// Its sender and its receiver.
    pub route: Route,
    /// Its payload.
    pub bytes: Vec<u8>,
    /// The fields of IP that a receiver can ask for.
    pub header: Header,
}

/// The fields of an IP header that a sender can choose.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Header {
    /// The TTL of IPv4.
    pub hop_limit: u8,
    /// The TOS of IPv4.
    pub traffic_class: u8,
}

impl Message for Packet {
    fn kind(&self) -> &'static str {
        match &self.0 {
            IpPayload::Datagram(_) | IpPayload::Unreachable(_) => "udp",
            IpPayload::Segment(segment) => match &segment.content {
                Content::Open => "tcp-open",
                Content::Reset => "tcp-reset",
                Content::Data { .. } if segment.length() > 0 => TCP_DATA,
                Content::Accept | Content::Data { .. } => "tcp-ack",
            },
        }
    }

    /// The response of a machine whose process is down: a TCP reset, or "port unreachable".
    fn refusal(&self) -> Option<Self> {
        match &self.0 {
            IpPayload::Segment(segment) if segment.is_refused() => {
                Some(Self(IpPayload::Segment(Box::new(segment.refusal()))))
            }
            IpPayload::Datagram(datagram) => {
                Some(Self(IpPayload::Unreachable(Box::new(datagram.route))))
            }
            IpPayload::Segment(_) | IpPayload::Unreachable(_) => None,
        }
    }

    fn size(&self) -> usize {
        match &self.0 {
            IpPayload::Segment(segment) => TCP_HEADERS + segment.bytes().len(),
            IpPayload::Datagram(datagram) => UDP_HEADERS + datagram.bytes.len(),
            // It quotes the headers of the datagram.
            IpPayload::Unreachable(_) => 2 * UDP_HEADERS,
        }
    }
}

impl fmt::Debug for Packet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.0 {
            IpPayload::Segment(segment) => match &segment.content {
                Content::Open => write!(f, "connects to port {}", segment.route.to.port()),
                Content::Reset => f.write_str("resets the connection"),
                Content::Data { bytes, .. } if !bytes.is_empty() => write_preview(bytes, f),
                Content::Data { is_last: true, .. } => f.write_str("closes"),
                Content::Accept | Content::Data { .. } => f.write_str("acknowledges"),
            },
            IpPayload::Datagram(datagram) => {
                write!(f, "to port {}: ", datagram.route.to.port())?;
                write_preview(&datagram.bytes, f)
            }
            IpPayload::Unreachable(route) => write!(f, "has no socket at port {}", route.to.port()),
        }
    }
}

/// Writes the readable start of `bytes`, and their number.
fn write_preview(bytes: &[u8], f: &mut fmt::Formatter<'_>) -> fmt::Result {
    let readable = |byte: &&u8| byte.is_ascii_graphic() || **byte == b' ';

    f.write_char('"')?;
    for byte in bytes.iter().take_while(readable).take(PREVIEW_BYTES_MAX) {
        f.write_char(char::from(*byte))?;
    }
    write!(f, "...\" ({} bytes)", bytes.len())
}
