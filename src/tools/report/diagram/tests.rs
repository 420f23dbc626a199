//! Diagrams of real failures are valid XML, small and reproducible, and no text covers another one.

use std::path::Path;

use elara_base::claim::Role;
use elara_base::history::{Phase, Value};
use elara_base::primitives::ids::{Generation, RequestId};
use elara_base::trace::{Endpoint, Fact};
use elara_explanation::Explanation;
use elara_explore::shrink::explained::explain;
use elara_run::options::RunOptions;
use elara_run::report::RunReport;
use elara_run::run_on;

use super::*;
use crate::diagram::canvas::{overlap, width};
use crate::sample;
use crate::scene::{Lane, SceneFault, SceneOperation, SceneRole, SceneStep};

/// Short failures of different kinds.
const FAILURES: &[&str] = &[
    "majority-quorum",
    "write-ahead-log",
    "durable-vote",
    "current-term-commit",
    "promise-durable",
    "joint-consensus",
    "suspicion",
    "heartbeat",
    "manifest",
];
/// The maximal size of a picture, in bytes.
const BYTES_MAX: usize = 60_000;

fn explained(name: &str) -> (RunReport, Explanation) {
    let file = format!("scenarios/without/{name}.json");
    let bytes = std::fs::read(Path::new(env!("CARGO_MANIFEST_DIR")).join("../../..").join(&file))
        .expect("shipped");
    let record = sample::parse(&file, &bytes);

    let system = sample::system_of(&record.scenario);
    let checker = &record.annotations.failure.as_ref().expect("it records a failure").id.checker;
    let replay = explain(system, &record, checker).expect("it fails");
    (replay.report, replay.explanation)
}

/// A long run with many clients, a partition, and two leaders.
fn long_scene(events: u64) -> Scene {
    let lane = |name: String, group: &str| Lane { label: name.clone(), name, group: group.into() };
    let nodes = (0..7).map(|node| lane(format!("node-with-a-name-{node}"), ""));
    let clients = (0..40).map(|client| lane(format!("c{client}"), "somewhere far away"));
    // In nanoseconds.
    let interval = 10_000_000;
    let fact = |number: u64| {
        let [from, to] = [0, 1].map(|next| Endpoint((number / 2 + next) as u32 % 7));
        let at = number * interval;
        let kind = "a <message> & more";
        match number % 2 {
            1 => (at, 0, Fact::Sent { from, to, number, kind, digest: 0 }),
            _ => (at, number - 1, Fact::Delivered { from, number, kind }),
        }
    };

    let length = events * interval;
    let operation = |index: u64| SceneOperation {
        name: None,
        lane: 7 + index as usize % 40,
        request: RequestId { session: 1, sequence: index },
        key: Value::Int(1),
        asked: "write k1 \"<&>\"".into(),
        outcome: Some(Phase::Ok),
        result: "ok".into(),
        proves: None,
        harm: None,
        events: Vec::new(),
        from_ns: index * length / 1_000,
        to_ns: (index + 1) * length / 1_000,
    };
    let step = |at: u64| SceneStep {
        number: 1,
        at_ns: at * length / 12,
        text: "it < goes & on ".repeat(9),
        events: vec![at],
        lane: None,
        is_wrong: at == 3,
    };
    let role = |lane: usize, from_ns: u64| SceneRole {
        leader_labels: ["leads generation 1", "leads 1", "1"].map(String::from),
        lane,
        role: Role::Leader,
        generation: Generation(lane as u64 + 1),
        group: None,
        part: (0, 1),
        colour: 0,
        text: "a <leader>".into(),
        from_ns,
        to_ns: length,
    };

    Scene {
        title: "long".into(),
        lanes: nodes.chain(clients).collect(),
        length_ns: length,
        focus_ns: length / 2,
        explanation: (0..12).map(step).collect(),
        violation: "something is wrong ".repeat(20),
        faults: vec![SceneFault { kind: "partition", to_ns: length, ..SceneFault::default() }],
        roles: vec![role(0, 0), role(3, length / 3)],
        operations: (0..1_000).map(operation).collect(),
        events: Scene::of(&sample::with_trace((1..=events).map(fact)), None).events,
        ..Scene::default()
    }
}

fn check(name: &str, picture: &str) {
    assert!(picture.len() < BYTES_MAX, "{name}: {} bytes", picture.len());
    if let Err(problem) = well_formed(picture) {
        panic!("{name}: {problem}");
    }
}

fn check_overview(name: &str, scene: &Scene) {
    let drawn = overview::draw(scene);
    for (index, text) in drawn.canvas.texts.iter().enumerate() {
        let other = drawn.canvas.texts[..index].iter().find(|other| overlap(text, other));
        assert_eq!(other, None, "{name}: two texts share {text:?}");
    }

    check(name, &scene_svg(scene, drawn));
}

