//! The labels of events in the picture: two or three words each. The tooltip has the whole sentence.

use crate::report::scene::fields::EventFields;

/// The trace shows 16 digits of a digest; four are enough to distinguish the contents of log entries here.
pub(in crate::report) const DIGITS: usize = 4;

/// The label of an event; `None` if it needs none.
pub(in crate::report) fn label(fact: EventFields<'_>) -> Option<String> {
    let index = fact.number("index");
    Some(match (fact.kind(), fact.text("claim")) {
        ("claim", "role") => match fact.text("role") {
            "leader" => format!("leads {}", fact.number("generation")),
            "candidate" => format!("candidate for {}", fact.number("generation")),
            _ => return None,
        },
        ("claim", "vote") if fact.text("candidate") == fact.text("on") => return None,
        ("claim", "vote") => {
            let verb =
                if fact.text("text").starts_with("promises") { "promises" } else { "votes for" };
            format!("{verb} {}", fact.text("candidate"))
        }
        ("claim", "append") => format!("appends #{index}"),
        ("claim", "apply") => format!("applies #{index}"),
        ("claim", "commit") => format!("commits #{index}"),
        ("claim", "truncate") => format!("truncates from #{index}"),
        ("claim", "recovered") if index > 0 => format!("log ends at #{index}"),
        ("claim", "durable" | "recovering" | "recovered" | "holds" | "snapshot" | "ownership") => {
            return None;
        }
        ("claim", "agreement") => agreement(fact.text("text")),
        ("claim", "delivery") => delivery(fact.text("text")),
        ("claim", "lease") => lease(fact.text("text")),
        ("claim", "membership") => fact.text("text").split(" of view").next()?.to_owned(),
        ("note", _) if !fact.text("knows-of").is_empty() => fact.text("text").to_owned(),
        ("claim", _) => short(fact.text("text")),
        ("stopped", _) => match fact.text("reason") {
            "crash" => "crashes".into(),
            "power-failure" => "loses power".into(),
            _ => "exits".into(),
        },
        ("started", _) if fact.number("incarnation") > 1 => "restarts".into(),
        ("paused", _) => "is paused".into(),
        ("resumed", _) => "resumes".into(),
        ("wiped", _) => "disk is emptied".into(),
        ("disk-suspect", _) => "disk may lose data".into(),
        ("disk-lost", _) if fact.number("lost") + fact.number("torn") > 0 => {
            "unsynced data is lost".into()
        }
        ("disk", _) => match (fact.text("action"), fact.text("error")) {
            (_, "" | "no such file or directory" | "the file exists already") => return None,
            (action, _) => format!("{action} fails"),
        },
        _ => return None,
    })
}

/// Shortens "learns that such a value is chosen for instance 3" to two words.
fn agreement(text: &str) -> String {
    let verb = text.split(' ').next().unwrap_or_default();
    match text.rsplit_once("instance ") {
        Some((_, instance)) => format!("{verb} #{instance}"),
        None if verb == "asks" => "asks for votes".to_owned(),
        None => text.split(" on ").flat_map(|it| it.split(" transaction")).take(1).collect(),
    }
}

/// Shortens "holds the lease on 3 with token 7" to three words, and so on.
fn lease(text: &str) -> String {
    match text.split_once(" under ") {
        Some((_, token)) => format!("accepts {token}"),
        None => {
            text.split(" with ").next().unwrap_or_default().replace("the lease on ", "lease\u{a0}")
        }
    }
}

/// Shortens "changes object 0 at revision 5" to two words, and so on.
fn delivery(text: &str) -> String {
    let revision = text.split_once("revision ").map(|(before, rest)| {
        let number = rest.split(' ').next().unwrap_or_default();
        let verb = before.split(' ').next().unwrap_or_default();
        if verb == "changes" { format!("revision {number}") } else { format!("{verb} {number}") }
    });
    revision.unwrap_or_else(|| text.split(" (").next().unwrap_or_default().to_owned())
}

/// The digest of the log entry that a claim is about.
pub(in crate::report) fn content(fact: EventFields<'_>) -> Option<&str> {
    if !["append", "apply", "agreement"].contains(&fact.text("claim")) {
        return None;
    }
    fact.text("text").split([' ', '(', ')']).find(|word| is_digest(word))
}

/// A sentence with shortened digests.
pub(in crate::report) fn short(text: &str) -> String {
    let label = text.split(' ').map(|word| if is_digest(word) { &word[..DIGITS] } else { word });
    label.collect::<Vec<_>>().join(" ")
}

fn is_digest(word: &str) -> bool {
    word.len() == 16 && word.chars().all(|digit| digit.is_ascii_hexdigit())
}
