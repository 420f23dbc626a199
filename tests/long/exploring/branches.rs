//! Visitors of the playground click on everything. No action may fail, change the past, or break a
//! system whose patterns are on. One exception: of the recovery phase, an action keeps only the
//! healing and the clients' operations.

use std::time::Duration;

use elara_base::claim::Claim;
use elara_base::claim::membership::Membership;
use elara_base::history::Phase;
use elara_base::primitives::random::{Purpose, Stream};
use elara_base::primitives::time::Instant;
use elara_base::trace::{Downtime, Event, Fact};
use elara_base::words::operations::noun;
use elara_cli::branch::{Action, branch};
use elara_explanation::Explanation;
use elara_report::animation::Animation;
use elara_report::scene::Scene;
use elara_run::options::RunOptions;
use elara_run::report::{RunReport, RunVerdict};
use elara_scenario::{Scenario, ScenarioFile};

const ACTIONS_MAX: u64 = 5;
/// The number of variants of [`Action`].
const KINDS: usize = 11;

/// The files of all lessons.
fn lessons() -> Vec<String> {
    let mut lessons = support::shipped();
    lessons.retain(|file| file.contains("/lessons/"));
    lessons
}

/// A lesson with its pattern on.
fn with_pattern(file: &str) -> ScenarioFile {
    support::load_file(file).set("without=[]").expect("it is valid")
}

/// A run on a visitor's screen.
struct Visit {
    scenario: Scenario,
    run: RunReport,
    animation: Animation,
    /// The lesson and the actions so far, for the message of a failure.
    path: String,
}

impl Visit {
    fn with_pattern(file: &str) -> Self {
        Self::of(with_pattern(file), file.to_owned())
    }

    fn of(file: ScenarioFile, path: String) -> Self {
        let options = RunOptions { keep_trace: true, ..RunOptions::of_file(&file) };
        let scenario = file.scenario;
        let run =
            support::book::run(&scenario, &options).unwrap_or_else(|why| panic!("{path}: {why}"));
        let animation = Animation::of(
            &run,
            &Scene::outline(&run, Explanation::of_first(&scenario, &run).as_ref()),
        );
        Self { scenario, run, animation, path }
    }

    /// The time of an action in this frame.
    fn time(&self, frame: usize) -> Instant {
        Instant::from_nanos(self.animation.frames[frame].ns + 1)
    }

    /// The time of an action at a step of the lesson, from 1.
    fn time_of_step(&self, step: usize) -> Instant {
        self.time(self.animation.captions[step - 1].frame)
    }

    fn without_pattern(file: &str) -> Self {
        Self::of(support::load_file(file), format!("{file} (off)"))
    }

    /// The time of an action in the last frame.
    fn end(&self) -> Instant {
        self.time(self.animation.frames.len() - 1)
    }

    /// All captions, each on its own line.
    fn text(&self) -> String {
        self.captions_before(Instant::MAX).join("\n")
    }

    fn last_caption(&self) -> &str {
        &self.animation.captions.last().expect("it has captions").text
    }

    /// All that nodes, clients and the network did before a time.
    fn past(&self, at: Instant) -> impl Iterator<Item = &Event> {
        let events = self.run.recording.trace.iter().take_while(move |event| event.at < at);
        events.filter(|event| {
            event.node.is_some()
                || matches!(
                    event.fact,
                    Fact::History(_)
                        | Fact::Sent { .. }
                        | Fact::Delivered { .. }
                        | Fact::Lost { .. }
                )
        })
    }

