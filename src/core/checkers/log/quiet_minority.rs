//! **Quiet minority**: nodes that are partitioned from the majority wait, and do nothing else.
//!
//! In the watched period they keep their generation and vote in no other, their logs do not grow,
//! they send each peer a bounded number of messages per second, and each write of a client on their
//! side is rejected explicitly within a stated time. Without an answer, a client cannot distinguish
//! the minority from a slow majority: it would wait instead of trying another node. A refused write
//! may have an unknown outcome, if an earlier attempt was lost on the way. A refusal may also take
//! longer while a watched node is down or paused.
//!
//! A node is checked only while it is cut off: no majority can get a message to it, not even
//! through other nodes. It does not matter which faults do that. A minority that can reach the
//! others need not wait, and a write that was invoked during a cut may complete after it.
//!
//! Nodes need time to notice a cut. The scenario states that time for the first cut, by beginning
//! the watched period after it. Each later cut gets as much.
//!
//! ```text
//!   cut        ================        ================
//!   watched        |-----------------------------------------|
//!   checked        ############            ############
//! ```
//!
//! Source: Ongaro 2014 (dissertation), sections 6.2 (a leader steps down) and 9.6 (pre-vote).

use std::time::Duration;

use elara_base::claim::Claim;
use elara_base::history::{EndedBy, HistoryEvent, Operation, Phase, functions};
use elara_base::primitives::ids::{ClientId, Generation, GroupId, NodeId, RequestId};
use elara_base::primitives::sorted::SortedMap;
use elara_base::primitives::time::Instant;
use elara_base::trace::{Endpoint, Event, Fact, Interest, LinkSet, Moment};
use elara_base::words::format_duration;

use crate::checker_set::BuiltInChecker;
use crate::options::ScenarioKey;
use crate::registry::{AppliesTo, Build, RegistryEntry, new_checker};
use crate::run_state::RunState;
use crate::{Category, Evidence, PartitionedMinority, Property, Verdict, Violation, When};

pub(crate) const ENTRY: RegistryEntry = RegistryEntry {
    property: Property {
        about: "Nodes that are cut off keep their generation and log, send little, and reject \
            writes explicitly.",
        relies_on_disks: false,
        is_required: false,
        category: Category::Performance,
        ..Property::new("quiet-minority", When::Always)
    },
    applies_to: AppliesTo::ScenariosWithKey(ScenarioKey::Watch),
    interest: Interest::ELECTIONS
        .and(Interest::ENTRIES)
        .and(Interest::SENT)
        .and(Interest::FAULTS)
        .and(Interest::HISTORY),
    source: "Ongaro 2014 (dissertation), sections 6.2 and 9.6",
    needs: "`Role`, `Vote`, `Append`, the history, and `watch` in the scenario",
    build: Build::Once(new_checker::<QuietMinority>),
};

const NANOS_PER_SECOND: u64 = 1_000_000_000;

/// A pending write of a client on the minority's side.
#[derive(Clone, Debug)]
struct PendingWrite {
    invoked: Moment,
    request: RequestId,
    operation: Operation,
    /// Whether a watched node was down or paused while the write was pending.
    may_hang: bool,
}

/// The messages from a node to a peer in the current second of the watched period.
#[derive(Clone, Copy, Debug, Default)]
struct SendRate {
    second: u64,
    sent: u64,
}

/// The partition that cuts off a watched node.
#[derive(Clone, Debug)]
struct Cut {
    /// The nodes that can still get a message to it, itself included.
    side: Vec<NodeId>,
    /// When the node must have noticed the cut.
    noticed_by: Instant,
}

#[derive(Debug, Default)]
struct QuietMinority {
    /// The watched nodes that are cut off now.
    cuts: SortedMap<NodeId, Cut>,
    /// The time that a node gets to notice a cut; `None` before the first cut.
    time_to_notice: Option<Duration>,
    /// Whether a node was cut off in the watched period.
    was_cut_off: bool,
    /// Whether a node was checked: it was cut off for long enough.
    has_checked: bool,
    /// The generation of each watched node.
    generations: SortedMap<(NodeId, GroupId), Generation>,
    rates: SortedMap<(NodeId, Endpoint), SendRate>,
    /// The pending write of each client on the minority's side, if it was invoked in the watched
    /// period.
    pending: SortedMap<ClientId, PendingWrite>,
    has_written: bool,
}

