//! The causal order of versions: whether the writer of one version knew another one. The checkers
//! of versions share it.
//!
//! The facts are the contexts that clients sent with their writes (`Supersedes`), not the nodes'
//! version vectors, which may be wrong. A version that no node has claimed may have known any other
//! one. Then the answer is [`Ancestry::Unknown`], which never causes a violation.

use elara_base::claim::versioning::VersionId;
use elara_base::primitives::sorted::{SortedMap, SortedSet};

/// A version of an object: the object's id, and the *dot*, which is the unique id of its write.
pub(super) type Version = (u64, VersionId);

/// Whether an older version is an ancestor of a newer one: whether the newer one's writer knew it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Ancestry {
    Ancestor,
    NotAncestor,
    /// Part of the newer version's history was never claimed.
    Unknown,
}

#[derive(Debug)]
struct KnownVersion {
    /// Its position in the order of the claims, from 1.
    number: u64,
    /// The versions that its writer had read.
    context: Vec<VersionId>,
}

/// All versions and their contexts.
#[derive(Debug, Default)]
pub(super) struct Causality {
    versions: SortedMap<Version, KnownVersion>,
    count: u64,
    /// The objects in which a context has a version that was not claimed before the context's own.
    unordered: SortedSet<u64>,
}

impl Causality {
    fn version(&mut self, version: Version) -> &mut KnownVersion {
        self.versions.entry(version).or_insert_with(|| {
            self.count += 1;
            KnownVersion { number: self.count, context: Vec::new() }
        })
    }

    /// The number of a version. One that is not claimed yet comes after all others.
    fn number_of(&self, version: Version) -> u64 {
        self.versions.get(&version).map_or(u64::MAX, |known| known.number)
    }

    pub fn add_version(&mut self, version: Version) {
        self.version(version);
    }

    pub fn add_to_context(&mut self, (object, newer): Version, older: VersionId) {
        let older_number = self.number_of((object, older));
        let KnownVersion { number, context } = self.version((object, newer));
        if !context.contains(&older) {
            // Most contexts have one version, and all are kept.
            context.reserve_exact(1);
            context.push(older);
        }

        if older_number >= *number {
            self.unordered.insert(object);
        }
    }

    /// Searches for `older` in the context of `newer`, transitively.
    pub fn ancestry(&self, (object, newer): Version, older: VersionId) -> Ancestry {
        // The versions up to `older` cannot have known it, so the search need not go further back.
        let horizon =
            if self.unordered.contains(&object) { 0 } else { self.number_of((object, older)) };
        let mut visited = SortedSet::from([newer]);
        let mut stack = vec![newer];
        let mut result = Ancestry::NotAncestor;

        while let Some(dot) = stack.pop() {
            let Some(KnownVersion { number, context }) = self.versions.get(&(object, dot)) else {
                result = Ancestry::Unknown;
                continue;
            };
            if *number <= horizon {
                continue;
            }
            if context.contains(&older) {
                return Ancestry::Ancestor;
            }

            for &ancestor in context {
                if visited.insert(ancestor) {
                    stack.push(ancestor);
                }
            }
        }
        result
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn dot(counter: u64) -> VersionId {
        VersionId { actor: 1, counter }
    }

    /// 3 knows 2, which knows 1; 4 knows nothing. All are versions of object 7.
    fn chain() -> Causality {
        let mut causality = Causality::default();
        (1..=4).for_each(|counter| causality.add_version((7, dot(counter))));
        causality.add_to_context((7, dot(3)), dot(2));
        causality.add_to_context((7, dot(2)), dot(1));
        causality
    }

    #[test]
    fn ancestry_is_transitive_and_has_a_direction() {
        let causality = chain();
        let knows = |newer, older| causality.ancestry((7, dot(newer)), dot(older));
        assert_eq!(
            (knows(3, 2), knows(3, 1), knows(2, 1)),
            (Ancestry::Ancestor, Ancestry::Ancestor, Ancestry::Ancestor)
        );
        assert_eq!(
            (knows(1, 3), knows(4, 1), knows(3, 4)),
            (Ancestry::NotAncestor, Ancestry::NotAncestor, Ancestry::NotAncestor)
        );
        assert_eq!(knows(3, 3), Ancestry::NotAncestor);
    }

    #[test]
    fn the_ancestry_of_an_unclaimed_version_is_unknown() {
        let mut causality = chain();
        assert_eq!(causality.ancestry((8, dot(3)), dot(1)), Ancestry::Unknown);
        causality.add_to_context((7, dot(4)), dot(9));
        assert_eq!(causality.ancestry((7, dot(4)), dot(1)), Ancestry::Unknown);
        assert_eq!(causality.ancestry((7, dot(4)), dot(9)), Ancestry::Ancestor);
    }

    #[test]
    fn the_search_ends_if_contexts_form_a_cycle() {
        let mut causality = chain();
        causality.add_to_context((7, dot(1)), dot(3));
        assert_eq!(causality.ancestry((7, dot(1)), dot(2)), Ancestry::Ancestor);
        assert_eq!(causality.ancestry((7, dot(1)), dot(4)), Ancestry::NotAncestor);
    }
}