    /// The actions that the page offers at a time, by kind.
    fn offers(&self, at: Instant) -> [Vec<Action>; KINDS] {
        let overview = &self.run.overview;
        let nodes: Vec<_> = overview.cluster.nodes().collect();
        let is_now = |from, to| from < at && at <= to;

        let for_nodes_in = |wanted: &[Option<bool>], action: fn(String) -> Action| -> Vec<Action> {
            let has_status = |node: &&_| {
                let mut own = overview.health.downtimes().iter().filter(|down| down.node == **node);
                let downtime = own.find(|down| is_now(down.from, down.to));
                wanted.contains(&downtime.map(Downtime::is_pause))
            };
            nodes.iter().filter(has_status).map(|node| action(overview.name(*node))).collect()
        };
        // The state of a node is `None` if it runs, and otherwise whether its downtime is a pause.
        let running = None;
        let paused = Some(true);
        let down = Some(false);

        let names = &overview.cluster.names;
        let mut cuts = Vec::new();
        if names.len() > 1 {
            for name in names {
                let others: Vec<_> = names.iter().filter(|other| *other != name).cloned().collect();
                cuts.push(Action::Cut([vec![name.clone()], others[..1].to_vec()]));
                cuts.push(Action::Cut([vec![name.clone()], others]));
            }
        }

        let active = overview.faults.iter().filter(|span| is_now(span.from, span.to));
        let heals = active.map(|span| span.fault.severed_links(&overview.cluster));
        let heals = heals
            .flat_map(|links| {
                // One action heals both directions.
                let is_first = |&(from, to): &(_, _)| from < to || !links.contains(to, from);
                links.iter().filter(is_first).collect::<Vec<_>>()
            })
            .map(|(from, to)| {
                Action::Heal([from, to].map(|end| vec![overview.endpoint_name(end)]))
            });

        let mut in_flight: Vec<(u64, Action)> = Vec::new();
        for event in self.past(at) {
            in_flight.retain(|(sent, _)| *sent != event.cause);
            if let Fact::Sent { from, to, number, .. } = event.fact {
                let [from, to] = [from, to].map(|end| overview.endpoint_name(end));
                in_flight.push((event.number, Action::Drop { from, to, number }));
            }
        }

        // The page offers these too, and shows the refusal.
        if at.as_nanos() > self.run.virtual_ns {
            in_flight.clear();
        }

        [
            for_nodes_in(&[running, paused], Action::Crash),
            for_nodes_in(&[down], Action::Restart),
            for_nodes_in(&[running], Action::Pause),
            for_nodes_in(&[paused], Action::Resume),
            cuts,
            heals.collect(),
            for_nodes_in(&[running, paused], Action::PowerOff),
            for_nodes_in(&[running, paused], |_| Action::PullPlug),
            for_nodes_in(&[running, paused, down], Action::Read),
            for_nodes_in(&[running, paused, down], Action::Write),
            in_flight.into_iter().map(|(_, drop)| drop).collect(),
        ]
    }

    fn branch(&self, at: Instant, action: &Action) -> Result<ScenarioFile, String> {
        branch(&self.run.file_of(self.scenario.clone()), &self.run, at, action)
    }

    /// Takes an action, writes the resulting scenario as JSON, parses and runs it, and checks the
    /// run.
    fn act(&self, at: Instant, action: &Action) -> Self {
        let path = format!("{}, {action:?} at {} ns", self.path, at.as_nanos());
        let edited = self.branch(at, action);
        let file = edited.unwrap_or_else(|why| panic!("{path}: {why}")).to_json();
        let next = Self::of(support::parse_file(&path, file.as_bytes(), &[]).expect(&path), path);

        let Self { run, animation, path, .. } = &next;
        assert_eq!(run.overview.annotations.branches.last(), Some(&at), "{path}");

        // If all nodes are healed, even the first instant of the recovery phase stays the same.
        let healing = Duration::from_nanos(self.run.overview.health.core().is_none().into());
        let kept = at.min(self.scenario.fault_window().to + healing);
        let [before, after] = [self, &next].map(|visit| {
            let events = visit.past(kept).map(|event| Some((event.at, event.node, &event.fact)));
            events.chain([None])
        });
        assert_eq!(before.zip(after).find(|(old, new)| old != new), None, "{path}");
        let [before, after] = [self, &next].map(|visit| {
            let overview = &visit.run.overview;
            let shown = Instant::from_nanos(at.as_nanos() - 1);
            let nodes = overview.cluster.nodes();
            nodes.map(|node| overview.health.absence(node, shown)).collect::<Vec<_>>()
        });
        assert_eq!(before, after, "{path}");
        if self.animation.captions[0].sets_scene
            && self.run.overview.annotations.branches.is_empty()
        {
            assert_eq!(self.captions_before(at), next.captions_before(at), "{path}");
        }
        assert!(animation.frames.last().is_some_and(|last| last.ns > at.as_nanos()), "{path}");
        // Without its pattern, a system may do anything, such as keep a client waiting for ever.
        if run.without.is_empty() {
            assert!(next.has_effect(at, action), "{path}: nothing happens");
            assert_eq!(run.violations.first().map(|found| &found.message), None, "{path}");
            assert_eq!(run.verdict, RunVerdict::Ok, "{path}: {:?}", run.unknown_because);
        }
        next
    }

