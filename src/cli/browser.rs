//! `--open`: shows a page in the browser.

use std::ffi::OsStr;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::thread::sleep;
use std::time::Duration;

use clap::{Args, ValueEnum};

use crate::arguments::OUTPUT;
use crate::terminal::{Terminal, is_ci};

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Open {
    /// On a terminal, and not in CI.
    Auto,
    /// Always.
    Always,
}

/// The option `--open` of all commands that write a page.
#[derive(Args, Clone, Copy, Debug, Default)]
pub struct BrowserArguments {
    /// Open the page in the browser; in CI, or if the output is not a terminal, only with
    /// --open=always
    #[arg(long, value_enum, value_name = "WHEN", requires = "report")]
    #[arg(num_args = 0..=1, require_equals = true, default_missing_value = "auto")]
    #[arg(help_heading = OUTPUT)]
    pub open: Option<Open>,
}

/// The program that opens a file as a double click would, with its first arguments.
const OPENER: (&str, &[&str]) = if cfg!(target_os = "macos") {
    ("open", &[])
} else if cfg!(windows) {
    // The first argument of `start` in quotes is a title.
    ("cmd", &["/C", "start", ""])
} else {
    ("xdg-open", &[])
};

/// The opener is polled for an early failure, but not awaited: some openers run as long as the
/// browser.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
const POLLS_MAX: u32 = 40;

/// Opens a page that was written. If that fails, a notice names the file.
pub fn open(page: &Path, when: Open, terminal: &Terminal) {
    let path = page.canonicalize().unwrap_or_else(|_| page.to_owned());
    let path_text = path.display();
    if when == Open::Auto
        && let Some(reason) = reason_to_skip()
    {
        let hint = "use `--open=always` to open it anyway";
        return terminal.notice(&format!("{path_text} is not opened, because {reason}; {hint}"));
    }
    show(path.as_os_str(), terminal);
}

/// Opens an address that was printed, if a user is watching.
#[cfg(not(target_family = "wasm"))]
pub fn open_url(url: &str, terminal: &Terminal) {
    if reason_to_skip().is_none() {
        show(url.as_ref(), terminal);
    }
}

/// The reason to assume that no user is watching, so that no browser is opened; else `None`.
fn reason_to_skip() -> Option<&'static str> {
    if is_ci() {
        Some("this is CI")
    } else if Terminal::is_interactive() {
        None
    } else {
        Some("the output is not a terminal")
    }
}

fn show(page: &OsStr, terminal: &Terminal) {
    if let Err(reason) = spawn_opener(page) {
        let page = page.display();
        terminal
            .notice(&format!("cannot open a browser ({reason}); open this page yourself: {page}"));
    }
}

fn spawn_opener(page: &OsStr) -> Result<(), String> {
    let (opener, arguments) = OPENER;
    let mut command = Command::new(opener);
    command.args(arguments).arg(page);
    command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
    // Ctrl-C in this terminal must not end the browser.
    #[cfg(unix)]
    std::os::unix::process::CommandExt::process_group(&mut command, 0);

    let mut child = command.spawn().map_err(|error| format!("{opener}: {error}"))?;
    match early_failure(&mut child) {
        Some(status) => Err(format!("{opener}: {status}")),
        None => Ok(()),
    }
}

/// Waits briefly for the opener, and returns its error if it fails in that time.
fn early_failure(child: &mut Child) -> Option<String> {
    for _ in 0..POLLS_MAX {
        match child.try_wait() {
            Ok(Some(status)) => return (!status.success()).then(|| status.to_string()),
            Ok(None) => sleep(POLL_INTERVAL),
            Err(error) => return Some(error.to_string()),
        }
    }
    None
}
