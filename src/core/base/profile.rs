//! How Cargo has built this crate.

/// Whether it is optimised. Runs spend much of their time in it.
pub const IS_OPTIMISED: bool = !matches!(env!("ELARA_OPT_LEVEL").as_bytes(), b"0");
