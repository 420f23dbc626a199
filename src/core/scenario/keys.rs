//! The keys of an object. One function per object lists them, and serves for reading, writing and
//! the schema.
//!
//! That function binds each key to a field of a struct:
//!
//! ```text
//! keys.object("the processor", "How long a node computes.");
//! keys.key("handler", "how long each handler keeps its node busy")
//!     .defaulted(&mut cpu.handler, DURATION);
//! ```
//!
//! To add a key, add a line to this function. Constraints between several keys are checked at its
//! end, by [`Keys::check`].

use std::cell::{Cell, OnceCell};
use std::sync::Arc;
use std::time::Duration;

use elara_base::primitives::time::Instant;
use elara_base::system::deployment::Deployment;
use elara_base::system::{DEFAULT_DESCRIPTION, Description, NodeKind, OtherHost};
use elara_simulation::world::cluster::Topology;
use elara_workloads::Workload;
use elara_workloads::level::Level;
use serde_json::{Map, Value};

use crate::codec::Codec;
use crate::entries::reject_duplicate;
use crate::error::{Decoded, Problem};
use crate::json::{Json, JsonContent};
use crate::schema;
use crate::suggest::{KnownName, one_of};
use crate::unknown_key::unknown_key;
use crate::workload::Functions;

/// The parts of the scenario that have been read so far. Later keys are validated against them.
pub struct Context<'a> {
    /// The systems that the scenario may name.
    pub systems: &'a [Arc<Description>],
    /// The system that it names, once that key is read.
    pub system: OnceCell<Arc<Description>>,
    /// The workload that `workload.kind` names.
    pub workload: Option<Workload>,
    /// The level that `workload.consistency` names.
    pub consistency: Option<Level>,
    /// The functions that operations may call.
    pub functions: Cell<Functions>,
    /// The number in the name of the first node, if the cluster is given by its size.
    pub first_node_number: usize,
    /// The system's kinds of nodes.
    pub kinds: &'a [NodeKind],
    /// The hosts that the system adds to the cluster.
    pub other_hosts: &'a [OtherHost],
    /// The directory of the file.
    pub folder: String,
    pub client_count: Cell<u64>,
    /// The last time at which a fault may begin. The recovery phase follows.
    pub duration: Cell<Duration>,
    /// The nodes, the regions and the roles.
    pub with_roles: OnceCell<Topology>,
    /// The nodes and the regions.
    pub with_regions: OnceCell<Topology>,
    /// The cluster without regions, for use while the regions are read.
    pub nodes: OnceCell<Topology>,
    /// The real servers, if the nodes are such.
    pub deployment: OnceCell<Deployment>,
}

impl<'a> Context<'a> {
    pub fn new(systems: &'a [Arc<Description>]) -> Self {
        Self {
            systems,
            system: OnceCell::new(),
            workload: None,
            consistency: None,
            functions: Cell::new(Functions::Any),
            first_node_number: 1,
            kinds: &DEFAULT_DESCRIPTION.kinds,
            other_hosts: &[],
            folder: String::new(),
            client_count: Cell::new(0),
            duration: Cell::new(Duration::ZERO),
            with_roles: OnceCell::new(),
            with_regions: OnceCell::new(),
            nodes: OnceCell::new(),
            deployment: OnceCell::new(),
        }
    }

    /// The time at which the faults and the load end.
    pub fn end(&self) -> Instant {
        Instant::ZERO + self.duration.get()
    }

    /// Records the scenario's system, and with it the functions that operations may call.
    pub fn use_system(&self, system: &Arc<Description>) {
        self.system.set(Arc::clone(system)).expect("a scenario has one system");
        self.functions.set(self.workload.map_or_else(|| Functions::of(system), Functions::Of));
    }

    /// The system that the scenario names; the default description until that key is read.
    pub fn system(&self) -> &Arc<Description> {
        self.system.get().unwrap_or(&DEFAULT_DESCRIPTION)
    }

