//! The server of `elara playground`. `tests/browser/playground.test.js` tests its page.

use std::net::TcpStream;

use serde_json::{Value, json};
use support::folder::TestFolder;
use support::playground::{Playground, expect_response};

const SHORT: &str = "without/durable-vote";

fn short_run() -> Value {
    json!({ "want": "verdict", "name": SHORT })
}

#[test]
fn the_server_answers_with_the_pages_of_run_and_compare() {
    let place = TestFolder::new();
    let playground = Playground::start(&mut place.command("playground"));
    for (want, command, run) in [("run", "run", ""), ("comparison", "compare", "/runs/1")] {
        place.elara(&format!("{command} {SHORT} --set seed=3 --report page.json"));
        let request = json!({ "want": want, "name": SHORT, "set": ["seed=3"] });
        let response = expect_response(playground.post(&request), "200 OK");
        let pages = [response.lines().last().expect("a body"), &place.read("page.json")]
            .map(|text| text.parse::<Value>().expect("it is JSON"));

        for part in ["run/digest", "run/replay", "scene", "animation", "scenario"] {
            let [served, written] =
                pages.each_ref().map(|page| page.pointer(&format!("{run}/{part}")));
            assert!(served.is_some() && served == written, "{want}: {part}");
        }
    }
}

/// The page appends its fault to a list that these files do not have.
#[test]
fn a_power_failure_can_be_added_to_each_lesson_without_faults() {
    let place = TestFolder::new();
    let playground = Playground::start(&mut place.command("playground"));

    let files =
        std::fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/scenarios/lessons")).unwrap();
    let mut lessons: Vec<_> =
        files.map(|file| std::fs::read_to_string(file.unwrap().path()).unwrap()).collect();
    lessons.retain(|text| text.parse::<Value>().is_ok_and(|json| json.get("faults").is_none()));
    assert!(lessons.len() > 10);

    let want = json!({ "branch": { "ns": 1_000_000, "action": "pull-plug" } });
    for text in lessons {
        let request = json!({ "want": want, "name": "lesson", "text": text });
        let response = expect_response(playground.post(&request), "power-failure");
        let branch: Value = response.lines().next_back().unwrap().parse().unwrap();
        let request = json!({ "want": "verdict", "name": "lesson", "text": branch["text"] });
        expect_response(playground.post(&request), r#""digest":"#);
    }
}

#[test]
fn the_server_answers_only_its_own_page() {
    let place = TestFolder::new();
    let playground = Playground::start(&mut place.command("playground"));
    let port = playground.host.strip_prefix("127.0.0.1:").expect("it is the loopback address");
    if cfg!(target_os = "linux") {
        assert!(TcpStream::connect(format!("127.0.0.2:{port}")).is_err(), "it has one address");
    }

    let body = short_run().to_string();
    for (headers, status) in [
        ("Host: HOST\nOrigin: http://HOST\nSec-Fetch-Site: same-origin\n", 200),
        ("host: localhost:PORT\nSec-Fetch-Site: none\n", 200),
        ("", 403),
        ("Host: example.com:PORT\nOrigin: http://example.com:PORT\n", 403),
        ("Host: localhost.example.com:PORT\n", 403),
        ("Host: HOST@example.com\n", 403),
        ("Host: HOST\nHost: example.com\n", 403),
        ("Host: HOST\norigin: http://example.com\n", 403),
        ("Host: HOST\nOrigin: http://127.0.0.1:1\n", 403),
        ("Host: HOST\nOrigin: null\n", 403),
        ("Host: HOST\nSec-Fetch-Site: cross-site\n", 403),
        ("Host: HOST\nSec-Fetch-Site: same-site\n", 403),
    ] {
        let headers = headers.replace("PORT", port);
        for (target, body) in [("GET /", ""), ("POST /run", &body)] {
            let head = format!("{target} HTTP/1.1\n{headers}Content-Length: {}\n", body.len());
            expect_response(playground.send(&head, body), &format!("HTTP/1.1 {status}"));
        }
    }

    let long = format!("Cookie: {}\n", "a".repeat(70_000));
    for (target, headers, status) in [
        ("GET /calm.json", "", 404),
        ("GET /run", "", 404),
        ("GET /", &long, 400),
        ("POST /run", "Transfer-Encoding: chunked\n", 400),
        ("POST /run", "Content-Length: 99999999999\n", 413),
    ] {
        let head = format!("{target} HTTP/1.1\nHost: HOST\n{headers}");
        expect_response(playground.send(&head, ""), &format!("HTTP/1.1 {status}"));
    }
    place.refused(&format!("playground --port {port}"), "choose another with --port");
}

#[test]
fn a_request_cannot_name_a_file() {
    let place = TestFolder::new();
    place.write("majority-quorum", "not the shipped one");
    let playground = Playground::start(&mut place.command("playground calm.json"));

    for want in ["run", "comparison", "verdict"] {
        for name in ["split.json", "-", &place.path("split.json").display().to_string()] {
            let request = json!({ "want": want, "name": name });
            expect_response(playground.post(&request), "there is no shipped scenario");
        }
    }

    let shadowed = json!({ "want": "comparison", "name": "majority-quorum" });
    expect_response(playground.post(&shadowed), "nothing to compare");
    let request = json!({ "want": "run", "name": SHORT, "report": "page.html" });
    expect_response(playground.post(&request), "400 Bad Request");
    place.refused("playground majority-quorum", "majority-quorum:1:");
    place.refused("playground missing.json", "there is no file");
}

#[test]
fn a_lesson_is_found_beside_a_folder_of_its_name_and_after_a_typo() {
    let place = TestFolder::new();
    std::fs::create_dir(place.path("paxos")).expect("a folder");
    Playground::start(&mut place.command("playground paxos"));
    place.refused("playground paxso", "did you mean `paxos`");
    place.refused("playground raft", "did you mean `replicated-log`");
}

#[cfg(target_os = "linux")]
mod processes {
    use std::fs;
    use std::process::Command;
    use std::time::Duration;

    use super::*;
    use support::folder::SPLIT;
    use support::user::failure_file;

    #[test]
    fn a_request_starts_no_program_even_with_trust() {
        const REFUSED: &str = "which the playground never starts";
        let place = TestFolder::new();
        let playground =
            Playground::start(place.command("playground --trust").env("ELARA_TRUST", "1"));

        let mut program = failure_file("true");
        program["workload"] = json!("lin-kv");
        let servers = json!({ "elara": 1, "name": "a", "servers": { "a": { "run": "true" } },
            "clients": { "run": "true" }, "workload": "lin-kv" });
        let split: Value = SPLIT.parse().expect("it is JSON");
        let mut harmless = program.clone();
        let mut inputs = split.clone();
        harmless["system"] = split["system"].clone();
        inputs["inputs"] = json!({ "directory": "/", "files": {} });

        let fault = |keys| vec![format!(r#"faults=[{{"at":"1s",{keys}}}]"#)];
        for (text, set, because) in [
            (&program, vec![], REFUSED),
            (&servers, vec![], REFUSED),
            (&inputs, vec![], REFUSED),
            (&harmless, vec![format!("system={}", program["system"])], REFUSED),
            (&split, fault(r#""administer":"true""#), r#"{"error":"#),
            (&split, fault(r#""execute":"true","on":"any""#), r#"{"error":"#),
        ] {
            for want in ["run", "comparison", "verdict"] {
                let text = text.to_string();
                let request = json!({ "want": want, "name": "a.json", "text": text, "set": set });
                expect_response(playground.post(&request), because);
            }
        }

        // A comparison also runs the text without its overrides.
        let mut plain = program.clone();
        plain["without"] = json!([]);
        let text = plain.to_string();
        let set = [format!("system={}", split["system"])];
        let request = json!({ "want": "comparison", "name": "a.json", "text": text, "set": set });
        expect_response(playground.post(&request), REFUSED);

        place.write("program.json", &program.to_string());
        place.refused("playground program.json --trust", REFUSED);
    }

    /// Waits until this many processes besides the server run in its folder, and returns their ids.
    #[track_caller]
    fn wait_for_workers(count: usize, playground: &Playground, place: &TestFolder) -> Vec<u32> {
        let folder = place.path("").canonicalize().expect("it exists");
        for _ in 0..3000 {
            let ids: Vec<u32> = (fs::read_dir("/proc").expect("it is Linux").flatten())
                .filter(|entry| {
                    fs::read_link(entry.path().join("cwd")).is_ok_and(|cwd| cwd == folder)
                })
                .filter_map(|entry| entry.file_name().to_str()?.parse().ok())
                .filter(|id| *id != playground.process.id())
                .collect();
            if ids.len() == count {
                return ids;
            }
            std::thread::sleep(Duration::from_millis(10));
        }
        panic!("there are never {count} workers");
    }

    #[test]
    fn an_endless_run_blocks_nothing_and_outlives_neither_its_page_nor_the_server() {
        let place = TestFolder::new();
        let mut playground = Playground::start(&mut place.command("playground"));
        let text = place.read("calm.json");
        let endless =
            json!({ "want": "verdict", "name": "a", "text": text, "set": ["duration=900h"] });
        let start =
            |count| (playground.post(&endless), wait_for_workers(count, &playground, &place));

        let (crashing, ids) = start(1);
        let kill = Command::new("sh").arg("-c").arg(format!("kill -KILL {}", ids[0])).status();
        assert!(kill.expect("a shell starts").success());
        expect_response(crashing, "The run has no result");

        let [(oldest, _), others @ ..] = [1, 2, 3, 4].map(start);
        let newest = playground.post(&endless);
        expect_response(oldest, "4 newer runs have taken its place");
        let _silent = TcpStream::connect(&playground.host).expect("it listens");
        expect_response(playground.post(&short_run()), r#""verdict":"violation""#);
        drop((others, newest));
        wait_for_workers(0, &playground, &place);

        let _running = start(1);
        support::interrupt(&playground.process);
        assert_eq!(playground.process.wait().expect("it ends").code(), Some(0));
        wait_for_workers(0, &playground, &place);
    }
}
