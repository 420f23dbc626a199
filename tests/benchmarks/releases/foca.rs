//! Members of a `foca` cluster, which follows SWIM. They crash, leave and rejoin under new
//! identities, and spread broadcasts of their own.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::{self, Debug};
use std::num::{NonZeroU8, NonZeroU32};

use elara::node::Stream;
use elara::prelude::*;
use foca::{BroadcastHandler, Codec, Config, Error, Foca, Header, Notification, PostcardCodec};
use rand::SeedableRng;
use rand::rngs::StdRng;
use serde::{Deserialize, Serialize};

const JOIN_PERIOD: Duration = Duration::from_secs(5);

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
struct Identity {
    node: u32,
    /// It grows with each new identity of a node.
    life: u64,
}

impl Debug for Identity {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "member{}/{}", self.node + 1, self.life)
    }
}

impl foca::Identity for Identity {
    fn renew(&self) -> Option<Self> {
        Some(Self { life: self.life + 1, ..*self })
    }

    #[cfg(feature = "foca-before-0-17")]
    fn has_same_prefix(&self, other: &Self) -> bool {
        self.node == other.node
    }

    #[cfg(not(feature = "foca-before-0-17"))]
    type Addr = u32;

    #[cfg(not(feature = "foca-before-0-17"))]
    fn addr(&self) -> u32 {
        self.node
    }

    #[cfg(not(feature = "foca-before-0-17"))]
    fn win_addr_conflict(&self, other: &Self) -> bool {
        self.life > other.life
    }
}

/// A broadcast of the application: a topic, and its version.
struct News([u8; 2]);

impl foca::Invalidates for News {
    fn invalidates(&self, other: &Self) -> bool {
        self.0[0] == other.0[0]
    }
}

impl AsRef<[u8]> for News {
    fn as_ref(&self) -> &[u8] {
        &self.0
    }
}

/// The latest version of each topic.
#[derive(Default)]
struct Versions(BTreeMap<u8, u8>);

impl Versions {
    fn receive(&mut self, bytes: &[u8]) -> Result<Option<News>, &'static str> {
        let &[topic, version] = bytes else { return Err("nobody has sent this broadcast") };
        let latest = self.0.entry(topic).or_default();
        let is_new = version > *latest;
        *latest = version.max(*latest);
        Ok(is_new.then_some(News([topic, version])))
    }
}

#[cfg(feature = "foca-before-0-17")]
impl BroadcastHandler<Identity> for Versions {
    type Broadcast = News;
    type Error = &'static str;

    fn receive_item(&mut self, mut data: impl bytes::Buf) -> Result<Option<News>, &'static str> {
        self.receive(&data.copy_to_bytes(data.remaining().min(2)))
    }
}

#[cfg(not(feature = "foca-before-0-17"))]
impl BroadcastHandler<Identity> for Versions {
    type Key = News;
    type Error = &'static str;

    fn receive_item(
        &mut self,
        data: &[u8],
        _: Option<&Identity>,
    ) -> Result<Option<News>, &'static str> {
        self.receive(data)
    }
}

#[derive(Clone)]
struct Packet {
    header: Header<Identity>,
    bytes: Vec<u8>,
    /// Its place in a chain of messages, each of which was sent on receipt of the one before.
    place: u32,
}

impl Debug for Packet {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Header { message, src, dst, .. } = &self.header;
        write!(formatter, "{message:?} of {src:?} for {dst:?}, {} bytes", self.bytes.len())
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
enum Timer {
    Join,
    /// The timers of foca have numbers, because two equal ones must not replace each other.
    Foca(u64),
}

#[derive(Default)]
struct Effects {
    packets: Vec<(Identity, Vec<u8>)>,
    timers: Vec<(foca::Timer<Identity>, Duration)>,
}

impl foca::Runtime<Identity> for Effects {
    fn notify(&mut self, _: Notification<Identity>) {}

    fn send_to(&mut self, to: Identity, data: &[u8]) {
        self.packets.push((to, data.to_vec()));
    }

    fn submit_after(&mut self, timer: foca::Timer<Identity>, delay: Duration) {
        self.timers.push((timer, delay));
    }
}

#[derive(Debug)]
enum Action {
    Publish { topic: u8, version: u8 },
    Gossip,
    Broadcast,
    Leave,
}

impl Action {
    fn draw(random: &mut Stream, _: &NodeConfig) -> Self {
        match random.below(8) {
            0 => Self::Leave,
            1 | 2 => Self::Gossip,
            3 => Self::Broadcast,
            _ => Self::Publish { topic: random.below(4) as u8, version: random.below(64) as u8 },
        }
    }
}

type Instance = Foca<Identity, PostcardCodec, StdRng, Versions>;

struct Member {
    settings: Config,
    foca: Instance,
    timers: BTreeMap<u64, foca::Timer<Identity>>,
    timers_set: u64,
    longest_chain: u32,
    last_error: Option<String>,
}

fn instance(identity: Identity, settings: &Config, seed: u64) -> Instance {
    let (random, versions) = (StdRng::seed_from_u64(seed), Versions::default());
    Foca::with_custom_broadcast(identity, settings.clone(), random, PostcardCodec, versions)
}

impl Member {
    fn new(config: &NodeConfig) -> Self {
        let size = NonZeroU32::new(config.cluster_size() as u32).expect("there are members");
        let mut settings = Config::new_lan(size);
        settings.max_transmissions =
            NonZeroU8::new(config.limit("transmissions") as u8).expect("a limit is not 0");
        if !config.is_on("periodic-gossip") {
            settings.periodic_gossip = None;
        }

        Self {
            foca: instance(Identity { node: config.id().0, life: 0 }, &settings, 0),
            settings,
            timers: BTreeMap::new(),
            timers_set: 0,
            longest_chain: 0,
            last_error: None,
        }
    }

