//! The panels of an animation say only what the trace says. For each frame of each lesson, with its
//! pattern and without it, the shapes are read back by their titles, and compared with the events
//! up to that frame.

use std::collections::{BTreeMap, BTreeSet};

use elara_base::claim::agreement::Agreement;
use elara_base::claim::membership::{Membership, Opinion};
use elara_base::claim::ownership::Ownership;
use elara_base::claim::{Claim, Role};
use elara_base::node::state::ShownState;
use elara_base::trace::{Event, Fact, FaultKind};
use elara_base::words::Words;
use elara_explanation::{Explanation, ExplanationStep, side_by_side};
use elara_report::animation::Animation;
use elara_report::scene::Scene;
use elara_run::options::RunOptions;
use elara_run::report::{RunReport, RunVerdict};
use elara_scenario::expectations::Expectation;
use support::book::run;

/// The events up to a frame.
struct TracePrefix<'a> {
    run: &'a RunReport,
    words: &'a Words<'a>,
    events: &'a [Event],
}

impl TracePrefix<'_> {
    /// The events of a node, the latest first.
    fn events_of(&self, node: &str) -> impl Iterator<Item = &Event> {
        let node =
            self.run.overview.cluster.names.iter().position(|name| name == node).expect("a node");
        self.events
            .iter()
            .rev()
            .filter(move |event| event.node.is_some_and(|id| id.index() == node))
    }

    fn claims(&self, node: &str) -> impl Iterator<Item = Claim> {
        self.events_of(node).filter_map(|event| event.claim()).map(|(_, claim)| *claim)
    }

    fn confirms_cluster(&self, title: &str) -> bool {
        if let Some(link) = title.strip_prefix("the link between ") {
            let mut begun = 0;
            let mut ended = 0;
            for event in self.events {
                match event.fact {
                    Fact::FaultBegan { kind: FaultKind::Partition, .. } => begun += 1,
                    Fact::FaultEnded { kind: FaultKind::Partition, .. } => ended += 1,
                    _ => {}
                }
            }
            return link.ends_with("is cut") && begun > ended;
        }

        let Some((node, state)) = title.split_once(": ") else {
            return self.run.verdict == RunVerdict::Violation;
        };
        if state.starts_with("leader") {
            // A node may have a role in each of several groups.
            let mut latest = BTreeMap::new();
            let is_after_last_stop = |event: &&Event| !matches!(event.fact, Fact::Stopped(_));
            for event in self.events_of(node).take_while(is_after_last_stop) {
                if let Fact::Claimed(Claim::Role { role, .. }) = event.fact {
                    latest.entry(event.group).or_insert(role);
                }
            }
            return latest.values().any(|role| *role == Role::Leader);
        }

        let mut changes = self.events_of(node).map(|event| &event.fact);
        let latest = changes.find(|fact| {
            matches!(fact, Fact::Started { .. } | Fact::Stopped(_) | Fact::Paused | Fact::Resumed)
        });
        matches!(latest, Some(Fact::Stopped(_) | Fact::Paused))
    }

    fn confirms_logs(&self, title: &str) -> bool {
        let number = |text: &str| {
            text.split([' ', ':'])
                .next()
                .and_then(|word| word.parse::<u64>().ok())
                .expect("an index")
        };

        if let Some((node, index)) = title.split_once(": committed through index ") {
            return self.claims(node).any(
                |claim| matches!(claim, Claim::Commit { index: at } if at.0 >= number(index)),
            );
        }
        if let Some((node, index)) = title.split_once(": a snapshot through index ") {
            return self.claims(node).any(
                |claim| matches!(claim, Claim::Snapshot { index: at, .. } if at.0 == number(index)),
            );
        }

        let (node, rest) = title.split_once(", index ").expect("an entry");
        if node == "lost" {
            return self.run.violations.iter().any(|violation| violation.checker == "durability");
        }

        // The node's latest claim about this index must be this entry, and not its removal.
        let groups: BTreeSet<_> = self.events_of(node).map(|event| event.group).collect();
        groups.into_iter().any(|group| {
            let events = self.events_of(node).filter(|event| event.group == group);
            let mut claims = events.filter_map(|event| event.claim()).map(|(_, claim)| *claim);
            let latest = claims.find_map(|claim| match claim {
                Claim::Append { index, digest, .. } | Claim::Apply { index, digest, .. }
                    if index.0 == number(rest) =>
                {
                    Some(Some(digest))
                }
                Claim::Agreement(Agreement::Accepted { instance, value, .. })
                    if instance == number(rest) =>
                {
                    Some(Some(value))
                }
                Claim::Truncate { from } if from.0 <= number(rest) => Some(None),
                Claim::Recovering => Some(None),
                _ => None,
            });
            let content = rest.split_once(": ").map(|(_, content)| content);
            latest
                .flatten()
                .is_some_and(|digest| content.is_none_or(|text| text == self.words.content(digest)))
        })
    }

    fn confirms_keys(&self, title: &str) -> bool {
        let (holder, shown) = title.split_once(", key ").expect("a version");
        let node = holder.rsplit(' ').next().expect("a node");
        let mut own = self
            .events_of(node)
            .filter(|event| node == holder || holder.starts_with(&format!("{} ", event.group)));
        let stored = own.find_map(|event| match &event.fact {
            Fact::Note(note) => match &note.state {
                Some(ShownState::Stores { keys, .. }) => Some(keys),
                _ => None,
            },
            _ => None,
        });

        stored.expect("it has shown its keys").iter().any(|key| {
            key.versions.iter().any(|version| {
                shown.starts_with(&format!("{}: {} (", key.key, version.value))
                    && shown.ends_with("(prepared)") == version.version.is_none()
            })
        })
    }

    fn confirms_files(&self, title: &str) -> bool {
        let (path, state) = title.split_once(": ").expect("a file");
        let mut operations = self.events.iter().rev().filter_map(|event| match &event.fact {
            Fact::Disk { action, error: None, file, .. } => {
                Some((format!("{action:?}"), file.get()?))
            }
            _ => None,
        });

        let latest = operations.find(|(action, file)| {
            let is_change = ["Write", "SetLength", "Sync", "Rename", "Remove"].contains(&&**action);
            is_change && (file.path == path || file.new_path.as_deref() == Some(path))
        });

        let (action, file) = latest.expect("it was written");
        let is_gone = action == "Remove" || action == "Rename" && file.path == path;
        !is_gone && (action != "Write" || state.contains(", "))
    }

    fn confirms_beliefs(&self, title: &str) -> bool {
        let (node, belief) = title.split_once(": ").expect("a belief");
        let mut memberships = self.claims(node).filter_map(|claim| match claim {
            Claim::Membership(membership) => Some(membership),
            _ => None,
        });

        if let Some(name) = belief.strip_prefix("leader: ") {
            let latest = memberships.find_map(|membership| match membership {
                Membership::Viewed { leader, .. } => Some(leader),
                _ => None,
            });
            return latest.is_some_and(|leader| self.words.node(leader) == name);
        }
        if let Some(name) = belief.strip_suffix(" has failed") {
            let latest = memberships.find(|membership| match membership {
                Membership::Thinks { of, .. } => self.words.node(*of) == name,
                _ => false,
            });
            return matches!(latest, Some(Membership::Thinks { opinion: Opinion::Suspects, .. }));
        }

        let is_mentioned = |belief: &str| {
            self.events_of(node).any(|event| self.words.sentence(event).clause.contains(belief))
        };
        match belief.strip_prefix("change ") {
            Some(revision) => is_mentioned(&format!("revision {revision}")),
            None if belief == "has not heard" => !is_mentioned("key 0 is"),
            None => is_mentioned(belief),
        }
    }

    fn confirms_owners(&self, title: &str) -> bool {
        let owns = |node: &str| {
            self.claims(node).any(|claim| matches!(claim, Claim::Ownership(Ownership::Owns { .. })))
        };

        if title.starts_with("two nodes own ") {
            return self.run.overview.cluster.names.iter().filter(|name| owns(name)).count() >= 2;
        }
        if let Some(lease) = title.strip_prefix("the lease of ") {
            let (holder, clock) = lease.split_once(" by ").expect("a clock");
            return self.events.iter().any(|event| {
                let Fact::Note(note) = &event.fact else { return false };
                matches!(note.state, Some(ShownState::Lease { holder: lessee, .. })
                    if self.words.node(lessee) == holder
                        && (event.node == Some(lessee)) == (clock == "its own clock"))
            });
        }
        owns(title.split_once(" owns ").expect("an owner").0)
    }

    fn confirms_clocks(&self, title: &str) -> bool {
        let (name, shown) = title.split_once(" has the timestamp ").expect("a timestamp");
        let node = name.split(':').next().expect("a node");
        self.claims(node).any(
            |claim| matches!(claim, Claim::Stamped { stamp, .. } if stamp.to_string() == shown),
        )
    }

    /// The latencies of the operations that have ended, as text.
    fn latencies(&self) -> impl Iterator<Item = String> {
        let last = self.events.last().map_or(0, |event| event.number);
        self.words.index().operations().iter().filter_map(move |operation| {
            let (end, _) = operation.end.filter(|(end, _)| end.number <= last)?;
            Some(elara_base::words::format_duration(end.at.since(operation.begin.at)))
        })
    }

    fn confirms_answers(&self, title: &str) -> bool {
        let invoked = self.words.index().operations().iter().filter(|operation| {
            self.events.last().is_some_and(|last| operation.begin.number <= last.number)
        });
        let is_open = title.ends_with('\u{2026}') || title.ends_with("no answer in time");
        if is_open || title.ends_with("has waited") {
            invoked.count() > 0
        } else {
            self.latencies().count() > 0
        }
    }

    /// Whether the events support a shape of `panel` that has this title.
    fn confirms(&self, panel: &str, title: &str) -> bool {
        match panel {
            "cluster" => self.confirms_cluster(title),
            "logs" => self.confirms_logs(title),
            "keys" => self.confirms_keys(title),
            "files" => self.confirms_files(title),
            "beliefs" => self.confirms_beliefs(title),
            "owners" => self.confirms_owners(title),
            "clocks" => self.confirms_clocks(title),
            "latency" => self.latencies().any(|latency| latency == title),
            "answers" => self.confirms_answers(title),
            _ => panic!("the panel {panel} has no check"),
        }
    }
}

