//! A key-value store with a primary and backups. The module around this one chooses the sockets,
//! tasks and timers of a simulator.
//!
//! A message is a line. If it carries a value, the bytes of that value follow it.

use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};

use super::{TcpListener, TcpStream, spawn, timeout};
use crate::shapes::Shape;

const PORT: u16 = 7000;

type Stream = BufReader<TcpStream>;

#[derive(Clone)]
struct Message {
    line: String,
    bytes: Arc<Vec<u8>>,
}

/// The address of a node.
pub fn address(node: u8) -> IpAddr {
    [10, 0, 0, 1 + node].into()
}

/// Node 0 is the primary, the next ones are its backups, and all others only forward.
pub struct Server {
    node: u8,
    shape: Shape,
    values: Mutex<BTreeMap<String, Message>>,
    idle: Mutex<Vec<(IpAddr, Stream)>>,
    /// The bytes of each value that a client writes here, and those of a message without a value.
    new_bytes: Arc<Vec<u8>>,
    no_bytes: Arc<Vec<u8>>,
}

impl Server {
    pub async fn start(node: u8, shape: Shape) -> io::Result<Arc<Self>> {
        let server = Arc::new(Self {
            node,
            shape,
            values: Mutex::default(),
            idle: Mutex::default(),
            new_bytes: vec![node; shape.value_bytes].into(),
            no_bytes: Arc::default(),
        });
        let listener = TcpListener::bind((Ipv4Addr::UNSPECIFIED, PORT)).await?;
        let this = Arc::clone(&server);
        spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                spawn(Arc::clone(&this).converse(BufReader::new(stream)));
            }
        });
        Ok(server)
    }

    /// Writes `value`, or reads if there is none. The request enters through the node's own port.
    pub async fn execute(&self, key: i64, value: Option<i64>) -> io::Result<Option<i64>> {
        let request = match value {
            Some(value) => {
                Message { line: format!("set {key} {value}"), bytes: Arc::clone(&self.new_bytes) }
            }
            None => self.plain(format!("get {key}")),
        };
        let response = self.call(Ipv4Addr::LOCALHOST.into(), &request).await?;
        Ok(response.line.strip_prefix("value ").and_then(|number| number.parse().ok()))
    }

    async fn converse(self: Arc<Self>, mut stream: Stream) -> io::Result<()> {
        while let Some(request) = self.receive(&mut stream).await? {
            send(&mut stream, &self.respond(request).await?).await?;
        }
        Ok(())
    }

    async fn respond(self: &Arc<Self>, request: Message) -> io::Result<Message> {
        let values = || self.values.lock().expect("no task panics");
        match request.line.split(' ').collect::<Vec<_>>()[..] {
            ["get", key] if self.node == 0 => {
                Ok(values().get(key).cloned().unwrap_or_else(|| self.plain("nil".into())))
            }
            [kind, key, number] if self.node == 0 || kind == "copy" => {
                let with_bytes = |line| Message { line, bytes: Arc::clone(&request.bytes) };
                if self.node == 0 {
                    self.replicate(with_bytes(format!("copy {key} {number}"))).await?;
                }
                values().insert(key.into(), with_bytes(format!("value {number}")));
                Ok(self.plain("ok".into()))
            }
            _ => self.call(address(0), &request).await,
        }
    }

    async fn replicate(self: &Arc<Self>, copy: Message) -> io::Result<()> {
        let mut tasks = Vec::new();
        for backup in 1..=self.shape.backups {
            if self.shape.is_concurrent {
                let (this, copy) = (Arc::clone(self), copy.clone());
                tasks.push(spawn(async move { this.copy_to(backup, &copy).await }));
            } else {
                self.copy_to(backup, &copy).await?;
            }
        }
        for task in tasks {
            task.await.expect("no task panics")?;
        }
        Ok(())
    }

    async fn copy_to(&self, backup: u8, copy: &Message) -> io::Result<Message> {
        timeout(Duration::from_millis(200), self.call(address(backup), copy)).await?
    }

    /// Sends a request, and returns the response.
    async fn call(&self, to: IpAddr, request: &Message) -> io::Result<Message> {
        let mut stream = match self.take_idle(to) {
            Some(stream) => stream,
            None => BufReader::new(TcpStream::connect((to, PORT)).await?),
        };
        send(&mut stream, request).await?;
        let response = self.receive(&mut stream).await?.ok_or(io::ErrorKind::UnexpectedEof)?;
        if self.shape.keeps_connections {
            self.idle.lock().expect("no task panics").push((to, stream));
        }
        Ok(response)
    }

    fn take_idle(&self, to: IpAddr) -> Option<Stream> {
        let mut idle = self.idle.lock().expect("no task panics");
        let index = idle.iter().position(|(peer, _)| *peer == to)?;
        Some(idle.swap_remove(index).1)
    }

    /// The next message; `None` at the end of the stream.
    async fn receive(&self, stream: &mut Stream) -> io::Result<Option<Message>> {
        let mut line = String::new();
        stream.read_line(&mut line).await?;
        if line.pop().is_none() {
            return Ok(None);
        }

        let has_value = ["set", "copy", "value"].iter().any(|kind| line.starts_with(kind));
        if self.shape.value_bytes == 0 || !has_value {
            return Ok(Some(self.plain(line)));
        }
        let mut bytes = vec![0; self.shape.value_bytes];
        stream.read_exact(&mut bytes).await?;
        Ok(Some(Message { line, bytes: bytes.into() }))
    }

    fn plain(&self, line: String) -> Message {
        Message { line, bytes: Arc::clone(&self.no_bytes) }
    }
}

/// Sends a message in one write. madsim sends nothing without the flush.
async fn send(stream: &mut Stream, Message { line, bytes }: &Message) -> io::Result<()> {
    stream.write_all(&[line.as_bytes(), b"\n", bytes].concat()).await?;
    stream.flush().await
}
