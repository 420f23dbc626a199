//! Small services that check what they see of their machine. Most run both traced and in elara's process.
//!
//! A traced service uses the real kernel for its files, pipes and `epoll`. So these tests also compare the emulation with Linux.

#![allow(
    clippy::disallowed_types,
    clippy::disallowed_methods,
    reason = "services use clocks, hash maps and threads"
)]

use std::collections::HashSet;
use std::fs::{self, File};
use std::future::pending;
use std::hint::black_box;
use std::io::{self, ErrorKind, Read, Seek, SeekFrom, Write};
use std::os::unix::fs::FileExt;
use std::os::unix::net::UnixStream;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::sync::{Arc, Condvar, Mutex};
use std::thread;
use std::time::{Duration, Instant, SystemTime};

use elara::run::options::RunOptions;
use elara::run::report::RunReport;
use elara::run::run_on;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream, UdpSocket};
use tokio::time::{sleep, timeout};

use crate::{Cluster, Node, Value, service};

const MILLISECOND: Duration = Duration::from_millis(1);

/// Two nodes without faults. Each executes `check`, and then reaches the mark `done`.
fn cluster(check: impl AsyncFnOnce(Node) -> io::Result<()>) -> Cluster {
    let serve = async |node| {
        check(node).await?;
        elara_claims::mark("done");
        pending::<io::Result<()>>().await
    };
    let cluster = service(serve).client(&["read"], async |_, _| Value::Nil).nodes(2);
    cluster.set("nemesis=[]").set("duration=5s").set("quiet=1s").set("workload.think=1s")
}

fn run(cluster: &Cluster, seed: u64) -> RunReport {
    let options = RunOptions { seed: Some(seed), ..RunOptions::default() };
    run_on(cluster, &cluster.scenario(), &options).expect("the scenario is valid")
}

fn both_ways(cluster: Cluster) -> [Cluster; 2] {
    [cluster.clone(), cluster.in_process()]
}

/// Expects that `count` starts of nodes pass their check, and that the run can be repeated.
fn expect_done(cluster: Cluster, count: u64) {
    for cluster in both_ways(cluster) {
        let first = run(&cluster, 1);
        assert!(first.violations.is_empty(), "in process: {}\n{first}", cluster.is_in_process);
        assert_eq!(
            first.coverage.get("done"),
            Some(&count),
            "in process: {}\n{first}",
            cluster.is_in_process
        );
        assert_eq!(run(&cluster, 1).digest, first.digest, "in process: {}", cluster.is_in_process);
    }
}

fn expect_end(cluster: &Cluster, reason: &str) {
    let run = run(cluster, 1);
    assert!(
        run.violations.iter().any(|it| it.message.contains(reason)),
        "in process: {}\n{run}",
        cluster.is_in_process
    );
}

fn kind<T>(result: io::Result<T>) -> Option<ErrorKind> {
    result.err().map(|error| error.kind())
}

/// Connects the second node to the first, and returns the end of this node.
async fn connection(node: Node) -> io::Result<TcpStream> {
    if node.index == 0 {
        return Ok(TcpListener::bind("0.0.0.0:80").await?.accept().await?.0);
    }
    sleep(50 * MILLISECOND).await;
    TcpStream::connect("n1:80").await
}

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
    let check = async |node: Node| {
        let data: Vec<u8> = (0..=250).collect::<Vec<u8>>().repeat(12_000);
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let local = TcpStream::connect(listener.local_addr()?).await?;
        tokio::try_join!(send(local, &data), receive(listener.accept().await?.0, &data))?;
        let remote = connection(node).await?;
        if node.index == 0 { send(remote, &data).await } else { receive(remote, &data).await }
    };
    expect_done(cluster(check).set("network.loss=0.05").set("duration=20s"), 2);
}

