//! The ablations of paxos-kv: each replaces a pattern with the design of a reasonable engineer who
//! does not know it.

use elara_base::system::{Ablation, Replacement};

use crate::ablations::{
    HIGH_WATER_MARK, LEADER_AND_FOLLOWERS, REPLICATED_LOG, REQUEST_WAITING_LIST, in_part,
};
use crate::components::paxos::options::{Concurrency, OnAcceptedValue, PhaseOne};
use crate::components::storage::WritePolicy;
use crate::paxos_kv::Parts;

/// Each ablation, and the part that it replaces: the patterns in the order of the book, then the
/// further rules of Paxos.
pub const TABLE: [Replacement<Parts>; 17] = [
    in_part!(paxos.log: WRITE_AHEAD_LOG),
    in_part!(paxos.log: SEGMENTED_LOG),
    in_part!(paxos.log: LOW_WATER_MARK),
    // This one replaces no rule, but the whole engine: see `every_node_orders`.
    (LEADER_AND_FOLLOWERS, |_| ()),
    (
        Ablation {
            name: "majority-quorum",
            about: "Any two nodes are a quorum, however many there are. That is a majority of \
                three nodes, but not of four or more. Then both sides of a partition elect a \
                leader, and choose different values.",
            violates: &["consensus", "state-machine-safety", "durability", "linearizability"],
        },
        |parts| parts.paxos.acceptors = |nodes| nodes.min(3),
    ),
    (HIGH_WATER_MARK.0, |parts| parts.paxos.follower_chosen = |_, accepted| accepted),
    (
        Ablation {
            name: "paxos",
            about: "A node that does not hear from a leader proposes its own values at once, \
                without asking which values the others have accepted, and acceptors accept every \
                proposal. So two different values can be chosen for the same position of the log.",
            violates: &["consensus", "state-machine-safety"],
        },
        |parts| parts.paxos.phase_one = PhaseOne::Skipped,
    ),
    (REPLICATED_LOG.0, |parts| parts.paxos.first_slot = |_, free| free),
    (
        Ablation {
            name: "singular-update-queue",
            about: "An acceptor handles prepare requests concurrently: each task compares the \
                ballot number with the promise on disk, writes the new promise, and answers. While \
                one task writes, another one still reads the old promise. So the acceptor gives \
                two promises that contradict each other.",
            violates: &["consensus", "state-machine-safety"],
        },
        |parts| parts.paxos.concurrency = Concurrency::TaskPerRequest,
    ),
    (REQUEST_WAITING_LIST.0, |parts| {
        let (_, replace_in_service) = REQUEST_WAITING_LIST;
        replace_in_service(&mut parts.service);
        parts.paxos.read_index = |chosen, last| chosen.max(last);
    }),
    in_part!(service: IDEMPOTENT_RECEIVER),
    in_part!(service: FOLLOWER_READS),
    in_part!(service: REQUEST_BATCH),
    in_part!(service: REQUEST_PIPELINE),
    in_part!(service: READ_INDEX),
    (
        Ablation {
            name: "adopt",
            about: "A new leader proposes its own values, and ignores those that the acceptors \
                have already accepted. So it may replace a value that a majority has accepted, and \
                that is therefore chosen.",
            violates: &["consensus", "state-machine-safety"],
        },
        |parts| parts.paxos.on_accepted_value = OnAcceptedValue::ProposeOwn,
    ),
    (
        Ablation {
            name: "promise-durable",
            about: "An acceptor answers a prepare request before its promise is synced. If it \
                loses power right after that, it forgets the promise and accepts a proposal that \
                it had promised to refuse. So two leaders each get a majority.",
            violates: &["consensus", "state-machine-safety"],
        },
        |parts| parts.paxos.promise_writes = WritePolicy::WriteBack,
    ),
];
