//! The parsers, on generated connections whose bytes are cut into writes and reads at any place.

mod databases;

use elara_base::node::note::{Note, SocketId};
use elara_base::primitives::ids::GroupId;
use elara_base::primitives::time::Instant;
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::Index;

use super::*;

const CLIENT: u8 = 0;
const SERVER: u8 = 1;

/// The notes of one connection between n1 and n2. Each has a time of its own.
#[derive(Default)]
struct Notes(Vec<Event>);

impl Notes {
    fn add(&mut self, end: u8, usage: SocketUse, bytes: &[u8]) -> u64 {
        let number = self.0.len() as u64 + 1;
        let socket = SocketId { connection: 7, end, peer: NodeId(u32::from(1 - end)) };
        let kind = NoteKind::Socket(socket, usage);
        let fact = Fact::Note(Note { kind, bytes: bytes.to_vec(), ..Note::default() }.into());
        let (at, node) = (Instant::from_nanos(number), Some(NodeId(end.into())));
        self.0.push(Event { at, number, cause: 0, node, group: GroupId(0), fact });
        number
    }

    /// Lets `from` write the bytes in pieces, each of which the other end reads. Returns the
    /// numbers of the write and of the read of each byte.
    fn transfer(&mut self, from: u8, bytes: &[u8], cuts: &[Index]) -> Vec<(u64, u64)> {
        let mut ends: Vec<usize> = cuts.iter().map(|cut| cut.index(bytes.len() + 1)).collect();
        ends.push(bytes.len());
        ends.sort_unstable();

        let mut notes = Vec::new();
        for end in ends {
            let piece = &bytes[notes.len()..end];
            if !piece.is_empty() {
                let write = self.add(from, SocketUse::Wrote, piece);
                let read = self.add(1 - from, SocketUse::Read(piece.len()), &[]);
                notes.resize(end, (write, read));
            }
        }
        notes
    }

    fn traffic(&self) -> Traffic<'_> {
        Traffic::of(&self.0.iter().collect::<Vec<_>>(), 2)
    }

    fn exchanges(&self) -> Vec<Exchange<'_>> {
        self.traffic().exchanges
    }

    /// The text of each request and of its response.
    fn texts(&self) -> Vec<(String, Option<String>)> {
        let texts = |it: Exchange<'_>| (it.request.text, it.response.map(|response| response.text));
        self.exchanges().into_iter().map(texts).collect()
    }
}

fn conversation(from_client: &[u8], from_server: &[u8]) -> Notes {
    let mut notes = Notes::default();
    notes.transfer(CLIENT, from_client, &[]);
    notes.transfer(SERVER, from_server, &[]);
    notes
}

/// A message of HTTP/1 with its expected description.
#[derive(Clone, Debug)]
struct Generated {
    bytes: String,
    text: String,
}

/// A body may look like the end of a chunk, or like the next message.
fn body() -> impl Strategy<Value = Vec<String>> {
    let part = prop::sample::select(&["a", "{\"k\":1}", "0\r\n\r\n", "GET / HTTP/1.1\r\n\r\n"][..]);
    vec(part.prop_map(str::to_owned), 0..3)
}

fn generated(first_line: &str, head: &str, parts: &[String], is_chunked: bool) -> Generated {
    let body = parts.concat();
    let rest = if is_chunked {
        let chunks: Vec<_> = parts.iter().map(|it| format!("{:x}\r\n{it}\r\n", it.len())).collect();
        format!("Transfer-Encoding: chunked\r\n\r\n{}0\r\nTrailer: 1\r\n\r\n", chunks.concat())
    } else {
        format!("content-length: {}\r\n\r\n{body}", body.len())
    };

    let shown = body.trim().replace('\r', "\\u000d").replace('\n', "\\u000a");
    let text =
        if body.is_empty() { format!("`{head}`") } else { format!("`{head}` with `{shown}`") };
    Generated { bytes: format!("{first_line}\r\nAuthorization: secret\r\n{rest}"), text }
}

fn generated_exchange() -> impl Strategy<Value = [Generated; 2]> {
    (0..100_u8, 200..204_u16, body(), body(), any::<[bool; 2]>()).prop_map(
        |(key, code, sent, returned, [one, other])| {
            let (target, status) = (format!("POST /add/{key}"), format!("{code} Fine"));
            [
                generated(&format!("{target} HTTP/1.1"), &target, &sent, one),
                generated(&format!("HTTP/1.1 {status}"), &status, &returned, other),
            ]
        },
    )
}

