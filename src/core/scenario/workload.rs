//! The clients of a scenario and their operations.

mod kind;

use elara_base::history::{Fails, Function, functions};
use elara_base::primitives::names::interned;
use elara_base::system::Description;
use elara_simulation::client::workload::{ClientGroup, Routing, WorkloadOptions};
use elara_workloads::level::Level;
use elara_workloads::{WORKLOADS, Workload, resolve};
use serde_json::json;

use crate::codec::{
    Codec, FLAG, NUMBER, Named, POSITIVE_DURATION, number, number32, objects, word,
};
use crate::distribution::DISTRIBUTION;
use crate::entries::{entries, read_entries, write_pairs};
use crate::error::{Decoded, Problem};
use crate::json::{Json, JsonContent, JsonEntry, shorten};
use crate::keys::{Context, Keys, Object};
use crate::schema::{self, reference};
use crate::script::SCRIPT;
use crate::suggest::{self, KnownName};
use crate::target::REGION;
use crate::values::{count32, integer, range};
pub(crate) use crate::workload::kind::read_kind;
use crate::workload::kind::{CONSISTENCY, KIND, is_promised};
pub use crate::workload::kind::{assumes_a_model, level_name, level_named, why_level_cannot_judge};

impl Named for Routing {
    const TYPE_NAME: &'static str = "routing";
    const NAMES: &'static [(&'static str, Self)] = &[
        ("leader", Self::Leader),
        ("reads-near", Self::ReadsNear),
        ("roaming", Self::Roaming),
        ("fixed", Self::Fixed),
    ];
}

/// The maximal weight of a function in `operations`.
pub(super) const WEIGHT_MAX: u32 = 1_000_000;

/// The maximal number of keys. The final reads cover all of them, and take about 3 kB for each.
const KEYS_MAX: u64 = 100_000;

/// The maximal number of clients, in all groups. The network has a table of all pairs of hosts.
const CLIENTS_MAX: u32 = 10_000;

/// Lists the keys that say how often clients invoke operations.
fn pace_keys(workload: &mut WorkloadOptions, keys: &mut Keys<'_>) {
    keys.key("think", "the wait from an answer to the next operation; default exponential 20ms")
        .defaulted(&mut workload.think, DISTRIBUTION);
    keys.key(
        "rate",
        "operations per second of all clients together, at fixed times; replaces `think`",
    )
    .synonyms(&["per-second", "throughput", "qps", "rps"])
    .omit_none(&mut workload.rate, number32::<1, 1_000_000>());
    keys.key("eager", "whether clients stop thinking at each fault, its end, and a new leader")
        .omit_default(&mut workload.eager, FLAG);
}

impl Object for WorkloadOptions {
    fn blank() -> Self {
        Self::default()
    }

    fn keys(&mut self, keys: &mut Keys<'_>) {
        keys.object("the workload", "What the clients do. Default: no clients.");
        keys.key(
            "kind",
            "its functions and checkers, such as `queue`; default: those of the system",
        )
        .synonyms(&["name", "type", "model"])
        .optional(&mut self.kind, KIND);
        keys.key("consistency", "the level of this kind that is checked, such as `at-least-once`")
            .synonyms(&["level", "isolation", "guarantee"])
            .optional(&mut self.consistency, CONSISTENCY);

        keys.key("clients", "the clients, in groups").defaulted(&mut self.clients, GROUPS);
        keys.publish(|context| context.client_count.set(count_clients(&self.clients)));

        keys.key(
            "operations",
            "the functions they call, with weights; default: those of the kind or the system",
        )
        .synonyms(&["ops", "functions", "mix"])
        .defaulted(&mut self.operations, OPERATIONS);
        keys.key(
            "arguments",
            "for the system's own functions: the minimal and the maximal argument",
        )
        .omit_default(&mut self.arguments, ARGUMENTS);

        keys.key("keys", "how many keys there are; default 8")
            .defaulted(&mut self.keys, number::<1, KEYS_MAX>());
        keys.key(
            "writes-per-key",
            "after how many writes a new key replaces a key of transactions or logs; default never",
        )
        .synonyms(&["max-writes-per-key"])
        .omit_none(&mut self.writes_per_key, number::<1, { 1 << 32 }>());
        keys.key(
            "transaction-length",
            "how many reads and writes a transaction has at most; default 4",
        )
        .synonyms(&["max-txn-length"])
        .optional(&mut self.transaction_length, number::<1, 10_000>());

        pace_keys(self, keys);

        keys.key(
            "timeout",
            "when the outcome of an operation without an answer is unknown; default 1s",
        )
        .defaulted(&mut self.timeout, POSITIVE_DURATION);
        keys.key(
            "retry",
            "when a request without an answer is sent to another node; default 300ms",
        )
        .defaulted(&mut self.retry, POSITIVE_DURATION);
        keys.key("backoff", "the wait after a refusal; default 25ms")
            .defaulted(&mut self.backoff, POSITIVE_DURATION);

        let once =
            keys.key("once", "whether clients never repeat an update whose outcome is unknown");
        // A kind may have the default `true`, so with a kind even `false` must be written.
        if self.kind.is_some() {
            once.defaulted(&mut self.once, FLAG);
        } else {
            once.omit_default(&mut self.once, FLAG);
        }

        keys.key("limit", "how many operations each client invokes at most; no limit if left out")
            .omit_none(&mut self.limit, NUMBER);
        keys.key(
            "routing",
            "where operations go: `leader` (default), `reads-near`, `roaming` or `fixed`",
        )
        .defaulted(&mut self.routing, word());
        keys.key("script", "a list of all operations, instead of random ones")
            .optional(&mut self.script, SCRIPT);

        keys.check(|json, context| {
            let has_group_without_operations =
                self.clients.iter().any(|group| group.operations.is_empty());
            if self.script.is_none() && has_group_without_operations {
                check_operations(json, context)?;
            }

            let Some(kind) = json.get("kind") else { return Ok(()) };
            self.called_functions()
                .into_iter()
                .try_for_each(|function| check_served(kind.id, function, context))
        });
    }
}

