//! The options of a simulation, as plain data.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use elara_base::node::script::FIRST_SCRIPT_FAULT;
use elara_base::node::tap::Tap;
use elara_base::node::unsynced::AddedSync;
use elara_base::primitives::ids::NodeId;
use elara_base::primitives::sorted::SortedMap;
use elara_base::primitives::time::Instant;
use elara_base::system::deployment::{Deployment, ServerKind};
use elara_base::system::versions::Rollout;
use elara_base::system::{HostProfile, SessionSupport};
use elara_checkers::invariant::StateFormat;

use crate::client::workload::{Repair, WorkloadOptions};
use crate::steps::plan::Steps;
use crate::world::assumptions::Assumptions;
use crate::world::cluster::{KindTolerance, Topology};
use crate::world::fault::{ADMINISTRATORS_MAX, EventFilter, ScheduledFault, Trigger};
use crate::world::nemesis::HealScope;
use crate::world::nemesis::swarm::Swarm;
use crate::world::network::endpoints::ClientLocation;
use crate::world::options::{ClockOptions, CpuOptions, DiskOptions, Limits, NetworkOptions};

/// All parameters of a run, except the nodes' code and the checkers.
#[derive(Clone, Debug)]
pub struct SimulationOptions {
    /// The seed of all random streams.
    pub seed: u64,
    /// The nodes and regions.
    pub cluster: Topology,
    /// The kind of host that runs the nodes.
    pub host: HostProfile,
    /// The real servers, if the nodes are such.
    pub deployment: Option<Deployment>,
    /// The nodes that a supervisor starts again after an exit, each with its delay.
    pub restart_delays: SortedMap<NodeId, Duration>,
    /// The versions of the nodes.
    pub rollout: Rollout,
    /// The network.
    pub network: NetworkOptions,
    /// The disks.
    pub disk: DiskOptions,
    /// A sync that the disk of this node adds to the node's own, to prove that it is missing.
    pub added_sync: Option<(NodeId, AddedSync)>,
    /// The clocks.
    pub clock: ClockOptions,
    /// The processors.
    pub cpu: CpuOptions,
    /// The clients' operations.
    pub workload: WorkloadOptions,
    /// Whether clients open sessions.
    pub sessions: SessionSupport,
    /// The fault schedule.
    pub faults: Vec<ScheduledFault>,
    /// The faults that scripts have begun during the run.
    pub script_faults: Vec<ScheduledFault>,
    /// The swarm that appends faults to the schedule during the run.
    pub swarm: Option<Swarm>,
    /// The steps that take the place of the faults and the load.
    pub steps: Option<Steps>,
    /// The assumptions that random faults must not break; `None`: they may break anything.
    pub budget: Option<Assumptions>,
    /// The failures that each kind of node tolerates. Without an entry, all nodes must return.
    pub tolerance: Vec<KindTolerance>,
    /// The time until the recovery phase. No fault begins after it.
    pub duration: Duration,
    /// The nodes that the recovery phase heals.
    pub heal_scope: HealScope,
    /// The limit for each wait of a client or a checker in the recovery phase.
    pub recovery: Duration,
    /// The traffic that the nodes need to converge.
    pub repair: Repair,
    /// The budget of the run.
    pub limits: Limits,
    /// The number of events after which the run is stopped, even if its budget allows more.
    pub events_max: Option<u64>,
    /// The checker whose first violation ends the run, without a verdict from the others; `None`:
    /// no early end.
    pub stop_at: Option<String>,
    /// Whether the first wrong answer ends the run in the same way, if that saves much time.
    pub stops_at_wrong_answer: bool,
    /// Valid regular expressions. The outcome lists the lines of logs that match them.
    pub watched_lines: Vec<&'static str>,
    /// The parts of the run to keep.
    pub recording: RecordingLevel,
    /// The time from which snapshots are taken, and violations get a dump of the nodes' states.
    pub states_from: Option<Instant>,
    /// Later times in which no snapshots are taken.
    pub snapshots_skipped: Vec<Range<Instant>>,
    /// The [times](elara_checkers::Violation::dump_time) of the run's dumps, if an earlier run has
    /// shown them.
    pub dump_times: Option<Vec<Instant>>,
    /// The format of the states.
    pub state_format: StateFormat,
    /// The reader of system calls and packets.
    pub tap: Option<Arc<dyn Tap>>,
}

