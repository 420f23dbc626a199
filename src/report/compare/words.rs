//! Events of the trace as short sentences.

use crate::kernel::sorted::SortedMap;
use crate::run::report::{Claim, DiskAction, Event, Fact, HistoryEvent, Phase, RunReport, Stop};

/// The number of digits in the digest of an entry.
const DIGEST_DIGITS: usize = 16;
/// The number of digits that are enough to tell two of them apart.
const SHORT_DIGITS: usize = 4;

/// An event as a sentence: its subject, and the rest. Digests are replaced by their meaning, if `contents` has it.
pub(super) fn sentence(
    run: &RunReport,
    event: &Event,
    contents: &SortedMap<String, String>,
) -> (String, String) {
    let subject =
        run.endpoint_of(event).map(|it| run.overview.endpoint_name(it)).unwrap_or_default();
    let end = |endpoint| run.overview.endpoint_name(endpoint);
    let clause = match &event.fact {
        Fact::Started { incarnation: 1 } => "starts".into(),
        Fact::Started { .. } => "restarts".into(),
        Fact::Stopped(Stop::Crash) => "crashes".into(),
        Fact::Stopped(Stop::PowerFailure) => "loses power".into(),
        Fact::Stopped(Stop::Exit(why)) => format!("stops itself: {why}"),
        Fact::Paused => "is paused".into(),
        Fact::Resumed => "resumes".into(),
        Fact::Wiped => "gets an empty disk".into(),
        Fact::DiskSuspect => "has a disk that may lose data from now on".into(),
        Fact::Sent { to, kind, .. } => format!("sends message {kind} to {}", end(*to)),
        Fact::Delivered { from, kind, .. } => {
            format!("receives message {kind} from {}", end(*from))
        }
        Fact::Lost { to, kind, .. } => {
            return (format!("message {kind} from {subject} to {}", end(*to)), "is lost".into());
        }
        Fact::Held { to, .. } => {
            format!("has a message to {} that waits on a stalled link", end(*to))
        }
        Fact::Misaddressed { to, kind, .. } => format!("sends {kind} to {to}, which is unknown"),
        Fact::LinkDown { peer } => {
            format!("notices that its connection to {} is broken", run.overview.name(*peer))
        }
        Fact::TimerFired { .. } => {
            let text = run.recording.texts.get(&event.number);
            let name = text.map(|text| split_camel_case(innermost_name(text)) + " ");
            return (format!("{subject}'s {}timer", name.unwrap_or_default()), "fires".into());
        }
        Fact::Requested(_) => "begins to handle the request".into(),
        Fact::Replied { to, .. } => format!("answers {}{}", end(*to), reply(run, event)),
        Fact::Disk { action, bytes, error } => {
            let error = error.map(|error| format!(": {error}")).unwrap_or_default();
            format!("{}{error}", disk(*action, *bytes))
        }
        Fact::DiskLost { was_reported_durable: true, .. } => {
            "loses data that its disk had reported as synced".into()
        }
        Fact::DiskLost { lost, torn, .. } => format!("loses {} unsynced sectors", lost + torn),
        Fact::Claimed(Claim::Apply { index, digest, .. }) => {
            replace_digests(&format!("applies {index} ({digest:016x})"), contents)
        }
        Fact::Claimed(Claim::Holds { digest, .. }) => {
            replace_digests(&format!("stores a value with the digest {digest:016x}"), contents)
        }
        Fact::Claimed(claim) => replace_digests(&run.with_names(&claim.to_string()), contents),
        Fact::Marked(mark) => format!("reaches the mark {mark}"),
        Fact::FaultBegan { kind, .. } => return ("the fault".into(), format!("{kind} begins")),
        Fact::FaultEnded { kind, .. } => return ("the fault".into(), format!("{kind} ends")),
        Fact::LeftCutOff { .. } => "stays cut off in the quiet phase".into(),
        Fact::PhaseBegan(phase) => return ("the".into(), format!("{phase} phase begins")),
        Fact::History(history) => operation(history),
        Fact::Note(_) => run.with_names(&event.fact.to_string()),
    };
    (subject, clause)
}

/// The kind of a reply, such as `: not leader`. Its text is recorded with the next event, which sends it as a message.
fn reply(run: &RunReport, replied: &Event) -> String {
    let text = run.recording.texts.get(&(replied.number + 1)).map_or("", String::as_str);
    let kind = split_camel_case(text.split(|c: char| !c.is_alphanumeric()).next().unwrap_or(""));
    if kind.is_empty() { kind } else { format!(": {kind}") }
}

