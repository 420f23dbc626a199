//! Reads the entries of objects, and objects whose only key selects a variant.

use serde_json::Value;

use crate::error::{Decoded, Problem};
use crate::json::{Json, JsonContent, JsonEntry, shorten};
use crate::suggest::{self, KnownName};

/// An object whose only key selects one of several variants.
#[derive(Clone, Copy)]
pub struct Variant {
    pub key: &'static str,
    pub value_schema: fn() -> Value,
    pub value_about: &'static str,
    pub about: &'static str,
    /// Not accepted, but the error for one of them suggests the key.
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

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Presence {
    Required,
    Optional,
}

pub fn entries<'a>(json: &'a Json, object_name: &str) -> Decoded<&'a [JsonEntry]> {
    match &json.content {
        JsonContent::Object(entries) => Ok(entries),
        _ => Err(Problem::expected(json, format!("an object ({object_name})"))),
    }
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

/// Reads an object whose keys are the user's own names.
pub fn read_pairs<T>(
    json: &Json,
    object_name: &str,
    read: impl Fn(&JsonEntry) -> Decoded<T>,
) -> Decoded<Vec<(String, T)>> {
    let entries = entries(json, object_name)?;
    let read = |(index, entry): (usize, &JsonEntry)| {
        reject_duplicate(&entries[..index], entry)?;
        Ok((entry.key.clone(), read(entry)?))
    };
    entries.iter().enumerate().map(read).collect()
}

pub fn write_pairs(pairs: &[(String, String)]) -> Value {
    pairs.iter().cloned().collect()
}
