//! The stories of failures.

mod explanations;
