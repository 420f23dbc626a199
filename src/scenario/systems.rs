//! The system of a scenario, and its options.
//!
//! The system's [`Description`] has the valid options, patterns and coverage marks.

use serde_json::{Value, json};

use crate::kernel::ids::NodeId;
use crate::patterns::synonyms;
use crate::scenario::entries::{entries, reject_duplicate};
use crate::scenario::error::{Decoded, Problem};
use crate::scenario::forms::{ValueForm, object};
use crate::scenario::json::{Json, shortened};
use crate::scenario::keys::{Keys, Object};
use crate::scenario::schema::{self, reference};
use crate::scenario::suggest::{self, KnownName};
use crate::scenario::target::{node, node_value};
use crate::scenario::values::{
    count, duration_text, list_of, one_of, positive_duration, range, size, size_value, some_of,
    text,
};
use crate::scenario::workload::Functions;
use crate::system::{Description, OWN, OptionKind, OptionSchema, OptionValue, SystemConfig};
use crate::systems::descriptions;
use crate::world::cluster::Cluster;

/// The system that a scenario runs, and its options.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SystemChoice {
    /// The description of the system.
    pub description: &'static Description,
    /// The options that the scenario sets. The others keep their defaults.
    pub options: Vec<(String, OptionValue)>,
}

impl SystemChoice {
    /// A system with default options, such as your own.
    #[must_use]
    pub const fn of(description: &'static Description) -> Self {
        Self { description, options: Vec::new() }
    }

    /// A system that is built in code and has no description.
    #[must_use]
    pub const fn own() -> Self {
        Self::of(&OWN)
    }

    /// The system of this name that comes with elara, with default options.
    ///
    /// # Panics
    /// If there is none.
    #[must_use]
    pub fn named(name: &str) -> Self {
        let known = descriptions();
        let found = known.iter().find(|system| system.name == name);
        Self::of(found.unwrap_or_else(|| panic!("no system `{name}` comes with elara")))
    }

    /// Adds an option.
    #[must_use]
    pub fn with(mut self, name: &str, value: OptionValue) -> Self {
        self.options.push((name.to_owned(), value));
        self
    }

    /// The system's name.
    #[must_use]
    pub const fn name(&self) -> &'static str {
        self.description.name
    }

    /// The settings for the system's nodes, with these patterns off.
    ///
    /// # Errors
    /// The first unknown pattern, with a suggestion.
    ///
    /// # Panics
    /// If the system does not have one of the options: see [`Scenario::validate`](crate::scenario::Scenario::validate).
    pub fn config(&self, without: &[String]) -> Result<SystemConfig, String> {
        without
            .iter()
            .try_for_each(|name| pattern(self.description, name))
            .map_err(Unknown::message)?;
        Ok(SystemConfig::new(self.description, self.options.clone(), without.to_vec()))
    }
}

/// Whether a system comes with elara. Any other may have its own functions and checkers.
pub(crate) fn is_built_in(system: &Description) -> bool {
    // Your own system may have the same name as one of elara's, so the address decides.
    *system != OWN && descriptions().iter().any(|ours| std::ptr::eq(*ours, system))
}

pub(super) const SYSTEM: ValueForm<SystemChoice> =
    ValueForm { schema: || reference("system"), ..object() };

impl Object for SystemChoice {
    fn blank() -> Self {
        Self::own()
    }

    fn keys(&mut self, keys: &mut Keys<'_>) {
        keys.object("the system", "Which system runs, and its options.");
        keys.key("kind", "the system's name")
            .also(&["name", "type"])
            .required(&mut self.description, KIND);
        keys.learn(|context| {
            context.system.set(self.description);
            context.functions.set(Functions::of(self.description));
        });
        keys.key("options", "its options; what is left out has a default")
            .given(&mut self.options, OPTIONS);
    }
}

const KIND: ValueForm<&'static Description> = ValueForm::new(
    || reference("name"),
    |json, context| {
        let known = context.systems.iter();
        let known = known.map(|it| KnownName { name: it.name, synonyms: it.synonyms }).collect();
        let name = one_of("system", known)(json).map_err(add_hint)?;
        let found = context.systems.iter().find(|system| system.name == name);
        Ok(found.expect("the name was found among these"))
    },
    |system, _| json!(system.name),
);

/// If no name is close, the system may be defined in the user's crate.
fn add_hint(mut problem: Problem) -> Problem {
    if problem.cure.starts_with("expected ") {
        problem.cure += "; run a system of your own with your own program";
    }
    problem
}

const OPTIONS: ValueForm<Vec<(String, OptionValue)>> = ValueForm::new(
    schema::text,
    |json, context| options(json, context.system.get(), context.cluster()),
    |options, cluster| {
        options.iter().map(|(name, value)| (name.clone(), value_of(value, cluster))).collect()
    },
);

pub(super) const PATTERNS: ValueForm<Vec<String>> = ValueForm::new(
    || schema::list(&reference("pattern")),
    |json, context| list_of(read_pattern(context.system.get()))(json),
    |names, _| json!(names),
);

const MARK: &str = r"^[a-z][a-z0-9-]*(\.[a-z][a-z0-9-]*)+$";

pub(super) const MARKS: ValueForm<Vec<String>> = ValueForm::new(
    || schema::list(&json!({ "type": "string", "pattern": MARK })),
    |json, context| list_of(read_mark(context.system.get()))(json),
    |names, _| json!(names),
);

