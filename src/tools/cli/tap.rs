//! The output that is written while a run goes on: `--strace`, and `--trace` with a `.pcap` file.

use std::fmt;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Mutex;

use elara_base::node::tap::{Tap, TapInterest, Tapped};
use elara_base::primitives::time::Instant;
use elara_report::{logs, pcap};
use elara_run::machine_names;
use elara_run::systems::System;
use elara_scenario::{Scenario, name_hint};

use crate::arguments::{OutputArguments, TraceFile, TraceFormat};
use crate::files::cannot_write;
use crate::outputs::CaptureFile;
use crate::terminal::{Terminal, print_to_stderr};
use crate::{Failure, outputs};

/// The value of `--strace` without a node. No node has this name.
pub const ALL_NODES: &str = "*";

#[derive(Debug)]
pub struct LiveOutput {
    /// The machine whose system calls are printed, or [`ALL_NODES`].
    strace: Option<String>,
    capture: Option<Capture>,
}

impl LiveOutput {
    /// Checks that the scenario has real programs if their system calls or packets are asked for,
    /// and that its logs would replace no other files. Creates the `.pcap` file for the packets.
    pub fn open(
        output: &OutputArguments,
        scenario: &Scenario,
        system: &dyn System,
    ) -> Result<Self, Failure> {
        let require_programs = |what: &str| {
            if system.description().host.has_processes {
                return Ok(());
            }
            Err(Failure::Other(format!(
                "{} runs no real programs, so it has no {what}; \
                 `--trace trace.jsonl` writes its messages and disk operations",
                scenario.name
            )))
        };

        if let Some(name) = &output.strace {
            require_programs("system calls for `--strace`")?;
            check_machine_name(name, scenario)?;
        }

        if let Some(folder) = &output.logs {
            let names = machine_names(scenario).into_iter().map(|name| name + ".log");
            outputs::check_logs(folder, names.chain([logs::MERGED.to_owned()]))?;
        }

        let mut capture = None;
        if let Some(TraceFile { path, format: TraceFormat::Packets }) = &output.trace {
            require_programs("packets for a .pcap file")?;
            capture = Some(Capture::create(path)?);
        }
        Ok(Self { strace: output.strace.clone(), capture })
    }

    /// Completes the `.pcap` file, and prints a notice if it has no packets.
    pub fn finish(&self, terminal: &Terminal) -> Result<(), Failure> {
        let Some(Capture { path, file, written }) = &self.capture else { return Ok(()) };
        match &*written.lock().expect("a write does not panic") {
            Err(error) => return Err(cannot_write(path, error)),
            Ok(0) => terminal.notice(&format!(
                "{} has no packets, because no program has used TCP or UDP",
                path.display()
            )),
            Ok(_) => {}
        }
        file.lock().expect("a write does not panic").finish()
    }
}

impl Tap for LiveOutput {
    fn interest(&self) -> TapInterest {
        TapInterest { calls: self.strace.is_some(), frames: self.capture.is_some() }
    }

    fn take(&self, at: Instant, machine: &str, item: &Tapped) {
        match item {
            Tapped::Call(call) => {
                if self.strace.as_ref().is_some_and(|name| name == machine || name == ALL_NODES) {
                    print_to_stderr(&format!("{at} {machine} {call}\n"));
                }
            }
            Tapped::Frame(frame) => {
                if let Some(capture) = &self.capture {
                    capture.add(at, frame);
                }
            }
        }
    }
}

/// A `.pcap` file, and how far it is written.
struct Capture {
    path: PathBuf,
    file: Mutex<CaptureFile>,
    /// The number of frames, or the first error.
    written: Mutex<io::Result<u64>>,
}

impl fmt::Debug for Capture {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Capture").field("path", &self.path).finish_non_exhaustive()
    }
}

impl Capture {
    fn create(path: &Path) -> Result<Self, Failure> {
        let file = CaptureFile::open(path)?;
        Ok(Self { path: path.to_owned(), file: Mutex::new(file), written: Mutex::new(Ok(0)) })
    }

    /// Appends a packet to the `.pcap` file. The first error is kept for later, and ends the
    /// writing.
    fn add(&self, at: Instant, frame: &[u8]) {
        let mut written = self.written.lock().expect("a write does not panic");
        if let Ok(count) = *written {
            let mut file = self.file.lock().expect("a write does not panic");
            *written = file.append(&pcap::record(at, frame)).map(|()| count + 1);
        }
    }
}

/// Checks that the scenario has a machine of this name: a node, or with real servers also a client
/// or the administrator, which is the machine that runs set-up and maintenance commands.
pub fn check_machine_name(name: &str, scenario: &Scenario) -> Result<(), Failure> {
    let names = machine_names(scenario);
    if name == ALL_NODES || names.iter().any(|known| known == name) {
        return Ok(());
    }
    let hint = name_hint(name, names.iter().map(String::as_str));
    Err(Failure::Other(format!("there is no node `{name}`; {hint}")))
}
