//! The option `--export` of `run` and `replay`: the disks of a run as real folders, so that a bug can be seen without elara.

use std::path::Path;

use elara_base::primitives::time::Instant;
use elara_base::words::join_list;
use elara_crash::export::{check_destination, export};
use elara_run::disks_after_power_failure;
use elara_run::options::RunOptions;
use elara_run::report::RunReport;
use elara_run::systems::System;
use elara_scenario::Scenario;

use crate::terminal::Terminal;
use crate::{Failure, files};

fn cannot_export(folder: &Path, error: &std::io::Error) -> Failure {
    Failure::Other(format!("cannot export to {}: {error}", folder.display()))
}

/// Checks that a folder can take the disks, without changing anything.
pub fn check(folder: &Path) -> Result<(), Failure> {
    check_destination(folder).map_err(|error| cannot_export(folder, &error))?;
    if folder.exists() { Ok(()) } else { files::check_writable(folder) }
}

/// Repeats a run up to its first violation, and writes a subfolder for each node that has lost power by then.
pub fn write_disks(
    (system, scenario, options): (&dyn System, &Scenario, &RunOptions),
    run: &RunReport,
    folder: &Path,
    terminal: &Terminal,
) -> Result<(), Failure> {
    let violation = run.conclusive_violations().next().or(run.violations.first());
    let end = Instant::from_nanos(violation.map_or(run.virtual_ns, |it| it.at_ns));
    let Some(last) = run.overview.power_losses.iter().rfind(|it| it.at <= end) else {
        let when = if violation.is_some() { "before the violation" } else { "in this run" };
        terminal.notice(&format!("nothing was exported: no node has lost power {when}"));
        return Ok(());
    };
    let options = RunOptions { keep_trace: false, ..options.clone() };
    let disks = disks_after_power_failure(system, scenario, &options, last.at)
        .map_err(|error| Failure::cannot_run(&scenario.name, &error))?;
    files::create_folder(folder)?;
    let mut written = Vec::new();
    for (node, mut disk) in disks {
        let to = folder.join(scenario.cluster.name(node));
        let exported = export(&mut disk, None, &to).map_err(|error| cannot_export(&to, &error))?;
        exported.notices().iter().for_each(|notice| terminal.notice(notice));
        written.push(to.display().to_string());
    }
    terminal.notice(&format!("exported what the power failure has left to {}", join_list(written)));
    Ok(())
}
