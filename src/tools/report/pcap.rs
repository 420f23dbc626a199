//! The parts of a capture file for Wireshark and tcpdump. See pcap-savefile(5).
//!
//! The format is ten numbers, so it needs no crate. The kernel makes the frames.

use std::ops::Range;
use std::time::Duration;

use elara_base::primitives::time::Instant;

const MAGIC_FOR_NANOSECONDS: u32 = 0xa1b2_3c4d;
const VERSION_2_4: u32 = 0x0004_0002;
const FRAME_MAX: u32 = 256 << 10;
const ETHERNET: u32 = 1;

/// The bytes of the header that readers ignore: once the time zone and the accuracy of timestamps.
pub const RESERVED: Range<usize> = 8..16;

/// The start of a file.
#[must_use]
pub fn header() -> Vec<u8> {
    [MAGIC_FOR_NANOSECONDS, VERSION_2_4, 0, 0, FRAME_MAX, ETHERNET].map(u32::to_le_bytes).concat()
}

/// The record of a frame. The run begins at the epoch.
#[must_use]
pub fn record(at: Instant, frame: &[u8]) -> Vec<u8> {
    let time = Duration::from_nanos(at.as_nanos());
    let length = frame.len() as u32;
    assert!(length <= FRAME_MAX, "a packet of IP has at most 64 KB");

    // The captured length and the original length are equal.
    let header = [time.as_secs() as u32, time.subsec_nanos(), length, length];
    [header.map(u32::to_le_bytes).as_flattened(), frame].concat()
}
