//! The page of each pattern, for `docs/patterns/` and `elara explain`.
//!
//! A page is generated, so that it is always up to date: from the header of the pattern's file, the
//! descriptions of the systems, the paired runs of the shipped scenarios, and a small run that
//! fails without the pattern.

use elara_base::book::{Pattern, PatternOrigin};
use elara_base::command_line;
use elara_base::words::join_list;
use elara_explore::shrink::explained::explain;
use elara_report::diagram;
use elara_report::markdown::plain;
use elara_report::scene::Scene;
use elara_report::shrink::explanation_text;
use elara_run::systems::System;
use elara_scenario::ScenarioFile;

use crate::program::{Program, descriptions, with_program_name};

/// The folder in `scenarios/` with small scenarios that fail without a pattern.
pub const WITHOUT: &str = "without";

/// The folder in `scenarios/` with a scenario for each pattern.
const PATTERN_SCENARIOS: &str = "patterns/";

/// The number of columns of a run's explanation on a page.
const EXPLANATION_WIDTH: usize = 78;

/// The page of a pattern, for a terminal.
pub(super) fn terminal_text(
    pattern: &Pattern,
    program: &Program<'_>,
    scenarios: &[(String, ScenarioFile)],
) -> String {
    let (text, _) = page(pattern, program.systems, scenarios);
    plain(&with_program_name(program.name, &text))
}

/// The page of a pattern as Markdown, and its picture.
#[must_use]
pub fn page(
    pattern: &Pattern,
    systems: &[&dyn System],
    scenarios: &[(String, ScenarioFile)],
) -> (String, Option<String>) {
    let header = header(pattern);
    let source = match pattern.origin {
        PatternOrigin::Chapter(chapter) => format!("**Source**: Joshi (2023), ch. {chapter}."),
        PatternOrigin::Publication(name) => format!("**Source**: {name}."),
    };
    // Skip the header's first paragraph, which has the title. Its sources move to the end.
    let (mut paragraphs, mut sources): (Vec<&str>, Vec<&str>) =
        header.split("\n\n").skip(1).partition(|paragraph| !paragraph.starts_with("**Source**"));
    if sources.is_empty() {
        sources.push(&source);
    }

    let facts = facts(pattern, systems, scenarios);
    let (ablations, picture) = ablation_paragraphs(pattern, systems, scenarios);
    paragraphs.splice(0..0, [pattern.about, explanation(pattern, scenarios)]);
    paragraphs.push(&facts);
    paragraphs.extend(ablations.iter().map(String::as_str));
    paragraphs.extend(sources);
    paragraphs.retain(|paragraph| !paragraph.is_empty());
    (format!("# {}\n\n{}\n", title(pattern), paragraphs.join("\n\n")), picture)
}

/// The title of a pattern: the text before the first colon in the header of its file. Without one,
/// a pattern of the book gets its name in title case, as in Singular Update Queue, and any other
/// keeps its name.
#[must_use]
pub fn title(pattern: &Pattern) -> String {
    match (header(pattern).split_once(": "), pattern.origin) {
        (Some((title, _)), _) => title.to_owned(),
        (None, PatternOrigin::Chapter(_)) => title_case(pattern.name),
        (None, PatternOrigin::Publication(_)) => pattern.name.to_owned(),
    }
}

/// The text after a label such as `**Rule**: ` in the module comment of a pattern's file, to the
/// end of its paragraph and on one line. It is empty if no paragraph has this label.
pub(super) fn part(pattern: &Pattern, label: &str) -> String {
    let header = header(pattern);
    let beginning = format!("**{label}**: ");
    let paragraph = header.split("\n\n").find_map(|paragraph| paragraph.strip_prefix(&beginning));
    paragraph.unwrap_or_default().replace('\n', " ")
}

/// The file of a pattern, from the root of the project.
pub(super) fn file(pattern: &Pattern) -> Option<String> {
    (!pattern.source.is_empty())
        .then(|| format!("src/book/patterns/{}.rs", pattern.name.replace('-', "_")))
}

/// The explanation of a pattern: the description of the scenario that was written for it; empty if
/// there is none.
pub(super) fn explanation<'a>(
    pattern: &Pattern,
    scenarios: &'a [(String, ScenarioFile)],
) -> &'a str {
    let switches_it_off = |file: &ScenarioFile| {
        file.annotations.ablations.iter().any(|pair| pair.off == [pattern.name])
    };
    let candidates = scenarios.iter().filter(|(_, scenario)| switches_it_off(scenario));
    // `false` sorts first, so a scenario in the folder of the patterns is preferred.
    let best = candidates.min_by_key(|(name, _)| !name.starts_with(PATTERN_SCENARIOS));
    best.map_or("", |(_, file)| &file.scenario.about)
}

fn title_case(name: &str) -> String {
    let words = name.split('-').map(|word| word[..1].to_uppercase() + &word[1..]);
    words.collect::<Vec<_>>().join(" ")
}

