//! Decides the experiment of a seed: all random choices that are made before its run begins.
//!
//! ```text
//!   scenario -> allowed faults -> kind of search -> size and settings -> plan of faults
//!                                 search.rs         size.rs              `Swarm`, or a
//!                                                   environment.rs       `StepStrategy`
//! ```
//!
//! Each stage reads only the earlier ones. The simulation then follows the plan. After the run,
//! [`expand`] turns all choices into an explicit scenario.
//!
//! A *swarm* is a random mix of faults that each seed chooses anew. In a *timed* run, faults begin
//! and end at random times. In a *stepped* run, a scheduler picks each next message, timer or fault
//! by a `StepStrategy`. That is a random *walk*, short *episodes*, or frequent changes of leader.

mod size;
mod environment;
pub mod search;
mod settings;
pub mod unused;

use std::time::Duration;

use elara_base::primitives::distribution::Distribution;
use elara_base::primitives::random::Probability;
use elara_base::trace::FaultKind;
use elara_scenario::expectations::Checks;
use elara_scenario::{Scenario, duration_text};
use elara_simulation::steps::plan::Steps;
use elara_simulation::steps::strategy::StepStrategy;
use elara_simulation::world::nemesis::swarm::{
    AllowedFaults, DEFAULT_KINDS, Swarm, SwarmObstacle, SwarmOptions, SwarmScope, obstacle,
};
use elara_simulation::world::nemesis::{self, Generator, HealScope, Nemesis, SwarmEntry};

use crate::RunError;
use crate::exposure::Search;
use crate::notices::forbids_client_kills;
use crate::report::RunReport;

/// The seed whose run has no fault and no action, if the scenario [has one](has_quiet_seed). Few
/// other seeds have such a run, so an `eventually` that needs an action would fail only now and
/// then.
pub const QUIET_SEED: u64 = 0;

/// Whether a swarm draws all actions of a scenario, so that [`QUIET_SEED`] can leave them out.
#[must_use]
pub fn has_quiet_seed(scenario: &Scenario) -> bool {
    scenario.system.description.has_actions()
        && matches!(scenario.nemesis, Nemesis::Swarm(_))
        && scenario.faults.is_empty()
}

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
    /// The kinds of faults that the nemesis can inject with some seed.
    pub possible_kinds: Vec<FaultKind>,
    /// The swarm's kinds of search that this run belongs to.
    pub searches: Vec<Search>,
}

/// The parts of a scenario that limit its swarm, the random mix of faults that each seed chooses.
fn scope_of(scenario: &Scenario) -> SwarmScope {
    SwarmScope {
        cluster: scenario.cluster.clone(),
        system: scenario.system.description.clone(),
        servers: scenario.servers(),
        window: scenario.fault_window(),
        has_ordered_links: scenario.network.ordered,
        stated: Vec::new(),
    }
}

