//! Leaves out the elements of a set's history on which the verdict does not depend.
//!
//! ```text
//! |- read: [] -|    |- add 1 -|    |------ read: [1, 2] ------|     1 fits every order of the
//!                                       |- add 2 -|                 reads; 2 needs the search
//! ```
//!
//! Elements do not affect each other, so a legal order stays legal without some of them. And an
//! element *fits every order* if it can be in the set for one period that contains each read that
//! lists it, and overlaps no other read. Its updates can then be inserted into any legal order of
//! the rest.
//!
//! An element that is never removed must be added after the reads that lack it, and before those
//! that list it. So among such elements that the same reads list, two stand for all: the one whose
//! addition begins last, and the one whose addition ends first.
//!
//! A *line* is the position of an invocation or an answer in the history.

use elara_base::history::{Value, functions};
use elara_base::primitives::digest::Digest;
use elara_base::primitives::sorted::SortedMap;

use crate::hash_index::HashIndex;
use crate::models::set::ADD;
use crate::models::{KeptOperation, NEVER, RemainingOperation};

/// The lines on which an operation is invoked and answered.
type Span = (usize, usize);

/// One lost element proves a violation. This many are kept, for the explanation, which may visit
/// each subset of them.
const LOST_MAX: usize = 4;

/// The operations that concern one element, in the order of invocation.
#[derive(Default)]
struct Element {
    adds: Vec<Span>,
    removes: Vec<Span>,
    /// The reads that list it, as indices into [`Reads::spans`].
    listed_by: Vec<u32>,
    is_initial: bool,
    is_listed_twice: bool,
    is_kept: bool,
}

/// All elements of a history, in the order of their first appearance.
#[derive(Default)]
struct Elements<'a> {
    index: HashIndex,
    items: Vec<(&'a Value, Element)>,
}

impl<'a> Elements<'a> {
    /// The element with this value, which is added if it is new.
    fn entry(&mut self, value: &'a Value) -> &mut Element {
        let hash = Digest::of(value);
        let existing = self.index.find(hash, |id| self.items[id as usize].0 == value);
        let id = existing.unwrap_or_else(|| {
            let id = self.items.len() as u32;
            self.index.insert(hash, id);
            self.items.push((value, Element::default()));
            id
        });
        &mut self.items[id as usize].1
    }

    /// The indices of elements that show a violation, if the history has one.
    fn suspects(&self, reads: &Reads) -> Vec<usize> {
        let item = |id: usize| &self.items[id].1;
        let mut suspects = Vec::new();
        let mut lost = Vec::new();
        let mut extremes: SortedMap<&[u32], [usize; 2]> = SortedMap::new();

        for (id, (_, element)) in self.items.iter().enumerate() {
            if element.is_initial {
                // Unless it is removed, its additions change nothing.
                suspects.extend((!element.removes.is_empty()).then_some(id));
            } else if element.is_listed_twice {
                return vec![id];
            } else if element.fits_every_order(reads) {
                // It can be inserted into any legal order of the others.
            } else if element.is_lost(reads) {
                lost.push(id);
            } else if element.removes.is_empty() {
                let [last, first] = extremes.entry(&element.listed_by).or_insert([id; 2]);
                if element.first_addition().0 > item(*last).first_addition().0 {
                    *last = id;
                }
                if element.first_addition().1 < item(*first).first_addition().1 {
                    *first = id;
                }
            } else {
                suspects.push(id);
            }
        }

        if !lost.is_empty() {
            lost.truncate(LOST_MAX);
            return lost;
        }
        suspects.extend(extremes.into_values().flatten());
        suspects
    }
}

#[derive(Default)]
struct Reads {
    /// In the order of invocation.
    spans: Vec<Span>,
    /// The lines of their answers, in ascending order.
    answers: Vec<usize>,
}

