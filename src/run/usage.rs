//! The real cost of a run. Only the verbose text report shows it.

use std::time::Duration;

/// The real cost of a run of programs. It differs between identical runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ProcessorUsage {
    /// The processor time, by purpose.
    pub times: [(&'static str, Duration); 4],
    /// How often a thread of a program has stopped for elara.
    pub stops: u64,
    /// The stops that were single steps, in the search for spin loops.
    pub single_steps: u64,
}

impl std::ops::Add for ProcessorUsage {
    type Output = Self;

    fn add(mut self, other: Self) -> Self {
        for ((_, total), (_, time)) in self.times.iter_mut().zip(other.times) {
            *total += time;
        }
        self.stops += other.stops;
        self.single_steps += other.single_steps;
        self
    }
}
