//! The checker of the key `forbid`, which makes notices violations.
//!
//! A *notice* is an event that breaks no guarantee but may hide a bug, such as a server that exits
//! or a client that hangs.

use elara_base::history::functions::RUN;
use elara_base::history::{EndedBy, HistoryEvent, Phase};
use elara_base::node::incident::IncidentKind;
use elara_base::primitives::ids::{ClientId, NodeId};
use elara_base::primitives::notice::NoticeKind;
use elara_base::primitives::sorted::SortedMap;
use elara_base::primitives::text::Text;
use elara_base::primitives::time::Instant;
use elara_base::system::SETUP_DONE;
use elara_base::trace::notice::NoticeReader;
use elara_base::trace::{Event, Fact, Interest};
use elara_base::words::log_lines::masked;
use elara_base::words::{format_duration, operations};
use elara_checkers::incidents::{DamagedDisks, violation};
use elara_checkers::{Checker, Property, Verdict, Violation, ViolationKind, When};

/// Checks that nothing happens after the set-up that the scenario forbids.
#[derive(Debug, Default)]
pub(super) struct Forbidden {
    kinds: Vec<NoticeKind>,
    notices: NoticeReader,
    damaged: DamagedDisks,
    is_set_up: bool,
    /// The signature of a server's exit, kept until its stop follows.
    exit_signature: Option<String>,
    /// A server that was killed within its grace period, for example because the faults ended.
    killed_early: Option<NodeId>,
    /// The last invocation of each client.
    invoked: SortedMap<ClientId, HistoryEvent>,
}

impl Forbidden {
    pub fn new(kinds: &[NoticeKind]) -> Self {
        Self { kinds: kinds.to_vec(), ..Self::default() }
    }

    /// A violation about the last operation of the event's client. `problem` gets the noun for that
    /// operation, such as `command`, and returns the clause that follows the client's name.
    fn of_operation(&self, event: &Event, problem: impl Fn(&str) -> String) -> Option<Violation> {
        let HistoryEvent { client, operation, request, at, .. } =
            self.invoked.get(&event.fact.client()?)?;
        let is_command = operation.function == RUN;
        let noun = if is_command { "command".into() } else { operations::noun(operation) };

        let after = format_duration(event.at.since(*at));
        let message = Text::quotation(format!("{client} {} after {after}", problem(&noun)));
        Some(Violation::new(event.at, message).because(event).about(*request))
    }

    /// If the event is a notice, returns its kind and the violation for it, except for a kill
    /// within the grace period. The caller decides whether that kind is forbidden.
    fn violation_of(&mut self, event: &Event) -> Option<(NoticeKind, Violation)> {
        let incident = self.damaged.observe(event);
        if let Some(incident) = incident
            && incident.kind == IncidentKind::Exit
            && incident.client.is_none()
        {
            self.exit_signature = Some(incident.signature.clone());
        }

        let (mut kind, reason) = self.notices.read(event)?;
        // A timeout already counts as a killed client. The kill itself comes only with the next
        // operation, and there may be none.
        if matches!(&event.fact, Fact::History(history) if history.ended_by == EndedBy::Timeout)
            && self.kinds.contains(&NoticeKind::KilledClient)
        {
            kind = NoticeKind::KilledClient;
        }

        let of_server = |message| Violation::new(event.at, message).because(event);
        let found = match (kind, event.node) {
            (NoticeKind::KilledClient, _) => {
                self.of_operation(event, |noun| format!("hangs: its {noun} has no result"))?
            }
            (NoticeKind::UnknownResult, _) => self
                .of_operation(event, |noun| format!("gives its {noun} up as unknown ({reason})"))?
                .with_signature(masked(reason, &[])),
            (NoticeKind::IgnoredSignal, node) => {
                // Only an incident shows that the grace period was over. An earlier kill proves
                // nothing.
                let Fact::Incident(overdue) = &event.fact else {
                    self.killed_early = node;
                    return None;
                };
                violation(event, overdue)
            }
            (NoticeKind::Exit, Some(node)) => {
                of_server(Text::from(format!("{node} ends by itself: ")).quote(reason))
                    .with_signature(self.exit_signature.take()?)
            }
            (NoticeKind::Exit | NoticeKind::UncaughtException | NoticeKind::RetriedCheck, _) => {
                violation(event, incident?)
            }
        };

        // A program may give up because its disk was damaged.
        let is_giving_up = matches!(kind, NoticeKind::Exit | NoticeKind::UncaughtException);
        let found = if is_giving_up { self.damaged.mark(found, IncidentKind::Exit) } else { found };
        Some((kind, found))
    }
}

impl Checker for Forbidden {
    fn property(&self) -> Property {
        Property {
            about: "Nothing happens that the key `forbid` lists, such as a client that hangs.",
            relies_on_disks: false,
            ..Property::new("forbid", When::Always)
        }
    }

    fn interest(&self) -> Interest {
        Interest::FAULTS.and(Interest::HISTORY).and(Interest::OTHER)
    }

    fn observe(&mut self, event: &Event) -> Result<(), Violation> {
        match &event.fact {
            Fact::Covered(SETUP_DONE) => self.is_set_up = true,
            Fact::History(history) if history.phase == Phase::Invoke => {
                self.invoked.insert(history.client, (**history).clone());
            }
            _ => {}
        }

        match self.violation_of(event) {
            Some((kind, found)) if self.is_set_up && self.kinds.contains(&kind) => {
                let details = found.signature.as_ref().map(|signature| format!(": {signature}"));
                let found = found.with_kind(ViolationKind::Unserved);
                Err(found.with_signature(kind.name().to_owned() + &details.unwrap_or_default()))
            }
            _ => Ok(()),
        }
    }

    fn can_continue(&self) -> bool {
        true
    }

    fn finish(&mut self, _: Instant) -> Verdict {
        let is_forbidden = self.kinds.contains(&NoticeKind::IgnoredSignal);
        match self.killed_early {
            Some(node) if is_forbidden => Verdict::Unknown(format!(
                "{node} was killed before its grace was over; shorten `grace`, or raise `duration`"
            )),
            _ => Verdict::Ok,
        }
    }
}
