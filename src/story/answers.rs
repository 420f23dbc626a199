//! Explains why an answer to a client was stale, premature or slow.

use crate::kernel::sorted::SortedSet;

use crate::claim::agreement::Agreement;
use crate::claim::ownership::Ownership;
use crate::claim::{Claim, Role};
use crate::history::HistoryEvent;
use crate::kernel::ids::{Generation, GroupId, LogIndex, NodeId, RequestId};
use crate::kernel::time::Instant;
use crate::run::report::{DiskAction, Endpoint, Event, Fact, FaultSpan, Note, RunReport};
use crate::story::names::noun;
use crate::story::words::listed;
use crate::story::{StepSeverity, moment};
use crate::world::fault::Fault;

/// The syncs during a request are mentioned if there are at least this many.
const SYNCS_MIN: usize = 5;

pub(super) struct ServedAnswer<'a> {
    run: &'a RunReport,
    node: NodeId,
    /// The trace before the answer was sent.
    before: &'a [Event],
}

impl<'a> ServedAnswer<'a> {
    /// The answer that ended an operation, if a node sent one.
    pub fn of(run: &'a RunReport, ended: &Event) -> Option<Self> {
        let sent = run.recording.event(run.recording.event(ended.cause)?.cause)?;
        let Fact::Sent { from: Endpoint(from), .. } = sent.fact else { return None };
        let node = NodeId(from);
        let is_node = node.index() < run.overview.cluster.size();
        let until = run.recording.trace.partition_point(|event| event.number < sent.number);
        is_node.then(|| Self { run, node, before: &run.recording.trace[..until] })
    }

