//! A counter that keeps a copy of its value. It syncs only the copy, so a power failure can leave
//! the value behind it.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::time::Duration;

use antithesis_sdk::{antithesis_init, assert_always, assert_sometimes};
use serde_json::json;

fn open(name: &str) -> io::Result<(File, u64)> {
    let file = File::options().read(true).write(true).create(true).truncate(false).open(name)?;
    let mut bytes = [0; 8];
    file.read_at(&mut bytes, 0)?;
    Ok((file, u64::from_le_bytes(bytes)))
}

fn main() -> io::Result<()> {
    // It declares all assertions of the program.
    antithesis_init();
    let ((value, mut count), (copy, copied)) = (open("value")?, open("copy")?);
    let details = json!({ "count": count, "copied": copied });
    assert_always!(count >= copied, "the copy is never ahead", &details);
    loop {
        count += 1;
        assert_sometimes!(count > 1_000_000, "the count is large");
        value.write_all_at(&count.to_le_bytes(), 0)?;
        copy.write_all_at(&count.to_le_bytes(), 0)?;
        copy.sync_data()?;
        std::thread::sleep(Duration::from_millis(100));
    }
}
