//! The first questions: those about the operations and the evidence that prove a violation.

use elara_base::claim::{Claim, Role};
use elara_base::primitives::ids::RequestId;
use elara_base::trace::Interest;
use elara_base::trace::index::TracedOperation;
use elara_run::report::{Event, Fact, LeaderSpan, Severity, ViolationReport};

use crate::answers::{LoggedEntry, log_entry_of, required_entry};
use crate::chain::{Chain, OPERATIONS_MAX, Question};
use crate::inquiry::Draft;
use crate::{StepSeverity, StoryStep, clients, facts, is_still_read, notes};

impl<'a> Chain<'a> {
    /// Adds the operations of the proof, and follows their requests.
    pub(super) fn follow_operations(&mut self) {
        let inquiry = self.inquiry;
        for draft in clients::operations(inquiry) {
            let position = self.add(draft);
            let StoryStep { events, grounds, .. } = self.steps[position].clone();
            self.follow_grounds(&grounds);
            for event in events.iter().filter_map(|it| inquiry.index.event(*it)) {
                self.follow_kind(event);
            }
        }
        if inquiry.severity() == Some(Severity::NoAnswer) {
            self.follow_stall();
        }
        let mistakes = self.mistakes_about_requests();
        for operation in inquiry.named.iter().take(OPERATIONS_MAX) {
            let request = operation.invoked.request;
            let entry = log_entry_of(inquiry.index, request);
            if let Some(entry) = entry.filter(|_| inquiry.has_wrong_answer()) {
                self.ask(Question::Fate(entry));
            }
            let own = mistakes.iter().find(|(_, about)| *about == Some(request));
            if let Some(&(mistake, _)) = own.filter(|_| !self.has_grave_mistake()) {
                self.follow_request(mistake);
            }
        }
        if let Some((read, write)) = inquiry.missed_update() {
            self.follow_missed_update(read, write);
        }
    }

    /// The mistakes that are not about replicas, each with the request that it was made for.
    pub(super) fn mistakes_about_requests(&self) -> Vec<(&'a Event, Option<RequestId>)> {
        let events = self.drafts.keys().filter_map(|number| self.inquiry.index.event(*number));
        let of_replicas = Interest::ELECTIONS.and(Interest::ENTRIES).and(Interest::FAULTS);
        let mistakes = events.filter(|it| {
            let is_of_instance = it.fact.class() == Interest::PROTOCOL_CLAIMS
                && LoggedEntry::of(it).is_some_and(|_| self.inquiry.index.has_promises());
            self.is_mistake(it) && !it.fact.class().intersects(of_replicas) && !is_of_instance
        });
        mistakes.map(|event| (event, self.inquiry.request_of(event))).collect()
    }

    /// Explains a mistake in the handling of a request. A second execution depends on a retry.
    pub(super) fn follow_request(&mut self, mistake: &'a Event) {
        let request = self.inquiry.request_of(mistake).filter(|_| self.inquiry.has_wrong_answer());
        let operation = request.and_then(|it| self.inquiry.index.operation(it));
        self.explain([mistake].into_iter().chain(operation.map(|it| it.begin)));
        let Fact::Claimed(Claim::Apply { request: Some(request), .. }) = mistake.fact else {
            return;
        };
        self.distance += 1;
        for retry in clients::retries(self.inquiry, request).into_iter().take(1) {
            let position = self.add(retry);
            self.follow_grounds(&self.steps[position].grounds.clone());
        }
        let entries =
            self.inquiry.index.applications(request).into_iter().filter_map(LoggedEntry::of);
        let elections =
            entries.filter_map(|it| self.inquiry.election_of(it.first(self.inquiry.index).event));
        let elections: Vec<&Event> = elections.collect();
        self.explain(elections.iter().copied().find(|it| *it != elections[0]));
        self.distance -= 1;
    }

