//! Random histories of registers, for tests that compare a checker with a search of all orders.

use elara_base::history::{HistoryEvent, Operation, Value};
use proptest::prelude::*;
use proptest::sample::Index;
use proptest::strategy::ValueTree;
use proptest::test_runner::TestRunner;

use crate::testing::Script;

/// An operation in a random history of registers, with the value that it writes or reads. Each
/// write has its own value; 0 is nil.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Access {
    pub process: u64,
    pub key: i64,
    pub writes: bool,
    pub value: i64,
}

/// Random histories of sequential operations on registers. A read returns any value that was, is or
/// will be written to its key, or nil.
pub(crate) fn accesses(keys: i64) -> impl Strategy<Value = Vec<Access>> {
    let access = (0..3_u64, 0..keys, any::<bool>(), any::<Index>());
    proptest::collection::vec(access, 2..=7).prop_map(|drawn| {
        // Each write stores its position in the history, counted from 1.
        let mut written = Vec::new();
        for (position, &(_, key, writes, _)) in (1_i64..).zip(&drawn) {
            if writes {
                written.push((key, position));
            }
        }

        let mut accesses = Vec::new();
        for (position, &(process, key, writes, choice)) in (1_i64..).zip(&drawn) {
            let of_key = written.iter().filter(|(written_key, _)| *written_key == key);
            let readable: Vec<i64> = of_key.map(|(_, value)| *value).chain([0]).collect();
            let value = if writes { position } else { *choice.get(&readable) };
            accesses.push(Access { process, key, writes, value });
        }
        accesses
    })
}

/// The history of clients with these operations.
pub(crate) fn recorded(accesses: &[Access]) -> Vec<HistoryEvent> {
    let mut script = Script::new();
    for &Access { process, key, writes, value } in accesses {
        let value = if value == 0 { Value::Nil } else { Value::Int(value) };
        let operation = if writes {
            Operation::new("write", key, value.clone())
        } else {
            Operation::new("read", key, Value::Nil)
        };
        script = script.invoke(process, operation).ok(process, value);
    }
    script.recorded()
}

/// Calls `check` with random histories, always the same ones. `check` returns its verdict; both
/// verdicts must be frequent.
pub(crate) fn for_random_accesses(keys: i64, mut check: impl FnMut(&[Access]) -> bool) {
    let mut runner = TestRunner::deterministic();
    let strategy = accesses(keys);

    let mut verdicts = [0, 0];
    for _ in 0..5_000 {
        let tree = strategy.new_tree(&mut runner).expect("nothing is rejected");
        verdicts[usize::from(check(&tree.current()))] += 1;
    }

    assert!(verdicts.iter().all(|count| *count > 200), "{verdicts:?}");
}

/// Whether `placed` can be extended by all of `rest`, in some order, so that `may_follow` allows
/// each element after those before it, and the whole order satisfies `wanted`.
pub(crate) fn any_order(
    placed: &mut Vec<usize>,
    rest: &[usize],
    may_follow: &impl Fn(&[usize], usize) -> bool,
    wanted: &impl Fn(&[usize]) -> bool,
) -> bool {
    if rest.is_empty() {
        return wanted(placed);
    }

    rest.iter().enumerate().any(|(index, &next)| {
        if !may_follow(placed, next) {
            return false;
        }

        let others = [&rest[..index], &rest[index + 1..]].concat();
        placed.push(next);
        let found = any_order(placed, &others, may_follow, wanted);
        placed.pop();
        found
    })
}
