//! Crash tests that depend on the finer rules of the disk: attributes, and the commits of ext4.

use support::crash_test::CrashFolder;

/// Tests that `condition` holds once `run` has ended. `missing` has the file or the directory that
/// lacks a sync on `ext4` and on `posix`. Returns the explanations.
fn assert_missing_sync(run: &str, condition: &str, missing: [Option<&str>; 2]) -> String {
    let folder = CrashFolder::new();
    let mut explanations = String::new();
    for (file_system, missing) in ["ext4", "posix"].into_iter().zip(missing) {
        let line = format!(
            "elara crash-test --file-system {file_system} --setup 'mkdir d; echo old > f' \
             --run '{run} && echo ok' --check 'if read -r _; then {condition}; fi'"
        );
        let report = folder.document(missing.is_some().into(), &line);
        if let Some(missing) = missing {
            let finding = &report["groups"][0]["finding"];
            let conclusion = finding["conclusion"].as_str().expect("a text");
            assert!(conclusion.contains(&format!("fsync of {missing} before")), "{report:#}");
            explanations += &finding["explanation"].to_string();
        }
    }
    explanations
}

const FILE: Option<&str> = Some("f");
const WORKING_DIRECTORY: Option<&str> = Some("the working directory");

#[test]
fn a_new_mode_needs_a_sync_of_its_inode() {
    let explanation = assert_missing_sync("chmod 700 f", "test -x f", [FILE; 2]);
    assert!(explanation.contains("changed the mode of f"), "{explanation}");
    assert!(explanation.contains("the change of the mode of f is lost"), "{explanation}");

    for (rest, missing) in [
        ("sync f", [None; 2]),
        ("sync", [None; 2]),
        ("sync --data f", [FILE; 2]),
        ("echo | dd of=f conv=notrunc oflag=sync", [None; 2]),
        ("echo | dd of=f conv=notrunc oflag=dsync", [FILE; 2]),
    ] {
        assert_missing_sync(&format!("chmod 700 f; {rest}"), "test -x f", missing);
    }

    assert_missing_sync(": > g; sync g; chmod 700 g; mv g f; sync .", "test -x f", [None, FILE]);
    assert_missing_sync("chmod +t d; sync .", "test -k d", [None, Some("the directory d")]);
    assert_missing_sync("chmod +t .", "test -k .", [WORKING_DIRECTORY; 2]);
}

#[test]
fn chosen_times_and_extended_attributes_can_be_lost_too() {
    assert_missing_sync("touch -d @7 f", "test $(stat -c %Y f) = 7", [FILE; 2]);
    let python = |call| super::runnable(&format!(r#"python3 -c "import os; os.{call}" < f"#));
    let [set, get] =
        [r#"setxattr(0, \"user.a\", bytes(1))"#, r#"getxattr(0, \"user.a\")"#].map(python);
    assert_missing_sync(&set, &get, [FILE; 2]);
}

#[test]
fn on_ext4_an_fsync_commits_if_an_overwrite_has_changed_the_time_of_its_file() {
    for (run, on_ext4) in [
        (": > g; echo 1<> f; sync f", None),
        (": > g; echo 1<> f; sync --data f", WORKING_DIRECTORY),
        ("echo 1<> f; : > g; echo 1<> f; sync f", WORKING_DIRECTORY),
        ("echo 1<> f; : > g; sleep 0.02; echo 1<> f; sync f", None),
    ] {
        assert_missing_sync(run, "test -e g", [on_ext4, WORKING_DIRECTORY]);
    }
}
