//! The subject of a violation: log entries, instances of consensus, or requests of clients.

use crate::claim::Claim;
use crate::claim::agreement::Agreement;
use crate::kernel::ids::{GroupId, LogIndex, RequestId};
use crate::run::report::{Fact, RunReport, ViolationReport};
use crate::story::answers::log_entry_of;

/// The subject of an event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Subject {
    Request(RequestId),
    /// The first and the last of several entries of a log.
    Entries(GroupId, LogIndex, LogIndex),
    Instance(GroupId, u64),
}

impl Subject {
    fn overlaps(self, other: Self) -> bool {
        match (self, other) {
            (Self::Entries(log, first, last), Self::Entries(other_log, from, to)) => {
                log == other_log && first <= to && from <= last
            }
            _ => self == other,
        }
    }
}

/// The subjects of a violation: those of its first request, or else those of its evidence.
pub(super) struct Subjects<'a> {
    run: &'a RunReport,
    subjects: Vec<Subject>,
}

impl<'a> Subjects<'a> {
    pub fn new(run: &'a RunReport, violation: &ViolationReport) -> Self {
        let found = &violation.found;
        let subjects = if let Some(request) = found.requests.first() {
            let entry = log_entry_of(run, *request);
            let entry = entry.map(|(group, index, _)| Subject::Entries(group, index, index));
            entry.into_iter().chain([Subject::Request(*request)]).collect()
        } else {
            let events = found.evidence.iter().filter_map(|fact| fact.event);
            events.filter_map(|event| subject(run, event)).collect()
        };
        Self { run, subjects }
    }

    /// Whether one of these events is about a subject of the violation.
    pub fn overlaps(&self, events: &[u64]) -> bool {
        let mut others = events.iter().filter_map(|event| subject(self.run, *event));
        others.any(|other| self.subjects.iter().any(|subject| subject.overlaps(other)))
    }
}

fn subject(run: &RunReport, event: u64) -> Option<Subject> {
    let event = run.recording.event(event)?;
    let group = event.group;
    let claim = match &event.fact {
        Fact::Claimed(claim) => claim,
        Fact::History(history) => return Some(Subject::Request(history.request)),
        Fact::Requested(request) => return Some(Subject::Request(*request)),
        _ => return None,
    };
    match *claim {
        Claim::Append { index, .. } | Claim::Apply { index, .. } | Claim::Commit { index } => {
            Some(Subject::Entries(group, index, index))
        }
        Claim::Truncate { from } => Some(Subject::Entries(group, from, LogIndex(u64::MAX))),
        Claim::Agreement(
            Agreement::Proposed { instance, .. }
            | Agreement::Accepted { instance, .. }
            | Agreement::Chosen { instance, .. },
        ) => Some(Subject::Instance(group, instance)),
        _ => None,
    }
}
