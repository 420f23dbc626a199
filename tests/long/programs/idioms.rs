//! Crash tests of `idioms.c`: each wrong way to keep a file fails with the right cause, and each
//! right one passes.

use std::fs;
use std::process::Command;

use support::crash_test::CrashFolder;
use support::needs;

const SYNC_OF_DATA: &str = "Missing fsync of data before that acknowledgement.";
const SYNC_OF_DIRECTORY: &str =
    "Missing fsync of the working directory before that acknowledgement.";
const SYNC_BEFORE_RENAME: &str = "Missing fsync of new before that rename.";
const SYNC_BEFORE_REMOVAL: &str = "Missing fsync of the working directory before that removal.";
const NEVER_RECOVERABLE: &str = "This one is not, and no fsync helps.";

/// An idiom, the kind of its mistakes, and a part of the conclusion of each.
type Row = (&'static str, &'static str, &'static [&'static str]);

const WRONG_ON_BOTH: [Row; 20] = [
    ("w_append_no_sync", "missing-sync", &[SYNC_OF_DATA]),
    ("w_append_sync_file_range", "missing-sync", &[SYNC_OF_DATA]),
    ("w_stdio_sync_before_flush", "missing-sync", &[SYNC_OF_DATA]),
    ("w_sync_closed_fd", "missing-sync", &[SYNC_OF_DATA]),
    ("w_mmap_no_sync", "missing-sync", &[SYNC_OF_DATA]),
    ("w_mmap_async", "missing-sync", &[SYNC_OF_DATA]),
    ("w_mmap_other_page", "missing-sync", &[SYNC_OF_DATA]),
    ("w_mmap_unaligned", "missing-sync", &[SYNC_OF_DATA]),
    ("w_dsync_other_range", "missing-sync", &[SYNC_OF_DATA]),
    ("w_pointer_no_barrier", "missing-sync", &["Missing fsync of data before the last write."]),
    ("w_rename_no_file_sync", "missing-sync", &[SYNC_BEFORE_RENAME]),
    ("w_rename_sync_after", "missing-sync", &[SYNC_BEFORE_RENAME]),
    ("w_rename_sync_old_fd", "missing-sync", &[SYNC_BEFORE_RENAME]),
    ("w_rename_no_dir_sync", "missing-sync", &[SYNC_OF_DIRECTORY]),
    ("w_append_answer_first", "early-acknowledgement", &["acknowledge only what is done"]),
    ("w_overwrite_across_sector", "torn-write", &["a write is not atomic"]),
    ("w_manifest_of_zeros", "torn-write", &["a write is not atomic"]),
    ("w_truncate_rewrite", "not-atomic", &["This one is not until the write to data"]),
    ("w_lock_file_stays", "not-atomic", &[NEVER_RECOVERABLE]),
    ("w_socket_file_stays", "not-atomic", &[NEVER_RECOVERABLE]),
];

/// On ext4, another sync commits the journal, and with it the name that these forget.
const WRONG_ON_POSIX: [Row; 6] = [
    ("w_append_no_dir_sync", "missing-sync", &[SYNC_OF_DIRECTORY]),
    ("w_dir_sync_o_path", "missing-sync", &[SYNC_OF_DIRECTORY]),
    ("w_subdir_no_parent_sync", "missing-sync", &[SYNC_OF_DIRECTORY]),
    ("w_unlink_first", "missing-sync", &[SYNC_BEFORE_REMOVAL]),
    ("w_unlink_no_dir_sync", "missing-sync", &[SYNC_OF_DIRECTORY, SYNC_BEFORE_REMOVAL]),
    ("w_move_sync_source_only", "missing-sync", &["fsync of the directory b before that"]),
];

const WRONG_WITH_ERRORS: Row =
    ("w_retry_failed_sync", "ignored-error", &["a later fsync does not bring them back"]);

/// A folder with the program. Its name begins with a dot, because some idioms read all other files.
struct Idioms {
    folder: CrashFolder,
}

impl Idioms {
    fn build() -> Self {
        needs::tool("cc");
        let folder = CrashFolder::new();
        fs::copy("tests/programs/idioms.sh", folder.path(".idioms.sh")).expect("there is room");

        let mut compiler = Command::new("cc");
        compiler.args(["-g", "-pthread", "tests/programs/idioms.c", "-o"]);
        assert!(compiler.arg(folder.path(".idioms")).status().expect("`cc` starts").success());
        Self { folder }
    }

