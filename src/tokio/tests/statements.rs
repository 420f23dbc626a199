//! Each statement of a builder has its effect in every form of scenario, or the test says that it
//! has none.
//!
//! The table below has a row for each method of both builders. A test reads their sources, so a new
//! method needs a row.

use std::collections::BTreeSet;
use std::time::Duration;

use elara::checker::{Checker, Event, Instant, Interest, Property, Verdict, Violation, When};
use elara::claim::Role;
use elara::explore::{Seeds, SweepOptions};
use elara::node::{Context, LinkState, Machine, Node, NodeConfig, NodeId, Reply, Request};
use elara::run::{RunOptions, RunReport, run_on};
use elara::scenario::Scenario;
use elara::system::{AtMost, Fault, System, Upgrades};
use elara::{Cluster, Nodes, workload};
use elara_explore::sweep::{SweepObserver, search};
use elara_tokio::claims::cover;
use elara_tokio::{Value, service};

/// The most seeds that an effect may need.
const SEEDS: u64 = 48;

const TICK: Duration = Duration::from_millis(100);

/// The methods that state nothing, but begin or run a test.
const NO_STATEMENTS: [&str; 7] =
    ["of", "new", "service", "binary", "scenario", "expect_ok", "expect_ok_for"];

/// The statements that act on the code of the nodes or on the text of reports. No scenario has a
/// key that could override them, and other tests hold their effects.
const BESIDE_SCENARIOS: [&str; 14] = [
    "server",
    "check",
    "supervised",
    "shares",
    "message_size",
    "show_message",
    "generation_name",
    "named",
    "view",
    "log_level",
    "fixtures",
    "skip_destructors",
    "portable",
    "traced",
];

/// The ways in which a scenario gets its faults.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Form {
    Default,
    ListedFaults,
    Generators,
    SwarmAndListedFaults,
    /// Only for Rust nodes.
    Steps,
    /// The default scenario of an async service with a script.
    Script,
}

impl Form {
    const OF_FILES: [Self; 3] = [Self::ListedFaults, Self::Generators, Self::SwarmAndListedFaults];

    fn scenario(self, system: &dyn System) -> Scenario {
        let keys = match self {
            Self::Default | Self::Script => return system.default_scenario().unwrap().unwrap(),
            Self::ListedFaults => r#""faults": [{ "at": "1s", "pause": "any", "for": "200ms" }]"#,
            Self::Generators => r#""nemesis": [{ "pause": "any", "every": "1s", "for": "200ms" }]"#,
            Self::SwarmAndListedFaults => {
                r#""nemesis": "swarm", "faults": [{ "at": "1s", "pause": "any", "for": "200ms" }]"#
            }
            Self::Steps => r#""steps": [{ "wait": "1s" }]"#,
        };
        let json = format!(r#"{{ "elara": 1, "name": "form", "duration": "3s", {keys} }}"#);
        elara::scenario::parse(system, &json).unwrap()
    }
}

/// A coverage point that says what a node has found in its configuration.
type Observe = fn(&NodeConfig) -> &'static str;

/// Reports what happens to it as coverage points.
#[derive(Debug)]
struct Probe {
    observed: &'static str,
    is_gateway: bool,
}

#[derive(Clone, Debug, Hash)]
struct Envelope(Kind);

#[derive(Clone, Debug, Hash)]
enum Kind {
    Ping,
}

#[derive(Debug)]
struct Poke;

impl Node for Probe {
    type Message = Envelope;
    type Timer = ();

    fn on_start(&mut self, ctx: &mut Context<'_, Self>) {
        ctx.cover(self.observed);
        self.on_timer((), ctx);
    }

    fn on_timer(&mut self, (): (), ctx: &mut Context<'_, Self>) {
        if self.observed == "has-fault-point" && ctx.fault_point("slip") {
            ctx.cover("slipped");
        }
        ctx.broadcast(&Envelope(Kind::Ping));
        ctx.set_timer((), TICK);
    }

