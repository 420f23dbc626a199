//! The sources of elara on which a new crate depends.
//!
//! An elara that was built in a clone may have commits that exist nowhere else. So the crate gets a
//! copy, and builds on any machine. One that came from a registry is named by its version.

use std::path::Path;
use std::{fs, io};

/// The folder of the copy in the new crate.
pub const VENDOR: &str = "vendor/elara";

/// All that a dependent crate needs of a clone, besides the manifest. The two crates of tests are
/// never built there, but `cargo fmt --all` reads the manifests of dev-dependencies too.
const PARTS: [&str; 7] = [
    "LICENSE-APACHE",
    "LICENSE-MIT",
    "README.md",
    "scenarios",
    "src",
    "tests/common",
    "tests/effort",
];

/// The clone of elara from which this program was built, if it is still there.
pub fn clone_root() -> Option<&'static Path> {
    let this_crate = Path::new(env!("CARGO_MANIFEST_DIR"));
    let has_file = |file| this_crate.join(file).is_file();
    // Cargo keeps the manifest of a packaged crate under this second name.
    let is_in_clone = has_file("Cargo.toml") && !has_file("Cargo.toml.orig");
    if is_in_clone { this_crate.ancestors().nth(2) } else { None }
}

/// The keys of a dependency on the crate in this folder of a clone.
pub fn dependency(folder: &str) -> String {
    match clone_root() {
        Some(_) => format!("path = \"{VENDOR}{folder}\""),
        None => format!("version = \"{}\"", env!("CARGO_PKG_VERSION")),
    }
}

/// Copies a clone into a new crate.
pub fn vendor(clone: &Path, new_crate: &Path) -> io::Result<()> {
    let to = new_crate.join(VENDOR);
    let new_crate = new_crate.canonicalize()?;
    fs::create_dir_all(&to)?;
    PARTS.iter().try_for_each(|part| copy(&clone.join(part), &to.join(part), &new_crate))?;

    // The tests and the examples are not copied. Their targets are the end of the manifest.
    let manifest = fs::read_to_string(clone.join("Cargo.toml"))?;
    let is_member =
        |line: &str| ["\"docs/", "\"tests/"].iter().any(|top| line.trim().starts_with(top));
    let lines =
        manifest.lines().take_while(|line| *line != "[[test]]").filter(|line| !is_member(line));
    fs::write(to.join("Cargo.toml"), lines.collect::<Vec<_>>().join("\n"))
}

/// Copies a file or a folder, without build outputs, and without the new crate if it is inside.
fn copy(from: &Path, to: &Path, new_crate: &Path) -> io::Result<()> {
    if !from.is_dir() {
        return fs::copy(from, to).map(drop);
    }
    if from.ends_with("target")
        || from.ends_with("__pycache__")
        || from.canonicalize()? == new_crate
    {
        return Ok(());
    }

    fs::create_dir_all(to)?;
    fs::read_dir(from)?.try_for_each(|entry| {
        let name = entry?.file_name();
        copy(&from.join(&name), &to.join(&name), new_crate)
    })
}