    /// Explains why the node that has answered `read` did not know an acknowledged update.
    fn follow_missed_update(
        &mut self,
        read: &'a TracedOperation<'a>,
        write: &'a TracedOperation<'a>,
    ) -> Option<()> {
        let inquiry = self.inquiry;
        let (answer, acknowledgement) = (inquiry.answer(read)?, inquiry.answer(write)?);
        let (reader, writer) = (answer.node?, acknowledgement.node?);
        let entry = required_entry(inquiry, write);
        let group = entry.map_or(answer.group, |it| it.event.group);
        let election = |event: &Event| {
            inquiry
                .election_in(group, event)
                .or_else(|| inquiry.last_election(group, event, |_| true))
        };
        if let Some(entry) = entry.filter(|it| inquiry.rival(*it).is_some()) {
            self.ask(Question::Fate(entry));
            return None;
        }
        // One of the two leaders has been deposed, or the reader's has not caught up yet.
        if let Some((own, other)) =
            election(answer).zip(election(acknowledgement)).filter(|(a, b)| a != b)
        {
            self.explain([if own.number > other.number { own } else { other }]);
        }
        let is_wrong = self.step(read.begin).severity >= StepSeverity::Minor;
        if is_wrong && reader != writer && self.follow_silence(writer, answer).is_some() {
            // It may have trusted a lease, or a bound on its staleness.
            self.follow_clock(answer);
        }
        if let Some(entry) = entry {
            // The same entry has another effect on another state.
            for earlier in
                inquiry.divergence([answer, acknowledgement], entry).into_iter().flatten()
            {
                // The trace does not show which of the differences matters.
                self.has_guessed = self.wrong_appends.len() > 1;
                self.ask(Question::Fate(earlier));
            }
            self.ask(Question::Lacks(reader, entry, answer));
            let applications = inquiry.index.applications(write.invoked.request);
            let applied = applications
                .into_iter()
                .rfind(|it| it.node == answer.node && it.number < answer.number);
            if let Some(applied) = applied.filter(|_| is_wrong && !inquiry.elections.is_empty()) {
                self.follow_ignorance(applied, answer);
            }
        } else {
            let arrival = inquiry
                .index
                .arrivals(write.invoked.request)
                .into_iter()
                .find(|it| it.node == Some(writer));
            self.follow_news((writer, reader), arrival.unwrap_or(write.begin), answer);
            let mut outages = self.outages(reader).into_iter();
            let missed = outages
                .find(|(it, end)| (it.at..*end).contains(&acknowledgement.at) && reader != writer);
            self.explain(missed.map(|(outage, _)| outage));
        }
        Some(())
    }

    /// Explains why a request found no leader: the end of the last one, and the failed elections.
    fn follow_stall(&mut self) -> Option<()> {
        let inquiry = self.inquiry;
        let operation = inquiry.named.first()?;
        let end = operation.end.map(|(end, _)| end).or(inquiry.index.event(inquiry.last))?;
        let middle = operation.begin.at + end.at.since(operation.begin.at) / 2;
        let leaders = &inquiry.run.overview.leaders;
        let is_led = |group| {
            leaders.iter().any(|it| it.group == group && it.from <= middle && middle <= it.to)
        };
        let ended = leaders.iter().filter(|it| it.to < middle && !is_led(it.group));
        // Of several groups without a leader, the one that has lost it first.
        let is_last = |it: &&LeaderSpan| {
            !ended.clone().any(|other| other.group == it.group && other.to > it.to)
        };
        let last = ended.clone().filter(is_last).min_by_key(|it| it.to);
        if let Some(last) = last {
            let mut claims = inquiry.elections.iter().copied();
            self.explain(
                claims.find(|it| {
                    (it.at, it.node, it.group) == (last.to, Some(last.node), last.group)
                }),
            );
            self.follow_deposition(last, end);
        }
        let mut claims = inquiry.elections.iter().copied();
        let failed = claims.rfind(|it| {
            matches!(it.fact, Fact::Claimed(Claim::Role { role: Role::Candidate, .. }))
                && it.at <= middle
                && !is_led(it.group)
                && self.is_mistake(it)
        });
        self.explain(failed);
        Some(())
    }

