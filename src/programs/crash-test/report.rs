//! The result of a crash test, as plain data.

use elara_base::node::unsynced::{FileSystem, Loss};
use elara_base::primitives::sorted::SortedMap;
use elara_base::words::{count_of, join_list, with_thousands_separators};
use elara_run::report::RunVerdict;
use elara_run::shard::Shard;
use serde::{Deserialize, Serialize};

use elara_diagnosis::finding::CrashFinding;
pub use elara_diagnosis::operation::InjectedError;

/// The number of files that the sentence about a mistake names.
const NAMED_FILES_MAX: usize = 8;

/// The result of a crash test, or of one shard of it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct CrashReport {
    /// The command or the scenario that was tested.
    pub subject: String,
    /// The rules of its disk.
    pub file_system: FileSystem,
    /// The shard, if it is one.
    #[doc(hidden)]
    pub shard: Option<Shard>,
    /// The crash points of the run.
    #[doc(hidden)]
    pub points: Covered,
    /// The crash points of the recoveries, if they were crashed too.
    #[doc(hidden)]
    pub recovery_points: Option<Covered>,
    /// The crash points of the second lives, if there were any.
    #[doc(hidden)]
    pub second_points: Option<Covered>,
    /// The errors that could be injected, if that was asked for: a few for each call.
    #[doc(hidden)]
    pub errors: Option<Covered>,
    /// The number of different states that were checked.
    pub states: u64,
    /// The number of those that need an injected error or a second crash.
    pub further_states: u64,
    /// At most this many states of the run were not checked: 0 if all were, and `u64::MAX` if the
    /// bound is larger. `None` if they were not counted, as in a test that was stopped.
    pub untried_states: Option<u64>,
    /// The number of checked states that failed.
    pub failed_states: u64,
    /// The failures, grouped by their mistakes, in the order in which the program makes them.
    #[doc(hidden)]
    pub groups: Vec<FailureGroup>,
    /// The same for the mistakes that were accepted as known. They do not change the verdict.
    #[doc(hidden)]
    pub known: Vec<FailureGroup>,
    /// Without a check: all that a power failure at the end could lose, one sentence each.
    pub at_risk: Option<Vec<String>>,
    /// The reasons why the test proves less than it should, one sentence each.
    pub doubts: Vec<String>,
    /// Further things that the user should know, one sentence each. They do not change the verdict.
    pub remarks: Vec<String>,
    /// For a shard: each state, by its digest. Shards meet the same states.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[doc(hidden)]
    pub shard_states: Vec<(u64, SeenState)>,
}

/// A state that was checked.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct SeenState {
    /// If it has failed, the index of its group; the known ones follow the others.
    pub group: Option<usize>,
    /// Whether it needs an injected error or a second crash.
    pub is_further: bool,
}

/// How many of some things were tested.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Covered {
    /// The number that were tested.
    pub tested: u64,
    /// The number that there are, in all shards.
    pub of: u64,
}

/// The failures with one mistake.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct FailureGroup {
    /// The explanation of the first one.
    pub finding: CrashFinding,
    /// The first one, reduced to the loss that matters.
    pub case: CrashCase,
    /// The number of different states that fail for this reason.
    pub states: u64,
    /// The files in which the mistake was seen.
    pub files: Vec<String>,
    /// The pattern or the name by which it was accepted as known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub known: Option<String>,
    /// The command line that replays the case; the caller fills it in.
    pub replay: String,
}

/// One state of a crash test: all that is needed to make it again.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct CrashCase {
    /// The call of the run that fails, if one does.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<InjectedError>,
    /// The power failure of the run.
    pub crash: ChosenCrash,
    /// The command that follows it, and its crash, if there is a second one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub second_crash: Option<(SecondStart, ChosenCrash)>,
}

/// The command that starts after a first crash.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum SecondStart {
    /// The check, which has the recovery.
    Check,
    /// The program, after a power failure.
    Run,
    /// The program, after a kill: it finds all that was unsynced in the page cache.
    RunAfterKill,
}

/// A power failure with a chosen outcome.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct ChosenCrash {
    /// The number of operations that have happened.
    pub at: usize,
    /// The losses.
    pub loses: Vec<Loss>,
}

impl CrashReport {
    /// A violation if a state failed; otherwise unknown if there is a doubt.
    #[must_use]
    pub const fn verdict(&self) -> RunVerdict {
        match (self.groups.is_empty(), self.doubts.is_empty()) {
            (false, _) => RunVerdict::Violation,
            (true, false) => RunVerdict::Unknown,
            (true, true) => RunVerdict::Ok,
        }
    }

