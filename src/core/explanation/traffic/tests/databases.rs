//! The decoders of Postgres and Redis, on the bytes of real clients and servers. See
//! `tests/recordings/record.py`.

use std::fmt::Write;
use std::path::{Path, PathBuf};

use super::*;

const SESSIONS: [&str; 7] =
    ["psql", "psycopg2", "pgbench", "sqlx", "tokio-postgres", "redis-cli", "redis-py"];
/// Each secret in the recordings.
const SECRET: &str = "hunter2";

/// The writes of a connection, each after its side.
type Writes = Vec<(u8, Vec<u8>)>;

fn recordings() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../tests/recordings")
}

fn connections(name: &str) -> Vec<Writes> {
    let write = |line: &str| {
        let mut parts = line[1..].split('%');
        let mut bytes = parts.next().unwrap().as_bytes().to_vec();
        for part in parts {
            bytes.push(u8::from_str_radix(&part[..2], 16).unwrap());
            bytes.extend(part[2..].bytes());
        }
        (if line.starts_with('>') { CLIENT } else { SERVER }, bytes)
    };
    let text = std::fs::read_to_string(recordings().join(format!("{name}.txt"))).unwrap();
    text.split("\n\n").map(|connection| connection.lines().map(write).collect()).collect()
}

fn any_connection() -> impl Strategy<Value = Writes> {
    prop::sample::select(SESSIONS.into_iter().flat_map(connections).collect::<Vec<_>>())
}

fn replay(writes: &Writes, cuts: &[Index]) -> Notes {
    let mut notes = Notes::default();
    for (side, bytes) in writes {
        notes.transfer(*side, bytes, cuts);
    }
    notes
}

/// The request and the answer of each statement.
fn statements(notes: &Notes) -> Vec<[Option<String>; 2]> {
    let statements = notes.traffic().transactions.into_iter().flat_map(|it| it.statements);
    statements.map(|it| [it.request, it.answer].map(|transfer| Some(transfer?.text))).collect()
}

/// All that an explanation can show of a connection.
fn transcript(notes: &Notes) -> String {
    let traffic = notes.traffic();
    let mut text = String::new();
    for Transaction { statements, outcome, outer, .. } in &traffic.transactions {
        _ = writeln!(text, "{outcome:?}{}", if outer.is_some() { ", nested" } else { "" });
        for Statement { request, answer, .. } in statements {
            let [request, answer] = [request, answer].map(|it| it.as_ref().map(|it| &*it.text));
            _ = writeln!(text, "  {} -> {}", request.unwrap_or("(push)"), answer.unwrap_or("?"));
        }
    }
    traffic.exchanges.iter().fold(text, |text, it| format!("{text}{}\n", it.request.text))
}

#[test]
fn real_sessions_are_decoded_without_their_secrets() {
    let mut text = String::new();
    for name in SESSIONS {
        for writes in connections(name) {
            _ = writeln!(text, "# {name}\n{}", transcript(&replay(&writes, &[])));
        }
    }
    assert!(!text.contains(SECRET), "{text}");
    expect_test::expect_file![recordings().join("decoded.txt")].assert_eq(&text);
}

#[test]
fn binary_values_are_shown_as_the_server_prints_them() {
    let mut selections = statements(&replay(&connections("types")[0], &[]));
    // The client also asks the catalog about the enum.
    selections.retain(|[request, _]| request.as_ref().unwrap().ends_with("AS value"));
    assert_eq!(selections.len(), 2 * 35);
    for pair in selections.chunks(2) {
        assert_eq!(pair[0], pair[1]);
        assert!(pair[0][1].as_ref().unwrap().starts_with('('), "{pair:?}");
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(effort::sample_size(100, 20_000)))]

    #[test]
    fn statements_are_found_wherever_they_are_cut(
        writes in any_connection(),
        cuts in vec(any::<Index>(), 1..4),
    ) {
        let sorted = |cuts| {
            let mut all = statements(&replay(&writes, cuts));
            // A push is ordered by its write.
            all.sort_by_key(|[request, _]| request.is_none());
            all
        };
        assert_eq!(sorted(&cuts), sorted(&[]));
    }

    /// Either side may stop after any byte.
    #[test]
    fn a_connection_that_ends_early_shows_no_secret_and_no_other_commit(
        mut writes in any_connection(),
        write in any::<Index>(),
        byte in any::<Index>(),
    ) {
        let whole = transcript(&replay(&writes, &[]));
        writes.truncate(write.index(writes.len()) + 1);
        let (_, last) = writes.last_mut().unwrap();
        last.truncate(byte.index(last.len()));

        let text = transcript(&replay(&writes, &[]));
        assert!(!text.contains(SECRET), "{text}");
        for commit in text.split("Committed\n").skip(1) {
            let lines = commit.split_inclusive('\n').take_while(|line| line.starts_with(' '));
            let commit = format!("Committed\n{}", lines.collect::<String>());
            assert!(whole.contains(&commit), "{commit}");
        }
    }

    #[test]
    fn damaged_sessions_give_printable_texts(
        mut writes in any_connection(),
        damage in vec((any::<Index>(), any::<Index>(), any::<u8>()), 1..8),
    ) {
        for (write, offset, byte) in damage {
            *offset.get_mut(&mut write.get_mut(&mut writes).1) = byte;
        }
        let text = transcript(&replay(&writes, &[]));
        assert!(text.chars().all(|it| is_printable(it) || it == '\t' || it == '\n'), "{text:?}");
    }

    /// Each value is in a row with each known type, and the text is in a statement.
    #[test]
    fn any_statement_and_any_value_can_be_shown(
        sql in vec(prop::sample::select(&SQL_PARTS[..]), 0..12),
        value in vec(prop_oneof![Just(0_u8), Just(1), Just(255), any::<u8>()], 0..40),
        length in prop::sample::select(&[1_usize, 2, 4, 8, 16, 40][..]),
    ) {
        let value = &value[..length.min(value.len())];
        let types = [16, 20, 21, 23, 700, 1007, 1082, 1083, 1114, 1186, 1700, 2950, 3802_u32];
        let count = (types.len() as u16).to_be_bytes();
        let column = |kind: u32| [&b"c\0"[..], &[0; 6], &kind.to_be_bytes(), &[0; 7], &[1]].concat();
        let field = [&(value.len() as u32).to_be_bytes(), value].concat();
        let answer = [
            message(b'T', &[&count[..], &types.map(column).concat()].concat()),
            message(b'D', &[&count[..], &field.repeat(types.len())].concat()),
            message(b'C', b"SELECT 1\0"),
        ];
        let notes = query(&sql.concat(), &answer.concat());
        assert!(statements(&notes)[0].iter().all(Option::is_some));
    }
}

