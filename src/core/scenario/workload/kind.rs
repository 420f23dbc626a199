//! The keys `kind` and `consistency` of the workload, and the levels that judge a run.

use std::sync::LazyLock;

use elara_base::system::Description;
use elara_checkers::When;
use elara_transactions::Consistency;
use elara_workloads::level::Level;
use elara_workloads::transactions::data_type;
use elara_workloads::{WORKLOADS, Workload, bank};
use serde_json::json;

use crate::codec::Codec;
use crate::error::{Decoded, Problem};
use crate::json::Json;
use crate::keys::join_with_and;
use crate::schema::reference;
use crate::values::{self, text};
use crate::{Scenario, duration_text, name_hint, one_of, parse_duration};

/// The kind and its level are [read](read_kind) before all other keys, whose defaults depend on
/// them. So their codecs take them from the context.
pub(super) const KIND: Codec<Workload> = Codec::new(
    || reference("workload"),
    |_, context| Ok(context.workload.expect("it was read first")),
    |workload, _| json!(workload.name),
);

pub(super) const CONSISTENCY: Codec<Level> = Codec::new(
    || reference("consistency"),
    |json, context| {
        let problem = || Problem::at(json, "only a named workload has consistency levels");
        context
            .consistency
            .ok_or_else(|| problem().hint("add its `kind`, or name checkers in `checks`"))
    },
    |level, _| json!(level_name(level)),
);

/// Reads `workload.kind` and `workload.consistency`; each is `None` if it is left out. They are
/// read ahead of the other keys, whose defaults depend on them.
pub(crate) fn read_kind(
    scenario: &Json,
    known: &[Workload],
) -> Decoded<(Option<Workload>, Option<Level>)> {
    let key = |name| scenario.get("workload")?.get(name);
    let Some(kind) = key("kind") else { return Ok((None, None)) };
    let name =
        values::one_of("workload", known.iter().map(|workload| workload.name).collect())(kind)?;
    let workload =
        *known.iter().find(|workload| workload.name == name).expect("the name is one of these");

    let Some(json) = key("consistency") else { return Ok((Some(workload), None)) };
    let level = level_named(&workload, text(json)?).map_err(|why| Problem::at(json, why))?;
    Ok((Some(workload), Some(level)))
}

/// Finds a level of a workload by its name, such as `sequential` or `bounded-staleness=500ms`.
///
/// # Errors
/// The workload has no such level; the message suggests one.
pub fn level_named(workload: &Workload, text: &str) -> Result<Level, String> {
    let (mut name, bound) = match text.split_once('=') {
        Some((name, bound)) => (name, Some(bound)),
        None => (text, None),
    };
    // A workload of transactions also accepts other names of consistency models.
    if data_type(workload).is_some() {
        name = Consistency::of_model(name)?.map_or(name, |level| level.name);
    }

    let levels = (workload.levels)();
    match levels.iter().find(|level| level.name == name) {
        Some(level) if level.bound.is_some() => match bound.and_then(parse_duration) {
            None => Err(format!("`{text}` needs a bound with a unit; write `{name}=500ms`")),
            bound => Ok(Level { bound, ..*level }),
        },
        Some(level) if bound.is_none() => Ok(*level),
        _ if levels.is_empty() => Err(format!("{} has no consistency levels", workload.name)),
        _ => {
            let hint = name_hint(name, levels.iter().map(|level| level.name));
            Err(format!("{} has no consistency level `{text}`; {hint}", workload.name))
        }
    }
}

/// The name of a level, as [`level_named`] takes it.
#[must_use]
pub fn level_name(level: &Level) -> String {
    match level.bound {
        Some(bound) => format!("{}={}", level.name, duration_text(bound)),
        None => level.name.to_owned(),
    }
}

/// The error message if the checker of a consistency level does not support this function; `None`
/// if it does. Some levels know only `read` and `write`, for example.
#[must_use]
pub fn why_level_cannot_judge(level: &Level, function: &str) -> Option<String> {
    (!level.judges(function)).then(|| {
        let judged = join_with_and(level.functions);
        format!("the level `{}` cannot judge `{function}`, only {judged}", level.name)
    })
}

/// Whether this checker assumes that the operations follow a certain data model. With a named
/// workload, such a checker runs only as one of the workload's levels.
#[must_use]
pub fn assumes_a_model(name: &str) -> bool {
    // Each run calls this for each checker, so the names are computed only once.
    static NAMES: LazyLock<Vec<&str>> = LazyLock::new(|| {
        let levels = WORKLOADS.iter().flat_map(|workload| (workload.levels)());
        levels.map(|level| level.property.name).chain([bank::ZERO_TOTAL]).collect()
    });
    NAMES.contains(&name)
}

