//! Bugs of noraft 0.7.1, shown with the crate alone. Each test asserts the wrong behaviour.
//! `docs/findings/noraft.md` has the reports.
//!
//! The first test panics inside the crate if that has debug assertions, and loses data if not.

use std::collections::BTreeMap;

use noraft::{Action, Log, LogEntries, LogEntry, LogPosition, Message, Node, NodeId, Term};

fn id(id: u64) -> NodeId {
    NodeId::new(id)
}

fn ids(ids: &[u64]) -> Vec<NodeId> {
    ids.iter().copied().map(id).collect()
}

fn at(index: u64, term: u64) -> LogPosition {
    LogPosition::new(Term::new(term), index.into())
}

/// Nodes with a perfect disk, and a network that delivers only on demand.
struct Cluster {
    nodes: BTreeMap<u64, Node>,
    /// The stored entries of each node, from index 1.
    disks: BTreeMap<u64, Vec<LogEntry>>,
    /// The messages under way, each with its receiver.
    network: Vec<(u64, Message)>,
    /// The receivers of all `Action::InstallSnapshot`.
    snapshot_receivers: Vec<NodeId>,
}

impl Cluster {
    /// Node 1 leads term 1, and all voters have the entries 1@0 and 2@1.
    fn new(size: u64, voters: &[u64]) -> Self {
        let mut cluster = Self {
            nodes: (1..=size).map(|node| (node, Node::start(id(node)))).collect(),
            disks: BTreeMap::new(),
            network: Vec::new(),
            snapshot_receivers: Vec::new(),
        };
        cluster.call(1, |node| node.create_cluster(&ids(voters)));
        cluster.settle(voters);
        cluster
    }

    fn node(&mut self, node: u64) -> &mut Node {
        self.nodes.get_mut(&node).unwrap()
    }

    /// Calls a node, and executes its actions in their order.
    fn call<T>(&mut self, own: u64, call: impl FnOnce(&mut Node) -> T) -> T {
        let node = self.nodes.get_mut(&own).unwrap();
        let result = call(node);
        while let Some(action) = node.actions_mut().next() {
            match action {
                Action::AppendLogEntries(entries) => {
                    let disk = self.disks.entry(own).or_default();
                    disk.truncate(entries.prev_position().index.get() as usize);
                    disk.extend(entries.iter());
                }
                Action::BroadcastMessage(message) => {
                    self.network.extend(node.peers().map(|to| (to.get(), message.clone())));
                }
                Action::SendMessage(to, message) => self.network.push((to.get(), message)),
                Action::InstallSnapshot(to) => self.snapshot_receivers.push(to),
                _ => {}
            }
        }
        result
    }

    /// Removes the oldest message of a link.
    fn take(&mut self, from: u64, to: u64) -> Message {
        let is_on_link = |(own, message): &(u64, Message)| *own == to && message.from() == id(from);
        let place = self.network.iter().position(is_on_link).expect("a message is under way");
        self.network.remove(place).1
    }

    fn receive(&mut self, to: u64, message: &Message) {
        self.call(to, |node| node.handle_message(message).unwrap());
    }

    fn deliver(&mut self, from: u64, to: u64) {
        let message = self.take(from, to);
        self.receive(to, &message);
    }

    /// Delivers messages among these nodes until there are none, and loses all others.
    fn settle(&mut self, nodes: &[u64]) {
        while !self.network.is_empty() {
            let (to, message) = self.network.remove(0);
            if nodes.contains(&to) && nodes.contains(&message.from().get()) {
                self.receive(to, &message);
            }
        }
    }

    fn time_out(&mut self, node: u64) {
        self.call(node, Node::handle_election_timeout);
    }

    fn change_voters(&mut self, leader: u64, adding: &[u64], removing: &[u64]) {
        let config = self.node(leader).config().to_joint_consensus(&ids(adding), &ids(removing));
        assert!(!self.call(leader, |node| node.propose_config(config)).is_invalid());
    }

    fn restart(&mut self, own: u64) {
        let entries = LogEntries::from_iter(LogPosition::ZERO, self.disks[&own].clone());
        let log = Log::new(Default::default(), entries);
        let node = self.node(own);
        *node = Node::restart(id(own), node.current_term(), node.voted_for(), log);
    }

    fn leads(&self, node: u64) -> bool {
        self.nodes[&node].role().is_leader()
    }

