//! Each caption of a lesson is tied to events, and is shown only for the run that it was written
//! for.

use elara_report::animation::Animation;
use elara_report::scene::Scene;
use elara_run::options::RunOptions;
use elara_run::report::RunVerdict;
use elara_scenario::ScenarioFile;

/// A longer caption has more than one idea.
const CAPTION_MAX: usize = 200;

fn lesson(name: &str) -> ScenarioFile {
    support::load_file(&format!("scenarios/lessons/{name}.json"))
}

fn animation(file: &ScenarioFile, options: RunOptions) -> Animation {
    let options = RunOptions { keep_trace: true, annotations: file.annotations.clone(), ..options };
    let run = support::book::run(&file.scenario, &options).expect("it runs");
    Animation::of(&run, &Scene::outline(&run, None))
}

#[test]
fn each_pattern_of_the_book_has_a_lesson() {
    for pattern in &elara_patterns::PATTERNS[..30] {
        assert!(lesson(pattern.name).annotations.lesson.is_some(), "{}", pattern.name);
    }
}

#[test]
fn the_captions_of_each_lesson_fit_both_runs() {
    for name in support::shipped().iter().filter(|file| file.starts_with("scenarios/lessons/")) {
        let off = support::load_file(name);
        let on = off.set("without=[]").expect("it is valid");
        for (scenario, verdict) in [(on, RunVerdict::Ok), (off, RunVerdict::Violation)] {
            let animation = animation(&scenario, RunOptions::default());
            let first = &animation.captions[0];
            assert!(
                animation.is_lesson && first.sets_scene,
                "{name} ({verdict:?}): {}",
                first.text
            );
            assert_eq!(animation.verdict, verdict, "{name}");
            assert!(animation.captions.is_sorted_by(|one, next| one.frame < next.frame), "{name}");
            for caption in &animation.captions {
                assert!(caption.text.len() <= CAPTION_MAX, "{name}: {}", caption.text);
            }
        }
    }
}

#[test]
fn a_read_is_dirty_only_once_its_write_is_gone() {
    let animation = animation(&lesson("high-water-mark"), RunOptions::default());
    let answers = animation.panels.last().expect("the answers");
    let has = |frame, text| answers.at(frame).any(|shape| shape.contains(text));

    let answered =
        (0..animation.frames.len()).find(|frame| has(*frame, "ok: 20")).expect("it is read");
    assert!(!has(answered, "dirty read") && has(animation.frames.len(), "dirty read: 20"));
}

#[test]
fn a_lost_update_is_red_once_a_read_has_missed_it_and_a_read_is_no_write() {
    let animation = animation(&lesson("version-vector"), RunOptions::default());
    let answers = animation.panels.last().expect("the answers");
    let has = |step: usize, text| {
        answers.at(animation.captions[step - 1].frame).any(|shape| shape.contains(text))
    };
    assert!(has(3, ">2 acknowledged<") && !has(3, "lost"));
    assert!(has(4, ">2 acknowledged<") && has(4, ">1 lost<"));
}

/// The animation of a lesson with its pattern on.
fn animation_with_pattern(name: &str) -> Animation {
    animation(&lesson(name).set("without=[]").expect("it is valid"), RunOptions::default())
}

/// The texts in the view of files, in drawing order, at the step whose caption has these words.
fn file_texts(animation: &Animation, words: &str) -> String {
    let step =
        animation.captions.iter().find(|caption| caption.text.contains(words)).expect("a step");
    let files = animation.panels.iter().find(|panel| panel.name == "files").expect("the files");
    let texts =
        files.at(step.frame).filter_map(|shape| shape.strip_suffix("</text>")?.rsplit('>').next());
    texts.collect::<Vec<_>>().join(", ")
}