impl Default for SimulationOptions {
    fn default() -> Self {
        Self {
            seed: 0,
            cluster: Topology::of_size(3),
            host: HostProfile::RUST_NODES,
            deployment: None,
            restart_delays: SortedMap::new(),
            rollout: Rollout::None,
            network: NetworkOptions::default(),
            disk: DiskOptions::default(),
            added_sync: None,
            clock: ClockOptions::default(),
            cpu: CpuOptions::default(),
            workload: WorkloadOptions::default(),
            sessions: SessionSupport::None,
            faults: Vec::new(),
            script_faults: Vec::new(),
            swarm: None,
            steps: None,
            budget: None,
            tolerance: Vec::new(),
            heal_scope: HealScope::All,
            duration: Duration::from_secs(10),
            recovery: HostProfile::RUST_NODES.default_recovery(),
            repair: Repair::default(),
            limits: Limits::default(),
            events_max: None,
            stop_at: None,
            stops_at_wrong_answer: false,
            watched_lines: Vec::new(),
            recording: RecordingLevel::Digest,
            states_from: None,
            dump_times: None,
            snapshots_skipped: Vec::new(),
            state_format: StateFormat::default(),
            tap: None,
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
    /// Also the nodes' descriptions of their messages and timers. Writing them takes longer than
    /// the rest of the run.
    Trace,
    /// Also the state and the timers of a node after each of its handlers.
    Snapshots,
}

impl SimulationOptions {
    /// The time at which the recovery phase begins.
    pub(crate) fn recovery_start(&self) -> Instant {
        Instant::ZERO + self.duration
    }

    /// The kind of a node; `None` unless the node is a real server.
    pub(crate) fn server_kind(&self, node: NodeId) -> Option<&ServerKind> {
        self.deployment.as_ref()?.kind_of(node)
    }

    /// The kind of host that runs this node. In a cluster with real servers beside other nodes, the
    /// two differ.
    pub(crate) fn host_of(&self, node: NodeId) -> HostProfile {
        match self.server_kind(node) {
            Some(_) => HostProfile::REAL_SERVERS,
            None => HostProfile { has_servers: false, ..self.host },
        }
    }

    /// Whether this node is a real server, in a cluster that also has other nodes.
    pub(crate) fn is_server_beside_others(&self, node: NodeId) -> bool {
        self.server_kind(node).is_some() && !self.host.is_black_box()
    }

    /// Whether a supervisor starts this node again after an exit.
    pub(crate) fn is_supervised(&self, node: NodeId) -> bool {
        self.restart_delays.contains_key(&node)
    }

    /// Whether the run has a final check, which tests the cluster in the recovery phase.
    pub(crate) fn has_check(&self) -> bool {
        self.has_check_command() || self.cluster.check_host().is_some()
    }

    fn has_check_command(&self) -> bool {
        self.deployment.as_ref().is_some_and(|deployment| deployment.check.is_some())
    }

    /// The fault with this index, of the schedule or of a script.
    pub(crate) fn fault(&self, index: u32) -> &ScheduledFault {
        match index.checked_sub(FIRST_SCRIPT_FAULT) {
            Some(position) => &self.script_faults[position as usize],
            None => &self.faults[index as usize],
        }
    }

    /// The number of extra clients for membership changes and an operator's commands. A client has
    /// one operation at a time, so each such fault may need its own.
    pub(super) fn administrators(&self) -> usize {
        let mut tasks =
            self.faults.iter().filter(|entry| entry.fault.needs_administrator()).count();
        if self.has_check_command() {
            tasks += 1;
        }
        tasks.clamp(1, ADMINISTRATORS_MAX)
    }

    /// Whether a trigger of the run has an event filter that `accepts` accepts.
    pub(super) fn watches(&self, accepts: fn(EventFilter) -> bool) -> bool {
        let scheduled = self.faults.iter().filter_map(|fault| fault.trigger);
        let mut triggers = scheduled.chain(self.swarm.iter().flat_map(Swarm::triggers));
        triggers.any(|trigger| matches!(trigger, Trigger::Event { filter, .. } if accepts(filter)))
    }

    /// The region and the id of the random stream of each client, for the network. The extra
    /// clients for membership changes and commands come last, and have no region.
    pub(super) fn client_locations(&self) -> Vec<ClientLocation> {
        let workload_regions =
            self.workload.groups().map(|group| self.workload.clients[group].near);
        let administrator_regions = std::iter::repeat_n(None, self.administrators());
        let regions = workload_regions.chain(administrator_regions);
        (0..)
            .zip(regions)
            .map(|(stream_name, region)| ClientLocation { region, stream_name })
            .collect()
    }
}