impl Experiment {
    /// Makes the random choices that the scenario leaves to this seed: faults, settings and sizes.
    /// Fails if its nemesis, the source of random faults, yields too many faults, can yield none,
    /// or names a kind that the system's assumptions rule out.
    pub fn draw(stated: &Scenario, seed: u64) -> Result<Self, RunError> {
        let mut scenario = stated.clone();
        if seed == QUIET_SEED && has_quiet_seed(stated) {
            scenario.nemesis = Nemesis::default();
            scenario.heal_scope = None;
            scenario.network.link.loss = Probability::NEVER;
        }

        let nemesis = std::mem::take(&mut scenario.nemesis);
        if !nemesis.is_none() {
            // Pin the random stream of each stated fault, so that it stays the same if the list
            // changes.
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
            Nemesis::Generators(generators) => {
                experiment.draw_generated(generators, seed)?;
                experiment.draw_settings_without_swarm(seed);
            }
            Nemesis::Swarm(kinds) => experiment.draw_swarm(&kinds, seed)?,
        }

        // All choices are made, so forget which keys a seed may choose and which it may not.
        let scenario = &mut experiment.scenario;
        if let Some(deployment) = &mut scenario.system.deployment {
            deployment.drawn.clear();
        }
        scenario.fixed.clear();
        settings::state_all(scenario);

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

    /// Chooses the seed's kind of search and its settings. A timed run then gets a random mix of
    /// faults. In a stepped run, a scheduler picks each message and timer instead.
    fn draw_swarm(&mut self, entries: &[SwarmEntry], seed: u64) -> Result<(), RunError> {
        check_assumptions(&self.scenario, entries)?;
        let allowed = allowed_faults(&self.scenario, entries)?;
        let strategy = search::draw(&self.scenario, &allowed, seed);

        let scenario = &mut self.scenario;
        let mut changes = draw_settings(scenario, entries, strategy.as_ref(), seed);
        if size::depends_on_its_size(scenario) {
            changes.extend(settings::lower_unstated_limits(scenario, seed));
        }
        changes.extend(settings::draw_choices(scenario, seed));
        changes.extend(settings::draw_backoff(scenario, seed));

        // The new settings, such as fewer nodes, may allow other faults.
        let allowed = allowed_faults(scenario, entries)?;
        changes.extend(settings::draw_new_addresses(scenario, &allowed, seed));
        self.possible_kinds = allowed.kinds().collect();
        let options = swarm_options(scenario, seed);
        let swarm = Swarm::draw(seed, allowed, options);

        if options.heal_scope.is_none() {
            scenario.heal_scope = Some(swarm.heal_scope());
        }
        if options.extends_window {
            scenario.duration += swarm.extension();
            changes.push(format!("faults for {}", duration_text(scenario.duration)));
        }

        if let Some(strategy) = strategy {
            changes.push("no delays or losses but those of the steps".to_owned());
            self.use_steps(&strategy);
        } else {
            self.use_swarm(swarm);
        }

        match self.scenario.heal_scope {
            Some(HealScope::Majority) => self.lines.push(r#""recovery-heals": "majority""#.into()),
            Some(HealScope::Core) => self.lines.push(r#""recovery-heals": "core""#.into()),
            Some(HealScope::All) | None => {}
        }
        self.note_settings(&changes);
        Ok(())
    }

    /// Draws the settings of a user's cluster that the scenario does not state. Listed steps are
    /// one exact run, so they keep the defaults.
    fn draw_settings_without_swarm(&mut self, seed: u64) {
        if self.steps.is_none() {
            let mut changes =
                Vec::from_iter(settings::lower_unstated_limits(&mut self.scenario, seed));
            changes.extend(settings::draw_choices(&mut self.scenario, seed));
            self.note_settings(&changes);
        }
    }

    fn note_settings(&mut self, changes: &[String]) {
        if !changes.is_empty() {
            self.lines.push(format!("the settings: {}", changes.join(", ")));
        }
    }

    /// Makes this a stepped run, and records its kinds of search for the report. A random walk
    /// counts both as `Stepped` and as `Walk`, and episodes count likewise.
    fn use_steps(&mut self, strategy: &StepStrategy) {
        prepare_for_steps(&mut self.scenario, strategy);
        self.lines = vec![strategy.to_string()];
        self.steps = Some(Steps::Scheduled(Box::new(*strategy)));

        self.searches.push(Search::Stepped);
        if strategy.is_walk() {
            self.searches.push(Search::Walk);
        }
        if strategy.has_episodes() {
            self.searches.push(Search::Episodes);
        }
    }

    /// Makes this a timed run, and records its kinds of search for the report. The swarm's faults
    /// with known times join the scenario; it adds the others during the run.
    fn use_swarm(&mut self, swarm: Swarm) {
        self.scenario.faults.extend(swarm.fixed_faults());
        self.lines = swarm.describe();

        self.searches.push(Search::Timed);
        if swarm.has_bad_network() {
            self.searches.push(Search::BadNetwork);
        }
        self.swarm = Some(swarm);
    }
}

/// Randomizes the size of the scenario, or the environment of its real servers. Returns a phrase
/// for each change. `strategy` is set for a stepped run.
fn draw_settings(
    scenario: &mut Scenario,
    entries: &[SwarmEntry],
    strategy: Option<&StepStrategy>,
    seed: u64,
) -> Vec<String> {
    let mut drawn = scenario.clone();
    let changes = match drawn.system.deployment {
        Some(_) => environment::draw(&mut drawn, seed),
        None => size::draw(&mut drawn, seed, strategy),
    };

    // Discard the changes if the smaller cluster allows none of the faults, or cannot be stepped.
    let Ok(allowed) = allowed_faults(&drawn, entries) else { return Vec::new() };
    if strategy.is_some() && search::draw(&drawn, &allowed, seed).is_none() {
        return Vec::new();
    }

    *scenario = drawn;
    changes
}

/// The limits that a scenario, with the settings of this seed, sets to its swarm.
fn swarm_options(scenario: &Scenario, seed: u64) -> SwarmOptions {
    let may_change_duration = environment::may_randomize(scenario, "duration");
    let keeps_settings = size::keeps_full_size(scenario, seed);

    // Only liveness checkers need a recovery phase that leaves nodes faulty.
    let heal_scope = match scenario.heal_scope {
        None if scenario.checks == Checks::Safety => Some(HealScope::All),
        stated => stated,
    };

    SwarmOptions {
        heal_scope,
        extends_window: may_change_duration,
        // If clients must not be killed, their timeout depends on the duration.
        allows_overtime: may_change_duration && !forbids_client_kills(scenario),
        allows_partitions_at_elections: !keeps_settings,
        allows_bad_network: !keeps_settings && !search::has_fixed_links(scenario),
    }
}

/// Whether the system of a scenario must stay correct under any order of messages and timers, so
/// that a run may dictate that order step by step.
#[must_use]
pub fn survives_steps(scenario: &Scenario) -> bool {
    // Without entries, the faults are the default kinds.
    allowed_faults(scenario, &[])
        .is_ok_and(|allowed| search::step_faults(scenario, &allowed).is_ok())
}

/// Adapts a scenario to a stepped run, in which a scheduler picks each message and timer. The
/// network loses its own randomness.
fn prepare_for_steps(scenario: &mut Scenario, strategy: &StepStrategy) {
    let delay = scenario.network.link.delay.tenth_percentile();
    scenario.network = scenario.network.without_randomness(delay);

    // A step can come only between disk operations that take time.
    let is_access_fixed = scenario.is_fixed("disk.access");
    let is_sync_fixed = scenario.is_fixed("disk.sync");
    let latencies =
        [(is_access_fixed, &mut scenario.disk.access), (is_sync_fixed, &mut scenario.disk.sync)];
    for (is_fixed, latency) in latencies {
        if strategy.interrupts_handlers() && !is_fixed && latency.upper_bound().is_zero() {
            *latency = Distribution::Constant(Duration::from_micros(10));
        }
    }

    // The scheduler decides how long a client pauses, and when it gives up.
    scenario.workload.eager = false;
    scenario.steps = Some(Vec::new());
}

/// The kinds of faults that `entries` names but that can never be injected in this scenario, each
/// with its position in the list and the reason.
pub(super) fn impossible_kinds<'a>(
    scenario: &Scenario,
    entries: &'a [SwarmEntry],
) -> Vec<(usize, &'a str, SwarmObstacle)> {
    let scope = scope_of(scenario);
    let mut kinds = Vec::new();
    for (index, entry) in entries.iter().enumerate() {
        if let SwarmEntry::Named(kind) = entry
            && let Some(obstacle) = obstacle(&scope, kind)
        {
            kinds.push((index, kind.as_str(), obstacle));
        }
    }
    kinds
}

/// Rejects a named kind that the system's assumptions rule out. Its runs would pass without having
/// tested that kind.
fn check_assumptions(scenario: &Scenario, entries: &[SwarmEntry]) -> Result<(), RunError> {
    for (_, kind, obstacle) in impossible_kinds(scenario, entries) {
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

/// The faults of `entries` that can happen in this scenario, or the default kinds if there are no
/// entries. Fails if none can happen, because such runs would test nothing.
fn allowed_faults(scenario: &Scenario, entries: &[SwarmEntry]) -> Result<AllowedFaults, RunError> {
    let system = &scenario.system.description;
    let name = system.name;
    let mut scope = scope_of(scenario);

    let mut kinds = if entries.is_empty() { vec![DEFAULT_KINDS] } else { Vec::new() };
    for entry in entries {
        match entry {
            SwarmEntry::Named(kind) => kinds.push(kind),
            SwarmEntry::Stated(fault) => scope.stated.push(fault.clone()),
        }
    }

    AllowedFaults::of(scope, &kinds).ok_or_else(|| {
        if entries.is_empty() && system.survives.is_empty() {
            return RunError::new(format!(
                "{name} survives no fault, so a swarm has nothing to inject; leave one kind out of \
                 `assumes_no`, or run a scenario without a nemesis"
            ));
        }

        let kinds = if entries.is_empty() { "its default faults".into() } else { kinds.join(", ") };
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

    expanded.duration = played.duration.unwrap_or(expanded.duration);
    expanded
}