#[test]
fn a_torn_record_is_drawn_until_recovery_truncates_it() {
    let animation = animation_with_pattern("write-ahead-log");
    for (words, state) in [
        ("appends entry #3", "not synced"),
        ("a torn write", "torn"),
        ("verifies each entry", "bad checksum"),
        ("truncates the log", "truncated"),
    ] {
        let texts = file_texts(&animation, words);
        assert!(texts.ends_with(&format!("#2 k2=20, synced, #3 k3=30, {state}")), "{texts}");
    }
}

#[test]
fn compaction_moves_records_down_the_levels() {
    let animation = animation_with_pattern("lsm-tree");
    for (words, end) in [
        ("adds a file to level 0", "SSTable 4, k3=31, k4=41, level 1, level 2"),
        ("deletes the old ones", "level 1, SSTable 5, k1=11, k3=31, SSTable 6, k4=41, level 2"),
        ("goes down", "level 0, level 1, SSTable 6, k4=41, level 2, SSTable 7, k1=11, k3=31, read"),
    ] {
        let texts = file_texts(&animation, words);
        assert!(texts.ends_with(end), "{texts}");
    }
}

#[test]
fn a_changed_run_does_not_show_the_captions_of_the_lesson() {
    let scenario = lesson("heartbeat");
    let written = animation(&scenario, RunOptions::default()).captions;
    let has_written_caption = |animation: Animation| {
        let mut captions = animation.captions.iter();
        captions.any(|caption| written.iter().any(|step| step.text == caption.text))
    };

    let changed = scenario.set("network.loss=0.000001").expect("it is valid");
    assert!(!has_written_caption(animation(&changed, RunOptions::default())));

    let seed = RunOptions { seed: Some(scenario.scenario.seed + 1), ..RunOptions::default() };
    let without = RunOptions { without: vec!["read-index".into()], ..RunOptions::default() };
    for options in [seed, without] {
        assert!(!has_written_caption(animation(&scenario, options)));
    }
}

#[test]
fn a_step_without_its_event_is_named() {
    let mut calm = lesson("heartbeat");
    calm.scenario.faults.clear();
    let animation = animation(&calm, RunOptions::default());
    let first = &animation.captions[0].text;
    assert!(
        !animation.is_lesson && first.contains("does not fit this run: no event has {"),
        "{first}"
    );
}

#[test]
fn files_of_changed_runs_do_not_have_the_captions() {
    let place = support::folder::TestFolder::new();
    let caption = "Now nobody watches the heartbeats";
    for (command, has_captions) in [
        ("run lessons/heartbeat --drawn", true),
        ("run lessons/heartbeat --seed 5 --drawn", false),
        ("replay lessons/heartbeat --seed 5 --report", false),
        ("shrink lessons/heartbeat -o", false),
    ] {
        let file = format!("{}.json", command.replace([' ', '/'], "-"));
        place.elara(&format!("{command} {file}"));
        assert_eq!(place.read(&file).contains(caption), has_captions, "{command}");
    }
}

#[test]
fn a_replay_with_another_seed_has_the_animation_of_its_run() {
    let place = support::folder::TestFolder::new();
    let [run, replay] = ["run", "replay"].map(|command| {
        place.elara(&format!("{command} lessons/heartbeat --seed 5 --report {command}.json"));
        let page = place.read(&format!("{command}.json")).parse::<serde_json::Value>();
        page.expect("it is JSON")["animation"].take()
    });
    assert!(run.is_object() && run == replay);
}

#[test]
fn a_fault_that_is_moved_before_the_lesson_is_shown() {
    let moved = lesson("heartbeat").set("faults[0].at=710ms").expect("it is valid");
    let run = support::book::run(&moved.scenario, &RunOptions::of_file(&moved)).expect("it runs");
    assert_eq!(run.overview.annotations.lesson.map(|lesson| lesson.from.as_millis()), Some(710));
}

#[test]
fn a_step_with_a_bad_regular_expression_is_refused() {
    let error = lesson("heartbeat").set(r#"lesson.with[0].events=[{"text":"("}]"#);
    assert!(error.expect_err("it is bad").to_string().contains("no regular expression"));
}
