//! The switches, choices and limits of a user's cluster. Each seed draws those that a scenario does
//! not state, with or without a swarm.

use elara_base::system::{OptionKind, OptionSchema, OptionValue};
use elara_scenario::Scenario;
use elara_simulation::world::nemesis::swarm::stream_of;

use crate::experiment::size::lower_limits_where;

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
