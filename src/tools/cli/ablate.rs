//! `elara ablate`: shows which violation each pattern prevents.
//!
//! A scenario's `ablations` lists its *paired runs*. Each names patterns to switch off, and is
//! compared with the runs that have every pattern on.

#![allow(clippy::disallowed_types, reason = "the duration is measured with the wall clock")]

pub mod pairs;

use std::cell::RefCell;
use std::path::Path;
use std::time::Instant as WallClock;

use clap::Args;
use elara_base::primitives::time::nanos;
use elara_checkers::When;
use elara_checkers::registry::PROGRESS;
use elara_explore::seeds::SEEDS_MAX;
use elara_report::Exit;
use elara_report::ablate::{AblationReport, AblationRow};
use elara_run::pool::Pool;
use elara_run::systems::System;
use elara_scenario::expectations::PairedRun;
use elara_scenario::{KnownName, Scenario, ScenarioFile, did_you_mean};

use crate::ablate::pairs::{AblateOptions, ablate as run_pairs};
use crate::arguments::sweep::parse_jobs;
use crate::arguments::{Format, OUTPUT, Verbosity};
use crate::program::Program;
use crate::progress::{RunOutcome, SweepBar};
use crate::registry::{EntryKind, ListEntry, entries};
use crate::terminal::Terminal;
use crate::trust::CommandSource;
use crate::{Failure, interrupt};

const EXAMPLES: &str = "\
Examples:
  elara ablate                               every pattern that a shipped scenario switches off
  elara ablate majority-quorum               one pattern, in every system that has it
  elara ablate west-coast-partition          the paired runs of one scenario
  elara ablate my.json                       ... of your own; if it has none, \
  the patterns that it needs
";

#[derive(Args, Debug)]
#[command(before_help = EXAMPLES)]
pub struct AblateArguments {
    /// Patterns, systems, shipped scenarios, or scenario files; default: all shipped scenarios
    #[arg(value_name = "NAME")]
    pub names: Vec<String>,
    /// Override a field of each scenario (repeatable), such as network.loss=0.05
    #[arg(long, value_name = "PATH=VALUE")]
    pub set: Vec<String>,
    /// How many seeds must be ok with every pattern on
    #[arg(long, value_name = "N", default_value_t = 20)]
    #[arg(value_parser = clap::value_parser!(u64).range(1..=SEEDS_MAX))]
    pub seeds: u64,
    /// How many runs in parallel; default: one for each core
    #[arg(short, long, value_name = "J", value_parser = parse_jobs)]
    pub jobs: Option<Pool>,
    /// The output format
    #[arg(long, value_enum, default_value_t = Format::Text)]
    #[arg(help_heading = OUTPUT)]
    pub format: Format,
    #[command(flatten)]
    pub verbosity: Verbosity,
}

/// A scenario, and the paired runs to make.
struct Job<'a> {
    /// The name that the user gave.
    name: String,
    system: &'a dyn System,
    file: ScenarioFile,
    /// Set if the scenario has no paired runs. Each pattern of the system is then switched off in
    /// turn, to find the needed ones.
    is_search: bool,
}

/// Runs `elara ablate`: runs scenarios with and without a pattern, such as `pre-vote`, and prints
/// the violation that each pattern prevents.
pub fn ablate(arguments: &AblateArguments, program: &Program<'_>) -> Result<Exit, Failure> {
    let jobs = select_jobs(&arguments.names, &arguments.set, program)?;

    interrupt::catch_interrupts();
    let start = WallClock::now();
    let mut report = run_jobs(&jobs, arguments, program)?;
    report.wall_ns = nanos(start.elapsed());

    let style = program.terminal.style(arguments.verbosity.detail());
    Terminal::print(&match arguments.format {
        Format::Text => elara_report::ablate::render(&report, style),
        Format::Json => elara_report::json::render_ablation(&report),
        Format::Junit => elara_report::junit::render_ablation(&report),
    })?;
    Ok(Exit::of_ablation(&report))
}

