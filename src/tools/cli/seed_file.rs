//! The failing seeds of a scenario file are saved beside it: those of `x.json` in `x.seeds.jsonl`.

mod format;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use elara_base::system::inputs::Fingerprint;
use elara_explore::summary::SweepReport;

use crate::seed_file::format::Remembered;
use crate::{Failure, files};

/// The maximal size of a file: about a million seeds.
const SIZE_MAX: u64 = 64 << 20;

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

    pub fn into_path(self) -> PathBuf {
        self.path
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

        let text = format::render(&all);
        if text.len() as u64 > SIZE_MAX {
            return Err(self.too_large());
        }
        files::write_atomically(&self.path, &text)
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

    fn too_large(&self) -> Failure {
        Failure::Other(format!(
            "{} is limited to {} MiB; remove seeds from it, or add --no-remember",
            self.path.display(),
            SIZE_MAX >> 20
        ))
    }

    fn read(&self) -> Result<Vec<Remembered>, Failure> {
        if !self.path.is_file() {
            return Ok(Vec::new());
        }
        let text = files::read_text(&self.path, SIZE_MAX)?.ok_or_else(|| self.too_large())?;

        let file = self.path.display();
        format::parse(&text).map_err(|(line, problem)| {
            let example = r#"{"seed": 7, "checker": "durability", "elara": "0.1.0"}"#;
            Failure::Other(format!("{file}:{line}: {problem}; write {example}, or remove the line"))
        })
    }
}
