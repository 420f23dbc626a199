//! raft's message, with a short text for counterexamples and a cheap hash.
//!
//! `message_kind` would do without this wrapper. But the `Debug` text of a protobuf is long, and
//! hashing it costs more than raft's whole step.

use std::fmt;
use std::hash::{Hash, Hasher};

use raft::prelude::{EntryType, Message};

/// A message between two replicas.
#[derive(Clone)]
pub struct Wire(pub Box<Message>);

impl Hash for Wire {
    fn hash<H: Hasher>(&self, state: &mut H) {
        let Message { msg_type, term, index, commit, reject, ref entries, .. } = *self.0;
        (msg_type, term, index, commit, reject, entries.len()).hash(state);
    }
}

/// For example: `MsgAppend { term: 2, index: 4, log_term: 1, entry: 5@2 }`. The first word is the
/// kind of the message. Fields that are zero are left out.
impl fmt::Debug for Wire {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let message = &self.0;
        // elara stops reading here if it needs only the kind.
        write!(f, "{:?} ", message.msg_type)?;

        let numbers = [
            ("term", message.term),
            ("index", message.index),
            ("log_term", message.log_term),
            ("commit", message.commit),
            ("snapshot", message.get_snapshot().get_metadata().index),
            ("request_snapshot", message.request_snapshot),
            ("read", crate::peer::read_of(message).unwrap_or(0)),
        ];
        let mut fields = Vec::new();
        for (name, number) in numbers {
            if number != 0 {
                fields.push(format!("{name}: {number}"));
            }
        }
        if message.reject {
            fields.push("reject: true".to_owned());
        }

        for entry in message.entries.iter().filter(|entry| entry.index > 0) {
            let kind = if entry.entry_type == EntryType::EntryNormal { "entry" } else { "change" };
            fields.push(format!("{kind}: {}@{}", entry.index, entry.term));
        }
        write!(f, "{{ {} }}", fields.join(", "))
    }
}
