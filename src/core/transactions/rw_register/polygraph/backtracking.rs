//! Guesses the order of the pairs of writes that pruning leaves open. (Pruning decides each pair
//! for which one order would close a cycle.) This can take exponential time, so it has a budget.

use super::closure::TransitiveClosure;
use super::{Assignment, Decision, Polygraph};

/// Tries both orders of the pairs that are still undecided.
pub(super) struct Backtracking<'p> {
    pub(super) part: &'p Polygraph<'p>,
    pub(super) steps_left: usize,
    pub(super) failed_attempts: u64,
    /// The decisions of the first failed attempt, and the pair without a possible order.
    pub(super) first_failure: Option<(Vec<Decision>, (u32, u32))>,
}

impl Backtracking<'_> {
    /// Whether the open pairs of `assignment` have an order without a forbidden cycle; `None` if
    /// the budget is spent before that is known.
    pub(super) fn run(&mut self, assignment: &Assignment) -> Option<bool> {
        let Some(&(one, other)) = assignment.constraints.first() else { return Some(true) };
        // A greedy serial execution often finds an order for all remaining pairs at once.
        if self.part.is_serial(&assignment.edges, 0) {
            return Some(true);
        }

        let vertices = self.part.vertex_count();
        // An estimate of the work of one attempt.
        let steps = 256
            + 8 * TransitiveClosure::size(vertices)
            + 16 * (assignment.constraints.len() + assignment.decided.len());

        for (older, newer) in [(one, other), (other, one)] {
            self.steps_left = self.steps_left.checked_sub(steps)?;
            let mut assignment = assignment.clone();
            assignment.constraints.remove(0);
            assignment.decided.push(Decision { older, newer, is_guess: true });
            assignment.edges.extend(self.part.edges(older, newer).map(|(from, to, _)| (from, to)));

            if let Err(pair) = self.part.prune(&mut assignment) {
                self.failed_attempts += 1;
                self.first_failure.get_or_insert((assignment.decided, pair));
            } else if self.run(&assignment)? {
                return Some(true);
            }
        }
        Some(false)
    }
}