/// Runs each job's scenario with its patterns on and off. A job with `is_search` tries every
/// pattern of its system, and keeps only those that prevent a violation.
fn run_jobs(
    jobs: &[Job<'_>],
    arguments: &AblateArguments,
    program: &Program<'_>,
) -> Result<AblationReport, Failure> {
    let seeds = arguments.seeds;
    let runs = jobs.iter().map(|job| seeds + job.file.annotations.ablations.len() as u64).sum();
    let bar = RefCell::new(SweepBar::new("ablate", None));

    let mut rows = Vec::new();
    for job in jobs {
        let options = AblateOptions {
            seeds,
            pool: arguments.jobs.unwrap_or_default(),
            command: program.run_command(&job.name, &[], &arguments.set),
            stop: &interrupt::is_interrupted,
            // Violations are expected here, so the bar counts no run as failed.
            ended: &|| bar.borrow_mut().record_run(runs, RunOutcome::Passed),
        };
        let mut job_rows = run_pairs(job.system, &job.file, &options)
            .map_err(|error| Failure::cannot_run(&job.name, &error))?;

        if job.is_search {
            // A pattern is needed if the search has found a violation without it.
            let is_needed = |row: &AblationRow| row.off_result.is_some();
            let unneeded: Vec<&str> =
                job_rows.iter().filter(|row| !is_needed(row)).map(|row| &*row.pattern).collect();
            if !unneeded.is_empty() {
                let names = unneeded.join(", ");
                let notice =
                    format!("{}: found no violation that these prevent: {names}", job.name);
                program.terminal.notice(&notice);
            }
            job_rows.retain(is_needed);
        }
        rows.extend(job_rows);
    }
    bar.borrow().clear();

    // List the rows in the order of elara's patterns, and those of other patterns last.
    let patterns = program.shipped.patterns();
    let position = |name: &str| patterns.iter().position(|pattern| pattern.name == name);
    rows.sort_by_key(|row| position(&row.pattern).unwrap_or(patterns.len()));

    let interrupted = interrupt::is_interrupted();
    Ok(AblationReport {
        elara: env!("CARGO_PKG_VERSION").to_owned(),
        as_expected: !interrupted && rows.iter().all(|row| row.as_expected),
        rows,
        interrupted,
        wall_ns: 0,
    })
}

/// The scenarios for these names of files, patterns, systems or shipped scenarios; without any
/// name, all shipped ones. `set` has the `--set` options, which apply to each.
fn select_jobs<'a>(
    names: &[String],
    set: &[String],
    program: &Program<'a>,
) -> Result<Vec<Job<'a>>, Failure> {
    let (files, names): (Vec<&String>, Vec<&String>) =
        names.iter().partition(|name| Path::new(name).is_file());
    let mut jobs = Vec::new();
    if files.is_empty() || !names.is_empty() {
        jobs = shipped_jobs(&names, set, program)?;
    }

    for name in files {
        let (mut file, system) = program.load_scenario(name, set)?;
        let is_search = file.annotations.ablations.is_empty();
        if is_search {
            file.annotations.ablations = paired_runs(system, &file.scenario);
            // The baseline runs must have every pattern on.
            file.scenario.without.clear();
        }
        if file.annotations.ablations.is_empty() {
            let name = file.scenario.system.name();
            return Err(Failure::Other(format!("{name} has no pattern that can be switched off")));
        }
        jobs.push(Job { name: name.clone(), system, file, is_search });
    }

    jobs.retain(|job| !job.file.annotations.ablations.is_empty());
    Ok(jobs)
}

/// A paired run for each pattern or safeguard that the system can switch off.
pub fn paired_runs(system: &dyn System, scenario: &Scenario) -> Vec<PairedRun> {
    // A user's safeguard names no checker, so any of the cluster may notice that it is off.
    let of_workload = scenario.levels().into_iter().map(|level| level.property);
    let properties = system.properties().into_iter().chain(of_workload).chain([PROGRESS]);
    let checked = properties.filter(|property| property.when != When::Sometimes);
    let promised = system.description().promised().iter().copied();
    let mut all: Vec<&str> = checked.map(|property| property.name).chain(promised).collect();
    all.sort_unstable();
    all.dedup();

    let mut pairs = Vec::new();
    for pattern in &system.description().ablations {
        let checkers = if pattern.violates.is_empty() { &all[..] } else { pattern.violates };
        pairs.push(PairedRun::for_pattern(pattern.name, checkers));
    }
    pairs
}

/// The shipped scenarios, each with only those `ablations` (runs with patterns off) that a name
/// selects by their scenario, system or pattern. Without any name, all are selected.
fn shipped_jobs<'a>(
    names: &[&String],
    set: &[String],
    program: &Program<'a>,
) -> Result<Vec<Job<'a>>, Failure> {
    let scenarios = program.shipped.scenarios();
    if names.is_empty() && scenarios.is_empty() {
        return Err(Failure::Other("name scenario files that have `ablations`".into()));
    }

    let mut unmatched = names.to_vec();
    let mut jobs = Vec::new();
    for (shipped, mut file) in scenarios {
        let system = file.scenario.system.name();
        let mut is_wanted = |pair: &PairedRun| {
            let matches = |name: &&String| {
                **name == shipped || name.as_str() == system || pair.off.contains(name)
            };
            unmatched.retain(|name| !matches(name));
            names.is_empty() || names.iter().any(matches)
        };
        file.annotations.ablations.retain(&mut is_wanted);
        // Loading the scenario again with `--set` restores all its paired runs, so filter again.
        if !set.is_empty() && !file.annotations.ablations.is_empty() {
            (file, _) = program.load_scenario(&shipped, set)?;
            file.annotations.ablations.retain(is_wanted);
        }

        // Look up the scenario's system. Shipped commands need no confirmation.
        let system = program.admit(&shipped, &file.scenario, CommandSource::Trusted)?;
        jobs.push(Job { name: shipped, system, file, is_search: false });
    }

    match unmatched.first() {
        Some(name) => Err(Failure::Other(unknown_name_message(name, program))),
        None => Ok(jobs),
    }
}

/// The error for a name that selects no paired run: either it has none, or the name is unknown.
fn unknown_name_message(name: &str, program: &Program<'_>) -> String {
    let entries = entries(program);
    let accepted_kinds = [EntryKind::Patterns, EntryKind::Systems, EntryKind::Scenarios];
    let known = entries.iter().filter(|entry| accepted_kinds.contains(&entry.kind));
    let known: Vec<KnownName<'_>> = known.map(ListEntry::known_name).collect();
    if known.iter().any(|entry| entry.name == name) {
        return format!("no shipped scenario has a paired run of `{name}`");
    }

    let missing = format!("there is no file, pattern, system or shipped scenario `{name}`");
    let hint = did_you_mean(name, known);
    format!("{missing}; {}", hint.unwrap_or_else(|| "`elara list` shows every name".into()))
}
