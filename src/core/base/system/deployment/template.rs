//! The placeholders in commands, variables and files, such as `{name}` and `{each:{name}:2380}`.
//!
//! Shells and files of settings have braces too. So a brace stays as it is unless the name of a
//! placeholder follows, and `${name}` stays as well.

use crate::primitives::ids::NodeId;
use crate::system::deployment::{Deployment, ServerKind};

/// The names of the placeholders. The last three repeat a text for several servers.
pub const PLACEHOLDERS: [&str; 8] =
    ["name", "number", "address", "count", "server", "each", "peers", "first"];

/// The deepest nesting of repetitions. Each level multiplies a text by the number of servers.
const DEPTH_MAX: u32 = 2;

/// The values of the placeholders on one machine.
#[derive(Clone, Copy)]
pub struct Placeholders<'a> {
    /// The servers.
    pub deployment: &'a Deployment,
    /// The machine of `{name}`, `{number}` and `{address}`. The number of a server is from 1, that
    /// of a client from 0.
    pub machine: NodeId,
    /// The server of `{server}`.
    pub server: NodeId,
    /// The address of a machine.
    pub address: fn(NodeId) -> String,
}

impl Placeholders<'_> {
    /// Replaces all placeholders in a text. With two servers of the kind `etcd`,
    /// `{each:{name}:2380}` becomes `etcd1:2380,etcd2:2380`.
    ///
    /// # Errors
    /// If a repetition names no kind of server, is not closed, or is nested too deeply. That is the
    /// same for all machines.
    pub fn fill(self, text: &str) -> Result<String, String> {
        self.fill_within(text, 0)
    }

    /// Like [`fill`](Self::fill), for a text that is nested in `depth` repetitions such as
    /// `{each:..}`. A shell's `${name}` stays as it is.
    fn fill_within(self, text: &str, depth: u32) -> Result<String, String> {
        let mut filled = String::new();
        let mut rest = text;
        while let Some((before, after)) = rest.split_once('{') {
            filled += before;
            let is_of_shell = before.ends_with('$');
            let expanded = if is_of_shell { None } else { self.expand_first(after, depth)? };
            let (value, after) = expanded.unwrap_or_else(|| ("{".to_owned(), after));
            filled += &value;
            rest = after;
        }
        Ok(filled + rest)
    }

    /// Expands the placeholder at the start of `text`, which follows an opening brace. Returns its
    /// value and the text after it, or `None` if the brace begins no placeholder.
    fn expand_first(self, text: &str, depth: u32) -> Result<Option<(String, &str)>, String> {
        let Some(end) = text.find(['}', ':', '{', '\n']) else { return Ok(None) };
        let head = &text[..end];
        let rest = &text[end + 1..];
        if text[end..].starts_with('}') {
            return Ok(self.plain_value(head).map(|value| (value, rest)));
        }

        // A repetition is `{each:TEXT}`, or `{each KIND:TEXT}`.
        let (word, kind) = match head.split_once(' ') {
            Some((word, kind)) => (word, Some(kind)),
            None => (head, None),
        };
        if !text[end..].starts_with(':') || !["each", "peers", "first"].contains(&word) {
            return Ok(None);
        }

        let (repeated, rest) =
            split_at_closing_brace(rest).ok_or_else(|| format!("`{{{head}:` is not closed"))?;
        if depth == DEPTH_MAX {
            return Err(format!("more than {DEPTH_MAX} repetitions are nested"));
        }
        let value = self.repeat(word, self.kind(kind)?, repeated, depth + 1)?;
        Ok(Some((value, rest)))
    }

    /// The value of a simple placeholder, such as `etcd2` for `{name}`; `None` if there is none
    /// with this name. Servers are numbered from 1 within their kind, and clients from 0.
    fn plain_value(self, name: &str) -> Option<String> {
        let Self { deployment, machine, server, address } = self;
        Some(match name {
            "name" => deployment.host_name(machine),
            "number" => match deployment.server(machine) {
                Some((_, number)) => number.to_string(),
                None => machine.index().saturating_sub(deployment.size()).to_string(),
            },
            "address" => address(machine),
            "count" => self.kind(None).ok()?.count.to_string(),
            "server" => deployment.host_name(server),
            _ => return None,
        })
    }

    /// The kind with this name. Without a name, the machine's own kind; for a client, the first
    /// one.
    fn kind(&self, name: Option<&str>) -> Result<&ServerKind, String> {
        let kinds = &self.deployment.servers;
        let Some(name) = name else {
            return Ok(self.deployment.kind_of(self.machine).unwrap_or(&kinds[0]));
        };
        let found = kinds.iter().find(|kind| kind.name == name);
        found.ok_or_else(|| format!("there is no kind of server `{name}`"))
    }

    /// Fills `text` for the servers of a kind that `word` selects: `each`, `peers` or `first`.
    /// Commas separate the repetitions, unless the text ends with a separator of its own.
    fn repeat(
        self,
        word: &str,
        kind: &ServerKind,
        text: &str,
        depth: u32,
    ) -> Result<String, String> {
        // Fill the text once, to report its errors even if no server is selected.
        self.fill_within(text, depth)?;

        let mut texts = Vec::new();
        for (machine, machine_kind, number) in self.deployment.nodes() {
            let is_selected = match word {
                "peers" => machine != self.machine,
                "first" => number == 1,
                _ => true,
            };
            if is_selected && machine_kind.name == kind.name {
                texts.push(Self { machine, ..self }.fill_within(text, depth)?);
            }
        }

        let separator = if text.ends_with([' ', '\n', ';']) { "" } else { "," };
        Ok(texts.join(separator))
    }
}

