//! The models for recorded histories: sequential objects, workloads of transactions, and Maelstrom's other workloads.

use elara_base::history::{Value, functions};
use elara_base::primitives::sorted::SortedSet;
use elara_checkers::models::{MODELS, ModelEntry};
use elara_checkers::transactions::Workload;
use elara_scenario::{name_hint, one_of};

use crate::check::properties::{ADD, ADD_ELEMENT, BROADCAST, ECHO, GENERATE, Property};
use crate::check::{bank, logs, transactions};
use crate::recorded::HistoryEntry;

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
    pub(super) kind: ModelKind,
}

#[derive(Clone, Copy, Debug)]
pub(super) enum ModelKind {
    Object(&'static ModelEntry),
    Transactions(Workload),
    Property(Property),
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

const fn workload(
    name: &'static str,
    about: &'static str,
    property: Property,
    functions: &'static [(&'static str, &'static str)],
) -> Model {
    // elara's clients name a key in every operation, though only logs have a use for it.
    Model { name, about, functions, has_keys: true, kind: ModelKind::Property(property) }
}

const READ_ALL: (&str, &str) = (functions::READ, "nil; answered with a list, in any order");

const WORKLOADS: [Model; 6] = [
    workload(
        "broadcast",
        "Messages that reach all nodes in the end.",
        Property::Messages,
        &[(BROADCAST, "the message"), READ_ALL],
    ),
    workload(
        "g-set",
        "A set that only grows, and whose elements reach all nodes in the end.",
        Property::Elements,
        &[(ADD, "the element"), (ADD_ELEMENT, "the same"), READ_ALL],
    ),
    workload(
        "pn-counter",
        "A counter whose additions reach all nodes in the end; also for the workload g-counter.",
        Property::Sum,
        &[
            (ADD, "the number to add, possibly negative"),
            (functions::READ, "nil; answered with the number"),
        ],
    ),
    workload(
        "kafka",
        "Logs to which events are sent, and from which they are polled.",
        Property::Offsets,
        &[
            (
                functions::SEND,
                "[[\"send\", key, event]]; answered with [[\"send\", key, [offset, event]]]",
            ),
            (
                functions::POLL,
                "[[\"poll\"]]; answered with [[\"poll\", {key: [[offset, event], ...]}]]",
            ),
            (logs::ASSIGN, "the keys that the process polls from now on"),
            (logs::SUBSCRIBE, "the same"),
            (logs::CRASH, "nil"),
            (functions::COMMIT_OFFSETS, "[[key, offset], ...]"),
            (functions::LIST_COMMITTED_OFFSETS, "the keys; answered with [[key, offset], ...]"),
        ],
    ),
    workload(
        "unique-ids",
        "Ids that are generated once.",
        Property::UniqueIds,
        &[(GENERATE, "nil; answered with the id")],
    ),
    workload(
        "echo",
        "Values that are sent back.",
        Property::Echo,
        &[(ECHO, "any value; answered with it, or with a map that has it as `echo`")],
    ),
];

/// Functions of elara's own clients that promise less than linearizability, so the model `key-value` does not list them.
const WEAK_READS: [&str; 2] = [functions::READ_BOUNDED, functions::READ_SESSION];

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
    objects.chain(TRANSACTIONS).chain(WORKLOADS).collect()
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

    /// The sequential object; `None` for other models.
    #[must_use]
    pub const fn object(&self) -> Option<&'static ModelEntry> {
        match self.kind {
            ModelKind::Object(entry) => Some(entry),
            _ => None,
        }
    }

    /// The workload of transactions; `None` for other models.
    #[must_use]
    pub const fn workload(&self) -> Option<Workload> {
        match self.kind {
            ModelKind::Transactions(workload) => Some(workload),
            _ => None,
        }
    }

    /// Finds a function by name. The name may be empty if the model has only one function.
    pub(super) fn function(&self, name: &str) -> Option<&'static str> {
        let weak = WEAK_READS.into_iter().filter(|_| self.name == "key-value");
        match self.functions {
            [(only, _)] if name.is_empty() => Some(only),
            _ if name == functions::READ && self.name == bank::NAME => Some(functions::BALANCES),
            _ if name == ADD && matches!(self.kind, ModelKind::Property(Property::Elements)) => {
                Some(ADD_ELEMENT)
            }
            functions => {
                functions.iter().map(|(known, _)| *known).chain(weak).find(|known| *known == name)
            }
        }
    }

    /// Whether it is a register, whose reads return nil before the first write.
    pub(super) fn reads_nil(&self) -> bool {
        REGISTERS.contains(&self.name)
    }

    /// How many telling answers a history needs before one of them can be wrong.
    pub(super) fn answers_needed(&self, initial: Option<&Value>) -> usize {
        let compares = matches!(self.name, "unique-ids" | "mutex" | "fenced-lock");
        if compares || (self.name == bank::NAME && initial.is_none()) { 2 } else { 1 }
    }
}

/// The models that agree on the functions which they share, the smallest first.
const REGISTERS: [&str; 3] = ["register", "cas-register", "key-value"];

/// The model that the functions of these entries leave no doubt about.
///
/// # Errors
/// Several models fit, or none. The message suggests those that do.
pub(super) fn guess(entries: &[HistoryEntry]) -> Result<Model, String> {
    let names = entries.iter().map(|entry| &*entry.function);
    let functions: SortedSet<&str> = names.filter(|name| *name != functions::RECONFIGURE).collect();
    let fits = |model: &Model| functions.iter().all(|name| model.function(name).is_some());
    let mut fitting: Vec<Model> = models().into_iter().filter(fits).collect();
    if fitting.iter().all(Model::reads_nil) {
        fitting.truncate(1);
    } else if functions.iter().eq([&functions::TRANSACTION]) {
        let workload = transactions::workload(entries.iter().map(|entry| &entry.value));
        fitting.retain(|model| model.workload() == Some(workload));
    }
    let names: Vec<&str> = functions.iter().copied().filter(|name| !name.is_empty()).collect();
    let names = match names.as_slice() {
        [] => "one function, which need not be named".to_owned(),
        names => one_of(names).replace(" or ", " and "),
    };
    Err(match (functions.is_empty(), fitting.as_slice()) {
        (true, _) => {
            "no model is named, and the history is empty; `elara list models` shows them".into()
        }
        (_, []) => format!(
            "no model is named, and none has all of {names}; `elara list models` shows them"
        ),
        (_, [one]) => return Ok(*one),
        (_, several) => {
            let several: Vec<String> =
                several.iter().map(|model| format!("--model {}", model.name)).collect();
            let several: Vec<&str> = several.iter().map(String::as_str).collect();
            format!("no model is named; say {}, which have {names}", one_of(&several))
        }
    })
}
