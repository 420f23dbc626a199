//! The data that the page needs before its first run: the lessons, the scenarios and the systems.

use std::iter::zip;
use std::path::Path;

use elara_base::book::{Pattern, PatternOrigin};
use elara_base::system::{Ablation, Description};
use elara_scenario::{KnownName, ScenarioFile, did_you_mean};
use serde::Serialize;
use serde_json::{Value, json};

use crate::patterns::{self, WITHOUT};
use crate::playground::request::{PageRequest, Wanted};
use crate::program::Program;
use crate::{Failure, files};

/// The folder in `scenarios/` with the lessons that are written by hand.
const LESSONS: &str = "lessons";
/// The lessons before those of the book's patterns.
const STORIES: [&str; 2] = ["west-coast", "power-failure"];
/// The lessons after those of the book, in reading order.
const FURTHER_LESSONS: [&str; 9] = [
    "durable-vote",
    "randomized-timeout",
    "election-restriction",
    "current-term-commit",
    "pre-vote",
    "duelling-proposers",
    "fencing-token",
    "swim",
    "lsm-tree",
];

/// The contents of the playground, as `book.js` reads them.
#[derive(Serialize)]
pub struct Catalog {
    program: &'static str,
    /// The lesson or scenario with which the page opens.
    first: String,
    /// The text of that scenario, if it is a user's file.
    own: Option<String>,
    /// The JSON of the first lesson's runs, if they were made in advance.
    prepared: Option<String>,
    lessons: Vec<LessonEntry>,
    scenarios: Vec<Value>,
    systems: Vec<Value>,
}

/// A lesson in the table of contents, with the text around its animation.
#[derive(Default, Serialize)]
struct LessonEntry {
    name: String,
    part: &'static str,
    scenario: String,
    title: String,
    subject: String,
    about: String,
    intro: String,
    naive: &'static str,
    rule: String,
    file: Option<String>,
    chapter: Option<u8>,
    publication: Option<&'static str>,
}

impl Catalog {
    /// Lists the lessons, scenarios and systems that the playground offers. The page opens with the
    /// lesson or scenario `wanted`, or else with the first one.
    pub fn new(wanted: Option<&str>, program: &Program<'_>) -> Result<Self, Failure> {
        let mut scenarios = program.shipped.scenarios();
        // The playground never starts real programs, so leave out the scenarios that do.
        scenarios.retain(|(name, file)| program.admit_simulated(name, &file.scenario).is_ok());
        let mut lessons = lessons(program.shipped.patterns(), &scenarios);

        let names = scenarios.iter().map(|(name, _)| name.as_str());
        let default = lessons.iter().map(|lesson| &*lesson.name).chain(names).next();
        let (first, own) = match (wanted, default) {
            (Some(name), _) => select(name, &mut lessons, program)?,
            (None, Some(name)) => (name.to_owned(), None),
            (None, None) => {
                let message = "this program has no lessons; name a scenario, as in \
                    `elara playground my.json`, which `elara new my` writes";
                return Err(Failure::Other(message.into()));
            }
        };

        let scenarios = scenarios
            .iter()
            .map(|(name, file)| json!({ "name": name, "about": file.scenario.about }))
            .collect();
        let systems = program.descriptions().iter().map(|system| system_json(system)).collect();
        Ok(Self { program: program.name, first, own, prepared: None, lessons, scenarios, systems })
    }

    /// Adds the runs of the first screen, so that it need not wait for WebAssembly to compile.
    pub fn prepare_first_lesson(&mut self, program: &Program<'_>) -> Result<(), Failure> {
        if let Some(lesson) = self.lessons.iter().find(|lesson| lesson.name == self.first) {
            let request = PageRequest {
                want: Wanted::Comparison,
                name: lesson.scenario.clone(),
                text: None,
                set: Vec::new(),
                outline: true,
            };
            self.prepared = Some(request.answer(program)?);
        }
        Ok(())
    }
}

