//! The parts of a node that only a service on tokio has: the lines that it exchanges with
//! `elara-tokio` in its process, and its shutdown.

use elara_base::node::context::Context;
use elara_base::node::incident::IncidentKind;
use elara_base::node::intervention::{Intervention, InterventionOrder, InterventionResult};
use elara_base::node::mistake::Mistake;
use elara_base::node::script::{EXIT_LINE, ORDER_LINE, RETURNED, STOP_HANDLED, STOP_UNHANDLED};
use elara_base::primitives::names::interned;
use elara_linux::{Kernel, ProgramEnd};

use crate::guest::DELAY_MIN;
use crate::operations::{self, ServiceInput, ServiceReport};
use crate::program::setup::Stage;
use crate::program::{Program, Timer};
use crate::protocol::{Protocol, excerpt};

/// The exit code of a Rust program whose main thread panics.
pub const PANIC_EXIT_CODE: u8 = 101;

const NOT_REACHED: &str = "the process of a node runs the test again, but has not reached this \
    call of `traced` with the same captured values. If a closure captures a value from the \
    environment, the clock or proptest, pass it with `.parameter(name, value)`. If the test does \
    more than `expect_ok` with an earlier cluster, give each cluster a test of its own";

const UNSUPPORTED: &str = "a traced node cannot use the disk of `Machine::current`, make claims \
    there or stop it; use `std::fs`, `elara_tokio::claims` and `HostContext::exit`";

const DEADLOCK: &str = "it is deadlocked: each of its threads waits for another one, as it does \
    if a task holds a blocking lock across an `await`";

impl Program {
    pub(super) fn is_service(&self) -> bool {
        self.settings.protocol == Protocol::Service
    }

    /// Writes an input for the service. A turn must follow.
    pub(super) fn tell(&mut self, input: &ServiceInput) {
        self.guest.write_line(&serde_json::to_string(input).expect("it is plain data"));
    }

    /// Handles a line that `elara-tokio` has written: a reply, a view of the state, a report, or a
    /// test script's order to begin or end a fault. Returns false for any other line.
    pub(super) fn handle_service_line(
        &mut self,
        line: &str,
        ctx: &mut Context<'_, Self>,
    ) -> Result<bool, String> {
        let unreadable = |error| format!("wrote {}, which cannot be read: {error}", excerpt(line));

        if let Some((token, reply)) = operations::decode_reply(line) {
            self.answer(token, reply, ctx);
        } else if let Some(view) = line.strip_prefix(operations::VIEW) {
            let decoded = self.settings.decode_view.map(|decode| decode(view));
            self.view = decoded.transpose().map_err(unreadable)?;
        } else if let Some(order) = line.strip_prefix(ORDER_LINE) {
            ctx.machine().order(serde_json::from_str(order).map_err(unreadable)?);
        } else if line == EXIT_LINE {
            self.has_announced_exit = true;
        } else if let Some(report) = line.strip_prefix(operations::REPORT) {
            match serde_json::from_str(report).map_err(unreadable)? {
                ServiceReport::Covered(name) => ctx.cover(interned(&name)),
                ServiceReport::Cancelled { fault, request, nth } => {
                    let result = InterventionResult::Cancelled { request, nth };
                    ctx.machine().report_intervention(fault, result);
                }
                ServiceReport::ClientsEnded(code) => self.exit_of_clients = Some(code),
                ServiceReport::Unsupported => Mistake::raise(UNSUPPORTED.to_owned()),
            }
        } else {
            return Ok(false);
        }
        Ok(true)
    }

    /// Passes on the beginning or the end of the fault `cancel`, which the process carries out
    /// itself. Returns false for an order of another fault.
    pub(super) fn pass_cancellation(&mut self, fault: u32, order: InterventionOrder) -> bool {
        let input = match order {
            InterventionOrder::Begin(Intervention::Cancel(nth), _) => {
                self.cancellations.insert(fault);
                ServiceInput::Cancel(fault, nth)
            }
            InterventionOrder::End if self.cancellations.remove(&fault) => {
                ServiceInput::FaultEnded(fault)
            }
            _ => return false,
        };
        self.tell(&input);
        true
    }

    /// Sends the signal to which the service listens: `SIGTERM`, or that of `ctrl_c`. Without a
    /// listener, `SIGTERM` ends it. A turn must follow.
    pub(super) fn stop_service(&mut self, ctx: &mut Context<'_, Self>) {
        let signal = self.guest.kernel().and_then(Kernel::handled_stop_signal);
        ctx.cover(if signal.is_some() { STOP_HANDLED } else { STOP_UNHANDLED });
        self.tell(&ServiceInput::Stopping);
        self.guest.request_stop(signal.unwrap_or("SIGTERM"));
    }

    /// Handles the return of the service's function. Before the signal, that only ends its start.
    /// The process cannot tell which came first, because the signal goes to the service's handler.
    pub(super) fn on_return(&mut self, ctx: &mut Context<'_, Self>) {
        ctx.cover(RETURNED);
        if self.guest.is_stopping {
            self.tell(&ServiceInput::End);
            ctx.set_timer(Timer::Wake, DELAY_MIN);
        }
    }

    /// The end of a service that can never run again. Without clients, no checker would notice.
    pub(super) fn deadlock(&self) -> Option<ProgramEnd> {
        let is_deadlocked = self.is_service() && self.guest.kernel()?.is_deadlocked();
        is_deadlocked.then(|| ProgramEnd::Aborted(DEADLOCK.to_owned()))
    }

    /// Whether the program has ended as it was asked to. A service must do so without an error.
    pub(super) fn has_shut_down(&self, end: &ProgramEnd) -> bool {
        let is_clean = end.is_success() || end.is_kill() || self.has_announced_exit;
        self.guest.is_shutdown(end) && (is_clean || !self.is_service())
    }

    /// The kind of the incident for the end of a service. A fault may explain that its shutdown
    /// fails, and a supervisor starts it again after an error. Neither excuses a panic.
    pub(super) fn kind_of_end(&self, end: &ProgramEnd) -> IncidentKind {
        let has_failed = matches!(end, ProgramEnd::Exit(code) if *code != PANIC_EXIT_CODE)
            && end.crash_signal().is_none()
            && self.end_of_clients().is_none();
        let is_supervised = self.config.restart_delay(self.id).is_some();
        if has_failed && (self.guest.is_shutdown(end) || is_supervised) {
            IncidentKind::Exit
        } else {
            IncidentKind::Crash
        }
    }

    /// Ends the run with an error if the process has exited before it became a node. None of the
    /// service has run then, so it is not to blame. `how` is a clause about that end.
    pub(super) fn check_start(&self, end: &ProgramEnd, how: &str) {
        let is_of_test = self.binary().is_none() || self.exit_of_clients.is_some();
        if self.stage.get() == Stage::InitSent && is_of_test && matches!(end, ProgramEnd::Exit(_)) {
            let how = if end.is_success() { "the test has ended" } else { how };
            Mistake::raise(format!("{NOT_REACHED}. In that process, {how}"));
        }
    }
}
