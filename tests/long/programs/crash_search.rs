//! Mistakes that a crash test finds only with several losses or with `--second-life`, and how it
//! describes them.

use serde_json::Value;
use support::crash_test::{CrashFolder, EXAMPLE, field};
use support::needs;
use support::program::refused;

const TEST: &str = "elara crash-test --setup 'sh setup' --run 'sh run' --check 'sh check'";

/// A folder with the scripts of [`TEST`]. `put FROM TO` overwrites a file with one write.
fn folder(setup: &str, run: &str, check: &str) -> CrashFolder {
    let folder = CrashFolder::new();
    let put = "put() { dd if=$1 of=$2 bs=64K conv=notrunc status=none; }";
    for (name, script) in [("setup", setup), ("run", run), ("check", check)] {
        // Each tool would load the locale, for each state.
        folder.write(name, &format!("LANG=C\n{put}\n{script}\n"));
    }
    folder
}

/// The only mistake that a test with these options finds. Its replay must show it again.
#[track_caller]
fn only_mistake(folder: &CrashFolder, options: &str) -> Value {
    let report = folder.document(1, &format!("{TEST} {options}"));
    let [group] = &report["groups"].as_array().unwrap()[..] else { panic!("{report:#}") };
    let again = folder.document(1, group["replay"].as_str().unwrap());
    assert_eq!(again["groups"][0]["finding"], group["finding"]);
    group["finding"].clone()
}

#[test]
fn a_log_that_is_not_synced_before_its_table_needs_two_losses() {
    let run = "echo 2 > wal; $BARRIER; put after heap; sync heap";
    let check = "read _ < wal || cmp -s heap before || cmp -s heap after";
    let folder = folder("cp before heap; : > wal", run, check);
    folder.write("before", &"1".repeat(8192));
    folder.write("after", &"2".repeat(8192));

    assert_eq!(
        only_mistake(&folder, "")["conclusion"],
        "Missing fsync of wal before the write to heap."
    );

    let correct = format!("{TEST} --env 'BARRIER=sync wal'");
    let report = folder.expect(0, &correct);
    assert!(
        report.starts_with("Ok: each state that was tried") && report.contains(" of at most 65,5"),
        "{report}"
    );
}

#[test]
fn a_write_is_torn_in_its_middle_and_at_its_front() {
    let check = "! grep -qx \"$LOOKS_WHOLE\" page || cmp -s page before || exec cmp -s page after";
    let folder = folder("cp before page", "put after page; sync page", check);
    folder.write("before", &"1".repeat(20_480));
    folder.write("after", &"2".repeat(20_480));
    assert_eq!(only_mistake(&folder, "--env 'LOOKS_WHOLE=2.*2'")["mistake"], "torn-write");

    folder.write("before", &"1".repeat(64));
    folder.write("after", &format!("{:1<64}", "1122"));
    let report = folder.expect(0, &format!("{TEST} --env 'LOOKS_WHOLE=.*'"));
    assert!(
        report.starts_with("Ok: every state passed") && report.contains("all 2 states"),
        "{report}"
    );

    assert_eq!(
        only_mistake(&folder, "--env 'LOOKS_WHOLE=.*' --torn-sectors")["mistake"],
        "torn-write"
    );
}

#[test]
fn more_time_finds_a_rare_state() {
    let folder = folder("cp before page", "put after page; sync page", "! cmp -s page rare");
    for (name, sectors) in
        [("before", "1111111111"), ("after", "2222222222"), ("rare", "1212121222")]
    {
        folder.write(name, &sectors.chars().flat_map(|digit| [digit; 512]).collect::<String>());
    }
    assert_eq!(only_mistake(&folder, "--for 10m")["mistake"], "torn-write");
}

