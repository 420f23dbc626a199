//! Work on files and on the blocking pool. The module around this one chooses `fs` and
//! `spawn_blocking`.

use std::io;

use tokio::io::AsyncWriteExt;

use super::{fs, spawn_blocking};
use crate::disk::{OPERATIONS, RECORD};

/// Appends records to one file, and syncs each.
pub async fn journal() -> io::Result<()> {
    let mut file = fs::File::create("journal").await?;
    for _ in 0..OPERATIONS {
        file.write_all(&RECORD).await?;
        file.flush().await?;
        file.sync_data().await?;
    }
    Ok(())
}

/// Several tasks at once replace small files atomically, and read them back.
pub async fn small_files() -> io::Result<()> {
    const TASKS: u64 = 8;
    let tasks: Vec<_> =
        (0..TASKS).map(|task| tokio::spawn(replace_files(task, OPERATIONS / TASKS))).collect();
    for task in tasks {
        task.await??;
    }
    Ok(())
}

async fn replace_files(task: u64, count: u64) -> io::Result<()> {
    let draft = format!("{task}.new");
    for step in 0..count {
        let (name, contents) = (format!("{task}-{}", step % 16), [step as u8; 1024]);
        let mut file = fs::File::create(&draft).await?;
        file.write_all(&contents).await?;
        file.flush().await?;
        file.sync_all().await?;
        drop(file);

        fs::rename(&draft, &name).await?;
        assert_eq!(fs::read(&name).await?, contents);
    }
    Ok(())
}

/// Hands jobs that do nothing to the pool, one after the other.
pub async fn empty_jobs() -> io::Result<()> {
    for step in 0..OPERATIONS {
        assert_eq!(spawn_blocking(move || step).await?, step);
    }
    Ok(())
}
