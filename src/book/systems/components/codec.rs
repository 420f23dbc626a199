//! Encodes commands and states as bytes: little-endian numbers, a length before each sequence, a
//! tag before each variant.
//!
//! Decoding returns `None` for anything that encoding does not produce.

use std::sync::Arc;

use elara_base::history::Value;
use elara_base::primitives::ids::NodeId;
use elara_patterns::majority_quorum::{JointQuorum, Voters};

/// The size of a message without its content, in bytes.
pub const MESSAGE_HEADER_BYTES: usize = 64;

// The tags of a value.
const TAG_NIL: u8 = 0;
const TAG_INT: u8 = 1;
const TAG_TEXT: u8 = 2;
const TAG_LIST: u8 = 3;

// The tags of a configuration.
const TAG_SIMPLE: u8 = 0;
const TAG_JOINT: u8 = 1;

/// Writes to the end of a buffer.
#[derive(Default)]
pub struct Writer {
    bytes: Vec<u8>,
}

impl Writer {
    /// Returns the encoded bytes.
    #[must_use]
    pub fn finish(self) -> Vec<u8> {
        self.bytes
    }

    /// Writes a tag.
    pub fn tag(&mut self, tag: u8) {
        self.bytes.push(tag);
    }

    /// Writes a number.
    pub fn number(&mut self, number: u64) {
        self.bytes.extend_from_slice(&number.to_le_bytes());
    }

    /// Writes a node.
    pub fn node(&mut self, node: NodeId) {
        self.number(u64::from(node.0));
    }

    /// Writes a length and the bytes.
    pub fn bytes(&mut self, bytes: &[u8]) {
        self.number(bytes.len() as u64);
        self.bytes.extend_from_slice(bytes);
    }

    /// Writes a value.
    pub fn value(&mut self, value: &Value) {
        match value {
            Value::Nil => self.tag(TAG_NIL),
            Value::Int(number) => {
                self.tag(TAG_INT);
                self.number(number.cast_unsigned());
            }
            Value::Text(text) => {
                self.tag(TAG_TEXT);
                self.bytes(text.as_bytes());
            }
            Value::List(values) => {
                self.tag(TAG_LIST);
                self.number(values.len() as u64);
                values.iter().for_each(|value| self.value(value));
            }
        }
    }

    /// Writes a configuration of members.
    pub fn members(&mut self, configuration: &JointQuorum) {
        self.voters(&configuration.incoming);
        match &configuration.outgoing {
            None => self.tag(TAG_SIMPLE),
            Some(outgoing) => {
                self.tag(TAG_JOINT);
                self.voters(outgoing);
            }
        }
    }

    fn voters(&mut self, voters: &Voters) {
        self.number(voters.members().len() as u64);
        voters.members().iter().for_each(|&node| self.node(node));
    }
}

/// Reads from the front of a slice.
pub struct Reader<'a> {
    bytes: &'a [u8],
}

impl<'a> Reader<'a> {
    /// A reader of `bytes`.
    #[must_use]
    pub const fn new(bytes: &'a [u8]) -> Self {
        Self { bytes }
    }

    /// Whether all bytes were read.
    #[must_use]
    pub const fn is_at_end(&self) -> bool {
        self.bytes.is_empty()
    }

    /// Reads a tag.
    pub fn tag(&mut self) -> Option<u8> {
        self.take(1).map(|bytes| bytes[0])
    }

    /// Reads a number.
    pub fn number(&mut self) -> Option<u64> {
        self.take(8)?.try_into().ok().map(u64::from_le_bytes)
    }

    /// Reads the length of a sequence. Each item takes at least one byte, so a length beyond the
    /// remaining bytes is invalid, and allocates nothing.
    pub fn count(&mut self) -> Option<usize> {
        let count = usize::try_from(self.number()?).ok()?;
        (count <= self.bytes.len()).then_some(count)
    }

    /// Reads a node.
    pub fn node(&mut self) -> Option<NodeId> {
        self.number().and_then(|number| u32::try_from(number).ok()).map(NodeId)
    }

    /// Reads a length and the bytes.
    pub fn bytes(&mut self) -> Option<&'a [u8]> {
        let count = self.count()?;
        self.take(count)
    }

    /// Reads a value.
    pub fn value(&mut self) -> Option<Value> {
        match self.tag()? {
            TAG_NIL => Some(Value::Nil),
            TAG_INT => self.number().map(|number| Value::Int(number.cast_signed())),
            TAG_TEXT => {
                let text = std::str::from_utf8(self.bytes()?).ok()?;
                Some(Value::Text(Arc::from(text)))
            }
            TAG_LIST => {
                let count = self.count()?;
                (0..count).map(|_| self.value()).collect::<Option<Arc<[Value]>>>().map(Value::List)
            }
            _ => None,
        }
    }

    /// Reads a configuration of members.
    pub fn members(&mut self) -> Option<JointQuorum> {
        let incoming = self.voters()?;
        match self.tag()? {
            TAG_SIMPLE => Some(JointQuorum::simple(incoming)),
            TAG_JOINT => Some(JointQuorum::joint(incoming, self.voters()?)),
            _ => None,
        }
    }

    fn voters(&mut self) -> Option<Voters> {
        let count = self.count()?;
        (0..count).map(|_| self.node()).collect::<Option<Vec<_>>>().map(Voters::of)
    }

    fn take(&mut self, count: usize) -> Option<&'a [u8]> {
        let (taken, rest) = self.bytes.split_at_checked(count)?;
        self.bytes = rest;
        Some(taken)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_survive_encoding() {
        let nested = Value::list([Value::Nil, Value::Int(-7), Value::list([Value::from("text")])]);
        let mut writer = Writer::default();
        writer.value(&nested);
        let bytes = writer.finish();

        let mut reader = Reader::new(&bytes);
        assert_eq!(reader.value(), Some(nested));
        assert!(reader.is_at_end());
    }

    #[test]
    fn an_impossible_length_allocates_nothing() {
        let mut writer = Writer::default();
        writer.tag(TAG_LIST);
        writer.number(u64::MAX);
        assert_eq!(Reader::new(&writer.finish()).value(), None);
    }

    #[test]
    fn a_truncated_configuration_is_refused() {
        let of = |numbers: [u32; 3]| Voters::of(numbers.map(NodeId));
        let joint = JointQuorum::joint(of([0, 1, 2]), of([2, 3, 4]));
        let mut writer = Writer::default();
        writer.members(&joint);
        let bytes = writer.finish();

        assert_eq!(Reader::new(&bytes).members(), Some(joint));
        for end in 0..bytes.len() {
            assert_eq!(Reader::new(&bytes[..end]).members(), None, "cut at {end}");
        }
    }
}
