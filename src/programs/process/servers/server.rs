//! A server under its supervisor. If it ends, its node stops, and the simulation starts it again
//! after the delay of its kind.

use std::rc::Rc;

use elara_base::node::Symptoms;
use elara_base::node::incident::{Incident, IncidentKind};
use elara_base::node::intervention::InterventionOrder;
use elara_base::primitives::ids::NodeId;
use elara_base::primitives::names::interned;
use elara_base::primitives::time::LocalTime;
use elara_base::system::deployment::{CommandLine, LogMeaning, Readiness, ServerKind};
use elara_base::words::{format_duration, join_list};
use elara_linux::{ProgramEnd, StartError, TimeAccount};

use crate::guest::{Activity, Guest, GuestContext};
use crate::program::Timer;
use crate::servers::ServerCluster;
use crate::servers::exceptions::Exceptions;
use crate::servers::logs::Log;
use crate::servers::setup::POLL_INTERVAL;

/// The coverage point of a server that has ended by itself.
const EXITED: &str = "server.exited";

pub(super) struct Server {
    id: NodeId,
    pub cluster: Rc<ServerCluster>,
    pub guest: Guest,
    log: Log,
    exceptions: Exceptions,
    is_ready: bool,
    /// Whether the latest sign of a bug in its log came during the set-up. It was not reported, so
    /// it announces no crash.
    has_early_bug: bool,
    /// The time of its last line, or else of its start.
    silent_since: LocalTime,
    end: Option<ProgramEnd>,
}

impl Server {
    pub fn new(id: NodeId, cluster: Rc<ServerCluster>) -> Self {
        let log = Log::new(cluster.deployment.kind_of(id).expect("it is a server"));
        Self {
            id,
            cluster,
            guest: Guest::default(),
            log,
            exceptions: Exceptions::default(),
            is_ready: false,
            has_early_bug: false,
            silent_since: LocalTime::default(),
            end: None,
        }
    }

    fn kind(&self) -> &ServerKind {
        self.cluster.deployment.kind_of(self.id).expect("it is a server")
    }

    /// Whether it is the first server of its kind, and has never been ready.
    fn needs_bootstrap(&self) -> bool {
        let is_first =
            self.cluster.deployment.nodes().any(|(id, _, number)| id == self.id && number == 1);
        is_first && !self.cluster.state.borrow().ever_ready.contains(&self.id)
    }

    /// Starts its program, or waits for the kinds on which it depends.
    pub fn start(&mut self, ctx: &mut GuestContext<'_>) {
        self.cluster.state.borrow_mut().ready.remove(&self.id);
        self.log.declare_coverage_points(ctx.machine());
        if self.cluster.awaited_kind(self.kind()).is_some() {
            return ctx.set_timer(Timer::Setup(POLL_INTERVAL), POLL_INTERVAL);
        }

        let mut command = self.kind().command_of(ctx.version());
        if let Some(bootstrap) = &self.kind().bootstrap
            && self.needs_bootstrap()
        {
            command.run.clone_from(bootstrap);
        }

        let started = Guest::start(self.cluster.launch(&command, self.id, ctx), ctx);
        let reason = match started {
            Ok(guest) => {
                self.guest = guest;
                self.silent_since = ctx.now();
                self.cluster.note_start(self.id);
                return self.take_turn(ctx);
            }
            Err(StartError::Disk(error)) => format!("its files cannot be read: {error}"),
            Err(StartError::Program(reason)) => reason,
        };
        ctx.stop(interned(&reason));
        self.end = Some(ProgramEnd::Aborted(reason));
    }

    /// Runs the server further, reads its log, and handles its end or its becoming ready.
    pub fn take_turn(&mut self, ctx: &mut GuestContext<'_>) {
        // Publish this server's clock, by which the restarts of the others are dated.
        self.cluster.state.borrow_mut().restarts.entry(self.id).or_default().now = ctx.now();

        let Some(turn) = self.guest.command_turn(ctx) else { return };
        let exceptions = self.exceptions.read(&turn, ctx.now());
        let Activity { lines, mut log, end, .. } = turn;
        log.extend(lines);
        self.read_log(&log, ctx);

        // A failed disk excuses an exception, and so does the scenario's pattern to ignore it.
        for exception in exceptions {
            if !self.guest.has_disk_error() && !self.log.means(&LogMeaning::Ignore, &exception.text)
            {
                ctx.machine().report(exception);
            }
        }
        self.cluster.state.borrow_mut().has_leader |= self.log.has_led;

        match end {
            Some(end) if self.guest.is_shutdown(&end) => self.guest.shut_down(&end, ctx),
            Some(end) if self.guest.is_killed_by_fault(&end) => {
                self.guest.kill();
                ctx.machine().crash();
            }
            Some(end) => self.on_end(&end, ctx),
            None if !self.is_ready && self.shows_readiness() => {
                self.is_ready = true;
                self.guest.charge_to(TimeAccount::Servers);
                let mut state = self.cluster.state.borrow_mut();
                state.ready.insert(self.id);
                // If a command tests readiness, the set-up records it once that succeeds.
                if !matches!(self.kind().ready, Some(Readiness::Command(_))) {
                    state.ever_ready.insert(self.id);
                }
            }
            None => {}
        }
    }

