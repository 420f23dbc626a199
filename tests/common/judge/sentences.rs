//! Looks up in the trace what the sentence about an operation, an election or a fault says.

use std::collections::BTreeSet;

use elara_base::claim::Claim;
use elara_base::history::Phase;
use elara_base::primitives::ids::NodeId;
use elara_run::report::{Event, Fact};

use super::{Check, Judge, is_span, require, words};

impl Judge<'_> {
    pub(super) fn operation(&self, begin: &Event) -> Check {
        let Fact::History(invoked) = &begin.fact else { unreachable!("it is an operation") };
        let (trace, said) = (&self.run.recording.trace, words(self.text));
        require(
            said[0] == self.run.overview.endpoint_name(self.run.overview.client(invoked.client)),
            "another client",
        )?;
        let key = invoked.operation.key.to_string();
        require(
            self.number_after(" key ").is_none()
                || key == "nil"
                || self.text.contains(&format!("key {key}")),
            "another key",
        )?;
        let is_write = invoked.operation.function == "write";
        require(
            !is_write || self.text.contains(&invoked.operation.value.to_string()),
            "another value",
        )?;
        let end =
            self.run.recording.events_from(begin.number + 1).iter().find_map(|event| match &event
                .fact
            {
                Fact::History(ended) if ended.process == invoked.process => Some((event, ended)),
                _ => None,
            });
        let Some((end, ended)) = end else {
            return require(self.text.ends_with("gets no result"), "it has no answer");
        };
        require(
            is_span(self.after(" after ").ok_or("it has an answer")?, begin.at, end.at),
            "a wrong duration",
        )?;
        let outcome = [("has failed", Phase::Fail), ("is unknown", Phase::Info)]
            .into_iter()
            .find(|it| self.text.contains(it.0));
        require(outcome.map_or(Phase::Ok, |it| it.1) == ended.phase, "another outcome")?;
        if ended.phase != Phase::Ok {
            return Ok(());
        }
        let sent = &trace[trace[end.cause as usize - 1].cause as usize - 1];
        let name = self.run.overview.name(sent.node.ok_or("no node answers")?);
        let answers = format!(
            "; {name} answers {}",
            if ["balances", "txn"].contains(&&*invoked.operation.function) {
                String::new()
            } else {
                ended.operation.value.to_string()
            }
        );
        require(
            self.text.contains(&answers) || self.text.contains(&format!("; {name} acknowledges")),
            "another answer",
        )
    }

    pub(super) fn election(&self, event: &Event) -> Check {
        let Some((candidate, &Claim::Role { generation, .. })) = event.claim() else {
            unreachable!("it is a role")
        };
        let (leader, voters) = self.text.split_once(", after the ").unwrap_or((self.text, ""));
        Judge { text: leader, events: self.events.clone(), run: self.run }.names_and_numbers()?;
        let vote = Fact::Claimed(Claim::Vote { generation, candidate });
        let earlier = self.run.recording.events_before(event.number).iter();
        let votes = earlier.filter(|it| it.fact == vote && it.group == event.group);
        let voted: BTreeSet<NodeId> = votes.filter_map(|it| it.node).collect();
        require(self.nodes(voters) == voted, "other nodes voted")
    }

    pub(super) fn fault(&self, event: &Event) -> Check {
        let Fact::FaultBegan { index, .. } = event.fact else { unreachable!("it is a fault") };
        let span = self
            .run
            .overview
            .faults
            .iter()
            .find(|it| (it.index, it.from) == (index, event.at))
            .ok_or("no such fault")?;
        let (fault, _) = self.text.split_once("; ").unwrap_or((self.text, ""));
        let names_nodes = ["crash", " power", "paused", "the disk of", "the clock of"]
            .iter()
            .any(|it| fault.contains(it));
        if fault.contains(" for good") {
            let named = self.nodes(fault);
            let own = self.run.recording.events_from(event.number).iter();
            let mut own = own.filter(|it| it.node.is_some_and(|node| named.contains(&node)));
            require(named.iter().all(|node| span.nodes.contains(node)), "it hits other nodes")?;
            return require(!own.any(|it| matches!(it.fact, Fact::Started { .. })), "one is back");
        }
        require(
            !names_nodes || self.nodes(fault) == span.nodes.iter().copied().collect(),
            "it hits other nodes",
        )?;
        if let Some((_, lasts)) = fault.rsplit_once(" for ") {
            require(
                is_span(lasts.trim_start_matches("up to "), span.from, span.to),
                "it has another duration",
            )?;
            let mut later = self.run.recording.events_from(event.number).iter();
            let is_back = |it: &Event| it.at == span.to && matches!(it.fact, Fact::Started { .. });
            let is_outage = fault.contains("crash") || fault.contains(" power");
            require(!is_outage || later.any(is_back), "no node is back by then")?;
        }
        Ok(())
    }
}
