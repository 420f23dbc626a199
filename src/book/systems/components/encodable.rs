//! Encodes structures with the [`codec`](crate::components::codec), field by field.

use elara_base::history::Value;
use elara_base::primitives::ids::{Generation, GroupId, LogIndex, NodeId, RequestId};
use elara_base::primitives::sorted::{SortedMap, SortedSet};
use elara_base::primitives::time::LocalTime;
use elara_patterns::emergent_leader::Member;
use elara_patterns::hybrid_clock::HybridTime;
use elara_patterns::idempotent_receiver::LogTime;

use crate::components::codec::{Reader, Writer};

/// A value that can be encoded and decoded.
pub trait Encodable: Sized {
    /// Writes the encoded value.
    fn write(&self, writer: &mut Writer);

    /// Reads what [`write`](Self::write) wrote; `None` if the bytes are invalid.
    fn read(reader: &mut Reader<'_>) -> Option<Self>;

    /// Encodes the value into a new buffer.
    fn to_bytes(&self) -> Vec<u8> {
        let mut writer = Writer::default();
        self.write(&mut writer);
        writer.finish()
    }

    /// Decodes the value at the start of `bytes`; `None` if they are invalid.
    #[must_use]
    fn from_bytes(bytes: &[u8]) -> Option<Self> {
        Self::read(&mut Reader::new(bytes))
    }

    /// The size of the encoded value, in bytes.
    fn encoded_size(&self) -> usize {
        self.to_bytes().len()
    }
}

/// Implements [`Encodable`] for a structure, or for an enum with named fields, whose variants each
/// need a tag.
macro_rules! impl_encodable {
    (struct $name:ty { $($field:tt),* }) => {
        impl $crate::components::encodable::Encodable for $name {
            fn write(&self, writer: &mut $crate::components::codec::Writer) {
                $($crate::components::encodable::Encodable::write(&self.$field, writer);)*
            }

            fn read(reader: &mut $crate::components::codec::Reader<'_>) -> Option<Self> {
                Some(Self { $($field: $crate::components::encodable::Encodable::read(reader)?),* })
            }
        }
    };
    (enum $name:ident { $($tag:literal $variant:ident { $($field:ident),* })* }) => {
        impl $crate::components::encodable::Encodable for $name {
            fn write(&self, writer: &mut $crate::components::codec::Writer) {
                match self {
                    $(Self::$variant { $($field),* } => {
                        writer.tag($tag);
                        $($crate::components::encodable::Encodable::write($field, writer);)*
                    })*
                }
            }

            fn read(reader: &mut $crate::components::codec::Reader<'_>) -> Option<Self> {
                Some(match reader.tag()? {
                    $($tag => Self::$variant {
                        $($field: $crate::components::encodable::Encodable::read(reader)?),*
                    },)*
                    _ => return None,
                })
            }
        }
    };
}
pub(crate) use impl_encodable;

impl Encodable for u64 {
    fn write(&self, writer: &mut Writer) {
        writer.number(*self);
    }

    fn read(reader: &mut Reader<'_>) -> Option<Self> {
        reader.number()
    }
}

impl Encodable for Value {
    fn write(&self, writer: &mut Writer) {
        writer.value(self);
    }

    fn read(reader: &mut Reader<'_>) -> Option<Self> {
        reader.value()
    }
}

impl Encodable for u32 {
    fn write(&self, writer: &mut Writer) {
        writer.number(u64::from(*self));
    }

    fn read(reader: &mut Reader<'_>) -> Option<Self> {
        reader.number()?.try_into().ok()
    }
}

impl Encodable for LocalTime {
    fn write(&self, writer: &mut Writer) {
        writer.number(self.as_nanos());
    }

    fn read(reader: &mut Reader<'_>) -> Option<Self> {
        reader.number().map(Self::from_nanos)
    }
}

impl_encodable!(struct HybridTime { 0 });
impl_encodable!(struct Generation { 0 });
impl_encodable!(struct GroupId { 0 });
impl_encodable!(struct NodeId { 0 });
impl_encodable!(struct LogIndex { 0 });
impl_encodable!(struct LogTime { 0 });
impl_encodable!(struct Member { node, generation });
impl_encodable!(struct RequestId { session, sequence });

impl<T: Encodable> Encodable for Option<T> {
    fn write(&self, writer: &mut Writer) {
        writer.tag(u8::from(self.is_some()));
        if let Some(value) = self {
            value.write(writer);
        }
    }

    fn read(reader: &mut Reader<'_>) -> Option<Self> {
        match reader.tag()? {
            0 => Some(None),
            1 => T::read(reader).map(Some),
            _ => None,
        }
    }
}

impl<A: Encodable, B: Encodable> Encodable for (A, B) {
    fn write(&self, writer: &mut Writer) {
        self.0.write(writer);
        self.1.write(writer);
    }

    fn read(reader: &mut Reader<'_>) -> Option<Self> {
        Some((A::read(reader)?, B::read(reader)?))
    }
}

/// Writes the number of items, and then each item.
fn write_items<'a, T: Encodable + 'a>(
    count: usize,
    items: impl IntoIterator<Item = &'a T>,
    writer: &mut Writer,
) {
    writer.number(count as u64);
    for item in items {
        item.write(writer);
    }
}

/// Reads the number of items, and then each item.
fn read_items<T: Encodable, C: FromIterator<T>>(reader: &mut Reader<'_>) -> Option<C> {
    (0..reader.count()?).map(|_| T::read(reader)).collect()
}

impl<T: Encodable> Encodable for Vec<T> {
    fn write(&self, writer: &mut Writer) {
        write_items(self.len(), self, writer);
    }

    fn read(reader: &mut Reader<'_>) -> Option<Self> {
        read_items(reader)
    }
}

impl<K: Encodable + Ord, V: Encodable> Encodable for SortedMap<K, V> {
    fn write(&self, writer: &mut Writer) {
        writer.number(self.len() as u64);
        for (key, value) in self {
            key.write(writer);
            value.write(writer);
        }
    }

    fn read(reader: &mut Reader<'_>) -> Option<Self> {
        read_items(reader)
    }
}

impl<T: Encodable + Ord> Encodable for SortedSet<T> {
    fn write(&self, writer: &mut Writer) {
        write_items(self.len(), self, writer);
    }

    fn read(reader: &mut Reader<'_>) -> Option<Self> {
        read_items(reader)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nested_data_survives_encoding_and_truncated_bytes_are_refused() {
        let data: SortedMap<u64, (Option<Value>, Vec<GroupId>)> =
            [(1, (None, vec![GroupId(3)])), (2, (Some(Value::from("x")), Vec::new()))]
                .into_iter()
                .collect();
        let bytes = data.to_bytes();

        let read = SortedMap::<u64, (Option<Value>, Vec<GroupId>)>::from_bytes;
        assert_eq!(read(&bytes), Some(data));
        for end in 0..bytes.len() {
            assert_eq!(read(&bytes[..end]), None, "cut at {end}");
        }
    }
}
