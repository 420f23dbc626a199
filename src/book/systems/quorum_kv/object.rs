//! The objects of quorum-kv, and how their replicas are merged.
//!
//! In a *register*, the last write wins. A *cart* keeps concurrent versions as *siblings*. A *dot*
//! identifies a version by its node and that node's counter, and a cart's version vector has the
//! dots that the cart has seen.

use elara_base::claim::versioning::VersionId;
use elara_base::history::Value;
use elara_base::node::state::StoredVersion;
use elara_base::primitives::digest::Digest;
use elara_base::primitives::ids::NodeId;
use elara_base::primitives::sorted::{SortedMap, SortedSet};
use elara_base::primitives::time::WallTime;
use elara_patterns::lamport_clock::Timestamp;
use elara_patterns::version_vector::{Dot, Siblings, VersionVector};

use crate::components::codec::{Reader, Writer};
use crate::components::encodable::Encodable;

/// Puts an item into a cart.
pub const ADD: &str = "add";
/// Returns the items of a cart.
pub const ITEMS: &str = elara_base::history::functions::ITEMS;

/// The name of an object. A register and a cart with the same name are different objects.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Key {
    /// A register.
    Register(Value),
    /// A cart.
    Cart(Value),
}

impl Key {
    /// The id of the object in claims. Small integer names give small ids, which keeps reports
    /// readable.
    #[must_use]
    pub fn claim_id(&self) -> u64 {
        match self {
            Self::Register(Value::Int(name @ 0..)) => 2 * name.unsigned_abs(),
            Self::Cart(Value::Int(name @ 0..)) => 2 * name.unsigned_abs() + 1,
            named => Digest::of(named),
        }
    }
}

/// The state of an object.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Object {
    /// The value with the greatest timestamp; it replaces all others.
    LastWriteWins(Timestamp, Value),
    /// The values that no client has replaced yet, and the greatest timestamp of a write.
    Siblings(Siblings<Value>, Timestamp),
    /// A deletion, and its time on the wall clock of its coordinator. It replaces the values with
    /// smaller timestamps.
    Tombstone(Timestamp, WallTime),
}

impl Object {
    /// Merges another replica's state into this one. Carts keep their concurrent versions.
    /// Otherwise the greater timestamp wins.
    pub fn merge(&mut self, other: &Self) {
        match (self, other) {
            (Self::Siblings(local, at), Self::Siblings(remote, remote_at)) => {
                local.merge(remote);
                *at = (*at).max(*remote_at);
            }
            (local, other) if local.timestamp() < other.timestamp() => *local = other.clone(),
            _ => {}
        }
    }

    /// Its size in a message, in bytes.
    #[must_use]
    pub fn size(&self) -> usize {
        match self {
            Self::LastWriteWins(_, value) => value.encoded_size(),
            Self::Tombstone(..) => 8,
            Self::Siblings(siblings, _) => {
                let values = siblings.values().map(|(_, value)| 16 + value.encoded_size());
                16 * siblings.vector().counters().count() + values.sum::<usize>()
            }
        }
    }

    /// The greatest timestamp in it.
    #[must_use]
    pub const fn timestamp(&self) -> Timestamp {
        match self {
            Self::LastWriteWins(at, _) | Self::Siblings(_, at) | Self::Tombstone(at, _) => *at,
        }
    }

    /// The ids of its versions, for claims.
    #[must_use]
    pub fn versions(&self) -> Vec<VersionId> {
        let version = |node: NodeId, counter| VersionId { actor: node.0, counter };
        match self {
            Self::LastWriteWins(at, _) | Self::Tombstone(at, _) => {
                vec![version(at.node, at.counter)]
            }
            Self::Siblings(siblings, _) => {
                siblings.values().map(|(dot, _)| version(dot.node, dot.number)).collect()
            }
        }
    }

