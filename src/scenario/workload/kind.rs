//! The keys `kind` and `consistency` of the workload, and the levels that judge a run.

use elara_checkers::When;
use elara_checkers::transactions::Consistency;
use elara_workloads::level::Level;
use elara_workloads::transactions::data_type;
use elara_workloads::{WORKLOADS, Workload, bank};
use serde_json::json;

use crate::codec::Codec;
use crate::error::{Decoded, Problem};
use crate::json::Json;
use crate::schema::reference;
use crate::values::{self, text};
use crate::{Scenario, duration_text, name_hint, one_of, parse_duration};

/// Both are [read](read_kind) before all other keys, whose defaults depend on them.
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

/// The workload of a scenario and its level, if it names them.
pub(crate) fn read_kind(
    scenario: &Json,
    known: &[Workload],
) -> Decoded<(Option<Workload>, Option<Level>)> {
    let key = |name| scenario.get("workload")?.get(name);
    let Some(kind) = key("kind") else { return Ok((None, None)) };
    let name = values::one_of("workload", known.iter().map(|it| it.name).collect())(kind)?;
    let workload = *known.iter().find(|it| it.name == name).expect("the name is one of these");
    let level = key("consistency")
        .map(|json| level_named(&workload, text(json)?).map_err(|why| Problem::at(json, why)));
    Ok((Some(workload), level.transpose()?))
}

/// Finds a level of a workload by its name, such as `sequential` or `bounded-staleness=500ms`.
///
/// # Errors
/// The workload has no such level; the message suggests one.
pub fn level_named(workload: &Workload, text: &str) -> Result<Level, String> {
    let (mut name, bound) =
        text.split_once('=').map_or((text, None), |(name, it)| (name, Some(it)));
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
    level.bound.map_or(level.name.to_owned(), |it| format!("{}={}", level.name, duration_text(it)))
}

/// Why a level cannot judge calls of this function, if it cannot.
#[must_use]
pub fn misfit(level: &Level, function: &str) -> Option<String> {
    (!level.judges(function)).then(|| {
        let judged = one_of(level.functions).replace(" or ", " and ");
        format!("the level `{}` cannot judge `{function}`, only {judged}", level.name)
    })
}

/// Whether this checker takes the results for those of some model. With a named workload, it then
/// runs only as one of its levels.
#[must_use]
pub fn assumes_a_model(name: &str) -> bool {
    name == bank::ZERO_TOTAL
        || WORKLOADS
            .iter()
            .flat_map(|workload| (workload.levels)())
            .any(|level| level.property.name == name)
}

impl Scenario {
    /// The levels for which its workload is run: the stated or default one, and those whose
    /// checkers `checks` lists. That key may switch off the checker of the first.
    #[must_use]
    #[doc(hidden)]
    pub fn levels(&self) -> Vec<Level> {
        let Some(kind) = self.workload.kind else { return Vec::new() };
        let mut levels = Vec::from_iter(self.workload.consistency.or_else(|| kind.default_level()));
        for level in (kind.levels)().into_iter().filter(|level| self.checks.lists(&level.property))
        {
            let is_new = levels.iter().all(|other| other.property != level.property);
            levels.extend(is_new.then_some(level));
        }
        levels
    }

    /// Whether one of its levels gives the system time after the faults.
    #[must_use]
    #[doc(hidden)]
    pub fn has_eventual_level(&self) -> bool {
        self.levels().iter().any(|level| level.property.when == When::Eventually)
    }

    /// Rejects a checker or a level that does not fit the workload: it would accuse a correct
    /// system.
    pub(crate) fn check_levels(&self, json: &Json) -> Decoded<()> {
        let (Some(kind), mut levels) = (self.workload.kind, self.levels()) else { return Ok(()) };
        let place = |key| json.get(key).unwrap_or(json);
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
            return Err(Problem::at(place("checks"), problem).hint(hint));
        }
        let called =
            self.workload.called_functions().into_iter().filter_map(|it| kind.function(it));
        let mut misfits =
            called.filter_map(|it| levels.iter().find_map(|level| misfit(level, it.name)));
        misfits.next().map_or(Ok(()), |problem| {
            Err(Problem::at(place("workload"), problem)
                .hint(format!("leave it out of `workload.operations`, or {hint}")))
        })
    }

    /// The thing under test, for headings: the workload of programs and servers, or else the
    /// system.
    #[must_use]
    #[doc(hidden)]
    pub fn subject(&self) -> &'static str {
        let kind = self.workload.kind.filter(|_| self.host().is_defined_by_workload);
        kind.map_or(self.system.name(), |kind| kind.name)
    }
}
