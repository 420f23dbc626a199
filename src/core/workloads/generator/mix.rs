//! Chooses functions by their weights, and passes each to the generator of its workload. A scenario
//! that names no workload may mix the functions of several.

use std::rc::Rc;
use std::time::Duration;

use elara_base::history::{FunctionName, HistoryEvent, Operation, Value};
use elara_base::primitives::random::Stream;
use elara_base::primitives::sorted::SortedSet;

use crate::generator::keys::KeyChooser;
use crate::generator::{Choices, OperationGenerator, RunPlan};
use crate::{Workload, resolve};

/// The keys of a scenario's `workload` that decide which operations there are.
#[derive(Clone, Debug, Default)]
pub struct MixOptions<'a> {
    /// The workload, if the scenario names one.
    pub kind: Option<&'a Workload>,
    /// For each client, its functions with their weights.
    pub weights: Vec<&'a [(String, u32)]>,
    /// The functions that a script calls.
    pub scripted: Vec<FunctionName>,
    /// The ranges of arguments. The first for a function counts.
    pub arguments: Vec<(String, (i64, i64))>,
    /// The number of keys.
    pub keys: u64,
    /// The number of writes after which a key retires.
    pub writes_per_key: Option<u64>,
    /// The maximum number of reads and writes in a transaction.
    pub transaction_length: u64,
}

/// A function of a client.
#[derive(Clone, Copy)]
pub(super) struct WeightedFunction {
    pub function: FunctionName,
    pub weight: u32,
    /// The index of its generator in [`Mix::generators`].
    pub generator: usize,
}

/// All generators of one client.
pub struct Mix {
    pub(super) plan: Rc<RunPlan>,
    /// One for each workload that the run uses.
    pub(super) generators: Vec<Box<dyn OperationGenerator>>,
    /// The functions that it draws from.
    pub(super) functions: Vec<WeightedFunction>,
    /// The functions that a script calls. Their weights are 0.
    pub(super) scripted: Rc<[WeightedFunction]>,
    pub(super) next_unique: i64,
}

impl Mix {
    /// Builds the mix of each client, in the order of `options.weights`.
    #[must_use]
    pub fn of_clients(options: MixOptions<'_>) -> Vec<Self> {
        let MixOptions { kind, weights, mut arguments, transaction_length, .. } = options;

        // Look up each function, and collect the workloads that they belong to.
        let mut workloads: Vec<Workload> = Vec::new();
        let mut look_up = |name: &str, weight: u32| {
            let (workload, function) = resolve(kind, name);
            let known = workloads.iter().position(|other| *other == workload);
            let generator = known.unwrap_or(workloads.len());
            if known.is_none() {
                workloads.push(workload);
            }
            WeightedFunction { function, weight, generator }
        };
        let mut functions_by_client: Vec<Vec<WeightedFunction>> = Vec::new();
        for of_client in &weights {
            let functions = of_client.iter().map(|(name, weight)| look_up(name, *weight));
            functions_by_client.push(functions.collect());
        }
        let scripted: SortedSet<FunctionName> = options.scripted.into_iter().collect();
        let scripted: Rc<[_]> = scripted.into_iter().map(|name| look_up(&name, 0)).collect();

        // The workload's ranges come last, so that those of the scenario override them.
        let defaults = kind.iter().flat_map(|kind| kind.arguments);
        arguments.extend(defaults.map(|&(function, range)| (function.to_owned(), range)));
        let has_one_object = kind.is_some_and(|kind| kind.keys == 0);
        let keys = if has_one_object { 0 } else { options.keys };
        let all_functions = functions_by_client.iter().flatten();
        let plan = Rc::new(RunPlan {
            clients: weights.len(),
            functions: all_functions.map(|entry| (entry.function, entry.weight)).collect(),
            arguments,
            keys,
            chooser: KeyChooser::new(keys, options.writes_per_key),
            transaction_length,
        });

        // Each workload creates the generators of all clients. Each client takes one of them.
        let mut by_workload: Vec<_> =
            workloads.iter().map(|workload| (workload.generators)(&plan).into_iter()).collect();
        let mut mixes = Vec::new();
        // The unique numbers of the clients start at 1, 2, 3 and so on, and so never meet.
        for (next_unique, functions) in (1..).zip(functions_by_client) {
            let generators = by_workload
                .iter_mut()
                .map(|remaining| remaining.next().expect("each client has a generator"))
                .collect();
            mixes.push(Self {
                plan: Rc::clone(&plan),
                generators,
                functions,
                scripted: Rc::clone(&scripted),
                next_unique,
            });
        }
        mixes
    }

