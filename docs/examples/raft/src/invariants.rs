//! The invariants of Raft's proof. They fail when the damage is done, which is long before a client
//! could see it.
//!
//! Each remembers what it has seen, because a node forgets in a restart and in a compaction. Its
//! `check` must see a node after each of that node's steps. It may miss the last one before a crash,
//! though messages of that step have left.
//!
//! Sources: figure 3 and appendix B of Ongaro, *Consensus: Bridging Theory and Practice* (2014).

use std::collections::BTreeMap;

use raft::prelude::{EntryType, Raft};
use raft::{INVALID_ID, StateRole, Storage};

use crate::peer::{IndexedRead, Peer, Promised};
use crate::storage::{Position, StateMachine};

/// The highest id of a node.
const ID_MAX: usize = 7;

/// A value for each id.
type ByNode<T> = [T; ID_MAX + 1];

/// An entry is committed only when it is durable on a quorum. From then on it never changes, each
/// later leader has it, and each later read includes it.
#[derive(Clone, Default)]
pub struct CommittedLog {
    /// The term of each committed entry, by its index.
    terms: BTreeMap<u64, u64>,
    /// The last committed entry, and the term in which it was committed.
    last: Position,
    committed_in: u64,
    /// The most up-to-date log that each node has had on its disk.
    durable: ByNode<Position>,
    /// The commit index and the end of each node's log at its last check.
    checked: ByNode<(u64, Position)>,
    /// The process of each node at that check, and its term if it led.
    leaders: ByNode<(u64, Option<u64>)>,
    /// The term and the last index of each leader that has crashed and restarted.
    crashed_leaders: Vec<Position>,
    /// The last read that each node had begun at that check.
    last_reads: ByNode<u64>,
    /// For each read, the last entry that was committed when it began.
    committed_before: BTreeMap<u64, u64>,
}

impl CommittedLog {
    /// Checks one node. `is_down` says whether the node with an id has crashed.
    ///
    /// # Errors
    /// The rule that it breaks.
    pub fn check<M: StateMachine>(
        &mut self,
        peer: &Peer<M>,
        is_down: impl Fn(u64) -> bool,
    ) -> Result<(), String> {
        let raft = &peer.node.raft;
        let id = raft.id as usize;
        self.durable[id] = self.durable[id].max(peer.durable);
        self.check_reads(peer)?;

        if self.leaders[id].0 != peer.seed {
            self.crashed_leaders.extend(self.log_of_leader(raft.id));
        }
        self.leaders[id] = (peer.seed, peer.leads().then_some(raft.term));

        let now = (raft.raft_log.committed, peer.node.store().last());
        let before = std::mem::replace(&mut self.checked[id], now);
        if now == before {
            return Ok(());
        }

        self.check_agreement(raft, before.0)?;
        if raft.raft_log.committed > self.last.index {
            self.check_new_commit(raft, is_down)?;
        }

        let Position { term, index } = self.last;
        let must_have = peer.leads() && raft.term >= self.committed_in;
        if must_have
            && index >= raft.raft_log.first_index()
            && !raft.raft_log.match_term(index, term)
        {
            return Err(format!("the leader n{id} lacks the committed entry {:?}", self.last));
        }
        Ok(())
    }

    fn check_reads<M: StateMachine>(&mut self, peer: &Peer<M>) -> Result<(), String> {
        let id = peer.node.raft.id;
        if std::mem::replace(&mut self.last_reads[id as usize], peer.last_read) != peer.last_read {
            self.committed_before.insert(peer.last_read, self.last.index);
        }

        for &IndexedRead { id: read, index } in &peer.last_indexed {
            let needed = self.committed_before.get(&read).copied().unwrap_or(0);
            if index < needed {
                return Err(format!(
                    "n{id} gets the read index {index} for read {read}, which began after entry \
                     {needed} was committed"
                ));
            }
        }
        Ok(())
    }

    /// Compares the entries that a node has committed since the index `from`.
    fn check_agreement<S: Storage>(&mut self, raft: &Raft<S>, from: u64) -> Result<(), String> {
        let log = &raft.raft_log;
        let first = from.min(log.committed).max(log.first_index() - 1);
        for index in first..=log.committed {
            let term = log.term(index).unwrap_or(0);
            let known = *self.terms.entry(index).or_insert(term);
            if term != known {
                let id = raft.id;
                return Err(format!(
                    "n{id} commits {index}@{term}, but {index}@{known} is committed"
                ));
            }
        }
        Ok(())
    }

    /// A leader commits an entry when a quorum has it, or a later one, of the leader's own term.
    fn check_new_commit<S: Storage>(
        &mut self,
        raft: &Raft<S>,
        is_down: impl Fn(u64) -> bool,
    ) -> Result<(), String> {
        let index = raft.raft_log.committed;
        self.last = Position { term: self.terms[&index], index };
        self.committed_in = raft.term;

        let needed = Position { term: raft.term, index };
        let holders = ids_where(|id| {
            // A node may have ended its fsync in the step that the crash has hidden.
            let (_, written) = self.checked[id as usize];
            self.durable[id as usize] >= needed || (written >= needed && is_down(id))
        });
        if !raft.prs().has_quorum(&holders.iter().copied().collect())
            && (raft.state == StateRole::Leader || !self.may_have_missed_commit(is_down))
        {
            return Err(format!(
                "n{} commits {:?} in term {}, but it is durable only on {}",
                raft.id,
                self.last,
                raft.term,
                names(&holders)
            ));
        }
        Ok(())
    }

