//! One TCP connection between two `smoltcp` stacks. Each application writes, reads at its own pace,
//! and may close its half.

use std::fmt::{self, Debug};

use elara::node::Stream;
use elara::prelude::*;
use smoltcp::iface::{Config, Interface, SocketHandle, SocketSet};
use smoltcp::phy::{self, DeviceCapabilities, Medium};
use smoltcp::socket::tcp::{CongestionControl, RecvError, Socket, SocketBuffer, State};
use smoltcp::time::{self, Instant};
use smoltcp::wire::{HardwareAddress, IpAddress, IpCidr, Ipv4Packet, TcpPacket, TcpSeqNumber};

const PORT: u16 = 80;
/// The smallest MTU of IPv4.
const MTU_MIN: usize = 68;

fn address(node: NodeId) -> IpAddress {
    IpAddress::v4(10, 0, 0, node.0 as u8 + 1)
}

/// The byte at this position of either direction.
fn byte_at(position: usize) -> u8 {
    (position % 251) as u8
}

#[derive(Clone, Hash)]
struct Packet(Vec<u8>);

impl Packet {
    fn tcp(&self) -> TcpPacket<&[u8]> {
        TcpPacket::new_unchecked(Ipv4Packet::new_unchecked(&self.0[..]).payload())
    }
}

impl Debug for Packet {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let tcp = self.tcp();
        write!(formatter, "seq={} ack={} ", tcp.seq_number(), tcp.ack_number())?;
        write!(formatter, "len={} win={}", tcp.payload().len(), tcp.window_len())
    }
}

#[derive(Clone, Debug, Hash)]
enum Segment {
    Syn(Packet),
    Fin(Packet),
    Reset(Packet),
    Data(Packet),
    Ack(Packet),
}

impl Segment {
    fn of(packet: Packet) -> Self {
        let tcp = packet.tcp();
        match () {
            () if tcp.syn() => Self::Syn(packet),
            () if tcp.fin() => Self::Fin(packet),
            () if tcp.rst() => Self::Reset(packet),
            () if tcp.payload().is_empty() => Self::Ack(packet),
            () => Self::Data(packet),
        }
    }
}

/// A network device that holds at most one received packet.
struct Device {
    mtu: usize,
    received: Option<Packet>,
    sent: Vec<Packet>,
}

impl phy::RxToken for Packet {
    fn consume<R, F: FnOnce(&[u8]) -> R>(self, read: F) -> R {
        read(&self.0)
    }
}

struct Sender<'a>(&'a mut Vec<Packet>);

impl phy::TxToken for Sender<'_> {
    fn consume<R, F: FnOnce(&mut [u8]) -> R>(self, length: usize, write: F) -> R {
        let mut bytes = vec![0; length];
        let result = write(&mut bytes);
        self.0.push(Packet(bytes));
        result
    }
}

impl phy::Device for Device {
    type RxToken<'a> = Packet;
    type TxToken<'a> = Sender<'a>;

    fn receive(&mut self, _: Instant) -> Option<(Packet, Sender<'_>)> {
        Some((self.received.take()?, Sender(&mut self.sent)))
    }

    fn transmit(&mut self, _: Instant) -> Option<Sender<'_>> {
        Some(Sender(&mut self.sent))
    }

    fn capabilities(&self) -> DeviceCapabilities {
        let mut capabilities = DeviceCapabilities::default();
        capabilities.medium = Medium::Ip;
        capabilities.max_transmission_unit = self.mtu;
        capabilities
    }
}

#[derive(Debug)]
enum Action {
    Write { bytes: usize },
    StopReading { milliseconds: u64 },
    Close,
}

