//! The sources of elara on which a new crate depends.
//!
//! An elara that was built in a clone may have commits that exist nowhere else. So the crate gets a
//! copy, and builds on any machine. One that came from a registry is named by its version.
//!
//! Cargo deletes the checkout of an installation from git after a month. The crate then depends on
//! the repository and the commit that Cargo has noted beside the program's `bin` folder.

use std::path::{Path, PathBuf};
use std::{env, fs, io};

use serde_json::Value;

use crate::Failure;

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

/// Where the new crate gets elara from.
#[derive(Debug, PartialEq, Eq)]
pub enum Sources {
    /// A copy of the clone from which this program was built.
    Clone(PathBuf),
    Git {
        url: String,
        commit: String,
    },
    /// The release with this program's version.
    Registry,
}

impl Sources {
    /// The sources of this program.
    pub fn find() -> Result<Self, Failure> {
        let program = env::current_exe().and_then(fs::canonicalize).unwrap_or_default();
        Self::of(Path::new(env!("CARGO_MANIFEST_DIR")), &program)
    }

    /// The sources of `program`, for which this crate was compiled in the folder `this_crate`.
    fn of(this_crate: &Path, program: &Path) -> Result<Self, Failure> {
        let has_file = |file| this_crate.join(file).is_file();
        // Cargo keeps the manifest of a packaged crate under this second name.
        let is_packaged = has_file("Cargo.toml.orig") || !this_crate.ends_with("src/tools/cli");
        let clone = match this_crate.ancestors().nth(3) {
            Some(clone) if !is_packaged => clone,
            _ => return Ok(Self::Registry),
        };
        if has_file("Cargo.toml") {
            return Ok(Self::Clone(clone.to_owned()));
        }

        let installed = installed_source(program).unwrap_or_default();
        if let Some(git) = Self::of_checkout(clone, &installed) {
            return Ok(git);
        }
        // A release that was downloaded was built in a clone on another machine.
        let is_checkout =
            clone.ancestors().nth(2).is_some_and(|all| all.ends_with("git/checkouts"));
        if !is_checkout && !installed.starts_with("path+") {
            return Ok(Self::Registry);
        }
        Err(Failure::Other(format!(
            "a new crate needs the sources of elara, which are no longer in {}; install elara \
             again with `cargo install --force`",
            clone.display()
        )))
    }

    /// Reads a source such as `git+https://host/elara?branch=main#COMMIT`, if `checkout` was its
    /// folder. Cargo names that after the beginning of the commit.
    fn of_checkout(checkout: &Path, source: &str) -> Option<Self> {
        let (url, commit) = source.strip_prefix("git+")?.rsplit_once('#')?;
        let url = url.split_once('?').map_or(url, |(url, _reference)| url);
        let is_same = commit.starts_with(checkout.file_name()?.to_str()?);
        is_same.then(|| Self::Git { url: without_login(url), commit: commit.to_owned() })
    }

    /// The keys of a dependency on the crate in this folder of a clone.
    pub fn dependency(&self, folder: &str) -> String {
        match self {
            Self::Clone(_) => format!("path = \"{VENDOR}{folder}\""),
            Self::Git { url, commit } => format!("git = \"{url}\", rev = \"{commit}\""),
            Self::Registry => format!("version = \"{}\"", env!("CARGO_PKG_VERSION")),
        }
    }

    /// A sentence that says where the crate gets elara from.
    pub fn describe(&self) -> String {
        match self {
            Self::Clone(_) => {
                format!("Commit {VENDOR} too: with that copy, the crate builds on any machine.")
            }
            Self::Git { url, commit } => format!("It depends on commit {commit:.8} of {url}."),
            Self::Registry => {
                format!("It depends on the release {} of elara.", env!("CARGO_PKG_VERSION"))
            }
        }
    }
}

/// The source that `cargo install` has noted for a program, such as `path+file:///src/elara`.
fn installed_source(program: &Path) -> Option<String> {
    let text = fs::read(program.parent()?.with_file_name(".crates2.json")).ok()?;
    let notes: Value = serde_json::from_slice(&text).ok()?;
    let name = Value::from(program.file_name()?.to_str()?);

    // A key is `PACKAGE VERSION (SOURCE)`.
    notes["installs"].as_object()?.iter().find_map(|(key, package)| {
        let (_, source) = key.strip_suffix(')')?.split_once(" (")?;
        package["bins"].as_array()?.contains(&name).then(|| source.to_owned())
    })
}

/// Removes a token or a password from a web address, because the manifest will be committed. The
/// user in an address of SSH, as in `ssh://git@host`, is no secret and is needed.
fn without_login(url: &str) -> String {
    let Some((scheme @ ("http" | "https"), rest)) = url.split_once("://") else {
        return url.to_owned();
    };
    let authority = &rest[..rest.find('/').unwrap_or(rest.len())];
    format!("{scheme}://{}", &rest[authority.rfind('@').map_or(0, |at| at + 1)..])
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

#[cfg(test)]
mod tests {
    use serde_json::json;
    use temp_dir::TempDir;

    use super::*;

    const COMMIT: &str = "7acd4902a1b2c3d4e5f60718293a4b5c6d7e8f90";
    const CHECKOUT: &str = "git/checkouts/elara-0123456789abcdef/7acd490/src/tools/cli";

    /// The dependency that a program writes whose sources in `built_in` are gone.
    fn dependency(built_in: &str, installed_from: Option<&str>) -> Result<String, String> {
        let home = TempDir::new().unwrap();
        let mut installs = json!({ "other 1.0.0 (path+file:///other)": { "bins": ["other"] } });
        if let Some(source) = installed_from {
            installs[format!("elara 0.1.0 ({source})")] = json!({ "bins": ["elara"] });
        }
        fs::write(home.child(".crates2.json"), json!({ "installs": installs }).to_string())
            .unwrap();

        let sources = Sources::of(&home.child(built_in), &home.child("bin/elara"));
        sources.map(|sources| sources.dependency("")).map_err(|failure| failure.to_string())
    }

    #[test]
    fn without_its_checkout_an_installation_from_git_names_its_commit() {
        for (installed, url) in [
            ("https://example.org/elara", "https://example.org/elara"),
            ("https://example.org/elara?branch=main", "https://example.org/elara"),
            ("https://me:secret@example.org/@a/elara", "https://example.org/@a/elara"),
            ("ssh://git@example.org/elara.git", "ssh://git@example.org/elara.git"),
        ] {
            let keys = dependency(CHECKOUT, Some(&format!("git+{installed}#{COMMIT}")));
            assert_eq!(keys, Ok(format!("git = \"{url}\", rev = \"{COMMIT}\"")));
        }
    }

    #[test]
    fn sources_that_are_gone_are_an_error_unless_they_are_a_release() {
        for (built_in, installed_from) in [
            (CHECKOUT, None),
            (CHECKOUT, Some("git+https://example.org/elara#0123456789")),
            ("elara/src/tools/cli", Some("path+file:///elara")),
        ] {
            let error = dependency(built_in, installed_from).unwrap_err();
            assert!(error.contains("no longer in"), "{error}");
        }

        let release = Ok(format!("version = \"{}\"", env!("CARGO_PKG_VERSION")));
        let registry = Some("registry+https://example.org/index");
        assert_eq!(dependency("registry/src/index/elara-cli-0.1.0", registry), release);
        assert_eq!(dependency("runner/elara/src/tools/cli", None), release);
    }
}