    /// Whether a leader may have committed the last entry in a step that its crash has hidden. Only
    /// that leader's members and term could judge it, and not those of a node that learns of it.
    fn may_have_missed_commit(&self, is_down: impl Fn(u64) -> bool) -> bool {
        let down = ids_where(is_down).into_iter().filter_map(|id| self.log_of_leader(id));
        let mut logs = down.chain(self.crashed_leaders.iter().copied());
        logs.any(|log| log.term >= self.last.term && log.index >= self.last.index)
    }

    /// The term and the last index of a node, if it led at its last check.
    fn log_of_leader(&self, id: u64) -> Option<Position> {
        let ((_, term), (_, written)) = (self.leaders[id as usize], self.checked[id as usize]);
        Some(Position { term: term?, index: written.index })
    }
}

/// Only a voter campaigns. It becomes the leader only with the votes of a quorum, and only if its
/// members are at most one change behind its log: the quorums of consecutive configurations overlap.
#[derive(Clone, Default)]
pub struct Elections {
    /// The first vote of each node in each term: the candidate, by the term and the voter.
    votes: BTreeMap<(u64, u64), u64>,
    /// The term, the vote and the leadership of each node at its last check.
    checked: ByNode<(u64, u64, bool)>,
}

impl Elections {
    /// Checks one node.
    ///
    /// # Errors
    /// The rule that it breaks.
    pub fn check<M: StateMachine>(&mut self, peer: &Peer<M>) -> Result<(), String> {
        let raft = &peer.node.raft;
        let now = (raft.term, raft.vote, peer.leads());
        if std::mem::replace(&mut self.checked[raft.id as usize], now) == now {
            return Ok(());
        }

        // A vote that a restart took back before it was sent may be replaced.
        if raft.vote != INVALID_ID {
            self.votes.insert((raft.term, raft.id), raft.vote);
        }
        if raft.state == StateRole::Candidate && !raft.prs().conf().voters().contains(raft.id) {
            return Err(format!("n{} campaigns in term {}, but is no voter", raft.id, raft.term));
        }
        if !peer.leads() {
            return Ok(());
        }

        let voters = ids_where(|id| self.votes.get(&(raft.term, id)) == Some(&raft.id));
        if !raft.prs().has_quorum(&voters.iter().copied().collect()) {
            let (id, term) = (raft.id, raft.term);
            return Err(format!(
                "n{id} leads term {term} with only the votes of {}",
                names(&voters)
            ));
        }

        let store = peer.node.store();
        let unapplied = store.log.iter().filter(|entry| entry.index > store.applied.index);
        let changes = unapplied.filter(|entry| entry.entry_type != EntryType::EntryNormal).count();
        if changes > 1 {
            let (id, term) = (raft.id, raft.term);
            return Err(format!(
                "n{id} leads term {term} with {changes} unapplied changes of members"
            ));
        }
        Ok(())
    }
}

/// A node never takes back a vote that it has sent, nor entries that it has acknowledged in its
/// current term. That includes its earlier processes.
#[derive(Clone, Default)]
pub struct Promises {
    made: ByNode<Promised>,
}

impl Promises {
    /// Checks one node.
    ///
    /// # Errors
    /// The promise that it has broken.
    pub fn check<M: StateMachine>(&mut self, peer: &Peer<M>) -> Result<(), String> {
        let raft = &peer.node.raft;
        let id = raft.id;
        let made = &mut self.made[id as usize];
        made.acknowledged = made.acknowledged.max(peer.promised.acknowledged);
        if peer.promised.vote.0 > made.vote.0 {
            made.vote = peer.promised.vote;
        }

        let (term, candidate) = made.vote;
        if raft.term < term || (raft.term == term && raft.vote != candidate) {
            return Err(format!("n{id} has forgotten its vote for n{candidate} in term {term}"));
        }

        // A message without entries only tells a deposed leader of the term.
        let Position { term, index } = made.acknowledged;
        let held = Position { term: raft.term, index: peer.node.store().last().index };
        if index > 0 && held < made.acknowledged {
            return Err(format!(
                "n{id} has lost entry {index}, which it acknowledged in term {term}"
            ));
        }
        Ok(())
    }
}

/// Whether there is a leader, and all of its members among `peers` have applied its log.
pub fn has_caught_up<'a, M, I>(peers: impl Fn() -> I) -> bool
where
    M: StateMachine + 'a,
    I: Iterator<Item = &'a Peer<M>>,
{
    let leader = peers().filter(|peer| peer.leads()).max_by_key(|peer| peer.node.raft.term);
    let Some(leader) = leader else { return false };

    let last = leader.node.store().last();
    let is_member = |peer: &Peer<M>| leader.node.raft.prs().get(peer.node.raft.id).is_some();
    peers().all(|peer| peer.node.store().applied == last || !is_member(peer))
}

fn ids_where(is_chosen: impl Fn(u64) -> bool) -> Vec<u64> {
    (1..=ID_MAX as u64).filter(|id| is_chosen(*id)).collect()
}

fn names(ids: &[u64]) -> String {
    let names: Vec<String> = ids.iter().map(|id| format!("n{id}")).collect();
    if names.is_empty() { "no node".to_owned() } else { names.join(", ") }
}
