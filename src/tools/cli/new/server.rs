//! `elara new --server NAME`: writes a folder of `scenarios/servers/`, with scenarios and a client
//! for a real server.

use std::path::Path;
use std::process::Command;

use clap::ValueEnum;
use elara_report::Exit;
use elara_scenario::ScenarioFile;
use elara_scenario::expectations::Expectation;

use crate::new::{SCHEMA_FILE, with_schema};
use crate::program::Program;
use crate::terminal::Terminal;
use crate::trust::CommandSource;
use crate::{Failure, files};

/// The folders of `scenarios/servers/`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum ExampleServer {
    /// A web application with a worker, postgres and Redis.
    Application,
    /// A tiny server in Python, to be replaced by your own.
    Blank,
    /// Three members of etcd.
    Etcd,
    /// Three servers of mariadb as a Galera cluster.
    Galera,
    /// A replica set of three mongod.
    Mongodb,
    /// Three servers of NATS, with a replicated stream.
    Nats,
    /// One server of postgres.
    Postgresql,
    /// Two servers of postgres: a primary, and a standby that takes over.
    PostgresqlStandby,
    /// Three brokers of rabbitmq, with a quorum queue.
    Rabbitmq,
    /// One Redis.
    Redis,
    /// Three Redis, each with a Sentinel.
    RedisSentinel,
    /// Three servers of ZooKeeper.
    Zookeeper,
}

impl ExampleServer {
    fn name(self) -> String {
        self.to_possible_value().expect("no variant is skipped").get_name().to_owned()
    }

    /// Commands for a shell that succeed if the server and its client's library are installed.
    const fn probes(self) -> [&'static str; 2] {
        match self {
            Self::Application => [
                "ls /usr/lib/postgresql/*/bin/postgres && command -v redis-server",
                "python3 -c 'import psycopg2, redis'",
            ],
            Self::Galera => [
                "ls /usr/sbin/mariadbd /usr/lib/galera && command -v rsync",
                "python3 -c 'import pymysql'",
            ],
            Self::Blank => ["true", "command -v python3"],
            Self::Etcd => ["command -v etcd", "command -v python3"],
            Self::Mongodb => ["command -v mongod", "python3 -c 'import pymongo'"],
            Self::Nats => {
                ["PATH=$PATH:/usr/sbin command -v nats-server", "python3 -c 'import nats'"]
            }
            Self::Postgresql | Self::PostgresqlStandby => {
                ["ls /usr/lib/postgresql/*/bin/postgres", "python3 -c 'import psycopg2'"]
            }
            Self::Rabbitmq => {
                ["ls /usr/lib/rabbitmq/bin/rabbitmq-server", "python3 -c 'import pika'"]
            }
            Self::Redis | Self::RedisSentinel => {
                ["command -v redis-server", "python3 -c 'import redis'"]
            }
            Self::Zookeeper => {
                ["ls /usr/share/java/zookeeper.jar && command -v java", "python3 -c 'import kazoo'"]
            }
        }
    }

    /// The first shell command that finds the server or its client's library missing; `None` if
    /// both are installed. They run in `/`, because Python looks for modules in the working
    /// directory first.
    fn failed_probe(self) -> Option<&'static str> {
        self.probes().into_iter().find(|probe| {
            let output = Command::new("sh").args(["-c", probe]).current_dir("/").output();
            !output.is_ok_and(|output| output.status.success())
        })
    }

    /// The files of this example, each with its name in the folder.
    fn files<'a>(self, all: &[(&'a str, &'a str)]) -> Vec<(&'a str, &'a str)> {
        let prefix = format!("servers/{}/", self.name());
        all.iter().filter_map(|(path, text)| Some((path.strip_prefix(&prefix)?, *text))).collect()
    }
}

/// Writes the folder, and prints what to do next. The default folder has the name of the server.
pub fn new_server(
    server: ExampleServer,
    folder: Option<&Path>,
    program: &Program<'_>,
) -> Result<Exit, Failure> {
    let folder = folder.map_or_else(|| server.name().into(), Path::to_owned);
    let files = server.files(program.server_files);
    if files.is_empty() {
        let fix = format!("run `elara new --server {}`", server.name());
        return Err(Failure::Other(format!("{} has no examples of servers; {fix}", program.name)));
    }
    files::check_absent(&folder)?;

    let mut scenarios = Vec::new();
    for (name, text) in files.iter().filter(|(name, _)| is_scenario(name)) {
        let file = folder.join(name).display().to_string();
        let scenario = ScenarioFile::parse(&program.descriptions(), &file, text.as_bytes(), &[])?;
        scenarios.push((file, scenario));
    }

    files::create_folder(&folder)?;
    files::write_atomically(&folder.join(SCHEMA_FILE), &program.schema())?;
    for (name, text) in &files {
        let text =
            if is_scenario(name) { with_schema(&with_date(text)) } else { (*text).to_owned() };
        files::write_atomically(&folder.join(name), &text)?;
    }

    // These commands come with elara, so save them as accepted. They then run without a prompt.
    for (file, ScenarioFile { scenario, .. }) in &scenarios {
        program.trust.require(file, scenario, CommandSource::Trusted, &program.terminal)?;
        program.trust.remember(scenario, &program.terminal);
    }

    let names: Vec<&str> = files.iter().map(|(name, _)| *name).collect();
    let next = next_steps(server, &scenarios, program.name);
    Terminal::print(&format!("Wrote {}: {}. {next}", folder.display(), names.join(", ")))?;
    Ok(Exit::AsExpected)
}

/// Sets the date of the simulated machines in a scenario's text to today, so that the user's
/// certificates are valid. It is written to the file, so runs on later days stay the same.
#[expect(clippy::disallowed_types, reason = "the date goes into a file, not into a run")]
fn with_date(scenario: &str) -> String {
    let now = humantime::format_rfc3339(std::time::SystemTime::now()).to_string();
    let (today, _) = now.split_once('T').expect("a time follows the day");
    scenario.replacen("{\n", &format!("{{\n  \"date\": \"{today}\",\n"), 1)
}

fn is_scenario(name: &str) -> bool {
    Path::new(name).extension().is_some_and(|extension| extension == "json")
}

/// The commands to try, after the one that installs the server if it is missing.
fn next_steps(server: ExampleServer, scenarios: &[(String, ScenarioFile)], elara: &str) -> String {
    let (_, first) = &scenarios[0];
    let install =
        first.scenario.system.deployment.as_ref().and_then(|servers| servers.install.as_ref());
    let heading = if let Some(probe) = server.failed_probe()
        && let Some(install) = install
    {
        format!(
            "Something is not installed, for `{probe}` fails. To install it:\n\n  {install}\n\n\
             Then try:\n"
        )
    } else {
        "Try:\n".to_owned()
    };

    let mut lines = vec![heading];
    for (file, ScenarioFile { annotations, .. }) in scenarios {
        let file = files::argument(file);
        lines.push(format!("  {elara} run {file}"));
        lines.push(if annotations.expect == Expectation::Ok {
            format!("  {elara} sweep {file} --seeds 20")
        } else {
            format!("  {elara} shrink {file}")
        });
    }
    if server == ExampleServer::Blank {
        lines.push("\nThen make it yours: the word REPLACE marks each place.".to_owned());
    }
    lines.join("\n") + "\n"
}
