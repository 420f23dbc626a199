//! Replicas of a `yrs` document with a text, a map and an XML tree. Each edit is broadcast as an
//! update. Lost updates are repaired with state vectors, as in y-sync, or their authors send them
//! again.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::{self, Debug};

use elara::node::Stream;
use elara::prelude::*;
use yrs::updates::decoder::Decode;
use yrs::updates::encoder::Encode;
use yrs::{
    Doc, GetString, Map, MapRef, OffsetKind, Options, ReadTxn, StateVector, Text, TextRef,
    Transact, TransactionMut, Update, XmlElementPrelim, XmlFragment, XmlFragmentRef, XmlOut,
};

const REPAIR_PERIOD: Duration = Duration::from_millis(500);
const REPLICAS_MAX: usize = 4;

/// No letter is typed twice, so a text shows which edits it contains.
fn letter(author: NodeId, number: usize) -> char {
    let index = number * REPLICAS_MAX + author.index();
    let ascii = ('a'..='z').chain('A'..='Z').nth(index);
    ascii.or(char::from_u32(0x100 + index as u32)).expect("a run has fewer letters than Unicode")
}

fn repeats_a_letter(text: &str) -> bool {
    let mut is_seen = vec![false; text.chars().max().map_or(0, |last| last as usize + 1)];
    text.chars().any(|letter| std::mem::replace(&mut is_seen[letter as usize], true))
}

#[derive(Debug)]
enum Edit {
    Type {
        at: usize,
        letters: usize,
    },
    Erase {
        at: usize,
        letters: usize,
    },
    Set {
        key: u64,
    },
    Unset {
        key: u64,
    },
    /// Edits the children of an element of the tree's first level, or else that level.
    Tree {
        parent: Option<u32>,
        edit: TreeEdit,
    },
}

#[derive(Clone, Copy, Debug)]
enum TreeEdit {
    Insert { at: u32 },
    Remove { at: u32 },
}

impl TreeEdit {
    /// Returns whether the children have changed as those of a plain list would.
    fn perform(self, parent: &impl XmlFragment, txn: &mut TransactionMut<'_>, tag: &str) -> bool {
        let tags = |txn: &TransactionMut<'_>| -> Vec<String> {
            let elements = parent.children(txn).filter_map(XmlOut::into_xml_element);
            elements.map(|element| element.tag().to_string()).collect()
        };

        let mut list = tags(txn);
        match self {
            Self::Insert { at } => {
                let at = at.min(list.len() as u32);
                parent.insert(txn, at, XmlElementPrelim::empty(tag));
                list.insert(at as usize, tag.to_owned());
            }
            Self::Remove { at } if (at as usize) < list.len() => {
                parent.remove(txn, at);
                list.remove(at as usize);
            }
            Self::Remove { .. } => {}
        }
        list == tags(txn)
    }
}

impl Edit {
    fn draw(random: &mut Stream, _: &NodeConfig) -> Self {
        let at = random.below(4) as usize;
        let letters = 1 + random.below(3) as usize;
        let parent = (random.below(2) == 0).then(|| random.below(2) as u32);
        match random.below(12) {
            0 => Self::Set { key: random.below(2) },
            1 => Self::Unset { key: random.below(2) },
            2 | 3 => Self::Erase { at, letters },
            4 | 5 => Self::Tree { parent, edit: TreeEdit::Insert { at: at as u32 } },
            6 | 7 => Self::Tree { parent, edit: TreeEdit::Remove { at: at as u32 / 2 } },
            _ => Self::Type { at, letters },
        }
    }
}

#[derive(Clone, Hash)]
struct Encoded(Vec<u8>);

impl Debug for Encoded {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("..")
    }
}

#[derive(Clone, Debug, Hash)]
enum Message {
    /// An edit, with its number among those of its author.
    Edit(usize, Encoded),
    /// The first number that the sender lacks of the receiver's edits.
    Lacks(usize),
    StateVector(Encoded),
    Difference(Encoded),
}

#[derive(Debug, Default, PartialEq)]
struct Content {
    text: String,
    map: BTreeMap<String, String>,
    tree: String,
}

