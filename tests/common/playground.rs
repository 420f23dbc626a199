//! A running `elara playground`, and a client that can send what no browser would.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

pub struct Playground {
    pub process: Child,
    /// The host and the port that it has printed.
    pub host: String,
}

impl Playground {
    pub fn start(command: &mut Command) -> Self {
        let mut process = command.stdout(Stdio::piped()).spawn().expect("the program starts");
        let mut lines = BufReader::new(process.stdout.take().expect("it is piped")).lines();
        let line = lines.next().expect("it prints a line").expect("it is text");
        Self { process, host: line.split('/').nth(2).expect("it has a URL").to_owned() }
    }

    /// Sends a request whose `head` has lines that end in `\n`, and `HOST` for the right host.
    pub fn send(&self, head: &str, body: &str) -> TcpStream {
        let mut stream = TcpStream::connect(&self.host).expect("it listens");
        stream.set_read_timeout(Some(Duration::from_secs(60))).expect("it is a valid time");
        let head = head.replace("HOST", &self.host).replace('\n', "\r\n");
        stream.write_all(format!("{head}\r\n{body}").as_bytes()).expect("it reads");
        stream
    }

    /// Asks for a run.
    pub fn post(&self, body: &impl ToString) -> TcpStream {
        let body = body.to_string();
        let length = body.len();
        self.send(&format!("POST /run HTTP/1.1\nHost: HOST\nContent-Length: {length}\n"), &body)
    }
}

impl Drop for Playground {
    fn drop(&mut self) {
        let _ = self.process.kill().and_then(|()| self.process.wait());
    }
}

/// Reads a response, which must contain `expected`.
#[track_caller]
pub fn expect_response(mut stream: TcpStream, expected: &str) -> String {
    let mut response = String::new();
    stream.read_to_string(&mut response).expect("it answers");
    assert!(response.contains(expected), "expected `{expected}` in {response:.1000}");
    response
}
