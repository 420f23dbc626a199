//! One SCTP association between two endpoints of `sctp-proto`. Each application sends messages on
//! streams of four kinds, and closes streams, as with the data channels of WebRTC.

use std::collections::BTreeMap;
use std::fmt::{self, Debug};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Instant;

use bytes::Bytes;
use elara::node::Stream;
use elara::prelude::*;
use sctp_proto::{
    Association, AssociationHandle, ClientConfig, DatagramEvent, Endpoint, EndpointConfig, Event,
    Payload, PayloadProtocolIdentifier, ReliabilityType, ServerConfig,
};

/// The headers of a packet and of its first DATA chunk.
const HEADER_BYTES: usize = 12 + 16;

const HANDSHAKE_PERIOD: Duration = Duration::from_secs(3);

// The types of chunks.
const DATA: u8 = 0;
const INIT: u8 = 1;
const SACK: u8 = 3;
const COOKIE_ECHO: u8 = 10;
const RE_CONFIG: u8 = 130;
const FORWARD_TSN: u8 = 192;

fn address(node: NodeId) -> SocketAddr {
    SocketAddr::from(([10, 0, 0, node.0 as u8 + 1], 5000))
}

#[derive(Clone, Hash)]
struct Chunks(Bytes);

impl Chunks {
    /// The type of each chunk, and its first word: for DATA and SACK, that is a sequence number.
    fn list(&self) -> Vec<(u8, u32)> {
        let mut list = Vec::new();
        let mut rest = &self.0[12..];
        while let [kind, _, high, low, value @ ..] = rest {
            list.push((*kind, value.first_chunk().copied().map_or(0, u32::from_be_bytes)));
            let length = usize::from(u16::from_be_bytes([*high, *low])).next_multiple_of(4);
            rest = rest.get(length..).unwrap_or_default();
        }
        list
    }
}

impl Debug for Chunks {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.list().fmt(formatter)
    }
}

/// Watches the sizes of a host's packets with data.
struct Sizes {
    mtu: usize,
    newest_number: Option<u32>,
    /// What the latest packet over the MTU has carried.
    too_large: Option<&'static str>,
}

impl Sizes {
    fn watch(&mut self, chunks: &Chunks) {
        let &(_, number) = chunks.list().last().expect("a packet has a chunk");
        let is_new = self.newest_number.is_none_or(|newest| number.wrapping_sub(newest) as i32 > 0);
        if is_new {
            self.newest_number = Some(number);
        }
        if chunks.0.len() > self.mtu {
            self.too_large = Some(if is_new { "new" } else { "retransmitted" });
        }
    }
}

/// A packet, named after its first chunk.
#[derive(Clone, Debug, Hash)]
enum Packet {
    Data(Chunks),
    Sack(Chunks),
    Reconfig(Chunks),
    ForwardTsn(Chunks),
    Control(Chunks),
}

