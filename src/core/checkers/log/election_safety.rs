//! **Election safety**: for each generation (term in Raft) at most one node claims to lead.
//!
//! Source: Ongaro and Ousterhout, *In Search of an Understandable Consensus Algorithm*, 2014,
//! figure 3. The votes of recent generations are kept as evidence: they show which node voted
//! twice.

use elara_base::claim::{Claim, Role};
use elara_base::primitives::ids::{Generation, NodeId};
use elara_base::primitives::sorted::SortedMap;
use elara_base::primitives::time::Instant;
use elara_base::trace::{Event, Interest, Moment};

use crate::checker_set::BuiltInChecker;
use crate::registry::{AppliesTo, Build, RegistryEntry, new_checker};
use crate::run_state::RunState;
use crate::{Evidence, Property, Verdict, Violation, When};

pub(crate) const ENTRY: RegistryEntry = RegistryEntry {
    property: Property {
        about: "For each generation at most one node leads.",
        is_required: false,
        ..Property::new("election-safety", When::Always)
    },
    applies_to: AppliesTo::EverySystem,
    interest: Interest::ELECTIONS,
    source: "Ongaro and Ousterhout 2014, figure 3",
    needs: "`Role`; `Vote`, to find a node that votes twice",
    build: Build::ForEachGroup(new_checker::<ElectionSafety>),
};

/// The number of elections whose votes are kept. They are only evidence.
const GENERATIONS_MAX: usize = 1024;

#[derive(Debug)]
struct Vote {
    voter: NodeId,
    candidate: NodeId,
    at: Moment,
}

#[derive(Debug, Default)]
struct ElectionSafety {
    /// The first leader of each generation.
    leaders: SortedMap<Generation, (NodeId, Moment)>,
    votes: SortedMap<Generation, Vec<Vote>>,
}

impl BuiltInChecker for ElectionSafety {
    fn observe(&mut self, event: &Event, _: &RunState) -> Result<(), Violation> {
        match event.claim() {
            Some((node, &Claim::Vote { generation, candidate })) => {
                let vote = Vote { voter: node, candidate, at: event.moment() };
                self.votes.entry(generation).or_default().push(vote);
                if self.votes.len() > GENERATIONS_MAX {
                    self.votes.pop_first();
                }
            }
            Some((node, &Claim::Role { generation, role: Role::Leader, .. })) => {
                let (leader, since) =
                    *self.leaders.entry(generation).or_insert((node, event.moment()));

                if leader != node {
                    let message =
                        format!("{leader} and {node} both lead {generation}: split brain");
                    let claim = Claim::Role { generation, role: Role::Leader, reason: None };
                    let violation = Violation::new(event.at, message)
                        .because_both(Evidence::claimed(since, leader, claim), event);
                    let votes = self.votes.get(&generation).map(Vec::as_slice).unwrap_or_default();
                    return Err(violation.because_all(vote_evidence(votes, generation)));
                }
            }
            _ => {}
        }
        Ok(())
    }

    fn finish(&mut self, _: Instant, _: &RunState) -> Verdict {
        Verdict::ok_if(!self.leaders.is_empty(), "no node ever claimed to lead")
    }
}

/// The votes of the nodes that voted for two candidates, or all votes if no node did.
fn vote_evidence(votes: &[Vote], generation: Generation) -> impl Iterator<Item = Evidence> {
    let is_double = |vote: &Vote| {
        votes.iter().any(|other| other.voter == vote.voter && other.candidate != vote.candidate)
    };
    let has_double = votes.iter().any(is_double);

    let relevant = votes.iter().filter(move |vote| !has_double || is_double(vote));
    relevant.map(move |vote| {
        let claim = Claim::Vote { generation, candidate: vote.candidate };
        Evidence::claimed(vote.at, vote.voter, claim)
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{Script, assert_ok, assert_unknown, assert_violation};

    #[test]
    fn one_leader_per_generation_is_safe() {
        let script = Script::new().leader(0, 1).leader(1, 2).leader(0, 3).leader(0, 3);
        assert_ok(&script.check("election-safety"));
    }

    #[test]
    fn two_leaders_of_one_generation_are_a_violation_with_the_double_vote() {
        let script = Script::new().vote(2, 5, 0).leader(0, 5).stop(2).vote(2, 5, 1).leader(1, 5);
        let verdict = script.check("election-safety");
        assert_violation(&verdict, "node#0 and node#1 both lead generation 5");
        assert_violation(&verdict, "node#2 votes for node#0");
        assert_violation(&verdict, "node#2 votes for node#1");
    }

    #[test]
    fn a_candidate_is_not_a_leader() {
        let script = Script::new().leader(0, 1).role(1, 1, Role::Candidate).follower(2, 1);
        assert_ok(&script.check("election-safety"));

        let script = Script::new().role(1, 1, Role::Candidate).follower(2, 1);
        assert_unknown(&script.check("election-safety"), "no node ever claimed to lead");
    }

    #[test]
    fn the_votes_of_old_elections_are_forgotten_but_not_their_leaders() {
        let mut checker = ElectionSafety::default();
        let script = (1..3 * GENERATIONS_MAX as u64).fold(Script::new(), |script, generation| {
            script.vote(1, generation, 0).leader(0, generation)
        });

        script.pass_to(&mut checker);
        assert_eq!(checker.votes.len(), GENERATIONS_MAX);

        let verdict = script.leader(1, 1).check("election-safety");
        assert_violation(&verdict, "node#0 and node#1 both lead generation 1");
    }
}