    /// The values to display: one with its writer, or each sibling with the write that made it.
    #[must_use]
    pub fn shown_versions(&self) -> Vec<StoredVersion> {
        let shown =
            |value: &Value, version| StoredVersion { value: value.clone(), version: Some(version) };
        match self {
            Self::Tombstone(..) => vec![shown(&Value::Nil, "a tombstone".into())],
            Self::LastWriteWins(at, value) => vec![shown(value, format!("by {}", at.node))],
            // A version without siblings has seen all writes of the vector.
            Self::Siblings(siblings, _) if siblings.values().count() == 1 => {
                let counters = siblings.vector().counters();
                let counters: Vec<_> =
                    counters.map(|dot| format!("{}: {}", dot.node, dot.number)).collect();
                vec![shown(&contents(Some(self)), format!("{{{}}}", counters.join(", ")))]
            }
            Self::Siblings(siblings, _) => siblings
                .values()
                .map(|(dot, value)| shown(value, format!("{{{}: {}}}", dot.node, dot.number)))
                .collect(),
        }
    }
}

/// The merged state of two replicas.
#[must_use]
pub fn merge_replicas(one: Option<Object>, other: Option<Object>) -> Option<Object> {
    match (one, other) {
        (Some(mut one), Some(other)) => {
            one.merge(&other);
            Some(one)
        }
        (one, other) => one.or(other),
    }
}

/// The value of a register, or the items of all siblings of a cart.
#[must_use]
pub fn contents(object: Option<&Object>) -> Value {
    match object {
        None | Some(Object::Tombstone(..)) => Value::Nil,
        Some(Object::LastWriteWins(_, value)) => value.clone(),
        Some(Object::Siblings(siblings, _)) => {
            let items = siblings.values().flat_map(|(_, value)| items(value));
            Value::list(items.cloned().collect::<SortedSet<Value>>())
        }
    }
}

/// The contents of a cart with one more item.
#[must_use]
pub fn contents_with(cart: Option<&Object>, item: &Value) -> Value {
    let contents = contents(cart);
    Value::list(items(&contents).iter().chain([item]).cloned().collect::<SortedSet<Value>>())
}

/// The items in the contents of a cart.
#[must_use]
pub fn items(value: &Value) -> &[Value] {
    match value {
        Value::List(items) => items,
        _ => &[],
    }
}

/// Writes `contents` as a new version of a cart. It supersedes the versions in `read`, and
/// concurrent versions stay as siblings. `local` is the cart on the writing node: it has that
/// node's last dot, so the new version gets the next one.
#[must_use]
pub fn write_cart(
    local: Option<&Object>,
    read: Option<&Object>,
    contents: Value,
    at: Timestamp,
) -> Object {
    let siblings = |object: Option<&Object>| match object {
        Some(Object::Siblings(siblings, _)) => siblings.clone(),
        _ => Siblings::default(),
    };
    let read = siblings(read);

    let mut all = siblings(local);
    all.merge(&read);
    all.write(at.node, read.vector(), contents);
    Object::Siblings(all, at)
}

/// The tags of the variants of [`Object`] on disk.
const LAST_WRITE_WINS: u8 = 0;
const SIBLINGS: u8 = 1;
const TOMBSTONE: u8 = 2;

/// Writes a key and its object.
pub fn encode(key: &Key, object: &Object, writer: &mut Writer) {
    let (tag, name) = match key {
        Key::Register(name) => (0, name),
        Key::Cart(name) => (1, name),
    };
    writer.tag(tag);
    writer.value(name);

    let tag = match object {
        Object::LastWriteWins(..) => LAST_WRITE_WINS,
        Object::Siblings(..) => SIBLINGS,
        Object::Tombstone(..) => TOMBSTONE,
    };
    let at = object.timestamp();
    writer.tag(tag);
    // A timestamp is a node and a counter too, so it is encoded as a dot.
    write_dot(Dot { node: at.node, number: at.counter }, writer);

    match object {
        Object::LastWriteWins(_, value) => writer.value(value),
        Object::Tombstone(_, deleted_at) => writer.number(deleted_at.as_nanos().cast_unsigned()),
        Object::Siblings(siblings, _) => {
            writer.number(siblings.vector().counters().count() as u64);
            for dot in siblings.vector().counters() {
                write_dot(dot, writer);
            }
            writer.number(siblings.values().count() as u64);
            for (dot, value) in siblings.values() {
                write_dot(dot, writer);
                writer.value(value);
            }
        }
    }
}

