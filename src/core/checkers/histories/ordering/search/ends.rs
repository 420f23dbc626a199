//! The start of a search, in one or many configurations, and the configurations in which a segment
//! of a history can end.
//!
//! A *required* operation has an answer, and an *optional* one has an unknown outcome. A required
//! operation is *deferred* if its answer comes after the end of the segment, so that it may also
//! take effect later. A *line* is the position of an invocation or an answer in the history.

use elara_base::primitives::sorted::SortedSet;

use crate::histories::ordering::classes::{ClassId, Classes, Precondition, StateId};
use crate::histories::ordering::frontier::{Frontier, RealTime};
use crate::histories::ordering::memo::{Memo, UseCounts};
use crate::histories::ordering::optional::{Optional, Pool};
use crate::histories::ordering::reachability::Reachability;
use crate::histories::ordering::recording::Call;
use crate::histories::ordering::search::{Choice, ObjectState, STALL_STEPS, Search};
use crate::models::SequentialSpecification;

/// A configuration of an object between two segments of its history.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::histories) struct Configuration<T> {
    pub state: T,
    /// The invocation lines, in ascending order, of the operations that have already taken effect,
    /// although their answer comes later or never.
    pub linearized: Vec<usize>,
}

/// A start of the search: the state of each object, and the operations that have taken effect
/// already.
#[derive(Clone, Debug)]
pub(super) struct Start {
    states: Vec<StateId>,
    linearized: Vec<Choice>,
}

impl<'a, S: SequentialSpecification + ?Sized> Search<'a, S, RealTime> {
    /// A search by real time, for one object that may start in any of these configurations.
    ///
    /// If `end` is given, the history continues on that line, and the search finds every
    /// configuration that is possible there. `calls` then contains all operations that were invoked
    /// before `end`, some with answers after it.
    pub fn starting_at(
        specification: &'a S,
        starts: &[Configuration<S::State>],
        calls: &[Call],
        end: Option<usize>,
    ) -> Self {
        Self::build(specification, calls, Some(starts), end)
    }
}

impl<'a, S: SequentialSpecification + ?Sized, F: Frontier> Search<'a, S, F> {
    /// A search for a legal order of these operations, given in the order of invocation.
    pub fn new(specification: &'a S, calls: &[Call]) -> Self {
        Self::build(specification, calls, None, None)
    }

    /// Prepares a search; `starts` and `end` are those of `starting_at`. Without `starts`, each
    /// object begins in its initial state.
    fn build(
        specification: &'a S,
        calls: &[Call],
        starts: Option<&[Configuration<S::State>]>,
        end: Option<usize>,
    ) -> Self {
        let mut classes = Classes::new(specification);
        let call_classes: Vec<ClassId> = calls.iter().map(|call| classes.class_of(call)).collect();
        let initial = classes.initial();
        let start_states: Option<Vec<StateId>> = starts.map(|starts| {
            assert!(initial.len() <= 1, "a segment belongs to one object");
            // The only object has the index 0.
            starts.iter().map(|start| classes.intern_state(0, start.state.clone())).collect()
        });

        let (required, optional): (Vec<usize>, Vec<usize>) =
            (0..calls.len()).partition(|&call| calls[call].answer.is_some());
        let pick = |indices: &[usize]| indices.iter().map(|&call| &calls[call]).collect::<Vec<_>>();
        let mut search = Self {
            frontier: F::new(&pick(&required), &pick(&optional)),
            required: required.iter().map(|&call| call_classes[call]).collect(),
            deferred: Vec::new(),
            needs_exact_state: Vec::new(),
            remaining: 0,
            optional: Optional::default(),
            states: initial
                .iter()
                .map(|&state| ObjectState { state, is_unobserved: false })
                .collect(),
            used: UseCounts::new(),
            reachability: Reachability::new(&classes),
            memo: Memo::default(),
            trail: Vec::new(),
            stack: Vec::new(),
            moves: Vec::new(),
            fewest_remaining: usize::MAX,
            progress_steps: 0,
            stall_steps: STALL_STEPS,
            best_first: None,
            may_refute: matches!(starts, Some([start]) if start.linearized.is_empty()),
            starts: Vec::new(),
            longest: Vec::new(),
            longest_required: 0,
            verdict: None,
            finds_all_ends: end.is_some(),
            ends: Vec::new(),
            finds_longest: false,
            steps: 0,
            next: Vec::new(),
            key: Vec::new(),
            required_indices: required,
            optional_indices: optional,
            classes,
        };

        // Count all operations as remaining, so that the search knows which states are still
        // needed, and which can still be produced.
        let optional_classes: Vec<ClassId> =
            search.optional_indices.iter().map(|&call| call_classes[call]).collect();
        search.optional = Optional::new(&search.classes, &optional_classes);
        for class in &optional_classes {
            search.reachability.count_optional(&search.classes, *class, 1);
        }

        for (call, &index) in (0..).zip(&search.required_indices) {
            let class = search.required[call as usize];
            let answer = calls[index].answer.as_ref().expect("a required operation has an answer");
            if end.is_some_and(|end| answer.line >= end) {
                search.deferred.push(call);
                search.reachability.count_optional(&search.classes, class, 1);
                continue;
            }
            search.remaining += 1;
            search.reachability.count_required(&search.classes, class, 1);
            if matches!(search.classes.class(class).precondition, Precondition::Exactly { .. }) {
                search.needs_exact_state.push(call);
            }
        }

        search.starts = match starts.zip(start_states) {
            Some((starts, states)) => {
                let to_start = |(start, state)| Start {
                    states: vec![state],
                    linearized: search.linearized_in(calls, start),
                };
                let mut starts: Vec<Start> = starts.iter().zip(states).map(to_start).collect();
                // The search pops starts from the end. It should begin with the first, which often
                // used fewer operations of unknown outcome than later ones with the same state, and
                // then subsumes them (rule 4 in `ordering.rs`).
                starts.reverse();
                starts
            }
            None => vec![Start { states: initial, linearized: Vec::new() }],
        };
        search
    }

