//! Sequences of calls on TCP and UDP sockets, for the [differential tests](crate::differential).
//!
//! All sockets are on the loopback interface, where Linux delivers a packet during the call that
//! sends it. So no call waits: each is polled once, after the runtime has taken its events. The
//! writes are small and `TCP_NODELAY` is set, so no result depends on a timer or a window.
//!
//! A call names a socket or an address by a number, modulo the count of those that exist. So any
//! sequence is valid.

#![allow(clippy::duplicate_mod, reason = "the calls are compiled for both sets of types")]

use std::path::Path;

use proptest::prelude::*;
use proptest::sample::select;
use serde::{Deserialize, Serialize};

use crate::differential::{Suite, Types};

#[path = "socket_calls"]
mod theirs {
    use tokio::net;
    pub mod sockets;
}

#[path = "socket_calls"]
mod ours {
    use elara_tokio::net;
    pub mod sockets;
}

/// One more than the payload of the largest packet of IPv4.
pub const TOO_LONG: usize = 65_508;

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub enum Call {
    /// Listens at an earlier address, or at a new one.
    Listen {
        at: Option<usize>,
        reuses_address: bool,
    },
    Connect(usize),
    Accept(usize),
    CloseListener(usize),
    Stream(usize, StreamCall),
    /// Binds a UDP socket to an earlier address, or to a new one.
    Bind(Option<usize>),
    Udp(usize, UdpCall),
    /// Sets an option of a new socket, and reads it.
    SetOption {
        is_tcp: bool,
        name: OptionName,
        value: u32,
    },
    /// Writes to a peer that does not read, with buffers of this size at both ends.
    Flood(u32),
}

