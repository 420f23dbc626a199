//! The coordinator of a transaction: it drives the phases, and replies to the client.
//!
//! Each participant is a Raft *group*, and the first of them logs the decision. `transaction.rs`
//! has a diagram of the phases.

use std::time::Duration;

use elara_base::node::Reply;
use elara_base::node::disk::DiskResult;
use elara_base::node::note::Note;
use elara_base::primitives::ids::GroupId;
use elara_base::primitives::time::LocalTime;
use elara_patterns::hybrid_clock::HybridTime;

use crate::txn_kv::command::{TransactionId, reply_value};
use crate::txn_kv::store::CommandResult;
use crate::txn_kv::transaction::{Phase, Transaction};
use crate::txn_kv::{Ctx, Timer, TxnKv, TxnMessage};

impl TxnKv {
    /// Sends the request of the current phase to the groups that have not responded. A group
    /// without a leader gets it at the next retry.
    pub(super) fn send_requests(&mut self, id: TransactionId, ctx: &mut Ctx<'_>) {
        let Some(transaction) = self.transactions.get_mut(&id) else { return };
        transaction.retry_at = ctx.now() + self.settings.retry_interval();

        // Send no prepare close to the deadline: the participant would lock its keys and vote
        // yes, but the coordinator would time out and abort before the vote arrives.
        let remaining = transaction.deadline.since(ctx.now());
        if transaction.phase == Phase::Prepare && remaining < self.settings.deadline / 2 {
            return;
        }

        for &group in transaction.coordinator.missing() {
            if let Some(leader) = self.groups[group.0 as usize].leader() {
                ctx.send(leader, TxnMessage::Ask(id, group, transaction.command_for(id, group)));
            }
        }
    }

    /// Handles the answer of a group. The last answer of a phase begins the next one, if any.
    pub(super) fn on_response(
        &mut self,
        id: TransactionId,
        group: GroupId,
        answer: CommandResult,
        ctx: &mut Ctx<'_>,
    ) -> DiskResult {
        let Some(transaction) = self.transactions.get_mut(&id) else { return Ok(()) };
        match (transaction.phase.clone(), answer) {
            (Phase::Read, CommandResult::Values(results)) => {
                let is_last = transaction.record_response(group, results);
                if is_last {
                    self.reply_ok(id, id.began, ctx);
                    self.transactions.remove(&id);
                }
            }
            // An undecided transaction may change the snapshot, so ask again at the next tick.
            (Phase::Read, CommandResult::InDoubt) => {
                ctx.cover("txn.read-waited");
                transaction.retry_at = ctx.now();
            }
            (Phase::Prepare, CommandResult::Yes(at, results)) => {
                let Some(clock) = &mut self.clock else { return Ok(()) };
                // Ignore a vote whose timestamp is further ahead than two clocks can differ.
                if !clock.observe(at, ctx.machine()) {
                    return Ok(());
                }
                let is_last = transaction.record_response(group, results);
                if is_last {
                    // The clock has observed all votes, so this time is acceptable to every group.
                    let at = clock.now(ctx.machine())?;
                    transaction.enter(Phase::Decide(Some(at)));
                    self.send_requests(id, ctx);
                }
            }
            // Only the ablation of two-phase commit has this phase.
            (Phase::Execute, CommandResult::Executed(at, results)) => {
                let Some(clock) = &mut self.clock else { return Ok(()) };
                if !clock.observe(at, ctx.machine()) {
                    return Ok(());
                }
                let is_last = transaction.record_response(group, results);
                if is_last {
                    let at = clock.now(ctx.machine())?;
                    self.reply_ok(id, at, ctx);
                    self.transactions.remove(&id);
                }
            }
            (
                Phase::Read | Phase::Prepare | Phase::Execute | Phase::Place { .. },
                CommandResult::No(reply),
            ) => {
                self.abort(id, reply, ctx);
            }
            (Phase::Decide(_), CommandResult::Decided(Some(at))) => {
                transaction.enter(Phase::CommitWait);
                self.commit_waits.add((self.parts.commit_wait_until)(at), (id, at));
                self.end_commit_waits(ctx);
            }
            (Phase::Decide(_), CommandResult::Decided(None)) => {
                // Another node took over. It either aborted the transaction, or committed it and
                // deleted the decision afterwards. So the outcome is unknown, and this abort only
                // releases the locks that remain.
                self.abort(id, Reply::Unknown("others have ended the transaction"), ctx);
            }
            (Phase::Finish(_), CommandResult::Done) => {
                let is_last = transaction.record_response(group, Vec::new());
                if !is_last {
                    return Ok(());
                }
                // After a commit, the group that logged the decision finishes last.
                if transaction.advance_to_decider(group) {
                    self.send_requests(id, ctx);
                } else {
                    self.transactions.remove(&id);
                }
            }
            (Phase::Place { .. }, CommandResult::Done) => {
                self.reply_ok(id, id.began, ctx);
                self.transactions.remove(&id);
            }
            _ => {} // a late answer to a request of an earlier phase
        }
        Ok(())
    }

