//! Picks faults, and what each has hit: operations in flight, disks, and the first error after it.
//!
//! Only reruns can tell which faults matter. A *reduced* run has had its needless faults removed by
//! reruns, so it shows all faults, as does a run that has few. Any other run shows those nearest to
//! the *proof*, the operations that show the violation, and counts the rest.

use std::time::Duration;

use elara_base::history::Value;
use elara_base::node::disk::DiskAction;
use elara_base::node::intervention::PutError;
use elara_base::trace::calls::TracedCall;
use elara_base::trace::index::TracedOperation;
use elara_base::trace::{Event, Fact, Interest, InterventionResult, Stop};
use elara_base::words::losses::shown_path;
use elara_simulation::outcome::{FaultOrigin, FaultSpan};
use elara_simulation::world::fault::{ConcreteFault, FaultClass, FaultRole, ProcessEffect};

use crate::Relevance::{Context, Essential, Linked, Nearby};
use crate::faults::{is_repeat, why_no_effect};
use crate::render::is_failed_sync;
use crate::selection::Selection;
use crate::selection::notes::{LoggedComplaint, note_of};
use crate::selection::operations::keys;
use crate::servers::end_of;

/// A run with no more faults than this shows them all.
const FEW_FAULTS: usize = 5;
/// A run with more faults shows this many. In any run, only these get all their context.
const NEAREST_FAULTS: usize = 3;
/// The number of operations in flight that are shown for one fault.
const OPERATIONS_MAX: usize = 3;
/// The number of disks whose losses are shown for one fault.
const DISKS_MAX: usize = 3;
/// The number of log lines that are searched for the names of lost files.
const COMPLAINTS_MAX: usize = 20;

/// Whether a fault can destroy the state of a node. A membership change counts too.
fn destroys_state(span: &FaultSpan) -> bool {
    let traits = span.fault.traits();
    matches!(traits.process, ProcessEffect::Stopped | ProcessEffect::Disrupted)
        || traits.role == FaultRole::MembershipChange
}

const fn is_loss(event: &Event) -> bool {
    matches!(event.fact, Fact::DiskLost { lost, torn, changes, .. } if lost + torn + changes > 0)
}

const fn is_disk_error(event: &Event) -> bool {
    matches!(event.fact, Fact::Disk { error: Some(error), .. } if error.is_fault())
}

const fn is_exit(event: &Event) -> bool {
    matches!(event.fact, Fact::Stopped(Stop::Exit(_)))
}

/// The file of an fsync; `None` for any other event.
fn synced_path(event: &Event) -> Option<&str> {
    let Fact::Disk { action: DiskAction::Sync, file, .. } = &event.fact else { return None };
    Some(&file.get()?.path)
}

/// Whether a run is known to need its faults.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FaultList {
    /// Any of them may be harmless.
    Original,
    /// Reruns have removed the needless ones, so all are shown.
    Reduced,
}

