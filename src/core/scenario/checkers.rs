//! All built-in checkers by name, for scenarios, runs, `elara list` and `elara explain`.

use elara_checkers::{Category, RegistryEntry};

/// All checkers. Each crate of checkers lists its own.
pub fn checkers() -> impl Iterator<Item = &'static RegistryEntry> {
    let crates = [
        elara_checkers::CHECKERS,
        elara_transactions::CHECKERS,
        elara_specialized_checkers::CHECKERS,
    ];
    crates.into_iter().flatten().copied().flatten()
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
    use elara_checkers::{Checkers, Property, Verdict};

    use super::*;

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
