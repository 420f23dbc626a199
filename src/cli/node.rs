//! `elara new --node`: writes a crate with a node of your own to start from. The node has a bug that elara finds.
//!
//! The files in `src/cli/node/` are a program that the tests build and run, so the new crate works.

pub mod program;

use std::path::Path;

use elara_base::command_line::quoted;
use elara_report::Exit;

use crate::terminal::Terminal;
use crate::{Failure, files};

/// The files, by their paths in the crate.
const FILES: [(&str, &str); 4] = [
    ("Cargo.toml", include_str!("node/manifest.toml")),
    (".gitignore", "/target\n"),
    ("src/main.rs", include_str!("node/main.rs")),
    ("scenarios/first.json", include_str!("node/first.json")),
];

/// The name of the crate and of its system in these files.
const TEMPLATE_NAME: &str = "\"tickets\"";

const TEMPLATE_DEPENDENCY: &str = "elara = \"*\"";

/// The end of the manifest if the crate is inside elara's own folder. Without it, cargo would treat the crate as a member of
/// elara's workspace.
const WORKSPACE: &str =
    "\n# This crate is in elara's folder, but not in its workspace.\n[workspace]\n";

/// Writes the crate, and prints what to do next.
pub fn new_node(folder: &Path) -> Result<Exit, Failure> {
    let (path_text, name) = (folder.display(), folder.file_name().unwrap_or_default());
    let name = name.to_str().filter(|name| is_valid_name(name)).ok_or_else(|| {
        let hint = "write lower-case letters, digits and dashes, as in `elara new --node my-node`";
        Failure::Other(format!("`{path_text}` cannot name a crate; {hint}"))
    })?;
    files::check_absent(folder)?;
    for (path, text) in FILES {
        let path = folder.join(path);
        let parent = path.parent().expect("it is in the crate");
        files::create_folder(parent)?;
        let mut text = text
            .replace(TEMPLATE_NAME, &format!("\"{name}\""))
            .replace(TEMPLATE_DEPENDENCY, &dependency());
        if path.ends_with("Cargo.toml") && is_in_workspace(folder) {
            text += WORKSPACE;
        }
        files::write_atomically(&path, &text)?;
    }
    let folder = quoted(&path_text.to_string());
    Terminal::print(&format!(
        "Wrote {path_text}: nodes that give out numbers, a checker, a scenario and a test. Try:\n\n  \
         cd {folder}\n  \
         cargo test                                                     # 100 seeds are ok\n  \
         cargo run -- run scenarios/first.json                          # one of them\n  \
         cargo run -- run scenarios/first.json --without sync-first     # one line less, and a bug\n  \
         cargo run -- shrink scenarios/first.json --without sync-first  # the shortest run with it\n  \
         cargo run -- --help                                            # what else it can do\n\n\
         Then read src/main.rs, and make the node yours.\n"
    ))?;
    Ok(Exit::AsExpected)
}

/// elara itself, and names that cargo does not allow for a program.
const RESERVED_NAMES: [&str; 6] = ["elara", "build", "deps", "examples", "incremental", "test"];

/// Whether the name is valid for a system, and for a crate that depends on elara.
fn is_valid_name(name: &str) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-';
    name.starts_with(|first: char| first.is_ascii_lowercase())
        && name.bytes().all(is_allowed)
        && !RESERVED_NAMES.contains(&name)
}

/// The clone of elara from which this program was built, if it is still there. Sources from a registry are no clone.
fn clone() -> Option<&'static Path> {
    let this_crate = Path::new(env!("CARGO_MANIFEST_DIR"));
    let has_file = |file| this_crate.join(file).is_file();
    // Cargo keeps the manifest of a packaged crate under this second name.
    let is_in_clone = has_file("Cargo.toml") && !has_file("Cargo.toml.orig");
    this_crate.ancestors().nth(2).filter(|_| is_in_clone)
}

/// Whether a folder is inside the sources of elara.
fn is_in_workspace(folder: &Path) -> bool {
    let sources = clone().and_then(|clone| clone.canonicalize().ok());
    sources.is_some_and(|sources| {
        folder.canonicalize().is_ok_and(|folder| folder.starts_with(sources))
    })
}

/// The dependency on the elara that built this program: the path of its clone, or else its version.
fn dependency() -> String {
    match clone().and_then(Path::to_str) {
        // JSON strings are valid in TOML.
        Some(path) => format!("elara = {{ path = {} }}", serde_json::Value::from(path)),
        None => format!("elara = \"{}\"", env!("CARGO_PKG_VERSION")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_valid_for_crates_and_systems() {
        for name in ["a", "my-node", "paxos2"] {
            assert!(is_valid_name(name), "{name}");
        }
        for name in ["", "My", "my_node", "2pc", "-a", "a b", "elara"] {
            assert!(!is_valid_name(name), "{name}");
        }
    }

    #[test]
    fn the_files_contain_the_texts_that_are_replaced() {
        for (path, expected) in [("Cargo.toml", 1), ("src/main.rs", 1), ("scenarios/first.json", 1)]
        {
            let (_, text) =
                FILES.iter().find(|(name, _)| *name == path).expect("it is one of them");
            assert_eq!(text.matches(TEMPLATE_NAME).count(), expected, "{path}");
        }
        assert!(FILES[0].1.contains(TEMPLATE_DEPENDENCY));
    }
}
