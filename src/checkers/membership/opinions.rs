//! The opinions of nodes about each other, according to their claims: the checkers of failure
//! detectors share them. A node loses its opinions when it stops.

use elara_base::claim::Claim;
use elara_base::claim::membership::{Membership, Opinion};
use elara_base::primitives::ids::NodeId;
use elara_base::primitives::sorted::SortedMap;
use elara_base::primitives::time::Instant;
use elara_base::trace::{Event, Fact, Moment};

use crate::quiet_period::QuietPeriod;

/// A node's opinion about another, and when it began.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct HeldOpinion {
    pub opinion: Opinion,
    pub since: Moment,
}

/// The watcher, and the node that it watches.
pub(crate) type Pair = (NodeId, NodeId);

/// All current opinions, and the live nodes.
#[derive(Debug, Default)]
pub(crate) struct Opinions {
    pub quiet: QuietPeriod,
    held: SortedMap<Pair, HeldOpinion>,
    /// The nodes that trust all others unless they claim something else, and since when.
    watches_all: SortedMap<NodeId, Moment>,
}

impl Opinions {
    /// The opinion that an event claims.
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
        self.quiet.observe(event);
        if let (Fact::Stopped(_), Some(node)) = (&event.fact, event.node) {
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
    pub fn get(&self, pair: Pair) -> Option<HeldOpinion> {
        let (watcher, watched) = pair;
        let trusts = |&since: &Moment| HeldOpinion { opinion: Opinion::Trusts, since };
        let explicit = self.held.get(&pair).copied();
        explicit
            .or_else(|| self.watches_all.get(&watcher).filter(|_| watcher != watched).map(trusts))
    }

    /// The opinions that were claimed one by one, in the order of the nodes. They include all
    /// suspicions.
    pub fn explicit(&self) -> impl Iterator<Item = (Pair, HeldOpinion)> {
        self.held.iter().map(|(pair, held)| (*pair, *held))
    }

    /// All opinions. A node that watches all others has one about each node that has ever started.
    pub fn all(&self) -> impl Iterator<Item = (Pair, HeldOpinion)> {
        let pairs = self
            .watches_all
            .keys()
            .flat_map(|&watcher| self.quiet.nodes().map(move |watched| (watcher, watched)));
        let others = pairs.filter(|pair| !self.held.contains_key(pair));
        self.explicit().chain(others.filter_map(|pair| Some((pair, self.get(pair)?))))
    }

    /// Since when the watcher has been live and the other node stopped.
    pub fn detectable_since(&self, (watcher, watched): Pair) -> Option<Instant> {
        Some(self.quiet.live_since(watcher)?.max(self.quiet.stopped_since(watched)?))
    }

    /// Since when both nodes have been live.
    pub fn both_live_since(&self, (watcher, watched): Pair) -> Option<Instant> {
        Some(self.quiet.live_since(watcher)?.max(self.quiet.live_since(watched)?))
    }
}
