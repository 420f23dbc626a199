//! Names the sync that is missing, for a crash test and for any run that has lost a write.
//!
//! ```text
//!   a failing state --> the one loss that matters --> the first operation after which it does
//!                                                             |
//!                          Finding <-- proof: the same plus the sync
//! ```
//!
//! A [`Subject`](subject::Subject) is anything that can fail at a chosen point with chosen losses:
//! the recording of a command, or a scenario. All else here works on that interface.
//!
//! **This crate is internal to elara.** Any release may change it; depend on `elara` instead.

pub mod diagnosis;
pub mod finding;
pub mod reduction;
pub mod sentences;
pub mod states;
pub mod operation;
pub mod subject;
