//! Classifies the end of a log after a power failure: a torn append must be truncated, but damage
//! must not.
//!
//! A power failure keeps any subset of the unsynced sectors. So an intact record *after* an invalid
//! one proves nothing by itself: both may belong to one unsynced append. Therefore each record
//! contains its *lag*: the number of records directly before it that were not yet known to be
//! durable when it was appended. If the lag of a later record proves that the invalid one was
//! durable, the disk is damaged. Damage to the records of the last sync cannot be detected: they
//! look like records that were never synced. The paper named below has the same limit.
//!
//! For example, records 1 to 6 are synced. Then 7, 8 and 9 are appended, with the lags 0, 1 and 2.
//! After a power failure, 7 is invalid and 9 is intact. Record 9 proves only that 1 to 6 were
//! durable, so this is a torn append. If there is also a record 10 with lag 0, it was appended
//! after 7 to 9 were synced: the disk has lost record 7.
//!
//! Source: Alagappan et al., *Protocol-Aware Recovery for Consensus-Based Storage*, FAST 2018.

use crate::log_format::LogTail;
use crate::log_format::record::{ALIGNMENT, IntactRecord, framed_bytes};

/// How a log ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LogEnd {
    /// With a valid record.
    Clean,
    /// With an append that was never synced. Truncate it.
    TornTail {
        /// The number of intact records after the torn one, which are truncated too.
        stranded: usize,
    },
    /// With a durable record missing. Do not truncate: the lost record must come from another
    /// replica.
    Damaged,
}

/// Classifies the bytes after the last valid record, `tail`.
pub(super) fn classify(rest: &[u8], tail: LogTail) -> LogEnd {
    if rest.is_empty() {
        return LogEnd::Clean;
    }

    // Records after the invalid one cannot be linked to `tail`, so they only have to be intact and
    // later. A payload that looks like a record may cause a false report of damage, but never a
    // wrong truncation.
    let is_later = |later: &IntactRecord<'_>| {
        later.record.index > tail.index.next() && later.record.generation >= tail.generation
    };

    let mut stranded = 0;
    let mut position = 0;
    while position < rest.len() {
        let Some(later) = IntactRecord::read(&rest[position..]).filter(is_later) else {
            position += ALIGNMENT;
            continue;
        };

        // The invalid record, which follows `tail`, had been synced: this is no torn append.
        if later.record.durable_through() > tail.index {
            return LogEnd::Damaged;
        }
        stranded += 1;
        position += framed_bytes(later.record.payload.len());
    }
    LogEnd::TornTail { stranded }
}

#[cfg(test)]
mod tests {
    use elara_base::primitives::ids::{Generation, LogIndex};

    use super::*;
    use crate::log_format::tests::{log, replayed};
    use crate::log_format::{LAG_UNKNOWN, RecordView};

    #[test]
    fn a_missing_durable_record_is_damage() {
        // The usual bug is to truncate at the first invalid record: this deletes acknowledged
        // records.
        let (mut bytes, offsets) = log(&[1, 1, 2]);
        bytes[offsets[1] + 31] ^= 1;
        assert_eq!(replayed(&bytes), (1, LogEnd::Damaged));

        bytes[offsets[2]..offsets[3]].fill(0); // the last record also proves it
        assert_eq!(replayed(&bytes), (1, LogEnd::Damaged));
    }

    #[test]
    fn an_unknown_lag_proves_nothing() {
        let record = |index, lag| RecordView {
            kind: 1,
            lag,
            generation: Generation(3),
            index: LogIndex(index),
            payload: b"",
        };
        assert_eq!(record(300, 0).durable_through(), LogIndex(299));
        assert_eq!(record(300, 2).durable_through(), LogIndex(297));
        assert_eq!(record(300, LAG_UNKNOWN).durable_through(), LogIndex(0));
    }

    #[test]
    fn a_hole_in_an_unsynced_group_is_a_torn_tail() {
        // The opposite bug is to report damage here: the node would refuse to start after any power
        // failure under load.
        let (mut bytes, offsets) = log(&[1, 3]);
        bytes[offsets[2]..offsets[3]].fill(0);
        assert_eq!(replayed(&bytes), (2, LogEnd::TornTail { stranded: 1 }));
    }

    #[test]
    fn zeros_at_the_end_are_a_torn_tail() {
        let (mut bytes, _) = log(&[2]);
        bytes.extend_from_slice(&[0; 512]);
        assert_eq!(replayed(&bytes), (2, LogEnd::TornTail { stranded: 0 }));
    }
}
