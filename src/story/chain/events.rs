//! The direct causes of an event: the inputs that led to its handler, and what its kind depends on.

use std::time::Duration;

use elara_base::claim::membership::{Membership, Opinion};
use elara_base::claim::ownership::Ownership;
use elara_base::claim::{Claim, Role};
use elara_base::primitives::ids::NodeId;
use elara_run::report::{Event, Fact, FaultSpan, LeaderSpan, NoteKind, Stop};
use elara_simulation::world::fault::{Fault, MachineFault};

use crate::answers::LoggedEntry;
use crate::chain::Chain;
use crate::inquiry::{SILENCE_MIN, elapsed, loses_synced, loses_unsynced};
use crate::{StepSeverity, clients, elections, notes};

/// A fault counts as this much nearer to the proof than it is.
const FAULT_LEAD: u32 = 2;

/// The inputs before an event that are followed: two round trips.
const INPUTS_MAX: usize = 8;

/// A message that takes this long without a fault is a step of its own.
const STRAGGLER_MIN: Duration = Duration::from_millis(250);

/// A message that was lost longer ago than this is not the reason for a suspicion.
const PROBE_TIME_MAX: Duration = Duration::from_secs(1);

impl<'a> Chain<'a> {
    /// Makes a step of an event, and asks for its causes. The effect of a fault is shown by the step
    /// of that fault.
    pub(super) fn why(&mut self, event: &'a Event) {
        let inquiry = self.inquiry;
        let event = notes::original(inquiry, event);
        if let Some(first) = self.start_of_shift(event) {
            if self.position(first.number).is_none() {
                self.why(first);
                self.step(first).contradicted_by += "; its next entries are shifted too";
            }
            return;
        }
        let has_draft = self.drafts.contains_key(&event.number);
        match event.fact {
            Fact::FaultBegan { .. } | Fact::DiskLost { .. } if has_draft => {
                // A reader looks for the faults first, and above all for those that lose data.
                let step = self.step(event);
                step.distance = if step.events.len() > 1 {
                    0
                } else {
                    step.distance.saturating_sub(FAULT_LEAD)
                };
            }
            Fact::FaultBegan { .. } => {}
            Fact::History(ref line) => {
                if let Some(operation) = inquiry.index.operation(line.request) {
                    self.add(clients::step(inquiry, operation).into());
                }
            }
            Fact::Stopped(Stop::Exit(_)) => self.why_exit(event),
            Fact::Stopped(_)
            | Fact::Paused
            | Fact::DiskLost { .. }
            | Fact::Wiped
            | Fact::DiskSuspect => {
                let fault =
                    inquiry.inputs(event).find(|it| matches!(it.fact, Fact::FaultBegan { .. }));
                let hits = |span: &FaultSpan| {
                    span.stops_nodes() && hits(span, event) && event.at <= span.to
                };
                if let Some(fault) = fault.or_else(|| self.last_fault(event, hits)) {
                    self.why(fault);
                } else if matches!(event.fact, Fact::Stopped(_))
                    && !self.steps.iter().any(|it| (it.at, it.node) == (event.at, event.node))
                {
                    self.step(event); // the quiet phase stops the nodes outside its core
                }
            }
            Fact::Lost { .. } => match self.reason_of_loss(event) {
                Some(reason) => self.why(reason),
                // TCP repeats a packet that is lost by chance.
                None if inquiry.run.overview.has_servers => {}
                None => self.show_loss(event),
            },
            _ => {
                let step = self.step(event).clone();
                self.follow_grounds(&step.grounds);
                if step.severity >= StepSeverity::Minor {
                    self.follow_inputs(event);
                    let facts = step.grounds.iter().filter_map(|it| inquiry.index.event(*it));
                    for fact in facts.filter(|it| it.number < event.number) {
                        // A node claims its entries again after each restart.
                        self.examine(
                            LoggedEntry::of(fact).map_or(fact, |it| it.first(inquiry.index).event),
                        );
                        if fact.node == event.node && is_remembered(fact) {
                            self.follow_ignorance(fact, event);
                        }
                    }
                }
                self.follow_kind(event);
            }
        }
    }

