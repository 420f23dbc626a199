//! Plays a list of steps on fewer nodes.
//!
//! Deleting a node with its steps seldom works, because each term may have had another quorum. But
//! most of its steps are those of any follower, so another node can take them over. The remaining
//! nodes are renumbered too, because some protocols choose their leaders in turn.

use elara_base::primitives::ids::NodeId;
use elara_base::primitives::random::{Purpose, Stream};
use elara_scenario::Scenario;
use elara_simulation::client::step::{MessageName, Step};

use crate::shrink::Shrinker;
use crate::shrink::node_removal::without_node;
use crate::shrink::steps::{played, without};

/// The smallest cluster in which a majority is not all nodes.
const NODES_MIN: usize = 3;

/// Five nodes map onto three in 390 ways. This many draws find most of them.
const DRAWS: usize = 800;

/// Tries to shrink the cluster by up to two nodes, with random choices of which remaining node
/// takes over whose steps. Returns whether one of the choices still fails.
pub(super) fn merge(shrinker: &mut Shrinker<'_>) -> bool {
    let size = shrinker.best().cluster.size();
    if size <= NODES_MIN || !shrinker.best().cluster.is_uniform() {
        return false;
    }

    let remaining = (size - 2).max(NODES_MIN);
    let mut smaller = Scenario { steps: None, ..shrinker.best().clone() };
    for last in (remaining..size).rev() {
        let Some(next) = without_node(&smaller, NodeId(last as u32)) else { return false };
        smaller = next;
    }

    let steps = played(shrinker);
    let is_timer = |position: &usize| matches!(steps[*position], Step::Timer { .. });
    let timers: Vec<usize> = (0..steps.len()).filter(is_timer).collect();

    let found = shrinker.first_failing(2 * DRAWS, &|_, draw| {
        // In a smaller cluster, a node's turn to lead comes after fewer timeouts. So the later
        // draws also leave one out.
        let spare_timer =
            if draw < DRAWS { None } else { Some(timers[draw.checked_rem(timers.len())?]) };
        let steps = without(&steps, |position| Some(position) == spare_timer);

        let heirs = draw_heirs(size, remaining, draw as u64);
        let steps = renamed(&steps, |node| heirs[node.index()]);
        Some(Scenario { steps: Some(steps), ..smaller.clone() })
    });
    found.is_some()
}

/// Randomly maps `size` nodes onto `remaining` ones: for each old node, the new one that takes over
/// its steps, or `None` if they are dropped. Each new node is used. `draw` serves as the seed.
fn draw_heirs(size: usize, remaining: usize, draw: u64) -> Vec<Option<NodeId>> {
    let mut random = Stream::new(0, Purpose::Variation, draw, 0);

    let mut heirs: Vec<_> = (0..remaining as u32).map(|id| Some(NodeId(id))).collect();
    while heirs.len() < size {
        let id = random.below(remaining as u64 + 1);
        heirs.push((id < remaining as u64).then_some(NodeId(id as u32)));
    }
    random.shuffle(&mut heirs);
    heirs
}

/// The steps with new ids for all nodes, and without those of a node that gets none.
pub(crate) fn renamed(steps: &[Step], new_id: impl Fn(NodeId) -> Option<NodeId>) -> Vec<Step> {
    let mut steps = steps.to_vec();
    let is_kept: Vec<bool> = steps.iter_mut().map(|step| rename(step, &new_id)).collect();
    without(&steps, |position| !is_kept[position])
}

/// Gives the nodes of a step their new ids. Returns whether the step still makes sense.
fn rename(step: &mut Step, new_id: impl Fn(NodeId) -> Option<NodeId>) -> bool {
    if let Step::Reconfigure { members, .. } = step {
        members.retain(|member| new_id(*member).is_some());
    }
    for node in step.nodes_mut() {
        let Some(id) = new_id(*node) else { return false };
        *node = id;
    }

    match step {
        Step::Deliver(MessageName { from, to, .. }) | Step::Reconnect([from, to]) => from != to,
        Step::Reconfigure { members, .. } => {
            members.sort_unstable();
            members.dedup();
            !members.is_empty()
        }
        _ => true,
    }
}
