//! The faults that may have led to a violation, if no claim shows how it came about.
//!
//! Real servers, and protocols without claims, show only their answers. These bound the time in which
//! things went wrong: from the last answer that was still right, to the first wrong one.

use std::cmp::Reverse;

use elara_base::trace::index::TracedOperation;
use elara_run::report::{Event, Fact, FaultSpan, LossReason, Stop, ViolationReport};
use elara_simulation::world::fault::{DiskFault, Fault, MachineFault};

use crate::chain::Chain;
use crate::servers::has_data;
use crate::staleness::Sightings;
use crate::{StepSeverity, clients, notes, programs};

/// The faults of that time that become steps.
const SUSPECTS_MAX: usize = 3;

/// Whether a fault can take away what a node knows.
const fn destroys_state(span: &FaultSpan) -> bool {
    !matches!(
        span.fault,
        Fault::Partition(_)
            | Fault::Link(_)
            | Fault::DropMessage(_)
            | Fault::Restart { .. }
            | Fault::Heal { .. }
            | Fault::Machine {
                effect: MachineFault::Pause
                    | MachineFault::Freeze
                    | MachineFault::SlowCpu(_)
                    | MachineFault::Disk(_)
                    | MachineFault::Clock(_),
                ..
            }
    )
}

impl<'a> Chain<'a> {
    /// Adds the faults, the leaders and the notes of the time in which things went wrong.
    pub(super) fn add_suspects(&mut self, violation: &ViolationReport) -> Option<()> {
        let inquiry = self.inquiry;
        let has_lead = self.steps.iter().any(|step| step.severity > StepSeverity::None);
        let shown = || self.steps.iter().filter_map(|it| inquiry.index.event(*it.events.first()?));
        let has_fault = self.steps.iter().any(|step| inquiry.is_fault(step));
        // A node that is wrong about another one points to the faults of that one.
        let mut blamed: Vec<_> = inquiry.run.overview.cluster.nodes().collect();
        blamed.retain(|&node| shown().any(|it| notes::is_mistake_about(it, node)));
        self.distance = 1;
        let is_loss = inquiry.has_wrong_answer() && !inquiry.may_be_stuck();
        let (from, to) = self.critical_time(violation, is_loss)?;
        if inquiry.run.overview.has_servers {
            self.add_sightings();
            if let Some(lost) = self.lost_handover() {
                self.has_suspects = true;
                self.show_loss(lost);
                self.explain([lost]);
                return None;
            }
        }
        if inquiry.run.overview.has_servers || !has_lead && !has_fault {
            self.suspect_clock(to);
        }
        // Even a wrong design stalls only after a fault. And a restart may explain a loss better than
        // the fault that the chain has.
        if has_lead && !inquiry.is_of("progress") || has_fault && !is_loss {
            return None;
        }
        let is_within = |event: &Event| (from.number..=to.number).contains(&event.number);
        let is_suspect = |(event, span): &(&Event, &FaultSpan)| {
            let is_in_force = event.number < from.number && from.at <= span.to;
            let is_repair = matches!(span.fault, Fault::Restart { .. } | Fault::Heal { .. });
            (is_within(event) || is_in_force)
                && !(is_repair || span.moves_clocks())
                && self.has_struck(event, span)
                && (blamed.is_empty() || blamed.iter().any(|it| span.nodes.contains(it)))
                && (!has_fault || destroys_state(span))
        };
        let mut suspects: Vec<_> = inquiry.faults.iter().copied().filter(is_suspect).collect();
        let first_stop = suspects
            .iter()
            .find(|it| (is_within(it.0) || inquiry.lost_job().is_some()) && destroys_state(it.1))
            .map(|it| it.0);
        // Among equals, the first are the likely ones: the state was sound right before them.
        suspects.sort_by_key(|(event, span)| {
            let harm = is_loss.then(|| (destroys_state(span), self.hits_files(event)));
            (Reverse(harm), first_stop != Some(event), !is_within(event), event.number)
        });
        let mut suspects: Vec<&Event> = suspects.iter().take(SUSPECTS_MAX).map(|it| it.0).collect();
        if suspects.is_empty() && !has_fault && !is_loss {
            suspects.extend(self.last_fault(to, destroys_state).or(self.last_fault(to, |_| true)));
        }
        self.suspect(suspects);
        if has_lead {
            return None;
        }
        // A mistake beside the chain is a lead too, but no root cause.
        self.explain(
            inquiry
                .index
                .notes()
                .iter()
                .copied()
                .rfind(|it| it.number <= to.number && self.is_mistake(it)),
        );
        let mut leaders = inquiry.elections.iter().copied().filter(|it| is_within(it));
        self.explain(leaders.find(|it| inquiry.election_of(it) == Some(it)).filter(|it| {
            inquiry.run.overview.leaders.iter().any(|old| old.group == it.group && old.from < it.at)
        }));
        let mut exits = inquiry.lifecycle.iter().copied().filter(|it| is_within(it));
        let is_exit = |it: &&Event| matches!(it.fact, Fact::Stopped(Stop::Exit(_)));
        self.explain(exits.find(is_exit));
        for operation in &inquiry.named {
            let arrival = inquiry.index.arrivals(operation.invoked.request).pop();
            self.explain(arrival.and_then(|it| notes::last_of_handler(inquiry, it)));
        }
        for answer in inquiry.named.iter().take(2).filter_map(|it| inquiry.answer(it)) {
            self.explain(notes::last_before(inquiry, answer).filter(|it| is_within(it)));
        }
        Some(())
    }

