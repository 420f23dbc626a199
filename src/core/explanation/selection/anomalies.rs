//! Finds pairs of transactions that look like a well-known bug. These are only suspects: a
//! service may have its reasons, so no step calls them wrong.

use elara_base::primitives::sorted::SortedMap;

use crate::requests::late_read;
use crate::traffic::{Access, AccessKind, Outcome, Statement, Transaction};

/// The number of earlier writes of a row among which a lost one is looked for.
const WRITES_MAX: usize = 8;
/// The number of later transactions among which a retry is looked for.
const RETRY_DISTANCE_MAX: usize = 500;

/// The transactions of one anomaly, in the order of their starts.
pub(super) type Anomaly<'a> = Vec<&'a Transaction<'a>>;

/// Each transaction that begins inside another, after that one.
pub(super) fn nested<'a>(all: &'a [Transaction<'a>]) -> Vec<Anomaly<'a>> {
    let with_outer = |inner: &'a Transaction<'a>| {
        let begin = inner.outer?.number;
        let candidates = &all[all.partition_point(|it| it.begin().number < begin)..];
        let outer = candidates
            .iter()
            .find(|it| it.connection == inner.connection && it.outcome == Outcome::Open)?;
        Some(vec![outer, inner])
    };
    all.iter().filter_map(with_outer).collect()
}

/// A statement that has used a row, with its transaction.
#[derive(Clone, Copy)]
struct Use<'a> {
    transaction: &'a Transaction<'a>,
    statement: &'a Statement<'a>,
    access: &'a Access,
    /// The number of the event that writes its answer.
    answered: u64,
}

/// The lost updates: one client reads a row, another commits a change of it, and then the first
/// overwrites it. Those in which both have read the same come first.
pub(super) fn lost_updates<'a>(all: &'a [Transaction<'a>]) -> Vec<Anomaly<'a>> {
    let mut uses = Vec::new();
    for transaction in all.iter().filter(|it| it.outcome == Outcome::Committed) {
        uses.extend(transaction.statements.iter().filter_map(|statement| {
            let access = statement.meaning.access.as_ref()?;
            let answered = statement.answer.as_ref()?.written.number;
            let is_effective = access.kind == AccessKind::Read || statement.meaning.has_changed;
            is_effective.then_some(Use { transaction, statement, access, answered })
        }));
    }
    uses.sort_by_key(|it| it.answered);

    // The reads of each connection since its last write, and the writes of each row with their
    // reads.
    let mut reads: SortedMap<(u64, &str), Vec<Use<'a>>> = SortedMap::new();
    let mut writes: SortedMap<_, Vec<(Use<'a>, Option<Use<'a>>)>> = SortedMap::new();
    let mut found = Vec::new();
    for write in uses {
        let Use { transaction, access, .. } = write;
        let own_reads = reads.entry((transaction.connection, &access.object)).or_default();
        if access.kind == AccessKind::Read {
            // Outside a transaction, only the last read counts.
            own_reads.retain(|read| std::ptr::eq(read.transaction, transaction));
            own_reads.push(write);
            continue;
        }

        own_reads.retain(|read| {
            std::ptr::eq(read.transaction, transaction)
                || (read.transaction.statements.len() == 1 && is_next(all, read, transaction))
        });
        let read = own_reads
            .iter()
            .copied()
            .rfind(|read| read.access.row.iter().all(|value| access.row.contains(value)));
        let earlier = writes.entry((transaction.server, &access.object, &access.row)).or_default();
        if let Some(read) = read.filter(|_| access.kind == AccessKind::Overwrite) {
            let lost = earlier.iter().rev().take(WRITES_MAX).find(|(other, _)| {
                other.transaction.connection != transaction.connection
                    && other.transaction.end().number > read.answered
            });
            found.extend(
                lost.map(|&(other, other_read)| lost_update(read, write, other, other_read)),
            );
        }
        earlier.push((write, read));
    }

    found.sort_by_key(|(has_same_reads, _)| !has_same_reads);
    found.into_iter().map(|(_, anomaly)| anomaly).collect()
}

/// Whether the connection of a read has no transaction between that and `next`.
fn is_next(all: &[Transaction<'_>], read: &Use<'_>, next: &Transaction<'_>) -> bool {
    let earlier = &all[..all.partition_point(|it| it.begin().number < next.begin().number)];
    let previous = earlier.iter().rfind(|it| it.connection == next.connection);
    previous.is_some_and(|previous| std::ptr::addr_eq(previous, read.transaction))
}

/// Whether the two reads have the same result, and the transactions of these statements.
fn lost_update<'a>(
    read: Use<'a>,
    write: Use<'a>,
    lost: Use<'a>,
    lost_read: Option<Use<'a>>,
) -> (bool, Anomaly<'a>) {
    let result = |read: Use<'a>| read.statement.meaning.returned();
    let has_same_reads = lost_read.is_some_and(|other| result(other) == result(read));

    let uses = [read, write, lost].into_iter().chain(lost_read);
    let mut anomaly: Anomaly<'a> = uses.map(|it| it.transaction).collect();
    anomaly.sort_by_key(|it| it.begin().number);
    anomaly.dedup_by(|one, other| std::ptr::eq(*one, *other));
    (has_same_reads, anomaly)
}

/// Whether a transaction has made changes that may be committed, without its client having learnt
/// that in time.
pub(super) fn is_in_doubt(transaction: &Transaction<'_>) -> bool {
    let answer = transaction.last().answer.as_ref();
    match transaction.outcome {
        Outcome::Committed => {
            let is_missed = answer.is_some_and(|it| it.read.is_none() || late_read(it).is_some());
            transaction.has_changed() && is_missed
        }
        Outcome::Unanswered => transaction.has_changed() || transaction.statements.len() == 1,
        _ => false,
    }
}

/// Each transaction in doubt, with its retry: the most similar of the next ones of its client that
/// commit the same changes.
pub(super) fn retried_commits<'a>(all: &'a [Transaction<'a>]) -> Vec<Anomaly<'a>> {
    let changes = |transaction: &'a Transaction<'a>| {
        transaction.statements.iter().map(|it| &it.meaning).filter(|it| it.has_changed)
    };
    let with_retry = |(position, first): (usize, &'a Transaction<'a>)| {
        let is_like = |next: &&'a Transaction<'a>| {
            next.client == first.client
                && next.outcome == Outcome::Committed
                && next.begin().number > first.last().begin().number
                && changes(next).map(|it| &it.shape).eq(changes(first).map(|it| &it.shape))
        };
        let differences = |next: &&'a Transaction<'a>| {
            let values = |transaction| changes(transaction).flat_map(|it| &it.values);
            values(first).zip(values(next)).filter(|(one, other)| one != other).count()
        };
        let later = all[position + 1..].iter().take(RETRY_DISTANCE_MAX);
        Some(vec![first, later.filter(is_like).min_by_key(differences)?])
    };
    let in_doubt = all.iter().enumerate().filter(|(_, it)| it.has_changed() && is_in_doubt(it));
    in_doubt.filter_map(with_retry).collect()
}
