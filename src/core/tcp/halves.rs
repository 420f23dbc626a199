//! The two directions of a connection: the buffers, the sequence numbers and the windows.

use std::collections::{BTreeMap, VecDeque};

use crate::segment::TcpSegment;

/// The greatest number of bytes in a segment. It is that of a network card which does the
/// segmentation, because each packet is an event of the simulation.
pub const SEGMENT_MAX: usize = 64 << 10;

/// Copies at most `count` bytes from `start` on.
fn copy(buffer: &VecDeque<u8>, start: usize, count: usize) -> Vec<u8> {
    if start >= buffer.len() {
        return Vec::new();
    }
    let [front, back] = range(buffer, start, count);
    if back.is_empty() { front.to_vec() } else { [front, back].concat() }
}

/// At most `count` bytes from `start` on, in two parts.
#[inline]
fn range(buffer: &VecDeque<u8>, start: usize, count: usize) -> [&[u8]; 2] {
    let end = buffer.len().min(start.saturating_add(count));
    let start = start.min(end);

    // The range may span both slices of the ring buffer.
    let (front, back) = buffer.as_slices();
    let split = front.len();
    let in_front = &front[start.min(split)..end.min(split)];
    let in_back = &back[start.saturating_sub(split)..end.saturating_sub(split)];
    [in_front, in_back]
}

/// Drops the first `count` bytes. A buffer that is now mostly empty shrinks, so that an idle
/// connection keeps little memory. A small one waits until it is empty, which saves the copying.
fn discard(buffer: &mut VecDeque<u8>, count: usize) {
    if count == buffer.len() {
        buffer.clear();
    } else {
        buffer.drain(..count);
    }
    let may_shrink = buffer.is_empty() || buffer.capacity() > SEGMENT_MAX;
    if may_shrink && buffer.capacity() > 4 * buffer.len().max(1_024) {
        buffer.shrink_to(2 * buffer.len());
    }
}

/// The outgoing direction.
#[derive(Debug, Default)]
pub struct Sender {
    /// The bytes from `acknowledged` on.
    buffer: VecDeque<u8>,
    /// The first sequence number that the peer has not acknowledged.
    pub acknowledged: u64,
    /// The next sequence number to send.
    pub next: u64,
    /// The sequence number of the end, once the program has closed this direction.
    end: Option<u64>,
    /// The first sequence number for which the peer has no room.
    window_end: u64,
    /// The length of the stream before the writes that no segment has followed yet.
    pub(crate) writes_from: Option<u64>,
}

impl Sender {
    /// The number of bytes that the peer has not acknowledged.
    #[must_use]
    pub fn buffered(&self) -> usize {
        self.buffer.len()
    }

    /// The number of bytes that wait for a segment.
    #[must_use]
    #[inline]
    pub fn unsent(&self) -> u64 {
        (self.acknowledged + self.buffer.len() as u64).saturating_sub(self.next)
    }

    /// Queues bytes. The caller limits the size of the buffer.
    pub fn write(&mut self, bytes: &[u8]) {
        assert!(self.end.is_none(), "a closed direction has no more data");
        if !bytes.is_empty() {
            self.writes_from.get_or_insert(self.acknowledged + self.buffer.len() as u64);
        }
        self.buffer.extend(bytes);
    }

    pub(crate) fn close(&mut self) {
        self.end.get_or_insert(self.acknowledged + self.buffer.len() as u64);
    }

    /// Takes back a segment that was never sent, because its process ended first. If it was the
    /// first segment after some writes, those are undone too, and a FIN moves up to the new end.
    pub(crate) fn withdraw(&mut self, segment: &TcpSegment) {
        self.next = self.next.min(segment.sequence).max(self.acknowledged);
        let Some(length) = segment.writes_from else { return };

        assert!(self.acknowledged <= length, "the peer has seen none of these writes");
        self.buffer.truncate((length - self.acknowledged) as usize);
        if self.end.is_some() {
            self.end = Some(length);
        }
        self.next = self.next.min(length);
    }

    /// Drops what can no longer be sent.
    pub(crate) fn abandon(&mut self) {
        self.buffer = VecDeque::new();
    }

    /// Whether the program has closed this direction.
    #[must_use]
    pub const fn is_closed(&self) -> bool {
        self.end.is_some()
    }

    /// Whether the peer has acknowledged the end.
    #[must_use]
    pub fn is_finished(&self) -> bool {
        self.end.is_some_and(|end| self.acknowledged > end)
    }

    /// Whether the peer has room for the first byte that it has not acknowledged.
    #[must_use]
    pub const fn has_window(&self) -> bool {
        self.window_end > self.acknowledged
    }

    /// Whether some writes, bytes or the FIN have not had a segment yet.
    #[inline]
    pub(crate) fn has_unsent(&self) -> bool {
        self.writes_from.is_some() || self.unsent() > 0 || self.end == Some(self.next)
    }

