//! The cases. The module around this one chooses the types.

use std::io::{ErrorKind, IoSlice, Result, SeekFrom, Write};
use std::net::SocketAddr;
use std::os::fd::AsFd;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use tokio::io::{AsyncReadExt, AsyncSeekExt, AsyncWriteExt, Interest};
use tokio::time::{sleep, timeout};

use super::fs::{self, File};
use super::net::{TcpListener, TcpStream, UdpSocket, lookup_host};
use crate::common::{MILLISECOND, SECOND};

fn kind<T>(result: Result<T>) -> Option<ErrorKind> {
    result.err().map(|error| error.kind())
}

async fn pair() -> Result<(TcpStream, TcpStream)> {
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let client = tokio::spawn(TcpStream::connect(listener.local_addr()?)).await??;
    let (server, peer) = listener.accept().await?;
    assert_eq!([peer, server.peer_addr()?], [client.local_addr()?; 2]);
    assert_eq!([server.local_addr()?, client.peer_addr()?], [listener.local_addr()?; 2]);
    Ok((client, server))
}

pub async fn a_stream_carries_bytes_until_its_end(_: &Path) -> Result<()> {
    let (mut client, mut server) = pair().await?;
    assert!(!client.nodelay()?);
    client.set_nodelay(true)?;
    assert!(client.nodelay()? && client.take_error()?.is_none());
    assert_eq!(kind(server.try_read(&mut [0])), Some(ErrorKind::WouldBlock));
    client.writable().await?;
    assert_eq!(client.try_write(b"hello")?, 5);
    client.shutdown().await?;
    assert_eq!(kind(client.write(b"!").await), Some(ErrorKind::BrokenPipe));

    let (mut start, mut all) = ([0; 2], String::new());
    assert_eq!(server.peek(&mut start).await?, 2);
    server.read_to_string(&mut all).await?;
    assert_eq!((&start, &*all), (b"he", "hello"));
    server.write_u8(7).await?;
    assert_eq!(client.read_u8().await?, 7);
    Ok(())
}

pub async fn halves_work_at_the_same_time(_: &Path) -> Result<()> {
    let (client, mut server) = pair().await?;
    tokio::spawn(async move {
        let (mut reader, mut writer) = server.split();
        tokio::io::copy(&mut reader, &mut writer).await
    });
    let (mut reader, mut writer) = client.into_split();
    assert_eq!(reader.peer_addr()?, writer.as_ref().peer_addr()?);
    let (sent, mut echo) = (b"0123456".repeat(1 << 20), Vec::new());
    let copy = sent.clone();
    tokio::spawn(async move { writer.write_all(&copy).await });
    reader.read_to_end(&mut echo).await?;
    assert!(echo == sent);
    Ok(())
}

pub async fn a_writer_waits_for_a_reader_that_is_behind(_: &Path) -> Result<()> {
    let (mut client, mut server) = pair().await?;
    let (block, mut written) = (vec![0; 1 << 16], 0);
    while let Ok(count) = timeout(100 * MILLISECOND, client.write(&block)).await {
        written += count?;
        assert!(written < 256 << 20, "the buffers have no limit");
    }
    server.read_exact(&mut vec![0; written]).await?;
    client.write_all(&block).await
}

pub async fn closing_with_unread_bytes_resets_the_connection(_: &Path) -> Result<()> {
    let (mut client, server) = pair().await?;
    client.write_u8(1).await?;
    server.readable().await?;
    drop(server);
    assert_eq!(kind(client.read_u8().await), Some(ErrorKind::ConnectionReset));
    assert_eq!(client.read(&mut [0]).await?, 0);
    assert_eq!(kind(client.write_u8(2).await), Some(ErrorKind::BrokenPipe));
    Ok(())
}

pub async fn writing_to_a_closed_stream_fails_in_the_end(_: &Path) -> Result<()> {
    let (mut client, _) = pair().await?;
    assert_eq!(client.read(&mut [0]).await?, 0);
    client.write_u8(1).await?;
    loop {
        if let Some(error) = kind(client.write_u8(2).await) {
            assert_eq!(error, ErrorKind::BrokenPipe);
            return Ok(());
        }
    }
}

pub async fn a_dropped_listener_resets_its_backlog_and_refuses_more(_: &Path) -> Result<()> {
    // No other test uses this address, so none can take the port.
    let listener = TcpListener::bind("127.0.0.2:0").await?;
    let address = listener.local_addr()?;
    let mut waiting = TcpStream::connect(address).await?;
    drop(listener);
    assert_eq!(kind(waiting.read_u8().await), Some(ErrorKind::ConnectionReset));
    assert_eq!(kind(TcpStream::connect(address).await), Some(ErrorKind::ConnectionRefused));
    Ok(())
}

