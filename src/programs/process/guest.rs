//! A running program with its kernel: the part that nodes, servers and clients have in common.
//!
//! The program runs in turns. Each call of `Kernel::take_turn` runs it a little further, and
//! returns what it has written and sent meanwhile. Its recent errors are kept, because they may
//! explain its end.

mod interventions;

use std::iter::repeat_n;
use std::time::Duration;

use elara_base::node::context::PartContext;
use elara_base::node::disk::{DiskResult, DiskTicket};
use elara_base::node::incident::{Incident, IncidentKind};
use elara_base::node::intervention::InterventionOrder;
use elara_base::node::kernel::Orphan;
use elara_base::node::note::{Note, NoteKind};
use elara_base::node::{Detached, INITIAL_VERSION, Symptoms, ThreadBacktrace};
use elara_base::primitives::ids::NodeId;
use elara_base::primitives::text::Text;
use elara_base::system::THREAD_STARVED;
use elara_linux::{
    Kernel, KernelTurn, Launch, OutputStream, Packet, PageCache, ProgramEnd, StartError,
    TimeAccount,
};
use elara_tcp::orphan::{CarriesPacket, OrphanedConnection};

use crate::assertions::{SdkLine, SdkReader};
use crate::guest::interventions::Interventions;
use crate::lines::LineBuffer;
use crate::program::output::Output;
use crate::program::{ProgramMessage, Timer};
use crate::recent_errors::RecentErrors;
use crate::test_output::TestOutput;

/// The context of every handler that runs a program.
pub(crate) type GuestContext<'a> = PartContext<'a, ProgramMessage, Timer>;

/// The shortest delay of a timer. Time must pass between two turns, also if a deadline is due
/// already.
pub(crate) const DELAY_MIN: Duration = Duration::from_micros(1);

/// Takes the connections of the programs that have ended, from the memory of their machine.
pub(crate) fn take_orphans<M: CarriesPacket>(
    memory: Option<&PageCache>,
) -> Vec<Box<dyn Orphan<M>>> {
    memory.into_iter().flat_map(PageCache::take_orphans).map(OrphanedConnection::boxed).collect()
}

/// A program that runs, or has run.
#[derive(Default)]
pub(crate) struct Guest {
    kernel: Option<Kernel>,
    /// Whether it has been asked to stop.
    pub is_stopping: bool,
    pub output: Output,
    recent_errors: RecentErrors,
    pub output_lines: LineBuffer,
    error_lines: LineBuffer,
    sdk: SdkReader,
    tests: TestOutput,
    interventions: Interventions,
    has_ended: bool,
    /// The backtraces of its threads at its crash.
    crash_backtraces: Vec<ThreadBacktrace>,
}

/// The result of a turn.
pub(crate) struct Activity {
    /// The lines that it has completed on standard output.
    pub lines: Vec<String>,
    /// The lines that it has completed on standard error, and its events in the Antithesis SDK.
    pub log: Vec<String>,
    /// See [`KernelTurn::line_order`].
    pub line_order: Vec<OutputStream>,
    /// Whether it has reported to the Antithesis SDK that its set-up is complete.
    pub is_set_up: bool,
    pub end: Option<ProgramEnd>,
}

impl Activity {
    /// The lines of both streams, in the order in which the program has completed them.
    pub fn in_order(&self) -> impl Iterator<Item = (OutputStream, &str)> {
        let mut streams = [self.lines.iter(), self.log.iter()];
        // First the lines whose order the kernel knows, then the rest of each stream.
        let known = self.line_order.iter().copied();
        let output = repeat_n(OutputStream::Output, self.lines.len());
        let order = known.chain(output).chain(repeat_n(OutputStream::Errors, self.log.len()));
        order.filter_map(move |stream| Some((stream, streams[stream as usize].next()?.as_str())))
    }
}

impl Guest {
    /// Loads a program. It runs at the first turn.
    pub fn start(mut launch: Launch, ctx: &mut GuestContext<'_>) -> Result<Self, StartError> {
        if ctx.version() != INITIAL_VERSION {
            launch.environment.push(format!("ELARA_VERSION={}", ctx.version()));
        }
        let kernel = Kernel::start(launch, ctx.machine())?;
        kernel.record_sockets(ctx.machine());
        Ok(Self { kernel: Some(kernel), ..Self::default() })
    }

    /// `None` after the program has ended.
    pub const fn kernel(&self) -> Option<&Kernel> {
        self.kernel.as_ref()
    }

