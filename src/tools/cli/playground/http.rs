//! HTTP for a page on this machine: one request for each connection, and none from other sites.

use std::io::{self, BufRead, BufReader, Read, Write};

use elara_scenario::SIZE_MAX;

/// This limit is large because a browser sends the cookies of all servers on this machine.
const HEAD_BYTES_MAX: u64 = 64 << 10;
const HEADERS_MAX: usize = 64;

/// The status of a response, and its text.
pub type Rejection = (&'static str, &'static str);

pub const MALFORMED: Rejection = ("400 Bad Request", "this is no request of the playground");
const FOREIGN: Rejection =
    ("403 Forbidden", "paste the address that the playground has printed into the address bar");
const NOT_FOUND: Rejection = ("404 Not Found", "the playground has only one page");
const TOO_LARGE: Rejection = ("413 Content Too Large", "the scenario is too large");

pub enum HttpRequest {
    /// `GET /`
    Page,
    /// `POST /run`, with its body.
    Run(Vec<u8>),
}

/// Reads one HTTP request. Rejects those from other sites, and all but `GET /` and `POST /run`.
pub fn read(stream: impl Read) -> Result<HttpRequest, Rejection> {
    let mut stream = BufReader::new(stream).take(HEAD_BYTES_MAX);
    let mut head = Vec::new();
    // An empty line ends the head.
    while stream.read_until(b'\n', &mut head).map_err(|_| MALFORMED)? > "\r\n".len() {}

    let mut headers = [httparse::EMPTY_HEADER; HEADERS_MAX];
    let mut request = httparse::Request::new(&mut headers);
    if !request.parse(&head).is_ok_and(|status| status.is_complete()) {
        return Err(MALFORMED);
    }
    if !is_from_own_page(request.headers) {
        return Err(FOREIGN);
    }

    match (request.method, request.path.and_then(|path| path.split('?').next())) {
        (Some("GET"), Some("/")) => Ok(HttpRequest::Page),
        (Some("POST"), Some("/run")) => {
            let [length] = header_values(request.headers, "content-length")[..] else {
                return Err(MALFORMED);
            };
            let length: u64 = length.parse().map_err(|_| MALFORMED)?;
            if length > SIZE_MAX {
                return Err(TOO_LARGE);
            }

            stream.set_limit(length);
            let mut body = Vec::new();
            stream.read_to_end(&mut body).map_err(|_| MALFORMED)?;
            Ok(HttpRequest::Run(body))
        }
        _ => Err(NOT_FOUND),
    }
}

/// Whether a request comes from the playground's page or the address bar. Another site can point
/// its own name at this machine (DNS rebinding), or send to our address; the browser's headers
/// reveal both. Any port is accepted, because a tunnel may have another one.
fn is_from_own_page(headers: &[httparse::Header<'_>]) -> bool {
    let [host] = header_values(headers, "host")[..] else { return false };
    let (name, port) = host.split_once(':').unwrap_or((host, "80"));
    let is_local_host = matches!(name, "127.0.0.1" | "localhost") && port.parse::<u16>().is_ok();

    let is_same_origin = header_values(headers, "origin")
        .iter()
        .all(|origin| origin.strip_prefix("http://") == Some(host));
    let is_same_site = header_values(headers, "sec-fetch-site")
        .iter()
        .all(|site| matches!(*site, "same-origin" | "none"));
    is_local_host && is_same_origin && is_same_site
}

fn header_values<'a>(headers: &[httparse::Header<'a>], name: &str) -> Vec<&'a str> {
    let named = headers.iter().filter(|header| header.name.eq_ignore_ascii_case(name));
    named.map(|header| str::from_utf8(header.value).unwrap_or_default()).collect()
}

/// Writes an HTTP response with a `status` such as `200 OK`.
pub fn respond(
    mut stream: impl Write,
    status: &str,
    media_type: &str,
    body: &str,
) -> io::Result<()> {
    let response = format!(
        "HTTP/1.1 {status}\r\n\
         Content-Type: {media_type}; charset=utf-8\r\n\
         Content-Length: {}\r\n\
         Content-Security-Policy: frame-ancestors 'none'\r\n\
         X-Content-Type-Options: nosniff\r\n\
         Cache-Control: no-store\r\n\
         Connection: close\r\n\r\n{body}",
        body.len()
    );
    stream.write_all(response.as_bytes())
}
