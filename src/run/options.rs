//! Options of a run that are not part of the scenario.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use elara_base::node::tap::Tap;
use elara_base::node::unsynced::AddedSync;
use elara_base::primitives::ids::NodeId;
use elara_base::primitives::time::Instant;

/// Options of one run.
#[derive(Clone, Debug, Default)]
pub struct RunOptions {
    /// The seed; the scenario's own if `None`.
    pub seed: Option<u64>,
    /// Patterns to switch off, in addition to those of the scenario.
    pub without: Vec<String>,
    /// Whether the report keeps the trace. Memory grows with the length of the run.
    pub keep_trace: bool,
    /// Whether the report keeps the trace without the contents of messages and timers. That is faster, and enough
    /// for a story.
    pub keep_events: bool,
    /// Whether the report keeps the operations of the clients.
    pub keep_history: bool,
    /// Stops at the first violation of this checker, without running the others. Searches use it: they only need to know whether
    /// the violation still occurs. A checker that decides at the end of a run stops nothing early.
    pub stop_at: Option<String>,
    /// Stops the run after this number of events, even if the `limits` of the scenario allow more.
    pub events_max: Option<u64>,
    /// A sync that the disk of this node adds to the node's own, to prove that it is missing.
    #[doc(hidden)]
    pub added_sync: Option<(NodeId, AddedSync)>,
    /// Reads the system calls and the packets of programs during the run.
    #[doc(hidden)]
    pub tap: Option<Arc<dyn Tap>>,
    /// Updated during the run.
    #[doc(hidden)]
    pub progress: Progress,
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
