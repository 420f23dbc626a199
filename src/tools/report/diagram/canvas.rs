//! An SVG canvas that knows where its texts are, so that no text covers another one.
//!
//! Positions are in pixels from the top left. A `class` is a list of CSS classes from `style.css`,
//! and a `title` is a tooltip.

use std::fmt::{Arguments, Write};

use crate::text::words;
use crate::xml::escaped;

/// The size of small texts, in pixels.
const SMALL: i32 = 11;

/// Left, top, right and bottom.
pub(crate) type Area = [i32; 4];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Anchor {
    Start,
    Middle,
    End,
}

#[derive(Debug, Default)]
pub(crate) struct Canvas {
    background: String,
    body: String,
    /// The areas of texts.
    pub texts: Vec<Area>,
    covered: Vec<Area>,
    /// Whether red is drawn as amber, because the run has no violation.
    pub is_calm: bool,
}

impl Canvas {
    pub fn push(&mut self, element: Arguments<'_>) {
        self.body.write_fmt(element).expect("writing to a string cannot fail");
        self.body.push('\n');
    }

    /// Draws below everything else.
    pub fn draw_below(&mut self, element: Arguments<'_>) {
        self.background.write_fmt(element).expect("writing to a string cannot fail");
        self.background.push('\n');
    }

    /// Writes a line of text with its baseline at `y`.
    pub fn text(
        &mut self,
        (x, y): (i32, i32),
        (class, size): (&str, i32),
        anchor: Anchor,
        text: &str,
    ) {
        self.texts.push(area((x, y), size, anchor, text));
        let anchor = match anchor {
            Anchor::Start => "",
            Anchor::Middle => " text-anchor=\"middle\"",
            Anchor::End => " text-anchor=\"end\"",
        };
        let class = self.class(class);
        // SVG shows several spaces as one.
        let text = escaped(text).replace("  ", "\u{a0} ");
        self.push(format_args!(
            "<text x=\"{x}\" y=\"{y}\" class=\"{class}\"{anchor}>{text}</text>"
        ));
    }

    /// Writes a small text that begins at this position, unless it is empty.
    pub fn label(&mut self, position: (i32, i32), class: &str, text: &str) {
        if !text.is_empty() {
            self.text(position, (class, SMALL), Anchor::Start, text);
        }
    }

    /// Like [`label`](Self::label), but cuts the text to a width.
    pub fn clipped(&mut self, position: (i32, i32), class: &str, text: &str, width_max: i32) {
        self.label(position, class, &truncate_to(text, SMALL - 1, width_max));
    }

    /// Like [`clipped`](Self::clipped), but a text that is too wide gets two lines of tiny letters
    /// before it is cut.
    pub fn two_lines(&mut self, (x, y): (i32, i32), class: &str, text: &str, width_max: i32) {
        if width(text, SMALL - 1) <= width_max {
            return self.label((x, y), class, text);
        }

        let lines = wrapped(text, SMALL - 2, width_max, 2);
        let top = if lines.len() == 1 { y } else { y - 7 };
        for (row, line) in (0..).zip(&lines) {
            self.label((x, top + 9 * row), &format!("{class} tiny"), line);
        }
    }

    /// Writes a small text around this position, unless it is empty.
    pub fn centred(&mut self, position: (i32, i32), class: &str, text: &str) {
        if !text.is_empty() {
            self.text(position, (class, SMALL), Anchor::Middle, text);
        }
    }

    /// Like [`centred`](Self::centred), but cuts the text to a width.
    pub fn fitted(&mut self, position: (i32, i32), class: &str, text: &str, width_max: i32) {
        self.centred(position, class, &truncate_to(text, SMALL - 1, width_max));
    }

    /// Draws a rounded rectangle with its left, top, width and height. The title may be empty.
    pub fn rect(&mut self, [x, y, width, height]: [i32; 4], class: &str, title: &str) {
        let radius = (width.min(height) / 4).min(6);
        let geometry =
            format!("x=\"{x}\" y=\"{y}\" width=\"{width}\" height=\"{height}\" rx=\"{radius}\"");
        self.element("rect", &geometry, class, title);
    }

