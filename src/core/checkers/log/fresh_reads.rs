//! **Fresh reads**: a node answers a read only after it has applied each write to that key which
//! was acknowledged before the read began.
//!
//! Source: Ongaro 2014 (dissertation), section 6.4. `linearizability` finds the same bugs by their
//! values. This checker says how far the node was behind, so it needs answers whose versions are
//! the indices of one log.

use elara_base::history::{Phase, Value, functions};
use elara_base::primitives::ids::{ClientId, LogIndex, RequestId};
use elara_base::primitives::sorted::SortedMap;
use elara_base::primitives::time::Instant;
use elara_base::trace::{Event, Fact, Interest};

use crate::checker_set::BuiltInChecker;
use crate::registry::{AppliesTo, Build, RegistryEntry, new_checker};
use crate::run_state::RunState;
use crate::{Category, Property, Verdict, Violation, When};

pub(crate) const ENTRY: RegistryEntry = RegistryEntry {
    property: Property {
        about: "A read is answered from a log that is applied through each acknowledged write to \
            its key.",
        is_required: false,
        category: Category::Incidental,
        ..Property::new("fresh-reads", When::Always)
    },
    applies_to: AppliesTo::SystemsThatPromiseIt,
    interest: Interest::HISTORY,
    source: "Ongaro 2014 (dissertation), section 6.4",
    needs: "the history, with log indices as the versions of answers",
    build: Build::Once(new_checker::<FreshReads>),
};

#[derive(Clone, Copy, Debug)]
struct IndexedWrite {
    index: LogIndex,
    request: RequestId,
}

#[derive(Debug, Default)]
struct FreshReads {
    /// The write to each key that was acknowledged last.
    writes: SortedMap<Value, IndexedWrite>,
    /// The write that the latest read of each client must reflect.
    required: SortedMap<ClientId, Option<IndexedWrite>>,
    has_compared: bool,
}

impl BuiltInChecker for FreshReads {
    /// When a read is invoked, notes the last acknowledged write to its key. The version in the
    /// read's answer is the index that its node had applied, and must reach that write's index.
    fn observe(&mut self, event: &Event, _: &RunState) -> Result<(), Violation> {
        let Fact::History(history) = &event.fact else { return Ok(()) };
        let key = &history.operation.key;
        let applied = LogIndex(history.version);
        let is_plain_read = history.operation.function == functions::READ;

        match history.phase {
            Phase::Invoke if is_plain_read => {
                self.required.insert(history.client, self.writes.get(key).copied());
            }
            Phase::Ok if is_plain_read => {
                let Some(&Some(write)) = self.required.get(&history.client) else { return Ok(()) };
                self.has_compared = true;

                if applied < write.index {
                    let message = format!(
                        "request {} is answered from a log that is applied through {applied} \
                         only, though request {} was acknowledged at {}",
                        history.request, write.request, write.index
                    );
                    let violation = Violation::new(event.at, message).because(event);
                    return Err(violation.about(history.request).about(write.request));
                }
            }
            Phase::Ok if history.version > 0 && !history.operation.is_read() => {
                let write = IndexedWrite { index: applied, request: history.request };
                self.writes.insert(key.clone(), write);
            }
            _ => {}
        }
        Ok(())
    }

    fn can_continue(&self) -> bool {
        true
    }

    fn finish(&mut self, _: Instant, _: &RunState) -> Verdict {
        Verdict::ok_if(self.has_compared, "no read followed a write whose answer had a version")
    }
}

#[cfg(test)]
mod tests {
    use crate::testing::{Script, assert_ok, assert_unknown, assert_violation, read, write};

    const NAME: &str = "fresh-reads";

    #[test]
    fn a_read_must_reflect_an_earlier_write_but_not_a_concurrent_one() {
        let writing = || Script::new().invoke(1, write(1)).ok_at(1, 2).invoke(1, write(2));
        let later = writing().ok_at(1, 3).invoke(2, read()).ok_at(2, 2);
        assert_violation(&later.check(NAME), "applied through index 2 only");
        assert_ok(&writing().invoke(2, read()).ok_at(1, 3).ok_at(2, 2).check(NAME));
    }

    #[test]
    fn answers_without_versions_prove_nothing() {
        let script = Script::new().invoke(1, write(1)).ok(1, 1).invoke(2, read()).ok(2, 0);
        assert_unknown(&script.check(NAME), "had a version");
    }
}
