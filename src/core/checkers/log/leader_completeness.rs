//! **Leader completeness**: an entry that a leader commits is durable on a majority, and is in the
//! log of each later leader from its election on.
//!
//! Source: Ongaro and Ousterhout 2014, figure 3 and section 5.4. *Later* means a newer generation
//! (term in Raft), not a later time: a candidate of an older generation may learn late that it was
//! elected, have no followers, and lack newer commits.
//!
//! The majority is counted only if the number of voters is known and constant. A node whose disk
//! was replaced or damaged still counts towards the majority for every index that was durable
//! before, because it may have acknowledged those entries.

use elara_base::claim::{Claim, Role};
use elara_base::primitives::ids::{Generation, LogIndex, NodeId};
use elara_base::primitives::time::Instant;
use elara_base::trace::{Event, Interest, Moment};

use crate::checker_set::BuiltInChecker;
use crate::log::logs::{LogEntry, NodeLog, ReplicatedLog};
use crate::log::window::IndexWindow;
use crate::registry::{AppliesTo, Build, RegistryEntry, new_checker};
use crate::run_state::RunState;
use crate::{Evidence, Property, Verdict, Violation, When};

pub(crate) const ENTRY: RegistryEntry = RegistryEntry {
    property: Property {
        about: "What a leader committed was durable on a majority, and is in the log of each later \
            leader.",
        is_required: false,
        ..Property::new("leader-completeness", When::Always)
    },
    applies_to: AppliesTo::SystemsThatPromiseIt,
    interest: Interest::ELECTIONS.and(Interest::COMMITS),
    source: "Ongaro and Ousterhout 2014, figure 3 and section 5.4",
    needs: "`Role`, `Append`, `Truncate`, `Snapshot`, `Durable`, `Commit`",
    build: Build::ForEachGroup(new_checker::<LeaderCompleteness>),
};

/// A committed entry, and the leader that committed it first.
#[derive(Clone, Copy, Debug)]
struct CommittedEntry {
    entry: LogEntry,
    leader: NodeId,
    leader_generation: Generation,
    at: Moment,
}

impl CommittedEntry {
    fn evidence(&self, index: LogIndex) -> Evidence {
        let Self { entry: LogEntry { generation, digest }, leader, leader_generation, at } = *self;
        let text = format_args!(
            "commits {index} of {generation} ({digest:#018x}) as leader of {leader_generation}"
        );
        Evidence::new(at, leader, text)
    }
}

#[derive(Debug, Default)]
struct LeaderCompleteness {
    committed: IndexWindow<CommittedEntry>,
    /// The last index that each node has committed in its current leadership.
    committed_through: Vec<LogIndex>,
    has_committed: bool,
}

impl LeaderCompleteness {
    fn committed_through(&mut self, node: NodeId) -> &mut LogIndex {
        if self.committed_through.len() <= node.index() {
            self.committed_through.resize(node.index() + 1, LogIndex(0));
        }
        &mut self.committed_through[node.index()]
    }

    /// Checks the entries that a leader commits, through `index`.
    fn on_commit(
        &mut self,
        event: &Event,
        node: NodeId,
        index: LogIndex,
        run: &RunState,
    ) -> Result<(), Violation> {
        let log = run.log();
        let Some(leader_generation) = log.node(node).led_generation() else { return Ok(()) };
        self.has_committed = true;

        let claimed = &log.node(node).log;
        if index > claimed.last() {
            let message = format!("{node} commits {index}, but its log ends at {}", claimed.last());
            return Err(Violation::new(event.at, message).because(event));
        }

        // Check the entries after this leader's last commit, or after its snapshot (`base`). The
        // majority is counted only if no leader has committed this far before.
        let is_new = index > self.committed.last();
        let from = claimed.base.max(*self.committed_through(node)).next();
        for index in (from.0..=index.0).map(LogIndex) {
            let entry = *claimed.get(index).expect("the index is in the log");
            let committed =
                CommittedEntry { entry, leader: node, leader_generation, at: event.moment() };
            if let Err(conflict) = self.commit_entry(index, committed, log) {
                return Err(note_missing_majority(conflict, index, entry, run));
            }
        }

        let committed_through = self.committed_through(node);
        *committed_through = index.max(*committed_through);

        match (run.options.voters, self.committed.get(index)) {
            (Some(voters), Some(committed)) if is_new => {
                check_majority(event, index, committed, log, voters)
            }
            // If only a snapshot covers the index, the entry is unknown, so its copies cannot be
            // counted.
            _ => Ok(()),
        }
    }

