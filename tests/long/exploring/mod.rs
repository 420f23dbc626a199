//! Sweeps, and the failures that they find: shrunk, grouped by cause, and explained.

mod branches;
mod causes;
mod chains;
mod crash_points;
mod crash_states;
mod proofs;
mod properties;
mod random_shrinks;
mod shrink;
mod shrink_causes;
mod story;
mod true_stories;
mod sweep;
mod films;
mod lessons;
