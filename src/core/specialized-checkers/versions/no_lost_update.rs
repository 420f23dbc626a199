//! **No lost update, no false sibling**: a read returns each acknowledged write, or a version whose
//! writer knew it; and it never returns a version together with one whose writer knew it.
//!
//! Reads are compared with acknowledged writes only in the recovery phase, and only while all nodes
//! are up. Otherwise a read may miss writes that only unreachable replicas have. The final reads
//! are repeated until they are complete. Two siblings of which one knew the other are always a
//! violation. Source: the Dynamo paper of 2007, section 4.4; Preguica et al. 2012 (dotted version
//! vectors), section 3.
//!
//! Input: `Wrote`, `Supersedes`, `Answered` and `Returned`, and the history, which says when a
//! write was acknowledged and when a read was invoked. Not covered: the values of siblings after a
//! client has merged them, and writes without an acknowledgement.
//!
//! A *dot* is the unique id of a version. *Siblings* are the versions that one read returns.

use elara_base::claim::Claim;
use elara_base::claim::versioning::{VersionId, Versioning};
use elara_base::history::{HistoryEvent, Phase};
use elara_base::primitives::ids::{NodeId, RequestId};
use elara_base::primitives::sorted::{SortedMap, SortedSet};
use elara_base::primitives::time::Instant;
use elara_base::trace::{Event, Fact, Interest, Moment};

use crate::versions::causality::{Ancestry, Causality, Version};
use elara_checkers::checker_set::BuiltInChecker;
use elara_checkers::recent::Recent;
use elara_checkers::registry::{AppliesTo, Build, RegistryEntry, new_checker};
use elara_checkers::run_state::RunState;
use elara_checkers::{Awaited, Evidence, Property, Severity, Verdict, Violation, When};

pub(crate) const ENTRY: RegistryEntry = RegistryEntry {
    property: Property {
        about: "A read returns each acknowledged write, or a version whose writer knew it, and \
            never both.",
        severity: Severity::DataLoss,
        is_required: false,
        ..Property::new("no-lost-update", When::Always)
    },
    applies_to: AppliesTo::EverySystem,
    interest: Interest::PROTOCOL_CLAIMS.and(Interest::HISTORY).and(Interest::FAULTS),
    source: "Preguica et al. 2012, section 3; DeCandia et al. 2007, section 4.4",
    needs: "`Wrote`, `Supersedes`, `Answered`, `Returned`, and the history",
    build: Build::Once(new_checker::<NoLostUpdate>),
};

/// A new write is compared with this many of the last writes in its object's frontier. An earlier
/// one stays there even if the new write knew it, which only costs time.
const COMPARED_MAX: usize = 256;

#[derive(Clone, Copy, Debug)]
struct Invocation {
    at: Moment,
    /// Whether the client still waits for the answer.
    is_pending: bool,
}

#[derive(Clone, Copy, Debug)]
struct AcknowledgedWrite {
    dot: VersionId,
    request: RequestId,
    at: Moment,
}

/// A read that a node is answering.
#[derive(Debug)]
struct ReadAnswer {
    object: u64,
    request: RequestId,
    /// The number of siblings that the node has not claimed yet.
    missing: u32,
    siblings: SortedSet<VersionId>,
}

#[derive(Debug, Default)]
struct NoLostUpdate {
    causality: Causality,
    /// When each request was invoked. Recorded only after the first version was written.
    invoked: Recent<RequestId, Invocation>,
    has_written: bool,
    /// The version that each request wrote, until it is acknowledged.
    written_versions: SortedMap<RequestId, Version>,
    /// For each object, the acknowledged writes that no other acknowledged write knew.
    frontier: SortedMap<u64, Vec<AcknowledgedWrite>>,
    /// The unfinished answer of each node.
    answers: SortedMap<NodeId, ReadAnswer>,
    /// Whether an answer was compared with an acknowledged write.
    has_compared: bool,
    /// The objects whose latest read in the recovery phase lacked an acknowledged write.
    behind: SortedSet<u64>,
}

impl NoLostUpdate {
    /// Records when a request was invoked, and when a write was acknowledged.
    fn on_history(&mut self, now: Moment, history: &HistoryEvent) {
        let request = history.request;
        if !self.has_written {
            return;
        }
        if history.phase == Phase::Invoke {
            self.invoked.make_room(|_, invocation| !invocation.is_pending);
            self.invoked.or_insert_with(request, || Invocation { at: now, is_pending: true });
            return;
        }

        if let Some(invocation) = self.invoked.get_mut(&request) {
            invocation.is_pending = false;
        }
        if history.phase == Phase::Ok
            && let Some((object, dot)) = self.written_versions.remove(&request)
        {
            self.on_acknowledged(object, AcknowledgedWrite { dot, request, at: now });
        }
    }

