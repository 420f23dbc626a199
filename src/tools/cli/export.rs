//! The option `--export` of `run` and `replay`: the disks of a run as real folders, so that a bug
//! can be seen without elara.

use std::path::Path;

use elara_base::words::join_list;
use elara_crash_test::export::{check_destination, export, has_files};
use elara_run::disks_of;
use elara_run::report::RunReport;
use elara_run::systems::System;
use elara_scenario::Scenario;

use crate::terminal::Terminal;
use crate::{Failure, files};

/// The subfolder for the files at the end of the run.
const AT_END_FOLDER: &str = "at-end";

fn cannot_export(folder: &Path, error: &std::io::Error) -> Failure {
    Failure::Other(format!("cannot export to {}: {error}", folder.display()))
}

/// Checks that a folder can take the disks, without changing anything.
pub fn check(folder: &Path) -> Result<(), Failure> {
    check_destination(folder).map_err(|error| cannot_export(folder, &error))?;
    if folder.exists() { Ok(()) } else { files::check_writable(folder) }
}

/// Repeats a run, and writes a subfolder for each node that lost power before the violation.
/// [`AT_END_FOLDER`] gets one for each node or client that wrote any files.
pub fn write_disks(
    system: &dyn System,
    scenario: &Scenario,
    run: &RunReport,
    folder: &Path,
    terminal: &Terminal,
) -> Result<(), Failure> {
    let disks = disks_of(system, scenario, run)
        .map_err(|error| Failure::cannot_run(&scenario.name, &error))?;
    let mut at_end = disks.at_end;
    at_end.retain(|_, disk| has_files(disk));
    if disks.after_power_failure.is_empty() && at_end.is_empty() {
        terminal.notice("nothing was exported: no node has any files");
    }

    for (disks, folder, what) in [
        (disks.after_power_failure, folder, "what the power failure has left"),
        (at_end, &folder.join(AT_END_FOLDER), "the files at the end of the run"),
    ] {
        let mut written = Vec::new();
        for (machine, mut disk) in disks {
            let to = folder.join(run.overview.endpoint_name(machine.into()));
            // Only a crash test has a real folder whose untouched files must be copied too.
            let exported =
                export(&mut disk, None, &to).map_err(|error| cannot_export(&to, &error))?;
            for notice in &exported.notices() {
                terminal.notice(notice);
            }
            written.push(to.display().to_string());
        }
        if !written.is_empty() {
            terminal.notice(&format!("exported {what} to {}", join_list(written)));
        }
    }
    Ok(())
}
