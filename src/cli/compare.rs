//! `elara compare`: shows where two runs diverge, and what happened in each of them.

use crate::cli::arguments::ListFormat;
use crate::cli::arguments::compare::CompareArguments;
use crate::cli::program::Program;
use crate::cli::run::write_page;
use crate::cli::terminal::Terminal;
use crate::cli::{Failure, files, progress};
use crate::report::compare::{ComparedRun, Comparison, text};
use crate::report::diagram::render_pair;
use crate::report::page::{ComparePage, RunPage};
use crate::report::scene::Scene;
use crate::report::text::Detail;
use crate::report::{Exit, json};
use crate::run::options::RunOptions;
use crate::run::report::RunReport;
use crate::run::run_on;
use crate::scenario::Scenario;
use crate::story::side_by_side;

/// One of the two runs to make.
#[derive(Clone, Debug, Default)]
struct Variant {
    /// Its name in the comparison.
    label: String,
    scenario: String,
    /// The content of the file, which is read once, because it may be standard input.
    text: Vec<u8>,
    seed: Option<u64>,
    without: Vec<String>,
    set: Vec<String>,
}

/// Makes both runs, and shows where they diverge.
pub fn compare(arguments: &CompareArguments, program: &Program<'_>) -> Result<Exit, Failure> {
    if let Some(page) = &arguments.report {
        files::expect_writable(page)?;
    }
    let variants = variants(arguments, program)?;
    let [(one, first), (other, second)] =
        [perform(&variants[0], program)?, perform(&variants[1], program)?];
    let stories = side_by_side([(&one, &first), (&other, &second)]);
    let runs = [&first, &second];
    let compared = |side: usize| {
        let label = &variants[side].label;
        ComparedRun { label, run: runs[side], story: &stories[side] }
    };
    let comparison = Comparison::of([compared(0), compared(1)]);
    if let Some(page) = &arguments.report {
        let scenes = [0, 1].map(|side| Scene {
            title: variants[side].label.clone(),
            ..Scene::of(runs[side], Some(&stories[side]))
        });
        let texts = [one.to_json(), other.to_json()];
        let divergence = comparison.divergence.as_ref().map(|divergence| divergence.at_ns);
        let run = |side: usize| {
            let (run, scene, scenario) = (runs[side], &scenes[side], &*texts[side]);
            RunPage { run, scene, scenario }
        };
        let pictures = render_pair([&scenes[0], &scenes[1]], divergence);
        let runs = [run(0), run(1)];
        write_page(page, &ComparePage { compare: &comparison, pictures, runs })?;
    }
    let detail = if arguments.quiet { Detail::Quiet } else { Detail::Normal };
    Terminal::print(&match arguments.format {
        ListFormat::Text => text::render(&comparison, program.terminal.style(detail)),
        ListFormat::Json => json::render_comparison(&comparison),
    })?;
    Ok(Exit::AsExpected)
}

/// The two runs. Only the first option that can make them differ does so; the others apply to both.
fn variants(arguments: &CompareArguments, program: &Program<'_>) -> Result<[Variant; 2], Failure> {
    let CompareArguments { first, second, seeds, without, set, .. } = arguments;
    if seeds.len() > 2 {
        return Err(Failure::Other("two runs have at most two seeds".into()));
    }
    let known = program.descriptions();
    let text = files::read_scenario(first, &known)?;
    let (scenario, _) = program.read(first, &text, set)?;
    let both = Variant {
        label: String::new(),
        scenario: first.clone(),
        text,
        seed: seeds.first().copied(),
        without: without.clone(),
        set: set.clone(),
    };
    let (mut one, mut other) = (both.clone(), both);
    other.seed = seeds.last().copied();
    if let Some(second) = second {
        // Standard input can be read once.
        if second != first {
            other.text = files::read_scenario(second, &known)?;
            program.read(second, &other.text, set)?;
        }
        other.scenario.clone_from(second);
        (one.label, other.label) = (first.clone(), second.clone());
    } else if let [one_seed, other_seed] = seeds[..] {
        (one.label, other.label) = (format!("seed {one_seed}"), format!("seed {other_seed}"));
    } else if let Some(off) = [without, &scenario.without].into_iter().find(|it| !it.is_empty()) {
        one.without.clear();
        let rest: Vec<&String> = scenario.without.iter().filter(|it| !off.contains(it)).collect();
        if rest.len() < scenario.without.len() {
            // The recorded violation is not expected with the patterns on.
            let others = format!("without={}", serde_json::json!(rest));
            one.set.extend([others, "expect=ok".to_owned()]);
        }
        let names = off.join(", ");
        (one.label, other.label) = (format!("with {names}"), format!("without {names}"));
    } else if !set.is_empty() {
        one.set.clear();
        (one.label, other.label) = ("as it is".into(), format!("with {}", set.join(", ")));
    } else if let [seed] = seeds[..] {
        one.seed = None;
        (one.label, other.label) = (format!("seed {}", scenario.seed), format!("seed {seed}"));
    } else {
        let message = format!(
            "nothing to compare {first} with; name another scenario, a pattern (--without NAME), a seed (--seed N) or a \
             change (--set PATH=VALUE)"
        );
        return Err(Failure::Other(message));
    }
    Ok([one, other])
}

/// Runs a variant with its trace.
fn perform(variant: &Variant, program: &Program<'_>) -> Result<(Scenario, RunReport), Failure> {
    let Variant { scenario: name, text, seed, without, set, .. } = variant;
    let scenario = Scenario::parse_with(&program.descriptions(), name, text, set)?;
    let system = program.system_of(&scenario);
    let options = RunOptions {
        seed: *seed,
        without: without.clone(),
        keep_trace: true,
        ..RunOptions::default()
    };
    let result = progress::watch(&scenario.name, scenario.length(), &options.progress, || {
        run_on(system, &scenario, &options)
    });
    let report = result.map_err(|error| Failure::Other(format!("cannot run {name}: {error}")))?;
    let seed = seed.unwrap_or(scenario.seed);
    let replay = format!("{} --seed {seed}", program.run_command(name, without, set));
    Ok((scenario, RunReport { replay, ..report }))
}
