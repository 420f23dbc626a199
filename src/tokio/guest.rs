//! The process of a node: it runs the service, and its clients.

use std::fmt::{Debug, Display};
use std::io::{self, Write};
use std::net::IpAddr;
use std::os::fd::AsFd;
use std::process::exit;
use std::rc::Rc;

use elara_base::history::{Operation, Value};
use elara_base::node::Reply;
use elara_base::primitives::ids::NodeId;
use elara_base::primitives::names::interned;
use elara_process::operations;
use serde_json::{Value as Json, json};
use tokio::io::{AsyncBufReadExt, BufReader, Lines};
use tokio::net::unix::pipe::Receiver;
use tokio::runtime::Builder;
use tokio::task::LocalSet;

/// A node of the cluster, as the service on it sees it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Node {
    /// Its index, from 0 on.
    pub index: u32,
    /// The size of the cluster.
    pub nodes: u32,
}

impl Node {
    /// Its address. A service can listen there, or at all addresses (`0.0.0.0`).
    #[must_use]
    pub fn address(self) -> IpAddr {
        Self::address_of(self.index)
    }

    /// The addresses of all nodes, in order.
    pub fn addresses(self) -> impl Iterator<Item = IpAddr> {
        (0..self.nodes).map(Self::address_of)
    }

    fn address_of(index: u32) -> IpAddr {
        elara_process::address_of(NodeId(index)).into()
    }
}

/// The outcome of a client's operation: a value, a [`Reply`], or a result whose error means that the outcome is unknown.
pub trait IntoReply {
    /// The reply for elara.
    fn reply(self) -> Reply;
}

impl IntoReply for Reply {
    fn reply(self) -> Reply {
        self
    }
}

impl IntoReply for Value {
    fn reply(self) -> Reply {
        Reply::ok(self)
    }
}

impl IntoReply for i64 {
    fn reply(self) -> Reply {
        Reply::ok(self)
    }
}

impl<T: IntoReply, E: Display> IntoReply for Result<T, E> {
    fn reply(self) -> Reply {
        match self {
            Ok(answer) => answer.reply(),
            Err(error) => Reply::Unknown(interned(&error.to_string())),
        }
    }
}

/// Runs the service and the clients of one node. The process ends when the service ends.
pub(crate) fn run<T: Debug, A: IntoReply + 'static>(
    serve: impl AsyncFnOnce(Node) -> T,
    client: impl AsyncFn(Node, Operation) -> A + 'static,
) -> ! {
    crate::backtrace::print_at_panics();
    let runtime = Builder::new_current_thread().enable_all().build().expect("a runtime starts");
    LocalSet::new().block_on(&runtime, async {
        let input = io::stdin().as_fd().try_clone_to_owned().and_then(Receiver::from_owned_fd);
        let mut lines = BufReader::new(input.expect("elara writes to a pipe")).lines();
        let node = initialise(&mut lines).await;
        tokio::task::spawn_local(execute_operations(lines, node, Rc::new(client)));
        let end = serve(node).await;
        eprintln!("the service has ended: {end:?}");
        exit(1);
    })
}

/// Answers `init`, which names this node.
async fn initialise(lines: &mut Lines<BufReader<Receiver>>) -> Node {
    let line = lines.next_line().await.ok().flatten().unwrap_or_default();
    let init: Json = serde_json::from_str(&line).unwrap_or_default();
    let body = &init["body"];
    let name = body["node_id"].as_str().and_then(|name| name.strip_prefix('n'));
    let number: u32 = name.and_then(|name| name.parse().ok()).expect("elara names the node");
    // From here on, elara records the output of the service.
    let init_ok = json!({ "type": "init_ok", "in_reply_to": body["msg_id"] });
    println!("\n{}", json!({ "src": name, "dest": init["src"], "body": init_ok }));
    let nodes = body["node_ids"].as_array().map_or(1, Vec::len) as u32;
    Node { index: number - 1, nodes }
}

/// Executes the operations of clients concurrently.
async fn execute_operations<A: IntoReply + 'static>(
    mut lines: Lines<BufReader<Receiver>>,
    node: Node,
    client: Rc<impl AsyncFn(Node, Operation) -> A + 'static>,
) {
    while let Ok(Some(line)) = lines.next_line().await {
        let Some((token, operation)) = operations::decode_request(&line) else { continue };
        let client = Rc::clone(&client);
        tokio::task::spawn_local(async move {
            let line = operations::encode_reply(token, client(node, operation).await.reply());
            let mut output = io::stdout().lock();
            let written = output.write_all(line.as_bytes()).and_then(|()| output.flush());
            written.expect("elara reads the output");
        });
    }
}
