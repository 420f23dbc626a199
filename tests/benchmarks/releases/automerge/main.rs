//! Peers that edit one `automerge` document, keep it on their disks, and sync it over connections.
//! With the feature `two-releases`, some run the release that the manifest calls `previous`.

use std::collections::{BTreeMap, BTreeSet};

use elara::node::Stream;
use elara::prelude::*;

#[path = "."]
mod new {
    use automerge as release;
    pub mod document;
}

#[cfg(feature = "two-releases")]
#[path = "."]
mod old {
    use previous as release;
    pub mod document;
}

/// The part of automerge that a peer uses, in any release.
trait Document {
    fn edit(&mut self, edit: Edit);
    fn connect(&mut self, peer: NodeId);
    fn receive(&mut self, from: NodeId, bytes: &[u8]);
    fn message_for(&mut self, peer: NodeId) -> Option<Vec<u8>>;
    fn save(&mut self) -> Vec<u8>;
    fn save_changes(&mut self) -> Vec<u8>;
    fn heads(&mut self) -> Vec<String>;
    fn content(&self) -> BTreeMap<String, String>;
}

#[derive(Clone, Copy, Debug)]
enum Edit {
    Put { key: &'static str, letters: usize },
    Delete { key: &'static str },
    Splice { at: usize, erased: usize, typed: &'static str },
    Insert { at: usize },
    Remove { at: usize },
    Increment,
    EmptyCommit,
    Rollback,
}

impl Edit {
    fn draw(random: &mut Stream, _: &NodeConfig) -> Self {
        let key = random.one_of(&["a", "b"]);
        let at = random.below(4) as usize;
        match random.below(10) {
            0 | 1 => Self::Put { key, letters: random.one_of(&[1, 2, 3, 1_000]) },
            2 => Self::Delete { key },
            3 | 4 => {
                let typed = random.one_of(&["", "a", "bc"]);
                Self::Splice { at, erased: random.below(3) as usize, typed }
            }
            5 => Self::Insert { at },
            6 => Self::Remove { at },
            7 => Self::Increment,
            8 => Self::EmptyCommit,
            _ => Self::Rollback,
        }
    }
}

/// Saves the whole document, in place of its changes.
#[derive(Debug)]
struct Compact;

/// The first byte of a record in the journal.
const CHANGES: u8 = 0;
const WHOLE: u8 = 1;

struct Peer {
    load: fn(u64, &[u8]) -> Box<dyn Document>,
    document: Box<dyn Document>,
    journal: Option<Journal>,
    connected: BTreeSet<NodeId>,
    /// Whether another task sends, so that an edit can come between a message and its answer.
    sends_later: bool,
    heads: Vec<String>,
}

impl Peer {
    fn new(config: &NodeConfig) -> Self {
        let load = new::document::load;
        #[cfg(feature = "two-releases")]
        let load = if config.is_old_version() { old::document::load } else { load };

        Self {
            load,
            document: load(0, &[]),
            journal: None,
            connected: BTreeSet::new(),
            sends_later: config.is_on("send-later"),
            heads: Vec::new(),
        }
    }

    fn store(&mut self, kind: u8, bytes: &[u8], ctx: &mut Context<'_, Self>) {
        let journal = self.journal.as_mut().expect("the peer has started");
        journal.append(&mut ctx.disk(), &[&[kind], bytes].concat()).expect("the disk works");
        journal.sync(&mut ctx.disk()).expect("the disk works");
    }

    fn edit(&mut self, edit: Edit, ctx: &mut Context<'_, Self>) {
        self.document.edit(edit);
        self.store_and_send(ctx);
    }

    fn compact(&mut self, Compact: Compact, ctx: &mut Context<'_, Self>) {
        let bytes = self.document.save();
        self.store(WHOLE, &bytes, ctx);
    }

    fn store_and_send(&mut self, ctx: &mut Context<'_, Self>) {
        let heads = self.document.heads();
        if heads != self.heads {
            self.heads = heads;
            let bytes = self.document.save_changes();
            self.store(CHANGES, &bytes, ctx);
        }
        if self.sends_later { ctx.defer(()) } else { self.on_timer((), ctx) }
    }
}

impl Node for Peer {
    type Message = Vec<u8>;
    type Timer = ();

    fn on_start(&mut self, ctx: &mut Context<'_, Self>) {
        let (journal, records) = Journal::open(&mut ctx.disk(), "doc").expect("the disk works");
        let first = records.iter().rposition(|record| record[0] == WHOLE).unwrap_or(0);
        let saved: Vec<&[u8]> = records[first..].iter().map(|record| &record[1..]).collect();

        self.journal = Some(journal);
        self.document = (self.load)(ctx.random().word(), &saved.concat());
        self.heads = self.document.heads();
    }

    fn on_link(&mut self, peer: NodeId, state: LinkState, ctx: &mut Context<'_, Self>) {
        if state == LinkState::Up {
            self.connected.insert(peer);
            self.document.connect(peer);
            self.store_and_send(ctx);
        } else {
            self.connected.remove(&peer);
        }
    }

    fn on_message(&mut self, from: NodeId, bytes: Vec<u8>, ctx: &mut Context<'_, Self>) {
        self.document.receive(from, &bytes);
        self.store_and_send(ctx);
    }

    fn on_timer(&mut self, (): (), ctx: &mut Context<'_, Self>) {
        for &peer in &self.connected {
            if let Some(bytes) = self.document.message_for(peer) {
                ctx.send(peer, bytes);
            }
        }
    }
}

fn obvious(name: &'static str) -> Cluster<Peer> {
    let peers = Nodes::new("peer", 2..=3, Peer::new)
        .action(Edit::draw, Peer::edit)
        .action(|_, _| Compact, Peer::compact)
        .show_message(|bytes| format!("Sync of {} bytes", bytes.len()))
        .show(|peer| Box::new(&peer.heads));

    let cluster = Cluster::new(name, peers)
        .ordered_links()
        .survives([Fault::Crash, Fault::PowerFailure])
        .switch("send-later")
        .eventually("converge", |peers| {
            let is_equal = |a: &Peer, b: &Peer| a.document.content() == b.document.content();
            peers.pairs().all(|(a, b)| a.heads == b.heads && is_equal(a, b))
        });
    if cfg!(feature = "two-releases") { cluster.versions(Upgrades::OneWay) } else { cluster }
}

/// Adds the promise of the sync protocol: it stops only when the peers have the same changes.
fn specified(name: &'static str) -> Cluster<Peer> {
    obvious(name).always("equal-at-rest", |peers| {
        !peers.is_at_rest() || peers.pairs().all(|(a, b)| a.heads == b.heads)
    })
}

fn main() -> ExitCode {
    elara::cli::main(&[&obvious("obvious"), &specified("specified")])
}
