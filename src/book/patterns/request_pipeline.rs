//! Request Pipeline: sends the next requests before the response to the first arrives.
//!
//! **Problem**: If each request waits for the previous response, the throughput is limited to one
//! request per round trip.
//!
//! **Rule**: Send requests without waiting for responses, up to a *window* of requests in flight.
//! Responses are cumulative: each one also acknowledges all earlier requests. If the receiver
//! rejects a request, an earlier one was lost. Then go back to the last acknowledged request, and
//! probe with one request at a time until one is accepted (*go-back-N*).
//!
//! **Invariant**: `bounded-resources`: at most a window of requests is in flight. Requests are
//! processed in order, because the receiver rejects a request after a gap.
//!
//! **What your code must do**: Match responses to requests by their log index, not by their order
//! of arrival. Begin each new generation with a probe. Send a message periodically even if the
//! window is full, because responses may be lost.
//!
//! **Source**: Joshi (2023), ch. 32; for Raft: Ongaro's dissertation (2014), §10.2.2.

use std::collections::VecDeque;

use elara_base::primitives::ids::LogIndex;

/// The requests in flight from a leader to one follower.
#[derive(Clone, Debug)]
pub struct RequestPipeline {
    window: usize,
    mode: Mode,
}

#[derive(Clone, Debug)]
enum Mode {
    /// The receiver's state is unknown: at most one request is in flight.
    Probing { in_flight: usize },
    /// The last index of each request in flight, increasing.
    Streaming(VecDeque<LogIndex>),
}

impl RequestPipeline {
    /// A pipeline that starts by probing.
    #[must_use]
    pub fn new(window: usize) -> Self {
        assert!(window > 0, "a window of 0 never sends anything");
        Self { window, mode: Mode::Probing { in_flight: 0 } }
    }

    // The pattern:
    /// Whether another request may be sent.
    #[must_use]
    pub fn has_room(&self) -> bool {
        match &self.mode {
            Mode::Probing { in_flight } => *in_flight == 0,
            Mode::Streaming(in_flight) => in_flight.len() < self.window,
        }
    }

    /// Whether requests are sent without waiting for responses.
    #[must_use]
    pub const fn is_streaming(&self) -> bool {
        matches!(self.mode, Mode::Streaming(_))
    }

    /// The last index of each message in the window.
    #[must_use]
    pub fn in_flight(&self) -> Vec<LogIndex> {
        match &self.mode {
            Mode::Probing { .. } => Vec::new(),
            Mode::Streaming(in_flight) => in_flight.iter().copied().collect(),
        }
    }

    /// A request was sent, whose last entry is `last`.
    pub fn on_sent(&mut self, last: LogIndex) {
        match &mut self.mode {
            Mode::Probing { in_flight } => *in_flight += 1,
            Mode::Streaming(in_flight) => {
                let is_in_order = in_flight.back().is_none_or(|&previous| previous < last);
                assert!(is_in_order, "sent in order");
                in_flight.push_back(last);
            }
        }
    }

    /// The receiver acknowledged the log through `through`.
    pub fn on_acknowledged(&mut self, through: LogIndex) {
        match &mut self.mode {
            Mode::Probing { .. } => self.mode = Mode::Streaming(VecDeque::new()),
            Mode::Streaming(in_flight) => {
                while in_flight.front().is_some_and(|&last| last <= through) {
                    in_flight.pop_front();
                }
            }
        }
    }

    /// A request was rejected, or the receiver's state is unknown: starts probing.
    pub fn become_probe(&mut self) {
        self.mode = Mode::Probing { in_flight: 0 };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn streaming() -> RequestPipeline {
        let mut pipeline = RequestPipeline::new(3);
        pipeline.on_acknowledged(LogIndex(0));
        pipeline
    }

    #[test]
    fn only_one_probe_is_in_flight() {
        let mut pipeline = RequestPipeline::new(3);
        assert!(pipeline.has_room());
        pipeline.on_sent(LogIndex(1));
        assert!(!pipeline.has_room());

        pipeline.on_acknowledged(LogIndex(1));
        assert!(pipeline.is_streaming());
    }

    #[test]
    fn the_window_is_limited_and_responses_are_cumulative() {
        let mut pipeline = streaming();
        for last in [1, 5, 9] {
            assert!(pipeline.has_room());
            pipeline.on_sent(LogIndex(last));
        }
        assert!(!pipeline.has_room());

        // Acknowledges the first two, though the first response was lost.
        pipeline.on_acknowledged(LogIndex(5));
        pipeline.on_sent(LogIndex(10));
        assert!(pipeline.has_room());

        pipeline.on_sent(LogIndex(11));
        assert!(!pipeline.has_room());
    }

    #[test]
    fn a_rejection_returns_to_probing() {
        let mut pipeline = streaming();
        pipeline.on_sent(LogIndex(1));
        pipeline.on_sent(LogIndex(2));

        pipeline.become_probe();
        assert!(!pipeline.is_streaming());
        pipeline.on_sent(LogIndex(1));
        assert!(!pipeline.has_room());
    }
}
