//! Messages are arrows. The style of an arrow shows the fate of its message.

use crate::diagram::canvas::{Anchor, Canvas, area, width};
use crate::diagram::legend::Legend;
use crate::diagram::moments::Layout;
use crate::diagram::walls::Wall;
use crate::scene::selection::{Fate, Message};
use crate::xml::escaped;

/// The ends of an arrow, as `[x1, y1, x2, y2]`.
fn ends(layout: &Layout<'_>, message: &Message) -> Option<[i32; 4]> {
    let (from, to) = (layout.x(message.from)?, layout.x(message.to)?);
    let side = (to - from).signum();
    let half = |lane, at| side * (layout.half(lane, at) + 1);
    let (from, to) =
        (from + half(message.from, message.sent), to - half(message.to, message.ended));
    let (top, bottom) = (layout.scale.y(message.sent), layout.scale.y(message.ended));
    Some(match message.fate {
        Fate::Arrived | Fate::Late | Fate::Duplicate | Fate::ReceiverDown => {
            [from, top, to, bottom]
        }
        // The arrow ends at the first partition on its way, or halfway.
        Fate::Cut | Fate::Lost => {
            let is_crossed = |wall: &&Wall| {
                let between = wall.x > from.min(to) && wall.x < from.max(to);
                between && (wall.from..=wall.to).contains(&message.ended)
            };
            let walls =
                layout.walls.iter().filter(is_crossed).map(|wall| wall.x - 6 * side.signum());
            let first = walls.min_by_key(|x| (x - from).abs());
            let halfway =
                from + layout.lane_distance.min((to - from).abs()) * 11 / 20 * side.signum();
            let wall = first.filter(|_| message.fate == Fate::Cut);
            [from, top, wall.unwrap_or(halfway), top.max(bottom.min(top + 8))]
        }
    })
}

pub(super) fn draw(layout: &Layout<'_>, canvas: &mut Canvas, legend: &mut Legend) {
    for message in &layout.selection.messages {
        let Some([x1, y1, x2, y2]) = ends(layout, message) else { continue };
        let class = if message.is_causal { " leads" } else { "" };
        let (arrow_style, order, meaning) = arrow_style(message.fate, message.is_causal);
        let title = escaped(&message.text.chars().take(160).collect::<String>());
        canvas.push(format_args!(
            "<path d=\"M{x1} {y1}L{x2} {y2}\" class=\"arrow{class}\" {arrow_style}><title>{title}</title></path>"
        ));
        legend.explain(
            order,
            &format!("<path d=\"M-16 0H16\" class=\"arrow{class}\" {arrow_style}/>"),
            meaning,
        );
    }
}

/// The SVG attributes of an arrow, its position in the legend, and its meaning.
fn arrow_style(fate: Fate, is_causal: bool) -> (&'static str, u32, &'static str) {
    match (fate, is_causal) {
        (Fate::Arrived, false) => ("marker-end=\"url(#a)\"", 11, "a message"),
        (Fate::Arrived, true) => {
            ("marker-end=\"url(#b)\"", 10, "a message that led to the violation")
        }
        (Fate::Late, _) => ("stroke-dasharray=\"9 4\" marker-end=\"url(#b)\"", 12, "arrived late"),
        (Fate::Duplicate, _) => {
            ("stroke-dasharray=\"2 3\" marker-end=\"url(#b)\"", 13, "a duplicate")
        }
        (Fate::Cut, _) => ("marker-end=\"url(#c)\"", 15, "the link was cut"),
        (Fate::Lost | Fate::ReceiverDown, _) => ("marker-end=\"url(#x)\"", 14, "was lost"),
    }
}

/// Writes the types of messages at their arrows, where there is space.
pub(super) fn label(layout: &Layout<'_>, canvas: &mut Canvas) {
    for message in &layout.selection.messages {
        let Some([x1, y1, x2, y2]) = ends(layout, message) else { continue };
        let more = match message.times {
            1 => String::new(),
            times => format!(" \u{d7}{times}"),
        };
        let text = format!("{}{more}", message.kind);
        // An arrow that is shorter than its label needs none, because it only connects neighbouring boxes.
        if (x2 - x1).abs() < width(&text, 11) + 24 {
            continue;
        }
        let percentages = [50, 40, 60, 30, 70, 20, 80].into_iter();
        let positions = percentages.flat_map(|percent| {
            let (x, y) = (x1 + (x2 - x1) * percent / 100, y1 + (y2 - y1) * percent / 100);
            [(x, y + 4), (x, y - 3), (x, y + 12)]
        });
        let is_free =
            |position: &(i32, i32)| canvas.is_free(area(*position, 11, Anchor::Middle, &text));
        let position = positions.into_iter().find(is_free);
        if let Some(position) = position {
            canvas.text(position, ("halo", 11), Anchor::Middle, &text);
        }
    }
}
