//! The rules of the project: its architecture, and documentation that is true.

mod docs;
mod tidy;