/// The nodes that can get a message to this one, directly or through others, and the node itself.
fn side_of(node: NodeId, severed: &LinkSet, nodes: usize) -> Vec<NodeId> {
    let mut side = vec![node];
    let mut others: Vec<NodeId> =
        (0..nodes as u32).map(NodeId).filter(|other| *other != node).collect();

    // Breadth-first search. The end of `side`, from `next` on, is the queue.
    let mut next = 0;
    while let Some(&receiver) = side.get(next) {
        let reaches = |sender: &mut NodeId| !severed.contains((*sender).into(), receiver.into());
        side.extend(others.extract_if(.., reaches));
        next += 1;
    }
    side
}

impl QuietMinority {
    /// Whether a node must be quiet at this time.
    fn is_checked(&self, node: NodeId, at: Instant, watch: &PartitionedMinority) -> bool {
        let has_noticed = self.cuts.get(&node).is_some_and(|cut| cut.noticed_by <= at);
        has_noticed && watch.from <= at && at <= watch.to
    }

    /// Whether writes must be refused at this time. A client may ask any of the watched nodes.
    fn checks_writes(&self, at: Instant, watch: &PartitionedMinority) -> bool {
        watch.nodes.iter().all(|node| self.is_checked(*node, at, watch))
    }

    /// Updates the cuts of the watched nodes after the severed links have changed. A node's *side*
    /// is the nodes that can still get a message to it.
    fn on_severed(
        &mut self,
        now: Instant,
        severed: &LinkSet,
        watch: &PartitionedMinority,
        run: &RunState,
    ) -> Result<(), Violation> {
        for &node in &watch.nodes {
            let side = side_of(node, severed, run.options.nodes);
            let voters = watch.voters.iter().filter(|voter| side.contains(voter)).count();
            let can_hear_majority = 2 * voters > watch.voters.len();
            if can_hear_majority {
                self.cuts.remove(&node);
                continue;
            }

            // A node that joins the side may bring a newer generation or log, as a heal does. So
            // that counts as a new cut, and the time to notice it starts again.
            let before = self.cuts.remove(&node);
            let same_cut = before.filter(|cut| side.iter().all(|member| cut.side.contains(member)));
            let time_to_notice = *self.time_to_notice.get_or_insert(watch.from.since(now));
            let noticed_by = same_cut.map_or(now + time_to_notice, |cut| cut.noticed_by);
            self.cuts.insert(node, Cut { side, noticed_by });
        }

        if self.checks_writes(now.min(watch.to), watch) {
            return Ok(());
        }

        // The pending writes may complete from now on. So only check their wait so far.
        let pending = std::mem::take(&mut self.pending);
        pending.iter().try_for_each(|(client, pending)| pending.check_refusal(now, *client, watch))
    }

    /// Stops checking the write of a client that asks a node outside the minority, if the two can
    /// exchange messages. Such a client is not cut off.
    fn on_request(&mut self, from: Endpoint, to: Endpoint, at: Instant, run: &RunState) {
        // The endpoints of clients are numbered after those of the nodes.
        let Some(client) = from.0.checked_sub(run.options.nodes as u32).map(ClientId) else {
            return;
        };

        let is_in_minority = self.cuts.values().any(|cut| cut.side.contains(&NodeId(to.0)));
        let is_severed =
            run.recovery.health().severed(at).is_some_and(|links| links.separates(from, to));
        if !is_in_minority && !is_severed {
            self.pending.remove(&client);
        }
    }