    /// Draws a path. The title may be empty.
    pub fn path(&mut self, commands: &str, class: &str, title: &str) {
        self.element("path", &format!("d=\"{commands}\""), class, title);
    }

    /// The CSS classes to write. On a calm canvas, red ones become amber.
    fn class(&self, class: &str) -> String {
        let calm = |name| match name {
            "lost" if self.is_calm => "info",
            "bad" if self.is_calm => "warm",
            "edge-bad" if self.is_calm => "wall",
            name => name,
        };
        class.split(' ').map(calm).collect::<Vec<_>>().join(" ")
    }

    fn element(&mut self, tag: &str, geometry: &str, class: &str, title: &str) {
        let class = self.class(class);
        match title {
            "" => self.push(format_args!("<{tag} {geometry} class=\"{class}\"/>")),
            _ => self.push(format_args!(
                "<{tag} {geometry} class=\"{class}\"><title>{}</title></{tag}>",
                escaped(title)
            )),
        }
    }

    /// Marks an area that something other than a text covers.
    pub fn cover(&mut self, area: Area) {
        self.covered.push(area);
    }

    pub fn is_free(&self, area: Area) -> bool {
        !self.texts.iter().chain(&self.covered).any(|taken| overlap(taken, &area))
    }

    pub fn into_body(self) -> String {
        self.background + &self.body
    }
}

/// The area that a line of text covers.
pub(crate) fn area((x, y): (i32, i32), size: i32, anchor: Anchor, text: &str) -> Area {
    let width = width(text, size);
    let left = match anchor {
        Anchor::Start => x,
        Anchor::Middle => x - width / 2,
        Anchor::End => x - width,
    };
    [left, y - size * 4 / 5, left + width, y + size / 5]
}

/// Whether two areas share more than their edges.
pub(crate) fn overlap(one: &Area, other: &Area) -> bool {
    let [left, top, right, bottom] = one;
    let [other_left, other_top, other_right, other_bottom] = other;
    left < other_right && other_left < right && top < other_bottom && other_top < bottom
}

/// An upper bound for the width of a text. Character widths are those of a wide font, in hundredths
/// of the font size.
pub(crate) fn width(text: &str, size: i32) -> i32 {
    let hundredths: i32 = text
        .chars()
        .map(|character| match character {
            'i' | 'j' | 'l' | ' ' | '.' | ',' | ':' | ';' | '\'' | '|' | '!' => 34,
            'f' | 'r' | 't' | '(' | ')' | '-' | '[' | ']' | '/' => 42,
            'm' | 'w' | 'M' | 'W' | '@' | '%' => 98,
            'A'..='Z' | '=' | '+' | '<' | '>' | '×' => 80,
            ' '..='~' => 64,
            _ => 100,
        })
        .sum();
    (hundredths * size + 99) / 100
}

/// Wraps a text into at most `lines_max` lines of at most this width, and cuts off the rest.
pub(crate) fn wrapped(text: &str, size: i32, width_max: i32, lines_max: usize) -> Vec<String> {
    let mut lines: Vec<String> = Vec::new();
    for word in words(text) {
        let word = truncate_to(word, size, width_max);
        match lines.last_mut() {
            Some(line) if width(&format!("{line} {word}"), size) <= width_max => {
                line.push(' ');
                line.push_str(&word);
            }
            _ => lines.push(word),
        }
    }

    if lines.len() > lines_max {
        lines.truncate(lines_max);
        let last = lines.last_mut().expect("there is at least one line");
        *last = truncate_to(&format!("{last} \u{2026}"), size, width_max);
    }
    lines
}

/// Cuts a text to at most this width.
pub(crate) fn truncate_to(text: &str, size: i32, width_max: i32) -> String {
    if width(text, size) <= width_max {
        return text.to_owned();
    }

    // No character is narrower than a pixel.
    let mut shorter: String = text.chars().take(width_max.unsigned_abs() as usize).collect();
    // Remove characters until the ellipsis fits too, which is `size` wide.
    while shorter.pop().is_some() && width(&shorter, size) + size > width_max {}
    format!("{}\u{2026}", shorter.trim_end())
}