    fn captions_before(&self, at: Instant) -> Vec<&str> {
        let captions =
            self.animation.captions.iter().filter(|caption| self.time(caption.frame) <= at);
        captions.map(|caption| &*caption.text).collect()
    }

    fn has_effect(&self, at: Instant, action: &Action) -> bool {
        let mut later = self.run.recording.trace.iter().filter(|event| event.at >= at);
        later.any(|event| match (action, &event.fact) {
            (Action::Read(_) | Action::Write(_), Fact::History(line)) => {
                line.phase == Phase::Invoke
                    && line.operation.is_read() == matches!(action, Action::Read(_))
                    && event.at < self.run.final_reads_from()
            }
            (Action::Crash(_) | Action::PowerOff(_) | Action::PullPlug, Fact::Stopped(_))
            | (Action::Restart(_), Fact::Started { .. })
            | (Action::Pause(_), Fact::Paused)
            | (Action::Resume(_), Fact::Resumed)
            | (Action::Cut(_), Fact::FaultBegan { .. })
            | (Action::Heal(_), Fact::FaultEnded { .. })
            | (Action::Drop { .. }, Fact::Lost { .. }) => event.at == at,
            _ => false,
        })
    }
}

/// Runs all cases, so that one failure does not hide the others.
fn check_all<T>(cases: impl Iterator<Item = T>, check: impl Fn(T)) {
    let fails = |case| std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| check(case)));
    assert_eq!(cases.map(fails).filter(Result::is_err).count(), 0, "cases have failed");
}

#[test]
fn every_action_works_and_every_lesson_takes_actions() {
    // By default the lessons take turns, each with two kinds, such as a crash and a restart.
    let turns = effort::sample_size(KINDS.div_ceil(2), 1);
    check_all(lessons().iter().enumerate(), |(number, file)| {
        let lesson = Visit::with_pattern(file);
        // Many animations end after the final reads, which makes their past the hardest to keep.
        let end = lesson.time(lesson.animation.frames.len() - 1);
        lesson.act(end, &Action::Read(lesson.scenario.cluster.names[0].clone()));

        let mut latest: Option<Visit> = None;
        for kind in (0..KINDS).filter(|kind| kind / 2 % turns == number % turns) {
            // A restart, say, is possible only after the action before it.
            let offer = [Some(&lesson), latest.as_ref()].into_iter().flatten().find_map(|visit| {
                let count = visit.animation.frames.len();
                let mut times = (count / 2..count).chain(0..count / 2).map(|n| visit.time(n));
                times.find_map(|at| Some((visit, at, visit.offers(at)[kind].first()?.clone())))
            });
            match offer {
                Some((visit, at, action)) => latest = Some(visit.act(at, &action)),
                None => assert_eq!(lesson.scenario.cluster.size(), 1, "{file}: kind {kind}"),
            }
        }
    });
}

fn visit_at_random(lesson: &Visit, seed: u64, actions_max: u64) {
    let mut latest = None;
    let mut random = Stream::new(seed, Purpose::Nemesis, 0, 0);
    for _ in 0..=random.below(actions_max) {
        let visit = latest.as_ref().unwrap_or(lesson);
        // Most visitors go on from their last action. Some rewind.
        let last = match visit.run.overview.annotations.branches.last() {
            Some(last) if random.below(5) > 0 => Some(last),
            _ => None,
        };
        let times = (0..visit.animation.frames.len()).map(|frame| visit.time(frame));
        let times: Vec<Instant> = times.filter(|at| last.is_none_or(|last| at > last)).collect();
        let at = *random.pick(&times).expect("the animation goes on");

        let kinds: Vec<_> = visit.offers(at).into_iter().filter(|kind| !kind.is_empty()).collect();
        let kind = random.pick(&kinds).expect("a read is always possible");
        latest = Some(visit.act(at, random.pick(kind).expect("it is not empty")));
    }
}

