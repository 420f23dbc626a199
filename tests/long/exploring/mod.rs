//! Shrinking failures, grouping them by cause, and their stories.

mod causes;
mod shrink;
mod shrink_causes;
mod story;
mod true_stories;