    /// Adds a missed update, and the other reads that tell its fate.
    fn add_sightings(&mut self) {
        let inquiry = self.inquiry;
        let Sightings { update, first_miss, comeback, .. } = Sightings::of(inquiry);
        self.explain(update.map(|it| it.begin));
        for (read, remark) in [(first_miss, "it already lacks"), (comeback, "now it has")] {
            if let Some((read, update)) = read.zip(update) {
                let mut step = clients::step(inquiry, read);
                step.text += &format!(": {remark} {}", update.invoked.operation.value);
                self.add(step.into());
            }
        }
    }

    /// A broker hands a job to a waiting worker as it acknowledges it. Returns the loss of that message.
    fn lost_handover(&self) -> Option<&'a Event> {
        let inquiry = self.inquiry;
        let sent = inquiry.answer(inquiry.lost_job()?)?;
        let is_handed = |it: &Event| {
            (it.node, it.at) == (sent.node, sent.at)
                && matches!(it.fact, Fact::Sent { kind, .. } if has_data(kind))
        };
        let mut losses =
            inquiry.index.losses(&[LossReason::ReceiverDown], inquiry.last).into_iter();
        losses.find(|it| inquiry.index.event(it.cause).is_some_and(is_handed))
    }

    fn suspect(&mut self, mut faults: Vec<&'a Event>) {
        faults.retain(|event| self.drafts.contains_key(&event.number));
        self.has_suspects |= !faults.is_empty();
        // A power failure may lose data only when it strikes again, during the recovery.
        let inquiry = self.inquiry;
        let mut repeats = inquiry.disk_failures.clone();
        repeats.retain(|it| {
            self.drafts.contains_key(&it.number)
                && inquiry.inputs(it).take(2).any(|it| faults.contains(&it))
        });
        self.explain(faults.into_iter().chain(repeats.into_iter().take(SUSPECTS_MAX)));
    }

    /// A clock that has jumped stays wrong, and the trace does not show who reads it.
    fn suspect_clock(&mut self, until: &'a Event) {
        let inquiry = self.inquiry;
        let written = inquiry
            .proof
            .missed
            .or(Sightings::of(inquiry).update)
            .and_then(|it| it.end)
            .map(|it| it.0);
        let mut moments = written.into_iter().chain([until]);
        self.suspect(Vec::from_iter(
            moments.find_map(|it| self.last_fault(it, FaultSpan::moves_clocks)),
        ));
    }

    /// Whether a fault has lost data, or was aimed at an operation on a file.
    fn hits_files(&self, began: &Event) -> bool {
        let trigger = self.inquiry.index.event(began.cause);
        trigger.is_some_and(|it| matches!(it.fact, Fact::Disk { .. }))
            || self.drafts.get(&began.number).is_some_and(|it| it.step.events.len() > 1)
    }

    /// Whether a fault has done anything. One that makes disk operations fail may have hit none.
    fn has_struck(&self, began: &Event, span: &FaultSpan) -> bool {
        let Fault::Machine { effect: MachineFault::Disk(disk), .. } = &span.fault else {
            return true;
        };
        let only_fails = DiskFault {
            sync_failure: None,
            read_error: None,
            write_error: None,
            full: None,
            ..*disk
        } == DiskFault::default();
        !only_fails
            || self.inquiry.disk_failures.iter().any(|it| {
                began.number < it.number
                    && it.at <= span.to
                    && it.node.is_some_and(|it| span.nodes.contains(&it))
            })
    }

    /// The last event at which all was still well, and the first that shows the violation.
    fn critical_time(
        &self,
        violation: &ViolationReport,
        is_loss: bool,
    ) -> Option<(&'a Event, &'a Event)> {
        let (inquiry, index) = (self.inquiry, self.inquiry.index);
        let last = index.event(inquiry.last)?;
        let end_of = |it: &TracedOperation<'a>| it.end.map_or(last, |(end, _)| end);
        let last_success = |now: &Event, is_it: &dyn Fn(&TracedOperation<'_>) -> bool| {
            let mut earlier = index.operations().iter().filter(|it| end_of(it).number < now.number);
            earlier.rfind(|it| it.succeeded().is_some() && is_it(it)).map(|it| it.begin)
        };
        if let Some(line) = programs::last_line_of_job(inquiry) {
            let next =
                inquiry.faults.iter().find(|it| it.0.number > line.number && destroys_state(it.1));
            return Some((line, next.map_or(last, |it| it.0)));
        }
        let Sightings { update, last_seen, first_miss, .. } = Sightings::of(inquiry);
        if let Some(seen) = last_seen.or(inquiry.proof.missed).or(update).filter(|_| is_loss) {
            return Some((seen.begin, end_of(first_miss.unwrap_or(inquiry.named[0]))));
        }
        if let Some(first) = inquiry.named.iter().min_by_key(|it| it.begin.number) {
            let own = first.invoked;
            let previous = last_success(first.begin, &|it| {
                let operation = &it.invoked.operation;
                // The client of a server stays with it.
                let is_comparable =
                    it.invoked.client == own.client || !inquiry.run.overview.has_servers;
                (&operation.function, &operation.key)
                    == (&own.operation.function, &own.operation.key)
                    && is_comparable
            });
            let is_alone = inquiry.named.len() == 1 || !is_loss;
            let from =
                if is_alone { previous.unwrap_or(index.events().first()?) } else { first.begin };
            // A checker of whole histories reports at the end of the run, long after the last answer.
            // But a write is lost after its answer.
            let ends = inquiry.named.iter().filter(|_| is_loss && !inquiry.is_of("durability"));
            let ends = ends.map(|it| end_of(it));
            return Some((from, ends.max_by_key(|it| it.number).unwrap_or(last)));
        }
        if let Some((one, other)) = violation.found.contradiction {
            return index.event(one.min(other)).zip(Some(last));
        }
        // A node may fail on what it finds after a restart, long after the last operation.
        let evidence = violation.found.evidence.iter().filter_map(|it| index.event(it.event?));
        let failure = evidence.max_by_key(|it| it.number);
        let node = failure.and_then(|it| it.node);
        let served = last_success(last, &|it| {
            node.is_none() || inquiry.answer(it).is_some_and(|it| it.node == node)
        });
        let from =
            served.or_else(|| last_success(last, &|_| true)).unwrap_or(index.events().first()?);
        // It may have failed in the same way at each start since.
        let mut later = inquiry.lifecycle.iter().copied().filter(|it| it.number > from.number);
        let first =
            later.find(|it| failure.is_some_and(|end| (it.node, &it.fact) == (node, &end.fact)));
        Some((from, first.unwrap_or(last)))
    }
}
