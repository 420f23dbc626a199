//! The checker of the ends of programs, which every run of programs or async services has.
//!
//! A node must never end. A server may, since its supervisor starts it again. But it must not
//! crash, and after the faults it must not keep ending for all the time that the scenario allows
//! for a recovery.

use std::time::Duration;

use elara_base::node::incident::{Incident, IncidentKind};
use elara_base::primitives::ids::NodeId;
use elara_base::primitives::sorted::SortedMap;
use elara_base::primitives::text::Text;
use elara_base::primitives::time::Instant;
use elara_base::trace::{Event, Fact, Interest, Stage, Stop};

use crate::incidents::DamagedDisks;
use crate::{Category, Checker, Property, Severity, Verdict, Violation, ViolationKind, When};

/// A server that ends within this time has not got beyond its start.
pub const START_MAX: Duration = Duration::from_secs(5);

/// A server that has run for less than this time at the end of a run may be about to end again.
const JUST_STARTED: Duration = Duration::from_secs(1);

/// The number of ends in a row from which a server counts as one that keeps ending.
const ENDS_MIN: u32 = 3;

/// Checks that no program ends.
#[derive(Debug, Default)]
pub struct ExitChecker {
    /// The time in which servers must recover; `None` if the programs are nodes.
    recovery: Option<Duration>,
    damaged: DamagedDisks,
    quiet_since: Option<Instant>,
    nodes: SortedMap<NodeId, Ends>,
}

/// The ends of one node.
#[derive(Debug, Default)]
struct Ends {
    started_at: Instant,
    is_up: bool,
    /// How long it ran before its latest end.
    lifetime: Duration,
    /// The reason for the stop that comes next.
    incident: Option<Incident>,
    /// The last fault that has stopped it, as a phrase.
    after: &'static str,
    /// The number of its latest ends in a row, the time of the first, and the reason for the last.
    row: Option<(u32, Instant, String)>,
}

impl ExitChecker {
    /// The checker for servers that must recover from the faults within this time.
    #[must_use]
    pub fn of_servers(recovery: Duration) -> Self {
        Self { recovery: Some(recovery), ..Self::default() }
    }

    fn on_end(&mut self, node: NodeId, event: &Event) -> Result<(), Violation> {
        let ends = self.nodes.entry(node).or_default();
        ends.is_up = false;
        let earlier = ends.row.take();
        let Some(Incident { kind, text, signature, .. }) = ends.incident.take() else {
            return Ok(());
        };
        let violation =
            |words: String| Violation::new(event.at, Text::from(words).quote(&text)).because(event);
        let (IncidentKind::Exit, Some(recovery)) = (kind, self.recovery) else {
            let message = format!("the program of {node} ended: ");
            return Err(self.damaged.mark(violation(message).with_signature(signature), kind));
        };
        let lifetime = event.at.since(ends.started_at);
        ends.lifetime = lifetime;
        let earlier = earlier.filter(|_| lifetime < recovery);
        let (count, since) = earlier.map_or((1, event.at), |(count, since, _)| (count + 1, since));
        ends.row = Some((count, since, text.clone()));
        let is_late = self.quiet_since.is_some_and(|quiet| quiet.max(since) + recovery <= event.at);
        if count < ENDS_MIN || !is_late {
            return Ok(());
        }
        let problem = if lifetime < START_MAX { "refuses to start" } else { "keeps ending" };
        let violation = violation(format!("{node} {problem}{}: ", ends.after));
        let violation = Violation {
            ends_run: true,
            // It may only lack another server.
            kind: ViolationKind::Either,
            ..violation.with_signature(format!("{problem}: {signature}"))
        };
        Err(self.damaged.mark(violation, kind))
    }
}

impl Checker for ExitChecker {
    fn property(&self) -> Property {
        Property {
            name: "exit",
            about: "No program crashes. A node never ends; a server may, but not again and again \
                after the faults.",
            when: When::Always,
            severity: Severity::InternalRule,
            relies_on_disks: false,
            needs_final_reads: false,
            is_required: true,
            category: Category::Correctness,
        }
    }

    fn interest(&self) -> Interest {
        Interest::FAULTS
    }

    fn observe(&mut self, event: &Event) -> Result<(), Violation> {
        if matches!(event.fact, Fact::PhaseBegan(Stage::Quiet)) {
            self.quiet_since = Some(event.at);
        }
        if self.recovery.is_some() {
            self.damaged.observe(event);
        }
        let Some(node) = event.node else { return Ok(()) };
        let ends = self.nodes.entry(node).or_default();
        match &event.fact {
            Fact::Started { .. } => {
                (ends.started_at, ends.is_up, ends.incident) = (event.at, true, None);
            }
            Fact::Incident(incident)
                if matches!(incident.kind, IncidentKind::Crash | IncidentKind::Exit) =>
            {
                ends.incident = Some((**incident).clone());
            }
            Fact::Stopped(Stop::Exit(_)) => return self.on_end(node, event),
            // A later fault cannot be the reason for ends that have begun before it.
            Fact::Stopped(_) if ends.row.as_ref().is_some_and(|row| row.0 > 1) => {}
            Fact::Stopped(Stop::PowerFailure) => ends.after = " after a power failure",
            Fact::Upgraded(_) => ends.after = " after a change of its version",
            Fact::Stopped(Stop::Crash | Stop::Killed) if ends.after.is_empty() => {
                ends.after = " after it was killed";
            }
            _ => {}
        }
        Ok(())
    }

    fn can_continue(&self) -> bool {
        true
    }

    fn finish(&mut self, end: Instant) -> Verdict {
        for (node, Ends { started_at, is_up, row, lifetime, .. }) in &self.nodes {
            // A server that takes a while to fail has not recovered until it has run for longer.
            if let Some((count @ 2.., _, reason)) = row
                && self.quiet_since.is_some()
                && !self.damaged.contains(*node)
                && (!is_up || end.since(*started_at) < (*lifetime).min(START_MAX) + JUST_STARTED)
            {
                return Verdict::Unknown(format!(
                    "{node} has ended {count} times in a row: {reason:?}; raise `quiet` to see \
                     whether it recovers"
                ));
            }
        }
        Verdict::ok_if(!self.nodes.is_empty(), "no program was started")
    }
}