    /// Starts with an identity that is newer than all earlier ones, and returns the old instance.
    fn start_life(&mut self, ctx: &mut Context<'_, Self>) -> Instance {
        let clock = (ctx.wall_clock().time.as_nanos() / 1000) as u64;
        let life = clock.max(self.foca.identity().life + 1);
        self.timers.clear();
        ctx.set_timer(Timer::Join, Duration::from_millis(100));
        let new =
            instance(Identity { node: ctx.id().0, life }, &self.settings, ctx.random().word());
        std::mem::replace(&mut self.foca, new)
    }

    fn members(&self) -> BTreeSet<Identity> {
        self.foca.iter_members().map(|member| *member.id()).collect()
    }

    /// Calls foca, and carries out its effects. An application would only log an error.
    fn call(
        &mut self,
        packet: Option<&Packet>,
        ctx: &mut Context<'_, Self>,
        call: impl FnOnce(&mut Instance, &mut Effects) -> Result<(), Error>,
    ) {
        let mut effects = Effects::default();
        if let Err(error) = call(&mut self.foca, &mut effects) {
            let input = packet.map(|packet| &packet.header.message);
            self.last_error = Some(format!("foca returns an error for {input:?}: {error}"));
        }

        let place = packet.map_or(1, |packet| packet.place + 1);
        for (to, bytes) in effects.packets {
            let header = PostcardCodec.decode_header(&bytes[..]).expect("foca has encoded it");
            assert!(ctx.nodes().any(|node| node.0 == to.node), "foca has invented a member");
            ctx.send(NodeId(to.node), Packet { header, bytes, place });
        }
        for (timer, delay) in effects.timers {
            self.timers_set += 1;
            self.timers.insert(self.timers_set, timer);
            ctx.set_timer(Timer::Foca(self.timers_set), delay);
        }
    }

    fn act(&mut self, action: Action, ctx: &mut Context<'_, Self>) {
        match action {
            Action::Publish { topic, version } => {
                self.call(None, ctx, |foca, _| foca.add_broadcast(&[topic, version]).map(drop));
            }
            Action::Gossip => self.call(None, ctx, |foca, effects| foca.gossip(effects)),
            Action::Broadcast => self.call(None, ctx, |foca, effects| foca.broadcast(effects)),
            Action::Leave => {
                let old = self.start_life(ctx);
                self.call(None, ctx, |_, effects| { old }.leave_cluster(effects));
            }
        }
    }
}

impl Node for Member {
    type Message = Packet;
    type Timer = Timer;

    fn on_start(&mut self, ctx: &mut Context<'_, Self>) {
        self.start_life(ctx);
    }

    fn on_message(&mut self, _: NodeId, packet: Packet, ctx: &mut Context<'_, Self>) {
        self.longest_chain = self.longest_chain.max(packet.place);
        self.call(Some(&packet), ctx, |foca, effects| foca.handle_data(&packet.bytes, effects));
    }

    fn on_timer(&mut self, timer: Timer, ctx: &mut Context<'_, Self>) {
        match timer {
            // A member knows all addresses, and announces itself to those that it misses.
            Timer::Join => {
                ctx.set_timer(Timer::Join, JOIN_PERIOD);
                let members = self.members();
                let peers: Vec<NodeId> = ctx.peers().collect();
                for NodeId(node) in peers {
                    if members.iter().all(|member| member.node != node) {
                        let peer = Identity { node, life: 0 };
                        self.call(None, ctx, |foca, effects| foca.announce(peer, effects));
                    }
                }
            }
            Timer::Foca(number) => {
                if let Some(timer) = self.timers.remove(&number) {
                    self.call(None, ctx, |foca, effects| foca.handle_timer(timer, effects));
                }
            }
        }
    }
}

fn obvious(name: &'static str) -> Cluster<Member> {
    let members = Nodes::new("member", 3..=5, Member::new)
        .action(Action::draw, Member::act)
        .show(|member| Box::new((member.foca.identity(), member.members())))
        .message_kind(|packet| &packet.header.message);

    Cluster::new(name, members)
        .survives([Fault::Crash])
        .limit("transmissions", 10)
        .switch("periodic-gossip")
        .eventually("all-know-all", |members| {
            let all: BTreeSet<_> = members.iter().map(|member| *member.foca.identity()).collect();
            members.iter().all(|member| {
                let mut known = member.members();
                known.insert(*member.foca.identity());
                known == all
            })
        })
}

/// Adds SWIM's bound on the message load, and foca's documentation of its errors: each blames the
/// caller, or a peer that does not follow the protocol.
fn specified(name: &'static str) -> Cluster<Member> {
    /// The longest exchange of SWIM, an indirect probe, has four messages.
    const CHAIN_MAX: u32 = 50;

    obvious(name)
        .always("exchanges-end", |members| {
            members.changed().all(|member| member.longest_chain <= CHAIN_MAX)
        })
        .always("no-error", |members| {
            let error = members.changed().find_map(|member| member.last_error.clone());
            error.map_or(Ok(()), Err)
        })
}

fn main() -> ExitCode {
    elara::cli::main(&[&obvious("obvious"), &specified("specified")])
}