/// The header of a pattern's file, up to its first heading. Names in brackets are links in Rust's
/// documentation only, so the brackets are removed.
fn header(pattern: &Pattern) -> String {
    let lines = pattern.source.lines().map_while(|line| line.strip_prefix("//!"));
    let lines = lines.map(|line| line.strip_prefix(' ').unwrap_or(line));
    let lines: Vec<&str> = lines.take_while(|line| !line.starts_with("# ")).collect();
    lines.join("\n").replace("[`", "`").replace("`]", "`").trim_end().to_owned()
}

/// The file of a pattern, the systems that have it, and the scenarios that need it.
fn facts(
    pattern: &Pattern,
    systems: &[&dyn System],
    scenarios: &[(String, ScenarioFile)],
) -> String {
    let mut facts = Vec::new();
    if let Some(file) = file(pattern) {
        facts.push(format!("- File: [`{file}`](../../{file})"));
    }

    let lesson = format!("lessons/{}", pattern.name);
    if scenarios.iter().any(|(name, _)| *name == lesson) {
        let command = format!("elara playground {}", pattern.name);
        facts.push(format!("- Lesson: [`{command}`](../guides/playground.md)"));
    }

    let systems = descriptions(systems).into_iter().filter(|system| {
        let off = system.ablations.iter().map(|ablation| &ablation.name);
        system.presentation.patterns.iter().chain(off).any(|name| *name == pattern.name)
    });
    let systems: Vec<String> = systems.map(|system| format!("`{}`", system.name)).collect();
    if !systems.is_empty() {
        facts.push(format!("- Systems: {}", systems.join(", ")));
    }

    let switches_it_off = |file: &ScenarioFile| {
        file.annotations.ablations.iter().any(|pair| pair.off.iter().any(|off| off == pattern.name))
    };
    let scenarios: Vec<String> = scenarios
        .iter()
        .filter(|(_, scenario)| switches_it_off(scenario))
        .map(|(name, _)| format!("[`{name}`](../../scenarios/{name}.json)"))
        .collect();
    if !scenarios.is_empty() {
        facts.push(format!("- Scenarios: {}", scenarios.join(", ")));
    }
    facts.join("\n")
}

/// Markdown paragraphs on what breaks in each system without the pattern. If a small failing
/// scenario is shipped for it, this runs it, adds its explanation, and also returns an SVG picture.
fn ablation_paragraphs(
    pattern: &Pattern,
    systems: &[&dyn System],
    scenarios: &[(String, ScenarioFile)],
) -> (Vec<String>, Option<String>) {
    // Systems with the same naive design share a paragraph.
    let mut designs: Vec<(&str, Vec<String>)> = Vec::new();
    for system in descriptions(systems) {
        let ablation = system.ablations.iter().find(|ablation| ablation.name == pattern.name);
        let Some(ablation) = ablation else { continue };
        let name = format!("`{}`", system.name);
        match designs.iter_mut().find(|(about, _)| *about == ablation.about) {
            Some((_, names)) => names.push(name),
            None => designs.push((ablation.about, vec![name])),
        }
    }
    let paragraph = |(about, names)| format!("**Without it**, in {}: {about}", join_list(names));
    let mut paragraphs: Vec<String> = designs.into_iter().map(paragraph).collect();

    let name = format!("{WITHOUT}/{}", pattern.name);
    let record = scenarios.iter().find(|(known, _)| *known == name).map(|(_, record)| record);
    let failure = record.and_then(|record| record.annotations.failure.as_ref());
    let Some((record, failure)) = record.zip(failure) else {
        return (paragraphs, None);
    };
    let system =
        systems.iter().find(|system| system.description().name == record.scenario.system.name());
    let Some(Ok(run)) = system.map(|system| explain(*system, record, &failure.id.checker)) else {
        return (paragraphs, None);
    };

    let replay = format!("elara replay {}", command_line::quoted(&name));
    let explanation = explanation_text(&run.explanation.lines(), EXPLANATION_WIDTH);
    paragraphs.extend([
        format!("![The end of a run without {0}](../pictures/{0}.svg)", pattern.name),
        format!("```text\n{explanation}```"),
        format!("**With it**: {}", pattern.effect),
        format!("- This run: `{replay}`\n- In the full scenario: `{}`", failure.command),
    ]);
    let scene = Scene::of(&run.report, Some(&run.explanation));
    (paragraphs, Some(diagram::still(&run.report, &scene)))
}

#[cfg(test)]
mod tests {
    use elara_patterns::PATTERNS;

    use super::*;

    #[test]
    fn every_pattern_file_is_listed() {
        let folder = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("../../book/patterns");
        let files = std::fs::read_dir(folder).expect("the patterns");
        let files = files.map(|entry| entry.expect("a file").path());
        let is_source =
            |path: &std::path::PathBuf| path.extension().is_some_and(|extension| extension == "rs");

        for path in files.filter(|path| is_source(path) && !path.ends_with("lib.rs")) {
            let stem = path.file_stem().expect("a name").to_string_lossy().replace('_', "-");
            let listed = PATTERNS.iter().find(|pattern| pattern.name == stem);
            let header = listed.map(header).unwrap_or_default();
            assert!(header.contains("Source"), "list {stem} in src/book/patterns/lib.rs");
        }
    }
}
