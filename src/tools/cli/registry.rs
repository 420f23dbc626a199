//! All names for `elara list` and `elara explain`, collected from the tables that define them.

use std::sync::Arc;
use std::{iter, slice};

use clap::ValueEnum;
use elara_base::book::Pattern;
use elara_base::primitives::sorted::SortedMap;
use elara_base::system::Description;
use elara_checkers::RegistryEntry;
use elara_checkers::{Property, When};
use elara_report::text::wrapped;
use elara_scenario::checkers;
use elara_scenario::fault::{FAULTS, FaultSpec};
use elara_scenario::systems::default_value;
use elara_scenario::{KnownName, Scenario};
use elara_workloads::key_value::KEY_VALUE;
use elara_workloads::level::Level;
use elara_workloads::{WORKLOADS, Workload};
use serde_json::Value;

use crate::glossary::GLOSSARY;
use crate::program::{Program, has_ablation};
use crate::workloads;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub enum EntryKind {
    /// Systems that can be run.
    #[value(alias = "system")]
    Systems,
    /// Patterns, from which systems are built.
    #[value(alias = "pattern")]
    Patterns,
    /// Checkers of runs.
    #[value(aliases = ["checker", "invariants", "properties", "checks"])]
    Checkers,
    /// Faults.
    #[value(aliases = ["fault", "nemesis", "nemeses"])]
    Faults,
    /// Workloads, which are also the models of recorded histories.
    #[value(aliases = ["workload", "models", "model"])]
    Workloads,
    /// Functions of systems, for scenarios that name no workload.
    #[value(aliases = ["function", "operations"])]
    Functions,
    /// Scenarios that come with elara.
    #[value(aliases = ["scenario", "examples"])]
    Scenarios,
    /// Words in the report of a run.
    #[value(aliases = ["word", "glossary"])]
    Words,
}

impl EntryKind {
    pub const fn plural(self) -> &'static str {
        match self {
            Self::Systems => "systems",
            Self::Patterns => "patterns",
            Self::Checkers => "checkers",
            Self::Functions => "functions",
            Self::Faults => "faults",
            Self::Workloads => "workloads",
            Self::Scenarios => "scenarios",
            Self::Words => "words in reports",
        }
    }

    pub const fn singular(self) -> &'static str {
        match self {
            Self::Systems => "system",
            Self::Patterns => "pattern",
            Self::Checkers => "checker",
            Self::Functions => "function",
            Self::Faults => "fault",
            Self::Workloads => "workload",
            Self::Scenarios => "scenario",
            Self::Words => "word in reports",
        }
    }
}

/// An entry of `elara list`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListEntry {
    pub kind: EntryKind,
    pub name: String,
    pub synonyms: &'static [&'static str],
    /// The purpose, in a sentence.
    pub about: String,
    /// More text, in paragraphs. Indented lines are not wrapped. Empty for patterns, because
    /// [`patterns`](super::patterns) has their text.
    pub text: String,
    /// The pattern that it is about, if elara can describe that.
    pub pattern: Option<&'static Pattern>,
    /// Whether it is a consistency level, whose name may also be a synonym of other entries.
    pub is_level: bool,
}

impl ListEntry {
    fn new(kind: EntryKind, name: &str, about: &str) -> Self {
        Self {
            kind,
            name: name.into(),
            synonyms: &[],
            about: about.into(),
            text: String::new(),
            pattern: None,
            is_level: false,
        }
    }

    const fn synonyms(mut self, synonyms: &'static [&'static str]) -> Self {
        self.synonyms = synonyms;
        self
    }

    fn with_text(mut self, text: String) -> Self {
        self.text = text;
        self
    }

    pub fn known_name(&self) -> KnownName<'_> {
        KnownName { name: &self.name, synonyms: self.synonyms }
    }
}

