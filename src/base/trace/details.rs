//! The details of facts: the loss of a message, and damage to a file.

use std::ops::Range;

use serde::Serialize;

/// The reason why a message was lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum LossReason {
    /// Random loss, or an explicit fate that replaces the random one
    /// (`elara::world::network::fates`).
    Loss,
    /// The link was cut when the message was sent.
    Cut,
    /// The link was cut while the message was in flight.
    CutInFlight,
    /// The link's queue was full.
    QueueFull,
    /// The frame was damaged and its checksum did not match.
    Damaged,
    /// The receiver was down.
    ReceiverDown,
    /// The receiver's inbound buffer was full.
    MailboxFull,
    /// The fault `drop-message` was aimed at this message.
    Aimed,
}

/// The ways in which a file is damaged.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum DamageKind {
    /// One bit flips in each byte of a range.
    Flip,
    /// The bytes of a range become zeros.
    Zero,
    /// The end of the file is cut off.
    Truncate,
    /// The file is removed.
    Remove,
}

/// The damage that a fault has done to a file.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct DamagedFile {
    /// Its path, as the node knows it.
    pub path: String,
    /// The kind of damage.
    pub kind: DamageKind,
    /// The bytes that were changed or lost.
    pub bytes: Range<u64>,
}
