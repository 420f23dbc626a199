//! Services on tokio as nodes of elara, unchanged.
//!
//! A test starts your service on every node of a cluster. Power fails, links break, and elara checks what the clients saw:
//!
//! ```no_run
//! use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
//! use tokio::net::TcpStream;
//! # async fn serve(port: u16) -> std::io::Result<()> { Ok(()) }
//!
//! #[test]
//! fn no_number_is_given_out_twice() {
//!     elara_tokio::service(|_| serve(7000))
//!         .client(&["increment"], async |_, operation| {
//!             let mut stream = BufReader::new(TcpStream::connect("127.0.0.1:7000").await?);
//!             stream.write_all(format!("{}\n", operation.value).as_bytes()).await?;
//!             let mut answer = String::new();
//!             stream.read_line(&mut answer).await?;
//!             answer.trim().parse::<i64>().map_err(std::io::Error::other)
//!         })
//!         .nodes(1)
//!         .expect_ok(1..=100);
//! }
//! ```
//!
//! # How it works
//!
//! elara starts the test program again for each node. In that process, [`client`](Service::client) never returns: it runs the
//! service and its clients until the process ends. The process is traced as any program, so its time is
//! virtual, its files are on the node's disk, and its connections go over the simulated network. A crash kills it, so nothing
//! survives but the disk.
//!
//! # Platforms
//!
//! This needs Linux on x86-64 or arm64. Elsewhere the crate is empty, so mark your tests with `#[cfg(target_os = "linux")]`.

#![cfg(all(target_os = "linux", any(target_arch = "x86_64", target_arch = "aarch64")))]

mod backtrace;
mod guest;
mod service;
#[cfg(test)]
mod tests;

pub use elara::history::{Operation, Value};
pub use elara::node::{NodeId, Reply};

pub use crate::guest::{IntoReply, Node};
pub use crate::service::{Cluster, Service, service};
