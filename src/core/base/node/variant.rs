//! The name of an enum's variant, taken from its `Debug` text.

use std::cell::RefCell;
use std::fmt::{self, Write};

use crate::primitives::names::interned;

/// Longer names are truncated.
const NAME_BYTES_MAX: usize = 64;

/// A variant's name in `Debug` text, and in kebab-case.
type VariantName = (&'static str, &'static str);

thread_local! {
    /// A cache of the names. It spares each message the lock of `interned`.
    static NAMES: RefCell<Vec<VariantName>> = const { RefCell::new(Vec::new()) };
}

/// The first word of the value's `Debug` text in kebab-case (`append-entries`, or `ble` for `BLE`);
/// `None` if the text does not begin with a capital letter. It is called for each message, so it
/// allocates only for new names.
pub fn variant_of(value: &impl fmt::Debug) -> Option<&'static str> {
    names_of(value).map(|(_, kebab)| kebab)
}

/// The name by which a kind of timer is counted: its variant as it is written, such as `CleanUp`.
/// It is empty for timers that are no variants, such as numbers.
pub fn timer_kind(timer: &impl fmt::Debug) -> &'static str {
    names_of(timer).map_or("", |(written, _)| written)
}

/// The name by which the action with this text is counted: that of its variant, if it is one.
#[must_use]
pub fn action_kind(text: &str) -> &'static str {
    variant_of(&format_args!("{text}")).unwrap_or("action")
}

fn names_of(value: &dyn fmt::Debug) -> Option<VariantName> {
    let mut name = NameWriter { text: [0; NAME_BYTES_MAX], length: 0 };
    // The write fails at the end of the name, so that the variant's fields are not formatted.
    let _ = write!(name, "{value:?}");
    let name = &name.text[..name.length];
    if !name.first()?.is_ascii_uppercase() {
        return None;
    }

    NAMES.with_borrow_mut(|names| {
        if let Some(known) = names.iter().find(|(other, _)| other.as_bytes() == name) {
            return Some(*known);
        }

        let both = (interned(&String::from_utf8_lossy(name)), interned(&kebab_case(name)));
        names.push(both);
        Some(both)
    })
}

/// Converts an ASCII name from `AppendEntries` to `append-entries`.
fn kebab_case(name: &[u8]) -> String {
    let mut text = String::new();
    // A capital begins a new word after a lowercase letter or a digit.
    let mut after_lowercase = false;
    for letter in name {
        let is_capital = letter.is_ascii_uppercase();
        if is_capital && after_lowercase {
            text.push('-');
        }
        text.push(letter.to_ascii_lowercase().into());
        after_lowercase = !is_capital;
    }
    text
}

/// Collects letters and digits, and fails at any other character.
struct NameWriter {
    text: [u8; NAME_BYTES_MAX],
    length: usize,
}

impl Write for NameWriter {
    fn write_str(&mut self, part: &str) -> fmt::Result {
        let word_length = part.bytes().take_while(u8::is_ascii_alphanumeric).count();
        let count = word_length.min(NAME_BYTES_MAX - self.length);
        self.text[self.length..][..count].copy_from_slice(&part.as_bytes()[..count]);
        self.length += count;

        if count < part.len() {
            return Err(fmt::Error);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Debug)]
    enum Example {
        Ask,
        #[expect(clippy::upper_case_acronyms, reason = "other crates have such names")]
        BLE,
        AppendEntries {
            _from: u64,
        },
        Vote2 {
            _of: Box<Self>,
        },
    }

    #[test]
    fn the_kind_is_the_variant_in_kebab_case() {
        assert_eq!(variant_of(&Example::Ask), Some("ask"));
        assert_eq!(variant_of(&Example::BLE), Some("ble"));
        assert_eq!(variant_of(&Example::AppendEntries { _from: 1 }), Some("append-entries"));
        assert_eq!(variant_of(&Example::Vote2 { _of: Box::new(Example::Ask) }), Some("vote2"));
    }

    #[test]
    fn values_without_a_type_name_have_no_kind() {
        assert_eq!(variant_of(&17), None);
        assert_eq!(variant_of(&"Text"), None);
        assert_eq!(variant_of(&()), None);
    }
}
