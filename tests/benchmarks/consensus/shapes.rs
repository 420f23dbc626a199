//! Protocols that are no majority of identical nodes: one with a controller, a Byzantine one, and a
//! CRDT.

mod hotstuff;
mod kafka;
mod or_set;
#[cfg(test)]
mod tests;

use crate::subject::Subject;

pub fn subjects() -> Vec<Subject> {
    vec![kafka::subject(), hotstuff::subject(), or_set::subject()]
}
