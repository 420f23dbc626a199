//! atomicwrites: replaces a file atomically and durably.
use std::{fs, io::Write};

use atomicwrites::{AllowOverwrite, AtomicFile};
use elara::crash_test::{CrashTest, FileSystem, StoreResult};

fn replace(content: &[u8]) -> StoreResult<()> {
    Ok(AtomicFile::new("file", AllowOverwrite).write(|file| file.write_all(content))?)
}

#[test]
fn power_failures() {
    let run = || (1..=3).try_for_each(|n| replace(&[n; 10_000]).map(|()| println!("wrote {n}")));
    let check = |acknowledged: &[&str]| {
        let content = fs::read("file").expect("the file exists");
        let is_version = |n: usize| content == [n as u8; 10_000];
        assert!((0..=3).any(is_version), "the file is damaged");
        assert!((acknowledged.len()..=3).any(is_version), "an acknowledged write is lost");
    };
    CrashTest::new(run, check)
        .setup(|| fs::write("file", [0; 10_000]))
        .file_system(FileSystem::Posix)
        .inject_errors()
        .expect_ok();
}
