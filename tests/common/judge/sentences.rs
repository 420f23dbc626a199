//! Looks up in the trace what the sentence about an operation, an election or a fault says.

use std::collections::BTreeSet;

use elara_base::claim::Claim;
use elara_base::history::Phase;
use elara_base::primitives::ids::NodeId;
use elara_base::trace::{Event, Fact};

use super::{Check, Judge, require, starts_with_duration, words};

impl Judge<'_> {
    pub(super) fn operation(&self, begin: &Event) -> Check {
        let Fact::History(invoked) = &begin.fact else { unreachable!("it is an operation") };
        let overview = &self.run.overview;
        let operation = &invoked.operation;

        let client = overview.endpoint_name(overview.client(invoked.client));
        require(words(self.text)[0] == client, "another client")?;
        let key = operation.key.to_string();
        require(
            self.number_after(" key ").is_none()
                || key == "nil"
                || self.text.contains(&format!("key {key}")),
            "another key",
        )?;
        let is_write = operation.function == "write";
        require(!is_write || self.text.contains(&operation.value.to_string()), "another value")?;

        let later = self.run.recording.events_from(begin.number + 1);
        let end = later.iter().find_map(|event| match &event.fact {
            Fact::History(ended) if ended.process == invoked.process => Some((event, ended)),
            _ => None,
        });
        let Some((end, ended)) = end else {
            return require(self.text.ends_with("gets no result"), "it has no answer");
        };
        let duration = self.after(" after ").ok_or("it has an answer")?;
        require(starts_with_duration(duration, begin.at, end.at), "a wrong duration")?;

        let stated_phase = if self.text.contains("has failed") {
            Phase::Fail
        } else if self.text.contains("is unknown") {
            Phase::Info
        } else {
            Phase::Ok
        };
        require(stated_phase == ended.phase, "another outcome")?;
        if ended.phase != Phase::Ok {
            return Ok(());
        }

        // The chain of causes leads to the node that sent the reply. Events count from 1.
        let trace = &self.run.recording.trace;
        let delivered = &trace[end.cause as usize - 1];
        let sent = &trace[delivered.cause as usize - 1];
        let name = overview.name(sent.node.ok_or("no node answers")?);
        let value = if ["balances", "txn"].contains(&&*operation.function) {
            String::new()
        } else {
            ended.operation.value.to_string()
        };
        let answers = self.text.contains(&format!("; {name} answers {value}"));
        let acknowledges = self.text.contains(&format!("; {name} acknowledges"));
        require(answers || acknowledges, "another answer")
    }

    pub(super) fn election(&self, event: &Event) -> Check {
        let Some((candidate, &Claim::Role { generation, .. })) = event.claim() else {
            unreachable!("it is a role")
        };

        let (leader, voters) = self.text.split_once(", after the ").unwrap_or((self.text, ""));
        Judge { text: leader, events: self.events.clone(), run: self.run }.names_and_numbers()?;

        let vote = Fact::Claimed(Claim::Vote { generation, candidate });
        let earlier = self.run.recording.events_before(event.number).iter();
        let votes = earlier.filter(|other| other.fact == vote && other.group == event.group);
        let voted: BTreeSet<NodeId> = votes.filter_map(|vote| vote.node).collect();
        require(self.nodes(voters) == voted, "other nodes voted")
    }

    pub(super) fn fault(&self, event: &Event) -> Check {
        let Fact::FaultBegan { index, .. } = event.fact else { unreachable!("it is a fault") };
        let mut spans = self.run.overview.faults.iter();
        let span = spans
            .find(|span| span.index == index && span.from == event.at)
            .ok_or("no such fault")?;
        let (fault, _) = self.text.split_once("; ").unwrap_or((self.text, ""));
        let named = self.nodes(fault);
        let later = self.run.recording.events_from(event.number);
        let is_start = |event: &Event| matches!(event.fact, Fact::Started { .. });

        if fault.contains(" for good") {
            require(named.iter().all(|node| span.nodes.contains(node)), "it hits other nodes")?;
            let is_of_named = |event: &&Event| event.node.is_some_and(|node| named.contains(&node));
            return require(!later.iter().filter(is_of_named).any(is_start), "one is back");
        }

        let names_nodes = ["crash", " power", "paused", "the disk of", "the clock of"]
            .iter()
            .any(|phrase| fault.contains(phrase));
        require(
            !names_nodes || named == span.nodes.iter().copied().collect(),
            "it hits other nodes",
        )?;

        if let Some((_, lasts)) = fault.rsplit_once(" for ") {
            require(
                starts_with_duration(lasts.trim_start_matches("up to "), span.from, span.to),
                "it has another duration",
            )?;

            let is_outage = fault.contains("crash") || fault.contains(" power");
            let is_back = |event: &Event| event.at == span.to && is_start(event);
            require(!is_outage || later.iter().any(is_back), "no node is back by then")?;
        }
        Ok(())
    }
}