fn write_dot(dot: Dot, writer: &mut Writer) {
    writer.node(dot.node);
    writer.number(dot.number);
}

/// Reads what [`encode`] wrote; `None` if the bytes are invalid.
pub fn decode(reader: &mut Reader<'_>) -> Option<(Key, Object)> {
    let key = match (reader.tag()?, reader.value()?) {
        (0, name) => Key::Register(name),
        (1, name) => Key::Cart(name),
        _ => return None,
    };

    let tag = reader.tag()?;
    let dot = read_dot(reader)?;
    let at = Timestamp { counter: dot.number, node: dot.node };

    let object = match tag {
        LAST_WRITE_WINS => Object::LastWriteWins(at, reader.value()?),
        TOMBSTONE => Object::Tombstone(at, WallTime::from_nanos(reader.number()?.cast_signed())),
        _ => Object::Siblings(read_siblings(reader)?, at),
    };
    Some((key, object))
}

fn read_siblings(reader: &mut Reader<'_>) -> Option<Siblings<Value>> {
    let mut vector = VersionVector::default();
    for _ in 0..reader.count()? {
        vector.add(read_dot(reader)?);
    }

    let mut values = SortedMap::new();
    for _ in 0..reader.count()? {
        values.insert(read_dot(reader)?, reader.value()?);
    }
    Some(Siblings::new(values, vector))
}

fn read_dot(reader: &mut Reader<'_>) -> Option<Dot> {
    Some(Dot { node: reader.node()?, number: reader.number()? })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(counter: u64, node: u32) -> Timestamp {
        Timestamp { counter, node: NodeId(node) }
    }

    #[test]
    fn an_object_survives_encoding() {
        let cart = write_cart(None, None, contents_with(None, &Value::Int(7)), at(3, 1));
        let cart =
            write_cart(None, Some(&cart), contents_with(Some(&cart), &Value::Int(8)), at(4, 2));

        for (key, object) in [
            (Key::Register(Value::Int(1)), Object::LastWriteWins(at(5, 0), Value::from("x"))),
            (Key::Register(Value::Int(2)), Object::Tombstone(at(6, 1), WallTime::from_nanos(-7))),
            (Key::Cart(Value::Int(1)), cart),
        ] {
            let mut writer = Writer::default();
            encode(&key, &object, &mut writer);
            assert_eq!(decode(&mut Reader::new(&writer.finish())), Some((key, object)));
        }
    }

    #[test]
    fn no_two_objects_have_the_same_claim_id() {
        let names = [0, 1, -1, i64::MAX, i64::MIN].map(Value::Int);
        let keys =
            names.into_iter().flat_map(|name| [Key::Register(name.clone()), Key::Cart(name)]);
        let ids: SortedSet<u64> = keys.map(|key| key.claim_id()).collect();
        assert_eq!(ids.len(), 10);
    }

    #[test]
    fn the_later_register_wins_and_carts_are_merged() {
        let mut register = Object::LastWriteWins(at(2, 0), Value::Int(2));
        register.merge(&Object::LastWriteWins(at(1, 1), Value::Int(1)));
        assert_eq!(contents(Some(&register)), Value::Int(2));

        let mut cart = write_cart(None, None, contents_with(None, &Value::Int(2)), at(2, 0));
        cart.merge(&write_cart(None, None, contents_with(None, &Value::Int(1)), at(1, 1)));
        assert_eq!(contents(Some(&cart)), Value::list([Value::Int(1), Value::Int(2)]));
    }
}
