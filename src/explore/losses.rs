//! The losses of power failures as lists in a scenario, and their reduction to those that a failure needs.

use elara_base::node::unsynced::{Loss, LostPart};
use elara_base::primitives::ids::NodeId;
use elara_base::primitives::sorted::SortedSet;
use elara_run::minimize::minimize;
use elara_run::report::{NodePowerLoss, RunReport};
use elara_scenario::Scenario;
use elara_simulation::world::fault::{Fault, PowerFailure};

/// Real servers are too slow to try more losses than these one by one, if they are on several disks.
const SERVER_LOSSES_MAX: usize = 3;

/// One loss of one node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ListedLoss {
    /// The index of its power failure among the faults.
    pub fault: usize,
    pub node: NodeId,
    pub loss: Loss,
}

/// The power failure with this index among the faults; `None` if that is another fault.
pub(crate) fn power_failure(scenario: &mut Scenario, index: usize) -> Option<&mut PowerFailure> {
    match &mut scenario.faults[index].fault {
        Fault::PowerFailure(failure) => Some(failure),
        _ => None,
    }
}

/// The position in `all` of the outage to which the list of a fault applies: the node's first one.
pub(crate) fn listed_outage(all: &[NodePowerLoss], fault: usize, node: NodeId) -> Option<usize> {
    all.iter().position(|it| (it.index as usize, it.node) == (fault, node))
}

/// The losses of a run that its scenario could list, in order.
pub(crate) fn of_run(scenario: &Scenario, run: &RunReport) -> Vec<ListedLoss> {
    let all = &run.overview.power_losses;
    let mut losses = Vec::new();
    for (position, NodePowerLoss { index, node, loss, .. }) in all.iter().enumerate() {
        let (fault, node) = (*index as usize, *node);
        let is_power_failure = matches!(scenario.faults[fault].fault, Fault::PowerFailure(_));
        if is_power_failure && listed_outage(all, fault, node) == Some(position) {
            losses.extend(loss.losses.iter().cloned().map(|loss| ListedLoss { fault, node, loss }));
        }
    }
    losses
}

/// The scenario in which power failures have these losses, and no others.
pub(crate) fn with_only(scenario: &Scenario, losses: &[ListedLoss]) -> Scenario {
    let mut listed = scenario.clone();
    for index in 0..listed.faults.len() {
        let Some(failure) = power_failure(&mut listed, index) else { continue };
        let cluster = &scenario.cluster;
        let nodes = failure.target.nodes(cluster).unwrap_or_else(|| cluster.nodes().collect());
        let list = |node| {
            let own = losses.iter().filter(|it| (it.fault, it.node) == (index, node));
            (node, own.map(|it| it.loss.clone()).collect())
        };
        failure.loses = nodes.into_iter().map(list).collect();
    }
    listed
}

/// Returns the index of the first of these lists of losses with which a scenario fails.
pub(crate) type FirstFailing<'a> = &'a mut dyn FnMut(&[Vec<ListedLoss>]) -> Option<usize>;

/// The fewest and simplest of these losses that fail; `None` if not even all of them do. The last call that finds a failing list
/// is the one with the result.
pub(crate) fn reduce(
    mut losses: Vec<ListedLoss>,
    first_failing: FirstFailing<'_>,
) -> Option<Vec<ListedLoss>> {
    if first_failing(&[Vec::new(), losses.clone()])? == 0 {
        return Some(Vec::new());
    }
    // The oldest are removed first. On ext4 a change takes all later ones with it, so the latest one that suffices is the cause.
    losses.reverse();
    let select = |kept: &[usize]| kept.iter().rev().map(|&it| losses[it].clone()).collect();
    let kept = minimize_losses(losses.len(), &select, first_failing);
    let mut losses: Vec<ListedLoss> = select(&kept);
    for partial in losses.clone() {
        let simpler = with_whole_file(&losses, &partial);
        if simpler != losses && first_failing(std::slice::from_ref(&simpler)).is_some() {
            losses = simpler;
        }
    }
    Some(losses)
}

/// Whether a few dozen runs are unlikely to [`reduce`] these losses. If several disks must lose something, few halvings succeed.
pub(crate) fn are_too_many_for_servers(losses: &[ListedLoss]) -> bool {
    losses.len() > SERVER_LOSSES_MAX && losses.iter().any(|it| it.node != losses[0].node)
}

