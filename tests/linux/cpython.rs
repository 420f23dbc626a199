//! The tests with which Python checks its calls to the operating system. Those that pass on Linux
//! must pass under elara.
//!
//! Nobody wrote them with elara in mind, so they find what the probes do not think of. `cpython.py`
//! runs them.

use std::time::Duration;

use crate::differences::{Comparison, announce, assert_differences_are_listed, selected};
use crate::lab::{Lab, Run, in_parallel, sources};

/// The system's own Python. Another one on the `PATH` may be a script, or have other tests.
const PYTHON: &str = "/usr/bin/python3";

const MODULES: [&str; 16] = [
    "test.test_asyncio",
    "test.test_multiprocessing_fork",
    "test.test_subprocess",
    "test.test_socket",
    "test.test_signal",
    "test.test_threading",
    "test.test_selectors",
    "test.test_select",
    "test.test_poll",
    "test.test_epoll",
    "test.test_os",
    "test.test_posix",
    "test.test_fcntl",
    "test.test_mmap",
    "test.test_time",
    "test.test_shutil",
];

/// Protocols that only some kernels have. Their tests are left out, or the list of differences
/// would depend on the machine.
const OPTIONAL_PROTOCOLS: &str =
    "Bluetooth CANTest CryptoAPI ISOTP J1939 QIPCRTR RDSTest SCTP TIPC UDPLITE VSOCK";

/// The share of the tests that must pass on Linux, in percent. Some tests are for other systems.
const COMPARED_PERCENT_MIN: usize = 80;

/// The number of tests for which Python starts once.
const BATCH: usize = 25;

/// The real time for one start of Python. A batch needs a few seconds.
const LIMIT: Duration = Duration::from_secs(90);

/// The processor time for one start of Python. The slowest batches exceed the lab's default.
const PROCESSOR_LIMIT: Duration = Duration::from_secs(15);

/// The number of batches that run at a time. Many tests sleep.
const THREADS: usize = 8;

/// The number of lines of a test's output that a message shows.
const SHOWN_MAX: usize = 30;

struct Outcome {
    /// `passed`, `skipped`, `failed`, or what else became of the test.
    verdict: String,
    output: Vec<String>,
}

impl Outcome {
    fn has_passed(&self) -> bool {
        self.verdict == "passed"
    }

    fn tail_of_output(&self) -> Vec<String> {
        let last = &self.output[self.output.len().saturating_sub(SHOWN_MAX)..];
        last.iter().cloned().chain([format!("({})", self.verdict)]).collect()
    }
}

#[test]
fn the_tests_pass_as_on_linux() {
    let mut lab = Lab::new();
    lab.processor_limit = PROCESSOR_LIMIT;
    lab.install(&sources().join("cpython.py"), "cpython.py");

    let all = list(&lab);
    let mut names: Vec<&str> = all.iter().map(String::as_str).collect();
    names.sort_unstable();
    names.dedup();
    let chosen = selected(names.iter().copied());

    let modules = chosen.chunk_by(|one, other| module_of(one) == module_of(other));
    let batches: Vec<&[&str]> = modules.flat_map(|tests| tests.chunks(BATCH)).collect();
    let compared = in_parallel(&batches, THREADS, |batch| compare(&lab, batch));
    let comparisons: Vec<Comparison> = compared.into_iter().flatten().collect();

    for name in &chosen {
        let module = module_of(name);
        let is_compared = comparisons.iter().any(|test| module_of(&test.name) == module);
        assert!(is_compared, "no test of {module} passes on Linux itself");
    }

    let count = comparisons.len();
    let all = chosen.len();
    assert!(
        count * 100 >= all * COMPARED_PERCENT_MIN,
        "only {count} of {all} pass on Linux itself"
    );
    assert_differences_are_listed("cpython", &names, &comparisons);
}

/// The names of all tests of [`MODULES`].
fn list(lab: &Lab) -> Vec<String> {
    let script = lab.path("cpython.py");
    let run = lab.natively(&[&[PYTHON, &script, "list"], &MODULES[..]].concat(), LIMIT);

    let names = run.lines.iter().filter_map(|line| line.strip_prefix("@test "));
    let is_optional =
        |name: &str| OPTIONAL_PROTOCOLS.split(' ').any(|protocol| name.contains(protocol));
    // A module that skips itself, such as one for Windows, is listed as a test of `unittest`.
    let names = names.filter(|name| MODULES.contains(&module_of(name)));
    let names: Vec<String> = names.filter(|name| !is_optional(name)).map(str::to_owned).collect();

    assert!(
        MODULES.iter().all(|module| names.iter().any(|name| module_of(name) == *module)),
        "install the packages python3 and libpython3.11-testsuite of Debian 12:\n{}",
        run.lines.join("\n"),
    );
    names
}

/// The module of a test: the first two parts of its name.
fn module_of(name: &str) -> &str {
    name.match_indices('.').nth(1).map_or(name, |(end, _)| &name[..end])
}

/// Runs tests on Linux, and those that pass there under elara.
fn compare(lab: &Lab, names: &[&str]) -> Vec<Comparison> {
    let script = lab.path("cpython.py");
    let native = outcomes(names, |names| {
        lab.natively(&[&[PYTHON, &script, "native"], names].concat(), LIMIT)
    });

    let mut passed = Vec::new();
    for (&name, outcome) in names.iter().zip(native) {
        if outcome.has_passed() {
            passed.push((name, outcome));
        } else if outcome.verdict != "skipped" {
            announce(&format!(
                "not compared, because on Linux itself it {}: {name}",
                outcome.verdict
            ));
        }
    }

    let names: Vec<&str> = passed.iter().map(|(name, _)| *name).collect();
    let simulated = outcomes(&names, |names| {
        lab.under_elara(&[&[PYTHON, &script, "node"], names].concat(), 1, LIMIT)
    });

    let comparison = |((name, native), simulated): ((&str, Outcome), Outcome)| Comparison {
        name: name.to_owned(),
        is_same: simulated.has_passed(),
        native: native.tail_of_output(),
        simulated: simulated.tail_of_output(),
    };
    passed.into_iter().zip(simulated).map(comparison).collect()
}

/// The outcome of each test. `start` runs Python for some of them. It is called again if a test
/// has killed Python.
fn outcomes(names: &[&str], start: impl Fn(&[&str]) -> Run) -> Vec<Outcome> {
    let mut outcomes = Vec::new();
    let mut batch = names.len();

    while outcomes.len() < names.len() {
        let before = outcomes.len();
        let Run { lines, ending, .. } = start(&names[before..names.len().min(before + batch)]);
        // elara has printed nothing if it had to be killed, so any of the tests may be to blame.
        if lines.is_empty() && batch > 1 {
            batch = 1;
            continue;
        }

        let mut output = Vec::new();
        for line in lines.into_iter().filter(|line| !line.trim().is_empty()) {
            if let Some(name) = line.strip_prefix("@begin ") {
                assert_eq!(name, names[outcomes.len()], "the tests run once, in order");
            } else if let Some(verdict) = line.strip_prefix("@end ") {
                let output = std::mem::take(&mut output);
                outcomes.push(Outcome { verdict: verdict.to_owned(), output });
            } else {
                output.push(line);
            }
        }

        // Only the first test has had all the time. A later one that was cut off is the first of
        // the next start.
        if outcomes.len() == before {
            outcomes.push(Outcome { verdict: format!("has no verdict: {ending}"), output });
        }
    }
    outcomes
}