    /// Adds the evidence of a violation, and follows each of its facts.
    pub(super) fn follow_evidence(&mut self, violation: &'a ViolationReport) {
        let inquiry = self.inquiry;
        let missed_update = notes::missed_update(inquiry);
        let proof =
            if missed_update.is_empty() { facts::proof(inquiry, violation) } else { missed_update };
        for (rank, fact) in (0..).zip(proof) {
            // A draft of the same event is better, because it also has the reason.
            let better = fact.step.events.first().and_then(|first| self.drafts.remove(first));
            let position = self.add(better.unwrap_or(fact));
            let StoryStep { events, node, at, .. } = self.steps[position].clone();
            // The final states of many nodes must not crowd out their cause.
            self.steps[position].distance += if events.is_empty() { rank } else { 0 };
            self.explain(events.iter().filter_map(|it| inquiry.index.event(*it)));
            let outage =
                node.filter(|_| events.is_empty()).and_then(|node| self.outages(node).pop());
            self.explain(outage.filter(|(_, end)| at <= *end).map(|(stop, _)| stop));
        }
        let is_shown = |request| inquiry.named.iter().any(|it| it.invoked.request == request);
        let evidence = violation.found.evidence.iter().filter(|it| it.request.is_none_or(is_shown));
        let mut events: Vec<&Event> =
            evidence.filter_map(|it| inquiry.index.event(it.event?)).collect();
        // The operations of the proof lead to their entries, and any others are further examples.
        let is_example = |it: &Event| {
            violation.severity() < Severity::NoAnswer && it.fact.class() == Interest::APPLIED
        };
        events.retain(|event| event.node.is_some() && !is_example(event));
        events.sort_by_key(|event| event.number);
        let Some(&last) = events.last() else { return };
        let mut is_about_entries = false;
        for &event in &events[events.len().saturating_sub(OPERATIONS_MAX)..] {
            self.examine(event);
            if event == last || !self.has_mistake_ahead() && self.position(last.number).is_none() {
                self.follow_notes(event);
            }
            is_about_entries |= self.follow_entry(event, last).is_some();
        }
        let pair = violation.found.contradiction.filter(|_| !is_about_entries);
        let pair = pair
            .and_then(|(a, b)| inquiry.index.event(a.min(b)).zip(inquiry.index.event(a.max(b))));
        if pair.is_some_and(|(fact, now)| self.follow_common_source(fact, now)) {
            return;
        }
        if self.is_mistake(last) || self.position(last.number).is_some() {
            self.follow_request(last);
            self.follow_inputs(last);
        }
        if let Some((fact, now)) = pair {
            self.follow_ignorance(fact, now);
        }
    }

    /// If one node has sent the messages that led to both facts, and has restarted between them, it
    /// has forgotten the first. Returns whether that is so.
    fn follow_common_source(&mut self, fact: &'a Event, now: &'a Event) -> bool {
        let inquiry = self.inquiry;
        let [first, second] =
            [fact, now].map(|it| inquiry.index.event(inquiry.causing_message(it)?.0.cause));
        let Some((first, second)) = first.zip(second).filter(|(a, b)| a.node == b.node) else {
            return false;
        };
        let has_restarted = first.node.is_some_and(|it| !self.stops(it, first, second).is_empty());
        if has_restarted {
            self.follow_ignorance(first, second);
            // An election names its voters.
            self.explain(
                [first, second].into_iter().filter(|_| inquiry.election_of(now) != Some(now)),
            );
        }
        has_restarted
    }