pub async fn an_address_has_one_listener(_: &Path) -> Result<()> {
    let listener = TcpListener::bind("127.0.0.3:0").await?;
    let port = listener.local_addr()?.port();
    for ip in ["127.0.0.3", "0.0.0.0"] {
        assert_eq!(kind(TcpListener::bind((ip, port)).await), Some(ErrorKind::AddrInUse));
    }
    assert_eq!(kind(TcpListener::bind("203.0.113.9:0").await), Some(ErrorKind::AddrNotAvailable));
    TcpListener::bind(("127.0.0.4", port)).await.map(drop)
}

pub async fn names_and_addresses_are_looked_up(_: &Path) -> Result<()> {
    let address = SocketAddr::from(([127, 0, 0, 1], 80));
    assert!(lookup_host("localhost:80").await?.any(|found| found == address));
    assert!(lookup_host(("127.0.0.1".to_owned(), 80)).await?.eq([address]));
    assert!(lookup_host(&[address; 2][..]).await?.eq([address; 2]));
    for invalid in ["localhost", "localhost:http"] {
        assert_eq!(kind(lookup_host(invalid).await), Some(ErrorKind::InvalidInput));
    }
    assert_eq!(kind(TcpStream::connect(&[address; 0][..]).await), Some(ErrorKind::InvalidInput));
    Ok(())
}

pub async fn datagrams_keep_their_bounds(_: &Path) -> Result<()> {
    let (one, other) =
        (UdpSocket::bind("127.0.0.1:0").await?, UdpSocket::bind("127.0.0.1:0").await?);
    let (from, to, mut buffer) = (one.local_addr()?, other.local_addr()?, [0; 4]);
    assert_eq!(kind(UdpSocket::bind(to).await), Some(ErrorKind::AddrInUse));
    assert_eq!(kind(other.try_recv_from(&mut buffer)), Some(ErrorKind::WouldBlock));
    assert!(one.send_to(&vec![0; 65_508], to).await.is_err());
    for (sent, kept) in [("too long", 4), ("", 0), ("ab", 2)] {
        assert_eq!(one.send_to(sent.as_bytes(), to).await?, sent.len());
        assert_eq!(other.peek_from(&mut buffer).await?, (kept, from));
        assert_eq!(other.recv_from(&mut buffer).await?, (kept, from));
        assert_eq!(buffer[..kept], sent.as_bytes()[..kept]);
    }
    Ok(())
}

pub async fn a_connected_udp_socket_has_one_peer(_: &Path) -> Result<()> {
    let bind = async || UdpSocket::bind("127.0.0.5:0").await;
    let (socket, peer, stranger) = (bind().await?, bind().await?, bind().await?);
    assert_eq!(kind(socket.peer_addr()), Some(ErrorKind::NotConnected));
    socket.connect(peer.local_addr()?).await?;
    stranger.send_to(b"stranger", socket.local_addr()?).await?;
    peer.send_to(b"peer", socket.local_addr()?).await?;
    assert_eq!(socket.recv(&mut [0; 9]).await?, 4);
    drop(peer);
    while socket.send(b"gone").await.inspect_err(is_refusal).is_ok() {
        sleep(MILLISECOND).await;
    }
    Ok(())
}

fn is_refusal(error: &std::io::Error) {
    assert_eq!(error.kind(), ErrorKind::ConnectionRefused);
}

pub async fn clones_of_a_file_share_their_position(folder: &Path) -> Result<()> {
    let mut file = tokio::spawn(File::create_new(folder.join("log"))).await??;
    file.write_all(b"abc").await?;
    file.sync_data().await?;
    File::open(folder).await?.sync_all().await?;
    file.try_clone().await?.seek(SeekFrom::Current(-2)).await?;
    assert_eq!(file.read_u8().await?, b'b');
    Ok(())
}

pub async fn a_write_completes_though_its_file_is_dropped(folder: &Path) -> Result<()> {
    File::create(folder.join("log")).await?.write_all(b"late").await?;
    while fs::read_to_string(folder.join("./log")).await? != "late" {}
    Ok(())
}

pub async fn blocking_work_returns_its_result(_: &Path) -> Result<()> {
    assert_eq!(super::task::spawn_blocking(|| 6 * 7).await?, 42);
    Ok(())
}

pub async fn blocking_work_sends_to_tasks_and_waits_for_them(_: &Path) -> Result<()> {
    let (sender, mut receiver) = tokio::sync::mpsc::channel(1);
    let runtime = tokio::runtime::Handle::current();
    let work = super::task::spawn_blocking(move || {
        for number in 0..3 {
            sender.blocking_send(number).unwrap();
        }
        runtime.block_on(async { sleep(5 * MILLISECOND).await });
        std::thread::sleep(5 * MILLISECOND);
    });

    let start = tokio::time::Instant::now();
    for number in [Some(0), Some(1), Some(2), None] {
        assert_eq!(receiver.recv().await, number);
    }
    assert!(start.elapsed() >= 10 * MILLISECOND);
    Ok(work.await?)
}

