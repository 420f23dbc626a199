//! The account of what some runs have tested, for tests and sweeps. It shows how much an *ok*
//! proves.
//!
//! Each count is 0 for something that the cluster declares or sets, but that has not happened. Of
//! an unknown run, only its searches are counted.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use elara_base::node::script::{RETURNED, STOP_HANDLED, STOP_UNHANDLED};
use elara_base::node::variant::action_kind;
use elara_base::primitives::sorted::SortedMap;
use elara_base::system::{Description, OptionKind, OptionValue, SystemConfig};
use elara_base::trace::{FaultKind, Health};
use elara_base::words::{count_of, join_list, with_thousands_separators};
use elara_scenario::Scenario;
use elara_simulation::outcome::{FaultOrigin, Outcome};
use elara_simulation::steps::plan::Step;
use elara_simulation::world::fault::{ConcreteFault, MachineFault};
use serde::{Deserialize, Serialize};

use crate::report::{Overview, RunReport, RunVerdict};
use crate::untested::{Omission, Part, Reason};

/// The name under which the steps `stall` are counted among the faults.
const STALL: &str = "stall";

/// A search has tested nothing if at least this many of its runs are unknown, and no other exists.
/// Fewer may all be unknown by chance.
const UNKNOWN_SEARCH_MIN: u64 = 8;

/// A kind of search that a swarm makes. A run may belong to several.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Search {
    /// A scheduler chooses the order of all messages and timers.
    Stepped,
    /// That scheduler takes a random walk.
    Walk,
    /// That scheduler plays short episodes, each of which cuts off the node that has acted last.
    Episodes,
    /// Faults begin and end at random times.
    Timed,
    /// All links lose, duplicate or delay messages.
    BadNetwork,
    /// The recovery phase heals only the nodes that the system needs.
    LostNodes,
    /// It also leaves cuts around them.
    LastingCuts,
}

/// The searches, faults and inputs of a run or a sweep, and how much they mattered.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct Exposure {
    /// The number of faults of each kind; 0 for a kind that the nemesis could have drawn.
    pub faults: BTreeMap<String, u64>,
    /// The number of steps in stepped runs.
    pub steps: u64,
    /// How often another node became the leader of a group; `None` if no node ever led, or if the
    /// cluster has only one node.
    pub leader_changes: Option<u64>,
    /// The number of operations that overlapped a fault.
    pub operations_in_faults: u64,
    /// How often a disk lost something unsynced in a power failure.
    pub lossy_power_failures: u64,
    /// How often each command of a fault has succeeded.
    #[serde(default, skip_serializing_if = "SortedMap::is_empty")]
    pub command_successes: SortedMap<String, u64>,
    /// The number of runs of each kind of search.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub searches: BTreeMap<Search, u64>,
    /// The number of unknown runs.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub unknown_runs: u64,
    /// The number of unknown runs of each kind of search. `searches` does not have them.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub unknown_searches: BTreeMap<Search, u64>,
    /// How often each kind of timer of a user's Rust nodes has fired.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub timers: BTreeMap<String, u64>,
    /// How many of these firings came before the recovery phase.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub timers_before_recovery: u64,
    /// The number of runs that have judged each `always` and `eventually`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub invariants: BTreeMap<String, u64>,
    /// The number of messages of each kind that a user's Rust nodes have sent.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub messages: BTreeMap<String, u64>,
    /// The number of actions of each kind.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub actions: BTreeMap<String, u64>,
    /// How often each fault point of a user's cluster has made its code fail.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub fault_points: BTreeMap<String, u64>,
    /// The number of runs in which a node has read each setting of a user's cluster.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub setting_reads: BTreeMap<String, u64>,
    /// For each switch and choice of such a cluster, the number of runs that have read each value.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub settings: BTreeMap<String, BTreeMap<String, u64>>,
    /// The number of operations with each result, if a user's cluster has clients.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub operations: BTreeMap<String, u64>,
    /// How often the nodes of a user's cluster have reached each coverage point.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub coverage: BTreeMap<String, u64>,
    /// Whether the scenario has no clients, so that no operation could overlap a fault.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_no_clients: bool,
    /// Whether nothing has stopped the real system calls of a service in process.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_unguarded: bool,
    /// Why elara could not check that a user's Rust code keeps no state in statics.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unseen_statics: Option<String>,
}

