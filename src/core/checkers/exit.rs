//! Checks the exits of programs. Every run of programs or async services has this checker.
//!
//! A *server* is a program that a supervisor restarts; any other program is a *node* here.
//!
//! A node must never exit, unless it is asked to stop. Then it must end in time and without an
//! error; the simulation reports no incident if a fault explains that it does not.
//!
//! A server may exit, since its supervisor starts it again. But it must not crash, and after the
//! faults it must not stay in a crash loop until the limit `recovery`. The recovery phase goes on
//! until each server has been up for a while.
//!
//! A node with a supervisor is judged as a server, except that its shutdown must succeed.

use std::time::Duration;

use elara_base::node::incident::{Incident, IncidentKind};
use elara_base::primitives::ids::NodeId;
use elara_base::primitives::sorted::{SortedMap, SortedSet};
use elara_base::primitives::text::Text;
use elara_base::primitives::time::Instant;
use elara_base::system::SystemConfig;
use elara_base::trace::{Event, Fact, Interest, Milestone, Stop};

use crate::incidents::{DamagedDisks, violation};
use crate::{Awaited, Checker, Property, RecoveryPhase, Verdict, Violation, ViolationKind, When};

/// A server that exits within this time has failed at start-up.
pub const START_MAX: Duration = Duration::from_secs(5);

/// A server that has run for less than this time at the end of a run may be about to exit again.
const JUST_STARTED: Duration = Duration::from_secs(1);

/// The number of consecutive exits from which a server is in a crash loop.
const CRASH_LOOP_EXITS_MIN: u32 = 3;

/// Checks that no program crashes, no node exits, and no server stays in a crash loop.
#[derive(Debug, Default)]
pub struct ExitChecker {
    /// The programs that a supervisor restarts, and the servers among them.
    supervised: SortedSet<NodeId>,
    servers: SortedSet<NodeId>,
    damaged: DamagedDisks,
    recovery: RecoveryPhase,
    nodes: SortedMap<NodeId, ProgramStatus>,
}

/// The starts and exits of one node's program.
#[derive(Debug, Default)]
struct ProgramStatus {
    started_at: Instant,
    is_up: bool,
    /// Whether it has been asked to stop since its start.
    is_stopping: bool,
    /// How long it ran before its latest exit.
    lifetime: Duration,
    /// The reason for the stop that comes next.
    incident: Option<Incident>,
    /// The fault to blame for a crash loop, as a phrase such as ` after a power failure`.
    fault_phrase: &'static str,
    exits: Option<ConsecutiveExits>,
}

/// The latest exits of a server, however long it has run between them.
#[derive(Debug)]
struct ConsecutiveExits {
    count: u32,
    last: Event,
    reason: Incident,
}

impl ProgramStatus {
    /// Whether it has run for long enough to count as recovered. A server that takes a while to
    /// fail has not recovered until it has run for longer.
    fn is_stable(&self, now: Instant) -> bool {
        let time_to_fail = match self.exits {
            None => Duration::ZERO,
            // After one exit, it must outlast a failure at start-up; after more, its last lifetime.
            Some(ConsecutiveExits { count: 1, .. }) => START_MAX,
            Some(_) => self.lifetime,
        };
        self.is_up && time_to_fail + JUST_STARTED <= now.since(self.started_at)
    }
}

impl ExitChecker {
    /// The checker for the programs of this run.
    #[must_use]
    pub fn new(config: &SystemConfig) -> Self {
        let nodes = (0..config.node_names().len() as u32).map(NodeId);
        Self {
            supervised: nodes
                .clone()
                .filter(|node| config.restart_delay(*node).is_some())
                .collect(),
            servers: nodes.filter(|node| config.is_server(*node)).collect(),
            ..Self::default()
        }
    }