impl Object for ClientGroup {
    fn blank() -> Self {
        Self::of(1)
    }

    fn keys(&mut self, keys: &mut Keys<'_>) {
        keys.object("the group of clients", "Clients with the same properties.");
        keys.key("count", "how many; default 1")
            .synonyms(&["number", "clients", "concurrency"])
            .defaulted(&mut self.count, number32::<1, CLIENTS_MAX>());
        keys.key("near", "the region they are in; none if left out")
            .optional(&mut self.near, REGION);
        keys.key("operations", "their own functions instead of the workload's")
            .omit_default(&mut self.operations, OPERATIONS);
        keys.key("routing", "their own routing instead of the workload's")
            .optional(&mut self.routing, word());
        keys.check(check_operations);
    }
}

/// Groups of clients. The error for a plain number shows the right syntax.
const GROUPS: Codec<Vec<ClientGroup>> = Codec {
    read: |json, context| {
        let JsonContent::List(_) = json.content else {
            return Err(Problem::expected(json, "a list of groups, such as [{ \"count\": 4 }]"));
        };

        let groups: Vec<ClientGroup> = (objects().read)(json, context)?;
        let count = count_clients(&groups);
        if count > u64::from(CLIENTS_MAX) {
            let problem = format!("the groups have {count} clients in all");
            return Err(Problem::at(json, problem).hint(format!("the limit is {CLIENTS_MAX}")));
        }
        Ok(groups)
    },
    ..objects()
};

const OPERATIONS: Codec<Vec<(String, u32)>> = Codec::new(
    || reference("operations"),
    |json, context| read_operations(json, context.functions.get()),
    |operations, _| write_pairs(operations),
);

/// Functions with the ranges of their arguments.
const ARGUMENTS: Codec<Vec<(String, (i64, i64))>> = Codec::new(
    || schema::map(None, &schema::pair(&json!({ "type": "integer" }))),
    |json, context| {
        read_entries(json, "functions with their arguments", |entry| {
            read_argument_range(entry, context)
        })
    },
    |arguments, _| write_pairs(arguments),
);

/// Reads an entry of `arguments`: a function, with its minimal and its maximal argument.
fn read_argument_range(entry: &JsonEntry, context: &Context<'_>) -> Decoded<(String, (i64, i64))> {
    let function = context.functions.get().read(entry.id, &entry.key)?;

    // With a named workload, only the functions that it lists in `arguments` take a range. A
    // workload with `reads_every_node`, such as a set, accepts one for other functions too: the
    // elements of a set are unique, unless they have a range.
    let ignores_range = |kind: Workload| {
        !kind.reads_every_node && kind.arguments.iter().all(|(name, _)| *name != function)
    };
    if functions::is_about_a_key(function) || context.workload.is_some_and(ignores_range) {
        let problem = format!("the arguments of `{function}` cannot be set");
        let hint = if context.workload.is_some() {
            "leave it out"
        } else {
            "name a function of your system"
        };
        return Err(Problem::at_id(entry.id, problem).hint(hint));
    }

    Ok((function.to_owned(), range(integer(i64::MIN..=i64::MAX))(&entry.value)?))
}

/// The definition of the function with this name in the workload `kind`, or else in a standard one.
pub(super) fn definition_of(kind: Option<&Workload>, name: &str) -> &'static Function {
    let (_, function) = resolve(kind, name);
    function.definition()
}

