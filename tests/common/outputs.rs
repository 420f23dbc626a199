//! Helpers for the tests of the files that commands write.

use crate::folder::TestFolder;
use crate::program::{out, refused};
use crate::stderr;

/// A folder that also has a history.
pub fn folder() -> TestFolder {
    let place = TestFolder::new();
    place.write(
        "h.jsonl",
        "{\"process\":0,\"type\":\"invoke\",\"f\":\"write\",\"value\":1}\n\
         {\"process\":0,\"type\":\"ok\",\"f\":\"write\",\"value\":1}\n",
    );
    place
}

/// Asserts that a command is refused, and that it neither prints a result nor changes a file.
pub fn assert_refused(place: &TestFolder, command: &str, because: &str) {
    let contents = || {
        let read = |name: String| (std::fs::read(place.path(&name)).ok(), name);
        place.files(".").into_iter().map(read).collect::<Vec<_>>()
    };
    let before = contents();
    refused(&place.elara(command), because);
    assert!(contents() == before, "{command}");
}

pub fn assert_done(place: &TestFolder, command: &str) -> String {
    let output = place.elara(command);
    assert_ne!(output.status.code(), Some(2), "{command}: {}", stderr(&output));
    assert_ne!(output.status.code(), Some(101), "{command}: {}", stderr(&output));
    out(&output)
}