/// The numbers are those of bytes.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub enum StreamCall {
    Write(usize),
    TryWrite(usize),
    WriteVectored(usize, usize),
    Read(usize),
    TryRead(usize),
    Peek(usize),
    Readable,
    Writable,
    /// That of `AsyncWrite`.
    Shutdown,
    /// The system call, for reading, for writing, or for both.
    ShutDownReading,
    ShutDownWriting,
    ShutDownBoth,
    TakeError,
    Peer,
    Close,
    /// Closes it with a `SO_LINGER` of 0.
    Abort,
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub enum UdpCall {
    Connect(usize),
    Send(usize),
    TrySend(usize),
    SendTo { to: usize, bytes: usize },
    Receive(usize),
    TryReceive(usize),
    PollReceive(usize),
    Peek(usize),
    Readable,
    TakeError,
    Peer,
    Close,
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub enum OptionName {
    KeepaliveIdle,
    KeepaliveInterval,
    KeepaliveProbes,
    UserTimeout,
    NoDelay,
    HopLimit,
    ReceiveBuffer,
    SendBuffer,
}

fn size() -> impl Strategy<Value = usize> {
    select(&[0, 1, 1, 2, 5, 5, 300, 2_000][..])
}

fn tcp_call() -> impl Strategy<Value = Call> {
    use StreamCall::{
        Abort, Close, Peek, Peer, Read, Readable, ShutDownBoth, ShutDownReading, ShutDownWriting,
        Shutdown, TakeError, TryRead, TryWrite, Writable, Write, WriteVectored,
    };
    let plain = &[Readable, Readable, Writable, TakeError, Peer][..];
    let endings = &[Close, Close, Abort, Shutdown, ShutDownReading, ShutDownWriting, ShutDownBoth];
    let on_stream = prop_oneof![
        2 => size().prop_map(Write),
        1 => size().prop_map(TryWrite),
        1 => (size(), size()).prop_map(|(first, second)| WriteVectored(first, second)),
        2 => size().prop_map(Read),
        2 => size().prop_map(TryRead),
        1 => size().prop_map(Peek),
        3 => select(plain),
        3 => select(&endings[..]),
    ];
    let listen = (prop::option::weighted(0.8, 0..6_usize), any::<bool>());
    prop_oneof![
        15 => (0..6_usize, on_stream).prop_map(|(stream, call)| Call::Stream(stream, call)),
        2 => listen.prop_map(|(at, reuses_address)| Call::Listen { at, reuses_address }),
        1 => (0..6_usize).prop_map(Call::Connect),
        1 => (0..6_usize).prop_map(Call::Accept),
        1 => (0..6_usize).prop_map(Call::CloseListener),
    ]
}

fn udp_call() -> impl Strategy<Value = Call> {
    use UdpCall::{
        Close, Connect, Peek, Peer, PollReceive, Readable, Receive, Send, SendTo, TakeError,
        TryReceive, TrySend,
    };
    let length = || prop_oneof![9 => size(), 1 => Just(TOO_LONG)];
    let on_socket = prop_oneof![
        2 => (0..6_usize).prop_map(Connect),
        2 => length().prop_map(Send),
        1 => length().prop_map(TrySend),
        4 => (0..6_usize, length()).prop_map(|(to, bytes)| SendTo { to, bytes }),
        1 => size().prop_map(Receive),
        2 => size().prop_map(TryReceive),
        1 => size().prop_map(PollReceive),
        1 => size().prop_map(Peek),
        4 => select(&[Readable, Readable, TakeError, Peer, Close][..]),
    ];
    prop_oneof![
        12 => (0..6_usize, on_socket).prop_map(|(socket, call)| Call::Udp(socket, call)),
        1 => prop::option::weighted(0.7, 0..6_usize).prop_map(Call::Bind),
    ]
}

/// The values are at the limits of the options, and below any usual `net.core.rmem_max`.
fn option_call() -> impl Strategy<Value = Call> {
    use OptionName::{
        HopLimit, KeepaliveIdle, KeepaliveInterval, KeepaliveProbes, NoDelay, ReceiveBuffer,
        SendBuffer, UserTimeout,
    };
    let of_tcp = &[KeepaliveIdle, KeepaliveInterval, KeepaliveProbes, UserTimeout, NoDelay];
    let names =
        prop_oneof![select(&of_tcp[..]), select(&[HopLimit, ReceiveBuffer, SendBuffer][..])];
    let values = select(&[0, 0, 1, 127, 128, 255, 256, 4_096, 32_767, 32_768, 100_000][..]);
    let set = (prop::bool::weighted(0.7), names, values);
    prop_oneof![
        15 => set.prop_map(|(is_tcp, name, value)| Call::SetOption { is_tcp, name, value }),
        1 => select(&[1, 4_096][..]).prop_map(Call::Flood),
    ]
}

pub struct Sockets;

impl Suite for Sockets {
    type Call = Call;

    fn sequence() -> impl Strategy<Value = Vec<Call>> {
        use prop::collection::vec;

        let tcp = (any::<bool>(), vec(tcp_call(), 1..25)).prop_map(|(reuses_address, calls)| {
            let listen = Call::Listen { at: None, reuses_address };
            [vec![listen, Call::Connect(0), Call::Accept(0)], calls].concat()
        });
        let udp = vec(udp_call(), 1..25);
        let udp = udp.prop_map(|calls| [vec![Call::Bind(None); 2], calls].concat());
        prop_oneof![6 => tcp, 3 => udp, 1 => vec(option_call(), 1..15)]
    }

    async fn results(types: Types, folder: &Path, calls: &[Call]) -> Vec<String> {
        match types {
            Types::Theirs => theirs::sockets::results(folder, calls).await,
            Types::Ours => ours::sockets::results(folder, calls).await,
        }
    }
}

/// Sequences that have once differed, and that a small sample may lack.
pub fn known_sequences() -> Vec<Vec<Call>> {
    use Call::{Accept, Bind, CloseListener, Connect, Flood, Listen, SetOption, Stream, Udp};

    let connected = |reuses_address, calls: &[Call]| {
        [&[Listen { at: None, reuses_address }, Connect(0), Accept(0)], calls].concat()
    };
    // The server closes first, so its port is in TIME-WAIT.
    let restart = |before, reuses_address| {
        let close = |stream| Stream(stream, StreamCall::Close);
        let listen = Listen { at: Some(0), reuses_address };
        connected(before, &[close(1), close(0), CloseListener(0), listen])
    };
    let send = |bytes| Udp(0, UdpCall::SendTo { to: 0, bytes });
    let write = Stream(1, StreamCall::Write(1));
    let receive = Udp(0, UdpCall::TryReceive(5));
    vec![
        restart(false, false),
        restart(false, true),
        restart(true, false),
        restart(true, true),
        vec![SetOption { is_tcp: true, name: OptionName::KeepaliveIdle, value: 0 }],
        vec![SetOption { is_tcp: true, name: OptionName::HopLimit, value: 0 }],
        vec![Flood(4_096)],
        vec![Bind(None), send(1), receive, Udp(0, UdpCall::Readable), receive],
        vec![Bind(None), send(TOO_LONG), Udp(0, UdpCall::Send(1))],
        connected(true, &[Stream(0, StreamCall::WriteVectored(4, 4))]),
        connected(true, &[Stream(0, StreamCall::ShutDownBoth), write, write]),
        connected(
            true,
            &[Stream(1, StreamCall::Abort), Stream(0, StreamCall::WriteVectored(0, 0))],
        ),
    ]
}
