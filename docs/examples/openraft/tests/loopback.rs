//! The same code as three real processes, with real sockets and files.

use std::net::{SocketAddr, TcpListener};
use std::process::{Child, Command};
use std::time::Duration;

use replicated_map::network::ask;
use replicated_map::server::{Request, Response};
use temp_dir::TempDir;
use tokio::time::{sleep, timeout};

struct Process(Child);

impl Drop for Process {
    fn drop(&mut self) {
        _ = self.0.kill().and_then(|()| self.0.wait());
    }
}

/// Asks the servers in turn, until one of them succeeds.
async fn insist(addresses: &[SocketAddr], request: Request) -> Response {
    for address in addresses.iter().cycle().take(3_000) {
        match timeout(Duration::from_secs(5), ask(*address, request.clone())).await {
            Ok(Ok(response @ (Response::Done | Response::Value(_)))) => return response,
            _ => sleep(Duration::from_millis(20)).await,
        }
    }
    panic!("no server succeeds");
}

#[tokio::test]
async fn writes_survive_the_kill_of_all_processes() {
    let free_ports = [(); 3].map(|()| TcpListener::bind("127.0.0.1:0").unwrap());
    let addresses = free_ports.map(|listener| listener.local_addr().unwrap());
    let folders = [(); 3].map(|()| TempDir::new().unwrap());
    let start = |id: usize| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_replicated-map"));
        command.arg(id.to_string()).arg(folders[id].path());
        Process(command.args(addresses.map(|address| address.to_string())).spawn().unwrap())
    };

    let processes = [0, 1, 2].map(start);
    // This is enough for a snapshot.
    for key in 0..40 {
        insist(&addresses, Request::Write(key, -key)).await;
    }
    drop(processes);

    let _majority = [1, 2].map(start);
    for key in [1, 39] {
        assert_eq!(insist(&addresses, Request::Read(key)).await, Response::Value(Some(-key)));
    }
}
