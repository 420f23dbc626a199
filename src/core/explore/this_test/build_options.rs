//! Finds the options of `cargo test` that select the target, the features and the profile of a test
//! program.
//!
//! Cargo has no public interface that tells a program its features. So this reads the fingerprint
//! that Cargo keeps beside it, which is private, and gives no answer unless it is as expected.

use std::fs;
use std::path::{Path, PathBuf};

use serde_json::Value;

/// The kinds of targets, by the beginning of their fingerprint's name, with the option for each.
const TARGET_KINDS: [(&str, &str); 5] = [
    ("test-integration-test-", "--test"),
    ("test-example-", "--example"),
    ("test-bin-", "--bin"),
    ("test-bench-", "--bench"),
    ("test-lib-", "--lib"),
];

/// The options with which Cargo has built this test program of a package.
pub(super) fn of(program: &Path, package: &str) -> Option<Vec<String>> {
    let (profile, fingerprints) = folders_of(program, package)?;

    let files = fs::read_dir(fingerprints).ok()?;
    let mut options = files.filter_map(Result::ok).find_map(|file| options_in(&file.path()))?;
    match profile.file_name()?.to_str()? {
        "debug" => {}
        "release" => options.push("--release".to_owned()),
        other => options.extend(["--profile", other].map(str::to_owned)),
    }
    Some(options)
}

/// The folder of a program's profile, and that of its fingerprint. Within the first:
///
/// | Cargo | program | fingerprint |
/// |---|---|---|
/// | up to 1.99 | `deps/NAME-HASH` | `.fingerprint/PACKAGE-HASH` |
/// | from 1.100 | `build/PACKAGE/HASH/out/NAME-HASH` | `build/PACKAGE/HASH/fingerprint` |
fn folders_of<'a>(program: &'a Path, package: &str) -> Option<(&'a Path, PathBuf)> {
    let (_, hash) = program.file_stem()?.to_str()?.rsplit_once('-')?;
    let above = program.parent()?.parent()?;

    if above.ends_with(format!("build/{package}/{hash}")) {
        Some((above.ancestors().nth(3)?, above.join("fingerprint")))
    } else {
        Some((above, above.join(format!(".fingerprint/{package}-{hash}"))))
    }
}

/// The options for the target and the features that this file notes, if it is a test's fingerprint.
fn options_in(file: &Path) -> Option<Vec<String>> {
    let name = file.file_name()?.to_str()?.strip_suffix(".json")?;
    let (option, target) = TARGET_KINDS
        .iter()
        .find_map(|(start, option)| Some((*option, name.strip_prefix(start)?)))?;
    let mut options = vec![option.to_owned()];
    options.extend((option != "--lib").then(|| target.to_owned()));

    let fingerprint: Value = serde_json::from_slice(&fs::read(file).ok()?).ok()?;
    // Each is a text that has a list.
    let list = |key: &str| serde_json::from_str::<Vec<String>>(fingerprint[key].as_str()?).ok();
    let mut features = list("features")?;
    let default = "default".to_owned();
    if list("declared_features")?.contains(&default) && !features.contains(&default) {
        options.push("--no-default-features".to_owned());
    }

    features.retain(|feature| *feature != default);
    if !features.is_empty() {
        options.extend(["-F".to_owned(), features.join(",")]);
    }
    Some(options)
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use temp_dir::TempDir;

    use super::*;

    /// All targets have one name, so only the fingerprint tells them apart.
    const MANIFEST: &str = r#"
        package = { name = "my-crate", edition = "2024" }
        workspace = {}
        features = { default = ["usual"], usual = [], extra = [] }
        profile.quick.inherits = "dev"
        lib = { path = "main.rs", harness = false }
        bin = [{ name = "my-crate", path = "main.rs", harness = false }]
        test = [{ name = "my-crate", path = "main.rs", harness = false }]
        bench = [{ name = "my-crate", path = "main.rs", harness = false }]
        example = [{ name = "my-crate", path = "main.rs", harness = false }]
    "#;

    /// Builds a test program in this crate, and returns the path that Cargo reports.
    fn build(folder: &Path, options: &str) -> PathBuf {
        let mut cargo = Command::new(env!("CARGO"));
        cargo.args(["test", "--no-run", "--message-format=json", "--target-dir=target"]);
        let output = cargo.args(options.split(' ')).current_dir(folder).output().unwrap();
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));

        let messages = serde_json::Deserializer::from_slice(&output.stdout).into_iter::<Value>();
        let test = messages.map(Result::unwrap).find(|message| message["profile"]["test"] == true);
        test.unwrap()["executable"].as_str().unwrap().into()
    }

    #[test]
    fn the_options_are_those_that_this_cargo_was_given() {
        let folder = TempDir::new().unwrap();
        fs::write(folder.child("Cargo.toml"), MANIFEST).unwrap();
        fs::write(folder.child("main.rs"), "pub fn main() {}").unwrap();

        for options in [
            "--lib -F usual --release",
            "--bin my-crate --no-default-features --profile quick",
            "--test my-crate -F extra,usual",
            "--bench my-crate -F extra,usual",
            "--example my-crate --no-default-features -F extra",
        ] {
            let program = build(folder.path(), options);
            let found = of(&program, "my-crate").map(|found| found.join(" "));
            assert_eq!(
                found.as_deref(),
                Some(options),
                "has Cargo changed the files of {program:?}?"
            );
        }
    }

    #[test]
    fn both_layouts_are_read_and_an_unknown_fingerprint_gives_no_answer() {
        for (program, fingerprints) in [
            ("quick/deps/slow-12ab", "quick/.fingerprint/my-crate-12ab"),
            ("quick/build/my-crate/12ab/out/slow-12ab", "quick/build/my-crate/12ab/fingerprint"),
        ] {
            let target = TempDir::new().unwrap();
            let found = || of(&target.child(program), "my-crate").map(|found| found.join(" "));
            assert_eq!(found(), None);

            let file = target.child(fingerprints).join("test-integration-test-slow.json");
            fs::create_dir_all(target.child(fingerprints)).unwrap();
            fs::write(&file, r#"{ "features": "[\"a\"]", "declared_features": "[\"a\"]" }"#)
                .unwrap();
            assert_eq!(found().unwrap(), "--test slow -F a --profile quick");

            fs::write(&file, r#"{ "features": ["a"], "declared_features": ["a"] }"#).unwrap();
            assert_eq!(found(), None);
        }
    }
}
