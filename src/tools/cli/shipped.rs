//! The shipped scenarios are part of the program, so that `elara run NAME` works everywhere.

use std::sync::Arc;

use elara_base::book::Pattern;
use elara_base::system::Description;
use elara_run::systems::System;
use elara_scenario::{Scenario, ScenarioError, ScenarioFile};

use crate::program::known_name;

/// The scenarios of a program, and the systems that can run them.
pub struct Shipped<'a> {
    /// The name and the text of each scenario.
    pub texts: &'a [(&'a str, &'a str)],
    pub systems: Vec<Arc<Description>>,
    /// The systems whose default scenarios can be run by the system's name.
    pub clusters: &'a [&'a dyn System],
}

impl<'a> Shipped<'a> {
    /// The patterns that this program can describe.
    pub fn patterns(&self) -> &'static [Pattern] {
        let mut catalogs = self.systems.iter().map(|system| system.catalog);
        catalogs.find(|catalog| !catalog.is_empty()).unwrap_or_default()
    }

    /// The text of the built-in scenario of this name, if this program has its system. The name of
    /// a pattern, such as `majority-quorum`, selects that pattern's scenario in `patterns/`.
    pub fn text(&self, name: &str) -> Option<&'a str> {
        let exact = self.texts.iter().find(|(known, _)| *known == name);
        let (name, text) = exact.or_else(|| {
            let pattern =
                self.patterns().iter().find(|pattern| known_name(pattern).matches(name))?;
            let suffix = format!("-{}", pattern.name);
            self.texts
                .iter()
                .find(|(path, _)| path.starts_with("patterns/") && path.ends_with(&suffix))
        })?;
        self.parse(name, text).is_some().then_some(text)
    }

    /// The first of the user's clusters, and its default scenario.
    pub fn first_default_scenario(
        &self,
    ) -> Option<(&'a dyn System, Result<Scenario, ScenarioError>)> {
        self.clusters.iter().find_map(|&system| Some((system, system.default_scenario()?)))
    }

    /// The default scenario of the user's cluster with this name.
    pub fn default_scenario(&self, name: &str) -> Option<Result<Scenario, ScenarioError>> {
        self.clusters.iter().find(|system| system.description().name == name)?.default_scenario()
    }

    /// The built-in scenarios whose systems this program has, with their names.
    pub fn scenarios(&self) -> Vec<(String, ScenarioFile)> {
        self.texts
            .iter()
            .filter_map(|&(name, text)| Some((name.to_owned(), self.parse(name, text)?)))
            .collect()
    }

    /// Parses a built-in scenario; `None` if this program lacks its system. Tests check that all of
    /// them are valid, so no other error is hidden.
    fn parse(&self, name: &str, text: &str) -> Option<ScenarioFile> {
        ScenarioFile::parse(&self.systems, name, text.as_bytes(), &[]).ok()
    }
}