    /// The operations in `calls` that have taken effect in this configuration.
    fn linearized_in(&self, calls: &[Call], start: &Configuration<S::State>) -> Vec<Choice> {
        let position_of = |indices: &[usize], line: usize| {
            indices.binary_search_by_key(&line, |&index| calls[index].line).ok()
        };
        let choice_of = |&line: &usize| {
            if let Some(call) = position_of(&self.required_indices, line) {
                return Some(Choice::Required(call as u32));
            }
            let call = position_of(&self.optional_indices, line)? as u32;
            let contains_call = |pool: &Pool| pool.calls.binary_search(&call).is_ok();
            let pool = self.optional.pools.iter().position(contains_call)?;
            Some(Choice::Optional(pool as u32))
        };
        start.linearized.iter().filter_map(choice_of).collect()
    }

    /// The possible ends found so far; all of them once `run` has returned `Some(true)`.
    pub fn ends(&self, calls: &[Call]) -> SortedSet<Configuration<S::State>> {
        let end = |(state, indices): &(StateId, Vec<usize>)| {
            let mut linearized: Vec<usize> =
                indices.iter().map(|&index| calls[index].line).collect();
            linearized.sort_unstable();
            let (_, state) = self.classes.state(*state);
            Configuration { state: state.clone(), linearized }
        };
        self.ends.iter().map(end).collect()
    }

    /// Starts the search from this configuration. Returns whether it has succeeded.
    pub(super) fn start(&mut self, start: Start) -> bool {
        assert!(self.trail.is_empty(), "all earlier changes were undone");

        for (current, &state) in self.states.iter_mut().zip(&start.states) {
            *current = ObjectState { state, is_unobserved: false };
        }
        for choice in start.linearized {
            match choice {
                Choice::Required(call) => self.place(call),
                Choice::Optional(pool) => self.take_optional(pool),
            }
        }

        // Drop this start if some answer needs a state that it can never reach. Undoing to 0
        // empties the undo log.
        if !self.finds_longest && self.reachability.any_is_unreachable(&self.classes, &start.states)
        {
            self.undo(0);
            return false;
        }

        self.steps += 1;
        self.enter(0)
    }

    /// The indices of the deferred and the optional operations that have taken effect.
    pub(super) fn linearized(&self) -> Vec<usize> {
        let deferred = self.deferred.iter().filter(|call| !self.frontier.is_remaining(**call));
        let deferred = deferred.map(|call| self.required_indices[*call as usize]);
        let optional = self.used.iter().flat_map(|&(pool, count)| {
            let calls = &self.optional.pools[pool as usize].calls;
            calls[..count as usize].iter().map(|call| self.optional_indices[*call as usize])
        });
        deferred.chain(optional).collect()
    }
}