/// The bytes of one side of these exchanges.
fn bytes_of(exchanges: &[[Generated; 2]], side: u8) -> Vec<u8> {
    exchanges.iter().flat_map(|pair| pair[usize::from(side)].bytes.bytes()).collect()
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(effort::sample_size(200, 20_000)))]

    #[test]
    fn pipelined_requests_are_found_wherever_they_are_cut(
        generated in vec(generated_exchange(), 1..5),
        cuts in vec(any::<Index>(), 0..20),
    ) {
        let mut notes = Notes::default();
        let by_byte =
            [CLIENT, SERVER].map(|side| notes.transfer(side, &bytes_of(&generated, side), &cuts));
        let found = notes.exchanges();
        assert_eq!(found.len(), generated.len());

        let mut offsets = [0, 0];
        for (exchange, pair) in found.iter().zip(&generated) {
            let transfers = [&exchange.request, exchange.response.as_ref().unwrap()];
            for (side, Transfer { text, written, read }) in transfers.into_iter().enumerate() {
                assert_eq!(*text, pair[side].text);
                assert_eq!(written.number, by_byte[side][offsets[side]].0);
                offsets[side] += pair[side].bytes.len();
                assert_eq!(read.unwrap().number, by_byte[side][offsets[side] - 1].1);
            }
        }
    }

    /// A server may stop after any byte.
    #[test]
    fn a_response_is_missing_only_if_none_of_it_was_written(
        generated in vec(generated_exchange(), 1..5),
        end in any::<Index>(),
    ) {
        let responses = bytes_of(&generated, SERVER);
        let end = end.index(responses.len());
        let notes = conversation(&bytes_of(&generated, CLIENT), &responses[..end]);

        let found = notes.exchanges();
        let mut start = 0;
        let requests = found.iter().filter(|it| it.target.is_some());
        for (exchange, [_, response]) in requests.zip(&generated) {
            let text = exchange.response.as_ref().map(|it| &*it.text);
            if end <= start {
                assert_eq!(text, None);
            } else if end < start + response.bytes.len() {
                assert!(text.unwrap().starts_with("the start of `20"), "{text:?}");
            } else {
                assert_eq!(text, Some(&*response.text));
            }
            start += response.bytes.len();
        }
    }

    #[test]
    fn damaged_bytes_give_printable_texts(
        generated in vec(generated_exchange(), 1..3),
        damage in vec((any::<Index>(), any::<u8>()), 0..6),
    ) {
        let sides = [CLIENT, SERVER].map(|side| bytes_of(&generated, side));
        assert_printable_after(sides, &damage);
    }
}

fn assert_printable_after(mut sides: [Vec<u8>; 2], damage: &[(Index, u8)]) {
    for (number, (offset, byte)) in damage.iter().enumerate() {
        *offset.get_mut(&mut sides[number % 2]) = *byte;
    }

    let texts = conversation(&sides[0], &sides[1]).texts();
    assert!(!texts.is_empty());
    for (request, response) in texts {
        let text = request + &response.unwrap_or_default();
        assert!(text.chars().all(|it| is_printable(it) || it == '\t'), "{text:?}");
    }
}

#[test]
fn responses_without_a_body_and_interim_ones_keep_the_others_in_line() {
    let notes = conversation(
        b"HEAD /a HTTP/1.1\r\n\r\nPUT /b HTTP/1.1\r\nIdempotency-Key: 7\r\n\r\n\
          GET /c HTTP/1.1\r\nUpgrade: websocket\r\n\r\n\x81\x03add 1",
        b"HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\nHTTP/1.1 100 Continue\r\n\r\n\
          HTTP/1.1 204 No Content\r\n\r\nHTTP/1.1 101 Switching\r\n\r\n\x81\x00",
    );
    let expected = [
        ("`HEAD /a`", "`200 OK`"),
        ("`PUT /b` (idempotency-key: 7)", "`204 No Content`"),
        ("`GET /c`", "`101 Switching`"),
    ];
    let expected = expected.map(|(one, other)| (one.into(), Some(other.into())));
    let frames = [("\"..add 1\" (7 bytes)".into(), None), ("2 bytes".into(), None)];
    assert_eq!(notes.texts(), [&expected[..], &frames].concat());
}

