//! Clusters whose nodes have an old and a new version.

use crate::primitives::ids::NodeId;
use crate::primitives::names::{INITIAL_VERSION, NEXT_VERSION};

/// The setting that holds a run's [`Rollout`].
pub const VERSIONS: &str = "versions";

/// Its words. The first is the default, and only the last needs [`Upgrades::Reversible`].
const WORDS: [&str; 5] = ["new", "first-old", "first-new", "upgrade", "rollback"];

/// The changes of version that the nodes of a cluster must survive.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Upgrades {
    /// A node may restart in the new version, on the disk that the old one has written.
    OneWay,
    /// It may also restart in the old version, on the disk that the new one has written.
    Reversible,
}

impl Upgrades {
    /// The words from which a seed draws its rollout.
    #[must_use]
    #[doc(hidden)]
    pub fn words(self) -> &'static [&'static str] {
        match self {
            Self::OneWay => &WORDS[..WORDS.len() - 1],
            Self::Reversible => &WORDS,
        }
    }
}

/// The versions of the nodes in one run, unless a fault changes them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Rollout {
    /// All nodes are old: the cluster has not said that it has versions.
    #[default]
    None,
    /// All nodes are new.
    New,
    /// Only the first node is old.
    FirstOld,
    /// Only the first node is new.
    FirstNew,
    /// Every other node is old, from the first on, and each restarts as new.
    Upgrade,
    /// Every other node is new, from the first on, and each restarts as old.
    Rollback,
}

impl Rollout {
    /// The rollout with this word of the setting [`VERSIONS`].
    #[must_use]
    pub fn named(word: &str) -> Self {
        let position = WORDS.iter().position(|known| *known == word);
        [Self::New, Self::FirstOld, Self::FirstNew, Self::Upgrade, Self::Rollback]
            [position.expect("scenarios are validated")]
    }

    /// The version of a node's first process.
    #[must_use]
    pub const fn first_version(self, NodeId(index): NodeId) -> &'static str {
        let is_old = match self {
            Self::None => true,
            Self::New => false,
            Self::FirstOld => index == 0,
            Self::FirstNew => index != 0,
            Self::Upgrade => index % 2 == 0,
            Self::Rollback => index % 2 == 1,
        };
        if is_old { INITIAL_VERSION } else { NEXT_VERSION }
    }

    /// The version of its later processes, if that is the same for all nodes.
    #[must_use]
    pub const fn later_version(self) -> Option<&'static str> {
        match self {
            Self::Upgrade => Some(NEXT_VERSION),
            Self::Rollback => Some(INITIAL_VERSION),
            _ => None,
        }
    }
}