/// The functions that clients may call: the standard ones on a single key, such as `read`, and, if
/// the system has `custom` functions of its own, also those and the transactions.
pub(super) fn functions_with(custom: &[&'static str]) -> Vec<&'static str> {
    let mut names = functions::OF_KEYS.to_vec();
    if !custom.is_empty() {
        names.extend([functions::TRANSACTION, functions::REGISTER_TRANSACTION]);
        names.extend(custom);
    }
    names
}

/// The functions that a system accepts.
#[derive(Clone, Copy, Debug)]
pub(super) enum Functions {
    /// The functions of the workload that the scenario names.
    Of(Workload),
    /// The functions that a system lists: its own, and the standard ones that it serves.
    Listed { own: &'static [&'static str], standard: &'static [&'static str] },
    /// Any function, because the system is not built in and lists none.
    Any,
}

impl Functions {
    /// The functions that a scenario of this system may call if it names no workload. A user's
    /// system that lists none accepts any name, because elara cannot know them.
    pub fn of(system: &Description) -> Self {
        if !system.has_closed_names && system.functions.is_empty() {
            return Self::Any;
        }
        Self::Listed { own: system.functions, standard: system.standard_functions }
    }

    /// Checks that clients may call the function `name`, such as `read`, and returns its canonical
    /// name. An error points at the JSON value or key with this id.
    pub fn read(self, id: u32, name: &str) -> Decoded<&'static str> {
        let (kind, known) = match &self {
            Self::Of(kind) if kind.drawn_functions().any(|function| function.is_called(name)) => {
                return Ok(definition_of(Some(kind), name).name);
            }
            Self::Of(kind) => {
                (Some(kind), kind.drawn_functions().map(|function| function.name).collect())
            }
            Self::Listed { own, standard } => {
                let mut known = functions_with(own);
                let listed = standard.iter();
                known.extend(listed.filter(|name| !functions::STANDARD.contains(name)));
                (None, known)
            }
            Self::Any => (None, functions::OF_KEYS.to_vec()),
        };

        if let Some(known) = known.iter().find(|known| **known == name) {
            return Ok(known);
        }
        if matches!(self, Self::Any) && !name.is_empty() {
            return Ok(interned(name));
        }

        let problem = match kind {
            Some(kind) => format!("{} has no function `{}`", kind.name, shorten(name)),
            None => format!("unknown function `{}`", shorten(name)),
        };
        let known = known
            .into_iter()
            .map(|name| KnownName { name, synonyms: definition_of(kind, name).synonyms });
        Err(Problem::at_id(id, problem).hint(suggest::name_hint(name, known)))
    }
}

/// The functions that a system serves: its own, then the standard ones.
fn served_functions(system: &Description) -> impl Iterator<Item = &'static str> {
    system.functions.iter().chain(system.standard_functions).copied()
}

