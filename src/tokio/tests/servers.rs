//! A real Redis beside a service, in process and traced, and a binary as the service.

use std::process::Command;

use elara_tokio::claims::cover;
use elara_tokio::{Cluster, Fault, Operation, Result, Value, binary, service};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};

use crate::check::has_notice;
use crate::common::{SECOND, expect_failure, failure_of, run};

/// Sends a command, and returns the last line of its answer.
async fn redis(host: &str, command: &str) -> Result<String> {
    let exchange = async {
        let mut stream = BufReader::new(TcpStream::connect((host, 6379)).await?);
        stream.write_all(format!("{command}\r\n").as_bytes()).await?;
        let mut lines = stream.lines();
        let mut line = lines.next_line().await?.ok_or("the connection has ended")?;
        if line.starts_with('$') && line != "$-1" {
            line = lines.next_line().await?.ok_or("the connection has ended")?;
        }
        if line.starts_with('-') { Err(line.into()) } else { Ok(line) }
    };
    timeout(SECOND, exchange).await?
}

async fn execute(host: &str, operation: Operation) -> Result<Value> {
    let Operation { key, value, .. } = operation;
    if value == Value::Nil {
        let answer = redis(host, &format!("GET {key}")).await?;
        return Ok(answer.parse().map_or(Value::Nil, Value::Int));
    }
    redis(host, &format!("SET {key} {value}")).await?;
    Ok(value)
}

fn register(recipe: &str) -> Cluster {
    let cluster = service(async |_| Ok(())).nodes(2).server("db", recipe);
    cluster.client(&["read", "write"], async |_, operation| execute("db", operation).await)
}

