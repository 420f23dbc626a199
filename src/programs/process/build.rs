//! Computes a digest of the code that decides what `init` writes, for the key of cached disks.
//!
//! The version does not tell apart two commits, and the running program changes with each edit of
//! the user's own code. In a registry, the other crates are elsewhere, and the version stands for
//! them.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::path::Path;
use std::{fs, io};

/// The crates as they are in the repository, and as `cargo vendor` names them.
const CRATES: [&str; 9] = [
    ".",
    "../linux",
    "../../core/base",
    "../../core/simulation",
    "../../core/tcp",
    "../elara-linux",
    "../elara-base",
    "../elara-simulation",
    "../elara-tcp",
];

fn main() -> io::Result<()> {
    let mut hasher = DefaultHasher::new();
    for folder in CRATES.map(Path::new).into_iter().filter(|folder| folder.is_dir()) {
        hash_sources(folder, &mut hasher)?;
    }
    println!("cargo::rustc-env=ELARA_SOURCES={:016x}", hasher.finish());
    Ok(())
}

fn hash_sources(folder: &Path, hasher: &mut DefaultHasher) -> io::Result<()> {
    let entries = fs::read_dir(folder)?.map(|entry| Ok(entry?.path()));
    let mut paths = entries.collect::<io::Result<Vec<_>>>()?;
    paths.sort();

    for path in paths {
        if path.is_dir() && !path.ends_with("target") {
            hash_sources(&path, hasher)?;
        } else if path.is_file() && path.extension().is_some_and(|extension| extension == "rs") {
            println!("cargo::rerun-if-changed={}", path.display());
            fs::read(path)?.hash(hasher);
        }
    }
    Ok(())
}
