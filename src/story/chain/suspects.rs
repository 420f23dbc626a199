//! The faults that may have led to a violation, if no claim shows how it came about.
//!
//! Real servers, and protocols without claims, show only their answers. These bound the time in which
//! things went wrong: from the last answer that was still right, to the first wrong one.

use std::cmp::Reverse;

use elara_base::trace::index::TracedOperation;
use elara_run::report::{Event, Fact, FaultSpan, Stop, ViolationReport};
use elara_simulation::world::fault::{DiskFault, Fault, MachineFault};

use crate::chain::Chain;
use crate::staleness::Sightings;
use crate::{StepSeverity, clients, notes};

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
        if inquiry.run.overview.has_servers || !has_lead && !has_fault {
            self.suspect_clock();
        }
        let sightings = Sightings::of(inquiry);
        let remarks =
            [(sightings.first_miss, ": it already lacks"), (sightings.comeback, ": now it has")];
        for (read, remark) in remarks.into_iter().filter(|_| inquiry.run.overview.has_servers) {
            if let Some((read, update)) = read.zip(sightings.update) {
                let mut step = clients::step(inquiry, read);
                step.text += &format!("{remark} {}", update.invoked.operation.value);
                self.add(step.into());
            }
        }
        let is_loss = inquiry.has_wrong_answer() && !inquiry.may_be_stuck();
        // Even a wrong design stalls only after a fault. And a restart may explain a loss better than
        // the fault that the chain has.
        if has_lead && !inquiry.is_of("progress") || has_fault && !is_loss {
            return None;
        }
        let (from, to) = self.critical_time(violation, is_loss)?;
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
        let first_stop =
            suspects.iter().find(|it| is_within(it.0) && destroys_state(it.1)).map(|it| it.0);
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

    fn suspect(&mut self, mut faults: Vec<&'a Event>) {
        faults.retain(|event| self.drafts.contains_key(&event.number));
        self.has_suspects |= !faults.is_empty();
        self.explain(faults);
    }

    /// A clock that has jumped stays wrong, and the trace does not show who reads it.
    fn suspect_clock(&mut self) {
        let inquiry = self.inquiry;
        let written = inquiry.missed_update().and_then(|(_, write)| write.end).map(|it| it.0);
        let mut moments = written.into_iter().chain(inquiry.index.event(inquiry.last));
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
        let Sightings { last_seen, first_miss, .. } = Sightings::of(inquiry);
        if let Some(seen) = last_seen.or(inquiry.proof.missed).filter(|_| is_loss) {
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
        let node = evidence.max_by_key(|it| it.number).and_then(|it| it.node);
        let served = last_success(last, &|it| {
            node.is_none() || inquiry.answer(it).is_some_and(|it| it.node == node)
        });
        Some((
            served.or_else(|| last_success(last, &|_| true)).unwrap_or(index.events().first()?),
            last,
        ))
    }
}
