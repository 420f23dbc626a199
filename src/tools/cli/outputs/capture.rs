//! A packet capture, which can be read while it is written, and after elara is killed.
//!
//! So it grows in place, and others can change it during the run. Then it is left alone. A copy
//! without a name has all packets, and is written in the end like any other output.

use std::fs::{File, Metadata};
use std::io::{self, BufWriter, Seek, Write};
use std::path::{Path, PathBuf};

use elara_report::pcap;

use crate::Failure;
use crate::files::{self, Destination, cannot_write};
use crate::outputs::checksum::CaptureWriter;
use crate::outputs::kind::Kind;
use crate::outputs::writing::{objection, replace};

/// The target of `--trace` with a `.pcap` name.
pub enum CaptureFile {
    Stream(Box<dyn Write + Send>),
    Regular {
        path: PathBuf,
        /// `None` once someone else has changed the file.
        growing: Option<GrowingFile>,
        copy: BufWriter<CaptureWriter<File>>,
    },
}

/// The file that readers see during the run.
pub struct GrowingFile {
    writer: CaptureWriter<File>,
    /// Its state after the last write.
    written: Box<Metadata>,
}

impl GrowingFile {
    fn create(path: &Path) -> io::Result<Self> {
        let writer = CaptureWriter::new(File::create(path)?)?;
        Ok(Self { written: Box::new(writer.file().metadata()?), writer })
    }

    /// Returns false and writes nothing if someone else has changed the file.
    fn append(&mut self, record: &[u8]) -> io::Result<bool> {
        let stamp = |state: &Metadata| (state.len(), state.modified().ok());
        if stamp(&self.writer.file().metadata()?) != stamp(&self.written) {
            return Ok(false);
        }
        self.writer.write_all(record)?;
        *self.written = self.writer.file().metadata()?;
        Ok(true)
    }
}

impl CaptureFile {
    /// Begins a capture with its header.
    pub fn open(path: &Path) -> Result<Self, Failure> {
        let may_replace = objection(path, &Kind::Packets)?.is_none();
        let open = || {
            let Some(target) = Destination::file(path) else {
                let mut stream = files::open_stream(path)?;
                stream.write_all(&pcap::header())?;
                return Ok(Self::Stream(stream));
            };
            let copy = BufWriter::new(CaptureWriter::new(files::create_unnamed(&target)?)?);
            let growing = may_replace.then(|| GrowingFile::create(&target)).transpose()?;
            Ok(Self::Regular { path: path.to_owned(), growing, copy })
        };
        open().map_err(|error| cannot_write(path, &error))
    }

    /// Appends the record of a packet.
    pub fn append(&mut self, record: &[u8]) -> io::Result<()> {
        match self {
            Self::Stream(stream) => stream.write_all(record).and_then(|()| stream.flush()),
            Self::Regular { growing, copy, .. } => {
                if let Some(file) = growing
                    && !file.append(record)?
                {
                    *growing = None;
                }
                copy.write_all(record)
            }
        }
    }

    /// Writes the whole capture, under another name if the file has been changed.
    pub fn finish(&mut self) -> Result<(), Failure> {
        let Self::Regular { path, growing, copy } = self else { return Ok(()) };
        *growing = None;
        copy.flush().map_err(|error| cannot_write(path, &error))?;

        replace(path, &Kind::Packets, &|out| {
            let mut file = copy.get_ref().file();
            file.rewind()?;
            io::copy(&mut file, out).map(drop)
        })
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use temp_dir::TempDir;

    use super::*;

    fn assert_is_capture(path: &Path, records: &[u8]) {
        assert_eq!(&fs::read(path).unwrap()[pcap::header().len()..], records);
        assert_eq!(objection(path, &Kind::Packets).unwrap(), None);
    }

    #[test]
    fn a_capture_can_be_read_at_any_time_and_leaves_no_other_file() {
        let folder = TempDir::new().unwrap();
        let path = folder.child("a.pcap");
        let mut capture = CaptureFile::open(&path).unwrap();
        capture.append(b"one").unwrap();
        assert_is_capture(&path, b"one");

        capture.append(b"two").unwrap();
        capture.finish().unwrap();
        assert_is_capture(&path, b"onetwo");
        assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 1);
    }

    #[test]
    fn a_change_at_any_time_is_kept_and_so_is_the_capture() {
        const MINE: &str = "these notes are longer than the header";
        let overwrite: fn(&Path) = |path| fs::write(path, MINE).unwrap();
        let rename_over: fn(&Path) = |path| {
            fs::write(path.with_extension("new"), MINE).unwrap();
            fs::rename(path.with_extension("new"), path).unwrap();
        };

        let cases = [0, 1, 2].map(|moment| [(overwrite, moment), (rename_over, moment)]);
        for (change, moment) in cases.concat() {
            let folder = TempDir::new().unwrap();
            let path = folder.child("a.pcap");
            let change_at = |now| {
                if now == moment {
                    change(&path);
                }
            };

            change_at(0);
            let mut capture = CaptureFile::open(&path).unwrap();
            capture.append(b"one").unwrap();
            change_at(1);
            capture.append(b"two").unwrap();
            change_at(2);

            let message = capture.finish().unwrap_err().to_string();
            let (_, other) = message.split_once("the output is in ").unwrap();
            assert_is_capture(Path::new(other), b"onetwo");
            assert_eq!(fs::read_to_string(&path).unwrap(), MINE);
        }
    }
}
