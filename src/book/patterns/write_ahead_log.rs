//! Write-Ahead Log: saves each change to a log on disk before it is acknowledged.
//!
//! **Problem**: After a power failure, a node must still have every change that it acknowledged.
//! Writing and syncing all its data structures for each change would be too slow, and would not be
//! atomic.
//!
//! **Rule**: Append each change to a log file as one record with a checksum, and sync the file
//! before you acknowledge the change. After a restart, replay the log. The log may end with a *torn
//! append*: records that were never synced, because the power failed during the write. Truncate the
//! log there. But if an invalid record was already synced, the disk is damaged: do not truncate, or
//! you delete acknowledged changes. Get them from another replica.
//!
//! **Invariant**: `durability`, `recovery-equivalence`: recovery restores every durable record, and
//! invents none.
//!
//! **What your code must do**: Sync before you send any message that acknowledges a record. Sync
//! the truncation before the next append, or the old bytes may come back after the new records.
//! Write replayed records again, unless they are proven to be durable: after an earlier failed
//! sync, they may exist only in the cache.
//!
//! **Source**: Joshi, chapter 3. Also: redo log, commit log, journal; Gray, *Notes on Data Base
//! Operating Systems*, 1978; Mohan et al., *ARIES*, ACM TODS 17(1), 1992. After a failed sync:
//! Rebello et al., *Can Applications Recover from fsync Failures?*, USENIX ATC 2020.
//!
//! # Details
//!
//! The code is in `src/core/kit/log_format.rs`, because the journal for your own nodes uses it too.

pub use elara_kit::log_format::*;

#[cfg(test)]
mod tests {
    use elara_base::primitives::ids::Generation;

    use super::*;

    #[test]
    fn a_torn_append_differs_from_a_damaged_record_that_was_synced() {
        // Each record is appended after the one before it was synced.
        let mut bytes = Vec::new();
        let mut tail = LogTail::default();
        for payload in [b"one", b"two"] {
            let index = tail.index.next();
            let record = RecordView { kind: 1, lag: 0, generation: Generation(1), index, payload };
            tail = append(&mut bytes, tail, &record);
        }
        let replayed = |bytes: &[u8]| {
            let mut replay = Replay::new(bytes, LogTail::default());
            (replay.by_ref().count(), matches!(replay.end(), LogEnd::TornTail { .. }))
        };

        assert_eq!(replayed(&bytes[..bytes.len() - 1]), (1, true));
        let payload = bytes.windows(3).position(|part| part == b"one").expect("it was appended");
        bytes[payload] ^= 1;
        assert_eq!(replayed(&bytes), (0, false));
    }
}
