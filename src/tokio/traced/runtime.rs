//! The tokio runtime in the process of a node.
//!
//! It has one thread, unless the service [needs a worker](elara_process::worker) for
//! `block_in_place`. The functions of the test need not be `Send`, so they always stay on the first
//! thread. Beside a worker they are not tasks, because tokio forbids that call in a local task.
//! They are polled as `#[tokio::main]` polls `main`.

use std::cell::{Cell, RefCell};
use std::env;
use std::future::poll_fn;
use std::hash::BuildHasher;
use std::pin::{Pin, pin};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::Waker;

use elara_process::program::FIFO_TASKS;
use elara_process::worker::WORKER;
use tokio::runtime::{Builder, Handle, LocalOptions};
use tokio::task::{LocalSet, spawn_local};
use tracing_core::{Dispatch, dispatcher};

use crate::host::LocalFuture;
use crate::preemption::seed_runtime;

static IS_WORKER_IDLE: AtomicBool = AtomicBool::new(false);
/// Wakes the first thread, if that has something to do whenever the worker becomes idle.
static FIRST_THREAD: OnceLock<Waker> = OnceLock::new();

thread_local! {
    static WHEN_IDLE: RefCell<Option<Box<dyn FnMut()>>> = const { RefCell::new(None) };
    /// Beside a worker: the functions of the test that have not been polled yet.
    static STARTED: RefCell<Option<Vec<LocalFuture<()>>>> = const { RefCell::new(None) };
    /// Beside a worker: whether a function of the test or a local task is unfinished.
    static HAS_LOCAL_WORK: Cell<bool> = const { Cell::new(false) };
}

/// Runs `main`. Then it drops all tasks and waits for blocking work, as `#[tokio::main]` does.
#[allow(
    clippy::disallowed_methods,
    clippy::disallowed_types,
    reason = "elara's kernel decides the environment and the entropy"
)]
pub(super) fn run(log: Dispatch, main: impl Future<Output = ()>) {
    let has_worker = env::var_os(WORKER).is_some();
    let mut builder =
        if has_worker { Builder::new_multi_thread() } else { Builder::new_current_thread() };
    builder.enable_all();
    let is_fifo = env::var_os(FIFO_TASKS).is_some_and(|value| value == "1");
    // The hash is a random seed. It repeats, because elara's kernel supplies the entropy.
    seed_runtime(&mut builder, std::hash::RandomState::new().hash_one(()), is_fifo);

    // Not globally, because an unchanged service may install a global subscriber.
    let _log = dispatcher::set_default(&log);
    let main = async {
        main.await;
        WHEN_IDLE.take();
    };

    if has_worker {
        builder.worker_threads(1);
        builder.on_thread_start(move || std::mem::forget(dispatcher::set_default(&log)));
        builder.on_thread_unpark(|| IS_WORKER_IDLE.store(false, Ordering::Relaxed));
        builder.on_thread_park(|| {
            IS_WORKER_IDLE.store(true, Ordering::Relaxed);
            FIRST_THREAD.get().inspect(|waker| waker.wake_by_ref());
        });
        builder.build().expect("a runtime starts").block_on(beside_worker(main));
    } else {
        // The service may have replaced the panic hook.
        #[cfg(tokio_unstable)]
        builder.unhandled_panic(tokio::runtime::UnhandledPanic::ShutdownRuntime);
        builder.on_thread_park(on_idle);
        builder.build_local(LocalOptions::default()).expect("a runtime starts").block_on(main);
    }
}

/// Starts a function of the test. Only `main` may call this.
pub(super) fn start(function: impl Future<Output = ()> + 'static) {
    STARTED.with_borrow_mut(|started| match started {
        Some(started) => {
            started.push(Box::pin(function));
            HAS_LOCAL_WORK.set(true);
        }
        None => drop(spawn_local(function)),
    });
}

/// Whether a task or a function of the test is unfinished.
pub(super) fn has_tasks() -> bool {
    HAS_LOCAL_WORK.get() || Handle::current().metrics().num_alive_tasks() > 0
}

/// Calls `action` on this thread whenever all tasks wait.
pub(super) fn when_idle(action: impl FnMut() + 'static) {
    WHEN_IDLE.set(Some(Box::new(action)));
}

fn on_idle() {
    WHEN_IDLE.with_borrow_mut(|action| action.as_mut().map(|action| action()));
}

/// Polls `main`, the functions of the test and the local tasks, until `main` returns.
async fn beside_worker(main: impl Future<Output = ()>) {
    let mut local = LocalSet::new();
    let _local = local.enter();
    STARTED.set(Some(Vec::new()));

    let mut main = pin!(main);
    let mut functions = Vec::new();
    poll_fn(|context| {
        let poll = main.as_mut().poll(context);
        STARTED.with_borrow_mut(|started| functions.append(started.get_or_insert_default()));
        functions.retain_mut(|function| function.as_mut().poll(context).is_pending());
        let has_local_tasks = Pin::new(&mut local).poll(context).is_pending();
        HAS_LOCAL_WORK.set(has_local_tasks || !functions.is_empty());

        if WHEN_IDLE.with_borrow(Option::is_some) {
            FIRST_THREAD.get_or_init(|| context.waker().clone());
            let has_woken_tasks = Handle::current().metrics().global_queue_depth() > 0;
            if IS_WORKER_IDLE.load(Ordering::Relaxed) && !has_woken_tasks {
                on_idle();
            }
        }
        poll
    })
    .await;
}
