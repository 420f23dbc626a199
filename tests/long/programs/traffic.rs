//! Packet captures and `--strace`, checked with `tshark` and the real `strace`.

use std::fmt::Write;

use serde_json::{Value, json};
use support::crash_test::CrashFolder;
use support::needs;

use crate::programs::notices::{RUN, expect, folder};
use crate::programs::runnable;

/// Runs the scenario. Returns the text of its capture: a line for each packet, with its time,
/// sender, summary and these fields. No packet may be malformed.
fn capture(folder: &CrashFolder, fields: &[&str]) -> String {
    needs::tool("tshark");
    folder.expect(0, &format!("{RUN} --trace run.pcap"));

    let mut line = "tshark -n -r run.pcap -T fields".to_owned();
    for protocol in ["ip", "tcp", "udp"] {
        _ = write!(line, " -o {protocol}.check_checksum:true");
    }
    let first = ["frame.time_epoch", "eth.src", "_ws.col.Info"];
    let last = ["tcp.analysis.flags", "_ws.expert"];
    for field in [&first, fields, &last].concat() {
        _ = write!(line, " -e {field}");
    }

    let packets = folder.expect(0, &line);
    for problem in
        ["Malformed", "(Error/", "Checksum", "Warning/Protocol", "not captured", "unseen"]
    {
        assert!(!packets.contains(problem), "`{problem}` in {packets}");
    }
    packets
}

/// Asserts that there are lines in this order, each of which has all its parts.
#[track_caller]
fn assert_lines(text: &str, expected: &[&[&str]]) {
    let mut lines = text.lines();
    for parts in expected {
        assert!(
            lines.any(|line| parts.iter().all(|part| line.contains(part))),
            "no {parts:?}: {text}"
        );
    }
}

#[track_caller]
fn assert_no_tcp_analysis(packets: &str) {
    let mut flags = packets.lines().filter_map(|line| line.rsplit('\t').nth(1));
    assert!(flags.all(str::is_empty), "{packets}");
}

/// A server and a client of `traffic.py`. The network does not reorder their packets.
fn web(client: &str, faults: &Value) -> CrashFolder {
    let run = |name| runnable(&format!("python3 traffic.py {name}"));
    let folder = folder(&json!({
        "servers": { "app": { "run": run("serve"), "ready": { "port": 80 } } },
        "clients": { "run": run(client) }, "workload": "commands",
        "network": { "delay": "1ms" }, "duration": "9s", "faults": faults,
    }));
    folder.write("traffic.py", include_str!("../../programs/traffic.py"));
    folder
}

#[test]
fn tshark_decodes_the_commands_of_redis_and_postgresql() {
    needs::tool("redis-server");
    needs::tool("psql");
    let shipped = include_str!("../../../scenarios/servers/postgresql/safe.json");
    let mut servers = shipped.parse::<Value>().unwrap()["servers"].take();
    servers["db"] = json!({ "run": "redis-server --protected-mode no", "ready": { "port": 6379 } });
    // The query has a row only if the shipped server has the encoding of its machine.
    let run = "redis-cli -h db1 lpush jobs order-17 && \
               /usr/lib/postgresql/*/bin/psql -h postgres1 -U postgres \
               -c \"select 6 * 7 where getdatabaseencoding() = 'UTF8'\" && sleep 1";
    let folder = folder(&json!({
        "servers": servers, "clients": { "run": run }, "workload": "commands",
        "network": { "delay": "1ms" },
    }));

    let packets = capture(&folder, &["resp.integer", "pgsql.query", "pgsql.tag"]);
    assert_lines(
        &packets,
        &[&["lpush jobs order-17"], &["Response", "\t1\t"], &["select 6 * 7"], &["SELECT 1"]],
    );
    assert_no_tcp_analysis(&packets);
}

