//! The legend. It only explains the symbols that occur in the picture.

use elara_base::primitives::sorted::SortedMap;

use crate::diagram::EDGE;
use crate::diagram::canvas::{Anchor, Canvas, width};

const LINE_HEIGHT: i32 = 20;
const NOTE_LINE_HEIGHT: i32 = 15;
const SAMPLE_WIDTH: i32 = 40;

/// The symbols that occur, each drawn as a sample, 34 wide and 14 high around (0, 0).
#[derive(Default)]
pub(super) struct Legend {
    symbols: SortedMap<u32, (String, &'static str)>,
    /// Sentences below the symbols.
    pub notes: Vec<String>,
}

impl Legend {
    /// Explains a symbol. Symbols are sorted by `order`.
    pub fn explain(&mut self, order: u32, symbol: &str, meaning: &'static str) {
        self.symbols.insert(order, (symbol.to_owned(), meaning));
    }

    /// Draws the legend below `top`. Returns the position of its last line.
    pub fn draw(&self, canvas: &mut Canvas, top: i32, picture_width: i32) -> i32 {
        let mut x = EDGE;
        let mut y = top;
        for (symbol, meaning) in self.symbols.values() {
            let needed = SAMPLE_WIDTH + width(meaning, 11) + 16;
            if x + needed > picture_width - EDGE {
                x = EDGE;
                y += LINE_HEIGHT;
            }
            canvas.push(format_args!(
                "<g transform=\"translate({} {})\">{symbol}</g>",
                x + 17,
                y - 4
            ));
            canvas.text((x + SAMPLE_WIDTH, y), ("small dim", 11), Anchor::Start, meaning);
            x += needed;
        }

        for (index, note) in self.notes.iter().enumerate() {
            y += if index == 0 { LINE_HEIGHT } else { NOTE_LINE_HEIGHT };
            canvas.text((EDGE, y), ("small dim", 11), Anchor::Start, note);
        }
        y
    }
}

/// A piece of a lane, as a sample.
pub(super) fn sample(look: &str) -> String {
    format!("<rect x=\"-16\" y=\"-7\" width=\"32\" height=\"14\" {look}/>")
}
