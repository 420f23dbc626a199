//! Checks the files of a command before it begins its work, and writes its outputs.
//!
//! An output never replaces an input, another output, a file of another [`Kind`], or one that has
//! been edited since elara wrote it. So a pattern that the shell expands, as in `--out *.json`,
//! costs no scenario, and the same command can still be repeated. [`Files::of`] lists the files of
//! all commands, so a new option belongs there.

mod capture;
mod checksum;
mod kind;
mod writing;

use std::path::{Path, PathBuf, is_separator};

use elara_crash_test::search::printed_path;
use elara_report::logs::MERGED;

use crate::arguments::sweep::{MetricsOutput, SweepOutput};
use crate::arguments::{Command, OutputArguments, TraceFile, TraceFormat};
use crate::files::{self, Destination};
pub use crate::outputs::capture::CaptureFile;
pub use crate::outputs::checksum::KEY as CHECKSUM_KEY;
pub use crate::outputs::kind::Kind;
pub use crate::outputs::writing::{check_replaced, stream, write};
use crate::run::has_extension;
use crate::seed_file::SeedFile;
use crate::{Failure, export};

/// Checks that a command can write all its outputs, and that no data is lost if it does.
pub fn check(command: &Command) -> Result<(), Failure> {
    let Files { inputs, outputs, folders } = Files::of(command);

    // The files that are in use, each with the words for its use.
    let mut used: Vec<(PathBuf, String)> = Vec::new();
    for input in inputs {
        used.extend(Destination::file(&input).map(|file| (file, "an input".to_owned())));
    }
    for (stream, name) in [("/dev/stdout", "standard output"), ("/dev/stderr", "standard error")] {
        let redirected = Path::new(stream).canonicalize().ok();
        used.extend(redirected.map(|file| (file, name.to_owned())));
    }
    for (option, folder) in &folders {
        used.extend(Destination::file(folder).map(|file| (file, format!("written by {option}"))));
    }
    let logs = folders.iter().find(|(option, _)| *option == LOGS);
    let logs = logs.and_then(|(_, folder)| Destination::file(folder));

    for Output { option, path, kind } in outputs {
        if path.to_string_lossy().ends_with(is_separator) {
            let path = path.display();
            return Err(Failure::Other(format!("{option} {path}: name a file, not a folder")));
        }
        files::check_writable(path)?;
        // Any number of outputs can be appended to a stream.
        let Some(file) = Destination::file(path) else { continue };

        let conflict = |usage: &str| {
            let path = path.display();
            Failure::Other(format!("{option} {path}: this is also {usage}; choose another name"))
        };
        if let Some((_, usage)) = used.iter().find(|(other, _)| *other == file) {
            return Err(conflict(usage));
        }
        let is_named_like_log = file.ends_with(MERGED) || has_extension(&file, "log");
        if is_named_like_log && file.parent() == logs.as_deref() {
            return Err(conflict("the name of a log in the folder of --logs"));
        }

        check_replaced(option, path, &kind)?;
        used.push((file, format!("written by {option}")));
    }

    match command {
        Command::Run(run) => check_folders(&run.output),
        Command::Replay(replay) => check_folders(&replay.output),
        // Its record goes to the current folder.
        Command::Shrink(shrink) if shrink.out.is_none() => files::check_folder(Path::new(".")),
        _ => Ok(()),
    }
}

fn check_folders(output: &OutputArguments) -> Result<(), Failure> {
    output.export.as_deref().map_or(Ok(()), export::check)?;
    output.logs.as_deref().map_or(Ok(()), files::check_folder)
}

/// Checks that the logs with these file names replace only earlier logs. The names depend on the
/// scenario, so [`check`] does not know them.
pub fn check_logs(folder: &Path, names: impl Iterator<Item = String>) -> Result<(), Failure> {
    let mut paths = names.map(|name| folder.join(name));
    paths.try_for_each(|path| check_replaced(LOGS, &path, &Kind::Log))
}

const LOGS: &str = "--logs";

/// The files that a command line names.
#[derive(Default)]
struct Files<'a> {
    inputs: Vec<PathBuf>,
    outputs: Vec<Output<'a>>,
    /// The other paths that are written, each with its option.
    folders: Vec<(&'static str, PathBuf)>,
}