struct Replica {
    doc: Doc,
    text: TextRef,
    map: MapRef,
    tree: XmlFragmentRef,
    content: Content,
    has_state_vectors: bool,
    own_edits: Vec<Encoded>,
    received: BTreeSet<(NodeId, usize)>,
    /// The letters that this replica's user has typed and erased.
    typed: Vec<char>,
    erased: Vec<char>,
    /// The part of the document in which an edit has had another effect than in a plain list.
    wrongly_edited: Option<&'static str>,
    has_repeated_a_letter: bool,
}

impl Replica {
    fn new(config: &NodeConfig) -> Self {
        let doc = Doc::with_options(Options {
            offset_kind: OffsetKind::Utf16,
            skip_gc: !config.is_on("collect-garbage"),
            ..Options::with_client_id(Doc::with_client_id(1 + u64::from(config.id().0)).client_id())
        });
        Self {
            text: doc.get_or_insert_text("text"),
            map: doc.get_or_insert_map("map"),
            tree: doc.get_or_insert_xml_fragment("tree"),
            doc,
            content: Content::default(),
            has_state_vectors: config.is_on("state-vectors"),
            own_edits: Vec::new(),
            received: BTreeSet::new(),
            typed: Vec::new(),
            erased: Vec::new(),
            wrongly_edited: None,
            has_repeated_a_letter: false,
        }
    }

    fn read_content(&mut self) {
        let txn = self.doc.transact();
        let map = self.map.iter(&txn).map(|(key, value)| (key.into(), value.to_string(&txn)));
        self.content = Content {
            text: self.text.get_string(&txn),
            map: map.collect(),
            tree: self.tree.get_string(&txn),
        };
        self.has_repeated_a_letter |= repeats_a_letter(&self.content.text);
    }

    fn edit(&mut self, edit: Edit, ctx: &mut Context<'_, Self>) {
        let mut list: Vec<char> = self.content.text.chars().collect();
        let number = self.own_edits.len();
        let name = format!("n{}.{number}", ctx.id().0 + 1);

        let mut txn = self.doc.transact_mut();
        match edit {
            Edit::Type { at, letters } => {
                let numbers = self.typed.len()..self.typed.len() + letters;
                let word: String = numbers.map(|number| letter(ctx.id(), number)).collect();
                let at = at.min(list.len());
                self.text.insert(&mut txn, at as u32, &word);
                list.splice(at..at, word.chars());
                self.typed.extend(word.chars());
            }
            Edit::Erase { at, letters } if at + letters > list.len() => return,
            Edit::Erase { at, letters } => {
                self.text.remove_range(&mut txn, at as u32, letters as u32);
                self.erased.extend(list.drain(at..at + letters));
            }
            Edit::Set { key } => _ = self.map.insert(&mut txn, key.to_string(), name),
            Edit::Unset { key } => _ = self.map.remove(&mut txn, &key.to_string()),
            Edit::Tree { parent, edit } => {
                let is_right = match parent.and_then(|at| self.tree.get(&txn, at)) {
                    Some(XmlOut::Element(parent)) => edit.perform(&parent, &mut txn, &name),
                    _ => edit.perform(&self.tree, &mut txn, &name),
                };
                if !is_right {
                    self.wrongly_edited = Some("tree");
                }
            }
        }
        txn.commit();
        let update = Encoded(txn.encode_update_v1());
        drop(txn);

        ctx.broadcast(&Message::Edit(number, update.clone()));
        self.own_edits.push(update);
        self.read_content();
        if !self.content.text.chars().eq(list) {
            self.wrongly_edited = Some("text");
        }
    }

    fn apply(&mut self, update: &Encoded) {
        let update = Update::decode_v1(&update.0).expect("yrs has encoded it");
        self.doc.transact_mut().apply_update(update).expect("the update is valid");
        self.read_content();
    }
}

impl Node for Replica {
    type Message = Message;
    type Timer = ();

    fn on_start(&mut self, ctx: &mut Context<'_, Self>) {
        ctx.set_timer((), REPAIR_PERIOD);
    }

    fn on_message(&mut self, from: NodeId, message: Message, ctx: &mut Context<'_, Self>) {
        match message {
            Message::Edit(number, update) => {
                self.received.insert((from, number));
                self.apply(&update);
            }
            Message::Lacks(first) => {
                for (number, update) in self.own_edits.iter().enumerate().skip(first) {
                    ctx.send(from, Message::Edit(number, update.clone()));
                }
            }
            Message::StateVector(vector) => {
                let vector = StateVector::decode_v1(&vector.0).expect("yrs has encoded it");
                let update = self.doc.transact().encode_state_as_update_v1(&vector);
                ctx.send(from, Message::Difference(Encoded(update)));
            }
            Message::Difference(update) => self.apply(&update),
        }
    }