    /// Adds the step of a lost message.
    pub(super) fn show_loss(&mut self, lost: &'a Event) {
        let mut draft = self.inquiry.draft(lost);
        draft.step.events.insert(0, lost.cause);
        self.add(draft);
    }

    /// Follows the losses and the stops that a step gives as its reasons.
    pub(super) fn follow_grounds(&mut self, grounds: &[u64]) {
        let inquiry = self.inquiry;
        let events = grounds.iter().filter(|it| **it != inquiry.final_event());
        let events = events.filter_map(|it| inquiry.index.event(*it));
        self.explain(events.filter(|it| {
            matches!(it.fact, Fact::Lost { .. } | Fact::Stopped(_) | Fact::DiskLost { .. })
        }));
    }

    /// Follows the messages that led to an event: the decisions of their senders, and their delays.
    pub(super) fn follow_inputs(&mut self, event: &'a Event) {
        let inquiry = self.inquiry;
        let mut effect = event;
        for input in inquiry.inputs(event).take(INPUTS_MAX) {
            let route = inquiry.words.endpoint_of(input).zip(inquiry.words.endpoint_of(effect));
            if let Some(route) = route.filter(|_| effect.at.since(input.at) >= SILENCE_MIN) {
                let is_explained = self.follow_delay(route, input, effect);
                if !is_explained
                    && matches!(input.fact, Fact::Sent { .. })
                    && effect.at.since(input.at) >= STRAGGLER_MIN
                {
                    let mut step = inquiry.draft(input).into_step();
                    step.text +=
                        &format!(", which is handled only after {}", elapsed(input.at, effect.at));
                    step.grounds.push(effect.number);
                    self.add(step.into());
                }
            }
            match (&input.fact, input.node) {
                (Fact::Started { .. }, Some(node)) => self.follow_outage(node, input),
                (Fact::FaultBegan { .. }, _) => self.explain([input]),
                _ => {}
            }
            if matches!(input.fact, Fact::TimerFired { .. } | Fact::Started { .. }) {
                break;
            }
            effect = input;
        }
    }

    /// Adds the last notes in which the handler of an event explains its decision.
    pub(super) fn follow_notes(&mut self, event: &'a Event) {
        let notes = notes::of_handler(self.inquiry, event);
        let (wrong, others): (Vec<_>, Vec<_>) =
            notes.into_iter().partition(|it| self.is_mistake(it));
        self.explain(wrong.last().or(others.last()).copied());
    }

    /// Explains why the node of `now` acts as if it did not know an earlier fact.
    pub(super) fn follow_ignorance(&mut self, fact: &'a Event, now: &'a Event) {
        let Some((source, node)) = fact.node.zip(now.node) else { return };
        if source == node {
            // Without a restart it still has its memory, whatever happens to its disk.
            let stop = self.stops(node, fact, now).pop();
            if stop.is_some() && self.follow_losses(node, fact, now).is_none() {
                self.explain(stop);
            }
        } else if self.follow_silence(source, now).is_none() {
            self.follow_news((source, node), fact, now);
        }
    }

    /// Explains the last outage of a node before `now`, with all that its disk has lost in it.
    pub(super) fn follow_outage(&mut self, node: NodeId, now: &Event) {
        let inquiry = self.inquiry;
        let is_own = |it: &&Event| it.node == Some(node) && it.number < now.number;
        let mut earlier = inquiry.lifecycle.iter().copied().filter(is_own).rev();
        let Some(stop) = earlier.find(|it| matches!(it.fact, Fact::Stopped(_))) else { return };
        self.explain([stop]);
        self.follow_losses(node, stop, now);
    }