/// Splits a text that follows an opening brace at the matching closing brace.
fn split_at_closing_brace(text: &str) -> Option<(&str, &str)> {
    let mut depth = 1;
    let end = text.find(|character| {
        match character {
            '{' => depth += 1,
            '}' => depth -= 1,
            _ => {}
        }
        depth == 0
    })?;
    Some((&text[..end], &text[end + 1..]))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fill(machine: u32, text: &str) -> Result<String, String> {
        let kind =
            |name: &str, count| ServerKind { name: name.into(), count, ..Default::default() };
        let servers = vec![kind("db", 3), kind("watch", 2)];
        let deployment = &Deployment { servers, ..Deployment::default() };
        let address = |node: NodeId| format!("10.0.0.{}", node.0);
        Placeholders { deployment, machine: NodeId(machine), server: NodeId(2), address }.fill(text)
    }

    #[test]
    fn placeholders_have_the_values_of_their_machine() {
        for (machine, text, expected) in [
            (1, "{name} {number} of {count} at {address}", "db2 2 of 3 at 10.0.0.1"),
            (4, "{name} {number} of {count}", "watch2 2 of 2"),
            (6, "{name} {number} asks {server} of {each:{name}}", "c1 1 asks db3 of db1,db2,db3"),
            (1, "{peers:{name}=http://{name}:1}", "db1=http://db1:1,db3=http://db3:1"),
            (0, "{each watch:--peer {name} }--go", "--peer watch1 --peer watch2 --go"),
            (3, "{first db:{address}}", "10.0.0.0"),
            (0, "{peers:{ id: {number} }\n}", "{ id: 2 }\n{ id: 3 }\n"),
        ] {
            assert_eq!(fill(machine, text).as_deref(), Ok(expected));
        }
    }

    #[test]
    fn braces_without_a_placeholder_are_kept() {
        for text in ["${name}", "awk '{print}'", "cluster { name: a }", "{\"name\": 1}", "{", "{}"]
        {
            assert_eq!(fill(0, text).as_deref(), Ok(text));
        }
        assert_eq!(fill(0, "${each x:1}").as_deref(), Ok("${each x:1}"));
        assert_eq!(fill(0, "a { b: {name} }").as_deref(), Ok("a { b: db1 }"));
    }

    #[test]
    fn a_wrong_repetition_is_an_error() {
        assert!(fill(0, "{each:{each:{each:x}}}").is_err_and(|error| error.contains("nested")));
        assert_eq!(fill(0, "{each:{name}"), Err("`{each:` is not closed".into()));
        assert_eq!(
            fill(0, "{each cache:{name}}"),
            Err("there is no kind of server `cache`".into())
        );
    }
}
