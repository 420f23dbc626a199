//! Markdown for a terminal: the text without its markup.

/// Removes markup, headings and pictures. Each paragraph and each item of a list is one line, for
/// the caller to wrap. Code blocks keep their lines, indented by two spaces.
#[must_use]
pub fn plain(markdown: &str) -> String {
    let mut lines: Vec<String> = Vec::new();
    let mut in_code = false;
    let mut in_paragraph = false;
    for line in markdown.lines() {
        if line.starts_with("```") {
            in_code = !in_code;
            in_paragraph = false;
        } else if in_code {
            lines.push(format!("  {line}").trim_end().to_owned());
        } else if line.starts_with('#') || line.starts_with("![") {
            in_paragraph = false;
        } else if in_paragraph && !line.is_empty() && !line.starts_with("- ") {
            let last = lines.last_mut().expect("a paragraph has a first line");
            *last += &format!(" {}", without_markup(line.trim_start()));
        } else {
            lines.push(without_markup(line));
            in_paragraph = !line.is_empty();
        }
    }

    lines.dedup_by(|next, last| next.is_empty() && last.is_empty());
    lines.join("\n").trim().to_owned()
}

/// Removes emphasis, back-ticks and the targets of links.
fn without_markup(line: &str) -> String {
    let mut text = String::new();
    let mut rest = line;
    while let Some(index) = rest.find(['*', '`', '[', ']']) {
        text += &rest[..index];
        let symbol = rest.as_bytes()[index];
        rest = &rest[index + 1..];
        if symbol == b']'
            && let Some((_, after)) = rest.strip_prefix('(').and_then(|link| link.split_once(')'))
        {
            rest = after;
        }
    }
    text + rest
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn markup_is_removed_and_code_stays() {
        let markdown = "\
## Paxos

**Rule**: *promise*, then accept; see
[`Acceptor`](../src/paxos.rs) and [`accept`].

```text
a --[x]--> b   `c`

```
- one
- two
  goes on
";
        let expected = "\
Rule: promise, then accept; see Acceptor and accept.

  a --[x]--> b   `c`

- one
- two goes on";
        assert_eq!(plain(markdown), expected);
    }
}
