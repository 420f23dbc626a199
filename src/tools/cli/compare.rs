//! `elara compare`: shows where two runs diverge, and what happened in each of them.

use std::path::PathBuf;

use clap::Args;
use elara_explanation::{Explanation, side_by_side};
use elara_report::compare::{ComparedRun, Comparison, text};
use elara_report::page::{ComparePage, RunPage};
use elara_report::scene::Scene;
use elara_report::text::Detail;
use elara_report::{Exit, json, page};
use elara_run::options::RunOptions;
use elara_run::report::RunReport;
use elara_run::run_until;
use elara_run::systems::System;
use elara_scenario::ScenarioFile;

use crate::arguments::{OUTPUT, ScenarioChanges, TextOrJson, parse_seed};
use crate::browser::BrowserArguments;
use crate::program::Program;
use crate::run::{SceneOf, write_page};
use crate::terminal::Terminal;
use crate::trust::CommandSource;
use crate::{Failure, files, interrupt, progress};

const EXAMPLES: &str = "\
Examples:
  elara compare west-coast-partition --without majority-quorum   with the pattern and without it
  elara compare failure.json                 a recorded failure, with its patterns off and on
  elara compare my.json other.json           two scenarios
  elara compare my.json --seed 1 --seed 2    two seeds
  elara compare my.json --set network.loss=0.05 --report page.html
";

#[derive(Args, Debug, Default)]
#[command(before_help = EXAMPLES, after_help = "The two runs differ in one thing, the first in \
    this list that applies: a second scenario; a second --seed; --without; the patterns that a \
    recorded failure has switched off; --set; --seed. All other options apply to both runs.")]
pub struct CompareArguments {
    /// A scenario file, the name of a shipped scenario, or a recorded failure
    #[arg(value_name = "SCENARIO")]
    pub first: String,
    /// Another scenario to compare it with; default: the same one
    #[arg(value_name = "OTHER")]
    pub second: Option<String>,
    /// The seed: a number, or a git commit hash; given twice, one for each run
    #[arg(
        long = "seed",
        value_name = "N",
        value_parser = parse_seed,
        allow_negative_numbers = true
    )]
    pub seeds: Vec<u64>,
    #[command(flatten)]
    pub changes: ScenarioChanges,
    /// The output format
    #[arg(long, value_enum, default_value_t = TextOrJson::Text)]
    #[arg(help_heading = OUTPUT)]
    pub format: TextOrJson,
    /// Write a page that shows both runs, as one self-contained HTML file, or only its data if the
    /// name ends in .json
    #[arg(long, value_name = "FILE", help_heading = OUTPUT)]
    pub report: Option<PathBuf>,
    #[command(flatten)]
    pub browser: BrowserArguments,
    /// Print only the results, and where the runs diverge
    #[arg(short, long, help_heading = OUTPUT)]
    pub quiet: bool,
}

/// One of the two runs to make.
#[derive(Clone)]
struct Variant {
    /// The name of the run in the comparison.
    label: String,
    /// The name of the scenario, as the user gave it.
    name: String,
    /// The content of the file, which is read once, because it may be standard input.
    text: Vec<u8>,
    seed: Option<u64>,
    without: Vec<String>,
    set: Vec<String>,
}

/// Makes both runs, and shows where they diverge.
pub fn compare(arguments: &CompareArguments, program: &Program<'_>) -> Result<Exit, Failure> {
    if arguments.seeds.len() > 2 {
        return Err(Failure::Other("two runs have at most two seeds".into()));
    }

    let text = files::read_scenario(&arguments.first, &program.shipped)?;
    let pair = RunPair::run(select_variants(arguments, text, program)?, program)?;
    let comparison = pair.comparison();

    if let Some(path) = &arguments.report {
        pair.with_page(&comparison, Scene::of, |page| write_page(path, page))?;
    }
    let detail = if arguments.quiet { Detail::Quiet } else { Detail::Normal };
    Terminal::print(&match arguments.format {
        TextOrJson::Text => text::render(&comparison, program.terminal.style(detail)),
        TextOrJson::Json => json::render_comparison(&comparison),
    })?;
    Ok(Exit::AsExpected)
}

/// Makes both runs of a comparison for the playground, and returns the JSON that `--report` would
/// write. `text` is the scenario, `set` has its overrides, and `scene_of` builds the animations.
pub fn page_data(
    name: &str,
    text: &[u8],
    set: &[String],
    scene_of: SceneOf,
    program: &Program<'_>,
) -> Result<String, Failure> {
    let arguments = CompareArguments {
        first: name.to_owned(),
        changes: ScenarioChanges { without: Vec::new(), set: set.to_vec() },
        ..CompareArguments::default()
    };
    let pair = RunPair::run(select_variants(&arguments, text.to_vec(), program)?, program)?;
    Ok(pair.with_page(&pair.comparison(), scene_of, |content| page::data(content)))
}

/// The scenario of a variant, and the report of its run.
struct FinishedRun {
    file: ScenarioFile,
    report: RunReport,
}

/// Both finished runs of a comparison.
struct RunPair {
    variants: [Variant; 2],
    runs: [FinishedRun; 2],
    explanations: [Explanation; 2],
}

impl RunPair {
    fn run(variants: [Variant; 2], program: &Program<'_>) -> Result<Self, Failure> {
        let [first, second] = &variants;
        // Both are loaded first, so that neither runs unless the user trusts the commands of both.
        let (first_scenario, first_system) = load_variant(first, program)?;
        let (second_scenario, second_system) = load_variant(second, program)?;

        interrupt::catch_interrupts();
        let runs = [
            run_variant(first, first_scenario, first_system, program)?,
            run_variant(second, second_scenario, second_system, program)?,
        ];
        let explanations =
            side_by_side(runs.each_ref().map(|run| (&run.file.scenario, &run.report)));
        Ok(Self { variants, runs, explanations })
    }

