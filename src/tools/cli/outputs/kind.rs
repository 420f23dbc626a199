//! The kinds of output files. An output replaces only an earlier output of its own kind.

use std::path::Path;

use crate::files::Destination;
use crate::outputs::checksum::Syntax;
use crate::run::has_extension;
use crate::shrink::ShrinkArguments;

/// The content type of an output file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Kind {
    Page,
    PageData,
    Results,
    Table,
    Picture,
    Trace,
    Packets,
    History,
    Log,
    ManPage,
    /// The file of `shrink`, with the words for its input. A record of another input may be the
    /// only trace of another bug, so that is another kind.
    Record(String),
    /// The file of `--drawn`.
    Scenario,
}

impl Kind {
    /// The kind of the file of `--report`.
    pub fn page(path: &Path) -> Self {
        if has_extension(path, "json") { Self::PageData } else { Self::Page }
    }

    /// The kind of the file `out` of this `shrink`. Its seed does not count, so that another one
    /// can be tried.
    pub fn record(arguments: &ShrinkArguments, out: &Path) -> Self {
        let input = Path::new(&arguments.file);
        let mut name = input.file_name().unwrap_or_default().to_string_lossy().into_owned();

        // The records of a sweep have their seeds in their names. Beside the output, such a name
        // may come from `-o *.json`, so there it counts.
        let folder = |path| Some(Destination::file(path)?.parent()?.to_owned());
        if folder(input) != folder(out)
            && let Some((scenario, rest)) = name.rsplit_once("-seed-")
        {
            let rest = rest.trim_start_matches(|letter: char| letter.is_ascii_digit());
            name = format!("{scenario}-seed-*{rest}");
        }

        let mut off = arguments.changes.without.clone();
        off.sort();
        if off.is_empty() {
            return Self::Record(name);
        }
        Self::Record(format!("{name} without {}", off.join(", ")))
    }

    /// The name in checksums. If it changes, the files of earlier releases are no longer replaced.
    pub fn name(&self) -> String {
        match self {
            Self::Page => "page",
            Self::PageData => "page-data",
            Self::Results => "results",
            Self::Table => "table",
            Self::Picture => "picture",
            Self::Trace => "trace",
            Self::Packets => "packets",
            Self::History => "history",
            Self::Log => "log",
            Self::ManPage => "man-page",
            Self::Record(input) => return format!("record of {input}"),
            Self::Scenario => "scenario",
        }
        .to_owned()
    }

    /// Completes "the file is not ...".
    pub fn noun(&self) -> String {
        match self {
            Self::Page => "a page",
            Self::PageData => "the data of a page",
            Self::Results => "the result of a sweep or a crash test",
            Self::Table => "a table of metrics",
            Self::Picture => "a picture",
            Self::Trace => "a trace",
            Self::Packets => "a packet capture",
            Self::History => "a history",
            Self::Log => "a log",
            Self::ManPage => "a man page",
            Self::Record(input) => return format!("shrunk from {input}"),
            Self::Scenario => "a drawn scenario",
        }
        .to_owned()
    }

    /// Where a file of this kind has its checksum.
    pub fn syntax(&self, path: &Path) -> Syntax {
        match self {
            Self::Page | Self::Picture => Syntax::Markup,
            Self::History if has_extension(path, "edn") => Syntax::Edn,
            Self::PageData | Self::Results | Self::Trace | Self::History => Syntax::Json,
            Self::Record(_) | Self::Scenario => Syntax::Scenario,
            Self::Table => Syntax::Csv,
            Self::Log => Syntax::Log,
            Self::ManPage => Syntax::Roff,
            Self::Packets => unreachable!("a capture has its checksum in its header"),
        }
    }
}
