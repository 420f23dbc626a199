//! Claims of your service, for the checkers of elara: who leads, and which log entries are applied.
//!
//! Outside a simulation, these functions do nothing. So your service can depend on this crate in production; it has no
//! dependencies.

use std::env;
use std::fmt::Display;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::LazyLock;

static IS_SIMULATED: LazyLock<bool> = LazyLock::new(|| env::var_os("ELARA_NODE").is_some());

/// This node leads in a term from now on. elara checks that no term has two leaders, and faults can be aimed at the leader.
pub fn leads(term: u64) {
    send(|| format!(r#""type": "role", "role": "leader", "term": {term}"#));
}

/// This node does not lead in a term from now on.
pub fn follows(term: u64) {
    send(|| format!(r#""type": "role", "role": "follower", "term": {term}"#));
}

/// This node applies a log entry to its state machine. elara checks that all nodes apply the same entries, without gaps. The
/// first index is 1; a restarted node may begin anywhere.
pub fn applied(index: u64, entry: &(impl Hash + ?Sized)) {
    send(|| {
        let mut hasher = DefaultHasher::new();
        entry.hash(&mut hasher);
        format!(r#""type": "apply", "index": {index}, "entry": {}"#, hasher.finish())
    });
}

/// Reaches a coverage mark, for example `log.truncated`. A scenario can require marks, and a sweep counts the runs that reach
/// them.
pub fn mark(name: &str) {
    send(|| format!(r#""type": "mark", "name": "{}""#, escaped(name)));
}

/// A text as it stands in a JSON string.
fn escaped(text: &str) -> String {
    let escape = |letter: char| match letter {
        '"' | '\\' => format!("\\{letter}"),
        letter if letter.is_control() => format!("\\u{:04x}", u32::from(letter)),
        letter => letter.to_string(),
    };
    text.chars().map(escape).collect()
}

/// Sends a message to elara, which reads it from the standard output.
fn send<T: Display>(body: impl FnOnce() -> T) {
    if *IS_SIMULATED {
        // The service may have written a part of a line.
        println!("\n{{\"src\": \"service\", \"dest\": \"elara\", \"body\": {{ {} }}}}", body());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_escaped_as_json_requires() {
        assert_eq!(escaped("a\"b\\c\nd\u{7f}é"), r#"a\"b\\c\u000ad\u007fé"#);
    }
}
