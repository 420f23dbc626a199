//! Picks transactions of databases: those of the operations in the proof, with each attempt. If
//! they do not explain the violation, or there is no proof, it picks an anomaly.
//!
//! A client program's own transactions are known. Those of a service are found by their values
//! (`mentions`), or else by their time.

use std::time::Duration;

use elara_base::primitives::ids::NodeId;
use elara_base::primitives::time::Instant;
use elara_base::trace::index::TracedOperation;
use elara_checkers::{Severity, ViolationKind};
use elara_run::report::ViolationReport;
use elara_simulation::outcome::FaultSpan;
use elara_workloads::proof::HistoryProof;

use crate::Relevance::{self, Context, Essential, Linked, Nearby};
use crate::selection::Selection;
use crate::selection::anomalies::{Anomaly, is_in_doubt, lost_updates, nested, retried_commits};
use crate::selection::mentions::{Mentions, as_word, words};
use crate::selection::requests::ends;
use crate::servers::{contacted, end_of};
use crate::traffic::{Outcome, Transaction};

/// An operation shows this many transactions: the first and the last ones.
const ATTEMPTS_MAX: usize = 8;
/// The same if they are found only by their time.
const GUESSES_MAX: usize = 4;
/// The transactions of further operations are not picked beyond this number.
const TRANSACTIONS_MAX: usize = 12;
/// A run with no more changes than this shows them all, if nothing else explains it.
const FEW_CHANGES: usize = 4;
/// A fault or a log line is near a transaction until this long after its last answer.
const NEAR: Duration = Duration::from_millis(100);

type Transactions<'a> = Vec<&'a Transaction<'a>>;

/// Whether a transaction has not simply succeeded.
fn is_troubled(transaction: &Transaction<'_>) -> bool {
    transaction.outcome != Outcome::Committed
        || transaction.outer.is_some()
        || is_in_doubt(transaction)
        || transaction.statements.iter().any(|statement| statement.meaning.has_failed)
}

