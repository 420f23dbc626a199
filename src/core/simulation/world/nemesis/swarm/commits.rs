//! Aims faults at the transactions of real servers.
//!
//! ```text
//!   caller   BEGIN ..... COMMIT ................. the answer
//!   server     ^                 write --- sync ^
//!              a cancellation                   a reset, a cut, a pause or a crash
//! ```
//!
//! Both moments last about a millisecond, so faults at random times seldom hit them. After the
//! first, a connection may return to its pool inside a transaction. After the second, the server
//! has committed, and its caller cannot know. Triggers find them without any knowledge of a
//! protocol: the end of a server's sync, and a packet with data from a node that has handlers.
//!
//! These faults come besides a seed's rounds, and have their own random stream.

use std::time::Duration;

use elara_base::node::disk::DiskAction;
use elara_base::primitives::ids::NodeId;
use elara_base::primitives::random::Stream;
use elara_base::system::SwarmKind;
use elara_base::system::deployment::TCP_DATA;

use crate::world::cluster::NodeName;
use crate::world::fault::{
    EventFilter, Intervention, MachineFault, ScheduledFault, Target, Trigger,
};
use crate::world::nemesis::swarm::choice::FaultChoice;
use crate::world::nemesis::swarm::sampler::{FaultSampler, millis};
use crate::world::nemesis::swarm::{Swarm, round, stream_of};

/// The possible numbers of faults at syncs. Many syncs are of work that is harmless to repeat.
const AT_SYNC_COUNTS: [u64; 4] = [0, 0, 3, 8];
/// The possible numbers of cancellations.
const CANCELLATION_COUNTS: [u64; 3] = [0, 4, 16];

/// A fault waits for one of this many next syncs or packets, to reach each one of a sequence.
const SYNCS_MAX: u64 = 3;
const PACKETS_MAX: u64 = 6;

/// A server that is stopped at a sync starts again after at most this time.
const RESTART_MAX: Duration = millis(100);

impl Swarm {
    /// The faults that this seed aims at transactions; none unless some nodes are real servers.
    pub(super) fn faults_at_commits(&self) -> Vec<ScheduledFault> {
        let Some(deployment) = &self.scope.servers else { return Vec::new() };
        let is_server = |node: &NodeId| deployment.nodes().any(|(server, ..)| server == *node);
        let cluster = &self.scope.cluster;
        let (servers, mut callers): (Vec<_>, Vec<_>) =
            cluster.exposed().into_iter().partition(is_server);
        callers.retain(|node| cluster.host_role(*node).is_none());

        let stream = &mut stream_of(self.seed, "the commits");
        let mut faults = Vec::new();
        for _ in 0..stream.one_of(&AT_SYNC_COUNTS) {
            faults.extend(self.fault_at_sync(&servers, stream));
        }
        if self.choices.iter().any(|choice| choice.kind == SwarmKind::Cancel) {
            for _ in 0..stream.one_of(&CANCELLATION_COUNTS) {
                faults.extend(self.cancellation_at_request(&callers, stream));
            }
        }
        faults
    }

    /// A fault that keeps one of these servers from answering after a sync.
    fn fault_at_sync(&self, servers: &[NodeId], stream: &mut Stream) -> Option<ScheduledFault> {
        let server = [*stream.pick(servers)?];
        let choice = round::pick(&self.choices, weight_at_sync, stream)?;

        // A fault that only delays the answer must outlast the caller's timeout.
        let reaction = self.scope.reaction();
        let length = if choice.restarts() {
            stream.duration(millis(1), RESTART_MAX)
        } else {
            stream.duration(reaction / 4, reaction)
        };
        let mut sampler = FaultSampler::new(&self.scope, stream.word(), &server, length);
        let mut fault = choice.draw(&mut sampler).into_iter().next()?;
        fault.fault.spare(&self.scope.cluster);

        let sync = EventFilter::File("*", Some(DiskAction::Sync));
        Some(self.armed_at_random(fault, sync, server[0], SYNCS_MAX, stream))
    }

    /// Drops a running handler of one of these nodes, just after that node has sent something.
    fn cancellation_at_request(
        &self,
        callers: &[NodeId],
        stream: &mut Stream,
    ) -> Option<ScheduledFault> {
        let caller = *stream.pick(callers)?;
        let cancel = MachineFault::Kernel(Intervention::Cancel(0)).on(Target::Node(caller));
        let fault = ScheduledFault::new(self.scope.window.from, cancel);
        Some(self.armed_at_random(
            fault,
            EventFilter::Message(TCP_DATA),
            caller,
            PACKETS_MAX,
            stream,
        ))
    }

    /// Makes a fault wait, from a random time on, for one of a node's next `nth_max` such events.
    fn armed_at_random(
        &self,
        fault: ScheduledFault,
        filter: EventFilter,
        node: NodeId,
        nth_max: u64,
        stream: &mut Stream,
    ) -> ScheduledFault {
        let at = self.scope.window.from + stream.duration(Duration::ZERO, self.scope.span());
        let node = Some(NodeName::Fixed(node));
        let trigger = Trigger::Event { filter, node, nth: 1 + stream.below(nth_max) };
        ScheduledFault { at, trigger: Some(trigger), ..fault }
    }
}

/// The weight of a kind as a way to withhold an answer. A reset costs the run the least time.
const fn weight_at_sync(choice: &FaultChoice) -> u64 {
    match choice.kind {
        SwarmKind::ResetConnections => 6,
        SwarmKind::Crash => 2,
        SwarmKind::Isolate | SwarmKind::Pause => 1,
        _ => 0,
    }
}
