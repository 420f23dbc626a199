//! Files and blocking work in elara, through tokio's own functions and through `elara_tokio`.

use std::io::{self, Write};
use std::sync::Arc;

/// Those of one run.
pub const OPERATIONS: u64 = 1_000;
pub const RECORD: [u8; 64] = [7; 64];

#[path = "."]
mod on_elara {
    use elara_tokio::fs;
    use elara_tokio::task::spawn_blocking;

    pub mod files;
}

#[path = "."]
mod unchanged {
    use tokio::fs;
    use tokio::task::spawn_blocking;

    pub mod files;
}

/// Does the work with the seeds from 1 to `seeds`, and prints the number of its operations.
pub fn run(work: &'static str, is_unchanged: bool, seeds: u64) {
    let mut cluster =
        elara_tokio::service(async |_| Ok(())).nodes(1).script("worker", async move |_| {
            Ok(match (work, is_unchanged) {
                ("journal" | "blocking-journal", false) => on_elara::files::journal().await,
                ("journal", true) => unchanged::files::journal().await,
                ("blocking-journal", true) => blocking_journal().await,
                ("small-files", false) => on_elara::files::small_files().await,
                ("small-files", true) => unchanged::files::small_files().await,
                ("empty-jobs", false) => on_elara::files::empty_jobs().await,
                ("empty-jobs", true) => unchanged::files::empty_jobs().await,
                _ => panic!("no work `{work}`"),
            }?)
        });
    if work == "empty-jobs" && !is_unchanged {
        // In other tests, `elara_tokio` uses tokio's pool too.
        cluster = cluster.portable();
    }

    // elara makes the first run of a service twice, so the seed 0 does not count.
    let scenario = cluster.scenario();
    for seed in 0..=seeds {
        crate::run_ok(&cluster, &scenario, seed);
    }
    println!("{}", seeds * OPERATIONS);
}

/// The journal on `std::fs`, with one blocking job for each record.
async fn blocking_journal() -> io::Result<()> {
    let file = Arc::new(tokio::fs::File::create("journal").await?.into_std().await);
    for _ in 0..OPERATIONS {
        let file = Arc::clone(&file);
        let append = move || (&*file).write_all(&RECORD).and_then(|()| file.sync_data());
        tokio::task::spawn_blocking(append).await??;
    }
    Ok(())
}