    fn comparison(&self) -> Comparison<'_> {
        Comparison::of([0, 1].map(|side| ComparedRun {
            label: &self.variants[side].label,
            run: &self.runs[side].report,
            explanation: &self.explanations[side],
        }))
    }

    /// Passes the page of both runs to `use_page`. The page borrows its scenes, so it cannot be
    /// returned.
    fn with_page<T>(
        &self,
        compare: &Comparison<'_>,
        scene_of: SceneOf,
        use_page: impl Fn(&ComparePage<'_>) -> T,
    ) -> T {
        let runs = self.runs.each_ref().map(|run| &run.report);
        let scenes = [0, 1].map(|side| Scene {
            title: self.variants[side].label.clone(),
            // Both scenes get the state views of both runs.
            views: [&runs[0].overview.views[..], &runs[1].overview.views].concat(),
            ..scene_of(runs[side], Some(&self.explanations[side]))
        });

        let texts = self.runs.each_ref().map(|run| run.file.to_json());
        let page =
            |side: usize| RunPage { run: runs[side], scene: &scenes[side], scenario: &texts[side] };
        use_page(&ComparePage::of(compare, [page(0), page(1)]))
    }
}

/// Chooses the settings and the labels of the two runs to compare; `text` is the first scenario.
/// They differ in the first of these that is given: a second scenario, a second seed, patterns that
/// are off, `--set`, or a seed. All other options apply to both.
fn select_variants(
    arguments: &CompareArguments,
    text: Vec<u8>,
    program: &Program<'_>,
) -> Result<[Variant; 2], Failure> {
    let CompareArguments { first, second, seeds, changes, .. } = arguments;
    let ScenarioChanges { without, set } = changes;
    let scenario = program.parse_and_warn(first, &text, set)?.scenario;
    let mut one = Variant {
        label: String::new(),
        name: first.clone(),
        text,
        seed: seeds.first().copied(),
        without: without.clone(),
        set: set.clone(),
    };
    let mut other = Variant { seed: seeds.last().copied(), ..one.clone() };

    if let Some(second) = second {
        // Standard input can be read only once.
        if second != first {
            other.text = files::read_scenario(second, &program.shipped)?;
            program.parse_and_warn(second, &other.text, set)?;
        }
        other.name.clone_from(second);
        one.label.clone_from(first);
        other.label.clone_from(second);
    } else if let [one_seed, other_seed] = seeds[..] {
        one.label = format!("seed {one_seed}");
        other.label = format!("seed {other_seed}");
    } else if !without.is_empty() || !scenario.without.is_empty() {
        // `one` runs with the patterns `off` switched on again, and `other` runs without them.
        let off = if without.is_empty() { &scenario.without } else { without };
        one.without.clear();
        let still_off: Vec<&String> =
            scenario.without.iter().filter(|name| !off.contains(name)).collect();
        if still_off.len() < scenario.without.len() {
            // The file itself switches some of them off, so override its `without`. Its recorded
            // violation is not expected with the patterns on.
            let set_without = format!("without={}", serde_json::json!(still_off));
            one.set.extend([set_without, "expect=ok".to_owned()]);
        }
        let names = off.join(", ");
        one.label = format!("with {names}");
        other.label = format!("without {names}");
    } else if !set.is_empty() {
        one.set.clear();
        one.label = "as it is".into();
        other.label = format!("with {}", set.join(", "));
    } else if let [seed] = seeds[..] {
        one.seed = None;
        one.label = format!("seed {}", scenario.seed);
        other.label = format!("seed {seed}");
    } else {
        let message = format!(
            "nothing to compare {first} with; name another scenario, a pattern (--without NAME), a \
             seed (--seed N) or a change (--set PATH=VALUE)"
        );
        return Err(Failure::Other(message));
    }
    Ok([one, other])
}

/// Parses the scenario of one of the two runs, and finds its system. Fails if the user does not
/// trust the scenario's shell commands.
fn load_variant<'a>(
    variant: &Variant,
    program: &Program<'a>,
) -> Result<(ScenarioFile, &'a dyn System), Failure> {
    let Variant { name, text, set, .. } = variant;
    let file = program.parse_quietly(name, text, set)?;
    let system = program.admit(name, &file.scenario, CommandSource::File { text, set })?;
    Ok((file, system))
}

/// Makes one of the two runs to compare, and records its events and the command that repeats it.
fn run_variant(
    variant: &Variant,
    file: ScenarioFile,
    system: &dyn System,
    program: &Program<'_>,
) -> Result<FinishedRun, Failure> {
    let Variant { name, seed, without, set, .. } = variant;
    let options = RunOptions {
        seed: *seed,
        without: without.clone(),
        keep_trace: true,
        ..RunOptions::of_file(&file).explained()
    };
    let scenario = &file.scenario;
    let result = progress::with_bar(&scenario.name, scenario.duration, &options.progress, || {
        run_until(system, scenario, &options, &interrupt::is_interrupted)
    });
    let report = result.map_err(|error| Failure::cannot_run(name, &error))?;

    // A partial run would differ from the other one only because it is shorter.
    if let Some(stop) = &report.stopped
        && report.is_partial()
    {
        return Err(Failure::Other(format!("cannot compare runs: {stop}")));
    }

    let seed = seed.unwrap_or(scenario.seed);
    let replay = format!("{} --seed {seed}", program.run_command(name, without, set));
    Ok(FinishedRun { file, report: RunReport { replay, ..report } })
}
