//! Random histories of concurrent clients of a correct object.

use elara_base::history::{HistoryEvent, Operation, Value};
use proptest::prelude::Rng;
use proptest::test_runner::{RngAlgorithm, TestRng};

use crate::models::SequentialSpecification;
use crate::testing::Script;

pub(crate) type Model<'a> = &'a dyn SequentialSpecification<State = Value>;

/// Clients that call a correct object at random moments. One call in `crash_odds` has an unknown
/// outcome, and the history ends when all have ended.
pub(crate) struct Clients<'a> {
    pub model: Model<'a>,
    pub count: u64,
    pub crash_odds: u64,
    /// A read takes this many times as long as an update.
    pub read_time: u64,
}

/// Draws numbers below a bound.
pub(crate) fn random(seed: u64) -> impl FnMut(u64) -> u64 {
    let bytes = [seed.to_le_bytes(), [1; 8]].concat();
    let mut random = TestRng::from_seed(RngAlgorithm::XorShift, &bytes);
    move |bound| (random.next_u64() >> 16) % bound
}

impl Clients<'_> {
    pub fn play(
        &self,
        operations: Vec<Operation>,
        below: &mut impl FnMut(u64) -> u64,
    ) -> Vec<HistoryEvent> {
        let mut script = Script::new();
        let mut state = self.model.initial();
        let mut waiting = operations.into_iter();
        let mut running: Vec<Option<(Operation, Option<Value>)>> = vec![None; self.count as usize];

        while waiting.len() > 0 || running.iter().any(Option::is_some) {
            let client = below(self.count);
            let slot = &mut running[client as usize];
            match slot.take() {
                None => {
                    let Some(operation) = waiting.next() else { continue };
                    script = script.invoke(client, operation.clone());
                    *slot = Some((operation, None));
                }
                Some(call) if call.0.function == "read" && below(self.read_time) > 0 => {
                    *slot = Some(call);
                }
                Some(_) if below(2 * self.crash_odds) == 0 => script = script.info(client),
                Some((_, Some(answer))) => script = script.ok(client, answer),
                Some((operation, None)) => {
                    let Some((after, answer)) = self.model.step(&state, &operation) else {
                        script = script.fail(client);
                        continue;
                    };
                    state = after;
                    *slot = Some((operation, Some(answer)));
                }
            }
        }
        script.recorded()
    }
}