#[test]
fn a_capture_has_big_segments_loopback_datagrams_and_name_lookups() {
    let packets = capture(&web("calm", &json!([])), &["data.len", "ip.src", "ipv6.src"]);
    let server = "02:00:0a:00:00:01";
    let client = "02:00:0a:00:00:02";
    assert_lines(
        &packets,
        &[
            &[client, "[SYN] Seq=0"],
            &[server, "[SYN, ACK] Seq=0 Ack=1"],
            &["GET /big"],
            &["200 OK", "\t200000\t"],
            &["GET /small"],
            &[server, "[FIN, ACK]"],
        ],
    );

    for host in ["127.0.0.1", "::1"] {
        assert_lines(
            &packets,
            &[&[client, host, "GET /local"], &[host, "Len=65507"], &[host, "Port unreachable"]],
        );
    }
    assert_lines(&packets, &[&[client, "9 Len=6\t"], &[server, "Port unreachable"]]);
    assert_lines(&packets, &[&["A app1.example.org\t"], &["A app1.example.org A 10.0.0.1"]]);
    assert_no_tcp_analysis(&packets);
}

#[test]
fn a_capture_shows_the_effects_of_faults_and_changes_no_run() {
    let faults = json!([
        { "at": "500ms", "partition": { "isolate": "app1" }, "for": "1s" },
        { "at": "4500ms", "crash": "app1", "restart": "1s" },
    ]);
    let folder = web("faulty", &faults);
    assert_lines(
        &capture(&folder, &[]),
        &[
            &["GET /cut"],
            &["[TCP Retransmission]"],
            &["200 OK"],
            &["[TCP Keep-Alive]"],
            // Faults count from the end of the set-up, at 20 ms.
            &["4.520000000", "[FIN, ACK]"],
            &["[RST, ACK] Seq=1 Ack=1"],
            // The machine acknowledges the client's FIN for the dead server.
            &["80 → 40000 [ACK] Seq=45 Ack=23"],
            &["[TCP Port numbers reused]"],
            &["GET /again"],
            &["200 OK"],
        ],
    );

    let digest = |options| folder.document(0, &format!("{RUN} {options}"))["digest"].take();
    assert_eq!(digest("--trace again.pcap --strace --check-determinism"), digest(""));
    folder.expect(0, "cmp run.pcap again.pcap");
}

#[test]
fn a_capture_says_why_it_has_no_packets() {
    let folder = folder(&json!({}));
    for option in ["--trace run.pcap", "--strace"] {
        let line = format!("elara run west-coast-partition {option} 2>&1");
        expect(&folder, 2, &line, &["runs no real programs"]);
    }

    assert!(!folder.path("run.pcap").exists());
    expect(&folder, 0, &format!("{RUN} --trace run.pcap 2>&1"), &["run.pcap has no packets"]);
}

#[test]
fn strace_shows_the_same_data_as_the_real_one() {
    needs::tool("cc");
    needs::tool("strace");
    let folder = folder(&json!({ "clients": { "run": "./buffers" }, "workload": "commands" }));
    folder.write("buffers.c", include_str!("../../programs/buffers.c"));

    let [real, own] =
        ["cc -w buffers.c -o buffers && strace ./buffers 2>&1", &format!("{RUN} --strace=c0 2>&1")]
            .map(|line| {
                let text = folder.expect(0, line).replace("\\\"", "quote");
                let calls =
                    text.lines().filter(|call| call.contains("(50, ") || call.contains("(51, "));
                let strings =
                    |call: &str| call.split('"').skip(1).step_by(2).map(Into::into).collect();
                calls.map(strings).collect::<Vec<Vec<String>>>()
            });

    assert_eq!(real.len(), 19);
    assert_eq!(own, real);
}

#[test]
fn strace_prints_while_the_run_goes_on() {
    // The run would take hours. `SIGKILL` leaves it no chance to print anything afterwards.
    let run = "(sleep 1; echo order-17) | cat; while :; do sleep 0.01; done";
    let folder = folder(&json!({ "servers": { "app": { "run": run } }, "duration": "10h" }));
    let line = format!(
        "mkfifo calls; {RUN} --strace=app1 2> calls > report & \
         timeout 60 grep -m 1 'read(0, \"order' calls; kill -KILL $!"
    );
    expect(&folder, 0, &line, &["s app1 resumes read(0, \"order-17\\n\", "]);
    assert_eq!(folder.read("report"), "");
}
