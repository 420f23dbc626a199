//! Measures the time without a leader. A node that believes it leads is of no use while it is
//! paused or cannot reach a majority, so that time counts too.

use elara_base::primitives::ids::{Generation, GroupId, NodeId};
use elara_base::primitives::sorted::SortedMap;
use elara_base::primitives::time::Instant;

use crate::metrics::TimeSpan;

/// A period in which a node claimed to lead.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LeaderSpan {
    /// The leader.
    pub node: NodeId,
    /// Its group.
    pub group: GroupId,
    /// Its generation.
    pub generation: Generation,
    /// When it began.
    pub from: Instant,
    /// When it ended.
    pub to: Instant,
}

/// A period in which a member of a group was down, paused, or cut off from its leader.
#[derive(Clone, Copy, Debug)]
pub struct NodeAbsence {
    /// When it began.
    pub from: Instant,
    /// When it ended.
    pub to: Instant,
    /// The member, which may be the leader itself.
    pub node: NodeId,
}

/// The term of a leader, with all that hindered it.
#[derive(Clone, Debug)]
pub struct LeaderTerm {
    /// The leader and its time.
    pub span: LeaderSpan,
    /// The number of absent followers that it can do without.
    pub tolerance: usize,
    /// In any order. They may overlap, and reach beyond the term.
    pub absences: Vec<NodeAbsence>,
}

impl LeaderTerm {
    /// The periods in which the leader could work. Some may adjoin.
    fn working_periods(&self) -> Vec<(Instant, Instant)> {
        let LeaderSpan { node: leader, mut from, to, .. } = self.span;
        let mut changes = vec![(to, leader, 0)];
        for absence in self.absences.iter().filter(|absence| absence.from < to && from < absence.to)
        {
            changes
                .extend([(absence.from, absence.node, 1), (absence.to.min(to), absence.node, -1)]);
        }
        changes.sort_unstable();
        let (mut absent, mut periods) = (SortedMap::<NodeId, i32>::new(), Vec::new());
        for (at, node, change) in changes {
            if from < at && absent.len() <= self.tolerance && !absent.contains_key(&leader) {
                periods.push((from, at));
            }
            from = from.max(at);
            *absent.entry(node).or_default() += change;
            absent.retain(|_, count| *count != 0);
        }
        periods
    }
}

/// The time without a leader in the worst group, in nanoseconds, and the longest failover.
pub(super) fn measure(terms: &[LeaderTerm], end: Instant) -> (Option<u64>, Option<TimeSpan>) {
    let mut groups: SortedMap<GroupId, Vec<_>> = SortedMap::new();
    for (index, term) in terms.iter().enumerate() {
        let periods = term.working_periods().into_iter().map(|(from, to)| (from, to, Some(index)));
        groups.entry(term.span.group).or_default().extend(periods);
    }
    let (mut leaderless_ns, mut failover) = (None, None);
    for mut periods in groups.into_values() {
        periods.sort_unstable();
        let Some(&(_, mut led_until, mut last_term)) = periods.first() else { continue };
        let mut total_ns = 0;
        for (from, to, term) in periods.into_iter().chain([(end, end, None)]) {
            let gap = TimeSpan::between(led_until, from);
            total_ns += gap.length_ns;
            if term != last_term && gap.length_ns > 0 {
                TimeSpan { is_unfinished: term.is_none(), ..gap }.offer_to(&mut failover);
            }
            if to >= led_until {
                (led_until, last_term) = (to, term);
            }
        }
        leaderless_ns = leaderless_ns.max(Some(total_ns));
    }
    (leaderless_ns, failover)
}
