//! A store that keeps the current values in memory, and recovers them from a log after a restart.

use std::collections::BTreeMap;
use std::io;

use tokio::fs::{self, File};
use tokio::io::AsyncWriteExt;

pub struct Store {
    pub values: BTreeMap<String, String>,
    log: File,
    /// Whether a write is durable before it is acknowledged.
    syncs: bool,
}

impl Store {
    pub async fn open(syncs: bool) -> io::Result<Self> {
        let log = File::options().create(true).append(true).open("log").await?;
        let text = fs::read_to_string("log").await?;
        // A power failure may have interrupted the last lines. Parts that did not reach the disk
        // contain zeros.
        let whole = |line: &&str| line.ends_with('\n') && !line.contains('\0');
        let lines: Vec<&str> = text.split_inclusive('\n').take_while(whole).collect();
        let length: usize = lines.iter().map(|line| line.len()).sum();
        let pairs = lines.iter().filter_map(|line| line.trim_end().split_once(' '));
        let values = pairs.map(|(key, value)| (key.to_owned(), value.to_owned())).collect();

        log.set_len(length as u64).await?;
        // After a crash, some of these lines may only be in the page cache.
        log.sync_data().await?;
        // The name of a new file must be durable too.
        File::open(".").await?.sync_all().await?;
        Ok(Self { values, log, syncs })
    }

    pub async fn write(&mut self, key: String, value: String) -> io::Result<()> {
        self.log.write_all(format!("{key} {value}\n").as_bytes()).await?;
        self.log.flush().await?;
        if self.syncs {
            self.log.sync_data().await?;
        }
        self.values.insert(key, value);
        Ok(())
    }
}