    /// The nodes, and the regions and roles if they were read already.
    pub fn cluster(&self) -> &Topology {
        let cluster = self.with_roles.get().or(self.with_regions.get()).or(self.nodes.get());
        cluster.expect("the cluster is read before the keys that name its nodes")
    }
}

/// A struct that is an object in a scenario.
pub trait Object: Clone {
    /// The value before any key is read, with the defaults of the optional keys.
    fn blank() -> Self;

    /// Lists the keys, and binds each to its field.
    fn keys(&mut self, keys: &mut Keys<'_>);
}

/// A visitor of an object's keys. It reads them, writes them, or describes them for the schema.
pub enum Keys<'a> {
    Read(ObjectReader<'a>),
    Write(Map<String, Value>, &'a Topology),
    Describe(ObjectSchema),
}

/// The state while an object is read. Problems are held back until all keys have been listed,
/// because only then can a key be recognised as unknown.
pub struct ObjectReader<'a> {
    json: &'a Json,
    context: &'a Context<'a>,
    /// The object's name in messages, such as "the network".
    name: &'static str,
    /// The keys that have been listed so far.
    known: Vec<KnownName<'static>>,
    required: Vec<&'static str>,
    /// The first required key that the object lacks.
    missing: Option<Problem>,
    /// The first invalid value, or the first constraint that the values do not meet.
    invalid: Option<Problem>,
}

/// Whether an object must have a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Presence {
    Required,
    Optional,
}

/// The description of an object and its keys.
#[derive(Default)]
pub struct ObjectSchema {
    pub about: &'static str,
    pub keys: Vec<KeySchema>,
}

/// The description of a key of an object.
#[derive(Clone, Debug)]
pub struct KeySchema {
    /// Its name in a file.
    pub name: &'static str,
    /// Its meaning, in a few words.
    pub about: &'static str,
    pub(crate) presence: Presence,
    /// The JSON Schema of its value.
    pub value_schema: Value,
}

/// A key that is not bound to a value yet.
pub struct Key<'k, 'a> {
    keys: &'k mut Keys<'a>,
    name: &'static str,
    about: &'static str,
    synonyms: &'static [&'static str],
}