    fn on_timer(&mut self, (): (), ctx: &mut Context<'_, Self>) {
        ctx.set_timer((), REPAIR_PERIOD);
        if self.has_state_vectors {
            let vector = self.doc.transact().state_vector().encode_v1();
            return ctx.broadcast(&Message::StateVector(Encoded(vector)));
        }
        let peers: Vec<NodeId> = ctx.peers().collect();
        for peer in peers {
            let first = (0..).take_while(|&number| self.received.contains(&(peer, number))).count();
            ctx.send(peer, Message::Lacks(first));
        }
    }
}

/// Whether all replicas are equal, or else how they differ.
fn converge(replicas: &[&Replica]) -> Result<(), String> {
    let first = &replicas[0].content;
    let Some(other) = replicas.iter().find(|replica| replica.content != *first) else {
        return Ok(());
    };
    if replicas.iter().any(|replica| replica.doc.transact().has_missing_updates()) {
        return Err("an update stays pending".to_owned());
    }
    if replicas.iter().any(|replica| replica.has_repeated_a_letter) {
        return Err("a letter appears twice".to_owned());
    }
    if other.content.text == first.text {
        let part = if other.content.map == first.map { "trees" } else { "maps" };
        return Err(format!("the {part} differ"));
    }

    let is_erased = |letter| replicas.iter().any(|replica| replica.erased.contains(&letter));
    let is_everywhere =
        |letter| replicas.iter().all(|replica| replica.content.text.contains(letter));
    let mut typed = replicas.iter().flat_map(|replica| &replica.typed);
    let mut visible = replicas.iter().flat_map(|replica| replica.content.text.chars());
    if typed.any(|&letter| !is_erased(letter) && !is_everywhere(letter)) {
        Err("a typed letter is missing".to_owned())
    } else if visible.any(is_erased) {
        Err("an erased letter stays".to_owned())
    } else {
        Err("the order of the letters differs".to_owned())
    }
}

fn obvious(name: &'static str) -> Cluster<Replica> {
    let replicas = Nodes::new("replica", 2..=REPLICAS_MAX, Replica::new)
        .action(Edit::draw, Replica::edit)
        .show(|replica| Box::new(&replica.content));

    Cluster::new(name, replicas)
        .switch("state-vectors")
        .switch("collect-garbage")
        .set("recovery=30s")
        .eventually("converge", |replicas| converge(&replicas.iter().collect::<Vec<_>>()))
}

/// The letters of `text` that `other` has too.
fn common(text: &str, other: &str) -> impl Iterator<Item = char> {
    let mut is_in_other = vec![false; other.chars().max().map_or(0, |last| last as usize + 1)];
    for letter in other.chars() {
        is_in_other[letter as usize] = true;
    }
    text.chars().filter(move |&letter| is_in_other.get(letter as usize) == Some(&true))
}

fn have_same_order(a: &str, b: &str) -> Result<(), String> {
    if a == b || common(a, b).eq(common(b, a)) {
        return Ok(());
    }
    let why = if repeats_a_letter(a) || repeats_a_letter(b) {
        "appears twice"
    } else {
        "has another place"
    };
    Err(format!("a letter {why}"))
}

/// Adds the weak list specification of Attiya et al. (2016): a local edit acts as on a plain list,
/// and two letters are in the same order in all texts that contain both.
fn specified(name: &'static str) -> Cluster<Replica> {
    obvious(name)
        .always("edits-as-a-list", |replicas| {
            let part = replicas.changed().find_map(|replica| replica.wrongly_edited);
            part.map_or(Ok(()), |part| Err(format!("an edit of the {part} has another effect")))
        })
        .always("same-order", |replicas| {
            replicas.changed().try_for_each(|changed| {
                let mut texts = replicas.iter().map(|replica| &replica.content.text);
                texts.try_for_each(|other| have_same_order(&changed.content.text, other))
            })
        })
}

fn main() -> ExitCode {
    elara::cli::main(&[&obvious("obvious"), &specified("specified")])
}
