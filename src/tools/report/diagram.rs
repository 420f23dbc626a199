//! The picture of a run for a file: what went wrong, above the steps of its explanation.
//!
//! A short run is shown by the last frame of its [animation](crate::animation), so a file and a
//! page have one layout. A long run is drawn as an overview of its leaders and of the clients'
//! operations (`overview`). The same run always gives the same bytes.

pub(crate) mod canvas;
mod legend;
mod overview;
pub(crate) mod style;

use elara_run::report::{RunReport, RunVerdict};

use crate::animation::Animation;
use crate::diagram::canvas::{Anchor, Canvas, wrapped};
use crate::diagram::style::{DEFINITIONS, STYLE};
use crate::scene::Scene;
use crate::xml::escaped;

/// The width and the margin of the picture, in pixels.
const WIDTH: i32 = 1000;
const EDGE: i32 = 18;
/// A run with more operations and a longer time than this is drawn as an overview.
const OPERATIONS_MAX: usize = 60;
const LENGTH_MAX_NS: u64 = 5_000_000_000;
const LINE_HEIGHT: i32 = 17;

/// A canvas with its size, in pixels.
pub(crate) struct Picture {
    pub canvas: Canvas,
    pub width: i32,
    pub height: i32,
}

/// The picture of a run, which must have its trace.
#[must_use]
pub fn render(run: &RunReport, scene: &Scene) -> String {
    if needs_overview(scene) {
        return scene_svg(scene, overview::draw(scene));
    }

    let mut picture = last_frame(run, scene);
    let bottom = draw_steps(scene, &mut picture.canvas, picture.width, picture.height + 10);
    picture.height = picture.height.max(bottom);
    scene_svg(scene, picture)
}

/// The last frame of the animation of a run, however long the run is, and without its explanation.
#[must_use]
pub fn still(run: &RunReport, scene: &Scene) -> String {
    scene_svg(scene, last_frame(run, scene))
}

/// Draws the cluster and the answers on the left, and the views on the right.
fn last_frame(run: &RunReport, scene: &Scene) -> Picture {
    let animation = Animation::of(run, scene);
    let mut canvas = Canvas::default();
    let width = 2 * (Animation::WIDTH + EDGE);

    let mut bottoms = [heading(scene, &mut canvas, width) + 10; 2];
    for panel in &animation.panels {
        let column = usize::from(!["cluster", "answers"].contains(&panel.name));
        let x = 10 + (Animation::WIDTH + EDGE) * column as i32;
        let y = bottoms[column];
        // A frame number beyond the end gives the panel's final state.
        let shapes: Vec<&str> = panel.at(animation.frames.len()).collect();
        canvas.push(format_args!(
            "<g transform=\"translate({x} {y})\">\n{}\n</g>",
            shapes.join("\n")
        ));
        bottoms[column] += panel.height;
    }

    Picture { canvas, width, height: bottoms[0].max(bottoms[1]) + 10 }
}

/// Writes the steps of the explanation in two columns, from `top` on. Returns the position below
/// them.
fn draw_steps(scene: &Scene, canvas: &mut Canvas, width: i32, top: i32) -> i32 {
    let half = (width - 2 * EDGE) / 2;
    let mut ends = [top, top];

    for (number, step) in scene.explanation.iter().enumerate() {
        let column = usize::from(number >= scene.explanation.len().div_ceil(2));
        let x = EDGE + 9 + half * column as i32;
        let y = ends[column];
        badge(canvas, (x, y), number + 1, step.is_wrong);

        let (class, prefix) = if step.is_wrong { ("step bad", "MISTAKE: ") } else { ("step", "") };
        let lines = wrapped(&format!("{prefix}{}", step.text), 13, half - 36, 5);
        for (line, text) in (0..).zip(lines) {
            let baseline = y + 5 + LINE_HEIGHT * line;
            canvas.text((x + 16, baseline), (class, 13), Anchor::Start, &text);
            ends[column] = baseline + LINE_HEIGHT + 3;
        }
    }
    ends[0].max(ends[1])
}

/// A number in a circle.
fn badge(canvas: &mut Canvas, (x, y): (i32, i32), number: usize, is_wrong: bool) {
    canvas.cover([x - 8, y - 8, x + 8, y + 8]);
    let class = if is_wrong { "badge wrong" } else { "badge" };
    canvas.push(format_args!("<circle cx=\"{x}\" cy=\"{y}\" r=\"8\" class=\"{class}\"/>"));
    canvas.text((x, y + 4), ("badge-text", 11), Anchor::Middle, &number.to_string());
}

/// The picture of a scene as SVG.
fn scene_svg(scene: &Scene, picture: Picture) -> String {
    svg(&scene.title, &scene.violation, "", picture)
}

/// A picture as an SVG file, with a description and further styles.
pub(crate) fn svg(title: &str, about: &str, style: &str, picture: Picture) -> String {
    let Picture { canvas, width, height } = picture;
    let title = escaped(title);
    let about = escaped(about);
    format!(
        "<svg xmlns=\"http://www.w3.org/2000/svg\" viewBox=\"0 0 {width} {height}\" \
         width=\"{width}\" height=\"{height}\" role=\"img\">\n<title>{title}</title>\n\
         <desc>{about}</desc>\n<style>\n{STYLE}{style}</style>\n{DEFINITIONS}<rect x=\".5\" \
         y=\".5\" width=\"{}\" height=\"{}\" rx=\"8\" class=\"ground\"/>\n{}</svg>\n",
        width - 1,
        height - 1,
        canvas.into_body()
    )
}

/// Whether the run is drawn as an overview: it has many operations, is long, and goes on for long
/// after the first fault.
fn needs_overview(scene: &Scene) -> bool {
    let end = if scene.violation.is_empty() { scene.length_ns } else { scene.focus_ns };
    let absences = scene.absences.iter().map(|absence| absence.from_ns);
    let first_fault = scene.faults.iter().map(|fault| fault.from_ns).chain(absences).min();
    let since_first_fault = first_fault.map_or(0, |from| scene.length_ns.saturating_sub(from));
    scene.operations.len() > OPERATIONS_MAX
        && end > LENGTH_MAX_NS
        && since_first_fault > LENGTH_MAX_NS
}

/// Writes the title and the violation. Returns the position of the last line.
fn heading(scene: &Scene, canvas: &mut Canvas, width: i32) -> i32 {
    let mut y = EDGE + 10;
    canvas.text((EDGE, y), ("step dim", 13), Anchor::Start, &scene.title);

    let headline = match scene.verdict {
        _ if !scene.violation.is_empty() => format!("{} ({})", scene.violation, scene.checker),
        _ if scene.has_difference => "The run is not deterministic".into(),
        RunVerdict::Ok => "All checks passed".into(),
        RunVerdict::Unknown => "The verdict is unknown".into(),
        RunVerdict::Violation => "A check fails".into(),
    };

    for line in wrapped(&headline, 17, width - 2 * EDGE, 3) {
        y += 23;
        canvas.text((EDGE, y), ("title", 17), Anchor::Start, &line);
    }
    y
}

#[cfg(test)]
mod tests;
