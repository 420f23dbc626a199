//! The field `Noticed` of a run or a sweep: all that elara did or saw, and that may hide a bug.

use elara_base::words::join_list;
use elara_explore::summary::SweepReport;
use elara_run::report::{NoticeReport, RunReport, RunVerdict};

use crate::text::{Page, comma_list, count_of, hanging, span};

const FIELD: &str = "Noticed";

/// The number of reasons of each kind that a report shows, unless it is verbose or has an
/// explanation.
const REASONS_MAX: usize = 3;

/// Adds the commonest reasons of each kind of notice, and counts the others.
pub(super) fn of_run(run: &RunReport, is_verbose: bool, page: &mut Page) {
    let reasons_max = match run.verdict {
        _ if is_verbose => usize::MAX,
        RunVerdict::Violation => 1,
        RunVerdict::Ok | RunVerdict::Unknown => REASONS_MAX,
    };

    let mut texts = Vec::new();
    for reasons in run.notices.chunk_by(|one, next| one.kind == next.kind) {
        let (shown, others) = reasons.split_at(reasons.len().min(reasons_max));
        texts.extend(shown.iter().map(describe));
        if let [NoticeReport { kind, .. }, ..] = others {
            let times = count_of(others.iter().map(|notice| notice.count).sum(), "more time");
            texts.push(format!("{kind}: {times} (-v shows the reasons)"));
        }
    }

    let mut lines = Vec::new();
    for text in texts {
        lines.extend(hanging(&text, "", page.value_width()).lines().map(str::to_owned));
    }
    page.field_lines(FIELD, &lines);
}

fn describe(NoticeReport { kind, reason, count, machines, first_ns }: &NoticeReport) -> String {
    let when = match count {
        1 => format!("at {}", span(*first_ns)),
        _ => count_of(*count, "time"),
    };
    format!("{kind} ({}, {when}): {reason}", join_list(machines.clone()))
}

pub(crate) fn of_sweep(sweep: &SweepReport, page: &mut Page) {
    if !sweep.notices.is_empty() {
        let kinds = sweep.notices.iter();
        let kinds = kinds.map(|(kind, runs)| format!("{kind} ({})", count_of(*runs, "run")));
        page.wrapped_field(FIELD, &comma_list(kinds));
    }
}
