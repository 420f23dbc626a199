//! The bytes that a program sends, in a form that is safe on a terminal, and the signs that they
//! may hold a secret.

use crate::words::count_of;

/// The number of bytes of a [`preview`].
const PREVIEW_MAX: usize = 60;

/// Parts of the names under which SQL, Redis and applications pass secrets. `token` is not among
/// them, since a fencing token may explain a failure.
const SECRET_NAMES: [&str; 18] = [
    "password",
    "passwd",
    "passphrase",
    "pwd",
    "secret",
    "credential",
    "api_key",
    "apikey",
    "crypt(",
    "pgp_sym",
    "conninfo",
    "requirepass",
    "masterauth",
    "auth-pass",
    "sentinel-pass",
    "file-pass",
    "setuser",
    "pg_authid",
];

/// Whether a text has the name of a secret, or a URL with a password.
#[must_use]
pub fn mentions_secret(text: &str) -> bool {
    let text = text.to_ascii_lowercase();
    let has_password = |url: &str| {
        let url = url.split(char::is_whitespace).next().unwrap_or_default();
        url.rsplit_once('@').is_some_and(|(user, _)| user.contains(':'))
    };
    SECRET_NAMES.iter().any(|name| text.contains(name))
        || text.split("://").skip(1).any(has_password)
}

/// Like [`mentions_secret`], for bytes whose protocol is unknown. The commands with which text
/// protocols log in count too.
#[must_use]
pub fn may_have_secret(bytes: &[u8]) -> bool {
    let text = String::from_utf8_lossy(bytes).to_ascii_lowercase();
    let mut words = text.split(|character: char| !character.is_ascii_alphabetic());
    mentions_secret(&text)
        || words.any(|word| matches!(word, "auth" | "authorization" | "pass" | "login"))
}

/// A protocol of a database.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DatabaseProtocol {
    /// That of Postgres, in version 3.
    Postgres,
    /// RESP2 or RESP3, as in Redis.
    Redis,
}

impl DatabaseProtocol {
    /// The number of bytes that [`of_client`](Self::of_client) looks at.
    pub const START_MAX: usize = 16;

    /// The protocol of a connection whose client begins with these bytes.
    #[must_use]
    pub fn of_client(bytes: &[u8]) -> Option<Self> {
        let start = &bytes[..bytes.len().min(Self::START_MAX)];
        // A length, and then the version, or the code of a request to cancel or to encrypt.
        if let [0, 0, _, _, 0, 3, 0, _, ..] | [0, 0, _, _, 4, 210, 22, 46..=48, ..] = start {
            return Some(Self::Postgres);
        }

        // An array of strings, or an inline command with which a client may log in.
        let text = String::from_utf8_lossy(start).to_ascii_uppercase();
        let is_array = text.strip_prefix('*').is_some_and(|rest| {
            rest.trim_start_matches(|it: char| it.is_ascii_digit()).starts_with("\r\n$")
        });
        let is_inline = ["AUTH ", "HELLO 2 ", "HELLO 3"].iter().any(|it| text.starts_with(it));
        (is_array || is_inline).then_some(Self::Redis)
    }
}

/// The first bytes of a message in quotes, and its size. As in tcpdump, a dot stands for each byte
/// that is not printable ASCII. If the bytes do not begin like text, it is only the size.
#[must_use]
pub fn preview(bytes: &[u8]) -> String {
    let size = count_of(bytes.len() as u64, "byte");
    let start = &bytes[..bytes.len().min(PREVIEW_MAX)];
    let is_text = |byte: &u8| byte.is_ascii_graphic() || *byte == b' ';

    // A third of all random bytes are printable, but seldom several in a row.
    let has_word = start.windows(4).any(|window| window.iter().all(is_text));
    if !has_word && !start.iter().all(|byte| is_text(byte) || byte.is_ascii_whitespace()) {
        return size;
    }

    let shown = start.iter().map(|byte| if is_text(byte) { char::from(*byte) } else { '.' });
    format!("\"{}\" ({size})", shown.collect::<String>())
}
