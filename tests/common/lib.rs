//! Helpers that the tests of whole scenarios share.

#![allow(clippy::unwrap_used, reason = "a panic fails the test")]
#![allow(
    missing_docs,
    clippy::must_use_candidate,
    reason = "only our own tests call these helpers"
)]
#![allow(clippy::new_without_default, reason = "a default must not create a folder")]
#![allow(clippy::missing_errors_doc, reason = "the error is the message of a failed test")]

pub mod book;
pub mod builder;
pub mod clusters;
#[cfg(target_os = "linux")]
pub mod crash_test;
pub mod folder;
pub mod judge;
pub mod needs;
pub mod outputs;
pub mod pinned;
pub mod playground;
pub mod program;
pub mod proof;
pub mod replicas;
pub mod rule;
pub mod schema;
pub mod sources;
pub mod steps;
pub mod storm;
pub mod stuck;
pub mod transaction_store;
#[cfg(target_os = "linux")]
pub mod user;

use std::fmt::Debug;
use std::fs;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{MAIN_SEPARATOR, Path, PathBuf};
use std::process::{Child, Command, Output};
use std::sync::LazyLock;
use std::time::Duration;

use elara::book::descriptions;
use elara_run::options::RunOptions;
use elara_run::report::RunReport;
use elara_scenario::{Scenario, ScenarioError, ScenarioFile};
use elara_simulation::world::cluster::Topology;
use elara_simulation::world::fault::ScheduledFault;

/// The root of the repository.
fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR")).ancestors().nth(2).expect("this crate is in tests/common")
}

/// The path of the `elara` that cargo has built for the running test. Tests are in a folder beside
/// it, at a depth that depends on Cargo's version.
pub fn elara_path() -> &'static str {
    static PATH: LazyLock<String> = LazyLock::new(|| {
        let test = std::env::current_exe().expect("the test has a path");
        let name = format!("elara{}", std::env::consts::EXE_SUFFIX);
        let program = test.ancestors().map(|folder| folder.join(&name)).find(|path| path.is_file());
        program.expect("Cargo has built elara in a folder above the test").display().to_string()
    });
    &PATH
}

/// The text that a program printed on standard error.
pub fn stderr(output: &Output) -> String {
    String::from_utf8(output.stderr.clone()).expect("it is text")
}

/// The message of a test that fails.
pub fn failure_of(test: impl FnOnce()) -> String {
    let panic = catch_unwind(AssertUnwindSafe(test)).expect_err("the test fails");
    *panic.downcast::<String>().expect("a message that was put together")
}

/// Runs the current test again in a process of its own, where it calls `test`. Expects that process
/// to fail, and returns its standard error. `variables` are added to its environment.
pub fn failure_alone(test: impl FnOnce(), variables: &[(&str, &str)]) -> String {
    if std::env::var_os("IS_CHILD").is_some() {
        test();
        std::process::exit(0);
    }

    let mut child = Command::new(std::env::current_exe().unwrap());
    child.args([std::thread::current().name().unwrap(), "--exact", "--nocapture"]);
    let output = child.env("IS_CHILD", "").envs(variables.iter().copied()).output().unwrap();
    assert!(!output.status.success(), "the test passes:\n{}", stderr(&output));
    stderr(&output)
}

/// The file in which a failed test has saved its run.
pub fn saved_file(message: &str) -> &str {
    let (_, rest) = message.split_once("\nsaved: ").unwrap_or_else(|| panic!("{message}"));
    rest.split(' ').next().expect("there is a first word")
}

/// Sends Ctrl-C to a program. It uses the shell, because not every machine has a program `kill`.
pub fn interrupt(child: &Child) {
    let kill = Command::new("sh").arg("-c").arg(format!("kill -INT {}", child.id())).status();
    assert!(kill.expect("a shell starts").success());
}

/// The sorted paths of all shipped scenarios, relative to the crate. Leaves out the recorded
/// failures and the scenarios of real servers.
pub fn shipped() -> Vec<String> {
    let root = root();
    let mut files = Vec::new();
    collect(&root.join("scenarios"), &mut files);

    let relative_name = |path: PathBuf| {
        let relative = path.strip_prefix(root).expect("a path under the root");
        relative.display().to_string().replace(MAIN_SEPARATOR, "/")
    };
    let files = files.into_iter().map(relative_name);

    // The schema for editors is hidden.
    let left_out = ["scenarios/without/", "scenarios/servers/", "/."];
    files.filter(|file| !left_out.iter().any(|part| file.contains(part))).collect()
}