/// All reads, and the updates of the elements that are kept. Reads list only those elements, and
/// the initial ones.
pub(super) fn reduce(initial: &[Value], history: &[RemainingOperation<'_>]) -> Vec<KeptOperation> {
    let mut elements = Elements::default();
    let mut reads = Reads::default();
    for value in initial {
        elements.entry(value).is_initial = true;
    }
    for &RemainingOperation { operation, answer, span, .. } in history {
        match &*operation.function {
            functions::READ => {
                let read = reads.spans.len() as u32;
                for value in answer.map_or(&[][..], Value::elements) {
                    let element = elements.entry(value);
                    element.is_listed_twice |= element.listed_by.last() == Some(&read);
                    element.listed_by.push(read);
                }
                reads.spans.push(span);
                reads.answers.push(span.1);
            }
            ADD => elements.entry(&operation.value).adds.push(span),
            _ => elements.entry(&operation.value).removes.push(span),
        }
    }
    reads.answers.sort_unstable();

    for id in elements.suspects(&reads) {
        elements.items[id].1.is_kept = true;
    }

    let mut kept = Vec::new();
    for (index, &RemainingOperation { operation, answer, .. }) in history.iter().enumerate() {
        let is_read = operation.function == functions::READ;
        if is_read && let Some(Value::List(listed)) = answer {
            let listed = listed.iter().filter(|value| {
                let element = elements.entry(value);
                element.is_kept || element.is_initial
            });
            kept.push(KeptOperation { index, answer: Some(Value::list(listed.cloned())) });
        } else if is_read || elements.entry(&operation.value).is_kept {
            kept.push(KeptOperation { index, answer: answer.cloned() });
        }
    }
    kept
}

impl Element {
    /// The first invocation and the first answer among its additions.
    fn first_addition(&self) -> Span {
        let earliest =
            |(a, b): Span, &(invoked, answered): &Span| (a.min(invoked), b.min(answered));
        self.adds.iter().fold((NEVER, NEVER), earliest)
    }

    fn listing_spans<'a>(&'a self, reads: &'a Reads) -> impl Iterator<Item = Span> + 'a {
        self.listed_by.iter().map(|&read| reads.spans[read as usize])
    }

    /// Tries the shortest period: the element enters the set right before the line `enters`, and
    /// leaves it right after the line `leaves`.
    fn fits_every_order(&self, reads: &Reads) -> bool {
        let (added_from, added_by) = self.first_addition();
        let read_invocations = self.listing_spans(reads).map(|(invoked, _)| invoked);
        let enters = read_invocations.fold(added_by, Ord::min);
        if enters == NEVER {
            // It need not be added at all.
            return true;
        }
        if added_from >= enters {
            return false;
        }

        // It stays for all reads that list it, and until all acknowledged additions have begun.
        let acknowledged = self.adds.iter().filter(|&&(_, answered)| answered != NEVER);
        let read_answers = self.listing_spans(reads).map(|(_, answered)| answered);
        let stays_until =
            acknowledged.map(|&(invoked, _)| invoked).chain(read_answers).fold(enters, Ord::max);
        let removal = self.removes.iter().find(|&&(_, answered)| answered > stays_until);
        let leaves = removal.map_or(NEVER, |&(invoked, _)| invoked.max(stays_until));

        // Other removals must be able to take effect outside the period.
        let is_inside = |&(invoked, answered): &Span| invoked >= enters && answered <= stays_until;
        let reads_begun = reads.spans.partition_point(|&(invoked, _)| invoked <= leaves);
        let reads_ended = reads.answers.partition_point(|&answered| answered < enters);
        !self.removes.iter().any(is_inside) && reads_begun - reads_ended == self.listed_by.len()
    }

    /// Whether a read lacks it after it was acknowledged or read, and before any removal began.
    fn is_lost(&self, reads: &Reads) -> bool {
        let proofs = self.adds.iter().copied().chain(self.listing_spans(reads));
        let present_from = proofs.map(|(_, answered)| answered).min().unwrap_or(NEVER);
        let present_until = self.removes.first().map_or(NEVER, |&(invoked, _)| invoked);

        let first = reads.spans.partition_point(|&(invoked, _)| invoked <= present_from);
        let end = reads.spans.partition_point(|&(invoked, _)| invoked < present_until);
        (first..end).any(|read| {
            let (_, answered) = reads.spans[read];
            answered < present_until && self.listed_by.binary_search(&(read as u32)).is_err()
        })
    }
}