#[test]
fn pictures_are_small_and_deterministic_and_have_every_step() {
    for name in FAILURES {
        let [picture, again] = [(); 2].map(|()| {
            let (run, explanation) = explained(name);
            let picture = render(&run, &Scene::of(&run, Some(&explanation)));
            assert!(
                picture.contains(&format!("\"middle\">{}</text>", explanation.steps.len())),
                "{name}: a step is missing"
            );
            picture
        });
        check(name, &picture);
        assert_eq!(picture, again, "{name}: not the same again");
    }
}

#[test]
fn a_picture_marks_no_mistake_if_the_explanation_has_none() {
    let (run, mut explanation) = explained("durable-vote");
    let is_marked = |explanation: &Explanation| {
        let scene = Scene::of(&run, Some(explanation));
        let overview = overview::draw(&scene).canvas.into_body();
        [render(&run, &scene).contains("the first mistake is here"), overview.contains(">mistake<")]
    };

    assert_eq!(is_marked(&explanation), [true; 2]);
    explanation.steps.retain(|step| !step.is_wrong());
    assert_eq!(is_marked(&explanation), [false; 2]);
}

#[test]
fn the_heading_says_passed_only_if_the_verdict_is_ok() {
    let mentions_passed = |verdict| {
        overview::draw(&Scene { verdict, ..Scene::default() }).canvas.into_body().contains("passed")
    };
    let verdicts = [RunVerdict::Ok, RunVerdict::Unknown, RunVerdict::Violation];
    assert_eq!(verdicts.map(mentions_passed), [true, false, false]);
}

#[test]
fn the_leaders_of_several_groups_are_distinguishable() {
    let scenario = br#"{
      "elara": 1, "name": "groups", "system": { "kind": "txn-kv" }, "cluster": { "nodes": 3 },
      "network": { "delay": "1ms" }, "duration": "1s",
      "workload": { "clients": [{ "count": 1 }], "operations": { "write": 1, "read": 1 },
        "think": "200ms" },
      "faults": [{ "at": "900ms", "partition": ["n1", ["n2", "n3"]], "for": "1ms" }]
    }"#;
    let scenario = sample::parse("groups", scenario).scenario;
    let run = run_on(
        sample::system_of(&scenario),
        &scenario,
        &RunOptions { keep_trace: true, ..RunOptions::default() },
    );

    let scene = Scene::of(&run.expect("it runs"), None);
    check_overview("groups", &scene);

    let overview = overview::draw(&scene).canvas.into_body();
    for group in 0..3 {
        assert!(overview.contains(&format!(">leads group {group}, generation 1<")), "{overview}");
    }
}

#[test]
fn a_long_run_has_a_small_picture() {
    let scene = long_scene(4_000);
    assert!(needs_overview(&scene));
    check_overview("overview", &scene);
}

#[test]
fn pictures_and_pages_have_the_same_colours() {
    let page = include_str!("../page/style.css");
    let colours = STYLE.split('#').skip(1).filter_map(|rest| rest.split([';', '}']).next());
    let colours: Vec<&str> = colours.filter(|colour| colour.len() == 6).collect();
    let others: Vec<_> =
        colours.iter().filter(|colour| !page.contains(&format!("#{colour}"))).collect();
    assert!(colours.len() > 40 && others.is_empty(), "{others:?} of {}", colours.len());
}

#[test]
fn an_empty_run_has_a_picture() {
    let run = RunReport::default();
    check("nothing", &render(&run, &Scene::of(&run, None)));
}

#[test]
fn wrapped_lines_fit_the_width() {
    for width_max in [40, 80, 200] {
        for line in wrapped(&format!("a few words, and {} too", "w".repeat(90)), 13, width_max, 3) {
            assert!(width(&line, 13) <= width_max, "{line}");
        }
    }
}

/// Checks that a text is XML: elements are closed in order, attributes are quoted, and special
/// characters are escaped.
fn well_formed(text: &str) -> Result<(), String> {
    let mut open: Vec<&str> = Vec::new();
    for (index, part) in text.split('<').enumerate() {
        let (tag, content) =
            if index == 0 { ("", part) } else { part.split_once('>').ok_or(part)? };

        let entities = ["amp;", "lt;", "gt;", "quot;"];
        let escaped = |text: &str| {
            text.split('&')
                .skip(1)
                .all(|rest| entities.iter().any(|entity| rest.starts_with(entity)))
        };
        if !escaped(content)
            || !escaped(tag)
            || content.contains('>') && open.last() != Some(&"style")
        {
            return Err(format!("not escaped: {part}"));
        }

        let name = tag.split([' ', '/']).find(|name| !name.is_empty()).unwrap_or_default();
        if tag.starts_with('/') {
            if open.pop() != Some(name) {
                return Err(format!("closes what is not open: {tag}"));
            }
        } else if index > 0 {
            let quotes: Vec<&str> = tag.split('"').collect();
            let outside = quotes.iter().step_by(2);
            let named = outside.clone().filter(|text| text.ends_with('=')).count();
            if quotes.len().is_multiple_of(2) || named != quotes.len() / 2 {
                return Err(format!("attributes are not quoted: {tag}"));
            }
            if !tag.ends_with('/') {
                open.push(name);
            }
        }
    }
    if open.is_empty() { Ok(()) } else { Err(format!("not closed: {open:?}")) }
}
