//! Calls a function for many items in parallel, with the same result as sequential calls.
//!
//! ```text
//! threads      take items 0, 1, 2 ... as they become free
//! collector    puts the results in order before it looks at them
//! ```
//!
//! So the number of threads changes only the duration. Calls for items after the one that ends the
//! work are wasted.

use std::any::Any;
use std::num::NonZeroUsize;
use std::ops::ControlFlow;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::thread;

use elara_base::primitives::sorted::SortedMap;

/// The usual stack size of a main thread, so that a run that works alone also works in a pool.
const STACK_BYTES: usize = 8 << 20;

/// Whether one more worker and the `started` ones would have memory left for their work. Under
/// `ulimit -v`, their stacks could take it all, and the next allocation would abort the process.
fn has_memory_for(started: u64) -> bool {
    const SHARED_BYTES: usize = 128 << 20;
    let bytes = SHARED_BYTES.saturating_add((started as usize).saturating_mul(STACK_BYTES));
    let mut untouched = Vec::<u8>::new();
    let is_available = untouched.try_reserve(bytes).is_ok();
    // The compiler may remove an allocation that nothing uses.
    std::hint::black_box(untouched);
    is_available
}

/// The number of threads to work with. They are started for each call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Pool {
    jobs: NonZeroUsize,
}

impl Default for Pool {
    /// One thread for each available core; one if their number is unknown.
    fn default() -> Self {
        Self { jobs: thread::available_parallelism().unwrap_or(NonZeroUsize::MIN) }
    }
}

impl Pool {
    /// A pool of `jobs` threads.
    #[must_use]
    pub const fn new(jobs: NonZeroUsize) -> Self {
        Self { jobs }
    }

    /// Calls `work` for the items `0..count` in parallel, and `consume` with the results, in order
    /// and on this thread. Stops at the first item in this order for which either function breaks.
    ///
    /// # Panics
    /// With the panic of `work`, unless an earlier item has ended the work.
    #[doc(hidden)]
    pub fn in_order<T: Send, B: Send>(
        &self,
        count: u64,
        work: impl Fn(u64) -> ControlFlow<B, T> + Sync,
        mut consume: impl FnMut(u64, T) -> ControlFlow<B>,
    ) -> ControlFlow<B> {
        let queue = &WorkQueue { next: AtomicU64::new(0), end: AtomicU64::new(count) };
        let work = &work;
        let (results, receiver) = channel();

        thread::scope(|scope| {
            let start_worker = |_: &u64| {
                let results = results.clone();
                // The harness names a thread after its test, and a failure names that test.
                let name = thread::current().name().unwrap_or("main").to_owned();
                thread::Builder::new()
                    .name(name)
                    .stack_size(STACK_BYTES)
                    .spawn_scoped(scope, move || queue.run_worker(work, &results))
                    .is_ok()
            };

            // A machine at its limit of threads or memory does the work with fewer, or on this one.
            let wanted = count.min(self.jobs.get() as u64);
            let affordable = (0..wanted).take_while(|&started| has_memory_for(started));
            let started = affordable.take_while(start_worker).count();
            if started == 0 {
                return (0..count).try_for_each(|item| consume(item, work(item)?));
            }

            // The channel must close when the last worker ends, so drop this sender.
            drop(results);
            // If the consumer stops early, the workers end because the receiver is gone.
            consume_in_order(receiver, consume)
        })
    }
}

/// The result for one item; the error is a panic of `work`.
type ItemResult<T, B> = (u64, Result<ControlFlow<B, T>, Box<dyn Any + Send>>);

/// Hands out the items to the threads.
struct WorkQueue {
    next: AtomicU64,
    /// Items from this one on are not needed.
    end: AtomicU64,
}

