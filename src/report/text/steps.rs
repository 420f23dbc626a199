//! The steps of a story that fit in a report.

use elara_story::{Relevance, Story};

use crate::shrink::story_text;
use crate::text::{count_of, rows};

/// The steps get this many rows even if the rest of the report leaves fewer, as the timeline of a
/// large cluster does.
const ROWS_MIN: usize = 10;

/// The steps that fit in `rows_max` rows, the number of the others, and an empty line. The least
/// relevant go first.
pub(super) fn render(story: &Story, rows_max: usize, width: usize) -> String {
    let mut shown = story.clone();
    loop {
        let mut text = story_text(&shown.step_lines(), width);
        match (story.steps.len() - shown.steps.len()) as u64 {
            0 if text.is_empty() => return text,
            0 => text += "\n",
            more => text += &format!("-v shows {}.\n\n", count_of(more, "more step")),
        }

        let steps = shown
            .steps
            .iter()
            .enumerate()
            .filter(|(_, step)| step.relevance > Relevance::Essential);
        match steps.max_by_key(|(_, step)| step.relevance) {
            Some((position, _)) if rows(&text, width) > rows_max.max(ROWS_MIN) => {
                shown.steps.remove(position);
            }
            _ => return text,
        }
    }
}
