//! The models for recorded histories: sequential objects and workloads of transactions.

use crate::kernel::sorted::SortedSet;
use std::sync::Arc;

use crate::checkers::models::{MODELS, ModelEntry};
use crate::checkers::transactions::Workload;
use crate::history::functions;
use crate::run::check::objects::EXTRA_FUNCTIONS;
use crate::scenario::{name_hint, one_of};

/// A model, by name.
#[derive(Clone, Copy, Debug)]
pub struct Model {
    /// Its name, in kebab-case.
    pub name: &'static str,
    /// A description in one sentence.
    pub about: &'static str,
    /// Its functions, each with descriptions of argument and result.
    pub functions: &'static [(&'static str, &'static str)],
    /// Whether a history may have many objects, each with a key.
    pub(super) has_keys: bool,
    kind: ModelKind,
}

#[derive(Clone, Copy, Debug)]
enum ModelKind {
    Object(&'static ModelEntry),
    Transactions(Workload),
}

const TRANSACTIONS: [Model; 2] = [
    Model {
        name: "list-append",
        about: "Transactions that read lists and append unique elements to them.",
        functions: &[(
            functions::TRANSACTION,
            "a list of [\"r\", key, nil] and [\"append\", key, element]; answered with the lists that were read",
        )],
        has_keys: false,
        kind: ModelKind::Transactions(Workload::ListAppend),
    },
    Model {
        name: "rw-register",
        about: "Transactions that read registers and write unique values to them.",
        functions: &[(
            functions::TRANSACTION,
            "a list of [\"r\", key, nil] and [\"w\", key, value]; answered with the values that were read",
        )],
        has_keys: false,
        kind: ModelKind::Transactions(Workload::RwRegister),
    },
];

/// All models, in reading order.
#[must_use]
pub fn models() -> Vec<Model> {
    let objects = MODELS.iter().map(|entry| Model {
        name: entry.name,
        about: entry.about,
        functions: entry.functions,
        has_keys: entry.has_keys,
        kind: ModelKind::Object(entry),
    });
    objects.chain(TRANSACTIONS).collect()
}

impl Model {
    /// Finds a model by name.
    ///
    /// # Errors
    /// There is no such model; the message suggests one.
    pub fn named(name: &str) -> Result<Self, String> {
        let models = models();
        models.iter().find(|model| model.name == name).copied().ok_or_else(|| {
            let names = models.iter().map(|model| model.name);
            format!("there is no model `{name}`; {}", name_hint(name, names))
        })
    }

    /// The sequential object; `None` for transactions.
    #[must_use]
    pub const fn object(&self) -> Option<&'static ModelEntry> {
        match self.kind {
            ModelKind::Object(entry) => Some(entry),
            ModelKind::Transactions(_) => None,
        }
    }

    /// The workload of transactions; `None` for a sequential object.
    #[must_use]
    pub const fn workload(&self) -> Option<Workload> {
        match self.kind {
            ModelKind::Object(_) => None,
            ModelKind::Transactions(workload) => Some(workload),
        }
    }

    /// Finds a function by name. The name may be empty if the model has only one function.
    pub(super) fn function(&self, name: &str) -> Option<&'static str> {
        match self.functions {
            [(only, _)] if name.is_empty() => Some(only),
            functions => functions.iter().map(|(known, _)| *known).find(|known| *known == name),
        }
    }

    /// Whether the operation returns a value.
    pub(super) fn returns_value(&self, operation: &str) -> bool {
        let name = operation.split(' ').next();
        self.functions
            .iter()
            .any(|(function, value)| Some(*function) == name && value.contains("answered with the"))
    }
}

/// The error message if no model was named: suggests the models that have all functions of the history.
#[must_use]
pub fn missing_model(functions: &SortedSet<Arc<str>>) -> String {
    let is_extra = |name: &str| EXTRA_FUNCTIONS.contains(&name);
    let has_function = |model: &Model, name: &str| {
        model.function(name).is_some() || (model.name == "key-value" && is_extra(name))
    };
    let fits = |model: &Model| functions.iter().all(|name| has_function(model, name));
    let models = models();
    let fitting: Vec<&str> =
        models.iter().filter(|model| fits(model)).map(|model| model.name).collect();
    let names: Vec<&str> =
        functions.iter().map(|name| &**name).filter(|name| !name.is_empty()).collect();
    let names = match names.as_slice() {
        [] => "one function, which need not be named".to_owned(),
        names => one_of(names).replace(" or ", " and "),
    };
    match (functions.is_empty(), fitting.as_slice()) {
        (true, _) => {
            "no model is named, and the history is empty; `elara list models` shows them".into()
        }
        (_, []) => format!(
            "no model is named, and none has all of {names}; `elara list models` shows them"
        ),
        (_, [one]) => format!("no model is named; say `--model {one}`, which has {names}"),
        (_, several) => {
            let several: Vec<String> =
                several.iter().map(|name| format!("--model {name}")).collect();
            let several: Vec<&str> = several.iter().map(String::as_str).collect();
            format!("no model is named; say {}, which have {names}", one_of(&several))
        }
    }
}
