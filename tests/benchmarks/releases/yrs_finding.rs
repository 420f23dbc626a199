//! The steps of `docs/findings/yrs.md`, with nothing but the crate.

use yrs::updates::decoder::Decode;
use yrs::{Doc, GetString, ReadTxn, Text, Transact, Update};

fn insert(doc: &Doc, at: u32, letter: &str) -> Vec<u8> {
    let text = doc.get_or_insert_text("text");
    let mut txn = doc.transact_mut();
    text.insert(&mut txn, at, letter);
    txn.encode_update_v1()
}

fn apply(doc: &Doc, update: &[u8]) {
    doc.transact_mut().apply_update(Update::decode_v1(update).unwrap()).unwrap();
}

/// The text of a new replica after these updates, and whether it waits for more.
fn read(updates: [&[u8]; 4]) -> (String, bool) {
    let doc = Doc::with_client_id(3);
    for update in updates {
        apply(&doc, update);
    }
    let text = doc.get_or_insert_text("text");
    let txn = doc.transact();
    (text.get_string(&txn), txn.has_missing_updates())
}

#[test]
fn two_updates_stay_pending_although_all_have_arrived() {
    let alice = Doc::with_client_id(1);
    let bob = Doc::with_client_id(2);
    let a = insert(&alice, 0, "a");
    let b = insert(&bob, 0, "b");
    apply(&bob, &a);
    let c = insert(&bob, 0, "c");
    apply(&alice, &c);
    let d = insert(&alice, 1, "d");

    assert_eq!(read([&a, &b, &c, &d]), ("cdab".to_owned(), false));
    assert_eq!(read([&c, &d, &b, &a]), ("ab".to_owned(), true));
}
