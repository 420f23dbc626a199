//! The system of a scenario, and its options.
//!
//! The system's [`Description`] has the valid options, patterns and coverage points.

use std::sync::Arc;

use elara_base::primitives::ids::NodeId;
use elara_base::primitives::names::interned;
use elara_base::system::deployment::Deployment;
use elara_base::system::{DEFAULT_DESCRIPTION, Description, OptionKind, OptionValue, SystemConfig};
use elara_simulation::world::cluster::Topology;
use serde_json::{Value, json};

use crate::codec::{Codec, object};
use crate::entries::read_pairs;
use crate::error::{Decoded, Problem};
use crate::json::{Json, shorten};
use crate::keys::{Keys, Object};
use crate::schema::{self, reference};
use crate::suggest::{self, KnownName};
use crate::target::{node_value, nodes_value, read_node};
use crate::values::{
    count, duration_text, list_of, non_empty_list_of, one_of, positive_duration, range, size,
    size_value, text,
};

/// The system that a scenario runs, and its options.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SystemChoice {
    /// The description of the system.
    pub description: Arc<Description>,
    /// The options that the scenario sets. The others keep their defaults.
    pub options: Vec<(String, OptionValue)>,
    /// The real servers and their clients, if the scenario has `servers`.
    pub deployment: Option<Deployment>,
}

/// The value of a [`Command`](OptionKind::Command) option, or a command of real servers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ShellCommand {
    /// The name of the option; for real servers, the path of the key.
    pub option: &'static str,
    /// The command line.
    pub text: String,
}

impl SystemChoice {
    /// A system with default options, such as your own.
    #[must_use]
    pub fn of(description: impl Into<Arc<Description>>) -> Self {
        Self { description: description.into(), options: Vec::new(), deployment: None }
    }

    /// A system that is built in code and has no description.
    #[must_use]
    pub fn own() -> Self {
        Self::of(Arc::clone(&DEFAULT_DESCRIPTION))
    }

    /// Adds an option.
    #[must_use]
    pub fn with(mut self, name: &str, value: OptionValue) -> Self {
        self.options.push((name.to_owned(), value));
        self
    }

    /// The system's name.
    #[must_use]
    pub fn name(&self) -> &'static str {
        self.description.name
    }

    /// The list of known systems with which a scenario of this one is read again.
    pub(crate) const fn as_list(&self) -> &[Arc<Description>] {
        std::slice::from_ref(&self.description)
    }

    /// The commands that a run executes.
    #[must_use]
    pub fn commands(&self) -> Vec<ShellCommand> {
        let command = |(name, value): &(String, OptionValue)| {
            let option = self.description.options.iter().find(|option| option.name == name)?;
            match (option.kind, value) {
                (OptionKind::Command, OptionValue::Text(text)) if !text.is_empty() => {
                    Some(ShellCommand { option: option.name, text: text.clone() })
                }
                _ => None,
            }
        };

        let texts = self.deployment.iter().flat_map(Deployment::executed_texts);
        let of_servers = texts.map(|(path, text)| ShellCommand { option: interned(&path), text });
        self.options.iter().filter_map(command).chain(of_servers).collect()
    }

    /// The configuration of the system's nodes, with the patterns in `without` off.
    ///
    /// # Errors
    /// The first unknown pattern, with a suggestion.
    ///
    /// # Panics
    /// If the system does not have one of the options: see
    /// [`Scenario::validate`](crate::Scenario::validate).
    pub fn config(&self, without: &[String]) -> Result<SystemConfig, String> {
        for name in without {
            check_pattern(&self.description, name).map_err(UnknownPattern::into_message)?;
        }
        Ok(SystemConfig::new(&self.description, self.options.clone(), without.to_vec()))
    }
}

pub(super) const SYSTEM: Codec<SystemChoice> = Codec { schema: || reference("system"), ..object() };

impl Object for SystemChoice {
    fn blank() -> Self {
        Self::own()
    }

