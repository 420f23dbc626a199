//! Invariants, and the failures that they find: reduced, grouped and explained.

mod explanations;
mod invariants;
mod reductions;
mod states;
