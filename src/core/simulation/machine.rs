//! One node's machine: its process, disk and timers, and the queued inputs.

use std::collections::VecDeque;
use std::time::Duration;

use elara_base::claim::{Claim, Role};
use elara_base::node::INITIAL_VERSION;
use elara_base::node::disk::{DiskFile, DiskTicket};
use elara_base::node::effects::Effect;
use elara_base::node::host::{Host, Input, MessageHandle};
use elara_base::node::timers::Timers;
use elara_base::primitives::ids::{Generation, GroupId, NodeId};
use elara_base::primitives::network_error::NetworkError;
use elara_base::primitives::random::{Purpose, Stream};
use elara_base::primitives::sorted::{SortedMap, SortedSet};
use elara_base::primitives::time::Instant;
use elara_base::primitives::traced::Traced;
use elara_base::trace::Moment;

use crate::NO_CAUSE;
use crate::faults::FaultId;
use crate::links::LinkEnd;
use crate::options::SimulationOptions;
use crate::panics::run_node_code;
use crate::world::disk::{DiskCopy, Interruption, SimulatedDisk};

/// The capacity of a busy or paused node's mailbox. Further messages and requests are dropped, as
/// by a full socket buffer.
pub(super) const MAILBOX_MAX: usize = 16_384;

/// The second key of the stream for delays of deferred work. It is 0 in the node's own stream.
const WORK_DELAY_STREAM: u64 = u64::MAX;

pub(super) struct QueuedInput {
    pub cause: u64,
    pub input: Input,
}

/// An effect that is not due yet, because the handler's processor time or disk operations come
/// before it.
pub(super) struct PendingEffect {
    pub at: Instant,
    pub effect: Effect,
    /// The payload of an [`Effect::Send`].
    pub message: Option<MessageHandle>,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Outage {
    pub fault: FaultId,
    /// When the power returns; [`Instant::MAX`] if that is unknown.
    pub until: Instant,
}

/// A power failure that hits after some more disk operations, to interrupt a recovery.
#[derive(Clone, Copy, Debug)]
pub(super) struct PowerCountdown {
    pub operations_left: u64,
    pub fault: FaultId,
}

/// The state of a process that has been asked to stop.
#[derive(Clone, Copy, Debug)]
pub(super) struct Stopping {
    pub fault: FaultId,
    /// The delay from its end until the node starts again; `None`: not by itself.
    pub restart: Option<Duration>,
    /// The end of its grace period.
    pub deadline: Instant,
}

/// One fault's pause of a process.
pub(super) struct Pause {
    pub fault: FaultId,
    /// Whether the kernel keeps running. Only a pause that halts it too stops the handlers.
    pub keeps_kernel_running: bool,
}

#[expect(clippy::struct_excessive_bools, reason = "they are independent")]
pub(super) struct SimulatedMachine {
    pub id: NodeId,
    pub is_up: bool,
    /// The number of processes that the machine has started.
    pub incarnation: u32,
    /// When the last of them started.
    pub started_at: Instant,
    /// Whether a message has left or arrived since then.
    pub has_communicated: bool,
    /// Whether the node has ever completed `on_start` and the recoveries that it began.
    pub initialized: bool,
    /// Whether `initialized` was false when this process started.
    pub first_start: bool,
    /// Whether the next start is a boot of the machine, not only a restart of the process.
    pub needs_boot: bool,