    fn on_message(&mut self, _: NodeId, _: Envelope, _: &mut Context<'_, Self>) {}

    fn on_link(&mut self, _: NodeId, _: LinkState, ctx: &mut Context<'_, Self>) {
        ctx.cover("connected");
    }

    fn on_request(&mut self, request: Request, ctx: &mut Context<'_, Self>) {
        ctx.cover(if self.is_gateway { "request-at-gateway" } else { "request" });
        for function in ["bump", "open-session"] {
            if request.operation.function == function {
                ctx.cover(function);
            }
        }
        ctx.reply(request.token, Reply::ok(1));
    }
}

type Service = elara_tokio::Cluster<&'static str>;

fn observing(count: impl elara::system::NodeCount, observe: Observe) -> Nodes<Probe> {
    Nodes::new("node", count, move |config| Probe { observed: observe(config), is_gateway: false })
}

fn probes() -> Nodes<Probe> {
    observing(3, |_| "started")
}

fn gateway() -> Nodes<Probe> {
    Nodes::new("gateway", 1, |_| Probe { observed: "gateway", is_gateway: true })
}

fn cluster_of<S: std::fmt::Debug + 'static, H: std::hash::Hash + 'static>(
    nodes: Nodes<Probe, S, H>,
) -> Cluster<Probe> {
    Cluster::new("probes", nodes).always("true", |_| true)
}

fn cluster() -> Cluster<Probe> {
    cluster_of(probes())
}

fn observing_cluster(observe: Observe) -> Cluster<Probe> {
    cluster_of(observing(3, observe))
}

fn observing_service(observe: Observe) -> Service {
    service(async move |host| {
        let observed = observe(&host.config());
        cover(observed);
        if observed == "has-fault-point" {
            tokio::spawn(async {
                while !Machine::current(|machine| machine.fault_point("slip")) {
                    tokio::time::sleep(TICK).await;
                }
                cover("slipped");
            });
        }
        Ok(observed)
    })
}

#[expect(clippy::unnecessary_wraps, reason = "it is the code of a host")]
fn reach(point: &str) -> elara_tokio::Result {
    cover(point);
    Ok(())
}

fn idle_service() -> Service {
    observing_service(|_| "started")
}

fn with_client(service: Service, operations: impl Into<elara::system::Operations>) -> Service {
    service.client(operations, async |_, operation| {
        cover(&operation.function);
        Reply::ok(Value::Int(1))
    })
}

/// Finds a violation in each run.
struct Accuser;

impl Checker for Accuser {
    fn property(&self) -> Property {
        Property::new("accuser", When::Always)
    }

    fn interest(&self) -> Interest {
        Interest::ELECTIONS
    }

    fn observe(&mut self, _: &Event) -> Result<(), Violation> {
        Ok(())
    }

