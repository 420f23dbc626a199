//! After a crash, no code of a process goes on or sees an error.

use std::fs::File;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, mpsc};
use std::{io, process, thread};

use elara_tokio::service;
use tokio::task::spawn_blocking;

use crate::common::{SECOND, restarted};

fn save() -> io::Result<()> {
    File::create("log")?.sync_all()
}

fn save_or_abort() {
    if save().is_err() {
        process::abort();
    }
}

#[test]
fn blocking_work_stops_where_it_waits() {
    let waits: [fn(); 4] = [
        || while save().is_ok() {},
        || thread::sleep(3_600 * SECOND),
        || {
            let (_sender, receiver) = mpsc::channel::<()>();
            _ = receiver.recv();
        },
        || _ = std::net::TcpListener::bind("0.0.0.0:7").unwrap().accept(),
    ];
    for (index, wait) in waits.into_iter().enumerate() {
        let went_on = Arc::new(AtomicU32::new(0));
        let counter = Arc::clone(&went_on);
        let cluster = restarted(async move || {
            let counter = Arc::clone(&counter);
            spawn_blocking(move || {
                wait();
                counter.fetch_add(1, Ordering::Relaxed);
            });
            Ok(())
        });

        let cluster = cluster.set("duration=300ms");
        let cluster = if index % 2 == 0 { cluster.skip_destructors() } else { cluster };
        cluster.expect_ok(1..=2);
        assert_eq!(went_on.load(Ordering::Relaxed), 0, "wait {index}");
    }
}

#[test]
fn a_destructor_sees_no_error_and_has_no_effect() {
    struct Flushed;
    impl Drop for Flushed {
        fn drop(&mut self) {
            save_or_abort();
        }
    }

    let cluster = restarted(async || {
        assert!(!std::fs::exists("log")?);
        Ok(Flushed)
    });
    cluster.expect_ok(1..=2);
}

/// The limit is that of the whole program, so this runs in one of its own.
#[test]
fn past_the_limit_of_kills_work_that_aborts_retries_or_blocks_ends_only_its_thread() {
    let test = || {
        let sleepers = service(async |_| {
            (0..340).for_each(|_| _ = spawn_blocking(|| thread::sleep(3_600 * SECOND)));
            Ok(())
        });
        sleepers.set("nemesis=[]").set("duration=10ms").expect_ok(1..=1);

        let cluster = restarted(async || {
            spawn_blocking(|| (0..1_000).for_each(|_| save_or_abort()));
            spawn_blocking(|| (0..1_000).for_each(|_| while save().is_err() {}));
            spawn_blocking(|| (0..1_000).for_each(|_| save().unwrap_or_else(|_| process::exit(0))));
            spawn_blocking(|| {
                thread::sleep(3_600 * SECOND);
                process::abort();
            });
            spawn_blocking(|| {
                let (_sender, receiver) = mpsc::channel::<()>();
                receiver.recv()
            });
            Ok(())
        });
        cluster.set("duration=300ms").expect_ok(1..=2);

        let threads = std::fs::read_dir("/proc/self/task").unwrap().count();
        panic!("{}", if threads < 20 { "it has passed" } else { "threads are left" });
    };
    let errors = support::failure_alone(test, &[]);
    assert!(errors.contains("it has passed"), "{errors}");
}
