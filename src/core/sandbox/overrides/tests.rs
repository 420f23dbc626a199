//! The calls that only C code makes. The tests of Rust nodes and of async services cover the rest.

use std::ptr;
use std::time::UNIX_EPOCH;

use elara_base::node::turn;
use elara_base::primitives::ids::NodeId;

use crate::{Escape, Runtime, Sandbox, confined};

fn in_node<T: Send>(seed: u64, code: impl FnOnce() -> T + Send) -> T {
    in_turn(seed, false, code)
}

/// Runs confined code under the guard, and returns its result and its escape.
fn in_service<T: Send>(code: impl FnOnce() -> T + Send) -> (T, Option<Escape>) {
    assert!(crate::can_guard(), "this test needs seccomp");
    in_turn(1, true, || {
        let (result, report) = confined(Runtime { end_turn: |_| (), posix: None }, code);
        (result, report.escape.map(|site| site.escape))
    })
}

fn in_turn<T: Send>(seed: u64, is_service: bool, code: impl FnOnce() -> T + Send) -> T {
    let sandbox =
        Sandbox { seed, node_names: &[], fixtures: &[], is_service, save_for_replay: &String::new };
    let mut result = None;
    let run = || {
        let _turn = turn::begin_auxiliary(NodeId(0));
        result = Some(code());
    };
    sandbox.enclose(run).unwrap();
    result.unwrap()
}

#[test]
fn the_clocks_of_c_are_those_of_the_node() {
    let clocks = || {
        let mut time = libc::timeval { tv_sec: 0, tv_usec: 0 };
        // SAFETY: the result has room, and the other pointers may be null.
        let seconds = unsafe {
            libc::gettimeofday(&raw mut time, ptr::null_mut());
            libc::time(ptr::null_mut())
        };
        [time.tv_sec, seconds, UNIX_EPOCH.elapsed().unwrap().as_secs() as i64]
    };
    assert_eq!(in_node(1, clocks), [1_700_000_000; 3]);
    assert!(clocks().iter().all(|&seconds| seconds > 1_700_000_000));
}

#[test]
fn the_random_bytes_of_c_depend_only_on_the_seed() {
    fn from_device(path: &str, bytes: &mut [u8]) {
        std::io::Read::read_exact(&mut std::fs::File::open(path).unwrap(), bytes).unwrap();
    }

    // SAFETY: each call gets the length of its buffer.
    let sources: [fn(&mut [u8]); 4] = [
        |bytes| _ = unsafe { libc::getentropy(bytes.as_mut_ptr().cast(), bytes.len()) },
        |bytes| _ = unsafe { libc::getrandom(bytes.as_mut_ptr().cast(), bytes.len(), 0) },
        |bytes| from_device("/dev/random", bytes),
        |bytes| from_device("/dev/urandom", bytes),
    ];
    for source in sources {
        let draw = move || {
            let mut bytes = [0; 16];
            source(&mut bytes);
            bytes
        };
        assert_eq!(in_node(1, draw), in_node(1, draw));
        assert_ne!(in_node(1, draw), in_node(2, draw));
        assert_ne!(draw(), draw());
    }
}

#[test]
fn confined_code_changes_no_real_file() {
    // The folder does not exist, so a call that went ahead would have no effect either.
    const PATH: *const libc::c_char = c"/elara-missing/file".as_ptr();
    const HERE: libc::c_int = libc::AT_FDCWD;

    // SAFETY: each text ends with a zero, and the times may be null.
    let calls: [fn(); 9] = unsafe {
        [
            || _ = libc::fchmodat(HERE, PATH, 0, 0),
            || _ = libc::fopen(PATH, c"r+".as_ptr()),
            || _ = libc::fopen(PATH, c"w".as_ptr()),
            || _ = libc::link(PATH, PATH),
            || _ = libc::mkdirat(HERE, PATH, 0),
            || _ = libc::renameat(HERE, PATH, HERE, PATH),
            || _ = libc::symlinkat(PATH, HERE, PATH),
            || _ = libc::utimensat(HERE, PATH, ptr::null(), 0),
            || _ = libc::utimes(PATH, ptr::null()),
        ]
    };
    for (index, call) in calls.into_iter().enumerate() {
        let runtime = || Runtime { end_turn: |_| (), posix: None };
        let escape = in_node(1, || confined(runtime(), call).1.escape.map(|site| site.escape));
        assert_eq!(escape, Some(Escape::FileChange), "call {index}");
    }
}

