//! Faults with triggers: they begin after a commit, during an election, between two disk
//! operations, or at a line of a log.
//!
//! A fault with a trigger is armed when it is due. Armed faults see the nodes' claims and actions;
//! without armed faults this costs one comparison. The fault begins immediately after its trigger,
//! before the node does anything else. If it stops the node, the rest of the node's handler never
//! happens; if it pauses the node, the rest waits. If its target does not exist at that moment, the
//! fault waits for the next trigger.

use elara_base::claim::{Claim, Role};
use elara_base::node::disk::{DiskAction, DiskFile};
use elara_base::primitives::ids::NodeId;
use regex_lite::Regex;

use crate::Simulation;
use crate::client::pace::WakeReason;
use crate::faults::ScheduleIndex;
use crate::world::fault::{EventFilter, Target, Trigger};
use crate::world::path_pattern::{self, visible_path};

/// A fault that waits for its trigger.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ArmedFault {
    pub(super) index: ScheduleIndex,
    /// `None` for an [aimed](super::aim) power failure.
    pub(super) trigger: Option<Trigger>,
    /// The number of disk operations, actions or events until it begins, if it waits for one.
    operations_left: u64,
}

impl ArmedFault {
    const fn new(index: ScheduleIndex, trigger: Trigger) -> Self {
        let operations_left = match trigger {
            Trigger::DiskOperation(nth)
            | Trigger::Action { nth, .. }
            | Trigger::Event { nth, .. } => nth,
            _ => 0,
        };
        Self { index, trigger: Some(trigger), operations_left }
    }

    /// A power failure that hits after the `nth` action that leaves unsynced data on its nodes.
    pub const fn aimed(index: ScheduleIndex, nth: u64) -> Self {
        Self { index, trigger: None, operations_left: nth }
    }
}