fn options(
    json: &Json,
    system: &Description,
    cluster: &Cluster,
) -> Decoded<Vec<(String, OptionValue)>> {
    let entries = entries(json, "the options of the system")?;
    let mut options = Vec::new();
    for (index, entry) in entries.iter().enumerate() {
        let option = option(system, &entry.key).map_err(|unknown| unknown.of(entry.id))?;
        reject_duplicate(&entries[..index], entry)?;
        options.push((entry.key.clone(), option_value(&entry.value, option.kind, cluster)?));
    }
    Ok(options)
}

fn option_value(json: &Json, kind: OptionKind, cluster: &Cluster) -> Decoded<OptionValue> {
    Ok(match kind {
        OptionKind::Duration(_) => OptionValue::Duration(positive_duration(json)?),
        OptionKind::DurationRange(..) => {
            let (low, high) = range(positive_duration)(json)?;
            OptionValue::DurationRange(low, high)
        }
        OptionKind::Count(_) => OptionValue::Count(count(1..=u64::from(u32::MAX))(json)?),
        OptionKind::Limit(_) => OptionValue::Count(count(1..=u64::MAX)(json)?),
        OptionKind::Size(_) => OptionValue::Size(size(json)?),
        OptionKind::OneOf(words) => OptionValue::Word(one_of("word", words.to_vec())(json)?),
        OptionKind::Text(_) => OptionValue::Text(text(json)?.to_owned()),
        OptionKind::Voters => OptionValue::Nodes(distinct_nodes(json, cluster)?),
        OptionKind::Node => OptionValue::Node(node(cluster)(json)?),
    })
}

/// Reads a list of nodes without duplicates.
pub(super) fn distinct_nodes(json: &Json, cluster: &Cluster) -> Decoded<Vec<NodeId>> {
    let nodes = some_of(node(cluster))(json)?;
    let mut sorted = nodes.clone();
    sorted.sort_unstable();
    match sorted.windows(2).find(|pair| pair[0] == pair[1]) {
        None => Ok(nodes),
        Some(pair) => {
            let problem = format!("the node `{}` appears twice", cluster.name(pair[0]));
            Err(Problem::at(json, problem).cure("keep one of them"))
        }
    }
}

/// Reads the name of a pattern that the system can switch off.
pub(super) fn read_pattern(system: &Description) -> impl Fn(&Json) -> Decoded<String> {
    |json| {
        let name = text(json)?;
        pattern(system, name).map_err(|unknown| unknown.of(json.id))?;
        Ok(name.to_owned())
    }
}

fn read_mark(system: &Description) -> impl Fn(&Json) -> Decoded<String> {
    |json| {
        let name = text(json)?;
        mark(system, name).map_err(|unknown| unknown.of(json.id))?;
        Ok(name.to_owned())
    }
}

/// An unknown name, with a suggestion.
struct Unknown {
    problem: String,
    cure: String,
}

impl Unknown {
    fn of(self, id: u32) -> Problem {
        Problem::of(id, self.problem).cure(self.cure)
    }

    fn message(self) -> String {
        if self.cure.is_empty() { self.problem } else { format!("{}; {}", self.problem, self.cure) }
    }
}

fn option<'a>(system: &'a Description, name: &str) -> Result<&'a OptionSchema, Unknown> {
    system.options.iter().find(|option| option.name == name).ok_or_else(|| {
        let problem = format!("{} has no option `{}`", system.name, shortened(name));
        let names = system.options.iter().map(|option| option.name);
        Unknown { problem, cure: suggest::cure(name, names) }
    })
}

fn pattern(system: &Description, name: &str) -> Result<(), Unknown> {
    let names = system.ablations.iter().map(|ablation| ablation.name);
    if names.clone().any(|known| known == name) {
        return Ok(());
    }
    let known = names.map(|name| KnownName { name, synonyms: synonyms(name) });
    let problem = format!("{} has no pattern `{}` to switch off", system.name, shortened(name));
    Err(Unknown { problem, cure: suggest::cure(name, known) })
}

/// Accepts the marks that the system lists, or any text in the form of a mark if it lists none.
fn mark(system: &Description, name: &str) -> Result<(), Unknown> {
    if system.marks.is_empty() && is_mark(name) || system.reachable().any(|known| known == name) {
        return Ok(());
    }
    let problem = format!("{} has no coverage mark `{}`", system.name, shortened(name));
    let cure = if system.marks.is_empty() {
        "write two words, such as \"log.truncated\"".into()
    } else {
        suggest::cure(name, system.reachable())
    };
    Err(Unknown { problem, cure })
}

/// Whether a text has the form of a mark: two or more parts of lower-case letters, digits and dashes, joined by dots.
fn is_mark(text: &str) -> bool {
    let plain = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-';
    let part =
        |part: &str| part.starts_with(|c: char| c.is_ascii_lowercase()) && part.bytes().all(plain);
    text.contains('.') && text.split('.').all(part)
}

fn value_of(value: &OptionValue, cluster: &Cluster) -> Value {
    match value {
        OptionValue::Duration(span) => json!(duration_text(*span)),
        OptionValue::DurationRange(low, high) => {
            json!([duration_text(*low), duration_text(*high)])
        }
        OptionValue::Count(count) => json!(count),
        OptionValue::Size(size) => size_value(*size),
        OptionValue::Word(word) => json!(word),
        OptionValue::Text(text) => json!(text),
        OptionValue::Node(node) => node_value(*node, cluster),
        OptionValue::Nodes(nodes) => nodes.iter().map(|&node| node_value(node, cluster)).collect(),
    }
}

/// The default of an option as in a file; `None` for nodes.
#[must_use]
pub fn default_value(kind: OptionKind) -> Option<Value> {
    kind.default_value().map(|value| value_of(&value, &Cluster::default()))
}
