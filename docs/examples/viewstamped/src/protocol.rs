//! Viewstamped Replication: normal operation, view change and state transfer.
//!
//! The protocol is sans-I/O, and knows nothing of the simulator: inputs are method calls, and
//! outputs are [`Action`]s. So the code under test is the code that you would ship.
//!
//! All state is in memory, and the recovery protocol is left out. So it survives partitions and
//! pauses, but no crash.
//!
//! Source: Liskov and Cowling 2012, *Viewstamped Replication Revisited*, sections 4.1, 4.2 and 5.2.

use std::collections::BTreeMap;
use std::time::Duration;

const HEARTBEAT: Duration = Duration::from_millis(50);
const VIEW_TIMEOUT: Duration = Duration::from_millis(300);
const BATCH_MAX: usize = 8;

/// Replicas are numbered from 0.
type ReplicaId = u32;
type Command = Vec<u8>;

#[derive(Clone, Debug, Default)]
pub struct Replica {
    id: ReplicaId,
    cluster_size: u32,
    pub view: u64,
    /// The last view in which its status was normal. If that is not `view`, it is changing views.
    normal_view: u64,
    /// Whether it is the primary of its view, and has started it.
    pub leads: bool,
    log: Vec<Command>,
    /// The number of commands that it has executed.
    commit: usize,
    /// On the primary: the length of each backup's log.
    prepared: BTreeMap<ReplicaId, usize>,
    /// On the next primary: the last normal view and the log of each replica that has joined.
    offers: BTreeMap<ReplicaId, (u64, Vec<Command>)>,
    actions: Vec<Action>,
    /// Plants a bug in the view change.
    pub keeps_own_log: bool,
}

/// Each has the sender's view.
#[derive(Clone, Debug, Hash)]
pub enum VrMessage {
    Prepare { view: u64, after: usize, commands: Vec<Command>, commit: usize },
    PrepareOk { view: u64, length: usize },
    StartViewChange { view: u64 },
    DoViewChange { view: u64, normal_view: u64, log: Vec<Command> },
    StartView { view: u64, log: Vec<Command> },
    GetState { view: u64 },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum VrTimer {
    Heartbeat,
    ViewTimeout,
}

/// The I/O that a replica asks of its caller, who performs it in order.
#[derive(Clone, Debug)]
pub enum Action {
    Send(ReplicaId, VrMessage),
    /// Starts a timer, or restarts it.
    SetTimer(VrTimer, Duration),
    /// Applies a committed command to the state machine.
    Execute(Command),
    Log(String),
}

impl Replica {
    pub fn new(id: ReplicaId, cluster_size: u32) -> Self {
        let actions = vec![
            Action::SetTimer(VrTimer::Heartbeat, HEARTBEAT),
            Action::SetTimer(VrTimer::ViewTimeout, VIEW_TIMEOUT),
        ];
        Self { id, cluster_size, leads: id == 0, actions, ..Self::default() }
    }

    /// The actions since the last call.
    pub fn take_actions(&mut self) -> Vec<Action> {
        std::mem::take(&mut self.actions)
    }

    pub fn on_timer(&mut self, timer: VrTimer) {
        match (timer, self.leads) {
            (VrTimer::Heartbeat, true) => self.send_prepares(),
            (VrTimer::ViewTimeout, false) => self.join_view_change(self.view + 1),
            _ => {}
        }
    }

    pub fn propose(&mut self, command: Command) {
        assert!(self.leads, "only the primary takes commands");
        self.log.push(command);
        self.send_prepares();
    }

