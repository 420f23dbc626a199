//! `elara list` and `elara explain`.

use elara_base::book::PatternOrigin;
use elara_base::system::Ablation;
use elara_report::Exit;
use elara_report::text::{ColorMode, TextColor, wrapped};
use elara_scenario::{ScenarioFile, did_you_mean};
use serde_json::{Value, json};

use crate::Failure;
use crate::arguments::{ListArguments, TextOrJson};
use crate::patterns;
use crate::program::Program;
use crate::registry::{EntryKind, ListEntry, entries};
use crate::terminal::Terminal;

const BOOK_HEADING: &str = "by chapter of Joshi, Patterns of Distributed Systems (2023)";

/// Lists everything that has a name, or one kind of it.
pub fn list(arguments: &ListArguments, program: &Program<'_>) -> Result<Exit, Failure> {
    let mut entries = entries(program);
    entries.retain(|entry| arguments.kind.is_none_or(|kind| kind == entry.kind));
    let text = match arguments.format {
        TextOrJson::Text => table(&entries, program.terminal.colors),
        TextOrJson::Json => render_json(&entries, program),
    };
    Terminal::print(&text)?;
    Ok(Exit::AsExpected)
}

fn render_json(entries: &[ListEntry], program: &Program<'_>) -> String {
    let scenarios = program.shipped.scenarios();
    let all: Value = entries.iter().map(|entry| entry_json(entry, program, &scenarios)).collect();
    format!("{all:#}\n")
}

/// An entry of `elara list --format json`. A system includes the patterns that it can switch off,
/// so that a UI can offer a switch for each. A pattern includes the texts of its lesson.
fn entry_json(
    entry: &ListEntry,
    program: &Program<'_>,
    scenarios: &[(String, ScenarioFile)],
) -> Value {
    let mut record =
        json!({ "kind": entry.kind.singular(), "name": entry.name, "about": entry.about });
    if !entry.synonyms.is_empty() {
        record["synonyms"] = json!(entry.synonyms);
    }

    if let Some(pattern) = entry.pattern {
        match pattern.origin {
            PatternOrigin::Chapter(chapter) => record["chapter"] = chapter.into(),
            PatternOrigin::Publication(name) => record["publication"] = name.into(),
        }
        record["title"] = patterns::title(pattern).into();
        record["problem"] = patterns::part(pattern, "Problem").into();
        record["rule"] = patterns::part(pattern, "Rule").into();
        record["effect"] = pattern.effect.into();
        record["file"] = patterns::file(pattern).into();
        record["explanation"] = patterns::explanation(pattern, scenarios).into();
    }

    if entry.kind == EntryKind::Systems {
        let ablation =
            |ablation: &Ablation| json!({ "pattern": ablation.name, "about": ablation.about });
        let systems = program.descriptions();
        let system = systems.iter().find(|system| system.name == entry.name);
        let ablations = system.into_iter().flat_map(|system| &system.ablations);
        record["ablations"] = ablations.map(ablation).collect();
    }
    record
}

fn table(entries: &[ListEntry], colors: ColorMode) -> String {
    let kinds = entries.chunk_by(|one, next| one.kind == next.kind);
    let tables: Vec<String> = kinds.map(|entries| table_of_one_kind(entries, colors)).collect();
    tables.join("\n")
}

/// A heading, and a line with the name and the summary of each entry. Patterns also get subheadings
/// by their source, and those of the book begin with their chapter. `entries` must not be empty.
fn table_of_one_kind(entries: &[ListEntry], colors: ColorMode) -> String {
    let width = entries.iter().map(|entry| entry.name.len()).max().unwrap_or(0);
    let mut text = format!("{}\n", colors.paint(TextColor::Bold, entries[0].kind.plural()));

    let mut section = "";
    for entry in entries {
        let origin = entry.pattern.map(|pattern| pattern.origin);
        let title = match origin {
            Some(PatternOrigin::Chapter(_)) => BOOK_HEADING,
            Some(PatternOrigin::Publication(_)) => "from other publications",
            None => section,
        };
        if title != section {
            text += &format!("  {title}\n");
            section = title;
        }

        // The column of chapter numbers. Only tables with subheadings have it.
        text += &match origin {
            Some(PatternOrigin::Chapter(chapter)) => format!("  {chapter:>2}"),
            _ if section.is_empty() => String::new(),
            _ => "    ".to_owned(),
        };
        let about = match origin {
            Some(PatternOrigin::Publication(name)) => {
                format!("{} ({name}).", entry.about.trim_end_matches('.'))
            }
            _ => entry.about.clone(),
        };
        text += format!("  {:<width$}  {about}", entry.name).trim_end();
        text.push('\n');
    }
    text
}