    /// Follows the entry that a fact is about, if it is about one. `last` completes the proof.
    fn follow_entry(&mut self, event: &'a Event, last: &'a Event) -> Option<()> {
        let (inquiry, (node, claim)) = (self.inquiry, event.claim()?);
        let entry = match *claim {
            Claim::Recovered { last, .. } => {
                self.ask(Question::Lacks(node, inquiry.entry_at(last.next(), event)?, event));
                return Some(());
            }
            Claim::Commit { index } | Claim::Truncate { from: index } => {
                inquiry.entry_at(index, event)?
            }
            _ => LoggedEntry::of(event)?,
        };
        let are_equal =
            event != last && LoggedEntry::of(last).is_some_and(|it| it.digest == entry.digest);
        if are_equal && let Some([one, other]) = inquiry.divergence([event, last], entry) {
            self.follow_conflict(one, other);
        }
        let entry = entry.first(inquiry.index);
        self.ask(Question::Fate(entry));
        // A commit may count a copy that has been removed since its confirmation.
        if event == last
            && matches!(claim, Claim::Commit { .. })
            && let Some(copy) = inquiry.copies(entry, last).iter().find(|it| it.removal.is_some())
        {
            self.ask(Question::Lacks(copy.node, entry, last));
        }
        if matches!(last.fact, Fact::Claimed(Claim::Role { role: Role::Leader, .. })) {
            self.follow_leader(last, entry);
        } else if let Some(successor) = inquiry.successor_without(entry, last) {
            self.follow_leader(successor, entry);
        } else if last.group == event.group
            && let Some(other) =
                inquiry.entry_at(entry.index, last).filter(|it| !it.is_same_as(entry))
        {
            self.follow_conflict(entry, other);
            // The later of the two leaders was elected without the entry of the other.
            let leaders = [(last, entry), (event, other)]
                .map(|(it, lacked)| inquiry.election_of(it).zip(Some(lacked)));
            if let [Some(one), Some(other)] = leaders {
                let (election, lacked) = std::cmp::max_by_key(one, other, |it| it.0.number);
                self.follow_leader(election, lacked);
            }
        }
        Some(())
    }

    /// Says of a write that it is lost, unless its step says why.
    pub(super) fn mark_lost_write(&mut self, violation: &ViolationReport) {
        let inquiry = self.inquiry;
        if let Some(write) = inquiry.named.first().filter(|_| inquiry.is_of("durability"))
            && !is_still_read(inquiry.run, violation)
            && !inquiry.has_misplaced_write()
            && let step = self.step(write.begin)
            && step.contradicted_by.is_empty()
        {
            step.text += ", and it is lost later";
            step.grounds.push(inquiry.final_event());
        }
    }

    /// The position of a step for the event that a checker blames, if the chain includes it.
    pub(super) fn blamed_by_checker(&mut self, violation: &'a ViolationReport) -> Option<usize> {
        let mut all = [violation].into_iter().chain(self.inquiry.first_broken);
        let blaming = all.find(|it| {
            !it.is_excused() && it.found.mistake.is_some_and(|it| self.reached.contains(&it))
        })?;
        let event = self.inquiry.index.event(blaming.found.mistake?)?;
        if matches!(event.fact, Fact::Claimed(Claim::Commit { .. })) {
            for &voter in &self.inquiry.run.overview.voters {
                self.follow_silence(voter, event);
            }
        }
        self.steps.retain(|step| !step.has_event(event.number));
        let step = StoryStep { at: event.at, events: vec![event.number], ..self.report(blaming) };
        Some(self.add(Draft::from(StoryStep { node: event.node, ..step })))
    }

    /// Adds the first broken invariant, if it is on the chain. If the chain has no root cause, that
    /// is the best lead, so it is added in any case, with its own causes.
    pub(super) fn add_first_broken(&mut self, violation: &ViolationReport, has_root_cause: bool) {
        let Some(first) = self.inquiry.first_broken.filter(|it| it.checker != violation.checker)
        else {
            return;
        };
        let has_step = first.found.mistake.is_some_and(|it| self.position(it).is_some());
        let is_lead = !has_root_cause && first.at_ns < violation.at_ns;
        if has_step || !is_lead && !self.includes(first) {
            return;
        }
        self.distance = if has_root_cause { u32::MAX } else { 0 };
        self.add(StoryStep { severity: StepSeverity::FirstBroken, ..self.report(first) }.into());
        self.distance = 1;
        if !has_root_cause && first.found.mistake.is_none() {
            self.follow_evidence(first);
            self.search();
        }
    }

    /// A step in the words of a checker.
    fn report(&self, violation: &ViolationReport) -> StoryStep {
        let (inquiry, found) = (self.inquiry, &violation.found);
        let evidence = found.evidence.iter().filter_map(|fact| fact.event);
        StoryStep {
            at: found.at,
            text: format!("{} ({})", inquiry.words.resolve(&found.message), violation.checker),
            grounds: evidence.chain([inquiry.final_event()]).collect(),
            ..StoryStep::default()
        }
    }
}
