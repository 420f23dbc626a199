//! The server of the playground: a thread for each connection, and a process for each run.
//!
//! A thread could not be stopped inside a node that loops, and would take the server with it if
//! a node overflows its stack. The worker is always this program, with the same arguments.

#![allow(clippy::disallowed_types, reason = "a run's time limit is on the wall clock")]

use std::io::{self, ErrorKind, Read, Write};
use std::net::{Ipv4Addr, Shutdown, TcpListener, TcpStream};
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, Instant as WallClock};
use std::{env, thread};

use crate::playground::http::{self, HttpRequest};
use crate::playground::request::{PageRequest, error_json};
use crate::terminal::Terminal;
use crate::{Failure, browser, interrupt};

const CONNECTIONS_MAX: usize = 64;
/// A run beyond this limit ends the oldest one, so that no request has to wait.
const RUNS_MAX: usize = 4;
const RUN_TIME_MAX: Duration = Duration::from_secs(300);
const OUTPUT_BYTES_MAX: u64 = 256 << 20;
const DISCARDED_BYTES_MAX: u64 = 64 << 20;
/// A connection is closed if it neither sends nor receives for this long.
const IDLE_MAX: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(20);

struct Server {
    page: String,
    /// The path is read once: after a rebuild, the operating system reports it as deleted.
    program: PathBuf,
    /// The process ids of the workers, oldest first.
    workers: Mutex<Vec<u32>>,
}

/// Serves the page until Ctrl-C.
pub fn serve(page: String, port: u16, terminal: &Terminal) -> Result<(), Failure> {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, port)).map_err(|error| {
        Failure::Other(format!("cannot listen on port {port}: {error}; choose another with --port"))
    })?;
    let to_failure = |error| Failure::Other(format!("cannot start the playground: {error}"));
    let url = format!("http://{}/", listener.local_addr().map_err(to_failure)?);

    let program = env::current_exe().map_err(to_failure)?;
    let server = Arc::new(Server { page, program, workers: Mutex::default() });
    thread::Builder::new().spawn(move || accept(&listener, &server)).map_err(to_failure)?;

    interrupt::catch_interrupts_quietly();
    Terminal::print(&format!("The playground is at {url} (Ctrl-C stops it)\n"))?;
    browser::open_url(&url, terminal);
    while !interrupt::is_interrupted() {
        thread::sleep(POLL_INTERVAL);
    }
    Ok(())
}

fn accept(listener: &TcpListener, server: &Arc<Server>) {
    loop {
        // Each connection holds one `Arc`. Connections beyond the limit wait in the backlog.
        let has_room = Arc::strong_count(server) <= CONNECTIONS_MAX;
        if has_room && let Ok((stream, _)) = listener.accept() {
            let server = Arc::clone(server);
            // Any error closes the connection, and the page says so.
            let _ = thread::Builder::new().spawn(move || server.handle(&stream));
        } else {
            thread::sleep(POLL_INTERVAL);
        }
    }
}

impl Server {
    /// Answers the one request of a connection: with the page, the result of a run, or an error.
    fn handle(&self, stream: &TcpStream) -> io::Result<()> {
        stream.set_read_timeout(Some(IDLE_MAX))?;
        stream.set_write_timeout(Some(IDLE_MAX))?;
        // Wait for the first byte. Browsers connect in advance, and would take an early rejection
        // for the response to their next request.
        stream.peek(&mut [0])?;

        let response = http::read(stream).and_then(|request| match request {
            HttpRequest::Page => Ok(("text/html", self.page.clone())),
            HttpRequest::Run(body) => {
                let request = serde_json::from_slice(&body).map_err(|_| http::MALFORMED)?;
                let answer = self.run(&request, stream).unwrap_or_else(|error| {
                    error_json(&format!("The run has no result: {error}. Try it in a terminal."))
                });
                Ok(("application/json", answer))
            }
        });

        match response {
            Ok((media_type, body)) => http::respond(stream, "200 OK", media_type, &body),
            Err((status, text)) => {
                http::respond(stream, status, "text/plain", text)?;
                // Closing with unread data resets the connection, which may lose the response.
                stream.shutdown(Shutdown::Write)?;
                io::copy(&mut stream.take(DISCARDED_BYTES_MAX), &mut io::sink()).map(drop)
            }
        }
    }

    /// Answers a request in a child process, which can be killed if a node loops. The answer is the
    /// last line of its output. `client` is only watched, to end the run if the browser
    /// disconnects.
    fn run(&self, request: &PageRequest, client: &TcpStream) -> io::Result<String> {
        let line = serde_json::to_string(request)? + "\n";
        let mut command = Command::new(&self.program);
        command.args(["playground", "--worker"]);
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null());
        let mut worker = command.spawn()?;
        let mut input = worker.stdin.take().expect("it is piped");
        let mut output = worker.stdout.take().expect("it is piped").take(OUTPUT_BYTES_MAX);
        self.workers().push(worker.id());

        // Another thread talks to the worker, so that this one can watch for a reason to kill it.
        let exchange = thread::Builder::new().spawn(move || {
            input.write_all(line.as_bytes())?;
            let mut bytes = Vec::new();
            output.read_to_end(&mut bytes)?;
            if output.limit() == 0 {
                return Err(io::Error::other("its output is too large"));
            }
            Ok(bytes)
        });
        let output = exchange.and_then(|exchange| {
            self.supervise(worker.id(), client, || exchange.is_finished())?;
            exchange.join().expect("it does not panic")
        });

        self.workers().retain(|id| *id != worker.id());
        if output.is_err() {
            worker.kill()?;
        }
        let status = worker.wait()?;

        match String::from_utf8_lossy(&output?).lines().next_back() {
            Some(answer) if status.success() => Ok(answer.to_owned()),
            _ => Err(io::Error::other(format!("its process has ended ({status})"))),
        }
    }

    /// Waits until the child process with the id `worker` is done. An error is the reason to kill
    /// it: the browser has disconnected, newer runs need its place, or it takes too long.
    fn supervise(
        &self,
        worker: u32,
        mut client: &TcpStream,
        is_done: impl Fn() -> bool,
    ) -> io::Result<()> {
        use ErrorKind::{Interrupted, TimedOut, WouldBlock};
        let start = WallClock::now();
        client.set_read_timeout(Some(POLL_INTERVAL))?;

        while !is_done() {
            // A client sends nothing after its request, so a read returns only when it has left.
            let read = client.read(&mut [0]).map_err(|error| error.kind());
            let is_connected = matches!(read, Err(WouldBlock | TimedOut | Interrupted));
            let is_recent = self.workers().iter().rev().take(RUNS_MAX).any(|id| *id == worker);

            let reason = if !is_connected {
                "the connection is closed".to_owned()
            } else if !is_recent {
                format!("{RUNS_MAX} newer runs have taken its place")
            } else if start.elapsed() > RUN_TIME_MAX {
                format!("it took more than {} s", RUN_TIME_MAX.as_secs())
            } else {
                continue;
            };
            return Err(io::Error::other(reason));
        }
        Ok(())
    }

    fn workers(&self) -> MutexGuard<'_, Vec<u32>> {
        self.workers.lock().expect("no thread panics with the lock")
    }
}
