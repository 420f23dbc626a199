//! **Watch completeness**: a watcher is notified of every change of the objects that it watches,
//! from the revision at which the watch starts: once, in the order of revisions, and without gaps.
//!
//! A gap shows at the watcher's next notification; missing notifications of the last changes are
//! checked in the recovery phase. A resumed watch continues where it stopped. After a watch has
//! ended, the watcher may restart with the whole state, but not with an older one than it knew.
//! Source: Hunt et al. 2010, section 2.1; the guarantees of etcd's watch API (ordered, unique,
//! reliable, atomic, resumable).
//!
//! Input: `Changed` from the store; `Watches`, `Notified` and `WatchEnded` from the watcher's node.
//! Not covered: watchers in clients, and the values in notifications.

use std::collections::VecDeque;

use elara_base::claim::Claim;
use elara_base::claim::delivery::Delivery;
use elara_base::primitives::ids::NodeId;
use elara_base::primitives::sorted::SortedMap;
use elara_base::primitives::time::Instant;
use elara_base::trace::{Event, Fact, Interest, Moment};

use elara_checkers::checker_set::BuiltInChecker;
use elara_checkers::recent::CAPACITY;
use elara_checkers::recovery_phase::stale_before;
use elara_checkers::registry::{AppliesTo, Build, RegistryEntry, new_checker};
use elara_checkers::run_state::RunState;
use elara_checkers::{Awaited, Evidence, Property, Verdict, Violation, ViolationKind, When};

pub(crate) const ENTRY: RegistryEntry = RegistryEntry {
    property: Property {
        about: "A watcher is notified of every change of its objects, in order, once, without a \
            gap.",
        is_required: false,
        ..Property::new("watch-completeness", When::Always)
    },
    applies_to: AppliesTo::EverySystem,
    interest: Interest::PROTOCOL_CLAIMS.and(Interest::FAULTS),
    source: "Hunt et al. 2010, section 2.1; the guarantees of etcd's watch API",
    needs: "`Changed`, `Watches`, `Notified`, `WatchEnded`",
    build: Build::Once(new_checker::<WatchCompleteness>),
};

/// A change of an object in the store.
#[derive(Clone, Copy, Debug)]
struct Change {
    object: u64,
    revision: u64,
    node: NodeId,
    at: Moment,
}

/// The changes of one object, by revision.
#[derive(Debug, Default)]
struct Changes {
    recent: VecDeque<Change>,
    /// The last revision that was dropped from `recent` to bound the memory.
    evicted_through: u64,
}

impl Changes {
    fn add(&mut self, change: Change) {
        if self.recent.back().is_some_and(|last| change.revision <= last.revision) {
            return; // another replica has already claimed this change
        }
        self.recent.push_back(change);
        if self.recent.len() > CAPACITY
            && let Some(oldest) = self.recent.pop_front()
        {
            self.evicted_through = oldest.revision;
        }
    }

    fn first_after(&self, revision: u64) -> Option<&Change> {
        self.recent.get(self.recent.partition_point(|change| change.revision <= revision))
    }

    /// Whether the object has changed at this revision. An evicted revision counts as a change.
    fn contains(&self, revision: u64) -> bool {
        let found = self.recent.binary_search_by_key(&revision, |change| change.revision);
        revision <= self.evicted_through || found.is_ok()
    }
}

/// A watcher and an object.
type WatchKey = (u64, u64);

/// The progress of one watcher on one object.
#[derive(Debug)]
struct WatchedObject {
    node: NodeId,
    /// The watcher has been notified of all changes through this revision, or does not need them.
    through: u64,
    /// When the watch started or resumed, if it is active.
    since: Option<Instant>,
    /// Whether the watch ended, and was not restarted.
    has_ended: bool,
    /// The time of the last notification, or of the start of the watch.
    notified_at: Moment,
}

impl WatchedObject {
    fn evidence(&self, watcher: u64) -> Evidence {
        let text = format_args!(
            "runs watcher {watcher:#018x}, which expects only revisions after {}",
            self.through
        );
        Evidence::new(self.notified_at, self.node, text)
    }
}

#[derive(Debug, Default)]
struct WatchCompleteness {
    changes: SortedMap<u64, Changes>,
    watches: SortedMap<WatchKey, WatchedObject>,
    has_notified: bool,
    /// A watch that has advanced over evicted changes, of which it may have missed some.
    unchecked: Option<WatchKey>,
}

