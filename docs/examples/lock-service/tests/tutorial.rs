//! The commands of `docs/tutorials/lock-service.md` print the output that the tutorial shows.
//! `tests/release/docs` runs them through cargo each night; this test needs no further build.

use std::fs;
use std::path::Path;
use std::process::Command;

const TUTORIAL: &str = include_str!("../../../tutorials/lock-service.md");

/// The code blocks in this language.
fn blocks(language: &str) -> impl Iterator<Item = &'static str> {
    let begin = format!("```{language}\n");
    let blocks: Vec<&str> = TUTORIAL.split(&begin).skip(1).collect();
    blocks.into_iter().map(|rest| rest.split("```").next().unwrap_or_default())
}

#[test]
fn the_commands_of_the_tutorial_print_what_it_shows() {
    let mut printed = String::new();
    for line in blocks("sh").flat_map(str::lines) {
        let (command, code) = line.split_once("  # exits with ").unwrap_or((line, "0"));
        let Some(arguments) = command.strip_prefix("cargo run -- ") else {
            assert_eq!(command, "cd docs/examples/lock-service", "this test cannot run it");
            continue;
        };
        let program = env!("CARGO_BIN_EXE_lock-service");
        let output = Command::new(program).args(arguments.split(' ')).output();
        let output = output.expect("the program starts");
        let text = String::from_utf8_lossy(&output.stdout).into_owned();
        assert_eq!(output.status.code(), code.parse().ok(), "{line}\n{text}");
        printed += &text;
    }
    for file in ["fencing.json", "fencing.html", "synced.json"] {
        fs::remove_file(Path::new(file)).expect("the tutorial has it written");
    }
    for quote in blocks("text").flat_map(|block| block.split("...\n")) {
        assert!(
            printed.contains(quote.trim_end()),
            "the tutorial shows, and nothing prints: {quote}\n{printed}"
        );
    }
}