/// Defines a test for each host. The body gets a function that finishes its cluster.
macro_rules! on_both_hosts {
    ($(fn $name:ident($host:ident) $body:block)*) => {
        $(fn $name($host: fn(Cluster) -> Cluster) $body)*

        mod in_process {
            $(#[test] fn $name() { super::$name(|cluster| cluster) })*
        }
        mod traced {
            $(#[test] fn $name() { super::$name(elara_tokio::Cluster::traced) })*
        }
    };
}

on_both_hosts! {
    fn a_safe_server_passes_and_repeats(host) {
        let cluster = host(register("redis")).set("duration=3s");
        cluster.expect_ok(effort::seeds(3, 100));
        assert_eq!(run(&cluster, 2).digest, run(&cluster, 2).digest);
    }

    fn a_server_that_does_not_sync_loses_a_write(host) {
        let recipe = r#"{ "use": "redis", "run": "redis-server --protected-mode no" }"#;
        let cluster = host(register(recipe)).set("nemesis=[]").set("duration=2s");
        let cluster = cluster.set(r#"faults=[{"at":"1s","power-failure":"db","restart":"100ms"}]"#);
        expect_failure(&cluster, &["db1", "replay:"]);
    }

    fn the_service_starts_after_the_set_up(host) {
        let recipe = r#"{
            "use": "redis",
            "ready": { "command": "redis-cli -h {name} ping" },
            "setup": "sleep 3; redis-cli -h db set schema 7"
        }"#;
        let start = async |_| {
            assert_eq!(redis("db", "GET schema").await?, "7");
            assert_eq!(redis("db1", "GET schema").await?, "7");
            cover("done");
            Ok(())
        };
        let cluster = host(service(start).server("db", recipe)).set("nemesis=[]");
        assert_eq!(run(&cluster, 1).coverage.get("done"), Some(&3));
    }

    fn the_faults_of_servers_hit_only_servers(host) {
        let check = async |_| {
            assert_eq!(redis("db", "EXISTS executed administered").await?, ":2");
            Ok(())
        };
        let faults = r#"faults=[
            { "at": "200ms", "execute": "redis-cli set executed 1", "on": "any" },
            { "at": "400ms", "administer": "redis-cli -h {server} set administered 1" },
            { "at": "500ms", "administer": "redis-cli -h n1 ping 2>&1 | grep refused" },
            { "at": "600ms", "pause-process": "db", "matching": "redis", "for": "100ms" },
            { "at": "900ms", "kill-process": "any", "matching": "redis" }
        ]"#;
        let cluster = host(register("redis").check(check));
        cluster.set("nemesis=[]").set("duration=2s").set(faults).expect_ok(1..=2);
    }

    fn the_name_of_a_kind_has_the_address_of_each_server(host) {
        let start = async |_| {
            let mut of_tokio: Vec<_> = tokio::net::lookup_host("db:1").await?.collect();
            let mut ours: Vec<_> = elara_tokio::net::lookup_host("db:1").await?.collect();
            of_tokio.sort();
            ours.sort();
            assert_eq!(format!("{of_tokio:?}"), "[10.0.0.2:1, 10.0.0.3:1]");
            assert_eq!(ours, of_tokio);
            cover("done");
            Ok(())
        };
        let cluster = service(start).nodes(1).server("db", r#"{ "run": "sleep 1000", "count": 2 }"#);
        assert_eq!(run(&host(cluster).set("nemesis=[]"), 1).coverage.get("done"), Some(&1));
    }

    fn a_script_names_a_kind_of_server(host) {
        let script = async |sim: elara_tokio::ScriptContext| {
            redis("db", "SET kept 1").await?;
            let outage = sim.cut_power("db").await;
            assert!(redis("db", "GET kept").await.is_err());
            outage.heal().await;
            sleep(SECOND).await;
            assert_eq!(redis("db", "GET kept").await?, "1");
            Ok(())
        };
        host(service(async |_| Ok(())).server("db", "redis").script("test", script)).expect_ok(1..=1);
    }

    fn a_supervisor_starts_a_service_that_needs_its_server(host) {
        let start = async |_| -> Result {
            loop {
                redis("db", "PING").await?;
                sleep(SECOND / 2).await;
            }
        };
        let check = async |_| redis("db", "PING").await.map(drop);
        let cluster = service(start).nodes(1).server("db", "redis").check(check).supervised();
        let cluster = host(cluster).set("nemesis=[]").set("duration=4s");
        let run = run(&cluster.set(r#"faults=[{"at":"1s","crash":"db","restart":"2s"}]"#), 1);
        assert_eq!(run.violations, [], "{run}");
        assert!(has_notice(&run, "exit", "refused"), "{:?}", run.notices);
    }

    fn a_check_that_fails_is_a_violation(host) {
        let check = async |_| Err(format!("it has {}", redis("db", "DBSIZE").await?).into());
        let cluster = host(register("redis").check(check)).set("nemesis=[]").set("duration=1s");
        let run = run(&cluster, 1);
        assert_eq!(run.violations[0].checker, "check");
        assert!(run.violations[0].message.contains("it has :"), "{run}");
    }

    fn a_missing_program_says_what_to_install(host) {
        let cluster = host(register(r#"{ "use": "redis", "run": "redis-sever" }"#));
        expect_failure(&cluster, &["redis-sever", "apt-get install redis-server"]);
    }
}

/// The times of the operations count from the end of the set-up, as those of the faults do.
#[test]
fn a_failure_shrinks_after_a_long_set_up() {
    let recipe =
        r#"{ "use": "redis", "run": "redis-server --protected-mode no", "setup": "sleep 3" }"#;
    let cluster = register(recipe).set("nemesis=[]").set("duration=2s");
    let cluster = cluster.set(r#"faults=[{"at":"1s","power-failure":"db","restart":"100ms"}]"#);

    let failure = failure_of(|| cluster.expect_ok(1..=1));
    let sizes = ["1 operation", "2 operations", "3 operations"];
    assert!(sizes.iter().any(|size| failure.contains(&format!(" {size}, 1 fault ("))), "{failure}");
}

#[test]
fn a_server_that_never_gets_ready_is_named() {
    let cluster = register(r#"{ "run": "sleep 1000", "ready": { "port": 1 } }"#);
    expect_failure(&cluster, &["db1 was not ready"]);
}

#[test]
fn a_sign_of_a_bug_in_the_log_of_a_server_fails() {
    let recipe = r#"{ "run": "sleep 2; echo 'panic: oh'; exec sleep 1000" }"#;
    let cluster = service(async |_| Ok(())).server("db", recipe).set("nemesis=[]");
    assert_eq!(run(&cluster, 1).violations[0].checker, "logs");
}

#[test]
fn the_only_server_may_be_spared() {
    let recipe = r#"{ "use": "redis", "run": "redis-server --protected-mode no", "spared": true }"#;
    register(recipe).set("duration=2s").expect_ok(effort::seeds(3, 100));
}

#[test]
fn a_static_is_found_beside_a_server() {
    static STARTS: std::sync::atomic::AtomicU32 = std::sync::atomic::AtomicU32::new(0);
    let start = async |_| Ok(_ = STARTS.fetch_add(1, std::sync::atomic::Ordering::Relaxed));
    expect_failure(&service(start).server("db", "redis"), &["STARTS", ".shares("]);
}

#[test]
fn the_guard_holds_beside_a_server() {
    let start = async |_| Ok(Command::new("true").status().map(drop)?);
    expect_failure(&service(start).server("db", "redis"), &["starts a real process"]);
}

#[test]
fn a_wrong_recipe_is_refused_with_its_fix() {
    for (recipe, parts) in [
        ("postgres", &["`db`", "postgresql"][..]),
        ("", &["`db`"]),
        (r#"{ "use": "redis", "redy": 1 }"#, &["redy", "ready"]),
        (r#"{ "use": "redis" "#, &["`db`"]),
        (r#"{ "run": "serve {nmae}" }"#, &["{nmae}"]),
        (r#"{ "use": "redis", "depends-on": "cache" }"#, &["no kind of server `cache`"]),
    ] {
        let failure = failure_of(|| drop(register(recipe)));
        assert!(parts.iter().all(|part| failure.contains(part)), "{recipe}: {failure}");
    }

    let host = |name| register("redis").host(name, async |_| Ok(()));
    for name in ["db", "db1"] {
        assert!(failure_of(|| drop(host(name))).contains("two hosts are called"));
    }
    assert!(failure_of(|| drop(host("cache").server("cache", "redis"))).contains("two hosts"));
    assert!(failure_of(|| drop(register("redis").spared("db"))).contains("in its recipe"));
}

/// A node that runs this script of a shell, with one client that only reads.
fn shell(script: &str) -> Cluster {
    let cluster =
        binary(Command::new("/bin/sh").args(["-c", script]).env("PEERS", "{peers:{name}}"));
    cluster.nodes(2).client(&["read"], async |_, _| Value::Nil).set("nemesis=[]").set("duration=3s")
}

#[test]
fn a_binary_serves_its_clients_and_shuts_down() {
    let mut command = Command::new("/usr/bin/redis-server");
    command.args(["--appendonly", "yes", "--appendfsync", "always"]);
    let client = async |_, operation| execute("localhost", operation).await;
    let cluster = binary(&command).nodes(1).client(&["read", "write"], client);
    let cluster = cluster.survives([Fault::Shutdown]).traced().set("nemesis=[]").set("duration=2s");

    let faults = r#"faults=[
        { "at": "500ms", "stop": "n1", "restart": "100ms" },
        { "at": "1500ms", "crash": "n1", "restart": "100ms" }
    ]"#;
    let run = run(&cluster.set(faults), 1);
    assert!(run.violations.is_empty() && run.unknown_because.is_empty(), "{run}");
    assert_eq!(run.coverage.get("stop.handled"), Some(&1), "{run}");
}

#[test]
fn the_exit_of_a_binary_fails_with_its_last_error() {
    let cluster = shell("echo \"{name} misses $PEERS\" >&2; exit 3").traced();
    expect_failure(&cluster, &["exited with code 3", "n1 misses n2"]);
}

#[test]
fn a_supervised_binary_may_exit() {
    let script = "[ -e started ] && exec sleep 1000; touch started; exit 3";
    assert_eq!(run(&shell(script).supervised().traced(), 1).violations, []);
}

#[test]
fn a_panic_in_the_log_of_a_binary_fails() {
    let script = r#"printf "thread 'worker' panicked at src/main.rs:1:1:\na bug\n"; sleep 1000"#;
    expect_failure(&shell(script).supervised().traced(), &["panicked at src/main.rs:1:1: a bug"]);
}

#[test]
fn the_clients_of_a_binary_may_not_exit() {
    let client = async |_, _| -> Value { std::process::exit(7) };
    let cluster = binary(Command::new("/bin/sleep").arg("1000")).client(&["read"], client);
    expect_failure(&cluster.supervised().traced(), &["exited with code 7"]);
}

#[test]
fn a_binary_must_exist_and_be_traced() {
    expect_failure(&shell("sleep 1000"), &["add `.traced()`"]);
    assert!(failure_of(|| drop(binary(&Command::new("shop")))).contains("no program shop"));
}
