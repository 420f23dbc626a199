//! The description of a system decides its checkers, options and faults. A system without one is
//! checked by its behaviour.

use std::sync::Arc;
use std::time::Duration;

use elara_base::claim::Claim;
use elara_base::claim::agreement::Agreement;
use elara_base::history::{Value, functions};
use elara_base::node::context::Context;
use elara_base::node::{Message, Node, Reply, ReplyToken, Request};
use elara_base::primitives::ids::{Generation, LogIndex, NodeId};
use elara_base::primitives::time::Instant;
use elara_base::system::{
    Ablation, Assumption, Description, OptionKind, OptionSchema, OptionValue, SystemConfig,
};
use elara_base::trace::{Event, Interest};
use elara_checkers::{Checker, Property, Verdict, Violation, When};
use elara_run::options::RunOptions;
use elara_run::report::{RunReport, RunVerdict};
use elara_run::run_on;
use elara_run::systems::System;
use elara_scenario::systems::SystemChoice;
use elara_scenario::{Scenario, ScenarioFile};
use elara_simulation::client::workload::{Routing, WorkloadOptions};
use elara_simulation::world::cluster::Topology;
use elara_simulation::world::fault::{ConcreteFault, ScheduledFault, Target};
use support::clusters::{Described, opaque};

fn scenario(system: impl Into<Arc<Description>>) -> Scenario {
    let operations = [(functions::WRITE, 1), (functions::READ, 1)];
    Scenario {
        workload: WorkloadOptions {
            keys: 1,
            routing: Routing::Roaming,
            ..WorkloadOptions::of(3, &operations)
        },
        duration: Duration::from_secs(2),
        ..Scenario::new("described", SystemChoice::of(system), Topology::of_size(3))
    }
}

fn run(system: &dyn System, scenario: &Scenario) -> RunReport {
    run_on(system, scenario, &RunOptions::default()).unwrap_or_else(|error| panic!("{error}"))
}

