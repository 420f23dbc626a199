//! All that has happened to a message of a queue. It is judged only in the end, because an enqueue
//! may still fail after its message was delivered.

use elara_base::history::Phase;
use elara_checkers::ClientCall;

#[derive(Default)]
pub(super) struct Fate {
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

impl Fate {
    /// Its enqueues that were acknowledged.
    pub fn enqueued(&self) -> impl Iterator<Item = &ClientCall> {
        self.attempts.iter().filter(|call| call.ended.phase == Phase::Ok)
    }

    /// How often it can have been enqueued before this delivery.
    pub fn copies_for(&self, delivery: &ClientCall) -> usize {
        self.attempts.iter().filter(|call| call.invoked.event < delivery.end.event).count()
    }

    /// The deliveries that have used up all its copies, and one more. With `may_redeliver`, a copy
    /// is there until it is removed.
    pub fn surplus(&self, may_redeliver: bool) -> Option<(Vec<&Delivery>, &Delivery)> {
        let mut consumed: Vec<&Delivery> = Vec::new();
        for delivery @ Delivery { call, removal } in &self.deliveries {
            let consumes = !may_redeliver || removal.is_some();
            let is_gone = |earlier: &&Delivery| {
                earlier.removal.as_ref().is_some_and(|ack| ack.end.event < call.invoked.event)
            };
            if consumed.len() == self.copies_for(call) && (consumes || consumed.iter().all(is_gone))
            {
                return Some((consumed, delivery));
            }
            consumed.extend(consumes.then_some(delivery));
        }
        None
    }
}

/// The enqueue and the first delivery of each message that was overtaken, and those of the first
/// one that overtook it; in the order in which that happened.
pub(super) fn overtaken<'a>(
    fates: impl Iterator<Item = &'a Fate>,
) -> Vec<[(&'a ClientCall, &'a ClientCall); 2]> {
    let mut fates: Vec<_> =
        fates.filter(|fate| fate.attempts.len() == 1 && !fate.deliveries.is_empty()).collect();
    fates.sort_by_key(|fate| fate.attempts[0].invoked.event);
    // For each position, the message from there on that was delivered first. A delivery proves an
    // enqueue of unknown outcome.
    let mut fastest: Vec<_> =
        fates.iter().map(|fate| (&fate.attempts[0], &fate.deliveries[0].call)).collect();
    for index in (1..fastest.len()).rev() {
        fastest[index - 1] =
            std::cmp::min_by_key(fastest[index - 1], fastest[index], |(_, call)| call.end.event);
    }
    let pairs = fates.iter().filter_map(|slow| {
        let enqueue = slow.enqueued().next()?;
        // The answer of the first delivery may come after that of a later one.
        let calls = slow.deliveries.iter().map(|delivery| &delivery.call);
        let delivery = calls.min_by_key(|call| call.invoked.event)?;
        let later =
            fates.partition_point(|fate| fate.attempts[0].invoked.event < enqueue.end.event);
        let fast = *fastest.get(later)?;
        (fast.1.end.event < delivery.invoked.event).then_some([(enqueue, delivery), fast])
    });
    let mut pairs: Vec<_> = pairs.collect();
    pairs.sort_by_key(|[_, fast]| fast.1.end.event);
    pairs
}
