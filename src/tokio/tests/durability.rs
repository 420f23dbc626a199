//! A power failure loses the same changes in process as on elara's kernel.
//!
//! With `disk.survival=0`, it loses all that it can, so one seed decides. Each node of a run tries
//! one case on its own disk. The table has the rules of docs/reference/ext4.md, which
//! tests/linux/ext4.rs compares with real ext4. Generated sequences then compare the hosts.

use std::collections::BTreeSet;
use std::fs::{self, File, Permissions};
use std::io::{Result, Write};
use std::os::unix::fs::{FileExt, MetadataExt, OpenOptionsExt, PermissionsExt};
use std::path::Path;
use std::time::UNIX_EPOCH;

use elara::run::RunVerdict;
use elara_base::primitives::digest::Digest;
use elara_tokio::claims::cover;
use elara_tokio::{Cluster, service};
use tokio::time::sleep;

use crate::common::{MILLISECOND, run};
use crate::differential::{Host, Types, draw};
use crate::files::{self, Call, Files};

/// The file systems on which a change survives.
const NONE: &[&str] = &[];
const EXT4: &[&str] = &["ext4"];
const BOTH: &[&str] = &["ext4", "posix"];

/// Longer than a tick of the clock of files, so that each write gives its file a new time.
const PAUSE_MILLIS: u32 = 20;

/// The nodes of a run with generated sequences.
const BATCH: usize = 20;

