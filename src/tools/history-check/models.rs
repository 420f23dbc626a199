//! Finds the workload of a history, which `elara check` calls its model.

use elara_base::history::{Function, functions};
use elara_base::primitives::sorted::SortedSet;
use elara_scenario::{name_hint, one_of};
use elara_workloads::Workload;
use elara_workloads::key_value::has_registers;
use elara_workloads::transactions::data_type;

use crate::recorded::HistoryEntry;
use crate::transactions;

/// Finds a model among these workloads by its name.
///
/// # Errors
/// There is no such model; the message suggests one.
pub fn model_named(name: &str, known: &[Workload]) -> Result<Workload, String> {
    // A workload without consistency levels cannot check anything, so it is not a model.
    let models = || known.iter().filter(|workload| workload.default_level().is_some());
    models().find(|model| model.name == name).copied().ok_or_else(|| {
        format!("there is no model `{name}`; {}", name_hint(name, models().map(|model| model.name)))
    })
}

/// Finds a function by name. The name may be empty if the model has only one function.
pub(crate) fn find_function(model: &Workload, name: &str) -> Option<&'static Function> {
    match (name, model.functions, model.further_functions) {
        ("", [(only, _)], []) => Some(only),
        _ => model.function(name),
    }
}

/// The models that have all these functions, without their aliases.
pub(crate) fn with_functions(names: &[&str], known: &[Workload]) -> Vec<Workload> {
    known
        .iter()
        .filter(|workload| {
            workload.alias != Some(workload.name) && workload.default_level().is_some()
        })
        .filter(|model| names.iter().all(|name| find_function(model, name).is_some()))
        .copied()
        .collect()
}

/// Finds the only model that fits the functions of these entries.
///
/// # Errors
/// Several models fit, or none. The message suggests those that do.
pub(crate) fn guess(entries: &[HistoryEntry], known: &[Workload]) -> Result<Workload, String> {
    let names = entries.iter().map(transactions::function_of);
    let functions: SortedSet<&str> = names.filter(|name| *name != functions::RECONFIGURE).collect();
    let functions: Vec<&str> = functions.into_iter().collect();
    let mut fitting = with_functions(&functions, known);

    // Prefer models whose main functions occur: reads and writes without `acquire` are not a lock.
    let is_exercised = |model: &Workload| {
        model
            .drawn_functions()
            .any(|function| functions.iter().any(|name| function.is_called(name)))
    };
    if fitting.iter().any(is_exercised) {
        fitting.retain(is_exercised);
    }

    // If only registers fit, take the first, which is the smallest: they agree on the functions
    // that they share. The model of transactions depends on whether they write or append.
    if fitting.iter().all(has_registers) {
        fitting.truncate(1);
    } else if functions == [functions::TRANSACTION] {
        let guessed = transactions::guess_data_type(entries.iter().map(|entry| &entry.value));
        fitting.retain(|model| data_type(model) == Some(guessed));
    }

    if functions.is_empty() {
        return Err(
            "no model is named, and the history is empty; `elara list workloads` shows them".into(),
        );
    }

    let names: Vec<&str> = functions.iter().copied().filter(|name| !name.is_empty()).collect();
    let names = match names.as_slice() {
        [] => "one function, which need not be named".to_owned(),
        names => one_of(names).replace(" or ", " and "),
    };
    match fitting.as_slice() {
        [model] => Ok(*model),
        [] => Err(format!(
            "no model is named, and none has all of {names}; `elara list workloads` shows them"
        )),
        several => {
            let options: Vec<String> =
                several.iter().map(|model| format!("--model {}", model.name)).collect();
            let options: Vec<&str> = options.iter().map(String::as_str).collect();
            Err(format!("no model is named; say {}, which have {names}", one_of(&options)))
        }
    }
}
