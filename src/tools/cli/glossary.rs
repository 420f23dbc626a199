//! The words of reports, for `elara explain` and for the documentation.

/// The glossary of reports: each term, its definition and its synonyms.
pub const GLOSSARY: &[(&str, &str, &[&str])] = &[
    ("calm", "The first phase of a run, before the first fault.", &[]),
    ("chaos", "The phase of a run in which faults happen.", &[]),
    (
        "recovery",
        "The last phase of a run: faults, message loss and load end, and the system must show that \
         it works.",
        &["liveness", "recovery-phase"],
    ),
    (
        "probe",
        "An update that a client repeats in the recovery phase until it succeeds.",
        &["probes"],
    ),
    (
        "unknown",
        "A run that proves nothing, because something was not checked or an assumption was broken; \
         or an operation that may have taken effect.",
        &["inconclusive", "not-checked"],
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
        &["coverage-point", "coverage-points", "cover", "reached", "never-reached"],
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
        &["seeds"],
    ),
    (
        "swarm",
        "A nemesis in which each seed draws its own mix of faults, and varies the scenario's size.",
        &["drawn"],
    ),
    (
        "step",
        "In a stepped run: one delivery, timer, request or restart. Nothing happens between \
         steps.",
        &["steps"],
    ),
    (
        "generation",
        "The period of one leader: the book's word for a term, an epoch or a view.",
        &[],
    ),
    (
        "record",
        "A scenario file that repeats one failure. Shrinking makes it a small counterexample.",
        &["records"],
    ),
    (
        "counterexample",
        "A failing run, shrunk to what its failure needs.",
        &["shrink", "shrunk", "shrinking"],
    ),
    (
        "random-walk",
        "A stepped run whose next step is drawn at random, mostly a delivery.",
        &["random-walks"],
    ),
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
    (
        "ablation",
        "A system with one pattern switched off, as by `--without`.",
        &["ablate", "experiment"],
    ),
    (
        "elections",
        "How often a leader was elected after the first, even the same node again.",
        &["election"],
    ),
    (
        "follower-lag",
        "The most log entries by which a replica was behind another in applying them.",
        &[],
    ),
    (
        "verdict",
        "The result of a run or a sweep: ok, violation, unknown or not deterministic. It is as \
         expected if the scenario's `expect` names it.",
        &["ok", "as-expected"],
    ),
    (
        "violation",
        "A checker's finding that the system has broken a property.",
        &["violations", "violated"],
    ),
    (
        "not-deterministic",
        "Two runs of one seed differ, so a replay may not repeat a failure.",
        &["deterministic"],
    ),
    (
        "checker",
        "Code that tests one property of a run. The property held, was violated, or had nothing \
         to check because the run never exercised it.",
        &["checkers", "checks", "held", "nothing-to-check"],
    ),
    (
        "invariant",
        "A property of your nodes' state that a checker of your own tests.",
        &["invariants"],
    ),
    (
        "not-tested",
        "The faults, searches and parts of your cluster that no run has exercised.",
        &[],
    ),
    (
        "assumption",
        "A condition that a system's guarantees depend on, such as that fsync does not lie. A \
         random fault that would break one is held back.",
        &["assumptions", "held-back"],
    ),
    (
        "broken-rule",
        "The first internal rule that a failing run violated, such as election safety. If only \
         clients noticed the failure, it is a wrong answer.",
        &["wrong-answer"],
    ),
    (
        "known-failure",
        "A violation that the scenario lists under `known`, so that it does not fail a sweep.",
        &["known"],
    ),
    (
        "notice",
        "An event that violates no guarantee but may indicate a bug. `forbid` makes it a \
         violation.",
        &["noticed", "notices"],
    ),
    (
        "sweep",
        "Runs of one scenario under many seeds. A shard is the part of its seeds for one machine.",
        &["shard"],
    ),
    (
        "remembered-seeds",
        "Seeds that failed in an earlier sweep of a scenario, and so run first.",
        &[],
    ),
    (
        "variation",
        "A recorded failure with shifted faults and another seed. `replay` tries many, so that a \
         change of timing does not pass for a fix.",
        &["variations"],
    ),
    (
        "signature",
        "What distinguishes the bugs that one checker finds, such as the location of a panic, or a \
         program's exit status and error. Sweeps and `replay` tell failures apart by it.",
        &["signatures"],
    ),
    (
        "not-fixed",
        "The verdict on a record if its run or a variation still fails with the recorded checker \
         and signature.",
        &[],
    ),
    (
        "another-failure",
        "The verdict on a record if its run or a variation fails, but with another checker or \
         signature. It may be a second bug, or another symptom of the recorded one.",
        &[],
    ),
    (
        "workload",
        "The operations that clients perform. Its level is the consistency model that their \
         results must satisfy.",
        &["level", "consistency"],
    ),
    ("history", "The start and the result of each client operation, in time order.", &[]),
    (
        "set-up",
        "The time until all real servers are ready and `setup` has succeeded. Clients and faults \
         wait for it.",
        &["setup"],
    ),
    (
        "stepped-run",
        "A run in which a scheduler chooses the order of all messages and timers. The other \
         searches of a swarm inject timed faults.",
        &["stepped-runs", "chosen-order", "search", "searches", "timed-faults"],
    ),
    ("round", "A short sequence of related faults that a swarm draws.", &["rounds"]),
    ("trigger", "The event that a fault waits for, such as a commit or a new leader.", &["upon"]),
    (
        "bad-network",
        "In such a run, all links between nodes lose, duplicate or delay messages.",
        &[],
    ),
    (
        "lasting-cut",
        "A one-way or partial partition that the recovery phase leaves in place around a \
         connected majority.",
        &["lasting-cuts"],
    ),
    ("sides", "A partition into two groups of nodes, which clients can both reach.", &[]),
    ("clog", "A random fault that delays messages in one direction.", &["slow-link"]),
    (
        "lost-call",
        "A random fault that drops the request or the reply of one call to a store. `slow-call` \
         delays it.",
        &["slow-call"],
    ),
    (
        "fault-kind",
        "A random fault is named after a fault, a shape of `partition`, or a key of `disk` or \
         `clock`. Those entries have the details.",
        &[
            "one-way",
            "random-sides",
            "bridge",
            "ring-majority",
            "pairs",
            "regions",
            "power-failure-of-one",
            "power-failure-of-majority",
            "power-failure-of-all",
            "sync-failure",
            "read-error",
            "write-error",
            "full",
            "slower",
            "bit-rot",
            "misdirected-write",
            "latent-sectors",
            "clock-step",
            "clock-drift",
            "clock-bound",
        ],
    ),
    (
        "stalled",
        "A stalled link holds its messages, and a stalled disk or task hangs, until the fault \
         ends.",
        &["stall"],
    ),
    (
        "eager",
        "An eager client skips its think time around faults and elections.",
        &["eager-clients"],
    ),
    ("spared", "Random faults skip a spared kind of nodes.", &[]),
    (
        "final-read",
        "A read of a key in the recovery phase, which shows whether an update was lost.",
        &["final-reads"],
    ),
    ("detection", "The time from a node's stop or pause until failure detectors suspect it.", &[]),
    (
        "unsynced",
        "Written, but not yet made durable by an fsync. A power failure may lose it.",
        &["at-risk", "missing-fsync"],
    ),
    (
        "sector",
        "The 512 bytes of a disk that survive or are lost together, unless a power failure tears \
         them.",
        &["sectors", "torn", "torn-write"],
    ),
    (
        "file-system",
        "The rules for what a power failure may lose: those of `ext4`, or the weaker ones of \
         `posix`.",
        &["ext4", "posix"],
    ),
    (
        "crash-point",
        "In a crash test: the moment after a file operation or a printed line. Each of its states \
         is one set of files that may survive a crash there.",
        &["crash-points", "state", "states"],
    ),
    (
        "mistake",
        "In a crash test: the common cause of some failed states, such as a missing fsync.",
        &["mistakes"],
    ),
    (
        "second-life",
        "In a crash test: a restart of the program on a crashed state, which is then crashed \
         again.",
        &["second-lives"],
    ),
    (
        "anomaly",
        "A way in which transactions break an isolation level, named as by Adya and Elle. G1a is \
         a read of an aborted write, and G1b of an intermediate one.",
        &[
            "anomalies",
            "g1a",
            "g1b",
            "dirty-update",
            "duplicate-elements",
            "cyclic-versions",
            "garbage-read",
            "incompatible-order",
            "future-read",
            "internal",
        ],
    ),
    (
        "dependency-cycle",
        "Transactions of which each must come before the next. G0 has only write dependencies, \
         G1c also read dependencies, G-single one anti-dependency (a read that misses a write), \
         G-nonadjacent several that are not adjacent, and G2-item adjacent ones. With the suffix \
         `-process` or `-realtime`, the cycle also needs the order of a process or of real time.",
        &[
            "g0",
            "g1c",
            "g-single",
            "g-nonadjacent",
            "g2-item",
            "g0-process",
            "g1c-process",
            "g-single-process",
            "g-nonadjacent-process",
            "g2-item-process",
            "g0-realtime",
            "g1c-realtime",
            "g-single-realtime",
            "g-nonadjacent-realtime",
            "g2-item-realtime",
        ],
    ),
];
