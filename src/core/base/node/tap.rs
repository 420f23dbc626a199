//! Passes the system calls and the packets of programs to a reader while the run goes on.
//!
//! They are too many and too large for a trace. So they are not events: they are not stored, and
//! they affect neither the limits of a run nor its digest.

use std::fmt;
use std::panic::RefUnwindSafe;

use crate::primitives::time::Instant;

/// A reader of a run.
pub trait Tap: fmt::Debug + Send + Sync + RefUnwindSafe {
    /// The kinds of items that it needs. Other items are never created.
    fn interest(&self) -> TapInterest;

    /// Takes an item of the machine with this name. Items come in the order of their times.
    fn take(&self, at: Instant, machine: &str, item: &Tapped);
}

/// The kinds of items that a [`Tap`] needs.
#[derive(Clone, Copy, Debug, Default)]
pub struct TapInterest {
    /// See [`Tapped::Call`].
    pub calls: bool,
    /// See [`Tapped::Frame`].
    pub frames: bool,
}

/// An item for a [`Tap`].
#[derive(Debug)]
pub enum Tapped {
    /// A system call, as a clause.
    Call(String),
    /// An Ethernet frame that the machine sends, also to itself.
    Frame(Vec<u8>),
}
