//! The kinds of nodes of a system, each with the failures that it tolerates.
//!
//! The swarm, the scheduler of stepped runs, the recovery phase and the shrinker learn only from
//! here how many nodes a system needs.

/// A limit on the failed nodes of one kind. A plain number converts to [`Count`](Self::Count).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AtMost {
    /// This many.
    Count(usize),
    /// Fewer than half: `f` of `2f + 1`, as in Raft and Paxos.
    Minority,
    /// Fewer than a third: `f` of `3f + 1`, as in PBFT.
    UnderAThird,
    /// No limit.
    All,
}

impl AtMost {
    pub(crate) const NONE: Self = Self::Count(0);

    /// The number of nodes that may fail among this many.
    #[must_use]
    #[doc(hidden)]
    pub const fn of(self, nodes: usize) -> usize {
        match self {
            Self::Count(count) if count < nodes => count,
            Self::Minority => nodes.saturating_sub(1) / 2,
            Self::UnderAThird => nodes.saturating_sub(1) / 3,
            Self::Count(_) | Self::All => nodes,
        }
    }
}

impl From<usize> for AtMost {
    fn from(count: usize) -> Self {
        Self::Count(count)
    }
}

/// Nodes that run the same code.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NodeKind {
    /// Its name in scenarios. If a system has several kinds, the names of its nodes begin with it.
    pub name: &'static str,
    /// The fewest nodes. If `count_max` is greater, a swarm may try fewer than the scenario has.
    pub count_min: usize,
    /// The most nodes, which is their number in the default scenario.
    pub count_max: usize,
    /// How many may be permanently lost, while the others must keep working.
    pub may_lose: AtMost,
    /// How many may be down or recovering at once.
    pub may_stop: AtMost,
    /// Whether random faults leave them alone.
    pub is_spared: bool,
    /// How many of the first nodes have a twin: a second node with the same identity.
    pub twins: usize,
    /// Whether they take actions, which are inputs that the seed draws.
    pub has_actions: bool,
    /// Whether clients send their requests to them. If no kind says so, the first one serves.
    pub serves_clients: bool,
}

impl NodeKind {
    /// Nodes of which any majority is enough. A swarm keeps their number.
    pub const MAJORITY: Self = Self { may_lose: AtMost::Minority, ..Self::new("node", 1, 1) };

    /// Like [`MAJORITY`](Self::MAJORITY), but a swarm also tries as few as three.
    pub const REPLICAS: Self = Self { count_min: 3, count_max: usize::MAX, ..Self::MAJORITY };

    /// Nodes that may all be down at once, but must all return.
    #[must_use]
    pub const fn new(name: &'static str, count_min: usize, count_max: usize) -> Self {
        Self {
            name,
            count_min,
            count_max,
            may_lose: AtMost::NONE,
            may_stop: AtMost::All,
            is_spared: false,
            twins: 0,
            has_actions: false,
            serves_clients: false,
        }
    }

    /// Whether the system must keep working after some of them are permanently lost, provided that
    /// the cluster is large enough.
    #[must_use]
    pub fn tolerates_losses(&self) -> bool {
        self.may_lose != AtMost::NONE
    }

    /// Checks that `may_lose`, `may_stop` and `twins` make sense for `count` nodes. A lost node is
    /// also down, so no more may be lost than stopped. A node with a twin is Byzantine, so at least
    /// one node must have none.
    ///
    /// # Errors
    /// A clause about the contradiction.
    pub fn check_count(&self, count: usize) -> Result<(), String> {
        let name = self.name;
        if count == 0 {
            return Err(format!("`{name}` needs at least one node"));
        }
        for (verb, limit) in [("lose", self.may_lose), ("stop", self.may_stop)] {
            if let AtMost::Count(failed) = limit
                && failed > count
            {
                return Err(format!("`{name}` cannot {verb} {failed} of {count} nodes"));
            }
        }

        let lost = self.may_lose.of(count);
        let stopped = self.may_stop.of(count);
        if lost > stopped {
            return Err(format!(
                "`{name}` may lose {lost} of {count} nodes, but only {stopped} may be down at once"
            ));
        }
        if self.twins >= count {
            let twins = self.twins;
            return Err(format!("`{name}` has {twins} twins, so none of its {count} is honest"));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn minority_is_f_of_2f_plus_1_and_under_a_third_is_f_of_3f_plus_1() {
        for f in 0..10 {
            assert_eq!(AtMost::Minority.of(2 * f + 1), f);
            assert_eq!(AtMost::Minority.of(2 * f + 2), f);
            assert_eq!(AtMost::UnderAThird.of(3 * f + 1), f);
            assert_eq!(AtMost::UnderAThird.of(3 * f + 3), f);
        }
    }
}
