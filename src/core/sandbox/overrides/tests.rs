//! The calls that only C code makes. The tests of Rust nodes and of async services cover the rest.

use std::ptr;
use std::time::UNIX_EPOCH;

use elara_base::node::turn;
use elara_base::primitives::ids::NodeId;

use crate::{Escape, Runtime, Sandbox, confined};

fn in_node<T: Send>(seed: u64, code: impl FnOnce() -> T + Send) -> T {
    let sandbox = Sandbox { seed, node_names: &[], fixtures: &[], last_words: &String::new };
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
