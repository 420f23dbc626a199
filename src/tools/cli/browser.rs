//! `--open`: shows a page in the browser.

use std::ffi::OsStr;
use std::path::Path;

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
    // It is detached, because some openers last as long as the browser, which Ctrl-C must not end.
    #[cfg(not(target_family = "wasm"))]
    let opened = open::that_detached(page);
    #[cfg(target_family = "wasm")]
    let opened = Err::<(), _>("there is none");

    if let Err(reason) = opened {
        let page = page.display();
        terminal
            .notice(&format!("cannot open a browser ({reason}); open this page yourself: {page}"));
    }
}