impl Exposure {
    /// Summarizes the faults of one run. `possible` has the kinds that could have been injected at
    /// random. They are listed even if none occurred, so that a report can show what was not
    /// tested.
    pub(crate) fn of(
        scenario: &Scenario,
        overview: &Overview,
        possible: &[FaultKind],
        searches: &[Search],
        outcome: &Outcome,
    ) -> Self {
        let mut faults = BTreeMap::new();
        let begun = overview.faults.iter().filter(|span| span.origin != FaultOrigin::RecoveryPhase);
        // A fault point is covered when the code asks for it during its fault.
        let is_unasked = |fault: &ConcreteFault| {
            matches!(fault, ConcreteFault::Machine { effect: MachineFault::Point(point), .. }
                if !outcome.coverage.contains_key(point))
        };
        let begun = begun.map(|span| {
            (span.fault.kind(), u64::from(!span.has_missed() && !is_unasked(&span.fault)))
        });
        let not_yet_begun = possible.iter().map(|kind| (*kind, 0));
        for (kind, count) in not_yet_begun.chain(begun) {
            let is_harmless =
                matches!(kind, FaultKind::Restart | FaultKind::Heal | FaultKind::Action);
            if !is_harmless {
                *faults.entry(kind.to_string()).or_default() += count;
            }
        }

        let steps = overview.played.steps.as_deref().unwrap_or_default();
        let stalls =
            steps.iter().filter(|played| matches!(played.step, Step::Stall { .. })).count();
        if stalls > 0 {
            faults.insert(STALL.to_owned(), stalls as u64);
        }

        let mut leaders = SortedMap::new();
        let mut leader_changes = 0;
        for span in &overview.leaders {
            let former = leaders.insert(span.group, span.node);
            if former.is_some_and(|former| former != span.node) {
                leader_changes += 1;
            }
        }
        let can_fail_over = !overview.leaders.is_empty() && overview.cluster.size() > 1;

        let mut searches: BTreeMap<_, _> = searches.iter().map(|search| (*search, 1)).collect();
        // There is a core if the recovery phase has healed only some nodes.
        if !searches.is_empty() && overview.health.core().is_some() {
            searches.insert(Search::LostNodes, 1);
        }

        let mut timers = BTreeMap::new();
        for &(kind, count) in &outcome.timer_counts {
            *timers.entry(kind.to_owned()).or_default() += count;
        }

        let mut messages = BTreeMap::new();
        for &(kind, count) in &outcome.message_counts {
            *messages.entry(kind.to_owned()).or_default() += count;
        }

        let mut actions = BTreeMap::new();
        for (&kind, &count) in &outcome.load_actions {
            actions.insert(kind.to_owned(), count);
        }
        for span in &overview.faults {
            if let ConcreteFault::Action { action: Some(text), .. } = span.fault {
                *actions.entry(action_kind(text).to_owned()).or_default() += 1;
            }
        }

        let mut exposure = Self {
            faults,
            searches,
            timers_before_recovery: outcome
                .timers_before_recovery
                .unwrap_or_else(|| timers.values().sum()),
            timers,
            messages,
            actions,
            leader_changes: can_fail_over.then_some(leader_changes),
            operations_in_faults: outcome.operations_in_faults,
            command_successes: outcome.command_successes.clone(),
            lossy_power_failures: outcome.lossy_power_failures,
            steps: steps.len() as u64,
            has_no_clients: overview.clients.is_empty(),
            ..Self::default()
        };
        if scenario.system.description.lists_omissions {
            exposure.add_user_cluster_counts(scenario, outcome);
            exposure.add_declared_inputs(&scenario.system.description, &overview.health);
        }
        exposure
    }

