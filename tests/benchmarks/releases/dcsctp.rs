//! One SCTP association between two sockets of `dcsctp`, whose timeouts follow the round trips that
//! it measures. Each application sends messages of three kinds, and may be slow to read.

use std::collections::BTreeSet;
use std::time::Instant;

use dcsctp::api::{
    DcSctpSocket, Message, Options, PpId, SendOptions, SocketEvent, SocketState, SocketTime,
    StreamId,
};
use elara::node::Stream;
use elara::prelude::*;

const MESSAGE_BYTES_MAX: usize = 4_100;
const SACK: u8 = 3;
const READ_PERIOD: Duration = Duration::from_millis(300);

/// Each kind of message has its own stream.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Kind {
    Ordered,
    Unordered,
    OneRetry,
}

impl Kind {
    const ALL: [Self; 3] = [Self::Ordered, Self::Unordered, Self::OneRetry];
}

#[derive(Debug)]
struct Write {
    kind: Kind,
    bytes: usize,
}

impl Write {
    fn draw(random: &mut Stream, _: &NodeConfig) -> Self {
        let bytes_max = 1 << random.below(13);
        Self { kind: random.one_of(&Kind::ALL), bytes: 4 + random.below(bytes_max) as usize }
    }
}

/// The message with this number: its four bytes, repeated.
fn payload(number: u32, bytes: usize) -> Vec<u8> {
    let mut payload = number.to_le_bytes().repeat(bytes.div_ceil(4));
    payload.truncate(bytes);
    payload
}

/// The name of a packet's first chunk, and the size of the packet.
fn text(packet: &[u8]) -> String {
    let kind = match packet[12] {
        0 | 64 => "Data",
        1 => "Init",
        2 => "InitAck",
        SACK => "Sack",
        4 => "Heartbeat",
        5 => "HeartbeatAck",
        10 => "CookieEcho",
        11 => "CookieAck",
        192 | 194 => "ForwardTsn",
        _ => "Control",
    };
    format!("{kind} of {} bytes", packet.len())
}

#[derive(Clone, Debug, Hash, PartialEq, Eq, PartialOrd, Ord)]
enum Timer {
    Socket,
    Read,
}

struct Host {
    socket: Box<dyn DcSctpSocket>,
    started: Instant,
    connects: bool,
    reads_slowly: bool,
    has_partial_reliability: bool,
    is_read_due: bool,
    /// Whether its latest SACK has left the peer no room.
    is_window_full: bool,
    sent: [u32; 3],
    received: [BTreeSet<u32>; 3],
    /// The first error that the socket has reported.
    error: Option<String>,
    oversized_packet: Option<usize>,
}

impl Host {
    fn new(config: &NodeConfig) -> Self {
        // It never gives up, and has room for an unfinished message on each stream.
        let options = Options {
            max_retransmissions: None,
            max_init_retransmits: None,
            max_receiver_window_buffer_size: (3 + config.limit("window") as usize)
                * MESSAGE_BYTES_MAX,
            enable_message_interleaving: config.is_on("interleaving"),
            ..Options::default()
        };
        Self {
            socket: dcsctp::new_socket("host", &options),
            started: Instant::now(),
            connects: config.id() == NodeId(0) || config.is_on("both-connect"),
            reads_slowly: config.is_on("read-slowly"),
            has_partial_reliability: config.is_on("partial-reliability"),
            is_read_due: false,
            is_window_full: false,
            sent: [0; 3],
            received: Default::default(),
            error: None,
            oversized_packet: None,
        }
    }

    fn counts(&self) -> [u32; 3] {
        self.received.each_ref().map(|numbers| numbers.len() as u32)
    }

    /// Whether it has no room, and no message whose reading would make some.
    fn is_blocked(&self) -> bool {
        self.is_window_full && self.socket.messages_ready_count() == 0
    }

    fn write(&mut self, Write { kind, bytes }: Write, ctx: &mut Context<'_, Self>) {
        let is_allowed = kind != Kind::OneRetry || self.has_partial_reliability;
        let kind = if is_allowed { kind } else { Kind::Ordered };
        let stream = StreamId(kind as u16);
        if self.socket.buffered_amount(stream) > 10 * MESSAGE_BYTES_MAX {
            return;
        }

        let options = SendOptions {
            unordered: kind == Kind::Unordered,
            max_retransmissions: (kind == Kind::OneRetry).then_some(1),
            ..SendOptions::default()
        };
        let message = Message::new(stream, PpId(53), payload(self.sent[kind as usize], bytes));
        self.sent[kind as usize] += 1;
        // The type of the result differs among releases, and its queue has room.
        self.drive(|socket| _ = socket.send(message, &options), ctx);
    }