impl<'a> Selection<'a> {
    /// Picks the faults that seem to matter, each with its effects, and counts the others.
    /// `complaints` are the log lines with signs of trouble.
    pub(super) fn pick_faults(&mut self, list: FaultList, complaints: &[LoggedComplaint<'a>]) {
        let is_reduced = list == FaultList::Reduced;
        let overview = &self.run.overview;
        let mut events = self.index.select(Interest::FAULTS.and(Interest::DISK), self.last);
        events.retain(|event| {
            event.fact.class() == Interest::FAULTS || is_loss(event) || is_disk_error(event)
        });

        // Pair each `FaultBegan` with its span. Repairs, such as a restart, are kept apart.
        let began =
            events.iter().copied().filter(|event| matches!(event.fact, Fact::FaultBegan { .. }));
        let (repairs, mut faults): (Vec<_>, Vec<_>) = began
            .zip(&overview.faults)
            .filter(|(_, span)| why_no_effect(overview, span).is_none())
            .partition(|(_, span)| span.fault.is_repair());
        faults.sort_by_cached_key(|(began, span)| {
            (!self.meets_transaction(span), self.fault_rank(began, span))
        });

        // The nodes that the recovery phase switches off stay down, so that fault is never left
        // out.
        let (switch_offs, mut faults): (Vec<_>, Vec<_>) =
            faults.into_iter().partition(|(_, span)| span.origin == FaultOrigin::RecoveryPhase);

        // The essential transactions narrow the time in which a fault can matter.
        let near = faults.iter().filter(|(_, span)| self.meets_transaction(span)).count();
        if !is_reduced && (self.has_anomaly || near > 0) {
            // A later fault may still lose what they have committed.
            let is_next_harmful = faults.get(near).is_some_and(|(_, span)| destroys_state(span));
            let count = near.min(NEAREST_FAULTS);
            let count = count + usize::from(is_next_harmful && count == near && !self.has_anomaly);
            self.other_faults = faults.split_off(count).len();
        } else if is_reduced || faults.len() <= FEW_FAULTS {
            self.pick(repairs.into_iter().take(FEW_FAULTS).map(|(began, _)| began), Context);
        } else {
            self.other_faults = faults.split_off(NEAREST_FAULTS).len();
        }

        // Pick the first disk error and the first exit of the involved nodes. These need no fault:
        // a disk may also fill up by itself.
        let is_unexplained = !self.has_mistake();
        if self.other_faults == 0 || is_unexplained {
            let mut of_nodes = events.iter().copied().filter(|event| self.is_at_picked_node(event));
            let disk_error = of_nodes.clone().find(|event| is_disk_error(event));
            let exit = of_nodes.find(|event| is_exit(event));
            self.pick(disk_error.into_iter().chain(exit), Context);
        }

        for (rank, (began, span)) in faults.into_iter().enumerate() {
            if self.pick_hit(began, span) {
                continue;
            }

            self.pick([began], Essential);
            let later = &events[events.partition_point(|event| event.number <= began.number)..];
            self.pick_disk_effects(began, span, later);
            self.pick_new_addresses(span, later);

            if is_reduced || is_unexplained {
                let is_near = rank < NEAREST_FAULTS;
                // The transactions show what it has hit.
                if !self.has_essential_transaction() {
                    self.pick_interrupted(began, span, is_near && is_unexplained);
                }
                let error = self.first_error(began, later, complaints);
                self.pick(error, if is_near { Context } else { Nearby });
            }
        }

        self.pick(switch_offs.into_iter().map(|(began, _)| began), Essential);
        self.pick_retried_syncs();
    }

    /// Picks the call or the handler that a fault has hit, in place of the fault, which may have
    /// waited long for it. Returns whether it is such a fault.
    fn pick_hit(&mut self, began: &Event, span: &FaultSpan) -> bool {
        let index = self.index;
        if !span.fault.is_aimed() {
            return false;
        }
        if matches!(span.fault, ConcreteFault::Machine { .. }) {
            self.pick_results(began);
            return true;
        }

        let Some(hit) = index.hit_by(span.index) else { return false };
        // It has done nothing until the violation.
        if hit.number > self.last {
            return true;
        }

        let call = index.call_of(hit);
        self.pick(call.map(|call| call.main_event(self.last)), Essential);
        call.is_some()
    }

    /// Picks the restarts at a new address with which a fault has ended.
    fn pick_new_addresses(&mut self, span: &FaultSpan, later: &[&'a Event]) {
        if span.fault.traits().process != ProcessEffect::Stopped {
            return;
        }
        for &node in &span.nodes {
            let moved = later.iter().copied().find(|event| {
                event.node == Some(node)
                    && event.fact == Fact::Intervened(InterventionResult::NewAddress)
            });
            self.pick(moved, Essential);
        }
    }

    /// Picks the handlers that a fault has dropped since it `began`, or the calls that it has
    /// failed: the last one on each of its nodes.
    fn pick_results(&mut self, began: &Event) {
        let index = self.index;
        let mut nodes = Vec::new();
        for event in index.before(self.last.saturating_add(1)).iter().rev() {
            let Fact::Intervened(result) = event.fact else { continue };
            if event.cause != began.number || nodes.contains(&event.node) {
                continue;
            }
            nodes.push(event.node);

            self.pick([event], Essential);
            match result {
                InterventionResult::Cancelled { request, .. } => {
                    self.pick(index.operation(request).map(|operation| operation.begin), Essential);
                }
                InterventionResult::PutFailed(error) => self.pick_attempts(event, error),
                _ => {}
            }
        }
    }

    /// Picks the put that a fault has failed in the event `hit`, and its second attempt.
    fn pick_attempts(&mut self, hit: &Event, error: PutError) {
        let puts = self.index.calls().iter().filter(|call| {
            Some(call.caller) == hit.node
                && matches!(call.request.sent.fact, Fact::Sent { kind: "put", .. })
        });
        // A server error follows the reply. The other errors are decided before the request.
        let first = if error == PutError::ServerError {
            let reply = |call: &TracedCall<'_>| Some(call.execution?.reply.arrival()?.number);
            let answered =
                puts.clone().filter(|call| reply(call).is_some_and(|it| it < hit.number));
            answered.max_by_key(|call| reply(call))
        } else {
            puts.clone().find(|call| call.begin.number > hit.number)
        };
        let Some(first) = first else { return };

        let is_resent = |call: &&TracedCall<'_>| {
            call.begin.number > hit.number
                && call.begin.number <= self.last
                && call.label.len() > first.label.len()
                && call.label.starts_with(first.label)
        };
        let attempts = [first].into_iter().chain(puts.clone().find(is_resent));
        let events: Vec<&Event> = attempts.map(|call| call.main_event(self.last)).collect();
        self.pick(events, Essential);
    }

    /// The first sign of trouble after a fault `began`: a log line among `complaints`, or the exit
    /// of a process among the `later` events. `None` if that node's same error is picked already.
    fn first_error(
        &self,
        began: &Event,
        later: &[&'a Event],
        complaints: &[LoggedComplaint<'a>],
    ) -> Option<&'a Event> {
        let complaint =
            complaints.iter().map(|line| line.event).find(|line| line.number > began.number);
        let exit = later.iter().copied().find(|event| is_exit(event));
        let first = complaint.into_iter().chain(exit).min_by_key(|error| error.number)?;

        let is_new =
            self.picked().all(|known| known.node != first.node || known.fact != first.fact);
        is_new.then_some(first)
    }

    /// A sort key that puts the likeliest causes first: the faults that destroy an involved node's
    /// state during the operations that prove the violation, and then those that end shortly before
    /// a picked event.
    fn fault_rank(&self, began: &Event, span: &FaultSpan) -> (bool, Duration, bool, Duration) {
        let hits_involved_node = span.nodes.iter().any(|node| self.nodes.contains(node));
        let is_during_proof = *self.period.start() > 0 && self.period.contains(&began.number);
        let is_likely_cause = hits_involved_node && destroys_state(span) && is_during_proof;

        let end = self.index.event(*self.period.end());
        let next = self.picked().chain(end).find(|event| event.number > began.number);
        let time_to_next = |at| next.map_or(Duration::MAX, |next| next.at.max(at).since(at));
        (!is_likely_cause, time_to_next(span.to), !hits_involved_node, time_to_next(span.from))
    }

    /// Picks the data that a fault has lost, the first disk operation that has failed during it,
    /// and the update of a disk that it has cut short.
    fn pick_disk_effects(&mut self, began: &Event, span: &FaultSpan, later: &[&'a Event]) {
        // The fault may cause a stop, which in turn causes a loss. So look two causes back.
        let is_caused_by_fault =
            |event: &&Event| self.causes(event).take(2).any(|cause| cause.number == began.number);
        let effects: Vec<&Event> = later.iter().copied().filter(is_caused_by_fault).collect();

        // Losses at the nodes that are involved in the violation are preferred.
        let (at_picked_nodes, elsewhere): (Vec<&Event>, Vec<_>) = effects
            .iter()
            .copied()
            .filter(|event| is_loss(event))
            .partition(|loss| self.is_at_picked_node(loss));
        let losses = if at_picked_nodes.is_empty() { elsewhere } else { at_picked_nodes };

        // Without a loss, pick the note that a node writes about the work that was interrupted.
        if losses.is_empty() {
            let stops = effects.iter().filter(|event| matches!(event.fact, Fact::Stopped(_)));
            let mut notes = stops.filter_map(|stop| {
                self.index.event(stop.number + 1).filter(|next| next.cause == stop.number)
            });
            let interruption = notes.find(|next| note_of(next).is_some());
            self.pick(interruption, Linked);
        }

        // A power failure may repeat. Each outage is a step, and so is the first loss of a repeat.
        let overview = &self.run.overview;
        let mut repeats = effects;
        repeats.retain(|event| {
            event.fact == Fact::Stopped(Stop::PowerFailure)
                && event.node.is_some_and(|node| is_repeat(overview, node, event.at))
        });
        for &repeat in &repeats {
            if let Some(&loss) = losses.iter().find(|loss| loss.cause == repeat.number) {
                self.pick([repeat, loss], Linked);
                break;
            }
        }
        self.pick(repeats, Context);

        self.pick(losses.first().copied(), Linked);
        self.pick(losses.into_iter().take(DISKS_MAX), Nearby);

        if span.fault.traits().class == FaultClass::Disk {
            let error = later
                .iter()
                .copied()
                .filter(|event| event.node.is_some_and(|node| span.nodes.contains(&node)))
                .take_while(|event| event.at <= span.to)
                .find(|event| is_disk_error(event));
            self.pick(error, Linked);
        }
    }

    /// Picks the fsync that succeeds after each picked one that has failed. It does not write what
    /// the first one has dropped (Rebello et al. 2020).
    fn pick_retried_syncs(&mut self) {
        let failures: Vec<&Event> = self.picked().filter(|event| is_failed_sync(event)).collect();
        for failed in failures {
            let Some(path) = synced_path(failed) else { continue };
            let later = self.index.after(failed.number).iter();
            let mut until_stop = later
                .take_while(|event| event.number <= self.last)
                .filter(|event| event.node == failed.node)
                .take_while(|event| !matches!(event.fact, Fact::Stopped(_)));

            let retry =
                until_stop.find(|event| synced_path(event) == Some(path) && !is_disk_error(event));
            if let Some(retry) = retry {
                self.pick([failed, retry], Linked);
            }
        }
    }

    /// Picks operations that a fault has hit. The candidates are those in flight when it began, and
    /// the first related one that it has held up. *Related* operations update a key of the proof.
    ///
    /// Only the best candidate is picked. If the fault `is_prominent`, several related ones are.
    fn pick_interrupted(&mut self, began: &Event, span: &FaultSpan, is_prominent: bool) {
        let clients = self.run.overview.clients.len();
        let all = self
            .index
            .operations()
            .iter()
            .filter(|operation| operation.invoked.client.index() < clients);
        let (mut hit, during): (Vec<&TracedOperation<'_>>, Vec<_>) = all
            .take_while(|operation| {
                operation.begin.at <= span.to && operation.begin.number <= self.last
            })
            .filter(|operation| end_of(operation) > began.number)
            .partition(|operation| operation.begin.number < began.number);

        let is_related = |operation: &TracedOperation<'_>| {
            let request = &operation.invoked.operation;
            // A read of everything, such as all accounts, has no key.
            let reads_all_keys = self.keys.contains(&Value::Nil);
            !request.is_read()
                && (reads_all_keys || keys(request).iter().any(|key| self.keys.contains(key)))
        };
        let is_disrupted = |operation: &TracedOperation<'_>| {
            operation.succeeded().is_none_or(|end| end.at >= span.to)
        };

        let first_disrupted =
            during.into_iter().find(|operation| is_related(operation) && is_disrupted(operation));
        hit.extend(first_disrupted);
        hit.sort_by_key(|operation| (!is_related(operation), !is_disrupted(operation)));

        let related = if is_prominent {
            hit.iter().filter(|operation| is_related(operation)).count()
        } else {
            0
        };
        hit.truncate(related.clamp(1, OPERATIONS_MAX));
        for (position, operation) in hit.into_iter().enumerate() {
            self.pick([operation.begin], if position < related { Linked } else { Nearby });
        }
    }

    /// Remembers the files that have lost data in a power failure, and that their server names in a
    /// later warning or error. The explanation names the losses of these files first.
    pub(super) fn remember_lost_files(&mut self, complaints: &[LoggedComplaint<'_>]) {
        for outage in &self.run.overview.power_losses {
            let after_outage = complaints
                .iter()
                .filter(|line| line.event.node == Some(outage.node) && line.event.at >= outage.at);
            let lines: Vec<&str> =
                after_outage.take(COMPLAINTS_MAX).map(|line| line.text).collect();

            let paths = outage.loss.losses.iter().map(|loss| loss.path.clone());
            self.files.extend(
                paths.filter(|path| lines.iter().any(|line| line.contains(&shown_path(path)))),
            );
        }
    }
}
