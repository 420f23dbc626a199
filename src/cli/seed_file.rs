//! The failing seeds of a scenario file are saved beside it: those of `x.json` in `x.seeds.jsonl`.

mod format;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use elara_base::system::inputs::Fingerprint;
use elara_explore::summary::SweepReport;

use crate::seed_file::format::Remembered;
use crate::{Failure, files};

/// The file with the failing seeds of one scenario.
#[derive(Debug)]
pub struct SeedFile {
    path: PathBuf,
}

impl SeedFile {
    /// The file beside a scenario; `None` if the scenario is not a file.
    pub fn beside(scenario: &str) -> Option<Self> {
        let path = Path::new(scenario);
        path.is_file().then(|| Self { path: path.with_extension("seeds.jsonl") })
    }

    /// The seeds that have failed before, which a sweep runs first.
    pub fn seeds(&self) -> Result<BTreeSet<u64>, Failure> {
        Ok(self.read()?.iter().map(|line| line.seed).collect())
    }

    /// Adds the failing seeds of a sweep.
    pub fn add(&self, sweep: &SweepReport) -> Result<(), Failure> {
        // Another shard may have changed the file meanwhile.
        let saved = self.read()?;
        let all = format::with_failures(&saved, &sweep.failures, &sweep.fingerprint);
        if all == saved {
            return Ok(());
        }
        files::write_atomically(&self.path, &format::render(&all))
    }

    /// A notice if a saved seed failed with other installed programs or libraries than `current`
    /// describes. The same seed may then give another run.
    pub fn mismatch(&self, current: &Fingerprint) -> Option<String> {
        let names = self.read().ok()?.iter().find_map(|line| line.fingerprint.mismatch(current))?;
        Some(format!(
            "{} has seeds from a machine that differs in {names}, so they may pass here by luck; \
             a failure that `--keep` has recorded survives such changes",
            self.path.display()
        ))
    }

    fn read(&self) -> Result<Vec<Remembered>, Failure> {
        if !self.path.exists() {
            return Ok(Vec::new());
        }
        let file = self.path.display();
        format::parse(&files::read_text(&self.path)?).map_err(|(line, problem)| {
            let example = r#"{"seed": 7, "checker": "durability", "elara": "0.1.0"}"#;
            Failure::Other(format!("{file}:{line}: {problem}; write {example}, or remove the line"))
        })
    }
}
