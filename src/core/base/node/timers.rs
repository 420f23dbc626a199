//! The timers of one process.
//!
//! When a timer is postponed (an election timeout, at each heartbeat), its queued event stays in
//! the queue. An event that comes too early is queued again for the right time. So postponing a
//! timer a thousand times costs two events, not a thousand.
//!
//! A timer that fires while its node is busy waits for the node. It is recorded here as well as in
//! the mailbox, because an earlier handler may still cancel or reschedule it.
//!
//! Deferred work is a timer for which the simulation chooses the time. It is not ordered relative
//! to the node's deadlines.

use crate::primitives::time::Instant;

/// The key of a timer: an index into [`Timers`]. Only the host knows the timer's value.
pub type TimerKey = u32;

/// The number of keys that may always be in use without a sweep for idle timers.
const SWEEP_SLACK: usize = 16;

#[derive(Clone, Copy, Debug)]
struct TimerEntry {
    /// When it fires; `Instant::MAX` if it is not set.
    deadline: Instant,
    /// The time of its queued event; `Instant::MAX` if there is none.
    queued: Instant,
    /// The digest of the timer.
    digest: u64,
    /// The event whose handler last set or cancelled the timer.
    cause: u64,
    /// The number of inputs in the node's mailbox with this key.
    inputs: u32,
    /// Whether it fired and waits for the busy node.
    is_waiting: bool,
    /// Whether it was last set as deferred work.
    is_deferred: bool,
}

impl TimerEntry {
    const fn new(digest: u64) -> Self {
        Self {
            deadline: Instant::MAX,
            queued: Instant::MAX,
            digest,
            cause: 0,
            inputs: 0,
            is_waiting: false,
            is_deferred: false,
        }
    }

    /// Whether nothing refers to the timer, so that its key can be reused: it is not set, and has
    /// no event in the queue or in the node's mailbox. `Instant::MAX` stands for "none".
    fn is_idle(&self) -> bool {
        self.deadline == Instant::MAX && self.queued == Instant::MAX && self.inputs == 0
    }
}

/// The timers of one process, under small keys.
#[derive(Clone, Debug, Default)]
pub struct Timers {
    entries: Vec<TimerEntry>,
    /// Freed keys, for reuse.
    free: Vec<TimerKey>,
    /// The number of keys that were still in use after the last sweep for idle timers.
    used_after_sweep: usize,
    /// Events to queue when the handler has returned.
    pending: Vec<(Instant, TimerKey)>,
    /// The event whose handler is running.
    pub cause: u64,
}

impl Timers {
    /// Registers a timer that is not set yet, and returns its key. `digest` is the hash of the
    /// timer's value, which identifies it in the trace.
    pub(super) fn add(&mut self, digest: u64) -> TimerKey {
        let entry = TimerEntry::new(digest);
        if let Some(key) = self.free.pop() {
            self.entries[key as usize] = entry;
            return key;
        }

        self.entries.push(entry);
        self.entries.len() as TimerKey - 1
    }

    /// Whether to [free](Self::free_if_idle) idle timers now: the number of used keys has doubled
    /// since the last sweep. If so, the caller must sweep.
    pub(super) fn begin_sweep(&mut self) -> bool {
        let used = self.entries.len() - self.free.len();
        let is_due = used > SWEEP_SLACK + 2 * self.used_after_sweep;
        if is_due {
            // `free_if_idle` subtracts each key that the sweep frees.
            self.used_after_sweep = used;
        }
        is_due
    }

    /// Frees the key of a timer that is not set and has no queued event or input. Returns whether
    /// it did.
    pub(super) fn free_if_idle(&mut self, key: TimerKey) -> bool {
        let is_idle = self.entries[key as usize].is_idle();
        if is_idle {
            self.free.push(key);
            self.used_after_sweep -= 1;
        }
        is_idle
    }

    /// Sets or reschedules a timer.
    pub(super) fn set(&mut self, key: TimerKey, deadline: Instant) {
        let entry = &mut self.entries[key as usize];
        entry.cause = self.cause;
        entry.deadline = deadline;
        entry.is_waiting = false;
        entry.is_deferred = false;

        // An event that is queued for an earlier time will be queued again when it comes.
        if entry.queued > deadline {
            entry.queued = deadline;
            self.pending.push((deadline, key));
        }
    }