    fn keys(&mut self, keys: &mut Keys<'_>) {
        keys.object("the system", "Which system runs, and its options.");
        keys.key("kind", "the system's name")
            .synonyms(&["name", "type"])
            .required(&mut self.description, KIND);
        keys.publish(|context| context.use_system(&self.description));
        keys.key("options", "its options; what is left out has a default")
            .defaulted(&mut self.options, OPTIONS);
    }
}

const KIND: Codec<Arc<Description>> = Codec::new(
    || reference("name"),
    |json, context| {
        // The system that runs real servers is chosen by the key `servers`, not by its name.
        let known = context.systems.iter().filter(|system| !system.host.has_client_programs);
        let known = known
            .map(|system| KnownName { name: system.name, synonyms: system.presentation.synonyms })
            .collect();
        let name = one_of("system", known)(json).map_err(mention_own_program)?;

        let found = context.systems.iter().find(|system| system.name == name);
        Ok(Arc::clone(found.expect("the name was found among these")))
    },
    |system, _| json!(system.name),
);

/// Extends the hint for an unknown system: if no name is close, it may be in the user's crate.
fn mention_own_program(mut problem: Problem) -> Problem {
    if problem.hint.starts_with("expected ") {
        problem.hint += "; run a system of your own with your own program";
    }
    problem
}

const OPTIONS: Codec<Vec<(String, OptionValue)>> = Codec::new(
    schema::text,
    |json, context| read_options(json, context.system(), context.cluster()),
    |options, cluster| {
        options.iter().map(|(name, value)| (name.clone(), write_option(value, cluster))).collect()
    },
);

pub(super) const PATTERNS: Codec<Vec<String>> = Codec::new(
    || schema::list(&reference("pattern")),
    |json, context| list_of(read_pattern(context.system()))(json),
    |names, _| json!(names),
);

const COVERAGE_POINT_REGEX: &str = r"^[a-z][a-z0-9-]*(\.[a-z][a-z0-9-]*)+$";

pub(super) const COVERAGE_POINTS: Codec<Vec<String>> = Codec::new(
    || schema::list(&json!({ "type": "string", "pattern": COVERAGE_POINT_REGEX })),
    |json, context| list_of(|json| read_coverage_point(json, context.system()))(json),
    |names, _| json!(names),
);

fn read_options(
    json: &Json,
    system: &Description,
    cluster: &Topology,
) -> Decoded<Vec<(String, OptionValue)>> {
    read_pairs(json, "the options of the system", |entry| {
        let Some(option) = system.options.iter().find(|option| option.name == entry.key) else {
            let problem = format!("{} has no option `{}`", system.name, shorten(&entry.key));
            let names = system.options.iter().map(|option| option.name);
            return Err(
                Problem::at_id(entry.id, problem).hint(suggest::name_hint(&entry.key, names))
            );
        };
        read_option(&entry.value, option.kind, cluster)
    })
}

#[deny(clippy::wildcard_enum_match_arm)]
fn read_option(json: &Json, kind: OptionKind, cluster: &Topology) -> Decoded<OptionValue> {
    Ok(match kind {
        OptionKind::Duration(_) => OptionValue::Duration(positive_duration(json)?),
        OptionKind::DurationRange(..) => {
            let (low, high) = range(positive_duration)(json)?;
            OptionValue::DurationRange(low, high)
        }
        OptionKind::Number(_) => OptionValue::Count(count(0..=u64::MAX)(json)?),
        OptionKind::Count(_) => OptionValue::Count(count(1..=u64::from(u32::MAX))(json)?),
        OptionKind::CountUpTo(_, max) => OptionValue::Count(count(1..=max)(json)?),
        OptionKind::Limit(_) => OptionValue::Count(count(1..=u64::MAX)(json)?),
        OptionKind::Size(_) => OptionValue::Size(size(json)?),
        OptionKind::OneOf(words) | OptionKind::Choice(words) => {
            if json.as_str().is_none() {
                return Err(Problem::expected(json, crate::one_of(words)));
            }
            OptionValue::Word(one_of("word", words.to_vec())(json)?)
        }
        OptionKind::Text(_) | OptionKind::Command => OptionValue::Text(text(json)?.to_owned()),
        OptionKind::Voters => OptionValue::Nodes(distinct_nodes(json, cluster)?),
        OptionKind::Node => OptionValue::Node(read_node(cluster)(json)?),
        _ => unreachable!("the lint on this function finds a variant without an arm"),
    })
}