fn title(shape: &str) -> Option<String> {
    let title = shape.split_once("<title>")?.1.split_once("</title>")?.0;
    Some(
        title
            .replace("&quot;", "\"")
            .replace("&apos;", "'")
            .replace("&#39;", "'")
            .replace("&amp;", "&"),
    )
}

fn is_red(shape: &str) -> bool {
    let classes = shape
        .split_once("class=\"")
        .and_then(|(_, rest)| rest.split('"').next())
        .unwrap_or_default();
    classes.split(' ').any(|class| ["lost", "bad", "edge-bad"].contains(&class))
}

#[test]
fn each_shape_of_each_lesson_agrees_with_the_trace_and_only_a_failed_run_is_red() {
    // Of a long animation, only this many frames are checked, and the last one.
    let frames_max = effort::sample_size(10, 40);
    let mut problems = Vec::new();
    let mut checked = BTreeMap::<&str, usize>::new();

    let lessons = elara::book::SCENARIOS
        .iter()
        .filter(|(name, _)| name.starts_with("without/") || name.contains("short-split-brain"));
    for (file, _) in lessons {
        let off = support::load_file(&format!("scenarios/{file}.json"));
        let mut on = off.clone();
        on.scenario.without.clear();
        on.annotations.expect = Expectation::Ok;
        let runs = [&on, &off].map(|file| {
            let options = RunOptions { keep_trace: true, ..RunOptions::of_file(file) };
            run(&file.scenario, &options).expect("it runs")
        });
        let explanations = side_by_side([(&on.scenario, &runs[0]), (&off.scenario, &runs[1])]);

        for (run, explanation) in runs.iter().zip(&explanations) {
            let scene = Scene {
                views: runs[1].overview.views.clone(),
                ..Scene::outline(run, Some(explanation))
            };
            let animation = Animation::of(run, &scene);
            let words = run.words();
            let last = animation.frames.len() - 1;
            let mut has_red = false;

            for frame in (0..last).step_by(last.div_ceil(frames_max)).chain([last]) {
                let prefix = TracePrefix {
                    run,
                    words: &words,
                    events: &run.recording.trace[..animation.frames[frame].events],
                };
                for panel in &animation.panels {
                    has_red |= panel.at(frame).any(is_red);
                    for title in panel.at(frame).filter_map(title) {
                        *checked.entry(panel.name).or_default() += 1;
                        if !prefix.confirms(panel.name, &title) {
                            problems.push(format!(
                                "{file} ({:?}), frame {frame}: {title}",
                                run.verdict
                            ));
                        }
                    }
                }
            }

            let is_lesson_of_the_book = elara_patterns::PATTERNS[..30]
                .iter()
                .any(|pattern| off.scenario.without == [pattern.name]);
            if has_red != (run.verdict == RunVerdict::Violation)
                && (has_red || is_lesson_of_the_book)
            {
                problems.push(format!(
                    "{file}: the verdict is {:?}, but something is red: {has_red}",
                    run.verdict
                ));
            }
        }
    }

    assert!(
        problems.is_empty(),
        "{} problems:\n{}",
        problems.len(),
        problems[..problems.len().min(40)].join("\n")
    );
    assert_eq!(checked.len(), 9, "each panel has shapes that were checked: {checked:?}");
}

