//! Singular Update Queue: executes one update at a time, with its writes, before the next one
//! begins.
//!
//! **Problem**: An update reads the state, decides, and writes to a disk or to another node. If a
//! second update begins during the write, both decide from the same old state, and one of them is
//! lost.
//!
//! **Rule**: Only one update is running. Later ones wait in a queue, in the order of their arrival.
//! When the running update has finished its writes, the next one begins, and reads the new state.
//!
//! ```text
//!   add 1   | reads 5 ... writes 6 |
//!   add 2   |         waits        | reads 6 ... writes 8 |
//! ```
//!
//! **Invariant**: `linearizability` and `consensus`: each update sees the result of the one before.
//!
//! **What your code must do**: Read the state and decide when an update begins to run, not when it
//! arrives. Call [`UpdateQueue::finish`] after a failure too, or the queue blocks forever. Reads
//! need not wait if they may return the state before the running update.
//!
//! **Source**: Joshi (2023), ch. 13. Also: actor, event loop, single-writer principle.

use std::collections::VecDeque;

/// The running update, and the requests that wait for it.
#[derive(Clone, Debug)]
pub struct UpdateQueue<U, R> {
    running: Option<U>,
    waiting: VecDeque<R>,
}

impl<U, R> Default for UpdateQueue<U, R> {
    fn default() -> Self {
        Self { running: None, waiting: VecDeque::new() }
    }
}

impl<U, R> UpdateQueue<U, R> {
    /// Begins an update.
    ///
    /// # Panics
    /// If another one is running.
    pub fn begin(&mut self, update: U) {
        assert!(self.running.is_none(), "only one update runs at a time");
        self.running = Some(update);
    }

    /// The running update.
    #[must_use]
    pub const fn running(&self) -> Option<&U> {
        self.running.as_ref()
    }

    /// Ends the running update, and returns it.
    pub const fn finish(&mut self) -> Option<U> {
        self.running.take()
    }

    /// Adds a request to the end of the queue.
    pub fn push(&mut self, request: R) {
        self.waiting.push_back(request);
    }

    // The pattern:
    /// Removes the first request from the queue; `None` while an update is running.
    pub fn take_next(&mut self) -> Option<R> {
        if self.running.is_some() { None } else { self.waiting.pop_front() }
    }

    /// The requests in the queue, the next one first.
    pub fn waiting(&self) -> impl Iterator<Item = &R> {
        self.waiting.iter()
    }

    /// Whether nothing is running or waiting.
    #[must_use]
    pub fn is_idle(&self) -> bool {
        self.running.is_none() && self.waiting.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Both updates add to a number that takes some time to write.
    #[test]
    fn the_second_update_sees_the_result_of_the_first() {
        let mut state = 5;
        let mut queue = UpdateQueue::default();
        queue.push(1);
        queue.push(2);

        let amount = queue.take_next().expect("the first request");
        queue.begin(state + amount);
        assert_eq!(queue.take_next(), None, "the first update is being written");

        state = queue.finish().expect("it is running");
        let amount = queue.take_next().expect("the second request");
        queue.begin(state + amount);
        assert_eq!(queue.finish(), Some(8));
        assert!(queue.is_idle());
    }

    #[test]
    #[should_panic(expected = "only one update runs at a time")]
    fn two_updates_cannot_run_at_the_same_time() {
        let mut queue: UpdateQueue<u32, u32> = UpdateQueue::default();
        queue.begin(1);
        queue.begin(2);
    }
}