/// Like [`reduce`], with far fewer runs. Replicas have the same files, so all disks lose a file or none does. And most failures
/// need only the loss of data, so all changes of names are first removed at once.
pub(crate) fn reduce_for_servers(
    losses: Vec<ListedLoss>,
    first_failing: FirstFailing<'_>,
) -> Option<Vec<ListedLoss>> {
    if !are_too_many_for_servers(&losses) {
        return reduce(losses, first_failing);
    }
    let mut data = losses.clone();
    data.retain(|it| !matches!(it.loss.part, LostPart::Change(_)));
    let guesses = [Vec::new(), data, losses];
    let losses = &guesses[first_failing(&guesses)?];
    // As in `reduce`, the oldest are removed first.
    let mut seen = SortedSet::new();
    let paths: Vec<&String> =
        losses.iter().rev().map(|it| &it.loss.path).filter(|it| seen.insert(*it)).collect();
    let select = |kept: &[usize]| -> Vec<ListedLoss> {
        losses
            .iter()
            .filter(|it| kept.iter().any(|&index| *paths[index] == it.loss.path))
            .cloned()
            .collect()
    };
    let kept = select(&minimize_losses(paths.len(), &select, first_failing));
    if are_too_many_for_servers(&kept) { Some(kept) } else { reduce(kept, first_failing) }
}

/// The fewest of `len` items whose losses fail. No loss at all has been tried.
fn minimize_losses(
    len: usize,
    select: &dyn Fn(&[usize]) -> Vec<ListedLoss>,
    first_failing: FirstFailing<'_>,
) -> Vec<usize> {
    minimize(len, &mut |count, list| {
        // Only a single piece can be the whole list.
        let lists: Vec<Vec<ListedLoss>> = (0..count).map(|index| select(&list(index))).collect();
        if lists[0].is_empty() { None } else { first_failing(&lists) }
    })
}

/// Replaces the losses of parts of the file that `partial` names by the loss of all its writes, which needs no offsets.
fn with_whole_file(losses: &[ListedLoss], partial: &ListedLoss) -> Vec<ListedLoss> {
    let whole = |it: &ListedLoss| {
        let loss = Loss { part: LostPart::Tail(0), ..it.loss.clone() };
        (!matches!(it.loss.part, LostPart::Change(_))).then_some(ListedLoss { loss, ..*it })
    };
    let mut simpler = Vec::new();
    for listed in losses {
        let replaced = whole(listed).filter(|it| Some(it) == whole(partial).as_ref());
        let listed = replaced.unwrap_or_else(|| listed.clone());
        if !simpler.contains(&listed) {
            simpler.push(listed);
        }
    }
    simpler
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Reduces losses, of which a failure needs one from each group.
    fn reduced(losses: &[&str], groups: &[&[&str]]) -> Option<Vec<String>> {
        let listed =
            |text: &&str| ListedLoss { fault: 0, node: NodeId(0), loss: text.parse().unwrap() };
        let texts =
            |all: &[ListedLoss]| all.iter().map(|it| it.loss.to_string()).collect::<Vec<_>>();
        let fails = |candidate: &[ListedLoss]| {
            groups.iter().all(|group| texts(candidate).iter().any(|it| group.contains(&&**it)))
        };
        let mut first_failing = |lists: &[Vec<ListedLoss>]| lists.iter().position(|it| fails(it));
        reduce(losses.iter().map(listed).collect(), &mut first_failing).map(|losses| texts(&losses))
    }

    #[test]
    fn the_latest_loss_that_suffices_remains_in_its_simplest_form() {
        let all = ["create a", "create b", "rename b", "bytes:0..9 a", "tail:512 a", "tail:7 b"];
        assert_eq!(reduced(&all, &[]).unwrap(), [""; 0]);
        assert_eq!(reduced(&all, &[&["create a", "create b"]]).unwrap(), ["create b"]);
        assert_eq!(reduced(&all, &[&["tail:7 b"]]).unwrap(), ["tail:7 b"]);
        let both: [&[&str]; 2] = [&["bytes:0..9 a", "writes a"], &["tail:512 a", "writes a"]];
        assert_eq!(reduced(&all, &both).unwrap(), ["writes a"]);
        assert_eq!(reduced(&all, &[&["remove a"]]), None);
    }

    #[test]
    fn the_files_that_all_replicas_must_lose_are_found_in_few_runs() {
        let own = |node| {
            let texts = (0..40)
                .map(|it| format!("create {it}"))
                .chain((0..16).map(|it| format!("writes {it}")));
            texts.map(move |text| ListedLoss {
                fault: 0,
                node: NodeId(node),
                loss: text.parse().unwrap(),
            })
        };
        let all: Vec<ListedLoss> = (0..3).flat_map(own).collect();
        let mut needed = all.clone();
        needed.retain(|it| ["writes 12", "writes 14"].contains(&&*it.loss.to_string()));
        let mut runs = 0;
        let kept = reduce_for_servers(all, &mut |lists| {
            lists
                .iter()
                .inspect(|_| runs += 1)
                .position(|list| needed.iter().all(|it| list.contains(it)))
        });
        assert_eq!(kept, Some(needed));
        assert!(runs <= 15, "{runs}");
    }
}