struct Output<'a> {
    option: &'static str,
    path: &'a Path,
    kind: Kind,
}

impl<'a> Files<'a> {
    #[deny(clippy::wildcard_enum_match_arm)]
    fn of(command: &'a Command) -> Self {
        let mut files = Self::default();
        match command {
            Command::Run(run) => {
                files.read(&run.scenarios);
                files.write_run(&run.output);
                files.write("--drawn", run.drawn.as_deref(), Kind::Scenario);
            }
            Command::Replay(replay) => {
                files.read(&replay.files);
                files.write_run(&replay.output);
            }
            Command::Sweep(sweep) => {
                files.read(&sweep.scenarios);
                let seed_files = sweep.scenarios.iter().filter_map(|name| SeedFile::beside(name));
                files.inputs.extend(seed_files.map(SeedFile::into_path));
                files.write_results(&sweep.output);
                files.write_metrics(&sweep.metrics);
                files.folders.extend(sweep.keep.clone().map(|folder| ("--keep", folder)));
            }
            Command::CrashTest(test) => {
                files.read(test.of_scenario.scenario.as_slice());
                files.write_results(&test.output);
                if let Some(folder) = &test.export {
                    // This removes a trailing slash.
                    let folder: PathBuf = folder.components().collect();
                    files.folders.push(("--export", printed_path(&folder)));
                    files.folders.push(("--export", folder));
                }
            }
            Command::Merge(merge) => {
                files.inputs.clone_from(&merge.files);
                files.write_results(&merge.output);
                files.write_metrics(&merge.metrics);
            }
            Command::Shrink(shrink) => {
                files.read([&shrink.file]);
                if let Some(out) = &shrink.out {
                    files.write("--out", Some(out), Kind::record(shrink, out));
                }
                files.write_page(shrink.report.as_deref());
            }
            Command::Compare(compare) => {
                files.read([&compare.first].into_iter().chain(&compare.second));
                files.write_page(compare.report.as_deref());
            }
            Command::Check(check) => {
                files.read(&check.histories);
                files.write_page(check.report.as_deref());
            }
            // `new` refuses any name that exists, and `man` checks its pages itself.
            Command::New(_)
            | Command::Man { .. }
            | Command::Playground(_)
            | Command::Ablate(_)
            | Command::List(_)
            | Command::Explain(_)
            | Command::Schema
            | Command::Completions(_) => {}
        }
        files
    }

    /// Adds the inputs that are files. Other names are those of shipped scenarios, or errors.
    fn read<'n>(&mut self, names: impl IntoIterator<Item = &'n String>) {
        for name in names {
            let name = if name == files::STANDARD_INPUT { "/dev/stdin" } else { name };
            self.inputs.extend(Path::new(name).canonicalize());
        }
    }

    fn write(&mut self, option: &'static str, path: Option<&'a Path>, kind: Kind) {
        self.outputs.extend(path.map(|path| Output { option, path, kind }));
    }

    fn write_page(&mut self, path: Option<&'a Path>) {
        if let Some(page) = path {
            self.write("--report", path, Kind::page(page));
        }
    }

    fn write_run(&mut self, output: &'a OutputArguments) {
        if let Some(TraceFile { path, format }) = &output.trace {
            let kind = match format {
                TraceFormat::Events(_) => Kind::Trace,
                TraceFormat::Packets => Kind::Packets,
            };
            self.write("--trace", Some(path), kind);
        }
        self.write("--history", output.history.as_deref(), Kind::History);
        self.write("--diagram", output.diagram.as_deref(), Kind::Picture);
        self.write("--plot", output.plot.as_deref(), Kind::Picture);
        self.write_page(output.report.as_deref());
        self.folders.extend(output.export.clone().map(|folder| ("--export", folder)));
        self.folders.extend(output.logs.clone().map(|folder| (LOGS, folder)));
    }

    fn write_results(&mut self, output: &'a SweepOutput) {
        self.write("--out", output.out.as_deref(), Kind::Results);
        self.write_page(output.report.as_deref());
    }

    fn write_metrics(&mut self, metrics: &'a MetricsOutput) {
        self.write("--csv", metrics.csv.as_deref(), Kind::Table);
        self.write("--plot", metrics.plot.as_deref(), Kind::Picture);
    }
}
