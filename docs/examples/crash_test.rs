//! A crash test of a counter in a file: `cargo run --example crash_test`. Remove one of its syncs,
//! and elara names it.

use std::fs::{self, File};
use std::io::{self, Write};

use elara::crash_test::CrashTest;

fn save(count: usize) -> io::Result<()> {
    let mut file = File::create("count.new")?;
    write!(file, "{count}")?;
    file.sync_all()?;
    fs::rename("count.new", "count")?;
    File::open(".")?.sync_all()
}

/// The same lines can be the body of a `#[test]`.
fn main() {
    let run = || -> io::Result<()> {
        for count in 1..=3 {
            save(count)?;
            println!("saved {count}");
        }
        Ok(())
    };
    let check = |acknowledged: &[&str]| {
        let text = fs::read_to_string("count").expect("the file exists");
        let count: usize = text.parse().expect("the file has a number");
        assert!(count >= acknowledged.len(), "the count is {count} after {acknowledged:?}");
    };
    CrashTest::new(run, check).setup(|| save(0)).expect_ok();
}

#[cfg(all(target_os = "linux", any(target_arch = "x86_64", target_arch = "aarch64")))]
#[test]
fn the_counter_survives_every_power_failure() {
    main();
}
