//! okaywal: every committed entry is recovered, whole and in order.
use std::{io, sync::mpsc};

use elara::crash_test::CrashTest;
use okaywal::{Entry, EntryId, LogManager, LogVoid, SegmentReader, WriteAheadLog};

#[derive(Debug)]
struct Reader(mpsc::Sender<Vec<u8>>);

impl LogManager for Reader {
    fn recover(&mut self, entry: &mut Entry) -> io::Result<()> {
        entry.read_all_chunks()?.map(|chunks| self.0.send(chunks.concat()));
        Ok(())
    }
    fn checkpoint_to(
        &mut self,
        _: EntryId,
        _: &mut SegmentReader,
        _: &WriteAheadLog,
    ) -> io::Result<()> {
        unreachable!("the log stays short")
    }
}

fn run() -> io::Result<()> {
    let log = WriteAheadLog::recover("log", LogVoid)?;
    (0..8).try_for_each(|n| {
        let mut entry = log.begin_entry()?;
        entry.write_chunk(&[n + 1; 5000])?;
        entry.commit().map(|_| println!("committed entry {n}"))
    })
}

fn check(acknowledged: &[&str]) -> io::Result<()> {
    let (sender, entries) = mpsc::channel();
    WriteAheadLog::recover("log", Reader(sender))?;
    let whole = entries.try_iter().zip(1..).map(|(entry, n)| assert!(entry == [n; 5000]));
    Ok(assert!(whole.count() >= acknowledged.len(), "an acknowledged entry is lost"))
}

#[test]
#[should_panic(expected = "crc check failed")]
fn power_failures() {
    CrashTest::new(run, check)
        .setup(|| WriteAheadLog::recover("log", LogVoid)?.shutdown())
        .expect_ok();
}