    /// Counts the settings, the operations and the coverage points of one run of a user's cluster.
    fn add_user_cluster_counts(&mut self, scenario: &Scenario, outcome: &Outcome) {
        for option in &scenario.system.description.options {
            let OptionKind::Choice(words) = option.kind else { continue };
            let drawn = scenario.system.options.iter().find(|(name, _)| name == option.name);
            let count =
                |word| u64::from(drawn.is_some_and(|(_, drawn)| *drawn == OptionValue::Word(word)));
            let counts = words.iter().map(|&word| (word.to_owned(), count(word)));
            self.settings.insert(option.name.to_owned(), counts.collect());
        }

        let counts = outcome.operations;
        let results = [("ok", counts.ok), ("failed", counts.fail), ("unknown", counts.info)];
        for (result, count) in results {
            if count > 0 {
                self.operations.insert(result.to_owned(), count);
            }
        }

        for (point, count) in &outcome.coverage {
            self.coverage.insert((*point).to_owned(), *count);
        }
        for &point in &scenario.system.description.fault_points {
            let failures = outcome.coverage.get(point).copied().unwrap_or(0);
            self.fault_points.insert(point.to_owned(), failures);
        }
    }

    /// Notes which settings the nodes of a user's cluster have read in one run. The values of the
    /// others do not count. Nodes in other processes read their own copy.
    pub(crate) fn discount_unread_settings(&mut self, system: &Description, config: &SystemConfig) {
        if !system.lists_omissions || system.host.has_processes {
            return;
        }

        for (name, is_read) in config.setting_reads() {
            self.setting_reads.insert(name.to_owned(), is_read.into());
            if !is_read && let Some(values) = self.settings.get_mut(name) {
                for runs in values.values_mut() {
                    *runs = 0;
                }
            }
        }
    }

    /// Forgets the counts of 0 that these omissions of the scenario explain, so that the summary
    /// names each part once.
    pub fn leave_to(&mut self, omissions: &[Omission]) {
        for part in omissions.iter().flat_map(|omission| &omission.parts) {
            match part {
                Part::Search(search) => {
                    self.searches.retain(|other, runs| other != search || *runs > 0);
                }
                Part::Actions | Part::ActionsBeforeLoad => {
                    self.actions.retain(|_, count| *count > 0);
                }
                Part::FaultPoints => self.fault_points.retain(|_, count| *count > 0),
                _ => {}
            }
        }
    }

    /// Adds the inputs that a user's cluster declares, so that those which never happen are known.
    fn add_declared_inputs(&mut self, system: &Description, health: &Health) {
        if system.has_actions() && self.actions.is_empty() {
            self.actions.insert(String::new(), 0);
        }
        if system.tolerates_losses() {
            *self.searches.entry(Search::LostNodes).or_default() |=
                u64::from(health.core().is_some());
        }
        if system.survives_lasting_cuts {
            let cuts = health.recovery_since().and_then(|since| health.severed(since));
            self.searches.insert(Search::LastingCuts, u64::from(cuts.is_some()));
        }
    }

    /// Adds a run of a test or a sweep. No fault of an unknown run counts, unless the run has a
    /// known failure.
    pub fn add_run(&mut self, run: &RunReport) {
        if run.verdict != RunVerdict::Unknown || !run.known.is_empty() {
            return self.add(&run.exposure);
        }

        self.unknown_runs += 1;
        let searches = run.exposure.searches.iter().filter(|(_, runs)| **runs > 0);
        for (search, runs) in searches {
            *self.unknown_searches.entry(*search).or_default() += runs;
        }
    }

    /// The main search of which every run was unknown, if there is one, and their number.
    #[must_use]
    pub fn unknown_search(&self) -> Option<(Search, u64)> {
        [Search::Stepped, Search::Timed].into_iter().find_map(|search| {
            let unknown = *self.unknown_searches.get(&search)?;
            let has_tested_nothing =
                unknown >= UNKNOWN_SEARCH_MIN && !self.searches.contains_key(&search);
            has_tested_nothing.then_some((search, unknown))
        })
    }

