//! The result of a check as text: the answer in the first line, then what was checked, and the
//! evidence.

use elara_history_check::{AnomalyReport, CheckReport};
use elara_run::report::RunVerdict;

use crate::text::{
    Style, TextColor, count_of, hanging, span, verdict_name, with_thousands_separators,
};

/// The maximal number of listed operations.
const OPERATIONS_MAX: usize = 12;

/// The result of one check.
#[must_use]
pub fn render(check: &CheckReport, style: Style) -> String {
    let Style { colors, width, .. } = style;
    let CheckReport { history, model, consistency, .. } = check;
    let verdict = colors.paint(TextColor::of_verdict(check.verdict), verdict_name(check.verdict));
    let operations = count_of(check.operations, "operation");
    let wall = span(check.wall_ns);

    // The first line is not wrapped, so that it has the whole answer for tools that take one line.
    let mut text = format!("{history}: {verdict}: {}\n", check.summary);
    text += &hanging(&format!("{model}, {consistency}, {operations}, {wall}"), "  ", width);
    for reason in check.unknown_because.iter().filter(|reason| **reason != check.summary) {
        text += &hanging(reason, "  ", width);
    }
    if check.verdict == RunVerdict::Ok {
        for property in &check.not_checked {
            text += &hanging(&format!("not checked: {property}"), "  ", width);
        }
    }

    for (index, anomaly) in check.anomalies.iter().enumerate() {
        // The summary already has the message of the first anomaly.
        let with_message = index > 0;
        push_anomaly(&mut text, anomaly, with_message, style);
    }
    text
}

fn push_anomaly(text: &mut String, anomaly: &AnomalyReport, with_message: bool, style: Style) {
    let AnomalyReport { name, message, operations, evidence } = anomaly;
    *text += &format!("\n{}\n", style.colors.paint(TextColor::Bold, name));
    if with_message {
        *text += &hanging(message, "  ", style.width);
    }
    for fact in evidence {
        *text += &hanging(fact, "    ", style.width);
    }

    let indices: Vec<String> = operations.iter().take(OPERATIONS_MAX).map(u64::to_string).collect();
    if !indices.is_empty() {
        let more = match operations.len().saturating_sub(OPERATIONS_MAX) {
            0 => String::new(),
            more => format!(" and {} more", with_thousands_separators(more as u64)),
        };
        let involved = format!("the operations involved, by index: {}{more}", indices.join(", "));
        *text += &hanging(&involved, "    ", style.width);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_verdict_comes_first_and_then_its_evidence() {
        let anomaly = AnomalyReport {
            name: "lost-update".into(),
            message: "two transactions read the same and wrote".into(),
            operations: (0..20).collect(),
            evidence: vec!["T1 read 3".into()],
        };
        let check = CheckReport {
            history: "h.edn".into(),
            model: "list-append".into(),
            consistency: "serializable".into(),
            verdict: RunVerdict::Violation,
            summary: anomaly.message.clone(),
            operations: 2_000,
            anomalies: vec![anomaly],
            wall_ns: 5_000_000,
            ..CheckReport::default()
        };

        assert_eq!(
            render(&check, Style::default()),
            "h.edn: violation: two transactions read the same and wrote\n  \
             list-append, serializable, 2,000 operations, 5ms\n\nlost-update\n    T1 read 3\n    \
             the operations involved, by index: 0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11\n      \
             and 8 more\n"
        );
    }
}
