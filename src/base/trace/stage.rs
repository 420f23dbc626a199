//! The phases of a run. They are hashed by name, so a new one changes no digest.

use std::fmt;
use std::hash::{Hash, Hasher};

/// A phase of a run. The phases follow each other in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Stage {
    /// No fault is due yet.
    Calm,
    /// Faults happen. A run without faults skips this phase.
    Chaos,
    /// Faults are healed, on all nodes or on a majority, and the system must work.
    Quiet,
    /// Clients make their final reads.
    Audit,
}

impl Stage {
    /// Its name in reports and traces.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Calm => "calm",
            Self::Chaos => "chaos",
            Self::Quiet => "quiet",
            Self::Audit => "audit",
        }
    }
}

impl fmt::Display for Stage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl Hash for Stage {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.name().hash(state);
    }
}
