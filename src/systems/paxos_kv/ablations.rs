//! The ablations of paxos-kv. See [`raft_kv::ablations`](crate::raft_kv::ablations).

use elara_base::system::{Ablation, Replacement};

use crate::components::paxos::options::{Concurrency, OnAcceptedValue, PhaseOne};
use crate::components::storage::WritePolicy;
use crate::paxos_kv::Parts;

/// Each ablation, and the part that it replaces: the patterns in the order of the book, then the further rules of Paxos.
pub const TABLE: [Replacement<Parts>; 4] = [
    (
        Ablation {
            name: "paxos",
            about: "A node that does not hear from a leader proposes its own values at once, without asking which values \
                the others have accepted, and acceptors accept every proposal. So two different values can be chosen for \
                the same position of the log.",
            violates: &["consensus", "state-machine-safety"],
        },
        |parts| parts.paxos.phase_one = PhaseOne::Skipped,
    ),
    (
        Ablation {
            name: "singular-update-queue",
            about: "An acceptor handles prepare requests concurrently: each task compares the ballot number with the \
                promise on disk, writes the new promise, and answers. While one task writes, another one still reads the \
                old promise. So the acceptor gives two promises that contradict each other.",
            violates: &["consensus", "state-machine-safety"],
        },
        |parts| parts.paxos.concurrency = Concurrency::TaskPerRequest,
    ),
    (
        Ablation {
            name: "adopt",
            about: "A new leader proposes its own values, and ignores those that the acceptors have already accepted. So \
                it may replace a value that a majority has accepted, and that is therefore chosen.",
            violates: &["consensus", "state-machine-safety"],
        },
        |parts| parts.paxos.on_accepted_value = OnAcceptedValue::ProposeOwn,
    ),
    (
        Ablation {
            name: "promise-durable",
            about: "An acceptor answers a prepare request before its promise is synced. If it loses power right after \
                that, it forgets the promise and accepts a proposal that it had promised to refuse. So two leaders each \
                get a majority.",
            violates: &["consensus", "state-machine-safety"],
        },
        |parts| parts.paxos.promise_writes = WritePolicy::WriteBack,
    ),
];
