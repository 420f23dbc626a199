//! Nothing in a run changes the real machine: neither what the test has opened, nor its threads,
//! nor code between turns. The sandbox's own tests cover raw system calls.

use std::cell::OnceCell;
use std::io::Write;
use std::net::UdpSocket;
use std::os::unix::process::CommandExt;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::{Arc, OnceLock, mpsc};
use std::{fmt, fs, io, thread};

use temp_dir::TempDir;

use crate::common::{MILLISECOND, expect_failure, restarted, scripted};

/// Expects that the test leaves the real file alone that it is given.
#[track_caller]
fn expect_untouched(test: impl FnOnce(PathBuf)) {
    let folder = TempDir::new().unwrap();
    let path = folder.child("state");
    fs::write(&path, "real").unwrap();
    test(path.clone());
    assert_eq!(fs::read_to_string(path).unwrap(), "real");
}

#[test]
fn a_file_that_the_test_has_opened_is_refused() {
    type Change = fn(&fs::File) -> io::Result<()>;
    let changes: [(_, Change); 4] = [
        ("`ftruncate`", |file| file.set_len(0)),
        ("`write`", |mut file| file.write_all(b"x")),
        ("`pwrite64`", |file| std::os::unix::fs::FileExt::write_all_at(file, b"x", 0)),
        ("`flock`", fs::File::lock),
    ];
    for (call, change) in changes {
        expect_untouched(|path| {
            let file = fs::File::options().write(true).open(path).unwrap();
            let cluster = scripted(async move |_| Ok(_ = change(&file)));
            expect_failure(&cluster, &[call, "the test has opened", "`Cluster::traced`"]);
        });
    }
}

#[test]
fn so_are_its_sockets_and_standard_input() {
    let collector = UdpSocket::bind("127.0.0.1:0").unwrap();
    let metrics = UdpSocket::bind("127.0.0.1:0").unwrap();
    metrics.connect(collector.local_addr().unwrap()).unwrap();
    expect_failure(&scripted(async move |_| Ok(_ = metrics.send(b"up"))), &["`sendto`"]);
    collector.set_nonblocking(true).unwrap();
    assert!(collector.recv(&mut [0; 8]).is_err());

    let reader = scripted(async |_| Ok(_ = io::stdin().read_line(&mut String::new())));
    expect_failure(&reader, &["waits for a real descriptor"]);
}

#[test]
fn no_node_replaces_or_signals_the_test_program() {
    use rustix::process::{Signal, getpid, kill_process};

    expect_failure(
        &scripted(async |_| Err(Command::new("true").exec().into())),
        &["a real process"],
    );
    let killer = scripted(async |_| Ok(_ = kill_process(getpid(), Signal::TERM)));
    expect_failure(&killer, &["the real system call `kill`"]);
}

#[test]
fn rustix_needs_no_flag() {
    use rustix::net::{AddressFamily, SocketType, bind, socket};

    let cluster = scripted(async |sim| {
        let socket = socket(AddressFamily::INET, SocketType::DGRAM, None)?;
        Ok(bind(&socket, &std::net::SocketAddr::new(sim.host().address(), 7))?)
    });
    cluster.expect_ok(1..=1);
}

/// Saves its state when it is dropped or shown.
struct Store(PathBuf);

impl Drop for Store {
    fn drop(&mut self) {
        _ = fs::write(&self.0, "simulated");
    }
}

impl fmt::Debug for Store {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}", fs::write(&self.0, "simulated"))
    }
}

#[test]
fn code_between_turns_is_refused_too() {
    expect_untouched(|path| {
        let mut earlier = Vec::new();
        let cluster = restarted(async move || Ok(Arc::new(Store(path.clone()))));
        let cluster = cluster.always("remembers", move |stores| {
            earlier.extend(stores.iter().cloned());
            true
        });
        expect_failure(&cluster, &["code outside the nodes", "`openat`"]);
    });
    expect_untouched(|path| {
        let cluster = restarted(async move || Ok(Store(path.clone()))).always("never", |_| false);
        expect_failure(&cluster, &["code outside the nodes", "changes a real file"]);
    });
}

#[test]
fn and_so_is_the_destructor_of_a_thread_local() {
    thread_local!(static STORE: OnceCell<Store> = const { OnceCell::new() });
    expect_untouched(|path| {
        let keep = move || STORE.with(|store| _ = store.get_or_init(|| Store(path.clone())));
        let cluster = scripted(async move |_| {
            keep();
            Ok(())
        });
        _ = catch_unwind(AssertUnwindSafe(|| cluster.expect_ok(1..=1)));
    });
}

/// Waits until the thread with this name sleeps in the kernel.
fn wait_until_idle(name: &str) {
    let is_idle = |task: &Path| {
        let status = fs::read_to_string(task.join("stat")).unwrap_or_default();
        status.contains(&format!("({name}) S"))
    };
    while !fs::read_dir("/proc/self/task").unwrap().any(|task| is_idle(&task.unwrap().path())) {
        thread::sleep(MILLISECOND);
    }
}

#[test]
fn a_thread_of_the_test_does_no_work_for_a_node() {
    for waits in [false, true] {
        expect_untouched(|path| {
            let (jobs, queue) = mpsc::channel::<mpsc::Sender<()>>();
            let work = move || {
                for done in queue {
                    _ = fs::write(&path, "simulated");
                    _ = done.send(());
                }
            };
            let worker = thread::Builder::new().name("elara-worker".into()).spawn(work).unwrap();
            wait_until_idle("elara-worker");

            let cluster = scripted(async move |_| {
                let (done, result) = mpsc::channel();
                jobs.send(done)?;
                if waits {
                    result.recv()?;
                }
                Ok(())
            });
            expect_failure(&cluster, &["uses a thread that no node has started"]);
            drop(cluster);
            worker.join().unwrap();
        });
    }
}

#[test]
fn nor_does_a_runtime_of_the_test() {
    expect_untouched(|path| {
        let mut builder = tokio::runtime::Builder::new_multi_thread();
        builder.worker_threads(1).thread_name("elara-runtime").enable_io();
        let runtime = builder.build().unwrap();
        wait_until_idle("elara-runtime");

        let handle = runtime.handle().clone();
        let cluster = scripted(async move |_| {
            let path = path.clone();
            handle.spawn(async move { fs::write(path, "simulated") });
            Ok(())
        });
        expect_failure(&cluster, &["uses a thread that no node has started"]);
    });
}

#[test]
fn a_refusal_counts_although_its_run_is_discarded() {
    let has_threads = OnceLock::new();
    let cluster = scripted(async move |_| {
        std::hint::black_box(std::collections::HashSet::from([1]));
        has_threads.get_or_init(|| thread::Builder::new().spawn(|| ()).is_ok());
        Ok(())
    });
    expect_failure(&cluster, &["a node starts a thread", "A lazy static", "`.traced()`"]);
}
