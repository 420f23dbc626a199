//! The key `check`: a command that an administrator repeats after the faults, and its checker.

use std::rc::Rc;
use std::time::Duration;

use elara_base::history::Value;
use elara_base::node::incident::{Incident, IncidentKind};
use elara_base::node::{Reply, ReplyToken, Request, Symptoms};
use elara_base::primitives::ids::NodeId;
use elara_base::primitives::text::Text;
use elara_base::primitives::time::{Instant, LocalTime};
use elara_base::system::deployment::{CHECK, CommandLine};
use elara_base::trace::{Event, Fact, Interest, Stage};
use elara_base::words::format_duration;
use elara_checkers::{Checker, Property, RecoveryPhase, Verdict, Violation, ViolationKind, When};
use elara_linux::{StartError, TimeAccount};

use crate::guest::{Activity, Guest, GuestContext};
use crate::program::Timer;
use crate::servers::ServerCluster;
use crate::servers::setup::RETRY_INTERVAL;

/// The coverage point of a check that has succeeded.
const SUCCEEDED: &str = "check.succeeded";

/// The timer of the next attempt, or else of the deadline.
const ATTEMPT_TIMER: Timer = Timer::Setup(RETRY_INTERVAL);

/// The machine of the administrator who runs the check.
pub(super) struct CheckCommand {
    pub cluster: Rc<ServerCluster>,
    pub guest: Guest,
    /// The request that gets the result of the check. The run waits for that reply.
    token: ReplyToken,
    deadline: LocalTime,
    /// The start of the latest attempt.
    started_at: LocalTime,
    /// The end of the latest attempt that has failed, and its log.
    failure: Option<(Incident, Symptoms)>,
    /// The symptoms at the first deadline that has passed.
    pub symptoms: Option<Symptoms>,
}

impl CheckCommand {
    /// Creates the check for its first request, and makes the first attempt.
    pub fn begin(
        cluster: Rc<ServerCluster>,
        request: &Request,
        ctx: &mut GuestContext<'_>,
    ) -> Self {
        let mut check = Self {
            cluster,
            guest: Guest::default(),
            token: request.token,
            deadline: ctx.now(),
            started_at: ctx.now(),
            failure: None,
            symptoms: None,
        };
        check.start_attempts(request, ctx);
        check
    }

    /// Begins a series of attempts, with the time limit of this request.
    pub fn start_attempts(&mut self, request: &Request, ctx: &mut GuestContext<'_>) {
        let limit = request.operation.value.as_int().expect("its argument is the limit");
        self.deadline = ctx.now() + Duration::from_nanos(limit as u64);
        self.token = request.token;
        self.attempt(ctx);
    }

    /// Starts the command, or gives up if the time is over.
    pub fn attempt(&mut self, ctx: &mut GuestContext<'_>) {
        if ctx.now() >= self.deadline {
            return self.give_up(ctx);
        }

        self.started_at = ctx.now();
        ctx.set_timer(ATTEMPT_TIMER, self.deadline.since(self.started_at));

        let run = self.cluster.deployment.check.clone().expect("the scenario has a check");
        let line = CommandLine { run, ..self.cluster.deployment.client.clone() };
        // The placeholders for a server refer to the first one.
        let reason = match Guest::start(self.cluster.launch(&line, NodeId(0), ctx), ctx) {
            Ok(guest) => {
                self.guest = guest;
                self.guest.charge_to(TimeAccount::Clients);
                self.guest.close_input();
                return self.take_turn(ctx);
            }
            Err(StartError::Disk(error)) => error.to_string(),
            Err(StartError::Program(reason)) => reason,
        };
        self.retry(Incident::new(IncidentKind::Check, reason.clone(), reason), ctx);
    }

