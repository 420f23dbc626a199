//! The parts that the checkers of incidents share: the excuse of a damaged disk, and the form of a violation.

use elara_base::node::incident::Incident;
use elara_base::primitives::ids::NodeId;
use elara_base::primitives::sorted::SortedSet;
use elara_base::primitives::text::Text;
use elara_base::trace::{Event, Fact};
use elara_checkers::Violation;

/// The nodes from whose disks a fault may have taken durable data. To give up is a correct reaction to that.
#[derive(Debug, Default)]
pub(crate) struct DamagedDisks(SortedSet<NodeId>);

impl DamagedDisks {
    /// Observes an event. Returns its incident, unless a damaged disk excuses it.
    pub fn unexcused<'a>(&mut self, event: &'a Event) -> Option<&'a Incident> {
        match &event.fact {
            Fact::DiskSuspect | Fact::Wiped | Fact::Restored(_) | Fact::Damaged(_) => {
                self.0.extend(event.node);
            }
            Fact::Incident(incident) if event.node.is_none_or(|node| !self.0.contains(&node)) => {
                return Some(incident);
            }
            _ => {}
        }
        None
    }
}

/// The violation that consists of this incident alone.
pub(crate) fn violation(event: &Event, incident: &Incident) -> Violation {
    let node = event.node.map(|node| node.to_string());
    let actor = node.or(incident.client.map(|it| it.to_string())).expect("a program has a machine");
    let message = Text::from(actor).then(" ").quote(event.fact.to_string());
    let violation = Violation::new(event.at, message);
    violation.because(event).with_signature(&incident.signature)
}
