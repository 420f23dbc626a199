//! **At-most-once execution**: a request changes the state at most once.
//!
//! A node claims the request that each applied entry executes. For a deduplicated retry, it claims
//! none. A request at two log indices was executed twice, even if on different nodes. Source:
//! Birrell and Nelson, *Implementing Remote Procedure Calls*, 1984, section 1.4; Ongaro,
//! *Consensus: Bridging Theory and Practice*, 2014, section 6.3.
//!
//! Of old requests, only ranges of sequence numbers are remembered: about one for each session.

use elara_base::claim::Claim;
use elara_base::primitives::ids::{GroupId, LogIndex, NodeId, RequestId};
use elara_base::primitives::sorted::SortedMap;
use elara_base::primitives::time::Instant;
use elara_base::trace::{Event, Interest, Moment};

use crate::checker_set::BuiltInChecker;
use crate::recent::Recent;
use crate::registry::{AppliesTo, Build, RegistryEntry, new_checker};
use crate::run_state::RunState;
use crate::{Evidence, Property, Verdict, Violation, When};

pub(crate) const ENTRY: RegistryEntry = RegistryEntry {
    property: Property {
        about: "A request changes the state at most once.",
        is_required: false,
        ..Property::new("at-most-once", When::Always)
    },
    applies_to: AppliesTo::EverySystem,
    interest: Interest::APPLIED,
    source: "Birrell and Nelson 1984, section 1.4; Ongaro 2014 (dissertation), section 6.3",
    needs: "`Apply` with its request",
    build: Build::Once(new_checker::<AtMostOnce>),
};

/// The first execution of a request.
#[derive(Clone, Debug)]
struct Execution {
    index: LogIndex,
    digest: u64,
    group: GroupId,
    node: NodeId,
    at: Moment,
}

/// The executions that were evicted.
#[derive(Debug, Default)]
struct OldExecutions {
    /// The first request and the last sequence number of each range of consecutive requests.
    ranges: SortedMap<RequestId, u64>,
    /// The highest index of any of them, in each group.
    last_indices: SortedMap<GroupId, LogIndex>,
}

impl OldExecutions {
    /// The last range of the request's session that does not begin after the request.
    fn range_before(&self, request: RequestId) -> Option<(RequestId, u64)> {
        let (&first, &last) = self.ranges.range(..=request).next_back()?;
        (first.session == request.session).then_some((first, last))
    }

    fn contains(&self, request: RequestId) -> bool {
        !self.ranges.is_empty()
            && self.range_before(request).is_some_and(|(_, last)| request.sequence <= last)
    }

    fn add(&mut self, request: RequestId, execution: &Execution) {
        let adjacent = self.range_before(request).filter(|(_, last)| last + 1 == request.sequence);
        self.ranges.insert(adjacent.map_or(request, |(first, _)| first), request.sequence);

        let last_index = self.last_indices.entry(execution.group).or_default();
        *last_index = execution.index.max(*last_index);
    }

    /// Checks another execution of one of the requests. At an old index, a node that lags repeats
    /// the first execution, and `state-machine-safety` compares the entries.
    fn check(&self, request: RequestId, new: &Execution) -> Result<(), Violation> {
        let &Execution { index, digest, group, node, at } = new;
        if self.last_indices.get(&group).is_some_and(|last| index <= *last) {
            return Ok(());
        }

        let message = format!("request {request} was executed twice, long ago and at {index}");
        let claim = Claim::Apply { index, digest, request: Some(request) };
        Err(Violation::new(at, message).because(Evidence::claimed(at, node, claim)).about(request))
    }
}

#[derive(Debug, Default)]
struct AtMostOnce {
    executions: Recent<RequestId, Execution>,
    old: OldExecutions,
}

