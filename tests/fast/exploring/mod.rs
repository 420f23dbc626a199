//! Invariants, and the failures that they find: shrunk, grouped and explained.

mod explanations;
mod invariants;
mod property_tests;
mod shrinking;
mod states;
