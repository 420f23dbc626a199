//! Checks scenarios that are made in code.
//!
//! All validation is in the reader, so the scenario is turned into the reader's tree and read back.
//! That takes less than a thousandth of the time of a typical run.

use crate::Scenario;
use crate::error::{ErrorLocation, Problem, ScenarioError};
use crate::reading::{read, tree_of};

impl Scenario {
    /// Checks a scenario that was made in code as strictly as a file. Each run does this first.
    ///
    /// # Errors
    /// The problem that a parser would find in the text of [`to_json`](Self::to_json), or
    /// a value that this text cannot express.
    pub fn validate(&self) -> Result<(), ScenarioError> {
        let error = |path, problem, hint| {
            let location = ErrorLocation::Code(self.name.clone());
            ScenarioError { location, path, problem, hint, excerpt: None }
        };

        let mut tree = tree_of(&self.into());
        let reread = read(&mut tree, self.system.as_list(), "".as_ref());
        let reread = reread.map_err(|Problem { id, message, hint }| {
            let (path, _) = tree.locate(id).expect("a problem is about a value or key of its tree");
            error(path, message, hint)
        })?;

        let Some(field) = differing_field(self, &reread.scenario) else { return Ok(()) };
        let problem = "no scenario file can express this: a name appears twice, or a value has the \
            wrong type";
        Err(error(field.to_owned(), problem.to_owned(), String::new()))
    }
}

/// The first field in which two scenarios differ.
fn differing_field(left: &Scenario, right: &Scenario) -> Option<&'static str> {
    macro_rules! compare {
        ($($field:ident)*) => {{
            // The pattern does not compile if the list lacks a field.
            let Scenario { $($field),* } = left;
            [$((stringify!($field), *$field == right.$field)),*]
        }};
    }

    let fields = compare! {
        name about seed system cluster network disk clock cpu workload faults nemesis calm budget
        duration recovery repair heal_scope limits without checks watch service_level availability
        coverage known inputs steps skips_impossible_steps fixed
    };
    fields.into_iter().find(|(_, is_equal)| !is_equal).map(|(field, _)| field)
}
