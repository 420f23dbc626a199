//! Diagrams of real failures are valid XML, small and reproducible, and no text covers another one.

use std::path::Path;

use serde_json::{Map, json};

use super::*;
use crate::explore::shrink::explained::explain;
use crate::report::diagram::canvas::{overlap, width};
use crate::report::scene::fields::EventFields;
use crate::report::scene::selection::Selection;
use crate::report::scene::{Lane, SceneOperation, SceneStep, Span};
use crate::run::systems::shipped;
use crate::scenario::Scenario;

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

fn failure(name: &str) -> Scene {
    let file = format!("scenarios/without/{name}.json");
    let bytes = std::fs::read(Path::new(env!("CARGO_MANIFEST_DIR")).join(&file)).expect("shipped");
    let scenario = Scenario::parse(&file, &bytes, &[]).expect("it is valid");
    let system = shipped(&scenario.system).expect("it comes with elara");
    let checker = &scenario.failure.as_ref().expect("it records a failure").checker;
    let replay = explain(system, &scenario, checker).expect("it fails");
    Scene::of(&replay.report, Some(&replay.story))
}

/// A long run with many clients, a partition, and two leaders.
fn long(events: u64) -> Scene {
    let lane = |name: String, group: &str| Lane { name, group: group.into() };
    let nodes = (0..7).map(|node| lane(format!("node-with-a-name-{node}"), ""));
    let clients = (0..40).map(|client| lane(format!("c{client}"), "somewhere far away"));
    // In nanoseconds.
    let interval = 10_000_000;
    let event = |number: u64| {
        let (from, to) = (number / 2 % 7, (number / 2 + 1) % 7);
        let mut event = Map::new();
        event.insert("event".into(), json!(number));
        event.insert("at-ns".into(), json!(number * interval));
        let sent = number % 2 == 1;
        event.insert("kind".into(), json!(if sent { "sent" } else { "delivered" }));
        event.insert("from".into(), json!(format!("node-with-a-name-{from}")));
        event.insert("to".into(), json!(format!("node-with-a-name-{to}")));
        event.insert("message".into(), json!("a <message> & more"));
        if !sent {
            event.insert("cause".into(), json!(number - 1));
        }
        event
    };
    let length = events * interval;
    let operation = |index: u64| SceneOperation {
        lane: 7 + (index % 40) as u32,
        process: index,
        asked: "write k1 \"<&>\"".into(),
        outcome: "ok".into(),
        from_ns: index * length / 1_000,
        to_ns: (index + 1) * length / 1_000,
        ..SceneOperation::default()
    };
    let step = |at: u64| SceneStep {
        at_ns: at * length / 12,
        text: "it < goes & on ".repeat(9),
        events: vec![at],
        is_wrong: at == 3,
    };
    let role = |node: u32, from: u64| Span {
        kind: "leader".into(),
        text: (node + 1).to_string(),
        lanes: vec![node],
        from_ns: from,
        to_ns: length,
        ..Span::default()
    };
    Scene {
        title: "long".into(),
        lanes: nodes.chain(clients).collect(),
        length_ns: length,
        focus_ns: length / 2,
        story: (0..12).map(step).collect(),
        violation: "something is wrong ".repeat(20),
        faults: vec![Span { kind: "partition".into(), to_ns: length, ..Span::default() }],
        roles: vec![role(0, 0), role(3, length / 3)],
        operations: (0..1_000).map(operation).collect(),
        events: (1..=events).map(event).collect(),
        ..Scene::default()
    }
}

fn check(name: &str, scene: &Scene) {
    let texts = draw(scene).0.texts;
    for (index, text) in texts.iter().enumerate() {
        let other = texts[..index].iter().find(|other| overlap(text, other));
        assert_eq!(other, None, "{name}: two texts share {text:?}");
    }
    let picture = render(scene);
    assert!(picture.len() < BYTES_MAX, "{name}: {} bytes", picture.len());
    if let Err(problem) = well_formed(&picture) {
        panic!("{name}: {problem}");
    }
}

#[test]
fn pictures_are_small_and_no_text_covers_another() {
    for name in FAILURES {
        let scene = failure(name);
        check(name, &scene);
        assert_eq!(render(&scene), render(&failure(name)), "{name}: not the same again");
    }
}

/// Boxes and messages match the trace, and only events of the root cause are red.
#[test]
fn a_picture_shows_what_is_in_the_trace() {
    for name in FAILURES {
        let scene = failure(name);
        let selection = Selection::of(&scene);
        let facts = || scene.events.iter().map(EventFields);
        let lane = |lane: usize| &*scene.lanes[lane].name;
        for drawn in &selection.node_events {
            let fact =
                facts().find(|fact| fact.event() == drawn.event).expect("it is in the trace");
            assert_eq!((fact.at(), fact.text("on")), (drawn.at, lane(drawn.lane)), "{name}");
            assert_eq!(fact.number("rank"), 3, "{name}: the page shows {} less", drawn.text);
        }
        for message in &selection.messages {
            let (from, to) = (lane(message.from), lane(message.to));
            let is_sent = |fact: &EventFields<'_>| {
                let ends = (fact.kind(), fact.text("from"), fact.text("to"));
                ends == ("sent", from, to) && fact.at() == message.sent
            };
            let ends = |fact: EventFields<'_>| {
                facts().any(|it| it.cause() == fact.event() && it.at() == message.ended)
            };
            let is_there = facts().filter(is_sent).any(ends);
            assert!(is_there, "{name}: {message:?} from {from} to {to} is not in the trace");
        }
        let wrong = scene.story.iter().find(|step| step.is_wrong);
        let red =
            selection.node_events.iter().filter(|drawn| drawn.is_cause).map(|drawn| drawn.event);
        let is_wrong = |event: u64| wrong.is_some_and(|step| step.events.contains(&event));
        assert!(red.clone().all(is_wrong), "{name}: something else is red too");
    }
}

/// In this run only the leader is cut off, and the other two nodes exchange no message at first.
#[test]
fn a_wall_stands_only_between_the_sides_of_a_partition() {
    let walls = walls::walls(&failure("request-waiting-list"), &[0, 1, 2], (0, 100));
    assert_eq!(walls.iter().map(|wall| wall.x).collect::<Vec<_>>(), [50]);
}

#[test]
fn a_long_run_has_a_small_picture() {
    let scene = long(4_000);
    assert!(is_long(&scene));
    check("overview", &scene);
    // Without faults, the run is drawn message by message.
    check("moments", &Scene { faults: Vec::new(), ..scene });
}

#[test]
fn pictures_and_pages_have_the_same_colours() {
    let page = include_str!("../page/style.css");
    let colours = STYLE.split('#').skip(1).filter_map(|rest| rest.split([';', '}']).next());
    let colours: Vec<&str> = colours.filter(|colour| colour.len() == 6).collect();
    let others: Vec<_> = colours.iter().filter(|it| !page.contains(&format!("#{it}"))).collect();
    assert!(colours.len() > 40 && others.is_empty(), "{others:?} of {}", colours.len());
}

#[test]
fn an_empty_run_has_a_picture() {
    check("nothing", &Scene::default());
}

#[test]
fn wrapped_lines_fit_the_width() {
    for width_max in [40, 80, 200] {
        for line in wrapped(&format!("a few words, and {} too", "w".repeat(90)), 13, width_max, 3) {
            assert!(width(&line, 13) <= width_max, "{line}");
        }
    }
}

/// Checks that a text is XML: elements are closed in order, attributes are quoted, and special characters are escaped.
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
            let named = outside.clone().filter(|it| it.ends_with('=')).count();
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