/// All entries, sorted by kind.
pub fn entries(program: &Program<'_>) -> Vec<ListEntry> {
    let systems = program.descriptions();
    let mut entries: Vec<ListEntry> = systems.iter().map(|system| system_entry(system)).collect();
    entries.extend(pattern_entries(program.shipped.patterns(), &systems));
    entries.extend(checker_entries(program));
    entries.extend(FAULTS.iter().map(|spec| fault_entry(spec, program.terminal.width)));
    entries.extend(program.workloads().iter().map(|workload| workload_entry(workload, program)));

    // The functions: those that clients of the key-value workload invoke, then each system's own.
    for function in KEY_VALUE.drawn_functions() {
        let entry = ListEntry::new(EntryKind::Functions, function.name, function.about);
        entries.push(entry.synonyms(function.synonyms));
    }
    for system in &systems {
        let about = format!("A function of {}.", system.name);
        let functions = system.functions.iter();
        entries.extend(functions.map(|name| ListEntry::new(EntryKind::Functions, name, &about)));
    }

    for (name, file) in program.shipped.scenarios() {
        entries.push(scenario_entry(&name, &file.scenario, program));
    }
    for (name, about, synonyms) in GLOSSARY {
        entries.push(ListEntry::new(EntryKind::Words, name, about).synonyms(synonyms));
    }

    // The entry of a checker with the name of a level describes that level.
    let mut levels = level_entries(program);
    levels.retain(|level| {
        !entries.iter().any(|entry| entry.kind == EntryKind::Checkers && entry.name == level.name)
    });
    entries.extend(levels);
    entries
}

/// The consistency levels. Workloads may mean different things by one name.
fn level_entries(program: &Program<'_>) -> Vec<ListEntry> {
    let mut levels: SortedMap<&str, SortedMap<String, Vec<&str>>> = SortedMap::new();
    for workload in program.workloads() {
        for Level { name, about, property, .. } in (workload.levels)() {
            let meaning = format!("{about} Its checker is {}.", property.name);
            levels.entry(name).or_default().entry(meaning).or_default().push(workload.name);
        }
    }

    let entries = levels.into_iter().map(|(name, meanings)| {
        let paragraphs: Vec<String> = meanings
            .iter()
            .map(|(meaning, workloads)| format!("For {}: {meaning}", workloads.join(", ")))
            .collect();
        let entry = ListEntry::new(EntryKind::Words, name, "A consistency level of a workload.");
        ListEntry { is_level: true, ..entry.with_text(paragraphs.join("\n\n")) }
    });
    entries.collect()
}

/// The patterns that these systems have, and everything else that they can switch off.
fn pattern_entries(patterns: &'static [Pattern], systems: &[Arc<Description>]) -> Vec<ListEntry> {
    let is_used = |pattern: &&Pattern| {
        has_ablation(systems, pattern.name)
            || systems.iter().any(|system| system.presentation.patterns.contains(&pattern.name))
    };
    let entry = |pattern: &'static Pattern| ListEntry {
        pattern: Some(pattern),
        synonyms: pattern.synonyms,
        ..ListEntry::new(EntryKind::Patterns, pattern.name, pattern.about)
    };
    let mut entries: Vec<ListEntry> = patterns.iter().filter(is_used).map(entry).collect();

    for system in systems {
        for ablation in &system.ablations {
            if entries.iter().all(|known| known.name != ablation.name) {
                let about = format!("Without it, in {}: {}", system.name, ablation.about);
                entries.push(ListEntry::new(EntryKind::Patterns, ablation.name, &about));
            }
        }
    }
    entries
}

/// The entry of a system, with its options and the patterns that it can switch off.
fn system_entry(system: &Description) -> ListEntry {
    let mut text = system.presentation.text.to_owned();
    if !system.options.is_empty() {
        text += "\n\nOptions, with their defaults:\n";
    }
    for option in &system.options {
        text += &format!("  {:<18} {}", option.name, option.about);
        if let Some(default) = default_value(option.kind) {
            text += &format!(" ({})", default.to_string().replace('"', ""));
        }
        text.push('\n');
    }

    if !system.ablations.is_empty() {
        let off: Vec<&str> = system.ablations.iter().map(|ablation| ablation.name).collect();
        text += &format!("\nCan be switched off: {}.", off.join(", "));
    }

    if system.has_default_scenario {
        text += &format!("\nIts default scenario is called `{}` too.", system.name);
    }

    let entry = ListEntry::new(EntryKind::Systems, system.name, system.about)
        .synonyms(system.presentation.synonyms);
    entry.with_text(text.trim_start().to_owned())
}