    /// Runs the command further. When it ends, replies if it has succeeded, and otherwise retries.
    pub fn take_turn(&mut self, ctx: &mut GuestContext<'_>) {
        let Some(Activity { end, .. }) = self.guest.command_turn(ctx) else { return };
        let Some(end) = end else { return };

        self.guest.blame_failed_test(ctx);
        let (incident, _) = self.guest.finish(&end, &self.cluster.host_names(ctx));
        if !end.is_success() {
            return self.retry(incident, ctx);
        }

        // A success after a failure may hide a bug, so the failure is reported as a notice.
        if let Some((failure, _)) = self.failure.take() {
            ctx.machine().report(Incident { kind: IncidentKind::RetriedCheck, ..failure });
        }
        ctx.cancel_timer(ATTEMPT_TIMER);
        ctx.cover(SUCCEEDED);
        ctx.reply(self.token, Reply::ok(Value::Nil));
    }

    /// Remembers why an attempt has failed, and sets the timer for the next one or the deadline.
    fn retry(&mut self, end: Incident, ctx: &mut GuestContext<'_>) {
        self.failure = Some((end, self.last_lines()));
        ctx.set_timer(ATTEMPT_TIMER, RETRY_INTERVAL.min(self.deadline.since(ctx.now())));
    }

    fn last_lines(&self) -> Symptoms {
        self.guest.symptoms("has run the check without success".into(), String::new())
    }

    /// Reports that the check has not succeeded in time. The deadline may cut an attempt short by
    /// chance, so the report prefers an attempt that has failed.
    fn give_up(&mut self, ctx: &mut GuestContext<'_>) {
        let age = format_duration(self.deadline.since(self.started_at));
        let running = format!("it is still running after {age}");
        let (text, signature, symptoms) = match self.failure.take() {
            Some((end, symptoms)) if self.guest.is_running() => {
                (format!("{}; started again, {running}", end.text), end.signature, symptoms)
            }
            Some((end, symptoms)) => (end.text, end.signature, symptoms),
            None => {
                let symptoms = self.last_lines();
                let words = symptoms.standard_error.last().map(|line| format!(" ({line})"));
                (running + &words.unwrap_or_default(), "it does not end".into(), symptoms)
            }
        };

        self.symptoms.get_or_insert(symptoms);
        self.guest.kill();
        ctx.machine().report(Incident::new(IncidentKind::Check, text, signature));
        ctx.reply(self.token, Reply::Fail("the time is over"));
    }
}

/// Checks that the command succeeds in time.
#[derive(Debug, Default)]
pub(super) struct CheckSucceeds {
    began_at: Instant,
    recovery: RecoveryPhase,
    has_succeeded: bool,
    /// Whether it has failed. Later runs only show whether traffic helps.
    has_failed: bool,
}

impl CheckSucceeds {
    fn describe_failure(&self, now: Instant) -> String {
        let setting = match self.recovery.lasting_faults() {
            Some(faults) => format!("while {faults}"),
            None => "without faults".to_owned(),
        };

        if self.has_succeeded {
            return format!("the check no longer succeeds after further operations {setting}: ");
        }
        let time = format_duration(now.since(self.began_at));
        format!("the check has not succeeded in {time} {setting}: ")
    }
}

impl Checker for CheckSucceeds {
    fn property(&self) -> Property {
        Property {
            about: "After the faults, the command in the key `check` succeeds within `recovery`.",
            ..Property::new(CHECK, When::Always)
        }
    }

    fn interest(&self) -> Interest {
        Interest::FAULTS.and(Interest::OTHER)
    }

    fn observe(&mut self, event: &Event) -> Result<(), Violation> {
        self.recovery.observe(event);
        match &event.fact {
            // The message counts from the start of the recovery phase, or a later change of the
            // links.
            Fact::PhaseBegan(Stage::Recovery) | Fact::Severed(_) => self.began_at = event.at,
            Fact::Covered(SUCCEEDED) => self.has_succeeded = true,
            Fact::Incident(incident)
                if incident.kind == IncidentKind::Check && !self.has_failed =>
            {
                self.has_failed = true;
                let message = Text::from(self.describe_failure(event.at)).quote(&incident.text);
                let violation = Violation::new(event.at, message).because(event);
                return Err(violation
                    .with_signature(&incident.signature)
                    .with_kind(ViolationKind::Either));
            }
            _ => {}
        }
        Ok(())
    }

    fn can_continue(&self) -> bool {
        true
    }

    fn finish(&mut self, _: Instant) -> Verdict {
        Verdict::ok_if(self.has_succeeded, "the run ended before the check did")
    }
}
