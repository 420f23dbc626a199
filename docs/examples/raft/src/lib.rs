//! The published crate raft, used as a database such as `TiKV` uses it, and tested with elara.
//!
//! It has pre-vote and check-quorum, reads by read index, snapshots and compaction, joint changes
//! and learners, leader transfer and flow control. It writes and applies in the background.
//!
//! | module | role | knows elara |
//! |---|---|---|
//! | [`peer`], [`storage`] | a replica, as the database would have it | no |
//! | [`invariants`] | the invariants of Raft's proof | no |
//! | [`replica`], `wire` | connect a replica to the simulated network, disk and clients | yes |
//!
//! `cargo test` is the search.

pub mod invariants;
pub mod peer;
pub mod replica;
pub mod storage;
mod wire;

use elara::prelude::*;

use crate::invariants::{CommittedLog, Elections, Promises, has_caught_up};
use crate::replica::{Admin, Replica, node_id};

/// The safeguards that avoid known bugs of raft 0.7.0: see `docs/findings/raft.md`.
pub const NO_SNAPSHOT_REQUESTS: &str = "no-snapshot-requests";
/// See [`NO_SNAPSHOT_REQUESTS`].
pub const UNIQUE_READS: &str = "unique-reads";
/// See [`NO_SNAPSHOT_REQUESTS`].
pub const SYNCED_SOLE_VOTER: &str = "synced-sole-voter";
/// The safeguard that shows that the tests can fail.
pub const SYNCED_JOURNAL: &str = "synced-journal";

/// Three to five replicas of a map, with all that they survive and promise.
pub fn cluster() -> Cluster<Replica> {
    let replicas = Nodes::new("replica", 3..=5, Replica::new)
        .may_lose(AtMost::Minority)
        .role(Replica::role)
        .action(Admin::draw, Replica::administer);

    let mut log = CommittedLog::default();
    let mut elections = Elections::default();
    let mut promises = Promises::default();

    Cluster::new("raft", replicas)
        .generation_name("term")
        .clients(&workload::REGISTER)
        .set("workload.keys=2")
        .set("workload.routing=roaming")
        .survives([Fault::Crash, Fault::PowerFailure, Fault::SlowDisk, Fault::Reconfigure])
        .switch("pre-vote")
        .switch("check-quorum")
        .limit("log-entries", 64)
        .limit("inflight-appends", 64)
        .limit("append-entries", 64)
        .safeguard(NO_SNAPSHOT_REQUESTS, "Followers call `request_snapshot`.")
        .safeguard(UNIQUE_READS, "A leader handles each copy of a forwarded read.")
        .safeguard(SYNCED_SOLE_VOTER, "The only voter campaigns and leads without an fsync.")
        .safeguard(SYNCED_JOURNAL, "Nothing is synced, so a power failure takes back promises.")
        .always("committed-log", move |nodes| {
            let is_down = |id| nodes.get(node_id(id)).is_none();
            nodes.changed().filter_map(Replica::peer).try_for_each(|peer| log.check(peer, is_down))
        })
        .always("elected-by-quorum", move |nodes| {
            nodes.changed().filter_map(Replica::peer).try_for_each(|peer| elections.check(peer))
        })
        .always("promises-are-kept", move |nodes| {
            nodes.changed().filter_map(Replica::peer).try_for_each(|peer| promises.check(peer))
        })
        .eventually("members-catch-up", |nodes| {
            has_caught_up(|| nodes.iter().filter_map(Replica::peer))
        })
}