impl<'a> Selection<'a> {
    /// `all` is in the order of the starts.
    pub(super) fn pick_transactions(
        &mut self,
        violation: &ViolationReport,
        proof: &HistoryProof<'a>,
        all: &'a [Transaction<'a>],
    ) {
        // After a wrong answer, nothing explains it.
        let all = &all[..all.partition_point(|it| it.begin().number <= *self.period.end())];
        if all.is_empty() {
            return;
        }

        let mentions = Mentions::new(all, self.index.operations());
        for operation in &proof.operations {
            if self.transactions.len() < TRANSACTIONS_MAX {
                self.pick_transactions_of(operation, &mentions, all);
            }
        }

        let is_work_undone = violation.severity() == Severity::WrongAnswer
            && violation.found.kind != ViolationKind::Safety;
        if is_work_undone {
            self.pick_lost_answers(&mentions, all);
        }

        let is_stuck = violation.severity() == Severity::NoAnswer && !proof.operations.is_empty();
        let is_told = is_stuck || proof.missed.is_some() || self.has_essential_transaction();
        if let Some(anomaly) = self.likeliest_anomaly(violation, all, is_told) {
            // A retry, or a transaction that was left open without a change, is often harmless.
            let is_harmless = is_in_doubt(anomaly[0])
                || !anomaly.iter().all(|it| it.has_changed() || it.outcome == Outcome::Committed);
            self.has_anomaly = !is_told && !is_harmless;
            self.pick_anomaly(anomaly, &mentions, proof.operations.is_empty());
        } else if proof.operations.is_empty() {
            self.pick_last_transactions(violation, all);
        }
        self.transactions.sort_by_key(|(transaction, _)| transaction.begin().number);
    }

    fn pick_transactions_of(
        &mut self,
        operation: &TracedOperation<'_>,
        mentions: &Mentions<'a>,
        all: &'a [Transaction<'a>],
    ) {
        let end = end_of(operation);
        let during = all.iter().filter(|transaction| {
            transaction.last().begin().number > operation.begin.number
                && transaction.begin().number < end
        });

        // The operation itself says most of what a client program has asked a database.
        let client = self.words.endpoint_of(operation.begin);
        let is_own = |it: &&Transaction<'_>| {
            Some(it.client.into()) == client && it.begin().number > operation.begin.number
        };
        let own: Transactions<'a> = during.clone().filter(is_own).collect();
        let is_plain = operation.succeeded().is_some()
            && matches!(own[..], [only] if only.statements.len() == 1 && !is_troubled(only));
        for transaction in ends(own.clone(), if is_plain { 0 } else { ATTEMPTS_MAX }) {
            let relevance = if is_troubled(transaction) { Context } else { Nearby };
            self.pick_transaction(transaction, relevance);
        }

        let mut about = mentions.of_update(operation);
        about.retain(|it| it.client.index() < self.run.overview.cluster.size());
        let ids = mentions.ids_of(&about);
        about.extend(ids.iter().flat_map(|id| mentions.with_id(id)));
        about.sort_by_key(|it| it.begin().number);
        about.dedup_by(|one, other| std::ptr::eq(*one, *other));
        self.ids.extend(ids);

        let is_found = !about.is_empty() || !own.is_empty();
        for transaction in ends(about, ATTEMPTS_MAX) {
            // The operation and its retries are essential, and so is work that has gone wrong.
            let is_essential = transaction.begin().number < end
                || is_troubled(transaction)
                || operation.succeeded().is_none()
                || self.transactions.iter().filter(|(_, it)| *it == Essential).count() < 2;
            self.pick_transaction(transaction, if is_essential { Essential } else { Linked });
        }

        // An attempt may fail before it has sent any value.
        let hosts = self.hosts_of(operation);
        let mut guesses: Transactions<'a> = during
            .filter(|it| hosts.contains(&it.client) && it.begin().number > operation.begin.number)
            .filter(|it| !is_found || (is_troubled(it) && !has_values(it)))
            .collect();
        let is_read = operation.invoked.operation.is_read();
        if guesses.iter().any(|it| has_key(it, operation)) {
            guesses.retain(|it| has_key(it, operation) || !has_values(it));
        } else {
            // A worker polls all the time.
            guesses.retain(|it| is_troubled(it) || it.has_changed() || has_rows(it));
        }
        guesses.retain(|it| !is_read || !it.has_changed());
        for transaction in ends(guesses, GUESSES_MAX) {
            if mentions.update_of(transaction).is_none() {
                self.pick_transaction(transaction, if is_found { Nearby } else { Context });
            }
        }
    }

    /// Picks the first requests after the picked ones whose answers were lost. A worker may have
    /// taken a job with one, and only the answer would have said which.
    fn pick_lost_answers(&mut self, mentions: &Mentions<'a>, all: &'a [Transaction<'a>]) {
        let Some(last) = self.transactions.iter().map(|(it, _)| it.begin().number).max() else {
            return;
        };
        let later = all.iter().filter(|it| it.begin().number > last);
        let lost = later.filter(|it| is_in_doubt(it) && mentions.update_of(it).is_none());
        for transaction in lost.take(GUESSES_MAX) {
            self.pick_transaction(transaction, Context);
        }
    }

    /// The nodes that have got an operation from its client.
    fn hosts_of(&self, operation: &TracedOperation<'_>) -> Vec<NodeId> {
        let arrivals = self.index.arrivals(operation.invoked.request);
        let servers = contacted(self.words, operation).into_iter().map(|server| NodeId(server.0));
        arrivals.iter().filter_map(|arrival| arrival.node).chain(servers).collect()
    }

    /// An anomaly that has a picked transaction is the likeliest, and the only candidate if those
    /// `is_told` already.
    fn likeliest_anomaly(
        &self,
        violation: &ViolationReport,
        all: &'a [Transaction<'a>],
        is_told: bool,
    ) -> Option<Anomaly<'a>> {
        let (harmful, empty): (Vec<_>, Vec<_>) =
            nested(all).into_iter().partition(|pair| pair[0].has_changed());
        let nested = harmful.iter().chain(&empty);

        // A server reports a transaction inside another as soon as it sees one.
        let is_reported = |pair: &&Anomaly<'a>| {
            Some(pair[1].server) == violation.found.failed_node()
                && violation.found.at.since(pair[1].end().at) < NEAR
        };
        if let Some(reported) = nested.filter(is_reported).max_by_key(|it| it[1].begin().number) {
            return Some(reported.clone());
        }

        let is_picked = |transaction: &&Transaction<'_>| {
            self.transactions.iter().any(|(picked, _)| std::ptr::addr_eq(*picked, *transaction))
        };
        // Those of the proof have their retries already.
        let retries = if is_told { Vec::new() } else { retried_commits(all) };
        // A single read and the next write may belong to different operations.
        let mut lost = lost_updates(all);
        lost.retain(|anomaly| {
            let is_bare_read = |it: &&Transaction<'_>| !it.has_changed();
            anomaly.iter().copied().filter(is_bare_read).all(|read| !self.may_answer_read(read))
        });
        let kinds = [harmful, lost, empty, retries];
        let related = kinds.iter().flatten().find(|anomaly| anomaly.iter().any(is_picked));
        if related.is_some() || is_told {
            return related.cloned();
        }

        // The best example is one that no fault disturbs.
        let likeliest = kinds.iter().find(|kind| !kind.is_empty())?;
        let faults = &self.run.overview.faults;
        let is_undisturbed = |anomaly: &&Anomaly<'a>| {
            !faults.iter().any(|span| anomaly.iter().any(|it| overlaps(span.from, span.to, it)))
        };
        likeliest.iter().find(is_undisturbed).or(likeliest.first()).cloned()
    }

    /// Whether an operation that reads the key of a transaction is in flight at its start.
    fn may_answer_read(&self, transaction: &Transaction<'_>) -> bool {
        let begin = transaction.begin().number;
        let earlier = self.index.operations().iter().take_while(|it| it.begin.number < begin);
        earlier.filter(|it| it.invoked.operation.is_read() && end_of(it) > begin).any(|read| {
            let is_direct = self.words.endpoint_of(read.begin) == Some(transaction.client.into());
            is_direct || has_key(transaction, read)
        })
    }

    /// Picks an anomaly with its operations. If it `is_alone`, only its time matters from now on.
    fn pick_anomaly(&mut self, anomaly: Anomaly<'a>, mentions: &Mentions<'a>, is_alone: bool) {
        if is_alone {
            let end = anomaly.iter().map(|it| it.end().number).max().unwrap_or(self.last);
            self.period = anomaly[0].begin().number..=end.min(self.last);
        }

        for transaction in anomaly {
            self.pick_transaction(transaction, Essential);
            let direct = self.index.operations().iter().rfind(|operation| {
                operation.begin.number < transaction.begin().number
                    && self.words.endpoint_of(operation.begin) == Some(transaction.client.into())
            });
            let operation = direct.or_else(|| mentions.update_of(transaction));
            self.pick(operation.map(|operation| operation.begin), Context);
        }
    }

    /// Without any other lead, picks the changes of a short run, and the last transaction of the
    /// node that has failed, or else of any host, such as that of a check.
    fn pick_last_transactions(&mut self, violation: &ViolationReport, all: &'a [Transaction<'a>]) {
        let start = self.index.operations().first().map_or(0, |first| first.begin.number);
        let changes: Transactions<'a> =
            all.iter().filter(|it| it.has_changed() && it.begin().number > start).collect();
        if changes.len() <= FEW_CHANGES {
            for transaction in changes {
                self.pick_transaction(transaction, Context);
            }
        }

        let found = &violation.found;
        let failed = found.failed_node().or(found.dump.as_ref().and_then(|dump| dump.handled_by));
        let last = all.iter().rfind(|it| match failed {
            Some(node) => it.client == node,
            None => has_rows(it) && !it.has_changed(),
        });
        if let Some(last) = last {
            self.pick_transaction(last, Context);
        }
    }

    /// A transaction that is picked twice keeps its higher relevance.
    fn pick_transaction(&mut self, transaction: &'a Transaction<'a>, relevance: Relevance) {
        let mut picked = self.transactions.iter_mut();
        match picked.find(|(other, _)| std::ptr::eq(*other, transaction)) {
            Some((_, stored)) => *stored = relevance.min(*stored),
            None => self.transactions.push((transaction, relevance)),
        }

        let size = self.run.overview.cluster.size();
        let hosts = [transaction.client, transaction.server];
        self.nodes.extend(hosts.into_iter().filter(|host| host.index() < size));
    }

    fn essential_transactions(&self) -> impl Iterator<Item = &'a Transaction<'a>> {
        let essential = self.transactions.iter().filter(|(_, relevance)| *relevance == Essential);
        essential.map(|(transaction, _)| *transaction)
    }

    pub(super) fn has_essential_transaction(&self) -> bool {
        self.essential_transactions().next().is_some()
    }

    /// Whether this time overlaps that of an essential transaction.
    pub(super) fn is_near_transaction(&self, from: Instant, to: Instant) -> bool {
        self.essential_transactions().any(|transaction| overlaps(from, to, transaction))
    }

    /// Whether a fault may have hit an essential transaction, or the work that follows one.
    pub(super) fn meets_transaction(&self, span: &FaultSpan) -> bool {
        let last = self.transactions.iter().rfind(|(_, relevance)| *relevance <= Linked);
        let last = last.map(|(last, _)| *last).filter(|_| self.has_essential_transaction());
        self.essential_transactions()
            .chain(last)
            .any(|transaction| overlaps(span.from, span.to, transaction))
    }
}

fn overlaps(from: Instant, to: Instant, transaction: &Transaction<'_>) -> bool {
    transaction.begin().at <= to && from <= transaction.end().at + NEAR
}

fn has_key(transaction: &Transaction<'_>, operation: &TracedOperation<'_>) -> bool {
    let Some(key) = as_word(&operation.invoked.operation.key) else { return false };
    let values = transaction.statements.iter().flat_map(|statement| &statement.meaning.values);
    values.flat_map(|value| words(value)).any(|word| word == key)
}

fn has_values(transaction: &Transaction<'_>) -> bool {
    transaction.statements.iter().any(|statement| !statement.meaning.values.is_empty())
}

fn has_rows(transaction: &Transaction<'_>) -> bool {
    transaction.statements.iter().any(|statement| !statement.meaning.returned().is_empty())
}
