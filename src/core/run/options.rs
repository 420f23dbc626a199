//! Options of a run that are not part of the scenario.

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use elara_base::node::tap::Tap;
use elara_base::node::unsynced::AddedSync;
use elara_base::primitives::ids::NodeId;
use elara_base::primitives::time::Instant;
use elara_checkers::Observation;
use elara_scenario::{Annotations, ScenarioFile};

use crate::report::{RunReport, ViolationReport};

/// Options of one run.
#[derive(Clone, Debug, Default)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent")]
pub struct RunOptions {
    /// The seed; the scenario's own if `None`.
    pub seed: Option<u64>,
    /// Patterns to switch off, in addition to those of the scenario.
    pub without: Vec<String>,
    /// The annotations of the scenario's file, such as the verdict that it expects.
    #[doc(hidden)]
    pub annotations: Annotations,
    /// Whether the report keeps the trace. Memory grows with the length of the run.
    pub keep_trace: bool,
    /// Whether the report keeps the trace without the contents of messages and timers. That is
    /// faster, and enough for an explanation.
    pub keep_events: bool,
    /// Whether the report keeps the operations of the clients.
    pub keep_history: bool,
    /// From this time on, a false invariant or a panic shows the state of the nodes. With
    /// `keep_trace`, the report also keeps their states after each handler.
    #[doc(hidden)]
    pub states_from: Option<Instant>,
    /// Later times for which the report keeps no states.
    #[doc(hidden)]
    pub snapshots_skipped: Vec<Range<Instant>>,
    /// In a repetition: the only times at which violations need the states of the nodes.
    #[doc(hidden)]
    pub dump_times: Option<Vec<Instant>>,
    /// Stops at the first violation of this checker, without running the others. Searches use it:
    /// they only need to know whether the violation still occurs. A checker that decides at the end
    /// of a run stops nothing early.
    pub stop_at: Option<String>,
    /// Stops in the same way at the first wrong answer to a client, if much of the run is left.
    #[doc(hidden)]
    pub stops_at_wrong_answer: bool,
    /// Stops the run after this number of events, even if the `limits` of the scenario allow more.
    pub events_max: Option<u64>,
    /// A sync that the disk of this node adds to the node's own, to prove that it is missing.
    #[doc(hidden)]
    pub added_sync: Option<(NodeId, AddedSync)>,
    /// Reads the system calls and the packets of programs during the run.
    #[doc(hidden)]
    pub tap: Option<Arc<dyn Tap>>,
    /// Whether the report has the real cost of the programs, which differs between equal runs.
    #[doc(hidden)]
    pub measures_usage: bool,
    /// Whether this is the run that a user has asked to see again. Its beginning and its end are
    /// marked in the output of the user's code.
    #[doc(hidden)]
    pub is_replay: bool,
    /// Whether the host finds out which statics the nodes change, in any crate. That takes several
    /// more runs.
    #[doc(hidden)]
    pub seeks_shared_statics: bool,
    /// Updated during the run.
    #[doc(hidden)]
    pub progress: Progress,
}

/// A page of a long run has the states of about this many events before and after a key moment.
const EVENTS_AROUND_MOMENT: u64 = 250;

/// A run with at most this many events is explained with all its states.
const SHORT_RUN_EVENTS: u64 = 20_000;

#[doc(hidden)]
impl RunOptions {
    /// The default options for the scenario of this file.
    #[must_use]
    pub fn of_file(file: &ScenarioFile) -> Self {
        Self { annotations: file.annotations.clone(), ..Self::default() }
    }

    /// The options of a run that can be explained without a repetition.
    #[must_use]
    pub fn explained(self) -> Self {
        Self { keep_events: true, states_from: Some(Instant::ZERO), ..self }
    }

    /// The options for repeating a run, to explain its violations. The states of the nodes are kept
    /// only from the earliest time that a violation needs.
    #[must_use]
    pub fn explaining(self, run: &RunReport) -> Self {
        // The states that violate an `eventually` may be much older than its deadline.
        let needed_from = |violation: &ViolationReport| {
            if violation.property.is_liveness() || run.events <= SHORT_RUN_EVENTS {
                return Instant::ZERO;
            }

            // The handler that breaks an invariant may have begun earlier.
            let mut evidence = violation.found.evidence.iter();
            let handler = evidence.find(|item| matches!(item.observation, Observation::Breaks(_)));
            handler.and_then(|handler| handler.at).unwrap_or(violation.found.at)
        };

        Self {
            keep_events: true,
            states_from: run.violations.iter().map(needed_from).min(),
            dump_times: Some(dump_times(run)),
            ..self
        }
    }

    /// The options for repeating a run to write its HTML report. The nodes' states are expensive to
    /// keep, so they are skipped before and between the `moments` of interest.
    #[must_use]
    pub fn showing(self, run: &RunReport, moments: &[Instant]) -> Self {
        // The time that `EVENTS_AROUND_MOMENT` events take, on average.
        let margin_ns = (run.virtual_ns / run.events.max(1)).saturating_mul(EVENTS_AROUND_MOMENT);
        let before = |at: &Instant| Instant::from_nanos(at.as_nanos().saturating_sub(margin_ns));
        let after = |at: &Instant| Instant::from_nanos(at.as_nanos().saturating_add(margin_ns));

        let mut moments = moments.to_vec();
        moments.sort_unstable();
        let between = moments.windows(2).map(|pair| after(&pair[0])..before(&pair[1]));
        Self {
            keep_trace: true,
            states_from: Some(moments.first().map_or(Instant::ZERO, before)),
            snapshots_skipped: between.collect(),
            dump_times: Some(dump_times(run)),
            ..self
        }
    }
}

fn dump_times(run: &RunReport) -> Vec<Instant> {
    run.violations.iter().filter_map(|violation| violation.found.dump_time).collect()
}

/// The virtual time that a run has reached. The run writes it, and any thread may read it.
#[derive(Clone, Debug, Default)]
pub struct Progress(Arc<AtomicU64>);

impl Progress {
    /// Records the time. Costs an atomic store, so call it once per thousand events.
    pub fn reached(&self, at: Instant) {
        self.0.store(at.as_nanos(), Ordering::Relaxed);
    }

    /// The last recorded time.
    #[must_use]
    pub fn at(&self) -> Instant {
        Instant::from_nanos(self.0.load(Ordering::Relaxed))
    }
}
