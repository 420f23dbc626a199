//! The claims of nodes in words.

use crate::claim::agreement::{Agreement, CommitVote, Decision};
use crate::claim::delivery::{ChannelFrame, Delivery};
use crate::claim::membership::{Membership, Opinion};
use crate::claim::ownership::{KeyRange, Ownership};
use crate::claim::versioning::Versioning;
use crate::claim::{Claim, Role, RoleEvent};
use crate::primitives::ids::{Generation, LogIndex};
use crate::words::Words;

impl Words<'_> {
    /// A claim as a clause about its node: `votes for n2 in generation 3`. A generation is a term
    /// in Raft, and a ballot in Paxos.
    #[must_use]
    pub fn claim(&self, claim: &Claim) -> String {
        match *claim {
            Claim::Role { generation: Generation::NONE, role, .. } => match role {
                Role::Leader => "becomes leader".into(),
                role => format!("is a {}", role.name()),
            },
            Claim::Role { generation, role, .. } => {
                let generation = self.generation(generation);
                match role {
                    Role::Leader => format!("becomes leader of {generation}"),
                    Role::Candidate => format!("asks for {}s in {generation}", self.vote()),
                    Role::Follower | Role::Learner => {
                        format!("is a {} in {generation}", role.name())
                    }
                }
            }
            Claim::Vote { generation, candidate } => {
                let generation = self.generation(generation);
                let candidate = self.node(candidate);
                // In a run of Paxos, a vote is an acceptor's promise.
                if self.index.has_promises() {
                    format!("promises {candidate} to accept nothing older than {generation}")
                } else {
                    format!("votes for {candidate} in {generation}")
                }
            }

            Claim::Append { index, generation, digest } => {
                let generation = self.generation(generation);
                format!("appends {index} of {generation} ({})", self.content(digest))
            }
            Claim::Truncate { from } => format!("truncates its log from {from} on"),
            Claim::Durable { index } => format!("has its log durable through {index}"),
            Claim::Snapshot { index, generation, .. } => {
                format!("has a snapshot through {index} of {}", self.generation(generation))
            }
            Claim::Commit { index } => format!("counts {index} as committed"),
            Claim::Apply { index, digest, request } => {
                let content = match request {
                    Some(request) => self.request(request),
                    None => self.content(digest),
                };
                format!("applies {index} ({content})")
            }
            Claim::Recovering => "starts to read its disk".into(),
            Claim::Recovered { last: LogIndex(0), .. } => "is back".into(),
            Claim::Recovered { last, .. } => format!("is back, and its log ends at {last}"),

            Claim::LeaseHeld { resource, token } => {
                format!("holds the lease on {resource} with token {token}")
            }
            Claim::LeaseEnded { resource, token } => {
                format!("gives up the lease on {resource} with token {token}")
            }
            Claim::Custom { name, a, b: None } => format!("claims {name} {a}"),
            Claim::Custom { name, a, b: Some(b) } => format!("claims {name} {a}, {b}"),
            Claim::Shown { index, digest, .. } => {
                format!("shows a reader {index} ({})", self.content(digest))
            }
            Claim::TokenAccepted { resource, token, holder } => {
                format!(
                    "accepts a write of holder {holder} to resource {resource} under token {token}"
                )
            }
            Claim::Holds { object, digest } => {
                format!("holds version {} of object {object}", self.digits(digest))
            }
            Claim::Stamped { stamp, .. } => format!("issues timestamp {stamp}"),
            Claim::Gauge { resource, value, cap } => {
                format!("uses {value} of {resource}; the limit is {cap}")
            }

            Claim::Agreement(claim) => self.agreement(claim),
            Claim::Versioning(claim) => self.versioning(claim),
            Claim::Membership(claim) => self.membership(claim),
            Claim::Ownership(claim) => self.ownership(claim),
            Claim::Delivery(claim) => self.delivery(claim),
        }
    }

    /// `vote`, or `promise` in a run of Paxos.
    #[must_use]
    pub const fn vote(&self) -> &'static str {
        if self.index.has_promises() { "promise" } else { "vote" }
    }

    /// The optional detail that follows a claim's sentence after a colon, such as
    /// `it won the election`. Most claims have none, and get an empty text.
    pub(super) fn claim_detail(&self, claim: &Claim) -> String {
        match *claim {
            Claim::Role { reason: Some(reason), .. } => self.role_reason(reason),
            Claim::Recovered { last, applied, .. } if applied != last => {
                format!("it has applied it through {applied}")
            }
            Claim::Shown { mark, .. } => format!("its high-water mark is {mark}"),
            _ => String::new(),
        }
    }

    /// Why a role changes, as a sentence about the node: `it saw a newer generation`.
    #[must_use]
    pub fn role_reason(&self, reason: RoleEvent) -> String {
        match reason {
            RoleEvent::HeardLeader(leader) => {
                return format!("it heard from the leader {}", self.node(leader));
            }
            RoleEvent::TimedOut => "it heard from no leader for an election timeout",
            RoleEvent::ElectionStarted => "it started an election",
            RoleEvent::ElectionWon => "it won the election",
            RoleEvent::NewerGeneration => {
                return format!("it saw a newer {}", self.generation_name());
            }
            RoleEvent::QuorumLost => "it heard from no majority for an election timeout",
            RoleEvent::Removed => "the new configuration leaves it out",
            RoleEvent::PromisesLost => "its disk may have lost a vote or acknowledged entries",
            RoleEvent::Readmitted => "the others readmitted it",
        }
        .into()
    }

    /// A node's report about two-phase commit or Paxos, as a clause to follow its name.
    fn agreement(&self, claim: Agreement) -> String {
        match claim {
            Agreement::Began { transaction, participants } => {
                let ending = if participants == 1 { "" } else { "s" };
                let transaction = self.digits(transaction);
                format!(
                    "asks {participants} participant{ending} to vote on transaction {transaction}"
                )
            }
            Agreement::Voted { transaction, participant, vote } => {
                let vote = match vote {
                    CommitVote::Yes => "yes",
                    CommitVote::No => "no",
                };
                let transaction = self.digits(transaction);
                format!("votes {vote} on transaction {transaction} for participant {participant}")
            }
            Agreement::Decided { transaction, participant, decision } => {
                let verb = match decision {
                    Decision::Commit => "commits",
                    Decision::Abort => "aborts",
                };
                let transaction = self.digits(transaction);
                format!("{verb} transaction {transaction} for participant {participant}")
            }
            Agreement::Proposed { instance, value } => {
                format!("proposes {} for instance {instance}", self.content(value))
            }
            Agreement::Accepted { instance, generation, value } => {
                let generation = self.generation(generation);
                format!("accepts {} of {generation} for instance {instance}", self.content(value))
            }
            Agreement::Chosen { instance, value } => {
                format!("learns that {} is chosen for instance {instance}", self.content(value))
            }
            Agreement::CaughtUp { through } => {
                format!("installs a snapshot of the state after instance {through}")
            }
        }
    }

    /// A node's report about the versions in a leaderless store, as a clause to follow its name. A
    /// dot is the unique id of a write, as in dotted version vectors.
    fn versioning(&self, claim: Versioning) -> String {
        match claim {
            Versioning::Wrote { object, dot, request } => {
                format!("writes version {dot} of object {object} for {}", self.request(request))
            }
            Versioning::Supersedes { object, newer, older } => {
                format!("supersedes version {older} of object {object} with {newer}")
            }
            Versioning::Discarded { object, dot, by } => {
                format!("drops version {dot} of object {object} in favour of {by}")
            }
            Versioning::Answered { object, request, siblings } => {
                let request = self.request(request);
                let ending = if siblings == 1 { "" } else { "s" };
                format!("answers {request} with {siblings} version{ending} of object {object}")
            }
            Versioning::Returned { request, dot } => {
                format!("returns version {dot} to {}", self.request(request))
            }
        }
    }

    /// A node's report about its failure detector or its view of the members, as a clause to follow
    /// its name: `suspects n2`.
    fn membership(&self, claim: Membership) -> String {
        match claim {
            Membership::Thinks { of, opinion } => {
                let verb = match opinion {
                    Opinion::Trusts => "trusts",
                    Opinion::Suspects => "suspects",
                    Opinion::Ignores => "no longer watches",
                };
                format!("{verb} {}", self.node(of))
            }
            Membership::Viewed { view, leader } => {
                format!("names {} leader of view {}", self.node(leader), self.digits(view))
            }
            Membership::Left { member } => format!("removes {} from its view", self.node(member)),
            Membership::WatchesAll => "watches all others, and trusts them".into(),
        }
    }

    /// A node's report about the keys or partitions that nodes own, as a clause to follow its name.
    fn ownership(&self, claim: Ownership) -> String {
        // A single number is usually that of a partition, and not a client's key.
        let keys = |KeyRange { first, last }| {
            if first == last { format!("range {first}") } else { format!("keys {first} to {last}") }
        };

        match claim {
            Ownership::Owns { range, epoch } => format!("owns {} in {epoch}", keys(range)),
            Ownership::Disowns { range } => format!("gives up {}", keys(range)),
            Ownership::WriteAccepted { key, epoch } => {
                format!("accepts a write to key {key} in {epoch}")
            }
            Ownership::Mapped { key, partition } => {
                format!("maps the key with hash {} to partition {partition}", self.digits(key))
            }
            Ownership::Placed { partition, on, epoch } => {
                format!("places partition {partition} on {} in {epoch}", self.node(on))
            }
        }
    }

    /// A node's report about an ordered channel or a watch, as a clause to follow its name.
    fn delivery(&self, claim: Delivery) -> String {
        let frame = |ChannelFrame { channel, epoch, sequence, digest }| {
            format!(
                "frame {sequence} ({}) of epoch {epoch} on channel {channel}",
                self.digits(digest)
            )
        };

        match claim {
            Delivery::FrameSent(sent) => format!("sends {}", frame(sent)),
            Delivery::FrameDelivered(taken) => format!("takes {}", frame(taken)),
            Delivery::Changed { object, revision } => {
                format!("changes object {object} at revision {revision}")
            }
            Delivery::Watches { watcher, object, from } => {
                format!(
                    "watches object {object} from revision {from} on, as watcher {}",
                    self.digits(watcher)
                )
            }
            Delivery::Notified { watcher, object, revision } => {
                format!(
                    "acts on revision {revision} of object {object}, as watcher {}",
                    self.digits(watcher)
                )
            }
            Delivery::WatchEnded { watcher } => format!("ends watch {}", self.digits(watcher)),
        }
    }
}
