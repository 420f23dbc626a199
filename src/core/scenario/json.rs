//! Parses JSON into a tree in which every value has its position.
//!
//! `serde_json` checks the syntax (and rejects more than 128 levels), so the parser here can assume
//! valid JSON. It keeps what serde drops: positions, duplicate keys, and the spelling of numbers.
//! Each value and key has an id. An error only carries that id, and its path is looked up when it
//! is needed.

use std::fmt::Write;

use serde_json::Value;

/// The place where a value or key was written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Origin {
    /// The byte offset in the scenario's text.
    Text(usize),
    /// The index of the `--set` option.
    Override(usize),
    /// A scenario that was made in code, and has no text.
    Code,
}

/// A JSON value with its position.
#[derive(Clone, Debug)]
pub struct Json {
    pub id: u32,
    pub origin: Origin,
    pub content: JsonContent,
}

#[derive(Clone, Debug)]
pub enum JsonContent {
    Null,
    Bool(bool),
    /// The number as it is spelled in the file, without a fraction of zero.
    Number(String),
    Text(String),
    List(Vec<Json>),
    /// The entries in order, including duplicates.
    Object(Vec<JsonEntry>),
}

/// A key of an object, with its value.
#[derive(Clone, Debug)]
pub struct JsonEntry {
    /// The id of the key.
    pub id: u32,
    /// The origin of the key.
    pub origin: Origin,
    pub key: String,
    pub value: Json,
}

/// Allocates the ids of the values and keys of one document.
#[derive(Debug, Default)]
pub struct IdAllocator(u32);

impl IdAllocator {
    pub const fn next(&mut self) -> u32 {
        self.0 += 1;
        self.0
    }
}

impl Json {
    /// Fails if the text is not JSON, or nested too deeply.
    pub fn parse(text: &str, ids: &mut IdAllocator) -> Result<Self, serde_json::Error> {
        serde_json::from_str::<Value>(text)?;
        Ok(Parser { text, offset: 0, ids, override_origin: None }.value())
    }

    /// Reads the value of a `--set` option: JSON, or else a bare text. `index` is the option's
    /// position among all `--set` options, so that an error can quote it.
    pub fn parse_override(text: &str, index: usize, ids: &mut IdAllocator) -> Self {
        let override_origin = Some(Origin::Override(index));
        if serde_json::from_str::<Value>(text).is_ok() {
            return Parser { text, offset: 0, ids, override_origin }.value();
        }

        let content = JsonContent::Text(text.to_owned());
        Self { id: ids.next(), origin: Origin::Override(index), content }
    }

    /// The tree of a value that has no text of its own.
    pub fn from_value(value: Value, origin: Origin, ids: &mut IdAllocator) -> Self {
        let id = ids.next();
        let content = match value {
            Value::Null => JsonContent::Null,
            Value::Bool(value) => JsonContent::Bool(value),
            Value::Number(number) => JsonContent::Number(number.to_string()),
            Value::String(text) => JsonContent::Text(text),
            Value::Array(items) => JsonContent::List(
                items.into_iter().map(|item| Self::from_value(item, origin, ids)).collect(),
            ),
            Value::Object(entries) => {
                let entry = |(key, value)| JsonEntry {
                    id: ids.next(),
                    origin,
                    key,
                    value: Self::from_value(value, origin, ids),
                };
                JsonContent::Object(entries.into_iter().map(entry).collect())
            }
        };
        Self { id, origin, content }
    }

    /// The value without its ids and origins.
    pub fn to_value(&self) -> Value {
        match &self.content {
            JsonContent::Null => Value::Null,
            JsonContent::Bool(flag) => Value::Bool(*flag),
            JsonContent::Number(number) => number.parse().unwrap_or_default(),
            JsonContent::Text(text) => Value::String(text.clone()),
            JsonContent::List(items) => items.iter().map(Self::to_value).collect(),
            JsonContent::Object(entries) => {
                entries.iter().map(|entry| (&entry.key, entry.value.to_value())).collect()
            }
        }
    }

    pub fn as_str(&self) -> Option<&str> {
        if let JsonContent::Text(text) = &self.content { Some(text) } else { None }
    }

    /// The number as it is spelled in the file.
    pub fn as_number(&self) -> Option<&str> {
        if let JsonContent::Number(text) = &self.content { Some(text) } else { None }
    }

    pub fn as_object(&self) -> Option<&[JsonEntry]> {
        if let JsonContent::Object(entries) = &self.content { Some(entries) } else { None }
    }

    pub const fn as_object_mut(&mut self) -> Option<&mut Vec<JsonEntry>> {
        if let JsonContent::Object(entries) = &mut self.content { Some(entries) } else { None }
    }

