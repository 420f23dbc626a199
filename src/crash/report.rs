//! The result of a crash test, as plain data.

use elara_base::node::unsynced::{FileSystem, Loss};
use elara_base::primitives::sorted::SortedMap;
use elara_base::words::{count_of, with_thousands_separators};
use elara_run::report::RunVerdict;
use elara_run::shard::Shard;
use serde::{Deserialize, Serialize};

use crate::finding::CrashFinding;
pub use crate::step::InjectedError;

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
    /// Those of the recoveries, if they were crashed too.
    #[doc(hidden)]
    pub recovery_points: Option<Covered>,
    /// The errors that could be injected, if that was asked for: up to two for each write and sync.
    #[doc(hidden)]
    pub errors: Option<Covered>,
    /// The number of different states that were checked.
    pub states: u64,
    /// The number of those that failed.
    pub failed_states: u64,
    /// The failures, grouped by their mistakes, in the order in which the program makes them.
    #[doc(hidden)]
    pub groups: Vec<FailureGroup>,
    /// Without a check: all that a power failure at the end could lose, one sentence each.
    pub at_risk: Option<Vec<String>>,
    /// The reasons why the test proves less than it should, one sentence each.
    pub doubts: Vec<String>,
    /// Further things that the user should know, one sentence each. They do not change the verdict.
    pub remarks: Vec<String>,
    /// For a shard: the digest of each state, and the index of its group if it has failed. Shards meet the same states.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[doc(hidden)]
    pub shard_states: Vec<(u64, Option<usize>)>,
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
    /// The power failure of the recovery, if there is one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub recovery_crash: Option<ChosenCrash>,
}

/// A power failure with a chosen outcome.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct ChosenCrash {
    /// The number of steps that have happened.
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

    /// How much was tested, such as "412 of 412 crash points, 1,930 different states".
    #[must_use]
    pub fn coverage(&self) -> String {
        let part = |Covered { tested, of }, noun| {
            format!("{} of {}", with_thousands_separators(tested), count_of(of, noun))
        };
        let mut parts = vec![part(self.points, "crash point")];
        parts.extend(
            self.recovery_points
                .map(|it| format!("{} in recoveries", count_of(it.tested, "crash point"))),
        );
        parts.extend(self.errors.map(|errors| part(errors, "error")));
        parts.push(count_of(self.states, "different state"));
        parts.join(", ")
    }

    /// The report as plain text.
    #[must_use]
    pub fn lines(&self) -> Vec<String> {
        let mut lines = vec![format!(
            "{}; {} failed.",
            self.coverage(),
            with_thousands_separators(self.failed_states)
        )];
        for FailureGroup { finding, states, replay, .. } in &self.groups {
            lines.push(String::new());
            lines.extend(finding.lines(true));
            lines.extend(finding.complaint.output.iter().map(|line| format!("  | {line}")));
            lines.push(format!("It fails {}.", count_of(*states, "state")));
            lines.extend((!replay.is_empty()).then(|| format!("replay: {replay}")));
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
        let identity = |it: &Self| {
            (
                it.subject.clone(),
                it.file_system,
                it.points.of,
                it.errors.map(|it| it.of),
                it.recovery_points.is_some(),
            )
        };
        if shards.iter().any(|report| identity(report) != identity(first)) {
            return Err(
                "the reports are of different crash tests; give each shard the same options"
                    .to_owned(),
            );
        }
        let of = first.shard.unwrap_or(Shard::WHOLE).of;
        if !shards
            .iter()
            .map(|report| report.shard)
            .eq((1..=of).map(|index| Some(Shard { index, of })))
        {
            return Err(format!(
                "the reports are not those of the shards 1/{of} to {of}/{of}, each of them once"
            ));
        }
        let (subject, file_system, at_risk) =
            (first.subject.clone(), first.file_system, first.at_risk.clone());
        let mut whole = Self { subject, file_system, at_risk, ..Self::default() };
        let mut states = SortedMap::new();
        for shard in shards {
            whole.add_shard(shard, &mut states);
        }
        whole.states = states.len() as u64;
        whole.failed_states = states.values().flatten().count() as u64;
        for (index, group) in whole.groups.iter_mut().enumerate() {
            group.states = states.values().filter(|it| **it == Some(index)).count() as u64;
        }
        whole.groups.sort_by_key(|group| group.case.position());
        Ok(whole)
    }

    /// Adds a shard. `states` has the index of the group of each state so far.
    fn add_shard(&mut self, shard: Self, states: &mut SortedMap<u64, Option<usize>>) {
        let sum = |whole: Option<Covered>, part: Covered| Covered {
            tested: whole.map_or(0, |it| it.tested) + part.tested,
            ..part
        };
        self.points = sum(Some(self.points), shard.points);
        self.errors = shard.errors.map(|part| sum(self.errors, part));
        let recoveries = shard.recovery_points.map(|part| sum(self.recovery_points, part).tested);
        self.recovery_points = recoveries.map(|tested| Covered { tested, of: tested });
        let mut indices = Vec::new();
        for group in shard.groups {
            let known =
                self.groups.iter().position(|it| it.finding.signature == group.finding.signature);
            indices.push(known.unwrap_or(self.groups.len()));
            match known.map(|index| &mut self.groups[index]) {
                None => self.groups.push(group),
                Some(known) if group.case.position() < known.case.position() => *known = group,
                Some(_) => {}
            }
        }
        for (state, group) in shard.shard_states {
            states.entry(state).or_insert_with(|| indices.get(group?).copied());
        }
        for (known, new) in [(&mut self.doubts, shard.doubts), (&mut self.remarks, shard.remarks)] {
            let new: Vec<_> =
                new.into_iter().filter(|sentence| !known.contains(sentence)).collect();
            known.extend(new);
        }
    }
}

impl CrashCase {
    /// The power failure after which the check runs.
    #[must_use]
    pub fn last_crash(&self) -> &ChosenCrash {
        self.recovery_crash.as_ref().unwrap_or(&self.crash)
    }

    /// The order in which a test meets the cases.
    pub(super) fn position(&self) -> impl Ord + use<> {
        let recovery = self.recovery_crash.as_ref().map(|crash| crash.at);
        (
            self.error.map(|error| (error.step, error.is_full)),
            recovery.is_some(),
            self.crash.at,
            recovery,
        )
    }
}
