//! The *theme* of a stepped run: the probabilities with which its scheduler makes each choice.
//!
//! A run with one theme finds more than a run with a little of everything: a restart wipes out the
//! stale state that one bug needs, and an old message repairs the log that another needs. So each
//! seed adds few twists to its reigns, and draws its own chances (Groce et al. 2012, *Swarm
//! Testing*). The values were chosen with the benchmark in `tests/benchmarks/consensus`.

use std::fmt;

use crate::world::nemesis::swarm::stream_of;

/// Each twist (old messages, cuts at any moment, restarts) is in one of this many runs.
const TWIST_ONE_IN: u64 = 3;

/// A chance, from 0 to 100.
pub(crate) type Percent = u64;

/// The faults that a system must survive, besides partitions and pauses.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent")]
pub(crate) struct AllowedFaults {
    pub duplicates: bool,
    pub crashes: bool,
    pub power_failures: bool,
    pub reconfigurations: bool,
}

/// The chances with which the scheduler makes its choices. Each percentage is the chance of the
/// event that its comment describes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Theme {
    pub(crate) allowed: AllowedFaults,

    /// The candidate is the last leader but one.
    pub(crate) comeback: Percent,
    /// The candidate's voters are the nodes that have not heard a leader for the longest time.
    pub(crate) stale_voters: Percent,
    /// Whether time jumps ahead in elections, as after a pause, so that leases expire.
    pub(crate) skips_time: bool,
    /// A new group is drawn when a node begins to lead.
    pub(crate) cut_at_victory: Percent,
    /// A new group is drawn when a client gets a result.
    pub(crate) cut_at_commit: Percent,
    /// Such a group is a minority.
    pub(crate) minority: Percent,
    /// A majority has all nodes.
    pub(crate) everybody: Percent,

    /// The mean number of requests and heartbeats in a reign.
    pub(crate) reign_length: u64,
    /// The next request or heartbeat follows before any message has arrived.
    pub(crate) pipeline: Percent,
    /// The next message is any within the group, and not the oldest.
    pub(crate) reorder: Percent,
    /// A message that had to wait for its group still arrives.
    pub(crate) resume: Percent,

    /// A message arrives twice in a row.
    pub(crate) duplicate: Percent,
    /// A message is followed by stale ones of its kind.
    pub(crate) ghosts: Percent,
    /// A step is followed by any old message to its node.
    pub(crate) old_message: Percent,

    /// A new group is drawn after a step of no importance.
    pub(crate) cut_at_any_step: Percent,
    /// A request or a heartbeat is for another node than the leader.
    pub(crate) bypass_leader: Percent,
    /// A second node times out before anybody has heard of the first.
    pub(crate) rival: Percent,

    /// A node restarts inside a rare handler.
    pub(crate) interrupt: Percent,
    /// A node restarts after a handler that has changed its role.
    pub(crate) restart_at_new_role: Percent,
    /// A node restarts after any other handler.
    pub(crate) restart: Percent,
    /// A restarted node stands for election at once.
    pub(crate) restart_ends_reign: Percent,

    /// A request is a change of the members.
    pub(crate) reconfigure: Percent,
    /// Whether one node of an odd number stays out.
    pub(crate) has_even_members: bool,
}

impl Theme {
    /// Picks this seed's *theme*: the chances, in percent, with which a scheduler elects leaders,
    /// partitions the nodes and orders their messages. A value that is listed twice is twice as
    /// likely. Only some seeds get each *twist*: old messages, cuts at any moment, or restarts.
    pub(crate) fn draw(seed: u64, allowed: AllowedFaults) -> Self {
        let random = &mut stream_of(seed, "the theme");
        let mut theme = Self {
            allowed,
            comeback: random.one_of(&[30, 90, 90]),
            stale_voters: random.one_of(&[50, 100, 100]),
            skips_time: random.one_in(2),
            cut_at_victory: random.one_of(&[50, 100, 100]),
            cut_at_commit: random.one_of(&[0, 50]),
            minority: random.one_of(&[50, 80, 90]),
            everybody: random.one_of(&[5, 5, 20, 20, 50]),
            reign_length: random.one_of(&[1, 2, 2, 4, 4, 12]),
            pipeline: random.one_of(&[0, 0, 50]),
            reorder: random.one_of(&[0, 30, 100]),
            resume: random.one_of(&[0, 0, 25, 50]),
            ..Self::default()
        };

        if allowed.reconfigurations && !random.one_in(3) {
            theme.reconfigure = random.one_of(&[50, 90]);
            theme.has_even_members = !random.one_in(4);

            // Changes compete only while they are uncommitted.
            theme.comeback = 90;
            theme.stale_voters = 100;
            theme.cut_at_victory = 100;
            theme.minority = 90;
            theme.everybody = 5;
            theme.cut_at_commit = 0;
            theme.reign_length = 4;

            let allows_twists = random.one_in(3);
            if !allows_twists {
                return theme;
            }
        }

        if random.one_in(TWIST_ONE_IN) {
            theme.duplicate = random.one_of(&[0, 30]);
            theme.ghosts = random.one_of(&[0, 50, 100]);
            theme.old_message = random.one_of(&[3, 10, 30]);
        }
        if random.one_in(TWIST_ONE_IN) {
            theme.cut_at_any_step = random.one_of(&[2, 5, 15]);
            theme.bypass_leader = random.one_of(&[5, 20, 50]);
            theme.rival = random.one_of(&[0, 40]);
        }
        if (allowed.crashes || allowed.power_failures) && random.one_in(TWIST_ONE_IN) {
            theme.interrupt = random.one_of(&[0, 30, 60, 90]);
            theme.restart_at_new_role = random.one_of(&[0, 10, 30]);
            theme.restart = random.one_of(&[0, 1, 3]);
            theme.restart_ends_reign = random.one_of(&[0, 50, 100]);
            // Followers must get far enough to write something.
            theme.cut_at_victory = random.one_of(&[0, 50, 100]);
        }
        theme
    }

    /// The scheduler's settings for a healthy cluster: all chances of a disturbance are 0, so each
    /// message arrives, once and in order.
    pub(crate) fn calm(&self) -> Self {
        Self { allowed: self.allowed, ..Self::default() }
    }

    /// Whether the members change.
    #[must_use]
    pub const fn reconfigures(&self) -> bool {
        self.reconfigure > 0
    }

    /// Whether nodes restart between the disk operations of a handler.
    #[must_use]
    pub const fn interrupts_handlers(&self) -> bool {
        self.interrupt > 0
    }
}

impl fmt::Display for Theme {
    /// For example: `a stepped run: one short reign after another, with old messages, restarts`. A
    /// scheduler orders all events of such a run, and a reign is one leader's time in office.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let twists = [
            ("changes of members", self.reconfigure),
            ("old messages", self.old_message),
            ("cuts at any moment", self.cut_at_any_step),
            ("restarts", self.interrupt + self.restart_at_new_role + self.restart),
        ];
        let drawn = twists.iter().filter(|(_, chance)| *chance > 0);
        let drawn: Vec<&str> = drawn.map(|(name, _)| *name).collect();

        f.write_str("a stepped run: one short reign after another")?;
        if drawn.is_empty() { Ok(()) } else { write!(f, ", with {}", drawn.join(", ")) }
    }
}