#[test]
fn a_request_is_given_up_or_dropped_only_before_its_response() {
    let mut notes = conversation(b"GET /a HTTP/1.1\r\n\r\n", b"HTTP/1.1 204 No Content\r\n\r\n");
    notes.transfer(CLIENT, b"GET /b HTTP/1.1\r\n\r\n", &[]);
    notes.add(CLIENT, SocketUse::Wrote, b"GET /unread HTTP/1.1\r\n\r\n");
    let [left, ended] = [CLIENT, SERVER].map(|end| Some(notes.add(end, SocketUse::Closed, &[])));

    let aborts = |it: &Exchange<'_>| [it.given_up, it.dropped].map(|it| Some(it?.note.number));
    let found: Vec<_> = notes.exchanges().iter().map(aborts).collect();
    assert_eq!(found, [[None, None], [left, ended], [left, None]]);

    notes.add(SERVER, SocketUse::Overflow, &[]);
    assert!(notes.exchanges().is_empty());
}

#[test]
fn another_protocol_shows_its_first_printable_bytes() {
    let texts = conversation(b"SET key \x1b[2J\r\n", &[0, 0, 0, b'A']).texts();
    assert_eq!(texts, [("\"SET key .[2J..\" (14 bytes)".into(), None), ("4 bytes".into(), None)]);
}

#[cfg(feature = "http2")]
mod http2 {
    use loona_hpack::Encoder;

    use super::*;

    fn frame(kind: u8, flags: u8, stream: u32, payload: &[u8]) -> Vec<u8> {
        let length = (payload.len() as u32).to_be_bytes();
        [&length[1..], &[kind, flags], &stream.to_be_bytes(), payload].concat()
    }

    /// The two directions of concurrent calls, which are answered in reverse order. The headers of
    /// each request are padded, and go on in a second frame at `split`.
    fn calls(methods: &[u8], split: Index) -> [Vec<u8>; 2] {
        let streams = || (0..methods.len()).map(|index| (2 * index as u32 + 1, methods[index]));
        let mut from_client = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".to_vec();
        let mut encoder = Encoder::new();
        for (stream, method) in streams() {
            let path = format!("/kv.Kv/M{method}");
            let block =
                encoder.encode([(&b":method"[..], &b"POST"[..]), (b":path", path.as_bytes())]);
            let (first, second) = block.split_at(split.index(block.len()));
            from_client.extend(frame(1, 0x8, stream, &[&[2], first, &[0, 0]].concat()));
            from_client.extend(frame(9, 0x4, stream, second));
        }
        from_client.extend(streams().flat_map(|(stream, _)| frame(0, 0x1, stream, &[0; 5])));

        let mut from_server = frame(4, 0, 0, &[]);
        let mut encoder = Encoder::new();
        for (stream, method) in streams().rev() {
            let status = method.to_string();
            let headers = encoder.encode([(&b":status"[..], &b"200"[..])]);
            from_server.extend(frame(1, 0x4, stream, &headers));
            let trailers = encoder.encode([(&b"grpc-status"[..], status.as_bytes())]);
            from_server.extend(frame(1, 0x5, stream, &trailers));
        }
        [from_client, from_server]
    }

    #[test]
    fn a_reset_ends_only_its_own_stream() {
        let mut from_client = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".to_vec();
        // These two bytes are `:method: POST` and `:path: /`.
        from_client.extend([1, 3].into_iter().flat_map(|id| frame(1, 0x5, id, &[0x83, 0x84])));
        let mut notes = conversation(&from_client, &[]);
        let (write, read) = notes.transfer(CLIENT, &frame(3, 0, 3, &[0, 0, 0, 8]), &[])[0];

        let aborts = |it: &Exchange<'_>| [it.given_up, it.dropped].map(|it| Some(it?.note.number));
        let found: Vec<_> = notes.exchanges().iter().map(aborts).collect();
        assert_eq!(found, [[None, None], [Some(write), Some(read)]]);
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(effort::sample_size(200, 20_000)))]

        #[test]
        fn concurrent_calls_are_found_wherever_they_are_cut(
            methods in vec(0..3_u8, 1..6),
            split in any::<Index>(),
            cuts in vec(any::<Index>(), 0..20),
        ) {
            let mut notes = Notes::default();
            for (side, bytes) in (0..).zip(calls(&methods, split)) {
                notes.transfer(side, &bytes, &cuts);
            }

            let expected = methods.iter().map(|method| {
                let request = format!("`POST /kv.Kv/M{method}` with 5 bytes");
                (request, Some(format!("`200` (grpc-status: {method})")))
            });
            assert_eq!(notes.texts(), expected.collect::<Vec<_>>());
        }

        #[test]
        fn damaged_frames_give_printable_texts(
            split in any::<Index>(),
            damage in vec((any::<Index>(), any::<u8>()), 0..6),
        ) {
            assert_printable_after(calls(&[1, 2, 1], split), &damage);
        }
    }
}
