//! Checks scenarios that are made in code.
//!
//! All validation is in the parser, so the scenario is written and read back. That takes less than a thousandth of the time of
//! a typical run.

use crate::error::{ErrorLocation, Problem, ScenarioError};
use crate::json::{IdAllocator, Json};
use crate::{Scenario, comment, read, to_value};

impl Scenario {
    /// Checks a scenario that was made in code as strictly as a file. [`run`](elara_run::run) does this first.
    ///
    /// # Errors
    /// The problem that [`parse`](Self::parse) finds in the text of [`to_json`](Self::to_json), or a value that this text cannot
    /// express.
    pub fn validate(&self) -> Result<(), ScenarioError> {
        let error = |path, problem, hint| {
            let location = ErrorLocation::Code(self.name.clone());
            ScenarioError { location, path, problem, hint, excerpt: None }
        };
        let text = to_value(self).to_string();
        let mut tree = Json::parse(&text, &mut IdAllocator::default()).expect("JSON was written");
        let systems = [self.system.description];
        let reread = comment::remove(&mut tree).and_then(|()| read(&tree, &systems));
        let reread = reread.map_err(|Problem { id, message, hint }| {
            let (path, _) = tree.locate(id).expect("a problem is about a value or key of its tree");
            error(path, message, hint)
        })?;
        if reread == *self {
            return Ok(());
        }
        let problem = "no scenario file can express this: a name appears twice, or a value has the wrong type";
        Err(error(differing_field(self, &reread), problem.to_owned(), String::new()))
    }
}

/// The first field in which two scenarios differ.
fn differing_field(left: &Scenario, right: &Scenario) -> String {
    let (left, right) = (format!("{left:#?}"), format!("{right:#?}"));
    let equal_lines =
        left.lines().zip(right.lines()).take_while(|(left, right)| left == right).count();
    // A field of the scenario is indented by four spaces, and its content by more.
    let is_field = |line: &&str| line.find(char::is_alphabetic) == Some(4);
    let field = left.lines().take(equal_lines + 1).filter(is_field).last().unwrap_or_default();
    field.trim().split(':').next().unwrap_or_default().to_owned()
}
