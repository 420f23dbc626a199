//! The options of `elara run` for a program as a node. They have the names and the defaults of
//! `maelstrom test`.

use std::path::PathBuf;
use std::time::Duration;

use clap::{ArgGroup, Args, ValueEnum};
use elara_base::command_line::quoted;
use elara_base::trace::Fact;
use elara_run::report::RunReport;
use elara_scenario::{duration_text, parse_duration};

use crate::maelstrom::{NemesisKind, Test};
use crate::terminal::Terminal;

const DAY: Duration = Duration::from_secs(86_400);

#[derive(Args, Debug)]
#[command(next_help_heading = "A program as a node, with the options of `maelstrom test`")]
#[command(group = ArgGroup::new("program").args(["node", "bin"]))]
pub struct ProgramArguments {
    /// Run a program in any language on each node: a command, such as "python3 node.py"
    #[arg(long, value_name = "COMMAND")]
    node: Option<String>,
    /// The same for an executable file
    #[arg(long, value_name = "FILE")]
    bin: Option<PathBuf>,
    /// The requests that the program gets: `lin-kv`, `broadcast` and others, see
    /// `elara list workloads`
    #[arg(short, long, value_name = "NAME", default_value = "lin-kv", requires = "program")]
    workload: String,
    /// How many nodes run it [default: 5]
    #[arg(
        long,
        visible_alias = "nodes",
        value_name = "N",
        requires = "program",
        value_parser = parse_count
    )]
    node_count: Option<u32>,
    /// How many clients there are; `2n` is two for each node [default: 1n, for lin-kv 2n]
    #[arg(long, value_name = "N", requires = "program", value_parser = parse_concurrency)]
    concurrency: Option<Concurrency>,
    /// How long clients send requests [default: 60]
    #[arg(long, value_name = "SECONDS", requires = "program", value_parser = parse_seconds)]
    time_limit: Option<Duration>,
    /// How many requests they send in a second, all together [default: 5]
    #[arg(long, value_name = "N", requires = "program", value_parser = parse_rate)]
    rate: Option<f64>,
    /// The delay between nodes [default: 0]
    #[arg(
        long,
        value_name = "MILLISECONDS",
        requires = "program",
        value_parser = parse_milliseconds
    )]
    latency: Option<Duration>,
    /// The neighbours for `broadcast`: grid, line, total, tree, tree2, tree3 or tree4 [default:
    /// grid]
    #[arg(long, value_name = "NAME", requires = "program")]
    topology: Option<String>,
    /// The faults, separated by commas [default: none]
    #[arg(long, value_name = "FAULTS", value_enum, value_delimiter = ',', requires = "program")]
    nemesis: Vec<NemesisKind>,
    /// The mean time between the beginning and the end of a partition, and until the next one
    /// [default: 10]
    #[arg(long, value_name = "SECONDS", requires = "program", value_parser = parse_seconds)]
    nemesis_interval: Option<Duration>,
    /// The share of the requests that must succeed: `total`, or a number from 0 to 1
    #[arg(long, value_name = "SHARE", requires = "program", value_parser = parse_availability)]
    availability: Option<f64>,
    /// The consistency models of transactions, separated by commas [default: strict-serializable]
    #[arg(
        long,
        value_name = "MODELS",
        requires = "program",
        overrides_with = "consistency_models"
    )]
    consistency_models: Option<String>,
    /// How many runs to make, each with the next seed
    #[arg(long, value_name = "N", default_value_t = 1, requires = "program")]
    #[arg(value_parser = clap::value_parser!(u64).range(1..=10_000))]
    pub test_count: u64,
    #[command(flatten)]
    pub log: LogArguments,
}

#[derive(Args, Clone, Copy, Debug, Default)]
pub struct LogArguments {
    /// Print what the nodes write to standard error
    #[arg(long = "log-stderr", requires = "program")]
    errors: bool,
    /// Print each message when it is sent, and when it arrives
    #[arg(long = "log-net", requires = "program")]
    messages: bool,
}

impl LogArguments {
    /// Whether `--log-stderr` or `--log-net` is given.
    pub const fn is_enabled(self) -> bool {
        self.errors || self.messages
    }

    /// Prints the events of a run that these options ask for. The run must have its trace.
    pub fn print(self, run: &RunReport, terminal: &Terminal) {
        if !self.is_enabled() {
            return;
        }

        let words = run.words();
        let wanted = run.recording.trace.iter().filter(|event| match &event.fact {
            Fact::Note(note) => self.errors && !note.kind.is_traffic(),
            Fact::Sent { .. } | Fact::Delivered { .. } => self.messages,
            _ => false,
        });

        let texts = &run.recording.texts;
        for event in wanted {
            // `texts` has the content of a client's message under the number of its `Sent` event,
            // which is the cause of its `Delivered` event.
            let content = match event.fact {
                Fact::Sent { kind: "request" | "reply", .. } => texts.get(&event.number),
                Fact::Delivered { kind: "request" | "reply", .. } => texts.get(&event.cause),
                _ => None,
            };
            let content = content.map(|text| format!(": {text}")).unwrap_or_default();
            terminal.notice(&format!("{} {}{content}", event.at, words.sentence(event)));
        }
    }
}

/// A number of clients.
#[derive(Clone, Copy, Debug)]
enum Concurrency {
    Total(u32),
    PerNode(u32),
}

impl ProgramArguments {
    /// Whether the user has named a program to run on each node, instead of a scenario.
    pub const fn is_given(&self) -> bool {
        self.node.is_some() || self.bin.is_some()
    }

