//! Small programs in C, each of which shows one behaviour of Linux. They must print the same under
//! elara.
//!
//! `probes/probe.h` says how to write one.

use std::ffi::OsStr;
use std::fs;
use std::process::Command;
use std::time::Duration;

use crate::differences::{Comparison, assert_differences_are_listed, selected};
use crate::lab::{Lab, Run, in_parallel, sources};

/// On Linux a probe takes a second at most. This is more than its own timeouts, so that it can say
/// what it waited for.
const NATIVE_LIMIT: Duration = Duration::from_secs(60);

/// Under elara a probe takes a fraction of a second, unless elara hangs.
const SIMULATED_LIMIT: Duration = Duration::from_secs(15);

/// Probes mostly sleep, so more of them run at a time than there are processors.
const THREADS: usize = 8;

/// The ending of the name of a pair whose server and client run on two nodes.
const TWO_NODES: &str = "/two-nodes";

#[test]
fn probes_print_the_same_as_on_linux() {
    let lab = Lab::new();
    let program = build(&lab);
    let rows = lab.natively(&[&program], NATIVE_LIMIT).lines;
    let probes: Vec<(&str, &str)> = rows.iter().filter_map(|row| row.split_once(' ')).collect();
    assert!(!probes.is_empty(), "the program lists no probes");

    let is_pair = |name: &str| probes.contains(&(name, "pair"));
    let names = || probes.iter().map(|(name, _)| *name);

    let results = in_parallel(&selected(names()), THREADS, |name| {
        let native = output(lab.natively(&[&program, name, "native"], NATIVE_LIMIT));
        let is_complete =
            has_ended(&native) && !native.iter().any(|line| line.starts_with("cannot "));
        assert!(is_complete, "the probe {name} does not work on Linux itself: {native:#?}");

        let compare = |suffix: &str, mode: &str, nodes: usize| {
            let simulated =
                output(lab.under_elara(&[&program, name, mode], nodes, SIMULATED_LIMIT));
            let name = format!("{name}{suffix}");
            Comparison { name, is_same: simulated == native, native: native.clone(), simulated }
        };
        let mut comparisons = vec![compare("", "one-node", 1)];
        if is_pair(name) {
            comparisons.push(compare(TWO_NODES, "two-nodes", 2));
        }
        comparisons
    });

    let pairs: Vec<String> =
        names().filter(|name| is_pair(name)).map(|name| format!("{name}{TWO_NODES}")).collect();
    let all: Vec<&str> = names().chain(pairs.iter().map(String::as_str)).collect();
    assert_differences_are_listed(
        "probes",
        &all,
        &results.into_iter().flatten().collect::<Vec<_>>(),
    );
}

/// Compiles the probes. Returns the path of the program.
pub fn build(lab: &Lab) -> String {
    let files = fs::read_dir(sources().join("probes")).expect("the folder of the probes");
    let files = files.map(|entry| entry.expect("an entry").path());
    let files: Vec<_> = files.filter(|path| path.extension() == Some("c".as_ref())).collect();

    let objects = in_parallel(&files, THREADS, |file| {
        let object = lab.path(&format!("{}.o", file.file_stem().expect("a name").display()));
        compile(&[OsStr::new("-c"), file.as_os_str()], &object);
        object
    });

    compile(&objects, &lab.path("built"));
    lab.install(lab.path("built").as_ref(), "probes");
    lab.path("probes")
}

fn compile(inputs: &[impl AsRef<OsStr>], output: &str) {
    let mut compiler = Command::new("cc");
    compiler.args(["-Wall", "-Wextra", "-Werror", "-pthread", "-o", output]).args(inputs);
    let built = compiler.output().expect("`cc` starts; install the packages gcc and libc6-dev");
    assert!(built.status.success(), "{}", String::from_utf8_lossy(&built.stderr));
}

fn has_ended(lines: &[String]) -> bool {
    lines.last().is_some_and(|line| line == "end")
}

/// The lines of a probe, and how its run ended if it has not reached its end.
pub fn output(Run { mut lines, has_hung, ending }: Run) -> Vec<String> {
    if has_hung || !has_ended(&lines) {
        lines.push(format!("({ending})"));
    }
    lines
}
