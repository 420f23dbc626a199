//! Request Batch: sends many requests in one message, and syncs them together.
//!
//! **Problem**: Each message and each disk sync has a fixed cost, which limits the throughput of
//! small requests.
//!
//! **Rule**: Collect requests in a batch. Send it when it is full, or when its first request has
//! waited for the *linger* time. If no other batch is in flight, do not wait at all. Each request
//! in the batch gets its own response.
//!
//! **Invariant**: `bounded-resources`; a batch keeps the order of its requests, and no request
//! waits longer than the linger time.
//!
//! **What your code must do**: Set a timer when [`SendTime::After`] is returned, and send the batch
//! when it fires. When leadership is lost, reject the requests in the batch.
//!
//! **Source**: Joshi (2023), ch. 31; *group commit* in databases.

use std::time::Duration;

/// The limits of a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BatchLimits {
    /// The number of requests in a full batch, at least 1.
    pub items_max: usize,
    /// The longest time that a request waits.
    pub linger: Duration,
}

/// Whether an earlier batch is in flight.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Pipe {
    /// No: send at once.
    Idle,
    /// Yes: the next batch may fill up meanwhile.
    Busy,
}

/// When to send the batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SendTime {
    /// At once.
    Now,
    /// After this time, unless the batch fills up before: set a timer.
    After(Duration),
    /// When the timer fires, which an earlier request has set.
    OnTimer,
}

/// A batch of requests.
#[derive(Clone, Debug)]
pub struct RequestBatch<T> {
    limits: BatchLimits,
    items: Vec<T>,
}

impl<T> RequestBatch<T> {
    /// An empty batch.
    #[must_use]
    pub fn new(limits: BatchLimits) -> Self {
        assert!(limits.items_max > 0, "a batch of no items is never sent");
        Self { limits, items: Vec::new() }
    }

    // The pattern:
    /// Adds a request, and returns when to send the batch.
    pub fn add(&mut self, item: T, pipe: Pipe) -> SendTime {
        self.items.push(item);
        if pipe == Pipe::Idle || self.items.len() >= self.limits.items_max {
            SendTime::Now
        } else if self.items.len() == 1 {
            SendTime::After(self.limits.linger)
        } else {
            SendTime::OnTimer
        }
    }

    /// Removes all requests, in the order in which they were added.
    pub fn take(&mut self) -> Vec<T> {
        std::mem::take(&mut self.items)
    }

    /// The items that wait.
    pub fn items(&self) -> impl Iterator<Item = &T> {
        self.items.iter()
    }

    /// Whether the batch is empty.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.items.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LINGER: Duration = Duration::from_millis(1);

    fn batch() -> RequestBatch<u32> {
        RequestBatch::new(BatchLimits { items_max: 3, linger: LINGER })
    }

    #[test]
    fn an_idle_pipe_sends_at_once() {
        assert_eq!(batch().add(1, Pipe::Idle), SendTime::Now);
    }

    #[test]
    fn the_first_request_sets_the_timer() {
        let mut batch = batch();
        assert_eq!(batch.add(1, Pipe::Busy), SendTime::After(LINGER));
        assert_eq!(batch.add(2, Pipe::Busy), SendTime::OnTimer);
        assert_eq!(batch.add(3, Pipe::Busy), SendTime::Now);

        assert_eq!(batch.take(), [1, 2, 3]);
        assert!(batch.is_empty());

        assert_eq!(batch.add(4, Pipe::Busy), SendTime::After(LINGER));
    }
}
