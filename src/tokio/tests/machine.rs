//! A node sees its own machine, and code that only looks at a node sees none.

use std::io::Write;
use std::path::Path;
use std::time::{Duration, Instant};
use std::{env, fs};

use elara_tokio::service;
use proptest::prelude::*;
use temp_dir::TempDir;
use tokio::time::sleep;

use crate::common::{MILLISECOND, SECOND, expect_failure, restarted, run, scripted};

#[test]
fn a_node_has_its_own_name() {
    let cluster = service(async |host| {
        assert_eq!(env::var("HOSTNAME")?, host.name());
        for file in ["/etc/hostname", "/proc/sys/kernel/hostname"] {
            assert_eq!(fs::read_to_string(file)?, format!("{}\n", host.name()));
        }
        Ok(())
    });
    cluster.set("nemesis=[]").expect_ok(1..=1);
}

#[test]
fn a_node_has_the_variables_of_the_test_but_no_proxy() {
    let test = || {
        let cluster = scripted(async |_| {
            panic!("{:?}", ["http_proxy", "HTTPS_PROXY", "MODE"].map(env::var_os));
        });
        cluster.expect_ok(1..=1);
    };
    let variables = [("http_proxy", "p"), ("HTTPS_PROXY", "p"), ("MODE", "fast")];
    let errors = support::failure_alone(test, &variables);
    assert!(errors.contains(r#"[None, None, Some("fast")]"#), "{errors}");
}

#[test]
fn an_invariant_cannot_take_the_disk_for_empty() {
    let looks: [fn(&fs::File) -> bool; 4] = [
        |_| fs::read_dir("wal").map_or(0, Iterator::count) == 0,
        |_| !Path::new("wal/1").exists(),
        |file| file.metadata().map_or(0, |found| found.len()) == 0,
        |file| std::io::read_to_string(file).unwrap_or_default().is_empty(),
    ];
    for is_empty in looks {
        let start = async || {
            fs::create_dir_all("wal")?;
            fs::write("wal/1", "entry")?;
            Ok(fs::File::open("wal/1")?)
        };

        let watched = restarted(start).always("empty", move |files| files.iter().all(is_empty));
        expect_failure(
            &watched,
            &["the invariant `empty`", "sees only the memory", "`Cluster::view`"],
        );

        let read = service(async move |_| start().await).script("script", async move |sim| {
            sleep(SECOND).await;
            assert_eq!(sim.read(sim.nodes()[0], is_empty), Some(true));
            Ok(())
        });
        expect_failure(&read, &["`ScriptContext::read`", "sees only the memory"]);
    }
}

#[test]
fn the_temporary_folder_of_the_test_is_empty_on_each_disk() {
    let folder = TempDir::new().unwrap();
    let path = folder.path().to_owned();
    let cluster = service(async move |_| {
        assert_eq!(fs::read_dir(&path)?.count(), 0);
        fs::write(path.join("theirs"), "")?;
        elara_tokio::fs::write(path.join("ours"), "").await?;
        fs::remove_dir_all(&path)?;
        assert!(!path.exists());
        Ok(fs::write("/dev/null", "discarded")?)
    });
    cluster.set("nemesis=[]").expect_ok(1..=2);
    assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 0);
}

#[test]
fn a_temporary_folder_survives_a_power_failure_and_so_does_its_removal() {
    let cluster = restarted(async || {
        if fs::exists("removed")? {
            assert!(!fs::exists("/tmp")?);
            elara_tokio::claims::cover("third start");
        } else if fs::exists("started")? {
            fs::remove_dir("/tmp")?;
            fs::write("removed", "")?;
            fs::File::open("/")?.sync_all()?;
        } else {
            fs::write("started", "")?;
            fs::File::open(".")?.sync_all()?;
            assert!(fs::exists("/tmp")?);
        }
        Ok(())
    });
    let again = r#"faults=[{"at": "1s", "power-failure": "n1", "restart": "0.1s"}]"#;
    let run = run(&cluster.set("disk.survival=0").set(again), 1);
    assert!(!run.fails() && run.coverage.contains_key("third start"), "{run}");
}

#[test]
fn a_canonical_path_stays_below_the_working_directory() {
    let cluster = scripted(async |_| {
        let working = env::current_dir()?;
        fs::create_dir("100%")?;
        for path in ["100%".into(), working.join("100%"), working.join("./100%/../100%/")] {
            assert_eq!(fs::canonicalize(path)?, working.join("100%"));
        }

        // As in a traced node, so that no run depends on the place of the project.
        assert_eq!(fs::canonicalize("..")?, Path::new("/"));
        assert_eq!(fs::read_dir(".")?.count(), 1);
        Ok(())
    });
    cluster.expect_ok(1..=1);
}

/// The table in docs/reference/ext4.md.
#[test]
fn files_differ_from_those_of_linux_as_the_reference_says() {
    use rustix::fs::{Dir, Mode, OFlags, SeekFrom, chmod, open, seek};
    use rustix::io::Errno;

    let cluster = scripted(async |_| {
        fs::write("sealed", "")?;
        chmod("sealed", Mode::empty())?;
        fs::write("sealed", "written")?;

        let unnamed = open(".", OFlags::TMPFILE | OFlags::RDWR, Mode::RWXU);
        assert_eq!(unnamed.err(), Some(Errno::OPNOTSUPP));
        assert_eq!(seek(fs::File::open("sealed")?, SeekFrom::Data(0)), Err(Errno::INVAL));
        assert_eq!(Dir::read_from(fs::File::open(".")?)?.count(), 1);

        let accessed = fs::metadata("sealed")?.accessed()?;
        sleep(SECOND).await;
        fs::read("sealed")?;
        assert_eq!(fs::metadata("sealed")?.accessed()?, accessed);
        Ok(())
    });
    cluster.expect_ok(1..=1);
}

#[test]
fn a_missing_file_that_is_real_points_to_fixtures() {
    let hint = r#"which is on the real disk; to let it read that, add `.fixtures("Cargo.toml")`"#;
    expect_failure(&scripted(async |_| Ok(fs::read("Cargo.toml").map(drop)?)), &[hint]);
    expect_failure(
        &scripted(async |_| {
            fs::read("Cargo.toml").unwrap();
            Ok(())
        }),
        &[hint],
    );
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: effort::sample_size(8, 256),
        failure_persistence: None,
        ..ProptestConfig::default()
    })]

    #[test]
    fn the_root_and_the_working_directory_have_their_own_entries(
        folders in prop::collection::vec((any::<bool>(), "[ab]"), 1..6),
    ) {
        let cluster = restarted(async move || {
            let start = |is_root| Path::new(if is_root { "/" } else { "." });
            for (is_root, name) in &folders {
                let folder = start(*is_root).join(name);
                fs::create_dir_all(&folder)?;
                fs::write(folder.join("owner"), is_root.to_string())?;
            }

            for is_root in [true, false] {
                let mut listed = std::collections::BTreeSet::new();
                for entry in fs::read_dir(start(is_root))? {
                    let (entry, real) = entry.map(|it| (it.path(), it.path().canonicalize()))?;
                    assert_eq!(fs::read_to_string(real?.join("owner"))?, is_root.to_string());
                    listed.insert(entry);
                }
                let own = folders.iter().filter(|folder| folder.0 == is_root);
                assert_eq!(listed, own.map(|folder| start(is_root).join(&folder.1)).collect());
            }
            Ok(())
        });
        cluster.expect_ok(1..=1);
    }
}

