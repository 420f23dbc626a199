//! The notices of runs with servers, and the key `forbid`.

use elara_base::history::Phase;
use elara_base::trace::Fact;
use elara_explanation::Explanation;
use elara_run::options::RunOptions;
use serde_json::{Value, json};
use support::crash_test::CrashFolder;
use support::judge;

use crate::programs::{parse, run_with, runnable};

pub const RUN: &str = "ELARA_TRUST=1 elara run s.json";

/// A folder with a scenario whose server and client do nothing, unless these keys replace them.
pub fn folder(keys: &Value) -> CrashFolder {
    let mut scenario = json!({
        "elara": 1, "name": "app", "duration": "2s", "recovery": "5s", "faults": [],
        "servers": { "app": { "run": "exec sleep 99999" } },
        "clients": { "run": "true" }, "workload": "commands",
    });
    scenario.as_object_mut().unwrap().extend(keys.as_object().unwrap().clone());

    let folder = CrashFolder::new();
    folder.write("s.json", &scenario.to_string());
    folder
}

/// Runs a line that must end with this code, and print these texts.
#[track_caller]
pub fn expect(folder: &CrashFolder, code: i32, line: &str, parts: &[&str]) {
    let text = folder.expect(code, line).split_whitespace().collect::<Vec<_>>().join(" ");
    for part in parts {
        assert!(text.contains(part), "no `{part}` in: {text}");
    }
}

/// The explanation of the folder's scenario with these changes. It must be true.
#[track_caller]
pub fn explanation(folder: &CrashFolder, set: &[String]) -> String {
    let scenario = parse(&folder.read("s.json"), set);
    let options = RunOptions { keep_trace: true, ..RunOptions::default() };
    let run = run_with(&scenario, &options);
    let explanation = Explanation::of_first(&scenario, &run).unwrap_or_else(|| panic!("{run}"));

    // `judge` traces an answer back to the message of a node, which these clients lack.
    let is_answer = |number: &u64| {
        let event = run.recording.event(*number).unwrap();
        matches!(&event.fact, Fact::History(line) if line.phase == Phase::Ok)
    };
    for step in explanation.steps.iter().filter(|step| !step.events.iter().any(is_answer)) {
        assert_eq!(judge::check_step(step, &step.sentence(), &run), Ok(()), "{}", step.sentence());
    }
    explanation.lines().join("\n")
}

fn forbidding(kinds: &[&str]) -> String {
    format!("{RUN} --set 'forbid={}'", json!(kinds))
}

fn server(run: &str) -> Value {
    json!({ "servers": { "app": { "run": run } } })
}

/// A client that reads nil. At its third operation of the run, it first executes this command.
fn client(third: &str) -> Value {
    let run = format!(
        "while read -r op; do n=$((n + 1)); if [ $n = 3 ] && mkdir once; then {third}; fi; \
         echo '{{\"value\": null}}'; done"
    );
    json!({
        "clients": { "run": run, "count": 1 },
        "workload": {
            "kind": "lin-kv", "operations": { "read": 1 }, "timeout": "500ms", "retry": "500ms"
        },
    })
}

const UNKNOWN: &str = "echo '{\"unknown\": \"no route\"}'; continue";

#[test]
fn each_notice_is_in_an_ok_report_and_is_a_violation_only_if_it_is_forbidden() {
    let mut ignores_sigterm = server("trap '' TERM; sleep 99");
    ignores_sigterm["faults"] =
        json!([{ "at": "1s", "stop": "app", "grace": "500ms", "restart": "1ms" }]);
    let thread = "python3 -c 'import threading as t, time; t.Timer(1, lambda: {}[7]).start(); \
        time.sleep(99)'";
    let exits = server("mkdir once || sleep 99; sleep 1; echo no broker; exit 3");
    let all = ["uncaught-exception", "exit", "killed-client", "ignored-signal", "unknown-result"];
    let [exception, exit, killed, signal, unknown] = all;

    for (keys, kinds, machine, reason, headline) in [
        (server(&runnable(thread)), &[exception][..], "app1", "KeyError: 7", "has an uncaught"),
        (exits, &[exit], "app1", "code 3 (no broker)", "ends by itself: it exited"),
        (client("exit 4"), &[exit, unknown], "c0", "code 4", "has a program that ends"),
        (client("sleep 99"), &[killed, unknown], "c0", "no result in time", "hangs: its read"),
        (ignores_sigterm, &[signal], "app1", "the end of its grace", "has not shut down in time"),
        (client(UNKNOWN), &[unknown], "c0", "no route", "gives its read"),
    ] {
        let folder = folder(&keys);
        let others: Vec<&str> = all.into_iter().filter(|kind| !kinds.contains(kind)).collect();
        let line = format!("Noticed {} ({machine}, at ", kinds[0]);
        expect(&folder, 0, &forbidding(&others), &[&line, reason]);

        let explanation = explanation(&folder, &[format!("forbid={}", json!([kinds[0]]))]);
        assert!(
            explanation.starts_with(&format!("Violation: {machine} {headline}")),
            "{explanation}"
        );
        assert!(explanation.contains("(forbid).\n1. "), "{explanation}");
    }
}

#[test]
fn documents_and_sweeps_count_the_notices() {
    let results = format!("echo '{{\"unknown\": \"busy\"}}'; read -r op; {UNKNOWN}");
    let folder = folder(&client(&results.replace("continue", &format!("read -r op; {UNKNOWN}"))));

    let notices = &folder.document(0, RUN)["notices"];
    let counts =
        notices.as_array().unwrap().iter().map(|notice| json!([notice["reason"], notice["count"]]));
    assert_eq!(counts.collect::<Value>(), json!([["no route", 2], ["busy", 1]]));

    let shards = "for i in 1 2; do ELARA_TRUST=1 elara sweep s.json --seeds 2 --shard $i/2 \
                  --format json > $i.json; done; elara merge 1.json 2.json";
    expect(&folder, 0, shards, &["Noticed unknown-result (2 runs)"]);
}

