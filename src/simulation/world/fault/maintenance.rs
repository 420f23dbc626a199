//! The parameters of a rolling upgrade, and of damage to a file.

use std::time::Duration;

use elara_base::primitives::distribution::Distribution;
use elara_base::trace::DamageKind;

use crate::world::fault::Target;
use crate::world::path_pattern::{compile, known_path};

/// The default time that a process gets to shut down, as with `docker stop`.
pub const DEFAULT_GRACE: Duration = Duration::from_secs(10);

/// A rolling upgrade or rollback. It takes the nodes in the order of the cluster, and ends early if
/// it is healed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Upgrade {
    /// The nodes. Real servers whose kind does not have the version are left out.
    pub target: Target,
    /// The new version. `None`: for each node the one after its own, and after the last one the
    /// initial one.
    pub version: Option<&'static str>,
    /// The time after which a process that has not shut down is killed.
    pub grace: Duration,
    /// The delay from the end of a process until its node starts again.
    pub restart: Distribution,
    /// The time from the start of one node until the next one is asked to stop.
    pub gap: Duration,
}

impl Upgrade {
    /// The only version besides the initial one, unless the nodes are real servers, whose kinds
    /// list their own.
    pub const NEXT_VERSION: &'static str = "next";

    /// An upgrade of `target` to the next version, with the default times.
    #[must_use]
    pub const fn of(target: Target) -> Self {
        let restart = Distribution::Constant(Duration::from_millis(100));
        Self { target, version: None, grace: DEFAULT_GRACE, restart, gap: Duration::from_secs(2) }
    }
}

/// Damage to one file on each of some nodes.
///
/// The *data* of a file end with its last byte that is not zero. Logs are often allocated in
/// advance, and damage to their unused part would test nothing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FileDamage {
    /// The nodes. Those without such a file are left out.
    pub target: Target,
    /// A pattern of paths; one of the matching files is drawn. `*` is any part of a name, `**` any
    /// part of a path, and `?` one character. A pattern without `/` matches a name in any
    /// directory.
    pub file: &'static str,
    /// The kind of damage.
    pub kind: DamageKind,
    /// The first damaged byte. `None`: it is drawn within the data, unless `bytes` says how much of
    /// them is cut off.
    pub offset: Option<u64>,
    /// The number of damaged bytes, at least 1. `None`: 1 for flipped bits, and 512 for zeros.
    pub bytes: Option<u64>,
    /// The delay until the node restarts; `None`: not by itself.
    pub restart: Option<Distribution>,
}

impl FileDamage {
    /// Damage at a random place of a file. The node stays down.
    #[must_use]
    pub const fn of(target: Target, file: &'static str, kind: DamageKind) -> Self {
        Self { target, file, kind, offset: None, bytes: None, restart: None }
    }

    /// Whether the pattern ends in a bare wildcard. Such a pattern spares a server's settings: the
    /// `files` that the scenario gives it.
    pub(crate) fn spares_settings(&self) -> bool {
        matches!(self.file.rsplit('/').next(), Some("*" | "**"))
    }

    /// Whether the fault can damage this file, which is one of a server's settings.
    #[must_use]
    #[doc(hidden)]
    pub fn can_hit_settings(&self, path: &str) -> bool {
        !self.spares_settings()
            && known_path(path).is_some_and(|path| compile(self.file).is_match(path))
    }
}
