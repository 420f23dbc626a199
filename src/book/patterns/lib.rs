//! The patterns of Unmesh Joshi, *Patterns of Distributed Systems* (Addison-Wesley, 2023), and
//! rules from other publications. Each pattern that can be a separate piece of code has its own
//! file.
//!
//! A pattern is a state machine without I/O: it gets the time as an argument, and returns what your
//! code must do. The header of each file has the same parts: the problem, the rule, the invariant
//! that a checker tests, what your code must do, and the source.
//!
//! **This crate is internal to elara.** Any release may change it; depend on `elara` instead.

pub mod bloom_filter;
pub mod clock_bound_wait;
pub mod consistent_core;
pub mod emergent_leader;
pub mod fencing_token;
pub mod fixed_partitions;
pub mod follower_reads;
pub mod generation_clock;
pub mod gossip_dissemination;
pub mod heartbeat;
pub mod high_water_mark;
pub mod hybrid_clock;
pub mod idempotent_receiver;
pub mod key_range_partitions;
pub mod lamport_clock;
pub mod leader_and_followers;
pub mod lease;
pub mod low_water_mark;
pub mod majority_quorum;
pub mod manifest;
pub mod paxos;
pub mod phi_accrual;
pub mod replicated_log;
pub mod request_batch;
pub mod request_pipeline;
pub mod request_waiting_list;
pub mod segmented_log;
pub mod sequence_numbers;
pub mod single_socket_channel;
pub mod singular_update_queue;
pub mod state_watch;
pub mod swim;
pub mod tombstone_retention;
pub mod two_phase_commit;
pub mod version_vector;
pub mod versioned_value;
pub mod write_ahead_log;

use elara_base::book::PatternOrigin::{Chapter, Publication};
pub use elara_base::book::{Pattern, PatternOrigin, StateView};

/// Builds a `Pattern` from each entry. `in` names the file with its code. `draws` lists the parts
/// of the state that its lesson shows, followed by its effect in that lesson. `also` lists its
/// synonyms.
macro_rules! patterns {
    ($(
        $origin:expr, $name:literal $(in $file:literal)?: $about:literal,
        draws $($view:ident)+: $effect:literal
        $(, also $($synonym:literal)+)?;
    )*) => {
        &[$(Pattern {
            name: $name,
            origin: $origin,
            about: $about,
            views: &[$(StateView::$view),+],
            effect: $effect,
            synonyms: &[$($($synonym),+)?],
            source: patterns!(@source $($file)?),
        }),*]
    };
    (@source) => { "" };
    (@source $file:literal) => { include_str!(concat!($file, ".rs")) };
}