    /// Adds a write to the frontier of its object, unless a write there knew it.
    fn on_acknowledged(&mut self, object: u64, write: AcknowledgedWrite) {
        let frontier = self.frontier.entry(object).or_default();
        let descends_from =
            |newer, older| self.causality.ancestry((object, newer), older) == Ancestry::Ancestor;

        let mut last = frontier.split_off(frontier.len().saturating_sub(COMPARED_MAX));
        last.retain(|other| !descends_from(write.dot, other.dot));
        let is_known = last.iter().any(|other| descends_from(other.dot, write.dot));

        frontier.append(&mut last);
        if !is_known {
            frontier.push(write);
        }
    }

    /// Tracks the versions and their ancestry, and collects answers. A node claims an answer in
    /// parts: `Answered` with the number of siblings, and then one `Returned` for each sibling.
    fn on_claim(
        &mut self,
        event: &Event,
        node: NodeId,
        claim: Versioning,
        run: &RunState,
    ) -> Result<(), Violation> {
        match claim {
            Versioning::Wrote { object, dot, request } => {
                self.causality.add_version((object, dot));
                self.has_written = true;
                self.written_versions.insert(request, (object, dot));
            }
            Versioning::Supersedes { object, newer, older } => {
                self.causality.add_to_context((object, newer), older);
            }
            Versioning::Answered { object, request, siblings } => {
                let answer =
                    ReadAnswer { object, request, missing: siblings, siblings: SortedSet::new() };
                if siblings == 0 {
                    return self.check_answer(event, node, &answer, run);
                }
                self.answers.insert(node, answer);
            }
            Versioning::Returned { request, dot } => {
                let Some(mut answer) = self.answers.remove(&node) else { return Ok(()) };
                if answer.request != request {
                    return Ok(());
                }

                answer.siblings.insert(dot);
                answer.missing -= 1;
                if answer.missing == 0 {
                    return self.check_answer(event, node, &answer, run);
                }
                self.answers.insert(node, answer);
            }
            Versioning::Discarded { .. } => {}
        }
        Ok(())
    }

    /// Checks an answer once the node has claimed all of its siblings.
    fn check_answer(
        &mut self,
        event: &Event,
        node: NodeId,
        answer: &ReadAnswer,
        run: &RunState,
    ) -> Result<(), Violation> {
        self.check_siblings(event, node, answer)?;
        self.check_acknowledged_writes(event, node, answer, run)
    }

    /// Fails if the writer of one sibling knew another one.
    fn check_siblings(
        &self,
        event: &Event,
        node: NodeId,
        answer: &ReadAnswer,
    ) -> Result<(), Violation> {
        let ReadAnswer { object, request, siblings, .. } = answer;
        for newer in siblings {
            let is_ancestor = |older: &&VersionId| {
                self.causality.ancestry((*object, *newer), **older) == Ancestry::Ancestor
            };
            if let Some(older) = siblings.iter().find(is_ancestor) {
                let message = format!(
                    "request {request} is answered with {older} of object {object} beside {newer}, \
                     whose writer knew it"
                );
                let violation =
                    Violation::new(event.at, message).because(answer_evidence(event, node, answer));
                return Err(violation.about(*request));
            }
        }
        Ok(())
    }

    /// Notes whether the answer lacks an acknowledged write, and fails if that proves a loss.
    fn check_acknowledged_writes(
        &mut self,
        event: &Event,
        node: NodeId,
        answer: &ReadAnswer,
        run: &RunState,
    ) -> Result<(), Violation> {
        let ReadAnswer { object, request, siblings, .. } = answer;
        let Some(&Invocation { at: invoked, .. }) = self.invoked.get(request) else {
            return Ok(());
        };
        // An unknown ancestry counts as covered, so that a missing claim causes no false alarm.
        let covers = |dot: VersionId| {
            siblings.contains(&dot)
                || siblings.iter().any(|sibling| {
                    self.causality.ancestry((*object, *sibling), dot) != Ancestry::NotAncestor
                })
        };

        let writes = self.frontier.get(object).into_iter().flatten();
        let mut expected =
            writes.filter(|write| run.recovery.should_show(write.at.at, invoked.at)).peekable();
        self.has_compared |= expected.peek().is_some();

        let mut missing = expected.filter(|write| !covers(write.dot)).peekable();
        if missing.peek().is_some() {
            self.behind.insert(*object);
        } else {
            self.behind.remove(object);
        }

        // A read `should_show` the earlier writes once the faults are over. It `must_show` a write
        // only if the time limit of the recovery phase has passed between the two.
        let lost = missing.find(|write| run.recovery.must_show(write.at.at, invoked.at));
        let Some(AcknowledgedWrite { dot, request: writer, at, .. }) = lost else { return Ok(()) };

        let message = format!(
            "request {writer} was acknowledged, and is lost: request {request} finds neither \
             version {dot} of object {object} nor one whose writer knew it"
        );
        Err(Violation::new(event.at, message)
            // Another write may have added the same item, so only the version is surely lost.
            .with_summary(format!("the version of request {writer} was acknowledged, and is lost"))
            .because(client_evidence(
                *at,
                format!("request {writer} is acknowledged; it wrote {dot}"),
            ))
            .because(client_evidence(invoked, format!("request {request} is invoked")))
            .because(answer_evidence(event, node, answer))
            .about(*writer)
            .about(*request))
    }
}