impl<'a> Keys<'a> {
    /// Reads an object. Reports the first of these problems: not an object, an unknown or duplicate
    /// key, a missing key, an invalid value.
    pub fn read(
        json: &Json,
        context: &Context<'_>,
        visit: impl FnOnce(&mut Keys<'_>),
    ) -> Decoded<()> {
        let mut keys = Keys::Read(ObjectReader {
            json,
            context,
            name: "",
            known: Vec::new(),
            required: Vec::new(),
            missing: None,
            invalid: None,
        });

        visit(&mut keys);
        let Keys::Read(reader) = keys else { unreachable!("a visitor keeps its variant") };
        reader.finish()
    }

    /// Writes an object with the keys that `visit` lists. `cluster` has the names of the nodes.
    pub fn write(cluster: &Topology, visit: impl FnOnce(&mut Keys<'_>)) -> Value {
        let mut keys = Keys::Write(Map::new(), cluster);
        visit(&mut keys);
        let Keys::Write(object, _) = keys else { unreachable!("a visitor keeps its variant") };
        Value::Object(object)
    }

    /// Describes the keys that `visit` lists.
    pub fn describe(visit: impl FnOnce(&mut Keys<'_>)) -> ObjectSchema {
        let mut keys = Keys::Describe(ObjectSchema::default());
        visit(&mut keys);
        let Keys::Describe(schema) = keys else { unreachable!("a visitor keeps its variant") };
        schema
    }

    /// Sets the object's name for messages, such as "the network", and its description.
    pub fn object(&mut self, name: &'static str, about: &'static str) {
        match self {
            Self::Read(reader) => reader.name = name,
            Self::Write(..) => {}
            Self::Describe(schema) => schema.about = about,
        }
    }

    /// Begins a key, which must then be bound to a value.
    #[must_use]
    pub const fn key(&mut self, name: &'static str, about: &'static str) -> Key<'_, 'a> {
        Key { keys: self, name, about, synonyms: &[] }
    }

    /// The keys listed so far, while an object is read.
    pub fn names(&self) -> Vec<&'static str> {
        let Self::Read(reader) = self else { return Vec::new() };
        reader.known.iter().map(|key| key.name).collect()
    }

    /// Whether the object that is read has this key. It is always `true` while the schema is built,
    /// so that keys which depend on this one are described too, and `false` while writing.
    pub fn has(&self, name: &str) -> bool {
        match self {
            Self::Read(reader) => reader.json.get(name).is_some(),
            Self::Write(..) => false,
            Self::Describe(_) => true,
        }
    }

    /// Runs `update`, which passes values that were just read on to later keys, usually through the
    /// context. It runs only while an object is read, and only if there was no problem so far.
    pub fn publish(&mut self, update: impl FnOnce(&Context<'_>)) {
        self.check(|_, context| {
            update(context);
            Ok(())
        });
    }

    /// Checks several values together, or derives others from them. Skipped if a value is missing
    /// or invalid.
    pub fn check(&mut self, check: impl FnOnce(&Json, &Context<'_>) -> Decoded<()>) {
        if let Self::Read(reader) = self
            && !reader.has_problem()
        {
            reader.invalid = check(reader.json, reader.context).err();
        }
    }
}

impl Key<'_, '_> {
    /// Synonyms are not accepted, but the error for one of them suggests this key.
    #[must_use]
    pub const fn synonyms(mut self, synonyms: &'static [&'static str]) -> Self {
        self.synonyms = synonyms;
        self
    }

    /// The key must be present.
    pub fn required<T>(self, value: &mut T, codec: Codec<T>) {
        if let Some(read) = self.bind(Presence::Required, Some(value), codec) {
            *value = read;
        }
    }

    /// If the key is missing, `value` keeps its current value as the default. The key is always
    /// written.
    pub fn defaulted<T>(self, value: &mut T, codec: Codec<T>) {
        if let Some(read) = self.bind(Presence::Optional, Some(value), codec) {
            *value = read;
        }
    }

    /// Like [`defaulted`](Self::defaulted), but not written if the value is its type's default.
    pub fn omit_default<T: Default + PartialEq>(self, value: &mut T, codec: Codec<T>) {
        let to_write = if *value == T::default() { None } else { Some(&*value) };
        if let Some(read) = self.bind(Presence::Optional, to_write, codec) {
            *value = read;
        }
    }

    /// If the key is missing, `value` becomes `None`.
    pub fn optional<T>(self, value: &mut Option<T>, codec: Codec<T>) {
        let is_reading = matches!(self.keys, Keys::Read(_));
        let read = self.bind(Presence::Optional, value.as_ref(), codec);
        if is_reading {
            *value = read;
        }
    }

    /// Like [`defaulted`](Self::defaulted), but `None` is not written.
    pub fn omit_none<T>(self, value: &mut Option<T>, codec: Codec<T>) {
        if let Some(read) = self.bind(Presence::Optional, value.as_ref(), codec) {
            *value = Some(read);
        }
    }

    /// The key must be present. Its value is an object whose keys belong to the same struct.
    pub fn nested(self, visit: impl FnOnce(&mut Keys<'_>)) {
        self.bind_nested(Presence::Required, visit);
    }

    /// Like [`nested`](Self::nested), but the key may be missing. The current values are the
    /// defaults of the inner keys.
    pub fn nested_optional(self, visit: impl FnOnce(&mut Keys<'_>)) {
        self.bind_nested(Presence::Optional, visit);
    }

    /// Reads, writes or describes a key whose value is an object with the keys that `visit` lists.
    fn bind_nested(self, presence: Presence, visit: impl FnOnce(&mut Keys<'_>)) {
        let Self { keys, name, about, synonyms } = self;
        match keys {
            Keys::Read(reader) => {
                let context = reader.context;
                let key = KnownName { name, synonyms };
                reader.read_value(key, about, presence, |json| Keys::read(json, context, visit));
            }
            Keys::Write(object, cluster) => insert_once(object, name, Keys::write(cluster, visit)),
            Keys::Describe(schema) => {
                let value_schema = schema::of_keys(visit);
                schema.keys.push(KeySchema { name, about, presence, value_schema });
            }
        }
    }

    /// Reads, writes or describes the key. Returns a value only if a valid one was read. `to_write`
    /// is the value for writing; `None` leaves the key out.
    fn bind<T>(self, presence: Presence, to_write: Option<&T>, codec: Codec<T>) -> Option<T> {
        let Self { keys, name, about, synonyms } = self;
        match keys {
            Keys::Read(reader) => {
                let context = reader.context;
                let key = KnownName { name, synonyms };
                return reader.read_value(key, about, presence, |json| (codec.read)(json, context));
            }
            Keys::Write(object, cluster) => {
                if let Some(value) = to_write {
                    insert_once(object, name, (codec.write)(value, cluster));
                }
            }
            Keys::Describe(schema) => {
                let value_schema = (codec.schema)();
                schema.keys.push(KeySchema { name, about, presence, value_schema });
            }
        }
        None
    }
}

fn insert_once(object: &mut Map<String, Value>, name: &str, value: Value) {
    let previous = object.insert(name.to_owned(), value);
    assert!(previous.is_none(), "the key {name} is written once");
}

impl<'a> ObjectReader<'a> {
    const fn has_problem(&self) -> bool {
        self.missing.is_some() || self.invalid.is_some()
    }

    /// Registers a key and reads its value. `None` if the key is absent or its value is invalid,
    /// or if an earlier key has a problem.
    fn read_value<T>(
        &mut self,
        key: KnownName<'static>,
        about: &str,
        presence: Presence,
        read: impl FnOnce(&'a Json) -> Decoded<T>,
    ) -> Option<T> {
        let name = key.name;
        self.known.push(key);
        if presence == Presence::Required {
            self.required.push(name);
        }

        let value = self.json.get(name);
        if value.is_none() && presence == Presence::Required && self.missing.is_none() {
            let problem = format!("{} lacks the key `{name}`", self.name);
            let hint = format!("add `{name}`: {about}");
            self.missing = Some(Problem::at(self.json, problem).hint(hint));
        }
        if self.has_problem() {
            return None;
        }

        match read(value?) {
            Ok(value) => Some(value),
            Err(problem) => {
                self.invalid = Some(problem);
                None
            }
        }
    }

    /// Reports the object's first problem, in the order that [`Keys::read`] describes.
    fn finish(self) -> Decoded<()> {
        let entries = self.json.as_object().ok_or_else(|| self.not_an_object())?;

        for (index, entry) in entries.iter().enumerate() {
            if self.known.iter().all(|key| key.name != entry.key) {
                return Err(unknown_key(entry, self.name, &self.known, self.context));
            }
            reject_duplicate(&entries[..index], entry)?;
        }

        match self.missing.or(self.invalid) {
            Some(problem) => Err(problem),
            None => Ok(()),
        }
    }

    /// The error for a value that should be an object. If the object has one required key, the user
    /// probably wrote only the value of that key, so the hint wraps it. But `null`, `true` and
    /// `false` are the value of no such key.
    fn not_an_object(&self) -> Problem {
        let problem = Problem::expected(self.json, format!("an object ({})", self.name));
        let may_be_value = !matches!(self.json.content, JsonContent::Null | JsonContent::Bool(_));
        match self.required[..] {
            [] => problem,
            [key] if may_be_value => {
                problem.hint(format!("write {{ \"{key}\": {} }}", self.json.abbreviated()))
            }
            _ => problem.hint(format!("write an object with {}", join_with_and(&self.required))),
        }
    }
}

/// Formats the keys as "`a`, `b` and `c`".
pub fn join_with_and(keys: &[&str]) -> String {
    one_of(keys).replace(" or ", " and ")
}