    pub(crate) fn awaits_acknowledgement(&self) -> bool {
        let awaits_fin_ack = self.is_closed() && !self.is_finished();
        !self.buffer.is_empty() || awaits_fin_ack
    }

    /// At most `limit` bytes from this sequence number on, as far as the window allows, and whether
    /// the end follows them.
    pub(crate) fn piece(&self, sequence: u64, limit: usize) -> (Vec<u8>, bool) {
        assert!(sequence >= self.acknowledged, "acknowledged bytes are gone");

        let room = limit.min(self.window_end.saturating_sub(sequence) as usize);
        let bytes = copy(&self.buffer, (sequence - self.acknowledged) as usize, room);
        let is_last = self.end == Some(sequence + bytes.len() as u64);
        (bytes, is_last)
    }

    /// Handles the peer's acknowledgement of all sequence numbers below `received`, and the end of
    /// its window. Returns whether the acknowledgement is new. Old ones may arrive at any time.
    pub(crate) fn acknowledge(&mut self, received: u64, window_end: u64) -> bool {
        self.window_end = self.window_end.max(window_end);
        if received <= self.acknowledged {
            return false;
        }

        // The FIN has a sequence number, but no byte in the buffer.
        let count = received.min(self.end.unwrap_or(u64::MAX)) - self.acknowledged;
        assert!(count <= self.buffer.len() as u64, "the peer acknowledges only what was sent");
        discard(&mut self.buffer, count as usize);

        self.acknowledged = received;
        self.next = self.next.max(received);
        true
    }
}

/// The incoming direction.
#[derive(Debug, Default)]
pub struct Receiver {
    /// The bytes that have arrived in order, and that the program has not read.
    buffer: VecDeque<u8>,
    /// The next sequence number in order.
    pub next: u64,
    /// The segments after a gap, by sequence number.
    out_of_order: BTreeMap<u64, Vec<u8>>,
    /// The sequence number of the end, once a segment has shown it.
    end: Option<u64>,
    /// The end of the window that the peer was last given. It never moves back.
    window_end: u64,
}

impl Receiver {
    /// The number of bytes that the program can read.
    #[must_use]
    pub fn unread(&self) -> usize {
        self.buffer.len()
    }

    /// Whether the peer has closed its direction, and all its data has arrived.
    #[must_use]
    pub fn is_finished(&self) -> bool {
        self.end.is_some_and(|end| self.next > end)
    }

    /// Copies at most `count` of the unread bytes, from `start` on.
    #[must_use]
    pub fn peek(&self, start: usize, count: usize) -> Vec<u8> {
        copy(&self.buffer, start, count)
    }

    /// The first `count` of the unread bytes, without a copy.
    #[must_use]
    #[inline]
    pub fn front(&self, count: usize) -> [&[u8]; 2] {
        range(&self.buffer, 0, count)
    }

    pub(crate) fn consume(&mut self, count: usize) {
        if count == self.buffer.len() {
            // The next segment brings its own buffer.
            self.buffer = VecDeque::new();
        } else {
            discard(&mut self.buffer, count);
        }
    }

    /// The first sequence number that would not fit into a buffer of this capacity.
    fn room_end(&self, capacity: usize) -> u64 {
        self.next + capacity.saturating_sub(self.buffer.len()) as u64
    }

    /// Whether the window can grow by half of the buffer's `capacity`, which is worth a segment.
    pub(crate) fn has_window_update(&self, capacity: usize) -> bool {
        self.room_end(capacity) >= self.window_end + capacity as u64 / 2
    }

    /// The end of the window, for a segment to the peer.
    pub(crate) fn advertise(&mut self, capacity: usize) -> u64 {
        self.window_end = self.window_end.max(self.room_end(capacity));
        self.window_end
    }

    /// Stores the data of a segment, which may be a duplicate or out of order. `is_last` is its FIN
    /// flag.
    pub(crate) fn accept(&mut self, sequence: u64, bytes: Vec<u8>, is_last: bool) {
        let end = sequence + bytes.len() as u64;
        assert!(bytes.is_empty() || end <= self.window_end, "no segment exceeds the window");
        if is_last {
            self.end = Some(end);
        }

        if sequence == self.next && self.buffer.is_empty() {
            // The usual case: the bytes of the segment become the buffer.
            self.next = end;
            if !bytes.is_empty() {
                self.buffer = bytes.into();
            }
        } else if self.out_of_order.get(&sequence).map_or(0, Vec::len) < bytes.len() {
            // A retransmitted segment may contain more than the original, so keep the longer one.
            self.out_of_order.insert(sequence, bytes);
        }

        // Move all bytes that are in order now to the buffer, except those that it already got.
        while let Some(first) = self.out_of_order.first_entry()
            && *first.key() <= self.next
        {
            let (sequence, bytes) = first.remove_entry();
            let new = bytes.get((self.next - sequence) as usize..).unwrap_or_default();
            self.buffer.extend(new);
            self.next += new.len() as u64;
        }

        // The FIN takes one sequence number.
        if self.end == Some(self.next) {
            self.next += 1;
        }
    }
}
