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
use elara::system::ServedBy;

use self::server::{Server, Variant};
use self::storage::Entry;

const INVARIANT: &str = "committed-logs-agree";
const TWO_LEADERS: &[&str] = &["election-safety", INVARIANT, "linearizability"];
const LOST_ENTRIES: &[&str] = &[INVARIANT, "linearizability"];

const ABLATIONS: &[Ablation] = &[
    Ablation {
        name: "distinct-voters",
        about: "A candidate counts votes, not voters, so a duplicated vote counts twice. Source: \
            ktoso/akka-raft#45.",
        violates: TWO_LEADERS,
    },
    Ablation {
        name: "current-term-votes",
        about: "A candidate counts a vote that it was granted in an earlier term. Source: \
            ktoso/akka-raft#46; andreev-io/little-raft#44.",
        violates: TWO_LEADERS,
    },
    Ablation {
        name: "durable-vote",
        about: "A server stores its term but not its vote, so it can vote again after a restart. \
            Source: bakwc/PySyncObj#84.",
        violates: TWO_LEADERS,
    },
    Ablation {
        name: "election-restriction",
        about: "A server votes for a candidate whose log is behind its own. Source: \
            ktoso/akka-raft#30.",
        violates: LOST_ENTRIES,
    },
    Ablation {
        name: "previous-term-check",
        about: "A follower accepts entries without comparing the term of the entry before them. \
            Source: jasonrogena/lightraft#11; ktoso/akka-raft#32.",
        violates: LOST_ENTRIES,
    },
    Ablation {
        name: "truncate-on-conflict",
        about: "A follower truncates its log even without a conflict, so a late request removes \
            acknowledged entries. Source: Gjengset, Students' Guide to Raft (2016).",
        violates: LOST_ENTRIES,
    },
    Ablation {
        name: "acknowledged-index",
        about: "A leader takes an acknowledgement to cover its whole log, which may have grown \
            since the request. Source: Gjengset, Students' Guide to Raft (2016).",
        violates: LOST_ENTRIES,
    },
    Ablation {
        name: "current-term-commit",
        about: "A leader commits an entry of an earlier term by counting its replicas. Source: \
            Ongaro and Ousterhout, In Search of an Understandable Consensus Algorithm (2014), \
            figure 8.",
        violates: LOST_ENTRIES,
    },
    Ablation {
        name: "match-index-reset",
        about: "A leader keeps its match indices from the last term in which it led. Source: \
            atomix/copycat#29.",
        violates: LOST_ENTRIES,
    },
];

const RAFT: Description = Description {
    about: "A key-value store on Raft, with fixed members.",
    standard_functions: &["read", "write", "cas"],
    nodes_min: Some(3),
    served_by: ServedBy::Leader,
    promises: Some(&["linearizability", "progress"]),
    relies_on: &[Assumption::FixedMembers, Assumption::DurableDisks],
    survives: &["partition", "link", "pause", "crash", "power-failure"],
    ablations: ABLATIONS,
    generation_name: "term",
    ..Description::new("raft")
};

const RAFT_PRE_VOTE: Description = Description {
    name: "raft-pre-vote",
    about: "A key-value store on Raft, with fixed members, pre-vote and check-quorum.",
    survives_lasting_cuts: true,
    ablations: &[Ablation {
        name: "check-quorum",
        about: "A leader that hears no majority does not resign, and its heartbeats prevent an \
            election. Source: Howard and Abraham, Raft does not Guarantee Liveness in the face of \
            Network Faults (2020).",
        violates: &["progress"],
    }],
    ..RAFT
};

const RAFT_MEMBERS: Description = Description {
    name: "raft-members",
    about: "A key-value store on Raft, whose members change one server at a time.",
    relies_on: &[Assumption::DurableDisks],
    survives: &["partition", "link", "pause", "crash", "power-failure", "reconfigure"],
    ablations: &[Ablation {
        name: "commit-before-change",
        about: "A leader changes the members before it has committed an entry of its term, so \
            competing changes can have disjoint majorities. Source: Ongaro, bug in single-server \
            membership changes (raft-dev, 2015).",
        violates: TWO_LEADERS,
    }],
    ..RAFT
};

pub fn systems() -> Vec<Box<dyn System>> {
    vec![
        system(&RAFT, Variant::Plain),
        system(&RAFT_PRE_VOTE, Variant::PreVote),
        system(&RAFT_MEMBERS, Variant::Members),
    ]
}

fn system(description: &'static Description, variant: Variant) -> Box<dyn System> {
    let system = OwnSystem::described(description, move |_, config| {
        let safeguards = description.ablations.iter().map(|ablation| ablation.name);
        Server::new(variant, safeguards.filter(|name| config.is_off(name)).collect())
    });

    let mut committed = CommittedLog::default();
    Box::new(system.always(INVARIANT, move |servers| {
        servers.with_ids().try_for_each(|(id, server)| committed.check(id, server))
    }))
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
