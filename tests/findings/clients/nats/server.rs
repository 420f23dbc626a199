//! A NATS server with TLS, on which somebody publishes to every subject ten times a second.
//! It has only the commands of the client protocol that the tests need.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::io;
use std::rc::{Rc, Weak};
use std::sync::Arc;
use std::time::Duration;

use rcgen::{Certificate, CertificateParams, KeyPair};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{MissedTickBehavior, interval};
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::ServerConfig;
use tokio_rustls::rustls::pki_types::PrivateKeyDer;

const INFO: &str = "INFO {\"proto\":1,\"max_payload\":1048576,\"tls_required\":true}\r\n";
const TICK: Duration = Duration::from_millis(100);

/// The sessions of all connections. One that has ended is gone.
#[derive(Clone, Default)]
pub struct Server(Rc<RefCell<Vec<Weak<RefCell<Session>>>>>);

impl Server {
    pub async fn start() -> elara_tokio::Result<Self> {
        let tls = acceptor()?;
        let listener = TcpListener::bind("0.0.0.0:4222").await?;

        let server = Self::default();
        let sessions = Rc::clone(&server.0);
        tokio::task::spawn_local(async move {
            loop {
                let Ok((stream, _)) = listener.accept().await else { continue };
                let session = Rc::default();
                sessions.borrow_mut().push(Rc::downgrade(&session));
                tokio::task::spawn_local(serve(stream, tls.clone(), session));
            }
        });
        Ok(server)
    }

    /// How many subscriptions the open connections have.
    pub fn subscriptions(&self) -> usize {
        let sessions = self.0.borrow();
        sessions.iter().filter_map(Weak::upgrade).map(|session| session.borrow().0.len()).sum()
    }
}

#[allow(deprecated, reason = "ring builds far sooner than the provider that rustls prefers")]
fn acceptor() -> elara_tokio::Result<TlsAcceptor> {
    let (certificate, key) = identity();
    let config = ServerConfig::builder().with_no_client_auth();
    Ok(Arc::new(config.with_single_cert(vec![certificate.into()], key)?).into())
}

/// The server's certificate, in the PEM format.
pub fn certificate() -> String {
    identity().0.pem()
}

/// A certificate for n1, and its key of 32 zeros. Ed25519 signs without random numbers, so each
/// host makes the same certificate.
fn identity() -> (Certificate, PrivateKeyDer<'static>) {
    const PKCS8_HEADER: &[u8] = b"\x30\x2e\x02\x01\x00\x30\x05\x06\x03\x2b\x65\x70\x04\x22\x04\x20";
    let key = PrivateKeyDer::Pkcs8([PKCS8_HEADER, &[0; 32]].concat().into());
    let pair = KeyPair::try_from(&key).expect("any 32 bytes are a key");
    let names = CertificateParams::new(["n1".to_owned()]).expect("the name is valid");
    (names.self_signed(&pair).expect("the key can sign"), key)
}

async fn serve(
    mut stream: TcpStream,
    tls: TlsAcceptor,
    state: Rc<RefCell<Session>>,
) -> io::Result<()> {
    stream.write_all(INFO.as_bytes()).await?;
    let mut lines = BufReader::new(tls.accept(stream).await?).lines();
    let mut ticks = interval(TICK);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);

    loop {
        let output = tokio::select! {
            line = lines.next_line() => match line? {
                Some(line) => state.borrow_mut().execute(&line),
                None => return Ok(()),
            },
            _ = ticks.tick() => state.borrow_mut().publish(),
        };
        lines.get_mut().write_all(output.as_bytes()).await?;
        lines.get_mut().flush().await?;
    }
}

/// The subscriptions of a connection, by their ids.
#[derive(Default)]
struct Session(BTreeMap<String, Subscription>);

struct Subscription {
    subject: String,
    sent: u64,
    limit: u64,
}

impl Session {
    /// Returns the response. `CONNECT`, `PUB` and its payload need none.
    fn execute(&mut self, line: &str) -> String {
        match *line.split_whitespace().collect::<Vec<_>>() {
            ["PING"] => return "PONG\r\n".to_owned(),
            ["SUB", subject, id] => {
                let new = Subscription { subject: subject.to_owned(), sent: 0, limit: u64::MAX };
                self.0.entry(id.to_owned()).or_insert(new);
            }
            ["UNSUB", id] => self.limit(id, 0),
            ["UNSUB", id, limit] => self.limit(id, limit.parse().expect("a limit is a number")),
            _ => {}
        }
        String::new()
    }

    fn limit(&mut self, id: &str, limit: u64) {
        if let Some(subscription) = self.0.get_mut(id) {
            subscription.limit = limit;
        }
        self.remove_finished();
    }

    /// Returns one message for each subscription.
    fn publish(&mut self) -> String {
        let mut messages = String::new();
        for (id, subscription) in &mut self.0 {
            subscription.sent += 1;
            messages += &format!("MSG {} {id} 4\r\ntick\r\n", subscription.subject);
        }
        self.remove_finished();
        messages
    }

    fn remove_finished(&mut self) {
        self.0.retain(|_, subscription| subscription.sent < subscription.limit);
    }
}