    /// Counts a message of a cut-off node against its limit per second.
    fn on_sent(
        &mut self,
        event: &Event,
        node: NodeId,
        to: Endpoint,
        watch: &PartitionedMinority,
    ) -> Result<(), Violation> {
        let second = (event.at.as_nanos() - watch.from.as_nanos()) / NANOS_PER_SECOND;
        let rate = self.rates.entry((node, to)).or_default();
        if rate.second != second {
            *rate = SendRate { second, sent: 0 };
        }
        rate.sent += 1;
        if rate.sent <= watch.messages_max {
            return Ok(());
        }

        let to = NodeId(to.0);
        let max = watch.messages_max;
        let message =
            format!("{node} is cut off and sends {to} more than {max} messages in a second");
        Err(Violation::new(event.at, message).because(event))
    }

    /// Tracks the write of a watched client, and checks that it is refused in time.
    fn on_history(
        &mut self,
        now: Moment,
        history: &HistoryEvent,
        run: &RunState,
    ) -> Result<(), Violation> {
        let Some(watch) = &run.options.watch else { return Ok(()) };
        let client = history.client;

        if history.phase == Phase::Invoke {
            let is_write = !history.operation.function.starts_with(functions::READ);
            if is_write && self.checks_writes(history.at, watch) {
                let may_hang = watch.nodes.iter().any(|node| run.recovery.is_down(*node));
                let operation = history.operation.clone();
                let request = history.request;
                let pending = PendingWrite { invoked: now, request, operation, may_hang };
                self.pending.insert(client, pending);
                self.has_written = true;
            }
            return Ok(());
        }

        let Some(pending) = self.pending.remove(&client) else { return Ok(()) };
        pending.check_refusal(history.at, client, watch)?;
        if history.at > watch.to {
            return Ok(());
        }

        // The write has ended in time. That is right unless a node has answered it without
        // refusing it.
        let outcome = match (history.phase, history.ended_by) {
            (Phase::Ok, _) => "succeeds",
            (Phase::Info, EndedBy::Answer) => "ends with an unknown outcome",
            _ => return Ok(()),
        };

        let message = format!("{client} is cut off, but its {} {outcome}", pending.operation);
        let invocation = Evidence::new(pending.invoked, client, "invokes the write");
        Err(Violation::new(history.at, message)
            .because(invocation.about(pending.request))
            .because(Evidence::new(now, client, format_args!("is answered: {history}")))
            .about(pending.request))
    }
}

impl PendingWrite {
    /// Fails if the write, which is pending or ends at `now`, has waited for too long in the
    /// watched period.
    fn check_refusal(
        &self,
        now: Instant,
        client: ClientId,
        watch: &PartitionedMinority,
    ) -> Result<(), Violation> {
        let deadline = self.invoked.at + watch.refused_within;
        if now < deadline || watch.to < deadline || self.may_hang {
            return Ok(());
        }

        let operation = &self.operation;
        let message = format!("{client} is cut off and gets no answer to {operation}");
        let waits = format!("is still waiting after {:?}", watch.refused_within);
        Err(Violation::new(deadline, message)
            .because(Evidence::new(self.invoked, client, "invokes the write"))
            .because(Evidence::at(deadline, client, waits))
            .about(self.request))
    }
}

