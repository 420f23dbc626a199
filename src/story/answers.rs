//! Explains why an answer to a client was stale or slow.

use elara_base::claim::agreement::Agreement;
use elara_base::claim::ownership::Ownership;
use elara_base::claim::{Claim, Role};
use elara_base::primitives::ids::{Generation, LogIndex, NodeId, RequestId};
use elara_base::primitives::sorted::SortedSet;
use elara_base::trace::Interest;
use elara_base::trace::index::{EntryOrigin, TraceIndex, TracedOperation};
use elara_run::report::{Event, Fact, Note, NoteKind};
use elara_simulation::world::fault::Fault;

use crate::inquiry::{Inquiry, is_sync};
use crate::{StepSeverity, StoryStep, format_time};

/// The syncs during a request are mentioned if there are at least this many, and at least one per appended entry.
const SYNCS_MIN: usize = 5;

/// A log entry, and a claim that shows it.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct LoggedEntry<'a> {
    pub event: &'a Event,
    pub index: LogIndex,
    pub digest: u64,
}

impl<'a> LoggedEntry<'a> {
    /// The entry that a claim is about. An instance of Paxos counts as the index with its number.
    pub const fn of(event: &'a Event) -> Option<Self> {
        match event.fact {
            Fact::Claimed(
                Claim::Append { index, digest, .. }
                | Claim::Apply { index, digest, .. }
                | Claim::Shown { index, digest, .. },
            ) => Some(Self { event, index, digest }),
            Fact::Claimed(Claim::Agreement(
                Agreement::Proposed { instance, value }
                | Agreement::Accepted { instance, value, .. }
                | Agreement::Chosen { instance, value },
            )) => Some(Self { event, index: LogIndex(instance), digest: value }),
            _ => None,
        }
    }

    /// Whether both are one entry. Two leaders may append the same request at the same index.
    pub fn is_same_as(self, other: Self) -> bool {
        let generation = |it: Self| match it.event.fact {
            Fact::Claimed(Claim::Append { generation, .. }) => Some(generation),
            _ => None,
        };
        (self.index, self.digest) == (other.index, other.digest)
            && generation(self).zip(generation(other)).is_none_or(|(one, other)| one == other)
    }

    /// All claims about it, in order.
    pub fn claims(self, index: &TraceIndex<'a>) -> Vec<&'a Event> {
        let mut claims = index.claims_about(self.digest);
        claims.retain(|it| {
            it.group == self.event.group && Self::of(it).is_some_and(|it| it.is_same_as(self))
        });
        claims
    }

    /// Whether a node has appended it at an index at which its author has not.
    pub fn is_misplaced(self, index: &TraceIndex<'a>) -> bool {
        let made = self.first(index).event;
        let place = |event: &Event| match event.fact {
            Fact::Claimed(Claim::Append { generation, index, .. }) => {
                Some(((event.group, generation), index))
            }
            _ => None,
        };
        let (own, others): (Vec<&Event>, Vec<_>) =
            index.claims_about(self.digest).into_iter().partition(|it| it.node == made.node);
        others.into_iter().filter_map(place).any(|other| {
            place(made).is_some_and(|it| it.0 == other.0)
                && own.iter().all(|it| place(it) != Some(other))
        })
    }

    /// The distance of an appended entry from the index at which its author has it.
    pub fn shift(self, index: &TraceIndex<'a>) -> Option<i64> {
        let place = |event: &Event| match event.fact {
            Fact::Claimed(Claim::Append { generation, index, .. }) => {
                Some(((event.group, generation), index.0 as i64))
            }
            _ => None,
        };
        let (log, own) = place(self.event)?;
        let mut copies = index.claims_about(self.digest).into_iter().filter_map(place);
        copies.find(|it| it.0 == log).map(|(_, original)| own - original)
    }

    /// The same entry, with the claim of the node that has made it.
    pub fn first(self, index: &TraceIndex<'a>) -> Self {
        // Only the claim of an append says in which generation it was made.
        let own = self.claims(index).into_iter().rfind(|it| {
            it.node == self.event.node
                && it.number <= self.event.number
                && it.fact.class() == Interest::ENTRIES
        });
        let own = Self { event: own.unwrap_or(self.event), ..self };
        Self { event: own.claims(index)[0], ..self }
    }
}

/// The entry in which a request was executed, or else the one that a node created for it.
pub(super) fn log_entry_of<'a>(
    index: &TraceIndex<'a>,
    request: RequestId,
) -> Option<LoggedEntry<'a>> {
    let is_own = |entry: &LoggedEntry<'_>| {
        index.origin_of(entry.digest) == Some(EntryOrigin::Request(request))
    };
    // A request that was retried may have several entries. Its answer is about the last one by then.
    let end = index.operation(request).and_then(|it| it.end);
    let answer = end.and_then(|(end, _)| index.event(index.event(end.cause)?.cause));
    let applications = index.applications(request);
    let answered = applications
        .iter()
        .rfind(|it| answer.is_some_and(|sent| it.node == sent.node && it.at <= sent.at));
    answered.or(applications.first()).and_then(|it| LoggedEntry::of(it)).or_else(|| {
        let effects = index.arrivals(request).into_iter().rev().flat_map(|it| index.handler_of(it));
        effects.filter_map(LoggedEntry::of).find(is_own)
    })
}

