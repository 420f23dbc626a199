//! A message as a table of its fields, from the text of its `{:?}`.

use elara_base::system::MessageFields;
use elara_base::words::Words;
use elara_base::words::debug::{Brackets, Composite, PartLabel};

/// A number with this many digits is a random id, of which the last few digits are enough.
const ID_DIGITS_MIN: usize = 16;
const ID_DIGITS_SHOWN: usize = 4;

/// The names and values of a message's fields. If `protocol` lists its type, it has the listed
/// fields under the protocol's names. Otherwise it has all fields under their names in the code.
#[must_use]
pub fn message_fields(
    content: &str,
    protocol: &[MessageFields],
    words: &Words<'_>,
) -> Vec<(String, String)> {
    let row = |name: &str, value| (name.to_owned(), shorten_ids(&words.plain_field(name, value)));

    // Unwrap the message layer by layer, until a layer is listed or is a struct.
    let mut inner = content;
    while let Some(composite) = Composite::parse(inner) {
        // A variant may have the name of the struct inside it.
        let listed = protocol.iter().filter(|(name, _)| *name == composite.name);
        let rows: Vec<_> = listed
            .flat_map(|(_, fields)| *fields)
            .filter_map(|(path, name)| Some(row(name, value_at(inner, path)?)))
            .collect();
        if !rows.is_empty() {
            return rows;
        }

        match composite.parts.last() {
            // The variant of a wrapper has its message last: `Group(id, message)`.
            Some((_, last)) if composite.brackets == Brackets::Round => inner = last,
            Some(_) if composite.is_struct() => {
                let fields = composite.parts.iter();
                let name = |label| field_name(label).replace('_', " ");
                return fields.map(|(label, value)| row(&name(*label), value)).collect();
            }
            _ => break,
        }
    }

    if content.is_empty() { Vec::new() } else { vec![row("content", content)] }
}

/// The value at a path such as `previous.index`. The fields of a tuple have their positions.
fn value_at<'a>(value: &'a str, path: &str) -> Option<&'a str> {
    path.split('.').try_fold(value, |value, field| {
        let mut parts = Composite::parse(value)?.parts.into_iter();
        let part = parts.find(|(label, _)| field_name(*label) == field);
        part.map(|(_, part)| part)
    })
}

/// The name of a field, or the position of a value in a tuple.
fn field_name(label: PartLabel<'_>) -> String {
    match label {
        PartLabel::Only => "0".to_owned(),
        _ => label.to_string().trim_start_matches('.').to_owned(),
    }
}

/// Replaces each long number, presumably a random id, by an ellipsis and its last four digits.
fn shorten_ids(text: &str) -> String {
    let shorten = |part: &str| match part.bytes().take_while(u8::is_ascii_digit).count() {
        digits @ ID_DIGITS_MIN.. => format!("\u{2026}{}", &part[digits - ID_DIGITS_SHOWN..]),
        _ => part.to_owned(),
    };
    text.split_inclusive(|letter: char| !letter.is_ascii_digit()).map(shorten).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn table(content: &str, protocol: &[MessageFields]) -> Vec<String> {
        let fields = message_fields(content, protocol, &Words::default());
        fields.iter().map(|(name, value)| format!("{name}: {value}")).collect()
    }

    #[test]
    fn a_wrapped_message_has_the_fields_of_its_protocol_or_else_those_of_its_code() {
        let content = "Group(GroupId(1), Vote(Ask { last: At { index: LogIndex(3) }, \
                       boot_id: 11934540092876604392 }))";
        let protocol: MessageFields = ("Ask", &[("last.index", "lastLogIndex")]);
        assert_eq!(table(content, &[protocol]), ["lastLogIndex: 3"]);
        assert_eq!(table(content, &[]), ["last: at (index 3)", "boot id: \u{2026}4392"]);
        assert_eq!(table("write k0 10", &[]), ["content: write k0 10"]);
    }
}