impl BuiltInChecker for QuietMinority {
    /// Tracks the cuts and the watched clients' writes. While a watched node must be quiet, it is a
    /// violation if the node changes its generation (term in Raft), appends, or sends too much.
    fn observe(&mut self, event: &Event, run: &RunState) -> Result<(), Violation> {
        let Some(watch) = &run.options.watch else { return Ok(()) };
        if !self.has_checked && watch.from <= event.at && event.at <= watch.to {
            self.was_cut_off |= !self.cuts.is_empty();
            self.has_checked = self.cuts.values().any(|cut| cut.noticed_by <= event.at);
        }

        match &event.fact {
            Fact::Severed(links) => return self.on_severed(event.at, links, watch, run),
            Fact::Sent { from, to, .. } if !self.pending.is_empty() => {
                self.on_request(*from, *to, event.at, run);
            }
            _ => {}
        }

        if let Fact::History(history) = &event.fact {
            let is_watched = watch.clients.contains(&history.client);
            return if is_watched { self.on_history(event.moment(), history, run) } else { Ok(()) };
        }

        let Some(node) = event.node.filter(|node| watch.nodes.contains(node)) else {
            return Ok(());
        };

        let is_checked = self.is_checked(node, event.at, watch);
        let action = match event.fact {
            Fact::Stopped(_) | Fact::Paused => {
                // A node that is down cannot refuse a write. So check the waits so far, and excuse
                // the rest.
                for (client, pending) in &mut self.pending {
                    pending.check_refusal(event.at, *client, watch)?;
                    pending.may_hang = true;
                }
                return Ok(());
            }
            Fact::Claimed(Claim::Role { generation, .. } | Claim::Vote { generation, .. }) => {
                match self.generations.insert((node, event.group), generation) {
                    Some(before) if is_checked && before != generation => {
                        format!("moves from {before} to {generation}")
                    }
                    _ => return Ok(()),
                }
            }
            Fact::Claimed(Claim::Append { index, .. })
                if is_checked && !run.log().node(node).is_recovering() =>
            {
                format!("appends {index} to its log")
            }
            // Only messages to other nodes are limited, not answers to clients.
            Fact::Sent { to, .. } if is_checked && (to.0 as usize) < run.options.nodes => {
                return self.on_sent(event, node, to, watch);
            }
            _ => return Ok(()),
        };

        let message = format!("{node} is cut off and {action}");
        Err(Violation::new(event.at, message).because(event).blaming(event.moment()))
    }

    fn finish(&mut self, end: Instant, run: &RunState) -> Verdict {
        let Some(watch) = &run.options.watch else {
            return Verdict::Vacuous("the scenario names no minority to watch".into());
        };

        for (&client, pending) in &self.pending {
            if let Err(violation) = pending.check_refusal(end, client, watch) {
                return Verdict::Violation(violation);
            }
        }

        if end < watch.to {
            return Verdict::Vacuous(format!("the run ended before {}", watch.to));
        }
        if !self.was_cut_off {
            let reason = "a majority could always reach the minority while it was watched";
            return Verdict::Vacuous(reason.into());
        }
        if !self.has_checked {
            let time = format_duration(self.time_to_notice.unwrap_or_default());
            return Verdict::Vacuous(format!(
                "no cut lasted for the {time} that `watch.from` gives the minority to notice it"
            ));
        }

        let lacks_generation =
            |node: &&NodeId| !self.generations.keys().any(|(claimed, _)| claimed == *node);
        if let Some(node) = watch.nodes.iter().find(lacks_generation) {
            return Verdict::Vacuous(format!("{node} never claimed a generation"));
        }
        let checked = self.has_written || watch.clients.is_empty();
        Verdict::ok_if(checked, "no client on the minority's side invoked a write")
    }
}

#[cfg(test)]
mod tests {
    use elara_base::history::Operation;

    use super::*;
    use crate::CheckerOptions;
    use crate::testing::{Script, assert_ok, assert_unknown, assert_violation};

    const NAME: &str = "quiet-minority";

    /// Node 2 and client 9 are watched from 100 ms to 2,100 ms. Two messages per second are
    /// allowed.
    fn check(script: &Script) -> Verdict {
        let watch = PartitionedMinority {
            from: Instant::from_nanos(100_000_000),
            to: Instant::from_nanos(2_100_000_000),
            nodes: vec![NodeId(2)],
            voters: (0..3).map(NodeId).collect(),
            clients: vec![ClientId(9)],
            messages_max: 2,
            refused_within: std::time::Duration::from_secs(1),
        };
        script.check_with(NAME, &CheckerOptions { watch: Some(watch), ..CheckerOptions::new(3) })
    }

    fn write() -> Operation {
        Operation::new(functions::WRITE, 1, 5)
    }

    /// The node is a follower when the watched period begins, and refuses a write.
    fn cut() -> Script {
        begin().follower(2, 3).at(100).invoke(9, write()).fail(9)
    }

    /// Node 2 is isolated at time 0.
    fn begin() -> Script {
        Script::new().isolate(2, 0)
    }