    fn read(&mut self) {
        while let Some(Message { stream_id, payload: bytes, .. }) = self.socket.get_next_message() {
            let number = u32::from_le_bytes(*bytes.first_chunk().expect("it has a number"));
            assert!(bytes == payload(number, bytes.len()), "a message is corrupt");

            let numbers = &mut self.received[usize::from(stream_id.0)];
            let is_ordered = stream_id.0 != Kind::Unordered as u16;
            assert!(!is_ordered || numbers.last() <= Some(&number), "a message is out of order");
            assert!(numbers.insert(number), "a message arrives twice");
        }
    }

    /// Tells the socket the time, calls it, and does what it then asks for.
    fn drive(&mut self, call: impl FnOnce(&mut dyn DcSctpSocket), ctx: &mut Context<'_, Self>) {
        let now = SocketTime::zero() + self.started.elapsed();
        self.socket.advance_time(now);
        call(&mut *self.socket);

        if !self.reads_slowly {
            self.read();
        } else if !self.is_read_due && self.socket.messages_ready_count() > 0 {
            self.is_read_due = true;
            ctx.set_timer(Timer::Read, READ_PERIOD);
        }

        while let Some(event) = self.socket.poll_event() {
            match event {
                SocketEvent::SendPacket(packet) => {
                    if packet.len() > Options::default().mtu {
                        self.oversized_packet = Some(packet.len());
                    }
                    if packet[12] == SACK {
                        self.is_window_full = packet[20..24] == [0; 4];
                    }
                    ctx.broadcast(&packet);
                }
                SocketEvent::OnAborted(..)
                | SocketEvent::OnClosed()
                | SocketEvent::OnConnectionRestarted() => {
                    self.error.get_or_insert(format!("{event:?}"));
                }
                _ => {}
            }
        }

        match self.socket.poll_timeout() {
            due if due == SocketTime::infinite_future() => ctx.cancel_timer(Timer::Socket),
            due => ctx.set_timer(Timer::Socket, (due - now).max(Duration::from_millis(1))),
        }
    }
}

impl Node for Host {
    type Message = Vec<u8>;
    type Timer = Timer;

    fn on_start(&mut self, ctx: &mut Context<'_, Self>) {
        if self.connects {
            self.drive(|socket| socket.connect(), ctx);
        }
    }

    fn on_message(&mut self, _: NodeId, packet: Vec<u8>, ctx: &mut Context<'_, Self>) {
        self.drive(|socket| socket.handle_input(&packet), ctx);
    }

    fn on_timer(&mut self, timer: Timer, ctx: &mut Context<'_, Self>) {
        if timer == Timer::Read {
            self.is_read_due = false;
            self.read();
        }
        self.drive(|_| (), ctx);
    }
}

fn obvious(name: &'static str) -> Cluster<Host> {
    let hosts = Nodes::new("host", 2, Host::new)
        .action(Write::draw, Host::write)
        .show_message(|packet| text(packet))
        .show(|host| Box::new((host.socket.state(), host.sent, host.counts())));

    Cluster::new(name, hosts)
        .limit("window", 64)
        .switch("both-connect")
        .switch("interleaving")
        .switch("partial-reliability")
        .switch("read-slowly")
        .eventually("connected", |hosts| {
            hosts.iter().all(|host| host.socket.state() == SocketState::Connected)
        })
        .eventually("delivered", |hosts| {
            match hosts.pairs().find(|(from, to)| from.sent[..2] != to.counts()[..2]) {
                Some((_, to)) if to.is_blocked() => {
                    Err("the window is full, and the receiver has nothing to read".to_owned())
                }
                Some(_) => Err("a reliable message is missing".to_owned()),
                None => Ok(()),
            }
        })
}

/// Adds that honest peers keep their association, that packets fit the path MTU, and progress under
/// load.
fn specified(name: &'static str) -> Cluster<Host> {
    obvious(name)
        .always("no-error", |hosts| {
            hosts.changed().find_map(|host| host.error.clone()).map_or(Ok(()), Err)
        })
        .always("fits-mtu", |hosts| hosts.changed().all(|host| host.oversized_packet.is_none()))
        // If a host stays blocked, `delivered` says so.
        .grows("received-in-order", |host| {
            (!host.is_blocked()).then(|| u64::from(host.counts()[Kind::Ordered as usize]))
        })
}

fn main() -> ExitCode {
    elara::cli::main(&[&obvious("obvious"), &specified("specified")])
}