/// The entry whose index an answer gives as the version of its node's state.
fn entry_of_version<'a>(
    inquiry: &Inquiry<'a>,
    operation: &TracedOperation<'_>,
) -> Option<LoggedEntry<'a>> {
    // An answer does not say to which of several logs its version belongs.
    let sent = inquiry.answer(operation).filter(|_| !inquiry.index.has_groups())?;
    let version = LogIndex(operation.succeeded()?.version);
    let own = inquiry.logs.iter().filter(|it| it.node == sent.node && it.at <= sent.at);
    own.filter_map(|it| LoggedEntry::of(it)).rfind(|it| it.index == version)
}

/// The entry that all later answers must reflect: that of an update, or the last that a read saw.
pub(super) fn required_entry<'a>(
    inquiry: &Inquiry<'a>,
    operation: &TracedOperation<'_>,
) -> Option<LoggedEntry<'a>> {
    log_entry_of(inquiry.index, operation.invoked.request)
        .or_else(|| entry_of_version(inquiry, operation))
}

/// An answer that a node sent to a client.
pub(super) struct ServedAnswer<'a> {
    inquiry: &'a Inquiry<'a>,
    operation: &'a TracedOperation<'a>,
    node: NodeId,
    /// The event in which the node sent it.
    sent: &'a Event,
}

impl<'a> ServedAnswer<'a> {
    /// The answer that ended an operation, if a node sent one. Real servers make no claims by which it could be explained.
    pub fn find(inquiry: &'a Inquiry<'a>, operation: &'a TracedOperation<'a>) -> Option<Self> {
        if inquiry.run.overview.has_servers {
            return None;
        }
        let sent = inquiry.answer(operation)?;
        Some(Self { inquiry, operation, node: sent.node?, sent })
    }

    pub const fn node(&self) -> NodeId {
        self.node
    }

