//! The account of what a test or a sweep has not tested, and all its wording.
//!
//! An [`Omission`] is some [`Part`]s with one [`Reason`]. Three places find them:
//! [`searches_off`](crate::searches_off) and [`not_tested`](crate::not_tested) in the scenario, and
//! [`Exposure`](crate::report::Exposure) in the counts of the runs.

use std::fmt;

use elara_base::system::survived::{Fault, INJECTED};
use elara_base::words::join_list;

use crate::exposure::Search;

/// Some parts that were not tested, for one reason. It is displayed as a sentence without a full
/// stop.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Omission {
    /// At least one part.
    pub parts: Vec<Part>,
    /// Why they were not tested.
    pub reason: Reason,
}

/// Something that a cluster declares, or that a search could do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Part {
    /// The runs of a kind of search.
    Search(Search),
    /// All kinds of stepped runs.
    SteppedRuns,
    /// Restarts of a node in a stepped run, between two of its writes.
    RestartsBetweenWrites,
    /// Restarts of a node in a stepped run, during its fsync.
    RestartsDuringFsync,
    /// A partition whenever a leader is elected.
    PartitionsAtElections,
    /// A kind of fault that a swarm injects.
    Fault(Fault),
    /// Look-ups of names that succeed late.
    SlowLookups,
    /// All fault points.
    FaultPoints,
    /// One fault point.
    FaultPoint(String),
    /// All actions.
    Actions,
    /// The actions outside the load of a `grows`.
    ActionsBeforeLoad,
    /// Clusters with fewer than this many nodes.
    FewerNodes(usize),
    /// A setting, with any value.
    Setting(String),
    /// A setting with this word as its value.
    Value(String, String),
    /// These limits, below their maximum.
    LowerLimits(Vec<&'static str>),
    /// All clients.
    Clients,
    /// The workload with this name.
    Workload(&'static str),
    /// A function of the clients.
    Function(&'static str),
    /// The checker of that name.
    Linearizability,
    /// A change of the default scenario.
    Change(String),
    /// A kind of timer; empty if the timers are no variants of an enum.
    Timer(String),
    /// An invariant.
    Invariant(String),
    /// The code with which an async service ends in good order.
    Shutdown,
    /// Messages whose content has changed on the way.
    DamagedMessages,
    /// Whether a service makes system calls that reach the real machine.
    RealCalls,
    /// Whether the nodes keep state in statics.
    Statics,
}

/// Why some parts were not tested.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reason {
    /// The cluster has more than this many nodes.
    TooManyNodes(usize),
    /// The swarm lacks a fault that steps stand for.
    NoPartitionAndPause,
    /// The scenario has this key, which holds only for its stated timing.
    NeedsTiming(&'static str),
    /// Seeds may not change this key.
    Fixed(&'static str),
    /// The cluster does not claim to survive these faults.
    NotSurvived(Vec<Fault>),
    /// The cluster does not claim to survive the loss of a node.
    NoLossTolerated,
    /// With this many nodes, it survives no loss.
    NoSpareNode(usize),
    /// Too few nodes may get faults.
    TooManySpared,
    /// The swarm lists other faults.
    OtherFaults,
    /// The recovery phase leaves no node down.
    AllHealed,
    /// This key of the scenario needs all nodes.
    NeedsAllNodes(&'static str),
    /// The scenario has no swarm.
    NoSwarm,
    /// The scenario lists its steps.
    ListedSteps,
    /// The scenario has no clients.
    NoClients,
    /// Its clients call other functions.
    OtherOperations,
    /// The clients call these functions of the user's own.
    OwnFunctions(Vec<&'static str>),
    /// It is not the default scenario.
    OtherScenario,
    /// No node has asked for the value.
    NeverRead,
    /// It was possible, but has not happened.
    NeverHappened,
    /// No process has listened for the signal that a simulation sends.
    NoStopHandler,
    /// The simulation does not know the bytes of a Rust node's message.
    MessagesAreValues,
    /// The machine cannot stop the system calls of a thread.
    NoGuard,
    /// The nodes run on elara's kernel.
    Traced,
    /// elara cannot look, for this reason.
    Unseen(String),
}

impl Omission {
    /// `None` if there are no parts.
    pub(crate) fn of(parts: impl IntoIterator<Item = Part>, reason: Reason) -> Option<Self> {
        let parts = Vec::from_iter(parts);
        (!parts.is_empty()).then_some(Self { parts, reason })
    }
}

impl Search {
    /// The words for its runs, or for what only they test.
    #[must_use]
    pub const fn noun(self) -> &'static str {
        match self {
            Self::Stepped => "runs in a chosen order of steps",
            Self::Walk => "random walks",
            Self::Episodes => "episodes",
            Self::Timed => "runs with timed faults",
            Self::BadNetwork => "runs on a bad network",
            Self::LostNodes => "nodes that are lost for good",
            Self::LastingCuts => "lasting cuts",
        }
    }
}

impl fmt::Display for Part {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Search(search) => f.write_str(search.noun()),
            Self::SteppedRuns => f.write_str("stepped runs"),
            Self::RestartsBetweenWrites => f.write_str("restarts between two writes"),
            Self::RestartsDuringFsync => f.write_str("restarts during an fsync"),
            Self::PartitionsAtElections => f.write_str("partitions at each election"),
            Self::Fault(fault) => {
                let row = INJECTED.iter().find(|(injected, ..)| injected == fault);
                f.write_str(row.expect("a swarm injects it").2)
            }
            Self::SlowLookups => f.write_str("slow look-ups"),
            Self::FaultPoints => f.write_str("fault points"),
            Self::FaultPoint(name) => write!(f, "the fault point `{name}`"),
            Self::Actions => f.write_str("actions"),
            Self::ActionsBeforeLoad => f.write_str("actions before the load"),
            Self::FewerNodes(nodes) => write!(f, "fewer than {nodes} nodes"),
            Self::Setting(name) => write!(f, "the setting `{name}`"),
            Self::Value(name, word) => write!(f, "`{name}` {word}"),
            Self::LowerLimits(names) => write!(f, "lower values of {}", quoted_list(names)),
            Self::Clients => f.write_str("clients"),
            Self::Workload(name) => write!(f, "the workload {name}"),
            Self::Function(name) => write!(f, "`{name}`"),
            Self::Linearizability => f.write_str("linearizability"),
            Self::Change(change) => write!(f, "`{change}`"),
            Self::Timer(kind) if kind.is_empty() => f.write_str("the nodes' timer"),
            Self::Timer(kind) => write!(f, "the timer `{kind}`"),
            Self::Invariant(name) => write!(f, "the invariant `{name}`"),
            Self::Shutdown => f.write_str("shutdown code"),
            Self::DamagedMessages => f.write_str("damaged messages"),
            Self::RealCalls => f.write_str("system calls that reach the real machine"),
            Self::Statics => f.write_str("state in statics"),
        }
    }
}

impl fmt::Display for Omission {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // A script or a step may cause any of these, but no seed chooses them.
        let can_be_scripted = matches!(
            self.parts[0],
            Part::Fault(_) | Part::FaultPoints | Part::Actions | Part::ActionsBeforeLoad
        );
        if self.reason == Reason::NoSwarm && can_be_scripted {
            f.write_str("random ")?;
        }
        f.write_str(&join_list(self.parts.iter().map(Part::to_string).collect()))?;

        match &self.reason {
            Reason::TooManyNodes(max) => {
                write!(f, " are off, because the cluster has more than {max} nodes")
            }
            Reason::NoPartitionAndPause => f.write_str(
                " are off, because the swarm's faults do not include both `partition` and `pause`",
            ),
            Reason::NeedsTiming(key) => write!(f, " are off, because the scenario has `{key}`"),
            Reason::Fixed(key) => write!(
                f,
                " are off, because `{key}` is fixed for all seeds; state its value only in the \
                 scenario file, and not with `set`, `--vary` or `fixed`"
            ),
            Reason::NotSurvived(faults) => {
                let variants: Vec<_> =
                    faults.iter().map(|fault| format!("Fault::{fault:?}")).collect();
                write!(f, ": add `.survives([{}])`", variants.join(", "))
            }
            Reason::NoLossTolerated => f.write_str(": add `.may_lose(..)`"),
            Reason::NoSpareNode(nodes) => write!(f, ": {nodes} cannot spare any"),
            Reason::TooManySpared => {
                f.write_str(": the cluster has too few nodes that are not spared")
            }
            Reason::OtherFaults => f.write_str(": the swarm has other faults"),
            Reason::AllHealed => f.write_str(": the recovery phase heals all"),
            Reason::NeedsAllNodes(key) => write!(f, ": the scenario's `{key}` needs all nodes"),
            Reason::NoSwarm => f.write_str(": only a swarm draws these"),
            Reason::ListedSteps => f.write_str(": listed steps keep the maximum"),
            Reason::NoClients => f.write_str(": the scenario has none"),
            Reason::OtherOperations => f.write_str(": the scenario has other operations"),
            Reason::OwnFunctions(names) => write!(
                f,
                ": elara does not know the effect of {}; if there is none on the keys, add \
                 `.promises(&[\"linearizability\", \"progress\"])`",
                quoted_list(names)
            ),
            Reason::OtherScenario => f.write_str(": `set` changes only the default scenario"),
            Reason::NoGuard => f.write_str(
                ": the run is not guarded, because that needs Linux with glibc and seccomp",
            ),
            Reason::Traced => f.write_str(": traced nodes and real servers cannot have these"),
            Reason::Unseen(why) => write!(f, ": {why}"),
            Reason::NeverRead => f.write_str(": read by no node"),
            Reason::NeverHappened => f.write_str(": in no run with a verdict"),
            Reason::MessagesAreValues => f.write_str(
                ": elara cannot corrupt the message of a Rust node, so `corruption` would only \
                 lose it; state `loss`, and test the checksum by changing bytes in `on_message`",
            ),
            Reason::NoStopHandler => f.write_str(
                ": each `stop` has ended its process at once, because it listened for no signal",
            ),
        }
    }
}

fn quoted_list(names: &[&str]) -> String {
    join_list(names.iter().map(|name| format!("`{name}`")).collect())
}
