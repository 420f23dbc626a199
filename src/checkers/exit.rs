//! The checker of the ends of programs, which every run of programs or async services has.
//!
//! A node must never end. A server may, since its supervisor starts it again. But it must not
//! crash, and after the faults it must not keep ending until the limit `recovery`. The recovery
//! phase goes on until each server has been up for a while.

use std::time::Duration;

use elara_base::node::incident::{Incident, IncidentKind};
use elara_base::primitives::ids::NodeId;
use elara_base::primitives::sorted::SortedMap;
use elara_base::primitives::text::Text;
use elara_base::primitives::time::Instant;
use elara_base::trace::{Event, Fact, Interest, Milestone, Stop};

use crate::incidents::DamagedDisks;
use crate::{Awaited, Checker, Property, RecoveryPhase, Verdict, Violation, ViolationKind, When};

/// A server that ends within this time has not got beyond its start.
pub const START_MAX: Duration = Duration::from_secs(5);

/// A server that has run for less than this time at the end of a run may be about to end again.
const JUST_STARTED: Duration = Duration::from_secs(1);

/// The number of ends in a row from which a server counts as one that keeps ending.
const ENDS_MIN: u32 = 3;

/// Checks that no program ends.
#[derive(Debug, Default)]
pub struct ExitChecker {
    /// Whether the programs are servers, and not nodes.
    is_supervised: bool,
    damaged: DamagedDisks,
    recovery: RecoveryPhase,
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
    /// Its latest ends in a row.
    row: Option<ExitRow>,
}

/// Exits of a server that have followed each other.
#[derive(Debug)]
struct ExitRow {
    count: u32,
    last: Event,
    reason: Incident,
}

impl Ends {
    /// Whether it has run for long enough to count as recovered. A server that takes a while to
    /// fail has not recovered until it has run for longer.
    fn is_stable(&self, now: Instant) -> bool {
        let time_to_fail = match self.row {
            None => Duration::ZERO,
            Some(ExitRow { count: 1, .. }) => START_MAX,
            Some(_) => self.lifetime,
        };
        self.is_up && time_to_fail + JUST_STARTED <= now.since(self.started_at)
    }
}

impl ExitChecker {
    /// The checker for servers, which a supervisor restarts.
    #[must_use]
    pub fn of_servers() -> Self {
        Self { is_supervised: true, ..Self::default() }
    }

    fn on_end(&mut self, node: NodeId, event: &Event) -> Result<(), Violation> {
        let ends = self.nodes.entry(node).or_default();
        ends.is_up = false;
        let earlier = ends.row.take().map_or(0, |row| row.count);
        let Some(reason) = ends.incident.take() else { return Ok(()) };

        if reason.kind != IncidentKind::Exit || !self.is_supervised {
            let message = Text::from(format!("the program of {node} ended: ")).quote(&reason.text);
            let violation = Violation::new(event.at, message).because(event);
            return Err(self.damaged.mark(violation.with_signature(reason.signature), reason.kind));
        }
        ends.lifetime = event.at.since(ends.started_at);
        ends.row = Some(ExitRow { count: earlier + 1, last: event.clone(), reason });
        Ok(())
    }

    /// The servers that should be up, and have not shown that they stay up.
    fn unstable(&self, now: Instant) -> impl Iterator<Item = (NodeId, &Ends)> {
        let core = self.recovery.health().core();
        let servers = self.nodes.iter().map(|(node, ends)| (*node, ends));
        servers.filter(move |(node, ends)| {
            self.is_supervised
                && core.is_none_or(|core| core.contains(node))
                && !ends.is_stable(now)
        })
    }

    fn check_at_limit(&self, now: Instant) -> Result<(), Violation> {
        let began = self.recovery.phase_began();
        let looping = self.unstable(now).filter_map(|(node, ends)| {
            let row = ends.row.as_ref()?;
            (row.count >= ENDS_MIN && began <= Some(row.last.at)).then_some((node, ends, row))
        });
        // A damaged disk is an excuse, which must not hide a server that has none.
        let worst = looping.min_by_key(|(node, ..)| self.damaged.contains(*node));
        let Some((node, ends, ExitRow { last, reason, .. })) = worst else { return Ok(()) };

        let problem = if ends.lifetime < START_MAX { "refuses to start" } else { "keeps ending" };
        let message = Text::from(format!("{node} {problem}{}: ", ends.after)).quote(&reason.text);
        let violation = Violation {
            ends_run: true,
            // It may only lack another server.
            kind: ViolationKind::Either,
            ..Violation::new(last.at, message).because(last)
        };
        let violation = violation.with_signature(format!("{problem}: {}", reason.signature));
        Err(self.damaged.mark(violation, reason.kind))
    }
}

impl Checker for ExitChecker {
    fn property(&self) -> Property {
        Property {
            about: "No program crashes. A node never ends; a server may, but not again and again \
                after the faults.",
            relies_on_disks: false,
            ..Property::new("exit", When::Always)
        }
    }

    fn interest(&self) -> Interest {
        Interest::FAULTS
    }

    fn observe(&mut self, event: &Event) -> Result<(), Violation> {
        self.recovery.observe(event);
        if matches!(event.fact, Fact::Recovery(Milestone::LimitPassed)) {
            return self.check_at_limit(event.at);
        }
        if self.is_supervised {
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
            Fact::Stopped(_) if ends.row.as_ref().is_some_and(|row| row.count > 1) => {}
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

    fn awaits(&self, now: Instant) -> Option<Awaited> {
        self.unstable(now).next().map(|_| Awaited::Nodes)
    }

    fn finish(&mut self, end: Instant) -> Verdict {
        for (node, ends) in self.unstable(end) {
            if let Some(ExitRow { count: count @ 2.., reason, .. }) = &ends.row
                && !self.damaged.contains(node)
            {
                return Verdict::Unknown(format!(
                    "{node} has ended {count} times in a row: {:?}; raise `recovery` to see \
                     whether it recovers",
                    reason.text
                ));
            }
        }
        Verdict::ok_if(!self.nodes.is_empty(), "no program was started")
    }
}