    /// Explains the losses of a node's disk between two events. Returns the first one.
    pub(super) fn follow_losses(
        &mut self,
        node: NodeId,
        from: &Event,
        to: &Event,
    ) -> Option<&'a Event> {
        let inquiry = self.inquiry;
        let is_loss = |it: &&Event| {
            it.node == Some(node)
                && (from.number..to.number).contains(&it.number)
                && (loses_unsynced(it)
                    || loses_synced(it)
                    || matches!(it.fact, Fact::Wiped | Fact::DiskSuspect))
        };
        let events = inquiry.disk_failures.iter().chain(&inquiry.lifecycle).copied();
        let loss = events.filter(is_loss).min_by_key(|it| it.number)?;
        let lie = self.last_fault(loss, |span| loses_synced(loss) && hits_disk(span, loss));
        self.explain(lie.into_iter().chain([loss]));
        Some(loss)
    }

    /// A node stops itself because its disk has failed, or because of what it finds there.
    fn why_exit(&mut self, exit: &'a Event) {
        let inquiry = self.inquiry;
        // A server that keeps ending would fill the story.
        let shown = self.steps.iter().filter_map(|it| inquiry.index.event(*it.events.first()?));
        if shown.filter(|it| (it.node, &it.fact) == (exit.node, &exit.fact)).count() < 2 {
            self.step(exit);
        }
        let is_own = |it: &&&Event| it.node == exit.node && it.number < exit.number;
        let mut own = inquiry.lifecycle.iter().filter(is_own);
        let start =
            own.rfind(|it| matches!(it.fact, Fact::Started { .. })).map_or(0, |it| it.number);
        let error = inquiry.disk_failures.iter().rfind(is_own).filter(|it| it.number > start);
        if let Some(&error) = error {
            let fault = self.last_fault(error, |span| hits_disk(span, error));
            self.explain(fault.or(Some(error)));
        }
        for note in notes::of_handler(inquiry, exit) {
            self.examine(note);
        }
    }

    /// Follows what an event depends on because of its kind.
    pub(super) fn follow_kind(&mut self, event: &'a Event) -> Option<()> {
        let node = event.node?;
        match &event.fact {
            Fact::Claimed(Claim::Role { role: Role::Leader | Role::Candidate, .. }) => {
                self.follow_election(event);
            }
            Fact::Claimed(Claim::Role { generation, .. }) => {
                let claims = self.inquiry.elections.iter().copied();
                let mut earlier =
                    claims.filter(|it| it.group == event.group && it.number < event.number);
                // A leader steps down for the node that has begun its new generation.
                let first = earlier.find(|it| {
                    matches!(it.fact, Fact::Claimed(Claim::Role { generation: it, .. }) if it == *generation)
                });
                self.explain(first.filter(|it| it.node != event.node));
            }
            Fact::Claimed(Claim::Membership(Membership::Thinks {
                of,
                opinion: Opinion::Suspects,
            })) => {
                self.follow_suspicion(*of, event);
            }
            // A node names a new leader when it no longer hears from the old one.
            Fact::Claimed(Claim::Membership(Membership::Viewed { leader, .. })) => {
                let earlier = self.inquiry.logs.iter().rev().filter(|it| it.number < event.number);
                let old = earlier.filter(|it| it.node == event.node).find_map(|it| match it.fact {
                    Fact::Claimed(Claim::Membership(Membership::Viewed {
                        leader: old, ..
                    })) if old != *leader => Some(old),
                    _ => None,
                });
                self.follow_silence(old?, event);
            }
            Fact::Claimed(Claim::Truncate { .. }) => {
                for note in notes::of_handler(self.inquiry, event) {
                    self.examine(note);
                }
            }
            // The holder has got its token late, or has not noticed the end of its lease.
            &Fact::Claimed(Claim::TokenAccepted { resource, token, .. }) => {
                let held = Fact::Claimed(Claim::LeaseHeld { resource, token });
                let held = *self.inquiry.logs.iter().find(|it| it.fact == held)?;
                if self.step(event).severity >= StepSeverity::Minor {
                    self.follow_inputs(held);
                    let holder = held.node?;
                    self.explain(self.last_fault(event, |span| {
                        span.cut_off.contains(&holder) && held.at <= span.to
                    }));
                    let outages = self.outages(holder).into_iter().map(|it| it.0);
                    self.explain(
                        outages.filter(|it| (held.number..event.number).contains(&it.number)),
                    );
                }
            }
            Fact::Claimed(Claim::Stamped { .. }) => self.follow_clock(event),
            Fact::Claimed(Claim::Ownership(Ownership::Mapped { .. })) => self.follow_members(event),
            Fact::Note(note) if note.kind != NoteKind::Files => {
                self.explain(notes::origin(self.inquiry, event, note));
            }
            Fact::Claimed(Claim::Recovered { .. }) => self.follow_outage(node, event),
            _ => {}
        }
        Some(())
    }

    /// A node suspects another one after a silence, or after the loss of a probe or of its answer.
    fn follow_suspicion(&mut self, suspect: NodeId, event: &'a Event) {
        let known = self.asked.len();
        self.follow_silence(suspect, event);
        let earlier = self.inquiry.index.before(event.number).iter().rev();
        let mut recent = earlier.take_while(|it| event.at.since(it.at) <= PROBE_TIME_MAX);
        let lost = recent.find(|it| match it.fact {
            Fact::Lost { to, .. } if it.at < event.at => {
                let ends = [it.node, Some(NodeId(to.0))];
                ends.contains(&event.node) && ends.contains(&Some(suspect))
            }
            _ => false,
        });
        self.explain(lost.filter(|_| self.asked.len() == known));
    }

    /// The trace does not show who reads a clock. So this is for decisions that are known to.
    pub(super) fn follow_clock(&mut self, event: &Event) {
        self.explain(self.last_fault(event, |span| span.moves_clocks() && hits(span, event)));
    }

    pub(super) fn follow_members(&mut self, event: &Event) {
        self.explain(
            self.last_fault(event, |span| matches!(span.fault, Fault::Reconfigure { .. })),
        );
    }

    /// An election depends on its votes, and on the loss of the previous leader.
    fn follow_election(&mut self, election: &'a Event) {
        for vote in elections::counted_votes(self.inquiry, election) {
            self.examine(vote);
            let carrier = elections::carrier(self.inquiry, vote);
            let notes = carrier.map(|it| notes::of_handler(self.inquiry, it));
            notes.into_iter().flatten().for_each(|note| self.examine(note));
        }
        let mut leaders = self.inquiry.run.overview.leaders.iter();
        if let Some(old) = leaders.rfind(|it| it.group == election.group && it.from < election.at) {
            self.follow_deposition(old, election);
        }
    }

    /// Explains why a leader no longer leads the node of `now`.
    pub(super) fn follow_deposition(&mut self, old: &LeaderSpan, now: &'a Event) {
        let inquiry = self.inquiry;
        let ends =
            |it: &&Event| it.at == old.to && it.node == Some(old.node) && it.number <= now.number;
        let stop = self.outages(old.node).into_iter().map(|it| it.0).find(ends);
        self.explain(stop);
        if stop.is_some() || self.follow_silence(old.node, now).is_some() && old.to > now.at {
            return;
        }
        // It has stepped down, because it no longer heard from its followers.
        let Some(end) = inquiry.elections.iter().copied().find(ends) else { return };
        let mut followers = now.node.iter().chain(&inquiry.run.overview.voters);
        followers.find_map(|follower| self.follow_silence(*follower, end));
    }
}

/// Whether a fact is a decision that its node should remember, apart from its log and its role.
fn is_remembered(fact: &Event) -> bool {
    fact.claim().is_some_and(|(_, it)| it.entry().is_none() && !matches!(it, Claim::Role { .. }))
}

fn hits(span: &FaultSpan, event: &Event) -> bool {
    event.node.is_some_and(|node| span.nodes.contains(&node))
}

fn hits_disk(span: &FaultSpan, event: &Event) -> bool {
    matches!(span.fault, Fault::Machine { effect: MachineFault::Disk(_), .. }) && hits(span, event)
}
