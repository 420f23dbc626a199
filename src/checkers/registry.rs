//! All checkers by name: `elara list`, `elara explain` and the runner share this list.

use elara_base::trace::Interest;

use crate::checker_set::BuiltInChecker;
use crate::options::ScenarioKey;
use crate::{
    CheckerOptions, delivery, histories, log, membership, ownership, transactions, versions,
};

/// The name under which panics in nodes are reported. The simulation detects them, so there is no checker to build.
pub const PANIC: &str = "panic";

/// Safety or liveness.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PropertyKind {
    /// Nothing bad happens.
    Safety,
    /// Something good happens, within a stated time.
    Liveness,
}

/// The systems that a checker applies to if a scenario names no checkers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AppliesTo {
    /// Every system: no design may violate the property.
    EverySystem,
    /// Systems whose description lists it, and systems that do not list their promises: clients expect it of most systems.
    MostSystems,
    /// Only systems whose description lists it: not every design has the property, or another checker reports more.
    SystemsThatPromiseIt,
    /// Only runs whose scenario has this key.
    ScenariosWithKey(ScenarioKey),
}

/// The damage if a property is violated, worst first. Reports prefer damage that clients notice.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Severity {
    /// Clients lose an acknowledged write.
    DataLoss,
    /// Clients get a stale or wrong answer.
    WrongAnswer,
    /// Clients get no answer in time. Any earlier problem may be the cause.
    NoAnswer,
    /// A rule inside the system is broken. Clients may not have noticed it.
    InternalRule,
}

impl Severity {
    /// The damage if this checker finds a violation; `InternalRule` for custom checkers.
    #[must_use]
    pub fn of(checker: &str) -> Self {
        entry(checker).map_or(Self::InternalRule, |entry| entry.severity)
    }
}

pub(super) type CheckerBuilder = fn(&CheckerOptions) -> Box<dyn BuiltInChecker>;

/// How many instances of a checker a run needs.
#[derive(Clone, Copy, Debug)]
pub(super) enum Build {
    /// One for the whole run.
    Once(CheckerBuilder),
    /// One per replication group, since each group has its own log.
    ForEachGroup(CheckerBuilder),
    /// None: the simulation detects this itself.
    Never,
}

/// The registry's entry for a checker.
#[derive(Clone, Copy, Debug)]
pub struct CheckerEntry {
    /// The checker's name, in kebab-case.
    pub name: &'static str,
    /// The property, in one sentence.
    pub about: &'static str,
    /// Safety or liveness.
    pub kind: PropertyKind,
    /// The systems that it applies to if a scenario names no checkers.
    pub applies_to: AppliesTo,
    /// Whether the property assumes that disks keep synced data. Once a disk has lost data, violations prove nothing.
    pub relies_on_disks: bool,
    /// The damage if the property is violated.
    pub severity: Severity,
    /// Whether the verdict *ok* needs the final reads, which show the final state.
    pub needs_final_reads: bool,
    /// The classes of events that it observes.
    pub(super) interest: Interest,
    /// The source of the property.
    pub source: &'static str,
    /// The node claims and other events that it needs.
    pub needs: &'static str,
    pub(super) build: Build,
}

impl CheckerEntry {
    /// The scenario key that enables it, if it needs one.
    #[must_use]
    pub const fn key(&self) -> Option<ScenarioKey> {
        match self.applies_to {
            AppliesTo::ScenariosWithKey(key) => Some(key),
            _ => None,
        }
    }
}

const PANICS: CheckerEntry = CheckerEntry {
    name: PANIC,
    about: "No node's code panics.",
    kind: PropertyKind::Safety,
    applies_to: AppliesTo::EverySystem,
    relies_on_disks: false,
    severity: Severity::InternalRule,
    needs_final_reads: false,
    interest: Interest::NONE,
    source: "an assertion of the node itself",
    needs: "nothing",
    build: Build::Never,
};

/// All checkers. Each module lists its own.
pub fn checkers() -> impl Iterator<Item = &'static CheckerEntry> {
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
pub fn entry(name: &str) -> Option<&'static CheckerEntry> {
    checkers().find(|entry| entry.name == name)
}

/// The names of all checkers.
#[must_use]
pub fn names() -> Vec<&'static str> {
    checkers().map(|entry| entry.name).collect()
}

#[cfg(test)]
mod tests {
    use elara_base::primitives::time::Instant;

    use super::*;
    use crate::{Checkers, Verdict};

    #[test]
    fn checkers_are_registered_once_and_built_by_name() {
        for (index, entry) in checkers().enumerate() {
            let mut earlier = checkers().take(index);
            assert!(earlier.all(|other| other.name != entry.name), "{} twice", entry.name);
            assert!(entry.about.ends_with('.'), "{}: a sentence", entry.name);
            let checkers = Checkers::default().with(entry.name);
            assert_eq!(checkers.names().eq([entry.name]), entry.name != PANIC);
        }
        assert_eq!(Checkers::default().with("no-such-checker").names().count(), 0);
    }

    #[test]
    fn checkers_without_events_are_vacuous() {
        let all =
            names().into_iter().fold(Checkers::default(), Checkers::with).finish(Instant::MAX);
        assert_eq!(all.len(), checkers().count() - 1);
        for (name, verdict) in all {
            assert!(matches!(verdict, Verdict::Vacuous(_)), "{name}: {verdict:?}");
        }
    }
}
