//! Values that are sent back: the first exercise of Maelstrom.

use elara_base::history::{Function, Phase, Value};
use elara_base::primitives::sorted::SortedMap;
use elara_base::primitives::text::Text;
use elara_base::primitives::time::Instant;
use elara_base::trace::{Event, Fact, Interest};
use elara_checkers::{Checker, Property, Verdict, Violation, When};
use serde_json::json;

use crate::Workload;
use crate::level::Level;
use crate::messages::field;

/// Requests whose replies must repeat their values.
pub static ECHO: Workload = Workload {
    functions: &[(&ECHO_FUNCTION, 1)],
    arguments: &[("echo", (0, 127))],
    levels: || {
        let about = "Each answer has the value of its request.";
        vec![Level::new("same-value", about, |_| Box::new(Echo::default()))]
    },
    ..Workload::new("echo", "Values that are sent back.")
};

/// The start of each text that a program gets. A number follows.
const PREFIX: &str = "Please echo ";

static ECHO_FUNCTION: Function = Function {
    reply: Some("echo"),
    example: [r#"{"type": "echo", "echo": "Please echo 35"}"#, r#"{"echo": "Please echo 35"}"#],
    encode: Some(|call| json!({ "echo": format!("{PREFIX}{}", call.value) })),
    // Any other reply becomes text, so that it equals no request's number.
    decode: Some(|_, echo| {
        let number = echo.as_str().and_then(|text| text.strip_prefix(PREFIX)?.parse().ok());
        Ok(number.map_or_else(|| echo.to_string().as_str().into(), Value::Int))
    }),
    import: |value, _| unwrapped(value).clone(),
    ..Function::new("echo", "Returns its argument.")
};

/// The value in the field `echo`, however deeply nested: Maelstrom records the whole body of the
/// answer.
fn unwrapped(value: &Value) -> &Value {
    field(value, "echo").map_or(value, unwrapped)
}

/// Checks that a response contains the value of its request. In a run, each request must also get
/// one, until the first fault.
#[derive(Debug, Default)]
struct Echo {
    /// The argument of each process's pending request.
    requests: SortedMap<u64, Value>,
    answers: u64,
    /// Whether a node has started, which happens only in a run. A recorded history does not show
    /// whether a request has arrived, so it need not have an answer.
    has_started: bool,
    has_fault: bool,
}

impl Checker for Echo {
    fn property(&self) -> Property {
        Property::of_answers("echo", When::Always)
    }

    fn interest(&self) -> Interest {
        Interest::HISTORY.and(Interest::FAULTS).and(Interest::ARRIVALS)
    }

    fn observe(&mut self, event: &Event) -> Result<(), Violation> {
        self.has_started |= matches!(event.fact, Fact::Started { .. });
        // After a fault, a stop or a lost message, a request may rightly get no answer.
        self.has_fault |=
            matches!(event.fact, Fact::FaultBegan { .. } | Fact::Stopped(_) | Fact::Lost { .. });

        let Fact::History(history) = &event.fact else { return Ok(()) };
        if !history.operation.function.is(&ECHO_FUNCTION) {
            return Ok(());
        }

        // An invocation stores its argument, and the end of the operation takes it out.
        let expected = match history.phase {
            Phase::Invoke => self.requests.insert(history.process, history.operation.value.clone()),
            _ => self.requests.remove(&history.process),
        };
        let Some(expected) = expected else { return Ok(()) };
        let returned = &history.operation.value;

        self.answers += u64::from(history.phase == Phase::Ok);
        let got = match history.phase {
            Phase::Ok if expected != *returned => returned.to_string(),
            Phase::Fail | Phase::Info if self.has_started && !self.has_fault => {
                format!("no echo ({})", history.reason)
            }
            _ => return Ok(()),
        };

        let message =
            Text::from(format!("{} asked for {expected} and got ", history.actor())).quote(got);
        Err(Violation::new(event.at, message).because(event).about(history.request))
    }

    fn finish(&mut self, _: Instant) -> Verdict {
        Verdict::ok_if(self.answers > 0, "no `echo` was answered")
    }
}
