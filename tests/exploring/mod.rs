//! Sweeps, and the stories of the failures that they find.

mod explanations;
mod sweep;
