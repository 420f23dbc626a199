//! The process of a node: it runs the service, and its clients.

use std::future::pending;
use std::io::{self, Write};
use std::os::fd::AsFd;
use std::rc::Rc;
use std::sync::Arc;

use elara_base::system::SystemConfig;
use elara_process::hosts::SERVICE;
use elara_process::operations;
use serde_json::{Value as Json, json};
use tokio::io::{AsyncBufReadExt, BufReader, Lines};
use tokio::net::unix::pipe::Receiver;
use tokio::runtime::Builder;
use tokio::task::{LocalSet, spawn_local};
use tracing_core::{Dispatch, LevelFilter, dispatcher};

use crate::host::{Execute, Main, StateSlot};
use crate::log::NodeLog;
use crate::{HostContext, NodeId};

/// Runs the service and the clients of one node.
pub(super) fn run(service: &Main, client: Option<Execute>, level: LevelFilter) -> ! {
    super::backtrace::exit_at_panics();
    let log = NodeLog { level, is_read: || true, write: |line| eprintln!("{line}") };
    // Only for this thread, because an unchanged service may install a global subscriber.
    let _log = dispatcher::set_default(&Dispatch::new(log));
    let runtime = Builder::new_current_thread().enable_all().build().expect("a runtime starts");
    LocalSet::new().block_on(&runtime, async {
        let input = io::stdin().as_fd().try_clone_to_owned().and_then(Receiver::from_owned_fd);
        let mut lines = BufReader::new(input.expect("elara writes to a pipe")).lines();
        let (host, state) = (initialise(&mut lines).await, StateSlot::default());
        if let Some(client) = client {
            spawn_local(execute_operations(lines, client, host.clone(), Rc::clone(&state)));
        }
        service(host, Rc::clone(&state)).await;
        pending().await
    })
}

/// Answers `init`, which names this node.
async fn initialise(lines: &mut Lines<BufReader<Receiver>>) -> HostContext {
    let line = lines.next_line().await.ok().flatten().unwrap_or_default();
    let init: Json = serde_json::from_str(&line).unwrap_or_default();
    let body = &init["body"];
    let name = body["node_id"].as_str().and_then(|name| name.strip_prefix('n'));
    let number: u32 = name.and_then(|name| name.parse().ok()).expect("elara names the node");
    // From here on, elara records the output of the service.
    let init_ok = json!({ "type": "init_ok", "in_reply_to": body["msg_id"] });
    println!("\n{}", json!({ "src": name, "dest": init["src"], "body": init_ok }));
    let nodes = body["node_ids"].as_array().map_or(1, Vec::len) as u32;
    let names = (1..=nodes).map(|number| format!("n{number}")).collect();
    let config = Arc::new(SystemConfig::default_of(&SERVICE).with_node_names(names));
    HostContext { id: NodeId(number - 1), nodes, config }
}

/// Executes the operations of clients concurrently.
async fn execute_operations(
    mut lines: Lines<BufReader<Receiver>>,
    execute: Execute,
    host: HostContext,
    state: StateSlot,
) {
    while let Ok(Some(line)) = lines.next_line().await {
        let Some((token, operation)) = operations::decode_request(&line) else { continue };
        let reply = execute(host.clone(), Rc::clone(&state), operation);
        spawn_local(async move {
            let line = operations::encode_reply(token, reply.await);
            let mut output = io::stdout().lock();
            let written = output.write_all(line.as_bytes()).and_then(|()| output.flush());
            written.expect("elara reads the output");
        });
    }
}