pub async fn a_stream_has_no_peer_after_a_reset(_: &Path) -> Result<()> {
    let (mut client, server) = pair().await?;
    client.write_u8(1).await?;
    server.readable().await?;
    drop(server);
    assert_eq!(kind(client.read_u8().await), Some(ErrorKind::ConnectionReset));
    assert_eq!(kind(client.peer_addr()), Some(ErrorKind::NotConnected));
    client.local_addr()?;
    client.shutdown().await
}

pub async fn sockets_have_descriptors_and_all_methods(_: &Path) -> Result<()> {
    let (client, server) = pair().await?;
    let (reader, writer) = client.into_split();
    let mut client = TcpStream::from_std(reader.reunite(writer).unwrap().into_std()?)?;
    client.write_all(b"ab").await?;
    let mut bytes = Vec::new();
    assert!(server.ready(Interest::READABLE).await?.is_readable());
    assert_eq!(server.try_read_buf(&mut bytes)?, 2);

    socket2::SockRef::from(&server).set_linger(Some(std::time::Duration::ZERO))?;
    drop(server);
    assert_eq!(kind(client.read_u8().await), Some(ErrorKind::ConnectionReset));

    let socket = UdpSocket::bind("127.0.0.1:0").await?;
    socket.send_to(b"c", socket.local_addr()?).await?;
    assert_eq!(socket.recv_buf_from(&mut bytes).await?, (1, socket.local_addr()?));
    assert_eq!(bytes, b"abc");
    Ok(())
}

pub async fn a_burst_of_large_datagrams_overflows_the_buffer(_: &Path) -> Result<()> {
    let (sender, receiver) =
        (UdpSocket::bind("127.0.0.1:0").await?, UdpSocket::bind("127.0.0.1:0").await?);
    for _ in 0..2_000 {
        sender.send_to(&[0; 8_192], receiver.local_addr()?).await?;
    }
    receiver.readable().await?;
    let kept = std::iter::from_fn(|| receiver.try_recv_from(&mut [0]).ok()).count();
    assert!((1..2_000).contains(&kept), "{kept}");
    Ok(())
}

pub async fn a_directory_is_synced_after_its_rename(folder: &Path) -> Result<()> {
    fs::create_dir_all(folder.join("all/new")).await?;
    let directory = File::open(folder.join("all/new")).await?;
    fs::rename(folder.join("all/new"), folder.join("all/done")).await?;
    directory.sync_all().await?;
    assert!(directory.metadata().await?.is_dir());
    fs::remove_dir(folder.join("all/done")).await?;
    directory.sync_all().await
}

pub async fn errors_of_files_have_their_numbers(folder: &Path) -> Result<()> {
    let number = |result: Result<()>| result.unwrap_err().raw_os_error();
    assert_eq!(number(fs::remove_file(folder.join("missing")).await), Some(2));
    assert_eq!(number(fs::write(folder, "").await), Some(21));
    assert_eq!(number(fs::write(folder.join("k".repeat(256)), "").await), Some(36));
    fs::write(folder.join("k".repeat(255)), "").await
}

pub async fn an_entry_keeps_its_type_after_its_removal(folder: &Path) -> Result<()> {
    fs::write(folder.join("old"), "").await?;
    let entry = fs::read_dir(folder).await?.next_entry().await?.unwrap();
    fs::remove_file(entry.path()).await?;
    assert!(entry.file_type().await?.is_file());
    Ok(())
}

pub async fn a_file_has_a_mode_a_time_and_a_descriptor(folder: &Path) -> Result<()> {
    let path = folder.join("key");
    File::options().write(true).create_new(true).mode(0o600).open(&path).await?;
    let mut file = File::options().append(true).open(&path).await?;
    assert_eq!(file.metadata().await?.permissions().mode() & 0o777, 0o600);
    file.set_permissions(PermissionsExt::from_mode(0o640)).await?;

    file.write_all(b"a").await?;
    file.flush().await?;
    std::fs::File::from(file.as_fd().try_clone_to_owned()?).write_all(b"b")?;
    file.write_all(b"c").await?;
    let mut file = file.into_std().await;
    file.write_all(b"d")?;
    File::from_std(file).sync_all().await?;
    assert_eq!(fs::read(&path).await?, b"abcd");

    let found = fs::metadata(&path).await?;
    assert!(found.modified()?.elapsed().unwrap() < 60 * SECOND && !found.file_type().is_symlink());
    assert_eq!(found.permissions().mode() & 0o777, 0o640);
    Ok(())
}

pub async fn a_vectored_write_takes_all_parts_that_fit(folder: &Path) -> Result<()> {
    let parts = [IoSlice::new(b"head"), IoSlice::new(b"body")];
    let mut file = File::create(folder.join("log")).await?;
    assert_eq!(file.write_vectored(&parts).await?, 8);
    file.set_max_buf_size(6);
    assert_eq!(file.write_vectored(&parts).await?, 6);
    file.flush().await?;
    assert_eq!(fs::read(folder.join("log")).await?, b"headbodyheadbo");
    Ok(())
}
