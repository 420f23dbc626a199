//! Claims of your service, for the checkers of elara: who leads, and which log entries are applied.
//!
//! Outside a simulation, these functions do nothing. So your service can depend on this crate in
//! production; it has no dependencies.

use std::cell::Cell;
use std::env;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::LazyLock;

static IS_TRACED: LazyLock<bool> = LazyLock::new(|| env::var_os("ELARA_NODE").is_some());

thread_local! {
    /// Takes the claims of the nodes that are simulated on this thread.
    #[doc(hidden)]
    pub static RECEIVER: Cell<Option<fn(ServiceClaim<'_>)>> = const { Cell::new(None) };
}

/// A call of one of the functions of this crate, with digests in place of values.
#[doc(hidden)]
#[derive(Clone, Copy, Debug)]
pub enum ServiceClaim<'a> {
    Role { term: u64, leads: bool },
    Applied { index: u64, entry: u64 },
    Snapshot { index: u64, term: u64, state: u64 },
    CoveragePoint(&'a str),
}

/// This node leads in a term from now on. elara checks that no term has two leaders, and faults can
/// be aimed at the leader.
pub fn leads(term: u64) {
    send(|| ServiceClaim::Role { term, leads: true });
}

/// This node does not lead in a term from now on.
pub fn follows(term: u64) {
    send(|| ServiceClaim::Role { term, leads: false });
}

/// This node applies a log entry to its state machine. elara checks that all nodes apply the same
/// entries, without gaps. The first index is 1; a restarted node may begin anywhere.
pub fn applied(index: u64, entry: &(impl Hash + ?Sized)) {
    send(|| ServiceClaim::Applied { index, entry: digest(entry) });
}

/// This node has installed a snapshot whose last entry has this index and this term, so it does not
/// apply the entries through that one. elara checks that all snapshots at one index are equal.
pub fn snapshot(index: u64, term: u64, state: &(impl Hash + ?Sized)) {
    send(|| ServiceClaim::Snapshot { index, term, state: digest(state) });
}

/// Reaches a coverage point, for example `log.truncated`. A scenario can require coverage points,
/// and a sweep counts the runs that reach them.
pub fn cover(name: &str) {
    send(|| ServiceClaim::CoveragePoint(name));
}

/// Whether this process is a node on elara's kernel.
#[doc(hidden)]
#[must_use]
pub fn is_traced() -> bool {
    *IS_TRACED
}

fn digest(value: &(impl Hash + ?Sized)) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}

/// Escapes a text for a JSON string.
fn escaped(text: &str) -> String {
    let escape = |character: char| match character {
        '"' | '\\' => format!("\\{character}"),
        character if character.is_control() => format!("\\u{:04x}", u32::from(character)),
        character => character.to_string(),
    };
    text.chars().map(escape).collect()
}

/// Passes a claim to elara: directly if the node is simulated on this thread, or on the standard
/// output if it is a process on elara's kernel. Otherwise `claim` is not even called.
fn send<'a>(claim: impl FnOnce() -> ServiceClaim<'a>) {
    if let Some(receive) = RECEIVER.get() {
        receive(claim());
    } else if *IS_TRACED {
        let body = fields(claim());
        // Start a new line, because the service may have written a part of one.
        println!("\n{{\"src\": \"service\", \"dest\": \"elara\", \"body\": {{ {body} }}}}");
    }
}

/// The fields of a claim in JSON.
fn fields(claim: ServiceClaim<'_>) -> String {
    match claim {
        ServiceClaim::Role { term, leads } => {
            let role = if leads { "leader" } else { "follower" };
            format!(r#""type": "role", "role": "{role}", "term": {term}"#)
        }
        ServiceClaim::Applied { index, entry } => {
            format!(r#""type": "apply", "index": {index}, "entry": {entry}"#)
        }
        ServiceClaim::Snapshot { index, term, state } => {
            format!(r#""type": "snapshot", "index": {index}, "term": {term}, "state": {state}"#)
        }
        ServiceClaim::CoveragePoint(name) => {
            format!(r#""type": "cover", "name": "{}""#, escaped(name))
        }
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