impl WatchCompleteness {
    fn on_claim(&mut self, event: &Event, node: NodeId, claim: Delivery) -> Result<(), Violation> {
        match claim {
            Delivery::Changed { object, revision } => {
                let change = Change { object, revision, node, at: event.moment() };
                self.changes.entry(object).or_default().add(change);
                Ok(())
            }
            Delivery::Watches { watcher, object, from } => {
                self.on_watch(event, node, (watcher, object), from)
            }
            Delivery::Notified { watcher, object, revision } => {
                self.on_notified(event, (watcher, object), revision)
            }
            Delivery::WatchEnded { watcher } => {
                for ((other, _), watch) in &mut self.watches {
                    if *other == watcher {
                        watch.since = None;
                        watch.has_ended = true;
                    }
                }
                Ok(())
            }
            Delivery::FrameSent(_) | Delivery::FrameDelivered(_) => Ok(()),
        }
    }

    /// Starts, resumes or restarts a watch at the revision `from`.
    fn on_watch(
        &mut self,
        event: &Event,
        node: NodeId,
        (watcher, object): WatchKey,
        from: u64,
    ) -> Result<(), Violation> {
        let through = from.saturating_sub(1);
        let since = Some(event.at);
        let notified_at = event.moment();
        let new = || WatchedObject { node, through, since, has_ended: false, notified_at };
        let watch = self.watches.entry((watcher, object)).or_insert_with(new);

        // After a watch has ended, the watcher may restart with any state that is not older.
        if watch.has_ended && watch.through <= through {
            *watch = new();
        } else if watch.has_ended {
            let message = format!(
                "watcher {watcher:#018x} begins anew with object {object} at revision {through}, \
                 but it knew revision {}",
                watch.through
            );
            let violation = Violation::new(event.at, message).because(watch.evidence(watcher));
            return Err(violation.because(event));
        }

        // A resumed watch must not start beyond a change that the watcher has not seen.
        if let Some(changes) = self.changes.get(&object)
            && let Some(missed) = changes.first_after(watch.through)
            && missed.revision <= through
        {
            let action = format!("resumes its watch of object {object} at revision {from}");
            return Err(gap(event.at, watcher, &action, watch, missed)
                .because(event)
                .blaming(event.moment()));
        }

        let evicted_through = self.changes.get(&object).map_or(0, |it| it.evicted_through);
        if watch.through < through.min(evicted_through) {
            self.unchecked.get_or_insert((watcher, object));
        }

        *watch = WatchedObject {
            node,
            through: watch.through.max(through),
            since,
            has_ended: false,
            notified_at: watch.notified_at,
        };
        Ok(())
    }

    /// Checks that a notification is of the next change of its object: not a repeat, not after a
    /// gap, and not invented. Notifications of unknown or ended watches are ignored.
    fn on_notified(
        &mut self,
        event: &Event,
        (watcher, object): WatchKey,
        revision: u64,
    ) -> Result<(), Violation> {
        let Some(watch) = self.watches.get_mut(&(watcher, object)) else { return Ok(()) };
        if watch.has_ended {
            return Ok(());
        }

        if revision <= watch.through {
            let message = format!(
                "watcher {watcher:#018x} is notified of revision {revision} of object {object}, \
                 but knows all up to {}",
                watch.through
            );
            let violation = Violation::new(event.at, message).because(watch.evidence(watcher));
            return Err(violation.because(event));
        }

        let changes = self.changes.entry(object).or_default();
        if let Some(missed) = changes.first_after(watch.through)
            && missed.revision < revision
        {
            let action = format!("is notified of revision {revision} of object {object}");
            return Err(gap(event.at, watcher, &action, watch, missed)
                .because(event)
                .blaming(event.moment()));
        }

        if !changes.contains(revision) {
            let message = format!(
                "watcher {watcher:#018x} is notified of revision {revision} of object {object}, \
                 which nobody has made"
            );
            return Err(Violation::new(event.at, message).because(event));
        }

        if watch.through < changes.evicted_through {
            self.unchecked.get_or_insert((watcher, object));
        }

        watch.through = revision;
        watch.notified_at = event.moment();
        self.has_notified = true;
        Ok(())
    }

    /// The violation if a watcher has been waiting for a notification since before `limit`. The
    /// wait counts only while the watch is active, and its node is up and connected.
    fn missing_notification(&self, limit: Instant, run: &RunState) -> Option<Violation> {
        self.watches.iter().find_map(|((watcher, object), watch)| {
            let missed = self.changes.get(object)?.first_after(watch.through)?;
            let live_since = run.recovery.live_since(watch.node)?;
            let waiting_since = watch.since?.max(missed.at.at).max(live_since);
            if limit <= waiting_since {
                return None;
            }

            let action = format!("watches object {object} to the end");
            Some(gap(limit, *watcher, &action, watch, missed))
        })
    }
}

