//! The layout of named fields, in one place so that all parts of a report line up.

use super::{ColorMode, NAME_COLUMNS, TextColor, wrapped};

/// A text of named fields: the name on the left, and the lines of its value on the right.
pub(crate) struct Page {
    pub text: String,
    pub colors: ColorMode,
    /// The number of columns.
    pub width: usize,
}

impl Page {
    /// The number of columns for a value, after its name.
    pub const fn value_width(&self) -> usize {
        self.width - NAME_COLUMNS - 1
    }

    pub fn field(&mut self, name: &str, value: &str) {
        let name = self.colors.paint(TextColor::Bold, &format!("{name:<NAME_COLUMNS$}"));
        self.text += &format!("{name} {value}\n");
    }

    /// Adds a field with several lines, if there are any.
    pub fn field_lines(&mut self, name: &str, lines: &[String]) {
        for (index, line) in lines.iter().enumerate() {
            if index == 0 { self.field(name, line) } else { self.line(line) }
        }
    }

    /// Adds a line to the value of the last field.
    pub fn line(&mut self, value: &str) {
        self.text += &format!("{:<NAME_COLUMNS$} {value}\n", "");
    }

    /// Adds a field, wrapped into as many lines as it needs.
    pub fn wrapped_field(&mut self, name: &str, value: &str) {
        self.field_lines(name, &wrapped(value, self.value_width()));
    }

    pub fn wrapped_line(&mut self, value: &str) {
        for line in wrapped(value, self.value_width()) {
            self.line(&line);
        }
    }
}
