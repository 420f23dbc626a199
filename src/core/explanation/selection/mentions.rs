//! Guesses which transactions are about an operation, from the values in their statements.
//!
//! Most workloads give each update a value of its own, such as the number of a job. But `1` is
//! also a quantity and a limit. So a value counts only in a *slot* (one position in statements of
//! one shape) that mostly has the values of operations, and that has not had it earlier.
//!
//! A service often gives its own *id* to a job, such as a UUID. Later statements have only that.

use elara_base::history::Value;
use elara_base::primitives::sorted::{SortedMap, SortedSet};
use elara_base::trace::index::TracedOperation;

use crate::traffic::Transaction;

/// A value that is in all statements of a slot counts only if they are no more than this.
const CONSTANT_USES_MAX: usize = 6;
/// An id has at least this many characters.
const ID_MIN: usize = 8;

/// A value in a statement.
struct Use<'a> {
    /// The position of its transaction.
    transaction: usize,
    value: &'a str,
}

/// The values of a run's statements and operations.
pub(super) struct Mentions<'a> {
    transactions: &'a [Transaction<'a>],
    /// Each is in the order of the transactions.
    slots: Vec<Vec<Use<'a>>>,
    /// The value of each update, with that update unless another one has the same.
    updates: SortedMap<String, Option<&'a TracedOperation<'a>>>,
}

/// The words of a value, so that `job:50` and `{"job":50}` both have `50`. A time or a decimal
/// number has none that could pass for a job's.
pub(super) fn words(value: &str) -> impl Iterator<Item = &str> {
    let is_time = value.len() >= ID_MIN
        && value.starts_with(|it: char| it.is_ascii_digit())
        && value.contains(':');
    let words = value.split(|it: char| !it.is_alphanumeric() && !matches!(it, '-' | '.'));
    words.filter(move |word| !word.is_empty() && !is_time).flat_map(|word| {
        // `order-50` has `50` too, but a UUID has no parts.
        let number = word
            .rsplit_once('-')
            .filter(|(name, _)| !name.is_empty() && name.chars().all(char::is_alphabetic));
        [word].into_iter().chain(number.map(|(_, number)| number))
    })
}

/// A number or a text as a statement would have it.
pub(super) fn as_word(value: &Value) -> Option<String> {
    match value {
        Value::Int(number) => Some(number.to_string()),
        Value::Text(text) => Some(text.to_string()),
        Value::Nil | Value::List(_) => None,
    }
}

fn has_word(value: &str, word: &str) -> bool {
    value.contains(word) && (value == word || words(value).any(|other| other == word))
}

