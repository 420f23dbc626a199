//! Runs an existing crate, which has its own interfaces for storage, clock and randomness, inside a
//! node.
//!
//! Such a crate calls *our* implementation of its storage trait, but does not pass a
//! [`Context`](crate::node::context::Context) along. So the handler calls the crate inside
//! [`enter`](Machine::enter), and the storage finds the machine with [`current`](Machine::current):
//!
//! ```text
//!     handler: ctx.machine().enter(|| engine.step(message))
//!                  engine -> Storage::append
//!                         -> Machine::current(|machine| machine.disk().append(..))
//! ```
//!
//! Each disk operation still takes virtual time, and the node can still fail between any two of
//! them.

use std::any::Any;
use std::cell::Cell;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::OnceLock;

use scoped_tls_hkt::{ReborrowMut, scoped_thread_local};

use crate::node::context::Machine;

/// The reason with which [`Machine::enter_or_exit`] stops a node.
pub const PANICKED: &str = "it panicked";

scoped_thread_local!(static mut ENTERED: for<'a> Machine<'a>);

/// Calls its argument on the thread on which the machine is entered.
type Delegate = fn(&mut dyn FnMut());

thread_local! {
    /// Set on a thread that runs for a handler while the handler's thread waits.
    static DELEGATE: Cell<Option<Delegate>> = const { Cell::new(None) };
}

/// Lets [`Machine::current`] work on this thread, through the thread of the handler.
#[doc(hidden)]
pub fn delegate_to(delegate: Delegate) {
    DELEGATE.set(Some(delegate));
}

/// Set in a process that is itself a node.
static DELEGATE_OF_PROCESS: OnceLock<Delegate> = OnceLock::new();

/// Lets [`Machine::current`] work on all threads of this process, which is a node on elara's
/// kernel. `delegate` enters a machine, and calls its argument there.
#[doc(hidden)]
pub fn delegate_process_to(delegate: Delegate) {
    DELEGATE_OF_PROCESS.get_or_init(|| delegate);
}

/// Calls `run` on the thread of the handler.
#[cold]
fn delegated<R>(delegate: Delegate, run: impl FnOnce(&mut Machine<'_>) -> R) -> R {
    let (mut run, mut result) = (Some(run), None);
    delegate(&mut || result = run.take().map(with_entered));
    result.expect("a delegate calls its argument")
}

fn with_entered<R>(run: impl FnOnce(&mut Machine<'_>) -> R) -> R {
    assert!(
        ENTERED.is_set(),
        "no machine here: enter the crate with `ctx.machine().enter(..)`, and do not nest \
         `Machine::current`"
    );
    ENTERED.with(|mut machine| run(&mut machine))
}

impl<'a> ReborrowMut<'a> for Machine<'_> {
    type Result = Machine<'a>;

    fn reborrow_mut(&'a mut self) -> Machine<'a> {
        self.reborrow()
    }
}

impl Machine<'_> {
    /// Runs code that finds this machine with [`Machine::current`].
    pub fn enter<R>(&mut self, run: impl FnOnce() -> R) -> R {
        ENTERED.set(self.reborrow(), run)
    }

    /// Like [`enter`](Self::enter), for code that panics when its disk fails. After a panic, the
    /// result is `None`, also for further calls in this handler.
    ///
    /// The panic only stops the node if the disk has returned an error since the node started, or
    /// if a fault has destroyed durable data. On a healthy disk, it is a violation.
    pub fn enter_or_exit<R>(&mut self, run: impl FnOnce() -> R) -> Option<R> {
        if self.effects.caught_panic.is_some() {
            return None;
        }

        let result = self.enter(|| catch_unwind(AssertUnwindSafe(run)));
        if let Err(panic) = &result {
            let message = panic_text(&**panic);
            self.note(|| format!("{PANICKED}: {message}"));
            self.stop(PANICKED);
            self.effects.caught_panic = Some(message.to_owned());
        }
        result.ok()
    }

    /// The machine of the running handler.
    ///
    /// # Panics
    /// If no handler has [entered](Self::enter) the code, or if `run` itself calls this.
    pub fn current<R>(run: impl FnOnce(&mut Machine<'_>) -> R) -> R {
        match DELEGATE.get().or_else(|| DELEGATE_OF_PROCESS.get().copied()) {
            Some(delegate) => delegated(delegate, run),
            None => with_entered(run),
        }
    }
}

/// The message of a panic.
#[must_use]
pub fn panic_text(panic: &(dyn Any + Send)) -> &str {
    let text = panic.downcast_ref::<&str>().copied();
    text.or_else(|| panic.downcast_ref::<String>().map(String::as_str)).unwrap_or("no message")
}