#[test]
fn random_sequences_of_actions_keep_the_past_and_break_nothing() {
    let lessons = lessons();
    let stride = effort::sample_size(4, 1);
    let sequences_each = effort::sample_size(1, 13);
    check_all((0..).zip(&lessons).step_by(stride), |(first_seed, file)| {
        let lesson = Visit::with_pattern(file);
        for seed in (first_seed..).step_by(lessons.len()).take(sequences_each) {
            visit_at_random(&lesson, seed, ACTIONS_MAX);
        }
    });
}

#[test]
fn actions_keep_the_past_without_the_pattern_too() {
    let actions_max = effort::sample_size(1, ACTIONS_MAX);
    check_all((0..).zip(lessons()), |(seed, file)| {
        visit_at_random(&Visit::without_pattern(&file), seed, actions_max);
    });
}

#[test]
fn a_message_cannot_be_dropped_after_the_end_of_the_run() {
    let lesson = Visit::with_pattern("scenarios/lessons/heartbeat.json");
    let end = Instant::from_nanos(lesson.run.virtual_ns);
    let drop = lesson.past(end).filter_map(|event| {
        let Fact::Sent { from, to, number, .. } = event.fact else { return None };
        let [from, to] = [from, to].map(|end| lesson.run.overview.endpoint_name(end));
        Some(Action::Drop { from, to, number })
    });
    let drop = drop.last().expect("the nodes send heartbeats");

    let refusal = lesson.branch(end + Duration::from_nanos(1), &drop).err();
    assert_eq!(refusal.as_deref(), Some("the run ends before that message arrives"));
}

#[test]
fn a_crash_of_the_leader_shows_a_failover_and_the_lessons_own_crash_is_gone() {
    for name in ["heartbeat", "paxos"] {
        let lesson = Visit::with_pattern(&format!("scenarios/lessons/{name}.json"));
        let crashed = lesson.act(lesson.time(0), &Action::Crash("n1".into()));
        let captions = crashed.captions_before(Instant::MAX).join(". ");
        assert!(captions.contains("n1 crashes. ") && captions.contains("becomes leader"), "{name}");
        assert_eq!(crashed.scenario.faults.len(), 1, "{name}");
    }
}

#[test]
fn a_write_succeeds_only_on_a_side_with_a_majority_and_the_caption_says_why() {
    let lesson = Visit::with_pattern("scenarios/lessons/west-coast.json");
    let after = |visit: &Visit, action| {
        let last = visit.run.overview.annotations.branches.last().expect("it has an action");
        visit.act(Instant::from_nanos(last.as_nanos() + 1_000_000), &action)
    };
    let assert_captions_have = |visit: &Visit, parts: &[&str]| {
        let captions = visit.captions_before(Instant::MAX).join("\n");
        assert!(parts.iter().all(|part| captions.contains(part)), "{captions}");
    };

    let sides = ["e1 e2 e3", "w1 w2"].map(|side| side.split(' ').map(Into::into).collect());
    let cut = lesson.act(lesson.time(0), &Action::Cut(sides));
    let west = after(&cut, Action::Write("w1".into()));
    assert_captions_have(&west, &["unknown outcome", "had 2 of 5 nodes: no majority"]);
    assert_captions_have(&after(&cut, Action::Write("e1".into())), &[", succeeded"]);

    let four = lesson.act(lesson.time(0), &Action::Crash("w1".into()));
    let three = after(&four, Action::Crash("w2".into()));
    let write = Action::Write("e1".into());
    assert_captions_have(
        &after(&three, write.clone()),
        &[", succeeded", "had 3 of 5 nodes: a majority"],
    );
    let two = after(&three, Action::Crash("e3".into()));
    assert_captions_have(&two, &["2 of 5 nodes there is no majority"]);
    assert_captions_have(&after(&two, write), &["unknown", "had 2 of 5 nodes: no majority"]);
}

