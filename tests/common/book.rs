//! The book's systems, found by the names in scenarios.

use elara_run::options::RunOptions;
use elara_run::report::RunReport;
use elara_run::systems::System;
use elara_run::{RunError, run_on};
use elara_scenario::Scenario;
use elara_scenario::systems::SystemChoice;

/// The system of this name, with default options.
pub fn choice(name: &str) -> SystemChoice {
    SystemChoice::of(elara::book::system(name).description().clone())
}

pub fn shipped(choice: &SystemChoice) -> &'static dyn System {
    elara::book::system(choice.name())
}

pub fn run(scenario: &Scenario, options: &RunOptions) -> Result<RunReport, RunError> {
    run_on(shipped(&scenario.system), scenario, options)
}