/// All patterns: first those of the book, by chapter, then the others.
pub const PATTERNS: &[Pattern] = patterns! {
    Chapter(3), "write-ahead-log" in "write_ahead_log":
        "Writes each change to a log on disk before it is acknowledged.",
        draws Logs Files:
        "The store syncs the write before it answers, so it finds the write in its log when the \
         power is back.",
        also "wal" "redo-log" "commit-log" "transaction-log" "journal" "fsync" "data-loss"
            "lost-write" "durability";
    Chapter(4), "segmented-log" in "segmented_log":
        "Splits the log into files, so that its old part can be removed.",
        draws Files: "The node deletes the segments that its snapshot covers, so its disk never \
            fills up.",
        also "log-segments" "log-rolling" "log-rotation";
    Chapter(5), "low-water-mark" in "low_water_mark":
        "Marks the part of the log that can be deleted, because a snapshot covers it.",
        draws Logs Files: "No snapshot covers the log yet, so the node deletes nothing, and can \
            replay all writes.",
        also "log-compaction" "log-truncation" "snapshot" "checkpoint";
    Chapter(6), "leader-and-followers" in "leader_and_followers":
        "Lets one node order all updates, and the others copy them.",
        draws Logs: "The leader puts the two writes into one order, and all nodes apply them in \
            that order.",
        also "leader-election" "leader" "primary-backup" "primary-replica";
    Chapter(7), "heartbeat" in "heartbeat":
        "Shows at regular intervals that a node is alive, so that others notice a failure.",
        draws Logs: "The followers notice that the heartbeats have stopped, and elect a new \
            leader.",
        also "heartbeat-timeout" "keep-alive" "failure-detector" "node-down";
    Chapter(8), "majority-quorum" in "majority_quorum":
        "Makes a decision once more than half of the nodes agree: two majorities intersect.",
        draws Logs: "Two of five nodes are not a majority, so their side acknowledges no write.",
        also "quorum" "split-brain" "two-leaders";
    Chapter(9), "generation-clock" in "generation_clock":
        "Gives each new leader a higher number, so that nodes recognise messages of a deposed \
         leader.",
        draws Logs: "The old leader wakes up with an old generation, so the others refuse its \
            entries, and it steps down.",
        also "term" "epoch" "generation" "stale-leader" "zombie-leader";
    Chapter(10), "high-water-mark" in "high_water_mark":
        "Marks the last log entry that a majority has stored: clients may see the log up to this \
         entry.",
        draws Logs: "Only the old leader has the event, so it stays beyond the high-water mark, \
            and no reader sees it.",
        also "commit-index" "hwm";
    Chapter(11), "paxos" in "paxos":
        "Agrees on one value, even if proposers compete, crash and return.",
        draws Logs: "The new proposer first asks a majority what it has accepted, and so it keeps \
            the write.",
        also "ballot" "synod";
    Chapter(12), "replicated-log" in "replicated_log":
        "Keeps nodes in step by executing the same commands in the same order.",
        draws Logs: "Each follower puts an entry at the index that the leader gave it, so all logs \
            are the same.",
        also "state-machine-replication" "smr" "log-replication";
    Chapter(13), "singular-update-queue" in "singular_update_queue":
        "Finishes one update, with its disk writes, before the next begins.",
        draws Logs:
        "The node with the slow disk finishes one promise before it handles the next message, so \
         its answers are true.",
        also "single-writer" "event-loop" "actor";
    Chapter(14), "request-waiting-list" in "request_waiting_list":
        "Answers a client only after enough other nodes have answered.",
        draws Logs: "The leader that is cut off waits for a majority before it answers, so the \
            client asks the new leader.",
        also "pending-requests" "purgatory" "acks";
    Chapter(15), "idempotent-receiver" in "idempotent_receiver":
        "Recognises a repeated request, so that it is executed once.",
        draws Logs: "The node recognises the repeated request, and sends the saved answer instead \
            of adding again.",
        also "idempotence" "idempotency-key" "deduplication" "exactly-once" "duplicate-request"
            "ran-twice" "charged-twice";
    Chapter(16), "follower-reads" in "follower_reads":
        "Serves reads from followers, with a stated limit on staleness.",
        draws Latency: "The follower next to the reader answers, so the read does not travel to \
            the leader.",
        also "read-replica" "read-your-writes";
    Chapter(17), "versioned-value" in "versioned_value":
        "Keeps old versions of each value, so that a reader sees a consistent snapshot.",
        draws Keys: "The slow read ignores the version that was written after it began.",
        also "mvcc" "multi-version" "snapshot-isolation" "read-skew";
    Chapter(18), "version-vector" in "version_vector":
        "Distinguishes a newer version of a value from a concurrent one.",
        draws Keys: "The vectors show that neither write has seen the other, so the replicas keep \
            both.",
        also "vector-clock" "dotted-version-vector" "siblings" "lost-update" "conflict";
    Chapter(19), "fixed-partitions" in "fixed_partitions":
        "Keeps each key in its partition forever, and moves whole partitions.",
        draws Keys: "The key stays in its partition when a group joins, so the read looks where \
            the value is.",
        also "sharding" "shards" "consistent-hashing" "hash-slots";
    Chapter(20), "key-range-partitions" in "key_range_partitions":
        "Keeps neighbouring keys together, and splits a range that grows.",
        draws Keys Latency: "Each read asks only the group that has its three keys, so most reads \
            do not wait for the far one.",
        also "range-partitioning" "range-sharding";
    Chapter(21), "two-phase-commit" in "two_phase_commit":
        "Commits a transaction on all its partitions, or on none.",
        draws Keys: "One partition does not vote, so the other one never commits what it has \
            prepared.",
        also "2pc" "atomic-commit" "distributed-transaction" "xa" "half-done" "partial-commit";
    Chapter(22), "lamport-clock" in "lamport_clock":
        "Numbers events so that a cause always comes before its effect.",
        draws Clocks Keys: "The second write has seen the timestamp of the first, so it gets a \
            greater one, and wins.",
        also "logical-clock" "lamport-timestamp" "happens-before";
    Chapter(23), "hybrid-clock" in "hybrid_clock":
        "Gives timestamps that respect causality and stay close to the time of day.",
        draws Clocks Keys: "The node has seen a timestamp that is ahead of its own clock, so it \
            issues a greater one.",
        also "hlc" "hybrid-logical-clock";
    Chapter(24), "clock-bound-wait" in "clock_bound_wait":
        "Hides a result until its timestamp has passed on every clock.",
        draws Clocks:
        "The node answers only when the timestamp of the write has passed on every clock, so a \
         later read sees it.",
        also "truetime" "commit-wait" "clock-uncertainty" "clock-skew";
    Chapter(25), "consistent-core" in "consistent_core":
        "Lets a few nodes decide what all others must agree on.",
        draws Owners: "Only the core assigns partitions, so the node that is cut off does not keep \
            one for itself.",
        also "coordination-service" "control-plane";
    Chapter(26), "lease" in "lease":
        "Gives a right for a limited time, so that a node that fails does not keep it.",
        draws Owners: "The lease of the dead holder runs out, so its partitions get a new owner.",
        also "distributed-lock" "lock" "ttl" "ephemeral-node" "singleton";
    Chapter(27), "state-watch" in "state_watch":
        "Notifies clients of each change, in order, even after an interruption.",
        draws Owners Beliefs:
        "The node gets each change that it has missed, and so learns that the partition had \
         another owner meanwhile.",
        also "watch" "watcher" "change-feed" "notifications";
    Chapter(28), "gossip-dissemination" in "gossip_dissemination":
        "Spreads news to a large cluster, though each node only talks to a few random others.",
        draws Beliefs: "The nodes pass the news on in every round, so the node that was cut off \
            hears it a moment later.",
        also "gossip" "epidemic" "anti-entropy" "rumor-mongering";
    Chapter(29), "emergent-leader" in "emergent_leader":
        "Lets the oldest member lead, and only the larger side of a partition continue.",
        draws Beliefs Owners: "The node that returns is the youngest member, so the leader stays \
            the same.",
        also "oldest-member";
    Chapter(30), "single-socket-channel" in "single_socket_channel":
        "Sends everything from a leader to a follower on one connection, so that it arrives in \
         order.",
        draws Logs: "The follower holds back a message that comes too early, and so stores the \
            events in the leader's order.",
        also "fifo" "ordered-delivery" "out-of-order" "reordering";
    Chapter(31), "request-batch" in "request_batch":
        "Sends several requests in one message to save its fixed cost.",
        draws Latency: "One sync serves all requests that have arrived meanwhile, so no queue \
            builds up.",
        also "batching" "group-commit";
    Chapter(32), "request-pipeline" in "request_pipeline":
        "Sends the next request before the previous one is answered.",
        draws Latency: "The leader sends new entries at once, so a write waits for one round trip, \
            and not for two.",
        also "pipelining" "in-flight-requests";
    Publication("LevelDB, doc/impl.md"), "manifest" in "manifest":
        "Logs which files belong to a store, so that a merge replaces them atomically.",
        draws Files: "The manifest does not list the run that came back, so the store ignores it.";
    Publication("Reed 1978"), "sequence-numbers" in "sequence_numbers":
        "Numbers all changes, so that a reader finds the right version of a key.",
        draws Files: "The read compares the numbers of the changes, and so finds the newer value \
            in the older run.",
        also "lsn";
    Publication("O'Neil et al. 1996, 2.3"), "tombstone-retention" in "tombstone_retention":
        "Keeps a deletion until there is no older value left for it to hide.",
        draws Files: "An older run may still have the key, so the store keeps the deletion.",
        also "tombstone" "gc-grace";
    Publication("Bloom 1970"), "bloom-filter" in "bloom_filter":
        "Skips most files that do not contain the requested key, without reading them.",
        draws Files: "The filters exclude the key, so the store does not read those runs.",
        also "bloom";
    Publication("Hayashibara et al. 2004"), "phi-accrual" in "phi_accrual":
        "Suspects a node when its silence is unusually long for that node.",
        draws Beliefs: "The node has measured how irregular the heartbeats are, so this silence \
            does not alarm it.",
        also "phi" "accrual-failure-detector";
    Publication("Das et al. 2002"), "swim" in "swim":
        "Pings the nodes one after the other, and lets a suspected node prove that it is alive.",
        draws Beliefs: "The node asks others to ping, and gives the suspected node time to answer.";
    Publication("Ongaro 2014, 9.6"), "pre-vote":
        "Asks whether a node could win an election before it starts one.",
        draws Logs: "The node that is cut off could not win, so it does not raise its generation, \
            and the leader stays.",
        also "leader-stickiness";
    Publication("Ongaro 2014, 6.2"), "check-quorum":
        "Makes a leader step down if it hears from no majority.",
        draws Logs: "The old leader asks the others before it answers, learns of a newer \
            generation, and steps down.",
        also "step-down";
    Publication("Ongaro 2014, 3.8"), "durable-vote":
        "Writes a vote to disk before it is sent.",
        draws Logs: "The vote is on disk before it is sent, so a power failure does not let the \
            node vote twice.",
        also "voted-for" "hard-state";
    Publication("Ongaro 2014, 3.6.1"), "election-restriction":
        "Lets a voter refuse a candidate whose log is less up to date than the voter's.",
        draws Logs: "The voter refuses the candidate whose log lacks the write, and leads itself.";
    Publication("Ongaro 2014, 3.6.2"), "current-term-commit":
        "Commits by counting only entries of the leader's own term.",
        draws Logs: "The leader does not commit an entry of an older generation by counting its \
            copies.",
        also "figure-8";
    Publication("Ongaro 2014, 3.5"), "previous-entry-check":
        "Appends only after an entry that both logs have.",
        draws Logs:
        "The follower refuses an entry that does not follow its own last one, so the leader \
         repairs its log first.";
    Publication("Ongaro 2014, 6.4"), "no-op-on-election":
        "Begins each term with an empty entry, which commits the old ones.",
        draws Logs: "The leader has committed an entry of its own generation, so its reads see all \
            earlier writes.",
        also "no-op" "noop";
    Publication("Ongaro 2014, 3.4"), "randomized-timeout":
        "Draws random election timeouts, so that votes are seldom split.",
        draws Logs: "One node times out before the others, and wins their votes.",
        also "election-timeout" "split-vote";
    Publication("Ongaro 2014, 4.3"), "joint-consensus":
        "Changes members through a phase that needs both majorities.",
        draws Logs: "The change needs a majority of the old members too, so the side with the new \
            ones cannot decide alone.",
        also "membership-change" "configuration-change";
    Publication("Lamport 2001, P2c"), "adopt":
        "Makes a new proposer propose the accepted value with the highest ballot, which may \
         already be chosen.",
        draws Logs: "The new proposer finds an accepted write, and proposes it again.";
    Publication("Lamport 2001, 2.5"), "promise-durable":
        "Writes a promise to disk before it is sent.",
        draws Logs: "The promise is on disk before it is sent, so a power failure does not let the \
            node break it.";
    Publication("Burrows 2006, 2.4"), "fencing-token" in "fencing_token":
        "Lets a resource refuse late requests of an earlier holder.",
        draws Owners: "The store has seen a newer token, so it refuses the late write.",
        also "fencing" "fence" "sequencer" "late-write" "cron";
    Publication("Das et al. 2002, 3.1"), "indirect-ping":
        "Asks others to ping a silent node before it is suspected.",
        draws Beliefs: "Other nodes reach the silent node, so one lost ping does not count against \
            it.";
    Publication("Das et al. 2002, 4.2"), "suspicion":
        "Gives a suspected node time to refute the suspicion before it counts as failed.",
        draws Beliefs: "The suspected node has time to answer, so it does not count as failed.";
    Publication("Das et al. 2002, 4.2"), "incarnation":
        "Numbers the refutations of a node, so that they override older suspicions.",
        draws Beliefs: "The suspected node answers with a higher incarnation, which overrides the \
            suspicion.";
    Publication("Ongaro 2014, 6.4"), "read-index":
        "Asks the leader how far the log is committed before a follower answers a linearizable \
         read.",
        draws Logs: "The follower waits until it has applied all that the leader has committed, \
            and only then answers.",
        also "stale-reads" "stale-read";
    Publication("Gray and Cheriton 1989"), "lease-check":
        "Makes the holder of a lease look at its own clock before each use.",
        draws Owners: "The holder wakes up, sees that its lease is over, and no longer serves the \
            partition.",
        also "gc-pause";
    Publication("TiKV, region epochs"), "range-epoch":
        "Numbers the splits and moves of a range, so that its old owner refuses late requests.",
        draws Keys: "The late request has an old epoch, so the group that has given the range away \
            refuses it.",
        also "region-epoch";
};

