//! Programs in other languages as nodes.

mod maelstrom;
pub mod processes;
