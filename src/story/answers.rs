//! Explains why an answer to a client was stale or slow, or why it came before the write was durable.

use crate::kernel::sorted::SortedSet;

use crate::claim::agreement::Agreement;
use crate::claim::ownership::Ownership;
use crate::claim::{Claim, Role};
use crate::history::HistoryEvent;
use crate::kernel::ids::{Generation, GroupId, LogIndex, NodeId, RequestId};
use crate::kernel::time::Instant;
use crate::run::report::{Endpoint, Event, Fact, FaultSpan, Note, RunReport};
use crate::story::causes::is_sync;
use crate::story::names::noun;
use crate::story::words::join_list;
use crate::story::{StepSeverity, format_time};
use crate::world::fault::Fault;

/// The syncs during a request are mentioned if there are at least this many, and at least one per appended entry.
const SYNCS_MIN: usize = 5;

/// An answer that a node sent to a client.
pub(super) struct ServedAnswer<'a> {
    run: &'a RunReport,
    node: NodeId,
    /// The trace before the answer was sent.
    before: &'a [Event],
}

impl<'a> ServedAnswer<'a> {
    /// The answer that ended an operation, if a node sent one.
    pub fn find(run: &'a RunReport, ended: &Event) -> Option<Self> {
        let sent = run.recording.event(run.recording.event(ended.cause)?.cause)?;
        let Fact::Sent { from: Endpoint(from), .. } = sent.fact else { return None };
        let node = NodeId(from);
        let is_node = node.index() < run.overview.cluster.size();
        is_node.then(|| Self { run, node, before: run.recording.events_before(sent.number) })
    }

