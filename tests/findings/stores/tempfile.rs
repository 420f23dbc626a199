//! tempfile: `persist` renames, and its documentation says that it syncs neither the file nor the
//! directory.
use std::{fs, io::Write};

use elara::crash_test::{CrashTest, StoreResult};
use tempfile::NamedTempFile;

fn replace(content: &[u8]) -> StoreResult<()> {
    let mut file = NamedTempFile::new_in(".")?;
    file.write_all(content)?;
    file.persist("file")?;
    Ok(())
}

#[test]
#[should_panic(expected = "before that rename")]
fn power_failures() {
    let run = || (1..=3).try_for_each(|n| replace(&[n; 10_000]).map(|()| println!("wrote {n}")));
    let check = |acknowledged: &[&str]| {
        let content = fs::read("file").expect("the file exists");
        let is_version = |n: usize| content == [n as u8; 10_000];
        assert!((0..=3).any(is_version), "the file is damaged");
        assert!((acknowledged.len()..=3).any(is_version), "an acknowledged write is lost");
    };
    CrashTest::new(run, check).setup(|| fs::write("file", [0; 10_000])).expect_ok();
}
