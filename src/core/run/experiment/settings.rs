//! The switches, choices and limits of a user's cluster. Each seed draws those that a scenario does
//! not state, with or without a swarm. A swarm also draws the backoff of a service's TCP.

use elara_base::system::{OptionKind, OptionSchema, OptionValue, SwarmKind};
use elara_scenario::Scenario;
use elara_simulation::world::fault::NetworkError;
use elara_simulation::world::nemesis::swarm::{AllowedFaults, stream_of};

use crate::experiment::size::lower_limits_where;

/// One seed in this many has the backoff of Linux. Its connections may stay silent for as long
/// again as a cut has lasted, so the rest of such a run tests little else.
const LINUX_BACKOFF_ONE_IN: u64 = 8;

/// The settings that seeds vary, and that the scenario does not state.
pub(super) fn unstated(scenario: &Scenario) -> Vec<OptionSchema> {
    let system = &scenario.system;
    let is_stated = |name: &str| system.options.iter().any(|(stated, _)| stated == name);
    system.description.drawn().filter(|option| !is_stated(option.name)).copied().collect()
}

/// Draws a word for each switch and choice that the scenario does not state. Returns a phrase for
/// each.
pub(super) fn draw_choices(scenario: &mut Scenario, seed: u64) -> Vec<String> {
    let mut phrases = Vec::new();
    for OptionSchema { name, kind, .. } in unstated(scenario) {
        if let OptionKind::Choice(words) = kind {
            let word = stream_of(seed, &format!("the choice {name}")).one_of(words);
            scenario.system.options.push((name.to_owned(), OptionValue::Word(word)));
            phrases.push(format!("{name} {word}"));
        }
    }
    phrases
}

/// Lets the TCP of a service back off as on Linux, in some seeds. Returns a phrase if it does.
///
/// Real servers get it only if their scenario states it: their runs cost too much for silence. Nor
/// does a scenario that sets limits on its outages.
pub(super) fn draw_backoff(scenario: &mut Scenario, seed: u64) -> Option<String> {
    let limits_outages = scenario.service_level.is_some() || scenario.availability.is_some();
    let is_drawn = scenario.host().has_tasks
        && scenario.network.linux_backoff.is_none()
        && !limits_outages
        && stream_of(seed, "network.linux-backoff").one_in(LINUX_BACKOFF_ONE_IN);
    is_drawn.then(|| {
        scenario.network.linux_backoff = Some(true);
        "TCP backs off as on Linux".to_owned()
    })
}

/// Lets the nodes of half of the seeds restart at new addresses, if the swarm may give them old
/// ones. Returns a phrase if it does.
pub(super) fn draw_new_addresses(
    scenario: &mut Scenario,
    allowed: &AllowedFaults,
    seed: u64,
) -> Option<String> {
    let is_drawn = allowed.has(SwarmKind::NetworkError(NetworkError::LookupStale))
        && !scenario.is_fixed("network.new-addresses")
        && stream_of(seed, "new addresses").one_in(2);
    scenario.network.new_addresses |= is_drawn;
    is_drawn.then(|| "new addresses".to_owned())
}

/// Lowers the limits that the scenario does not state, in a run whose size is not drawn. Returns a
/// phrase if it has lowered any.
pub(super) fn lower_unstated_limits(scenario: &mut Scenario, seed: u64) -> Option<String> {
    let limits = unstated(scenario);
    if limits.is_empty() {
        return None;
    }
    lower_limits_where(scenario, &mut stream_of(seed, "limits"), |option| limits.contains(option))
}

/// States the default of each setting that is still open, so that the explicit scenario of this run
/// has it with any seed.
pub(super) fn state_all(scenario: &mut Scenario) {
    for OptionSchema { name, kind, .. } in unstated(scenario) {
        let default = kind.default_value().expect("a choice and a limit have a default");
        scenario.system.options.push((name.to_owned(), default));
    }
}
