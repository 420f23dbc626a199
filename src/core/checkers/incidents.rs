//! The parts that the checkers of incidents share: the damaged disks, and the form of a violation.

use elara_base::node::incident::{Incident, IncidentKind};
use elara_base::primitives::ids::NodeId;
use elara_base::primitives::sorted::SortedSet;
use elara_base::primitives::text::Text;
use elara_base::trace::{Event, Fact};

use crate::{DamagedNode, Violation};

/// The nodes whose disks may have lost durable data in a fault. It is correct for such a node to
/// stop.
#[derive(Debug, Default)]
pub struct DamagedDisks(SortedSet<NodeId>);

impl DamagedDisks {
    /// Observes an event, and returns its incident.
    pub fn observe<'a>(&mut self, event: &'a Event) -> Option<&'a Incident> {
        match &event.fact {
            Fact::DiskSuspect | Fact::Wiped => self.0.extend(event.node),
            Fact::Incident(incident) => return Some(incident),
            _ => {}
        }
        None
    }

    /// Whether this node's disk is damaged.
    #[must_use]
    pub fn contains(&self, node: NodeId) -> bool {
        self.0.contains(&node)
    }

    /// Marks the violation if it is the failure of a node with a damaged disk. It then does not end
    /// the run, since it may be excused.
    #[must_use]
    pub fn mark(&self, violation: Violation, kind: IncidentKind) -> Violation {
        let Some(node) = violation.failed_node() else { return violation };
        if !self.contains(node) {
            return violation;
        }

        let damaged = Some(DamagedNode { node, has_crashed: kind == IncidentKind::Crash });
        Violation { damaged, ends_run: false, ..violation }
    }
}

/// The violation that consists of this incident alone.
#[must_use]
pub fn violation(event: &Event, incident: &Incident) -> Violation {
    let node = event.node.map(|node| node.to_string());
    let client = incident.client.map(|client| client.to_string());
    let actor = node.or(client).expect("a program has a machine");

    let message = Text::from(actor).then(" ").quote(event.fact.to_string());
    let violation = Violation::new(event.at, message);
    violation.because(event).with_signature(&incident.signature)
}
