//! The subject of a violation: log entries, instances of consensus, or requests of clients.

use elara_base::claim::Claim;
use elara_base::claim::agreement::Agreement;
use elara_base::primitives::ids::{GroupId, LogIndex, RequestId};
use elara_base::trace::index::TraceIndex;
use elara_run::report::{Event, Fact, Violation};

use crate::answers::log_entry_of;

/// The subject of an event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Subject {
    Request(RequestId),
    /// The first and the last of several entries of a log. An instance of consensus counts as the entry with its number.
    Entries(GroupId, LogIndex, LogIndex),
}

/// The subjects of violations: those of their first request, or else those of their evidence.
#[derive(Default)]
pub(super) struct Subjects(Vec<Subject>);

impl Subjects {
    pub fn add(&mut self, index: &TraceIndex<'_>, violation: &Violation) {
        if let Some(request) = violation.requests.first() {
            let entry = log_entry_of(index, *request);
            self.0.extend(entry.map(|it| Subject::Entries(it.event.group, it.index, it.index)));
            self.0.push(Subject::Request(*request));
        } else {
            let events = violation.evidence.iter().filter_map(|fact| index.event(fact.event?));
            self.0.extend(events.filter_map(|event| subject(index, event)));
        }
    }

    pub fn contain(&self, other: Subject) -> bool {
        self.0.iter().any(|subject| match (*subject, other) {
            (Subject::Entries(log, first, last), Subject::Entries(other_log, from, to)) => {
                log == other_log && first <= to && from <= last
            }
            _ => *subject == other,
        })
    }

    /// The subject of one of these events that is among the subjects.
    pub fn shared_with(&self, index: &TraceIndex<'_>, events: &[u64]) -> Option<Subject> {
        let events = events.iter().filter_map(|event| index.event(*event));
        events.filter_map(|event| subject(index, event)).find(|other| self.contain(*other))
    }
}

fn subject(trace: &TraceIndex<'_>, event: &Event) -> Option<Subject> {
    let entry = |index| Some(Subject::Entries(event.group, index, index));
    match &event.fact {
        Fact::History(history) => Some(Subject::Request(history.request)),
        Fact::Claimed(
            Claim::Append { index, .. }
            | Claim::Apply { index, .. }
            | Claim::Commit { index }
            | Claim::Shown { index, .. },
        ) => entry(*index),
        Fact::Claimed(Claim::Truncate { from }) => {
            Some(Subject::Entries(event.group, *from, LogIndex(u64::MAX)))
        }
        Fact::Claimed(Claim::Agreement(
            Agreement::Proposed { instance, .. }
            | Agreement::Accepted { instance, .. }
            | Agreement::Chosen { instance, .. },
        )) => entry(LogIndex(*instance)),
        _ => trace.handler_of(event).iter().find_map(|other| match other.fact {
            Fact::Requested(request) => Some(Subject::Request(request)),
            _ => None,
        }),
    }
}
