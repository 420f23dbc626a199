//! The updates with which the recovery phase tests a system.
//!
//! A probe says only what to update. Each attempt draws fresh values, so checkers that need unique
//! writes can judge it, however many attempts have had an unknown outcome.

use elara_base::history::{FunctionName, Operation};
use elara_base::primitives::random::Stream;

use crate::generator::{Choices, Mix, OperationGenerator};
use crate::set;

/// An update that must succeed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Probe {
    /// A call of this function, on the key with this number.
    OfKey(FunctionName, u64),
    /// An update like this one, which a client has invoked or a script states.
    Like(Operation),
}

impl Probe {
    const fn function(&self) -> FunctionName {
        match self {
            Self::OfKey(function, _) => *function,
            Self::Like(example) => example.function,
        }
    }
}

impl Mix {
    /// The update functions that this client draws, each with the number of keys to probe.
    pub fn updates(&self) -> impl Iterator<Item = (FunctionName, u64)> {
        self.functions.iter().filter_map(|entry| {
            let keys = self.generators[entry.generator].probed_keys(entry.function, &self.plan);
            let is_drawn_update = entry.weight > 0 && keys > 0;
            is_drawn_update.then_some((entry.function, keys))
        })
    }

    /// Whether it draws this function. It does not draw follow-ups.
    #[must_use]
    pub fn draws(&self, function: FunctionName) -> bool {
        self.functions.iter().any(|entry| entry.function == function && entry.weight > 0)
    }

    /// Makes this client's unique numbers greater than `highest`, and than the values of keys that
    /// retire. All clients of a run must get the same call, so that their numbers stay disjoint.
    pub fn skip_values(&mut self, highest: u32) {
        // The element of a set is one less than its unique number.
        let highest = i64::from(highest) + i64::from(self.draws(set::ADD.name.into()));
        self.next_unique += highest.max(self.plan.chooser.value_max() as i64);
    }

    /// The next attempt of a probe.
    pub fn attempt(&mut self, probe: &Probe, stream: &mut Stream) -> Operation {
        let (generator, mut choices) = self.generator_of(probe, stream);
        match probe {
            Probe::OfKey(function, _) => generator.draw(*function, &mut choices),
            Probe::Like(example) => generator.renew(example, &mut choices),
        }
    }

    /// An operation after which a probe may succeed. `failed` is the probe's last attempt, which
    /// failed on a precondition, as a CAS does on another value.
    pub fn unblock(
        &mut self,
        probe: &Probe,
        failed: &Operation,
        stream: &mut Stream,
    ) -> Option<Operation> {
        // Nothing is known about the preconditions of a system's own function. Any other update of
        // its key may establish them.
        if let Probe::OfKey(function, key) = *probe
            && !function.is_defined()
        {
            let others: Vec<_> = self.updates().filter(|(other, _)| *other != function).collect();
            let &(other, keys) = stream.pick(&others)?;
            return Some(self.attempt(&Probe::OfKey(other, key % keys), stream));
        }

        let (generator, mut choices) = self.generator_of(probe, stream);
        generator.unblock(failed, &mut choices)
    }

    /// The generator of a probe's function, and the choices for one attempt.
    fn generator_of<'a>(
        &'a mut self,
        probe: &Probe,
        stream: &'a mut Stream,
    ) -> (&'a mut dyn OperationGenerator, Choices<'a>) {
        // Two workloads may have functions of the same name, so compare the definitions too.
        let wanted = probe.function();
        let mut entries = self.functions.iter().chain(self.scripted.iter());
        let entry = entries
            .find(|entry| entry.function == wanted && entry.function.is(wanted.definition()))
            .expect("a probe has a function of its client");

        let probed_key = match probe {
            Probe::OfKey(_, key) => Some(*key),
            Probe::Like(_) => None,
        };
        let choices = Choices {
            stream,
            plan: &self.plan,
            next_unique: &mut self.next_unique,
            probed_key,
            is_probe: true,
        };
        (&mut *self.generators[entry.generator], choices)
    }
}
