//! The number of nodes that a member pings in each period: one, or more if the member may be
//! isolated.
//!
//! A member that receives few acks may be isolated, alone or with a few others. It then doubles the
//! number of pings in each period, so it finds all unreachable nodes within a few periods, not
//! after half a pass through all nodes. Late acks mean slow links, and more pings would make them
//! slower: the next period has only one. This rule is not part of SWIM.

#[derive(Clone, Copy, Debug, Default)]
pub struct PingRate {
    pings_per_period: usize,
    /// The number of nodes pinged in this period.
    pinged: usize,
    saw_late_ack: bool,
}

impl PingRate {
    /// Starts a period, and returns how many of the `others` to ping. `unanswered` is the number of
    /// nodes that sent no ack in the last period.
    pub fn start_period(&mut self, unanswered: usize, others: usize) -> usize {
        let few_acks = 2 * unanswered > self.pinged && !self.saw_late_ack;
        let has_pinged_all = self.pinged == others;
        self.pings_per_period =
            if few_acks && !has_pinged_all { (2 * self.pings_per_period).min(others) } else { 1 };
        self.saw_late_ack = false;
        self.pings_per_period
    }

    /// At the end of a pass through all nodes, `count` can be smaller than the result of
    /// `start_period`.
    pub const fn set_pinged(&mut self, count: usize) {
        self.pinged = count;
    }

    pub const fn on_late_ack(&mut self) {
        self.saw_late_ack = true;
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use elara_base::primitives::ids::NodeId;
    use elara_base::primitives::random::{Purpose, Stream};
    use elara_patterns::swim::Swim;

    use super::*;

    #[test]
    fn an_isolated_node_soon_finds_all_missing_nodes() {
        let mut swim = Swim::new(NodeId(0), 1_000, Duration::from_millis(500));
        let mut ping_rate = PingRate::default();
        let mut random = Stream::new(1, Purpose::Node, 0, 0);
        // Starts a period, and returns the number of pings in it.
        let mut period = |swim: &mut Swim, ping_rate: &mut PingRate| {
            let count = ping_rate.start_period(swim.unanswered().len(), 999);
            ping_rate.set_pinged(swim.ping_next(count, &mut random).len());
            swim.unanswered().len()
        };

        let counts = [(); 9].map(|()| period(&mut swim, &mut ping_rate));
        assert_eq!(counts, [1, 2, 4, 8, 16, 32, 64, 128, 256]);
        assert_eq!(
            period(&mut swim, &mut ping_rate),
            999 - 511,
            "no node is pinged twice in a pass"
        );
        assert_eq!(
            [(); 3].map(|()| period(&mut swim, &mut ping_rate)),
            [999, 1, 2],
            "now it knows"
        );

        let one = swim.unanswered()[0];
        assert!(swim.on_ack(one));
        assert_eq!(period(&mut swim, &mut ping_rate), 1, "half of them have answered");

        assert!(!swim.on_ack(one));
        ping_rate.on_late_ack();
        assert_eq!(period(&mut swim, &mut ping_rate), 1, "an ack comes late: the links are slow");
    }
}
