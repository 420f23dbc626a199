//! Makes the random choices that a scenario leaves to the seed. After the run, [`expand`] turns
//! those choices into an explicit scenario.

mod size;
mod environment;
pub mod ruled_out;

use std::time::Duration;

use elara_base::primitives::distribution::Distribution;
use elara_base::system::{OptionKind, OptionSchema, OptionValue};
use elara_base::trace::FaultKind;
use elara_scenario::expectations::Checks;
use elara_scenario::{Scenario, duration_text};
use elara_simulation::client::step::Steps;
use elara_simulation::world::nemesis::swarm::theme::Theme;
use elara_simulation::world::nemesis::swarm::{
    DEFAULT_KINDS, Swarm, SwarmObstacle, SwarmScope, obstacle, stream_of,
};
use elara_simulation::world::nemesis::{self, Generator, HealScope, Nemesis, SwarmEntry};

use crate::RunError;
use crate::exposure::Search;
use crate::notices::has_patient_clients;
use crate::report::RunReport;

/// The scenario keys that bad weather and stepped runs override.
const LINK_KEYS: [&str; 5] =
    ["network.delay", "network.loss", "network.duplication", "network.corruption", "network.links"];
/// The other keys that have no effect in a stepped run.
const TIMED_KEYS: [&str; 4] =
    ["workload.think", "workload.eager", "workload.timeout", "network.client-delay"];

/// The choices that a seed makes before its run begins.
pub(super) struct Experiment {
    /// The scenario without its nemesis, and with all faults whose times are already known.
    pub scenario: Scenario,
    /// The swarm that adds the remaining faults during the run.
    pub swarm: Option<Swarm>,
    /// The steps of the run, if it is stepped.
    pub steps: Option<Steps>,
    /// The choices of the swarm, for the report.
    pub lines: Vec<String>,
    /// The kinds of faults that the nemesis has in any seed.
    pub possible_kinds: Vec<FaultKind>,
    /// The swarm's kinds of search that this run belongs to.
    pub searches: Vec<Search>,
}

/// The parts of a scenario that limit its swarm, the random mix of faults that each seed chooses.
fn scope_of(scenario: &Scenario) -> SwarmScope {
    SwarmScope {
        cluster: scenario.cluster.clone(),
        system: scenario.system.description,
        servers: scenario.system.deployment.clone(),
        window: scenario.fault_window(),
        // The timeout of patient clients depends on the duration.
        allows_overtime: environment::may_randomize(scenario, "duration")
            && !has_patient_clients(scenario),
        keeps_settings: true,
        has_ordered_links: scenario.network.ordered,
        stated: Vec::new(),
    }
}

impl Experiment {
    /// Makes the random choices that the scenario leaves to this seed: faults, settings and sizes.
    /// Fails if its nemesis, the source of random faults, yields too many faults, or can yield
    /// none.
    pub fn draw(stated: &Scenario, seed: u64) -> Result<Self, RunError> {
        let mut scenario = stated.clone();
        let nemesis = std::mem::take(&mut scenario.nemesis);
        if !nemesis.is_none() {
            nemesis::assign_stream_ids(&mut scenario.faults);
        }

        let steps = scenario.steps.clone().map(Steps::Listed);
        let mut experiment = Self {
            scenario,
            steps,
            swarm: None,
            lines: Vec::new(),
            possible_kinds: Vec::new(),
            searches: Vec::new(),
        };
        match nemesis {
            Nemesis::Generators(generators) => experiment.draw_generated(generators, seed)?,
            Nemesis::Swarm(kinds) => experiment.draw_swarm(&kinds, seed)?,
        }

        let scenario = &mut experiment.scenario;
        if let Some(deployment) = &mut scenario.system.deployment {
            deployment.drawn.clear();
        }
        scenario.fixed.clear();

        assert!(scenario.nemesis.is_none(), "a replay must not generate the faults again");
        Ok(experiment)
    }

    /// Appends the faults of these generators to the scenario.
    fn draw_generated(
        &mut self,
        mut generators: Vec<Generator>,
        seed: u64,
    ) -> Result<(), RunError> {
        let scenario = &mut self.scenario;
        for generator in &mut generators {
            generator.fault.spare(&scenario.cluster);
            self.possible_kinds.push(generator.fault.kind());
        }

        let faults = nemesis::draw(seed, &generators, scenario.fault_window());
        let mut faults = faults.map_err(|error| RunError::new(error.to_string()))?;

        // A role is a scenario's name for nodes that are chosen at `role.at`. Earlier faults that
        // use the name would wait until then, and all begin at once.
        for (index, role) in (0..).zip(&scenario.cluster.roles) {
            faults.retain(|fault| role.at <= fault.at || !fault.names_role(index));
        }
        scenario.faults.extend(faults);
        Ok(())
    }

