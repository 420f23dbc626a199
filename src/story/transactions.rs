//! Transactions that have taken effect in some of their partitions, and not in the others.

use crate::claim::Claim;
use crate::claim::agreement::{Agreement, CommitVote, Decision};
use crate::kernel::sorted::{SortedMap, SortedSet};
use crate::kernel::time::Instant;
use crate::run::report::{Event, Fact, RunReport};
use crate::story::names::Names;
use crate::story::{StepSeverity, StoryStep};

/// A transaction and the partitions that have applied it.
struct Transaction<'a> {
    begun: &'a Event,
    participants: usize,
    voted_yes: SortedSet<u64>,
    first_commit: Option<&'a Event>,
    committed: SortedSet<u64>,
}

/// A step for each transaction that one participant committed before all had voted yes, and that some participant had still not
/// committed at `end`.
pub(super) fn partial_commits(run: &RunReport, end: Instant, names: &Names<'_>) -> Vec<StoryStep> {
    let mut all: SortedMap<u64, Transaction<'_>> = SortedMap::new();
    for event in run.recording.events_until(end) {
        let Fact::Claimed(Claim::Agreement(claim)) = event.fact else { continue };
        match claim {
            Agreement::Began { transaction, participants } => {
                let state = Transaction {
                    begun: event,
                    participants: participants as usize,
                    voted_yes: SortedSet::new(),
                    first_commit: None,
                    committed: SortedSet::new(),
                };
                all.insert(transaction, state);
            }
            Agreement::Voted { transaction, participant, vote: CommitVote::Yes } => {
                if let Some(state) =
                    all.get_mut(&transaction).filter(|state| state.first_commit.is_none())
                {
                    state.voted_yes.insert(participant);
                }
            }
            Agreement::Decided { transaction, participant, decision: Decision::Commit } => {
                if let Some(state) = all.get_mut(&transaction) {
                    state.first_commit.get_or_insert(event);
                    state.committed.insert(participant);
                }
            }
            _ => {}
        }
    }
    let is_partial = |state: &&Transaction<'_>| {
        state.committed.len() < state.participants && state.voted_yes.len() < state.participants
    };
    let steps = all.values().filter(is_partial).filter_map(|state| {
        let first_commit = state.first_commit?;
        let (node, request) =
            (run.overview.name(first_commit.node?), names.request_of(state.begun)?);
        let text = format!("{node} executes its part of {request}");
        let step = StoryStep::new(first_commit.at, text, [first_commit.number]);
        Some(
            step.contradicted_by("another part has not been executed yet")
                .with_severity(StepSeverity::Minor),
        )
    });
    steps.collect()
}