    /// How much was tested, such as "412 of 412 crash points, all 1,930 states".
    #[must_use]
    pub fn coverage(&self) -> String {
        let part = |Covered { tested, of }, noun| {
            format!("{} of {}", with_thousands_separators(tested), count_of(of, noun))
        };

        let mut parts = vec![part(self.points, "crash point")];
        if self.states > self.further_states {
            parts.push(self.states_of_run());
        }
        if let Some(points) = self.recovery_points {
            parts.push(format!("{} in recoveries", count_of(points.tested, "crash point")));
        }
        if let Some(errors) = self.errors {
            parts.push(part(errors, "error"));
        }
        if let Some(points) = self.second_points {
            parts.push(part(points, "crash point") + " in second lives");
        }
        if self.further_states > 0 {
            parts.push(count_of(self.further_states, "further state"));
        }
        parts.join(", ")
    }

    /// The states that one crash leaves: "all 48 states", or "130 of at most 65,540 states".
    #[must_use]
    #[doc(hidden)]
    pub fn states_of_run(&self) -> String {
        let tested = self.states.saturating_sub(self.further_states);
        let states = count_of(tested, "state");
        match self.untried_states.map(|untried| untried.saturating_add(tested)) {
            None => count_of(tested, "different state"),
            Some(all) if all == tested && self.shard.is_some() => format!("all their {states}"),
            Some(all) if all == tested => format!("all {states}"),
            Some(u64::MAX) => format!("{states} of over 10^19 combinations of losses"),
            Some(all) => {
                format!(
                    "{} of at most {}",
                    with_thousands_separators(tested),
                    count_of(all, "state")
                )
            }
        }
    }

    /// The report as plain text.
    #[must_use]
    pub fn lines(&self) -> Vec<String> {
        let mut lines = vec![format!(
            "{}; {} failed.",
            self.coverage(),
            with_thousands_separators(self.failed_states)
        )];
        lines.extend(self.known.iter().map(|group| format!("Known: {}", group.summary())));

        for group @ FailureGroup { finding, states, replay, .. } in &self.groups {
            lines.push(String::new());
            lines.extend(finding.lines());
            lines.extend(finding.complaint.output.iter().map(|line| format!("  | {line}")));
            lines.extend(group.spread());
            lines.push(format!("It fails {}.", count_of(*states, "state")));
            if !replay.is_empty() {
                lines.push(format!("replay: {replay}"));
            }
        }

        lines.extend(
            self.at_risk.iter().flatten().chain(&self.doubts).chain(&self.remarks).cloned(),
        );
        lines
    }

    /// The report of a whole test from those of its shards.
    ///
    /// # Errors
    /// Unless they are the shards of one test, each of them once.
    #[doc(hidden)]
    pub fn merge(mut shards: Vec<Self>) -> Result<Self, String> {
        shards.sort_by_key(|report| report.shard);
        let first = shards.first().ok_or("there is no report")?;

        let identity = |report: &Self| {
            (
                report.subject.clone(),
                report.file_system,
                report.points.of,
                report.errors.map(|errors| errors.of),
                report.recovery_points.is_some(),
                report.second_points.is_some(),
            )
        };
        if shards.iter().any(|report| identity(report) != identity(first)) {
            return Err(
                "the reports are of different crash tests; give each shard the same options"
                    .to_owned(),
            );
        }

        let of = first.shard.unwrap_or(Shard::WHOLE).of;
        let expected = (1..=of).map(|index| Some(Shard { index, of }));
        if !shards.iter().map(|report| report.shard).eq(expected) {
            return Err(format!(
                "the reports are not those of the shards 1/{of} to {of}/{of}, each of them once"
            ));
        }

        let mut whole = Self {
            subject: first.subject.clone(),
            file_system: first.file_system,
            at_risk: first.at_risk.clone(),
            untried_states: Some(0),
            ..Self::default()
        };
        let mut groups = Vec::new();
        let mut states = SortedMap::new();
        for mut shard in shards {
            for (digest, SeenState { group, is_further }) in shard.shard_states.drain(..) {
                // The groups of this shard will follow those of the earlier shards.
                let group = group.map(|index| index.saturating_add(groups.len()));
                let state = states.entry(digest).or_insert(SeenState { group: None, is_further });
                state.group = state.group.or(group);
                state.is_further &= is_further;
            }
            groups.extend(shard.groups.drain(..).chain(shard.known.drain(..)));
            whole.add_shard(shard);
        }

        whole.set_results(groups, states);
        Ok(whole)
    }