#[test]
fn a_second_life_must_not_trust_the_page_cache() {
    let run =
        "if [ \"$(cat blob)\" != 7 ]; then echo 7 > blob; sync blob; fi; sync . $ALSO; echo kept";
    let folder = folder("", run, "! read x || [ \"$(cat blob)\" = 7 ]");
    for options in [
        "",
        "--second-life --env ALSO=blob",
        "--second-life --faults kill",
        "--second-life --faults power-failure",
    ] {
        folder.expect(0, &format!("{TEST} {options}"));
    }

    let finding = only_mistake(&folder, "--second-life");
    assert_eq!(
        finding["explanation"][0],
        "The program wrote 2 bytes to blob. It was killed, and all its writes survived. Then it \
         ran again."
    );
    assert_eq!(finding["conclusion"], "Missing fsync of blob before that acknowledgement.");
}

#[test]
fn a_second_life_must_not_append_behind_a_torn_record() {
    let run = "printf '<' >> log; echo '>' >> log; sync log; echo logged";
    let folder = folder(": > log", run, "[ $(grep -acx '<>' log) -ge $(wc -l) ]");
    folder.expect(0, TEST);
    for faults in ["kill", "power-failure"] {
        let finding = only_mistake(&folder, &format!("--second-life --faults {faults}"));
        assert_eq!(finding["mistake"], "not-recovered");
        let survivors = if faults == "kill" { "writes survived" } else { "nothing was lost" };
        assert!(finding["explanation"][0].to_string().contains(survivors), "{finding:#}");
    }

    folder.write("run", "mkdir lock && rmdir lock");
    assert!(folder.expect(3, &format!("{TEST} --second-life")).contains("The program failed in"));
}

#[test]
fn a_kill_loses_nothing_but_interrupts_a_rewrite() {
    let folder = folder("echo 1 > n", "echo 2 > m; mv m n", "[ -s n ]");
    assert_eq!(only_mistake(&folder, "")["mistake"], "missing-sync");
    folder.expect(0, &format!("{TEST} --faults kill"));

    folder.write("run", "echo 2 > n");
    assert_eq!(only_mistake(&folder, "--faults kill")["explanation"][1], "It was killed.");
}

#[test]
fn an_acknowledgement_is_only_called_early_if_its_work_follows_it() {
    let run = "echo 1 > wal; sync wal; echo done; cat wal > heap; sync heap";
    let folder = folder(": > wal; : > heap", run, "! read x || [ -s heap ]");
    let finding = only_mistake(&folder, "");
    assert_eq!(finding["mistake"], "not-recovered");
    assert_eq!(
        finding["explanation"][0],
        "The program wrote 2 bytes to wal, synced wal, and printed `done`."
    );

    folder.write("run", "echo done; echo 1 > heap; sync heap");
    assert_eq!(only_mistake(&folder, "")["mistake"], "early-acknowledgement");
}

#[test]
fn an_error_is_only_called_ignored_if_the_program_goes_on_as_without_it() {
    let folder = folder("echo 1 > n", "echo 2 > m && sync m || $REACTION; mv m n", "[ -s n ]");
    for (reaction, mistake) in [("true", "ignored-error"), ("exec rm n", "after-error")] {
        let report = folder.document(1, &format!("{TEST} --errors --env 'REACTION={reaction}'"));
        let mut groups = report["groups"].as_array().unwrap().iter();
        assert!(groups.all(|group| group["finding"]["mistake"] == mistake), "{report:#}");
    }
}

#[test]
fn one_loop_is_one_mistake_and_two_functions_are_two() {
    let each = |body| format!("for it in red green blue; do {body}; done");
    let check = each("[ ! -e $it -o -s $it ] || { echo $it has no text; exit 1; }");
    let folder = folder("", &each("echo 1 > $it.next; mv $it.next $it"), &check);
    let report = folder.expect(1, TEST);
    assert!(report.contains("It was seen in 3 files") && !report.contains("Mistake 2"), "{report}");

    needs::tool("cc");
    needs::tool("addr2line");
    let save = |name| {
        format!("void {name}(char *a, char *b) {{ write(creat(a, 0600), a, 1); rename(a, b); }}\n")
    };
    let main = r#"int main() { one("r", "red"); two("b", "blue"); }"#;
    let headers = "#include <fcntl.h>\n#include <stdio.h>\n#include <unistd.h>\n";
    folder.write("two.c", &[headers, &save("one"), &save("two"), main].concat());
    folder.write("run", "./two");

    assert!(
        folder
            .expect(1, &format!("cc -g two.c -o two && {TEST}"))
            .starts_with("Violation: 2 mistakes")
    );
}