#[test]
fn a_clock_that_is_polled_moves() {
    let cluster = scripted(async |_| {
        let start = Instant::now();
        while start.elapsed() < Duration::from_micros(5) {}

        sleep(5 * MILLISECOND).await;
        while start.elapsed() < 8 * MILLISECOND {
            tokio::time::sleep_until(tokio::time::Instant::now()).await;
        }
        Ok(())
    });
    cluster.expect_ok(1..=2);
}

/// As the SDK does, this opens its file once, and reports each assertion once.
#[test]
fn a_failed_assertion_of_the_antithesis_sdk_is_an_error() {
    let asserting = |holds: bool| {
        let path = env::var("ANTITHESIS_SDK_LOCAL_OUTPUT").unwrap();
        let file = fs::File::options().create(true).append(true).open(path).unwrap();
        let once = std::sync::Once::new();
        scripted(async move |_| {
            let assertion = serde_json::json!({
                "assert_type": "always", "hit": true, "condition": holds, "message": "books balance"
            });
            let line = serde_json::json!({ "antithesis_assert": assertion }).to_string() + "\n";
            once.call_once(|| (&file).write_all(line.as_bytes()).unwrap());
            // This makes the first run one that is discarded.
            std::hint::black_box(std::collections::HashSet::from([1]));
            Ok(())
        })
    };
    expect_failure(&asserting(false), &[r#"fails the assertion "books balance""#, "`.traced()`"]);
    asserting(true).expect_ok(1..=2);
}
