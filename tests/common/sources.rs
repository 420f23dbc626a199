//! Reads the project's source files, for the tests of its architecture and its style.

use std::fs;
use std::path::{Path, PathBuf};

use crate::root;

/// All sources under a folder, by path.
pub fn sources(folder: &str) -> Vec<(PathBuf, String)> {
    let mut files = Vec::new();
    collect(root().join(folder).as_path(), &mut files);
    assert!(!files.is_empty(), "no sources under {folder}");
    files
}

/// The sources of the library and the program. Leaves out the files that are compiled only for
/// tests, because they may break the rules.
pub fn product() -> Vec<(PathBuf, String)> {
    let all = sources("src");
    let tests: Vec<PathBuf> =
        all.iter().flat_map(|(path, text)| test_modules(path, text)).collect();
    let is_test =
        |path: &Path| is_in(path, "tokio/tests") || tests.iter().any(|test| path.starts_with(test));
    all.into_iter()
        .filter(|(path, _)| !is_test(path) && !is_test(&path.with_extension("")))
        .collect()
}

/// The modules that a file declares for tests only, as paths without ending.
fn test_modules(path: &Path, text: &str) -> Vec<PathBuf> {
    let folder = if path.ends_with("mod.rs") || path.ends_with("lib.rs") {
        path.parent().expect("a file in a folder").to_owned()
    } else {
        path.with_extension("")
    };
    let declared = text.split("#[cfg(test)]\n").skip(1).filter_map(|rest| {
        let line = rest.lines().next().unwrap_or_default();
        line.strip_suffix(';').and_then(|line| line.rsplit_once("mod ")).map(|(_, name)| name)
    });
    declared.map(|name| folder.join(name)).collect()
}

fn collect(folder: &Path, files: &mut Vec<(PathBuf, String)>) {
    let entries = fs::read_dir(folder).expect("a folder of sources");
    let mut entries: Vec<_> = entries.map(|entry| entry.expect("an entry").path()).collect();
    entries.sort();
    for path in entries {
        // A crate outside the workspace is built in its own folder.
        if path.is_dir() && !path.ends_with("target") {
            collect(&path, files);
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            let text = fs::read_to_string(&path).expect("a source file in UTF-8");
            files.push((path, text));
        }
    }
}

/// The folders of `src` that have several crates.
pub const FOLDERS: [&str; 4] = ["core", "book", "programs", "tools"];

/// Whether a file is this crate's module, such as `base/node`, or belongs to it.
pub fn is_in(path: &Path, module: &str) -> bool {
    FOLDERS.iter().chain([&""]).any(|folder| {
        let module = root().join("src").join(folder).join(module);
        path.starts_with(&module) || path.with_extension("") == module
    })
}

/// The code of a file without its inline tests, which come last and may break the rules. A test
/// module that is only declared, as in `mod tests;`, may be anywhere.
pub fn code(text: &str) -> &str {
    let is_inline =
        |start: &usize| text[*start..].lines().nth(1).is_some_and(|line| line.ends_with('{'));
    let mut modules = text.match_indices("#[cfg(test)]\nmod ").map(|(start, _)| start);
    &text[..modules.find(is_inline).unwrap_or(text.len())]
}

/// The lines of code, numbered from 1, without comments.
pub fn code_lines(text: &str) -> impl Iterator<Item = (usize, &str)> {
    let lines = code(text).lines().enumerate().map(|(number, line)| (number + 1, line));
    lines.filter(|(_, line)| !line.trim_start().starts_with("//"))
}

/// Fails with all problems at once, so that one run shows them all.
pub fn assert_no_problems(problems: &[String]) {
    assert!(problems.is_empty(), "\n{}\n", problems.join("\n"));
}

/// The names that follow a path like `crate::` in a line.
pub fn names_after<'a>(line: &'a str, path: &'a str) -> impl Iterator<Item = &'a str> {
    let word = |rest: &'a str| rest.split(|c: char| !c.is_alphanumeric() && c != '_').next();
    line.split(path).skip(1).filter_map(word)
}
