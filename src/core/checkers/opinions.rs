//! The opinions of nodes about each other, according to their claims: the checkers of failure
//! detectors share them. A node loses its opinions when it stops.

use elara_base::claim::Claim;
use elara_base::claim::membership::{Membership, Opinion};
use elara_base::primitives::ids::NodeId;
use elara_base::primitives::sorted::SortedMap;
use elara_base::primitives::time::Instant;
use elara_base::trace::{Event, Fact, Moment};

use crate::Evidence;
use crate::recovery_phase::RecoveryPhase;

/// A node's opinion about another, and when it began.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HeldOpinion {
    /// The opinion.
    pub opinion: Opinion,
    /// The moment of the first claim of it.
    pub since: Moment,
}

impl HeldOpinion {
    /// The claim with which it began.
    #[must_use]
    pub fn evidence(self, (watcher, watched): Pair) -> Evidence {
        let thinks = Membership::Thinks { of: watched, opinion: self.opinion };
        Evidence::claimed(self.since, watcher, thinks)
    }
}

/// The watcher, and the node that it watches.
pub type Pair = (NodeId, NodeId);

/// All current opinions, and the live nodes.
#[derive(Debug, Default)]
pub struct Opinions {
    /// The live nodes.
    pub recovery: RecoveryPhase,
    held: SortedMap<Pair, HeldOpinion>,
    /// The nodes that trust all others unless they claim something else, and since when.
    watches_all: SortedMap<NodeId, Moment>,
}

impl Opinions {
    /// The opinion that an event claims.
    #[must_use]
    pub fn parse_claim(event: &Event) -> Option<(Pair, Opinion)> {
        match event.claim()? {
            (watcher, &Claim::Membership(Membership::Thinks { of, opinion })) => {
                Some(((watcher, of), opinion))
            }
            _ => None,
        }
    }

    /// Observes an event. A repeated opinion keeps its first time.
    pub fn observe(&mut self, event: &Event) {
        self.recovery.observe(event);

        if matches!(event.fact, Fact::Stopped(_))
            && let Some(node) = event.node
        {
            self.held.retain(|(watcher, _), _| *watcher != node);
            self.watches_all.remove(&node);
        }

        if let Some((node, Claim::Membership(Membership::WatchesAll))) = event.claim() {
            self.watches_all.insert(node, event.moment());
        }

        if let Some((pair, opinion)) = Self::parse_claim(event) {
            let before = self.get(pair);
            if before.is_none_or(|before| before.opinion != opinion) {
                self.held.insert(pair, HeldOpinion { opinion, since: event.moment() });
            }
        }
    }

    /// The opinion of one node about another.
    #[must_use]
    pub fn get(&self, pair: Pair) -> Option<HeldOpinion> {
        if let Some(explicit) = self.held.get(&pair) {
            return Some(*explicit);
        }

        // A node that watches all others trusts them by default.
        let (watcher, watched) = pair;
        if watcher == watched {
            return None;
        }
        let since = *self.watches_all.get(&watcher)?;
        Some(HeldOpinion { opinion: Opinion::Trusts, since })
    }

    /// The opinions that were claimed one by one, in the order of the nodes. They include all
    /// suspicions.
    pub fn explicit(&self) -> impl Iterator<Item = (Pair, HeldOpinion)> {
        self.held.iter().map(|(pair, held)| (*pair, *held))
    }

    /// All opinions about one node.
    pub fn about(&self, watched: NodeId) -> impl Iterator<Item = (Pair, HeldOpinion)> {
        let pairs = self.recovery.nodes().map(move |watcher| (watcher, watched));
        pairs.filter_map(|pair| Some((pair, self.get(pair)?)))
    }

    /// Whether some live node watches another live node.
    #[must_use]
    pub fn has_live_pair(&self) -> bool {
        let mut all = self.recovery.nodes().flat_map(|watched| self.about(watched));
        all.any(|(pair, held)| {
            held.opinion != Opinion::Ignores && self.both_live_since(pair).is_some()
        })
    }

    /// Since when both nodes have been live.
    #[must_use]
    pub fn both_live_since(&self, (watcher, watched): Pair) -> Option<Instant> {
        Some(self.recovery.live_since(watcher)?.max(self.recovery.live_since(watched)?))
    }
}