#[test]
fn the_caption_of_a_request_has_the_cluster_of_its_time() {
    let lesson = Visit::with_pattern("scenarios/lessons/west-coast.json");
    // The partition heals before the animation ends.
    let west = lesson.act(lesson.time_of_step(4), &Action::Write("w1".into()));
    assert!(west.captions_before(Instant::MAX).join("\n").contains("are healed"));
    let expected = "Your request, c1's write of 40 to key 0, failed (no-leader). You sent it to \
        w1, which was not the leader, so c1 tried w2. When it was sent, \
        the side of c1 had 2 of 5 nodes: no majority.";
    assert!(west.last_caption().starts_with(expected), "{}", west.last_caption());
}

#[test]
fn a_write_to_a_paused_node_has_an_unknown_outcome() {
    let lesson = Visit::with_pattern("scenarios/lessons/write-ahead-log.json");
    let paused = lesson.act(lesson.time_of_step(6), &Action::Pause("n1".into()));
    assert!(!paused.last_caption().contains("request"), "{}", paused.last_caption());

    let later = Instant::from_nanos(lesson.time_of_step(6).as_nanos() + 1_000_000);
    let written = paused.act(later, &Action::Write("n1".into()));
    assert!(written.last_caption().contains("unknown"), "{}", written.last_caption());
    let timeout = "n1 does not answer in time, so c0 does not learn whether its write";
    assert!(written.text().contains(timeout), "{}", written.text());
}

#[test]
fn the_last_caption_names_a_request_only_if_the_visitor_has_sent_it() {
    check_all(lessons().iter().step_by(effort::sample_size(3, 1)), |file| {
        let lesson = Visit::with_pattern(file);
        let node = &lesson.scenario.cluster.names[0];
        // A lesson may begin with a node that is paused or down.
        let offers = lesson.offers(lesson.time_of_step(1)).concat();
        let pause = offers.iter().find(|offer| matches!(offer, Action::Pause(_)));
        let paused = lesson.act(lesson.time_of_step(1), pause.expect("a node runs"));
        assert!(!paused.last_caption().contains("request"), "{file}: {}", paused.last_caption());

        // The read comes when other writes of the lesson are nearer.
        let written = lesson.act(lesson.time_of_step(1), &Action::Write(node.clone()));
        let end = written.time(written.animation.frames.len() - 1);
        let read = written.act(end, &Action::Read(node.clone()));
        let [write, query] = [&written, &read].map(|visit| {
            let request = visit.run.overview.action_requests.last().expect("it has a request");
            let operation = visit.scenario.workload.resolved(request).operation;
            let start = format!("Your request, c{}'s {}, ", request.client, noun(&operation));
            assert!(visit.last_caption().starts_with(&start), "{file}: {}", visit.last_caption());
            operation
        });
        assert_eq!(write.key, query.key, "{file}");
    });
}

#[test]
fn captions_name_the_replay_of_a_log_and_the_catching_up() {
    let lesson = Visit::with_pattern("scenarios/lessons/write-ahead-log.json");
    let unplugged = lesson.act(lesson.time_of_step(6), &Action::PullPlug);
    let captions = unplugged.captions_before(Instant::MAX);
    let replay = "n1 has replayed its log from disk, through index 2";
    assert!(captions.windows(2).any(|pair| pair == ["n1 restarts", replay]), "{captions:?}");

    let lesson = Visit::with_pattern("scenarios/lessons/replicated-log.json");
    let crashed = lesson.act(lesson.time_of_step(4), &Action::Crash("n1".into()));
    let end = crashed.time(crashed.animation.frames.len() - 1);
    let restarted = crashed.act(end, &Action::Restart("n1".into()));
    let captions = restarted.captions_before(Instant::MAX);
    let position = |start| captions.iter().position(|caption| caption.starts_with(start));
    let [replay, caught_up] = ["n1 has replayed", "n1 has caught up"].map(position);
    assert!(replay.is_some() && replay < caught_up, "{captions:?}");
}

