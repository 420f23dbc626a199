//! Races of tasks and of file operations, which the plain order hides. Each has a correct twin.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use elara_tokio::fs::{self, File};
use elara_tokio::task::spawn_blocking;
use elara_tokio::{Cluster, Result};
use tokio::io::AsyncWriteExt;
use tokio::sync::{Mutex, Notify, mpsc};
use tokio::task::{consume_budget, spawn_local};
use tokio::time::timeout;

use crate::common::{SECOND, failure_of, service};

/// As many as a property test has.
const SEEDS: u64 = 256;

/// Expects that only the varied order finds the race, and that it does not accuse the twin.
fn expect_race(code: impl AsyncFn(bool) -> Result + Copy + Send + Sync + 'static, message: &str) {
    let cluster = |has_race: bool| -> Cluster {
        let cluster = service(async move |_| code(has_race).await);
        cluster.nodes(1).script("script", async |_| Ok(()))
    };
    cluster(false).expect_ok(effort::seeds(16, SEEDS));
    cluster(true).set("cpu.fifo-tasks=true").expect_ok(effort::seeds(8, 20));

    let failure = failure_of(|| cluster(true).expect_ok(1..=SEEDS));
    assert!(failure.contains(message) && failure.contains("a race between tasks"), "{failure}");
}

#[test]
fn a_lock_that_is_released_between_a_check_and_its_action() {
    let vote = async |has_race: bool| {
        let votes = Arc::new(Mutex::new(0));
        let grant = |votes: Arc<Mutex<u32>>| async move {
            let mut count = votes.lock().await;
            if *count == 0 {
                if has_race {
                    drop(count);
                    count = votes.lock().await;
                }
                *count += 1;
            }
        };

        for task in [(); 2].map(|()| spawn_local(grant(Arc::clone(&votes)))) {
            task.await?;
        }
        assert_eq!(*votes.lock().await, 1, "it has voted twice");
        Ok(())
    };
    expect_race(vote, "it has voted twice");
}

#[test]
fn a_wakeup_that_is_lost() {
    let wait = async |has_race: bool| {
        let shared = Arc::new((Mutex::new(false), Notify::new()));
        let waiter = Arc::clone(&shared);
        let waiter = tokio::spawn(async move {
            let (is_ready, changed) = &*waiter;
            let early = changed.notified();
            if !*is_ready.lock().await {
                // It updates a counter, say.
                drop(Mutex::new(()).lock().await);
                if has_race { changed.notified().await } else { early.await }
            }
        });
        tokio::spawn(async move {
            *shared.0.lock().await = true;
            shared.1.notify_waiters();
        });

        Ok(timeout(SECOND, waiter).await.expect("the waiter sleeps for ever")?)
    };
    expect_race(wait, "sleeps for ever");
}

#[test]
fn entries_that_overtake_each_other() {
    let apply = async |has_race: bool| {
        let (sender, mut applied) = mpsc::channel(8);
        for index in 1..=3 {
            let sender = sender.clone();
            let task = tokio::spawn(async move { sender.send(index).await });
            if !has_race {
                task.await??;
            }
        }

        for index in 1..=3 {
            assert_eq!(applied.recv().await, Some(index), "entries are out of order");
        }
        Ok(())
    };
    expect_race(apply, "out of order");
}

#[test]
fn a_task_that_awaits_nothing_is_reordered_at_consume_budget() {
    let start = async |has_race: bool| {
        let is_loaded = Arc::new(AtomicBool::new(false));
        let seen = Arc::clone(&is_loaded);
        let loader = tokio::spawn(async move {
            consume_budget().await;
            is_loaded.store(true, Ordering::SeqCst);
        });
        if !has_race {
            loader.await?;
        }

        let reader = tokio::spawn(async move { seen.load(Ordering::SeqCst) });
        assert!(reader.await?, "the second task ran first");
        Ok(())
    };
    expect_race(start, "ran first");
}

/// Without `consume_budget`, tokio takes the lock before it yields.
#[test]
fn an_answer_that_overtakes_the_registration_of_its_request() {
    let call = async |has_race: bool| {
        let (requests, mut inbox) = mpsc::channel(1);
        let is_registered = Arc::new(Mutex::new(!has_race));
        let seen = Arc::clone(&is_registered);
        let answer = tokio::spawn(async move {
            inbox.recv().await;
            *seen.lock().await
        });

        requests.send(()).await?;
        consume_budget().await;
        *is_registered.lock().await = true;
        assert!(answer.await?, "nobody expects the answer");
        Ok(())
    };
    expect_race(call, "nobody expects");
}

#[test]
fn writes_of_a_file_that_overtake_each_other() {
    let save = async |has_race: bool| {
        if has_race {
            tokio::try_join!(fs::write("term", "1"), fs::write("term", "2"))?;
        } else {
            fs::write("term", "1").await?;
            fs::write("term", "2").await?;
        }
        assert_eq!(fs::read("term").await?, b"2", "the older term has won");
        Ok(())
    };
    expect_race(save, "the older term");
}

#[test]
fn a_write_without_a_flush_that_several_later_operations_overtake() {
    let save = async |has_race: bool| {
        let mut file = File::create("term.new").await?;
        file.write_all(b"1").await?;
        if !has_race {
            file.flush().await?;
        }
        drop(file);

        fs::rename("term.new", "term").await?;
        assert_eq!(File::open("term").await?.metadata().await?.len(), 1, "the file is empty");
        Ok(())
    };
    expect_race(save, "is empty");
}

#[test]
fn a_read_between_the_truncation_and_the_write_of_a_file() {
    let replace = async |has_race: bool| {
        fs::write("term", "1").await?;
        let save = async {
            let path = if has_race { "term" } else { "term.new" };
            fs::write(path, "2").await?;
            fs::rename(path, "term").await
        };
        let ((), term) = tokio::try_join!(save, fs::read("term"))?;
        assert!(!term.is_empty(), "the file is empty");
        Ok(())
    };
    expect_race(replace, "is empty");
}

#[test]
fn only_the_metadata_of_a_path_overtakes_the_write_of_an_open_file() {
    let append = async |has_race: bool| {
        let mut file = File::create("log").await?;
        file.write_all(b"12").await?;
        file.set_len(1).await?;
        assert_eq!(file.metadata().await?.len(), 1);
        file.write_all(b"3").await?;
        assert_eq!(file.try_clone().await?.metadata().await?.len(), 3);

        file.write_all(b"4").await?;
        if !has_race {
            file.sync_all().await?;
        }
        assert_eq!(fs::metadata("log").await?.len(), 4, "the length is stale");

        file.write_all(b"5").await?;
        assert_eq!(file.metadata().await?.len(), 5);
        Ok(())
    };
    expect_race(append, "is stale");
}

#[test]
fn blocking_work_that_overtakes_earlier_work() {
    let work = async |has_race: bool| {
        let (sender, mut done) = mpsc::unbounded_channel();
        let first = spawn_blocking(move || sender.send(()));
        if !has_race {
            first.await??;
        }
        spawn_blocking(|| ()).await?;
        assert!(spawn_blocking(move || done.try_recv()).await?.is_ok(), "it has not run yet");
        Ok(())
    };
    expect_race(work, "has not run yet");
}

#[test]
fn a_failure_in_any_order_is_not_called_a_race() {
    let failure =
        failure_of(|| crate::common::scripted(async |_| Err("wrong".into())).expect_ok(1..=1));
    assert!(!failure.contains("race between"), "{failure}");
}