/// Explains everything that has one of these names. Several words may also be a single name:
/// `elara explain split brain`.
pub fn explain(names: &[String], program: &Program<'_>) -> Result<Exit, Failure> {
    let entries = entries(program);
    let mut found = find_entries(&names.join("-"), &entries);
    if found.is_empty() {
        for name in names {
            found.extend(require_entries(name, &entries)?);
        }
    }

    // Only patterns need the scenarios, and parsing them takes longer than all the rest.
    let has_pattern = found.iter().any(|entry| entry.pattern.is_some());
    let scenarios = if has_pattern { program.shipped.scenarios() } else { Vec::new() };

    let pages: Vec<String> =
        found.into_iter().map(|entry| render_entry(entry, program, &scenarios)).collect();
    Terminal::print(&pages.join("\n"))?;
    Ok(Exit::AsExpected)
}

/// The entries with exactly this name. If there is none, or only a consistency level, also those
/// that have it as a synonym.
fn find_entries<'a>(name: &str, entries: &'a [ListEntry]) -> Vec<&'a ListEntry> {
    let exact: Vec<&ListEntry> = entries.iter().filter(|entry| entry.name == name).collect();
    if exact.iter().any(|entry| !entry.is_level) {
        return exact;
    }
    entries.iter().filter(|entry| entry.known_name().matches(name)).collect()
}

/// Like [`find_entries`], but an unknown name is an error.
fn require_entries<'a>(
    name: &str,
    entries: &'a [ListEntry],
) -> Result<Vec<&'a ListEntry>, Failure> {
    let found = find_entries(name, entries);
    if found.is_empty() {
        let hint = did_you_mean(name, entries.iter().map(ListEntry::known_name));
        let hint = hint.unwrap_or_else(|| "`elara list` shows every name".into());
        return Err(Failure::Other(format!("unknown name `{name}`; {hint}")));
    }
    Ok(found)
}

/// The text that `elara explain` prints for an entry: its name, summary, details and synonyms.
fn render_entry(
    entry: &ListEntry,
    program: &Program<'_>,
    scenarios: &[(String, ScenarioFile)],
) -> String {
    let terminal = &program.terminal;
    let width = terminal.width;
    let mut text = format!(
        "{} ({})\n",
        terminal.colors.paint(TextColor::Bold, &entry.name),
        entry.kind.singular()
    );

    let details = entry.pattern.map_or_else(
        || entry.text.clone(),
        |pattern| patterns::terminal_text(pattern, program, scenarios),
    );
    let synonyms = match entry.synonyms {
        [] => String::new(),
        synonyms => format!("\n\nOther search terms: {}", synonyms.join(", ")),
    };
    let details = (details + &synonyms).trim_start().to_owned();

    let details_repeat_summary = details.starts_with(&entry.about);
    if !entry.about.is_empty() && !details_repeat_summary {
        text += &format!("{}\n", wrapped(&entry.about, width).join("\n"));
    }
    if !details.is_empty() {
        text.push('\n');
    }

    for line in details.lines() {
        // Indented lines are preformatted, and the items of a list get a hanging indent.
        let wrapped_line = match line.as_bytes().first() {
            Some(b' ') => line.to_owned(),
            Some(b'-') => wrapped(line, width - 2).join("\n  "),
            _ => wrapped(line, width).join("\n"),
        };
        text += &format!("{wrapped_line}\n");
    }
    text
}
