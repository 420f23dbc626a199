//! The search; [`ordering`](super) describes the algorithm and its pruning rules.
//!
//! It looks depth-first for a legal order of the operations. A *required* operation has an answer,
//! and must take effect; an *optional* one has an unknown outcome, and need not. A *class* is all
//! operations with the same object, input and answer, and a *pool* is the optional ones of a
//! class. A *configuration* is the operations that have taken effect, and the resulting states.

mod best_first;
mod ends;

pub(in crate::histories) use ends::Configuration;

use crate::histories::ordering::classes::{Class, ClassId, Classes, Precondition, StateId};
use crate::histories::ordering::frontier::Frontier;
use crate::histories::ordering::memo::{Memo, UseCounts, count, decrement, increment};
use crate::histories::ordering::optional::Optional;
use crate::histories::ordering::reachability::{Reachability, produced_by};
use crate::histories::ordering::refutation::{TimedOperation, is_refuted};
use crate::histories::ordering::search::best_first::BestFirst;
use crate::histories::ordering::search::ends::Start;
use crate::models::{NEVER, RemainingOperation, SequentialSpecification};

/// How many of the next operations that need one exact state are checked for unreachable states.
const LOOKAHEAD: usize = 16;

/// The search has stalled after this many steps without an order longer than all before.
const STALL_STEPS: u64 = 512;
/// After a stall, a look at this many next operations counts as a step, so that the budget bounds
/// the time even if many operations overlap.
const EXAMINED_PER_STEP: u64 = 64;

/// The states of a search may take this much memory for free. Beyond that, each
/// [`STATE_BYTES_PER_STEP`] count as a step, so that the budget bounds the memory even if each
/// state is a long list.
const FREE_STATE_BYTES: u64 = 256 << 20;
const STATE_BYTES_PER_STEP: u64 = 256;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct ObjectState {
    state: StateId,
    /// Whether an operation of unknown outcome produced the state, and no operation has depended on
    /// it yet. Then the next operation must not ignore the state (rule 5).
    is_unobserved: bool,
}

/// The operation that takes effect in one step of the search.
#[derive(Clone, Copy, Debug)]
enum Choice {
    /// A required operation, by index.
    Required(u32),
    /// Any optional operation of this pool.
    Optional(u32),
}

/// A candidate for the next step.
#[derive(Clone, Copy, Debug)]
struct Move {
    setter: Option<OptionalSetter>,
    choice: Choice,
    class: ClassId,
    after: StateId,
}

/// An optional operation that sets the state right before a step (rule 6).
#[derive(Clone, Copy, Debug)]
struct OptionalSetter {
    pool: u32,
    state: StateId,
}

/// A change that backtracking undoes.
#[derive(Clone, Copy, Debug)]
enum Change {
    /// A required operation took effect.
    Placed(u32),
    /// An optional operation of this pool took effect.
    TookOptional(u32),
    /// The object was in this state before.
    ObjectState(usize, ObjectState),
}

/// A visited configuration, with the steps that are left to try.
#[derive(Clone, Copy, Debug)]
struct Frame {
    /// The length of the trail before this configuration.
    trail: usize,
    /// The index of its first step in `moves`.
    moves: usize,
    /// The index of the next step to try.
    next: usize,
}

/// A search for one legal order of operations. It can be interrupted and continued.
#[derive(Debug)]
pub(in crate::histories) struct Search<'a, S: SequentialSpecification + ?Sized, F> {
    classes: Classes<'a, S>,
    /// The class of each required operation.
    required: Vec<ClassId>,
    /// Required operations that are answered after the end of the segment: they take effect in it,
    /// or later.
    deferred: Vec<u32>,
    /// The other required operations that need one exact state.
    needs_exact_state: Vec<u32>,
    /// The number of required operations that must still take effect, without those in `deferred`.
    remaining: usize,
    /// The index of each required operation in the given calls.
    required_indices: Vec<usize>,
    optional_indices: Vec<usize>,
    optional: Optional,
    frontier: F,
    states: Vec<ObjectState>,
    used: UseCounts,
    reachability: Reachability,
    memo: Memo,
    /// The undo log.
    trail: Vec<Change>,
    stack: Vec<Frame>,
    /// The candidate steps of all frames on the stack, one frame after the other.
    moves: Vec<Move>,
    /// The fewest remaining operations so far.
    fewest_remaining: usize,
    /// The number of steps at which the search last got further than before.
    progress_steps: u64,
    /// [`STALL_STEPS`], unless a test sets it.
    stall_steps: u64,
    /// `Some` once the search from the current start has stalled. The stack then has only the
    /// configuration whose steps are being tried.
    best_first: Option<BestFirst>,
    /// Whether the operations are the whole history of an object since a start, and have not been
    /// examined for a refutation yet.
    may_refute: bool,
    /// The configurations from which the search has not started yet.
    starts: Vec<Start>,
    /// The trail of the longest legal order so far.
    longest: Vec<Change>,
    /// The number of required operations in `longest`.
    longest_required: usize,
    verdict: Option<bool>,
    /// Whether to find every possible end, not just one.
    finds_all_ends: bool,
    /// Each end: its state, and the result of [`Self::linearized`].
    ends: Vec<(StateId, Vec<usize>)>,
    /// Whether to search for the longest order, without pruning unreachable states.
    finds_longest: bool,
    /// The number of visited configurations, or what their states count for if that is more.
    pub steps: u64,
    /// The required operations that may take effect next in the current configuration.
    next: Vec<u32>,
    /// A buffer for the memo key of the current configuration.
    key: Vec<u64>,
}

