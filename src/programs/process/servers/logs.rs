//! The meaning of a server's log: claims, coverage points, signs of bugs, and the sign that it is
//! ready.

pub(crate) mod bugs;

use std::time::Duration;

use elara_base::claim::Role;
use elara_base::node::context::Machine;
use elara_base::node::incident::{Incident, IncidentKind};
use elara_base::primitives::ids::{Generation, GroupId};
use elara_base::primitives::names::interned;
use elara_base::primitives::time::LocalTime;
use elara_base::system::deployment::{GROUP_CAPTURE, LogMeaning, Readiness, ServerKind};
use elara_base::words::log_lines::{LogSeverity, masked, message, severity};
use regex_lite::Regex;

use crate::protocol::excerpt;

/// A line that is older than this is taken to have nothing to do with the end of its server.
const AGE_MAX: Duration = Duration::from_secs(2);

/// A server that outlives the sign of a bug by this time has survived it, unless it then aborts.
const CRASH_DELAY_MAX: Duration = Duration::from_millis(100);

/// A line of the log that may explain the end of its server.
struct LoggedError {
    severity: LogSeverity,
    at: LocalTime,
    line: String,
}

/// The reader of one process's log.
pub(super) struct Log {
    patterns: Vec<(LogMeaning, Regex)>,
    ready: Option<Regex>,
    /// The name of the group of its kind.
    group: String,
    /// The last of its most severe recent lines.
    error: Option<LoggedError>,
    pub is_ready: bool,
    pub has_led: bool,
}

impl Log {
    pub fn new(kind: &ServerKind) -> Self {
        let compile =
            |pattern: &str| Regex::new(pattern).expect("it was checked with the scenario");
        let patterns = kind
            .logs
            .iter()
            .map(|(meaning, pattern)| (meaning.clone(), compile(pattern)))
            .collect();
        let ready = match &kind.ready {
            Some(Readiness::Log(pattern)) => Some(compile(pattern)),
            _ => None,
        };
        let group = kind.group.as_ref().unwrap_or(&kind.name).clone();
        Self { patterns, ready, group, error: None, is_ready: false, has_led: false }
    }

    pub fn declare_coverage_points(&self, machine: &mut Machine<'_>) {
        for (meaning, _) in &self.patterns {
            if let LogMeaning::CoveragePoint(name) = meaning {
                machine.declare_coverage_point(interned(name));
            }
        }
    }

    /// Reads the lines of one turn, and makes their claims and coverage points. Returns the first
    /// line that shows a bug, unless the scenario ignores it. `groups` has the names of the replica
    /// groups by id, and gains new ones.
    pub fn read(
        &mut self,
        lines: &[String],
        host_names: &[String],
        groups: &mut Vec<String>,
        machine: &mut Machine<'_>,
    ) -> Option<Incident> {
        let mut first_bug = None;
        for (index, line) in lines.iter().enumerate() {
            self.is_ready =
                self.is_ready || self.ready.as_ref().is_some_and(|pattern| pattern.is_match(line));
            self.claim(line, groups, machine);

            let bug = bugs::find(line, lines.get(index + 1).map(String::as_str))
                .or_else(|| self.means(&LogMeaning::Violation, line).then(|| message(line)));
            let Some(text) = bug else {
                self.add_error(severity(line), line, machine.now());
                continue;
            };
            self.add_error(LogSeverity::Bug, &text, machine.now());
            if !self.means(&LogMeaning::Ignore, line) && !self.means(&LogMeaning::Ignore, &text) {
                first_bug = first_bug.or(Some(text));
            }
        }

        let text = first_bug?;
        // The signature must be the same in all runs with this bug: a panic's source location, or
        // else the text without numbers and host names.
        let signature = bugs::place(&text).map_or_else(|| masked(&text, host_names), str::to_owned);
        Some(Incident::new(IncidentKind::Log, excerpt(&text), excerpt(&signature)))
    }

    /// Whether the line matches one of the scenario's patterns for this meaning.
    pub fn means(&self, meaning: &LogMeaning, line: &str) -> bool {
        self.patterns.iter().any(|(other, pattern)| other == meaning && pattern.is_match(line))
    }

    /// Makes the claims and coverage points of a line. It counts once for each meaning, however
    /// many of its patterns match.
    fn claim(&mut self, line: &str, groups: &mut Vec<String>, machine: &mut Machine<'_>) {
        for patterns in self.patterns.chunk_by(|(one, _), (next, _)| one == next) {
            let (meaning, _) = &patterns[0];
            let matching = || {
                patterns.iter().map(|(_, pattern)| pattern).find(|pattern| pattern.is_match(line))
            };
            match meaning {
                LogMeaning::Role(role) => {
                    let Some(pattern) = matching() else { continue };
                    let found = pattern.captures(line).expect("it matches");

                    // The term is the first capture other than that of the group.
                    let mut captures = pattern.capture_names().zip(found.iter()).skip(1);
                    let term = captures.find(|(name, _)| *name != Some(GROUP_CAPTURE));
                    let term = term.and_then(|(_, term)| term?.as_str().parse().ok());
                    let generation = term.map_or(Generation::NONE, Generation);

                    let shard = found.name(GROUP_CAPTURE).map_or("", |capture| capture.as_str());
                    let group = group_id(groups, format!("{} {shard}", self.group));
                    machine.for_group(group).claim_role(generation, *role);
                    self.has_led |= *role == Role::Leader;
                }
                LogMeaning::CoveragePoint(name) if matching().is_some() => {
                    machine.cover(interned(name));
                }
                LogMeaning::CoveragePoint(_) | LogMeaning::Violation | LogMeaning::Ignore => {}
            }
        }
    }

    /// Keeps a line if it explains an end better than the kept one. Of several signs of one bug,
    /// the first is the cause. Of other errors, the last is the one at which the server gives up.
    fn add_error(&mut self, severity: LogSeverity, line: &str, now: LocalTime) {
        let keeps_earlier = self.error.as_ref().is_some_and(|earlier| {
            let is_recent = now <= earlier.at + AGE_MAX;
            is_recent && (earlier.severity > severity || earlier.severity == LogSeverity::Bug)
        });
        if severity > LogSeverity::Noise && !keeps_earlier {
            self.error = Some(LoggedError { severity, at: now, line: line.to_owned() });
        }
    }

    /// The line that is most likely to explain an end `now`, and whether it has the form of a bug.
    /// `is_deliberate` says that the server has exited or aborted by itself, which may take longer
    /// than a crash.
    pub fn last_error(&self, now: LocalTime, is_deliberate: bool) -> Option<(String, bool)> {
        let error = self.error.as_ref()?;
        let is_bug = error.severity == LogSeverity::Bug;

        let is_old = now > error.at + AGE_MAX;
        let has_survived_bug = is_bug && !is_deliberate && now > error.at + CRASH_DELAY_MAX;
        if is_old || has_survived_bug {
            return None;
        }
        Some((message(&error.line), is_bug))
    }
}

/// Groups are numbered in the order in which logs first mention them.
fn group_id(groups: &mut Vec<String>, name: String) -> GroupId {
    let index = groups.iter().position(|group| *group == name).unwrap_or_else(|| {
        groups.push(name);
        groups.len() - 1
    });
    GroupId(index as u32)
}
