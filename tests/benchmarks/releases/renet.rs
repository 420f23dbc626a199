//! A server and a client of `renet`, which send each other numbered messages on its three kinds of
//! channel, as a game does in each frame.

use std::collections::BTreeSet;
use std::time::Instant;

use elara::node::Stream;
use elara::prelude::*;
use renet::{ChannelConfig, ConnectionConfig, RenetClient, SendType};

const FRAME: Duration = Duration::from_millis(50);
const RESEND_TIME: Duration = Duration::from_millis(300);

/// The largest payload of renet's own transport.
const PACKET_BYTES_MAX: usize = 1300;

/// Both ends of a channel close the connection if they hold more than this. The application is to
/// prevent that, so it sends nothing while a quarter is unread.
const CHANNEL_BYTES_MAX: usize = 200_000;

#[derive(Clone, Copy, Debug, PartialEq)]
enum Channel {
    Unreliable,
    Unordered,
    Ordered,
}

impl Channel {
    const ALL: [Self; 3] = [Self::Unreliable, Self::Unordered, Self::Ordered];

    fn config(self) -> ChannelConfig {
        let send_type = match self {
            Self::Unreliable => SendType::Unreliable,
            Self::Unordered => SendType::ReliableUnordered { resend_time: RESEND_TIME },
            Self::Ordered => SendType::ReliableOrdered { resend_time: RESEND_TIME },
        };
        ChannelConfig {
            channel_id: self as u8,
            max_memory_usage_bytes: CHANNEL_BYTES_MAX,
            send_type,
        }
    }
}

#[derive(Debug)]
struct Burst {
    channel: Channel,
    messages: u64,
    bytes: usize,
}

impl Burst {
    /// It has from a few bytes to a few packets.
    fn draw(random: &mut Stream, _: &NodeConfig) -> Self {
        let size = random.below(13);
        Self {
            channel: random.one_of(&Channel::ALL),
            messages: 1 << random.below((13 - size).min(10)),
            bytes: 4 + random.below(1 << size) as usize,
        }
    }
}

/// A packet of renet, and the bytes that its sender has read on each channel.
#[derive(Clone, Debug, Hash)]
struct Packet {
    bytes: Vec<u8>,
    read: [usize; 3],
}

impl Packet {
    fn text(&self) -> String {
        let kinds = ["Reliable", "Unreliable", "ReliableSlice", "UnreliableSlice", "Ack"];
        format!("{} of {} bytes", kinds[usize::from(self.bytes[0])], self.bytes.len())
    }
}

/// The messages and bytes that have passed on each channel, in one direction.
#[derive(Debug, Default)]
struct Totals {
    messages: [u32; 3],
    bytes: [usize; 3],
}

impl Totals {
    fn add(&mut self, channel: Channel, message: &[u8]) {
        self.messages[channel as usize] += 1;
        self.bytes[channel as usize] += message.len();
    }
}

/// One end of the connection. A `RenetServer` is a map of these.
struct Player {
    connection: RenetClient,
    last_frame: Instant,
    sent: Totals,
    received: Totals,
    read_by_peer: [usize; 3],
    unordered_numbers: BTreeSet<u32>,
    largest_packet: usize,
}

impl Player {
    fn new(config: &NodeConfig) -> Self {
        let channels = Channel::ALL.map(Channel::config);
        Self {
            connection: RenetClient::new(ConnectionConfig {
                available_bytes_per_tick: 10_000 * config.limit("rate"),
                server_channels_config: channels.to_vec(),
                client_channels_config: channels.to_vec(),
            }),
            last_frame: Instant::now(),
            sent: Totals::default(),
            received: Totals::default(),
            read_by_peer: [0; 3],
            unordered_numbers: BTreeSet::new(),
            largest_packet: 0,
        }
    }

    fn send(&mut self, Burst { channel, messages, bytes }: Burst, _: &mut Context<'_, Self>) {
        let index = channel as usize;
        for _ in 0..messages {
            let unread = self.sent.bytes[index].saturating_sub(self.read_by_peer[index]);
            if channel != Channel::Unreliable && unread > CHANNEL_BYTES_MAX / 4 {
                return;
            }
            let message = message(self.sent.messages[index], bytes);
            self.sent.add(channel, &message);
            self.connection.send_message(channel as u8, message);
        }
    }

    fn read(&mut self, channel: Channel, bytes: &[u8]) {
        let number = u32::from_le_bytes(*bytes.first_chunk().expect("a message has a number"));
        assert!(bytes == message(number, bytes.len()), "a message is corrupt");
        let is_expected = match channel {
            Channel::Unreliable => true,
            Channel::Unordered => self.unordered_numbers.insert(number),
            Channel::Ordered => number == self.received.messages[channel as usize],
        };
        assert!(is_expected, "a message arrives twice, or out of order");
        self.received.add(channel, bytes);
    }
}

/// The message with this number: its four bytes, repeated.
fn message(number: u32, bytes: usize) -> Vec<u8> {
    let mut message = number.to_le_bytes().repeat(bytes.div_ceil(4));
    message.truncate(bytes);
    message
}

impl Node for Player {
    type Message = Packet;
    type Timer = ();

    fn on_start(&mut self, ctx: &mut Context<'_, Self>) {
        ctx.set_timer((), FRAME);
    }

    fn on_message(&mut self, _: NodeId, packet: Packet, _: &mut Context<'_, Self>) {
        self.connection.process_packet(&packet.bytes);
        for channel in Channel::ALL {
            let read = &mut self.read_by_peer[channel as usize];
            *read = packet.read[channel as usize].max(*read);
            while let Some(message) = self.connection.receive_message(channel as u8) {
                self.read(channel, &message);
            }
        }
    }

    fn on_timer(&mut self, (): (), ctx: &mut Context<'_, Self>) {
        self.connection.update(self.last_frame.elapsed());
        self.last_frame = Instant::now();
        for bytes in self.connection.get_packets_to_send() {
            self.largest_packet = self.largest_packet.max(bytes.len());
            ctx.broadcast(&Packet { bytes, read: self.received.bytes });
        }
        ctx.set_timer((), FRAME);
    }
}

fn obvious(name: &'static str) -> Cluster<Player> {
    let players = Nodes::new("player", 2, Player::new)
        .action(Burst::draw, Player::send)
        .show_message(Packet::text)
        .show(|player| Box::new((&player.sent.messages, &player.received.messages)));

    Cluster::new(name, players)
        .limit("rate", 6)
        .always("connected", |players| {
            let why = players.changed().find_map(|player| player.connection.disconnect_reason());
            why.map_or(Ok(()), |why| Err(format!("{why:?}")))
        })
        .eventually("delivered", |players| {
            players.pairs().all(|(from, to)| from.sent.messages[1..] == to.received.messages[1..])
        })
}

/// Adds the limit of the transport, and progress under load.
fn specified(name: &'static str) -> Cluster<Player> {
    obvious(name)
        .always("fits-mtu", |players| {
            players.changed().all(|player| player.largest_packet <= PACKET_BYTES_MAX)
        })
        .grows("received-in-order", |player| {
            u64::from(player.received.messages[Channel::Ordered as usize])
        })
}

fn main() -> ExitCode {
    elara::cli::main(&[&obvious("obvious"), &specified("specified")])
}
