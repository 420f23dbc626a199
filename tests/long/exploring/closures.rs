//! Crash tests with closures: how a test is executed again, and what its closures and its user see.

use std::fs::{self, File};
use std::io::{self, Write};
use std::panic::catch_unwind;
use std::process::Command;
use std::{env, thread};

use elara::crash_test::{CrashTest, FileSystem};
use elara_diagnosis::finding::Mistake;
use elara_run::report::RunVerdict;
use temp_dir::TempDir;

/// The syncs with which a file is replaced.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Syncs {
    FileOnly,
    DirectoryOnly,
    Both,
}

/// Replaces a file and acknowledges that.
fn replacing(syncs: Syncs) -> CrashTest<'static> {
    let run = move || -> io::Result<()> {
        let mut file = File::create("state.new")?;
        file.write_all(b"new")?;
        if syncs != Syncs::DirectoryOnly {
            file.sync_all()?;
        }
        fs::rename("state.new", "state")?;
        if syncs != Syncs::FileOnly {
            File::open(".")?.sync_all()?;
        }
        println!("replaced");
        Ok(())
    };

    let check = |acknowledged: &[&str]| match (&*fs::read("state").unwrap(), acknowledged) {
        (b"old", []) | (b"new", [] | ["replaced"]) => Ok(()),
        (found, _) => Err(format!("found {} bytes after {acknowledged:?}", found.len())),
    };
    CrashTest::new(run, check).setup(|| fs::write("state", "old"))
}

#[test]
fn each_crash_test_of_a_loop_has_its_own_report_and_only_the_lines_of_run_are_acknowledgements() {
    for (syncs, missing) in [
        (Syncs::DirectoryOnly, Some("state.new")),
        (Syncs::FileOnly, Some("directory")),
        (Syncs::Both, None),
    ] {
        println!("this line acknowledges nothing");
        let report = replacing(syncs).report();

        assert!(report.doubts.is_empty(), "{report:?}");
        let findings: Vec<_> = report.groups.iter().map(|group| &group.finding).collect();
        assert_eq!(findings.len(), usize::from(missing.is_some()), "{findings:?}");
        for (finding, missing) in findings.iter().zip(missing) {
            assert_eq!(finding.mistake, Mistake::MissingSync);
            assert!(finding.conclusion.contains(missing), "{finding:?}");
        }
    }
    assert!(!fs::exists("state").unwrap(), "the real disk is unchanged");
}

#[test]
fn the_message_of_a_panic_in_the_check_is_the_complaint() {
    let check = |_: &[&str]| assert_ne!(fs::read("file").ok(), Some(Vec::new()), "it is empty");
    let report = CrashTest::new(|| fs::write("file", "text"), check).report();
    assert!(report.groups[0].finding.complaint.message.contains("it is empty"), "{report:?}");
}

#[test]
fn the_file_system_decides_whether_a_new_file_needs_a_sync_of_its_directory() {
    let verdicts = FileSystem::ALL.map(|file_system| {
        let run = || File::create("file")?.sync_all().map(|()| println!("created"));
        let check = |printed: &[&str]| assert!(printed.is_empty() || fs::exists("file").unwrap());
        CrashTest::new(run, check).file_system(file_system).report().verdict()
    });
    assert_eq!(verdicts, [RunVerdict::Ok, RunVerdict::Violation]);
}

#[test]
#[should_panic(expected = "unknown")]
fn a_run_that_writes_nothing_does_not_pass() {
    CrashTest::new(|| (), |_| ()).expect_ok();
}

#[test]
#[should_panic(expected = "no space in the plan")]
fn a_failure_of_the_setup_is_shown() {
    replacing(Syncs::Both).setup(|| Err("no space in the plan")).expect_ok();
}

#[test]
#[should_panic(expected = "has not come to its crash test again")]
fn a_test_that_does_not_come_to_its_crash_test_again_does_not_pass() {
    let thread = thread::Builder::new().name("no test has this name".to_owned());
    let ended = thread.spawn(|| replacing(Syncs::Both).expect_ok()).unwrap().join();
    std::panic::resume_unwind(ended.unwrap_err());
}

/// The test starts itself again with the variables that its failure has printed.
#[test]
fn a_failure_is_replayed_and_exported_with_the_variables_that_it_prints() {
    let failure = catch_unwind(|| replacing(Syncs::DirectoryOnly).expect_ok()).unwrap_err();
    let message = failure.downcast_ref::<String>().unwrap();
    if env::var_os("ELARA_REPLAY").is_some() {
        assert!(message.contains("1 different state"), "{message}");
        return;
    }

    let name = thread::current().name().unwrap().to_owned();
    let (_, rest) = message.split_once("ELARA_REPLAY='").expect(message);
    let (replay, _) = rest.split_once(&format!("' cargo test {name} -- --exact")).expect(message);

    let folder = TempDir::new().unwrap();
    let mut test = Command::new(env::current_exe().unwrap());
    test.args([&name, "--exact"]).env("ELARA_REPLAY", replay);
    let output = test.env("ELARA_EXPORT", folder.child("crashed")).output().unwrap();

    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stdout));
    let state = fs::read(folder.child("crashed/state")).unwrap();
    assert!(state.iter().all(|byte| *byte == 0), "{state:?}");
}
