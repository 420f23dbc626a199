//! Lists the files of `scenarios/`, whose texts become part of the program.

use std::ffi::OsStr;
use std::fmt::Write;
use std::path::Path;
use std::{env, fs, io};

fn main() -> io::Result<()> {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("scenarios");
    println!("cargo::rerun-if-changed={}", folder.display());
    let mut shipped: Vec<(String, String)> = Vec::new();
    let mut folders = vec![(String::new(), folder)];
    while let Some((prefix, folder)) = folders.pop() {
        for entry in fs::read_dir(folder)? {
            let path = entry?.path();
            let stem = path.file_stem().unwrap_or_default().display().to_string();
            let name = format!("{prefix}{stem}");
            // The schema that `elara new` writes for editors is hidden.
            let is_hidden = stem.starts_with('.');
            if path.is_dir() {
                folders.push((format!("{name}/"), path));
            } else if path.extension() == Some(OsStr::new("json")) && !is_hidden {
                shipped.push((name, path.display().to_string()));
            }
        }
    }
    shipped.sort();
    let mut list = String::new();
    for (name, path) in shipped {
        writeln!(list, "({name:?}, include_str!({path:?})),").map_err(io::Error::other)?;
    }
    let out = env::var_os("OUT_DIR").ok_or(io::ErrorKind::NotFound)?;
    fs::write(Path::new(&out).join("scenarios.rs"), format!("&[\n{list}]"))
}