impl Packet {
    fn of(bytes: Bytes) -> Self {
        match bytes[12] {
            DATA => Self::Data(Chunks(bytes)),
            SACK => Self::Sack(Chunks(bytes)),
            RE_CONFIG => Self::Reconfig(Chunks(bytes)),
            FORWARD_TSN => Self::ForwardTsn(Chunks(bytes)),
            _ => Self::Control(Chunks(bytes)),
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Kind {
    Ordered,
    Unordered,
    OneRetry,
    Timed,
}

impl Kind {
    const ALL: [Self; 4] = [Self::Ordered, Self::Unordered, Self::OneRetry, Self::Timed];

    fn draw(random: &mut Stream) -> Self {
        Self::ALL[random.below(4) as usize]
    }

    /// The lowest bit of a stream's id says who has opened it, and the next two give its kind.
    fn of(stream: u16) -> Self {
        Self::ALL[usize::from(stream >> 1 & 3)]
    }

    fn is_reliable(self) -> bool {
        matches!(self, Self::Ordered | Self::Unordered)
    }
}

#[derive(Debug)]
struct Write {
    kind: Kind,
    bytes: usize,
}

#[derive(Debug)]
struct Close(Kind);

impl Write {
    fn draw(random: &mut Stream, _: &NodeConfig) -> Self {
        let bytes_max = 1 << random.below(13);
        Self { kind: Kind::draw(random), bytes: 2 + random.below(bytes_max) as usize }
    }
}

/// The message with this number: its two bytes, repeated.
fn message(number: u16, bytes: usize) -> Vec<u8> {
    number.to_be_bytes().into_iter().cycle().take(bytes).collect()
}

#[derive(Debug, Default)]
struct Outgoing {
    messages: u16,
    is_closed: bool,
}

#[derive(Debug, Default)]
struct Application {
    is_connected: bool,
    sent: BTreeMap<u16, Outgoing>,
    /// The numbers of each stream's messages, in the order of their arrival.
    received: BTreeMap<u16, Vec<u16>>,
}

impl Application {
    fn open_stream(&self, kind: Kind) -> Option<u16> {
        let mut open = self.sent.iter().filter(|(_, stream)| !stream.is_closed);
        open.find(|(id, _)| Kind::of(**id) == kind).map(|(id, _)| *id)
    }

    /// The number of messages that have arrived on reliable, ordered streams.
    fn received_in_order(&self) -> u64 {
        let ordered = self.received.iter().filter(|(id, _)| Kind::of(**id) == Kind::Ordered);
        ordered.map(|(_, numbers)| numbers.len() as u64).sum()
    }
}

struct Host {
    id: NodeId,
    endpoint: Endpoint,
    /// A repeated INIT can start another association. The first that connects stays current.
    associations: BTreeMap<AssociationHandle, Association>,
    current: AssociationHandle,
    application: Application,
    has_partial_reliability: bool,
    closes_streams: bool,
    sizes: Sizes,
    /// The client's latest packet of the handshake.
    handshake: Option<Packet>,
}

impl Host {
    fn new(config: &NodeConfig) -> Self {
        let settings = EndpointConfig::new();
        let mtu = HEADER_BYTES + settings.get_max_payload_size() as usize;
        let server = (config.id() == NodeId(1)).then(|| Arc::new(ServerConfig::new()));

        Self {
            id: config.id(),
            endpoint: Endpoint::new(Arc::new(settings), server),
            associations: BTreeMap::new(),
            current: AssociationHandle(0),
            application: Application::default(),
            has_partial_reliability: config.is_on("partial-reliability"),
            closes_streams: config.is_on("close-streams"),
            sizes: Sizes { mtu, newest_number: None, too_large: None },
            handshake: None,
        }
    }

    fn write(&mut self, Write { kind, bytes }: Write, ctx: &mut Context<'_, Self>) {
        let Some(association) = self.associations.get_mut(&self.current) else { return };
        if !self.application.is_connected {
            return;
        }
        let is_allowed = kind.is_reliable() || self.has_partial_reliability;
        let kind = if is_allowed { kind } else { Kind::Ordered };

        // No id is used twice.
        let unused = (self.application.sent.len() as u16) << 3 | (kind as u16) << 1;
        let id = self.application.open_stream(kind).unwrap_or(unused | self.id.0 as u16);
        let outgoing = self.application.sent.entry(id).or_insert_with(|| {
            let (reliability, value) = match kind {
                Kind::Ordered | Kind::Unordered => (ReliabilityType::Reliable, 0),
                Kind::OneRetry => (ReliabilityType::Rexmit, 1),
                Kind::Timed => (ReliabilityType::Timed, 500),
            };
            let stream = association.open_stream(id, PayloadProtocolIdentifier::Binary);
            let mut stream = stream.expect("the id is new");
            let is_unordered = kind == Kind::Unordered;
            stream.set_reliability_params(is_unordered, reliability, value).expect("it is open");
            Outgoing::default()
        });

        let mut stream = association.stream(id).expect("the stream is open");
        stream.write(&message(outgoing.messages, bytes)).expect("the stream is open");
        outgoing.messages += 1;
        self.poll(ctx);
    }

    fn close(&mut self, Close(kind): Close, ctx: &mut Context<'_, Self>) {
        let Some(association) = self.associations.get_mut(&self.current) else { return };
        let Some(id) = self.application.open_stream(kind).filter(|_| self.closes_streams) else {
            return;
        };

        let mut stream = association.stream(id).expect("the stream is open");
        stream.finish().and_then(|()| stream.stop()).expect("the stream is open");
        self.application.sent.entry(id).or_default().is_closed = true;
        self.poll(ctx);
    }

    fn poll(&mut self, ctx: &mut Context<'_, Self>) {
        let Some(association) = self.associations.get_mut(&self.current) else { return };
        let received = &mut self.application.received;
        while let Some(stream) = association.accept_stream() {
            received.entry(stream.stream_identifier()).or_default();
        }
        for (&id, numbers) in received {
            let Ok(mut stream) = association.stream(id) else { continue };
            while let Ok(Some(chunks)) = stream.read() {
                let mut bytes = vec![0; chunks.len()];
                chunks.read(&mut bytes).expect("the buffer is large enough");
                let number = u16::from_be_bytes([bytes[0], bytes[1]]);
                assert!(bytes == message(number, bytes.len()), "a message is corrupt");
                if Kind::of(id) == Kind::Unordered {
                    assert!(!numbers.contains(&number), "a message arrives twice");
                } else {
                    assert!(numbers.last() < Some(&number), "a message arrives out of order");
                }
                numbers.push(number);
            }
        }
        while let Some(event) = association.poll() {
            self.application.is_connected |= matches!(event, Event::Connected);
        }

        let now = Instant::now();
        while let Some(transmit) = association.poll_transmit(now) {
            let Payload::RawEncode(packets) = transmit.payload else { continue };
            for bytes in packets {
                match bytes[12] {
                    DATA => self.sizes.watch(&Chunks(bytes.clone())),
                    INIT | COOKIE_ECHO => self.handshake = Some(Packet::of(bytes.clone())),
                    _ => {}
                }
                ctx.broadcast(&Packet::of(bytes));
            }
        }
        match association.poll_timeout() {
            Some(_) if !self.application.is_connected => ctx.set_timer((), HANDSHAKE_PERIOD),
            Some(due) => ctx.set_timer((), (due - now).max(Duration::from_millis(1))),
            None => ctx.cancel_timer(()),
        }
    }
}

impl Node for Host {
    type Message = Packet;
    type Timer = ();

    fn on_start(&mut self, ctx: &mut Context<'_, Self>) {
        if self.id == NodeId(0) {
            let connection = self.endpoint.connect(
                #[cfg(not(feature = "sctp-before-0-11"))]
                Instant::now(),
                ClientConfig::new(),
                address(NodeId(1)),
            );
            let (handle, association) = connection.expect("the address is valid");
            self.associations.insert(handle, association);
            self.current = handle;
            self.poll(ctx);
        }
    }

    fn on_message(&mut self, from: NodeId, packet: Packet, ctx: &mut Context<'_, Self>) {
        let (Packet::Data(chunks)
        | Packet::Sack(chunks)
        | Packet::Reconfig(chunks)
        | Packet::ForwardTsn(chunks)
        | Packet::Control(chunks)) = packet;
        // A late INIT would close the association; see docs/findings/sctp-proto.md.
        if chunks.0[12] == INIT && self.application.is_connected {
            return;
        }

        let event = self.endpoint.handle(Instant::now(), address(from), None, None, chunks.0);
        let Some((handle, event)) = event else { return };
        match event {
            DatagramEvent::NewAssociation(new) => _ = self.associations.insert(handle, new),
            DatagramEvent::AssociationEvent(event) => {
                self.associations.get_mut(&handle).expect("none is removed").handle_event(event);
            }
        }
        if !self.application.is_connected {
            self.current = handle;
        }
        self.poll(ctx);
    }

    fn on_timer(&mut self, (): (), ctx: &mut Context<'_, Self>) {
        // The crate's handshake gives up after eight tries, so the adapter repeats its packets.
        if let Some(packet) = self.handshake.as_ref().filter(|_| !self.application.is_connected) {
            ctx.broadcast(packet);
            return ctx.set_timer((), HANDSHAKE_PERIOD);
        }

        if let Some(association) = self.associations.get_mut(&self.current) {
            association.handle_timeout(Instant::now());
        }
        self.poll(ctx);
    }
}

fn is_delivered(from: &Application, to: &Application) -> Result<(), String> {
    for (id, stream) in &from.sent {
        let received = to.received.get(id).map_or(0, Vec::len);
        if Kind::of(*id).is_reliable() && received != usize::from(stream.messages) {
            let state = if stream.is_closed { "a closed" } else { "an open" };
            return Err(format!("a message of {state} stream does not arrive"));
        }
    }
    Ok(())
}

fn obvious(name: &'static str) -> Cluster<Host> {
    let hosts = Nodes::new("host", 2, Host::new)
        .action(Write::draw, Host::write)
        .disruption(|random, _| Close(Kind::draw(random)), Host::close)
        .show(|host| Box::new(&host.application));

    Cluster::new(name, hosts)
        .switch("partial-reliability")
        .switch("close-streams")
        // The timeout of a retransmission grows to a minute.
        .set("recovery=5m")
        .grows("received-in-order", |host| host.application.received_in_order())
        .eventually("delivered", |hosts| {
            let mut pairs = hosts.pairs().map(|(a, b)| (&a.application, &b.application));
            pairs.try_for_each(|(a, b)| is_delivered(a, b).and(is_delivered(b, a)))
        })
}

/// Adds a rule of RFC 9260, section 6.10: bundled DATA chunks fit the path MTU.
fn specified(name: &'static str) -> Cluster<Host> {
    obvious(name).always("fits-mtu", |hosts| {
        let data = hosts.changed().find_map(|host| host.sizes.too_large);
        data.map_or(Ok(()), |data| Err(format!("a packet of {data} data is too large")))
    })
}

fn main() -> ExitCode {
    elara::cli::main(&[&obvious("obvious"), &specified("specified")])
}
