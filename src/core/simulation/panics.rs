//! Turns a panic in node code into a verdict.
//!
//! Node code is more than the handlers: the event loop also calls the `Hash`, `Clone` and `Drop` of
//! messages. All of these calls go through [`run_node_code`], which records the node, and is
//! cheap. The whole event loop runs inside [`catch_node_panic`]: one `catch_unwind` for each run,
//! not for each message. A panic outside node code is a bug in elara or a checker, and is passed
//! on.

use std::backtrace::Backtrace;
use std::cell::Cell;
use std::panic::{AssertUnwindSafe, PanicHookInfo, catch_unwind, resume_unwind};
use std::sync::Once;

use elara_base::node::effects::Effect;
use elara_base::node::hosted::panic_text;
use elara_base::node::mistake::Mistake;
use elara_base::node::turn;
use elara_base::primitives::ids::NodeId;

use crate::Simulation;

thread_local! {
    /// The node whose code is running.
    static RUNNING: Cell<Option<NodeId>> = const { Cell::new(None) };
    /// Whether somebody will read the backtrace of a panic. A search may have thousands of panics.
    pub(super) static WANTS_BACKTRACE: Cell<bool> = const { Cell::new(false) };
    static BACKTRACE: Cell<Option<Backtrace>> = const { Cell::new(None) };
    /// The location of the last panic in node code.
    static LOCATION: Cell<Option<String>> = const { Cell::new(None) };
}

#[derive(Debug)]
pub(super) struct NodePanic {
    pub node: NodeId,
    pub message: String,
    /// Whether it is a [`Mistake`] of the test.
    pub is_mistake: bool,
    /// File, line and column, if they are known.
    pub location: Option<String>,
    pub backtrace: Option<Backtrace>,
}

impl Simulation {
    /// Resumes the panic that `enter_or_exit` has caught in the node's latest handler, which makes
    /// it a violation. If a disk fault may be the cause, the panic only stops the node: a node may
    /// give up on a broken disk.
    #[cold]
    pub(super) fn resume_panic_unless_disk_fault(&mut self, node: NodeId) {
        let message = self.effects.caught_panic.take().expect("the handler has caught a panic");

        // Only the errors before the node's decision to stop count.
        let effects = self.effects.list.iter().map(|(_, effect)| effect);
        let mut before_stop = effects.take_while(|effect| !matches!(effect, Effect::Stop(_)));
        let has_new_error = before_stop.any(
            |effect| matches!(effect, Effect::Disk { error: Some(error), .. } if error.is_fault()),
        );
        let has_error = has_new_error || self.machines[node.index()].has_seen_disk_error;
        if !has_error && !self.may_lack_durable_data(node) {
            run_node_code(node, || resume_unwind(Box::new(message)));
        }
    }

    /// Records the calls that faults have hit in a handler that has then panicked. Its other
    /// effects never happen, but these may be the cause of the panic.
    pub(super) fn record_hits_before_panic(&mut self, node: NodeId) {
        let hits = self.effects.list.iter().filter_map(|(_, effect)| match effect {
            Effect::Intervened(fault, result) => Some((*fault, *result)),
            _ => None,
        });
        for (fault, result) in hits.collect::<Vec<_>>() {
            self.on_intervened(node, fault, result);
        }
    }
}

/// Runs code for whose panics this node is to blame.
#[inline]
pub(super) fn run_node_code<R>(node: NodeId, run: impl FnOnce() -> R) -> R {
    let _turn = turn::begin_auxiliary(node);
    run_turn(node, run)
}

/// Like [`run_node_code`], for code that begins its own turn.
#[inline]
pub(super) fn run_turn<R>(node: NodeId, run: impl FnOnce() -> R) -> R {
    RUNNING.set(Some(node));
    let result = run();
    RUNNING.set(None);
    result
}

/// Runs code that may call node code. Returns a panic of node code as an error, and prints nothing.
pub(super) fn catch_node_panic<R>(run: impl FnOnce() -> R) -> Result<R, NodePanic> {
    install_hook();

    // Node code may itself run a simulation.
    let outer = RUNNING.take();
    let result = catch_unwind(AssertUnwindSafe(run));
    let running = RUNNING.replace(outer);

    result.map_err(|panic| match running {
        Some(node) => NodePanic {
            node,
            message: match panic.downcast_ref() {
                Some(Mistake(text)) => text.clone(),
                None => panic_text(&*panic).to_owned(),
            },
            is_mistake: panic.is::<Mistake>(),
            location: LOCATION.take(),
            backtrace: BACKTRACE.take(),
        },
        None => resume_unwind(panic),
    })
}

/// Installs a hook that records panics in node code instead of printing them.
fn install_hook() {
    static HOOK: Once = Once::new();
    HOOK.call_once(|| {
        let previous = std::panic::take_hook();
        std::panic::set_hook(Box::new(move |info: &PanicHookInfo<'_>| {
            // Where panics cannot be caught (WebAssembly), the printed message is all that remains.
            if RUNNING.get().is_some() && cfg!(panic = "unwind") {
                BACKTRACE.set(WANTS_BACKTRACE.get().then(Backtrace::force_capture));
                turn::note_panic(info);
                LOCATION.set(info.location().map(ToString::to_string));
            } else {
                previous(info);
            }
        }));
    });
}
