//! A handler that never returns names its seed. Each test reaches the real limit.

use std::hint::black_box;

use elara::prelude::*;
use support::failure_alone;

/// Calls a function that never returns when its timer fires.
#[derive(Debug)]
struct Endless(fn() -> !);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
struct Compact;

impl Node for Endless {
    type Message = ();
    type Timer = Compact;

    fn on_start(&mut self, ctx: &mut Context<'_, Self>) {
        ctx.set_timer(Compact, Duration::from_millis(100));
    }

    fn on_timer(&mut self, Compact: Compact, _: &mut Context<'_, Self>) {
        self.0();
    }
}

fn errors_of(never_returns: fn() -> !) -> String {
    let cluster = Cluster::of(1, move |_| Endless(never_returns)).always("true", |_| true);
    failure_alone(|| cluster.expect_ok(1..=1), &[])
}

#[test]
fn an_endless_loop_names_its_seed_its_input_and_its_function() {
    #[inline(never)]
    fn search_for_ever() -> ! {
        loop {
            black_box(());
        }
    }

    let errors = errors_of(search_for_ever);
    let headline = "at 100 ms, n1's handler of the timer `Compact` has not returned for 15s";
    for part in ["error: with seed ", headline, "search_for_ever", "replay: ELARA_RECORD="] {
        assert!(errors.contains(part), "no {part:?} in\n{errors}");
    }
}

#[test]
fn one_that_allocates_is_stopped_before_the_kernel_kills_the_process() {
    let errors = errors_of(|| {
        let mut kept = Vec::new();
        loop {
            kept.push(black_box(vec![1_u8; 1 << 20]));
            // At most 1 GiB a second, so that the test needs less than 3.
            std::thread::sleep(Duration::from_millis(1));
        }
    });
    assert!(errors.contains("has not returned while the process grew by 2 GiB"), "{errors}");
}