    /// Handles a program that has ended by itself. A crash is a violation, and so is any exit of a
    /// node. The plain exit of a server is only counted, to detect a crash loop.
    fn on_exit(&mut self, node: NodeId, event: &Event) -> Result<(), Violation> {
        let status = self.nodes.entry(node).or_default();
        status.is_up = false;
        let earlier = status.exits.take().map_or(0, |exits| exits.count);
        // A program that crashes or exits reports an incident first. Other stops are not checked.
        let Some(reason) = status.incident.take() else { return Ok(()) };

        let may_exit = self.servers.contains(&node)
            || (self.supervised.contains(&node) && !status.is_stopping);
        if reason.kind != IncidentKind::Exit || !may_exit {
            let message = Text::from(format!("the program of {node} ended: ")).quote(&reason.text);
            let said = Text::quotation(&reason.text);
            let violation = Violation::new(event.at, message).quoting(said).because(event);
            // `mark` notes if a fault has damaged the node's disk, which may excuse the violation.
            return Err(self.damaged.mark(violation.with_signature(reason.signature), reason.kind));
        }

        status.lifetime = event.at.since(status.started_at);
        status.exits = Some(ConsecutiveExits { count: earlier + 1, last: event.clone(), reason });
        Ok(())
    }

    /// The servers that should be up, and have not shown that they stay up. If the recovery phase
    /// heals only a majority, the core, then the other servers need not be up.
    fn unstable(&self, now: Instant) -> impl Iterator<Item = (NodeId, &ProgramStatus)> {
        let core = self.recovery.health().core();
        let servers = self.nodes.iter().map(|(node, status)| (*node, status));
        servers.filter(move |(node, status)| {
            self.supervised.contains(node)
                && core.is_none_or(|core| core.contains(node))
                && !status.is_stable(now)
        })
    }

    /// Fails if a server is in a crash loop that has continued in the recovery phase.
    fn check_crash_loops(&self, now: Instant) -> Result<(), Violation> {
        let began = self.recovery.phase_began();
        let looping = self.unstable(now).filter_map(|(node, status)| {
            let exits = status.exits.as_ref()?;
            let is_looping = exits.count >= CRASH_LOOP_EXITS_MIN && began <= Some(exits.last.at);
            is_looping.then_some((node, status, exits))
        });

        // Prefer a server with an intact disk, since a damaged one may excuse the violation.
        let worst = looping.min_by_key(|(node, ..)| self.damaged.contains(*node));
        let Some((node, status, exits)) = worst else { return Ok(()) };
        let ConsecutiveExits { last, reason, .. } = exits;

        let problem = if status.lifetime < START_MAX { "refuses to start" } else { "keeps ending" };
        let message =
            Text::from(format!("{node} {problem}{}: ", status.fault_phrase)).quote(&reason.text);
        let violation = Violation {
            ends_run: true,
            // The server may only be waiting for another one, so this may be a matter of liveness.
            kind: ViolationKind::Either,
            ..Violation::new(last.at, message).quoting(Text::quotation(&reason.text)).because(last)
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
            return self.check_crash_loops(event.at);
        }
        if !self.servers.is_empty() {
            self.damaged.observe(event);
        }

        let Some(node) = event.node else { return Ok(()) };
        let status = self.nodes.entry(node).or_default();
        match &event.fact {
            Fact::Started { .. } => {
                status.started_at = event.at;
                status.is_up = true;
                status.is_stopping = false;
                status.incident = None;
            }
            Fact::StopRequested => status.is_stopping = true,
            Fact::Incident(incident)
                if matches!(incident.kind, IncidentKind::Crash | IncidentKind::Exit) =>
            {
                status.incident = Some((**incident).clone());
            }
            Fact::Incident(incident)
                if incident.kind == IncidentKind::Overdue && !self.servers.contains(&node) =>
            {
                return Err(violation(event, incident));
            }
            Fact::Stopped(Stop::Exit(_)) => return self.on_exit(node, event),
            // A later fault cannot be the reason for exits that have begun before it.
            Fact::Stopped(_) if status.exits.as_ref().is_some_and(|exits| exits.count > 1) => {}
            Fact::Stopped(Stop::PowerFailure) => status.fault_phrase = " after a power failure",
            Fact::Upgraded(_) => status.fault_phrase = " after a change of its version",
            Fact::Stopped(Stop::Crash | Stop::Killed) if status.fault_phrase.is_empty() => {
                status.fault_phrase = " after it was killed";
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
        // A server that has exited repeatedly and is not stable yet may be entering a crash loop.
        for (node, status) in self.unstable(end) {
            if let Some(ConsecutiveExits { count: count @ 2.., reason, .. }) = &status.exits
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