/// Something that a node has just done, which an [`EventFilter`] may describe.
#[derive(Clone, Copy)]
pub(crate) enum NodeEvent<'a> {
    CoveragePoint(&'a str),
    Log(&'a str),
    Message(&'a str),
    File(&'a DiskFile, DiskAction),
}

impl Simulation {
    /// Makes a fault wait for its trigger.
    pub(super) fn arm(&mut self, index: ScheduleIndex, trigger: Trigger) {
        let pattern = match trigger {
            Trigger::Event { filter: EventFilter::Log(expression), .. } => {
                Some(Regex::new(expression).expect("the trigger has a valid regular expression"))
            }
            Trigger::Event { filter: EventFilter::File(path, _), .. } => {
                Some(path_pattern::compile(path))
            }
            _ => None,
        };
        if let Some(pattern) = pattern {
            self.faults.patterns.insert(index, pattern);
        }
        self.faults.armed.push(ArmedFault::new(index, trigger));
    }

    /// Begins the faults that `seen` triggers, with the trace event `event` as their cause. Events
    /// on the machines of clients do not count.
    #[inline]
    pub(crate) fn check_event_triggers(&mut self, node: NodeId, event: u64, seen: NodeEvent<'_>) {
        if !self.faults.armed.is_empty() && node.index() < self.options.cluster.size() {
            self.faults.trigger_event = event;
            self.count_action(node, |simulation, armed| simulation.counts_event(armed, node, seen));
        }
    }

    /// Whether an event of the node `actor` matches the event filter of an armed fault.
    fn counts_event(&self, armed: &ArmedFault, actor: NodeId, seen: NodeEvent<'_>) -> bool {
        let Some(Trigger::Event { filter, node, .. }) = armed.trigger else { return false };
        if node.is_some_and(|node| node.fixed() != Some(actor)) {
            return false;
        }

        let matches = |text: &str| {
            self.faults.patterns.get(&armed.index).expect("it was armed").is_match(text)
        };
        match (filter, seen) {
            (EventFilter::CoveragePoint(name), NodeEvent::CoveragePoint(seen))
            | (EventFilter::Message(name), NodeEvent::Message(seen)) => name == seen,
            (EventFilter::Log(_), NodeEvent::Log(line)) => matches(line),
            (EventFilter::File(_, kind), NodeEvent::File(file, action)) => {
                let paths = [&file.path].into_iter().chain(&file.new_path);
                kind.is_none_or(|kind| kind == action)
                    && paths.filter_map(|path| visible_path(path)).any(matches)
            }
            _ => false,
        }
    }

    /// Begins the faults that wait for what this node has just reported about itself: that it is a
    /// new leader or a candidate, has committed, or is recovering. A leader is new if it is a real
    /// server, or its generation (term in Raft) is higher than that of all earlier leaders.
    #[inline]
    pub(crate) fn check_claim_triggers(&mut self, node: NodeId, claim: Claim) {
        let trigger = match claim {
            Claim::Role { role: Role::Leader, generation, .. } => {
                // The log of a server may have no terms.
                let is_old = self.faults.newest_leader_generation >= Some(generation);
                if is_old && !self.options.host.is_black_box() {
                    return;
                }
                self.faults.newest_leader_generation = Some(generation);
                self.wake_eager_clients(WakeReason::NewLeader);
                Trigger::Leadership
            }
            Claim::Role { role: Role::Candidate, .. } => Trigger::Election,
            Claim::Commit { .. } => Trigger::Commit,
            Claim::Recovering => Trigger::Recovery,
            _ => return,
        };

        if !self.faults.armed.is_empty() {
            self.begin_triggered(node, |_, armed| armed.trigger == Some(trigger));
        }
    }

    /// Begins the faults that this disk operation triggers.
    #[inline]
    pub(crate) fn check_disk_triggers(&mut self, node: NodeId) {
        if !self.faults.armed.is_empty() {
            self.count_action(node, |simulation, armed| match armed.trigger {
                Some(Trigger::DiskOperation(_)) => {
                    simulation.counts_operations_of(armed.index, node)
                }
                _ => simulation.counts_actions_of(armed, node),
            });
        }
    }

    /// Begins the faults that this message or reply triggers.
    #[inline]
    pub(crate) fn check_send_triggers(&mut self, node: NodeId, event: u64, kind: &str) {
        if !self.faults.armed.is_empty() {
            self.count_action(node, |simulation, armed| simulation.counts_actions_of(armed, node));
            self.check_event_triggers(node, event, NodeEvent::Message(kind));
        }
    }

    /// Counts an action of a node for the faults that `counts` selects, and begins those that have
    /// waited for it.
    fn count_action(&mut self, node: NodeId, counts: impl Fn(&Self, &ArmedFault) -> bool) {
        for position in 0..self.faults.armed.len() {
            if counts(self, &self.faults.armed[position]) {
                let armed = &mut self.faults.armed[position];
                armed.operations_left = armed.operations_left.saturating_sub(1);
            }
        }

        self.begin_triggered(node, |simulation, armed| {
            armed.operations_left == 0 && counts(simulation, armed)
        });
    }

    /// Whether the latest action of the node `actor` (a disk operation, a message or a reply)
    /// brings an armed fault nearer to its start.
    fn counts_actions_of(&self, armed: &ArmedFault, actor: NodeId) -> bool {
        match armed.trigger {
            Some(trigger) => matches!(trigger, Trigger::Action { node, .. } if node == actor),
            None => self.can_lose_data_on(armed.index, actor),
        }
    }

    /// Whether a fault counts this node's disk operations, because its first target may include the
    /// node.
    fn counts_operations_of(&self, index: ScheduleIndex, node: NodeId) -> bool {
        let targets = self.options.fault(index).fault.targets();
        targets.first().is_none_or(|target| self.may_include(target, node))
    }

    /// Whether a target could resolve to this node now.
    fn may_include(&self, target: &Target, node: NodeId) -> bool {
        match target {
            Target::Node(target_node) => *target_node == node,
            Target::Region(region) => self.options.cluster.regions[*region].nodes.contains(&node),
            Target::List(targets) => targets.iter().any(|target| self.may_include(target, node)),
            Target::Leader => self.leader() == Some(node),
            Target::Follower => self.may_follow(node),
            Target::LeaderOf(among) => self.may_include(among, node) && self.leads(node),
            Target::FollowerOf(among) => self.may_include(among, node) && !self.leads(node),
            Target::Role(_) => false,
            Target::All
            | Target::Any
            | Target::Majority
            | Target::Minority
            | Target::Most
            | Target::TriggerNode => true,
        }
    }

    /// Begins the due faults, in the order in which they were armed. A fault whose target does not
    /// exist stays armed.
    fn begin_triggered(&mut self, node: NodeId, is_due: impl Fn(&Self, &ArmedFault) -> bool) {
        let mut next = 0;
        while let Some(&armed) = self.faults.armed.get(next) {
            if !is_due(self, &armed) || self.lifecycle.is_in_recovery() {
                next += 1;
                continue;
            }

            // Disarm it first: its effects may be triggers too.
            self.faults.armed.remove(next);
            let outer_trigger_node = self.faults.trigger_node.replace(node);
            let begun = self.begin_fault(armed.index);
            self.faults.trigger_node = outer_trigger_node;
            if !begun {
                // Put it back. The list may have shrunk while it was out.
                self.faults.armed.insert(next.min(self.faults.armed.len()), armed);
                next += 1;
            }
        }
    }
}
