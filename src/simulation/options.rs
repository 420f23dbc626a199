//! The options of a simulation, as plain data.

use std::time::Duration;

use crate::client::workload::Workload;
use crate::system::SessionSupport;
use crate::world::assumptions::Assumptions;
use crate::world::cluster::Cluster;
use crate::world::fault::ScheduledFault;
use crate::world::nemesis::HealScope;
use crate::world::network::endpoints::ClientLocation;
use crate::world::options::{ClockOptions, CpuOptions, DiskOptions, NetworkOptions};

/// All parameters of a run, except the nodes' code and the checkers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SimulationOptions {
    /// The seed of all random streams.
    pub seed: u64,
    /// The nodes and regions.
    pub cluster: Cluster,
    /// The network.
    pub network: NetworkOptions,
    /// The disks.
    pub disk: DiskOptions,
    /// The clocks.
    pub clock: ClockOptions,
    /// The processors.
    pub cpu: CpuOptions,
    /// The clients' operations.
    pub workload: Workload,
    /// Whether clients open sessions.
    pub sessions: SessionSupport,
    /// The fault schedule.
    pub faults: Vec<ScheduledFault>,
    /// The assumptions that random faults must not break; `None`: they may break anything.
    pub budget: Option<Assumptions>,
    /// The time until the quiet phase. No fault begins after it.
    pub duration: Duration,
    /// The nodes that the quiet phase heals.
    pub tail: HealScope,
    /// How long the healed system runs before the audit.
    pub quiet: Duration,
    /// The time limit of the audit. It is extended as long as each unfinished client completes final reads within it.
    pub audit_max: Duration,
    /// The maximum number of events; `None`: no limit. A run that reaches the limit is *unknown*.
    pub events_max: Option<u64>,
    /// The checker whose first violation ends the run, without a verdict from the others; `None`: no early end.
    pub stop_at: Option<String>,
    /// The parts of the run to keep.
    pub recording: RecordingLevel,
}

impl Default for SimulationOptions {
    fn default() -> Self {
        Self {
            seed: 0,
            cluster: Cluster::of_size(3),
            network: NetworkOptions::default(),
            disk: DiskOptions::default(),
            clock: ClockOptions::default(),
            cpu: CpuOptions::default(),
            workload: Workload::default(),
            sessions: SessionSupport::None,
            faults: Vec::new(),
            budget: None,
            tail: HealScope::All,
            duration: Duration::from_secs(10),
            quiet: Duration::from_secs(5),
            audit_max: Duration::from_secs(10),
            events_max: None,
            stop_at: None,
            recording: RecordingLevel::Digest,
        }
    }
}

/// The parts of a run to keep. All but the first need memory in proportion to the run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum RecordingLevel {
    /// The digest and the counters.
    #[default]
    Digest,
    /// Also the history.
    History,
    /// Also every event, which is enough to explain a violation.
    Events,
    /// Also the nodes' descriptions of their messages and timers. Writing them takes longer than the rest of the run.
    Trace,
}

impl SimulationOptions {
    /// The clients as the network sees them, the administrator last.
    pub(super) fn client_locations(&self) -> Vec<ClientLocation> {
        let regions = self.workload.groups().map(|group| self.workload.clients[group].near);
        (0..)
            .zip(regions.chain([None]))
            .map(|(stream_name, region)| ClientLocation { region, stream_name })
            .collect()
    }
}
