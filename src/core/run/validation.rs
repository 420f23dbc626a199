//! Validates a scenario once for all the seeds of a test.
//!
//! [`Scenario::validate`] writes the scenario as JSON and reads it back, which takes as long as a
//! short run. Its result depends on nothing but the scenario, and not on its seed.

use std::cell::RefCell;

use elara_scenario::{Scenario, ScenarioError};

thread_local! {
    /// The scenario that this thread has last found valid.
    static LAST_VALID: RefCell<Option<Scenario>> = const { RefCell::new(None) };
}

/// As [`Scenario::validate`], but it only compares a scenario that was valid in the last call.
pub(crate) fn validate(scenario: &Scenario) -> Result<(), ScenarioError> {
    let is_known = LAST_VALID.with_borrow_mut(|last| {
        let Some(last) = last else { return false };
        // The cases of a property test have their seeds in their scenarios.
        last.seed = scenario.seed;
        last == scenario
    });
    if !is_known {
        scenario.validate()?;
        LAST_VALID.set(Some(scenario.clone()));
    }
    Ok(())
}
