//! The kinds of faults from which a swarm draws.

use crate::primitives::network_error::NetworkError;
use crate::system::HostProfile;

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
    NetworkError(NetworkError),
    ResetBeforeWrite,
    LateWake,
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

    /// The kinds that any system on this host can meet. Its assumptions may rule out some.
    ///
    /// Most programs are one process, so faults of single processes and threads would add little
    /// to `pause` and `crash`. `slow-link` and `clog` already delay messages.
    #[must_use]
    pub fn common_on(host: HostProfile) -> Vec<Self> {
        // Without TCP, a reset finds no connection, and a freeze is just another pause.
        let of_tcp: &[Self] =
            if host.has_tcp { &[Self::ResetConnections, Self::Freeze] } else { &[] };
        [
            Self::PARTITIONS,
            &[Self::SlowLink, Self::Link, Self::DropMessage],
            Self::POWER_FAILURES,
            &[Self::Crash, Self::Stop, Self::Upgrade, Self::Pause, Self::SlowCpu],
            Self::DISK_ERRORS,
            &[Self::Slower, Self::BitRot, Self::MisdirectedWrite, Self::LatentSectors],
            &[Self::Wipe, Self::Restore, Self::Damage],
            Self::CLOCK_FAULTS,
            &[Self::Reconfigure, Self::Point],
            of_tcp,
        ]
        .concat()
    }
}
