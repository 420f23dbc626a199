//! Raft, from Ongaro and Ousterhout, *In Search of an Understandable Consensus Algorithm* (2014),
//! and Ongaro's dissertation, *Consensus: Bridging Theory and Practice* (2014).
//!
//! Three systems share one server. Reads go through the log, so a new leader needs no no-op entry.

mod election;
mod membership;
mod replication;
mod server;
mod storage;

use std::collections::BTreeMap;

use elara::prelude::*;

use self::server::{Server, Variant};
use self::storage::Entry;
use crate::subject::{Bug, Subject, durable_store, planted, replicas};

const INVARIANT: &str = "committed-logs-agree";
const TWO_LEADERS: &[&str] = &["election-safety", INVARIANT, "linearizability"];
const LOST_ENTRIES: &[&str] = &[INVARIANT, "linearizability"];

const BUGS: &[Bug] = &[
    Bug {
        name: "distinct-voters",
        about: "A candidate counts votes, not voters, so a duplicated vote counts twice. Source: \
            ktoso/akka-raft#45.",
        violates: TWO_LEADERS,
    },
    Bug {
        name: "current-term-votes",
        about: "A candidate counts a vote that it was granted in an earlier term. Source: \
            ktoso/akka-raft#46; andreev-io/little-raft#44.",
        violates: TWO_LEADERS,
    },
    Bug {
        name: "durable-vote",
        about: "A server stores its term but not its vote, so it can vote again after a restart. \
            Source: bakwc/PySyncObj#84.",
        violates: TWO_LEADERS,
    },
    Bug {
        name: "election-restriction",
        about: "A server votes for a candidate whose log is behind its own. Source: \
            ktoso/akka-raft#30.",
        violates: LOST_ENTRIES,
    },
    Bug {
        name: "previous-term-check",
        about: "A follower accepts entries without comparing the term of the entry before them. \
            Source: jasonrogena/lightraft#11; ktoso/akka-raft#32.",
        violates: LOST_ENTRIES,
    },
    Bug {
        name: "truncate-on-conflict",
        about: "A follower truncates its log even without a conflict, so a late request removes \
            acknowledged entries. Source: Gjengset, Students' Guide to Raft (2016).",
        violates: LOST_ENTRIES,
    },
    Bug {
        name: "acknowledged-index",
        about: "A leader takes an acknowledgement to cover its whole log, which may have grown \
            since the request. Source: Gjengset, Students' Guide to Raft (2016).",
        violates: LOST_ENTRIES,
    },
    Bug {
        name: "current-term-commit",
        about: "A leader commits an entry of an earlier term by counting its replicas. Source: \
            Ongaro and Ousterhout, In Search of an Understandable Consensus Algorithm (2014), \
            figure 8.",
        violates: LOST_ENTRIES,
    },
    Bug {
        name: "match-index-reset",
        about: "A leader keeps its match indices from the last term in which it led. Source: \
            atomix/copycat#29.",
        violates: LOST_ENTRIES,
    },
];

const PRE_VOTE_BUGS: &[Bug] = &[Bug {
    name: "check-quorum",
    about: "A leader that hears no majority does not resign, and its heartbeats prevent an \
            election. Source: Howard and Abraham, Raft does not Guarantee Liveness in the face of \
            Network Faults (2020).",
    violates: &["progress"],
}];

const MEMBERSHIP_BUGS: &[Bug] = &[Bug {
    name: "commit-before-change",
    about: "A leader changes the members before it has committed an entry of its term, so \
            competing changes can have disjoint majorities. Source: Ongaro, bug in single-server \
            membership changes (raft-dev, 2015).",
    violates: TWO_LEADERS,
}];

/// Raft with fixed members.
pub fn plain() -> Subject {
    Subject::new(cluster("raft", Variant::Plain, BUGS), BUGS)
}

/// Raft with pre-vote and check-quorum.
pub fn with_pre_vote() -> Subject {
    let cluster = cluster("raft-pre-vote", Variant::PreVote, PRE_VOTE_BUGS);
    Subject::new(cluster.survives([Fault::LastingCut]), PRE_VOTE_BUGS)
}

/// The two bugs about votes again, behind pre-vote. It keeps most second candidates from standing.
pub fn with_votes_behind_pre_vote() -> Subject {
    let bugs = &BUGS[1..3];
    Subject::new(cluster("raft-two-rounds", Variant::PreVote, bugs), bugs)
}

/// Raft whose members change one server at a time.
pub fn with_membership_changes() -> Subject {
    let cluster = cluster("raft-members", Variant::Members, MEMBERSHIP_BUGS);
    Subject::new(cluster.survives([Fault::Reconfigure]), MEMBERSHIP_BUGS)
}

fn cluster(name: &'static str, variant: Variant, bugs: &'static [Bug]) -> Cluster<Server> {
    let servers = replicas(move |config| Server::new(variant, planted(bugs, config).collect()));

    let mut committed = CommittedLog::default();
    durable_store(name, servers).generation_name("term").always(INVARIANT, move |servers| {
        servers.with_ids().try_for_each(|(id, server)| committed.check(id, server))
    })
}

/// All entries that any server has committed in a run.
#[derive(Clone, Default)]
struct CommittedLog {
    entries: Vec<Entry>,
    /// Each server's commit index at its last check.
    checked: BTreeMap<NodeId, usize>,
}

impl CommittedLog {
    /// Checks the newly committed entries, and the one before them, which a truncation would hit.
    fn check(&mut self, id: NodeId, server: &Server) -> Result<(), String> {
        let checked = self.checked.insert(id, server.commit_index).unwrap_or(0);

        for index in checked.min(server.commit_index).max(1)..=server.commit_index {
            let Some(entry) = server.storage.entry(index) else {
                return Err(format!("{id} has dropped the committed entry {index}"));
            };
            if index > self.entries.len() {
                self.entries.push(entry.clone());
            } else if self.entries[index - 1] != *entry {
                return Err(format!("{id} has another entry at the committed index {index}"));
            }
        }
        Ok(())
    }
}
