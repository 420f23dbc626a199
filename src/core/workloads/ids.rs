//! Ids that are generated once. This is the smallest workload, and so a good one to copy.
//!
//! Source: Jepsen's checker `unique-ids`.

use elara_base::history::{Function, Phase, Value, ValueShape};
use elara_base::primitives::sorted::SortedMap;
use elara_base::primitives::time::Instant;
use elara_base::trace::{Event, Interest};
use elara_checkers::{Checker, ClientCall, ClientCalls, Property, Verdict, Violation, When};

use crate::Workload;
use crate::level::Level;

/// Clients call `generate`, and no two of them may get the same value.
pub static UNIQUE_IDS: Workload = Workload {
    functions: &[(&GENERATE, 1)],
    levels: || {
        vec![Level::new("unique", "No id is generated twice.", |_| Box::<Unique>::default())]
    },
    needs_two_answers: true,
    ..Workload::new("unique-ids", "Ids that are generated once.")
};

static GENERATE: Function = Function {
    argument: ValueShape::Nil,
    reply: Some("id"),
    example: [r#"{"type": "generate"}"#, r#"{"id": "a7"}"#],
    ..Function::new("generate", "Returns a new id, of any type.")
};

#[derive(Default)]
struct Unique {
    calls: ClientCalls,
    seen: SortedMap<Value, ClientCall>,
}

impl Checker for Unique {
    fn property(&self) -> Property {
        Property::of_answers("unique-ids", When::Always)
    }

    fn interest(&self) -> Interest {
        Interest::HISTORY
    }

    fn observe(&mut self, event: &Event) -> Result<(), Violation> {
        let Some(call) = self.calls.observe(event) else { return Ok(()) };
        if call.ended.phase != Phase::Ok || !call.ended.operation.function.is(&GENERATE) {
            return Ok(());
        }

        let id = call.result();
        let Some(earlier) = self.seen.insert(id.clone(), call.clone()) else { return Ok(()) };
        Err(call.contradicts(&earlier, format!("the id {id} was generated twice")))
    }

    fn finish(&mut self, _: Instant) -> Verdict {
        Verdict::ok_if(
            self.seen.len() > 1,
            "there are no two answers to compare, so none could be wrong",
        )
    }
}