impl<S: SequentialSpecification + ?Sized, F: Frontier> Search<'_, S, F> {
    /// Searches up to `steps` steps for the longest legal order, if there is no complete one. Call
    /// it before [`run`](Self::run). Returns whether it has tried all orders.
    pub fn find_longest(&mut self, steps: u64) -> bool {
        self.finds_longest = true;
        let is_finished = self.run(steps).is_some();
        self.update_longest();
        is_finished
    }

    /// Continues for up to `steps` steps. Returns whether there is a legal order; `None` if that is
    /// undecided.
    pub fn run(&mut self, steps: u64) -> Option<bool> {
        let end = self.steps.saturating_add(steps);
        while self.verdict.is_none() {
            let Some(&Frame { trail, moves, next }) = self.stack.last() else {
                if self.best_first.is_some() {
                    self.expand_next();
                    continue;
                }

                // No step is left to try. Go on with the next start, if there is one.
                self.verdict = match self.starts.pop() {
                    Some(start) => self.start(start).then_some(true),
                    None => Some(!self.ends.is_empty()),
                };
                continue;
            };

            // Backtrack if all steps of the top frame were tried.
            if next == self.moves.len() {
                self.update_longest();
                self.moves.truncate(moves);
                self.undo(trail);
                self.stack.pop();
                continue;
            }

            if self.steps >= end {
                return None;
            }
            if self.has_stalled() {
                if std::mem::take(&mut self.may_refute) && self.is_refuted() {
                    self.verdict = Some(false);
                } else {
                    self.switch_to_best_first();
                }
                continue;
            }

            let charged_bytes = self.classes.state_bytes.saturating_sub(FREE_STATE_BYTES);
            self.steps = (self.steps + 1).max(charged_bytes / STATE_BYTES_PER_STEP);
            self.stack.last_mut().expect("the top frame was read above").next += 1;

            let trail = self.trail.len();
            // `apply` rejects a dead end, and `enter` says whether the order is complete.
            if !self.apply(self.moves[next]) {
                self.undo(trail);
            } else if self.enter(trail) {
                self.verdict = Some(true);
            }
        }
        self.verdict
    }

    /// Whether a depth-first search for one legal order has stopped making progress.
    fn has_stalled(&mut self) -> bool {
        if self.remaining < self.fewest_remaining {
            self.fewest_remaining = self.remaining;
            self.progress_steps = self.steps;
        }
        let must_try_all = self.finds_all_ends || self.finds_longest;
        self.steps - self.progress_steps >= self.stall_steps
            && !must_try_all
            && self.best_first.is_none()
    }

    /// Whether some answer is impossible in any order.
    fn is_refuted(&self) -> bool {
        let Some(spans) = self.frontier.spans() else { return false };
        let required = self.required.iter().zip(spans);
        let required: Vec<_> =
            required.map(|(&class, &span)| TimedOperation { class, span }).collect();

        let mut optional = Vec::new();
        for pool in &self.optional.pools {
            let spans = pool.calls.iter().map(|&call| (self.frontier.earliest_line(call), NEVER));
            optional.extend(spans.map(|span| TimedOperation { class: pool.class, span }));
        }
        optional.sort_unstable_by_key(|operation| operation.span);
        is_refuted(&self.classes, &required, &optional)
    }

    /// Applies a step. Returns false if a remaining answer needs a state that the step has left,
    /// and that is unreachable now.
    fn apply(&mut self, Move { setter, choice, class, after }: Move) -> bool {
        let object = self.classes.class(class).object;
        let before = self.states[object];
        self.trail.push(Change::ObjectState(object, before));

        if let Some(setter) = setter {
            self.take_optional(setter.pool);
        }
        let is_unobserved = match choice {
            Choice::Required(call) => {
                self.place(call);
                false
            }
            Choice::Optional(pool) => {
                self.take_optional(pool);
                true
            }
        };
        self.states[object] = ObjectState { state: after, is_unobserved };

        if self.finds_longest {
            return true;
        }
        let is_lost = |state: StateId| {
            state != after && self.reachability.is_unreachable(&self.classes, state, after)
        };
        !is_lost(before.state) && setter.is_none_or(|setter| !is_lost(setter.state))
    }

    /// Whether one of the next operations needs an unreachable state, or the specification detects
    /// a dead end. This runs for every configuration, so it checks only a few operations; later
    /// ones are checked when the search gets near them.
    fn needs_unreachable_state(&mut self) -> bool {
        if self.finds_longest {
            return false;
        }

        if let [ObjectState { state, .. }] = self.states[..] {
            let mut examined = 0;
            let is_dead_end = self.classes.is_dead_end(state, &mut || {
                let lookahead = self.lookahead();
                examined = lookahead.len() as u64;
                lookahead
            });
            let has_stalled = self.best_first.is_some();
            if has_stalled {
                self.steps += examined / EXAMINED_PER_STEP;
            }
            // A specification that has examined no operation has no lookahead of its own.
            if is_dead_end || (has_stalled && examined == 0 && self.lacks_timely_producer(state)) {
                return true;
            }
        }

        if !self.reachability.needs_lookahead() {
            return false;
        }
        let first_remaining = self.frontier.first_remaining();
        let from = self.needs_exact_state.partition_point(|&call| call < first_remaining);
        let remaining =
            self.needs_exact_state[from..].iter().filter(|&&call| self.frontier.is_remaining(call));
        remaining.take(LOOKAHEAD).any(|&call| {
            let class = self.classes.class(self.required[call as usize]);
            let Precondition::Exactly { before, .. } = class.precondition else {
                unreachable!("`needs_exact_state` lists only these operations");
            };
            let current = self.states[class.object].state;
            self.reachability.is_unreachable(&self.classes, before, current)
        })
    }

    /// Whether one of the next operations needs a state that no operation can produce before its
    /// answer. The counts of [`Reachability`] are cheaper, but miss this if values repeat.
    fn lacks_timely_producer(&self, current: StateId) -> bool {
        let (next, complete_until) = self.frontier.lookahead();
        let required =
            next.iter().map(|&(call, (invoked, _))| (self.required[call as usize], invoked));
        let optional = (0..).zip(&self.optional.pools).filter_map(|(index, pool)| {
            let call = pool.calls.get(count(&self.used, index))?;
            Some((pool.class, self.frontier.earliest_line(*call)))
        });

        // The line from which each state, or any state, can be produced.
        let mut producers = Vec::new();
        let mut any_from = complete_until;
        for (class, invoked) in required.chain(optional) {
            let class = self.classes.class(class);
            if class.precondition == Precondition::Depends && !class.is_read_only {
                any_from = any_from.min(invoked);
            }
            producers.extend(produced_by(class).map(|state| (state, invoked)));
        }

        next.iter().any(|&(call, (_, answered))| {
            let class = self.classes.class(self.required[call as usize]);
            let Precondition::Exactly { before, .. } = class.precondition else { return false };
            let is_timely = |&(state, invoked): &(_, usize)| state == before && invoked < answered;
            answered <= any_from && before != current && !producers.iter().any(is_timely)
        })
    }

    /// The next operations, the optional ones last, for the specification to detect a dead end. The
    /// list has all remaining operations that were invoked before the line `complete_until`.
    fn lookahead(&self) -> Vec<RemainingOperation<'_>> {
        let (next, complete_until) = self.frontier.lookahead();
        let remaining_operation = |class: ClassId, is_required, span| {
            let class = self.classes.class(class);
            RemainingOperation {
                operation: &class.operation,
                answer: class.answer.as_ref(),
                is_required,
                span,
            }
        };

        let required = next.into_iter().map(|(call, span @ (_, answered))| {
            // An operation is marked as required only if all that may precede it are in the list.
            let is_required =
                answered <= complete_until && self.deferred.binary_search(&call).is_err();
            remaining_operation(self.required[call as usize], is_required, span)
        });

        let unused = (0..).zip(&self.optional.pools).flat_map(|(index, pool)| {
            let calls = &pool.calls[count(&self.used, index)..];
            calls.iter().map(move |&call| (pool.class, self.frontier.earliest_line(call)))
        });
        let optional = unused
            .filter(|&(_, invoked)| invoked < complete_until)
            .map(|(class, invoked)| remaining_operation(class, false, (invoked, usize::MAX)));
        required.chain(optional).collect()
    }

    /// Adds a required operation to the order.
    fn place(&mut self, call: u32) {
        self.frontier.place(call);
        self.count_remaining(call, -1);
        self.trail.push(Change::Placed(call));
    }

    /// Adds an optional operation of this pool to the order.
    fn take_optional(&mut self, pool: u32) {
        increment(&mut self.used, pool);
        let class = self.optional.pools[pool as usize].class;
        self.reachability.count_optional(&self.classes, class, -1);
        self.trail.push(Change::TookOptional(pool));
    }

    /// Updates the counts after a required operation took effect (`delta` is -1) or was undone (1).
    fn count_remaining(&mut self, call: u32, delta: i32) {
        let class = self.required[call as usize];
        if self.deferred.binary_search(&call).is_ok() {
            // It may take effect in the next segment instead, so here it is like an optional one.
            self.reachability.count_optional(&self.classes, class, delta);
        } else {
            self.remaining = self.remaining.wrapping_add_signed(delta as isize);
            self.reachability.count_required(&self.classes, class, delta);
        }
    }

    /// Undoes all changes after the first `trail` ones.
    fn undo(&mut self, trail: usize) {
        while self.trail.len() > trail {
            match self.trail.pop().expect("the trail is longer than its target") {
                Change::Placed(call) => {
                    self.frontier.undo(call);
                    self.count_remaining(call, 1);
                }
                Change::TookOptional(pool) => {
                    decrement(&mut self.used, pool);
                    let class = self.optional.pools[pool as usize].class;
                    self.reachability.count_optional(&self.classes, class, 1);
                }
                Change::ObjectState(object, current) => self.states[object] = current,
            }
        }
    }

    /// Enters the current configuration, unless it was visited before or is a dead end, and pushes
    /// a frame with its candidate steps. Returns whether the search has succeeded. `trail` is the
    /// length of the undo log before the step that led here; without a new frame, the search goes
    /// on from there.
    fn enter(&mut self, trail: usize) -> bool {
        self.apply_reads();
        if self.remaining == 0 && !self.finds_all_ends {
            return true;
        }

        // The key identifies the configuration among the visited ones.
        self.key.clear();
        self.frontier.key(&mut self.key);
        let state_words = self
            .states
            .iter()
            .map(|current| u64::from(current.state) << 1 | u64::from(current.is_unobserved));
        self.key.extend(state_words);
        if self.needs_unreachable_state() || !self.memo.enter(&self.key, &self.used) {
            self.undo(trail);
            return false;
        }

        if self.remaining == 0 {
            // Operations that may take effect later are left to the next segment.
            self.ends.push((self.states[0].state, self.linearized()));
            self.undo(trail);
            return false;
        }

        if self.best_first.is_some() {
            self.postpone();
            self.undo(trail);
            return false;
        }

        let moves = self.moves.len();
        self.collect_moves();
        if self.moves.len() == moves {
            self.update_longest();
            self.undo(trail);
        } else {
            self.stack.push(Frame { trail, moves, next: moves });
        }
        false
    }

    /// Executes the read-only operations whose answers the current states explain (rule 1). Each
    /// may let further operations be next, so this repeats until none fits. It leaves the remaining
    /// candidates in `self.next`.
    fn apply_reads(&mut self) {
        let mut next = std::mem::take(&mut self.next);
        loop {
            self.frontier.next(&mut next);
            let before = self.trail.len();
            for &call in &next {
                let class = self.required[call as usize];
                let Some(object) = self.object_if_readable(class) else { continue };
                let current = self.states[object];
                if current.is_unobserved {
                    self.trail.push(Change::ObjectState(object, current));
                    self.states[object].is_unobserved = false;
                }
                self.place(call);
            }
            if self.trail.len() == before {
                break;
            }
        }
        self.next = next;
    }

    /// The object of a read-only class whose answer the current state explains.
    fn object_if_readable(&mut self, class: ClassId) -> Option<usize> {
        let &Class { is_read_only, object, .. } = self.classes.class(class);
        let state = self.states[object].state;
        (is_read_only && self.classes.step(state, class) == Some(state)).then_some(object)
    }

    /// Collects all candidates for the next step.
    fn collect_moves(&mut self) {
        let first = self.moves.len();
        for index in 0..self.next.len() {
            let call = self.next[index];
            let class = self.required[call as usize];

            // Of several equal operations, try only the first (rule 2).
            let is_equal = |other: &u32| self.required[*other as usize] == class;
            if F::CLASSES_ARE_INTERCHANGEABLE && self.next[..index].iter().any(is_equal) {
                continue;
            }
            self.collect_moves_of(Choice::Required(call), class);
        }

        let required_moves = first..self.moves.len();

        // Optional operations that depend on the state are steps of their own. Those that overwrite
        // it are tried only right before an operation that needs them, in `collect_moves_of`.
        for object in 0..self.classes.object_count() {
            for index in 0..self.optional.by_object[object].modifiers.len() {
                let pool = self.optional.by_object[object].modifiers[index];
                if !self.is_available(pool) {
                    continue;
                }

                let class = self.optional.pools[pool as usize].class;
                let position = self.moves.len();
                self.collect_moves_of(Choice::Optional(pool), class);
                if F::CLASSES_ARE_INTERCHANGEABLE
                    && let Some(optional) = self.moves.get(position)
                    && self.moves[required_moves.clone()]
                        .iter()
                        .any(|required| self.are_alike(required, optional))
                {
                    self.moves.remove(position);
                }
            }
        }
    }

    /// Whether two steps apply the same input to the current state, with the same effect (rule 7).
    fn are_alike(&self, one: &Move, other: &Move) -> bool {
        let operation = |step: &Move| &self.classes.class(step.class).operation;
        one.after == other.after
            && one.setter.is_none()
            && other.setter.is_none()
            && operation(one) == operation(other)
    }

    /// Whether the pool has an unused operation that may take effect next.
    fn is_available(&self, pool: u32) -> bool {
        let calls = &self.optional.pools[pool as usize].calls;
        count(&self.used, pool) < self.frontier.available(calls)
    }

    /// Collects the ways in which an operation can take effect: in the current state, or after an
    /// optional operation has set the state that it needs (rule 6).
    fn collect_moves_of(&mut self, choice: Choice, class: ClassId) {
        let &Class { precondition, object, .. } = self.classes.class(class);
        let ObjectState { state, is_unobserved } = self.states[object];

        // Do not overwrite the effect of an optional operation that nothing has observed (rule 5).
        if is_unobserved && matches!(precondition, Precondition::Any { .. }) {
            return;
        }

        if let Some(after) = self.classes.step(state, class) {
            self.moves.push(Move { setter: None, choice, class, after });
        }

        // Try each state that an optional operation could set first: only the required state if
        // there is one, or all of them if the result depends on the state.
        let setters = &self.optional.by_object[object].setters;
        let needed: Vec<StateId> = match precondition {
            Precondition::Exactly { before, .. } if setters.contains_key(&before) => vec![before],
            Precondition::Any { .. } | Precondition::Exactly { .. } => return,
            Precondition::Depends => setters.keys().copied().collect(),
        };
        for needed in needed.into_iter().filter(|needed| *needed != state) {
            let pools = &self.optional.by_object[object].setters[&needed];
            let available = pools.iter().copied().find(|pool| self.is_available(*pool));
            let Some(pool) = available else { continue };
            if let Some(after) = self.classes.step(needed, class) {
                let setter = Some(OptionalSetter { pool, state: needed });
                self.moves.push(Move { setter, choice, class, after });
            }
        }
    }

    /// Saves the current order if it has more required operations than any before.
    fn update_longest(&mut self) {
        let placed = self.required.len() - self.remaining;
        // Copying the order is expensive, so it is done for explanations only.
        if self.finds_longest && placed > self.longest_required {
            self.longest.clone_from(&self.trail);
            self.longest_required = placed;
        }
    }

    /// The longest legal order that was found, as indices into the given calls.
    pub fn longest(&self) -> Vec<usize> {
        self.order_of(&self.longest)
    }

    /// The complete legal order, once [`run`](Self::run) has found one.
    pub fn order(&self) -> Vec<usize> {
        assert_eq!(self.remaining, 0, "the order is complete");
        self.order_of(&self.trail)
    }

    /// The operations that took effect in a trail, as indices into the given calls.
    fn order_of(&self, trail: &[Change]) -> Vec<usize> {
        let mut used = vec![0; self.optional.pools.len()];
        let index = |change: &Change| match *change {
            Change::Placed(call) => Some(self.required_indices[call as usize]),
            Change::TookOptional(pool) => {
                // The n-th use of a pool stands for its n-th operation.
                let uses = &mut used[pool as usize];
                *uses += 1;
                let pool = &self.optional.pools[pool as usize];
                Some(self.optional_indices[pool.calls[*uses - 1] as usize])
            }
            Change::ObjectState(..) => None,
        };
        trail.iter().filter_map(index).collect()
    }
}

#[cfg(test)]
mod tests;