    fn has_committed(&self, node: u64, position: LogPosition) -> bool {
        self.nodes[&node].get_commit_status(position).is_committed()
    }
}

/// `Actions::set` merges an append into a pending one even if it begins before that one.
#[test]
#[cfg_attr(debug_assertions, should_panic(expected = "self.contains(entries.prev_position)"))]
fn merged_appends_lose_a_committed_command() {
    let mut cluster = Cluster::new(3, &[1, 2, 3]);

    // Node 1 stores 3@1, which nobody receives. The append of 4@1 stays pending.
    cluster.call(1, Node::propose_command);
    cluster.settle(&[]);
    cluster.node(1).propose_command();

    // Node 2 wins term 2, and appends 3@2 and the command 4@2.
    cluster.time_out(2);
    cluster.take(2, 1);
    cluster.deliver(2, 3);
    cluster.deliver(3, 2);
    let command = cluster.call(2, Node::propose_command);

    // Node 1 acknowledges both, so they are committed. But no action has replaced 3@1.
    cluster.settle(&[1, 2]);
    assert_eq!(command, at(4, 2));
    assert!(cluster.has_committed(2, command));
    cluster.restart(1);
    assert_eq!(cluster.node(1).log().last_position(), at(4, 1));

    cluster.time_out(1);
    cluster.settle(&[1, 3]);
    assert!(cluster.has_committed(1, at(4, 1)));
    assert!(cluster.node(1).get_commit_status(command).is_rejected());
}

/// A snapshot that replaces the whole log leaves a pending append that begins after its index.
#[test]
fn an_append_to_a_discarded_log_stays_pending() {
    let mut cluster = Cluster::new(3, &[1, 2, 3]);
    cluster.call(1, Node::propose_command);
    cluster.call(1, Node::propose_command);
    cluster.settle(&[]);
    cluster.node(1).propose_command();

    cluster.time_out(2);
    cluster.settle(&[2, 3]);
    assert!(cluster.has_committed(2, at(3, 2)));
    cluster.call(2, Node::heartbeat);
    let (heartbeat, config) = (cluster.take(2, 1), cluster.node(2).config().clone());

    let node = cluster.node(1);
    node.handle_message(&heartbeat).unwrap();
    assert!(node.handle_snapshot_installed(at(3, 2), config));
    let pending = node.actions().append_log_entries.clone().expect("it is still pending");
    assert_eq!((pending.prev_position(), pending.last_position()), (at(4, 1), at(5, 1)));
    assert!(!node.log().clone().append_suffix(&pending));
}

/// A node may not campaign once its log removes it, although that entry is not committed.
#[test]
fn removing_the_leader_can_prevent_all_elections() {
    let mut cluster = Cluster::new(2, &[1, 2]);
    cluster.change_voters(1, &[], &[1]);
    cluster.deliver(1, 2);
    cluster.deliver(2, 1);

    // Only node 1 has the final configuration. Node 2 needs its vote, but has a shorter log.
    cluster.settle(&[]);
    cluster.restart(1);
    for _ in 0..100 {
        for node in [1, 2] {
            cluster.time_out(node);
            cluster.settle(&[1, 2]);
            assert!(!cluster.leads(1) && !cluster.leads(2));
        }
    }
}

/// The filter ends when a node campaigns. One that has missed its promotion never does.
#[test]
fn the_vote_filter_can_prevent_all_elections() {
    let mut cluster = Cluster::new(3, &[1, 2]);
    let mut config = cluster.node(1).config().clone();
    config.non_voters.insert(id(3));
    cluster.call(1, |node| node.propose_config(config));
    cluster.settle(&[1, 2, 3]);
    cluster.change_voters(1, &[3], &[]);
    cluster.settle(&[1, 2]);

    // Node 1 fails. Nodes 2 and 3 are a majority.
    for _ in 0..100 {
        cluster.time_out(3);
        cluster.time_out(2);
        let request = cluster.take(2, 3);
        assert!(cluster.node(3).could_be_disruptive_request_vote(&request));
    }

    // Without the filter, they elect a leader at once.
    cluster.time_out(2);
    cluster.settle(&[2, 3]);
    assert!(cluster.leads(2));
}