    /// For a client that draws nothing.
    #[must_use]
    pub fn empty() -> Self {
        Self::of_clients(MixOptions { weights: vec![&[]], ..MixOptions::default() }).remove(0)
    }

    /// Draws an operation; `None` if no function has a weight.
    pub fn draw(&mut self, stream: &mut Stream) -> Option<Operation> {
        self.draw_among(stream, |_| true)
    }

    /// Draws a read, or an update; `None` if no such function has a weight.
    pub fn draw_access(&mut self, stream: &mut Stream, is_read: bool) -> Option<Operation> {
        self.draw_among(stream, |function| {
            Operation::new(function, Value::Nil, Value::Nil).is_read() == is_read
        })
    }

    /// Draws one of the functions that `fits` accepts, by weight, and then its operation.
    fn draw_among(
        &mut self,
        stream: &mut Stream,
        fits: impl Fn(FunctionName) -> bool,
    ) -> Option<Operation> {
        let candidates = self.functions.iter().filter(|entry| fits(entry.function));
        let total_weight: u64 = candidates.clone().map(|entry| u64::from(entry.weight)).sum();

        // Draw a point in the total weight, and find the function into whose share it falls.
        let mut rest = stream.below(total_weight.max(1));
        for &WeightedFunction { function, weight, generator } in candidates {
            let weight = u64::from(weight);
            if rest < weight {
                let mut choices = Choices {
                    stream,
                    plan: &self.plan,
                    next_unique: &mut self.next_unique,
                    probed_key: None,
                    is_probe: false,
                };
                return Some(self.generators[generator].draw(function, &mut choices));
            }
            rest -= weight;
        }
        None
    }

    /// See [`OperationGenerator::learn`].
    pub fn learn(
        &mut self,
        argument: &Value,
        ended: &HistoryEvent,
    ) -> Option<(Duration, Operation)> {
        // Every generator must learn, so do not stop at the first follow-up.
        let mut follow_up = None;
        for generator in &mut self.generators {
            follow_up = generator.learn(argument, ended).or(follow_up);
        }
        follow_up
    }

    /// Adds the arguments that come from earlier answers.
    pub fn complete(&mut self, operation: &mut Operation) {
        for generator in &mut self.generators {
            generator.complete(operation);
        }
    }

    /// The final reads for all that it may have drawn, possibly with duplicates.
    #[must_use]
    pub fn final_reads(&self) -> Vec<Operation> {
        let mut reads = Vec::new();
        for entry in &self.functions {
            reads.extend(self.generators[entry.generator].final_reads(entry.function, &self.plan));
        }
        reads
    }

    /// Begins a round of final operations. Returns the final reads that come from its memory.
    pub fn begin_final(&mut self) -> Vec<Operation> {
        self.generators.iter_mut().flat_map(|generator| generator.begin_final()).collect()
    }

    /// Its next final operation that depends on the answers.
    pub fn next_final(&mut self) -> Option<Operation> {
        self.generators.iter_mut().find_map(|generator| generator.next_final())
    }

    /// The greatest of its generators' estimates of the remaining [`next_final`](Self::next_final)
    /// operations, and that generator's pause before the next one.
    #[must_use]
    pub fn final_operations_left(&self) -> (usize, Duration) {
        self.generators
            .iter()
            .map(|generator| generator.final_operations_left())
            .max()
            .unwrap_or_default()
    }
}
