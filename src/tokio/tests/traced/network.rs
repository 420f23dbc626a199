//! TCP and UDP.

use super::*;

#[test]
fn a_writer_waits_for_a_slow_reader_and_can_close_one_direction() {
    async fn send(mut stream: TcpStream, data: &[u8]) -> io::Result<()> {
        let start = Instant::now();
        stream.write_all(data).await?;
        assert!(start.elapsed() > 900 * MILLISECOND, "the buffers are smaller than the data");
        stream.shutdown().await?;
        assert_eq!(stream.read_u64().await?, data.len() as u64);
        Ok(())
    }
    async fn receive(mut stream: TcpStream, data: &[u8]) -> io::Result<()> {
        sleep(1_000 * MILLISECOND).await;
        let mut received = Vec::new();
        stream.read_to_end(&mut received).await?;
        assert!(received == data);
        stream.write_u64(received.len() as u64).await
    }
    let check = async |node: HostContext| {
        let data: Vec<u8> = (0..=250).collect::<Vec<u8>>().repeat(12_000);
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let local = TcpStream::connect(listener.local_addr()?).await?;
        tokio::try_join!(send(local, &data), receive(listener.accept().await?.0, &data))?;
        let remote = connection(&node).await?;
        if node.index() == 0 { send(remote, &data).await } else { receive(remote, &data).await }
    };
    expect_done(&cluster(check).set("network.loss=0.05").set("duration=20s"), 2);
}

#[test]
fn sockets_have_addresses_and_errors() {
    let check = async |node: HostContext| {
        let mut stream = connection(&node).await?;
        let addresses = [stream.local_addr()?.ip(), stream.peer_addr()?.ip()];
        assert!(addresses[0] == node.address() && addresses[1] != node.address());
        stream.write_u16(stream.local_addr()?.port()).await?;
        assert_eq!(stream.read_u16().await?, stream.peer_addr()?.port());
        for address in ["n1:81", "n2:81", "localhost:81"] {
            assert_eq!(kind(TcpStream::connect(address).await), Some(ErrorKind::ConnectionRefused));
        }
        assert_eq!(
            kind(TcpStream::connect("8.8.8.8:80").await),
            Some(ErrorKind::NetworkUnreachable)
        );
        assert!(TcpStream::connect("example.org:80").await.is_err());
        let first = TcpListener::bind("0.0.0.0:82").await?;
        assert_eq!(kind(TcpListener::bind("0.0.0.0:82").await), Some(ErrorKind::AddrInUse));
        drop(first);
        TcpListener::bind("0.0.0.0:82").await.map(drop)
    };
    expect_done(&cluster(check), 2);
}

#[test]
fn a_restarted_peer_resets_the_connection() {
    let check = async |node: HostContext| {
        let mut stream = connection(&node).await?;
        if node.index() == 0 {
            pending::<()>().await;
        }
        sleep(2_000 * MILLISECOND).await;
        stream.write_u8(1).await?;
        assert_eq!(kind(stream.read_u8().await), Some(ErrorKind::ConnectionReset));
        Ok(())
    };
    // After a crash, the reset would come before the write.
    let fault = r#"faults=[{"at":"1s","power-failure":"n1","restart":"0.1s"}]"#;
    expect_done(&cluster(check).set(fault), 1);
}

#[test]
fn a_response_is_sent_though_the_request_is_not_read_to_its_end() {
    let check = async |node: HostContext| {
        let mut stream = connection(&node).await?;
        if node.index() == 0 {
            stream.read_u8().await?;
            return stream.write_u8(7).await;
        }
        stream.write_all(b"too long").await?;
        assert_eq!(stream.read_u8().await?, 7);
        Ok(())
    };
    expect_done(&cluster(check).set("network.ordered=true"), 2);
}

#[test]
fn duplicated_and_late_segments_deliver_each_request_once() {
    let check = async |node: HostContext| {
        if node.index() == 1 {
            sleep(50 * MILLISECOND).await;
            for number in 0..200 {
                let mut stream = TcpStream::connect("n1:80").await?;
                stream.write_u8(number).await?;
                assert_eq!(stream.read_u8().await?, number);
            }
            return Ok(());
        }
        let listener = TcpListener::bind("0.0.0.0:80").await?;
        let mut next = 0;
        while let Ok(accepted) = timeout(2_000 * MILLISECOND, listener.accept()).await {
            let mut stream = accepted?.0;
            if let Ok(Ok(number)) = timeout(300 * MILLISECOND, stream.read_u8()).await {
                assert_eq!(number, next);
                next += 1;
                stream.write_u8(number).await?;
            }
        }
        Ok(())
    };
    let network = r#"network={"delay":{"exponential":"5ms"},"duplication":0.9}"#;
    expect_done(&cluster(check).set(network).set("duration=20s"), 2);
}

#[test]
fn datagrams_carry_their_sender() {
    let check = async |node: HostContext| {
        let socket = UdpSocket::bind("0.0.0.0:9").await?;
        sleep(50 * MILLISECOND).await;
        for address in node.nodes() {
            socket.send_to(node.address().to_string().as_bytes(), (address, 9)).await?;
        }
        let mut bytes = [0; 100];
        for _ in 0..node.nodes().len() {
            let (count, from) = socket.recv_from(&mut bytes).await?;
            assert_eq!((&bytes[..count], from.port()), (from.ip().to_string().as_bytes(), 9));
        }
        assert!(timeout(100 * MILLISECOND, socket.recv(&mut bytes)).await.is_err());
        Ok(())
    };
    expect_done(&cluster(check), 2);
}

#[test]
fn blocking_sockets_block_one_thread() {
    let check = async |node: HostContext| {
        let listener = std::net::TcpListener::bind("0.0.0.0:80")?;
        let server = thread::spawn(move || {
            let mut stream = listener.accept()?.0;
            thread::sleep(300 * MILLISECOND);
            stream.write_all(b"late")
        });
        thread::sleep(50 * MILLISECOND);
        let mut stream = std::net::TcpStream::connect((format!("n{}", 2 - node.index()), 80))?;
        stream.set_read_timeout(Some(200 * MILLISECOND))?;
        assert_eq!(kind(stream.read(&mut [0])), Some(ErrorKind::WouldBlock));
        assert_eq!(io::read_to_string(stream)?, "late");

        let (reader, _writer) = UnixStream::pair()?;
        let copy = reader.try_clone()?;
        let blocked = thread::spawn(move || io::read_to_string(copy));
        thread::sleep(MILLISECOND);
        reader.shutdown(std::net::Shutdown::Read)?;
        assert_eq!(blocked.join().expect("it does not panic")?, "");
        server.join().expect("it does not panic")
    };
    expect_done(&cluster(check), 2);
}
