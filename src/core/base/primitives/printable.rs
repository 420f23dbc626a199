//! Foreign text, such as that of a program, in a form that is safe on a terminal.

/// Whether a terminal only shows this character. The others can erase, hide or reorder text.
#[must_use]
pub fn is_printable(character: char) -> bool {
    let changes_direction = matches!(
        character,
        '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}'
    );
    !character.is_control() && !changes_direction
}

/// The escape of JSON for a character that is not [printable](is_printable).
#[must_use]
pub fn escape(character: char) -> String {
    format!("\\u{:04x}", u32::from(character))
}

/// A foreign text as one line that is safe on a terminal: tabs and printable characters stay, and
/// all others are escaped. A text of more than `characters_max` characters is cut, and ends with
/// ` ...`.
#[must_use]
pub fn printable_line(text: &str, characters_max: usize) -> String {
    let mut line = String::new();
    for (index, character) in text.chars().enumerate() {
        if index == characters_max {
            return line + " ...";
        }

        if character == '\t' || is_printable(character) {
            line.push(character);
        } else {
            line += &escape(character);
        }
    }
    line
}

/// The number of characters of an [`excerpt`].
pub const EXCERPT_MAX: usize = 160;

/// The start of a text from a program, short enough for a report, and without characters that would
/// control a terminal.
#[must_use]
pub fn excerpt(text: &str) -> String {
    // One character more than fits, so that `printable_line` marks the cut with ` ...`.
    let start: String = text.trim_end().chars().take(EXCERPT_MAX + 1).collect();
    printable_line(&start.replace(['\n', '\t'], " "), EXCERPT_MAX)
}