    /// The run goes on beyond the watched period.
    fn end(script: Script) -> Script {
        script.at(3000)
    }

    #[test]
    fn a_minority_that_waits_is_quiet() {
        let script = cut().sent(2, 0).sent(2, 0).sent(2, 1).at(1100).sent(2, 0).sent(2, 0);
        assert_ok(&check(&end(script.follower(2, 3))));
    }

    #[test]
    fn a_new_generation_in_the_watched_period_is_a_violation() {
        let verdict = check(&end(cut().follower(2, 4)));
        assert_violation(&verdict, "moves from generation 3 to generation 4");
        assert_violation(&check(&end(cut().vote(2, 4, 2))), "moves from generation 3");
        assert_ok(&check(&end(cut()).follower(2, 4)));
        assert_ok(&check(&end(cut().follower(0, 4))));
    }

    #[test]
    fn more_messages_than_allowed_are_a_violation() {
        let script = cut().sent(2, 0).sent(2, 0).sent(2, 0);
        assert_violation(&check(&end(script)), "sends node#0 more than 2 messages");

        let late = cut().at(899).sent(2, 0).sent(2, 0).sent(2, 0);
        assert_violation(&check(&end(late)), "more than 2 messages in a second");

        let answers = cut().sent(2, 3).sent(2, 3).sent(2, 3);
        assert_ok(&check(&end(answers)));

        let after = cut().at(2101).sent(2, 0).sent(2, 0).sent(2, 0);
        assert_ok(&check(&end(after)));
    }

    #[test]
    fn a_growing_log_is_a_violation_but_recovery_is_not() {
        let verdict = check(&end(cut().append(2, (1, 3), 11)));
        assert_violation(&verdict, "appends index 1");

        let recovered = cut().recovering(2).append(2, (1, 3), 11).recovered(2, 1, (0, 0));
        assert_ok(&check(&end(recovered.clone())));

        let grows = recovered.append(2, (2, 3), 12);
        assert_violation(&check(&end(grows)), "appends index 2");
    }

    #[test]
    fn the_watched_period_includes_both_ends() {
        let first = begin().follower(2, 3).at(100).follower(2, 4);
        assert_violation(&check(&end(first)), "moves from generation 3");
        assert_violation(&check(&end(cut().at(2100).follower(2, 4))), "moves from generation 3");

        let write = cut().at(2100).invoke(9, write()).at_once().ok(9, 5);
        assert_violation(&check(&end(write)), "c9 is cut off, but its write k1 5 succeeds");
        assert_ok(&check(&cut().at(2100)));
    }

    #[test]
    fn a_write_that_succeeds_in_the_watched_period_is_a_violation() {
        let verdict = check(&end(cut().invoke(9, write()).ok(9, 5)));
        assert_violation(&verdict, "c9 is cut off, but its write k1 5 succeeds");
        assert_ok(&check(&end(cut().invoke(8, write()).ok(8, 5))));
        assert_ok(&check(&end(cut().at(1101).invoke(9, write()).at(2200).ok(9, 5))));

        let early = begin().follower(2, 3).at(99).invoke(9, write()).ok(9, 5);
        assert_ok(&check(&end(early.invoke(9, write()).fail(9))));
    }

    #[test]
    fn a_write_without_an_answer_is_a_violation() {
        let expected = "c9 is cut off and gets no answer to write k1 5";
        let hangs = cut().at(200).invoke(9, write()).at(1200);
        assert_violation(&check(&end(hangs.clone().info(9))), expected);

        let unsent = hangs.clone().gives_up(9, Phase::Fail, EndedBy::Timeout);
        assert_violation(&check(&end(unsent)), expected);
        assert_violation(&check(&end(hangs.at(1500).fail(9))), expected);
        assert_violation(&check(&end(cut().at(200).invoke(9, write()))), expected);
    }

