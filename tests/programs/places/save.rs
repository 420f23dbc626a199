//! Writes a file through a buffer, and syncs it.

use std::fs::File;
use std::io::{BufWriter, Result, Write};

fn save() -> Result<()> {
    let mut file = BufWriter::new(File::create("file")?);
    write!(file, "text")?;
    file.flush()?;
    file.get_ref().sync_all()
}

fn main() -> Result<()> {
    save()
}
