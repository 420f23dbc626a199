//! The workloads. As in Jepsen, a workload is one value: its functions, the generator of its
//! operations, and the consistency levels that judge their results.
//!
//! A run is hosts × workload × faults, and a workload knows neither of the others. Scenarios,
//! `elara check`, `list`, `explain`, the schema and `docs/reference/workloads.md` all read
//! [`WORKLOADS`]. To add one, write a file like `ids.rs`, and add its row. Then add its name to
//! `src/lib.rs`, and an implementation for the tests to `tests/programs/workloads.py`.
//!
//! **This crate is internal to elara.** Any release may change it; depend on `elara` instead.

pub mod bank;
pub mod commands;
pub mod counter;
pub mod echo;
pub mod generator;
pub mod ids;
pub mod key_value;
pub mod level;
pub mod lock;
pub mod log;
pub mod messages;
pub mod mutex;
pub mod proof;
pub mod queue;
pub mod set;
pub mod transactions;
pub mod watch;

use std::any::Any;
use std::fmt;
use std::sync::Arc;

use elara_base::history::{Function, FunctionName};
use elara_base::primitives::names::interned;
use elara_base::system::{Description, OwnWorkload};

use crate::generator::{OperationGenerator, RunPlan};
use crate::level::Level;

/// All workloads that come with elara, in reading order.
pub static WORKLOADS: &[&Workload] = &[
    &key_value::REGISTER,
    &key_value::CAS_REGISTER,
    &key_value::KEY_VALUE,
    &key_value::KV,
    &set::SET,
    &set::G_SET,
    &set::BROADCAST,
    &counter::COUNTER,
    &counter::PN_COUNTER,
    &counter::G_COUNTER,
    &transactions::LIST_APPEND,
    &transactions::RW_REGISTER,
    &transactions::MULTI_REGISTER,
    &bank::BANK,
    &queue::QUEUE,
    &queue::JOB_QUEUE,
    &log::KAFKA,
    &watch::WATCH,
    &lock::LOCK,
    &mutex::MUTEX,
    &mutex::FENCED_LOCK,
    &ids::UNIQUE_IDS,
    &echo::ECHO,
    &commands::COMMANDS,
];

/// The workloads whose functions a scenario can mix if it names no workload.
pub static STANDARD: [&Workload; 5] = [
    &key_value::KEY_VALUE,
    &transactions::LIST_APPEND,
    &transactions::RW_REGISTER,
    &bank::BANK,
    &log::KAFKA,
];

/// The operations of clients, and what their results must satisfy. Build it with
/// `..Workload::new(name, about)`.
#[derive(Clone, Copy)]
pub struct Workload {
    /// Its name, in kebab-case: the `kind` of the workload in a scenario.
    pub name: &'static str,
    /// The thing under test, in a sentence.
    pub about: &'static str,
    /// The functions that clients draw, with their default weights. A scenario may state others.
    pub functions: &'static [(&'static Function, u32)],
    /// The functions that are never drawn: follow-ups, final reads, and those of other tools.
    pub further_functions: &'static [&'static Function],
    /// The default number of keys; 0 if there is only one object.
    pub keys: u64,
    /// The default range of the argument of some functions.
    pub arguments: &'static [(&'static str, (i64, i64))],
    /// Creates the generator of each client of a run: see [`RunPlan::each`].
    pub generators: fn(&RunPlan) -> Vec<Box<dyn OperationGenerator>>,
    /// Whether every node must answer the final reads, and not just any.
    pub reads_every_node: bool,
    /// Its consistency levels. The first is the default.
    pub levels: fn() -> Vec<Level>,
    /// The default level of runs, if most real systems would fail the first, or it is too slow.
    #[doc(hidden)]
    pub default_run_level: Option<&'static str>,
    /// Its name in Maelstrom, if that is another one.
    #[doc(hidden)]
    pub alias: Option<&'static str>,
    /// The default number of writes after which a new key replaces a key.
    #[doc(hidden)]
    pub writes_per_key: Option<u64>,
    /// Whether a recorded history may have many objects, with values `[key, value]`.
    #[doc(hidden)]
    pub has_many_objects: bool,
    /// Whether a recorded history without an initial value needs two answers not to be vacuous.
    #[doc(hidden)]
    pub needs_two_answers: bool,
}

impl Workload {
    /// A workload without functions and levels. Its generator is
    /// [`Choices::call`](generator::Choices::call).
    #[must_use]
    pub const fn new(name: &'static str, about: &'static str) -> Self {
        Self {
            name,
            about,
            functions: &[],
            further_functions: &[],
            keys: 0,
            arguments: &[],
            generators: |plan| plan.each(&generator::call),
            reads_every_node: false,
            levels: Vec::new,
            default_run_level: None,
            alias: None,
            writes_per_key: None,
            has_many_objects: true,
            needs_two_answers: false,
        }
    }

    /// The functions that clients draw.
    #[doc(hidden)]
    pub fn drawn_functions(&self) -> impl Iterator<Item = &'static Function> + use<> {
        self.functions.iter().map(|(function, _)| *function)
    }

    /// All its functions.
    #[doc(hidden)]
    pub fn all_functions(&self) -> impl Iterator<Item = &'static Function> + use<> {
        self.drawn_functions().chain(self.further_functions.iter().copied())
    }

    /// The function of this name.
    #[must_use]
    #[doc(hidden)]
    pub fn function(&self, name: &str) -> Option<&'static Function> {
        self.all_functions().find(|function| function.is_called(name))
    }

    /// The level of a run whose scenario names none; `None` if it has no levels.
    #[must_use]
    #[doc(hidden)]
    pub fn default_level(&self) -> Option<Level> {
        let mut levels = (self.levels)().into_iter();
        match self.default_run_level {
            Some(name) => levels.find(|level| level.name == name),
            None => levels.next(),
        }
    }
}

impl OwnWorkload for Workload {}

impl fmt::Debug for Workload {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name)
    }
}

/// Workloads are compared by name.
impl PartialEq for Workload {
    fn eq(&self, other: &Self) -> bool {
        self.name == other.name
    }
}

impl Eq for Workload {}

/// The workloads of these systems, and those of elara. A workload with an alias is listed under
/// both names, so that reports show the name that the user has chosen.
#[must_use]
pub fn known(systems: &[Arc<Description>]) -> Vec<Workload> {
    let declared = systems.iter().flat_map(|system| &system.workloads);
    // A description holds its workloads as trait objects, because its crate lacks `Workload`.
    let custom = declared.filter_map(|workload| (*workload as &dyn Any).downcast_ref());

    let mut known = Vec::new();
    for &workload in custom.chain(WORKLOADS.iter().copied()) {
        if known.contains(&workload) {
            continue;
        }
        known.push(workload);
        if let Some(name) = workload.alias {
            known.push(Workload { name, ..workload });
        }
    }
    known
}

/// The function of this name in a scenario whose workload is `kind`, and the workload that draws
/// it. Without a kind it is a [standard](STANDARD) function, or else one of the system under test.
#[must_use]
pub fn resolve(kind: Option<&Workload>, name: &str) -> (Workload, FunctionName) {
    for workload in kind.into_iter().chain(STANDARD) {
        if let Some(function) = workload.drawn_functions().find(|drawn| drawn.is_called(name)) {
            return (*workload, function.into());
        }
    }
    // A nameless workload supplies the default generator.
    (Workload::new("", ""), interned(name).into())
}
