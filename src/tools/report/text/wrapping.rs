//! Joins and wraps the lines of a text. White space between words becomes one space, but a value in
//! quotation marks keeps its spaces: `"a  b"` and `"a b"` may be what a violation is about.

/// A text in one line. The message of a panic may have several.
pub(crate) fn one_line(text: &str) -> String {
    words(text).join(" ")
}

/// Wraps a text into lines of at most `width` columns, unless a word is longer.
#[must_use]
pub fn wrapped(text: &str, width: usize) -> Vec<String> {
    let mut lines: Vec<String> = Vec::new();
    for word in words(text) {
        match lines.last_mut() {
            Some(line) if line.chars().count() + 1 + word.chars().count() <= width => {
                *line += &format!(" {word}");
            }
            _ => lines.push(word.to_owned()),
        }
    }
    lines
}

/// Wraps a text to `width` columns with a hanging indent: each line begins with `indent`, and all
/// but the first with two more spaces. Each line ends with a newline.
pub(crate) fn hanging(text: &str, indent: &str, width: usize) -> String {
    let mut paragraph = String::new();
    for line in wrapped(text, width.saturating_sub(indent.len() + 2)) {
        let extra = if paragraph.is_empty() { "" } else { "  " };
        paragraph += &format!("{indent}{extra}{line}\n");
    }
    paragraph
}

/// The parts of a text between which a line may end. In quotation marks, only a single space
/// separates them.
pub(crate) fn words(text: &str) -> Vec<&str> {
    let mut words = Vec::new();
    for line in text.lines() {
        let mut start = 0;
        let mut is_quoted = false;
        let mut is_escaped = false;
        for (index, character) in line.char_indices() {
            let before = &line[..index];
            let after = &line[index + character.len_utf8()..];
            if character == '"' && !is_escaped {
                is_quoted = !is_quoted && after.contains('"');
            }
            is_escaped = character == '\\' && !is_escaped;

            let is_single_space =
                character == ' ' && !before.ends_with(' ') && !after.starts_with(' ');
            if character.is_whitespace() && (!is_quoted || is_single_space) {
                words.push(&line[start..index]);
                start = index + character.len_utf8();
            }
        }
        words.push(&line[start..]);
    }
    words.retain(|word| !word.is_empty());
    words
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_quoted_value_keeps_its_spaces() {
        assert_eq!(one_line("read  \"a  b\",\n   not \"a b\" "), "read \"a  b\", not \"a b\"");
        assert_eq!(one_line(r#""a\"  b"  c"#), r#""a\"  b" c"#);
        assert_eq!(one_line("5\"  of  rain"), "5\" of rain");
        assert_eq!(wrapped("is \"a  b c\"", 3), ["is", "\"a  b", "c\""]);
    }
}
