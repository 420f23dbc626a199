//! SWIM failure detector: each node pings one other node per period, and a suspected node can
//! refute the suspicion.
//!
//! **Problem**: If every node monitors all others, the load grows with the square of the cluster
//! size. And a healthy node must not be declared dead because of one bad link or a short pause.
//!
//! **Rule**: In each period, a node pings the next node of a shuffled list. If no ack arrives, it
//! asks a few other nodes to ping the target too (*indirect ping*). If they get no ack either, the
//! target is *suspected*, and gossip spreads the suspicion. It contains the target's *incarnation*,
//! a number that only the target itself can increment. When the target learns of the suspicion, it
//! announces a higher incarnation, which refutes the suspicion. If it does not do so in time, it
//! counts as failed.
//!
//! ```text
//!   alive, incarnation i  -- suspect j, j >= i -->  suspected, j  -- timeout -->  failed
//!            ^                                            |                          |
//!            +------------- alive, k > j -----------------+--------------------------+
//! ```
//!
//! **Invariant**: `failure-detector-completeness`: a crashed node is soon pinged by some node, and
//! cannot answer. `false-suspicions`: a live node has time to refute a suspicion.
//!
//! **What your code must do**: Send the pings, and spread suspicions and incarnations by gossip.
//! Make a period at least three times as long as the longest round trip, or healthy nodes are
//! suspected. Choose a refutation timeout in which the suspicion can reach the node and the
//! refutation can reach all others. After a restart, start with a higher incarnation than before.
//!
//! **Source**: Das, Gupta and Motivala, *SWIM* (2002), §3.1 (pings), §4.2 (suspicion), §4.3 (order
//! of the pings). In the paper, failures are also spread, and are final. Here, each node decides
//! for itself, and a higher incarnation brings a node back.

use std::time::Duration;

use elara_base::primitives::ids::NodeId;
use elara_base::primitives::random::Stream;
use elara_base::primitives::time::LocalTime;

/// This node's belief about another node.
#[derive(Clone, Copy, Debug, Default)]
struct PeerState {
    incarnation: u64,
    suspected_since: Option<LocalTime>,
}

/// The failure detector of one node.
#[derive(Clone, Debug)]
pub struct Swim {
    /// The time to refute a suspicion.
    timeout: Duration,
    /// The other nodes, in ping order.
    order: Vec<NodeId>,
    /// The index in `order` of the next node to ping.
    next: usize,
    /// The nodes pinged in this period that have not answered.
    unanswered: Vec<NodeId>,
    peers: Vec<PeerState>,
}

impl Swim {
    /// The detector of node `me` in a cluster of `nodes`.
    #[must_use]
    pub fn new(me: NodeId, nodes: usize, timeout: Duration) -> Self {
        let order: Vec<NodeId> = (0..nodes as u32).map(NodeId).filter(|&node| node != me).collect();
        let peers = vec![PeerState::default(); nodes];

        // Start at the end of a pass, so that the first period shuffles the order.
        let next = order.len();
        Self { timeout, order, next, unanswered: Vec::new(), peers }
    }

    /// Starts a period, and returns the next `count` nodes to ping (1 in the paper). At the end of
    /// a pass there may be fewer, because every node is pinged once before any is pinged again.
    pub fn ping_next(&mut self, count: usize, random: &mut Stream) -> &[NodeId] {
        // Each pass over the nodes has a new random order.
        if self.next == self.order.len() {
            random.shuffle(&mut self.order);
            self.next = 0;
        }

        let end = (self.next + count).min(self.order.len());
        self.unanswered = self.order[self.next..end].to_vec();
        self.next = end;
        &self.unanswered
    }

    /// The pinged nodes that have not answered. In the middle of a period, ask others to ping them.
    /// At its end, suspect them.
    #[must_use]
    pub fn unanswered(&self) -> &[NodeId] {
        &self.unanswered
    }

    /// An ack from `node` arrived, directly or through another node. Returns whether it was still
    /// expected.
    pub fn on_ack(&mut self, node: NodeId) -> bool {
        let unanswered_before = self.unanswered.len();
        self.unanswered.retain(|&pinged| pinged != node);
        self.unanswered.len() < unanswered_before
    }

    /// The last known incarnation of a node.
    #[must_use]
    pub fn incarnation(&self, node: NodeId) -> u64 {
        self.peers[node.index()].incarnation
    }

