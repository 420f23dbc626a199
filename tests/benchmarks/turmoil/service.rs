//! A key-value store with a primary and backups. Each request uses a new connection. The module
//! around this one chooses the network types.

use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::time::timeout;

use super::{TcpListener, TcpStream};

const PORT: u16 = 7000;

type Store = Arc<Mutex<BTreeMap<String, String>>>;

/// Serves on one node. Node 0 is the primary, the next two are its backups, and all others forward.
pub async fn serve(node: u8) -> io::Result<()> {
    let store = Store::default();
    let listener = TcpListener::bind((Ipv4Addr::UNSPECIFIED, PORT)).await?;
    loop {
        let (stream, _) = listener.accept().await?;
        let store = Arc::clone(&store);
        tokio::spawn(async move {
            let (mut stream, mut line) = (BufReader::new(stream), String::new());
            while stream.read_line(&mut line).await? > 0 {
                let answer = handle(node, line.trim(), &store).await?;
                stream.write_all(format!("{answer}\n").as_bytes()).await?;
                line.clear();
            }
            io::Result::Ok(())
        });
    }
}

async fn handle(node: u8, line: &str, store: &Store) -> io::Result<String> {
    let values = || store.lock().expect("no task panics");
    match line.split(' ').collect::<Vec<_>>()[..] {
        ["get", key] if node == 0 => Ok(values().get(key).cloned().unwrap_or_default()),
        [kind, key, value] if node == 0 || kind == "copy" => {
            for backup in (1..3).filter(|_| node == 0) {
                let copy = format!("copy {key} {value}");
                timeout(Duration::from_millis(200), ask(address(backup), &copy)).await??;
            }
            values().insert(key.into(), value.into());
            Ok(value.into())
        }
        _ => ask(address(0), line).await,
    }
}

/// The address of a node.
pub fn address(node: u8) -> IpAddr {
    [10, 0, 0, 1 + node].into()
}

/// Sends a request, and returns the response.
pub async fn ask(node: IpAddr, line: &str) -> io::Result<String> {
    let mut stream = BufReader::new(TcpStream::connect((node, PORT)).await?);
    stream.write_all(format!("{line}\n").as_bytes()).await?;
    let mut answer = String::new();
    if stream.read_line(&mut answer).await? == 0 {
        return Err(io::ErrorKind::UnexpectedEof.into());
    }
    Ok(answer.trim().into())
}