/// The default settings of the workload that `workload.kind` names, adapted to the system and the
/// consistency level. It is an error if none is named, because programs and servers need one.
pub(super) fn defaults_of_kind(json: &Json, context: &Context<'_>) -> Decoded<WorkloadOptions> {
    let kind = context.workload.ok_or_else(|| {
        let problem = Problem::at_key(json, "workload", "the workload is not named");
        problem.hint(r#"write "workload": { "kind": "lin-kv" }; `elara list workloads` shows all"#)
    })?;

    let mut workload = WorkloadOptions::of_kind(kind);
    // The checkers of transactions, logs and sessions need each value to have one writer. With
    // `once`, clients never repeat an update whose outcome is unknown.
    workload.once = kind.writes_per_key.is_some();
    let mut levels = (kind.levels)();
    levels.retain(|level| is_promised(level, context.system()));
    levels.extend(context.consistency);
    // A function that only some of the levels can judge stays, and is an error later.
    let is_judged = |function: &str| levels.iter().any(|level| level.judges(function));
    workload.operations.retain(|(function, _)| levels.is_empty() || is_judged(function));
    workload.once |= levels.iter().any(Level::looks_up_writers);

    // A system need not have a function whose calls may all fail anyway.
    workload.operations.retain(|(name, _)| {
        is_served(name, context) || definition_of(Some(&kind), name).fails != Fails::Freely
    });

    // A key can only be retired if another one can take its place.
    if context.system().keys_max == 1 {
        workload.writes_per_key = None;
    }
    Ok(workload)
}

/// The default operations: writes and reads, with equal weights. A system without writes gets its
/// own functions in their place.
pub(super) fn default_operations(system: &Description) -> Vec<(String, u32)> {
    let serves = |function: &&str| system.standard_functions.contains(function);
    let own = if serves(&functions::WRITE) { &[] } else { system.functions };
    let standard = [functions::WRITE, functions::READ].into_iter().filter(serves);
    let names: Vec<&str> = own.iter().copied().chain(standard).collect();

    let names = if names.is_empty() { system.standard_functions } else { &names };
    names.iter().map(|name| ((*name).to_owned(), 1)).collect()
}

/// Rejects the `operations` of this object if the system lacks one of them.
fn check_operations(object: &Json, context: &Context<'_>) -> Decoded<()> {
    let Some(operations) = object.get("operations") else { return Ok(()) };
    let entries = entries(operations, "functions with their weights")?;
    entries.iter().try_for_each(|entry| check_served(entry.id, &entry.key, context))
}

/// Whether the system may serve this function: `false` only if it is known to lack it.
fn is_served(name: &str, context: &Context<'_>) -> bool {
    let system = context.system();
    // Only a standard function, or one of a built-in system, can be known to be missing.
    match &context.workload {
        None => {
            !functions::STANDARD.contains(&name)
                || served_functions(system).any(|served| served == name)
        }
        // The `read` of a set is not that of a key-value store.
        Some(kind) => {
            let function = definition_of(Some(kind), name);
            !system.has_closed_names
                || served_functions(system).any(|served| {
                    let (_, served_function) = resolve(None, served);
                    served_function.is(function)
                })
        }
    }
}

/// Rejects a standard function that the system lacks: no call of it could succeed. Errors refer to
/// the value or key with this id.
pub(super) fn check_served(id: u32, name: &str, context: &Context<'_>) -> Decoded<()> {
    check_name_is_free(id, name, context)?;
    if is_served(name, context) {
        return Ok(());
    }

    let system = context.system();
    let mut problem = format!("{} has no function `{name}`", system.name);
    if let Some(kind) = context.workload {
        problem = format!("{problem} of the workload {}", kind.name);
    }
    let served: Vec<&str> = served_functions(system).collect();
    Err(Problem::at_id(id, problem).hint(format!("use {}", suggest::one_of(&served))))
}

/// Rejects a user's function that has the name of a built-in one. Clients and checkers would give
/// it the built-in meaning, and report false violations.
fn check_name_is_free(id: u32, name: &str, context: &Context<'_>) -> Decoded<()> {
    const RESERVED: [&str; 3] = [functions::OPEN_SESSION, functions::RECONFIGURE, functions::RUN];

    let system = context.system();
    let is_shipped = context.workload.is_some_and(|kind| WORKLOADS.contains(&&kind));
    if system.has_closed_names || is_shipped {
        return Ok(());
    }

    let reject = |alternative: &str| {
        let problem = format!("the name `{name}` belongs to a built-in function");
        Err(Problem::at_id(id, problem).hint(format!("rename your function{alternative}")))
    };
    if RESERVED.contains(&name) {
        return reject("");
    }
    // A workload defines the meaning of its own functions.
    if context.workload.is_some() {
        return Ok(());
    }

    if functions::STANDARD.contains(&name) || system.standard_functions.contains(&name) {
        if system.functions.contains(&name) {
            return reject(", or remove it from `functions` to use the built-in one");
        }
        return Ok(());
    }

    // The name may still be that of a function of a built-in workload.
    let (Workload { name: kind, .. }, function) = resolve(None, name);
    if function.is_defined() {
        return reject(&format!(", or set `workload.kind` to \"{kind}\" to use the built-in one"));
    }
    if name == functions::ITEMS { reject("") } else { Ok(()) }
}

fn count_clients(groups: &[ClientGroup]) -> u64 {
    groups.iter().map(|group| u64::from(group.count)).sum()
}

/// Reads functions with their weights, of which at least one must be positive.
fn read_operations(json: &Json, functions: Functions) -> Decoded<Vec<(String, u32)>> {
    let weights = read_entries(json, "functions with their weights", |entry| {
        let function = functions.read(entry.id, &entry.key)?;
        Ok((function.to_owned(), count32(0..=WEIGHT_MAX)(&entry.value)?))
    });

    // If the user wrote a list of functions, the hint shows it as an object.
    let weights = weights.map_err(|problem| {
        let JsonContent::List(items) = &json.content else { return problem };
        let entries = items.iter().map(|item| format!("{}: 1", item.abbreviated()));
        problem.hint(format!("write {{ {} }}", entries.collect::<Vec<_>>().join(", ")))
    })?;

    if weights.iter().all(|(_, weight)| *weight == 0) {
        return Err(
            Problem::at(json, "no function has a weight above 0").hint("give one the weight 1")
        );
    }
    Ok(weights)
}
