//! The causes of a shrunk failure that none of its steps shows: settings, and timers that are late.
//!
//! Each is changed in one further run, and is named only if that run lacks the failure.

use elara_base::primitives::time::Instant;
use elara_base::system::{OptionKind, OptionValue};
use elara_base::words::{format_duration, join_list};
use elara_run::options::RunOptions;
use elara_run::report::RunReport;
use elara_run::run_valid;
use elara_run::systems::System;
use elara_scenario::Scenario;
use elara_scenario::expectations::FailureId;
use elara_simulation::outcome::PendingTimer;
use elara_simulation::steps::plan::{Firings, Step};

/// The most timers that are tried.
const TIMERS_MAX: usize = 8;

const NEEDS_BACKOFF: &str = "This run needs TCP to back off as on Linux (`network.linux-backoff`): \
    after a cut has healed, a connection can stay silent for as long again.";

/// A failing scenario.
pub(super) struct Needs<'a> {
    pub system: &'a dyn System,
    pub scenario: &'a Scenario,
    pub failure: &'a FailureId,
    pub stop: &'a (dyn Fn() -> bool + Sync),
}

impl Needs<'_> {
    /// A sentence each about the settings that it needs, the backoff of TCP, and a timer that must
    /// be late.
    pub fn sentences(&self) -> Vec<String> {
        self.settings().into_iter().chain(self.backoff()).chain(self.overdue_timer()).collect()
    }

    fn backoff(&self) -> Option<String> {
        if !self.scenario.network.has_linux_backoff() {
            return None;
        }
        let mut changed = self.scenario.clone();
        changed.network.linux_backoff = None;
        self.lacks_failure(&changed).then(|| NEEDS_BACKOFF.to_owned())
    }

    fn settings(&self) -> Option<String> {
        let mut phrases = Vec::new();
        for (position, (name, value)) in self.scenario.system.options.iter().enumerate() {
            let mut drawn = self.scenario.system.description.drawn();
            let Some(option) = drawn.find(|option| option.name == name) else { continue };
            let mut others: Vec<OptionValue> = match option.kind {
                OptionKind::Choice(words) => {
                    words.iter().map(|word| OptionValue::Word(word)).collect()
                }
                OptionKind::Limit(max) => vec![OptionValue::Count(1), OptionValue::Count(max)],
                _ => continue,
            };

            others.retain(|other| {
                let mut changed = self.scenario.clone();
                changed.system.options[position].1 = other.clone();
                other != value && self.lacks_failure(&changed)
            });
            if !others.is_empty() {
                let others: Vec<String> = others.iter().map(text_of).collect();
                phrases.push(format!("`{name}` {} (not {})", text_of(value), others.join(" or ")));
            }
        }
        (!phrases.is_empty()).then(|| format!("This run needs {}.", join_list(phrases)))
    }

    /// A list of steps lets a timer wait beyond its deadline, which is easy to overlook.
    fn overdue_timer(&self) -> Option<String> {
        if self.scenario.steps.is_none() || !self.scenario.system.description.shows_messages() {
            return None;
        }
        let run = self.run(self.scenario)?;
        let played = run.overview.played.steps.as_ref()?;
        if run.overview.health.recovery_since().is_some() {
            return None;
        }

        let end = Instant::from_nanos(run.virtual_ns);
        let overdue = run.overview.pending_timers.iter().filter(|timer| timer.due < end);
        let needed = overdue.take(TIMERS_MAX).find(|PendingTimer { node, name, .. }| {
            let mut changed = self.scenario.clone();
            let timer =
                Step::Timer { node: *node, name: name.as_str().into(), times: Firings::ONCE };
            let steps = changed.steps.get_or_insert_default();
            steps.insert(played.len().saturating_sub(1).min(steps.len()), timer);
            self.lacks_failure(&changed)
        })?;

        Some(format!(
            "{} has been due since {}, but is late, as in a pause. If it fires before the last \
             step, this failure does not occur.",
            run.overview.with_names(&needed.to_string()),
            format_duration(needed.due.since(Instant::ZERO))
        ))
    }

    /// Whether a scenario runs to its end without the failure.
    fn lacks_failure(&self, scenario: &Scenario) -> bool {
        self.run(scenario)
            .is_some_and(|run| run.stopped.is_none() && run.violation_of(self.failure).is_none())
    }

    fn run(&self, scenario: &Scenario) -> Option<RunReport> {
        let stop_at = Some(self.failure.checker.clone());
        let options = RunOptions { stop_at, ..RunOptions::default() };
        run_valid(self.system, scenario, &options, self.stop).ok()
    }
}

fn text_of(value: &OptionValue) -> String {
    match value {
        OptionValue::Word(word) => (*word).to_owned(),
        OptionValue::Count(count) => count.to_string(),
        _ => unreachable!("a choice has a word, and a limit a count"),
    }
}
