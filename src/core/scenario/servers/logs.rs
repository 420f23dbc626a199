//! The key `logs` of a kind of server: regular expressions, by their meaning.

use elara_base::primitives::role::Role;
use elara_base::system::deployment::{GROUP_CAPTURE, LogMeaning};
use regex_lite::Regex;
use serde_json::{Value, json};

use crate::Scenario;
use crate::codec::Codec;
use crate::entries::read_entries;
use crate::error::{Decoded, Problem};
use crate::json::{Json, JsonContent, JsonEntry, shorten};
use crate::schema;
use crate::suggest::{KnownName, did_you_mean};
use crate::systems::is_coverage_point;
use crate::values::{non_empty_list_of, text};

/// The first words of elara's own coverage points in a run of servers.
const RESERVED: [&str; 3] = ["setup.", "server.exited", "assertion.checked"];

pub(super) const LOGS: Codec<Vec<(LogMeaning, String)>> = Codec::new(
    || {
        let patterns = schema::any_of([schema::text(), schema::non_empty_list(&schema::text())]);
        schema::map(None, &patterns)
    },
    |json, _| read_logs(json),
    |patterns, _| write_logs(patterns),
);

/// Reads the regular expressions that give a meaning to lines of a server's log, as in
/// `{ "leader": "became leader" }`. A meaning with several expressions gives one pair for each.
fn read_logs(json: &Json) -> Decoded<Vec<(LogMeaning, String)>> {
    let lists = read_entries(json, "meanings with their regular expressions", |entry| {
        let meaning = read_meaning(entry)?;
        let patterns = match entry.value.content {
            JsonContent::List(_) => non_empty_list_of(read_regex)(&entry.value)?,
            _ => vec![read_regex(&entry.value)?],
        };
        Ok(patterns.into_iter().map(|pattern| (meaning.clone(), pattern)).collect::<Vec<_>>())
    })?;
    let patterns = lists.concat();

    let has = |role| patterns.iter().any(|(meaning, _)| *meaning == LogMeaning::Role(role));
    if !has(Role::Leader) && (has(Role::Follower) || has(Role::Candidate)) {
        let problem = Problem::at(json, "these roles mean nothing without a leader");
        return Err(problem.hint("add a pattern for `leader`"));
    }
    Ok(patterns)
}

/// Reads a key of `logs`: a fixed meaning such as `leader`, or the name of a coverage point.
fn read_meaning(entry: &JsonEntry) -> Decoded<LogMeaning> {
    let name = &*entry.key;
    if let Some(meaning) = LogMeaning::FIXED.into_iter().find(|meaning| meaning.name() == name) {
        return Ok(meaning);
    }

    if RESERVED.iter().any(|start| name.starts_with(start)) {
        let problem = format!("`{}` would be a coverage point of elara itself", shorten(name));
        return Err(Problem::at_id(entry.id, problem).hint("begin the name with another word"));
    }
    if is_coverage_point(name) {
        return Ok(LogMeaning::CoveragePoint(name.to_owned()));
    }

    let known = [
        KnownName { name: "leader", synonyms: &["primary", "master"] },
        KnownName { name: "follower", synonyms: &["replica", "standby", "secondary", "slave"] },
        KnownName { name: "candidate", synonyms: &["election"] },
        KnownName { name: "violation", synonyms: &["error", "panic", "fatal", "bug"] },
        KnownName { name: "ignore", synonyms: &["exempt", "allow"] },
    ];
    let hint = did_you_mean(name, known).unwrap_or_else(|| {
        "write `leader`, `follower`, `candidate`, `violation`, `ignore`, or a coverage point of \
         two words, such as \"snapshot.sent\""
            .to_owned()
    });
    Err(Problem::at_id(entry.id, format!("a line cannot mean `{}`", shorten(name))).hint(hint))
}

pub fn read_regex(json: &Json) -> Decoded<String> {
    let pattern = text(json)?;
    Regex::new(pattern).map(|_| pattern.to_owned()).map_err(|error| {
        let hint = "to match one of ()[]{}.*+?|^$ itself, put `\\\\` before it";
        Problem::at(json, format!("this is no regular expression: {error}")).hint(hint)
    })
}

/// Writes each meaning with its only pattern, or with the list of its patterns.
fn write_logs(patterns: &[(LogMeaning, String)]) -> Value {
    let entry = |list: &[(LogMeaning, String)]| {
        let patterns = match list {
            [(_, only)] => json!(only),
            _ => list.iter().map(|(_, pattern)| json!(pattern)).collect(),
        };
        let (meaning, _) = &list[0];
        (meaning.name().to_owned(), patterns)
    };
    patterns.chunk_by(|(meaning, _), (next, _)| meaning == next).map(entry).collect()
}

impl Scenario {
    /// Whether a regular expression that finds a leader in a server's log does not capture the
    /// term. The capture `group` does not count, because it names a shard or the like.
    #[must_use]
    #[doc(hidden)]
    pub fn has_leaders_without_terms(&self) -> bool {
        // The first capture is the whole match.
        let lacks_term =
            |regex: Regex| regex.capture_names().skip(1).all(|name| name == Some(GROUP_CAPTURE));

        let kinds = self.system.deployment.iter().flat_map(|deployment| &deployment.servers);
        kinds.flat_map(|kind| &kind.logs).any(|(meaning, pattern)| {
            *meaning == LogMeaning::Role(Role::Leader) && Regex::new(pattern).is_ok_and(lacks_term)
        })
    }
}