    /// Counts the states, and joins the groups that are one mistake. Each failed state has the
    /// index of its group in `groups`.
    pub(crate) fn set_results(
        &mut self,
        groups: Vec<FailureGroup>,
        mut states: SortedMap<u64, SeenState>,
    ) {
        let mut ordered: Vec<_> = groups.into_iter().enumerate().collect();
        ordered.sort_by_key(|(_, group)| (group.known.is_some(), group.case.position()));

        let mut joined = Vec::<FailureGroup>::new();
        let mut joined_index = vec![0; ordered.len()];
        for (index, mut group) in ordered {
            let same = joined.iter().position(|other| {
                other.known == group.known && other.finding.is_same_mistake(&group.finding)
            });
            joined_index[index] = same.unwrap_or(joined.len());
            if let Some(same) = same {
                group.files.retain(|file| !joined[same].files.contains(file));
                joined[same].files.append(&mut group.files);
            } else {
                joined.push(FailureGroup { states: 0, ..group });
            }
        }

        for state in states.values_mut() {
            state.group = state.group.and_then(|index| joined_index.get(index).copied());
            self.states += 1;
            self.further_states += u64::from(state.is_further);
            if let Some(index) = state.group {
                joined[index].states += 1;
                self.failed_states += 1;
            }
        }

        (self.groups, self.known) = joined.into_iter().partition(|group| group.known.is_none());
        if self.shard.is_some() {
            self.shard_states = states.into_iter().collect();
        }
    }

    /// Adds the coverage, the doubts and the remarks of a shard.
    fn add_shard(&mut self, shard: Self) {
        // Each shard knows all crash points and errors of the run, but only its own second crashes.
        let shared = |whole: Option<Covered>, part: Covered| Covered {
            tested: whole.map_or(0, |whole| whole.tested) + part.tested,
            ..part
        };
        let own = |whole: Option<Covered>, part: Covered| Covered {
            of: whole.map_or(0, |whole| whole.of) + part.of,
            ..shared(whole, part)
        };

        self.points = shared(Some(self.points), shard.points);
        self.errors = shard.errors.map(|part| shared(self.errors, part));
        self.recovery_points = shard.recovery_points.map(|part| own(self.recovery_points, part));
        self.second_points = shard.second_points.map(|part| own(self.second_points, part));

        let untried = self.untried_states.zip(shard.untried_states);
        self.untried_states = untried.map(|(whole, part)| whole.saturating_add(part));

        for (known, new) in [(&mut self.doubts, shard.doubts), (&mut self.remarks, shard.remarks)] {
            let new: Vec<_> =
                new.into_iter().filter(|sentence| !known.contains(sentence)).collect();
            known.extend(new);
        }
    }
}

impl FailureGroup {
    /// The sentence about its files, if there are several.
    #[must_use]
    pub fn spread(&self) -> Option<String> {
        let count = self.files.len();
        if count <= 1 {
            return None;
        }

        let mut names: Vec<String> = self.files.iter().take(NAMED_FILES_MAX).cloned().collect();
        if count > NAMED_FILES_MAX {
            names.push(format!("{} more", count - NAMED_FILES_MAX));
        }
        Some(format!("It was seen in {count} files: {}.", join_list(names)))
    }

    /// The kind of its mistake and the number of its states; for a known one, also its pattern.
    #[must_use]
    pub fn summary(&self) -> String {
        let known = self.known.as_ref().map(|pattern| format!(", accepted as `{pattern}`"));
        let name = self.finding.mistake.name();
        let states = count_of(self.states, "state");
        format!("{name}, in {states}{}", known.unwrap_or_default())
    }
}

impl CrashCase {
    /// The power failure after which the check runs.
    #[must_use]
    pub fn last_crash(&self) -> &ChosenCrash {
        self.second_crash.as_ref().map_or(&self.crash, |(_, crash)| crash)
    }

    /// The order in which a test meets the cases.
    pub(super) fn position(&self) -> impl Ord + use<> {
        let second = self.second_crash.as_ref().map(|(start, crash)| (*start, crash.at));
        (self.error, second.map(|(start, _)| start), self.crash.at, second)
    }
}
