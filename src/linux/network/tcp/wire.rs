//! A segment with the headers of real TCP, for a capture. Sources: RFC 9293 and RFC 7323.

use std::net::SocketAddr;

use elara_base::primitives::digest::Digest;
use etherparse::TcpHeader;
use etherparse::TcpOptionElement::{MaximumSegmentSize, Noop, WindowScale};

use super::segment::{Content, Segment};

/// A segment may be larger than a packet of IP, so it is cut into pieces of this many bytes.
const PIECE_MAX: usize = 32 << 10;

/// With this shift, the largest receive buffer fits into the 16 bits of a window.
const WINDOW_SHIFT: u8 = 3;

impl Segment {
    /// The header and the bytes of each piece.
    pub(in crate::network) fn on_the_wire(&self) -> impl Iterator<Item = (TcpHeader, &[u8])> {
        let bytes = self.bytes();
        (0..bytes.len().max(1)).step_by(PIECE_MAX).map(move |start| {
            let (mut header, end) = (self.header(), bytes.len().min(start + PIECE_MAX));
            header.sequence_number = header.sequence_number.wrapping_add(start as u32);
            header.fin &= end == bytes.len();
            (header, &bytes[start..end])
        })
    }

    fn header(&self) -> TcpHeader {
        let (from, to) = (self.route.from, self.route.to);
        let is_syn = matches!(self.content, Content::Open | Content::Accept);
        // A SYN comes before the first byte. An empty probe gets its response by an old number.
        let is_behind = is_syn || (self.is_probe && self.length() == 0);
        let sequence = self.wire_number(from, self.sequence).wrapping_sub(is_behind.into());
        let room = self.window_end.saturating_sub(self.received);
        let window = if is_syn { room } else { room.div_ceil(1 << WINDOW_SHIFT) };
        let window = window.try_into().unwrap_or(u16::MAX);
        let mut header = TcpHeader::new(from.port(), to.port(), sequence, window);
        header.syn = is_syn;
        header.psh = !self.bytes().is_empty();
        header.fin = matches!(self.content, Content::Data { is_last: true, .. });
        header.rst = self.content == Content::Reset;
        header.ack = match self.content {
            Content::Open => false,
            // A refusal has no window, and acknowledges only a SYN.
            Content::Reset => self.window_end > 0 || self.incarnation.acceptor.is_none(),
            Content::Accept | Content::Data { .. } => true,
        };
        if header.ack {
            header.acknowledgment_number = self.wire_number(to, self.received);
        }
        if is_syn {
            let options = [MaximumSegmentSize(PIECE_MAX as u16), Noop, WindowScale(WINDOW_SHIFT)];
            header.set_options(&options).expect("a header has room for eight bytes");
        }
        header
    }

    /// Each direction begins at a number of its own. By that, a reader of the capture tells a new
    /// connection from an earlier one with the same ports.
    fn wire_number(&self, sender: SocketAddr, sequence: u64) -> u32 {
        Digest::of(&(self.incarnation.opener, sender)).wrapping_add(sequence) as u32
    }
}