/// The violation of a watcher that missed this change. `action` is a clause about what the watcher
/// did instead, such as `is notified of revision 7 of object 1`.
fn gap(
    now: Instant,
    watcher: u64,
    action: &str,
    watch: &WatchedObject,
    missed: &Change,
) -> Violation {
    let Change { object, revision, node, at } = *missed;
    let message =
        format!("watcher {watcher:#018x} {action}, and was never notified of revision {revision}");
    let change = Evidence::claimed(at, node, Delivery::Changed { object, revision });
    Violation::new(now, message).because(watch.evidence(watcher)).because(change)
}

impl BuiltInChecker for WatchCompleteness {
    fn observe(&mut self, event: &Event, _: &RunState) -> Result<(), Violation> {
        match (&event.fact, event.node) {
            (&Fact::Claimed(Claim::Delivery(claim)), Some(node)) => {
                self.on_claim(event, node, claim)
            }
            (Fact::Stopped(_), Some(node)) => {
                // A stopped node expects no notification until it resumes its watches.
                for watch in self.watches.values_mut().filter(|watch| watch.node == node) {
                    watch.since = None;
                }
                Ok(())
            }
            _ => Ok(()),
        }
    }

    fn awaits(&self, now: Instant, run: &RunState) -> Option<Awaited> {
        // Some notification may always be on its way, so only those that are not recent count.
        self.missing_notification(stale_before(now), run).map(|_| Awaited::Nodes)
    }