#[test]
fn healing_one_link_of_a_partition_leaves_the_others_cut() {
    let lesson = Visit::with_pattern("scenarios/lessons/west-coast.json");
    let [at, later] = [2, 3].map(|seconds| Instant::from_nanos(seconds * 1_000_000_000));
    let heal = Action::Heal([vec!["e1".into()], vec!["w1".into()]]);
    let healed = lesson.act(at, &heal);
    assert!(healed.captions_before(later).contains(&"the link e1\u{2013}w1 is healed"));
    let offers = healed.offers(later).concat();
    assert_eq!(offers.iter().filter(|offer| matches!(offer, Action::Heal(_))).count(), 3 * 2 - 1);
    assert!(healed.branch(later, &heal).is_err());
}

#[test]
fn a_lost_update_stays_lost_and_a_read_of_the_cart_shows_it() {
    let lesson = Visit::without_pattern("scenarios/lessons/version-vector.json");
    let end = lesson.time(lesson.animation.frames.len() - 1);
    let read = lesson.act(end, &Action::Read("n1".into()));
    assert_eq!(read.run.verdict, RunVerdict::Violation);
    assert!(read.captions_before(Instant::MAX).iter().all(|caption| !caption.contains("nil")));
}

#[test]
fn a_transaction_is_sent_with_new_values() {
    let file = "scenarios/lessons/two-phase-commit.json";
    let script = r#"[{ "client": 0, "at": "1s", "do": "txn", "value": [["append", 1, 1]] }]"#;
    let scripted = with_pattern(file).set(&format!("workload.script={script}"));
    let visit = Visit::of(scripted.expect("it is valid"), file.into());
    visit.act(Instant::from_nanos(1_100_000_000), &Action::Write("n1".into()));
}

#[test]
fn an_action_in_the_recovery_phase_is_taken_at_its_time_and_keeps_the_final_reads() {
    let visit = Visit::with_pattern("scenarios/lessons/write-ahead-log.json");
    let end = Instant::from_nanos(visit.run.virtual_ns);
    let unplugged = visit.act(end, &Action::PullPlug);

    let [before, after] = [&visit, &unplugged].map(|visit| {
        let lines = visit.past(end).filter_map(|event| match &event.fact {
            Fact::History(line) => Some((line.at, line.phase, &line.operation)),
            _ => None,
        });
        lines.collect::<Vec<_>>()
    });
    assert!(before.iter().any(|(at, ..)| *at >= visit.run.final_reads_from()));
    assert_eq!(before, after);
}

#[test]
fn an_action_keeps_the_nodes_down_that_the_recovery_phase_has_switched_off() {
    let file = "scenarios/lessons/west-coast.json";
    let mut switched_off = 0;
    for seed in 1..=4 {
        let options = ["recovery-heals=core", &format!("seed={seed}")];
        let set = |file: ScenarioFile, option: &&str| file.set(option).expect("it is valid");
        let visit = Visit::of(options.iter().fold(with_pattern(file), set), format!("seed {seed}"));
        for restart in &visit.offers(visit.run.final_reads_from())[1] {
            visit.act(visit.run.final_reads_from(), restart);
            switched_off += 1;
        }
    }
    assert!(switched_off > 0);
}

#[test]
fn captions_follow_a_request_from_the_chosen_node_to_the_one_that_answers() {
    let lesson = Visit::with_pattern("scenarios/lessons/west-coast.json");
    let redirected = lesson.act(lesson.end(), &Action::Write("e2".into()));
    let expected = "c0 writes 40 to key 1: it asks e2\n\
        e2 is not the leader, and redirects c0 to e1\n\
        e1 answers: c0 gets the acknowledgement of its write of 40 to key 1\n\
        Your request, c0's write of 40 to key 1, succeeded at e1. You sent it to e2, which was not \
        the leader, so c0 tried e1.";
    assert!(redirected.text().contains(expected), "{}", redirected.text());

    let direct = lesson.act(lesson.end(), &Action::Read("e1".into()));
    assert!(direct.last_caption().contains("was answered by e1: "), "{}", direct.text());
    assert!(!direct.last_caption().contains("tried"), "{}", direct.text());
}