/// Resolves the argument of `elara playground`: a file, a lesson, a pattern or a shipped scenario.
/// Returns its name in the page, and its text unless it is shipped. If a file has a lesson of its
/// own, that is inserted at the front of `lessons`.
fn select(
    name: &str,
    lessons: &mut Vec<LessonEntry>,
    program: &Program<'_>,
) -> Result<(String, Option<String>), Failure> {
    let path = Path::new(name);
    let is_user_file = name == files::STANDARD_INPUT || path.exists() && !path.is_dir();
    let pattern = program.resolve_pattern(name);
    let lesson = lessons.iter().find(|lesson| lesson.name == name || lesson.scenario == name);
    let lesson = lesson.or_else(|| lessons.iter().find(|lesson| lesson.name == pattern));
    if !is_user_file && let Some(lesson) = lesson {
        return Ok((lesson.name.clone(), None));
    }

    // A pattern without a lesson has a counterexample.
    let counterexample = format!("{WITHOUT}/{pattern}");
    if !is_user_file && program.shipped.text(&counterexample).is_some() {
        return Ok((counterexample, None));
    }

    // If nothing has this name, a similar lesson is a better hint than the usual error.
    let text = files::read_scenario(name, &program.shipped).map_err(|failure| {
        let is_unknown = !is_user_file && !path.exists() && !path.with_extension("json").exists();
        match similar_lessons(name, program.shipped.patterns(), lessons) {
            Some(question) if is_unknown => {
                Failure::Other(format!("there is no file and no lesson `{name}`; {question}"))
            }
            _ => failure,
        }
    })?;
    let ScenarioFile { scenario, annotations } = program.parse_and_warn(name, &text, &[])?;
    // Reject a scenario that would start real programs.
    program.admit_simulated(name, &scenario)?;

    // The user's file must not take the name of a shipped lesson.
    let name = if lesson.is_some() { format!("./{name}") } else { name.to_owned() };
    if !scenario.without.is_empty()
        && let Some(lesson) = &annotations.lesson
    {
        let entry = LessonEntry {
            name: name.clone(),
            part: "stories",
            scenario: name.clone(),
            title: if lesson.title.is_empty() { &scenario.name } else { &lesson.title }.clone(),
            subject: scenario.without.join(", "),
            about: scenario.about,
            ..LessonEntry::default()
        };
        lessons.insert(0, entry);
    }
    Ok((name, is_user_file.then(|| String::from_utf8_lossy(&text).into_owned())))
}

/// A "did you mean" hint, from the lessons' names, their patterns' synonyms and their titles.
fn similar_lessons(name: &str, catalog: &[Pattern], lessons: &[LessonEntry]) -> Option<String> {
    let titles: Vec<String> = lessons.iter().map(|lesson| lesson.title.to_lowercase()).collect();
    let synonyms: Vec<Vec<&str>> = zip(lessons, &titles)
        .map(|(lesson, title)| {
            let pattern = catalog.iter().filter(|pattern| pattern.name == lesson.name);
            let words = title.split([' ', '(', ')', ':']).filter(|word| !word.is_empty());
            words.chain(pattern.flat_map(|pattern| pattern.synonyms).copied()).collect()
        })
        .collect();

    let known = zip(lessons, &synonyms);
    did_you_mean(name, known.map(|(lesson, synonyms)| KnownName { name: &lesson.name, synonyms }))
}

fn system_json(system: &Description) -> Value {
    let ablation = |off: &Ablation| json!({ "pattern": off.name, "about": off.about });
    let ablations: Value = system.ablations.iter().map(ablation).collect();
    json!({ "name": system.name, "ablations": ablations })
}

/// The lessons whose scenarios this program has, in the order of the contents.
fn lessons(catalog: &[Pattern], scenarios: &[(String, ScenarioFile)]) -> Vec<LessonEntry> {
    let book = catalog.iter().filter(|pattern| matches!(pattern.origin, PatternOrigin::Chapter(_)));
    let names = (STORIES.iter().map(|name| (*name, "stories")))
        .chain(book.map(|pattern| (pattern.name, "book")))
        .chain(FURTHER_LESSONS.map(|name| (name, "further")));
    names.filter_map(|(name, part)| entry(name, part, scenarios)).collect()
}

/// The entry of a lesson, if this program has its scenario. A lesson is about the pattern of the
/// same name, or else about the first one that it switches off. `part` is its section in the table
/// of contents, such as "book".
fn entry(
    name: &'static str,
    part: &'static str,
    scenarios: &[(String, ScenarioFile)],
) -> Option<LessonEntry> {
    let wanted = format!("{LESSONS}/{name}");
    let (path, ScenarioFile { scenario, annotations }) =
        scenarios.iter().find(|(path, _)| *path == wanted)?;

    let catalog = scenario.system.description.catalog;
    let same_name = catalog.iter().find(|pattern| pattern.name == name);
    let is_off = |pattern: &&Pattern| scenario.without.iter().any(|off| off == pattern.name);
    let pattern = same_name.or_else(|| catalog.iter().find(is_off))?;
    let ablations = &scenario.system.description.ablations;

    let (chapter, publication) = match same_name.map(|pattern| pattern.origin) {
        Some(PatternOrigin::Chapter(chapter)) => (Some(chapter), None),
        Some(PatternOrigin::Publication(publication)) => (None, Some(publication)),
        None => (None, None),
    };
    let title = match &annotations.lesson {
        Some(lesson) if !lesson.title.is_empty() => lesson.title.clone(),
        _ => patterns::title(pattern),
    };

    Some(LessonEntry {
        name: name.to_owned(),
        part,
        scenario: path.clone(),
        title,
        subject: patterns::title(pattern),
        about: same_name.map_or(&*scenario.about, |pattern| pattern.about).to_owned(),
        intro: scenario.about.clone(),
        naive: ablations.iter().find(|ablation| ablation.name == pattern.name)?.about,
        rule: patterns::part(pattern, "Rule"),
        file: patterns::file(pattern),
        chapter,
        publication,
    })
}
