//! The table of the processor time of an operation, in each simulator.
//!
//! Each measurement is a process of its own, because elara and madsim both replace functions of the
//! C library, and so cannot be in one program.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use nix::sys::resource::{UsageWho, getrusage};
use nix::sys::time::TimeValLike;

/// The simulators take turns this often. The least time of each counts, because other work on the
/// machine can only add to it.
const REPETITIONS: usize = 5;

/// The title of each row, its shape, its number of seeds, and the virtual milliseconds of a run.
const ROWS: [(&str, &str, u64, u64); 9] = [
    ("a connection for each request", "fresh", 32, 2_500),
    ("lasting connections", "pooled", 32, 2_500),
    ("values of 16 KiB, sent to four replicas", "large", 32, 1_000),
    ("20 clients, four replicas written at once", "concurrent", 32, 500),
    ("clients pause 5 ms", "pause-5", 3, 10_000),
    ("clients pause 20 ms", "pause-20", 3, 20_000),
    ("clients pause 50 ms", "pause-50", 3, 20_000),
    ("clients pause 50 ms, 100 nodes", "100-nodes", 3, 1_000),
    ("openraft, 5 nodes", "openraft", 3, 20_000),
];

pub fn print() {
    let this = std::env::current_exe().expect("the program has a path");
    let madsim = build_madsim(&this);
    let columns = [
        (&madsim, None),
        (&this, Some("turmoil")),
        (&this, Some("elara")),
        (&this, Some("elara-checked")),
    ];

    println!("| work | madsim | turmoil | elara | to turmoil | with the check | to turmoil |");
    println!("|---|---|---|---|---|---|---|");
    for (title, shape, seeds, millis) in ROWS {
        // openraft calls tokio, which madsim replaces.
        let first = usize::from(shape == "openraft");
        let mut least = [f64::INFINITY; 4];
        for _ in 0..REPETITIONS {
            for (least, (program, simulator)) in least.iter_mut().zip(columns).skip(first) {
                let [(_, start), (operations, all)] = [0, seeds].map(|seeds| {
                    let mut command = Command::new(program);
                    command.args(simulator).args([shape, &seeds.to_string(), &millis.to_string()]);
                    operations_and_micros(&mut command)
                });
                assert!(operations > 30, "{title}: only {operations} operations were done");
                // Without any seed, a program only starts and warms up.
                *least = least.min((all - start) as f64 / operations as f64);
            }
        }

        let time = |time: f64| if time.is_finite() { format!("{time:.0} us") } else { "-".into() };
        let [madsim, turmoil, elara, checked] = least.map(time);
        let [.., ratio, checked_ratio] = least.map(|time| time / least[1]);
        println!(
            "| {title} | {madsim} | {turmoil} | {elara} | {ratio:.3} | {checked} | \
             {checked_ratio:.3} |"
        );
    }
}

/// Builds the program in the folder `madsim`, in a target folder next to this program.
fn build_madsim(this: &Path) -> PathBuf {
    let target = this.with_file_name("madsim");
    let mut cargo = Command::new(env!("CARGO"));
    cargo.args(["build", "--release", "--locked", "--quiet", "--target-dir"]).arg(&target);
    // With this flag, madsim simulates. Without it, it calls tokio.
    cargo.env("RUSTFLAGS", "--cfg madsim");
    cargo.current_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join("madsim"));
    assert!(cargo.status().expect("cargo starts").success(), "madsim does not build");
    target.join("release/on-madsim")
}

/// Runs a command that prints the number of its operations. Returns that, and its processor time.
fn operations_and_micros(command: &mut Command) -> (u64, i64) {
    let used = || {
        let usage = getrusage(UsageWho::RUSAGE_CHILDREN).expect("the argument is valid");
        (usage.user_time() + usage.system_time()).num_microseconds()
    };
    let before = used();
    let output = command.stderr(Stdio::inherit()).output().expect("the program starts");
    assert!(output.status.success(), "{command:?} has failed");

    let operations = String::from_utf8_lossy(&output.stdout).trim().parse().expect("a count");
    (operations, used() - before)
}