    /// Chooses the seed's settings and its kind of run. A timed run gets a random mix of faults. A
    /// stepped run, in which a scheduler picks each message and timer, gets a theme instead: the
    /// probabilities of that scheduler's choices.
    fn draw_swarm(&mut self, kinds: &[SwarmEntry], seed: u64) -> Result<(), RunError> {
        check_assumptions(&self.scenario, kinds)?;

        let mut swarm = swarm_of(&self.scenario, kinds, seed)?;
        let is_fixed = |keys: &[&str]| keys.iter().any(|key| self.scenario.is_fixed(key));
        let has_fixed_links = is_fixed(&LINK_KEYS);
        let theme = if has_fixed_links || is_fixed(&TIMED_KEYS) { None } else { swarm.theme() };

        let mut scenario = self.scenario.clone();
        let mut changes = match scenario.system.deployment {
            Some(_) => environment::draw(&mut scenario, seed),
            None => size::draw(&mut scenario, seed, theme.as_ref()),
        };

        // A smaller cluster may have room for none of the kinds.
        match swarm_of(&scenario, kinds, seed) {
            Ok(fitting) if fitting.theme().is_some() || theme.is_none() => {
                swarm = fitting;
                self.scenario = scenario;
            }
            _ => changes.clear(),
        }
        if has_fixed_links {
            swarm.clear_weather();
        }

        let scenario = &mut self.scenario;
        changes.extend(draw_choices(scenario, seed));
        if environment::may_randomize(scenario, "duration") {
            scenario.duration += swarm.make_room_for_outage();
            changes.push(format!("faults for {}", duration_text(scenario.duration)));
        }

        // Only liveness checkers need a recovery phase that leaves nodes faulty.
        if scenario.tail.is_none() && scenario.checks != Checks::Safety {
            scenario.tail = Some(swarm.tail);
        }
        swarm.tail = scenario.tail.unwrap_or_default();

        self.possible_kinds = swarm.possible_kinds().collect();
        if let Some(theme) = theme {
            prepare_for_steps(scenario, &theme);
            changes.push("no delays or losses but those of the steps".to_owned());
            self.lines = vec![theme.to_string()];
            self.steps = Some(Steps::Scheduled(Box::new(theme)));
            self.searches.push(Search::Stepped);
            self.searches.extend(theme.is_walk().then_some(Search::Walk));
        } else {
            scenario.faults.extend(swarm.fixed_faults());
            self.lines = swarm.describe();
            self.searches.push(Search::Timed);
            self.searches.extend(swarm.has_bad_network().then_some(Search::BadNetwork));
            self.swarm = Some(swarm);
        }

        match scenario.tail {
            Some(HealScope::Majority) => self.lines.push("\"tail\": \"majority\"".into()),
            Some(HealScope::Core) => self.lines.push("\"tail\": \"core\"".into()),
            Some(HealScope::All) | None => {}
        }
        if !changes.is_empty() {
            self.lines.push(format!("the settings: {}", changes.join(", ")));
        }
        Ok(())
    }
}

/// Draws a word for each of the system's choices that the scenario does not state. Returns a phrase
/// for each.
fn draw_choices(scenario: &mut Scenario, seed: u64) -> Vec<String> {
    let mut phrases = Vec::new();
    for &OptionSchema { name, kind, .. } in scenario.system.description.options {
        if let OptionKind::Choice(words) = kind
            && scenario.system.options.iter().all(|(stated, _)| stated != name)
        {
            let word = stream_of(seed, &format!("the choice {name}")).one_of(words);
            scenario.system.options.push((name.to_owned(), OptionValue::Word(word)));
            phrases.push(format!("{name} {word}"));
        }
    }
    phrases
}

/// Whether the system of a scenario must stay correct under any order of messages and timers, so
/// that a run may dictate that order step by step.
#[must_use]
pub fn survives_steps(scenario: &Scenario) -> bool {
    Swarm::draw(0, scope_of(scenario), &[DEFAULT_KINDS]).is_some_and(|swarm| swarm.allows_steps())
}