const SQL_PARTS: [&str; 22] = [
    "'",
    "\"",
    "$",
    "$1",
    "$0",
    "$a$",
    "E'",
    "\\",
    "/*",
    "*/",
    "--",
    "\n",
    " ",
    "é",
    "1.",
    ",",
    "UPDATE ",
    "SET ",
    "SELECT ",
    "FROM ",
    "INSERT ",
    "PASSWORD ",
];

fn message(tag: u8, body: &[u8]) -> Vec<u8> {
    [&[tag][..], &(body.len() as u32 + 4).to_be_bytes(), body].concat()
}

/// A session of Postgres with one simple query.
fn query(sql: &str, answer: &[u8]) -> Notes {
    let start = [0, 0, 0, 9, 0, 3, 0, 0, 0];
    let ready = message(b'Z', b"I");
    conversation(
        &[&start[..], &message(b'Q', &[sql.as_bytes(), &[0]].concat())].concat(),
        &[&ready, answer, &ready].concat(),
    )
}

#[test]
fn a_password_is_hidden_however_it_is_quoted() {
    for sql in [
        r"ALTER ROLE a PASSWORD 'x\' hunter2'",
        r"ALTER ROLE a PASSWORD E'x\' hunter2'",
        "ALTER ROLE a PASSWORD U&'hunter2'",
        "ALTER ROLE a PASSWORD 'x'\n'hunter2'",
        "ALTER ROLE a PASSWORD/**/'hunter2",
        "ALTER ROLE a PASSWORD 'x' -- hunter2",
        "DO $$ BEGIN CREATE ROLE a PASSWORD 'hunter2'; END $$",
        "CREATE SUBSCRIPTION s CONNECTION 'postgresql://a:hunter2@db' PUBLICATION p",
        "INSERT INTO users (name, password_hash) VALUES ('a', crypt('hunter2', salt))",
    ] {
        let error = message(b'E', b"SERROR\0C42601\0Msyntax error at or near \"hunter2\"\0\0");
        let text = transcript(&query(sql, &error));
        assert!(text.contains("ERROR 42601: ***") && !text.contains(SECRET), "{text}");
    }
}

#[test]
fn raw_bytes_are_not_shown_near_the_name_of_a_secret() {
    for pieces in [
        &["PING\r\n", "AUTH hunter2\r\n"][..],
        &["PING\r\n", "AU", "TH ", "hunter2\r\n"],
        &["PING\r\n", "CONFIG SET requirepass ", "hunter2\r\n"],
        &["AUTH ", "hunter2\r\n"],
        &["OPEN postgres://app:hunter2@db\n"],
        &["POST /?password=hunter2 HTTP/1.1\r\nContent-Length: 16\r\n\r\npassword=hunter2"],
    ] {
        let writes = pieces.iter().map(|piece| (CLIENT, piece.as_bytes().to_vec())).collect();
        let text = transcript(&replay(&writes, &[]));
        assert!(!text.is_empty() && !text.contains(SECRET), "{text}");
    }
}

#[test]
fn a_session_is_decoded_within_a_tunnel() {
    let session = connections("psql").remove(1);
    let tunnel =
        [(CLIENT, "CONNECT db:5432 HTTP/1.1\r\n\r\n"), (SERVER, "HTTP/1.1 200 OK\r\n\r\n")];
    let tunnel = tunnel.map(|(side, text)| (side, text.as_bytes().to_vec()));
    let notes = replay(&[&tunnel[..], &session].concat(), &[]);
    assert_eq!(statements(&notes), statements(&replay(&session, &[])));
    assert_eq!(notes.exchanges().len(), 1);
}

#[test]
fn replies_that_nest_without_end_are_malformed() {
    let notes = conversation(b"*1\r\n$4\r\nPING\r\n", &b"*1\r\n".repeat(100_000));
    assert_eq!(transcript(&notes), "");
}

#[test]
fn an_error_without_fields_is_still_a_message() {
    let mut notes = query("SELECT 1", &message(b'C', b"SELECT 0\0"));
    notes.transfer(SERVER, &message(b'E', b""), &[]);
    assert_eq!(statements(&notes)[1], [None, Some(String::new())]);
}