impl WorkQueue {
    /// Processes items until none is left or the receiver is gone.
    fn run_worker<T, B>(
        &self,
        work: &impl Fn(u64) -> ControlFlow<B, T>,
        results: &Sender<ItemResult<T, B>>,
    ) {
        loop {
            let item = self.next.fetch_add(1, Ordering::Relaxed);
            if item >= self.end.load(Ordering::Relaxed) {
                return;
            }

            // The receiving thread resumes the panic.
            let result = catch_unwind(AssertUnwindSafe(|| work(item)));
            // After a break or a panic, no later item is needed.
            if !matches!(result, Ok(ControlFlow::Continue(_))) {
                self.end.fetch_min(item, Ordering::Relaxed);
            }
            if results.send((item, result)).is_err() {
                return;
            }
        }
    }
}

/// Calls `consume` in the order of the items.
fn consume_in_order<T, B>(
    results: Receiver<ItemResult<T, B>>,
    mut consume: impl FnMut(u64, T) -> ControlFlow<B>,
) -> ControlFlow<B> {
    let mut out_of_order = SortedMap::new();
    let mut next = 0;
    for (item, result) in results {
        out_of_order.insert(item, result);
        while let Some(result) = out_of_order.remove(&next) {
            let value = result.unwrap_or_else(|panic| resume_unwind(panic))?;
            consume(next, value)?;
            next += 1;
        }
    }
    ControlFlow::Continue(())
}

#[cfg(test)]
mod tests {
    use std::sync::Barrier;

    use super::*;

    fn pool(jobs: usize) -> Pool {
        Pool::new(NonZeroUsize::new(jobs).expect("at least one"))
    }

    /// Squares an item. Early items take longest, so that results arrive out of order.
    fn slow_square(item: u64) -> u64 {
        (0..(100 - item) * 1_000).fold(item, |sum, n| std::hint::black_box(sum ^ n));
        item * item
    }

    #[test]
    fn results_are_in_order_with_any_number_of_threads() {
        for jobs in [1, 2, 3, 7] {
            let mut consumed = Vec::new();
            let work = |item| ControlFlow::<(), _>::Continue(slow_square(item));
            let end = pool(jobs).in_order(100, work, |item, square| {
                consumed.push((item, square));
                ControlFlow::Continue(())
            });

            assert_eq!(end, ControlFlow::Continue(()));
            assert_eq!(consumed, (0..100).map(|item| (item, item * item)).collect::<Vec<_>>());
        }
    }

    #[test]
    fn the_first_break_in_item_order_wins() {
        let both = Barrier::new(2);
        let work = |item| match item {
            // Both items break at the same time.
            3 | 4 => {
                both.wait();
                ControlFlow::Break(if item == 3 { "early" } else { "late" })
            }
            _ => ControlFlow::Continue(item),
        };

        let mut consumed = Vec::new();
        let end = pool(2).in_order(1_000, work, |item, _| {
            consumed.push(item);
            ControlFlow::Continue(())
        });

        assert_eq!((end, consumed), (ControlFlow::Break("early"), vec![0, 1, 2]));
    }

    #[test]
    fn the_consumer_can_end_the_work() {
        for jobs in [1, 2, 3] {
            let mut consumed = 0;
            let work = |_| ControlFlow::Continue(());
            let end = pool(jobs).in_order(u64::MAX, work, |item, ()| {
                consumed += 1;
                if item == 9 { ControlFlow::Break(item) } else { ControlFlow::Continue(()) }
            });

            assert_eq!((end, consumed), (ControlFlow::Break(9), 10));
        }
    }

    #[test]
    fn a_panic_ends_the_work_and_reaches_the_caller() {
        for jobs in [1, 3] {
            let work = |item| {
                if item == 5 {
                    resume_unwind(Box::new("broken"));
                }
                ControlFlow::<()>::Continue(())
            };

            let mut consumed = 0;
            let result = catch_unwind(AssertUnwindSafe(|| {
                pool(jobs).in_order(u64::MAX, work, |_, ()| {
                    consumed += 1;
                    ControlFlow::Continue(())
                })
            }));

            assert_eq!(result.expect_err("it panics").downcast_ref(), Some(&"broken"));
            assert_eq!(consumed, 5);
        }
    }
}