/// Adapts a scenario to a stepped run, in which a scheduler picks each message and timer. The
/// network loses its own randomness.
fn prepare_for_steps(scenario: &mut Scenario, theme: &Theme) {
    let delay = scenario.network.link.delay.tenth_percentile();
    scenario.network = scenario.network.without_randomness(delay);

    // A step can come only between disk operations that take time.
    let is_access_fixed = scenario.is_fixed("disk.access");
    let is_sync_fixed = scenario.is_fixed("disk.sync");
    let times =
        [(is_access_fixed, &mut scenario.disk.access), (is_sync_fixed, &mut scenario.disk.sync)];
    for (is_fixed, time) in times {
        if theme.interrupts_handlers() && !is_fixed && time.upper_bound().is_zero() {
            *time = Distribution::Constant(Duration::from_micros(10));
        }
    }

    // The scheduler decides how long a client pauses, and when it gives up.
    scenario.workload.eager = false;
    scenario.steps = Some(Vec::new());
}

/// The kinds of faults that `entries` names but that can never be injected in this scenario, each
/// with its position in the list and the reason.
pub(super) fn undrawn_kinds<'a>(
    scenario: &Scenario,
    entries: &'a [SwarmEntry],
) -> Vec<(usize, &'a str, SwarmObstacle)> {
    let scope = scope_of(scenario);
    let undrawn = |(index, entry): (usize, &'a SwarmEntry)| match entry {
        SwarmEntry::Named(kind) => Some((index, kind.as_str(), obstacle(&scope, kind)?)),
        SwarmEntry::Stated(_) => None,
    };
    entries.iter().enumerate().filter_map(undrawn).collect()
}

/// Rejects a named kind that the system's assumptions rule out. Its runs would pass without having
/// tested that kind.
fn check_assumptions(scenario: &Scenario, entries: &[SwarmEntry]) -> Result<(), RunError> {
    for (_, kind, obstacle) in undrawn_kinds(scenario, entries) {
        if let SwarmObstacle::Assumption(assumption) = obstacle {
            return Err(RunError::new(format!(
                "the swarm cannot inject `{kind}`, which would break the assumption \
                 `{assumption:?}` of {}; remove `{kind}` from the swarm, or, for your own cluster, \
                 add that kind of fault with `survives`",
                scenario.system.name()
            )));
        }
    }
    Ok(())
}

/// Chooses this seed's random mix of faults from `entries`, or from the default kinds if there are
/// none. Fails if none of them can happen, because such runs would test nothing.
fn swarm_of(scenario: &Scenario, entries: &[SwarmEntry], seed: u64) -> Result<Swarm, RunError> {
    let system = scenario.system.description;
    let name = system.name;
    let mut scope = scope_of(scenario);
    scope.keeps_settings = size::is_whole(scenario, seed);
    let mut kinds = if entries.is_empty() { vec![DEFAULT_KINDS] } else { Vec::new() };
    for entry in entries {
        match entry {
            SwarmEntry::Named(kind) => kinds.push(kind),
            SwarmEntry::Stated(fault) => scope.stated.push(fault.clone()),
        }
    }

    Swarm::draw(seed, scope, &kinds).ok_or_else(|| {
        if entries.is_empty() && system.is_built_by_user() && system.survives.is_empty() {
            return RunError::new(format!(
                "{name} survives no fault, so a swarm has nothing to inject; leave one kind out of \
                 `assumes_no`, or run a scenario without a nemesis"
            ));
        }

        let kinds = if kinds == [DEFAULT_KINDS] { system.survives } else { &kinds }.join(", ");
        RunError::new(format!(
            "a swarm of {kinds} draws nothing: {name} relies on their absence, or the cluster is \
             too small"
        ))
    })
}

/// Returns the explicit scenario of a run: it has no nemesis, states all random settings, and lists
/// every fault. With the same seed, it gives the same digest.
///
/// # Panics
/// May panic if `run` is not a run of `scenario`.
#[must_use]
pub fn expand(scenario: &Scenario, run: &RunReport) -> Scenario {
    let drawn = Experiment::draw(scenario, run.seed).expect("the run has drawn it before");
    let played = &run.overview.played;

    let mut expanded = drawn.scenario;
    expanded.faults.extend(played.faults.iter().cloned());
    if let Some(Steps::Scheduled(_)) = drawn.steps {
        let steps = played.steps.iter().flatten();
        expanded.steps = Some(steps.map(|played| played.step.clone()).collect());
    }

    // The lesson keeps its captions only if they were written for this run.
    expanded.lesson.clone_from(&run.overview.lesson);
    expanded.duration = played.duration.unwrap_or(expanded.duration);
    expanded
}
