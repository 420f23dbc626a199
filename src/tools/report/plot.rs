//! Plots of metrics as SVG: a run over time, and the distributions of sweeps.
//!
//! The same data always gives the same bytes, so no position depends on a platform's logarithm.

mod run;
mod sweeps;

use crate::diagram::canvas::{Anchor, Canvas, truncate_to, width};
use crate::diagram::{Picture, svg};
pub use crate::plot::run::of_run;
pub use crate::plot::sweeps::of_sweeps;

/// The width of a plot, and the left and the right edge of its panels, in pixels.
const WIDTH: i32 = 900;
const LEFT: i32 = 70;
const RIGHT: i32 = WIDTH - 30;
/// The number of colours in the style sheet.
const COLORS: usize = 10;

/// An axis from its first tick to its last.
struct Axis {
    ticks: Vec<u64>,
    max: u64,
    is_logarithmic: bool,
    text: fn(u64) -> String,
}

/// 1, 2, 5, 10, 20, 50 and so on.
fn round_numbers() -> impl Iterator<Item = u64> {
    (0..19).flat_map(|power| [1, 2, 5].map(|digit| digit * 10_u64.pow(power)))
}

/// The binary logarithm with 16 fractional bits, by repeated squaring.
fn log2(value: u64) -> u64 {
    let mut log = u64::from(value.ilog2());
    // A number from 1 to 2, with 31 fractional bits. If its square reaches 2, the next bit is 1.
    let mut mantissa = (value << value.leading_zeros()) >> 32;
    for _ in 0..16 {
        let square = (mantissa * mantissa) >> 31;
        let bit = square >> 32;
        log = 2 * log + bit;
        mantissa = square >> bit;
    }
    log
}

impl Axis {
    /// From 0 to `max`, in at most `steps` steps.
    fn linear(max: u64, steps: u64, text: fn(u64) -> String) -> Self {
        let step = round_numbers().find(|step| max / step <= steps).unwrap_or(max);
        let ticks = (0..=max / step).map(|index| index * step).collect();
        Self { ticks, max: max.max(1), is_logarithmic: false, text }
    }

    /// Between the round numbers around `min` and `max`.
    fn logarithmic(min: u64, max: u64, text: fn(u64) -> String) -> Self {
        // A wide axis has ticks only at the powers of ten: every third round number.
        let is_wide = max / min.max(1) > 1_000;
        let numbers = || round_numbers().step_by(if is_wide { 3 } else { 1 });
        let min = numbers().take_while(|number| *number < min).last().unwrap_or(1);
        let max = numbers().find(|number| *number > max.max(min)).unwrap_or(u64::MAX);
        let ticks = numbers().filter(|number| (min..=max).contains(number)).collect();
        Self { ticks, max, is_logarithmic: true, text }
    }

    /// The distance of a value from the origin, on an axis of this many pixels.
    fn offset(&self, value: u64, pixels: i32) -> i32 {
        let values = [self.ticks[0], value.clamp(self.ticks[0], self.max), self.max];
        let [min, value, max] = if self.is_logarithmic { values.map(log2) } else { values };
        (i128::from(value - min) * i128::from(pixels) / i128::from(max - min)) as i32
    }
}

/// A rectangle with two axes.
struct Panel {
    x: Axis,
    y: Axis,
    top: i32,
    height: i32,
}

impl Panel {
    fn x(&self, value: u64) -> i32 {
        LEFT + self.x.offset(value, RIGHT - LEFT)
    }

    fn y(&self, value: u64) -> i32 {
        self.top + self.height - self.y.offset(value, self.height)
    }
}

/// A plot that grows downwards.
struct Plot {
    title: String,
    canvas: Canvas,
    bottom: i32,
}

impl Plot {
    fn new(title: &str, subtitle: &str) -> Self {
        let mut plot = Self { title: title.to_owned(), canvas: Canvas::default(), bottom: 8 };
        plot.line(("title", 17), title);
        plot.line(("step dim", 13), subtitle);
        plot
    }

    /// Adds a line of text with a CSS class and a font size.
    fn line(&mut self, (class, size): (&str, i32), text: &str) {
        self.bottom += size + 8;
        let text = truncate_to(text, size, RIGHT - LEFT);
        self.canvas.text((LEFT, self.bottom), (class, size), Anchor::Start, &text);
    }

    /// Names the series. Each has the class that [`series_class`] gives to its position.
    fn legend(&mut self, names: &[String]) {
        let mut x = RIGHT;
        for (index, name) in names.iter().enumerate() {
            let name = truncate_to(name, 12, RIGHT - LEFT - 30);
            let needed = 30 + width(&name, 12);
            if x + needed > RIGHT {
                x = LEFT;
                self.bottom += 22;
            }

            let class = format!("curve {}", series_class(index));
            self.canvas.path(&format!("M{x} {}h24", self.bottom - 4), &class, "");
            self.canvas.text((x + 30, self.bottom), ("step", 13), Anchor::Start, &name);
            x += needed + 18;
        }
    }

    /// Adds an empty panel with its grid.
    fn panel(&mut self, title: &str, x: Axis, y: Axis, height: i32) -> Panel {
        self.bottom += 12;
        self.line(("name", 14), title);
        let panel = Panel { x, y, top: self.bottom + 12, height };
        self.bottom = panel.top + height + 16;

        for &tick in &panel.x.ticks {
            let x = panel.x(tick);
            self.canvas.path(&format!("M{x} {}v{height}", panel.top), "grid", "");
            self.canvas.centred((x, self.bottom), "small dim", &(panel.x.text)(tick));
        }

        for &tick in &panel.y.ticks {
            let y = panel.y(tick);
            self.canvas.path(&format!("M{LEFT} {y}H{RIGHT}"), "grid", "");
            let label = (panel.y.text)(tick);
            self.canvas.text((LEFT - 8, y + 4), ("small dim", 11), Anchor::End, &label);
        }
        panel
    }

    fn into_svg(self, about: &str) -> String {
        let picture = Picture { canvas: self.canvas, width: WIDTH, height: self.bottom + 18 };
        svg(&self.title, about, include_str!("plot/style.css"), picture)
    }
}

/// The colour of a series. When the colours are used up, lines are dashed.
fn series_class(index: usize) -> String {
    format!("s{}{}", index % COLORS, if index < COLORS { "" } else { " again" })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_logarithmic_axis_agrees_with_floating_point() {
        for (min, factor) in (0..25).map(|power| (3_u64.pow(power), 7_u64.pow(power % 7))) {
            let axis = Axis::logarithmic(min, min * factor, |_| String::new());
            let decades = |value: u64| (value as f64 / axis.ticks[0] as f64).log10();
            for value in [min, min * factor] {
                let exact = 800.0 * decades(value) / decades(axis.max);
                assert!((f64::from(axis.offset(value, 800)) - exact).abs() < 1.1);
            }
        }
    }
}
