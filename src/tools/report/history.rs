//! The history of a run as a file in Jepsen's format: JSON lines, or EDN.

use elara_base::history::{HistoryEvent, Phase, Value};
use elara_history_check::Remark;
use serde_json::{Map, Value as Json, json};

/// One line of a file.
struct Line<'a> {
    /// `None` for a remark.
    process: Option<u64>,
    phase: Phase,
    function: &'a str,
    value: Value,
    time: u64,
    /// The intended start of an invocation that is late.
    due: Option<u64>,
    error: &'a str,
}

/// The remarks and the events, in the order of time. Remarks are entries like those of Jepsen's
/// nemesis, which its checkers skip.
fn lines<'a>(history: &'a [HistoryEvent], remarks: &'a [Remark]) -> Vec<Line<'a>> {
    let remarks = remarks.iter().map(|Remark { subject, value, time, .. }| Line {
        process: None,
        phase: Phase::Info,
        function: subject,
        value: value.clone(),
        time: *time,
        due: None,
        error: "",
    });
    let events = history.iter().map(|event| Line {
        process: Some(event.process),
        phase: event.phase,
        function: &event.operation.function,
        value: keyed_value(event),
        time: event.at.as_nanos(),
        due: (event.due() < event.at).then(|| event.due().as_nanos()),
        error: event.reason,
    });

    let mut lines: Vec<Line<'a>> = remarks.chain(events).collect();
    lines.sort_by_key(|line| line.time);
    lines
}

/// One JSON object for each event and each remark. With keys, `value` is `[key, value]`.
#[must_use]
pub fn json_lines(history: &[HistoryEvent], remarks: &[Remark]) -> String {
    let mut text = String::new();
    for (index, line) in lines(history, remarks).into_iter().enumerate() {
        let mut object = Map::new();
        object.insert("index".into(), json!(index));
        object.insert("process".into(), line.process.map_or(json!(Remark::PROCESS), Json::from));
        object.insert("type".into(), json!(line.phase.to_string()));
        object.insert("f".into(), json!(line.function));
        object.insert("value".into(), json!(&line.value));
        object.insert("time".into(), json!(line.time));
        if let Some(due) = line.due {
            object.insert("due".into(), json!(due));
        }
        if !line.error.is_empty() {
            object.insert("error".into(), json!(line.error));
        }

        text += &Json::Object(object).to_string();
        text.push('\n');
    }
    text
}

/// One EDN map for each event and each remark.
#[must_use]
pub fn edn(history: &[HistoryEvent], remarks: &[Remark]) -> String {
    let mut text = String::new();
    for (index, line) in lines(history, remarks).into_iter().enumerate() {
        let Line { process, phase, function, value, time, due, error } = line;
        let process = process.map_or(format!(":{}", Remark::PROCESS), |number| number.to_string());
        let value = to_edn(&value);

        // A system may give its functions names that are not valid keywords.
        let is_keyword = !function.is_empty()
            && function
                .chars()
                .all(|letter| letter.is_ascii_alphanumeric() || "-_".contains(letter));
        let function =
            if is_keyword { format!(":{function}") } else { json!(function).to_string() };

        text += &format!(
            "{{:index {index}, :process {process}, :type :{phase}, :f {function}, :value {value}, \
             :time {time}"
        );
        if let Some(due) = due {
            text += &format!(", :due {due}");
        }
        if !error.is_empty() {
            text += &format!(", :error {}", json!(error));
        }
        text += "}\n";
    }
    text
}

/// The value of an event; `[key, value]` if its operation has a key.
fn keyed_value(event: &HistoryEvent) -> Value {
    let operation = &event.operation;
    match &operation.key {
        Value::Nil => operation.value.clone(),
        key => Value::list([key.clone(), operation.value.clone()]),
    }
}

fn to_edn(value: &Value) -> String {
    match value {
        Value::Nil => "nil".to_owned(),
        Value::Int(number) => number.to_string(),
        // The escapes of JSON strings are a subset of EDN's.
        Value::Text(string) => json!(&**string).to_string(),
        Value::List(values) => {
            format!("[{}]", values.iter().map(to_edn).collect::<Vec<_>>().join(" "))
        }
    }
}

#[cfg(test)]
mod tests {
    use elara_base::history::{EndedBy, Lateness, Operation, functions};
    use elara_base::primitives::ids::{ClientId, RequestId};
    use elara_base::primitives::time::Instant;

    use super::*;

    fn event(phase: Phase, operation: Operation, reason: &'static str) -> HistoryEvent {
        HistoryEvent {
            at: Instant::from_nanos(12_345),
            process: 3,
            client: ClientId(1),
            request: RequestId { session: 1, sequence: 2 },
            phase,
            operation,
            version: 0,
            reason,
            ended_by: EndedBy::default(),
            lateness: Lateness::default(),
        }
    }

    #[test]
    fn lines_have_jepsens_format() {
        let cas = Value::list([Value::Int(1), Value::from("b\"c")]);
        let history = [
            event(Phase::Invoke, Operation::new(functions::CAS, 7, cas), ""),
            event(Phase::Info, Operation::new(functions::READ, Value::Nil, Value::Nil), "timeout"),
        ];

        assert_eq!(
            json_lines(&history, &[]),
            "{\"index\":0,\"process\":3,\"type\":\"invoke\",\"f\":\"cas\",\
             \"value\":[7,[1,\"b\\\"c\"]],\"time\":12345}\n\
             {\"index\":1,\"process\":3,\"type\":\"info\",\"f\":\"read\",\
             \"value\":null,\"time\":12345,\"error\":\"timeout\"}\n"
        );
        assert_eq!(
            edn(&history, &[]),
            "{:index 0, :process 3, :type :invoke, :f :cas, :value [7 [1 \"b\\\"c\"]], :time \
             12345}\n\
             {:index 1, :process 3, :type :info, :f :read, :value nil, :time 12345, :error \
             \"timeout\"}\n"
        );
    }
}
