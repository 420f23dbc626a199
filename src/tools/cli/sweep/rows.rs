//! The rows of all runs, and the documents that have them.
//!
//! A sweep may have millions of runs, so their rows wait in a temporary file, one JSON line each.

use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, Read, Seek, SeekFrom, Write};
use std::ops::Range;

use elara_base::primitives::sorted::SortedMap;
use elara_explore::summary::SweepReport;
use elara_explore::sweep::SweepOptions;
use elara_report::rows::{CsvColumns, row};
use elara_run::report::RunReport;
use serde::ser::{Error, SerializeSeq};
use serde::{Serialize, Serializer};
use serde_json::Value;
use serde_json::value::RawValue;

use crate::{Failure, files};

/// The rows of some sweeps.
pub struct RowFile {
    file: File,
    /// The byte range of each finished sweep.
    sweeps: Vec<Range<u64>>,
    length: u64,
    /// The rows of remembered seeds, which run first and so out of order.
    held_back: SortedMap<u64, Value>,
    /// The first failure to write. It is reported when the rows are read.
    written: io::Result<()>,
}

impl RowFile {
    /// Creates the temporary file and unlinks it at once, so that it vanishes with the process.
    pub fn create() -> Result<Self, Failure> {
        let path = std::env::temp_dir().join(format!("elara-rows-{}", std::process::id()));
        let file = File::create_new(&path).and_then(|file| fs::remove_file(&path).map(|()| file));
        let file = file.map_err(|error| {
            Failure::Other(format!(
                "{}; set TMPDIR to another folder",
                files::cannot_write(&path, &error)
            ))
        })?;
        Ok(Self {
            file,
            sweeps: Vec::new(),
            length: 0,
            held_back: SortedMap::new(),
            written: Ok(()),
        })
    }

    /// Adds the row of a run, in the order of the seeds. Seeds that are remembered from earlier
    /// failures run first, so their rows wait for their turn, or are dropped if they are outside
    /// the sweep's range.
    pub fn add_run(&mut self, run: &RunReport, options: &SweepOptions) {
        if !options.remembered.contains(&run.seed) {
            self.push_held_back(run.seed);
            self.push(&row(run));
        } else if options.seeds.contains(run.seed) {
            self.held_back.insert(run.seed, row(run));
        }
    }

    /// Appends the held-back rows of all seeds up to `last_seed`.
    fn push_held_back(&mut self, last_seed: u64) {
        while let Some((_, row)) = self.held_back.pop_first_if(|seed| *seed <= last_seed) {
            self.push(&row);
        }
    }

    /// Appends a row to the current sweep.
    pub fn push(&mut self, row: &Value) {
        if self.written.is_ok() {
            let line = format!("{row}\n");
            self.written = self.file.write_all(line.as_bytes());
            self.length += line.len() as u64;
        }
    }

    /// Appends all rows that are still held back, and records which bytes belong to this sweep.
    pub fn end_sweep(&mut self) {
        self.push_held_back(u64::MAX);
        let start = self.sweeps.last().map_or(0, |previous| previous.end);
        self.sweeps.push(start..self.length);
    }

    /// Reads back the rows of the sweep with this index. An earlier write error is reported here.
    fn lines(&self, sweep: usize) -> io::Result<impl Iterator<Item = io::Result<String>>> {
        if let Err(error) = &self.written {
            return Err(io::Error::other(format!(
                "the rows did not fit into the temporary folder: {error}"
            )));
        }

        let Range { start, end } = self.sweeps[sweep];
        let mut file = &self.file;
        file.seek(SeekFrom::Start(start))?;
        Ok(BufReader::new(file.take(end - start)).lines())
    }

    /// Writes one sweep as a JSON object, and several as a list of them.
    pub fn write_json<'a>(
        &'a self,
        reports: &'a [SweepReport],
        out: &mut dyn Write,
    ) -> io::Result<()> {
        let document = |(sweep, report): (_, &'a SweepReport)| Document {
            verdict: report.judgement().name(),
            report,
            rows: SweepRows { file: self, sweep },
        };
        match &reports.iter().enumerate().map(document).collect::<Vec<_>>()[..] {
            [one] => serde_json::to_writer_pretty(&mut *out, one),
            many => serde_json::to_writer_pretty(&mut *out, many),
        }?;
        writeln!(out)
    }

    pub fn write_csv(&self, reports: &[SweepReport], out: &mut dyn Write) -> io::Result<()> {
        let columns = CsvColumns::of(reports);
        out.write_all(columns.heading().as_bytes())?;
        for (index, report) in reports.iter().enumerate() {
            for line in self.lines(index)? {
                out.write_all(columns.line(report, &serde_json::from_str(&line?)?).as_bytes())?;
            }
        }
        Ok(())
    }
}

#[derive(Serialize)]
struct Document<'a> {
    #[serde(flatten)]
    report: &'a SweepReport,
    verdict: &'static str,
    rows: SweepRows<'a>,
}

struct SweepRows<'a> {
    file: &'a RowFile,
    sweep: usize,
}

impl Serialize for SweepRows<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut list = serializer.serialize_seq(None)?;
        for line in self.file.lines(self.sweep).map_err(S::Error::custom)? {
            // As a raw value, a row stays on one line.
            let row = RawValue::from_string(line.map_err(S::Error::custom)?);
            list.serialize_element(&row.map_err(S::Error::custom)?)?;
        }
        list.end()
    }
}
