//! The smallest test: a protocol that knows nothing of elara, its adapter, and one invariant.

/// One two-phase commit. Peer 0 is the coordinator, and peers 1 and 2 are the participants.
mod protocol {
    use std::collections::BTreeSet;

    const COORDINATOR: u32 = 0;
    const PARTICIPANTS: [u32; 2] = [1, 2];

    #[derive(Clone, Copy, Debug, Hash, PartialEq, Eq, PartialOrd, Ord)]
    pub enum Message {
        Prepare,
        Yes,
        Commit,
        Abort,
    }

    /// The messages that a peer wants to send, each with its receiver.
    pub type Outbox = Vec<(u32, Message)>;

    #[derive(Debug)]
    pub struct Peer {
        id: u32,
        /// The participants that it knows to have voted yes.
        prepared: BTreeSet<u32>,
        decision: Option<Message>,
        /// Plants a bug: a participant aborts at its timeout, even if it has voted yes.
        pub breaks_promise: bool,
    }

    impl Peer {
        pub const fn new(id: u32) -> Self {
            Self { id, prepared: BTreeSet::new(), decision: None, breaks_promise: false }
        }

        pub fn start(&self) -> Outbox {
            self.announce(Message::Prepare)
        }

        pub fn receive(&mut self, from: u32, message: Message) -> Outbox {
            match message {
                _ if self.decision.is_some() => Outbox::new(),
                Message::Prepare => {
                    self.prepared.insert(self.id);
                    vec![(COORDINATOR, Message::Yes)]
                }
                Message::Yes => {
                    self.prepared.insert(from);
                    if self.prepared.len() < PARTICIPANTS.len() {
                        return Outbox::new();
                    }
                    self.decide(Message::Commit)
                }
                Message::Commit | Message::Abort => self.decide(message),
            }
        }

        pub fn time_out(&mut self) -> Outbox {
            let must_wait = self.prepared.contains(&self.id) && !self.breaks_promise;
            if must_wait || self.decision.is_some() {
                return Outbox::new();
            }
            self.decide(Message::Abort)
        }

        fn decide(&mut self, decision: Message) -> Outbox {
            self.decision = Some(decision);
            self.announce(decision)
        }

        fn announce(&self, message: Message) -> Outbox {
            if self.id != COORDINATOR {
                return Outbox::new();
            }
            PARTICIPANTS.map(|participant| (participant, message)).to_vec()
        }
    }

    /// Whether no peer has committed while another has aborted.
    pub fn agree<'a>(peers: impl Iterator<Item = &'a Peer>) -> bool {
        peers.filter_map(|peer| peer.decision).collect::<BTreeSet<_>>().len() <= 1
    }
}

use elara::prelude::*;

impl Node for protocol::Peer {
    type Message = protocol::Message;
    type Timer = ();

    fn on_start(&mut self, ctx: &mut Context<'_, Self>) {
        ctx.set_timer((), Duration::from_millis(100));
        ctx.send_all(self.start());
    }

    fn on_message(&mut self, from: NodeId, message: Self::Message, ctx: &mut Context<'_, Self>) {
        ctx.send_all(self.receive(from.0, message));
    }

    fn on_timer(&mut self, (): (), ctx: &mut Context<'_, Self>) {
        ctx.send_all(self.time_out());
    }
}

#[test]
fn the_commit_is_atomic() {
    let cluster = Cluster::of(3, |config| protocol::Peer::new(config.id().0));
    cluster.always("agree", |peers| protocol::agree(peers.iter())).expect_ok(1..=256);
}

#[test]
fn a_broken_promise_fails_as_the_guide_shows() {
    let cluster = Cluster::of(3, |config| {
        let mut peer = protocol::Peer::new(config.id().0);
        peer.breaks_promise = true;
        peer
    });
    let cluster = cluster.always("agree", |peers| protocol::agree(peers.iter()));

    let test = std::panic::AssertUnwindSafe(|| cluster.expect_ok(1..=256));
    let panic = std::panic::catch_unwind(test).expect_err("the test fails");
    let message = panic.downcast::<String>().expect("a formatted message");

    let guide = include_str!("../guides/rust-nodes.md");
    let (_, sample) = guide.split_once("```text\n").expect("it shows a failure");
    let (sample, _) = sample.split_once("```").expect("the block ends");
    assert!(sample.split("...\n").all(|quote| message.contains(quote)), "{message}");
}