    fn finish(&mut self, _: Instant, run: &RunState) -> Verdict {
        if let Some(limit) = run.recovery.limit_passed()
            && let Some(violation) = self.missing_notification(limit, run)
        {
            return Verdict::Violation(violation.with_kind(ViolationKind::Liveness));
        }
        if let Some((watcher, object)) = self.unchecked {
            return Verdict::Unknown(format!(
                "watcher {watcher:#018x} was too far behind the changes of object {object} to tell \
                 whether it has missed one"
            ));
        }
        Verdict::ok_if(self.has_notified, "no watcher was notified of a change, or had to be")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{Script, assert_ok, assert_unknown, assert_violation};

    const NAME: &str = "watch-completeness";

    fn check(script: &Script) -> Verdict {
        script.check(NAME)
    }

    impl Script {
        fn changes(self, node: u32, object: u64, revision: u64) -> Self {
            self.claim(node, Delivery::Changed { object, revision })
        }

        /// Watcher 8 runs on node 2.
        fn watches(self, object: u64, from: u64) -> Self {
            self.claim(2, Delivery::Watches { watcher: 8, object, from })
        }

        fn notified(self, object: u64, revision: u64) -> Self {
            self.claim(2, Delivery::Notified { watcher: 8, object, revision })
        }

        fn ended(self) -> Self {
            self.claim(2, Delivery::WatchEnded { watcher: 8 })
        }
    }

    /// Watcher 8 watches object 5 from revision 2 on. Revisions 1, 2 and 4 change this object;
    /// revision 3 changes another.
    fn changed() -> Script {
        let script =
            Script::new().start(0).start(2).watches(5, 2).changes(0, 5, 1).changes(0, 5, 2);
        script.changes(0, 6, 3).changes(0, 5, 4).changes(1, 5, 2).changes(1, 5, 4)
    }

    #[test]
    fn every_notification_once_and_in_order_is_complete() {
        let script = changed().notified(5, 2).notified(5, 4).at(100).recovery_phase();
        assert_ok(&check(&script.clone().at(200).limit_passes()));

        let resumed = script.stop(2).start(2).watches(5, 5).changes(0, 5, 7).notified(5, 7);
        assert_ok(&check(&resumed.at(200).limit_passes()));
        assert_ok(&check(&changed().watches(6, 1).notified(6, 3).notified(5, 2).notified(5, 4)));
    }

    #[test]
    fn a_skipped_change_is_a_violation() {
        let verdict = check(&changed().notified(5, 4));
        assert_violation(
            &verdict,
            "0x0000000000000008 is notified of revision 4 of object 5, and was never notified of \
             revision 2",
        );
        assert_violation(&verdict, "node#0 changes object 5 at revision 2");
        assert_violation(
            &verdict,
            "node#2 runs watcher 0x0000000000000008, which expects only revisions after 1",
        );

        let Verdict::Violation(violation) = verdict else { panic!("it is one") };
        assert_eq!(violation.at, Instant::from_nanos(9_000_000));
    }

    #[test]
    fn a_repeated_or_reordered_notification_is_a_violation() {
        let script = changed().notified(5, 2).notified(5, 4);
        for revision in [4, 2, 1] {
            let verdict = check(&script.clone().notified(5, revision));
            assert_violation(
                &verdict,
                &format!("revision {revision} of object 5, but knows all up to 4"),
            );
            assert_violation(
                &verdict,
                "runs watcher 0x0000000000000008, which expects only revisions after 4",
            );
        }

        assert_violation(&check(&changed().notified(5, 1)), "but knows all up to 1");
        assert_violation(&check(&script.watches(5, 3).notified(5, 4)), "but knows all up to 4");
    }

    #[test]
    fn a_notification_without_a_change_is_a_violation() {
        let verdict = check(&changed().notified(5, 2).notified(5, 3));
        assert_violation(&verdict, "notified of revision 3 of object 5, which nobody has made");
        assert_violation(
            &check(&Script::new().watches(9, 1).notified(9, 1)),
            "which nobody has made",
        );
    }

    #[test]
    fn a_watch_resumed_after_a_gap_is_a_violation() {
        let verdict = check(&changed().notified(5, 2).watches(5, 5));
        assert_violation(
            &verdict,
            "0x0000000000000008 resumes its watch of object 5 at revision 5, and was never",
        );
        assert_violation(&verdict, "never notified of revision 4");
        assert_ok(&check(&changed().notified(5, 2).watches(5, 4).notified(5, 4)));
        assert_ok(&check(&changed().notified(5, 2).ended().watches(5, 5)));
    }

    #[test]
    fn a_watcher_that_begins_anew_with_an_older_state_is_a_violation() {
        let ended = changed().notified(5, 2).notified(5, 4).ended();
        let verdict = check(&ended.clone().watches(5, 4));
        let expected =
            "0x0000000000000008 begins anew with object 5 at revision 3, but it knew revision 4";
        assert_violation(&verdict, expected);
        assert_violation(
            &verdict,
            "runs watcher 0x0000000000000008, which expects only revisions after 4",
        );

        assert_ok(&check(&ended.watches(5, 5).changes(0, 5, 5).notified(5, 5)));
    }

    #[test]
    fn a_missing_last_notification_is_a_violation() {
        let script = changed().notified(5, 2).at(100).recovery_phase();
        let verdict = check(&script.clone().at(111).limit_passes());
        assert_violation(
            &verdict,
            "0x0000000000000008 watches object 5 to the end, and was never notified of revision 4",
        );

        assert_ok(&check(&script.clone().at(110)));
        assert_ok(&check(&script.clone().stop(2).at(200).limit_passes()));
        assert_ok(&check(&script.clone().stop(2).start(2).at(200).limit_passes()));
        assert_ok(&check(&script.clone().pause(2).at(200).limit_passes()));

        let resumed = script.clone().pause(2).at(150).resume(2);
        assert_ok(&check(&resumed.clone().at(160)));
        assert_violation(&check(&resumed.at(161).limit_passes()), "never notified");

        let again = script.clone().stop(2).start(2).at(150).watches(5, 4);
        assert_ok(&check(&again.clone().at(160)));
        assert_violation(&check(&again.at(161).limit_passes()), "never notified");

        let fresh = script.notified(5, 4).at(150).changes(0, 5, 9);
        assert_ok(&check(&fresh.clone().at(160)));
        assert_violation(&check(&fresh.at(161).limit_passes()), "never notified of revision 9");
    }

    #[test]
    fn without_watchers_or_changes_there_is_nothing_to_check() {
        let why = "no watcher was notified of a change, or had to be";
        assert_unknown(&check(&Script::new().changes(0, 5, 1).notified(5, 1)), why);
        assert_unknown(&check(&Script::new().watches(5, 1)), why);
        assert_unknown(&check(&changed().ended()), why);
    }

    #[test]
    fn old_changes_are_forgotten() {
        let mut changes = Changes::default();
        let node = NodeId(0);
        let at = Script::new().start(0).events()[0].moment();
        for revision in [1, 1] {
            changes.add(Change { object: 0, revision, node, at });
        }
        assert_eq!(changes.recent.len(), 1, "a replica that applies it too changes nothing");

        for revision in 1..=CAPACITY as u64 + 3 {
            changes.add(Change { object: 0, revision, node, at });
        }
        assert_eq!((changes.recent.len(), changes.evicted_through), (CAPACITY, 3));
        assert!(
            changes.contains(3) && changes.contains(4) && !changes.contains(CAPACITY as u64 + 4)
        );
    }
}
