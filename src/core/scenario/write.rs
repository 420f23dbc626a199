//! The layout of a written scenario, for human readers.

use serde_json::Value;

/// Formats a value. Whatever fits into 100 columns is on one line; everything else is split into
/// indented lines.
pub fn pretty(value: &Value) -> String {
    let mut text = String::new();
    write_value(value, 0, &mut text);
    text.push('\n');
    text
}

/// Appends a value to `text`: on the current line if it fits, or else with a line for each item.
/// `indent` is the depth of nesting.
fn write_value(value: &Value, indent: usize, text: &mut String) {
    const WIDTH: usize = 100;

    let column = text.len() - text.rfind('\n').map_or(0, |newline| newline + 1);
    let inline = one_line(value);
    // The outermost object is always split, because a scenario on one line is hard to read.
    if indent > 0 && column + inline.len() <= WIDTH {
        text.push_str(&inline);
        return;
    }

    match value {
        Value::Array(items) if !items.is_empty() => {
            text.push('[');
            for (index, item) in items.iter().enumerate() {
                begin_item(index, indent, text);
                write_value(item, indent + 1, text);
            }
            new_line(indent, text);
            text.push(']');
        }
        Value::Object(entries) if !entries.is_empty() => {
            text.push('{');
            for (index, (key, item)) in entries.iter().enumerate() {
                begin_item(index, indent, text);
                text.push_str(&Value::from(key.as_str()).to_string());
                text.push_str(": ");
                write_value(item, indent + 1, text);
            }
            new_line(indent, text);
            text.push('}');
        }
        _ => text.push_str(&inline),
    }
}

/// Ends the previous item of a list or object, if there is one, and starts the line of the next.
fn begin_item(index: usize, indent: usize, text: &mut String) {
    if index > 0 {
        text.push(',');
    }
    new_line(indent + 1, text);
}

fn new_line(indent: usize, text: &mut String) {
    text.push('\n');
    text.push_str(&"  ".repeat(indent));
}

/// Formats a value on one line, with spaces after commas and colons.
pub fn one_line(value: &Value) -> String {
    match value {
        Value::Array(items) if !items.is_empty() => {
            let items: Vec<String> = items.iter().map(one_line).collect();
            format!("[{}]", items.join(", "))
        }
        Value::Object(entries) if !entries.is_empty() => {
            let entries = entries
                .iter()
                .map(|(key, item)| format!("{}: {}", Value::from(key.as_str()), one_line(item)));
            format!("{{ {} }}", entries.collect::<Vec<_>>().join(", "))
        }
        other => other.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn short_values_are_on_one_line() {
        let value = json!({ "a": [1, 2], "b": { "c": "d" }, "e": [] });
        let expected = "{\n  \"a\": [1, 2],\n  \"b\": { \"c\": \"d\" },\n  \"e\": []\n}\n";
        assert_eq!(pretty(&value), expected);

        let long: Vec<String> = (0..20).map(|n| format!("node-{n}")).collect();
        let text = pretty(&json!({ "nodes": long }));
        assert!(text.lines().count() == 24 && text.contains("\n    \"node-3\",\n"), "{text}");
    }
}