/// Converts the Rust names in a text to words: `ChangesAfter(0)` becomes `changes after (0)`.
pub(super) fn split_camel_case(text: &str) -> String {
    let mut words = String::new();
    let mut previous = ' ';
    for letter in text.chars() {
        let begins_word = letter == '(' || letter.is_uppercase() && !previous.is_uppercase();
        if begins_word && previous.is_alphanumeric() {
            words.push(' ');
        }
        previous = letter;
        words.extend(letter.to_lowercase());
    }
    words
}

fn operation(HistoryEvent { phase, operation, reason, .. }: &HistoryEvent) -> String {
    match phase {
        Phase::Invoke => format!("asks for {operation}"),
        Phase::Ok => format!("gets its answer: {operation}"),
        Phase::Fail => format!("learns that {operation} failed ({reason})"),
        Phase::Info => format!("does not learn whether {operation} took effect ({reason})"),
    }
}

fn disk(action: DiskAction, bytes: u64) -> String {
    match action {
        DiskAction::Open => "opens a file".into(),
        DiskAction::Read => format!("reads {bytes} bytes from its disk"),
        DiskAction::Write => format!("writes {bytes} bytes to its disk"),
        DiskAction::SetLength => "changes the length of a file".into(),
        DiskAction::Sync | DiskAction::SyncDirectory => "syncs its disk".into(),
        DiskAction::Directory => "lists a directory".into(),
        DiskAction::Rename => "renames a file".into(),
        DiskAction::Remove => "removes a file".into(),
    }
}

/// The name inside the wrappers of a value: `Election` in `Engine(Election)`.
fn innermost_name(text: &str) -> &str {
    let is_name = |c: char| c.is_alphanumeric() || c == '_';
    let mut name = text;
    while let Some((_, inner)) = name.split_once('(')
        && inner.starts_with(char::is_alphabetic)
    {
        name = inner;
    }
    name.split(|c| !is_name(c)).next().unwrap_or_default()
}

/// Replaces each digest by its meaning, and shortens other long numbers, which readers do not need.
fn replace_digests(text: &str, contents: &SortedMap<String, String>) -> String {
    let is_digit = |byte: u8| byte.is_ascii_digit() || (b'a'..=b'f').contains(&byte);
    let words = text.split(' ').map(|word| {
        let bare = word.trim_matches(['(', ')', ',', ';']);
        match contents.get(bare) {
            _ if bare.len() < DIGEST_DIGITS || !bare.bytes().all(is_digit) => word.to_owned(),
            Some(meaning) => word.replace(bare, meaning),
            None if bare.bytes().all(|byte| byte.is_ascii_digit()) => {
                word.replace(bare, &format!("{}…", &bare[..SHORT_DIGITS]))
            }
            None => word.replace(bare, &bare[..SHORT_DIGITS]),
        }
    });
    words.collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timers_have_the_name_inside_their_wrappers() {
        assert_eq!(innermost_name("Engine(Election)"), "Election");
        assert_eq!(innermost_name("Round"), "Round");
        assert_eq!(innermost_name("Part(Retry { after: 3 })"), "Retry");
        assert_eq!(innermost_name("Flush(3)"), "Flush");
    }

    #[test]
    fn rust_names_become_words() {
        assert_eq!(split_camel_case("PingTimeout"), "ping timeout");
        assert_eq!(split_camel_case("ChangesAfter(0)"), "changes after (0)");
        assert_eq!(split_camel_case("BLE"), "ble");
    }

    #[test]
    fn digests_become_what_they_stand_for_and_long_numbers_are_shortened() {
        let contents = SortedMap::from([("00c0ffee00c0ffee".to_owned(), "c0's write".to_owned())]);
        let text = "applies index 5 (00c0ffee00c0ffee)";
        assert_eq!(replace_digests(text, &contents), "applies index 5 (c0's write)");
        let text = "appends index 5 (0123456789abcdef)";
        assert_eq!(replace_digests(text, &contents), "appends index 5 (0123)");
        let text = "votes No on transaction 14527007202975489104";
        assert_eq!(replace_digests(text, &contents), "votes No on transaction 1452…");
    }
}