    #[test]
    fn a_write_may_hang_while_a_watched_node_is_down() {
        let down = cut().at(200).stop(2).at(300).invoke(9, write()).at(1400);
        assert_ok(&check(&end(down.clone().info(9))));
        assert_violation(&check(&end(down.ok(9, 5))), "its write k1 5 succeeds");

        let meanwhile = cut().at(200).invoke(9, write()).at(300).pause(2);
        assert_ok(&check(&end(meanwhile.at(1400).info(9))));

        let before = cut().at(200).invoke(9, write()).at(1300).stop(2);
        assert_violation(&check(&end(before)), "gets no answer");

        let back = cut().stop(2).start(2).at(200).invoke(9, write()).at(1400).info(9);
        assert_violation(&check(&end(back)), "gets no answer");
    }

    #[test]
    fn writes_that_complete_after_the_partition_are_not_checked() {
        let pending = cut().at(200).invoke(9, write());
        assert_ok(&check(&end(pending.clone().at(600).fault_ends(0).ok(9, 5))));
        assert_violation(&check(&end(pending.at(1200).fault_ends(0).ok(9, 5))), "gets no answer");
    }

    #[test]
    fn writes_that_are_pending_at_the_end_of_the_period_are_not_checked() {
        assert_ok(&check(&end(cut().at(1101).invoke(9, write()).at(2101).info(9))));
        assert_violation(
            &check(&end(cut().at(1100).invoke(9, write()).at(2100).info(9))),
            "gets no answer",
        );
        assert_ok(&check(&end(cut().at(1101).invoke(9, write()))));
    }

    #[test]
    fn a_refusal_of_unknown_outcome_is_allowed_but_an_unknown_answer_is_not() {
        let pending = cut().at(200).invoke(9, write()).at(600);
        assert_ok(&check(&end(pending.clone().gives_up(9, Phase::Info, EndedBy::Refusal))));
        let answered = pending.gives_up(9, Phase::Info, EndedBy::Answer);
        assert_violation(&check(&end(answered)), "an unknown outcome");
    }

    #[test]
    fn a_node_gets_the_same_time_to_notice_each_cut() {
        // The first cut begins at 0, and is watched from 100 ms.
        let healed = cut().at(500).fault_ends(0).append(2, (1, 3), 11);
        assert_ok(&check(&end(healed.clone())));

        let again = healed.at(1000).isolate(2, 1);
        assert_ok(&check(&end(again.clone().at(1099).append(2, (2, 3), 12))));
        assert_violation(&check(&end(again.at(1100).append(2, (2, 3), 12))), "appends index 2");
    }

    #[test]
    fn cuts_that_are_too_short_to_be_noticed_check_nothing() {
        let flaps = begin().follower(2, 3).at(50).fault_ends(0).at(200).isolate(2, 1);
        assert_unknown(&check(&end(flaps.at(250).fault_ends(1))), "no cut lasted for the 100 ms");
    }

    #[test]
    fn a_node_is_cut_off_only_if_no_majority_can_reach_it() {
        let appends = |links| {
            let script = Script::new().sever(links).follower(2, 3).at(200).append(2, (1, 3), 11);
            check(&end(script))
        };
        let inbound_cut = [(0, 2), (1, 2)];
        let outbound_cut = [(2, 0), (2, 1)];
        let bridged = [(0, 2), (2, 0)];

        assert_violation(&appends(&inbound_cut), "appends index 1");
        assert_unknown(&appends(&outbound_cut), "a majority could always reach");
        assert_unknown(&appends(&bridged), "a majority could always reach");
    }

    #[test]
    fn without_a_watched_partition_the_verdict_is_unknown() {
        assert_unknown(&cut().check(NAME), "names no minority");
        assert_unknown(&check(&cut()), "the run ended before 2.100000s");

        let claimed = |script: Script| check(&end(script.at(200).sent(2, 0)));
        assert_unknown(&claimed(begin()), "node#2 never claimed");
        assert_unknown(&claimed(begin().follower(2, 3)), "no client on the minority's side");

        let whole = Script::new().follower(2, 3).at(100).invoke(9, write()).at(1900).follower(2, 4);
        assert_unknown(&check(&end(whole)), "a majority could always reach");
    }
}
