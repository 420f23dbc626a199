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
        let written: Vec<(i64, i64)> = (1..)
            .zip(&drawn)
            .filter(|(_, (_, _, writes, _))| *writes)
            .map(|(value, (_, key, ..))| (*key, value))
            .collect();
        let access = |(value, (process, key, writes, read)): (i64, &(u64, i64, bool, Index))| {
            let readable = written.iter().filter(|(of, _)| of == key).map(|(_, value)| *value);
            let readable: Vec<i64> = readable.chain([0]).collect();
            let value = if *writes { value } else { *read.get(&readable) };
            Access { process: *process, key: *key, writes: *writes, value }
        };
        (1..).zip(&drawn).map(access).collect()
    })
}

/// The history of clients with these operations.
pub(crate) fn recorded(accesses: &[Access]) -> Vec<HistoryEvent> {
    let value = |value: i64| if value == 0 { Value::Nil } else { Value::Int(value) };
    let done = |script: Script, access: &Access| {
        let Access { process, key, writes, value: shown } = *access;
        let (function, argument) =
            if writes { ("write", value(shown)) } else { ("read", Value::Nil) };
        script.invoke(process, Operation::new(function, key, argument)).ok(process, value(shown))
    };
    accesses.iter().fold(Script::new(), done).recorded()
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

/// Whether there is an order that satisfies `wanted`, in which `may_follow` allows each element
/// after those before it.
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
