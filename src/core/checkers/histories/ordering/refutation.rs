//! Proves some violations without a search, however many orders the history before them has.
//!
//! ```text
//! p1   |- write 1 -|   |- write 2 -|                      only write 3 may come between write 2
//! p2                             |- write 3 -|            and the read, and it does not produce 1
//! p3                                     |- read: 1 -|
//! ```
//!
//! The *anchor* of an operation has ended before that operation began, and leaves a known state. If
//! the operations that may come between the two cannot lead from that state to the answer, no order
//! is legal. A *line* is the position of an invocation or an answer in the history.

use crate::histories::ordering::classes::{ClassId, Classes, Precondition, StateId};
use crate::histories::ordering::frontier::Span;
use crate::models::{NEVER, RemainingOperation, SequentialSpecification};

/// An operation of the history. If its outcome is unknown, its span ends at [`NEVER`].
#[derive(Clone, Copy)]
pub(super) struct TimedOperation {
    pub class: ClassId,
    pub span: Span,
}

/// The operations on one object.
struct Refutation<'a, S: SequentialSpecification + ?Sized> {
    classes: &'a Classes<'a, S>,
    /// In the order of invocation.
    required: &'a [TimedOperation],
    optional: &'a [TimedOperation],
    /// The last answer among the required operations up to each.
    last_answers: Vec<usize>,
    has_state_dependent_updates: bool,
}

/// Whether some answer is impossible after its anchor. The lists must have all operations on one
/// object, with and without an answer, each in the order of invocation.
pub(super) fn is_refuted<S: SequentialSpecification + ?Sized>(
    classes: &Classes<'_, S>,
    required: &[TimedOperation],
    optional: &[TimedOperation],
) -> bool {
    let last_answers = required.iter().scan(0, |last, operation| {
        *last = operation.span.1.max(*last);
        Some(*last)
    });
    let refutation = Refutation {
        classes,
        required,
        optional,
        last_answers: last_answers.collect(),
        has_state_dependent_updates: classes
            .all()
            .any(|class| class.precondition == Precondition::Depends && !class.is_read_only),
    };

    let mut by_answer = required.to_vec();
    by_answer.sort_unstable_by_key(|operation| operation.span.1);
    let mut by_answer = by_answer.into_iter().peekable();

    // The best anchor is the one that began last, because fewest operations may follow it.
    let mut anchor: Option<(Span, StateId)> = None;
    required.iter().any(|operation| {
        while let Some(ended) = by_answer.next_if(|ended| ended.span.1 < operation.span.0) {
            anchor = anchor.max(refutation.state_after(&ended).map(|state| (ended.span, state)));
        }
        anchor.is_some_and(|(span, state)| refutation.is_impossible(operation, span, state))
    })
}

impl<S: SequentialSpecification + ?Sized> Refutation<'_, S> {
    /// The state that the operation leaves, if that is always the same.
    fn state_after(&self, operation: &TimedOperation) -> Option<StateId> {
        match self.classes.class(operation.class).precondition {
            Precondition::Any { after } => Some(after),
            Precondition::Exactly { after, .. } => after,
            Precondition::Depends => None,
        }
    }

    /// The updates that may take effect after an operation with the span `anchor`, and before one
    /// with the span `goal`.
    fn updates_between(&self, anchor: Span, goal: Span) -> impl Iterator<Item = &TimedOperation> {
        let begins_in_time = move |other: &&TimedOperation| other.span.0 < goal.1;
        let first = self.last_answers.partition_point(|&answered| answered < anchor.0);
        let required = self.required[first..].iter().take_while(begins_in_time);
        required.chain(self.optional.iter().take_while(begins_in_time)).filter(move |other| {
            anchor.0 < other.span.1
                && ![anchor, goal].contains(&other.span)
                && !self.classes.class(other.class).is_read_only
        })
    }

    /// Whether `goal` cannot get its answer after an operation with the span `anchor` has left this
    /// state.
    fn is_impossible(&self, goal: &TimedOperation, anchor: Span, state: StateId) -> bool {
        let Precondition::Exactly { before, .. } = self.classes.class(goal.class).precondition
        else {
            return false;
        };
        let may_reach = |state: StateId| {
            state == before
                || (self.has_state_dependent_updates && self.classes.may_reach(state, before))
        };
        let updates = || self.updates_between(anchor, goal.span);
        if !may_reach(state)
            && !updates().filter_map(|other| self.state_after(other)).any(may_reach)
        {
            return true;
        }

        let as_remaining = |operation: &TimedOperation| {
            let class = self.classes.class(operation.class);
            let (invoked, answered) = operation.span;
            RemainingOperation {
                operation: &class.operation,
                answer: class.answer.as_ref(),
                // An update that overlaps the anchor may be part of its state already.
                is_required: anchor.1 < invoked && answered != NEVER && answered <= goal.span.1,
                span: operation.span,
            }
        };
        self.classes.is_dead_end(state, &mut || updates().chain([goal]).map(as_remaining).collect())
    }
}