    pub fn on_message(&mut self, from: ReplicaId, message: VrMessage) {
        use VrMessage::{DoViewChange, GetState, Prepare, PrepareOk, StartView, StartViewChange};

        let (Prepare { view, .. }
        | PrepareOk { view, .. }
        | StartViewChange { view }
        | DoViewChange { view, .. }
        | StartView { view, .. }
        | GetState { view }) = message;
        if view > self.view {
            self.join_view_change(view);
        }

        let is_normal = self.normal_view == self.view;
        match message {
            _ if view < self.view => {}
            Prepare { after, commands, commit, .. } if is_normal => {
                // After a gap it takes nothing, and its answer makes the primary go back.
                let known = self.log.len().checked_sub(after).unwrap_or(commands.len());
                self.log.extend(commands.into_iter().skip(known));
                self.execute_up_to(commit);
                self.send(from, PrepareOk { view, length: self.log.len() });
                self.actions.push(Action::SetTimer(VrTimer::ViewTimeout, VIEW_TIMEOUT));
            }
            Prepare { .. } => self.send(from, GetState { view }),
            PrepareOk { length, .. } => self.on_prepare_ok(from, length),
            DoViewChange { normal_view, log, .. } if !is_normal => {
                self.offers.insert(from, (normal_view, log));
                self.try_to_lead();
            }
            StartView { log, .. } if !is_normal => self.enter_normal_status(log),
            GetState { .. } => self.send(from, StartView { view, log: self.log.clone() }),
            StartViewChange { .. } | DoViewChange { .. } | StartView { .. } => {}
        }
    }

    /// The commands that it has executed, in order.
    #[allow(dead_code, reason = "only invariants look at them")]
    pub fn committed(&self) -> &[Command] {
        &self.log[..self.commit.min(self.log.len())]
    }

    pub fn primary(&self) -> ReplicaId {
        (self.view % u64::from(self.cluster_size)) as ReplicaId
    }

    fn is_majority(&self, replicas: usize) -> bool {
        replicas > self.cluster_size as usize / 2
    }

    fn peers(&self) -> Vec<ReplicaId> {
        (0..self.cluster_size).filter(|&other| other != self.id).collect()
    }

    fn send(&mut self, to: ReplicaId, message: VrMessage) {
        self.actions.push(Action::Send(to, message));
    }

    fn broadcast(&mut self, message: &VrMessage) {
        for peer in self.peers() {
            self.send(peer, message.clone());
        }
    }

    fn enter_normal_status(&mut self, log: Vec<Command>) {
        self.normal_view = self.view;
        self.log = log;
    }

    fn send_prepares(&mut self) {
        let Self { view, commit, .. } = *self;
        for backup in self.peers() {
            let after = self.prepared.get(&backup).copied().unwrap_or(self.log.len());
            let commands = self.log.iter().skip(after).take(BATCH_MAX).cloned().collect();
            self.send(backup, VrMessage::Prepare { view, after, commands, commit });
        }
        self.actions.push(Action::SetTimer(VrTimer::Heartbeat, HEARTBEAT));
    }

    /// A command is committed when a majority has it, the primary included.
    fn on_prepare_ok(&mut self, backup: ReplicaId, length: usize) {
        let known = self.prepared.entry(backup).or_default();
        *known = length.max(*known);

        let copies = 1 + self.prepared.values().filter(|other| **other >= length).count();
        if self.is_majority(copies) {
            self.execute_up_to(length);
        }
    }

    fn execute_up_to(&mut self, commit: usize) {
        for command in self.log.iter().take(commit).skip(self.commit) {
            self.actions.push(Action::Execute(command.clone()));
            self.commit += 1;
        }
    }

    /// Leaves its view for good, and offers its log to the next primary. The paper first waits
    /// for a quorum of `StartViewChange`, which matters only if a replica can forget its view.
    fn join_view_change(&mut self, view: u64) {
        self.view = view;
        self.leads = false;
        self.prepared.clear();
        self.offers.clear();

        self.broadcast(&VrMessage::StartViewChange { view });
        let normal_view = self.normal_view;
        let log = self.log.clone();
        self.send(self.primary(), VrMessage::DoViewChange { view, normal_view, log });
        self.actions.push(Action::SetTimer(VrTimer::ViewTimeout, VIEW_TIMEOUT));
    }

    /// Among a majority, the longest log of the latest normal view has every committed command.
    fn try_to_lead(&mut self) {
        if !self.is_majority(self.offers.len()) {
            return;
        }

        let offers = self.offers.values().cloned();
        let best = offers.max_by_key(|(normal_view, log)| (*normal_view, log.len()));
        let (source, log) = match best {
            Some(best) if !self.keeps_own_log => best,
            _ => (self.normal_view, self.log.clone()),
        };

        let view = self.view;
        let line =
            format!("starts view {view} with a log of view {source}, of length {}", log.len());
        self.actions.push(Action::Log(line));
        self.broadcast(&VrMessage::StartView { view, log: log.clone() });
        self.enter_normal_status(log);
        self.leads = true;
        self.send_prepares();
    }
}