/// Whether a user's cluster promises this level, by the name of its checker.
pub(super) fn is_promised(level: &Level, system: &Description) -> bool {
    system.promises_replace_level && system.promised().contains(&level.property.name)
}

impl Scenario {
    /// The consistency levels for which the workload is run: first the stated or default one, even
    /// if `checks` switches its checker off, and then the levels whose checkers `checks` lists. If
    /// a user's cluster names its promises, their levels replace the default one.
    #[must_use]
    #[doc(hidden)]
    pub fn levels(&self) -> Vec<Level> {
        let Some(kind) = self.workload.kind else { return Vec::new() };
        let system = &self.system.description;
        let default = || if system.promises_replace_level { None } else { kind.default_level() };

        let mut levels = Vec::from_iter(self.workload.consistency.or_else(default));
        for level in (kind.levels)() {
            let is_new = levels.iter().all(|other| other.property != level.property);
            if is_new && (self.checks.lists(&level.property) || is_promised(&level, system)) {
                levels.push(level);
            }
        }
        levels
    }

    /// Whether one of its consistency levels need only hold eventually, so that the system gets
    /// time to converge after the faults.
    #[must_use]
    #[doc(hidden)]
    pub fn has_eventual_level(&self) -> bool {
        self.levels().iter().any(|level| level.property.when == When::Eventually)
    }

    /// Rejects a checker or a consistency level that does not fit the workload, because it would
    /// report violations of a correct system.
    pub(crate) fn check_levels(&self, json: &Json) -> Decoded<()> {
        let Some(kind) = self.workload.kind else { return Ok(()) };
        let mut levels = self.levels();
        levels.retain(|level| !self.checks.removes(&level.property));
        let hint =
            format!("set `workload.consistency`; `elara explain {}` shows the levels", kind.name);

        for name in self.checks.listed().iter().filter(|name| assumes_a_model(name)) {
            let problem = match levels.iter().find(|level| level.property.name == name) {
                None => format!("the checker `{name}` does not fit the workload {}", kind.name),
                Some(level)
                    if level.bound.is_some() && self.workload.consistency != Some(*level) =>
                {
                    format!("the checker `{name}` needs a bound")
                }
                Some(_) => continue,
            };
            return Err(Problem::at_key(json, "checks", problem).hint(hint));
        }

        self.check_promised_levels(json, &kind)?;

        for name in self.workload.called_functions() {
            if let Some(function) = kind.function(name)
                && let Some(problem) =
                    levels.iter().find_map(|level| why_level_cannot_judge(level, function.name))
            {
                let hint = format!("leave it out of `workload.operations`, or {hint}");
                return Err(Problem::at_key(json, "workload", problem).hint(hint));
            }
        }
        Ok(())
    }

    /// Rejects a promise of a user's cluster that no checker of this workload could judge.
    fn check_promised_levels(&self, json: &Json, kind: &Workload) -> Decoded<()> {
        let system = &self.system.description;
        if !system.promises_replace_level {
            return Ok(());
        }

        let levels = self.levels();
        for &name in system.promised().iter().filter(|name| assumes_a_model(name)) {
            let promises = format!("{} promises `{name}`", system.name);
            let (problem, hint) = match levels.iter().find(|level| level.property.name == name) {
                None => {
                    let known: Vec<&str> =
                        (kind.levels)().iter().map(|level| level.property.name).collect();
                    let hint = if known.is_empty() {
                        "leave that promise out".to_owned()
                    } else {
                        format!("promise {}", one_of(&known))
                    };
                    (format!("{promises}, which does not fit the workload {}", kind.name), hint)
                }
                Some(level)
                    if level.bound.is_some() && self.workload.consistency != Some(*level) =>
                {
                    let hint = format!("set `workload.consistency` to `{}=500ms`, say", level.name);
                    (format!("{promises}, which needs a bound"), hint)
                }
                Some(_) => continue,
            };
            return Err(Problem::at_key(json, "workload", problem).hint(hint));
        }
        Ok(())
    }

    /// The thing under test, for headings: the workload of programs and servers, or else the
    /// system.
    #[must_use]
    #[doc(hidden)]
    pub fn subject(&self) -> &'static str {
        match self.workload.kind {
            Some(kind) if self.host().is_defined_by_workload => kind.name,
            _ => self.system.name(),
        }
    }
}