#[test]
fn sockets_have_addresses_and_errors() {
    let check = async |node: Node| {
        let mut stream = connection(node).await?;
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
    expect_done(cluster(check), 2);
}

#[test]
fn a_restarted_peer_resets_the_connection() {
    let check = async |node: Node| {
        let mut stream = connection(node).await?;
        if node.index == 0 {
            pending::<()>().await;
        }
        sleep(2_000 * MILLISECOND).await;
        stream.write_u8(1).await?;
        assert_eq!(kind(stream.read_u8().await), Some(ErrorKind::ConnectionReset));
        Ok(())
    };
    expect_done(cluster(check).set(r#"faults=[{"at":"1s","crash":"n1","restart":"0.1s"}]"#), 1);
}

#[test]
fn a_response_is_sent_though_the_request_is_not_read_to_its_end() {
    let check = async |node: Node| {
        let mut stream = connection(node).await?;
        if node.index == 0 {
            stream.read_u8().await?;
            return stream.write_u8(7).await;
        }
        stream.write_all(b"too long").await?;
        assert_eq!(stream.read_u8().await?, 7);
        Ok(())
    };
    expect_done(cluster(check).set("network.ordered=true"), 2);
}

#[test]
fn duplicated_and_late_segments_deliver_each_request_once() {
    let check = async |node: Node| {
        if node.index == 1 {
            sleep(50 * MILLISECOND).await;
            for number in 0..200 {
                let mut stream = TcpStream::connect("n1:80").await?;
                stream.write_u8(number).await?;
                assert_eq!(stream.read_u8().await?, number);
            }
            return Ok(());
        }
        let listener = TcpListener::bind("0.0.0.0:80").await?;
        tokio::spawn(async move {
            let mut next = 0;
            while let Ok((mut stream, _)) = listener.accept().await {
                if let Ok(Ok(number)) = timeout(300 * MILLISECOND, stream.read_u8()).await {
                    assert_eq!(number, std::mem::replace(&mut next, number + 1));
                    assert!(stream.write_u8(number).await.is_ok());
                }
            }
        });
        Ok(())
    };
    let network = r#"network={"delay":{"exponential":"5ms"},"duplication":0.9}"#;
    expect_done(cluster(check).set(network).set("duration=20s"), 2);
}

#[test]
fn datagrams_carry_their_sender() {
    let check = async |node: Node| {
        let socket = UdpSocket::bind("0.0.0.0:9").await?;
        sleep(50 * MILLISECOND).await;
        for address in node.addresses() {
            socket.send_to(node.address().to_string().as_bytes(), (address, 9)).await?;
        }
        let mut bytes = [0; 100];
        for _ in 0..node.nodes {
            let (count, from) = socket.recv_from(&mut bytes).await?;
            assert_eq!((&bytes[..count], from.port()), (from.ip().to_string().as_bytes(), 9));
        }
        assert!(timeout(100 * MILLISECOND, socket.recv(&mut bytes)).await.is_err());
        Ok(())
    };
    expect_done(cluster(check), 2);
}

#[test]
fn blocking_sockets_block_one_thread() {
    let check = async |node: Node| {
        let listener = std::net::TcpListener::bind("0.0.0.0:80")?;
        let server = thread::spawn(move || {
            let mut stream = listener.accept()?.0;
            thread::sleep(300 * MILLISECOND);
            stream.write_all(b"late")
        });
        thread::sleep(50 * MILLISECOND);
        let mut stream = std::net::TcpStream::connect((format!("n{}", 2 - node.index), 80))?;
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
    expect_done(cluster(check), 2);
}

#[test]
fn files_behave_as_on_linux() {
    let check = async |_| {
        fs::create_dir_all("a/b")?;
        let mut file = File::options().read(true).write(true).create_new(true).open("a/b/file")?;
        file.write_all(b"hello")?;
        file.write_all_at(b"!", 7)?;
        assert_eq!(
            (file.stream_position()?, fs::read("a/./b/../b/file")?),
            (5, b"hello\0\0!".to_vec())
        );
        file.set_len(4)?;
        File::options().append(true).open("a/b/file")?.write_all(b"p")?;
        assert_eq!(file.seek(SeekFrom::End(-2))?, 3);
        fs::rename("a", "c")?;
        assert_eq!(fs::copy("c/b/file", "c/copy")?, 5);
        assert_eq!(tokio::fs::read(fs::canonicalize("c/copy")?).await?, b"hellp");
        let entries = fs::read_dir("c")?.flatten().map(|it| (it.file_name(), it.path().is_dir()));
        assert_eq!(
            entries.collect::<HashSet<_>>(),
            [("b".into(), true), ("copy".into(), false)].into()
        );

        assert_eq!(kind(File::open("a/b/file")), Some(ErrorKind::NotFound));
        assert_eq!(kind(File::create("a/file")), Some(ErrorKind::NotFound));
        assert_eq!(kind(File::create_new("c/copy")), Some(ErrorKind::AlreadyExists));
        assert_eq!(kind(File::create("c")), Some(ErrorKind::IsADirectory));
        assert_eq!(kind(fs::create_dir("c")), Some(ErrorKind::AlreadyExists));
        assert_eq!(kind(fs::remove_dir("c")), Some(ErrorKind::DirectoryNotEmpty));
        assert_eq!(kind(fs::remove_file("c")), Some(ErrorKind::IsADirectory));
        assert_eq!(kind(fs::rename("c/copy", "c/b")), Some(ErrorKind::IsADirectory));
        assert_eq!(kind(fs::rename("c/b", "c")), Some(ErrorKind::DirectoryNotEmpty));
        assert!(File::open("c/copy")?.write(b"x").is_err());

        // A removed file lives as long as it is open.
        fs::remove_dir_all("c")?;
        assert_eq!((io::read_to_string(&file)?, fs::read_dir(".")?.count()), ("lp".to_owned(), 0));
        file.sync_all()
    };
    expect_done(cluster(check), 2);
}

#[test]
#[allow(clippy::incompatible_msrv, reason = "only this test locks a file")]
fn a_lock_excludes_other_descriptors() {
    let check = async |_| {
        let (first, second) = (File::create("lock")?, File::open("lock")?);
        first.lock()?;
        assert!(second.try_lock_shared().is_err());
        drop(first);
        second.lock_shared()?;
        File::open("lock")?.lock_shared()
    };
    expect_done(cluster(check), 2);
}

#[test]
fn real_files_cannot_be_changed() {
    let check = async |_| {
        let real = std::env::current_exe()?;
        assert_eq!(File::open(&real)?.read(&mut [0])?, 1);
        assert_eq!(
            kind(File::create(real.with_extension("new"))),
            Some(ErrorKind::PermissionDenied)
        );
        assert_eq!(kind(fs::create_dir("../new")), Some(ErrorKind::PermissionDenied));
        Ok(())
    };
    expect_done(cluster(check), 2);
}

#[test]
fn only_synced_files_survive_a_power_failure() {
    static STARTS: AtomicU32 = AtomicU32::new(0);
    let check = async |_| {
        assert_eq!(STARTS.fetch_add(1, Ordering::Relaxed), 0, "each start has its own statics");
        if fs::exists("synced")? {
            assert!(fs::read("synced")? == b"1" && fs::read("unsynced")? != b"2");
            assert!(!fs::exists("unnamed")? && fs::exists("new/named")?);
            return Ok(());
        }
        fs::write("synced", "1")?;
        fs::write("unsynced", "2")?;
        File::open("synced")?.sync_data()?;
        fs::create_dir("old")?;
        let renamed = File::open("old")?;
        fs::rename("old", "new")?;
        File::open(".")?.sync_all()?;
        File::create("new/named")?;
        renamed.sync_all()?;
        File::create("unnamed")?.sync_all()?;
        pending().await
    };
    let failure = r#"faults=[{"at":"1s","power-failure":"all","restart":"0.1s"}]"#;
    expect_done(cluster(check).set(failure).set("disk.survival=0"), 2);
}

#[test]
fn a_full_disk_fails_a_write_until_a_file_is_removed() {
    let check = async |_| {
        assert_eq!(kind(fs::write("large", vec![1; 2 << 20])), Some(ErrorKind::StorageFull));
        fs::remove_file("large")?;
        fs::write("small", vec![1; 1 << 19])
    };
    expect_done(cluster(check).set("disk.capacity=1048576"), 2);
}

#[test]
fn all_clocks_are_virtual() {
    let check = async |_| {
        let (start, wall) = (Instant::now(), SystemTime::now());
        thread::sleep(1_000 * MILLISECOND);
        sleep(1_000 * MILLISECOND).await;
        let lock = Mutex::new(());
        drop(Condvar::new().wait_timeout(lock.lock().expect("it is new"), 1_000 * MILLISECOND));
        // A thread that waits for the clock in a loop lets time pass.
        while start.elapsed() < 4_000 * MILLISECOND {}
        for passed in [start.elapsed(), wall.elapsed().expect("the clock has no fault")] {
            assert!((4_000..4_010).contains(&passed.as_millis()), "{passed:?}");
        }
        Ok(())
    };
    expect_done(cluster(check), 2);
}

#[test]
fn timers_fire_on_a_fast_clock() {
    let check = async |node: Node| {
        if node.index == 1 {
            return pending().await;
        }
        (0..100).for_each(|_| thread::sleep(MILLISECOND));
        // The other node is down, so the request is retransmitted.
        assert!(timeout(3_000 * MILLISECOND, TcpStream::connect("n2:80")).await.is_err());
        Ok(())
    };
    let faults = r#"faults=[{"at":"0s","clock":{"nodes":"n1","drift-ppm":70001}},{"at":"0s","power-failure":"n2"}]"#;
    expect_done(cluster(check).set(faults), 1);
}

#[test]
fn threads_that_poll_in_a_loop_let_time_pass() {
    let check = async |_| {
        static IS_OVER: AtomicBool = AtomicBool::new(false);
        let poll = || {
            let (mut empty, _other) = UnixStream::pair()?;
            empty.set_nonblocking(true)?;
            while !IS_OVER.load(Ordering::Relaxed) && empty.read(&mut [0]).is_err() {
                UnixStream::pair()?;
            }
            io::Result::Ok(())
        };
        let threads = [thread::spawn(poll), thread::spawn(poll)];
        sleep(50 * MILLISECOND).await;
        IS_OVER.store(true, Ordering::Relaxed);
        threads.into_iter().try_for_each(|thread| thread.join().expect("it does not panic"))
    };
    expect_done(cluster(check).nodes(1), 1);
}

#[test]
fn the_seed_decides_the_order_of_threads_and_hash_maps() {
    let check = async |_| {
        let order = Arc::new(Mutex::new(Vec::new()));
        let shared = Arc::clone(&order);
        let threads = tokio::task::spawn_blocking(move || {
            let runtime =
                tokio::runtime::Builder::new_multi_thread().worker_threads(3).enable_all().build();
            let runtime = runtime.expect("it starts");
            let push = |number: u32| shared.lock().expect("no thread panics").push(number);
            thread::scope(|scope| {
                for number in 0..6 {
                    let task = runtime.spawn(async move { sleep(MILLISECOND).await });
                    let (runtime, push) = (&runtime, &push);
                    scope.spawn(move || runtime.block_on(task).map(|()| push(number)));
                }
            });
        });
        threads.await?;
        elara_claims::mark(&format!("threads {:?}", order.lock().expect("no thread panics")));
        elara_claims::mark(&format!("set {:?}", (0..20).collect::<HashSet<u32>>()));
        Ok(())
    };
    let cluster = cluster(check).nodes(1);
    expect_done(cluster.clone(), 1);
    for cluster in both_ways(cluster) {
        let marks = (1..=3).flat_map(|seed| run(&cluster, seed).coverage.into_keys());
        let marks: HashSet<String> = marks.collect();
        for kind in ["threads", "set"] {
            assert!(marks.iter().filter(|mark| mark.starts_with(kind)).count() > 1, "{marks:?}");
        }
    }
}

#[test]
fn a_panic_is_reported_with_its_message() {
    for cluster in both_ways(cluster(async |_| panic!("the log is damaged"))) {
        expect_end(&cluster, "the log is damaged");
    }
}

#[test]
fn an_abort_ends_only_the_node() {
    for cluster in both_ways(cluster(async |_| std::process::abort())) {
        expect_end(&cluster, "SIGABRT ended it");
    }
}

#[cfg(target_arch = "x86_64")]
mod in_process {
    use elara::run::repeat::difference;

    use super::*;

    #[test]
    fn a_stack_overflow_ends_only_the_node() {
        fn recurse(depth: u64) -> u64 {
            if black_box(depth) == u64::MAX { 0 } else { black_box(recurse(depth + 1)) }
        }
        let check = async |_| Err(io::Error::other(recurse(0).to_string()));
        expect_end(&cluster(check).in_process(), "SIGSEGV ended it");
    }

    #[test]
    fn an_endless_loop_ends_the_node() {
        let check = async |_| {
            while black_box(true) {}
            Ok(())
        };
        expect_end(&cluster(check).nodes(1).in_process(), "without a system call");
    }

    #[test]
    fn an_unsupported_call_is_named() {
        let check = async |_| std::process::Command::new("/bin/true").status().map(drop);
        let advice = "`clone` to start a program: run the service without `in_process`";
        expect_end(&cluster(check).in_process(), advice);
    }

    #[test]
    fn a_service_that_depends_on_its_addresses_is_reported() {
        let check =
            async |node: Node| connection(node).await?.write_u64(&raw const node as u64).await;
        let cluster = cluster(check).in_process();
        let options = RunOptions { keep_trace: true, ..RunOptions::default() };
        let found = difference(&[], || run_on(&cluster, &cluster.scenario(), &options));
        let found = found.expect("the scenario is valid").expect("the runs differ");
        assert!(
            found.contains("calls sendto(") && found.contains("without `in_process`"),
            "{found}"
        );
    }
}