#[test]
fn a_known_mistake_is_counted_and_hides_no_other() {
    let folder = CrashFolder::new();
    let line = format!("{EXAMPLE} --known 'sync of count.new before that rename'");
    let report = folder.expect(0, &line);
    assert!(report.starts_with("Ok: no new mistake, and 1 known one"), "{report}");
    assert!(field(&report, "Next").contains("--known"), "{report}");

    for shard in 1..=2 {
        folder.expect(0, &format!("{line} --shard {shard}/2 --out {shard}.json"));
    }
    assert_eq!(folder.expect(0, "elara merge 1.json 2.json").lines().next(), report.lines().next());

    assert!(folder.expect(1, &format!("{EXAMPLE} --known other")).contains("No mistake matches"));
    folder.write("save.sh", &folder.read("save.sh").replace("sync .", ""));
    assert!(folder.expect(1, &line).contains("Missing fsync of the working directory"));

    refused(&folder.output(&format!("{EXAMPLE} --known '('")), "regular expression");
    refused(&folder.output(&format!("{EXAMPLE} --known ''")), "every mistake");
}

#[test]
fn a_known_gap_between_two_renames_does_not_hide_the_missing_sync() {
    let folder = folder("echo 1 > n", "echo 2 > m; mv n old; mv m n", "[ -s n ]");
    let finding = only_mistake(&folder, "--known 'unrecoverable operation'");
    assert_eq!(finding["conclusion"], "Missing fsync of m before that rename.");
}

#[test]
fn a_known_mistake_hides_no_neighbour() {
    for (run, check, known, new) in [
        // The names differ only in a number.
        (
            "for n in 1 2; do echo 1 > m$n; mv m$n n$n; done",
            "[ ! -e n1 -o -s n1 ] && [ ! -e n2 -o -s n2 ]",
            "sync of m1",
            "fsync of m2 before that rename",
        ),
        // The same file lacks a second sync.
        (
            "echo 1 > m; mv m n; sync .; echo 2 >> n; echo done",
            "[ -s n ] && { ! read x || { read x; read x; } < n; }",
            "before that rename",
            "fsync of n before that acknowledgement",
        ),
        // The operation that ends the known failure relies on another file.
        (
            "echo 1 > data; mv n old; mv old new",
            "[ -e n ] || [ -e new -a -s data ]",
            "unrecoverable operation",
            "fsync of data before that rename",
        ),
        // The second failure begins before the first has ended.
        (
            "mv n old; mkdir lock; mv old n; rmdir lock",
            "[ ! -e lock ] || { echo locked; exit 1; }; [ -e n ]",
            "renamed n to old",
            "until the removal of lock",
        ),
    ] {
        let folder = folder("echo 0 > n", run, check);
        let finding = only_mistake(&folder, &format!("--known '{known}'"));
        assert!(finding["conclusion"].to_string().contains(new), "{finding:#}");
    }
}

#[test]
fn a_renamed_file_and_one_that_it_points_to_are_two_mistakes() {
    let run = "echo 1 > data; echo 1 > m; mv m index";
    let folder = folder("", run, "[ ! -e index ] || [ -s index -a -s data ]");
    assert!(folder.expect(1, TEST).starts_with("Violation: 2 mistakes"));
}

#[test]
fn a_replay_loses_no_synced_bytes() {
    let folder = folder("echo 1 > log", "echo 2 >> log", "! grep -qav '[12]' log");
    let report = folder.expect(1, TEST);
    assert!(field(&report, "Replay").ends_with("'bytes:2..4 log'"), "{report}");
}
