//! Reads the entries of objects, and objects whose only key selects a variant.

use std::collections::BTreeSet;

use serde::Serialize;
use serde_json::{Value, json};

use crate::error::{Decoded, Problem};
use crate::json::{Json, JsonEntry, shorten};
use crate::suggest::{self, KnownName};

/// An object whose only key selects one of several variants.
#[derive(Clone, Copy)]
pub struct Variant {
    pub key: &'static str,
    pub value_schema: fn() -> Value,
    /// The description of the key's value in the schema.
    pub value_about: &'static str,
    /// The description of the whole object in the schema.
    pub about: &'static str,
    /// Synonyms are not accepted, but the error for one of them suggests the key.
    pub synonyms: &'static [&'static str],
}

impl Variant {
    pub const fn new(
        key: &'static str,
        value_schema: fn() -> Value,
        value_about: &'static str,
        about: &'static str,
    ) -> Self {
        Self { key, value_schema, value_about, about, synonyms: &[] }
    }

    pub const fn synonyms(self, synonyms: &'static [&'static str]) -> Self {
        Self { synonyms, ..self }
    }
}

/// The entries of an object. `object_name` describes it in the error for any other value.
pub fn entries<'a>(json: &'a Json, object_name: &str) -> Decoded<&'a [JsonEntry]> {
    json.as_object().ok_or_else(|| Problem::expected(json, format!("an object ({object_name})")))
}

pub fn reject_duplicate(earlier_entries: &[JsonEntry], entry: &JsonEntry) -> Decoded<()> {
    if earlier_entries.iter().any(|earlier| earlier.key == entry.key) {
        let problem = format!("the key `{}` appears twice", shorten(&entry.key));
        return Err(Problem::at_id(entry.id, problem).hint("keep one of them"));
    }
    Ok(())
}

/// Reads an object whose only key is one of `variants`. Returns the key and its value.
pub fn variant<'a>(
    json: &'a Json,
    object_name: &str,
    variants: &[Variant],
) -> Decoded<(&'static str, &'a Json)> {
    let names = || variants.iter().map(|variant| variant.key);
    let entries = entries(json, object_name)?;
    let Some(entry) = entries.first() else {
        let hint = format!("expected {}", suggest::one_of(&names().collect::<Vec<_>>()));
        return Err(Problem::at(json, format!("{object_name} is empty")).hint(hint));
    };

    let Some(name) = names().find(|name| *name == entry.key) else {
        let problem = format!("unknown key `{}` in {object_name}", shorten(&entry.key));
        let known =
            variants.iter().map(|&Variant { key, synonyms, .. }| KnownName { name: key, synonyms });
        return Err(Problem::at_id(entry.id, problem).hint(suggest::name_hint(&entry.key, known)));
    };

    if let Some(second) = entries.get(1) {
        reject_duplicate(&entries[..1], second)?;
        let problem = format!("{object_name} has one key, and `{name}` is there already");
        return Err(Problem::at_id(second.id, problem).hint("keep one of them"));
    }
    Ok((name, &entry.value))
}

/// Reads each entry of an object whose keys are the user's own names. Rejects duplicate keys.
pub fn read_entries<T>(
    json: &Json,
    object_name: &str,
    read: impl Fn(&JsonEntry) -> Decoded<T>,
) -> Decoded<Vec<T>> {
    let entries = entries(json, object_name)?;
    let mut values = Vec::new();
    let mut keys = BTreeSet::new();
    for (index, entry) in entries.iter().enumerate() {
        // The set keeps a large object from taking quadratic time.
        if !keys.insert(&entry.key) {
            reject_duplicate(&entries[..index], entry)?;
        }
        values.push(read(entry)?);
    }
    Ok(values)
}

/// Like [`read_entries`], but returns each value with its key.
pub fn read_pairs<T>(
    json: &Json,
    object_name: &str,
    read: impl Fn(&JsonEntry) -> Decoded<T>,
) -> Decoded<Vec<(String, T)>> {
    read_entries(json, object_name, |entry| Ok((entry.key.clone(), read(entry)?)))
}

/// Writes keys with their values as an object.
pub fn write_pairs<T: Serialize>(pairs: &[(String, T)]) -> Value {
    pairs.iter().map(|(key, value)| (key, json!(value))).collect()
}
