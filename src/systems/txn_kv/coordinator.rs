//! The coordinator of a transaction: asks the groups, decides, and answers the client.

use std::time::Duration;

use crate::kernel::ids::GroupId;
use crate::node::Reply;
use crate::node::disk::DiskResult;
use crate::node::note::Note;
use crate::patterns::hybrid_clock::HybridTime;
use crate::txn_kv::command::{TransactionId, answer};
use crate::txn_kv::store::{CommandResult, Commitment};
use crate::txn_kv::transaction::{Phase, Transaction};
use crate::txn_kv::{Ctx, Timer, TxnKv, TxnMessage};

impl TxnKv {
    /// Asks the groups whose answers are missing. A group without a leader is asked later.
    pub(super) fn ask(&mut self, id: TransactionId, ctx: &mut Ctx<'_>) {
        let Some(transaction) = self.transactions.get_mut(&id) else { return };
        transaction.ask_again = ctx.now() + self.settings.deadline / 5;
        for &group in transaction.coordinator.missing() {
            if let Some(leader) = self.groups[group.0 as usize].leader() {
                ctx.send(leader, TxnMessage::Ask(id, group, transaction.question(id, group)));
            }
        }
    }

    pub(super) fn on_answer(
        &mut self,
        id: TransactionId,
        (group, answer): (GroupId, CommandResult),
        ctx: &mut Ctx<'_>,
    ) -> DiskResult {
        let Some(transaction) = self.transactions.get_mut(&id) else { return Ok(()) };
        match (transaction.phase.clone(), answer) {
            (Phase::Read, CommandResult::Values(results)) => {
                let is_last = transaction.answered(group, results);
                if is_last {
                    self.succeed(id, id.began, ctx);
                    self.transactions.remove(&id);
                }
            }
            (Phase::Read, CommandResult::InDoubt) => {
                ctx.mark("txn.read-waited");
                transaction.ask_again = ctx.now();
            }
            (Phase::Prepare, CommandResult::Yes(at, results)) => {
                let Some(clock) = &mut self.clock else { return Ok(()) };
                if !clock.observe(at, ctx.machine()) || !transaction.answered(group, results) {
                    return Ok(());
                }
                let at = clock.now(ctx.machine())?;
                if self.parts.commitment == Commitment::AtOnce {
                    self.succeed(id, at, ctx);
                    self.transactions.remove(&id);
                    return Ok(());
                }
                transaction.enter(Phase::Decide(Some(at)));
                self.ask(id, ctx);
            }
            (Phase::Read | Phase::Prepare | Phase::Place { .. }, CommandResult::No(reply)) => {
                self.abort(id, reply, ctx);
            }
            (Phase::Decide(_), CommandResult::Decided(Some(at))) => {
                transaction.enter(Phase::Hidden);
                self.hidden.add((self.parts.hidden_until)(at), (id, at));
                self.end_commit_waits(ctx);
            }
            (Phase::Decide(_), CommandResult::Decided(None)) => {
                // Another node has aborted it, or has committed and finished it, and the decision is forgotten.
                self.abort(id, Reply::Unknown("others have ended the transaction"), ctx);
            }
            (Phase::Finish(_), CommandResult::Done) if transaction.answered(group, Vec::new()) => {
                if transaction.finish_last(group) {
                    self.ask(id, ctx);
                } else {
                    self.transactions.remove(&id);
                }
            }
            (Phase::Place { .. }, CommandResult::Done) => {
                self.succeed(id, id.began, ctx);
                self.transactions.remove(&id);
            }
            _ => {} // a late answer to a request of an earlier phase
        }
        Ok(())
    }

    /// Makes transactions visible once their time has passed on every clock, and answers their clients.
    pub(super) fn end_commit_waits(&mut self, ctx: &mut Ctx<'_>) {
        let earliest = ctx.wall_clock().earliest;
        while let Some((id, at)) = self.hidden.pop_passed(earliest) {
            ctx.mark("txn.committed");
            let steps = self.transactions.get(&id).map(|it| it.steps.values().flatten());
            if let Some(step) = steps.filter(|_| at.time() > earliest).and_then(|mut it| it.next())
            {
                let (key, earliest) = (&step.key.1, HybridTime::at(earliest));
                ctx.note(|| {
                    let text =
                        format!("shows the change of key {key}, which has the timestamp {at}");
                    let contradicted_by = format!("another node's clock may still show {earliest}");
                    Note::from(text).contradicted_by(contradicted_by).about(key.clone())
                });
            }
            self.succeed(id, at, ctx);
            self.next_phase(id, Phase::Finish(Some(at)), ctx);
        }
        if let Some(remaining) = self.hidden.remaining(earliest) {
            ctx.mark("txn.hidden");
            // The earliest possible time advances more slowly than the clock, because the clock's error grows.
            ctx.set_timer(Timer::Passed, remaining.max(Duration::from_micros(100)));
        }
    }