#[test]
fn a_client_may_wait_until_the_servers_must_have_recovered() {
    let folder = folder(&client("sleep 6.5"));
    expect(&folder, 0, RUN, &["killed-client (c0"]);
    assert_eq!(folder.document(0, &forbidding(&["killed-client"]))["notices"], Value::Null);
}

#[test]
fn a_client_that_hangs_in_a_read_which_is_repeated_is_found() {
    let mut keys = client("sleep 99");
    keys["duration"] = "30ms".into();
    keys["forbid"] = json!(["killed-client"]);
    let explanation = explanation(&folder(&keys), &[]);
    assert!(explanation.contains("c0 is killed and started again"), "{explanation}");
}

#[test]
fn a_command_that_outlasts_its_timeout_is_unknown_unless_that_is_forbidden() {
    let folder = folder(&json!({ "clients": { "run": "sleep 600" }, "workload": "commands" }));
    let forbidden = forbidding(&["killed-client"]);
    let limit = "--set workload.timeout=30s";
    folder.expect(0, &forbidden);

    expect(&folder, 3, &format!("{RUN} {limit}"), &["`workload.timeout`", "killed-client"]);
    let headline = "c0 hangs: its command has no result after 30 s";
    expect(&folder, 1, &format!("{forbidden} {limit}"), &[headline]);
}

#[test]
fn a_server_is_not_blamed_if_its_grace_is_cut_short_or_if_it_is_paused() {
    let line = forbidding(&["ignored-signal"]);
    let mut ignores_sigterm = server("trap '' TERM; sleep 99");
    ignores_sigterm["faults"] = json!([{ "at": "1s", "stop": "app", "grace": "30s" }]);
    expect(&folder(&ignores_sigterm), 3, &line, &["app1 was killed before its grace was over"]);

    let faults = json!([
        { "at": "0.5s", "pause": "app", "for": "1.4s" },
        { "at": "1s", "stop": "app", "grace": "500ms" },
    ]);
    assert_eq!(folder(&json!({ "faults": faults })).document(0, &line)["notices"], Value::Null);
}

#[test]
fn the_set_up_and_a_wiped_disk_excuse_a_notice() {
    let line = forbidding(&["exit", "uncaught-exception"]);
    let dies = "echo 'Exception in thread \"main\" java.io.IOException'; exit 1";
    let early = format!("if mkdir once; then {dies}; fi; echo up; sleep 99");
    let early = json!({ "servers": { "app": { "run": early, "ready": { "log": "^up" } } } });
    let mut wiped = server(&format!("if mkdir once; then sleep 1; {dies}; fi; sleep 99"));
    wiped["faults"] = json!([{ "at": "0.5s", "wipe": "app", "restart": "1ms" }]);

    // To lose the only disk makes a run unknown.
    for (keys, code) in [(early, 0), (wiped, 3)] {
        expect(&folder(&keys), code, &line, &["uncaught-exception (app1", "exit (app1"]);
    }
}

/// The uncaught exceptions of a server that runs this program once.
fn exceptions(interpreter: &str, program: &str) -> Vec<String> {
    let run = runnable(&format!("{interpreter} app"));
    let app = json!({ "run": run, "restart": "1h", "logs": { "ignore": "harmless" } });
    let folder = folder(&json!({ "servers": { "app": app }, "duration": "100ms" }));
    folder.write("app", program);

    let report = folder.document(0, RUN);
    let notices = report["notices"].as_array().expect("the program has ended").iter();
    let exceptions = notices.filter(|notice| notice["kind"] == "uncaught-exception");
    exceptions.map(|notice| notice["reason"].as_str().unwrap().to_owned()).collect()
}

#[test]
fn only_the_exceptions_that_python_has_not_caught_count() {
    let start = "
import asyncio, logging, threading, time, traceback
def fail(name):
    time.sleep(0.05)
    try: 1 / 0
    except Exception: raise KeyError(name)
def handle(name):
    try: fail(name)
    except KeyError: logging.exception('it goes on'); traceback.print_exc()
async def task(): fail('task')
async def main():
    asyncio.create_task(task())
    asyncio.get_running_loop().call_later(0.1, fail, 'callback')
    await asyncio.sleep(0.2)
for target, name in (handle, 'handled'), (fail, 'harmless'), (fail, 'thread'):
    thread = threading.Thread(target=target, args=[name]); thread.start(); thread.join()
asyncio.run(main())
try: fail('printed')
except KeyError: traceback.print_exc()
";

    let all =
        ["KeyError: 'thread'", "KeyError('task')", "KeyError: 'callback'", "KeyError: 'main'"];
    assert_eq!(exceptions("python3", &format!("{start}fail('main')")), all);
    let end =
        "try: fail('logged')\nexcept KeyError: logging.exception('it ends'); raise SystemExit(1)";
    assert_eq!(exceptions("python3", &format!("{start}{end}")), all[..3]);
}

#[test]
fn only_the_exception_that_ends_node_counts() {
    let program =
        "console.error(new Error('handled')); console.error('Node.js ' + process.version);
        setTimeout(async () => { throw new TypeError('boom') }, 300)";
    assert_eq!(exceptions("node", program), ["TypeError: boom"]);
}
