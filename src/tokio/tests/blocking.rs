//! The threads of tokio's pool in a node: their locks, their panics and their order.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::hint::black_box;
use std::sync::{Arc, Barrier, Mutex};
use std::thread;

use elara::run::RunVerdict;
use elara_tokio::{Cluster, claims, service};
use tokio::task::spawn_blocking;
use tokio::time::sleep;

use crate::common::{MILLISECOND, SECOND, expect_failure, expect_violation, run, scripted};

/// Holds the lock during a write and an fsync.
fn save(lock: &Mutex<u32>) -> std::io::Result<()> {
    let mut count = lock.lock().unwrap();
    std::fs::write("file", "x")?;
    std::fs::File::open("file")?.sync_all()?;
    *count += 1;
    Ok(())
}

#[test]
fn tasks_and_threads_wait_for_a_lock_that_is_held_during_an_fsync() {
    let cluster = scripted(async |_| {
        let lock = Arc::new(Mutex::new(0));
        let savers =
            [(); 3].map(|()| Arc::clone(&lock)).map(|it| spawn_blocking(move || save(&it)));
        while *lock.lock().unwrap() < 3 {
            sleep(MILLISECOND).await;
        }
        for saver in savers {
            saver.await??;
        }
        Ok(())
    });
    cluster.expect_ok(1..=20);
}

#[test]
fn a_task_may_not_wait_for_a_lock_whose_holder_sleeps() {
    let cluster = scripted(async |_| {
        let lock = Arc::new(Mutex::new(()));
        let held = Arc::clone(&lock);
        spawn_blocking(move || {
            let _held = held.lock();
            thread::sleep(SECOND);
        });
        sleep(MILLISECOND).await;
        drop(lock.lock());
        Ok(())
    });
    expect_violation(&cluster, "exit", &["blocks its thread"]);
}

/// A service whose state is behind a lock that its blocking work takes.
fn saving() -> Cluster<Arc<Mutex<u32>>> {
    let cluster = service(async |_| {
        let lock = Arc::new(Mutex::new(0));
        let held = Arc::clone(&lock);
        spawn_blocking(move || save(&held));
        Ok(lock)
    });
    cluster.set("nemesis=[]")
}

#[test]
fn a_view_waits_for_such_a_lock_and_an_invariant_is_told_that_it_cannot() {
    let viewed = saving().view(|lock| *lock.lock().unwrap());
    viewed.always("saved", |counts| counts.iter().all(|count| *count == 1)).expect_ok(1..=3);

    let test = || {
        let is_low = |lock: &Arc<Mutex<u32>>| *lock.lock().unwrap() < 2;
        saving().always("low", move |locks| locks.iter().all(is_low)).expect_ok(1..=1);
    };
    let errors = support::failure_alone(test, &[]);
    assert!(errors.contains("the invariant `low` waits for a lock"), "{errors}");
}

#[test]
fn a_panic_in_blocking_work_fails_the_test_with_its_place() {
    let cluster = scripted(async |_| {
        _ = spawn_blocking(|| panic!("the index is torn")).await;
        Ok(())
    });
    expect_failure(&cluster, &["the index is torn", "tests/blocking.rs:"]);
}

#[test]
fn the_order_of_blocking_work_depends_only_on_the_seed() {
    let cluster = scripted(async |_| {
        let order = Arc::new(Mutex::new(String::new()));
        let work = ['a', 'b', 'c'].map(|name| {
            let order = Arc::clone(&order);
            spawn_blocking(move || {
                std::fs::write(name.to_string(), "").unwrap();
                order.lock().unwrap().push(name);
            })
        });
        for work in work {
            work.await?;
        }
        spawn_blocking(move || claims::cover(&order.lock().unwrap())).await?;
        Ok(())
    });

    let orders = || (1..=60).map(|seed| run(&cluster, seed).coverage).collect::<Vec<_>>();
    let first = orders();
    assert_eq!(first, orders());
    assert_eq!(BTreeSet::from_iter(first).len(), 6);
}

#[test]
fn fastrand_depends_only_on_the_seed_in_tasks_and_in_each_thread() {
    let cluster = scripted(async |_| {
        let draw = || {
            claims::cover(&fastrand::u64(..).to_string());
            thread::sleep(MILLISECOND);
        };
        // The first one sleeps, so the second gets a thread of its own.
        let first = spawn_blocking(draw);
        let second = spawn_blocking(draw);
        claims::cover(&fastrand::u64(..).to_string());
        first.await?;
        second.await?;
        Ok(())
    });

    let numbers = || {
        let points = (1..=4).flat_map(|seed| run(&cluster, seed).coverage.into_keys());
        points.filter_map(|point| point.parse().ok()).collect::<BTreeSet<u64>>()
    };
    let first = numbers();
    assert_eq!(first.len(), 4 * 3, "each seed and thread has another number");
    assert_eq!(first, numbers());
}