    /// Whether there were faults and a leader, but never another one.
    #[must_use]
    #[doc(hidden)]
    pub fn lacks_failover(&self) -> bool {
        self.leader_changes == Some(0) && !self.faults.is_empty()
    }

    /// Whether power failed, but no disk ever lost anything.
    #[must_use]
    #[doc(hidden)]
    pub fn lacks_losses(&self) -> bool {
        let power_failures = self.faults.get(FaultKind::PowerFailure.name());
        power_failures.is_some_and(|&count| count > 0) && self.lossy_power_failures == 0
    }

    /// The commands that have run, but never succeeded.
    #[doc(hidden)]
    pub fn failing_commands(&self) -> impl Iterator<Item = &String> {
        self.command_successes.iter().filter(|(_, count)| **count == 0).map(|(command, _)| command)
    }

    /// Adds the exposure of other runs.
    pub fn add(&mut self, other: &Self) {
        add_counts(&mut self.faults, &other.faults);
        add_counts(&mut self.searches, &other.searches);
        add_counts(&mut self.unknown_searches, &other.unknown_searches);
        add_counts(&mut self.timers, &other.timers);
        add_counts(&mut self.invariants, &other.invariants);
        add_counts(&mut self.messages, &other.messages);
        add_counts(&mut self.actions, &other.actions);
        add_counts(&mut self.operations, &other.operations);
        add_counts(&mut self.coverage, &other.coverage);
        add_counts(&mut self.fault_points, &other.fault_points);
        add_counts(&mut self.setting_reads, &other.setting_reads);
        for (name, values) in &other.settings {
            add_counts(self.settings.entry(name.clone()).or_default(), values);
        }
        for (command, count) in &other.command_successes {
            *self.command_successes.entry(command.clone()).or_default() += count;
        }

        if let Some(changes) = other.leader_changes {
            *self.leader_changes.get_or_insert(0) += changes;
        }
        if self.unseen_statics.is_none() {
            self.unseen_statics.clone_from(&other.unseen_statics);
        }
        self.is_unguarded |= other.is_unguarded;
        self.has_no_clients |= other.has_no_clients;
        self.unknown_runs += other.unknown_runs;
        self.timers_before_recovery += other.timers_before_recovery;
        self.steps += other.steps;
        self.operations_in_faults += other.operations_in_faults;
        self.lossy_power_failures += other.lossy_power_failures;
    }
}

#[doc(hidden)]
impl Exposure {
    /// The lines that say what a sweep or a test has tested, each with its label. `off` has the
    /// sentences of [`not_tested`](crate::not_tested). Lines without content are left out.
    #[must_use]
    pub fn summary(&self, off: &[String]) -> Vec<(&'static str, String)> {
        let mut reached = self.coverage.clone();
        // It only tells the simulation that a node has started.
        reached.remove(RETURNED);
        let mut lines = vec![
            ("Searches", self.searches_in_words()),
            ("Faults", self.injected()),
            ("", self.untested()),
            ("Settings", self.settings_in_words()),
            ("Messages", by_frequency(&self.messages)),
            ("Actions", by_frequency(&self.actions)),
            ("Operations", by_frequency(&self.operations)),
            ("Reached", by_frequency(&reached)),
        ];
        lines.extend(self.not_tested(off).into_iter().map(|sentence| ("Not tested", sentence)));
        lines.retain(|(_, text)| !text.is_empty());
        lines
    }

    /// The sentences `off` about the scenario, and then those about what the runs have lacked.
    #[must_use]
    pub fn not_tested(&self, off: &[String]) -> Vec<String> {
        off.iter().cloned().chain(self.omissions().iter().map(Omission::to_string)).collect()
    }

