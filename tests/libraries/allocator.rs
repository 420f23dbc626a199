//! mimalloc reads the clock when it allocates, which an invariant itself must not do.

use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

use tokio::time::sleep;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

const RECORD_BYTES: usize = 1024;

type Log = Rc<RefCell<Vec<Vec<u8>>>>;

async fn append_records(log: Log) {
    for _ in 0..200 {
        log.borrow_mut().push(vec![0; RECORD_BYTES]);
        sleep(Duration::from_millis(10)).await;
    }
}

#[test]
fn an_invariant_may_allocate() {
    elara_tokio::service(async |_| {
        let log = Log::default();
        tokio::task::spawn_local(append_records(Rc::clone(&log)));
        Ok(log)
    })
    .nodes(1)
    .script("wait", async |_| {
        sleep(Duration::from_secs(3)).await;
        Ok(())
    })
    .always("whole-records", |logs| {
        logs.iter().all(|log| log.borrow().concat().len() % RECORD_BYTES == 0)
    })
    .expect_ok(1..=3);
}
