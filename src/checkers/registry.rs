//! All checkers by name: `elara list`, `elara explain` and the runner share this list.

use elara_base::trace::Interest;

use crate::checker_set::BuiltInChecker;
use crate::options::ScenarioKey;
use crate::{
    Category, CheckerOptions, Property, When, delivery, histories, log, membership, ownership,
    transactions, versions,
};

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

pub(super) type CheckerBuilder = fn(&CheckerOptions) -> Box<dyn BuiltInChecker>;

/// How many instances of a checker a run needs.
#[derive(Clone, Copy, Debug)]
pub(super) enum Build {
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
    pub(super) interest: Interest,
    /// The source of the property.
    pub source: &'static str,
    /// The node claims and other events that it needs.
    pub needs: &'static str,
    pub(super) build: Build,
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

/// All checkers. Each module lists its own.
pub fn checkers() -> impl Iterator<Item = &'static RegistryEntry> {
    let modules = [
        log::CHECKERS,
        histories::CHECKERS,
        transactions::CHECKERS,
        delivery::CHECKERS,
        ownership::CHECKERS,
        membership::CHECKERS,
        versions::CHECKERS,
        &[PANICS],
    ];
    modules.into_iter().flatten()
}

/// Builds a checker without options.
pub(super) fn new_checker<C: BuiltInChecker + Default + 'static>(
    _: &CheckerOptions,
) -> Box<dyn BuiltInChecker> {
    Box::new(C::default())
}

/// The entry with this name.
#[must_use]
pub fn entry(name: &str) -> Option<&'static RegistryEntry> {
    checkers().find(|entry| entry.property.name == name)
}

/// Whether this is the name of a built-in checker of a [performance](Category::Performance) goal.
#[must_use]
pub fn checks_performance(name: &str) -> bool {
    entry(name).is_some_and(|entry| entry.property.category == Category::Performance)
}

/// The names of all checkers.
#[must_use]
pub fn names() -> Vec<&'static str> {
    checkers().map(|entry| entry.property.name).collect()
}

#[cfg(test)]
mod tests {
    use elara_base::primitives::time::Instant;

    use super::*;
    use crate::{Checkers, Verdict};

    #[test]
    fn checkers_are_registered_once() {
        for (index, entry) in checkers().enumerate() {
            let mut earlier = checkers().take(index);
            assert!(
                earlier.all(|other| other.property.name != entry.property.name),
                "{} twice",
                entry.property.name
            );
            assert!(entry.property.about.ends_with('.'), "{}: a sentence", entry.property.name);
        }
    }

    #[test]
    fn checkers_without_events_are_vacuous() {
        let all = checkers().fold(Checkers::default(), Checkers::with).finish(Instant::MAX);
        assert_eq!(all.len(), checkers().count() - 1);
        for (Property { name, .. }, verdict) in all {
            assert!(matches!(verdict, Verdict::Vacuous(_)), "{name}: {verdict:?}");
        }
    }
}
