//! Operations of unknown outcome: they need not take effect, and those with the same input are
//! interchangeable.

use elara_base::primitives::sorted::SortedMap;

use crate::histories::ordering::classes::{ClassId, Classes, Precondition, StateId};
use crate::models::SequentialSpecification;

/// Optional operations with the same object and input.
#[derive(Debug)]
pub(super) struct Pool {
    pub class: ClassId,
    /// Their indices among the optional operations, in the order of invocation.
    pub calls: Vec<u32>,
}

/// The indices of the pools of one object.
#[derive(Debug, Default)]
pub(super) struct ObjectPools {
    /// The pools that overwrite the state, by the new state.
    pub setters: SortedMap<StateId, Vec<u32>>,
    /// The other pools.
    pub modifiers: Vec<u32>,
}

/// All operations of unknown outcome.
#[derive(Debug, Default)]
pub(super) struct Optional {
    pub pools: Vec<Pool>,
    pub by_object: Vec<ObjectPools>,
}

impl Optional {
    /// Pools the optional operations by their class, which stands for their object and input.
    /// `calls` contains the class of each. A pool that ignores the old state, like a write, is a
    /// setter; any other pool is a modifier.
    pub fn new<S: SequentialSpecification + ?Sized>(
        classes: &Classes<'_, S>,
        calls: &[ClassId],
    ) -> Self {
        let mut optional = Self::default();
        optional.by_object.resize_with(classes.object_count(), ObjectPools::default);

        let mut pool_of: SortedMap<ClassId, u32> = SortedMap::new();
        for (call, &class) in calls.iter().enumerate() {
            let call = call as u32;
            if let Some(pool) = pool_of.get(&class) {
                optional.pools[*pool as usize].calls.push(call);
                continue;
            }

            let pool = optional.pools.len() as u32;
            pool_of.insert(class, pool);
            optional.pools.push(Pool { class, calls: vec![call] });

            let class = classes.class(class);
            let pools = &mut optional.by_object[class.object];
            match class.precondition {
                Precondition::Any { after } => pools.setters.entry(after).or_default().push(pool),
                _ => pools.modifiers.push(pool),
            }
        }
        optional
    }
}

#[cfg(test)]
mod tests {
    use elara_base::history::Operation;

    use super::*;
    use crate::histories::ordering::recording::Recording;
    use crate::models::KeyValue;
    use crate::testing::Script;

    #[test]
    fn equal_operations_are_one_pool_that_overwrites_or_modifies_the_state() {
        let lost = [("write", 5), ("increment", 1), ("write", 5), ("increment", 2), ("write", 6)];
        let script = (1..).zip(lost).fold(Script::new(), |script, (process, (function, value))| {
            script.invoke(process, Operation::new(function, 1, value))
        });
        let calls = Recording::from_history(&script.recorded(), &KeyValue::ALL).calls;
        let mut classes = Classes::new(&KeyValue::ALL);
        let call_classes: Vec<ClassId> = calls.iter().map(|call| classes.class_of(call)).collect();

        let optional = Optional::new(&classes, &call_classes);
        let grouped: Vec<&[u32]> = optional.pools.iter().map(|pool| &*pool.calls).collect();
        assert_eq!(grouped, [&[0, 2][..], &[1], &[3], &[4]]);
        let pools = &optional.by_object[0];
        assert_eq!(pools.modifiers, [1, 2]);
        assert!(pools.setters.values().eq([&vec![0], &vec![3]]), "{:?}", pools.setters);
    }
}
