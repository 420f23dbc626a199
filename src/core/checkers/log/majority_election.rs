//! **Majority election**: a node leads only after a majority of the voters has voted for it.
//!
//! Source: Ongaro and Ousterhout 2014, section 5.2. Not every protocol has this rule: if writes go
//! to all nodes, any one of them may take over (Howard, Malkhi and Spiegelman, *Flexible Paxos*,
//! 2016). So a system must promise it.
//!
//! A vote counts from its claim on, even if it has not arrived, and a leader counts as voting for
//! itself. Not covered: runs in which the voters change.

use elara_base::claim::{Claim, Role};
use elara_base::primitives::ids::{Generation, NodeId};
use elara_base::primitives::sorted::SortedMap;
use elara_base::primitives::time::Instant;
use elara_base::trace::{Event, Interest, Moment};
use elara_base::words::join_list;

use crate::checker_set::BuiltInChecker;
use crate::registry::{AppliesTo, Build, RegistryEntry, new_checker};
use crate::run_state::RunState;
use crate::{Category, Evidence, Property, Verdict, Violation, When};

pub(crate) const ENTRY: RegistryEntry = RegistryEntry {
    property: Property {
        about: "A node leads only after a majority has voted for it.",
        is_required: false,
        category: Category::Incidental,
        ..Property::new("majority-election", When::Always)
    },
    applies_to: AppliesTo::SystemsThatPromiseIt,
    interest: Interest::ELECTIONS,
    source: "Ongaro and Ousterhout 2014, section 5.2",
    needs: "`Role`, `Vote`",
    build: Build::ForEachGroup(new_checker::<MajorityElection>),
};

#[derive(Debug, Default)]
struct MajorityElection {
    /// The first claim of each vote, by its generation, its candidate and its voter.
    votes: SortedMap<(Generation, NodeId, NodeId), Moment>,
    has_counted: bool,
}

impl MajorityElection {
    /// Checks that the new leader has the votes of a majority of the `total` voters. `election` is
    /// its claim to lead `generation` (its term, in Raft).
    fn check_majority(
        &mut self,
        election: &Event,
        generation: Generation,
        leader: NodeId,
        total: usize,
    ) -> Result<(), Violation> {
        let of_leader = (generation, leader, NodeId(0))..=(generation, leader, NodeId(u32::MAX));
        let votes: SortedMap<NodeId, Moment> =
            self.votes.range(of_leader).map(|(&(_, _, voter), &at)| (voter, at)).collect();
        // A leader without any vote may have been appointed, like the primary of a first view.
        if votes.is_empty() {
            return Ok(());
        }
        self.has_counted = true;

        let mut voters: Vec<&NodeId> = votes.keys().collect();
        if !votes.contains_key(&leader) {
            voters.push(&leader);
        }
        let count = voters.len();
        if 2 * count > total {
            return Ok(());
        }

        let message = format!(
            "{leader} becomes leader of {generation} with the {} of {} ({count} of {total}: not a \
             majority)",
            if count == 1 { "vote" } else { "votes" },
            join_list(voters.iter().map(ToString::to_string).collect())
        );
        let vote = Claim::Vote { generation, candidate: leader };
        Err(Violation::new(election.at, message)
            .because_all(votes.iter().map(|(voter, at)| Evidence::claimed(*at, *voter, vote)))
            .because(election)
            .blaming(election.moment()))
    }
}

impl BuiltInChecker for MajorityElection {
    fn observe(&mut self, event: &Event, run: &RunState) -> Result<(), Violation> {
        let Some((node, claim)) = event.claim() else { return Ok(()) };
        let Some(total) = run.options.voters else { return Ok(()) };

        match *claim {
            Claim::Vote { generation, candidate } => {
                self.votes.entry((generation, candidate, node)).or_insert(event.moment());
                Ok(())
            }
            Claim::Role { generation, role: Role::Leader, .. } => {
                self.check_majority(event, generation, node, total)
            }
            _ => Ok(()),
        }
    }

    fn can_continue(&self) -> bool {
        true
    }

    fn finish(&mut self, _: Instant, _: &RunState) -> Verdict {
        Verdict::ok_if(self.has_counted, "no leader was elected by a fixed set of voters")
    }
}

#[cfg(test)]
mod tests {
    use crate::CheckerOptions;
    use crate::recent::CAPACITY;
    use crate::testing::{Script, assert_ok, assert_unknown, assert_violation};

    const NAME: &str = "majority-election";

    #[test]
    fn two_votes_are_a_majority_of_three_but_not_of_four() {
        let election = Script::new().vote(1, 2, 0).vote(1, 2, 0).leader(0, 2);
        assert_ok(&election.check(NAME));

        let verdict = election.check_with(NAME, &CheckerOptions::new(4));
        assert_violation(&verdict, "(2 of 4: not a majority)");
    }

    #[test]
    fn votes_for_another_candidate_generation_or_group_do_not_count() {
        let votes = Script::new().vote(0, 2, 0).vote(1, 1, 0).vote(1, 2, 1);
        let election = votes.vote(2, 2, 0).in_group(1).leader(0, 2);
        assert_violation(&election.check(NAME), "(1 of 3: not a majority)");
    }

    #[test]
    fn nothing_is_counted_without_votes_or_if_the_voters_change() {
        assert_unknown(&Script::new().leader(0, 1).check(NAME), "no leader");

        let changing = CheckerOptions { voters: None, ..CheckerOptions::new(3) };
        let election = Script::new().vote(0, 1, 0).leader(0, 1);
        assert_unknown(&election.check_with(NAME, &changing), "fixed set");
    }

    #[test]
    fn the_votes_of_an_old_election_are_counted() {
        let votes = (1..=CAPACITY as u64 + 1)
            .fold(Script::new(), |script, generation| script.vote(0, generation, 0));
        assert_violation(&votes.leader(0, 1).check(NAME), "(1 of 3: not a majority)");
    }
}
