//! The names of functions: their spellings, and which of them show that a process is a client.

use std::sync::Arc;

use elara_base::history::Value;
use elara_base::history::functions::{APPEND, POLL, SEND, TRANSACTION};
use elara_base::primitives::sorted::SortedSet;
use elara_transactions::txn;
use elara_workloads::Workload;
use elara_workloads::log::CRASH;

use crate::recorded::fields::plain_name;

/// A shorter name is one letter away from too many other words.
const MISSPELT_LENGTH_MIN: usize = 4;

/// The functions of all models.
#[derive(Debug)]
pub(super) struct Functions(SortedSet<&'static str>);

impl Functions {
    pub fn of(known: &[Workload]) -> Self {
        let models = known.iter().filter(|workload| workload.default_level().is_some());
        let functions = models.flat_map(Workload::all_functions);
        Self(
            functions
                .flat_map(|function| function.aliases.iter().copied().chain([function.name]))
                .collect(),
        )
    }

    /// The name as the models spell it, if they have it: `Write` and `:write` are `write`.
    pub fn respell(&self, name: &Arc<str>) -> Arc<str> {
        if self.0.contains(&**name) {
            return Arc::clone(name);
        }
        self.0.get(&*plain_name(name)).map_or_else(|| Arc::clone(name), |known| Arc::from(*known))
    }

    /// Whether only a client would call this function with this value. A misspelt function counts,
    /// so that the model refuses it.
    pub fn is_of_a_client(&self, name: &str, value: &Value) -> bool {
        // Kafka's consumers have this function, but so does many a nemesis.
        if name == CRASH {
            return false;
        }

        let is_misspelt = |known: &&str| {
            name.len() >= MISSPELT_LENGTH_MIN
                && name.len().abs_diff(known.len()) <= 1
                && strsim::damerau_levenshtein(&plain_name(name), known) == 1
        };
        name.is_empty()
            || self.0.contains(name)
            || self.0.iter().any(is_misspelt)
            || txn::parse_operations(value).is_some_and(|steps| !steps.is_empty())
    }
}

/// The value with the names of its micro-operations respelt: `":r"` and Knossos's `read` are `r`.
pub(super) fn respell_micro_operations(function: &str, value: Value) -> Value {
    let spellings: &[(&str, &str)] = match function {
        // An entry need not name the only function of its model.
        "" | TRANSACTION => {
            &[("r", "r"), ("read", "r"), ("w", "w"), ("write", "w"), (APPEND, APPEND)]
        }
        SEND => &[(SEND, SEND)],
        POLL => &[(POLL, POLL)],
        _ => return value,
    };
    let new_name = |step: &Value| {
        let Some(Value::Text(name)) = step.elements().first() else { return None };
        let plain = plain_name(name);
        let (_, known) = spellings.iter().find(|(spelling, _)| *spelling == plain)?;
        (**known != **name).then(|| Value::from(*known))
    };
    let steps = value.elements();
    if steps.iter().find_map(new_name).is_none() {
        return value;
    }

    Value::list(steps.iter().map(|step| match new_name(step) {
        Some(name) => Value::list([name].into_iter().chain(step.elements()[1..].iter().cloned())),
        None => step.clone(),
    }))
}