    /// The claims of the node in this group before its answer, the latest one first.
    fn claims(&self, group: GroupId) -> impl Iterator<Item = &'a Claim> {
        let events = self.before.iter().rev().filter(move |event| event.group == group);
        let claims = events.filter_map(Event::claim);
        claims.filter(|(node, _)| *node == self.node).map(|(_, claim)| claim)
    }

    /// Whether the node has heard from no majority of the voters since then. Returns `false` if the members changed,
    /// because the voters are then unknown.
    fn is_alone_since(&self, since: Instant) -> bool {
        let voters = &self.run.overview.voters;
        let changes = |it: &FaultSpan| matches!(it.fault, Fault::Reconfigure { .. });
        if self.run.overview.faults.iter().any(changes) {
            return false;
        }
        let heard = self.before.iter().rev().take_while(|event| event.at >= since);
        let heard = heard.filter_map(|event| match event.fact {
            Fact::Delivered { from: Endpoint(from), .. } if event.node == Some(self.node) => {
                Some(NodeId(from))
            }
            _ => None,
        });
        let heard: SortedSet<NodeId> = heard.chain([self.node]).collect();
        2 * voters.iter().filter(|voter| heard.contains(voter)).count() <= voters.len()
    }

    /// Explains why the node did not know this write when it answered. An answer from a deposed leader is a grave mistake. If the
    /// node was only behind, an earlier mistake may be the cause.
    pub fn lacks(
        &self,
        write: &HistoryEvent,
        invoked_at: Instant,
    ) -> Option<(String, StepSeverity)> {
        let (group, index, _) = entry(self.run, write.request)?;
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
        let deposed = role.filter(|(_, role)| *role == Role::Leader).and_then(|(own, _)| {
            let events = self.before.iter().rev().filter(|event| event.group == group);
            let newer = events.filter_map(Event::claim).find_map(|(node, claim)| match claim {
                Claim::Role { generation, role: Role::Leader, .. } if *generation > own => Some((node, *generation)),
                _ => None,
            });
            let (node, generation) = newer?;
            let (me, other) = (self.run.overview.name(self.node), self.run.overview.name(node));
            let alone = if self.is_alone_since(invoked_at) {
                ": it answers without hearing from a majority"
            } else {
                ""
            };
            Some(format!(
                "{other} leads {generation} by now, and {me} still believes that it leads {own}{alone}"
            ))
        });
        let (client, noun) = (write.client, noun(&write.operation));
        let behind = format!(
            "it has applied its log through {applied} only, and {client}'s {noun} is at {index}"
        );
        Some(deposed.map_or((behind, StepSeverity::Minor), |why| (why, StepSeverity::Major)))
    }

    /// Describes how few nodes had a write when it was acknowledged, if they were not a majority of the nodes with a log.
    pub fn why_premature(&self, write: RequestId) -> Option<String> {
        let (group, index, digest) = entry(self.run, write)?;
        // In Paxos, a node has an entry in its log once it has accepted it.
        let logged_entry = |event: &Event| match event.claim().filter(|_| event.group == group)? {
            (node, Claim::Append { index, digest, .. }) => Some((node, *index, *digest)),
            (node, Claim::Agreement(Agreement::Accepted { instance, value, .. })) => {
                Some((node, LogIndex(*instance), *value))
            }
            _ => None,
        };
        let has_log = |event: &Event| match event.claim() {
            Some((node, Claim::Recovered { .. })) if event.group == group => Some(node),
            _ => logged_entry(event).map(|(node, ..)| node),
        };
        let all: SortedSet<NodeId> = self.run.recording.trace.iter().filter_map(has_log).collect();
        let (mut logged, mut synced) = (SortedSet::new(), SortedSet::new());
        for event in self.before {
            if let Some((node, ..)) =
                logged_entry(event).filter(|(_, at, of)| (*at, *of) == (index, digest))
            {
                logged.insert(node);
            }
            let syncs =
                matches!(event.fact, Fact::Disk { action: DiskAction::Sync, error: None, .. });
            if let Some(node) = event.node.filter(|node| syncs && logged.contains(node)) {
                synced.insert(node);
            }
        }
        let names = |nodes: &SortedSet<NodeId>| {
            listed(nodes.iter().map(|&node| self.run.overview.name(node)).collect())
        };
        let is_few = |nodes: &SortedSet<NodeId>| 2 * nodes.len() <= all.len();
        let problem = if logged.is_empty() {
            "nobody had it in the log by then".into()
        } else if is_few(&logged) {
            format!("only {} had it in the log by then", names(&logged))
        } else if synced.is_empty() {
            "no disk had synced it by then".into()
        } else if is_few(&synced) {
            format!("only {} had synced it by then", names(&synced))
        } else {
            return None;
        };
        Some(problem)
    }

    /// The last note of the node while it handled this request.
    pub fn noted(&self, request: RequestId) -> Option<(u64, &'a Note)> {
        let is_arrival = |it: &&Event| {
            it.node == Some(self.node) && matches!(it.fact, Fact::Requested(of) if of == request)
        };
        let arrived = self.before.iter().rev().find(is_arrival)?;
        let since = self.before.partition_point(|event| event.number < arrived.number);
        let is_same = |it: &&Event| (it.node, it.cause) == (arrived.node, arrived.cause);
        self.before[since..].iter().rev().filter(is_same).find_map(|event| match &event.fact {
            Fact::Note(note) => Some((event.number, &**note)),
            _ => None,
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
                    let mut own = owners.iter_mut().rev();
                    if let Some((.., until)) = own.find(|(owner, ..)| *owner == node) {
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
        let (name, from) = (self.run.overview.name(node), moment(from));
        Some(match until {
            Some(until) => format!("{name} owned its partition from {from} to {}", moment(until)),
            None => format!("{name} has owned its partition since {from}"),
        })
    }

    /// Describes the work that kept the node busy since the client sent its request.
    pub fn why_slow(&self, since: Instant) -> Option<String> {
        let meanwhile = || self.before.iter().filter(|event| event.at >= since);
        let is_sync = |it: &&Event| {
            let syncs = matches!(it.fact, Fact::Disk { action: DiskAction::Sync, error: None, .. });
            syncs && it.node == Some(self.node)
        };
        let appends = |it: &&Event| {
            it.node == Some(self.node) && matches!(it.fact, Fact::Claimed(Claim::Append { .. }))
        };
        let (syncs, entries) =
            (meanwhile().filter(is_sync).count(), meanwhile().filter(appends).count());
        if syncs >= SYNCS_MIN.max(entries) {
            return Some(format!(
                "meanwhile it synced its disk {syncs} times, though one sync could have served many entries"
            ));
        }
        let noted = meanwhile().filter_map(|event| match &event.fact {
            Fact::Note(note) if event.node == Some(self.node) => {
                Some(self.run.with_names(&note.to_string()))
            }
            _ => None,
        });
        let noted: Vec<String> = noted.collect();
        let first = noted.first()?;
        let more = if noted.len() > 1 {
            format!(" (the first of {} decisions)", noted.len())
        } else {
            String::new()
        };
        Some(format!("meanwhile it {first}{more}"))
    }
}

/// The log, the index and the digest of the entry with this request.
pub(super) fn entry(run: &RunReport, request: RequestId) -> Option<(GroupId, LogIndex, u64)> {
    let applied = run.recording.trace.iter().find_map(|event| match event.fact {
        Fact::Claimed(Claim::Apply { index, digest, request: Some(of) }) if of == request => {
            Some((event.group, index, digest))
        }
        _ => None,
    });
    applied.or_else(|| {
        let is_arrival = |it: &&Event| matches!(it.fact, Fact::Requested(of) if of == request);
        run.recording.trace.iter().filter(is_arrival).find_map(|arrived| {
            let since = run.recording.trace.partition_point(|event| event.number < arrived.number);
            run.recording.trace[since..].iter().find_map(|event| match event.fact {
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
