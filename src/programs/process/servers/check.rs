//! The key `check`: a command that an administrator repeats after the faults.

use std::rc::Rc;
use std::time::Duration;

use elara_base::history::Value;
use elara_base::node::incident::{Incident, IncidentKind};
use elara_base::node::{Reply, ReplyToken, Request, Symptoms};
use elara_base::primitives::ids::NodeId;
use elara_base::primitives::time::LocalTime;
use elara_base::system::deployment::{CHECK_SUCCEEDED, CommandLine};
use elara_base::words::format_duration;
use elara_linux::{StartError, TimeAccount};

use crate::guest::{Activity, Guest, GuestContext};
use crate::program::Timer;
use crate::servers::ServerCluster;
use crate::servers::setup::RETRY_INTERVAL;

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
        ctx.cover(CHECK_SUCCEEDED);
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