    pub fn is_object(&self) -> bool {
        self.as_object().is_some()
    }

    /// The value of a key, if this is an object that has it.
    pub fn get(&self, key: &str) -> Option<&Self> {
        self.as_object()?.iter().find(|entry| entry.key == key).map(|entry| &entry.value)
    }

    pub fn get_mut(&mut self, key: &str) -> Option<&mut Self> {
        let entries = self.as_object_mut()?;
        entries.iter_mut().find(|entry| entry.key == key).map(|entry| &mut entry.value)
    }

    /// Appends an entry, if this is an object.
    pub fn insert(&mut self, key: &str, value: Self, ids: &mut IdAllocator) {
        if let Some(entries) = self.as_object_mut() {
            entries.push(JsonEntry {
                id: ids.next(),
                origin: value.origin,
                key: key.into(),
                value,
            });
        }
    }

    /// Removes the entries with this key, if this is an object.
    pub fn remove(&mut self, key: &str) {
        if let Some(entries) = self.as_object_mut() {
            entries.retain(|entry| entry.key != key);
        }
    }

    /// If this is a text, makes it an object with that text under this key. With the key `kind`,
    /// `"queue"` becomes `{ "kind": "queue" }`.
    pub fn wrap_text(&mut self, key: &str, ids: &mut IdAllocator) {
        if self.as_str().is_some() {
            let text = Self { id: ids.next(), ..self.clone() };
            self.content = JsonContent::Object(Vec::new());
            self.insert(key, text, ids);
        }
    }

    /// Describes the value for an error message.
    pub fn describe(&self) -> String {
        match &self.content {
            JsonContent::Null => "`null`".into(),
            JsonContent::Bool(value) => format!("`{value}`"),
            JsonContent::Number(text) => format!("the number {}", shorten(text)),
            JsonContent::Text(text) => format!("the text \"{}\"", shorten(text)),
            JsonContent::List(_) => "a list".into(),
            JsonContent::Object(_) => "an object".into(),
        }
    }

    /// The value in JSON syntax, to quote in a hint. The content of lists and objects is elided.
    pub fn abbreviated(&self) -> String {
        match &self.content {
            JsonContent::Null => "null".into(),
            JsonContent::Bool(value) => value.to_string(),
            JsonContent::Number(text) => shorten(text),
            JsonContent::Text(text) => format!("\"{}\"", shorten(text)),
            JsonContent::List(_) => "[...]".into(),
            JsonContent::Object(_) => "{ ... }".into(),
        }
    }

    /// The path and the origin of the value or key with this id.
    pub fn locate(&self, id: u32) -> Option<(String, Origin)> {
        let mut path = String::new();
        self.find(id, &mut path).map(|origin| (path, origin))
    }

    /// Searches depth-first for an id. If it is found, its path has been appended to `path`.
    fn find(&self, id: u32, path: &mut String) -> Option<Origin> {
        if self.id == id {
            return Some(self.origin);
        }

        let length = path.len();
        match &self.content {
            JsonContent::List(items) => {
                for (index, item) in items.iter().enumerate() {
                    write!(path, "[{index}]").expect("writing to a string cannot fail");
                    if let Some(origin) = item.find(id, path) {
                        return Some(origin);
                    }
                    path.truncate(length);
                }
            }
            JsonContent::Object(entries) => {
                for entry in entries {
                    push_key(path, &entry.key);
                    if entry.id == id {
                        return Some(entry.origin);
                    }
                    if let Some(origin) = entry.value.find(id, path) {
                        return Some(origin);
                    }
                    path.truncate(length);
                }
            }
            _ => {}
        }
        None
    }
}

/// Shortens a user's text for a message, and escapes control characters.
pub fn shorten(text: &str) -> String {
    const LENGTH_MAX: usize = 40;
    let mut short: String = text.chars().take(LENGTH_MAX).flat_map(char::escape_debug).collect();
    if text.chars().nth(LENGTH_MAX).is_some() {
        short.push_str("...");
    }
    short
}

/// Appends a key to a path: as `.key`, or as `["key"]` if it has unusual characters.
fn push_key(path: &mut String, key: &str) {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-_$".contains(&byte);
    if key.is_empty() || !key.bytes().all(is_allowed) {
        write!(path, "[\"{}\"]", shorten(key)).expect("writing to a string cannot fail");
        return;
    }

    if !path.is_empty() {
        path.push('.');
    }
    path.push_str(&shorten(key));
}

/// Parses a text that is known to be valid JSON.
struct Parser<'a> {
    text: &'a str,
    offset: usize,
    ids: &'a mut IdAllocator,
    /// The origin of all values of a `--set` option.
    override_origin: Option<Origin>,
}

