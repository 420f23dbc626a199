//! The steps of an explanation that fit in a report.

use elara_explanation::{Explanation, Relevance};

use crate::shrink::explanation_text;
use crate::text::{count_of, rows};

/// The steps get this many rows even if the rest of the report leaves fewer, as the timeline of a
/// large cluster does.
const ROWS_MIN: usize = 10;

/// The steps that fit in `rows_max` rows, the number of the others, and an empty line. The least
/// relevant steps are dropped first.
pub(super) fn render(explanation: &Explanation, rows_max: usize, width: usize) -> String {
    // Essential transactions take many rows, and must not crowd out the events around them.
    let mut extra = Explanation { steps: explanation.steps.clone(), ..Explanation::default() };
    extra.steps.retain(|step| step.is_transaction() && step.relevance == Relevance::Essential);
    let extra_rows = rows(&explanation_text(&extra.step_lines(), width), width);
    let rows_max = rows_max.max(ROWS_MIN) + extra_rows;

    let mut shown = explanation.clone();
    loop {
        let mut text = explanation_text(&shown.step_lines(), width);
        match (explanation.steps.len() - shown.steps.len()) as u64 {
            0 if text.is_empty() => return text,
            0 => text += "\n",
            more => text += &format!("-v shows {}.\n\n", count_of(more, "more step")),
        }

        // A greater `Relevance` means a less relevant step. Essential steps always stay.
        let steps = shown
            .steps
            .iter()
            .enumerate()
            .filter(|(_, step)| step.relevance > Relevance::Essential);
        match steps.max_by_key(|(_, step)| step.relevance) {
            Some((position, _)) if rows(&text, width) > rows_max => {
                shown.steps.remove(position);
            }
            _ => return text,
        }
    }
}