fn client_evidence(moment: Moment, text: String) -> Evidence {
    Evidence { at: Some(moment.at), event: Some(moment.event), ..text.into() }
}

fn answer_evidence(event: &Event, node: NodeId, answer: &ReadAnswer) -> Evidence {
    let siblings: Vec<String> = answer.siblings.iter().map(ToString::to_string).collect();
    let siblings = siblings.join(", ");
    let text = format_args!("answers request {} with [{siblings}]", answer.request);
    Evidence::new(event.moment(), node, text)
}

impl BuiltInChecker for NoLostUpdate {
    fn observe(&mut self, event: &Event, run: &RunState) -> Result<(), Violation> {
        match (&event.fact, event.node) {
            (Fact::History(history), _) => {
                self.on_history(event.moment(), history);
                Ok(())
            }
            (&Fact::Claimed(Claim::Versioning(claim)), Some(node)) => {
                self.on_claim(event, node, claim, run)
            }
            (Fact::Stopped(_), Some(node)) => {
                self.answers.remove(&node);
                Ok(())
            }
            _ => Ok(()),
        }
    }

    fn awaits(&self, _: Instant, _: &RunState) -> Option<Awaited> {
        (!self.behind.is_empty()).then_some(Awaited::Data)
    }

    fn finish(&mut self, _: Instant, _: &RunState) -> Verdict {
        if let Some(object) = self.behind.first() {
            return Verdict::Unknown(format!(
                "the last read of object {object} lacks a write, but came too early to prove a loss"
            ));
        }
        let reason = "no object with an acknowledged write was read after the faults";
        Verdict::ok_if(self.has_compared, reason)
    }
}

#[cfg(test)]
mod tests {
    use elara_base::history::{Operation, functions};

    use super::*;
    use crate::testing::{Script, assert_ok, assert_unknown, assert_violation, dot, request};

    const NAME: &str = "no-lost-update";

    fn check(script: &Script) -> Verdict {
        script.check(NAME)
    }

    fn write() -> Operation {
        Operation::new(functions::WRITE, 7, 1)
    }

    impl Script {
        /// The n-th operation of the script reads object 7, and finds these versions.
        fn finds(self, sequence: u64, dots: &[(u32, u64)]) -> Self {
            let read = Operation::new(functions::READ, 7, elara_base::history::Value::Nil);
            self.invoke(9, read).answers(sequence, dots)
        }

        fn answers(self, sequence: u64, dots: &[(u32, u64)]) -> Self {
            let request = request(sequence);
            let siblings = dots.len() as u32;
            let script = self.claim(0, Versioning::Answered { object: 7, request, siblings });
            dots.iter().fold(script, |script, returned| {
                script.claim(0, Versioning::Returned { request, dot: dot(*returned) })
            })
        }
    }

    /// Requests 1 and 2 concurrently write 1:1 and 2:1. Request 3 writes 1:2, knowing 1:1. All are
    /// acknowledged.
    fn written() -> Script {
        let script = Script::new().invoke(1, write()).invoke(2, write());
        let script = script.writes(7, (1, 1), 1).ok(1, 1).writes(7, (2, 1), 2).ok(2, 1);
        let script = script.invoke(1, write()).supersedes(7, (1, 2), (1, 1));
        script.writes(7, (1, 2), 3).ok(1, 1).at(100).recovery_phase().at(200).limit_passes()
    }

    #[test]
    fn a_read_returns_all_concurrent_versions_or_one_that_knew_them() {
        assert_ok(&check(&written().finds(4, &[(1, 2), (2, 1)])));

        let merged = written().invoke(1, write());
        let merged =
            merged.supersedes(7, (3, 1), (1, 2)).supersedes(7, (3, 1), (2, 1)).writes(7, (3, 1), 4);
        assert_ok(&check(&merged.clone().finds(5, &[(3, 1)])));
        assert_ok(&check(&merged.ok(1, 1).at(300).finds(5, &[(3, 1)])));
    }