impl Action {
    fn draw(random: &mut Stream, _: &NodeConfig) -> Self {
        match random.below(8) {
            0 => Self::Close,
            1 | 2 => Self::StopReading { milliseconds: 1 << random.below(12) },
            _ => Self::Write { bytes: 1 + random.below(100) as usize },
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
enum Timer {
    Poll,
    Read,
}

#[derive(Debug, Default)]
struct Application {
    /// The bytes that it wants to write, and those of them that the socket has taken.
    offered: usize,
    written: usize,
    read: usize,
    is_busy: bool,
    wants_to_close: bool,
    has_read_the_end: bool,
}

impl Application {
    fn run(&mut self, socket: &mut Socket<'_>) {
        if socket.may_send() {
            let end = self.offered.min(self.written + socket.send_capacity());
            let bytes: Vec<u8> = (self.written..end).map(byte_at).collect();
            self.written += socket.send_slice(&bytes).expect("the socket may send");
            if self.wants_to_close && self.written == self.offered {
                socket.close();
            }
        }

        let mut buffer = [0; 256];
        while !self.is_busy {
            match socket.recv_slice(&mut buffer) {
                Ok(0) | Err(RecvError::InvalidState) => break,
                Ok(length) => {
                    let written = (self.read..self.read + length).map(byte_at);
                    assert!(written.eq(buffer[..length].iter().copied()), "the stream is corrupt");
                    self.read += length;
                }
                Err(RecvError::Finished) => {
                    self.has_read_the_end = true;
                    break;
                }
            }
        }
    }
}

/// What a host's packets show. No invariant needs it, but it tells one bug from another.
#[derive(Default)]
struct Observed {
    last_open_state: Option<State>,
    sent_until: Option<TcpSeqNumber>,
    acknowledged: Option<TcpSeqNumber>,
    peer_window: u16,
}

impl Observed {
    fn send(&mut self, packet: &Packet) {
        let end = Some(packet.tcp().seq_number() + packet.tcp().segment_len());
        if end > self.sent_until {
            self.sent_until = end;
        }
    }

    fn receive(&mut self, packet: &Packet) {
        let tcp = packet.tcp();
        if tcp.ack() && Some(tcp.ack_number()) >= self.acknowledged {
            self.acknowledged = Some(tcp.ack_number());
            self.peer_window = tcp.window_len();
        }
    }

    fn state(&self) -> State {
        self.last_open_state.unwrap_or(State::Closed)
    }
}

struct Host {
    device: Device,
    interface: Interface,
    sockets: SocketSet<'static>,
    handle: SocketHandle,
    application: Application,
    observed: Observed,
}

impl Host {
    fn new(config: &NodeConfig) -> Self {
        let mtu = MTU_MIN + config.limit("extra-mtu") as usize;
        let mut device = Device { mtu, received: None, sent: Vec::new() };
        let mut settings = Config::new(HardwareAddress::Ip);
        settings.random_seed = config.id().0.into();
        let mut interface = Interface::new(settings, &mut device, Instant::ZERO);
        interface.update_ip_addrs(|addresses| {
            addresses.push(IpCidr::new(address(config.id()), 24)).expect("it is the only one");
        });

        let buffer = |name| SocketBuffer::new(vec![0; 8 * config.limit(name) as usize]);
        let mut socket = Socket::new(buffer("receive-words"), buffer("send-words"));
        socket.set_nagle_enabled(config.is_on("nagle"));
        socket.set_ack_delay(config.is_on("delayed-ack").then(|| time::Duration::from_millis(10)));
        socket.set_keep_alive(config.is_on("keep-alive").then(|| time::Duration::from_secs(5)));
        let has_reno = config.is_on("reno");
        socket.set_congestion_control(if has_reno {
            CongestionControl::Reno
        } else {
            CongestionControl::None
        });

        if config.id() == NodeId(0) {
            let server = (address(NodeId(1)), PORT);
            socket.connect(interface.context(), server, PORT).expect("the socket is new");
        } else {
            socket.listen(PORT).expect("the socket is new");
        }

        let mut sockets = SocketSet::new(Vec::new());
        let handle = sockets.add(socket);
        Self {
            device,
            interface,
            sockets,
            handle,
            application: Application::default(),
            observed: Observed::default(),
        }
    }

    fn socket(&self) -> &Socket<'static> {
        self.sockets.get(self.handle)
    }

    fn poll(&mut self, ctx: &mut Context<'_, Self>) {
        let now = Instant::from_micros((ctx.now().as_nanos() / 1000) as i64);
        self.interface.poll(now, &mut self.device, &mut self.sockets);
        self.application.run(self.sockets.get_mut(self.handle));
        self.interface.poll(now, &mut self.device, &mut self.sockets);

        if self.socket().state() != State::Closed {
            self.observed.last_open_state = Some(self.socket().state());
        }
        for packet in self.device.sent.drain(..) {
            self.observed.send(&packet);
            ctx.broadcast(&Segment::of(packet));
        }
        match self.interface.poll_delay(now, &self.sockets) {
            Some(delay) => {
                ctx.set_timer(Timer::Poll, Duration::from(delay).max(Duration::from_millis(1)));
            }
            None => ctx.cancel_timer(Timer::Poll),
        }
    }

    fn act(&mut self, action: Action, ctx: &mut Context<'_, Self>) {
        let application = &mut self.application;
        match action {
            Action::Write { .. } if application.wants_to_close => {}
            Action::Write { bytes } => application.offered += bytes,
            Action::StopReading { .. } if application.is_busy => {}
            Action::StopReading { milliseconds } => {
                application.is_busy = true;
                ctx.set_timer(Timer::Read, Duration::from_millis(milliseconds));
            }
            Action::Close => application.wants_to_close = true,
        }
        self.poll(ctx);
    }
}

impl Node for Host {
    type Message = Segment;
    type Timer = Timer;

    fn on_start(&mut self, ctx: &mut Context<'_, Self>) {
        self.poll(ctx);
    }

    fn on_message(&mut self, _: NodeId, segment: Segment, ctx: &mut Context<'_, Self>) {
        let (Segment::Syn(packet)
        | Segment::Fin(packet)
        | Segment::Reset(packet)
        | Segment::Data(packet)
        | Segment::Ack(packet)) = segment;
        self.observed.receive(&packet);
        self.device.received = Some(packet);
        self.poll(ctx);
    }

    fn on_timer(&mut self, timer: Timer, ctx: &mut Context<'_, Self>) {
        if timer == Timer::Read {
            self.application.is_busy = false;
        }
        self.poll(ctx);
    }
}

fn is_delivered(from: &Host, to: &Host) -> Result<(), String> {
    let (writer, reader) = (&from.application, &to.application);
    if reader.read == writer.offered && reader.has_read_the_end == writer.wants_to_close {
        return Ok(());
    }

    let (sender, receiver) = (&from.observed, &to.observed);
    let window = if sender.peer_window == 0 { "a zero" } else { "an open" };
    let in_flight = if sender.sent_until == sender.acknowledged { "nothing" } else { "data" };
    Err(format!(
        "the stream from {} to {} stops with {window} window and {in_flight} in flight",
        sender.state(),
        receiver.state()
    ))
}

fn obvious(name: &'static str) -> Cluster<Host> {
    let hosts = Nodes::new("host", 2, Host::new)
        .action(Action::draw, Host::act)
        .show(|host| Box::new((host.socket().state(), &host.application)));

    Cluster::new(name, hosts)
        .limit("extra-mtu", 100)
        .limit("receive-words", 64)
        .limit("send-words", 64)
        .switch("nagle")
        .switch("delayed-ack")
        .switch("keep-alive")
        .switch("reno")
        // The timeout of a retransmission grows to a minute.
        .set("recovery=30m")
        .eventually("delivered", |hosts| {
            hosts.pairs().try_for_each(|(a, b)| is_delivered(a, b).and(is_delivered(b, a)))
        })
}

/// Adds the state diagram of RFC 9293: once both have read the end, the connection goes away.
fn specified(name: &'static str) -> Cluster<Host> {
    obvious(name).eventually("closed", |hosts| {
        let have_closed = hosts.iter().all(|host| host.application.has_read_the_end);
        let mut states = hosts.iter().map(|host| host.socket().state());
        match states.find(|state| !matches!(state, State::Closed | State::TimeWait)) {
            Some(state) if have_closed => Err(format!("a socket stays in {state}")),
            _ => Ok(()),
        }
    })
}

fn main() -> ExitCode {
    elara::cli::main(&[&obvious("obvious"), &specified("specified")])
}