#[test]
fn a_request_that_waits_for_its_client_outlasts_the_next_action() {
    let lesson = Visit::with_pattern("scenarios/lessons/heartbeat.json");
    let soon = |nanos| lesson.end() + Duration::from_nanos(nanos);
    let written = lesson.act(soon(0), &Action::Write("n3".into()));
    let read = written.act(soon(1), &Action::Read("n3".into()));
    let paused = read.act(soon(2), &Action::Pause("n2".into()));
    for part in ["your read of key 0 waits until c0 has finished", "c0 reads key 0: it asks n3"] {
        assert!(paused.text().contains(part), "{}", paused.text());
    }
}

#[test]
fn no_operation_of_a_lesson_begins_after_an_action() {
    check_all(lessons().iter().step_by(effort::sample_size(3, 1)), |file| {
        let lesson = Visit::with_pattern(file);
        let at = lesson.time_of_step(1);
        let pause = lesson.offers(at)[2].pop().expect("a node runs");
        let paused = lesson.act(at, &pause);

        let shown = paused.past(paused.end()).filter(|event| event.at >= at);
        let mut invocations = shown.filter_map(|event| match &event.fact {
            Fact::History(line) if line.phase == Phase::Invoke => Some(line),
            _ => None,
        });
        assert_eq!(invocations.next(), None, "{file}");
    });
}

#[test]
fn the_last_caption_says_whether_an_action_has_cancelled_a_part_of_the_lesson() {
    for name in ["west-coast", "idempotent-receiver"] {
        let lesson = Visit::with_pattern(&format!("scenarios/lessons/{name}.json"));
        let read = Action::Read(lesson.scenario.cluster.names[0].clone());
        let is_cancelled = |at| lesson.act(at, &read).last_caption().contains("cancelled");
        assert!(is_cancelled(lesson.time(0)) && !is_cancelled(lesson.end()), "{name}");
    }
}

#[test]
fn a_slow_takeover_is_shown() {
    let lesson = Visit::with_pattern("scenarios/lessons/emergent-leader.json");
    let crashed = lesson.act(lesson.time_of_step(2), &Action::Crash("n1".into()));
    assert!(crashed.text().contains("n3 names n2 leader"), "{}", crashed.text());
}

#[test]
fn a_lesson_without_a_leader_names_none() {
    let lesson = Visit::with_pattern("scenarios/lessons/gossip-dissemination.json");
    let crashed = lesson.act(lesson.end(), &Action::Crash("n3".into()));
    let restarted = crashed.act(crashed.end(), &Action::Restart("n3".into()));
    let later = restarted.act(restarted.end(), &Action::Crash("n1".into()));

    let is_view = |event: &Event| {
        matches!(event.claim(), Some((_, Claim::Membership(Membership::Viewed { .. }))))
    };
    assert!(later.past(later.end()).any(is_view), "the nodes have a leader");
    assert!(!later.text().contains("leader"), "{}", later.text());
    let mut shapes = later.animation.panels.iter().flat_map(|panel| panel.at(usize::MAX));
    assert_eq!(shapes.find(|shape| shape.contains("leader")), None);
}

#[test]
fn a_read_without_an_answer_has_no_effect_to_wonder_about() {
    let lesson = Visit::with_pattern("scenarios/lessons/lamport-clock.json");
    let crashed = lesson.act(lesson.end(), &Action::Crash("n2".into()));
    let text = crashed.act(crashed.end(), &Action::Read("n1".into())).text();
    assert!(text.contains("gets no result for its read") && !text.contains("effect"), "{text}");
}

#[test]
fn no_node_catches_up_with_an_entry_that_all_have_lost() {
    let lesson = Visit::without_pattern("scenarios/lessons/power-failure.json");
    let text = lesson.act(lesson.time_of_step(1), &Action::PullPlug).text();
    assert!(text.contains("becomes leader") && !text.contains("caught up"), "{text}");
}

#[test]
fn a_checker_that_the_scenario_names_still_runs_after_an_action() {
    let file = "scenarios/lessons/replicated-log.json";
    let checks = r#"checks={ "only": ["sequential-consistency"] }"#;
    let checked = with_pattern(file).set(checks).expect("it is valid");
    let visit = Visit::of(checked, file.into());
    let crashed = visit.act(visit.time(0), &Action::Crash("n1".into()));
    assert!(crashed.run.held.iter().any(|checker| checker == "sequential-consistency"));
}