    fn finish(&mut self, at: Instant) -> Verdict {
        Verdict::Violation(Violation::new(at, "it accuses each run"))
    }
}

/// What the runs of a scenario must show for a statement to have its effect.
#[derive(Clone, Copy)]
enum Effect {
    /// Each of these coverage points is reached in some run.
    Reaches(&'static [&'static str]),
    /// This checker has a violation in some run.
    Violates(&'static str),
    /// A violation shows this text in the state of a node.
    Shows(&'static str),
    InSomeRun(fn(&RunReport) -> bool),
    InEachRun(fn(&RunReport) -> bool),
}

impl Effect {
    fn is_seen(self, system: &dyn System, scenario: &Scenario) -> bool {
        let mut runs = (1..=SEEDS).map(|seed| {
            let mut options = RunOptions { seed: Some(seed), ..RunOptions::default() };
            if matches!(self, Self::Shows(_)) {
                options = options.explained();
            }
            run_on(system, scenario, &options).unwrap()
        });

        match self {
            Self::Reaches(points) => {
                let mut missing = points.to_vec();
                runs.any(|run| {
                    missing.retain(|point| !run.coverage.contains_key(*point));
                    missing.is_empty()
                })
            }
            Self::Violates(checker) => {
                runs.any(|run| run.violations.iter().any(|found| found.checker == checker))
            }
            Self::Shows(text) => runs.any(|run| run.state_lines(None).concat().contains(text)),
            Self::InSomeRun(holds) => runs.any(|run| holds(&run)),
            Self::InEachRun(holds) => runs.all(|run| holds(&run)),
        }
    }
}

/// One use of a builder's method.
struct Row {
    /// The methods, separated by spaces.
    statement: &'static str,
    nodes: Option<fn() -> Cluster<Probe>>,
    service: Option<fn() -> Service>,
    effect: Effect,
    /// The words with which "Not tested" may say that the statement has no effect.
    excuse: Option<&'static str>,
}

const fn row(statement: &'static str, effect: Effect) -> Row {
    Row { statement, nodes: None, service: None, effect, excuse: None }
}

/// A row for a method that both builders have.
macro_rules! shared {
    ($statement:literal, $observe:expr, $effect:expr, $($calls:tt)*) => {
        Row {
            nodes: Some(|| observing_cluster($observe)$($calls)*),
            service: Some(|| observing_service($observe)$($calls)*),
            ..row($statement, $effect)
        }
    };
}

fn has_fault(run: &RunReport, kind: &str) -> bool {
    run.exposure.faults.get(kind).is_some_and(|count| *count > 0)
}

/// The most nodes that were down at once.
fn most_down(run: &RunReport) -> usize {
    let downtimes = run.overview.health.downtimes();
    let down_at = |at: Instant| {
        let stops = downtimes.iter().filter(|time| !time.is_pause());
        stops.filter(|time| (time.from..time.to).contains(&at)).count()
    };
    downtimes.iter().map(|time| down_at(time.from)).max().unwrap_or(0)
}

fn rows_of_nodes() -> Vec<Row> {
    vec![
        Row {
            nodes: Some(|| cluster_of(observing(2..=3, cluster_size))),
            service: Some(|| observing_service(cluster_size).nodes(2..=3)),
            excuse: Some("fewer than 3 nodes"),
            ..row("nodes", Effect::Reaches(&["two", "three"]))
        },
        Row {
            service: Some(|| {
                let proxy = async |host: elara_tokio::HostContext| {
                    reach(if host.nodes().len() == 2 { "two" } else { "three" })
                };
                idle_service().nodes(2..=3).host("proxy", proxy)
            }),
            excuse: Some("fewer than 3 nodes"),
            ..row("nodes host", Effect::Reaches(&["two", "three"]))
        },
        Row {
            nodes: Some(|| cluster().nodes(gateway())),
            service: Some(|| idle_service().host("gateway", async |_| reach("gateway"))),
            ..row("nodes host", Effect::Reaches(&["gateway"]))
        },
        Row {
            service: Some(|| idle_service().script("visit", async |_| reach("visited"))),
            ..row("script", Effect::Reaches(&["visited"]))
        },
        Row {
            service: Some(|| idle_service().store("s3", || cover("stored"))),
            ..row("store", Effect::Reaches(&["stored"]))
        },
        Row {
            nodes: Some(|| {
                let nodes =
                    observing(3, |config| if config.is_old_version() { "old" } else { "new" });
                cluster_of(nodes).versions(Upgrades::OneWay)
            }),
            ..row("versions", Effect::Reaches(&["new"]))
        },
        Row {
            nodes: Some(|| cluster().ordered_links()),
            ..row("ordered_links", Effect::Reaches(&["connected"]))
        },
        Row {
            nodes: Some(|| {
                cluster_of(
                    observing(4, |config| if config.is_twin() { "twin" } else { "" }).twins(1),
                )
            }),
            ..row("twins", Effect::Reaches(&["twin"]))
        },
        Row {
            nodes: Some(|| cluster_of(probes().role(|_| (1, Role::Leader)))),
            ..row("role", Effect::Violates("election-safety"))
        },
        Row {
            nodes: Some(|| {
                cluster_of(probes().action(|_, _| Poke, |_, _, ctx| ctx.cover("poked")))
            }),
            excuse: Some("actions"),
            ..row("action", Effect::Reaches(&["poked"]))
        },
        Row {
            nodes: Some(|| {
                cluster_of(probes().disruption(|_, _| Poke, |_, _, ctx| ctx.cover("poked")))
            }),
            excuse: Some("actions"),
            ..row("disruption", Effect::Reaches(&["poked"]))
        },
        Row {
            nodes: Some(|| cluster_of(probes().message_kind(|message| &message.0))),
            ..row(
                "message_kind",
                Effect::InEachRun(|run| run.exposure.messages.contains_key("ping")),
            )
        },
        Row {
            nodes: Some(|| {
                let nodes = probes().show(|node| Box::new(("shown", &node.observed)));
                cluster_of(nodes).eventually("false", |_| false)
            }),
            service: Some(|| {
                observing_service(|_| "shown").show_state().always("false", |_| false)
            }),
            ..row("show show_state", Effect::Shows("shown"))
        },
    ]
}

fn cluster_size(config: &NodeConfig) -> &'static str {
    if config.nodes_of("node").len() == 2 { "two" } else { "three" }
}

fn rows_of_faults() -> Vec<Row> {
    vec![
        Row {
            excuse: Some("clock skew"),
            ..shared!(
                "survives",
                |_| "started",
                Effect::InSomeRun(|run| has_fault(run, "clock")),
                .survives([Fault::ClockSkew])
            )
        },
        Row {
            service: Some(|| {
                let slow = async |_, _| {
                    tokio::time::sleep(TICK).await;
                    Value::Nil
                };
                idle_service().client(&["bump"], slow).survives([Fault::Cancellation])
            }),
            excuse: Some("cancelled handlers"),
            ..row("survives", Effect::InSomeRun(|run| has_fault(run, "cancel")))
        },
        shared!(
            "assumes_no",
            |_| "started",
            Effect::InEachRun(|run| !has_fault(run, "partition")),
            .assumes_no([Fault::Partition])
        ),
        Row {
            excuse: Some("fault points"),
            ..shared!(
                "fault_point",
                |_| "has-fault-point",
                Effect::Reaches(&["slipped"]),
                .fault_point("slip")
            )
        },
        Row {
            nodes: Some(|| cluster_of(probes().may_lose(AtMost::Minority))),
            service: Some(|| idle_service().may_lose(AtMost::Minority)),
            excuse: Some("nodes that are lost for good"),
            ..row("may_lose", Effect::InSomeRun(|run| run.overview.health.core().is_some()))
        },
        Row {
            nodes: Some(|| cluster_of(probes().may_stop(1)).survives([Fault::Crash])),
            service: Some(|| idle_service().may_stop(1)),
            ..row("may_stop", Effect::InEachRun(|run| most_down(run) <= 1))
        },
        Row {
            nodes: Some(|| cluster().nodes(gateway().spared()).survives([Fault::Crash])),
            service: Some(|| idle_service().host("gateway", async |_| Ok(())).spared("gateway")),
            ..row(
                "spared",
                Effect::InEachRun(|run| {
                    run.overview.faults.iter().all(|span| span.nodes != [NodeId(3)])
                }),
            )
        },
    ]
}

fn rows_of_clients() -> Vec<Row> {
    vec![
        Row {
            nodes: Some(|| cluster().clients(&["bump"])),
            service: Some(|| with_client(idle_service(), &["bump"])),
            excuse: Some("clients"),
            ..row("clients client", Effect::Reaches(&["bump"]))
        },
        Row {
            nodes: Some(|| cluster().clients(&workload::UNIQUE_IDS)),
            service: Some(|| with_client(idle_service(), &workload::UNIQUE_IDS)),
            excuse: Some("clients"),
            ..row("clients client", Effect::Violates("unique-ids"))
        },
        Row {
            nodes: Some(|| cluster().nodes(gateway().serves_clients()).clients(&["bump"])),
            ..row("serves_clients", Effect::InEachRun(|run| !run.coverage.contains_key("request")))
        },
        Row {
            nodes: Some(|| cluster().nodes(gateway().serves_clients()).clients(&["bump"])),
            excuse: Some("clients"),
            ..row("serves_clients", Effect::Reaches(&["request-at-gateway"]))
        },
        Row {
            nodes: Some(|| cluster().clients(&["bump"]).sessions()),
            service: Some(|| with_client(idle_service(), &["bump"]).sessions()),
            excuse: Some("clients"),
            ..row("sessions", Effect::Reaches(&["open-session"]))
        },
        Row {
            nodes: Some(|| {
                cluster().clients(&workload::REGISTER).promises(&["causal-consistency"])
            }),
            service: Some(|| {
                with_client(idle_service(), &workload::REGISTER).promises(&["causal-consistency"])
            }),
            ..row(
                "promises",
                Effect::InEachRun(|run| {
                    let judged = |name: &str| {
                        run.held.iter().any(|held| held == name)
                            || run.nothing_to_check.contains_key(name)
                            || run.violations.iter().any(|found| found.checker == name)
                    };
                    judged("causal-consistency") && !judged("linearizability")
                }),
            )
        },
    ]
}

fn rows_of_checks() -> Vec<Row> {
    vec![
        shared!("always", |_| "started", Effect::Violates("false"), .always("false", |_| false)),
        shared!(
            "eventually",
            |_| "started",
            Effect::Violates("false"),
            .eventually("false", |_| false)
        ),
        Row {
            nodes: Some(|| cluster().grows("constant", |_| 7)),
            ..row("grows", Effect::Violates("constant"))
        },
        shared!(
            "known",
            |_| "started",
            Effect::InEachRun(|run| run.known == ["old"] && !run.fails()),
            .always("false", |_| false).known("old", "false", "")
        ),
        shared!(
            "sometimes",
            |_| "started",
            Effect::InSomeRun(|run| run.held.iter().any(|name| name == "reached")),
            .sometimes("reached", |_| true)
        ),
        shared!("checker", |_| "started", Effect::Violates("accuser"), .checker(|| Accuser)),
    ]
}

fn rows_of_settings() -> Vec<Row> {
    vec![
        shared!(
            "safeguard without",
            |config| if config.is_on("fsync") { "on" } else { "off" },
            Effect::InEachRun(|run| run.coverage.contains_key("off")),
            .safeguard("fsync", "Nothing is synced.").without("fsync")
        ),
        Row {
            excuse: Some("`cache`"),
            ..shared!(
                "switch",
                |config| if config.is_on("cache") { "on" } else { "off" },
                Effect::Reaches(&["on", "off"]),
                .switch("cache")
            )
        },
        Row {
            excuse: Some("`reads`"),
            ..shared!(
                "choice",
                |config| config.choice("reads"),
                Effect::Reaches(&["lease", "index", "log"]),
                .choice("reads", &["lease", "index", "log"])
            )
        },
        Row {
            excuse: Some("`batch`"),
            ..shared!(
                "limit",
                |config| if config.limit("batch") == 64 { "full" } else { "lower" },
                Effect::Reaches(&["full", "lower"]),
                .limit("batch", 64)
            )
        },
        shared!(
            "parameter",
            |config| {
                let values = (config.duration("lease"), config.number("id"), config.text("name"));
                if values == (TICK, 0, "east".to_owned()) { "stated" } else { "other" }
            },
            Effect::InEachRun(|run| run.coverage.contains_key("stated")),
            .parameter("lease", TICK).parameter("id", 0).parameter("name", "east")
        ),
        Row {
            excuse: Some("`system.options.id=7`"),
            ..shared!(
                "set",
                |config| if config.number("id") == 7 { "seven" } else { "other" },
                Effect::Reaches(&["seven"]),
                .parameter("id", 0).set("system.options.id=7")
            )
        },
    ]
}

fn rows() -> Vec<Row> {
    let parts = [rows_of_nodes, rows_of_faults, rows_of_clients, rows_of_checks, rows_of_settings];
    parts.into_iter().flat_map(|rows| rows()).collect()
}

/// The lines "Not tested" of a test.
fn not_tested(system: &dyn System, scenario: &Scenario) -> String {
    let options = SweepOptions { seeds: Seeds { from: 1, to: SEEDS }, ..SweepOptions::default() };
    let mut observer = SweepObserver { stop: &|| None, ended: &mut |_| {} };
    let report = search(system, scenario, &options, &mut observer).report;

    let mut lines = report.exposure.summary(&report.not_tested);
    lines.retain(|(label, _)| *label == "Not tested");
    lines.into_iter().map(|(_, text)| text + "\n").collect()
}

/// The fault of a row in one form of scenario, if it has one.
fn problem(row: &Row, system: &dyn System, form: Form) -> Option<String> {
    let scenario = form.scenario(system);
    let not_tested =
        if row.excuse.is_some() { not_tested(system, &scenario) } else { String::new() };
    let is_excused = row.excuse.is_some_and(|words| not_tested.contains(words));

    let problem = match (row.effect.is_seen(system, &scenario), is_excused) {
        (true, false) => return None,
        (false, true) if form != Form::Default => return None,
        (false, _) => "has no effect",
        (true, true) => "has an effect, but is said to have none",
    };
    Some(format!("`{}` {problem} in {form:?}; not tested: {not_tested}", row.statement))
}

#[test]
fn each_statement_about_rust_nodes_has_its_effect_or_is_not_tested() {
    let mut problems = Vec::new();
    for row in rows() {
        let Some(cluster) = row.nodes else { continue };
        for form in [Form::Default, Form::Steps].into_iter().chain(Form::OF_FILES) {
            problems.extend(problem(&row, &cluster(), form));
        }
    }
    assert!(problems.is_empty(), "{}", problems.join("\n"));
}

#[test]
fn each_statement_about_a_service_has_its_effect_or_is_not_tested() {
    let mut problems = Vec::new();
    for row in rows() {
        let Some(service) = row.service else { continue };
        for form in [Form::Default].into_iter().chain(Form::OF_FILES) {
            problems.extend(problem(&row, &service(), form));
        }

        let wait = async |_| {
            tokio::time::sleep(10 * TICK).await;
            Ok(())
        };
        problems.extend(problem(&row, &service().script("wait", wait), Form::Script));
    }
    assert!(problems.is_empty(), "{}", problems.join("\n"));
}

/// Otherwise a row could pass although its statement is ignored.
#[test]
fn no_effect_is_seen_without_its_statement() {
    let crashing = cluster().nodes(gateway()).survives([Fault::Crash]).clients(&workload::REGISTER);
    let served = with_client(idle_service().host("gateway", async |_| Ok(())), &workload::REGISTER);
    let plain = cluster();
    let idle = idle_service();

    for row in rows() {
        let (nodes, service): (&dyn System, &dyn System) = match row.effect {
            Effect::InEachRun(_) => (&crashing, &served),
            _ => (&plain, &idle),
        };
        for control in
            [row.nodes.map(|_| nodes), row.service.map(|_| service)].into_iter().flatten()
        {
            let is_seen = row.effect.is_seen(control, &Form::Default.scenario(control));
            assert!(!is_seen, "`{}` of {}", row.statement, control.description().name);
        }
    }
}

#[test]
fn each_method_of_the_builders_has_a_row() {
    let sources = [
        include_str!("../../builder/cluster.rs"),
        include_str!("../../builder/nodes.rs"),
        include_str!("../../builder/cluster_methods.rs"),
        include_str!("../cluster.rs"),
        include_str!("../check.rs"),
        include_str!("../portable.rs"),
        include_str!("../servers.rs"),
        include_str!("../traced/binary.rs"),
        include_str!("../traced.rs"),
    ];

    let mut methods = BTreeSet::new();
    for line in sources.iter().flat_map(|source| source.lines()).map(str::trim_start) {
        if let Some(rest) = line.strip_prefix("pub fn ").or(line.strip_prefix("pub const fn ")) {
            methods.extend(rest.split(['(', '<']).next());
        }
    }

    let rows = rows();
    let in_rows = rows.iter().flat_map(|row| row.statement.split(' '));
    let known: BTreeSet<&str> = in_rows.chain(NO_STATEMENTS).chain(BESIDE_SCENARIOS).collect();
    assert_eq!(methods, known);
}