fn violated(report: &RunReport) -> Vec<&str> {
    report.violations.iter().map(|found| &*found.checker).collect()
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Design {
    /// n1 decides for all nodes.
    Primary,
    /// Each node decides alone, which is the bug.
    Independent,
}

/// A register that n1 copies to the others before it answers, or an independent one on each node.
struct Register {
    design: Design,
    value: Value,
    waiting: Vec<(ReplyToken, u64)>,
    copies: u64,
}

#[derive(Clone, Debug, Hash)]
enum Copy {
    Take(u64, Value),
    Taken(u64),
}
impl Message for Copy {}

impl Register {
    fn new(design: Design) -> Self {
        Self { design, value: Value::Nil, waiting: Vec::new(), copies: 0 }
    }
}

impl Node for Register {
    type Message = Copy;
    type Timer = ();

    fn on_start(&mut self, _: &mut Context<'_, Self>) {}

    fn on_message(&mut self, from: NodeId, message: Copy, ctx: &mut Context<'_, Self>) {
        match message {
            Copy::Take(number, value) => {
                self.value = value;
                ctx.send(from, Copy::Taken(number));
            }
            Copy::Taken(number) => {
                if let Some(index) = self.waiting.iter().position(|(_, known)| *known == number) {
                    let (token, _) = self.waiting.remove(index);
                    ctx.reply(token, Reply::ok(Value::Nil));
                }
            }
        }
    }

    fn on_request(&mut self, request: Request, ctx: &mut Context<'_, Self>) {
        if self.design == Design::Primary && ctx.id() != NodeId(0) {
            return ctx.reply(request.token, Reply::NotLeader(Some(NodeId(0))));
        }
        if request.operation.function == functions::READ {
            return ctx.reply(request.token, Reply::ok(self.value.clone()));
        }

        self.value = request.operation.value;
        if self.design == Design::Independent {
            return ctx.reply(request.token, Reply::ok(Value::Nil));
        }

        self.copies += 1;
        self.waiting.push((request.token, self.copies));
        ctx.broadcast(&Copy::Take(self.copies, self.value.clone()));
    }
}

#[test]
fn a_system_without_a_description_is_checked_by_its_history() {
    let scenario = scenario(Description::new("own"));
    let correct = run(&opaque("own", |_| Register::new(Design::Primary)), &scenario);
    assert_eq!(correct.verdict, RunVerdict::Ok, "{correct}");

    let broken = run(&opaque("own", |_| Register::new(Design::Independent)), &scenario);
    assert_eq!(violated(&broken), ["linearizability"], "{broken}");
}

/// A checker that accepts every run.
struct AlwaysOk;

impl Checker for AlwaysOk {
    fn property(&self) -> Property {
        Property::new("content", When::Always)
    }

    fn interest(&self) -> Interest {
        Interest::HISTORY
    }

    fn observe(&mut self, _: &Event) -> Result<(), Violation> {
        Ok(())
    }

    fn finish(&mut self, _: Instant) -> Verdict {
        Verdict::Ok
    }
}

#[test]
fn a_custom_checker_is_added_to_the_others() {
    let system = opaque("own", |_| Register::new(Design::Independent)).checker(|| AlwaysOk);
    let broken = run(&system, &scenario(Description::new("own")));
    assert_eq!(violated(&broken), ["linearizability"], "{broken}");
}

/// Each node proposes its own number. Either n1 chooses the first proposal that arrives, or each
/// node chooses its own.
struct Decree {
    design: Design,
    chosen: Option<u64>,
}

#[derive(Clone, Debug, Hash)]
enum Decision {
    Propose(u64),
    Choose(u64),
}
impl Message for Decision {}

impl Node for Decree {
    type Message = Decision;
    type Timer = ();

    fn on_start(&mut self, ctx: &mut Context<'_, Self>) {
        let value = u64::from(ctx.id().0);
        ctx.claim(Agreement::Proposed { instance: 0, value });
        if self.design == Design::Primary {
            ctx.send(NodeId(0), Decision::Propose(value));
        } else {
            ctx.claim(Agreement::Chosen { instance: 0, value });
        }
    }

    fn on_message(&mut self, _: NodeId, message: Decision, ctx: &mut Context<'_, Self>) {
        match message {
            Decision::Propose(value) => {
                let value = *self.chosen.get_or_insert(value);
                for node in ctx.nodes() {
                    ctx.send(node, Decision::Choose(value));
                }
            }
            Decision::Choose(value) => ctx.claim(Agreement::Chosen { instance: 0, value }),
        }
    }
}

#[test]
fn a_system_without_a_description_is_checked_by_its_claims() {
    let calm = scenario_without_clients(Description::new("own"));
    let decree = |design| opaque("own", move |_| Decree { design, chosen: None });

    let correct = run(&decree(Design::Primary), &calm);
    assert_eq!(correct.verdict, RunVerdict::Ok, "{correct}");

    let broken = run(&decree(Design::Independent), &calm);
    assert_eq!(violated(&broken), ["consensus"], "{broken}");
}

/// A log of consensus instances: the nodes accepted the first entry in different ballots, which is
/// no fault in Paxos.
struct Slots;

impl Node for Slots {
    type Message = Decision;
    type Timer = ();

    fn on_start(&mut self, ctx: &mut Context<'_, Self>) {
        let first = u64::from(ctx.id().0) + 1;
        for (index, generation) in [(LogIndex(1), Generation(first)), (LogIndex(2), Generation(9))]
        {
            ctx.claim(Claim::Append { index, generation, digest: index.0 });
            ctx.claim(Claim::Apply { index, digest: index.0, request: None });
        }
    }

    fn on_message(&mut self, _: NodeId, _: Decision, _: &mut Context<'_, Self>) {}
}

#[test]
fn the_invariants_of_one_design_apply_only_to_systems_that_promise_them() {
    fn strict_description() -> Description {
        Description { invariants: &["log-matching"], ..Description::new("strict") }
    }
    let slots = run(&opaque("own", |_| Slots), &scenario_without_clients(Description::new("own")));
    assert_eq!(slots.verdict, RunVerdict::Ok, "{slots}");

    let strict = Described::new(strict_description(), |_, _| Slots);
    let strict = run(&strict, &scenario_without_clients(strict_description()));
    assert_eq!(violated(&strict), ["log-matching"], "{strict}");
}

fn scenario_without_clients(system: impl Into<Arc<Description>>) -> Scenario {
    Scenario { workload: WorkloadOptions::default(), ..scenario(system) }
}

#[test]
fn a_promise_that_cannot_be_checked_makes_the_run_unknown() {
    fn locks() -> Description {
        Description { promises: Some(vec!["mutual-exclusion"]), ..Description::new("locks") }
    }
    let system = Described::new(locks(), |_, _| Register::new(Design::Primary));
    let report = run(&system, &scenario(locks()));
    assert_eq!(report.verdict, RunVerdict::Unknown, "{report}");
    assert!(report.unknown_because[0].starts_with("mutual-exclusion"), "{report}");
}

fn register_description() -> Description {
    Description {
        options: vec![
            OptionSchema {
                name: "first",
                kind: OptionKind::Count(1),
                about: "what it holds at first",
                exceeds: &[],
            },
            OptionSchema {
                name: "mode",
                kind: OptionKind::OneOf(&["plain", "loud"]),
                about: "whether it marks its starts",
                exceeds: &[],
            },
        ],
        coverage_points: &[&["register.loud"]],
        relies_on: vec![Assumption::FixedMembers, Assumption::NoWipedDisks],
        ablations: vec![Ablation {
            name: "primary",
            about: "Every node serves its own copy.",
            violates: &["linearizability"],
        }],
        ..Description::new("register")
    }
}

fn register() -> impl System {
    Described::new(register_description(), |_, config: &SystemConfig| {
        assert_eq!((config.number("first"), config.word("mode")), (7, "plain"));
        Register::new(if config.is_off("primary") { Design::Independent } else { Design::Primary })
    })
}

/// Parses a scenario of the register, with `part` of its text replaced.
fn read(part: &str, by: &str) -> Result<Scenario, String> {
    let text = r#"{ "elara": 1, "name": "r", "duration": "2s", "cluster": { "nodes": 3 },
        "system": { "kind": "register", "options": { "first": 7 } },
        "workload": { "clients": [{ "count": 3 }], "keys": 1, "routing": "roaming" },
        "without": [], "coverage": [], "faults": [] }"#;
    assert!(text.contains(part));
    let text = text.replace(part, by);
    ScenarioFile::parse(&[register_description().into()], "r.json", text.as_bytes(), &[])
        .map(|file| file.scenario)
        .map_err(|error| error.to_string())
}

#[test]
fn a_scenario_sets_custom_options_and_ablations() {
    let sound = read("[]", "[]").expect("it is valid");
    let report = run(&register(), &sound);
    assert_eq!(report.verdict, RunVerdict::Ok, "{report}");

    let naive = read(r#""without": []"#, r#""without": ["primary"]"#).expect("it is valid");
    assert_eq!(
        ScenarioFile::parse(&[register_description().into()], "r", naive.to_json().as_bytes(), &[]),
        Ok(naive.clone().into())
    );

    let report = run(&register(), &naive);
    assert_eq!(violated(&report), ["linearizability"], "{report}");
}

#[test]
fn an_unknown_name_of_a_system_is_refused_with_the_nearest_one() {
    let cases = [
        (r#""first": 7"#, r#""frist": 7"#, "register has no option `frist`; did you mean `first`?"),
        (r#""first": 7"#, r#""mode": "laud""#, "unknown word \"laud\"; did you mean `loud`?"),
        (
            r#""without": []"#,
            r#""without": ["primray"]"#,
            "register has no pattern `primray` to switch off; did you mean `primary`?",
        ),
        (
            r#""coverage": []"#,
            r#""coverage": ["register.lout"]"#,
            "register has no coverage point `register.lout`; did you mean `register.loud`?",
        ),
        (r#""register""#, r#""registre""#, "unknown system \"registre\"; did you mean `register`?"),
    ];
    for (part, by, expected) in cases {
        let error = read(part, by).expect_err("it is wrong");
        assert!(error.ends_with(expected), "{error}");
    }
}

/// The parser does not see such a scenario.
#[test]
fn a_scenario_made_in_code_gets_the_same_errors() {
    let choice = || SystemChoice::of(register_description());
    let error_of = |system: SystemChoice, coverage: &[&str], off: &[&str]| {
        let coverage = coverage.iter().map(ToString::to_string).collect();
        let without = off.iter().map(ToString::to_string).collect();
        let scenario = Scenario { system, coverage, without, ..scenario(register_description()) };
        let result = run_on(&register(), &scenario, &RunOptions::default());
        result.expect_err("it is wrong").message
    };

    let frist = choice().with("frist", OptionValue::Count(1));
    assert!(error_of(frist, &[], &[]).ends_with("did you mean `first`?"));
    let first = choice().with("first", OptionValue::Word("plain"));
    let wrong = error_of(first, &[], &[]);
    assert!(wrong.contains("system.options.first: "), "{wrong}");

    assert!(error_of(choice(), &["register.lout"], &[]).ends_with("did you mean `register.loud`?"));
    assert!(error_of(choice(), &[], &["primray"]).ends_with("did you mean `primary`?"));

    let other = error_of(SystemChoice::own(), &[], &[]);
    assert_eq!(other, "the scenario is for the system own, not for register");
}

#[test]
fn a_fault_that_breaks_an_assumption_makes_the_run_unknown() {
    let at = Instant::ZERO + Duration::from_secs(1);
    let wipe = ConcreteFault::Wipe { target: Target::Node(NodeId(2)), restart: None };
    let mut scenario = read("[]", "[]").expect("it is valid");
    scenario.faults.push(ScheduledFault::new(at, wipe));

    let report = run(&register(), &scenario);
    assert_eq!(report.verdict, RunVerdict::Unknown, "{report}");
    assert!(report.unknown_because[0].starts_with("assumption broken: a disk"), "{report}");
}

#[test]
fn a_custom_function_cannot_have_the_name_of_a_built_in_one() {
    fn undeclared() -> Description {
        Description::new("named")
    }
    fn declared() -> Description {
        Description {
            functions: &["transfer", "send", "append", "run", "items", "hand-over"],
            ..Description::new("named")
        }
    }
    fn with_standard() -> Description {
        Description {
            functions: &["hand-over"],
            standard_functions: &["transfer"],
            ..Description::new("named")
        }
    }

    let parse = |system: Arc<Description>, workload: &str| {
        let text = format!(
            r#"{{ "elara": 1, "name": "n", "system": {{ "kind": "named" }}, "duration": "1s",
                "cluster": {{ "nodes": 1 }},
                "workload": {{ "clients": [{{ "count": 1 }}], {workload} }} }}"#
        );
        ScenarioFile::parse(&[system], "n.json", text.as_bytes(), &[])
    };
    for (system, names, is_taken) in [
        (declared(), &["transfer", "send", "append", "run", "items"][..], true),
        (declared(), &["hand-over", "write"], false),
        (undeclared(), &["transfer", "balances", "poll", "reconfigure", "open-session"], true),
        (undeclared(), &["hand-over", "append"], false),
        (with_standard(), &["hand-over", "transfer"], false),
    ] {
        for name in names {
            let call = format!(r#""client": 0, "at": "0s", "do": "{name}", "key": 1, "value": 1"#);
            let drawn = format!(r#""operations": {{ "{name}": 1 }}"#);
            for workload in [drawn, format!(r#""script": [{{ {call} }}]"#)] {
                let error =
                    parse(system.clone().into(), &workload).err().map(|error| error.to_string());
                assert_eq!(error.is_some(), is_taken, "{workload}: {error:?}");
                assert!(error.is_none_or(|error| error.contains("rename your function")));
            }
        }
    }

    // The fix that the error suggests.
    parse(declared().into(), r#""kind": "bank", "operations": { "transfer": 1 }"#).unwrap();
}
