//! Delta debugging: removes the items of a list that a failure does not need, whatever the items
//! are.
//!
//! ```text
//!   . . . . . . . .     without all of them     does not fail
//!   o o o o . . . .     without this half       fails: it is not needed
//!   o o . .             without this quarter    does not fail
//!   . . o o             without this quarter    does not fail, and so on, in ever smaller pieces
//!   o o o .             without this one        until no single item can be removed
//! ```
//!
//! The result is *1-minimal*: it fails, but not if any single item is removed. It need not be the
//! smallest failing list, which takes exponential time to find (Zeller and Hildebrandt 2002,
//! *Simplifying and Isolating Failure-Inducing Input*, section 3.3). Pieces are removed from the
//! end, because late events are more often effects than causes.

/// Called with `count` and `candidate`. Tries the lists `candidate(0)` to `candidate(count - 1)` in
/// order, and returns the index of the first one that still fails.
pub type FindFirst<'a> =
    &'a mut dyn FnMut(usize, &(dyn Fn(usize) -> Vec<usize> + Sync)) -> Option<usize>;

/// Returns the indices, below `len`, of the items that must stay. If `find_first` stops early
/// because the budget is spent, that is the best result so far.
pub fn minimize(len: usize, find_first: FindFirst<'_>) -> Vec<usize> {
    let mut kept: Vec<usize> = (0..len).collect();
    let mut size = len;
    while size > 0 && !kept.is_empty() {
        size = size.min(kept.len());
        let before = kept.len();
        remove_pieces(&mut kept, size, find_first);

        // An item may become removable after an earlier one is gone, so single items are tried
        // until none can be removed.
        if size > 1 || kept.len() == before {
            size /= 2;
        }
    }
    kept
}

/// Goes through the list once, from the end, and removes each piece of this size that the failure
/// does not need.
fn remove_pieces(kept: &mut Vec<usize>, size: usize, find_first: FindFirst<'_>) {
    let mut end = kept.len();
    while end > 0 {
        // The pieces that are left to try, numbered backwards from `end`.
        let piece = |index: usize| {
            let end = end - index * size;
            end.saturating_sub(size)..end
        };
        let without = |index: usize| {
            let piece = piece(index);
            [&kept[..piece.start], &kept[piece.end..]].concat()
        };

        let Some(index) = find_first(end.div_ceil(size), &without) else { return };
        let piece = piece(index);
        end = piece.start;
        kept.drain(piece);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Minimizes a list. Returns the remaining items and the number of lists tried.
    fn minimized(len: usize, fails: impl Fn(&[usize]) -> bool) -> (Vec<usize>, usize) {
        let mut tried = 0;
        let kept = minimize(len, &mut |count, list| {
            (0..count).find(|&index| {
                tried += 1;
                fails(&list(index))
            })
        });
        (kept, tried)
    }

    #[test]
    fn only_the_items_that_fail_together_remain() {
        for needed in [vec![], vec![0], vec![99], vec![3, 50, 51, 98], (20..40).collect()] {
            let (kept, _) = minimized(100, |list| needed.iter().all(|item| list.contains(item)));
            assert_eq!(kept, needed);
        }
    }

    #[test]
    fn no_single_remaining_item_can_be_removed() {
        // Fails with an odd number, at least three, of multiples of seven, so removing a single one
        // never works.
        let fails = |list: &[usize]| {
            let count = list.iter().filter(|item| *item % 7 == 0).count();
            count >= 3 && count % 2 == 1
        };

        let (kept, _) = minimized(63, fails);

        assert!(fails(&kept), "{kept:?}");
        for index in 0..kept.len() {
            let without = [&kept[..index], &kept[index + 1..]].concat();
            assert!(!fails(&without), "{kept:?} fails without {}", kept[index]);
        }
    }

    #[test]
    fn an_item_that_only_an_earlier_one_needed_is_removed() {
        // Item 2 can only be removed after item 1, and pieces are removed from the end.
        let (kept, _) =
            minimized(3, |list| list.contains(&0) && (!list.contains(&1) || list.contains(&2)));
        assert_eq!(kept, [0]);
    }

    #[test]
    fn few_needed_items_of_many_are_found_in_few_tries() {
        let (kept, tried) =
            minimized(4_096, |list| [17, 2_000, 4_095].iter().all(|item| list.contains(item)));
        assert_eq!(kept.len(), 3);
        // Each of the twelve halvings tries about two pieces for each item that must stay.
        assert!(tried < 12 * 3 * 3, "{tried} tries");
    }

    #[test]
    fn a_spent_budget_returns_the_best_result_so_far() {
        let mut budget = 4;
        let kept = minimize(100, &mut |count, list| {
            (0..count).find(|&index| {
                budget -= i32::from(budget > 0);
                budget > 0 && list(index).contains(&10)
            })
        });
        assert!(kept.contains(&10) && kept.len() > 1 && kept.len() < 100, "{kept:?}");
    }
}