    fn next_phase(&mut self, id: TransactionId, phase: Phase, ctx: &mut Ctx<'_>) {
        if let Some(transaction) = self.transactions.get_mut(&id) {
            transaction.deadline = ctx.now() + self.settings.deadline;
            transaction.enter(phase);
            self.ask(id, ctx);
        }
    }

    /// Sends the results to the client.
    fn succeed(&mut self, id: TransactionId, at: HybridTime, ctx: &mut Ctx<'_>) {
        let Some(transaction) = self.transactions.get_mut(&id) else { return };
        let results = std::mem::take(&mut transaction.results).into_values();
        if let Some(client) = transaction.client.take() {
            let value = answer(&client.operation, results);
            ctx.reply(client.token, Reply::Ok { value, version: at.0 });
        }
    }

    /// Ends a transaction that this node does not commit: answers the client, and releases the locks.
    fn abort(&mut self, id: TransactionId, reply: Reply, ctx: &mut Ctx<'_>) {
        let Some(transaction) = self.transactions.get_mut(&id) else { return };
        if let Some(client) = transaction.client.take() {
            ctx.reply(client.token, reply);
        }
        if matches!(transaction.phase, Phase::Read | Phase::Place { .. }) {
            self.transactions.remove(&id);
            return;
        }
        ctx.mark("txn.aborted");
        self.next_phase(id, Phase::Finish(None), ctx);
    }

    /// Ends a transaction whose deadline has passed.
    fn give_up(&mut self, id: TransactionId, phase: &Phase, ctx: &mut Ctx<'_>) {
        match phase {
            Phase::Read | Phase::Prepare => {
                self.abort(id, Reply::Refused("a partition does not answer"), ctx);
            }
            Phase::Hidden => {}
            // The groups look up the decision themselves.
            Phase::Decide(_) | Phase::Finish(_) | Phase::Place { .. } => {
                if let Some(client) = self.transactions.remove(&id).and_then(|it| it.client) {
                    ctx.reply(client.token, Reply::Unknown("the decision is not known in time"));
                }
            }
        }
    }

    /// Repeats unanswered requests, and gives up transactions that take too long.
    pub(super) fn check_deadlines(&mut self, ctx: &mut Ctx<'_>) {
        let now = ctx.now();
        let all = self.transactions.iter();
        let due = all.filter(|(_, it)| it.deadline.min(it.ask_again) <= now);
        for (id, phase, deadline) in
            due.map(|(id, it)| (*id, it.phase.clone(), it.deadline)).collect::<Vec<_>>()
        {
            if deadline <= now {
                self.give_up(id, &phase, ctx);
            } else {
                self.ask(id, ctx);
            }
        }
    }

    /// Finishes the transactions of coordinators that have failed: asks for the decision, and aborts them if there is none.
    pub(super) fn take_over(&mut self, ctx: &mut Ctx<'_>) {
        let patience = 2 * self.settings.deadline;
        let before = HybridTime::at(ctx.wall_clock().earliest).minus(patience);
        let led = self.groups.iter().filter(|group| group.leader() == Some(ctx.id()));
        let left =
            led.filter_map(|group| group.state()).flat_map(|state| state.left_behind(before));
        let deadline = ctx.now() + self.settings.deadline;
        let new: Vec<(TransactionId, Transaction)> = left
            .filter(|(id, _)| !self.transactions.contains_key(id))
            .map(|(id, participants)| {
                let steps = participants.iter().map(|group| (*group, Vec::new())).collect();
                (id, Transaction::new(None, steps, Phase::Decide(None), deadline))
            })
            .collect();
        for (id, transaction) in new {
            ctx.mark("txn.left-behind");
            self.transactions.insert(id, transaction);
            self.ask(id, ctx);
        }
    }
}
