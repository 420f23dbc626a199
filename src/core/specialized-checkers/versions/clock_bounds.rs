//! **Clock bounds**: the physical part of a hybrid clock stays near true time, and the clock never
//! goes back.
//!
//! A stamp's physical part is at most the stated bound away from true time, in either direction,
//! and the stamps of a node grow, even across restarts. While a node's own wall clock is off by
//! more than the bound, only the growth is checked. If that clock was ahead, the stamps must not go
//! back afterwards, so they may keep the highest physical part until true time has reached it. But
//! a node with a correct wall clock must not follow the wrong clocks of others. Source: Kulkarni,
//! Demirbas et al., *Logical Physical Clocks*, 2014, section 3 (boundedness).
//!
//! Input: `Stamped` with a physical part, and with the reading of the node's own wall clock. Not
//! covered: whether an error bound that a node states is correct (`external-consistency` sees the
//! effects).

use std::time::Duration;

use elara_base::claim::Claim;
use elara_base::claim::versioning::Stamp;
use elara_base::primitives::ids::NodeId;
use elara_base::primitives::sorted::SortedMap;
use elara_base::primitives::time::{Instant, WallTime};
use elara_base::trace::{Event, Interest};

use elara_checkers::checker_set::BuiltInChecker;
use elara_checkers::registry::{AppliesTo, Build, RegistryEntry, new_checker};
use elara_checkers::run_state::RunState;
use elara_checkers::{Property, Verdict, Violation, When};

pub(crate) const ENTRY: RegistryEntry = RegistryEntry {
    property: Property {
        about: "A hybrid clock's physical part stays near true time, and the clock never goes \
            back.",
        is_required: false,
        ..Property::new("clock-bounds", When::Always)
    },
    applies_to: AppliesTo::EverySystem,
    interest: Interest::PROTOCOL_CLAIMS,
    source: "Kulkarni et al. 2014, section 3",
    needs: "`Stamped` with a physical part",
    build: Build::Once(new_checker::<ClockBounds>),
};

#[derive(Debug, Default)]
struct ClockBounds {
    last_stamps: SortedMap<NodeId, (Stamp, Event)>,
    has_checked: bool,
    /// The last node whose own clock was too far off to check its stamp, and when.
    wrong_clock: Option<(NodeId, Instant)>,
    /// The highest stamp of each node while its own clock was too far off.
    wrong_stamps: SortedMap<NodeId, WallTime>,
}

/// Whether a clock reading is more than `bound` away from the true time `at`.
fn exceeds_bound(reading: WallTime, at: Instant, bound: Duration) -> bool {
    let error = i128::from(reading.as_nanos()) - i128::from(at.as_nanos());
    error.unsigned_abs() > bound.as_nanos()
}

impl BuiltInChecker for ClockBounds {
    fn observe(&mut self, event: &Event, run: &RunState) -> Result<(), Violation> {
        // `stamp.wall` is the stamp's physical part, and `clock` is the node's own wall clock.
        let Some((node, &Claim::Stamped { stamp, clock, .. })) = event.claim() else {
            return Ok(());
        };
        if stamp.wall == WallTime::ZERO && clock == WallTime::ZERO {
            return Ok(()); // a purely logical clock
        }

        let previous = self.last_stamps.insert(node, (stamp, event.clone()));
        if let Some((last, stamped)) = previous
            && last >= stamp
        {
            let message = format!("the hybrid clock of {node} goes back from {last} to {stamp}");
            let violation = Violation::new(event.at, message);
            return Err(violation.because(&stamped).because(event));
        }

        // While the node's own wall clock is wrong, its stamps only have to grow.
        let bound = run.options.clock_bound;
        if exceeds_bound(clock, event.at, bound) {
            self.wrong_clock = Some((node, event.at));
            let highest = self.wrong_stamps.entry(node).or_insert(stamp.wall);
            *highest = stamp.wall.max(*highest);
            return Ok(());
        }

        // After that, they may keep the highest wrong time until true time has reached it.
        let is_ahead = i128::from(stamp.wall.as_nanos()) > i128::from(event.at.as_nanos());
        if is_ahead && self.wrong_stamps.get(&node).is_some_and(|highest| stamp.wall <= *highest) {
            return Ok(());
        }

        self.has_checked = true;
        if !exceeds_bound(stamp.wall, event.at, bound) {
            return Ok(());
        }

        let message = format!(
            "the hybrid clock of {node} shows {}ns at {}, further off than {bound:?}, though its \
             wall clock is right",
            stamp.wall.as_nanos(),
            event.at
        );
        Err(Violation::new(event.at, message)
            .because(format!("{} the wall clock of {node} shows {}ns", event.at, clock.as_nanos()))
            .because(event))
    }

