//! Invariants, and the failures that they find: shrunk, grouped and explained.

mod explanations;
mod invariants;
mod shrinking;
mod states;
