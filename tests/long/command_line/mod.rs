//! The program from outside, on every name that it knows.

mod explanations;
mod reports;
