//! Reproduces docs/findings/dimpl.md without elara.

use std::sync::Arc;
use std::time::{Duration, Instant};

use dimpl::{Config, Dtls, DtlsCertificate, Output};

struct End {
    dtls: Dtls,
    is_connected: bool,
}

impl End {
    fn new(is_client: bool, now: Instant) -> Self {
        let signed = rcgen::generate_simple_self_signed(["end".to_owned()]).unwrap();
        let certificate = DtlsCertificate {
            certificate: signed.cert.der().to_vec(),
            private_key: signed.signing_key.serialize_der(),
        };
        let mut dtls = Dtls::new_13(Arc::new(Config::default()), certificate, now);
        dtls.set_active(is_client);
        Self { dtls, is_connected: false }
    }

    /// Takes these datagrams, and returns those that it sends.
    fn exchange(&mut self, datagrams: &[Vec<u8>], now: Instant) -> Vec<Vec<u8>> {
        self.dtls.handle_timeout(now).unwrap();
        let mut sent = self.poll();
        for datagram in datagrams {
            self.dtls.handle_packet(datagram).unwrap();
            sent.extend(self.poll());
        }
        sent
    }

    fn poll(&mut self) -> Vec<Vec<u8>> {
        let mut sent = Vec::new();
        loop {
            match self.dtls.poll_output(&mut [0; 4096]) {
                Output::Packet(datagram) => sent.push(datagram.to_vec()),
                Output::Connected => self.is_connected = true,
                Output::Timeout(_) => return sent,
                _ => {}
            }
        }
    }
}

/// Whether the server connects if the client's last flight is lost once, and this number of
/// application datagrams arrives before its retransmission.
fn server_connects_after(early_datagrams: usize) -> bool {
    let mut now = Instant::now();
    let (mut client, mut server) = (End::new(true, now), End::new(false, now));

    let mut to_server = client.exchange(&[], now);
    while !client.is_connected {
        to_server = client.exchange(&server.exchange(&to_server, now), now);
    }

    to_server.clear();
    for _ in 0..early_datagrams {
        client.dtls.send_application_data(b"data").unwrap();
        to_server.extend(client.poll());
    }
    for _ in 0..100 {
        to_server = client.exchange(&server.exchange(&to_server, now), now);
        now += Duration::from_millis(100);
    }
    server.is_connected
}

#[test]
fn early_data_keeps_the_last_flight_out_of_the_queue() {
    assert!(server_connects_after(20));
    assert!(!server_connects_after(30));
}
