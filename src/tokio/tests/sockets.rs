//! The sockets of a node in process: they have the results of Linux, or refuse the call.

use std::net::Shutdown;

use socket2::{Domain, SockRef, Socket, Type};
use tokio::net::{TcpListener, UdpSocket};

use crate::common::{expect_failure, scripted};
use crate::differential::{Host, Types, expect_as_on_linux, expect_sequences};
use crate::socket_calls::{Sockets, known_sequences};

fn expect_results_of_linux(types: Types) {
    expect_sequences::<Sockets>(Host::InProcess(types), &known_sequences());
    expect_as_on_linux::<Sockets>(Host::InProcess(types), effort::sample_size(200, 10_000));
}

#[test]
fn calls_with_the_types_of_tokio_have_the_results_of_linux() {
    expect_results_of_linux(Types::Theirs);
}

#[test]
fn calls_with_our_types_have_the_results_of_linux() {
    expect_results_of_linux(Types::Ours);
}

#[test]
fn two_sockets_that_would_share_a_port_are_refused() {
    for style in [Type::STREAM, Type::DGRAM] {
        let cluster = scripted(async move |_| {
            let sockets = [(); 2].map(|()| Socket::new(Domain::IPV4, style, None).unwrap());
            for socket in &sockets {
                socket.set_reuse_address(true)?;
                socket.bind(&std::net::SocketAddr::from(([0, 0, 0, 0], 80)).into())?;
            }
            Ok(())
        });
        expect_failure(&cluster, &["a port that SO_REUSEADDR shares", "`Cluster::traced`"]);
    }
}

#[test]
fn the_shutdown_of_a_listener_or_a_udp_socket_is_refused() {
    let listener = scripted(async |_| {
        Ok(SockRef::from(&TcpListener::bind("0.0.0.0:80").await?).shutdown(Shutdown::Both)?)
    });
    expect_failure(&listener, &["shutdown(a listener)", "`Cluster::traced`"]);

    let udp = scripted(async |_| {
        Ok(SockRef::from(&UdpSocket::bind("0.0.0.0:80").await?).shutdown(Shutdown::Both)?)
    });
    expect_failure(&udp, &["shutdown(a UDP socket)", "`Cluster::traced`"]);
}
