//! The entries that describe checkers. `elara_scenario::checkers` lists those of all crates.

use elara_base::trace::Interest;

use crate::checker_set::BuiltInChecker;
use crate::options::ScenarioKey;
use crate::{CheckerOptions, Property, When, at_most_once, bounded_resources, histories, log};

/// The property that a panic in a node violates. The simulation detects that, in every run.
pub const PANIC: Property = PANICS.property;
/// After the faults, every operation is answered in time.
pub const PROGRESS: Property = histories::progress::ENTRY.property;
/// No acknowledged write is lost.
pub const DURABILITY: Property = log::durability::ENTRY.property;
/// No term has two leaders.
pub const ELECTION_SAFETY: Property = log::election_safety::ENTRY.property;

/// A node has applied the writes that a read must show.
pub const FRESH_READS: Property = log::fresh_reads::ENTRY.property;

/// The systems that a checker applies to by default.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AppliesTo {
    /// Every system: no design may violate the property.
    EverySystem,
    /// Systems whose description lists it, and systems that do not list their promises: clients
    /// expect it of most systems.
    MostSystems,
    /// Only systems whose description lists it: not every design has the property, or another
    /// checker reports more.
    SystemsThatPromiseIt,
    /// Only runs whose scenario has this key.
    ScenariosWithKey(ScenarioKey),
}

/// Builds one instance of a checker.
pub type CheckerBuilder = fn(&CheckerOptions) -> Box<dyn BuiltInChecker>;

/// How many instances of a checker a run needs.
#[derive(Clone, Copy, Debug)]
pub enum Build {
    /// One for the whole run.
    Once(CheckerBuilder),
    /// One per replication group, since each group has its own log.
    ForEachGroup(CheckerBuilder),
    /// None: the checker exists already, or the simulation detects this itself.
    Never,
}

/// The registry's entry for a checker.
#[derive(Clone, Copy, Debug)]
pub struct RegistryEntry {
    /// The property that it checks.
    pub property: Property,
    /// The systems that it applies to by default.
    pub applies_to: AppliesTo,
    /// The classes of events that it observes.
    pub interest: Interest,
    /// The source of the property.
    pub source: &'static str,
    /// The node claims and other events that it needs.
    pub needs: &'static str,
    /// Builds its instances.
    pub build: Build,
}

impl RegistryEntry {
    /// The scenario key that enables it, if it needs one.
    #[must_use]
    pub const fn key(&self) -> Option<ScenarioKey> {
        match self.applies_to {
            AppliesTo::ScenariosWithKey(key) => Some(key),
            _ => None,
        }
    }
}

const PANICS: RegistryEntry = RegistryEntry {
    property: Property {
        about: "No node's code panics.",
        relies_on_disks: false,
        is_required: false,
        ..Property::new("panic", When::Always)
    },
    applies_to: AppliesTo::EverySystem,
    interest: Interest::NONE,
    source: "an assertion of the node itself",
    needs: "nothing",
    build: Build::Never,
};

/// The checkers of each module of this crate.
///
/// It is a static, so that their generic code is compiled here. That of a constant would be
/// compiled in each crate that uses it, and test profiles do not optimise those.
pub static CHECKERS: &[&[RegistryEntry]] =
    &[log::CHECKERS, histories::CHECKERS, &[at_most_once::ENTRY, bounded_resources::ENTRY, PANICS]];

/// Builds a checker without options.
#[must_use]
pub fn new_checker<C: BuiltInChecker + Default + 'static>(
    _: &CheckerOptions,
) -> Box<dyn BuiltInChecker> {
    Box::new(C::default())
}
