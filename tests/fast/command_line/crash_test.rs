//! `elara crash-test`, with scripts of the shell as programs.
//! `tests/long/command_line/crash_test.rs` has the tests that try many states.

use support::crash_test::{CrashFolder, EXAMPLE, field};

#[test]
fn every_format_escapes_the_markup_that_a_program_prints() {
    let folder = CrashFolder::new();
    folder.write("save.sh", r"echo 1 > '<i>'; sync .; printf '<i>\033[31m\n'");
    folder.write(
        "check.sh",
        r"! read x || test -s '<i>' || { printf '<i>]]>\033[31m\r\n'; exit 1; }",
    );

    let text = folder.expect(1, &format!("{EXAMPLE} --report page.html --out result.json"));
    let page = folder.read("page.html");
    let xml = folder.expect(1, &format!("{EXAMPLE} --format junit"));

    assert!(text.contains(r"<i>]]>\u001b[31m"), "{text}");
    for output in [&text, &page, &xml, &folder.read("result.json")] {
        assert!(!output.contains(['\x1b', '\r']), "{output}");
    }
    for markup in [&page, &xml] {
        assert!(markup.contains("&lt;i&gt;]]&gt;") && !markup.contains("<i>"), "{markup}");
        assert!(markup.contains("Missing fsync of") && markup.contains(" --lose "), "{markup}");
    }
    assert!(xml.contains(r#"<testsuites tests="2" failures="2" errors="0">"#), "{xml}");
    assert!(page.contains("<dt>crash points</dt>") && !page.contains("<script"), "{page}");
    assert_eq!(folder.expect(1, &format!("{EXAMPLE} -q")).lines().count(), 2);
}

#[test]
fn without_a_check_the_report_lists_what_is_at_risk() {
    let folder = CrashFolder::new();
    let report =
        folder.expect(0, "elara crash-test --run 'echo 1 > safe; sync safe; echo 2 > risky'");
    assert!(field(&report, "At risk").contains("risky"), "{report}");

    let safe = folder.expect(0, "elara crash-test --run 'echo 1 > safe; sync safe .'");
    assert!(safe.contains("would lose nothing") && !safe.contains("At risk"), "{safe}");
}

#[test]
fn a_test_that_proves_nothing_is_unknown() {
    let folder = CrashFolder::new();
    for (options, reason) in [
        ("--run 'echo ok' --check true", "changed nothing"),
        ("--run 'echo 1 > /tmp/only' --check true", "/tmp/only, which is in memory"),
        (
            "--run 'while echo 1 > a; do :; done' --check true --for 100ms",
            "before the program had ended",
        ),
    ] {
        let report = folder.expect(3, &format!("elara crash-test {options}"));
        assert!(report.starts_with("Unknown") && report.contains(reason), "{report}");
    }

    let xml = folder.expect(3, "elara crash-test --run true --check true --format junit");
    assert!(xml.contains(r#"tests="1" failures="0" errors="1""#), "{xml}");
}