/// Reads a list of nodes without duplicates.
pub(super) fn distinct_nodes(json: &Json, cluster: &Topology) -> Decoded<Vec<NodeId>> {
    let nodes = non_empty_list_of(read_node(cluster))(json)?;

    let mut sorted = nodes.clone();
    sorted.sort_unstable();
    match sorted.windows(2).find(|pair| pair[0] == pair[1]) {
        None => Ok(nodes),
        Some(pair) => {
            let problem = format!("the node `{}` appears twice", cluster.name(pair[0]));
            Err(Problem::at(json, problem).hint("keep one of them"))
        }
    }
}

/// Reads the name of a pattern that the system can switch off, such as `pre-vote`.
pub(super) fn read_pattern(system: &Description) -> impl Fn(&Json) -> Decoded<String> {
    |json| {
        let name = text(json)?;
        check_pattern(system, name)
            .map_err(|unknown| Problem::at(json, unknown.problem).hint(unknown.hint))?;
        Ok(name.to_owned())
    }
}

/// The error for a pattern that a system does not have, in a file or on the command line.
struct UnknownPattern {
    problem: String,
    hint: String,
}

impl UnknownPattern {
    fn into_message(self) -> String {
        if self.hint.is_empty() { self.problem } else { format!("{}; {}", self.problem, self.hint) }
    }
}

/// Rejects the name of a pattern that this system cannot switch off. Its `ablations` list those
/// that it can.
fn check_pattern(system: &Description, name: &str) -> Result<(), UnknownPattern> {
    let names = system.ablations.iter().map(|ablation| ablation.name);
    if names.clone().any(|known| known == name) {
        return Ok(());
    }

    let known = names.map(|name| {
        let pattern = system.catalog.iter().find(|pattern| pattern.name == name);
        KnownName { name, synonyms: pattern.map_or(&[], |pattern| pattern.synonyms) }
    });
    let problem = format!("{} has no pattern `{}` to switch off", system.name, shorten(name));
    Err(UnknownPattern { problem, hint: suggest::name_hint(name, known) })
}

/// Reads the name of a coverage point: a place in the code that a run should reach, such as
/// `log.truncated`. If the system lists none, any name of that form is accepted, and for real
/// programs any text, because the message of an assertion is a coverage point too.
fn read_coverage_point(json: &Json, system: &Description) -> Decoded<String> {
    let name = text(json)?;
    let is_listed = system.reachable_coverage_points().any(|known| known == name);
    let is_plausible = is_coverage_point(name) || (system.host.has_processes && !name.is_empty());
    if is_listed || (system.coverage_points.is_empty() && is_plausible) {
        return Ok(name.to_owned());
    }

    let problem = format!("{} has no coverage point `{}`", system.name, shorten(name));
    let hint = if system.coverage_points.is_empty() {
        "write two words, such as \"log.truncated\"".into()
    } else {
        suggest::name_hint(name, system.reachable_coverage_points())
    };
    Err(Problem::at(json, problem).hint(hint))
}

/// Whether a text has the form of a coverage point: two or more parts of lower-case letters, digits
/// and dashes, joined by dots.
pub(crate) fn is_coverage_point(text: &str) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-';
    let is_part = |part: &str| {
        part.starts_with(|c: char| c.is_ascii_lowercase()) && part.bytes().all(is_allowed)
    };
    text.contains('.') && text.split('.').all(is_part)
}

fn write_option(value: &OptionValue, cluster: &Topology) -> Value {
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
        OptionValue::Nodes(nodes) => nodes_value(nodes, cluster),
    }
}

/// The default of an option, as a file would state it. `None` for options that name nodes.
#[must_use]
pub fn default_value(kind: OptionKind) -> Option<Value> {
    kind.default_value().map(|value| write_option(&value, &Topology::default()))
}
