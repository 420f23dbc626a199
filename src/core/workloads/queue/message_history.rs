//! The enqueues and deliveries of one message of a queue. They are checked only at the end, because
//! an enqueue may still fail after its message was delivered.

use elara_base::history::Phase;
use elara_checkers::ClientCall;

#[derive(Default)]
pub(super) struct MessageHistory {
    /// Its enqueues that have not failed.
    pub attempts: Vec<ClientCall>,
    /// In the order of their ends.
    pub deliveries: Vec<Delivery>,
}

pub(super) struct Delivery {
    pub call: ClientCall,
    /// Its ack if that has succeeded, or the call itself if it needs none.
    pub removal: Option<ClientCall>,
}

/// Whether a queue may deliver a message again.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Redelivery {
    Never,
    UntilAcked,
}

/// A message was delivered more often than it was enqueued.
pub(super) struct Surplus<'a> {
    /// The deliveries that used up all its copies.
    pub allowed: Vec<&'a Delivery>,
    pub extra: &'a Delivery,
}

/// The enqueue of a message, and its first delivery.
#[derive(Clone, Copy)]
pub(super) struct Transit<'a> {
    pub enqueue: &'a ClientCall,
    pub delivery: &'a ClientCall,
}

/// `fast` was enqueued after `slow`, but delivered before it.
pub(super) struct Overtaking<'a> {
    pub slow: Transit<'a>,
    pub fast: Transit<'a>,
}

impl MessageHistory {
    /// Its enqueues that were acknowledged.
    pub fn enqueued(&self) -> impl Iterator<Item = &ClientCall> {
        self.attempts.iter().filter(|call| call.ended.phase == Phase::Ok)
    }

    /// How often it can have been enqueued before this delivery.
    pub fn copies_for(&self, delivery: &ClientCall) -> usize {
        self.attempts.iter().filter(|call| call.invoked.event < delivery.end.event).count()
    }

    /// The first delivery for which no copy of the message was left. Each enqueue adds a copy. A
    /// delivery uses one up if it is acked, or if the queue never redelivers.
    pub fn surplus(&self, redelivery: Redelivery) -> Option<Surplus<'_>> {
        let mut allowed: Vec<&Delivery> = Vec::new();
        for delivery in &self.deliveries {
            let Delivery { call, removal } = delivery;
            let uses_up_a_copy = redelivery == Redelivery::Never || removal.is_some();

            // A delivery that was not acked is wrong only if all copies were gone before it began.
            let was_removed_before = |earlier: &&Delivery| {
                earlier.removal.as_ref().is_some_and(|ack| ack.end.event < call.invoked.event)
            };
            let is_exhausted = allowed.len() == self.copies_for(call);
            if is_exhausted && (uses_up_a_copy || allowed.iter().all(was_removed_before)) {
                return Some(Surplus { allowed, extra: delivery });
            }

            if uses_up_a_copy {
                allowed.push(delivery);
            }
        }
        None
    }
}

/// Each message that was overtaken, with the first one that overtook it, in the order in which that
/// happened. Only delivered messages with a single enqueue count.
pub(super) fn overtakings<'a>(
    histories: impl Iterator<Item = &'a MessageHistory>,
) -> Vec<Overtaking<'a>> {
    let mut messages: Vec<_> = histories
        .filter(|message| message.attempts.len() == 1 && !message.deliveries.is_empty())
        .collect();
    messages.sort_by_key(|message| message.attempts[0].invoked.event);

    // For each index, the message from there on that was delivered first. Its enqueue may have an
    // unknown outcome: the delivery proves that it took effect.
    let mut fastest: Vec<_> = messages
        .iter()
        .map(|message| Transit {
            enqueue: &message.attempts[0],
            delivery: &message.deliveries[0].call,
        })
        .collect();
    for index in (1..fastest.len()).rev() {
        if fastest[index].delivery.end.event < fastest[index - 1].delivery.end.event {
            fastest[index - 1] = fastest[index];
        }
    }

    let mut found = Vec::new();
    for message in &messages {
        let Some(enqueue) = message.enqueued().next() else { continue };

        // Take the delivery that was invoked first: its answer may come after that of a later one.
        let calls = message.deliveries.iter().map(|delivery| &delivery.call);
        let Some(delivery) = calls.min_by_key(|call| call.invoked.event) else { continue };

        // Among the messages that were certainly enqueued later, was one certainly delivered first?
        let first_later =
            messages.partition_point(|other| other.attempts[0].invoked.event < enqueue.end.event);
        if let Some(&fast) = fastest.get(first_later)
            && fast.delivery.end.event < delivery.invoked.event
        {
            found.push(Overtaking { slow: Transit { enqueue, delivery }, fast });
        }
    }

    found.sort_by_key(|overtaking| overtaking.fast.delivery.end.event);
    found
}
