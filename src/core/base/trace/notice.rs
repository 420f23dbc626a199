//! The events of a run with real servers that may hide a bug, though they break no promise.
//!
//! elara restarts a client that hangs and a server that exits, so all answers may be correct
//! despite a bug. Therefore each report lists these events, and a scenario can forbid them.

use crate::history::Phase;
use crate::node::incident::IncidentKind;
use crate::primitives::ids::NodeId;
use crate::primitives::notice::NoticeKind;
use crate::primitives::sorted::SortedSet;
use crate::trace::{Event, Fact, InterventionResult, Stop};

/// Finds the notices among the events of the classes `FAULTS` and `HISTORY`.
#[derive(Debug, Default)]
pub struct NoticeReader {
    /// The current pauses of servers. A pause of one process or thread has the number of its
    /// fault's event; a pause of the whole server has `None`.
    paused: SortedSet<(NodeId, Option<u64>)>,
    /// The servers that were asked to stop, and have been able to run ever since.
    stopping: SortedSet<NodeId>,
}

impl NoticeReader {
    /// Observes an event. Returns a kind and a reason if it is a notice: an event that breaks no
    /// guarantee but may hide a bug, such as a server that exits. Pauses are tracked because a
    /// paused server cannot be blamed for ignoring its stop signal.
    pub fn read<'a>(&mut self, event: &'a Event) -> Option<(NoticeKind, &'a str)> {
        match (&event.fact, event.node) {
            (Fact::Intervened(result), Some(node)) if result.is_pause() => {
                // A fault has paused one process or thread. The release will have the same cause.
                self.paused.insert((node, Some(event.cause)));
                self.stopping.remove(&node);
            }
            (Fact::Paused, Some(node)) => {
                self.paused.insert((node, None));
                self.stopping.remove(&node);
            }
            (Fact::Resumed, Some(node)) => _ = self.paused.remove(&(node, None)),
            (Fact::Intervened(InterventionResult::Released(_)), Some(node)) => {
                self.paused.remove(&(node, Some(event.cause)));
            }
            (Fact::Started { .. }, Some(node)) => {
                self.paused.retain(|(server, _)| *server != node);
                self.stopping.remove(&node);
            }
            (Fact::StopRequested, Some(node)) if !self.is_paused(node) => {
                self.stopping.insert(node);
            }

            (Fact::Stopped(Stop::Killed), Some(node)) if self.stopping.contains(&node) => {
                return Some((
                    NoticeKind::IgnoredSignal,
                    "it was killed before its grace was over",
                ));
            }
            (Fact::Stopped(Stop::Exit(why)), _) => return Some((NoticeKind::Exit, why)),
            (Fact::History(ended), _) if ended.phase == Phase::Info => {
                return Some((NoticeKind::UnknownResult, ended.reason));
            }
            (Fact::Incident(incident), node) => {
                let kind = match incident.kind {
                    IncidentKind::Exception => NoticeKind::UncaughtException,
                    IncidentKind::RetriedCheck => NoticeKind::RetriedCheck,
                    IncidentKind::Killed => NoticeKind::KilledClient,
                    // Taking the server out of `stopping` keeps the kill that follows from being
                    // reported a second time.
                    IncidentKind::Overdue if self.stopping.remove(&node?) => {
                        NoticeKind::IgnoredSignal
                    }
                    // Only a client's exit counts here. A server's exit is reported by `Stopped`.
                    IncidentKind::Exit if node.is_none() => NoticeKind::Exit,
                    _ => return None,
                };
                return Some((kind, &incident.text));
            }
            _ => {}
        }
        None
    }

    fn is_paused(&self, node: NodeId) -> bool {
        self.paused.iter().any(|(server, _)| *server == node)
    }
}