fn workload_entry(workload: &Workload, program: &Program<'_>) -> ListEntry {
    let about = match WORKLOADS.iter().find(|original| original.alias == Some(workload.name)) {
        Some(original) => format!("Maelstrom's name for {}.", original.name),
        None => workload.about.to_owned(),
    };
    let text = workloads::describe(workload, program.name, program.terminal.width);
    ListEntry::new(EntryKind::Workloads, workload.name, &about).with_text(text)
}

/// All checkers: elara's general ones, then those that only some systems or workloads have.
fn checker_entries(program: &Program<'_>) -> Vec<ListEntry> {
    // Each specific checker, with the systems and workloads that use it.
    let mut specific: SortedMap<&str, (Property, Vec<String>)> = SortedMap::new();
    let mut add = |property: Property, user: String| {
        let (_, users) = specific.entry(property.name).or_insert((property, Vec::new()));
        users.push(user);
    };
    for system in program.systems {
        for property in system.properties() {
            add(property, system.description().name.into());
        }
    }
    for workload in program.workloads() {
        for Level { name, about, property, .. } in (workload.levels)() {
            add(Property { about, ..property }, format!("{} at the level {name}", workload.name));
        }
    }
    specific.retain(|name, _| checkers::entry(name).is_none());

    let general = checkers::checkers().map(|RegistryEntry { property, needs, source, .. }| {
        checker_entry(
            property,
            &format!("It checks: {}.\n\nSource: {source}", needs.replace('`', "")),
        )
    });
    let specific = specific.into_values().map(|(property, users)| {
        checker_entry(&property, &format!("Checks each run of {}.", users.join(", ")))
    });
    general.chain(specific).collect()
}

/// The entry of a checker for `elara list` and `elara explain`. `text` says what it checks, and
/// also serves as the summary if the property has no description.
fn checker_entry(property: &Property, text: &str) -> ListEntry {
    let Property { name, about, .. } = property;
    if about.is_empty() {
        return ListEntry::new(EntryKind::Checkers, name, text);
    }

    let kind = match property.when {
        When::Always => "Safety: nothing bad happens.",
        When::Eventually if property.is_liveness() => "Liveness: something good happens in time.",
        When::Eventually => "Safety and liveness: answers are right, and complete in time.",
        When::Sometimes => "Coverage: something happens in some run.",
    };
    ListEntry::new(EntryKind::Checkers, name, about).with_text(format!("{kind}\n\n{text}"))
}

/// The entry of a fault for `elara explain`: an example, and a table of its keys in `width`
/// columns. Keys are indented by 2 spaces, and the forms of their values by 4.
fn fault_entry(spec: &FaultSpec, width: usize) -> ListEntry {
    const VALUE_INDENT: usize = 4;

    let mut text = format!("  {}\n\nKeys:\n", spec.example);
    for key in spec.keys() {
        text += &format_row(&format!("  {}", key.name), key.about, width);
        text += &describe_value(&key.value_schema, VALUE_INDENT, width);
    }
    ListEntry::new(EntryKind::Faults, spec.name, spec.about).synonyms(spec.synonyms).with_text(text)
}

