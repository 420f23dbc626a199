//! The helpers of the tests of checkers.

pub(crate) mod clients;
pub(crate) mod random;
mod script;

pub(crate) use script::*;
