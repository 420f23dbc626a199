//! A segment with the headers of real TCP, for a capture. Sources: RFC 9293 and RFC 7323.

use std::net::SocketAddr;

use elara_base::primitives::digest::Digest;
use elara_tcp::address::Route;
use elara_tcp::segment::{Content, TcpSegment};
use etherparse::TcpHeader;
use etherparse::TcpOptionElement::{MaximumSegmentSize, Noop, WindowScale};

/// A segment may be larger than a packet of IP, so it is cut into pieces of this many bytes.
const PIECE_MAX: usize = 32 << 10;

/// With this shift, the largest receive buffer fits into the 16 bits of a window.
const WINDOW_SHIFT: u8 = 3;

/// The header and the bytes of each piece.
pub(in crate::network) fn pieces(segment: &TcpSegment) -> impl Iterator<Item = (TcpHeader, &[u8])> {
    let bytes = segment.bytes();
    (0..bytes.len().max(1)).step_by(PIECE_MAX).map(move |start| {
        let end = bytes.len().min(start + PIECE_MAX);
        let mut header = header(segment);
        header.sequence_number = header.sequence_number.wrapping_add(start as u32);
        header.fin &= end == bytes.len();
        (header, &bytes[start..end])
    })
}

/// The TCP header for a simulated segment. `Content::Open` is a SYN, and `Accept` a SYN-ACK.
fn header(segment: &TcpSegment) -> TcpHeader {
    let Route { from, to } = segment.route;
    let is_syn = matches!(segment.content, Content::Open | Content::Accept);

    // A SYN has the number before the first byte. An empty probe also uses an old number, which
    // makes the peer respond.
    let is_behind = is_syn || (segment.is_probe && segment.length() == 0);
    let sequence = wire_number(segment, from, segment.sequence).wrapping_sub(is_behind.into());

    // The window of a SYN is never scaled.
    let room = segment.window_end.saturating_sub(segment.received);
    let window = if is_syn { room } else { room.div_ceil(1 << WINDOW_SHIFT) };
    let window = window.try_into().unwrap_or(u16::MAX);

    let mut header = TcpHeader::new(from.port(), to.port(), sequence, window);
    header.syn = is_syn;
    header.psh = !segment.bytes().is_empty();
    header.fin = matches!(segment.content, Content::Data { is_last: true, .. });
    header.rst = segment.content == Content::Reset;
    header.ack = match segment.content {
        Content::Open => false,
        // The reset of a live connection has a window, and acknowledges. A reset that refuses an
        // unknown segment has none, and acknowledges only if it answers a SYN.
        Content::Reset => segment.window_end > 0 || segment.incarnation.acceptor.is_none(),
        Content::Accept | Content::Data { .. } => true,
    };

    if header.ack {
        header.acknowledgment_number = wire_number(segment, to, segment.received);
    }
    if is_syn {
        let options = [MaximumSegmentSize(PIECE_MAX as u16), Noop, WindowScale(WINDOW_SHIFT)];
        header.set_options(&options).expect("a header has room for eight bytes");
    }
    header
}

/// A sequence number as a capture shows it. In the simulation each direction counts from 0. Here
/// each begins at a number of its own, so a reader can tell a new connection from an earlier one
/// with the same ports.
fn wire_number(segment: &TcpSegment, sender: SocketAddr, sequence: u64) -> u32 {
    Digest::of(&(segment.incarnation.opener, sender)).wrapping_add(sequence) as u32
}