/// A paused leader still believes that it owns all keys, which no checker forbids.
#[test]
fn a_passing_run_has_no_red_though_two_nodes_own_a_key() {
    let changes = ["without=[]", "expect=ok", r#"faults=[{"at":"3s","pause":"n1","for":"4s"}]"#]
        .map(String::from);
    let (_, text) = elara::book::SCENARIOS
        .iter()
        .find(|(name, _)| *name == "without/emergent-leader")
        .expect("it is shipped");
    let scenario = support::parse("paused", text.as_bytes(), &changes).expect("it is valid");

    let run =
        run(&scenario, &RunOptions { keep_trace: true, ..RunOptions::default() }).expect("it runs");
    assert_eq!(run.verdict, RunVerdict::Ok);

    let animation = Animation::of(&run, &Scene::of(&run, None));
    let shapes: Vec<&str> =
        animation.panels.iter().flat_map(|panel| panel.at(animation.frames.len())).collect();
    assert!(shapes.iter().any(|shape| shape.contains("two nodes own")));
    assert!(!shapes.into_iter().any(is_red));
}

#[test]
fn lost_writes_turn_red_after_the_partition_heals_and_are_counted() {
    let scenario = support::load("scenarios/west-coast/9-short-split-brain.json");
    let run =
        run(&scenario, &RunOptions { keep_trace: true, ..RunOptions::default() }).expect("it runs");
    let scene = Scene::of(&run, elara_explanation::Explanation::of_first(&scenario, &run).as_ref());
    let animation = Animation::of(&run, &scene);

    let answers = animation.panels.last().expect("the answers");
    let first_red = (0..animation.frames.len())
        .find(|frame| answers.at(*frame).any(is_red))
        .expect("a write is lost");
    assert!(animation.frames[first_red].ns > scene.faults[0].to_ns);
    let count = format!(">{} lost<", run.violations[0].found.requests.len());
    assert!(answers.at(animation.frames.len()).any(|shape| shape.contains(&count)), "{count}");
}

#[test]
fn the_scene_of_a_long_run_has_what_its_steps_and_violations_are_about() {
    let changes = [r#"without=["majority-quorum"]"#, "watch=null", "duration=7m"];
    let file = support::load_file("scenarios/west-coast-partition.json");
    let file = changes.iter().fold(file, |file, change| file.set(change).expect("it is valid"));
    let options = RunOptions { keep_events: true, ..RunOptions::default() };
    let run = run(&file.scenario, &options).expect("it runs");
    let scene = Scene::of(&run, Explanation::of_first(&file.scenario, &run).as_ref());

    // The partition is minutes before the check that finds the loss.
    let of_steps = scene.explanation.iter().flat_map(|step| step.events.iter().copied());
    for event in of_steps.chain(scene.also_violated.iter().map(|(.., event)| *event)) {
        assert!((event - 500..event + 100).all(|near| scene.event(near).is_some()), "{event}");
    }

    let words = run.words();
    let shown: BTreeSet<u64> = scene.operations.iter().map(|call| call.events[0]).collect();
    let partition = scene.faults[0].from_ns..scene.faults[0].to_ns;
    for call in words.index().operations() {
        let at = call.begin.at.as_nanos();
        let is_in_gap =
            scene.operation_gaps.iter().any(|gap| (gap.from_ns..=gap.to_ns).contains(&at));
        assert!(shown.contains(&call.begin.number) || (is_in_gap && !partition.contains(&at)));
    }
    let omitted: usize = scene.operation_gaps.iter().map(|gap| gap.count).sum();
    assert!(omitted > 0 && omitted + shown.len() == words.index().operations().len());
}

#[test]
fn both_sides_of_a_stepped_comparison_have_the_same_steps_until_they_diverge() {
    let off = support::load_file("tests/browser/runs/steps.json");
    let files = [off.set("without=[]").expect("it is valid"), off];
    let options = RunOptions { keep_trace: true, ..RunOptions::default().explained() };
    let runs = files.each_ref().map(|file| run(&file.scenario, &options).expect("it runs"));
    let sides = side_by_side([0, 1].map(|side| (&files[side].scenario, &runs[side])));

    let [passed, failed] =
        sides.map(|side| side.steps.iter().map(ExplanationStep::sentence).collect::<Vec<_>>());
    let (last, common) = failed.split_last().expect("it has steps");
    assert!(common.iter().any(|step| step.contains(" => ")));
    assert!(passed.starts_with(common) && !passed.contains(last), "{passed:#?}");
}
