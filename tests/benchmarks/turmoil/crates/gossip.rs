//! chitchat, the membership protocol of Quickwit, over UDP.

use std::net::SocketAddr;
use std::time::{Duration, UNIX_EPOCH};

use anyhow::Result;
use async_trait::async_trait;
use chitchat::transport::{Socket, Transport};
use chitchat::{
    ChitchatConfig, ChitchatHandle, ChitchatId, ChitchatMessage, Deserializable, Serializable,
};
use elara_tokio::HostContext;
use elara_tokio::net::UdpSocket;

struct Udp;

#[async_trait]
impl Transport for Udp {
    async fn open(&self, address: SocketAddr) -> Result<Box<dyn Socket>> {
        Ok(Box::new(Port { socket: UdpSocket::bind(address).await?, buffer: vec![0; 1 << 16] }))
    }
}

struct Port {
    socket: UdpSocket,
    buffer: Vec<u8>,
}

#[async_trait]
impl Socket for Port {
    async fn send(&mut self, to: SocketAddr, message: ChitchatMessage) -> Result<()> {
        self.socket.send_to(&message.serialize_to_vec(), to).await?;
        Ok(())
    }

    async fn recv(&mut self) -> Result<(SocketAddr, ChitchatMessage)> {
        let (count, from) = self.socket.recv_from(&mut self.buffer).await?;
        Ok((from, ChitchatMessage::deserialize(&mut &self.buffer[..count])?))
    }
}

struct Member(ChitchatHandle);

impl std::fmt::Debug for Member {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.0.chitchat_id().fmt(f)
    }
}

async fn start(host: HostContext) -> elara_tokio::Result<Member> {
    let listen_addr = (host.address(), 7280).into();
    let generation = UNIX_EPOCH.elapsed()?.as_nanos() as u64;
    let config = ChitchatConfig {
        chitchat_id: ChitchatId::new(host.name().to_owned(), generation, listen_addr),
        cluster_id: "test".into(),
        gossip_interval: Duration::from_millis(200),
        listen_addr,
        seed_nodes: vec!["10.0.0.1:7280".into()],
        failure_detector_config: Default::default(),
        marked_for_deletion_grace_period: Duration::from_secs(3_600),
        catchup_callback: None,
        extra_liveness_predicate: None,
    };
    Ok(Member(chitchat::spawn_chitchat(config, Vec::new(), &Udp).await?))
}

#[test]
fn chitchat_converges_and_repeats() {
    let cluster = elara_tokio::service(start).nodes(5).eventually("all-are-seen-alive", |nodes| {
        nodes.pairs().all(|(Member(one), Member(other))| {
            let view = one.chitchat();
            let view = view.try_lock().expect("no waiting task holds the lock");
            view.live_nodes().any(|id| id == other.chitchat_id())
        })
    });
    crate::repeated::expect_the_same_run_elsewhere(cluster);
}