    #[test]
    fn a_missing_acknowledged_write_is_a_violation() {
        let verdict = check(&written().finds(4, &[(1, 2)]));
        assert_violation(&verdict, "request s1.2 was acknowledged, and is lost");
        assert_violation(
            &verdict,
            "request s1.4 finds neither version 2:1 of object 7 nor one whose",
        );
        assert_violation(&verdict, "node#0 answers request s1.4 with [1:2]");
        assert_violation(
            &check(&written().finds(4, &[(1, 1), (2, 1)])),
            "request s1.3 was acknowledged",
        );
    }

    #[test]
    fn a_read_that_finds_nothing_is_a_violation() {
        assert_violation(
            &check(&written().finds(4, &[])),
            "request s1.2 was acknowledged, and is lost",
        );
    }

    #[test]
    fn an_old_version_beside_a_newer_one_is_always_a_violation() {
        let early =
            Script::new().writes(7, (1, 1), 1).supersedes(7, (2, 1), (1, 1)).writes(7, (2, 1), 2);
        let verdict = check(&early.answers(4, &[(1, 1), (2, 1)]));
        assert_violation(
            &verdict,
            "answered with 1:1 of object 7 beside 2:1, whose writer knew it",
        );
        assert_violation(&verdict, "with [1:1, 2:1]");
    }

    #[test]
    fn a_missing_write_is_awaited_until_the_limit_has_passed() {
        let acknowledged = Script::new().invoke(1, write()).writes(7, (1, 1), 1).ok(1, 1);
        let unread = "was read after the faults";
        assert_unknown(&check(&acknowledged.clone().finds(2, &[])), unread);

        let recovery = acknowledged.at(100).recovery_phase();
        let behind = recovery.clone().finds(2, &[]);
        assert_eq!(behind.awaited_by(NAME), Some(Awaited::Data));
        assert_unknown(&check(&behind), "too early to prove a loss");
        assert_ok(&check(&behind.clone().finds(3, &[(1, 1)])));
        assert_violation(&check(&behind.limit_passes().finds(3, &[])), "is lost");

        assert_unknown(&check(&recovery.left_cut_off(0, 0).limit_passes().finds(2, &[])), unread);
    }

    #[test]
    fn unacknowledged_writes_may_be_missing() {
        let unknown = Script::new().invoke(1, write()).writes(7, (1, 1), 1);
        let script =
            unknown.clone().info(1).at(100).recovery_phase().at(200).limit_passes().finds(2, &[]);
        assert_unknown(&check(&script), "was read after the faults");

        let other = unknown.ok(1, 1).at(100).recovery_phase().at(200).limit_passes();
        let other =
            other.claim(0, Versioning::Answered { object: 8, request: request(2), siblings: 0 });
        assert_unknown(&check(&other), "was read after the faults");
    }

    #[test]
    fn a_newer_acknowledged_version_covers_an_older_one() {
        let script = Script::new().invoke(1, write()).invoke(2, write()).writes(7, (1, 1), 1);
        let script = script.supersedes(7, (2, 1), (1, 1)).writes(7, (2, 1), 2).ok(2, 1).ok(1, 1);
        let script = script.at(100).recovery_phase().at(200).limit_passes();
        assert_ok(&check(&script.clone().finds(3, &[(2, 1)])));
        assert_violation(&check(&script.finds(3, &[(1, 1)])), "request s1.2 was acknowledged");
    }

    #[test]
    fn versions_with_an_unknown_history_cause_no_violation() {
        assert_ok(&check(&written().finds(4, &[(8, 8)])));
    }

    #[test]
    fn an_incomplete_answer_is_not_checked() {
        let script = written()
            .claim(0, Versioning::Answered { object: 7, request: request(4), siblings: 2 });
        let cut = script.claim(0, Versioning::Returned { request: request(4), dot: dot((1, 2)) });
        assert_unknown(&check(&cut), "was read after the faults");

        let again = cut
            .clone()
            .stop(0)
            .claim(0, Versioning::Returned { request: request(4), dot: dot((1, 2)) });
        assert_unknown(&check(&again), "was read after the faults");

        let other = cut.claim(0, Versioning::Returned { request: request(5), dot: dot((1, 2)) });
        assert_unknown(&check(&other), "was read after the faults");
    }

    #[test]
    fn the_first_of_many_concurrent_writes_must_not_be_lost() {
        let count = COMPARED_MAX as u64 + 10;
        let script = (1..=count).fold(Script::new(), |script, number| {
            script.invoke(1, write()).writes(7, (1, number), number).ok(1, 1)
        });
        let script = script.recovery_phase().limit_passes();

        let all: Vec<(u32, u64)> = (1..=count).map(|number| (1, number)).collect();
        assert_ok(&check(&script.clone().finds(count + 1, &all)));
        let verdict = check(&script.finds(count + 1, &all[1..]));
        assert_violation(&verdict, "request s1.1 was acknowledged, and is lost");
    }
}