    pub disk: SimulatedDisk,
    /// The number of disk calls that have ended. A crash undoes later ones.
    pub disk_calls: u64,
    /// The last operation that changed the disk: the cause of its handler, and its description.
    pub last_disk_change: Option<(u64, &'static str)>,

    pub random: Stream,
    /// Decides how long deferred work waits in a timed run.
    pub work_delays: Stream,
    pub timers: Timers,
    pub mailbox: VecDeque<QueuedInput>,
    pub pending: VecDeque<PendingEffect>,
    /// The trace event that caused the handler whose effects are pending.
    pub pending_cause: u64,
    pub busy_until: Instant,
    /// The input of a handler that still waits for the disk. The node's memory is already as that
    /// handler will leave it, which a crash may yet prevent.
    pub unfinished_input: Option<Moment>,
    /// The time of the queued wake-up; others are stale.
    pub wake_at: Option<Instant>,
    /// When the connections of earlier processes are polled next; `None` if there are none.
    pub orphan_poll: Option<Instant>,

    /// Since when the handlers have been stopped by a pause.
    pub paused_since: Option<Instant>,
    pub paused_by: Vec<Pause>,

    /// The processor time of each handler.
    pub handler_time: Duration,
    /// The handler time under each active `slow-cpu` fault.
    slowdowns: Vec<(FaultId, Duration)>,
    /// The enabled fault points, by name.
    pub fault_points: Vec<(FaultId, &'static str)>,
    /// The error of each active `network-error` fault.
    pub network_errors: Vec<(FaultId, NetworkError)>,

    /// The last role that the process claimed in each group.
    pub roles: SortedMap<GroupId, (Generation, Role)>,
    /// The groups in which it has claimed `Recovering`, and not yet `Recovered`.
    pub recovering: SortedSet<GroupId>,
    /// Its ends of the ordered links, by peer.
    pub links: SortedMap<NodeId, LinkEnd>,

    /// The number of stops and power losses. A restart that was planned for an earlier one is
    /// stale.
    pub stop_count: u32,
    /// The active fault that keeps the machine down, if any.
    pub stopped_by: Option<FaultId>,
    pub outage: Option<Outage>,
    pub stopping: Option<Stopping>,

    /// The version of the last process.
    pub version: &'static str,
    /// The version of the next process.
    pub installed_version: &'static str,

    /// Whether a disk operation that began before the recovery phase has failed. The process may
    /// get the error only in the recovery phase. If it then stops itself, an operator restarts it.
    pub disk_has_failed: bool,
    /// Whether this process has got an error that a healthy disk with free space never returns.
    pub has_seen_disk_error: bool,
    /// The trace event of the last stop.
    pub last_stop_event: u64,
    /// The number of background syncs of the process that have not ended.
    pub running_syncs: u32,
    /// The cause and the file of each running background sync. Empty unless the effects name their
    /// files.
    pub sync_causes: SortedMap<DiskTicket, (u64, Traced<DiskFile>)>,

    pub power_countdown: Option<PowerCountdown>,
    /// The number of consecutive power failures during recovery.
    pub repeated_outages: u32,
}

impl SimulatedMachine {
    pub fn new(id: NodeId, options: &SimulationOptions) -> Self {
        let name = options.cluster.stream_name(id);
        let stream = |purpose| Stream::new(options.seed, purpose, name, 0);
        let mut disk =
            SimulatedDisk::new(options.disk, stream(Purpose::Disk), stream(Purpose::Power));
        if let Some((node, sync)) = &options.added_sync
            && *node == id
        {
            disk.add_sync(sync.clone());
        }
        if let Some(kind) = options.server_kind(id) {
            disk.exempt_from_damage(kind.files.iter().map(|(path, _)| path.clone()).collect());
        }

        Self {
            id,
            is_up: false,
            incarnation: 0,
            started_at: Instant::ZERO,
            has_communicated: false,
            initialized: false,
            first_start: true,
            needs_boot: true,
            disk,
            disk_calls: 0,
            last_disk_change: None,
            random: stream(Purpose::Node),
            work_delays: Stream::new(options.seed, Purpose::Node, name, WORK_DELAY_STREAM),
            timers: Timers::default(),
            mailbox: VecDeque::new(),
            pending: VecDeque::new(),
            pending_cause: NO_CAUSE,
            busy_until: Instant::ZERO,
            unfinished_input: None,
            wake_at: None,
            orphan_poll: None,
            paused_since: None,
            paused_by: Vec::new(),
            handler_time: options.cpu.handler,
            slowdowns: Vec::new(),
            fault_points: Vec::new(),
            network_errors: Vec::new(),
            roles: SortedMap::new(),
            recovering: SortedSet::new(),
            links: SortedMap::new(),
            stop_count: 0,
            stopped_by: None,
            disk_has_failed: false,
            has_seen_disk_error: false,
            outage: None,
            stopping: None,
            version: INITIAL_VERSION,
            installed_version: options.rollout.first_version(id),
            last_stop_event: NO_CAUSE,
            running_syncs: 0,
            sync_causes: SortedMap::new(),
            power_countdown: None,
            repeated_outages: 0,
        }
    }

    /// Whether the process with this number still runs. Each start of the node takes the next
    /// number, so events that were queued for an earlier process can be ignored.
    pub const fn is_running(&self, incarnation: u32) -> bool {
        self.is_up && self.incarnation == incarnation
    }

    /// Whether the machine has never started, and no fault keeps it from doing so.
    pub const fn awaits_first_start(&self) -> bool {
        self.incarnation == 0 && self.stopped_by.is_none()
    }

    /// Whether the process has run `on_start`, and has not decided to exit. A handler that gives
    /// up, for example after a disk error, may leave its memory in any state.
    pub fn has_valid_memory(&self) -> bool {
        let awaits_start =
            self.mailbox.front().is_some_and(|next| matches!(next.input, Input::Start));
        let will_exit = self.pending.iter().any(|later| matches!(later.effect, Effect::Stop(_)));
        self.is_up && !awaits_start && !will_exit
    }

    /// Whether the node is down, or has restarted and not yet recovered.
    pub fn is_down_or_recovering(&self) -> bool {
        let will_recover =
            |pending: &PendingEffect| matches!(pending.effect, Effect::Claim(_, Claim::Recovering));
        !self.has_valid_memory()
            || !self.recovering.is_empty()
            || self.pending.iter().any(will_recover)
    }

    /// Whether this fault keeps the machine down or paused, or waits for its process to end.
    pub fn is_held_by(&self, fault: FaultId) -> bool {
        self.stopped_by == Some(fault)
            || self.stopping.is_some_and(|stopping| stopping.fault == fault)
            || self.paused_by.iter().any(|pause| pause.fault == fault)
    }

    /// A snapshot of the disk. The machine does not notice it. If the machine is paused, the
    /// snapshot lacks the operations that the pause holds up.
    pub fn copy_disk(&self, now: Instant) -> DiskCopy {
        let mut disk = self.disk.clone();
        if let Some(since) = self.paused_since {
            disk.postpone(self.interruption(since), now.since(since));
        }
        disk.into_copy(self.interruption(now))
    }

    pub fn is_busy(&self, now: Instant) -> bool {
        self.paused_since.is_some() || !self.pending.is_empty() || self.busy_until > now
    }

    /// Whether the process runs, knows all its connections, and has no work left but its timers.
    pub fn is_at_rest(&self) -> bool {
        self.is_up
            && self.paused_since.is_none()
            && self.unfinished_input.is_none()
            && self.mailbox.is_empty()
            && self.pending.is_empty()
            && self.running_syncs == 0
            && !self.timers.has_deferred_work()
            && self.links.values().all(LinkEnd::is_established)
    }

    /// The descriptions of the handler's last disk change and of its next one, if it is between two
    /// changes. A report says with them where a crash has interrupted the handler.
    pub fn crash_point(&self) -> Option<(&'static str, &'static str)> {
        let (cause, last) = self.last_disk_change?;
        if cause != self.pending_cause {
            return None; // the last change belongs to an earlier handler
        }

        let next = self.pending.iter().find_map(|pending| match &pending.effect {
            Effect::Disk { action, .. } => action.change(),
            _ => None,
        })?;
        Some((last, next))
    }

    pub fn is_mailbox_full(&self) -> bool {
        self.mailbox.len() >= MAILBOX_MAX
    }

    /// Drops the process, and everything that was only in memory.
    pub fn drop_process(&mut self, host: &mut dyn Host) {
        run_node_code(self.id, || {
            if std::mem::take(&mut self.is_up) {
                host.stop(self.id);
            }
            // One at a time: if one `drop` panics, the others remain.
            while let Some(QueuedInput { input, .. }) = self.mailbox.pop_front() {
                if let Input::Message(_, message) = input {
                    host.discard(message);
                }
            }
            while let Some(PendingEffect { message, .. }) = self.pending.pop_front() {
                if let Some(message) = message {
                    host.withdraw(self.id, message.message);
                }
            }
        });

        self.timers = Timers::default();
        self.wake_at = None;
        self.busy_until = Instant::ZERO;
        self.unfinished_input = None;
        self.paused_since = None;
        self.paused_by.clear();
        self.sync_causes.clear();
        self.roles.clear();
        self.links.values_mut().for_each(LinkEnd::reset);
        self.running_syncs = 0;
        self.power_countdown = None;

        // A node that stops during its first recovery has acknowledged nothing, so its next start
        // is a first start again.
        if self.first_start && !self.recovering.is_empty() {
            self.initialized = false;
        }
        self.recovering.clear();
    }

    /// When the next pending effect is due, or the handler ends; `None` if the machine is idle.
    pub fn next_wake(&self, now: Instant) -> Option<Instant> {
        match self.pending.front() {
            Some(pending) => Some(pending.at),
            None => (self.busy_until > now).then_some(self.busy_until),
        }
    }

    pub fn pop_due_effect(&mut self, now: Instant) -> Option<PendingEffect> {
        if self.pending.front()?.at > now {
            return None;
        }
        self.pending.pop_front()
    }

    pub fn begin_slowdown(&mut self, fault: FaultId, handler_time: Duration) {
        self.slowdowns.push((fault, handler_time));
        self.handler_time = self.slowest_handler_time().unwrap_or(handler_time);
    }

    pub fn end_slowdown(&mut self, fault: FaultId, normal_time: Duration) {
        self.slowdowns.retain(|&(id, _)| id != fault);
        self.handler_time = self.slowest_handler_time().unwrap_or(normal_time);
    }

    fn slowest_handler_time(&self) -> Option<Duration> {
        self.slowdowns.iter().map(|&(_, time)| time).max()
    }

    /// The point at which a crash, a power failure or a pause interrupts the current handler's disk
    /// operations.
    pub const fn interruption(&self, at: Instant) -> Interruption {
        Interruption { at, completed_calls: self.disk_calls }
    }

    /// Ends a pause, and postpones the rest of the current handler.
    pub fn end_pause(&mut self, now: Instant) {
        if let Some(since) = self.paused_since.take() {
            self.postpone(since, now.since(since));
        }
    }

    /// Delays the pending effects by a pause of `span` that began at `from`. Timers stay, because
    /// the clock kept running.
    fn postpone(&mut self, from: Instant, span: Duration) {
        for PendingEffect { at, effect, .. } in &mut self.pending {
            *at = *at + span;
            if let Effect::Background(_, end, _) = effect {
                *end = *end + span;
            }
        }
        if self.busy_until > from {
            self.busy_until = self.busy_until + span;
        }
        self.disk.postpone(self.interruption(from), span);
    }
}