    fn finish(&mut self, _: Instant, run: &RunState) -> Verdict {
        if self.has_checked {
            return Verdict::Ok;
        }
        match self.wrong_clock {
            None => Verdict::Vacuous("no node ever stamped anything by a hybrid clock".into()),
            Some((node, at)) => Verdict::Unknown(format!(
                "at every stamp the wall clock was off by more than {:?}, last on {node} at {at}",
                run.options.clock_bound
            )),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{Script, assert_ok, assert_unknown, assert_violation};

    const NAME: &str = "clock-bounds";
    /// The default bound, in milliseconds.
    const BOUND: i64 = 500;

    impl Script {
        /// A stamp with this physical part, and the reading of the wall clock, in milliseconds.
        fn hybrid(self, node: u32, (wall, counter): (i64, u64), clock: i64) -> Self {
            let millis = |millis: i64| WallTime::from_nanos(millis * 1_000_000);
            let stamp = Stamp { wall: millis(wall), counter };
            self.claim(node, Claim::Stamped { stamp, after: Stamp::NONE, clock: millis(clock) })
        }
    }

    #[test]
    fn a_hybrid_clock_near_true_time_is_bounded() {
        let script = Script::new().at(1000).hybrid(0, (1000, 0), 1000).hybrid(0, (1000, 1), 999);
        let script = script.at(2000).hybrid(0, (2000 + BOUND, 0), 2000).at(3000);
        assert_ok(&script.hybrid(1, (3000 - BOUND, 0), 3000).check(NAME));
    }

    #[test]
    fn a_clock_that_follows_a_wrong_one_is_a_violation() {
        let verdict = Script::new().at(1000).hybrid(0, (1001 + BOUND, 0), 1000).check(NAME);
        assert_violation(&verdict, "the hybrid clock of node#0 shows 1501000000ns at 1.000000s");
        assert_violation(&verdict, "the wall clock of node#0 shows 1000000000ns");
    }

    #[test]
    fn a_clock_that_ignores_the_wall_clock_is_a_violation() {
        let verdict = Script::new().at(9000).hybrid(0, (0, 17), 9000).check(NAME);
        assert_violation(&verdict, "shows 0ns at 9.000000s");
        let verdict = Script::new().at(9000).hybrid(0, (8999 - BOUND, 1), 9000).check(NAME);
        assert_violation(&verdict, "further off than 500ms");
    }

    #[test]
    fn a_clock_that_goes_back_after_a_restart_is_a_violation() {
        let script = Script::new().at(1000).hybrid(0, (1000, 3), 1000).stop(0).start(0);
        let verdict = script.clone().hybrid(0, (1000, 2), 1000).check(NAME);
        assert_violation(&verdict, "the hybrid clock of node#0 goes back from (1.000 s, 3)");
        assert_violation(&verdict, "node#0 issues timestamp (1.000 s, 3)");

        assert_violation(&script.clone().hybrid(0, (1000, 3), 1000).check(NAME), "goes back");
        assert_ok(&script.hybrid(1, (1000, 2), 1000).check(NAME));
    }

    #[test]
    fn stamps_are_not_checked_while_the_wall_clock_is_wrong() {
        let wrong_clock = Script::new().at(1000).hybrid(0, (9000, 0), 9000);
        assert_unknown(&wrong_clock.check(NAME), "the wall clock was off by more than 500ms");
        assert_unknown(&wrong_clock.check(NAME), "last on node#0 at 1.000000s");
        assert_ok(&wrong_clock.clone().hybrid(1, (1000, 0), 1000).check(NAME));
        assert_violation(
            &wrong_clock.hybrid(1, (9000, 1), 1000).check(NAME),
            "of node#1 shows 9000000000ns",
        );
    }

    /// The wall clock jumps ahead and is corrected. The stamps must continue from there.
    #[test]
    fn stamps_after_a_wrong_clock_are_checked_once_true_time_has_reached_them() {
        let wrong_clock = Script::new().at(1000).hybrid(0, (9000, 0), 9000).at(2000);
        let right = wrong_clock.hybrid(0, (9000, 1), 2000).hybrid(1, (2000, 0), 2000);
        assert_ok(&right.check(NAME));
        assert_violation(&right.clone().hybrid(0, (9001, 0), 2000).check(NAME), "further off");
        assert_violation(&right.clone().hybrid(0, (2000, 0), 2000).check(NAME), "goes back");

        let stuck = right.at(60_000).hybrid(0, (9000, 7), 60_000);
        assert_violation(&stuck.check(NAME), "further off");
    }

    #[test]
    fn logical_clocks_have_no_bounds() {
        let logical = Script::new().at(9000).hybrid(0, (0, 17), 0).hybrid(0, (0, 16), 0);
        assert_unknown(&logical.check(NAME), "no node ever stamped anything by a hybrid clock");

        let early = Script::new().at(400).hybrid(0, (1, 0), 0);
        assert_ok(&early.check(NAME));
    }
}
