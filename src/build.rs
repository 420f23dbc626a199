//! Lists the files of `scenarios/`, whose texts become part of the program: the scenarios, and the
//! folders of real servers.

use std::ffi::OsStr;
use std::fmt::Write;
use std::path::{Path, PathBuf};
use std::{env, fs, io};

// Cargo.toml only turns on its features, and Cargo would warn that it is unused.
use syn as _;

/// The scenarios in this folder need their clients beside them, so they cannot be run by name.
const SERVERS: &str = "servers/";

/// Walks `scenarios/`, and writes two lists to `OUT_DIR`: the scenarios by name, and the files of
/// real servers (scenarios and Python clients) by path.
fn main() -> io::Result<()> {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("scenarios");
    println!("cargo::rerun-if-changed={}", folder.display());
    let (mut scenarios, mut servers) = (Vec::new(), Vec::new());
    // The folders that are left to read, each with its path below `scenarios/`.
    let mut folders = vec![(String::new(), folder)];
    while let Some((prefix, folder)) = folders.pop() {
        for entry in fs::read_dir(folder)? {
            let path = entry?.path();
            let name = format!("{prefix}{}", path.file_name().unwrap_or_default().display());
            // The schema that `elara new` writes for editors is hidden.
            if name[prefix.len()..].starts_with('.') {
                continue;
            }
            let has_extension = |wanted| path.extension() == Some(OsStr::new(wanted));
            if path.is_dir() {
                folders.push((format!("{name}/"), path));
            } else if name.starts_with(SERVERS) && (has_extension("json") || has_extension("py")) {
                servers.push((name, path));
            } else if let Some(name) = name.strip_suffix(".json") {
                scenarios.push((name.to_owned(), path));
            }
        }
    }
    write_list("scenarios.rs", scenarios)?;
    write_list("servers.rs", servers)
}

/// Writes the expression of a slice with the name and the text of each file.
fn write_list(list_name: &str, mut files: Vec<(String, PathBuf)>) -> io::Result<()> {
    files.sort();
    let mut list = String::new();
    for (name, path) in files {
        let path = path.display().to_string();
        writeln!(list, "({name:?}, include_str!({path:?})),").map_err(io::Error::other)?;
    }
    let out = env::var_os("OUT_DIR").ok_or(io::ErrorKind::NotFound)?;
    fs::write(Path::new(&out).join(list_name), format!("&[\n{list}]"))
}