impl<'a> Mentions<'a> {
    pub fn new(transactions: &'a [Transaction<'a>], operations: &'a [TracedOperation<'a>]) -> Self {
        let mut slots: SortedMap<(&str, usize), Vec<Use<'a>>> = SortedMap::new();
        for (position, transaction) in transactions.iter().enumerate() {
            for meaning in transaction.statements.iter().map(|statement| &statement.meaning) {
                // A read may return any job, without doing anything about it.
                let count = if meaning.has_changed { usize::MAX } else { meaning.arguments };
                for (slot, value) in meaning.values.iter().take(count).enumerate() {
                    let uses = slots.entry((&meaning.shape, slot)).or_default();
                    uses.push(Use { transaction: position, value });
                }
            }
        }

        let mut updates = SortedMap::new();
        for traced in operations.iter().filter(|traced| !traced.invoked.operation.is_read()) {
            let Some(word) = as_word(&traced.invoked.operation.value) else { continue };
            let is_first = !updates.contains_key(&word);
            updates.insert(word, is_first.then_some(traced));
        }
        Self { transactions, slots: slots.into_values().collect(), updates }
    }

    /// The transactions that have the value of an update, in order.
    pub fn of_update(&self, update: &TracedOperation<'_>) -> Vec<&'a Transaction<'a>> {
        let word = as_word(&update.invoked.operation.value);
        let is_own = |word: &String| {
            let owner = self.updates.get(word).copied().flatten();
            owner.is_some_and(|owner| owner.begin.number == update.begin.number)
        };
        let Some(word) = word.filter(is_own) else { return Vec::new() };

        // A value that varies in its slot is better evidence than one that does not.
        let mut varying = SortedSet::new();
        let mut constant = SortedSet::new();
        let mut of_others = SortedSet::new();
        for slot in &self.slots {
            let (own, others): (Vec<&Use<'_>>, Vec<_>) =
                slot.iter().partition(|it| has_word(it.value, &word));
            let is_new = |first: &&Use<'_>| {
                self.transactions[first.transaction].end().number > update.begin.number
            };
            if !self.has_updates(slot) {
                continue;
            }
            // Also a slot that never has this value shows that a transaction is about another one.
            if slot.iter().any(|it| it.value != slot[0].value) {
                of_others.extend(others.iter().map(|it| it.transaction));
            }
            if !own.first().is_some_and(is_new) {
                continue;
            }

            let positions = own.iter().map(|it| it.transaction);
            if !others.is_empty() {
                varying.extend(positions);
            } else if own.len() <= CONSTANT_USES_MAX {
                constant.extend(positions);
            }
        }
        varying.extend(constant.difference(&of_others).copied());
        self.at(&varying)
    }

    /// Whether at least half of the values in a slot are those of updates.
    fn has_updates(&self, slot: &[Use<'_>]) -> bool {
        let is_known = |it: &&Use<'_>| words(it.value).any(|word| self.updates.contains_key(word));
        2 * slot.iter().filter(is_known).count() >= slot.len()
    }

    /// The update whose value is in a transaction, if there is one.
    pub fn update_of(&self, transaction: &Transaction<'_>) -> Option<&'a TracedOperation<'a>> {
        let values = transaction.statements.iter().flat_map(|it| &it.meaning.values);
        let candidates = values.flat_map(|value| words(value));
        let mut candidates = candidates.filter_map(|word| *self.updates.get(word)?);
        candidates.find(|update| {
            self.of_update(update).iter().any(|own| std::ptr::addr_eq(*own, transaction))
        })
    }

    /// The ids among the arguments of these transactions, and in the results of their changes. An
    /// id is long, has a digit, and is in no transaction before them.
    pub fn ids_of(&self, transactions: &[&'a Transaction<'a>]) -> Vec<&'a str> {
        let statements = transactions.iter().flat_map(|transaction| &transaction.statements);
        let values = statements.flat_map(|statement| {
            let meaning = &statement.meaning;
            &meaning.values[..if meaning.has_changed { meaning.values.len() } else { 0 }]
        });
        let looks_like_id =
            |word: &&str| word.len() >= ID_MIN && word.contains(|it: char| it.is_ascii_digit());
        let ids: SortedSet<&str> =
            values.flat_map(|value| words(value)).filter(looks_like_id).collect();

        let start = transactions.first().map_or(0, |first| first.begin().number);
        let is_rare = |id: &&str| {
            let is_everywhere = |slot: &Vec<Use<'_>>| {
                slot.len() > CONSTANT_USES_MAX && slot.iter().all(|it| has_word(it.value, id))
            };
            self.with_id(id).first().is_some_and(|first| first.begin().number >= start)
                && !self.slots.iter().any(is_everywhere)
        };
        ids.into_iter().filter(is_rare).collect()
    }

    /// The transactions that have an id, in order.
    pub fn with_id(&self, id: &str) -> Vec<&'a Transaction<'a>> {
        let uses = self.slots.iter().flatten().filter(|it| has_word(it.value, id));
        self.at(&uses.map(|it| it.transaction).collect())
    }

    fn at(&self, positions: &SortedSet<usize>) -> Vec<&'a Transaction<'a>> {
        positions.iter().map(|position| &self.transactions[*position]).collect()
    }
}