/// Runs that execute at the same time contend for the lock, and must not notice that.
#[test]
fn a_lock_that_runs_share_changes_no_digest() {
    let shared = Arc::new(Mutex::new(0_u64));
    let cluster = scripted(async move |_| {
        for round in 0..20 {
            let work = [0, 1].map(|index| {
                let shared = Arc::clone(&shared);
                spawn_blocking(move || {
                    let guard = shared.lock().unwrap();
                    (0..20_000).for_each(|step| _ = black_box(step));
                    drop(guard);
                    std::fs::write(format!("{round}-{index}"), "x")
                })
            });
            drop(shared.lock());
            for work in work {
                work.await??;
            }
        }
        Ok(())
    });

    let alone = run(&cluster, 1);
    assert_eq!(alone.verdict, RunVerdict::Ok, "{alone}");
    thread::scope(|scope| {
        for _ in 0..4 {
            scope.spawn(|| (0..5).for_each(|_| assert_eq!(run(&cluster, 1).digest, alone.digest)));
        }
    });
}

#[test]
fn block_on_within_block_in_place_is_told_its_remedy() {
    let cluster = scripted(async |_| {
        let runtime = tokio::runtime::Handle::current();
        elara_tokio::task::block_in_place(|| runtime.block_on(async {}));
        Ok(())
    });
    expect_failure(&cluster, &["call `block_on` in `spawn_blocking`"]);
}

/// The thread-local values and thread ids of three concurrent jobs, and then those of the caller.
async fn threads_of_jobs() -> Vec<[String; 2]> {
    thread_local!(static NAME: Cell<&str> = const { Cell::new("unset") });

    let barrier = Arc::new(Barrier::new(3));
    let jobs = ["a", "b", "c"].map(|name| {
        let barrier = Arc::clone(&barrier);
        spawn_blocking(move || {
            let id = thread::current().id();
            let first = NAME.replace(name);
            barrier.wait();
            let is_same = thread::current().id() == id;
            [format!("{first} {} {is_same}", NAME.replace(first)), format!("{id:?}")]
        })
    });
    let mut seen = Vec::new();
    for job in jobs {
        seen.push(job.await.unwrap());
    }
    seen.push([NAME.get().into(), format!("{:?}", thread::current().id())]);
    seen
}

#[test]
fn each_thread_has_its_own_thread_locals_and_id_as_in_tokio() {
    let real = tokio::runtime::Builder::new_current_thread().build().unwrap();
    let expected = real.block_on(threads_of_jobs());

    let cluster = scripted(async move |_| {
        let seen = threads_of_jobs().await;
        assert!(seen.iter().zip(&expected).all(|(one, other)| one[0] == other[0]), "{seen:?}");
        assert_eq!(seen.iter().map(|it| &it[1]).collect::<BTreeSet<_>>().len(), 4);
        Ok(())
    });
    cluster.expect_ok(1..=3);
}

#[test]
fn the_destructor_of_a_thread_local_may_wait_for_the_disk() {
    struct Saves;
    impl Drop for Saves {
        fn drop(&mut self) {
            _ = std::fs::write("saved", "x");
        }
    }
    thread_local!(static SAVES: Saves = const { Saves });

    let cluster = scripted(async |_| {
        // The second thread to end joins the first.
        let barrier = Arc::new(Barrier::new(2));
        let jobs = [Arc::clone(&barrier), barrier]
            .map(|barrier| spawn_blocking(move || SAVES.with(|_| barrier.wait())));
        for job in jobs {
            job.await?;
        }
        assert!(std::fs::read("saved").is_err());
        // tokio ends a thread that is idle for ten seconds.
        sleep(11 * SECOND).await;
        assert_eq!(std::fs::read("saved")?, b"x");
        Ok(())
    });
    cluster.expect_ok(1..=3);
}

/// Expects that this blocking work, after a wait, ends the test program with these texts.
fn expect_fatal(work: fn(), texts: &[&str]) {
    let cluster = scripted(async move |_| {
        let job = spawn_blocking(move || {
            thread::sleep(MILLISECOND);
            work();
        });
        Ok(job.await?)
    });
    let errors = support::failure_alone(|| cluster.expect_ok(7..=7), &[]);
    for text in [&["error: with seed 7", "replay: ELARA_RECORD="], texts].concat() {
        assert!(errors.contains(text), "no {text:?} in\n{errors}");
    }
}

#[test]
fn a_stack_overflow_in_blocking_work_names_the_seed_and_the_function() {
    #[inline(never)]
    fn descend(depth: u64) -> u64 {
        let frame = black_box([depth; 1_000]);
        if frame[0] == u64::MAX { 0 } else { descend(depth + 1) + black_box(frame)[1] }
    }
    expect_fatal(|| _ = black_box(descend(0)), &["overflowed its stack", "descend\n"]);
}

#[test]
fn so_does_an_abort() {
    #[inline(never)]
    fn give_up() {
        std::process::abort();
    }
    expect_fatal(give_up, &["has aborted", "give_up"]);
}