    /// Sets a timer as deferred work, unless that work is pending. Its event is always a new one.
    pub(super) fn defer(&mut self, key: TimerKey, earliest: Instant) {
        let entry = &mut self.entries[key as usize];
        if entry.is_deferred && (entry.deadline != Instant::MAX || entry.is_waiting) {
            return;
        }

        // Forget any event that is still queued, so that `set` asks for a new one.
        entry.queued = Instant::MAX;
        self.set(key, earliest);
        self.entries[key as usize].is_deferred = true;
    }

    /// Whether this timer is deferred work that has not run yet.
    #[must_use]
    pub fn is_deferred(&self, key: TimerKey) -> bool {
        let entry = &self.entries[key as usize];
        entry.is_deferred && entry.deadline != Instant::MAX
    }

    /// Whether any deferred work has not run yet.
    #[must_use]
    pub fn has_deferred_work(&self) -> bool {
        (0..self.entries.len() as TimerKey).any(|key| self.is_deferred(key))
    }

    /// Whether this timer, which has just fired, was deferred work.
    #[must_use]
    pub fn was_deferred(&self, key: TimerKey) -> bool {
        self.entries[key as usize].is_deferred
    }

    /// Chooses the time of deferred work. The caller queues its event.
    pub fn schedule_work(&mut self, key: TimerKey, at: Instant) {
        assert!(self.is_deferred(key), "only deferred work may be moved");
        let entry = &mut self.entries[key as usize];
        entry.deadline = at;
        entry.queued = at;
    }

    /// Reschedules all timers that are set. `to` maps an old deadline to the new one.
    pub fn reschedule_all(&mut self, to: impl Fn(Instant) -> Instant) {
        for key in 0..self.entries.len() {
            let TimerEntry { deadline, cause, is_deferred, .. } = self.entries[key];
            if deadline != Instant::MAX && !is_deferred {
                // `set` stores `self.cause`, and the timer must keep the event that last set it.
                self.cause = cause;
                self.set(key as TimerKey, to(deadline));
            }
        }
    }

    /// Cancels a timer. Its event stays in the queue, and is ignored when it comes.
    pub(super) fn cancel(&mut self, key: TimerKey) {
        let entry = &mut self.entries[key as usize];
        entry.cause = self.cause;
        entry.deadline = Instant::MAX;
        entry.is_waiting = false;
    }

    /// Handles the queued event of a timer. Returns whether the timer fires. If it was postponed,
    /// its next event is pending.
    pub fn fires(&mut self, key: TimerKey, now: Instant) -> bool {
        let entry = &mut self.entries[key as usize];
        if entry.queued != now {
            // Stale event: the timer was moved to an earlier time, or its key was reused.
            return false;
        }

        entry.queued = Instant::MAX;
        if entry.deadline == Instant::MAX {
            // The timer was cancelled.
            return false;
        }
        if entry.deadline > now {
            // The timer was postponed.
            entry.queued = entry.deadline;
            self.pending.push((entry.deadline, key));
            return false;
        }

        entry.deadline = Instant::MAX;
        true
    }

    /// Notes that the event of a timer was taken out of the queue, by a scheduler that fires timers
    /// itself. The timer stays set.
    pub fn forget_event(&mut self, key: TimerKey) {
        self.entries[key as usize].queued = Instant::MAX;
    }

    /// Queues new events for the timers that have lost theirs in `forget_event`, unless their
    /// deadlines have passed.
    pub fn restore_events(&mut self, now: Instant) {
        for (key, entry) in (0..).zip(&mut self.entries) {
            // An event at or before the deadline is enough. Without any, `queued` is the maximum.
            let lacks_event = now <= entry.deadline && entry.deadline < entry.queued;
            if lacks_event && !entry.is_deferred {
                entry.queued = entry.deadline;
                self.pending.push((entry.deadline, key));
            }
        }
    }

    /// Unsets a timer that is due, for a scheduler that fires timers itself and not through the
    /// event queue.
    pub fn expire(&mut self, key: TimerKey, now: Instant) {
        let entry = &mut self.entries[key as usize];
        assert!(entry.deadline <= now, "a timer is never early");
        entry.deadline = Instant::MAX;
    }

    /// The digest of a timer, and the event whose handler set it.
    #[must_use]
    pub fn digest_and_cause(&self, key: TimerKey) -> (u64, u64) {
        let entry = &self.entries[key as usize];
        (entry.digest, entry.cause)
    }

    /// The timers that are set, each with the time at which it fires. Deferred work is left out.
    pub fn deadlines(&self) -> impl Iterator<Item = (TimerKey, Instant)> {
        let is_set = |entry: &TimerEntry| entry.deadline != Instant::MAX && !entry.is_deferred;
        let set = (0..).zip(&self.entries).filter(move |(_, entry)| is_set(entry));
        set.map(|(key, entry)| (key, entry.deadline))
    }

