//! A document of one release of automerge. The parent module names that release `release`.

use std::collections::BTreeMap;

use elara::prelude::NodeId;

use super::release::sync::{Message, State, SyncDoc};
use super::release::transaction::{CommitOptions, Transactable};
use super::release::{ActorId, AutoCommit, ObjId, ObjType, ROOT, ReadDoc, ScalarValue, Value};
use crate::{Document, Edit};

const VALID: &str = "the edit is valid";

struct Synced {
    doc: AutoCommit,
    peers: BTreeMap<NodeId, State>,
}

pub fn load(actor: u64, saved: &[u8]) -> Box<dyn Document> {
    let doc = AutoCommit::load(saved).expect("a saved document loads");
    let doc = doc.with_actor(ActorId::from(actor.to_be_bytes().to_vec()));
    Box::new(Synced { doc, peers: BTreeMap::new() })
}

impl Synced {
    /// The object under this key, which is created if need be.
    fn object(&mut self, key: &str, kind: ObjType) -> ObjId {
        let known = self.doc.get(ROOT, key).expect(VALID).map(|(_, id)| id);
        known.unwrap_or_else(|| self.doc.put_object(ROOT, key, kind).expect(VALID))
    }

    /// The text of all values that were written concurrently to one place.
    fn text_of(&self, values: &[(Value<'_>, ObjId)]) -> String {
        let text = |(value, id): &(Value<'_>, ObjId)| match value {
            Value::Scalar(scalar) => scalar.to_string(),
            Value::Object(ObjType::Text) => self.doc.text(id).expect("it is a text"),
            Value::Object(_) => {
                let item = |at| self.text_of(&self.doc.get_all(id, at).expect("it is a list"));
                format!("[{}]", (0..self.doc.length(id)).map(item).collect::<Vec<_>>().join(" "))
            }
        };
        values.iter().map(text).collect::<Vec<_>>().join("|")
    }
}

impl Document for Synced {
    fn edit(&mut self, edit: Edit) {
        match edit {
            Edit::Put { key, letters } => {
                self.doc.put(ROOT, key, "x".repeat(letters)).expect(VALID);
            }
            Edit::Delete { key } => self.doc.delete(ROOT, key).expect(VALID),
            Edit::Splice { at, erased, typed } => {
                let text = self.object("text", ObjType::Text);
                let at = at.min(self.doc.length(&text));
                let erased = erased.min(self.doc.length(&text) - at);
                self.doc.splice_text(&text, at, erased as _, typed).expect(VALID);
            }
            Edit::Insert { at } => {
                let list = self.object("list", ObjType::List);
                self.doc.insert(&list, at.min(self.doc.length(&list)), at as u64).expect(VALID);
            }
            Edit::Remove { at } => {
                let list = self.object("list", ObjType::List);
                if at < self.doc.length(&list) {
                    self.doc.delete(&list, at).expect(VALID);
                }
            }
            Edit::Increment if self.doc.get(ROOT, "count").expect(VALID).is_none() => {
                self.doc.put(ROOT, "count", ScalarValue::counter(0)).expect(VALID);
            }
            Edit::Increment => self.doc.increment(ROOT, "count", 1).expect(VALID),
            Edit::EmptyCommit => _ = self.doc.empty_change(CommitOptions::default()),
            Edit::Rollback => {
                self.doc.put(ROOT, "a", "undone").expect(VALID);
                self.doc.rollback();
            }
        }
        self.doc.commit();
    }

    fn connect(&mut self, peer: NodeId) {
        // Its encoding has only the part that outlasts a connection.
        let state = self.peers.entry(peer).or_default();
        *state = State::decode(&state.encode()).expect("automerge has encoded it");
    }

    fn receive(&mut self, from: NodeId, bytes: &[u8]) {
        let message = Message::decode(bytes).expect("a peer's message decodes");
        let state = self.peers.get_mut(&from).expect("it has connected");
        self.doc.sync().receive_sync_message(state, message).expect("a peer's message applies");
    }

    fn message_for(&mut self, peer: NodeId) -> Option<Vec<u8>> {
        self.doc.sync().generate_sync_message(self.peers.get_mut(&peer)?).map(Message::encode)
    }

    fn save(&mut self) -> Vec<u8> {
        self.doc.save()
    }

    fn save_changes(&mut self) -> Vec<u8> {
        self.doc.save_incremental()
    }

    fn heads(&mut self) -> Vec<String> {
        self.doc.get_heads().iter().map(|head| head.to_string()[..8].to_owned()).collect()
    }

    fn content(&self) -> BTreeMap<String, String> {
        let values = |key: &str| self.doc.get_all(ROOT, key).expect("the root is a map");
        self.doc.keys(ROOT).map(|key| (key.clone(), self.text_of(&values(&key)))).collect()
    }
}