    pub const fn sent(&self) -> &'a Event {
        self.sent
    }

    /// The events of the node between the invocation and the answer.
    fn meanwhile(&self) -> impl Iterator<Item = &'a Event> + Clone {
        let later = self.inquiry.index.after(self.operation.begin.number).iter();
        later.take_while(|it| it.number < self.sent.number).filter(|it| it.node == Some(self.node))
    }

    /// Whether the node has not heard from a majority of the voters since the invocation. Always `false` in a run with a
    /// reconfiguration or with several groups, because the voters are then unknown.
    fn lacks_quorum(&self) -> bool {
        let overview = &self.inquiry.run.overview;
        if self.inquiry.index.has_groups()
            || overview.faults.iter().any(|it| matches!(it.fault, Fault::Reconfigure { .. }))
        {
            return false;
        }
        let senders = self.meanwhile().filter_map(|event| match event.fact {
            Fact::Delivered { from, .. } => Some(NodeId(from.0)),
            _ => None,
        });
        let senders: SortedSet<NodeId> = senders.chain([self.node]).collect();
        2 * overview.voters.iter().filter(|voter| senders.contains(voter)).count()
            <= overview.voters.len()
    }

    /// Explains why the node did not know this write when it answered, if the trace shows that.
    pub fn explain_stale(&self, write: &TracedOperation<'_>, step: &mut StoryStep) {
        if self.explain_lag(write, step).is_some() {
            return;
        }
        let Some((event, note)) = self.last_note() else { return };
        let words = self.inquiry.words;
        step.text = format!("{}: it {}", step.text, words.resolve(&note.text));
        // The last event is the completion of the operation.
        step.events.insert(1, event.number);
        let own = (!note.contradicted_by.is_empty()).then(|| words.resolve(&note.contradicted_by));
        let owner = note.partition.and_then(|partition| self.other_owner(partition, step));
        let facts: Vec<String> = own.into_iter().chain(owner).collect();
        if !facts.is_empty() {
            step.contradict(facts.join(", and "), []);
            step.severity = StepSeverity::Major;
        }
    }

    /// Explains a stale answer of a node that had not applied the write; `None` if it had.
    fn explain_lag(&self, write: &TracedOperation<'_>, step: &mut StoryStep) -> Option<()> {
        let (inquiry, request) = (self.inquiry, write.invoked.request);
        let entry = required_entry(inquiry, write)?;
        let classes = Interest::ELECTIONS.and(Interest::APPLIED).and(Interest::ENTRIES);
        let claims = inquiry.index.select(classes, self.sent.number);
        let in_group = || claims.iter().rev().copied().filter(|it| it.group == entry.event.group);
        let own = || in_group().filter(|it| it.node == Some(self.node));
        // A node may apply entries before a snapshot of its own is done, so only one from another node moves it on.
        let (mut applied, mut ground) = (LogIndex(0), own().next()?);
        for event in own() {
            match event.fact {
                Fact::Claimed(Claim::Snapshot { index, .. }) if index > applied => {
                    (applied, ground) = (index, event);
                }
                Fact::Claimed(
                    Claim::Apply { index, .. } | Claim::Recovered { applied: index, .. },
                ) => {
                    (applied, ground) =
                        if index > applied { (index, event) } else { (applied, ground) };
                    break;
                }
                _ => {}
            }
        }
        if entry.index <= applied {
            return None;
        }
        let leadership = |event: &'a Event| match event.fact {
            Fact::Claimed(Claim::Role { generation, role, .. }) => {
                Some((role == Role::Leader).then_some((event, generation)))
            }
            _ => None,
        };
        if let Some(Some((elected, led))) = own().find_map(leadership)
            && let Some((newer, generation)) =
                in_group().filter_map(leadership).flatten().find(|(_, it)| *it > led)
        {
            let (name, other) = (inquiry.words.node(self.node), inquiry.words.node(newer.node?));
            let alone = if self.lacks_quorum() {
                ": it answers without hearing from a majority"
            } else {
                ""
            };
            let [generation, led] = [generation, led].map(|it| inquiry.words.generation(it));
            let fact = format!(
                "{other} has won {generation} by now, and {name} still believes that it leads {led}{alone}"
            );
            step.contradict(fact, [elected.number, newer.number]);
            step.severity = StepSeverity::Major;
            return Some(());
        }
        if !matches!(entry.event.fact, Fact::Claimed(Claim::Apply { .. })) {
            return None; // no node claims to have applied it, so this one may have done so
        }
        let of = if write.invoked.operation.is_read() { "the state of " } else { "" };
        let write = inquiry.words.request(request);
        let fact = format!(
            "it has applied its log through {applied} only, and {of}{write} is at {}",
            entry.index
        );
        step.contradict(fact, [ground.number, entry.event.number]);
        // If the write is lost, the answer is only a result of that. If other entries follow it, the node only lags.
        let is_replaced = inquiry.rival(entry).is_some();
        step.severity = if is_replaced { StepSeverity::None } else { StepSeverity::Minor };
        Some(())
    }

    /// The last note that the node wrote while it handled the request.
    fn last_note(&self) -> Option<(&'a Event, &'a Note)> {
        let index = self.inquiry.index;
        let mut arrivals = index.arrivals(self.operation.invoked.request).into_iter();
        let arrival =
            arrivals.rfind(|it| it.node == Some(self.node) && it.number < self.sent.number)?;
        index.handler_of(arrival).into_iter().rev().find_map(|event| match &event.fact {
            Fact::Note(note) if event.number < self.sent.number && note.state.is_none() => {
                Some((event, &**note))
            }
            _ => None,
        })
    }

    /// Another node that owned this partition while this node believed that it was the owner, as a clause.
    fn other_owner(&self, partition: u64, step: &mut StoryStep) -> Option<String> {
        // The claims of the owners, each with its epoch and with its end.
        let mut owners: Vec<(&Event, Generation, Option<&Event>)> = Vec::new();
        for event in self.inquiry.index.select(Interest::PROTOCOL_CLAIMS, self.sent.number) {
            match event.fact {
                Fact::Claimed(Claim::Ownership(Ownership::Owns { range, epoch }))
                    if range.contains(partition) =>
                {
                    owners.push((event, epoch, None));
                }
                Fact::Claimed(Claim::Ownership(Ownership::Disowns { range }))
                    if range.contains(partition) =>
                {
                    if let Some((.., until)) =
                        owners.iter_mut().rfind(|(from, ..)| from.node == event.node)
                    {
                        until.get_or_insert(event);
                    }
                }
                _ => {}
            }
        }
        let (own, own_epoch, _) =
            *owners.iter().rfind(|(from, ..)| from.node == Some(self.node))?;
        let (from, _, until) = owners.into_iter().rfind(|(from, epoch, until)| {
            from.node != own.node
                && *epoch >= own_epoch
                && until.is_none_or(|until| until.at > own.at)
        })?;
        step.grounds.extend(until.into_iter().chain([own, from]).map(|event| event.number));
        let (name, since) = (self.inquiry.words.node(from.node?), format_time(from.at));
        Some(match until {
            Some(until) => {
                format!("{name} owned its partition from {since} to {}", format_time(until.at))
            }
            None => format!("{name} took over its partition at {since}"),
        })
    }

    /// Describes the work that kept the node busy since the client sent its request.
    pub fn explain_slow(&self, step: &mut StoryStep) {
        let syncs: Vec<u64> =
            self.meanwhile().filter(|it| is_sync(it)).map(|it| it.number).collect();
        let entries = self
            .meanwhile()
            .filter(|it| matches!(it.fact, Fact::Claimed(Claim::Append { .. })))
            .count();
        let is_unbatched = (SYNCS_MIN.max(entries)..=2 * entries).contains(&syncs.len());
        if is_unbatched && !self.inquiry.is_of("progress") {
            step.text =
                format!("{}: meanwhile it synced its disk {} times", step.text, syncs.len());
            step.contradict("one fsync could have served many entries".into(), syncs);
            step.severity = StepSeverity::Minor;
            return;
        }
        let mut notes = self
            .meanwhile()
            .filter(|event| matches!(&event.fact, Fact::Note(note) if note.state.is_none() && note.kind != NoteKind::Members));
        if let Some(first) = notes.next() {
            let more = match notes.count() {
                0 => String::new(),
                count => format!(" (and {count} more)"),
            };
            step.text = format!(
                "{}: meanwhile it {}{more}",
                step.text,
                self.inquiry.words.sentence(first).clause
            );
            step.grounds.push(first.number);
        }
    }
}
