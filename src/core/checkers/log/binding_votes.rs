//! **Binding votes**: a node keeps its word, even across restarts. It votes for one candidate per
//! generation (term in Raft), and after a Paxos promise it accepts nothing of an older generation.
//!
//! Source: Ongaro and Ousterhout 2014, figure 2; Lamport, *Paxos Made Simple*, 2001, section 2.2.
//! Only the newest vote of a node is remembered, and none from before a fault of its disk.

use elara_base::claim::Claim;
use elara_base::claim::agreement::Agreement;
use elara_base::primitives::ids::{Generation, NodeId};
use elara_base::primitives::sorted::SortedMap;
use elara_base::primitives::time::Instant;
use elara_base::trace::{Event, Fact, Interest, Moment};

use crate::checker_set::BuiltInChecker;
use crate::registry::{AppliesTo, Build, RegistryEntry, new_checker};
use crate::run_state::RunState;
use crate::{Category, Evidence, Property, Verdict, Violation, When};

pub(crate) const ENTRY: RegistryEntry = RegistryEntry {
    property: Property {
        about: "A node votes once per generation, and accepts nothing older than it has promised.",
        is_required: false,
        category: Category::Incidental,
        ..Property::new("binding-votes", When::Always)
    },
    applies_to: AppliesTo::SystemsThatPromiseIt,
    interest: Interest::ELECTIONS.and(Interest::PROTOCOL_CLAIMS).and(Interest::FAULTS),
    source: "Ongaro and Ousterhout 2014, figure 2; Lamport 2001, section 2.2",
    needs: "`Vote`; `Accepted`, if votes are promises",
    build: Build::ForEachGroup(new_checker::<BindingVotes>),
};

#[derive(Clone, Copy, Debug)]
struct NewestVote {
    generation: Generation,
    candidate: NodeId,
    at: Moment,
}

#[derive(Debug, Default)]
struct BindingVotes {
    /// The newest vote of each node.
    votes: SortedMap<NodeId, NewestVote>,
    has_vote: bool,
}

impl BuiltInChecker for BindingVotes {
    /// Remembers the newest vote of each node, and checks its later votes and acceptances against
    /// that vote.
    fn observe(&mut self, event: &Event, run: &RunState) -> Result<(), Violation> {
        let Some(node) = event.node else { return Ok(()) };
        let Fact::Claimed(claim) = event.fact else {
            if matches!(event.fact, Fact::Wiped | Fact::Restored(_)) {
                // With an empty or older disk, the node cannot know its vote.
                self.votes.remove(&node);
            }
            return Ok(());
        };

        if let Claim::Vote { generation, candidate } = claim
            && self.votes.get(&node).is_none_or(|newest| newest.generation < generation)
        {
            self.has_vote = true;
            self.votes.insert(node, NewestVote { generation, candidate, at: event.moment() });
        }

        let Some(&newest) = self.votes.get(&node) else { return Ok(()) };
        // A damaged disk may have lost the vote.
        if run.log().node(node).has_suspect_disk {
            return Ok(());
        }

        let NewestVote { generation: promised, candidate: chosen, at } = newest;
        let message = match claim {
            Claim::Vote { generation, candidate }
                if generation == promised && candidate != chosen =>
            {
                format!(
                    "{node} votes for {candidate} in {generation}, though it had voted for \
                     {chosen} in it"
                )
            }
            Claim::Agreement(Agreement::Accepted { generation, value, .. })
                if generation < promised =>
            {
                format!(
                    "{node} accepts {value:#018x} of {generation}, though it had promised {chosen} \
                     to accept nothing older than {promised}"
                )
            }
            _ => return Ok(()),
        };

        let vote = Claim::Vote { generation: promised, candidate: chosen };
        Err(Violation::new(event.at, message)
            .because_both(Evidence::claimed(at, node, vote), event)
            .blaming(event.moment()))
    }

    fn can_continue(&self) -> bool {
        true
    }

    fn finish(&mut self, _: Instant, _: &RunState) -> Verdict {
        Verdict::ok_if(self.has_vote, "no node ever voted")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{Script, assert_ok, assert_violation};

    const NAME: &str = "binding-votes";

    #[test]
    fn a_vote_binds_across_a_restart_but_not_across_a_fault_of_the_disk() {
        let voted = || Script::new().vote(0, 1, 1).vote(0, 1, 1).vote(0, 2, 2).stop(0);
        assert_violation(&voted().start(0).vote(0, 2, 1).check(NAME), "had voted for node#2");
        assert_ok(&voted().wipe(0).start(0).vote(0, 2, 1).check(NAME));
        assert_ok(&voted().disk_suspect(0).start(0).vote(0, 2, 1).check(NAME));
        assert_ok(&voted().start(0).vote(0, 2, 1).in_group(1).check(NAME));
    }

    #[test]
    fn a_promise_forbids_only_older_proposals() {
        let accepting = |ballot| {
            let claim =
                Agreement::Accepted { instance: 1, generation: Generation(ballot), value: 7 };
            Script::new().vote(0, 5, 1).claim(0, claim).check(NAME)
        };
        assert_violation(&accepting(4), "nothing older than generation 5");
        assert_ok(&accepting(5));
    }
}