    pub const fn is_running(&self) -> bool {
        self.kernel.is_some()
    }

    pub fn write_line(&mut self, line: &str) {
        if let Some(kernel) = &mut self.kernel {
            kernel.write_input(format!("{line}\n").as_bytes());
        }
    }

    /// Counts the real processor time that the program uses from now on under this account.
    pub fn charge_to(&mut self, account: TimeAccount) {
        if let Some(kernel) = &mut self.kernel {
            kernel.charge_to(account);
        }
    }

    pub fn close_input(&mut self) {
        if let Some(kernel) = &mut self.kernel {
            kernel.close_input();
        }
    }

    /// Asks the program to stop, with the signal of this name. A turn must follow.
    pub fn request_stop(&mut self, signal: &str) {
        self.is_stopping = true;
        if let Some(kernel) = &mut self.kernel {
            kernel.send_signal(None, signal);
        }
    }

    /// Begins or ends the fault with the number `fault` in this kernel, and reports the result if
    /// it is known at once. `launch` is called if the fault runs a command. A turn must follow.
    pub fn intervene(
        &mut self,
        fault: u32,
        order: InterventionOrder,
        launch: impl FnOnce(&str, &GuestContext<'_>) -> Launch,
        ctx: &mut GuestContext<'_>,
    ) {
        if let Some(kernel) = &mut self.kernel
            && let Some(result) = self.interventions.carry_out(fault, order, kernel, launch, ctx)
        {
            ctx.machine().report_intervention(fault, result);
        }
    }

    pub fn receive(&mut self, from: NodeId, packet: Packet, ctx: &mut GuestContext<'_>) {
        if let Some(kernel) = &mut self.kernel {
            kernel.receive(from, packet, ctx.machine());
        }
    }

    pub fn on_synced(&mut self, ticket: DiskTicket, result: DiskResult) {
        if let Some(kernel) = &mut self.kernel {
            kernel.on_synced(ticket, result);
        }
    }

    /// Runs the program, sends its packets, and sets the timer for its next turn. `None` if it has
    /// ended before. If it ends now, [`finish`](Self::finish) or [`kill`](Self::kill) must follow.
    /// The caller logs its lines.
    pub fn take_turn(&mut self, ctx: &mut GuestContext<'_>) -> Option<Activity> {
        let KernelTurn {
            output,
            errors,
            line_order,
            assertions,
            packets,
            next_after,
            end,
            refused,
        } = self.kernel.as_mut()?.take_turn(ctx.machine());

        for (to, packet) in packets {
            ctx.send(to, ProgramMessage::Packet(packet));
        }
        if let Some(kernel) = &self.kernel {
            kernel.note_sockets(ctx.machine());
            if kernel.has_starved_a_thread() {
                ctx.cover(THREAD_STARVED);
            }
            self.interventions.report_stalls(kernel, ctx);
        }
        self.interventions.after_turn(ctx);

        let mut log = self.error_lines.add(&errors, end.is_some());
        let assertions = self.sdk.read(&assertions, end.is_some());
        let is_set_up = assertions.contains(&SdkLine::SetupComplete);
        for line in assertions {
            // An assertion may fail only because the disk has failed.
            let is_excused = matches!(line, SdkLine::Failed(_)) && self.has_disk_error();
            if !is_excused {
                // `report` passes an assertion on to the checkers, and returns any other line.
                log.extend(line.report(ctx.machine()));
            }
        }

        // The program may be a test runner: look for the name of a failed test.
        for line in &log {
            self.tests.add(line);
        }

        let errors = String::from_utf8_lossy(&errors);
        // `refused` is an unsupported feature of Linux that the program has tried to use.
        if let Some(what) = &refused {
            ctx.note(|| Note::from(Text::from("is refused ").quote(what)).kind(NoteKind::Routine));
        }
        self.output.add_errors(&errors);
        self.recent_errors.add(ctx.now(), &errors, refused);

        match next_after {
            Some(after) if end.is_none() => ctx.set_timer(Timer::Wake, after.max(DELAY_MIN)),
            _ => ctx.cancel_timer(Timer::Wake),
        }
        Some(Activity {
            lines: self.output_lines.add(&output, false),
            log,
            line_order,
            is_set_up,
            end,
        })
    }

    /// Like [`take_turn`](Self::take_turn), for a command whose last line of output counts even
    /// without a line break. All its lines are logged.
    pub fn command_turn(&mut self, ctx: &mut GuestContext<'_>) -> Option<Activity> {
        self.client_turn(ctx, |_| false)
    }

    /// Like [`command_turn`](Self::command_turn), but the lines of standard output that `take`
    /// accepts are not logged.
    pub fn client_turn(
        &mut self,
        ctx: &mut GuestContext<'_>,
        mut take: impl FnMut(&str) -> bool,
    ) -> Option<Activity> {
        let mut activity = self.take_turn(ctx)?;
        if activity.end.is_some() {
            activity.lines.extend(self.output_lines.finish());
        }

        for (stream, line) in activity.in_order() {
            match stream {
                OutputStream::Errors => ctx.log(line),
                OutputStream::Output if take(line) => {}
                OutputStream::Output => self.log(line, ctx),
            }
        }
        Some(activity)
    }

    /// Treats a line of standard output as one of the log, like those of standard error.
    fn log(&mut self, line: &str, ctx: &mut GuestContext<'_>) {
        ctx.log(line);
        self.tests.add(line);
        let line = format!("{line}\n");
        self.output.add_errors(&line);
        self.recent_errors.add(ctx.now(), &line, None);
    }

    /// Whether the disk has failed a call of the running program, which has not recovered from
    /// that.
    pub fn has_disk_error(&self) -> bool {
        self.kernel.as_ref().is_some_and(Kernel::has_disk_error)
    }

    /// Replaces the program's recent errors by `line`, which explains its end better.
    pub fn set_last_error(&mut self, line: &str, ctx: &GuestContext<'_>) {
        self.recent_errors.replace(ctx.now(), line);
    }

    /// If the program has printed a failed test, replaces its recent errors by that test.
    pub fn blame_failed_test(&mut self, ctx: &GuestContext<'_>) {
        if let Some(failure) = self.tests.first_failure() {
            self.set_last_error(&failure, ctx);
        }
    }

    /// Drops the kernel of a program that has ended. Returns the end as a crash, with the program's
    /// recent errors, and whether a disk error may have caused it. `host_names` are masked in the
    /// crash's signature, so that one bug has the same signature on all nodes.
    pub fn finish(&mut self, end: &ProgramEnd, host_names: &[String]) -> (Incident, bool) {
        let kernel = self.kernel.take().expect("a program ends once");
        self.has_ended = true;
        self.crash_backtraces = kernel.thread_backtraces();

        let text = self.recent_errors.explain(&end.to_string());
        let signature = self.recent_errors.signature(&end.to_string(), host_names);
        (Incident::new(IncidentKind::Crash, text, signature), kernel.has_disk_error())
    }

    /// Whether the program has ended because `request_stop` asked it to. That is any end after the
    /// request, except by the signal of a crash.
    pub fn is_shutdown(&self, end: &ProgramEnd) -> bool {
        self.is_stopping && end.crash_signal().is_none()
    }

    /// Whether a fault has ended it by a signal, directly or through its shell.
    pub fn is_killed_by_fault(&self, end: &ProgramEnd) -> bool {
        self.interventions.may_have_killed && end.is_kill()
    }

    /// Ends the node of a program that has ended after it was asked to.
    pub fn shut_down(&mut self, end: &ProgramEnd, ctx: &mut GuestContext<'_>) {
        assert!(self.is_stopping, "only a request makes an end a shutdown");
        self.kill();
        ctx.note(|| Note::from(format!("ends: {end}")).kind(NoteKind::Routine));
        ctx.shut_down();
    }

    pub fn kill(&mut self) {
        self.kernel = None;
    }

    pub fn detach(&mut self) -> Option<Detached> {
        self.kernel.take().map(Kernel::detach)
    }

    /// The program's state for a report, with its last errors. It has the backtraces of its
    /// crash, if any.
    pub fn symptoms(&self, state: String, hint: String) -> Symptoms {
        let threads = self.crash_backtraces.clone();
        let standard_error = self.output.last_errors();
        Symptoms { state, standard_error, hint, threads, has_ended: self.has_ended }
    }

    /// The same for a program that does not answer. If it runs, they show where its threads wait.
    pub fn symptoms_of_silence(&self, state: String, hint: String) -> Symptoms {
        let mut symptoms = self.symptoms(state, hint);
        if let Some(kernel) = &self.kernel {
            symptoms.threads = kernel.thread_backtraces();
        }
        symptoms
    }
}
