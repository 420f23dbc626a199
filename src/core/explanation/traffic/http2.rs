//! Finds the requests and responses of HTTP/2 in the two directions of a connection (RFC 9113).
//!
//! A gRPC call is a request whose path names its method, and its result is in the trailers.

use elara_base::primitives::sorted::SortedMap;
use loona_hpack::Decoder;

use crate::traffic::{HttpExchange, HttpMessage};

const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";

/// The types of frames.
const DATA: u8 = 0;
const HEADERS: u8 = 1;
const RST_STREAM: u8 = 3;
const PUSH_PROMISE: u8 = 5;
const CONTINUATION: u8 = 9;

/// The flags of frames.
const END_STREAM: u8 = 0x1;
const END_HEADERS: u8 = 0x4;
const PADDED: u8 = 0x8;
const PRIORITY: u8 = 0x20;

/// The frames of one stream in one direction.
#[derive(Default)]
struct Half {
    message: Option<HttpMessage>,
    /// The offset after its `RST_STREAM`.
    reset: Option<usize>,
}

/// The exchanges in the order of their streams. Empty if the bytes are not valid HTTP/2.
pub(super) fn parse(from_client: &[u8], from_server: &[u8]) -> Vec<HttpExchange> {
    let requests =
        if from_client.starts_with(PREFACE) { streams(from_client, PREFACE.len()) } else { None };
    let Some(requests) = requests else { return Vec::new() };
    let Some(mut responses) = streams(from_server, 0) else { return Vec::new() };

    let exchange = |(id, Half { message, reset })| {
        let response = responses.remove(&id).and_then(|half| half.message);
        Some(HttpExchange { request: message?, response, reset, is_upgrade: false })
    };
    requests.into_iter().filter_map(exchange).collect()
}

/// The streams in the complete frames from this offset on; `None` if a frame is invalid.
fn streams(bytes: &[u8], mut at: usize) -> Option<SortedMap<u32, Half>> {
    let mut streams: SortedMap<u32, Half> = SortedMap::new();
    let mut decoder = Decoder::new();
    // The header block that is being read, and the offset and the flags of its first frame.
    let (mut block, mut block_start, mut block_flags) = (Vec::new(), 0, 0);

    while let Some((header, rest)) = bytes[at..].split_first_chunk::<9>() {
        let [length @ .., kind, flags, _, _, _, _] = *header;
        let length = length.iter().fold(0, |sum, byte| sum << 8 | usize::from(*byte));
        let id = u32::from_be_bytes(*header.last_chunk()?) & (u32::MAX >> 1);
        let Some(payload) = rest.get(..length) else { break };
        let start = at;
        at += header.len() + length;

        let stream = streams.entry(id).or_default();
        match kind {
            DATA => {
                let message = stream.message.as_mut()?;
                message.body.extend(without_padding(payload, flags)?);
                message.range.end = at;
                message.is_complete = flags & END_STREAM != 0;
            }
            HEADERS => {
                let priority_bytes = if flags & PRIORITY == 0 { 0 } else { 5 };
                block = without_padding(payload, flags)?.get(priority_bytes..)?.to_vec();
                (block_start, block_flags) = (start, flags);
            }
            CONTINUATION => block.extend(payload),
            RST_STREAM => _ = stream.reset.get_or_insert(at),
            // hyper and tonic never push.
            PUSH_PROMISE => return None,
            _ => {}
        }

        if matches!(kind, HEADERS | CONTINUATION) && flags & END_HEADERS != 0 {
            let first = HttpMessage { range: block_start..at, ..HttpMessage::default() };
            let message = stream.message.get_or_insert(first);
            add_headers(message, &decoder.decode(&block).ok()?);
            message.range.end = at;
            message.is_complete = block_flags & END_STREAM != 0;
        }
    }
    Some(streams)
}

fn without_padding(payload: &[u8], flags: u8) -> Option<&[u8]> {
    if flags & PADDED == 0 {
        return Some(payload);
    }
    let (padding, rest) = payload.split_first()?;
    rest.get(..rest.len().checked_sub(usize::from(*padding))?)
}

/// Adds headers or trailers. A final status replaces an interim one.
fn add_headers(message: &mut HttpMessage, headers: &[(Vec<u8>, Vec<u8>)]) {
    let value = |name: &str| {
        let (_, value) = headers.iter().find(|(other, _)| other == name.as_bytes())?;
        Some(String::from_utf8_lossy(value))
    };
    let head: Vec<_> = [":method", ":path", ":status"].into_iter().filter_map(value).collect();
    if !head.is_empty() {
        message.head = head.join(" ");
    }

    for (name, value) in headers {
        message.add_header(&String::from_utf8_lossy(name), value);
    }
}
