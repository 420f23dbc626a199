//! A service that calls `block_in_place` gets tokio's multi-threaded runtime, and no other does.

use tokio::runtime::{Handle, RuntimeFlavor};
use tokio::task::{block_in_place, spawn_local};

use super::*;

#[test]
fn the_service_and_its_tasks_block_in_place() {
    let check = async |_| {
        let wait = || block_in_place(|| Handle::current().block_on(tokio::spawn(sleep(SECOND))));
        wait()?;
        tokio::spawn(async move { wait() }).await??;
        Ok(spawn_local(sleep(MILLISECOND)).await?)
    };
    expect_done(&cluster(check), 2);
}

#[test]
fn other_services_stay_on_one_thread() {
    let check = async |_| {
        assert_eq!(Handle::current().runtime_flavor(), RuntimeFlavor::CurrentThread);
        Ok(tokio::spawn(async { spawn_local(async {}).await }).await??)
    };
    expect_done(&cluster(check), 2);
}

#[test]
fn a_call_that_no_runtime_allows_is_a_violation() {
    let check = async |_| Ok(spawn_local(async { block_in_place(|| ()) }).await?);
    expect_end(&cluster(check), "code 101");
}

#[test]
fn a_view_never_shows_half_of_a_tasks_step() {
    let start = async |_| {
        let accounts = Arc::new([AtomicU32::new(0), AtomicU32::new(0)]);
        let shared = Arc::clone(&accounts);
        tokio::spawn(async move {
            loop {
                shared[0].fetch_add(1, Ordering::Relaxed);
                thread::sleep(20 * MILLISECOND);
                shared[1].fetch_add(1, Ordering::Relaxed);
                sleep(10 * MILLISECOND).await;
            }
        });
        Ok(accounts)
    };
    service(start)
        .nodes(1)
        .client(&["read"], async |_, _| block_in_place(|| Value::Nil))
        .view(|accounts| accounts.each_ref().map(|account| account.load(Ordering::Relaxed)))
        .always("balanced", |nodes| nodes.iter().all(|[one, other]| one == other))
        .sometimes("grown", |nodes| nodes.iter().any(|[one, _]| *one > 20))
        .traced()
        .set("nemesis=[]")
        .set("duration=1s")
        .expect_ok(1..=2);
}
