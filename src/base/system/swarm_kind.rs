//! The kinds of faults from which a swarm draws.

/// A kind of random fault. The table `KINDS` of the nemesis has the name, the weight and the
/// parameters of each, except for those that a system or a scenario brings.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "the reference of scenarios describes each by its name")]
pub enum SwarmKind {
    Sides,
    Isolate,
    OneWay,
    RandomSides,
    Bridge,
    RingMajority,
    Pairs,
    Regions,
    Clog,
    SlowLink,
    Link,
    DropMessage,
    DelayMessage,
    LostCall,
    SlowCall,
    ResetConnections,
    Cancel,
    PutError,
    Crash,
    PowerFailureOfOne,
    PowerFailureOfMajority,
    PowerFailureOfAll,
    Wipe,
    Stop,
    Upgrade,
    Restore,
    Damage,
    Pause,
    Freeze,
    KillProcess,
    PauseProcess,
    PauseThread,
    SlowCpu,
    Reconfigure,
    SyncFailure,
    ReadError,
    WriteError,
    Full,
    Slower,
    Stalled,
    BitRot,
    MisdirectedWrite,
    LatentSectors,
    ClockStep,
    ClockDrift,
    ClockBound,
    Point,
    /// A stated fault with this index: `administer`, `execute`, or another.
    Administer(usize),
    Execute(usize),
    Stated(usize),
}

impl SwarmKind {
    /// All shapes of partitions.
    pub const PARTITIONS: &[Self] = &[
        Self::Sides,
        Self::Isolate,
        Self::OneWay,
        Self::RandomSides,
        Self::Bridge,
        Self::RingMajority,
        Self::Pairs,
        Self::Regions,
        Self::Clog,
    ];

    /// The power failures of any number of nodes.
    pub const POWER_FAILURES: &[Self] =
        &[Self::PowerFailureOfOne, Self::PowerFailureOfMajority, Self::PowerFailureOfAll];

    /// The faults of a disk that returns errors or stalls, but keeps its data.
    pub const DISK_ERRORS: &[Self] =
        &[Self::SyncFailure, Self::ReadError, Self::WriteError, Self::Full, Self::Stalled];

    /// All faults of clocks.
    pub const CLOCK_FAULTS: &[Self] = &[Self::ClockStep, Self::ClockDrift, Self::ClockBound];
}