/// A step of a case. The files `log`, `one` and its link `two`, and the directory `other` are
/// durable before it.
#[derive(Clone, Copy, Debug)]
enum Step {
    /// Of the first byte of `log`, and of one in another page. Each has further flags of `open`.
    WriteHeader(i32),
    WriteRecord(i32),
    Append,
    Truncate,
    Chmod,
    SetTime,
    Create(&'static str),
    MakeDirectory(&'static str),
    Rename(&'static str, &'static str),
    Link(&'static str, &'static str),
    Remove(&'static str),
    Fsync(&'static str),
    Fdatasync(&'static str),
}

/// Steps, and the file systems on which the first of them survives a power failure.
const TABLE: &[(&[Step], &[&str])] = {
    use libc::{O_DSYNC, O_SYNC};

    use self::Step::*;
    &[
        (&[WriteHeader(0)], NONE),
        (&[WriteHeader(0), Fsync("log")], BOTH),
        (&[WriteHeader(0), Fdatasync("log")], BOTH),
        (&[WriteHeader(0), Fsync(".")], NONE),
        (&[WriteHeader(O_DSYNC)], BOTH),
        (&[WriteHeader(O_SYNC)], BOTH),
        (&[WriteHeader(0), WriteRecord(O_DSYNC)], NONE),
        (&[WriteHeader(0), WriteRecord(O_SYNC)], NONE),
        (&[Append], NONE),
        (&[Append, Fdatasync("log")], BOTH),
        (&[Truncate], NONE),
        (&[Truncate, Fsync("log")], BOTH),
        (&[Truncate, Fsync("other")], EXT4),
        (&[Chmod], NONE),
        (&[Chmod, Fsync("log")], BOTH),
        (&[Chmod, Fdatasync("log")], NONE),
        (&[Chmod, WriteRecord(O_SYNC)], BOTH),
        (&[Chmod, WriteRecord(O_DSYNC)], NONE),
        (&[Chmod, Fsync(".")], EXT4),
        (&[SetTime], NONE),
        (&[SetTime, Fsync("log")], BOTH),
        (&[SetTime, Fdatasync("log")], NONE),
        (&[Create("new")], NONE),
        (&[Create("new"), Fsync(".")], BOTH),
        (&[Create("new"), Fsync("new")], EXT4),
        (&[Create("new"), Fsync("other")], EXT4),
        (&[Create("new"), Fsync("log")], NONE),
        (&[Create("new"), WriteRecord(0), Fsync("log")], EXT4),
        (&[Create("new"), WriteRecord(0), Fdatasync("log")], NONE),
        (&[MakeDirectory("new")], NONE),
        (&[MakeDirectory("new"), Fsync("new")], EXT4),
        (&[MakeDirectory("/elara-data"), Fsync("/")], BOTH),
        (&[MakeDirectory("/elara-data"), Fsync(".")], EXT4),
        (&[Rename("log", "new")], NONE),
        (&[Rename("log", "new"), Fsync("new")], EXT4),
        (&[Rename("log", "new"), Fdatasync("new")], NONE),
        (&[Rename("log", "other/log"), Fsync("other")], BOTH),
        (&[Link("log", "new"), Fsync("log")], EXT4),
        (&[Link("log", "new"), Fdatasync("log")], NONE),
        (&[Remove("log")], NONE),
        (&[Remove("log"), Fsync(".")], BOTH),
        (&[Remove("two"), Fsync("one")], EXT4),
    ]
};

const LOG_BYTES: u64 = 16_384;

impl Step {
    fn take(self) -> Result<()> {
        let log = |flags| File::options().write(true).custom_flags(flags).open("log");
        match self {
            Self::WriteHeader(flags) => log(flags)?.write_all_at(&[7], 0),
            Self::WriteRecord(flags) => log(flags)?.write_all_at(&[7], LOG_BYTES - 1),
            Self::Append => log(libc::O_APPEND)?.write_all(&[7]),
            Self::Truncate => log(0)?.set_len(1),
            Self::Chmod => fs::set_permissions("log", Permissions::from_mode(0o600)),
            Self::SetTime => log(0)?.set_modified(UNIX_EPOCH),
            Self::Create(path) => File::create(path).map(drop),
            Self::MakeDirectory(path) => fs::create_dir(path),
            Self::Rename(from, to) => fs::rename(from, to),
            Self::Link(from, to) => fs::hard_link(from, to),
            Self::Remove(path) => fs::remove_file(path),
            Self::Fsync(path) => File::open(path)?.sync_all(),
            Self::Fdatasync(path) => File::open(path)?.sync_data(),
        }
    }

    fn is_visible(self) -> Result<bool> {
        Ok(match self {
            Self::WriteHeader(_) => fs::read("log")?[0] == 7,
            Self::Append => fs::read("log")?.last() == Some(&7),
            Self::Truncate => fs::metadata("log")?.len() == 1,
            Self::Chmod => fs::metadata("log")?.mode() & 0o777 == 0o600,
            Self::SetTime => fs::metadata("log")?.modified()? == UNIX_EPOCH,
            Self::Create(path)
            | Self::MakeDirectory(path)
            | Self::Rename(_, path)
            | Self::Link(_, path) => fs::exists(path)?,
            Self::Remove(path) => !fs::exists(path)?,
            Self::WriteRecord(_) | Self::Fsync(_) | Self::Fdatasync(_) => {
                unreachable!("no case begins with {self:?}")
            }
        })
    }
}

/// Takes the steps at the first start. At the second, reports whether the first step has survived.
async fn try_case(steps: &[Step], index: u32) -> Result<()> {
    if fs::exists("other")? {
        cover(&format!("case {index} {}", steps[0].is_visible()?));
        return Ok(());
    }

    fs::write("log", [0; LOG_BYTES as usize])?;
    fs::write("one", "")?;
    fs::hard_link("one", "two")?;
    fs::create_dir("other")?;
    for path in ["log", "one", "."] {
        Step::Fsync(path).take()?;
    }

    assert!(!steps[0].is_visible()?);
    for step in steps {
        sleep(PAUSE_MILLIS * MILLISECOND).await;
        step.take()?;
    }
    assert!(steps[0].is_visible()?);
    Ok(())
}

/// Cuts the power of all nodes before the journal's periodic commit. Returns the coverage points.
fn points_after_power_failure(cluster: Cluster, file_system: &str) -> BTreeSet<String> {
    let fault = r#"faults=[{"at": "3s", "power-failure": "all", "restart": "0.1s"}]"#;
    let cluster = cluster.set("nemesis=[]").set("duration=4s").set(fault);
    let cluster = cluster.set("disk.survival=0").set("disk.tearing=0");
    let run = run(&cluster.set(format!("disk.file-system={file_system}")), 1);
    assert_eq!(run.verdict, RunVerdict::Ok, "{run}");
    run.coverage.into_keys().collect()
}

fn expect_table(is_traced: bool) {
    for file_system in BOTH {
        let cluster =
            service(async |host| Ok(try_case(TABLE[host.index() as usize].0, host.index()).await?));
        let cluster = cluster.nodes(TABLE.len());
        let cluster = if is_traced { cluster.traced() } else { cluster };
        let points = points_after_power_failure(cluster, file_system);

        let mut wrong = Vec::new();
        for (index, (steps, survives_on)) in TABLE.iter().enumerate() {
            if !points.contains(&format!("case {index} {}", survives_on.contains(file_system))) {
                wrong.push(format!("{steps:?} must survive on {survives_on:?}"));
            }
        }
        assert!(wrong.is_empty(), "on {file_system}: {wrong:#?}");
    }
}

#[test]
fn a_power_failure_in_process_loses_what_the_table_says() {
    expect_table(false);
}

#[test]
fn a_power_failure_of_a_traced_node_loses_what_the_table_says() {
    expect_table(true);
}

/// Each node makes the calls of one sequence of `input`. At its second start, it reports its files.
fn cluster_of_sequences(host: Host, input: &'static str) -> Cluster {
    let is_ours = host == Host::InProcess(Types::Ours);
    let cluster = service(async move |node| {
        let index = node.index() as usize;
        let folder = Path::new("work");
        if folder.exists() {
            return Ok(report_tree(index, folder)?);
        }

        fs::create_dir(folder)?;
        File::open(".")?.sync_all()?;
        let sequences: Vec<Vec<Call>> = serde_json::from_str(&node.config().text("input"))?;
        let types = if is_ours { Types::Ours } else { Types::Theirs };
        files::results(types, folder, &sequences[index], PAUSE_MILLIS * MILLISECOND).await;
        Ok(())
    });
    let cluster = cluster.nodes(BATCH).parameter("input", input);
    if host == Host::Traced { cluster.traced() } else { cluster }
}

/// Reaches a coverage point for each inode at or below a path. A long name shows only its start.
fn report_tree(index: usize, path: &Path) -> Result<()> {
    let found = fs::metadata(path)?;
    let content = if found.is_dir() { Vec::new() } else { fs::read(path)? };
    let name = path.to_string_lossy().escape_default().to_string();
    cover(&format!("{index}: {name:.40} {} {:x}", files::status(&found), Digest::of(&content)));
    if found.is_dir() {
        fs::read_dir(path)?.try_for_each(|entry| report_tree(index, &entry?.path()))?;
    }
    Ok(())
}

#[test]
fn random_calls_leave_the_same_files_in_each_host() {
    if elara_sdk::is_traced() {
        _ = cluster_of_sequences(Host::Traced, "");
    }

    let sequences = draw::<Files>(BATCH * effort::sample_size(4, 200));
    for (batch, file_system) in sequences.chunks(BATCH).zip(BOTH.iter().cycle()) {
        let input = &*serde_json::to_string(batch).unwrap().leak();
        let files_in =
            |host| points_after_power_failure(cluster_of_sequences(host, input), file_system);
        let traced = files_in(Host::Traced);

        for types in [Types::Theirs, Types::Ours] {
            let in_process = files_in(Host::InProcess(types));
            for (index, calls) in batch.iter().enumerate() {
                let prefix = format!("{index}: ");
                let of_node = |points: &BTreeSet<String>| -> Vec<_> {
                    points.iter().filter(|point| point.starts_with(&prefix)).cloned().collect()
                };
                let expected = of_node(&traced);
                assert!(!expected.is_empty(), "each node reports its folder");
                assert_eq!(of_node(&in_process), expected, "{types:?} on {file_system}: {calls:?}");
            }
        }
    }
}
