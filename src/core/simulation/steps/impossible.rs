//! Explains why a listed step cannot happen, and what could happen instead.

use elara_base::primitives::ids::NodeId;
use elara_base::primitives::sorted::{SortedSet, sort_by_key};
use elara_base::words::join_list;

use crate::panics::run_node_code;
use crate::steps::messages::HeldMessage;
use crate::steps::plan::{MessageClass, MessageName, Step};
use crate::steps::stepper::Stepper;

/// The most messages in flight that an explanation names.
const NAMED_MAX: usize = 12;

impl Stepper<'_> {
    /// Counts a step that cannot happen. `number` is its position in the list, from 1.
    pub fn skip(&mut self, number: usize, step: &Step) {
        let played = &mut self.simulation.observer.outcome.played;
        played.skipped_steps += 1;
        if played.first_skipped.is_none() {
            let text = format!("step {number} cannot happen: {}", self.why_impossible(step));
            self.simulation.observer.outcome.played.first_skipped = Some(text);
        }
    }

    /// Why a step that the scenario lists cannot happen now, such as `n2 is down`.
    fn why_impossible(&mut self, step: &Step) -> String {
        match *step {
            Step::Deliver(MessageName { from, to, kind, .. }) => {
                self.missing_message(MessageClass { from, to, kind })
            }
            Step::Lose(Some(class)) => self.missing_message(class),
            Step::Timer { node, ref name, .. } if self.find_timer(node, name).is_some() => {
                format!("the timer `{name}` of {} is due after a century", self.name(node))
            }
            Step::Timer { node, ref name, .. } => {
                let timers: Vec<_> = self.timers_of(node).collect();
                let names =
                    timers.into_iter().map(|timer| format!("`{}`", self.name_of(node, timer.key)));
                let set = list_or_none(names.collect());
                format!("{} has no timer `{name}`. Its timers: {set}", self.name(node))
            }
            Step::Request { client, .. } => format!("client {client} has no operations left"),
            Step::Retry { client, .. } => {
                format!("client {client} has no request that it may repeat")
            }
            Step::Action { node, action } if self.simulation.machines[node.index()].is_up => {
                // A node only offers to pick an action by a random number, so we sample a few.
                let host = &self.simulation.host;
                let draws = (0..NAMED_MAX as u64).filter_map(|word| host.choose_action(node, word));
                let examples: SortedSet<&str> = run_node_code(node, || draws.collect());
                let examples = examples.iter().map(|text| format!("`{text}`")).collect();
                let examples = list_or_none(examples);
                format!(
                    "{} has no action `{action}`. Among its actions: {examples}",
                    self.name(node)
                )
            }
            Step::Stall { node, ref work } if self.is_stalled(node, work) => {
                format!("`{work}` is stalled on {} already", self.name(node))
            }
            Step::Resume { node, ref work, .. } if self.is_stalled(node, work) => {
                format!("{} has no `{work}` that waits", self.name(node))
            }
            Step::Resume { node, ref work, .. } => {
                format!("`{work}` is not stalled on {}; add a step `stall` before", self.name(node))
            }
            Step::Action { node, .. } | Step::Restart { node, .. } | Step::Stall { node, .. } => {
                format!("{} is down", self.name(node))
            }
            Step::Reconnect([one, other]) => {
                format!("{} or {} is down", self.name(one), self.name(other))
            }
            Step::Reconfigure { .. } | Step::Lose(None) | Step::Wait(_) => {
                unreachable!("these can always happen")
            }
        }
    }

    /// Reports that a message is not in flight, and lists those that are, the most similar first.
    fn missing_message(&self, MessageClass { from, to, kind }: MessageClass) -> String {
        let mut in_flight: Vec<&HeldMessage> = self.messages.all.iter().rev().collect();
        in_flight.retain(|message| message.can_arrive() && !message.has_arrived);
        sort_by_key(&mut in_flight, |message| (message.to != to, message.from != from));

        let describe =
            |kind, from, to| format!("`{kind}` from {} to {}", self.name(from), self.name(to));
        let mut names = Vec::new();
        for message in in_flight.iter().take(NAMED_MAX) {
            let name = describe(message.kind, message.from, message.to);
            names.push(format!("{name} (sent in step {})", message.sent_in));
        }
        if in_flight.len() > NAMED_MAX {
            names.push(format!("{} more", in_flight.len() - NAMED_MAX));
        }

        let is_ordered = self.simulation.options.network.ordered;
        let state = if is_ordered { "next on its connection" } else { "in flight" };
        format!("no {} is {state}. In flight: {}", describe(kind, from, to), list_or_none(names))
    }

    fn name(&self, node: NodeId) -> &str {
        self.simulation.options.cluster.name(node)
    }
}

fn list_or_none(items: Vec<String>) -> String {
    if items.is_empty() { "none".to_owned() } else { join_list(items) }
}
