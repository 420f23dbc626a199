//! Quotes the arguments of printed command lines, so that users can paste them into a shell.

/// The argument, quoted for a shell if it needs quotes.
#[must_use]
pub fn quoted(argument: &str) -> String {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-_./=:,+@%".contains(&byte);
    if !argument.is_empty() && argument.bytes().all(is_plain) {
        return argument.to_owned();
    }
    // Nothing can be escaped within single quotes, so a `'` closes them, is escaped, and reopens
    // them.
    format!("'{}'", argument.replace('\'', r"'\''"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_command_line_survives_the_shell() {
        assert_eq!(quoted("scenarios/a.json"), "scenarios/a.json");
        assert_eq!(quoted("faults[0].for=1s"), "'faults[0].for=1s'");
        assert_eq!(quoted("it's"), r"'it'\''s'");
        assert_eq!(quoted(""), "''");
    }
}