/// Without arguments, these would fail or do nothing if they went ahead.
#[test]
fn the_guard_refuses_and_names_a_call_that_it_does_not_know() {
    let calls = [
        (libc::SYS_unlinkat, "unlinkat"),
        (libc::SYS_renameat2, "renameat2"),
        (libc::SYS_execve, "execve"),
        (libc::SYS_io_uring_setup, "io_uring_setup"),
        (libc::SYS_socket, "socket"),
        (1_000, "number 1000"),
    ];
    for (number, name) in calls {
        // SAFETY: the kernel rejects null pointers.
        let call = || unsafe { libc::syscall(number, 0_i64, 0_i64, 0_i64, 0_i64, 0_i64) };
        let (error, escape) =
            in_service(|| (call(), std::io::Error::last_os_error().raw_os_error()));
        assert_eq!((error, escape), ((-1, Some(libc::EPERM)), Some(Escape::SystemCall(name))));
    }
}

#[test]
fn the_guard_lets_c_read_only_the_files_of_the_system() {
    // SAFETY: zeros are a valid result, and the pattern ends with a zero.
    let finds = |pattern: &'static std::ffi::CStr| {
        in_service(|| unsafe {
            libc::glob(pattern.as_ptr(), 0, None, &mut std::mem::zeroed()) == 0
        })
    };
    assert_eq!(finds(c"/etc/pass*"), (true, None));
    assert_eq!(finds(c"*.toml"), (false, Some(Escape::SystemCall("openat"))));
}

#[test]
fn the_guard_lets_a_process_tune_itself_and_keeps_the_standard_streams() {
    // SAFETY: zeros are a valid limit, and the other arguments are numbers.
    let (results, escape) = in_service(|| unsafe {
        [
            libc::setrlimit(libc::RLIMIT_NOFILE, &std::mem::zeroed()),
            libc::close(libc::STDERR_FILENO),
            libc::getpwuid(0).is_null().into(),
        ]
    });
    assert_eq!((results, escape), ([0; 3], None));
    std::fs::read_link("/proc/self/fd/2").unwrap();
    std::fs::File::open("/dev/null").unwrap();
}

#[test]
fn no_call_of_c_starts_a_process_or_sleeps() {
    // SAFETY: each text ends with a zero.
    let calls: [(fn(), _); 4] = unsafe {
        [
            (|| _ = libc::system(c"true".as_ptr()), Escape::Process),
            (|| _ = libc::popen(c"true".as_ptr(), c"r".as_ptr()), Escape::Process),
            (|| _ = libc::daemon(1, 1), Escape::Process),
            (|| _ = libc::sleep(3_600), Escape::Wait),
        ]
    };
    for (index, (call, escape)) in calls.into_iter().enumerate() {
        assert_eq!(in_service(call).1, Some(escape), "call {index}");
    }
}

#[test]
fn a_simulated_file_gets_no_stream_of_c() {
    let fd = crate::posix::DESCRIPTORS.start;
    // SAFETY: the mode ends with a zero.
    assert!(in_service(|| unsafe { libc::fdopen(fd, c"w".as_ptr()) }.is_null()).0);
}

#[cfg(target_arch = "x86_64")]
#[test]
fn the_counter_of_the_processor_is_the_clock_of_the_node() {
    use std::arch::x86_64::{__rdtscp, _rdtsc};
    use std::time::Duration;

    let count = || {
        // SAFETY: the processor has these instructions.
        let first = unsafe { _rdtsc() };
        crate::on_run(|run| run.advance_clocks(Duration::from_secs(2)));
        // SAFETY: the same.
        (first, unsafe { __rdtscp(&mut 0) } - first)
    };
    let (counts, escape) = in_service(count);
    assert_eq!((counts.1, escape), (2_000_000_000, None));
    assert_eq!(in_service(count).0, counts);
    assert_ne!(count().0, counts.0);
}
