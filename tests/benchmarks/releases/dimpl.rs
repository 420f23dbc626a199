//! A DTLS client and a server of `dimpl`. They shake hands, in version 1.2 or 1.3, and then send
//! each other numbered datagrams.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Instant;

use dimpl::{Config, Dtls, DtlsCertificate, Error, Output};
use elara::prelude::*;

const MTU_MIN: usize = 350;

/// The first retransmission is after a second, and each later one takes twice as long.
const RETRIES: usize = 30;
const HANDSHAKE_TIME_MAX: Duration = Duration::from_secs(365 * 24 * 3600);

/// More than these can keep a server from connecting; see docs/findings/dimpl.md.
const EARLY_DATAGRAMS_MAX: u64 = 10;

#[derive(Debug)]
struct Send;

/// The content type of a datagram's first record, and the size of the datagram.
fn text(datagram: &[u8]) -> String {
    let kind = match datagram[0] {
        20 => "ChangeCipherSpec",
        21 => "Alert",
        22 => "Handshake",
        23 => "Data",
        26 => "Ack",
        _ => "Ciphertext",
    };
    format!("{kind} of {} bytes", datagram.len())
}

struct Endpoint {
    dtls: Dtls,
    mtu: usize,
    is_connected: bool,
    limits_early_data: bool,
    sent: u64,
    received: BTreeSet<u64>,
    /// Each error ends the connection.
    error: Option<String>,
    oversized_datagram: Option<usize>,
}

impl Endpoint {
    fn new(config: &NodeConfig) -> Self {
        let mtu = MTU_MIN + 100 * config.limit("mtu") as usize;
        let settings = Config::builder()
            .mtu(mtu)
            .use_server_cookie(config.is_on("cookie"))
            .require_client_certificate(config.is_on("client-certificate"))
            .flight_retries(RETRIES)
            .handshake_timeout(HANDSHAKE_TIME_MAX)
            .build()
            .expect("the settings are valid");

        let signed = rcgen::generate_simple_self_signed(["elara".to_owned()]).expect("it is valid");
        let certificate = DtlsCertificate {
            certificate: signed.cert.der().to_vec(),
            private_key: signed.signing_key.serialize_der(),
        };
        let new = if config.is_on("dtls-1-3") { Dtls::new_13 } else { Dtls::new_12 };
        let mut dtls = new(Arc::new(settings), certificate, Instant::now());
        dtls.set_active(config.id() == NodeId(0));

        Self {
            dtls,
            mtu,
            is_connected: false,
            limits_early_data: config.id() == NodeId(0) && config.is_on("little-early-data"),
            sent: 0,
            received: BTreeSet::new(),
            error: None,
            oversized_datagram: None,
        }
    }

    fn send(&mut self, Send: Send, ctx: &mut Context<'_, Self>) {
        let is_early = self.limits_early_data && self.received.is_empty();
        if self.is_connected && (!is_early || self.sent < EARLY_DATAGRAMS_MAX) {
            self.sent += 1;
            let number = self.sent.to_le_bytes();
            self.drive(|dtls| dtls.send_application_data(&number).map(drop), ctx);
        }
    }

    /// Tells the connection the time, calls it, and does what it then asks for.
    fn drive(
        &mut self,
        call: impl FnOnce(&mut Dtls) -> Result<(), Error>,
        ctx: &mut Context<'_, Self>,
    ) {
        self.call(|dtls| dtls.handle_timeout(Instant::now()), ctx);
        self.call(call, ctx);
    }

    fn call(
        &mut self,
        call: impl FnOnce(&mut Dtls) -> Result<(), Error>,
        ctx: &mut Context<'_, Self>,
    ) {
        if self.error.is_none() {
            self.error = call(&mut self.dtls).err().map(|error| error.to_string());
        }

        let mut buffer = [0; 4096];
        while self.error.is_none() {
            match self.dtls.poll_output(&mut buffer) {
                Output::Packet(datagram) => {
                    if datagram.len() > self.mtu {
                        self.oversized_datagram = Some(datagram.len());
                    }
                    ctx.broadcast(&datagram.to_vec());
                }
                Output::Connected => self.is_connected = true,
                Output::ApplicationData(data) => {
                    let number = u64::from_le_bytes(data.try_into().expect("it is a number"));
                    assert!(self.received.insert(number), "a datagram arrives twice");
                }
                Output::Timeout(due) => {
                    let delay = due.saturating_duration_since(Instant::now());
                    return ctx.set_timer((), delay.max(Duration::from_millis(1)));
                }
                _ => {}
            }
        }
    }
}

impl Node for Endpoint {
    type Message = Vec<u8>;
    type Timer = ();

    fn on_start(&mut self, ctx: &mut Context<'_, Self>) {
        self.on_timer((), ctx);
    }

    fn on_message(&mut self, _: NodeId, datagram: Vec<u8>, ctx: &mut Context<'_, Self>) {
        self.drive(|dtls| dtls.handle_packet(&datagram), ctx);
    }

    fn on_timer(&mut self, (): (), ctx: &mut Context<'_, Self>) {
        self.call(|dtls| dtls.handle_timeout(Instant::now()), ctx);
    }
}

fn obvious(name: &'static str) -> Cluster<Endpoint> {
    let endpoints = Nodes::new("endpoint", 2, Endpoint::new)
        .action(|_, _| Send, Endpoint::send)
        .show_message(|datagram| text(datagram))
        .show(|end| Box::new((end.is_connected, end.sent, end.received.len(), &end.error)));

    Cluster::new(name, endpoints)
        .safeguard("little-early-data", "The client sends all before it has heard the server.")
        .limit("mtu", 8)
        .switch("dtls-1-3")
        .switch("cookie")
        .switch("client-certificate")
        .eventually("connected", |ends| ends.iter().all(|end| end.is_connected))
}

/// Adds that honest peers keep their connection, that datagrams fit the MTU, and progress under
/// load.
fn specified(name: &'static str) -> Cluster<Endpoint> {
    obvious(name)
        .always("no-error", |ends| {
            ends.changed().find_map(|end| end.error.clone()).map_or(Ok(()), Err)
        })
        .always("fits-mtu", |ends| ends.changed().all(|end| end.oversized_datagram.is_none()))
        .grows("received", |end| end.received.len() as u64)
}

fn main() -> ExitCode {
    elara::cli::main(&[&obvious("obvious"), &specified("specified")])
}
