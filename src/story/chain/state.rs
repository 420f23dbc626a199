//! The dependencies that go through the state of a node, which the trace does not show.
//!
//! Of several mistakes that fit, the last one is only a guess, and the story says so.

use elara_base::claim::Claim;
use elara_base::claim::membership::Membership;
use elara_base::history::Value;
use elara_base::primitives::ids::{NodeId, RequestId};
use elara_base::trace::Interest;
use elara_run::report::{Event, Fact, NoteKind};

use crate::chain::Chain;
use crate::{clients, notes};

impl<'a> Chain<'a> {
    /// The key that the note of a mistake is about.
    fn key_of(&self, mistake: &Event) -> Option<&'a Value> {
        let note = self.drafts.get(&mistake.number)?.step.events.last()?;
        let Fact::Note(note) = &self.inquiry.index.event(*note)?.fact else { return None };
        note.key.as_ref()
    }

    /// An answer depends on the earlier updates of its keys. Follows the last mistake in one of them.
    pub(super) fn follow_keys(&mut self) {
        let inquiry = self.inquiry;
        let is_about_keys = |(event, request): &(&Event, Option<RequestId>)| {
            let operation = request.and_then(|it| inquiry.index.operation(it));
            let keys = match self.key_of(event) {
                Some(key) => vec![key.clone()],
                None => {
                    operation.map(|it| clients::keys(&it.invoked.operation)).unwrap_or_default()
                }
            };
            keys.iter().any(|key| inquiry.keys.contains(key))
        };
        let ends = inquiry.named.iter().map(|it| it.end.map_or(u64::MAX, |(end, _)| end.number));
        let since = inquiry.missed_update().map_or(0, |(_, write)| write.begin.number);
        let window = since..ends.max().unwrap_or(0);
        let mut mistakes = self.mistakes_about_requests();
        mistakes.retain(|it| window.contains(&it.0.number) && is_about_keys(it));
        // A mistake in a handler that has led to the wrong answer is no guess.
        let wrong = inquiry.named.first().and_then(|it| it.end.zip(Some(it.begin)));
        let inputs = wrong.into_iter().flat_map(|((end, _), begin)| {
            inquiry.inputs(end).map(|it| it.number).take_while(|it| *it > begin.number)
        });
        let inputs: Vec<u64> = inputs.collect();
        let direct = mistakes.iter().find(|it| inputs.contains(&it.0.cause));
        // A follower only repeats the decisions of its leader, perhaps much later.
        let of_leader = mistakes.iter().rfind(|it| inquiry.leads(it.0));
        let is_repeated = |it: &&(&Event, _)| matches!(&it.0.fact, Fact::Note(note) if note.kind == NoteKind::Replicated);
        if let Some(&(mistake, _)) = direct.or(of_leader.filter(is_repeated)).or(mistakes.last()) {
            self.has_guessed = direct.is_none() && self.are_several(mistakes.iter().map(|it| it.0));
            self.follow_request(mistake);
        }
    }

    /// A node acts on its state. Follows the last mistake of a node on the chain that has spoilt its
    /// log, its clock, or something else that is not a single key.
    pub(super) fn follow_states(&mut self) {
        let inquiry = self.inquiry;
        let end = inquiry.index.event(inquiry.last);
        let shown = self.steps.iter().filter_map(|it| inquiry.index.event(*it.events.first()?));
        let answers = inquiry.named.iter().filter_map(|it| inquiry.answer(it));
        let mut acts: Vec<(Option<NodeId>, &Event)> =
            shown.chain(answers).map(|it| (it.node, it)).collect();
        let states = self.steps.iter().filter(|step| step.events.is_empty());
        acts.extend(states.filter_map(|step| Some((step.node, end?))));
        let suspected = acts.iter().filter_map(|(_, it)| match it.fact {
            Fact::Claimed(Claim::Membership(Membership::Thinks { of, .. })) => {
                Some((Some(of), end?))
            }
            _ => None,
        });
        // The suspecting node has no note about its suspect, so its other notes are about others.
        let suspected: Vec<_> = suspected.collect();
        let mut acts = if suspected.is_empty() { acts } else { suspected };
        // A state that lacks something, such as an owner, is that of all nodes.
        if acts.is_empty() {
            acts.extend(
                inquiry.run.overview.cluster.nodes().filter_map(|it| Some((Some(it), end?))),
            );
        }
        let since = inquiry.named.iter().map(|it| it.begin.number).min().unwrap_or(0);
        let spoils_state = |event: &&Event| match &event.fact {
            Fact::Note(note) => note.key.is_none(),
            Fact::Claimed(Claim::Stamped { .. }) => event.number > since,
            fact => fact.class() == Interest::ENTRIES,
        };
        let is_behind = |event: &&Event| {
            // Timestamps travel with all messages.
            matches!(event.fact, Fact::Claimed(Claim::Stamped { .. }))
                || acts.iter().any(|(node, it)| *node == event.node && event.at <= it.at)
        };
        let events = self.drafts.keys().filter_map(|number| inquiry.index.event(*number));
        let mut mistakes = events.filter(|it| self.is_mistake(it)).filter(is_behind);
        let Some(last) = mistakes.clone().rfind(spoils_state) else { return };
        let are_several = self.are_several(mistakes.clone().filter(spoils_state));
        // A node that is stuck repeats its note.
        let first = mistakes.find(|it| it.fact == last.fact).filter(|_| inquiry.is_of("progress"));
        self.has_guessed = are_several;
        self.explain(first.or(Some(last)));
    }

    /// Whether these are different mistakes, rather than one that each replica notes.
    fn are_several(&self, mistakes: impl Iterator<Item = &'a Event>) -> bool {
        let mut originals = mistakes.map(|it| notes::original(self.inquiry, it).number);
        originals.next().is_some_and(|first| originals.any(|it| it != first))
    }
}