    /// Records a committed entry. Fails if another one was committed at its index, or if a leader
    /// of a newer generation lacks it.
    fn commit_entry(
        &mut self,
        index: LogIndex,
        new: CommittedEntry,
        log: &ReplicatedLog,
    ) -> Result<(), Violation> {
        let CommittedEntry { entry, leader, leader_generation, at } = new;
        if let Some(first) = self.committed.get(index) {
            if first.entry == entry {
                return Ok(());
            }

            let message = format!(
                "{leader} commits another entry at {index} ({}, {:#018x}) than was committed \
                 before",
                entry.generation, entry.digest
            );
            let found = log_evidence(at, leader, index, log);
            return Err(Violation::new(at, message).because_both(first.evidence(index), found));
        }

        // This also evicts the entries through `floor`, which no checker needs any more.
        self.committed.set(index, new, log.floor);
        for (node, node_log) in log.nodes() {
            if let Some(generation) = node_log.led_generation()
                && generation > leader_generation
                && !node_log.log.holds(index, entry)
            {
                let message =
                    format!("{node} leads {generation} without {index}, which is now committed");
                let found = log_evidence(at, node, index, log);
                return Err(Violation::new(at, message).because_both(new.evidence(index), found));
            }
        }
        Ok(())
    }
}

/// The entry of a node's log at `index`, as evidence.
fn log_evidence(now: Moment, node: NodeId, index: LogIndex, log: &ReplicatedLog) -> Evidence {
    let claimed = &log.node(node).log;
    let text = match claimed.get(index) {
        Some(entry) => {
            format!("has an entry of {} ({:#018x}) at {index}", entry.generation, entry.digest)
        }
        None => format!("has a log that ends at {}", claimed.last()),
    };
    Evidence::new(now, node, text)
}

/// Adds to the message of a violation that the entry is not durable on a majority, if so.
fn note_missing_majority(
    mut violation: Violation,
    index: LogIndex,
    entry: LogEntry,
    run: &RunState,
) -> Violation {
    let holders =
        run.log().nodes().filter(|(_, node_log)| has_durable(node_log, index, entry)).count();
    if let Some(voters) = run.options.voters
        && 2 * holders <= voters
    {
        let note =
            format!("; this entry is durable on {holders} of {voters} nodes: not a majority");
        violation.message = violation.message.then(note);
    }
    violation
}

/// Whether a node has the entry on its disk, or may have had it before the disk was damaged.
fn has_durable(node_log: &NodeLog, index: LogIndex, entry: LogEntry) -> bool {
    let log = node_log.on_disk();
    node_log.lost_through >= index || (log.durable >= index && log.holds(index, entry))
}

/// At the commit, the entry must be durable on a majority.
fn check_majority(
    event: &Event,
    index: LogIndex,
    committed: &CommittedEntry,
    log: &ReplicatedLog,
    voters: usize,
) -> Result<(), Violation> {
    let holds = |(_, node_log): &(NodeId, &NodeLog)| has_durable(node_log, index, committed.entry);
    let holders = log.nodes().filter(holds).count();
    let needed = voters / 2 + 1;
    if holders >= needed {
        return Ok(());
    }

    let message = format!(
        "{} commits {index}, which is durable on {holders} of {voters} nodes; a majority is \
         {needed}",
        committed.leader
    );
    let violation = Violation::new(event.at, message).because(event).blaming(event.moment());

    let others = log.nodes().filter(|node| !holds(node));
    Err(violation.because_all(others.map(|(node, node_log)| {
        let log = node_log.on_disk();
        format!("{node} has its log durable through {}, and it ends at {}", log.durable, log.last())
    })))
}

