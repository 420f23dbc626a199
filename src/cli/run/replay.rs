//! `elara replay`: a run like any other, which must also be the one that it repeats.

use elara_base::book::lesson::Lesson;
use elara_base::command_line::quoted;
use elara_report::Exit;
use elara_run::inputs::changed_inputs;
use elara_run::repeat::Repetition;
use elara_scenario::Scenario;

use crate::arguments::ReplayArguments;
use crate::arguments::program::LogArguments;
use crate::next::ScenarioSource;
use crate::program::Program;
use crate::run::{
    Job, check_writable, print_document, repeat_job, run_and_report, run_options, traced_options,
    whole,
};
use crate::{Failure, debugging, interrupt, other_program};

/// Replays a recorded failure or a seed, and checks that it is the same run.
pub fn replay(arguments: &ReplayArguments, program: &Program<'_>) -> Result<Exit, Failure> {
    check_writable(&arguments.output, None)?;
    let job = replay_job(arguments, program)?;
    if let Some((node, time)) = &arguments.debug {
        let run = (&job.scenario, job.system);
        return debugging::stop_for_debugger(node, *time, run, &program.terminal);
    }
    interrupt::catch_interrupts();
    let (explained, exit) =
        run_and_report(&job, &arguments.output, LogArguments::default(), program)?;
    print_document(std::slice::from_ref(&explained), &arguments.output)?;
    let ((mut report, _), exit) = (explained, exit?);
    if report.is_partial() {
        return Ok(exit.more_severe(Exit::Unknown));
    }
    let is_recorded = job.scenario.failure.as_ref().is_some_and(|it| it.digest == report.digest);
    if let Some(changes) = changed_inputs(&report).filter(|_| is_recorded) {
        program.terminal.notice(&format!("this is the recorded run, although {changes}"));
    }
    if let Some(binary) = &arguments.on {
        let (Repetition::Same(run) | Repetition::CutShort(run)) =
            repeat_job(&job, &mut report, &traced_options(&job))?
        else {
            return Err(Failure::NotDeterministic(report.difference_notice().unwrap_or_default()));
        };
        let difference = other_program::describe_difference(binary, &job.scenario, &whole(run)?)
            .map_err(Failure::Other)?;
        program.terminal.notice(&difference);
    }
    Ok(exit)
}

fn replay_job<'a>(
    arguments: &'a ReplayArguments,
    program: &Program<'a>,
) -> Result<Job<'a>, Failure> {
    let ReplayArguments { file: name, without, set, output, .. } = arguments;
    let (mut scenario, system) = program.load_scenario(name, set)?;
    let seed = arguments.seed.unwrap_or(scenario.seed);
    let off = scenario.without_also(without);
    if seed != scenario.seed || off != scenario.without {
        scenario = Scenario { seed, without: off, failure: None, ..scenario };
        scenario.lesson.iter_mut().for_each(Lesson::drop_captions);
    }
    let command = program.command_for("replay", &quoted(name), without, set);
    let (origin, command) = match (&scenario.failure, arguments.seed) {
        (Some(_), _) => (ScenarioSource::Record(name), program.replay_command(name)),
        (None, Some(_)) => {
            (ScenarioSource::Scenario { name, without, set }, format!("{command} --seed {seed}"))
        }
        (None, None) => {
            return Err(Failure::Other(format!(
                "{name} is not a recorded failure; name the seed, as in `{command} --seed {seed}`"
            )));
        }
    };
    let check_determinism = output.check_determinism;
    let options = run_options(output);
    Ok(Job {
        name: name.clone(),
        system,
        scenario,
        options,
        command,
        origin,
        check_determinism,
        is_replay: true,
    })
}