/// The steps in the documentation of `heartbeat` do not wait for a commit in the leader's term.
#[test]
fn the_documented_consistent_query_is_stale() {
    let mut cluster = Cluster::new(3, &[1, 2, 3]);
    let write = cluster.call(1, Node::propose_command);
    cluster.settle(&[1, 2, 3]);
    assert!(cluster.has_committed(1, write));

    // Node 2 wins term 2, and its first append is lost.
    cluster.time_out(2);
    cluster.deliver(2, 3);
    cluster.deliver(3, 2);
    cluster.settle(&[]);

    // A majority answers its heartbeat, so the query may run. It does not see the write.
    assert!(cluster.call(2, Node::heartbeat));
    cluster.deliver(2, 3);
    cluster.deliver(3, 2);
    assert!(cluster.leads(2));
    assert!(cluster.node(2).commit_index() < write.index);
}

/// A candidate keeps its votes when a snapshot of its own term replaces its configuration.
#[test]
fn a_snapshot_makes_a_second_leader_in_one_term() {
    let mut cluster = Cluster::new(5, &[1, 2, 3, 4, 5]);
    cluster.call(1, Node::heartbeat);
    let late_heartbeat = cluster.take(1, 5);
    cluster.settle(&[]);
    cluster.restart(1);

    // In term 2, node 5 gets only the vote of node 4, which is delayed. Node 1 wins.
    cluster.time_out(5);
    cluster.deliver(5, 4);
    let late_vote = cluster.take(4, 5);
    cluster.settle(&[]);
    cluster.time_out(1);
    cluster.settle(&[1, 2, 3, 4]);

    // Node 1 removes nodes 2 and 3, and compacts its log.
    cluster.change_voters(1, &[], &[2, 3]);
    cluster.settle(&[1, 2, 3, 4]);
    let (last, config) = (cluster.node(1).log().last_position(), cluster.node(1).config().clone());
    assert!(cluster.has_committed(1, last));
    assert!(cluster.node(1).handle_snapshot_installed(last, config.clone()));

    // Node 5 rejects the heartbeat of term 1, so node 1 sends the snapshot. Its term is not higher.
    cluster.receive(5, &late_heartbeat);
    cluster.deliver(5, 1);
    assert_eq!(cluster.snapshot_receivers, [id(5)]);
    assert!(cluster.node(5).handle_snapshot_installed(last, config));

    cluster.receive(5, &late_vote);
    assert!(cluster.leads(1) && cluster.leads(5));
    assert_eq!(cluster.node(1).current_term(), cluster.node(5).current_term());

    // They commit different entries at one position.
    let position = cluster.call(1, Node::propose_command);
    cluster.settle(&[1, 4, 5]);
    assert!(cluster.has_committed(1, position) && cluster.has_committed(5, position));
    let mut entry = |node| cluster.node(node).log().entries().get_entry(position.index);
    assert_eq!((entry(1), entry(5)), (Some(LogEntry::Command), Some(LogEntry::Term(2.into()))));
}

/// Each reply that is not up to date causes an append, and each append causes a reply. So each
/// proposal starts an exchange that lasts as long as there is a new proposal in each round trip.
#[test]
fn steady_proposals_cause_a_message_storm() {
    let mut cluster = Cluster::new(3, &[1, 2, 3]);
    let mut messages = 0;

    // In each tick there is one proposal. Each message takes one tick, and none is lost.
    for _ in 0..1_000 {
        let arriving = std::mem::take(&mut cluster.network);
        cluster.call(1, Node::propose_command);
        for (to, message) in arriving {
            cluster.receive(to, &message);
            messages += 1;
        }
    }

    // 4,000 would do.
    assert!(messages > 900_000, "{messages}");
}

/// For the same reason, duplicates multiply while a follower catches up in small steps.
#[test]
fn duplicates_cause_a_message_storm() {
    let mut cluster = Cluster::new(2, &[1, 2]);
    for _ in 0..12 {
        cluster.call(1, Node::propose_command);
    }
    cluster.settle(&[]);
    cluster.call(1, Node::heartbeat);

    // Each append has at most one entry, and arrives twice.
    let mut appends = 0;
    while !cluster.network.is_empty() {
        for (to, mut message) in std::mem::take(&mut cluster.network) {
            if let Message::AppendEntriesCall { entries, .. } = &mut message {
                entries.truncate(1);
                appends += 1;
                cluster.receive(to, &message);
            }
            cluster.receive(to, &message);
        }
    }

    // 13 would do.
    assert_eq!(appends, (1 << 13) - 1);
}
