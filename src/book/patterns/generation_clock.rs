//! Generation Clock: each leader has a higher number than the last one, and messages from older
//! leaders are rejected.
//!
//! **Problem**: A leader is paused or cut off, and the others elect a new one. The old leader comes
//! back, still believes that it leads, and overwrites the new leader's entries.
//!
//! **Rule**: Increment the *generation* at each election. Every message and log record contains the
//! generation of its leader. A node rejects a message with a lower generation than its own. When it
//! sees a higher one, it adopts it and stops leading.
//!
//! **Invariant**: `election-safety`: at most one leader per generation. A node's generation never
//! decreases, even after a restart.
//!
//! **What your code must do**: Write a new generation to disk before you send any message that
//! depends on it, or after a power failure the node may accept a leader that it has already
//! rejected. Clear the vote when the generation changes.
//!
//! **Source**: Joshi, *Patterns of Distributed Systems* (2023), ch. 9. *Term* in Raft (Ongaro and
//! Ousterhout 2014, §5.1), *ballot* in Paxos, *view* in Viewstamped Replication, *epoch* in Zab and
//! Kafka.

use elara_base::primitives::ids::Generation;

/// The result of comparing a message's generation with the node's own.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum GenerationCheck {
    /// Older: reject the message, and send the sender your generation.
    Stale,
    /// Equal: handle the message.
    Current,
    /// Newer: adopt it and step down, then handle the message.
    Newer,
}

// The pattern:
/// Compares the generation in a message with the current one.
#[must_use]
pub fn compare(current: Generation, seen: Generation) -> GenerationCheck {
    match seen.cmp(&current) {
        std::cmp::Ordering::Less => GenerationCheck::Stale,
        std::cmp::Ordering::Equal => GenerationCheck::Current,
        std::cmp::Ordering::Greater => GenerationCheck::Newer,
    }
}

/// The greatest generation that this node has seen.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct GenerationClock {
    current: Generation,
}

impl GenerationClock {
    /// Restores the saved generation.
    #[must_use]
    pub const fn at(current: Generation) -> Self {
        Self { current }
    }

    /// The current generation.
    #[must_use]
    pub const fn current(&self) -> Generation {
        self.current
    }

    /// Compares a generation in a message with the current one, and adopts it if it is newer.
    pub fn observe(&mut self, seen: Generation) -> GenerationCheck {
        let result = compare(self.current, seen);
        self.current = self.current.max(seen);
        result
    }

    // The pattern:
    /// Starts an election: increments the generation and returns it.
    pub fn advance(&mut self) -> Generation {
        let previous = self.current;
        self.current = previous.next();
        assert!(self.current > previous, "each election increments the generation");
        self.current
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_deposed_leader_is_stale() {
        let mut clock = GenerationClock::at(Generation(5));
        assert_eq!(clock.observe(Generation(6)), GenerationCheck::Newer);
        assert_eq!(clock.observe(Generation(5)), GenerationCheck::Stale);
        assert_eq!(clock.current(), Generation(6));
    }

    #[test]
    fn a_newer_generation_is_adopted() {
        let mut clock = GenerationClock::default();
        assert_eq!(clock.observe(Generation(3)), GenerationCheck::Newer);
        assert_eq!(clock.observe(Generation(3)), GenerationCheck::Current);
    }

    #[test]
    fn a_new_generation_is_higher_than_all_seen() {
        let mut clock = GenerationClock::at(Generation(2));
        clock.observe(Generation(9));
        assert_eq!(clock.advance(), Generation(10));
    }
}