impl AtMostOnce {
    /// Records an execution. Fails if the request was executed at another position before.
    fn execute(&mut self, request: RequestId, new: Execution) -> Result<(), Violation> {
        self.executions.make_room(|evicted, execution| {
            self.old.add(evicted, execution);
            true
        });
        if self.old.contains(request) {
            return self.old.check(request, &new);
        }

        let Execution { index, digest, group, node, at } = new;
        let first = self.executions.or_insert_with(request, || new);
        if first.group == group && first.index == index {
            return Ok(());
        }

        // The message names the groups only if the two executions are in different logs.
        let position = |entry_group: GroupId, index: LogIndex| {
            if first.group == group {
                index.to_string()
            } else {
                format!("{index} of {entry_group}")
            }
        };
        let before = position(first.group, first.index);
        let now = position(group, index);
        let message = format!("request {request} was executed twice, at {before} and at {now}");

        let applies = |at, node, index, digest| {
            Evidence::claimed(at, node, Claim::Apply { index, digest, request: Some(request) })
        };
        Err(Violation::new(at, message)
            .because_both(
                applies(first.at, first.node, first.index, first.digest),
                applies(at, node, index, digest),
            )
            .about(request))
    }
}

impl BuiltInChecker for AtMostOnce {
    fn observe(&mut self, event: &Event, run: &RunState) -> Result<(), Violation> {
        let Some((node, &Claim::Apply { index, digest, request: Some(request) })) = event.claim()
        else {
            return Ok(());
        };

        // Fast path: another node has already applied this entry.
        let first = run.log().applied.get(index);
        if first.is_some_and(|first| first.request == Some(request)) {
            return Ok(());
        }

        let execution = Execution { index, digest, group: event.group, node, at: event.moment() };
        self.execute(request, execution)
    }

    fn can_continue(&self) -> bool {
        true
    }

    fn finish(&mut self, _: Instant, _: &RunState) -> Verdict {
        let reason = "no node claimed the requests that it applied";
        Verdict::ok_if(!self.executions.is_empty(), reason)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::recent::CAPACITY;
    use crate::testing::{Script, assert_ok, assert_unknown, assert_violation};

    const NAME: &str = "at-most-once";

    #[test]
    fn an_entry_applied_on_all_nodes_and_again_after_restarts_is_one_execution() {
        let script = Script::new()
            .apply_for(0, 1, 11, 1)
            .apply_for(1, 1, 11, 1)
            .stop(0)
            .start(0)
            .apply_for(0, 1, 11, 1)
            .apply_for(0, 2, 12, 2)
            .apply(0, 3, 11);
        assert_ok(&script.check(NAME));
    }

    #[test]
    fn a_request_at_two_indices_is_a_violation() {
        let script = Script::new().apply_for(0, 1, 11, 1).apply_for(0, 2, 12, 2);
        let verdict = script.clone().apply_for(0, 3, 11, 1).check(NAME);
        assert_violation(&verdict, "request s1.1 was executed twice, at index 1 and at index 3");
        assert_violation(&script.apply_for(1, 3, 11, 1).check(NAME), "node#1 applies index 3");
    }

    #[test]
    fn executions_in_two_groups_are_reported_with_their_groups() {
        let script = Script::new().apply_for(0, 1, 11, 1).apply_for(0, 1, 11, 1).in_group(1);
        assert_violation(&script.check(NAME), "at index 1 of group 0 and at index 1 of group 1");
    }

    #[test]
    fn without_requests_the_verdict_is_unknown() {
        assert_unknown(&Script::new().apply(0, 1, 11).check(NAME), "no node claimed");
    }

    #[test]
    fn an_old_request_may_be_replayed_but_not_executed_again() {
        // Request 3 is missing.
        let last = CAPACITY as u64 + 10;
        let script = (1..=last).fold(Script::new().start(0), |script, index| {
            script.apply_for(0, index, index, index + u64::from(index >= 3))
        });
        let mut checker = AtMostOnce::default();
        script.pass_to(&mut checker);
        assert_eq!((checker.executions.iter().count(), checker.old.ranges.len()), (CAPACITY, 2));

        let script = script.snapshot(0, (last, 1), 7).apply_for(0, last + 1, 1, 3);
        assert_ok(&script.clone().apply_for(1, 1, 1, 1).check(NAME));
        let verdict = script.apply_for(0, last + 2, 2, 2).check(NAME);
        assert_violation(&verdict, "request s1.2 was executed twice, long ago and at index");
    }
}