impl Parser<'_> {
    fn origin(&self) -> Origin {
        self.override_origin.unwrap_or(Origin::Text(self.offset))
    }

    /// Skips whitespace and returns the next byte without consuming it.
    fn peek(&mut self) -> u8 {
        let whitespace =
            self.text[self.offset..].bytes().take_while(u8::is_ascii_whitespace).count();
        self.offset += whitespace;
        self.text.as_bytes()[self.offset]
    }

    fn value(&mut self) -> Json {
        let first = self.peek();
        let id = self.ids.next();
        let origin = self.origin();

        let content = match first {
            b'{' => JsonContent::Object(self.entries()),
            b'[' => JsonContent::List(self.items()),
            b'"' => JsonContent::Text(self.string()),
            b't' => self.literal(JsonContent::Bool(true), "true"),
            b'f' => self.literal(JsonContent::Bool(false), "false"),
            b'n' => self.literal(JsonContent::Null, "null"),
            _ => self.number(),
        };
        Json { id, origin, content }
    }

    /// Reads an object, from its `{` through its `}`.
    fn entries(&mut self) -> Vec<JsonEntry> {
        let mut entries = Vec::new();
        self.offset += 1;
        while self.peek() != b'}' {
            if self.peek() == b',' {
                self.offset += 1;
                // The key's origin must come after the whitespace.
                self.peek();
            }

            let id = self.ids.next();
            let origin = self.origin();
            let key = self.string();

            assert_eq!(self.peek(), b':', "a key is followed by its value");
            self.offset += 1;
            entries.push(JsonEntry { id, origin, key, value: self.value() });
        }
        self.offset += 1;
        entries
    }

    /// Reads a list, from its `[` through its `]`.
    fn items(&mut self) -> Vec<Json> {
        let mut items = Vec::new();
        self.offset += 1;
        while self.peek() != b']' {
            if self.peek() == b',' {
                self.offset += 1;
            }
            items.push(self.value());
        }
        self.offset += 1;
        items
    }

    /// Reads a string. It only finds the closing quote, and lets `serde_json` decode the escapes.
    fn string(&mut self) -> String {
        let bytes = self.text.as_bytes();
        let start = self.offset;
        self.offset += 1;
        while bytes[self.offset] != b'"' {
            self.offset += if bytes[self.offset] == b'\\' { 2 } else { 1 };
        }
        self.offset += 1;

        serde_json::from_str(&self.text[start..self.offset]).expect("the syntax was checked before")
    }

    fn literal(&mut self, content: JsonContent, spelling: &str) -> JsonContent {
        self.offset += spelling.len();
        content
    }

    fn number(&mut self) -> JsonContent {
        let rest = &self.text[self.offset..];
        let is_in_number = |byte: &u8| byte.is_ascii_digit() || b"+-.eE".contains(byte);
        let length = rest.bytes().take_while(is_in_number).count();
        assert!(length > 0, "any other value is a number");

        self.offset += length;
        // Scripts write 3.0 for 3, and JSON Schema counts that as an integer.
        let number = match rest[..length].split_once('.') {
            Some((whole, fraction)) if fraction.bytes().all(|digit| digit == b'0') => whole,
            _ => &rest[..length],
        };
        JsonContent::Number(number.to_owned())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(text: &str) -> Json {
        Json::parse(text, &mut IdAllocator::default()).expect("it is JSON")
    }

    #[test]
    fn locate_returns_the_path_and_the_position_of_an_id() {
        let text = r#" { "a": [ 1, { "b c": "x\"]" } ], "d": null } "#;
        let tree = parse(text);
        let JsonContent::Object(entries) = &tree.content else { panic!("it is an object") };
        let JsonContent::List(items) = &entries[0].value.content else { panic!("it is a list") };
        let JsonContent::Object(inner) = &items[1].content else { panic!("it is an object") };
        let offset = text.find(r#""x"#).expect("it is in the text");

        assert_eq!(
            tree.locate(inner[0].value.id),
            Some((r#"a[1]["b c"]"#.into(), Origin::Text(offset)))
        );
        assert_eq!(tree.locate(entries[1].value.id).expect("it is there").0, "d");
        assert_eq!(tree.locate(9_999), None);
    }

    #[test]
    fn duplicate_keys_and_the_spelling_of_numbers_are_kept() {
        let tree = parse(r#"{"a":1.50,"a":-2e3}"#);
        let JsonContent::Object(entries) = &tree.content else { panic!("it is an object") };

        assert_eq!(entries.len(), 2);
        assert!(matches!(&entries[0].value.content, JsonContent::Number(text) if text == "1.50"));
        assert!(matches!(&entries[1].value.content, JsonContent::Number(text) if text == "-2e3"));
    }
}
