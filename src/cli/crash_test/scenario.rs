//! `elara crash-test SCENARIO`. Each mistake is written to a record, which `replay` and `shrink`
//! take like any other.

use std::path::Path;

use elara_base::command_line::quoted;
use elara_crash_test::report::CrashReport;
use elara_crash_test::search::CrashOptions;
use elara_explore::diagnosis::crash_points::{ScenarioCrashReport, crash_test_scenario};
use elara_report::crash_test::CrashAdvice;

use crate::arguments::crash_test::{CrashScenarioArguments, CrashTestArguments};
use crate::program::Program;
use crate::{Failure, interrupt};

/// Tests the scenario with this name, and writes the records of its mistakes into the current
/// folder.
pub fn test(
    name: &str,
    arguments: &CrashTestArguments,
    options: &CrashOptions<'_>,
    program: &Program<'_>,
) -> Result<(CrashReport, CrashAdvice), Failure> {
    let CrashScenarioArguments { until, without, set, .. } = &arguments.of_scenario;
    let (mut scenario, system) = program.load_scenario(name, set)?;
    scenario.seed = arguments.seed.unwrap_or(scenario.seed);
    scenario.without = scenario.without_also(without);
    let options = CrashOptions {
        file_system: arguments.file_system.unwrap_or(scenario.disk.file_system),
        tears_sectors: options.tears_sectors || !scenario.disk.tearing.is_never(),
        ..*options
    };
    interrupt::catch_interrupts();
    let ScenarioCrashReport { mut report, records } =
        crash_test_scenario(system, &scenario, *until, &options)
            .map_err(|error| Failure::Other(format!("cannot test {name}: {error}")))?;
    let flags = [
        arguments.seed.map(|seed| format!(" --seed {seed}")),
        until.map(|until| format!(" --until {}ms", until.as_millis())),
        arguments.file_system.map(|it| format!(" --file-system {}", it.name())),
        arguments.torn_sectors.then(|| " --torn-sectors".to_owned()),
    ];
    let subject: String = [quoted(name)].into_iter().chain(flags.into_iter().flatten()).collect();
    let mut next = None;
    for (group, (file, mut record)) in report.groups.iter_mut().zip(records) {
        if let Some(failure) = &mut record.failure {
            failure.command = program.command_for("crash-test", &subject, without, set);
        }
        // The result of a long test is worth more than its records, so a problem here is only a
        // notice.
        if let Err(problem) = program.write_scenario(Path::new(&file), &record) {
            program.terminal.print_failure(&problem, program.name);
        }
        group.replay = program.replay_command(&file);
        next.get_or_insert_with(|| program.command_for("shrink", &quoted(&file), &[], &[]));
    }
    Ok((report, CrashAdvice { native: None, next }))
}