    /// The test that the options describe. `bin_arguments` go to the executable of `--bin`.
    pub fn test(&self, bin_arguments: &[String]) -> Result<Test, String> {
        let command = match (&self.node, &self.bin) {
            (Some(command), _) => command.clone(),
            (None, bin) => command_for_executable(bin.clone().unwrap_or_default(), bin_arguments)?,
        };
        let defaults = Test::new(&command, &self.workload);
        let nodes = self.node_count.unwrap_or(defaults.nodes);
        let models = self.consistency_models.iter().flat_map(|models| models.split(','));

        Ok(Test {
            nodes,
            clients: self.concurrency.map(|concurrency| match concurrency {
                Concurrency::Total(count) => count,
                Concurrency::PerNode(count) => count.saturating_mul(nodes),
            }),
            time_limit: self.time_limit.unwrap_or(defaults.time_limit),
            rate: self.rate.unwrap_or(defaults.rate),
            latency: self.latency.unwrap_or(defaults.latency),
            topology: self.topology.clone(),
            faults: self.nemesis.clone(),
            fault_interval: self.nemesis_interval.unwrap_or(defaults.fault_interval),
            availability: self.availability,
            consistency_models: models.map(|model| model.trim().to_owned()).collect(),
            ..defaults
        })
    }

    /// The options that repeat the test, quoted for a shell.
    pub fn command_line(&self, test: &Test) -> String {
        let faults: Vec<String> = self.nemesis.iter().map(name_of).collect();
        let options = [
            ("node-count", self.node_count.map(|count| count.to_string())),
            ("concurrency", test.clients.map(|count| count.to_string())),
            ("time-limit", self.time_limit.map(duration_text)),
            ("rate", self.rate.map(|rate| rate.to_string())),
            ("latency", self.latency.map(duration_text)),
            ("topology", self.topology.clone()),
            ("nemesis", (!faults.is_empty()).then(|| faults.join(","))),
            ("nemesis-interval", self.nemesis_interval.map(duration_text)),
            ("availability", self.availability.map(|share| share.to_string())),
            ("consistency-models", self.consistency_models.clone()),
        ];

        let mut line = format!("--node {} -w {}", quoted(&test.command), test.workload);
        for (name, value) in options {
            if let Some(value) = value {
                line += &format!(" --{name} {}", quoted(&value));
            }
        }
        line
    }
}

fn name_of(value: &impl ValueEnum) -> String {
    value.to_possible_value().expect("no value is hidden").get_name().to_owned()
}

/// The command that runs a file. As in Maelstrom, the file is not looked for in `PATH`.
fn command_for_executable(file: PathBuf, arguments: &[String]) -> Result<String, String> {
    let name = file.display().to_string();
    if !file.is_file() {
        return Err(format!(
            "--bin: there is no file {name}; build it, or give a command with --node"
        ));
    }
    #[cfg(unix)]
    if file.metadata().is_ok_and(|meta| std::os::unix::fs::MetadataExt::mode(&meta) & 0o111 == 0) {
        return Err(format!(
            "--bin: {name} is not executable; `chmod +x {}` changes that",
            quoted(&name)
        ));
    }

    let mut path = if name.contains('/') { name } else { format!("./{name}") };
    // The program runs in another folder. Later, only an unquoted word is recognised as a file
    // name, so a path that needs quotes must be absolute.
    if quoted(&path) != path {
        path = std::path::absolute(file)
            .map_err(|error| format!("--bin: {error}"))?
            .display()
            .to_string();
    }

    let words: Vec<String> =
        [&path].into_iter().chain(arguments).map(|word| quoted(word)).collect();
    Ok(words.join(" "))
}

fn parse_count(text: &str) -> Result<u32, String> {
    let count = text.parse().ok().filter(|count| (1..=10_000).contains(count));
    count.ok_or_else(|| "expected a number from 1 to 10000".to_owned())
}

fn parse_concurrency(text: &str) -> Result<Concurrency, String> {
    let concurrency = match text.strip_suffix('n') {
        Some(count) => parse_count(count).map(Concurrency::PerNode),
        None => parse_count(text).map(Concurrency::Total),
    };
    concurrency.map_err(|expected| format!("{expected}, perhaps with `n`, as in `2n`"))
}

/// Parses a duration of at most a day. A number without a unit gets `unit`.
fn parse_time(text: &str, unit: &str) -> Option<Duration> {
    let lacks_unit = text.ends_with(|last: char| last.is_ascii_digit());
    let time = if lacks_unit { parse_duration(&format!("{text}{unit}")) } else { None };
    time.or_else(|| parse_duration(text)).filter(|time| *time <= DAY)
}

fn parse_seconds(text: &str) -> Result<Duration, String> {
    let time = parse_time(text, "s").filter(|time| *time >= Duration::from_millis(1));
    time.ok_or_else(|| {
        "expected a number of seconds above 0, such as `20` or `0.5`, and at most a day".to_owned()
    })
}

fn parse_milliseconds(text: &str) -> Result<Duration, String> {
    let time = parse_time(text, "ms").filter(|time| *time <= Duration::from_secs(60));
    time.ok_or_else(|| "expected a number of milliseconds from 0 to 60000".to_owned())
}

fn parse_rate(text: &str) -> Result<f64, String> {
    let rate = text.parse().ok().filter(|rate| (0.001..=1e6).contains(rate));
    rate.ok_or_else(|| {
        "expected a number from 0.001 to 1000000; without requests nothing is tested".to_owned()
    })
}

fn parse_availability(text: &str) -> Result<f64, String> {
    let share = if text == "total" { Some(1.0) } else { text.parse().ok() };
    let share = share.filter(|share| (0.0..=1.0).contains(share));
    share.ok_or_else(|| "expected `total`, or a number from 0 to 1".to_owned())
}
