//! The page of a crash test: one HTML file in the style of the other pages. It needs no script.

use elara_crash_test::report::{Covered, CrashReport, FailureGroup};
use elara_diagnosis::finding::ShownOperation;

use crate::crash_test::{check_output, known, safe, sentences};
use crate::page::{Heading, STYLE};
use crate::text::with_thousands_separators;
use crate::xml::escaped;

/// The page.
#[must_use]
pub fn render(report: &CrashReport) -> String {
    let heading = Heading::of_crash_test(report);
    let mut body = heading.html();
    body += &figures(report);
    body += &list("At risk", report.at_risk.as_deref().unwrap_or_default());
    body += &list("Not checked", &report.doubts);
    body += &list("Known", &known(report));
    body += &list("Notes", &report.remarks);
    body.extend(report.groups.iter().map(mistake));

    format!(
        "<!DOCTYPE html>\n\
         <html lang=\"en\">\n\
         <head>\n\
         <meta charset=\"utf-8\">\n\
         <meta name=\"viewport\" content=\"width=device-width\">\n\
         <title>{} · elara</title>\n\
         <style>{STYLE}</style>\n\
         </head>\n\
         <body style=\"margin: 0\">\n\
         <div class=\"elara\"><div class=\"page crashes\">\n\
         {body}</div></div>\n\
         </body>\n\
         </html>\n",
        escaped(&heading.text)
    )
}

/// The coverage. Without a check there is none.
fn figures(report: &CrashReport) -> String {
    if report.at_risk.is_some() {
        return String::new();
    }

    let share = |Covered { tested, of }| [tested, of].map(with_thousands_separators).join(" of ");
    let figures = [
        ("crash points", Some(share(report.points))),
        ("crash points of recoveries", report.recovery_points.map(share)),
        ("crash points of second lives", report.second_points.map(share)),
        ("injected errors", report.errors.map(share)),
        ("different states", Some(with_thousands_separators(report.states))),
        ("checked after one crash", report.untried_states.map(|_| report.states_of_run())),
        ("failed states", Some(with_thousands_separators(report.failed_states))),
    ];

    let row = |(name, value): (&str, Option<String>)| {
        Some(format!("<div><dt>{name}</dt><dd>{}</dd></div>\n", value?))
    };
    let rows: String = figures.into_iter().filter_map(row).collect();
    format!("<dl class=\"figures\">\n{rows}</dl>\n")
}

fn list(title: &str, sentences: &[String]) -> String {
    if sentences.is_empty() {
        return String::new();
    }
    let sentences: Vec<String> = sentences.iter().map(|sentence| safe(sentence)).collect();
    format!("<section class=\"part\">\n<h2>{title}</h2>\n{}</section>\n", paragraphs(&sentences))
}

fn mistake(group: &FailureGroup) -> String {
    let (before, after) = sentences(group);
    let (conclusion, notes) = after.split_first().expect("a finding has a conclusion");

    let mut text = paragraphs(&before);
    let output: Vec<String> = check_output(group).collect();
    if !output.is_empty() {
        text += &format!("<pre>{}</pre>\n", escaped(&output.join("\n")));
    }
    text += &format!("<p class=\"conclusion\">{}</p>\n{}", escaped(conclusion), paragraphs(notes));

    format!(
        "<section class=\"part\">\n\
         <h2>{}</h2>\n\
         <div class=\"mistake\">\n\
         <div>\n\
         {text}</div>\n\
         {}</div>\n\
         <p class=\"command\"><span>Run it again</span><code>{}</code></p>\n\
         </section>\n",
        escaped(&capitalized(&group.summary())),
        operations(&group.finding.operations),
        escaped(&group.replay)
    )
}

/// The operations up to the power failure, with a mark where some are left out.
fn operations(operations: &[ShownOperation]) -> String {
    let row = |class: &str, number: &str, text: &str| {
        format!("<li class=\"{class}\"><small>{number}</small><span>{text}</span></li>\n")
    };

    let mut rows = String::new();
    let mut previous = 0;
    for ShownOperation { number, clause, is_lost, follows_missing_sync } in operations {
        if *number != previous + 1 {
            rows += &row("gap", "⋮", "");
        }
        if *follows_missing_sync {
            rows += &row("absent", "", "the fsync belongs here");
        }
        let (class, mark) = if *is_lost { ("undone", " <b>lost</b>") } else { ("kept", "") };
        rows += &row(class, &number.to_string(), &(escaped(&safe(clause)) + mark));
        previous = *number;
    }

    format!("<ol>\n{rows}{}</ol>\n", row("outage", "", "Power fails."))
}

fn paragraphs(sentences: &[String]) -> String {
    sentences.iter().map(|sentence| ["<p>", &escaped(sentence), "</p>\n"].concat()).collect()
}

fn capitalized(text: &str) -> String {
    let mut characters = text.chars();
    characters.next().into_iter().flat_map(char::to_uppercase).chain(characters).collect()
}
