//! Clocks, threads, random numbers, and the end of a service.

use std::hint::black_box;
use std::process::Command;

use super::*;

#[test]
fn all_clocks_are_virtual() {
    let check = async |_| {
        let (start, wall) = (Instant::now(), SystemTime::now());
        thread::sleep(1_000 * MILLISECOND);
        sleep(1_000 * MILLISECOND).await;
        let lock = Mutex::new(());
        drop(Condvar::new().wait_timeout(lock.lock().expect("it is new"), 1_000 * MILLISECOND));
        // A thread that waits for the clock in a loop lets time pass.
        while start.elapsed() < 4_000 * MILLISECOND {}
        for passed in [start.elapsed(), wall.elapsed().expect("the clock has no fault")] {
            assert!((4_000..4_010).contains(&passed.as_millis()), "{passed:?}");
        }
        Ok(())
    };
    expect_done(&cluster(check), 2);
}

#[test]
fn timers_fire_on_a_fast_clock() {
    let check = async |node: HostContext| {
        if node.index() == 1 {
            return pending().await;
        }
        (0..100).for_each(|_| thread::sleep(MILLISECOND));
        // The other node is down, so the request is retransmitted.
        assert!(timeout(3_000 * MILLISECOND, TcpStream::connect("n2:80")).await.is_err());
        Ok(())
    };
    let faults = concat!(
        r#"faults=[{"at":"0s","clock":{"nodes":"n1","drift-ppm":70001}},"#,
        r#"{"at":"0s","power-failure":"n2"}]"#
    );
    expect_done(&cluster(check).set(faults), 1);
}

#[test]
fn threads_that_poll_in_a_loop_let_time_pass() {
    let check = async |_| {
        static IS_OVER: AtomicBool = AtomicBool::new(false);
        let poll = || {
            let (mut empty, _other) = UnixStream::pair()?;
            empty.set_nonblocking(true)?;
            while !IS_OVER.load(Ordering::Relaxed) && empty.read(&mut [0]).is_err() {
                UnixStream::pair()?;
            }
            io::Result::Ok(())
        };
        let threads = [thread::spawn(poll), thread::spawn(poll)];
        sleep(10 * MILLISECOND).await;
        IS_OVER.store(true, Ordering::Relaxed);
        threads.into_iter().try_for_each(|thread| thread.join().expect("it does not panic"))
    };
    expect_done(&cluster(check).nodes(1), 1);
}

#[test]
fn a_thread_that_spins_without_a_system_call_lets_another_one_run() {
    let check = async |_| {
        static IS_SET: AtomicBool = AtomicBool::new(false);
        thread::spawn(|| {
            thread::sleep(MILLISECOND);
            IS_SET.store(true, Ordering::Release);
        });
        while !IS_SET.load(Ordering::Acquire) {
            std::hint::spin_loop();
        }
        Ok(())
    };
    expect_done(&cluster(check), 2);
}

#[test]
fn the_seed_decides_the_order_of_threads_and_hash_maps() {
    let check = async |_| {
        let order = Arc::new(Mutex::new(Vec::new()));
        let shared = Arc::clone(&order);
        let threads = tokio::task::spawn_blocking(move || {
            let runtime =
                tokio::runtime::Builder::new_multi_thread().worker_threads(3).enable_all().build();
            let runtime = runtime.expect("it starts");
            let push = |number: u32| shared.lock().expect("no thread panics").push(number);
            thread::scope(|scope| {
                for number in 0..6 {
                    let task = runtime.spawn(async move { sleep(MILLISECOND).await });
                    let (runtime, push) = (&runtime, &push);
                    scope.spawn(move || runtime.block_on(task).map(|()| push(number)));
                }
            });
        });
        threads.await?;
        elara_sdk::cover(&format!("threads {:?}", order.lock().expect("no thread panics")));
        elara_sdk::cover(&format!("set {:?}", (0..20).collect::<HashSet<u32>>()));
        Ok(())
    };
    let cluster = cluster(check).nodes(1);
    expect_done(&cluster, 1);
    let coverage_points = (1..=3).flat_map(|seed| run(&cluster, seed).coverage.into_keys());
    let coverage_points: HashSet<String> = coverage_points.collect();
    for kind in ["threads", "set"] {
        assert!(
            coverage_points.iter().filter(|point| point.starts_with(kind)).count() > 1,
            "{coverage_points:?}"
        );
    }
}

#[test]
fn addresses_are_the_same_in_every_run() {
    let check =
        async |node: HostContext| connection(&node).await?.write_u64(&raw const node as u64).await;
    expect_done(&cluster(check), 2);
}

#[test]
fn a_panic_is_reported_with_its_place_and_backtrace() {
    #[inline(never)]
    fn read_log() -> io::Result<()> {
        panic!("the log is damaged\nin page 7")
    }
    let cluster = cluster(async |_| black_box(read_log())).nodes(1);
    let failure = violation_message(&cluster);
    let place = format!("panicked at {}:{}:9: the log is damaged", file!(), line!() - 4);
    for part in [&place, "| in page 7", "| stack backtrace:", "read_log\n"] {
        assert!(failure.contains(part), "no {part} in\n{failure}");
    }
    assert!(!failure.contains("block_on"), "{failure}");
}

#[test]
fn the_error_of_a_client_is_shown_though_it_retries() {
    let cluster = service(async |_| pending::<elara_tokio::Result>().await)
        .client(&["read"], async |_, _| Err::<i64, _>("bad checksum\x1b[2J in page 7"));
    let cluster = cluster.traced().nodes(1).set("nemesis=[]").set("duration=1s");
    let cluster = cluster.set("workload.clients[0].count=1").set("workload.backoff=0.5s");
    expect_violation(&cluster, "progress", &[r"bad checksum\u001b[2J in page 7"]);
}

#[test]
fn an_abort_ends_only_the_node() {
    expect_end(&cluster(async |_| std::process::abort()), "SIGABRT ended it");
}

#[test]
fn a_stack_overflow_ends_only_the_node() {
    fn recurse(depth: u64) -> u64 {
        if black_box(depth) == u64::MAX { 0 } else { black_box(recurse(depth + 1)) }
    }
    let check = async |_| Err(io::Error::other(recurse(0).to_string()));
    expect_end(&cluster(check), "stack overflow");
}

#[test]
fn an_endless_loop_is_a_node_that_does_not_answer() {
    let check = async |_| {
        while black_box(true) {}
        Ok(())
    };
    expect_end(&cluster(check).nodes(1), "though all faults are over");
}

#[test]
fn a_service_can_start_a_program() {
    let check = async |_| {
        assert_eq!(Command::new("/bin/echo").arg("hello").output()?.stdout, b"hello\n");
        Ok(())
    };
    expect_done(&cluster(check), 2);
}