    // The pattern:
    /// A node suspects `node` in this incarnation. Suspicions of earlier incarnations are already
    /// refuted.
    pub fn suspect(&mut self, node: NodeId, incarnation: u64, now: LocalTime) {
        let peer = &mut self.peers[node.index()];
        if incarnation > peer.incarnation {
            // The node has refuted an earlier suspicion, so its timeout restarts.
            *peer = PeerState { incarnation, suspected_since: Some(now) };
        } else if incarnation == peer.incarnation {
            peer.suspected_since.get_or_insert(now);
        }
    }

    /// `node` announced this incarnation. It refutes only suspicions of earlier incarnations.
    pub fn alive(&mut self, node: NodeId, incarnation: u64) {
        let peer = &mut self.peers[node.index()];
        if incarnation > peer.incarnation {
            *peer = PeerState { incarnation, suspected_since: None };
        }
    }

    /// Whether `node` is suspected or has failed.
    #[must_use]
    pub fn suspects(&self, node: NodeId) -> bool {
        self.peers[node.index()].suspected_since.is_some()
    }

    /// Whether `node` is suspected and did not refute it in time.
    #[must_use]
    pub fn has_failed(&self, node: NodeId, now: LocalTime) -> bool {
        let since = self.peers[node.index()].suspected_since;
        since.is_some_and(|since| now.since(since) >= self.timeout)
    }
}

// The pattern:
/// The incarnation with which a node in `incarnation` refutes a suspicion of `suspected`; `None` if
/// it is already refuted.
#[must_use]
pub fn refute(incarnation: u64, suspected: u64) -> Option<u64> {
    if suspected >= incarnation { Some(suspected + 1) } else { None }
}

#[cfg(test)]
mod tests {
    use elara_base::primitives::random::Purpose;

    use super::*;

    const N2: NodeId = NodeId(1);

    fn swim() -> Swim {
        Swim::new(NodeId(0), 5, Duration::from_millis(500))
    }

    fn at(millis: u64) -> LocalTime {
        LocalTime::from_nanos(millis * 1_000_000)
    }

    #[test]
    fn each_node_is_pinged_once_before_any_is_pinged_again() {
        let mut swim = swim();
        let mut random = Stream::new(1, Purpose::Node, 0, 0);

        for _ in 0..20 {
            let mut pass = Vec::new();
            for _ in 0..4 {
                let pinged = swim.ping_next(1, &mut random)[0];
                swim.on_ack(pinged);
                pass.push(pinged);
            }

            pass.sort_unstable();
            assert_eq!(pass, [1, 2, 3, 4].map(NodeId));
        }
    }

    #[test]
    fn only_the_ack_of_the_pinged_node_counts() {
        let mut swim = swim();
        let mut random = Stream::new(1, Purpose::Node, 0, 0);
        let pinged = swim.ping_next(1, &mut random)[0];

        let other = NodeId(pinged.0 % 4 + 1);
        swim.on_ack(other);
        assert_eq!(swim.unanswered(), [pinged]);

        swim.on_ack(pinged);
        assert_eq!(swim.unanswered(), []);
    }

    #[test]
    fn a_suspected_node_fails_without_a_refutation() {
        let mut swim = swim();
        swim.suspect(N2, 3, at(100));
        swim.suspect(N2, 3, at(400)); // a second suspicion does not restart the timeout

        assert!(swim.suspects(N2) && !swim.has_failed(N2, at(599)));
        assert!(swim.has_failed(N2, at(600)));
    }

    /// The refutation of the first suspicion may arrive with the next suspicion, or after it.
    #[test]
    fn each_suspicion_has_its_own_timeout() {
        let mut swim = swim();
        swim.suspect(N2, 3, at(0));
        swim.suspect(N2, 4, at(400));
        swim.alive(N2, 4);

        assert!(!swim.has_failed(N2, at(899)));
        assert!(swim.has_failed(N2, at(900)));
    }

    #[test]
    fn only_a_higher_incarnation_refutes_a_suspicion() {
        let mut swim = swim();
        swim.alive(N2, 3);
        swim.suspect(N2, 3, at(0));
        swim.alive(N2, 3); // announced before the suspicion, perhaps
        assert!(swim.has_failed(N2, at(500)));

        swim.alive(N2, 4);
        assert!(!swim.suspects(N2));

        swim.suspect(N2, 3, at(600)); // already refuted
        assert!(!swim.suspects(N2));
    }

    #[test]
    fn a_node_refutes_each_suspicion_once() {
        assert_eq!(refute(3, 3), Some(4));
        assert_eq!(refute(4, 3), None);
        assert_eq!(refute(1, 3), Some(4), "a suspicion from before its restart");
    }
}