    /// The timer that is next, with its deadline.
    #[must_use]
    pub fn earliest(&self) -> Option<(TimerKey, Instant)> {
        self.deadlines().min_by_key(|&(_, deadline)| deadline)
    }

    /// Records that the timer fired while the node was busy.
    pub fn wait(&mut self, key: TimerKey) {
        let entry = &mut self.entries[key as usize];
        entry.is_waiting = true;
        entry.inputs += 1;
    }

    /// Takes a waiting timer when the node is ready. Returns `false` if it was cancelled or
    /// rescheduled meanwhile.
    pub fn take_waiting(&mut self, key: TimerKey) -> bool {
        let entry = &mut self.entries[key as usize];
        entry.inputs -= 1;

        // If it has fired again meanwhile, it runs only for its last input in the mailbox.
        entry.inputs == 0 && std::mem::take(&mut entry.is_waiting)
    }

    /// The next event to put into the queue.
    pub fn take_pending(&mut self) -> Option<(Instant, TimerKey)> {
        self.pending.pop()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(nanos: u64) -> Instant {
        Instant::from_nanos(nanos)
    }

    #[test]
    fn postponing_a_timer_queues_no_event() {
        let mut timers = Timers::default();
        let timer = timers.add(1);
        timers.set(timer, at(10));
        assert_eq!(timers.take_pending(), Some((at(10), timer)));

        timers.set(timer, at(20));
        timers.set(timer, at(30));
        assert_eq!(timers.take_pending(), None);

        assert!(!timers.fires(timer, at(10)));
        assert_eq!(timers.take_pending(), Some((at(30), timer)));
        assert!(timers.fires(timer, at(30)));
    }

    #[test]
    fn a_timer_moved_to_an_earlier_time_fires_once() {
        let mut timers = Timers::default();
        let timer = timers.add(1);
        timers.set(timer, at(30));
        timers.set(timer, at(10));

        assert_eq!(timers.take_pending(), Some((at(10), timer)));
        assert_eq!(timers.take_pending(), Some((at(30), timer)));
        assert!(timers.fires(timer, at(10)));
        assert!(!timers.fires(timer, at(30)));
    }

    #[test]
    fn a_cancelled_timer_can_be_set_again() {
        let mut timers = Timers::default();
        let timer = timers.add(1);

        timers.set(timer, at(10));
        timers.cancel(timer);
        assert!(!timers.fires(timer, at(10)));
        timers.take_pending();

        timers.set(timer, at(20));
        assert_eq!(timers.take_pending(), Some((at(20), timer)));
        assert!(timers.fires(timer, at(20)));
    }

    #[test]
    fn a_waiting_timer_can_be_cancelled_or_rescheduled() {
        let mut timers = Timers::default();
        let [cancelled, moved, kept] = [1, 2, 3].map(|digest| timers.add(digest));
        for timer in [cancelled, moved, kept] {
            timers.set(timer, at(10));
            assert!(timers.fires(timer, at(10)));
            timers.wait(timer);
        }

        timers.cancel(cancelled);
        timers.set(moved, at(20));

        assert!(!timers.take_waiting(cancelled));
        assert!(!timers.take_waiting(moved));
        assert!(timers.take_waiting(kept));
        assert!(timers.fires(moved, at(20)));
    }

    #[test]
    fn a_timer_that_fires_twice_on_a_busy_node_runs_only_for_its_last_input() {
        let mut timers = Timers::default();
        let timer = timers.add(1);
        for deadline in [at(10), at(20)] {
            timers.set(timer, deadline);
            assert!(timers.fires(timer, deadline));
            timers.wait(timer);
        }

        assert!(!timers.take_waiting(timer));
        assert!(timers.take_waiting(timer));
    }

    #[test]
    fn only_keys_of_idle_timers_are_freed() {
        let mut timers = Timers::default();
        let timer = timers.add(1);
        timers.set(timer, at(10));
        assert!(!timers.free_if_idle(timer), "it is set");

        timers.used_after_sweep = 1;
        assert!(timers.fires(timer, at(10)));
        timers.wait(timer);
        timers.cancel(timer);
        assert!(!timers.free_if_idle(timer), "an input in the mailbox has its key");

        assert!(!timers.take_waiting(timer));
        assert!(timers.free_if_idle(timer));
        assert_eq!(timers.add(2), timer);
    }
}