    /// All that is declared or set, but that no run with a verdict has had.
    fn omissions(&self) -> Vec<Omission> {
        let searches: BTreeSet<_> =
            self.unknown_searches.keys().chain(self.searches.keys()).collect();
        let lacks = |search: &&Search| self.searches.get(search).is_none_or(|runs| *runs == 0);
        let mut missing: Vec<_> =
            searches.into_iter().filter(lacks).copied().map(Part::Search).collect();
        if !self.actions.is_empty() && self.actions.values().all(|count| *count == 0) {
            missing.push(Part::Actions);
        }

        for (name, words) in &self.settings {
            if self.setting_reads.get(name) != Some(&0) {
                missing.extend(never_counted(words).map(|word| Part::Value(name.clone(), word)));
            }
        }
        missing.extend(never_counted(&self.fault_points).map(Part::FaultPoint));
        missing.extend(never_counted(&self.timers).map(Part::Timer));
        missing.extend(never_counted(&self.invariants).map(Part::Invariant));

        let unread = never_counted(&self.setting_reads).map(Part::Setting);
        let is_covered = |point| self.coverage.contains_key(point);
        let shutdown = is_covered(STOP_UNHANDLED) && !is_covered(STOP_HANDLED);
        let omissions = [
            Omission::of(unread, Reason::NeverRead),
            Omission::of(missing, Reason::NeverHappened),
            Omission::of(shutdown.then_some(Part::Shutdown), Reason::NoStopHandler),
            Omission::of(self.is_unguarded.then_some(Part::RealCalls), Reason::NoGuard),
            self.unseen_statics
                .clone()
                .and_then(|why| Omission::of([Part::Statics], Reason::Unseen(why))),
        ];
        omissions.into_iter().flatten().collect()
    }

    /// Describes the numbers of stepped and timed runs. The other searches are subsets of those.
    fn searches_in_words(&self) -> String {
        let runs = |search| {
            self.searches.get(&search).filter(|runs| **runs > 0).map(|runs| count_of(*runs, "run"))
        };

        // For example ` (10 of them by a random walk, 8 in episodes)`.
        let subsets = |subsets: &[(Search, &str)]| {
            let mut phrases = Vec::new();
            for (search, words) in subsets {
                let Some(&runs) = self.searches.get(search) else { continue };
                let of_them = if phrases.is_empty() { " of them" } else { "" };
                phrases.push(format!("{}{of_them} {words}", with_thousands_separators(runs)));
            }
            if phrases.is_empty() { String::new() } else { format!(" ({})", phrases.join(", ")) }
        };

        let mut parts = Vec::new();
        if let Some(stepped) = runs(Search::Stepped) {
            let kinds =
                subsets(&[(Search::Walk, "by a random walk"), (Search::Episodes, "in episodes")]);
            parts.push(format!("{stepped} in a chosen order of steps{kinds}"));
        }
        if let Some(timed) = runs(Search::Timed) {
            let bad = subsets(&[(Search::BadNetwork, "on a bad network")]);
            parts.push(format!("{timed} with timed faults{bad}"));
        }

        // Only a swarm chooses among searches, so there may be none.
        let mut clauses = Vec::new();
        if !parts.is_empty() {
            clauses.push(join_list(parts));
        }
        if let Some(lost) = runs(Search::LostNodes) {
            clauses.push(format!("in {lost}, nodes could stay down for good"));
        }
        clauses.join("; ")
    }

    /// A list such as `pre-vote: 26 on, 24 off`, with numbers of runs.
    fn settings_in_words(&self) -> String {
        let phrase = |(name, values)| format!("{name}: {}", by_frequency(values));
        let read = self.settings.iter().filter(|(_, values)| values.values().any(|runs| *runs > 0));
        read.map(phrase).collect::<Vec<_>>().join("; ")
    }

    /// Describes the faults that were injected, and their effects.
    #[must_use]
    pub fn injected(&self) -> String {
        let mut faults = Vec::new();
        for (kind, &count) in self.faults.iter().filter(|(_, count)| **count > 0) {
            let [singular, plural] = singular_and_plural(kind);
            let noun = if count > 1 { plural } else { singular };
            faults.push(format!("{} {noun}", with_thousands_separators(count)));
        }
        if self.steps > 0 {
            faults.push(format!("{} in a chosen order", count_of(self.steps, "step")));
        }

        let mut listed = if faults.is_empty() { "none".to_owned() } else { join_list(faults) };
        if self.unknown_runs > 0 {
            listed =
                format!("{listed}, not counting {}", count_of(self.unknown_runs, "unknown run"));
        }

        let mut parts = vec![listed];
        if let Some(changes @ 1..) = self.leader_changes {
            parts.push(format!("{} of leader", count_of(changes, "change")));
        }
        if self.operations_in_faults > 0 {
            let operations = count_of(self.operations_in_faults, "operation");
            parts.push(format!("{operations} overlapped a fault"));
        }
        parts.join("; ")
    }

