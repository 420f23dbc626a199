//! Sweeps, and the failures that they find: shrunk, grouped by cause, and told as stories.

mod causes;
mod shrink;
mod shrink_causes;
mod story;
mod true_stories;
mod sweep;
