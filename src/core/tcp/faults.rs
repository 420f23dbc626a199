//! The faults of single socket calls, which async services and elara's kernel carry out alike.

use elara_base::node::context::Machine;
use elara_base::primitives::network_error::NetworkError;

/// The state of such faults on one machine.
#[derive(Debug, Default)]
pub struct SocketFaults {
    /// The resets that wait for a write: the number of each fault, and of the writes to let pass.
    resets: Vec<(u32, u64)>,
    has_failed_accept: bool,
}

impl SocketFaults {
    /// Aims a reset at the `nth` write from now on, from 1.
    pub fn arm_reset(&mut self, fault: u32, nth: u64) {
        self.resets.push((fault, nth.saturating_sub(1)));
    }

    /// Withdraws the reset of this fault, if it has one.
    pub fn disarm_reset(&mut self, fault: u32) {
        self.resets.retain(|(armed, _)| *armed != fault);
    }

    /// Whether a reset waits for a write.
    #[must_use]
    pub const fn awaits_write(&self) -> bool {
        !self.resets.is_empty()
    }

    /// Counts a write to an open connection with another machine. Returns the fault that resets the
    /// connections before it, if there is one. Any other that is due waits for the next write.
    pub fn count_write(&mut self) -> Option<u32> {
        let due = self.resets.iter().position(|(_, passing)| *passing == 0);
        let fault = due.map(|position| self.resets.remove(position).0);
        for (_, passing) in &mut self.resets {
            *passing = passing.saturating_sub(1);
        }
        fault
    }

    /// Whether an `accept` fails that has a connection to return. The next one then succeeds, so a
    /// loop that tries again at once does not spin.
    pub fn fails_accept(&mut self, machine: &mut Machine<'_>) -> bool {
        let node = machine.id();
        self.has_failed_accept =
            !self.has_failed_accept && machine.meets_network_error(NetworkError::AcceptFails, node);
        self.has_failed_accept
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_reset_hits_one_write() {
        let mut faults = SocketFaults::default();
        for (fault, nth) in [(7, 2), (8, 2), (9, 5), (10, 1)] {
            faults.arm_reset(fault, nth);
        }
        faults.disarm_reset(10);

        let hits: Vec<_> = (0..6).map(|_| faults.count_write()).collect();
        assert_eq!(hits, [None, Some(7), Some(8), None, Some(9), None]);
        assert!(!faults.awaits_write());
    }
}
