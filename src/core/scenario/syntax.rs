//! Error messages for common mistakes in hand-written JSON: comments, quotes, commas.
//!
//! `serde_json` reports where it stopped. This module finds the cause in the text around that
//! position.

/// The likely cause of a syntax error.
pub struct Diagnosis {
    /// The position of the cause, in bytes.
    pub offset: usize,
    pub problem: String,
    /// Empty if there is no obvious fix.
    pub hint: String,
}

impl Diagnosis {
    fn new(offset: usize, problem: impl Into<String>, hint: impl Into<String>) -> Self {
        Self { offset, problem: problem.into(), hint: hint.into() }
    }
}

/// Explains why a text is not JSON. `offset` and `message` are those of `serde_json`.
pub fn explain(text: &str, offset: usize, message: &str) -> Diagnosis {
    let site = ErrorSite { text, offset, before: text[..offset].trim_end(), rest: &text[offset..] };
    if let Some(problem) = site.foreign_syntax() {
        return problem;
    }

    match message {
        "trailing comma" => {
            let comma = site.before.rfind(',').unwrap_or(offset);
            Diagnosis::new(comma, "nothing follows this comma", "remove it")
        }
        "expected value" | "key must be a string" => site.bare_word(),
        "expected `:`" => {
            Diagnosis::new(offset, "a key is followed by a colon", "write \"key\": value")
        }
        "expected `,` or `}`" | "expected `,` or `]`" => site.missing_comma(),
        "invalid number" => {
            Diagnosis::new(offset, "this is not a number in JSON", "write it as 10 or 0.5")
        }
        "trailing characters" => {
            let hint = "remove it, or an extra closing bracket above";
            Diagnosis::new(offset, "the scenario has ended before this", hint)
        }
        _ if message.starts_with("control character") => {
            let start = site.before.rfind('"').unwrap_or(offset);
            Diagnosis::new(start, "this text does not end on its line", "add the closing `\"`")
        }
        "EOF while parsing a string" => {
            Diagnosis::new(offset, "the file ends inside a text", "add the closing `\"`")
        }
        _ if message.starts_with("EOF") => {
            let hint = format!("add `{}`", site.missing_brackets());
            Diagnosis::new(offset, "the file ends too early", hint)
        }
        _ if message.starts_with("recursion") => {
            Diagnosis::new(offset, message, "lists and objects may be nested 128 deep")
        }
        _ => Diagnosis::new(offset, message, ""),
    }
}

/// The position at which parsing failed.
struct ErrorSite<'a> {
    text: &'a str,
    offset: usize,
    /// The text before it, without trailing whitespace.
    before: &'a str,
    /// The text from it to the end.
    rest: &'a str,
}

/// Quotes of other languages and of word processors.
const QUOTES: &[char] = &['\'', '`', '‘', '’', '“', '”', '„', '«', '»'];

impl ErrorSite<'_> {
    /// Detects comments, the wrong kind of quotes, and files in another format.
    fn foreign_syntax(&self) -> Option<Diagnosis> {
        if ["//", "/*", "#"].iter().any(|prefix| self.rest.starts_with(prefix)) {
            let hint = "write the key \"$comment\": \"...\", which every object may have";
            return Some(Diagnosis::new(self.offset, "this is a comment", hint));
        }

        if self.rest.starts_with("```") {
            let hint = "remove both lines with ```";
            return Some(Diagnosis::new(self.offset, "this marks a block of Markdown", hint));
        }

        if self.rest.starts_with(QUOTES) {
            let inner = self.rest.trim_start_matches(QUOTES);
            let end = inner.find(|c| c == '\n' || QUOTES.contains(&c)).unwrap_or(inner.len());
            let hint = format!("write \"{}\"", &inner[..end]);
            return Some(Diagnosis::new(self.offset, "texts are in straight double quotes", hint));
        }

        if !self.text.trim_start().starts_with(['{', '[']) {
            let hint = "a scenario begins with `{`, and `elara new NAME` writes one";
            return Some(Diagnosis::new(self.offset, "this is not an object", hint));
        }
        None
    }

    /// A word without quotes, in the place of a key or a value.
    fn bare_word(&self) -> Diagnosis {
        let end = self.rest.find(|c: char| c.is_whitespace() || ",:{}[]\"".contains(c));
        let word = &self.rest[..end.unwrap_or(self.rest.len())];
        if word.is_empty() {
            let hint = "add it, or remove the comma or the key before it";
            return Diagnosis::new(self.offset, "something is missing here", hint);
        }

        let hint = match &*word.to_lowercase() {
            "true" | "yes" | "on" => "write true".to_owned(),
            "false" | "no" | "off" => "write false".to_owned(),
            "none" | "nil" | "undefined" => "leave the key out".to_owned(),
            "nan" | "infinity" => "write a number".to_owned(),
            _ if word.starts_with('.') => format!("write 0{word}"),
            _ if word.starts_with('+') => format!("write {}", &word[1..]),
            _ => {
                let hint = format!("write \"{word}\"");
                return Diagnosis::new(self.offset, "texts are in double quotes", hint);
            }
        };
        Diagnosis::new(self.offset, format!("`{word}` is not a value in JSON"), hint)
    }

    /// The parser expected a comma, and found the next value or the suffix of a number, as in
    /// `10s`.
    fn missing_comma(&self) -> Diagnosis {
        let is_digit = |c: char| c.is_ascii_digit() || c == '.';
        let start = self.before.trim_end_matches(is_digit).len();
        let touches_number = start < self.before.len() && self.before.len() == self.offset;
        if !touches_number {
            let after = self.before.len();
            return Diagnosis::new(after, "a comma is missing after this value", "add `,`");
        }

        let end = self.rest.find(|c: char| c.is_whitespace() || ",}]".contains(c));
        let suffix = &self.rest[..end.unwrap_or(self.rest.len())];
        let number = &self.before[start..];
        let hint = match suffix {
            "%" => "write one percent as 0.01".to_owned(),
            _ if suffix.starts_with('_') => format!("write {number}{}", suffix.replace('_', "")),
            _ => format!("write \"{number}{suffix}\""),
        };
        Diagnosis::new(start, "this is not a number in JSON", hint)
    }

    /// The brackets that close the objects and lists which are still open at the end.
    fn missing_brackets(&self) -> String {
        let mut open = Vec::new();
        let mut in_string = false;
        let mut is_escaped = false;
        for c in self.text.chars() {
            match c {
                _ if is_escaped => is_escaped = false,
                '\\' => is_escaped = in_string,
                '"' => in_string = !in_string,
                '{' if !in_string => open.push('}'),
                '[' if !in_string => open.push(']'),
                '}' | ']' if !in_string => drop(open.pop()),
                _ => {}
            }
        }

        open.iter().rev().collect()
    }
}
