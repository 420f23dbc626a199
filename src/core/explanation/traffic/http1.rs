//! Finds the requests and responses of HTTP/1 in the two directions of a connection (RFC 9112).

use httparse::{EMPTY_HEADER, Header, Request, Response, Status};

use crate::traffic::{HttpExchange, HttpMessage};

/// The limit of hyper on the headers of a message.
const HEADERS_MAX: usize = 100;

/// How the end of a body is found.
#[derive(Clone, Copy)]
enum Framing {
    Length(usize),
    Chunked,
    UntilClose,
}

/// The exchanges up to the first bytes that are no request, or up to a change of the protocol.
pub(super) fn parse(from_client: &[u8], from_server: &[u8]) -> Vec<HttpExchange> {
    let mut exchanges = Vec::new();
    let (mut request_at, mut response_at) = (0, 0);
    while let Some(request) = request(from_client, request_at) {
        let response = response(from_server, response_at, &request.head);
        if response.is_none() && has_final_bytes(from_server, response_at) {
            // To leave the response out would say that there was none.
            break;
        }

        request_at = request.range.end;
        response_at = response.as_ref().map_or(from_server.len(), |it| it.range.end);
        let is_upgrade = response.as_ref().is_some_and(|it| ends_http(&request.head, &it.head));
        exchanges.push(HttpExchange { request, response, reset: None, is_upgrade });
        if is_upgrade {
            break;
        }
    }
    exchanges
}

/// Whether this response begins another protocol or a tunnel.
fn ends_http(request: &str, response: &str) -> bool {
    response.starts_with("101") || (request.starts_with("CONNECT ") && response.starts_with('2'))
}

/// The request that begins at this offset, if its head is complete.
fn request(bytes: &[u8], start: usize) -> Option<HttpMessage> {
    let mut headers = [EMPTY_HEADER; HEADERS_MAX];
    let mut parsed = Request::new(&mut headers);
    let Ok(Status::Complete(length)) = parsed.parse(&bytes[start..]) else { return None };

    let head = format!("{} {}", parsed.method?, parsed.path?);
    let framing = framing(parsed.headers).unwrap_or(Framing::Length(0));
    Some(message(head, parsed.headers, framing, bytes, start..start + length))
}

/// The final response that begins at this offset or after interim ones, if its head is complete.
fn response(bytes: &[u8], start: usize, request: &str) -> Option<HttpMessage> {
    let start = after_interim_responses(bytes, start);
    let mut headers = [EMPTY_HEADER; HEADERS_MAX];
    let mut parsed = Response::new(&mut headers);
    let Ok(Status::Complete(length)) = parsed.parse(&bytes[start..]) else { return None };

    let code = parsed.code?;
    let head = format!("{code} {}", parsed.reason?).trim_end().to_owned();
    let has_no_body =
        matches!(code, 204 | 304) || request.starts_with("HEAD ") || ends_http(request, &head);
    let framing = if has_no_body { Some(Framing::Length(0)) } else { framing(parsed.headers) };
    let framing = framing.unwrap_or(Framing::UntilClose);
    Some(message(head, parsed.headers, framing, bytes, start..start + length))
}

/// Whether the server has written more than interim responses from this offset on.
fn has_final_bytes(bytes: &[u8], start: usize) -> bool {
    after_interim_responses(bytes, start) < bytes.len()
}

/// Skips responses such as `100 Continue`.
fn after_interim_responses(bytes: &[u8], mut at: usize) -> usize {
    loop {
        let mut headers = [EMPTY_HEADER; HEADERS_MAX];
        let mut parsed = Response::new(&mut headers);
        match (parsed.parse(&bytes[at..]), parsed.code) {
            (Ok(Status::Complete(length)), Some(100 | 102..200)) => at += length,
            _ => return at,
        }
    }
}

/// The framing that the headers state, if they state one.
fn framing(headers: &[Header<'_>]) -> Option<Framing> {
    let value = |name: &str| {
        let header = headers.iter().rfind(|header| header.name.eq_ignore_ascii_case(name))?;
        Some(String::from_utf8_lossy(header.value).trim().to_ascii_lowercase())
    };
    match value("transfer-encoding") {
        Some(codings) if codings.ends_with("chunked") => Some(Framing::Chunked),
        Some(_) => Some(Framing::UntilClose),
        None => value("content-length")?.parse().ok().map(Framing::Length),
    }
}

/// Adds the body that follows the bytes `head_range`. An incomplete one takes all further bytes.
fn message(
    head: String,
    headers: &[Header<'_>],
    framing: Framing,
    bytes: &[u8],
    head_range: std::ops::Range<usize>,
) -> HttpMessage {
    let mut message = HttpMessage { head, ..HttpMessage::default() };
    for header in headers {
        message.add_header(header.name, header.value);
    }

    let rest = &bytes[head_range.end..];
    let length = match framing {
        Framing::Chunked => chunks(rest, &mut message.body),
        Framing::Length(length) => {
            message.body.extend(&rest[..length.min(rest.len())]);
            (length <= rest.len()).then_some(length)
        }
        Framing::UntilClose => {
            message.body.extend(rest);
            Some(rest.len())
        }
    };
    message.range = head_range.start..head_range.end + length.unwrap_or(rest.len());
    message.is_complete = length.is_some();
    message
}

/// Appends the complete chunks to `body`. Returns the length of all chunks and their trailers, if
/// they are complete.
fn chunks(bytes: &[u8], body: &mut Vec<u8>) -> Option<usize> {
    let mut at = 0;
    loop {
        let Ok(Status::Complete((line, size))) = httparse::parse_chunk_size(bytes.get(at..)?)
        else {
            return None;
        };
        at += line;
        if size == 0 {
            break;
        }

        let chunk = bytes[at..].get(..usize::try_from(size).ok()?)?;
        body.extend(chunk);
        at += chunk.len() + b"\r\n".len();
    }

    match httparse::parse_headers(&bytes[at..], &mut [EMPTY_HEADER; HEADERS_MAX]) {
        Ok(Status::Complete((length, _))) => Some(at + length),
        _ => None,
    }
}