    /// The claims of the node in this group before its answer, the latest one first.
    fn claims(&self, group: GroupId) -> impl Iterator<Item = &'a Claim> {
        let events = self.before.iter().rev().filter(move |event| event.group == group);
        let claims = events.filter_map(Event::claim);
        claims.filter(|(node, _)| *node == self.node).map(|(_, claim)| claim)
    }

    /// Whether the node has not heard from a majority of the voters since `since`. Always `false` in a run with a
    /// reconfiguration, because the voters are then unknown.
    fn lacks_quorum_since(&self, since: Instant) -> bool {
        let voters = &self.run.overview.voters;
        let is_reconfiguration = |it: &FaultSpan| matches!(it.fault, Fault::Reconfigure { .. });
        if self.run.overview.faults.iter().any(is_reconfiguration) {
            return false;
        }
        let senders = self.before.iter().rev().take_while(|event| event.at >= since);
        let senders = senders.filter_map(|event| match event.fact {
            Fact::Delivered { from: Endpoint(from), .. } if event.node == Some(self.node) => {
                Some(NodeId(from))
            }
            _ => None,
        });
        let senders: SortedSet<NodeId> = senders.chain([self.node]).collect();
        2 * voters.iter().filter(|voter| senders.contains(voter)).count() <= voters.len()
    }

    /// Explains why the node did not know this write when it answered. The severity is `Major` for a deposed leader. It is
    /// `Minor` for a node that only lagged, because the root cause may be earlier.
    pub fn why_stale(
        &self,
        write: &HistoryEvent,
        invoked_at: Instant,
    ) -> Option<(String, StepSeverity)> {
        let (group, index, _) = log_entry_of(self.run, write.request)?;
        let applied = self.claims(group).find_map(|claim| match claim {
            Claim::Apply { index, .. } | Claim::Recovered { applied: index, .. } => Some(*index),
            _ => None,
        });
        let applied = applied.unwrap_or(LogIndex(0));
        if index <= applied {
            return None;
        }
        let role = self.claims(group).find_map(|claim| match claim {
            Claim::Role { generation, role, .. } => Some((*generation, *role)),
            _ => None,
        });
        let deposed = role.filter(|(_, role)| *role == Role::Leader).and_then(|(led, _)| {
            let events = self.before.iter().rev().filter(|event| event.group == group);
            let newer = events.filter_map(Event::claim).find_map(|(node, claim)| match claim {
                Claim::Role { generation, role: Role::Leader, .. } if *generation > led => Some((node, *generation)),
                _ => None,
            });
            let (node, generation) = newer?;
            let (name, other) = (self.run.overview.name(self.node), self.run.overview.name(node));
            let alone = if self.lacks_quorum_since(invoked_at) {
                ": it answers without hearing from a majority"
            } else {
                ""
            };
            Some(format!(
                "{other} leads {generation} by now, and {name} still believes that it leads {led}{alone}"
            ))
        });
        let (client, noun) = (write.client, noun(&write.operation));
        let behind = format!(
            "it has applied its log through {applied} only, and {client}'s {noun} is at {index}"
        );
        Some(deposed.map_or((behind, StepSeverity::Minor), |text| (text, StepSeverity::Major)))
    }

    /// Explains an early acknowledgement: a majority of the replicas had not yet appended the write, or not yet synced it.
    pub fn why_premature(&self, write: RequestId) -> Option<String> {
        let (group, index, digest) = log_entry_of(self.run, write)?;
        // In Paxos, a node has an entry in its log once it has accepted it.
        let logged_entry = |event: &Event| match event.claim().filter(|_| event.group == group)? {
            (node, Claim::Append { index, digest, .. }) => Some((node, *index, *digest)),
            (node, Claim::Agreement(Agreement::Accepted { instance, value, .. })) => {
                Some((node, LogIndex(*instance), *value))
            }
            _ => None,
        };
        let node_with_log = |event: &Event| match event.claim() {
            Some((node, Claim::Recovered { .. })) if event.group == group => Some(node),
            _ => logged_entry(event).map(|(node, ..)| node),
        };
        let replicas: SortedSet<NodeId> =
            self.run.recording.trace.iter().filter_map(node_with_log).collect();
        let (mut logged, mut synced) = (SortedSet::new(), SortedSet::new());
        for event in self.before {
            if let Some((node, ..)) =
                logged_entry(event).filter(|entry| (entry.1, entry.2) == (index, digest))
            {
                logged.insert(node);
            }
            if let Some(node) = event.node.filter(|node| is_sync(event) && logged.contains(node)) {
                synced.insert(node);
            }
        }
        let names = |nodes: &SortedSet<NodeId>| {
            join_list(nodes.iter().map(|&node| self.run.overview.name(node)).collect())
        };
        let is_minority = |nodes: &SortedSet<NodeId>| 2 * nodes.len() <= replicas.len();
        let problem = if logged.is_empty() {
            "nobody had it in the log by then".into()
        } else if is_minority(&logged) {
            format!("only {} had it in the log by then", names(&logged))
        } else if synced.is_empty() {
            "no disk had synced it by then".into()
        } else if is_minority(&synced) {
            format!("only {} had synced it by then", names(&synced))
        } else {
            return None;
        };
        Some(problem)
    }

    /// The last note (log message) that the node wrote while it handled this request, with its event number.
    pub fn last_note(&self, request: RequestId) -> Option<(u64, &'a Note)> {
        let is_arrival = |it: &&Event| {
            it.node == Some(self.node)
                && matches!(it.fact, Fact::Requested(other) if other == request)
        };
        let arrived = self.before.iter().rev().find(is_arrival)?;
        let since = self.before.partition_point(|event| event.number < arrived.number);
        let is_same_handler = |it: &&Event| (it.node, it.cause) == (arrived.node, arrived.cause);
        self.before[since..].iter().rev().filter(is_same_handler).find_map(|event| {
            match &event.fact {
                Fact::Note(note) => Some((event.number, &**note)),
                _ => None,
            }
        })
    }

    /// Another node that owned this partition while this node believed that it was the owner, as a clause.
    pub fn other_owner(&self, partition: u64) -> Option<String> {
        let mut since = None;
        // The owners, each with the epoch and the time in which it owned the partition.
        let mut owners: Vec<(NodeId, Generation, Instant, Option<Instant>)> = Vec::new();
        for event in self.before {
            match event.claim() {
                Some((node, Claim::Ownership(Ownership::Owns { range, epoch })))
                    if range.contains(partition) =>
                {
                    if node == self.node {
                        since = Some((*epoch, event.at));
                    }
                    owners.push((node, *epoch, event.at, None));
                }
                Some((node, Claim::Ownership(Ownership::Disowns { range })))
                    if range.contains(partition) =>
                {
                    let mut latest_first = owners.iter_mut().rev();
                    if let Some((.., until)) = latest_first.find(|(owner, ..)| *owner == node) {
                        *until = Some(event.at);
                    }
                }
                _ => {}
            }
        }
        let (own_epoch, since) = since?;
        let (node, _, from, until) = owners.into_iter().rev().find(|(node, epoch, _, until)| {
            *node != self.node && *epoch >= own_epoch && until.is_none_or(|until| until > since)
        })?;
        let (name, from) = (self.run.overview.name(node), format_time(from));
        Some(match until {
            Some(until) => {
                format!("{name} owned its partition from {from} to {}", format_time(until))
            }
            None => format!("{name} has owned its partition since {from}"),
        })
    }

    /// Describes the work that kept the node busy since the client sent its request.
    pub fn why_slow(&self, since: Instant) -> Option<String> {
        let meanwhile = || {
            self.before.iter().filter(|event| event.at >= since && event.node == Some(self.node))
        };
        let syncs = meanwhile().filter(|event| is_sync(event)).count();
        let is_append = |event: &&Event| matches!(event.fact, Fact::Claimed(Claim::Append { .. }));
        let entries = meanwhile().filter(is_append).count();
        if syncs >= SYNCS_MIN.max(entries) {
            return Some(format!(
                "meanwhile it synced its disk {syncs} times, though one sync could have served many entries"
            ));
        }
        let notes = meanwhile().filter_map(|event| match &event.fact {
            Fact::Note(note) => Some(self.run.with_names(&note.text)),
            _ => None,
        });
        let notes: Vec<String> = notes.collect();
        let first = notes.first()?;
        let more = if notes.len() > 1 {
            format!(" (and {} more)", notes.len() - 1)
        } else {
            String::new()
        };
        Some(format!("meanwhile it {first}{more}"))
    }
}

/// The group, the index and the digest of the entry with this request.
pub(super) fn log_entry_of(
    run: &RunReport,
    request: RequestId,
) -> Option<(GroupId, LogIndex, u64)> {
    let applied = run.recording.trace.iter().find_map(|event| match event.fact {
        Fact::Claimed(Claim::Apply { index, digest, request: Some(other) }) if other == request => {
            Some((event.group, index, digest))
        }
        _ => None,
    });
    applied.or_else(|| {
        let is_arrival =
            |it: &&Event| matches!(it.fact, Fact::Requested(other) if other == request);
        run.recording.trace.iter().filter(is_arrival).find_map(|arrived| {
            run.recording.events_from(arrived.number).iter().find_map(|event| match event.fact {
                Fact::Claimed(Claim::Append { index, digest, .. })
                    if event.cause == arrived.cause =>
                {
                    Some((event.group, index, digest))
                }
                _ => None,
            })
        })
    })
}
