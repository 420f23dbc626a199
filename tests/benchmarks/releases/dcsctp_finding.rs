//! Reproduces docs/findings/dcsctp.md without elara.

use std::iter;
use std::time::Duration;

use dcsctp::api::{
    DcSctpSocket, Message, Options, PpId, SendOptions, SocketEvent, SocketState, SocketTime,
    StreamId,
};

const MESSAGES: usize = 40;
const MESSAGE_BYTES: usize = 1_000;
const WINDOW_BYTES: usize = 16_000;
const TICK: Duration = Duration::from_millis(100);
/// Until then, each packet with the first message is lost.
const OUTAGE: Duration = Duration::from_secs(10);

/// The packets that a socket has sent since the last call.
fn sent_by(socket: &mut dyn DcSctpSocket) -> Vec<Vec<u8>> {
    let packets = iter::from_fn(|| socket.poll_event()).filter_map(|event| match event {
        SocketEvent::SendPacket(packet) => Some(packet),
        _ => None,
    });
    packets.collect()
}

fn deliver(packets: &[Vec<u8>], socket: &mut dyn DcSctpSocket) {
    packets.iter().for_each(|packet| socket.handle_input(packet));
}

/// How many messages arrive within an hour, if the first SACK is delayed by this time.
fn messages_received(delay: Duration) -> usize {
    let options = Options {
        max_receiver_window_buffer_size: WINDOW_BYTES,
        max_retransmissions: None,
        ..Options::default()
    };
    let mut sender = dcsctp::new_socket("sender", &options);
    let mut receiver = dcsctp::new_socket("receiver", &options);
    sender.connect();
    while sender.state() != SocketState::Connected {
        deliver(&sent_by(&mut *sender), &mut *receiver);
        deliver(&sent_by(&mut *receiver), &mut *sender);
    }

    for number in 0..MESSAGES {
        let byte = if number == 0 { b'!' } else { b'.' };
        let message = Message::new(StreamId(0), PpId(53), vec![byte; MESSAGE_BYTES]);
        sender.send(message, &SendOptions::default()).unwrap();
    }

    let mut first_sack = Vec::new();
    let mut received = 0;
    for elapsed in (0..36_000).map(|tick| TICK * tick) {
        sender.advance_time(SocketTime::zero() + elapsed);
        receiver.advance_time(SocketTime::zero() + elapsed);

        let mut data = sent_by(&mut *sender);
        data.retain(|packet| elapsed >= OUTAGE || !packet.windows(8).any(|it| it == b"!!!!!!!!"));
        deliver(&data, &mut *receiver);
        received += iter::from_fn(|| receiver.get_next_message()).count();

        let mut sacks = sent_by(&mut *receiver);
        if elapsed.is_zero() {
            first_sack.push(sacks.remove(0));
        }
        if elapsed == delay {
            deliver(&first_sack, &mut *sender);
        }
        deliver(&sacks, &mut *sender);
    }
    received
}

#[test]
fn a_full_window_drops_the_chunk_that_would_empty_it() {
    assert_eq!(messages_received(Duration::ZERO), MESSAGES);
    assert_eq!(messages_received(2 * TICK), 0);
}
