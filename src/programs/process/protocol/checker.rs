//! The checker of the protocol.

use std::time::Duration;

use elara_base::node::incident::{Incident, IncidentKind};
use elara_base::primitives::ids::NodeId;
use elara_base::primitives::sorted::{SortedMap, SortedSet};
use elara_base::primitives::text::Text;
use elara_base::primitives::time::Instant;
use elara_base::trace::{Event, Fact, Interest};
use elara_base::words::format_duration;
use elara_checkers::{
    Awaited, Checker, Evidence, Property, RecoveryPhase, Verdict, Violation, When,
};

/// The coverage points from which the checker learns what happens outside of the network.
pub(crate) const INIT_SENT: &str = "setup.init-sent";
pub(crate) const TOPOLOGY_SENT: &str = "setup.topology-sent";
pub(crate) const SETUP_ANSWERED: &str = "setup.answered";

/// A request that a program must answer before it gets those of clients.
#[derive(Clone, Copy, Debug)]
struct SetupRequest {
    kind: &'static str,
    /// The coverage point that shows that it was sent.
    sent: &'static str,
    /// Maelstrom's time limit for the answer.
    limit: Duration,
}

const SETUP: [SetupRequest; 2] = [
    SetupRequest { kind: "init", sent: INIT_SENT, limit: Duration::from_secs(10) },
    SetupRequest { kind: "topology", sent: TOPOLOGY_SENT, limit: Duration::from_secs(5) },
];

/// Checks that programs answer the requests of the setup, write only messages, and that their
/// replies fit the schemas.
#[derive(Debug, Default)]
pub struct WellFormed {
    /// The request of the setup that each node has not answered, and when it was sent.
    unanswered: SortedMap<NodeId, (SetupRequest, Instant)>,
    /// The error texts that clients get in place of malformed replies. The violation is reported
    /// when such a text appears in the history.
    malformed: SortedSet<String>,
    /// The output for which a node is about to be stopped.
    unreadable: SortedMap<NodeId, Incident>,
    recovery: RecoveryPhase,
    has_answered: bool,
}

impl WellFormed {
    /// Client programs get no `init`, so with them the checker is not vacuous without an answer.
    pub(crate) fn new(has_client_programs: bool) -> Self {
        Self { has_answered: has_client_programs, ..Self::default() }
    }

    /// Fails if a node has left a request of the setup unanswered for too long by `now`.
    fn check_time_limit(&self, node: NodeId, now: Instant) -> Result<(), Violation> {
        let Some(&(SetupRequest { kind, limit, .. }, since)) = self.unanswered.get(&node) else {
            return Ok(());
        };
        // A program may need its disk or its peers for the answer, so only time without faults
        // counts.
        if self.recovery.longest_without_faults(node, since..now) < limit {
            return Ok(());
        }

        let message = format!("{node} did not answer `{kind}` within {}", format_duration(limit));
        // Date it from the request, because the timeouts of clients are only its consequences.
        Err(Violation::new(since, message)
            .with_signature(format!("no answer to `{kind}`"))
            .because(Evidence::at(since, node, format_args!("gets `{kind}`"))))
    }
}

impl Checker for WellFormed {
    fn property(&self) -> Property {
        Property {
            about: "Programs answer the requests of the set-up, and each reply has the fields of \
                its function.",
            relies_on_disks: false,
            ..Property::new("protocol", When::Always)
        }
    }

    fn interest(&self) -> Interest {
        Interest::HISTORY.and(Interest::FAULTS).and(Interest::OTHER)
    }

    fn observe(&mut self, event: &Event) -> Result<(), Violation> {
        // A later crash does not make up for a limit that has passed.
        let in_time = match (&event.fact, event.node) {
            (Fact::Stopped(_), Some(node)) => self.check_time_limit(node, event.at),
            _ => Ok(()),
        };

        self.recovery.observe(event);
        match (&event.fact, event.node) {
            (Fact::History(history), _) if self.malformed.contains(history.reason) => {
                let message =
                    Text::from(format!("{} got a ", history.actor())).quote(history.reason);
                return Err(Violation::new(event.at, message)
                    .with_signature("a malformed reply")
                    .because(event)
                    .about(history.request));
            }
            (Fact::Covered(SETUP_ANSWERED), Some(node)) => {
                self.has_answered = true;
                self.unanswered.remove(&node);
            }
            (Fact::Covered(point), Some(node)) => {
                if let Some(&request) = SETUP.iter().find(|request| request.sent == *point) {
                    self.unanswered.insert(node, (request, event.at));
                }
            }
            (Fact::Incident(incident), _) if incident.kind == IncidentKind::Malformed => {
                self.malformed.insert(incident.text.clone());
            }
            (Fact::Incident(incident), Some(node)) if incident.kind == IncidentKind::Unreadable => {
                self.unreadable.insert(node, (**incident).clone());
            }
            (Fact::Stopped(_), Some(node)) => {
                self.unanswered.remove(&node);
                if let Some(Incident { text, signature, .. }) = self.unreadable.remove(&node) {
                    let message = Text::from(format!("{node} ")).quote(text);
                    return Err(Violation::new(event.at, message)
                        .with_signature(signature)
                        .because(event));
                }
            }
            _ => {}
        }
        in_time
    }

    fn can_continue(&self) -> bool {
        true
    }

    fn awaits(&self, _: Instant) -> Option<Awaited> {
        (!self.unanswered.is_empty()).then_some(Awaited::Nodes)
    }

    fn finish(&mut self, end: Instant) -> Verdict {
        for node in self.unanswered.keys() {
            if let Err(violation) = self.check_time_limit(*node, end) {
                return Verdict::Violation(violation);
            }
        }
        Verdict::ok_if(self.has_answered, "no program answered `init`")
    }
}