    /// Reads the new lines of the log, and reports a sign of a bug, unless the disk has failed. A
    /// panic during the set-up is most often about a wrong setting, so it is not reported either.
    fn read_log(&mut self, lines: &[String], ctx: &mut GuestContext<'_>) {
        if lines.is_empty() {
            return;
        }

        self.silent_since = ctx.now();
        let names = self.cluster.host_names(ctx);
        let bug = self.log.read(
            lines,
            &names,
            &mut self.cluster.state.borrow_mut().groups,
            ctx.machine(),
        );
        let Some(bug) = bug else {
            return;
        };

        self.has_early_bug = !self.cluster.state.borrow().is_set_up;
        if !self.has_early_bug && !self.guest.has_disk_error() {
            ctx.machine().report(bug);
        }
    }

    pub fn request_stop(&mut self, ctx: &mut GuestContext<'_>) {
        self.guest.request_stop("SIGTERM");
        self.take_turn(ctx);
    }

    pub fn intervene(&mut self, fault: u32, order: InterventionOrder, ctx: &mut GuestContext<'_>) {
        let environment = self.kind().command.environment.clone();
        let launch = |run: &str, ctx: &GuestContext<'_>| {
            self.cluster.launch(&CommandLine { run: run.to_owned(), environment }, self.id, ctx)
        };
        self.guest.intervene(fault, order, launch, ctx);
        self.take_turn(ctx);
    }

    fn shows_readiness(&self) -> bool {
        match self.kind().ready {
            Some(Readiness::Port(port)) => {
                self.guest.kernel().is_some_and(|kernel| kernel.listens_on(port))
            }
            Some(Readiness::Log(_)) => self.log.is_ready,
            Some(Readiness::Command(_)) | None => true,
        }
    }

    /// Stops the node, and reports the server's end unless the set-up is not over or the disk has
    /// failed. A crash is a violation. An exit is not, because a server may exit for its supervisor
    /// to start it again. A crash that the log has announced after the set-up also counts as an
    /// exit: the line of the log is already the violation, or the scenario ignores it.
    fn on_end(&mut self, end: &ProgramEnd, ctx: &mut GuestContext<'_>) {
        let is_deliberate = end.crash_signal().is_none_or(|signal| signal == "SIGABRT");
        let (error, is_announced) =
            self.log.last_error(ctx.now(), is_deliberate).unwrap_or_default();
        self.guest.set_last_error(&error, ctx);
        let (incident, has_disk_error) = self.guest.finish(end, &self.cluster.host_names(ctx));

        let mut state = self.cluster.state.borrow_mut();
        state.ready.remove(&self.id);
        // An exit code can stand for a signal too, if a shell has passed it on.
        let is_orderly = matches!(end, ProgramEnd::Exit(_)) && end.crash_signal().is_none();
        let is_crash = !is_orderly && (!is_announced || self.has_early_bug);
        let kind = if is_crash { IncidentKind::Crash } else { IncidentKind::Exit };
        let reason = incident.text.clone();

        if state.is_set_up && !has_disk_error {
            ctx.machine().report(Incident { kind, ..incident });
        }

        ctx.cover(EXITED);
        ctx.stop(interned(&reason));
        self.end = Some(end.clone());
    }

    /// The things that the server's threads wait for, in words; empty if it is busy or has ended.
    pub fn waits_for(&self) -> String {
        let Some(kernel) = self.guest.kernel() else { return String::new() };
        let awaited = kernel.waits_for(&self.cluster.state.borrow().restarts[&self.id].by_peer);
        if awaited.is_empty() { String::new() } else { join_list(awaited) }
    }

    /// A sentence about a server that runs, but may be stuck.
    fn describe_silence(&self, now: LocalTime) -> String {
        let duration = format_duration(now.since(self.silent_since));
        let awaited = self.waits_for();
        let waits = if awaited.is_empty() { "" } else { ", and waits for " };
        format!("It has logged nothing for {duration}{waits}{awaited}.")
    }

    /// Describes a server that has ended, is not ready, or runs in an unfinished set-up.
    pub fn symptoms(&self, now: LocalTime) -> Option<Symptoms> {
        let is_set_up = self.cluster.state.borrow().is_set_up;
        let ever_ready = self.cluster.state.borrow().ever_ready.clone();

        // The symptoms of a server that only waits for others would hide their logs.
        let servers = self.cluster.deployment.server_count();
        let are_others_behind = !self.cluster.unready_servers(|_| true).is_empty()
            || (ever_ready.contains(&self.id) && ever_ready.len() < servers);
        let is_healthy = self.is_ready && self.end.is_none();
        if self.cluster.awaited_kind(self.kind()).is_some() || (is_healthy && are_others_behind) {
            return None;
        }

        let (state, hint) = match (&self.end, &self.kind().ready) {
            (Some(ProgramEnd::Exit(0)), _) if !is_set_up => (
                "has ended".into(),
                "A server must stay in the foreground: switch off its option to become a daemon.",
            ),
            (Some(_), _) => ("has ended".into(), ""),
            (None, Some(Readiness::Port(port))) if !self.is_ready => {
                (format!("does not listen on port {port}"), "")
            }
            (None, Some(Readiness::Log(pattern))) if !self.is_ready => {
                (format!("has logged no line that matches `{pattern}`"), "")
            }
            (None, _) if !is_set_up => ("runs".into(), ""),
            (None, _) => return None,
        };

        let hint = if self.end.is_some() { hint.into() } else { self.describe_silence(now) };
        Some(self.guest.symptoms(state, hint))
    }
}