/// Table rows with the keys and the words that the JSON Schema `value` allows, each with its
/// description. They are indented by `indent` spaces, nested keys by more, and wrapped at `width`.
fn describe_value(value: &Value, indent: usize, width: usize) -> String {
    let mut text = String::new();
    let description =
        |schema: &Value| schema["description"].as_str().unwrap_or_default().to_owned();
    let forms = value["anyOf"].as_array();

    for form in forms.map_or(slice::from_ref(value), Vec::as_slice) {
        // If there are several forms, each has its own description. A single form was described
        // with its key.
        let form_help = if forms.is_some() { description(form) } else { String::new() };
        let words = form["enum"].as_array().into_iter().flatten().map(Value::to_string);
        let mut words = words.collect::<Vec<_>>().join(", ");
        if form["type"] == "array" && !form_help.is_empty() {
            words = "[...]".into();
        }

        // The description stands next to the last line of the allowed words.
        let lines = if words.is_empty() { Vec::new() } else { wrapped(&words, width - indent) };
        for (number, line) in (1..).zip(&lines) {
            let line_help = if number == lines.len() { form_help.as_str() } else { "" };
            text += &format_row(&format!("{:indent$}{line}", ""), line_help, width);
        }

        let keys = form["properties"].as_object().into_iter().flatten();
        let keys: Vec<_> = keys.filter(|(name, _)| *name != "$comment").collect();
        for &(name, inner) in &keys {
            let is_whole_form = keys.len() == 1 && !form_help.is_empty();
            let key_help = if is_whole_form { form_help.clone() } else { description(inner) };
            text += &format_row(&format!("{:indent$}{name}", ""), &key_help, width);
            text += &describe_value(inner, indent + 2, width);
        }
    }
    text
}

/// A name and its description, wrapped into as many lines as it needs.
fn format_row(name: &str, about: &str, width: usize) -> String {
    const ABOUT_COLUMN: usize = 27;
    let mut about = wrapped(about, width - ABOUT_COLUMN);
    // A long name gets a line of its own, and a name without a description still needs a line.
    if name.len() >= ABOUT_COLUMN || about.is_empty() {
        about.insert(0, String::new());
    }

    let names = iter::once(name).chain(iter::repeat(""));
    let lines = names.zip(about).map(|(name, about)| format!("{name:<ABOUT_COLUMN$}{about}"));
    lines.map(|line| line.trim_end().to_owned() + "\n").collect()
}

fn scenario_entry(name: &str, scenario: &Scenario, program: &Program<'_>) -> ListEntry {
    let about = &scenario.about;
    let sentence = about.split_inclusive(". ").next().unwrap_or("").trim_end().to_owned();
    let text = format!("{about}\n\nRun it with\n\n  {} run {name}", program.name);
    ListEntry::new(EntryKind::Scenarios, name, &sentence).with_text(text)
}

#[cfg(test)]
mod tests {
    use elara_patterns::PATTERNS;
    use elara_run::systems::System;
    use elara_systems::SYSTEMS;

    use super::*;
    use crate::arguments::ColorChoice;
    use crate::terminal::Terminal;

    #[test]
    fn descriptions_name_checkers_and_patterns_that_exist() {
        for system in SYSTEMS.iter().map(System::description) {
            let ablations = &system.ablations;
            for ablation in ablations {
                let listed = PATTERNS.iter().any(|pattern| pattern.name == ablation.name);
                assert!(listed, "list {} in src/book/patterns/lib.rs", ablation.name);
                assert!(!ablation.violates.is_empty() && ablation.about.ends_with('.'));
            }

            let violated = ablations.iter().flat_map(|ablation| ablation.violates);
            let promised = system.promised().iter();
            for name in violated.chain(promised).chain(system.invariants) {
                assert!(checkers::names().contains(name), "{} names {name}", system.name);
            }
        }
    }

    #[test]
    fn names_are_unique_within_a_kind() {
        let terminal = Terminal::new(ColorChoice::Never);
        let trust = crate::trust::Trust::default();
        let systems: Vec<&dyn System> = SYSTEMS.iter().map(|system| system as _).collect();
        let descriptions = crate::program::descriptions(&systems);
        let shipped = crate::shipped::Shipped { texts: &[], systems: descriptions, clusters: &[] };
        let program = Program {
            name: "elara",
            systems: &systems,
            shipped,
            server_files: &[],
            terminal,
            trust,
            records: crate::files::Records::default(),
            is_playground: false,
        };

        let mut all: Vec<_> =
            entries(&program).into_iter().map(|entry| (entry.kind, entry.name)).collect();
        let before = all.len();
        all.sort();
        all.dedup();
        assert_eq!(all.len(), before);
    }
}