#[cfg(test)]
mod tests {
    use super::*;

    /// Chapters 1 and 2 of the book introduce it, and the others have one pattern each.
    #[test]
    fn the_patterns_of_the_book_come_first_by_chapter() {
        let chapters: Vec<PatternOrigin> =
            PATTERNS.iter().map(|pattern| pattern.origin).take(30).collect();
        assert_eq!(chapters, (3..=32).map(Chapter).collect::<Vec<_>>());
        assert!(PATTERNS[30..].iter().all(|pattern| matches!(pattern.origin, Publication(_))));
    }

    #[test]
    fn the_header_of_a_file_names_the_same_chapter() {
        for pattern in PATTERNS.iter().filter(|pattern| !pattern.source.is_empty()) {
            let header: String =
                pattern.source.lines().map_while(|line| line.strip_prefix("//!")).collect();
            let in_header = header.split("Joshi").nth(1).and_then(|citation| {
                let (_, rest) =
                    citation.split_once("ch. ").or_else(|| citation.split_once("chapter "))?;
                let digits = rest.split(|c: char| !c.is_ascii_digit()).next()?;
                digits.parse().ok()
            });

            let chapter = if let Chapter(number) = pattern.origin { Some(number) } else { None };
            assert_eq!(in_header, chapter, "{}", pattern.name);
        }
    }

    #[test]
    fn each_name_and_synonym_belongs_to_one_pattern() {
        let mut words: Vec<&str> = Vec::new();
        for pattern in PATTERNS {
            words.push(pattern.name);
            words.extend(pattern.synonyms);
        }

        let is_allowed = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
        assert!(words.iter().all(|word| word.chars().all(is_allowed)), "{words:?}");

        words.sort_unstable();
        let duplicate = words.windows(2).find(|pair| pair[0] == pair[1]);
        assert_eq!(duplicate, None);
    }
}
