//! The words of reports, for `elara explain` and for the documentation.

/// The glossary of reports: each term, its definition and its synonyms.
pub const GLOSSARY: &[(&str, &str, &[&str])] = &[
    ("calm", "The first phase of a run, before the first fault.", &[]),
    ("chaos", "The phase of a run in which faults happen.", &[]),
    (
        "recovery",
        "The last phase of a run: faults, message loss and load end, and the system must show that \
         it works.",
        &["liveness"],
    ),
    ("probe", "An update that a client repeats in the recovery phase until it succeeds.", &[]),
    (
        "unknown",
        "A run that proves nothing, because something was not checked or an assumption was broken; \
         or an operation that may have taken effect.",
        &["inconclusive"],
    ),
    (
        "digest",
        "A number that stands for all events of a run: the same digest means the same run.",
        &["hash"],
    ),
    (
        "coverage",
        "How often a run reached the coverage points in the code of a system: rare branches that \
         tests should reach.",
        &["coverage-point", "cover"],
    ),
    (
        "root-cause",
        "The wrong decision behind a violation. elara shows the broken rules, and the faults that \
         a failure needs.",
        &["cause"],
    ),
    (
        "outage",
        "The time between two successful operations, if clients waited for most of it. Without \
         faults, the longest one is about one slow operation.",
        &["downtime", "longest-outage"],
    ),
    (
        "failover",
        "The time from the moment when a leader stops, is paused or loses its majority, until the \
         next is elected.",
        &[],
    ),
    (
        "latency",
        "The time that an operation takes. It covers only successes, which hides outages, unless \
         `workload.rate` is set.",
        &["p50", "p99", "coordinated-omission"],
    ),
    (
        "virtual-time",
        "The time inside a run. It does not depend on how fast your machine is.",
        &["simulated-time"],
    ),
    (
        "availability",
        "In a report: the share of their time in which clients got answers within their timeout. \
         The checker of this name counts operations instead.",
        &[],
    ),
    (
        "seed",
        "The number that decides all that is left to chance. The same seed gives the same run.",
        &[],
    ),
    (
        "swarm",
        "Random faults, of which each seed draws its own mix, on a cluster of its own size.",
        &[],
    ),
    (
        "step",
        "In a stepped run: one delivery, timer, request or restart. Nothing happens between \
         steps.",
        &[],
    ),
    (
        "generation",
        "The period of one leader: the book's word for a term, an epoch or a view.",
        &[],
    ),
    (
        "record",
        "A scenario file that repeats one failure. Shrinking makes it a small counterexample.",
        &[],
    ),
    ("counterexample", "A failing run, shrunk to what its failure needs.", &["shrink", "shrunk"]),
    ("random-walk", "A stepped run whose next step is drawn at random, mostly a delivery.", &[]),
    (
        "episode",
        "In a stepped run: one chain of messages while all others wait, and then a partition.",
        &["episodes"],
    ),
    ("claim", "A node's report about itself, such as that it leads, for checkers.", &["claims"]),
    ("nemesis", "The part of a scenario that draws random faults.", &[]),
    ("safeguard", "A part of your nodes that `--without` turns off, to plant a bug.", &[]),
    ("store", "A value on a host of its own, which services call over the network.", &[]),
    ("excused", "A violation that proves nothing, as after a broken assumption.", &["withdrawn"]),
    ("ablation", "A system with one pattern switched off, as by `--without`.", &[]),
    ("elections", "How often a leader was elected after the first, even the same node again.", &[]),
    (
        "follower-lag",
        "The most log entries by which a replica was behind another in applying them.",
        &[],
    ),
];
