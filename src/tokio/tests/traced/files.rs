//! Files, directories, and what survives a power failure.

use super::*;
use crate::differential::{Host, Types, expect_as_on_linux};
use crate::files::Files;

#[test]
fn random_calls_on_files_have_the_results_of_linux() {
    expect_as_on_linux::<Files>(Host::Traced, effort::sample_size(100, 5_000));
}

/// The fast tests have only the first few of these sequences.
#[test]
fn random_calls_on_files_have_the_results_of_linux_also_in_process() {
    for types in [Types::Theirs, Types::Ours] {
        expect_as_on_linux::<Files>(Host::InProcess(types), effort::sample_size(200, 10_000));
    }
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
    expect_done(&cluster(check), 2);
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
    expect_done(&cluster(check), 2);
}

#[test]
fn a_change_of_a_real_file_stays_on_its_node() -> io::Result<()> {
    fn paths() -> io::Result<[std::path::PathBuf; 2]> {
        std::env::current_exe().map(|test| ["real", "new"].map(|end| test.with_extension(end)))
    }
    let [real, new] = paths()?;
    let check = async |node: HostContext| {
        let [real, new] = paths()?;
        sleep(node.index() * 100 * MILLISECOND).await;
        assert_eq!(fs::read_to_string(&real)?, "text");
        File::options().append(true).open(&real)?.write_all(b", changed")?;
        assert_eq!(fs::read_to_string(&real)?, "text, changed");
        File::create_new(&new).map(drop)
    };
    let cluster = cluster(check);
    fs::write(&real, "text")?;
    expect_done(&cluster, 2);
    assert_eq!(fs::read_to_string(&real)?, "text");
    assert!(!fs::exists(&new)?);
    fs::remove_file(real)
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
    // On ext4, the sync of a file would also make its name durable.
    let cluster = cluster(check).set(failure).set("disk.file-system=posix");
    expect_done(&cluster.set("disk.survival=0"), 2);
}

#[test]
fn a_full_disk_fails_a_write_until_a_file_is_removed() {
    let check = async |_| {
        assert_eq!(kind(fs::write("large", vec![1; 2 << 20])), Some(ErrorKind::StorageFull));
        fs::remove_file("large")?;
        fs::write("small", vec![1; 1 << 19])
    };
    expect_done(&cluster(check).set("disk.capacity=1048576"), 2);
}