    fn names(&self, prefix: &str) -> Vec<String> {
        let all = self.folder.expect(0, "./.idioms");
        all.lines().filter(|name| name.starts_with(prefix)).map(str::to_owned).collect()
    }

    fn line(idiom: &str, options: &str) -> String {
        let [run, check] =
            ["run", "check"].map(|action| format!("sh .idioms.sh {action} ./.idioms {idiom}"));
        format!("elara crash-test --run '{run}' --check '{check}' {options}")
    }

    fn assert_passes(&self, idiom: &str, options: &str) {
        self.folder.expect(0, &Self::line(idiom, options));
    }

    fn assert_fails(
        &self,
        (idiom, mistake, conclusions): Row,
        options: &str,
        file_systems: &[&str],
    ) {
        let report = self.folder.document(1, &Self::line(idiom, options));
        let groups = report["groups"].as_array().expect("a list");
        assert_eq!(groups.len(), conclusions.len(), "{report:#}");

        for (finding, conclusion) in groups.iter().map(|group| &group["finding"]).zip(conclusions) {
            let found = finding["conclusion"].as_str().expect("a text");
            assert!(finding["mistake"] == mistake && found.contains(conclusion), "{report:#}");
            assert_eq!(
                finding["file-systems"].as_array().expect("a list"),
                file_systems,
                "{report:#}"
            );
            assert!(
                file_systems != ["posix"] || finding["is-forbidden-on-ext4"] == true,
                "{report:#}"
            );
        }
    }
}

#[test]
fn each_wrong_idiom_fails_on_ext4_with_its_cause_unless_the_journal_saves_it() {
    let idioms = Idioms::build();
    for row in WRONG_ON_BOTH {
        idioms.assert_fails(row, "", &["ext4", "posix"]);
    }
    for (idiom, ..) in WRONG_ON_POSIX {
        idioms.assert_passes(idiom, "");
    }

    let rows = WRONG_ON_BOTH.len() + WRONG_ON_POSIX.len() + [WRONG_WITH_ERRORS].len();
    assert_eq!(idioms.names("w_").len(), rows, "each wrong idiom has its row");
}

#[test]
fn each_wrong_idiom_fails_on_posix_with_its_cause() {
    let idioms = Idioms::build();
    // The test on ext4 has shown that each of these fails on both. Here, one stands for each cause.
    let mut causes = WRONG_ON_BOTH.to_vec();
    causes.dedup_by_key(|(.., conclusions)| *conclusions);
    for row in effort::sample_size(causes, WRONG_ON_BOTH.to_vec()) {
        idioms.assert_fails(row, "--file-system posix", &["ext4", "posix"]);
    }

    for row in WRONG_ON_POSIX {
        idioms.assert_fails(row, "--file-system posix", &["posix"]);
    }
}

#[test]
fn a_repeated_sync_is_wrong_only_after_an_error_and_an_exit_is_right() {
    let idioms = Idioms::build();
    idioms.assert_passes(WRONG_WITH_ERRORS.0, "--file-system posix");
    idioms.assert_fails(WRONG_WITH_ERRORS, "--errors", &["ext4", "posix"]);
    for options in ["--errors", "--errors --file-system posix"] {
        idioms.assert_passes("r_exit_on_failed_sync", options);
    }
}

#[test]
fn each_correct_idiom_passes_on_both_file_systems() {
    let idioms = Idioms::build();
    let correct = idioms.names("r_");
    assert_eq!(correct.len(), 27);

    for idiom in &correct {
        idioms.assert_passes(idiom, "--file-system posix");
    }

    // POSIX allows each state that ext4 can leave.
    for idiom in correct.iter().step_by(effort::sample_size(5, 1)) {
        idioms.assert_passes(idiom, "");
    }
}

/// It takes ten times as long, so one idiom stands for each family.
#[test]
fn correct_idioms_pass_when_power_fails_in_their_recovery_too() {
    let idioms = Idioms::build();
    for idiom in ["r_append", "r_rename", "r_unlink", "r_mmap"] {
        idioms.assert_passes(idiom, "--crash-recovery --file-system posix");
    }
}
