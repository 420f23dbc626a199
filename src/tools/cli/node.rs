//! `elara new --node`: writes a crate with a node of your own to start from. The node has a bug
//! that elara finds.
//!
//! The files in `node/` are a program that the tests build and run, so the new crate works.

pub mod program;
mod sources;

use std::path::Path;

use elara_report::Exit;

use crate::node::sources::{Sources, VENDOR};
use crate::terminal::Terminal;
use crate::{Failure, files};

/// A crate to start from.
pub struct StarterCrate {
    /// The name of the crate and of its system in these files.
    name: &'static str,
    /// The files, by their paths in the crate.
    files: &'static [(&'static str, &'static str)],
    /// The command that starts the crate's command line.
    command: &'static str,
    about: &'static str,
    /// The commands to try, and what to do then. `{name}` stands for the name of the cluster.
    next: &'static str,
}

/// Nodes that are state machines.
pub const NODE: StarterCrate = StarterCrate {
    name: "tickets",
    files: &[
        ("Cargo.toml", include_str!("node/manifest.toml")),
        (
            ".cargo/config.toml",
            concat!(include_str!("node/config.toml"), "\n", include_str!("node/profile.toml")),
        ),
        ("src/lib.rs", include_str!("node/lib.rs")),
        ("src/main.rs", include_str!("node/main.rs")),
        ("src/protocol.rs", include_str!("node/protocol.rs")),
    ],
    command: "cargo run -F cli --",
    about: "a protocol that gives out numbers, its adapter, its invariants and a property test",
    next: "cargo test  # 256 runs with random faults\n  \
        cargo run -F cli -- run {name}  # one run, with its report\n  \
        cargo run -F cli -- sweep {name} --without sync-first  # no fsync: a counterexample\n  \
        cargo run -F cli -- --help  # what else it can do\n\n\
        Then read src/lib.rs, and make the node yours.\n",
};

/// An async service on tokio.
pub const SERVICE: StarterCrate = StarterCrate {
    name: "counter",
    files: &[
        ("Cargo.toml", include_str!("node/service/manifest.toml")),
        (
            ".cargo/config.toml",
            concat!(
                include_str!("node/service/config.toml"),
                "\n",
                include_str!("node/config.toml"),
                "\n",
                include_str!("node/profile.toml")
            ),
        ),
        ("src/lib.rs", include_str!("node/service/src/lib.rs")),
        ("tests/simulation.rs", include_str!("node/service/tests/simulation.rs")),
        ("examples/cli.rs", include_str!("node/service/examples/cli.rs")),
    ],
    command: "cargo run -F cli --example cli --",
    about: "a durable counter on tokio, a property test and a scripted test",
    next: "cargo test  # crashes and power failures\n  \
        cargo run -F cli --example cli -- run {name}  # one run, with its report\n\n\
        Then remove a `sync_all` from src/lib.rs, and test again.\n",
};

/// The crates of elara that the manifests name, each with its folder in a clone.
const DEPENDENCIES: [(&str, &str); 3] =
    [("elara", ""), ("elara-proptest", "/src/proptest"), ("elara-tokio", "/src/tokio")];

/// The end of the manifest of a crate that has a copy of elara.
const WORKSPACE: &str =
    "\n# The copy of elara is a workspace of its own.\n[workspace]\nexclude = [\"vendor\"]\n";

/// The files that all crates have.
const COMMON_FILES: [(&str, &str); 2] = [
    (".github/workflows/simulation.yml", include_str!("node/workflow.yml")),
    (".gitignore", "/target\n"),
];

/// Writes the crate, and prints what to do next.
pub fn new_node(folder: &Path, starter: &StarterCrate) -> Result<Exit, Failure> {
    let StarterCrate { name: template_name, files, command, about, next } = *starter;
    let path_text = folder.display();
    let name = folder.file_name().unwrap_or_default();
    let name = name.to_str().filter(|name| is_valid_name(name)).ok_or_else(|| {
        let hint = "write lower-case letters, digits and dashes, as in `elara new --node my-node`";
        Failure::Other(format!("`{path_text}` cannot name a crate; {hint}"))
    })?;
    files::check_absent(folder)?;
    let sources = Sources::find()?;

    for (path, text) in files.iter().chain(&COMMON_FILES) {
        let path = folder.join(path);
        let parent = path.parent().expect("it is in the crate");
        files::create_folder(parent)?;

        // Fill in the placeholders, and rename the template's crate in strings and in paths.
        let mut text = text
            .replace("{command}", command)
            .replace("{name}", name)
            .replace(&format!("\"{template_name}\""), &format!("\"{name}\""))
            .replace(&format!("{template_name}::"), &format!("{}::", name.replace('-', "_")));
        // Replace each `version = "*"` by the sources of this program.
        for (package, folder) in DEPENDENCIES {
            let any_version = format!("{package} = {{ version = \"*\"");
            text = text
                .replace(&any_version, &format!("{package} = {{ {}", sources.dependency(folder)));
        }
        if path.ends_with("Cargo.toml") && matches!(sources, Sources::Clone(_)) {
            text += WORKSPACE;
        }
        files::write_atomically(&path, &text)?;
    }

    if let Sources::Clone(clone) = &sources {
        sources::vendor(clone, folder)
            .map_err(|error| files::cannot_write(&folder.join(VENDOR), &error))?;
    }

    let ci_note =
        format!("\nIts GitHub workflow runs the tests and a sweep.\n{}\n", sources.describe());
    let folder = files::argument(&path_text.to_string());
    let next = next.replace("{name}", name);
    Terminal::print(&format!(
        "Wrote {path_text}: {about}. Try:\n\n  cd {folder}\n  {next}{ci_note}"
    ))?;
    Ok(Exit::AsExpected)
}

/// The dependencies, names that cargo does not allow for a program, and the keywords of Rust.
const RESERVED_NAMES: &str = "elara elara-proptest elara-tokio proptest tokio alloc core std build \
    deps examples incremental test abstract as async await become box break const continue crate \
    do dyn else enum extern false final fn for gen if impl in let loop macro match mod move mut \
    override priv pub ref return self static struct super trait true try type typeof unsafe \
    unsized use virtual where while yield";

/// Whether the name is valid for a system, and for a crate that depends on elara.
fn is_valid_name(name: &str) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-';
    name.starts_with(|first: char| first.is_ascii_lowercase())
        && name.bytes().all(is_allowed)
        && RESERVED_NAMES.split_whitespace().all(|reserved| reserved != name)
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
        for (path, expected) in [("Cargo.toml", 2), ("src/lib.rs", 1)] {
            let (_, text) =
                NODE.files.iter().find(|(name, _)| *name == path).expect("it is one of them");
            assert_eq!(text.matches("\"tickets\"").count(), expected, "{path}");
        }
        assert!(NODE.files.iter().any(|(_, text)| text.contains("tickets::")));
    }
}
