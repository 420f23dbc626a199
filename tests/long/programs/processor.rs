//! Neither real time nor the processor's random numbers change a run.

#![cfg(target_arch = "x86_64")]

use std::fs;

use elara_run::report::RunVerdict;
use serde_json::json;
use support::crash_test::{CrashFolder, field};
use support::needs;

use crate::programs::notices::{RUN, expect, folder};
use crate::programs::{parse, run_endless};

/// A folder in which this line has built `./p` from the source.
fn build((file, source): (&str, &str), line: &str) -> CrashFolder {
    let clients = json!({ "run": "./p", "count": 1 });
    let folder = folder(&json!({ "clients": clients, "workload": "commands" }));
    folder.write(file, source);
    folder.expect(0, line);
    folder
}

fn build_processor_c() -> CrashFolder {
    needs::tool("cc");
    let source = fs::read_to_string("tests/programs/processor.c").expect("it is text");
    build(("p.c", &source), "cc -O1 -fno-inline -mno-red-zone -pthread -o p p.c")
}

fn line_with_client(client: &str) -> String {
    format!("{RUN} --set 'clients.run={client}'")
}

/// The numbers that a client logs. They must depend on the seed, and on nothing else.
#[track_caller]
fn drawn(folder: &CrashFolder, client: &str) -> Vec<String> {
    let [first, again, other] = [1, 1, 2].map(|seed| {
        let log = folder.expect(
            0,
            &format!("{} --seed {seed} --logs logs && cat logs/c0*", line_with_client(client)),
        );
        let numbers = log.lines().filter_map(|line| line.split_once("drawn "));
        numbers.map(|(_, number)| number.to_owned()).collect::<Vec<_>>()
    });
    assert!(first == again && first != other, "{client}: {first:?} {again:?} {other:?}");
    first
}

#[test]
fn single_steps_leave_no_trace_and_park_no_thread_that_counts() {
    let folder = build_processor_c();
    for part in ["pushf", "syscall", "counter"] {
        let report = folder
            .expect(0, &(line_with_client(&format!("./p {part}")) + " -v --check-determinism"));
        let (_, rest) = report.split_once("stops of programs, ").unwrap();
        let steps = rest.split(' ').next().unwrap();
        assert!((1..10_000).contains(&steps.replace(',', "").parse().unwrap()), "{report}");
    }
}

#[test]
fn a_computation_takes_no_single_steps_and_its_time_is_charged_to_its_purpose() {
    let folder = build_processor_c();
    let server =
        |command| format!(r#"servers.app={{"run":"{command}; sleep 99","ready":{{"log":"up"}}}}"#);
    for (set, purpose) in [
        ("clients.run=./p compute".to_owned(), "clients"),
        ("setup=./p compute".to_owned(), "starts"),
        (server("./p compute; echo up"), "starts"),
        (server("echo up; sleep 1; ./p compute"), "servers"),
    ] {
        // On a busy machine, a thread may not run between two interruptions. It then looks like one
        // that spins, and gets some needless steps.
        let line = format!("{} --set '{set}' -v", line_with_client("sleep 0"));
        let mut reports = (0..5).map(|_| folder.expect(0, &line));
        let report = reports.find(|report| report.contains(", 0 of them single steps"));
        let report = report.unwrap_or_else(|| panic!("each run takes single steps: {line}"));

        let (_, times) = field(&report, "CPU time").split_once(": ").unwrap();
        let parts = times.split(", ").filter_map(|part| part.split_once(' '));
        let parts = parts.filter(|(name, _)| *name != "elara");
        let greatest = parts.max_by_key(|(_, time)| {
            let (number, unit) = time.split_at(time.find(char::is_alphabetic).unwrap());
            let unit = ["ns", "us", "ms", "s"].iter().position(|name| *name == unit);
            (unit, number.parse::<f64>().unwrap().to_bits())
        });
        let (greatest_purpose, _) = greatest.unwrap();
        assert_eq!(greatest_purpose, purpose, "{report}");
    }
}

#[test]
fn the_seed_decides_rdrand_and_rdseed_in_each_size_and_their_lookalikes_stay() {
    let folder = build_processor_c();
    for client in ["./p draw", "cp p copy; ./copy draw"] {
        let numbers = drawn(&folder, client);
        let upper = |index: usize| &numbers[index][..8];
        assert!([upper(0), upper(1)].iter().all(|half| !["00000000", "ffffffff"].contains(half)));
        assert!(upper(2) == "00000000" && numbers[3].starts_with("ffffffffffff"), "{numbers:?}");
    }
}

#[test]
fn the_seed_decides_the_random_device_of_cpp_however_it_is_linked() {
    needs::tool("c++");
    let source = r#"#include <cstdio>
        #include <random>
        int main() { fprintf(stderr, "drawn %u\n", std::random_device{}()); }"#;
    let folder =
        build(("p.cc", source), "c++ -c p.cc && c++ -o p p.o && c++ -static -s -o static p.o");
    for client in ["./p", "./static"] {
        drawn(&folder, client);
    }
}

#[test]
fn a_module_that_checks_its_own_code_is_not_patched() {
    needs::tool("cc");
    // Like that of BoringSSL, it has its messages among its code.
    let source = r#"extern const unsigned char module[];
        __asm__(".text; module: endbr64; rdrand %eax; ret; .ascii \"FIPS integrity test\"");
        int main(void) { return module[5] != 0xc7; }"#;
    build(("p.c", source), "cc -o p p.c").expect(0, RUN);
}

#[test]
fn sources_that_elara_does_not_control_are_named() {
    let parts =
        ["elara does not control: any `rdrand` or `rdseed` in /", "/p ", "generated or unpacked"];
    expect(
        &build_processor_c(),
        4,
        &(line_with_client("./p generated") + " --check-determinism 2>&1"),
        &parts,
    );
}

#[test]
fn addresses_repeat_with_the_documented_docker_command_and_are_named_without_its_option() {
    needs::tool("python3");
    let client = line_with_client("sleep 0.$(cksum < /proc/self/maps | cut -c2-7)");
    let folder = folder(&json!({}));
    fs::copy("tests/programs/forbid.py", folder.path("forbid.py")).unwrap();
    let in_docker = |command: &str| {
        let is_confined = !command.contains("--security-opt seccomp=unconfined");
        let filter = if is_confined { "python3 forbid.py docker " } else { "" };
        format!("{filter}/usr/bin/env {client} --check-determinism 2>&1")
    };

    let guide = fs::read_to_string("docs/guides/docker.md").unwrap();
    expect(&folder, 0, &in_docker(field(&guide, "docker run")), &["2 runs, identical"]);
    expect(&folder, 4, &in_docker(""), &["elara does not control: the addresses of memory"]);
}

#[test]
fn a_thread_that_starves_the_one_it_waits_for_is_not_blamed() {
    needs::tool("cc");
    let source = "#include <pthread.h>
        volatile long tries, done;
        void *other(void *_) { while (!tries) sched_yield(); done = 1; return 0; }
        int main() { pthread_t t; pthread_create(&t, 0, other, 0); while (!done) tries++; }";
    let folder = build(("p.c", source), "cc -pthread -o p p.c");

    let set = [format!("clients.run={}", folder.path("p").display())];
    let report = run_endless(&parse(&folder.read("s.json"), &set));
    assert_eq!(report.verdict, RunVerdict::Unknown, "{report}");
    let reasons = report.unknown_because.concat();
    assert!(reasons.contains("kept computing while another one was ready"), "{report}");
}
