//! Looks up in the trace what the sentence about an operation, an election, a log or a fault says.

use std::collections::{BTreeMap, BTreeSet};

use elara_base::claim::Claim;
use elara_base::claim::agreement::Agreement;
use elara_base::history::Phase;
use elara_base::primitives::ids::{NodeId, RequestId};
use elara_run::report::{DiskAction, Event, Fact};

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
            return require(self.text.ends_with("gets no answer"), "it has no answer");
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
        )?;
        if self.text.contains("is lost later") {
            let mut losses = self.run.violations.iter().filter(|it| it.checker == "durability");
            require(
                losses.any(|it| it.found.requests.contains(&invoked.request)),
                "it is not lost",
            )?;
        }
        if let Some(said) = self.number_after("has applied its log through index ") {
            let group =
                self.grounds.iter().find(|it| it.claim().is_some()).ok_or("no entry")?.group;
            let earlier = self
                .run
                .recording
                .events_before(sent.number)
                .iter()
                .filter(|it| (it.node, it.group) == (sent.node, group));
            let applied = earlier.fold(0, |applied, event| match event.fact {
                Fact::Claimed(
                    Claim::Apply { index, .. } | Claim::Recovered { applied: index, .. },
                ) => index.0,
                Fact::Claimed(Claim::Snapshot { index, .. }) => applied.max(index.0),
                _ => applied,
            });
            require(
                said == applied && Some(said) < self.number_after(" is at index "),
                "it has applied another index",
            )?;
        }
        if self.text.contains(" by then") {
            self.early_answer(Some(invoked.request), sent)
        } else {
            Ok(())
        }
    }

    /// Who had a write in the log, and who had synced it, when it was acknowledged or committed.
    pub(super) fn early_answer(&self, request: Option<RequestId>, sent: &Event) -> Check {
        let trace = &self.run.recording.trace;
        let entry = |event: &Event| match event.fact {
            Fact::Claimed(
                Claim::Append { index, digest, .. } | Claim::Apply { index, digest, .. },
            ) => Some((event.group, index.0, digest)),
            Fact::Claimed(Claim::Agreement(Agreement::Accepted { instance, value, .. })) => {
                Some((event.group, instance, value))
            }
            _ => None,
        };
        let applied = trace.iter().find(|event| match event.fact {
            Fact::Claimed(Claim::Apply { request: executed, .. }) => {
                executed.is_some() && executed == request
            }
            _ => false,
        });
        let own = applied
            .or(self.grounds.iter().copied().find(|it| entry(it).is_some()))
            .and_then(entry)
            .ok_or("no entry")?;
        let (mut logged, mut synced) = (BTreeSet::new(), BTreeSet::new());
        for event in self.run.recording.events_before(sent.number) {
            if entry(event) == Some(own)
                && !matches!(event.fact, Fact::Claimed(Claim::Apply { .. }))
            {
                logged.extend(event.node);
            } else if matches!(event.fact, Fact::Disk { action: DiskAction::Sync, error: None, .. })
            {
                synced.extend(event.node.filter(|node| logged.contains(node)));
            }
        }
        let said = self.nodes(&self.step.contradicted_by);
        if self.text.contains(" in the log") {
            return require(said == logged, "other nodes had it in the log");
        }
        // A node that has synced something did not sync this entry if it comes back without it.
        let is_short = |node: &NodeId| {
            let mut later = self
                .run
                .recording
                .events_from(sent.number)
                .iter()
                .filter(|it| it.node == Some(*node));
            let last = later.find_map(|it| {
                if let Fact::Claimed(Claim::Recovered { last, .. }) = it.fact {
                    Some(last.0)
                } else {
                    None
                }
            });
            last.is_some_and(|last| last < own.1)
        };
        require(synced.difference(&said).all(is_short), "another node had synced it")
    }

    pub(super) fn silence(&self, event: &Event) -> Check {
        let Some(rest) = self.after("heard nothing from ").or(self.after("never heard from "))
        else {
            return Ok(());
        };
        let other = self.nodes(words(rest)[0]).pop_first().ok_or("no such node")?;
        let is_message = |it: &&Event| {
            it.node == event.node
                && matches!(it.fact, Fact::Delivered { from, .. } if from.0 == other.0)
        };
        match (
            self.run.recording.events_before(event.number).iter().rfind(is_message),
            rest.split_once(" for "),
        ) {
            (None, _) => require(self.text.contains("never heard"), "it has never heard from it"),
            (Some(heard), Some((_, span))) => {
                require(is_span(span, heard.at, event.at), "it has heard from it at another time")
            }
            (Some(_), None) => Err("it has heard from it".into()),
        }
    }

    pub(super) fn election(&self, event: &Event) -> Check {
        self.silence(event)?;
        let Fact::Claimed(Claim::Role { generation, .. }) = event.fact else {
            unreachable!("it is a role")
        };
        if self.text.contains("does not win") {
            let mut leaders = self.run.overview.leaders.iter();
            require(
                !leaders.any(|it| {
                    (Some(it.node), it.group, it.generation)
                        == (event.node, event.group, generation)
                }),
                "it wins",
            )?;
        }
        let Some((_, rest)) = self.after(" with the ").and_then(|it| it.split_once(" of ")) else {
            return Ok(());
        };
        let vote =
            Fact::Claimed(Claim::Vote { generation, candidate: event.node.expect("a node") });
        let votes = self
            .run
            .recording
            .events_before(event.number)
            .iter()
            .filter(|it| it.fact == vote && it.group == event.group);
        // A vote counts once the voter's next message, or another of its type, has reached the candidate.
        let has_arrived = |vote: &&Event| {
            let trace = &self.run.recording.trace;
            let is_vote = |it: &&Event| {
                it.node == vote.node
                    && matches!(it.fact, Fact::Sent { to, .. } if Some(NodeId(to.0)) == event.node)
            };
            let Some(Fact::Sent { kind: sent, .. }) =
                trace[vote.number as usize..].iter().find(is_vote).map(|it| &it.fact)
            else {
                return true;
            };
            vote.node == event.node || trace[..event.cause as usize].iter().any(|it| {
                it.node == event.node && it.cause > vote.number
                && matches!(it.fact, Fact::Delivered { from, kind, .. } if Some(NodeId(from.0)) == vote.node && kind == *sent)
            })
        };
        let voters: BTreeSet<NodeId> = votes.filter(has_arrived).filter_map(|it| it.node).collect();
        if let Some(said) = self.number_after("though its log ends at index ") {
            require(said == self.last_indices(event).0, "its log ends elsewhere")?;
        }
        let rest = rest.split_once(", though ").map_or(rest, |(votes, _)| votes);
        let (names, share) = rest.split_once('(').unwrap_or((rest, "c"));
        require(
            self.nodes(names.split(';').next().unwrap_or(names)) == voters,
            "other nodes voted",
        )?;
        let total = self.run.overview.voters.len();
        require(
            share.starts_with('c') || share.starts_with(&format!("{} of {total}", voters.len())),
            "another share",
        )?;
        require(!share.contains("not a majority") || 2 * voters.len() <= total, "it has a majority")
    }

    /// The last index of a log before an event, and before the last restart.
    fn last_indices(&self, event: &Event) -> (u64, u64) {
        let (mut log, mut snapshot) = (BTreeMap::new(), 0);
        let (mut before, mut is_recovering) = (0, false);
        let last = |log: &BTreeMap<u64, u64>, snapshot: u64| {
            log.keys().copied().next_back().unwrap_or(0).max(snapshot)
        };
        for event in self.own_past(event) {
            match event.fact {
                Fact::Claimed(Claim::Append { index, generation, .. }) => {
                    log.insert(index.0, generation.0);
                }
                Fact::Claimed(Claim::Truncate { from }) => drop(log.split_off(&from.0)),
                Fact::Claimed(Claim::Snapshot { index, generation, .. }) => {
                    log = if log.get(&index.0).is_some_and(|it| *it != generation.0) {
                        BTreeMap::new()
                    } else {
                        log.split_off(&index.0)
                    };
                    snapshot = index.0;
                }
                Fact::Claimed(Claim::Recovering) => {
                    before = if is_recovering { before } else { last(&log, snapshot) };
                    (log, snapshot, is_recovering) = (BTreeMap::new(), 0, true);
                }
                Fact::Claimed(Claim::Recovered { .. }) => is_recovering = false,
                _ => {}
            }
        }
        (last(&log, snapshot), before)
    }

    pub(super) fn log(&self, event: &Event) -> Check {
        let (last, before) = self.last_indices(event);
        match event.fact {
            Fact::Claimed(Claim::Recovered { last, .. }) => {
                require(
                    self.number_after("its log ends at index ").is_none_or(|it| it == last.0),
                    "it ends elsewhere",
                )?;
                let said = self
                    .number_after("had ended at index ")
                    .or(self.text.contains("as before").then_some(last.0));
                require(said.is_none_or(|it| it == before), "it had ended elsewhere")
            }
            Fact::Claimed(Claim::Truncate { from }) => require(
                self.number_after(" on (").is_none_or(|it| it == last + 1 - from.0),
                "it removes more or fewer",
            ),
            _ => Ok(()),
        }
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
        let (fault, losses) = self.text.split_once("; ").unwrap_or((self.text, ""));
        let names_nodes = ["crash", " power", "paused", "the disk of", "the clock of"]
            .iter()
            .any(|it| fault.contains(it));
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
        for clause in losses.split("; ").filter(|clause| clause.contains(" lose")) {
            let (subject, _) = clause.split_once(" lose").expect("it is there");
            let loses = |node: &NodeId| {
                self.events
                    .iter()
                    .any(|it| it.node == Some(*node) && matches!(it.fact, Fact::DiskLost { .. }))
            };
            require(self.nodes(subject).iter().all(loses), "this node loses nothing")?;
        }
        // A vote that was synced is written before the last sync.
        for vote in self.grounds.iter().filter(|it| it.claim().is_some()) {
            let mut earlier = self
                .run
                .recording
                .events_before(vote.number)
                .iter()
                .rev()
                .filter(|it| it.node == vote.node);
            let last = earlier.find_map(|it| match it.fact {
                Fact::Disk { action: action @ (DiskAction::Sync | DiskAction::Write), .. } => {
                    Some(action)
                }
                _ => None,
            });
            require(last == Some(DiskAction::Write), "the vote was synced")?;
        }
        Ok(())
    }
}
