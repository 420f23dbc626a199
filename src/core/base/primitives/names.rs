//! Interned names, for names that are only known at run time, such as those of a program in another
//! language.
//!
//! A run compares and copies names all the time, so they are `&'static str` everywhere.
//! [`interned`] leaks one copy of each text.

use std::sync::{Mutex, PoisonError};

use crate::primitives::sorted::SortedSet;

/// The name of the oldest version of the software. Unless a cluster states that it has versions,
/// each node begins a run with it.
pub const INITIAL_VERSION: &str = "initial";

/// The only other version, unless the nodes are real servers, whose kinds list their own.
pub const NEXT_VERSION: &str = "next";

/// The interned copy of `text`. It is never freed, so use it only for names, of which there are
/// few.
#[must_use]
pub fn interned(text: &str) -> &'static str {
    static NAMES: Mutex<SortedSet<&'static str>> = Mutex::new(SortedSet::new());

    let mut names = NAMES.lock().unwrap_or_else(PoisonError::into_inner);
    if let Some(name) = names.get(text) {
        return name;
    }

    let name: &'static str = String::leak(text.to_owned());
    names.insert(name);
    name
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn equal_names_are_interned_once() {
        let one = interned("generate");
        let other = interned(&String::from("generate"));

        assert!(std::ptr::eq(one, other));
        assert_eq!([one, interned("read")], ["generate", "read"]);
    }
}