fn collect(folder: &Path, files: &mut Vec<PathBuf>) {
    let entries = fs::read_dir(folder).expect("a folder of scenarios");
    let mut entries: Vec<_> = entries.map(|entry| entry.expect("an entry").path()).collect();
    entries.sort();

    for path in entries {
        if path.is_dir() {
            collect(&path, files);
        } else if path.extension().is_some_and(|extension| extension == "json") {
            files.push(path);
        }
    }
}

/// Loads a shipped scenario, with at most 100 nodes. A scenario with 1,000 nodes would take as long
/// as all others together, and would test no more.
pub fn load(file: &str) -> Scenario {
    load_file(file).scenario
}

/// As [`load`], with the annotations of the file.
pub fn load_file(name: &str) -> ScenarioFile {
    let bytes = fs::read(root().join(name)).expect("a shipped scenario");
    let mut file = parse_file(name, &bytes, &[]).unwrap_or_else(|error| panic!("{error}"));

    if file.scenario.cluster.size() > 100 {
        file.scenario.cluster = Topology::of_size(100);
    }
    file
}

/// Reads a file of one of the shipped systems.
pub fn parse_file(name: &str, bytes: &[u8], set: &[String]) -> Result<ScenarioFile, ScenarioError> {
    ScenarioFile::parse(&descriptions(), name, bytes, set)
}

/// As [`parse_file`], without the annotations of the file.
pub fn parse(name: &str, bytes: &[u8], set: &[String]) -> Result<Scenario, ScenarioError> {
    Ok(parse_file(name, bytes, set)?.scenario)
}

/// A scenario of raft-kv that pauses the leader four times. It is long enough for tests of faults
/// and of shrinking.
pub fn paused_leader() -> Scenario {
    let mut scenario = load("scenarios/patterns/09-generation-clock.json");
    let first = scenario.faults.remove(0);

    let later = |seconds| {
        let at = first.at + Duration::from_secs(seconds);
        ScheduledFault { at, ..first.clone() }
    };
    scenario.faults = [0, 4, 8, 12].map(later).to_vec();

    scenario.duration = Duration::from_secs(18);
    scenario.calm = Duration::from_secs(1);
    scenario
}

/// The scenario of the total power failure.
pub const POWER_FAILURE: &str = "scenarios/total-power-failure.json";

/// One run of a scenario, with some patterns off.
pub fn run(scenario: &Scenario, seed: u64, without: &[String]) -> RunReport {
    run_file(&scenario.into(), seed, without)
}

/// As [`run`], judged by the annotations of the file.
pub fn run_file(file: &ScenarioFile, seed: u64, without: &[String]) -> RunReport {
    let options =
        RunOptions { seed: Some(seed), without: without.to_vec(), ..RunOptions::of_file(file) };
    crate::book::run(&file.scenario, &options).unwrap_or_else(|error| panic!("{error}"))
}

/// The message of a failed expectation: enough to run it again.
pub fn shown(file: &str, report: &RunReport) -> String {
    let off: Vec<&str> =
        report.without.iter().flat_map(|name| [" --without ", name.as_str()]).collect();
    let off = off.concat();
    let seed = report.seed;
    format!("{file}: {report}\n  replay: cargo run -- run {file} --seed {seed}{off}")
}

/// Counts how many wrong versions of a system the expected checker finds.
pub struct Mutants {
    system: &'static str,
    found: Vec<String>,
    missed: Vec<String>,
}

impl Mutants {
    pub const fn of(system: &'static str) -> Self {
        Self { system, found: Vec::new(), missed: Vec::new() }
    }

    /// Runs a mutant, seed by seed, until `checker` reports a violation.
    pub fn hunt(
        &mut self,
        mutant: &impl Debug,
        checker: &str,
        mut seeds: impl Iterator<Item = u64>,
        run: impl Fn(u64) -> RunReport,
    ) {
        let finds = |seed: &u64| run(*seed).violations.iter().any(|found| found.checker == checker);
        match seeds.find(finds) {
            Some(seed) => self.found.push(format!("{mutant:?}: {checker}, seed {seed}")),
            None => self.missed.push(format!("{mutant:?}: not {checker} with any seed")),
        }
    }

    /// Prints the score, which `cargo test -- --nocapture` shows.
    pub fn assert_all_found(self) {
        let found = self.found.len();
        let all = found + self.missed.len();
        println!("mutants of {}: {found} of {all} found", self.system);
        println!("  {}", [&self.found[..], &self.missed].concat().join("\n  "));
        assert!(self.missed.is_empty(), "{:#?}", self.missed);
    }
}

/// The faults that nodes in Rust cannot have.
pub const FAULTS_OF_SERVERS: [&str; 9] = [
    "administer",
    "cancel",
    "execute",
    "kill-process",
    "network-error",
    "pause-process",
    "pause-thread",
    "put-error",
    "reset-connections",
];