    /// A sentence about the faults and effects that never occurred; empty if nothing is missing.
    #[must_use]
    pub fn untested(&self) -> String {
        // Steps cut links and delay nodes without such faults.
        let implied =
            [FaultKind::Link, FaultKind::Partition, FaultKind::Pause].map(FaultKind::name);
        let mut missing = Vec::new();
        for (kind, &count) in &self.faults {
            let is_implied = self.steps > 0 && implied.contains(&kind.as_str());
            if count == 0 && !is_implied {
                let [singular, _] = singular_and_plural(kind);
                missing.push(format!("no {singular}"));
            }
        }

        if self.lacks_failover() {
            missing.push("no other leader".to_owned());
        }
        let has_faults = self.faults.values().any(|count| *count > 0);
        if has_faults && !self.has_no_clients && self.operations_in_faults == 0 {
            missing.push("no operation during a fault".to_owned());
        }
        let has_timers = self.timers.values().any(|count| *count > 0);
        if has_faults && has_timers && self.timers_before_recovery == 0 {
            missing.push("no timer until the faults had ended".to_owned());
        }
        if self.lacks_losses() {
            missing.push("no loss of unsynced data".to_owned());
        }
        missing.extend(self.failing_commands().map(|command| format!("no success of `{command}`")));

        if missing.is_empty() {
            String::new()
        } else {
            format!("There was {}.", join_list(missing))
        }
    }
}

/// A list such as `1,204 append, 3 snapshot`, with the rarest kind last.
fn by_frequency(counts: &BTreeMap<String, u64>) -> String {
    let mut kinds: Vec<_> = counts.iter().filter(|(_, count)| **count > 0).collect();
    kinds.sort_by_key(|(_, count)| Reverse(**count));
    let phrase =
        |(kind, count): (&String, &u64)| format!("{} {kind}", with_thousands_separators(*count));
    kinds.into_iter().map(phrase).collect::<Vec<_>>().join(", ")
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde passes a reference")]
const fn is_zero(count: &u64) -> bool {
    *count == 0
}

fn never_counted(counts: &BTreeMap<String, u64>) -> impl Iterator<Item = String> {
    counts.iter().filter(|(_, count)| **count == 0).map(|(name, _)| name.clone())
}

fn add_counts<K: Clone + Ord>(sum: &mut BTreeMap<K, u64>, counts: &BTreeMap<K, u64>) {
    for (key, count) in counts {
        *sum.entry(key.clone()).or_default() += count;
    }
}

/// The noun for a kind of fault, in the singular and in the plural.
fn singular_and_plural(kind: &str) -> [String; 2] {
    if kind == STALL {
        return ["stall", "stalls"].map(|noun| format!("{noun} of background work"));
    }

    let known = [
        (FaultKind::Cancel, ["cancelled handler", "cancelled handlers"]),
        (FaultKind::Crash, ["crash", "crashes"]),
        (FaultKind::DelayMessage, ["delayed message", "delayed messages"]),
        (FaultKind::DropMessage, ["dropped message", "dropped messages"]),
        (FaultKind::NetworkError, ["network error", "network errors"]),
        (FaultKind::Partition, ["partition", "partitions"]),
        (FaultKind::PutError, ["put error", "put errors"]),
        (FaultKind::Pause, ["pause", "pauses"]),
        (FaultKind::PowerFailure, ["power failure", "power failures"]),
    ];
    match known.iter().find(|(known, _)| known.name() == kind) {
        Some((_, forms)) => forms.map(str::to_owned),
        None => [format!("{kind} fault"), format!("{kind} faults")],
    }
}
