//! Codecs for the values in a scenario. A codec reads a value, writes it, and gives its JSON
//! Schema.

use std::time::Duration;

use elara_base::primitives::names::interned;
use elara_base::primitives::random::Probability;
use elara_base::primitives::time::Instant;
use elara_simulation::world::cluster::Topology;
use serde_json::{Value, json};

use crate::error::Decoded;
use crate::json::Json;
use crate::keys::{Context, Keys, Object};
use crate::schema::{self, reference};
use crate::values::{
    count, count32, duration, duration_text, flag, list_of, one_of, positive_duration, probability,
    probability_value, signed_duration, signed_duration_text, size, size_value, text, thousandths,
    time_text,
};

/// The format of one type of value in a scenario file.
pub struct Codec<T> {
    /// Gives the JSON Schema of the value.
    pub schema: fn() -> Value,
    /// Reads the value, and validates it against the keys that were read before.
    pub read: fn(&Json, &Context<'_>) -> Decoded<T>,
    /// Writes the value. The cluster has the names of the nodes.
    pub write: fn(&T, &Topology) -> Value,
}

// A derive would require `T: Copy`.
impl<T> Clone for Codec<T> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<T> Copy for Codec<T> {}

impl<T> Codec<T> {
    pub const fn new(
        schema: fn() -> Value,
        read: fn(&Json, &Context<'_>) -> Decoded<T>,
        write: fn(&T, &Topology) -> Value,
    ) -> Self {
        Self { schema, read, write }
    }
}

pub const TEXT: Codec<String> =
    Codec::new(schema::text, |json, _| text(json).map(str::to_owned), |text, _| json!(text));

pub const INTERNED_TEXT: Codec<&'static str> =
    Codec::new(schema::text, |json, _| text(json).map(interned), |text, _| json!(text));

pub const FLAG: Codec<bool> =
    Codec::new(|| json!({ "type": "boolean" }), |json, _| flag(json), |flag, _| json!(flag));

pub const PROBABILITY: Codec<Probability> = Codec::new(
    || schema::number("number", 0, 1),
    |json, _| probability(json),
    |probability, _| probability_value(*probability),
);

/// A size in bytes.
pub const SIZE: Codec<u64> =
    Codec::new(|| reference("size"), |json, _| size(json), |size, _| size_value(*size));

pub const DURATION: Codec<Duration> = Codec::new(
    || reference("duration"),
    |json, _| duration(json),
    |span, _| json!(duration_text(*span)),
);

pub const POSITIVE_DURATION: Codec<Duration> =
    Codec { read: |json, _| positive_duration(json), ..DURATION };

/// A duration that may be negative, in nanoseconds.
pub const SIGNED_DURATION: Codec<i64> = Codec::new(
    || reference("signed-duration"),
    |json, _| signed_duration(json),
    |nanos, _| json!(signed_duration_text(*nanos)),
);

/// A time since the beginning of the run.
pub const TIME: Codec<Instant> = Codec::new(
    || reference("duration"),
    |json, _| duration(json).map(|span| Instant::ZERO + span),
    |at, _| json!(time_text(*at)),
);

pub const NUMBER: Codec<u64> = number::<0, { u64::MAX }>();

/// A whole number of at least 1.
pub const ORDINAL: Codec<u64> = number::<1, { u64::MAX }>();

/// A number with at most three decimals from `LOW` to `HIGH`, in thousandths.
pub const fn decimal<const LOW: u32, const HIGH: u32>() -> Codec<u32> {
    Codec::new(
        || schema::number("number", f64::from(LOW) / 1_000.0, f64::from(HIGH) / 1_000.0),
        |json, _| thousandths(LOW..=HIGH)(json),
        |number, _| json!(f64::from(*number) / 1_000.0),
    )
}

pub const fn number<const LOW: u64, const HIGH: u64>() -> Codec<u64> {
    Codec::new(
        || schema::number("integer", LOW, HIGH),
        |json, _| count(LOW..=HIGH)(json),
        |number, _| json!(number),
    )
}

pub const fn number32<const LOW: u32, const HIGH: u32>() -> Codec<u32> {
    Codec::new(
        || schema::number("integer", LOW, HIGH),
        |json, _| count32(LOW..=HIGH)(json),
        |number, _| json!(number),
    )
}

/// A value that is written as its name.
pub const fn word<T: Named>() -> Codec<T> {
    Codec::new(
        || schema::one_of(&names::<T>()),
        |json, _| read_named(json),
        |value, _| write_named(value),
    )
}

/// A list of values that are written as their names.
pub const fn words<T: Named>() -> Codec<Vec<T>> {
    Codec::new(
        || schema::list(&schema::one_of(&names::<T>())),
        |json, _| list_of(read_named)(json),
        |values, _| values.iter().map(write_named).collect(),
    )
}

/// The codec of a struct that is written as a JSON object, with the keys that the struct lists.
pub const fn object<T: Object>() -> Codec<T> {
    Codec::new(schema_of::<T>, read_object, write_object)
}

pub const fn objects<T: Object>() -> Codec<Vec<T>> {
    Codec {
        schema: || schema::list(&schema_of::<T>()),
        read: |json, context| list_of(|json| read_object(json, context))(json),
        write: |values, cluster| values.iter().map(|value| write_object(value, cluster)).collect(),
    }
}

pub fn read_object<T: Object>(json: &Json, context: &Context<'_>) -> Decoded<T> {
    let mut value = T::blank();
    Keys::read(json, context, |keys| value.keys(keys))?;
    Ok(value)
}

/// Writes a struct as a JSON object. It is cloned because `keys`, which also reads, needs `&mut`.
pub fn write_object<T: Object>(value: &T, cluster: &Topology) -> Value {
    Keys::write(cluster, |keys| value.clone().keys(keys))
}

pub fn schema_of<T: Object>() -> Value {
    schema::of_keys(|keys| T::blank().keys(keys))
}

/// A type whose values a file names with one word. One table serves for reading, writing and the
/// schema.
pub trait Named: Clone + PartialEq + 'static {
    /// The name of the type in error messages, such as "routing".
    const TYPE_NAME: &'static str;
    const NAMES: &'static [(&'static str, Self)];
}

pub fn names<T: Named>() -> Vec<&'static str> {
    T::NAMES.iter().map(|(name, _)| *name).collect()
}

pub fn read_named<T: Named>(json: &Json) -> Decoded<T> {
    let name = one_of(T::TYPE_NAME, names::<T>())(json)?;
    let (_, value) =
        T::NAMES.iter().find(|(known, _)| *known == name).expect("the name is one of them");
    Ok(value.clone())
}

/// Writes the name of a value. Panics if it has none.
pub fn write_named<T: Named>(value: &T) -> Value {
    let (name, _) =
        T::NAMES.iter().find(|(_, known)| known == value).expect("the value has a name");
    json!(name)
}