    /// Makes transactions visible once their time has passed on every clock, and answers their
    /// clients.
    pub(super) fn end_commit_waits(&mut self, ctx: &mut Ctx<'_>) {
        let earliest = ctx.wall_clock().earliest;
        while let Some((id, at)) = self.commit_waits.pop_passed(earliest) {
            ctx.cover("txn.committed");
            // The timestamp can still be in the future only if the commit wait is switched off.
            if at.time() > earliest
                && let Some(transaction) = self.transactions.get(&id)
                && let Some(access) = transaction.accesses.values().flatten().next()
            {
                let key = access.client_key();
                let earliest = HybridTime::at(earliest);
                ctx.note(|| {
                    let text =
                        format!("shows the change of key {key}, which has the timestamp {at}");
                    let contradicted_by = format!("another node's clock may still show {earliest}");
                    Note::from(text).contradicted_by(contradicted_by).about(key.clone())
                });
            }

            self.reply_ok(id, at, ctx);
            self.next_phase(id, Phase::Finish(Some(at)), ctx);
        }

        if let Some(remaining) = self.commit_waits.remaining(earliest) {
            ctx.cover("txn.hidden");
            // The earliest possible time advances more slowly than the clock, because the clock's
            // error grows. So the timer may fire early, and a minimum avoids ever shorter waits.
            ctx.set_timer(Timer::CommitWait, remaining.max(Duration::from_micros(100)));
        }
    }

    /// Begins a phase with a new deadline, and sends its requests.
    fn next_phase(&mut self, id: TransactionId, phase: Phase, ctx: &mut Ctx<'_>) {
        if let Some(transaction) = self.transactions.get_mut(&id) {
            transaction.deadline = ctx.now() + self.settings.deadline;
            transaction.enter(phase);
            self.send_requests(id, ctx);
        }
    }

    /// Sends the results to the client, with the timestamp `at` as their version.
    fn reply_ok(&mut self, id: TransactionId, at: HybridTime, ctx: &mut Ctx<'_>) {
        let Some(transaction) = self.transactions.get_mut(&id) else { return };
        let results = std::mem::take(&mut transaction.results).into_values();
        if let Some(client) = transaction.client.take() {
            let value = reply_value(&client.operation, results);
            ctx.reply(client.token, Reply::Ok { value, version: at.0 });
        }
    }

    /// Ends a transaction that this node does not commit: answers the client, and releases the
    /// locks.
    fn abort(&mut self, id: TransactionId, reply: Reply, ctx: &mut Ctx<'_>) {
        let Some(transaction) = self.transactions.get_mut(&id) else { return };
        ctx.note_if(|| transaction.note_on_partial_execution());
        if let Some(client) = transaction.client.take() {
            ctx.reply(client.token, reply);
        }

        // These phases hold no locks, so the groups have nothing to finish.
        if matches!(transaction.phase, Phase::Read | Phase::Execute | Phase::Place { .. }) {
            self.transactions.remove(&id);
            return;
        }
        ctx.cover("txn.aborted");
        self.next_phase(id, Phase::Finish(None), ctx);
    }

    /// Gives up a transaction whose deadline has passed. It can be aborted only before a decision
    /// is proposed. A commit wait always runs to its end.
    fn on_deadline(&mut self, id: TransactionId, phase: &Phase, ctx: &mut Ctx<'_>) {
        match phase {
            Phase::Read | Phase::Prepare | Phase::Execute => {
                self.abort(id, Reply::Refused("a partition does not answer"), ctx);
            }
            Phase::CommitWait => {}
            // The groups look up the decision themselves.
            Phase::Decide(_) | Phase::Finish(_) | Phase::Place { .. } => {
                if let Some(client) = self.transactions.remove(&id).and_then(|txn| txn.client) {
                    ctx.reply(client.token, Reply::Unknown("the decision is not known in time"));
                }
            }
        }
    }

    /// Retries unanswered requests, and ends the transactions whose deadline has passed.
    ///
    /// `now` is the time at which the tick was due, not the current time. If this node was stalled
    /// since then, answers that arrived in time may still be in its queue, and must not time out.
    pub(super) fn check_deadlines(&mut self, now: LocalTime, ctx: &mut Ctx<'_>) {
        let due = self.transactions.iter().filter(|(_, txn)| txn.deadline.min(txn.retry_at) <= now);
        let due: Vec<_> = due.map(|(id, txn)| (*id, txn.phase.clone(), txn.deadline)).collect();
        for (id, phase, deadline) in due {
            if deadline <= now {
                self.on_deadline(id, &phase, ctx);
            } else {
                self.send_requests(id, ctx);
            }
        }
    }

    /// Takes over the transactions of failed coordinators: those that are still prepared, in a
    /// group that this node leads, two deadlines after they began. It proposes to abort them. If a
    /// decision is logged already, the answer is that decision.
    pub(super) fn recover_abandoned(&mut self, ctx: &mut Ctx<'_>) {
        let grace_period = 2 * self.settings.deadline;
        let cutoff = HybridTime::at(ctx.wall_clock().earliest).minus(grace_period);
        let deadline = ctx.now() + self.settings.deadline;

        let mut abandoned = Vec::new();
        let led_groups = self.groups.iter().filter(|group| group.leader() == Some(ctx.id()));
        for state in led_groups.filter_map(|group| group.state()) {
            for (id, participants) in state.prepared_before(cutoff) {
                if !self.transactions.contains_key(&id) {
                    let accesses = participants.iter().map(|group| (*group, Vec::new())).collect();
                    let transaction =
                        Transaction::new(None, accesses, Phase::Decide(None), deadline);
                    abandoned.push((id, transaction));
                }
            }
        }

        for (id, transaction) in abandoned {
            ctx.cover("txn.left-behind");
            self.transactions.insert(id, transaction);
            self.send_requests(id, ctx);
        }
    }
}