impl BuiltInChecker for LeaderCompleteness {
    fn observe(&mut self, event: &Event, run: &RunState) -> Result<(), Violation> {
        match event.claim() {
            Some((node, &Claim::Role { generation, role: Role::Leader, .. })) => {
                *self.committed_through(node) = LogIndex(0);

                // A new leader must have each entry that a leader of an older generation committed.
                let log = run.log();
                let is_missing = |(index, committed): &(LogIndex, &CommittedEntry)| {
                    committed.leader_generation < generation
                        && !log.node(node).log.holds(*index, committed.entry)
                };
                let Some((index, committed)) = self.committed.iter().find(is_missing) else {
                    return Ok(());
                };

                let message =
                    format!("{node} leads {generation} without the committed entry at {index}");
                let found = log_evidence(event.moment(), node, index, log);
                Err(Violation::new(event.at, message)
                    .because_both(committed.evidence(index), found))
            }
            Some((node, &Claim::Commit { index })) => self.on_commit(event, node, index, run),
            _ => Ok(()),
        }
    }

    fn finish(&mut self, _: Instant, _: &RunState) -> Verdict {
        Verdict::ok_if(self.has_committed, "no leader ever committed an entry")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::CheckerOptions;
    use crate::testing::{Script, assert_ok, assert_unknown, assert_violation};

    const NAME: &str = "leader-completeness";

    /// Node 0 leads generation 1 and commits an entry that nodes 0 and 1 have on disk.
    fn committed() -> Script {
        Script::new()
            .leader(0, 1)
            .append(0, (1, 1), 11)
            .durable(0, 1)
            .append(1, (1, 1), 11)
            .durable(1, 1)
            .commit(0, 1)
    }

    #[test]
    fn a_later_leader_with_all_committed_entries_is_complete() {
        let script = committed().leader(1, 2).append(1, (2, 2), 22).commit(1, 1);
        assert_ok(&script.check(NAME));
    }

    #[test]
    fn a_later_leader_that_lacks_a_committed_entry_is_a_violation() {
        let verdict = committed().leader(2, 2).check(NAME);
        assert_violation(&verdict, "node#2 leads generation 2 without the committed entry");
        assert_violation(&verdict, "node#0 commits index 1 of generation 1");
        assert_violation(&verdict, "node#2 has a log that ends at index 0");
    }

    #[test]
    fn a_later_leader_with_a_conflicting_entry_is_a_violation() {
        let verdict = committed().append(2, (1, 2), 99).leader(2, 3).check(NAME);
        assert_violation(&verdict, "node#2 has an entry of generation 2");
    }

    #[test]
    fn a_stale_leader_may_lack_newer_commits() {
        let script = Script::new()
            .leader(0, 5)
            .append(0, (1, 5), 11)
            .append(1, (1, 5), 11)
            .durable(0, 1)
            .durable(1, 1)
            .commit(0, 1)
            .leader(2, 4);
        assert_ok(&script.check(NAME));
    }

    #[test]
    fn a_commit_that_a_newer_leader_lacks_is_a_violation() {
        let script = Script::new()
            .leader(0, 1)
            .append(0, (1, 1), 11)
            .durable(0, 1)
            .append(1, (1, 1), 11)
            .durable(1, 1)
            .leader(2, 2)
            .commit(0, 1);
        assert_violation(&script.check(NAME), "node#2 leads generation 2 without index 1");
    }

    #[test]
    fn two_leaders_that_commit_different_entries_are_a_violation() {
        // The second leader has the older generation, so only its commit reveals the conflict.
        for (generation, digest) in [(0, 99), (0, 11), (1, 99)] {
            let other = committed().append(2, (1, generation), digest).durable(2, 1);
            let script = other.leader(2, 0).commit(2, 1);
            assert_violation(&script.check(NAME), "node#2 commits another entry at index 1");
        }
    }

    #[test]
    fn a_leader_that_commits_another_entry_after_a_restart_is_a_violation() {
        let script = committed().stop(0).start(0).append(0, (1, 1), 99).leader(0, 1).commit(0, 1);
        assert_violation(&script.check(NAME), "node#0 commits another entry at index 1");
    }

    #[test]
    fn a_second_leader_of_the_same_generation_may_lack_its_commits() {
        assert_ok(&committed().leader(2, 1).check(NAME));

        let script = Script::new().leader(2, 1).leader(0, 1).append(0, (1, 1), 11).durable(0, 1);
        let script = script.append(1, (1, 1), 11).durable(1, 1).commit(0, 1);
        assert_ok(&script.check(NAME));
    }

    #[test]
    fn the_majority_is_counted_at_the_first_commit() {
        let fewer = committed().stop(1).start(1).truncate(1, 1);
        assert_ok(&fewer.clone().commit(0, 1).check(NAME));

        let next = fewer.append(0, (2, 1), 12).durable(0, 2).commit(0, 2);
        assert_violation(&next.check(NAME), "commits index 2, which is durable on 1 of 3");
    }

    #[test]
    fn a_commit_without_a_durable_majority_is_a_violation() {
        let script = Script::new()
            .leader(0, 1)
            .append(0, (1, 1), 11)
            .durable(0, 1)
            .append(1, (1, 1), 11)
            .commit(0, 1);
        let verdict = script.check(NAME);
        assert_violation(&verdict, "durable on 1 of 3 nodes; a majority is 2");
        assert_violation(&verdict, "node#1 has its log durable through index 0");

        let unknown_voters = CheckerOptions { voters: None, ..CheckerOptions::new(3) };
        assert_ok(&script.check_with(NAME, &unknown_voters));
    }

    #[test]
    fn a_conflicting_entry_does_not_count_for_the_majority() {
        let script = Script::new()
            .leader(0, 2)
            .append(0, (1, 2), 11)
            .durable(0, 1)
            .append(1, (1, 1), 99)
            .durable(1, 1)
            .commit(0, 1);
        assert_violation(&script.check(NAME), "durable on 1 of 3 nodes");
    }

    #[test]
    fn a_stopped_damaged_or_replaced_disk_counts_with_its_durable_entries() {
        let appended = Script::new()
            .leader(0, 1)
            .append(0, (1, 1), 11)
            .durable(0, 1)
            .append(1, (1, 1), 11)
            .durable(1, 1)
            .stop(1);

        assert_ok(&appended.clone().commit(0, 1).check(NAME));
        assert_ok(&appended.clone().start(1).recovering(1).commit(0, 1).check(NAME));

        let forgets = |script: Script| script.start(1).recovering(1).recovered(1, 0, (0, 0));
        assert_ok(&forgets(appended.clone().disk_suspect(1)).commit(0, 1).check(NAME));
        assert_violation(&forgets(appended.clone()).commit(0, 1).check(NAME), "durable on 1 of 3");
        assert_ok(&appended.wipe(1).commit(0, 1).check(NAME));
    }

    #[test]
    fn a_commit_beyond_the_log_is_a_violation() {
        let verdict = committed().commit(0, 2).check(NAME);
        assert_violation(&verdict, "commits index 2, but its log ends at index 1");
    }

    #[test]
    fn entries_covered_by_a_snapshot_count_as_present() {
        let script = committed().snapshot(2, (1, 1), 7).leader(2, 2);
        assert_ok(&script.check(NAME));
    }

    #[test]
    fn entries_in_all_snapshots_are_forgotten() {
        let mut checker = LeaderCompleteness::default();
        let mut script = Script::new().start(0).leader(0, 1);
        for index in 1..=1000 {
            let both =
                |script: Script, node| script.append(node, (index, 1), index).durable(node, index);
            script = both(both(script, 0), 1).commit(0, index);
            if index % 10 == 0 {
                script = script.snapshot(0, (index, 1), 0).snapshot(1, (index, 1), 0);
            }
        }

        script.pass_to(&mut checker);
        assert!(checker.committed.iter().map(|(index, _)| index.0).eq(991..=1000));
        assert_eq!(checker.committed_through, [LogIndex(1000)]);
    }

    #[test]
    fn without_a_commit_by_a_leader_the_verdict_is_unknown() {
        let script = Script::new().leader(0, 1).append(1, (1, 1), 1).commit(1, 1);
        assert_unknown(&script.check(NAME), "no leader ever committed");
    }
}
