//! Reduces the losses of power failures to those that a failure needs.

use elara_base::node::unsynced::{Loss, LostPart};
use elara_base::primitives::ids::NodeId;
use elara_base::primitives::sorted::SortedSet;
use elara_run::minimize::minimize;

/// Real servers are too slow to try more losses than these one by one, if they are on several
/// disks.
const SERVER_LOSSES_MAX: usize = 3;

/// One loss of one node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListedLoss {
    /// The index of its power failure among the faults.
    pub fault: usize,
    /// The node.
    pub node: NodeId,
    /// The loss.
    pub loss: Loss,
}

/// Returns the index of the first of these lists of losses with which the subject fails.
pub type FirstFailing<'a> = &'a mut dyn FnMut(&[Vec<ListedLoss>]) -> Option<usize>;

/// How finely [`reduce`] tries the losses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Granularity {
    /// Each loss is tried by itself.
    SingleLosses,
    /// Many losses are only reduced by whole files, for subjects whose runs are slow. Replicas have
    /// the same files, so all disks lose a file or none does.
    WholeFiles,
}

/// The fewest and simplest of these losses that fail; `None` if not even all of them do. The last
/// call that finds a failing list is the one with the result.
pub fn reduce(
    losses: Vec<ListedLoss>,
    granularity: Granularity,
    first_failing: FirstFailing<'_>,
) -> Option<Vec<ListedLoss>> {
    let are_too_many = |losses: &[ListedLoss]| {
        granularity == Granularity::WholeFiles && are_too_many_for_servers(losses)
    };

    let mut guesses = vec![Vec::new()];
    // Most failures need only the loss of data.
    if are_too_many(&losses) {
        let data = losses.iter().filter(|listed| listed.loss.part.bytes().is_some());
        guesses.push(data.cloned().collect());
    }
    guesses.push(losses);
    let mut losses = guesses.swap_remove(first_failing(&guesses)?);

    if are_too_many(&losses) {
        losses = remove_by(&losses, |index| &losses[index].loss.path, first_failing);
    }
    if are_too_many(&losses) {
        return Some(losses);
    }

    losses = remove_by(&losses, |index| index, first_failing);

    for partial in losses.clone() {
        let simpler = with_whole_file(&losses, &partial);
        if simpler != losses && first_failing(std::slice::from_ref(&simpler)).is_some() {
            losses = simpler;
        }
    }
    Some(losses)
}

/// Whether a few dozen runs are unlikely to try these losses one by one. If several disks must
/// lose something, few halvings succeed.
#[must_use]
pub fn are_too_many_for_servers(losses: &[ListedLoss]) -> bool {
    losses.len() > SERVER_LOSSES_MAX && losses.iter().any(|loss| loss.node != losses[0].node)
}

/// Removes the losses that are not needed. Losses whose indices have the same key are removed
/// together.
fn remove_by<K: Ord + Copy>(
    losses: &[ListedLoss],
    key: impl Fn(usize) -> K,
    first_failing: FirstFailing<'_>,
) -> Vec<ListedLoss> {
    // The oldest are removed first. On ext4 a change takes all later ones with it, so the latest
    // one that suffices is the cause.
    let mut seen = SortedSet::new();
    let keys: Vec<K> = (0..losses.len()).rev().map(&key).filter(|key| seen.insert(*key)).collect();

    let select = |kept: &[usize]| -> Vec<ListedLoss> {
        let kept: SortedSet<K> = kept.iter().map(|&index| keys[index]).collect();
        let indices = (0..losses.len()).filter(|&index| kept.contains(&key(index)));
        indices.map(|index| losses[index].clone()).collect()
    };

    select(&minimize(keys.len(), &mut |count, list| {
        let lists: Vec<Vec<ListedLoss>> = (0..count).map(|index| select(&list(index))).collect();
        // No loss at all has been tried, and only a single piece can be the whole list.
        if lists[0].is_empty() { None } else { first_failing(&lists) }
    }))
}

/// Replaces the losses of parts of the file that `partial` names by the loss of all its writes,
/// which needs no offsets.
fn with_whole_file(losses: &[ListedLoss], partial: &ListedLoss) -> Vec<ListedLoss> {
    // `None` for the loss of a change.
    let widened = |listed: &ListedLoss| {
        let is_data = !matches!(listed.loss.part, LostPart::Change(_));
        let loss = Loss { part: LostPart::Tail(0), ..listed.loss.clone() };
        is_data.then_some(ListedLoss { loss, ..*listed })
    };
    let whole_file = widened(partial);

    let mut simpler = Vec::new();
    for listed in losses {
        let listed = match widened(listed) {
            Some(whole) if Some(&whole) == whole_file.as_ref() => whole,
            _ => listed.clone(),
        };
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
        let texts = |all: &[ListedLoss]| {
            all.iter().map(|listed| listed.loss.to_string()).collect::<Vec<_>>()
        };
        let fails = |candidate: &[ListedLoss]| {
            let lost = texts(candidate);
            groups.iter().all(|group| lost.iter().any(|loss| group.contains(&loss.as_str())))
        };
        let mut first_failing =
            |lists: &[Vec<ListedLoss>]| lists.iter().position(|list| fails(list));

        reduce(losses.iter().map(listed).collect(), Granularity::SingleLosses, &mut first_failing)
            .map(|losses| texts(&losses))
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
        let losses_of = |node| {
            let creations = (0..40).map(|file| format!("create {file}"));
            let writes = (0..16).map(|file| format!("writes {file}"));
            creations.chain(writes).map(move |text| ListedLoss {
                fault: 0,
                node: NodeId(node),
                loss: text.parse().unwrap(),
            })
        };
        let all: Vec<ListedLoss> = (0..3).flat_map(losses_of).collect();
        let mut needed = all.clone();
        needed.retain(|listed| ["writes 12", "writes 14"].contains(&&*listed.loss.to_string()));

        let mut runs = 0;
        let kept = reduce(all, Granularity::WholeFiles, &mut |lists| {
            lists
                .iter()
                .inspect(|_| runs += 1)
                .position(|list| needed.iter().all(|loss| list.contains(loss)))
        });

        assert_eq!(kept, Some(needed));
        assert!(runs <= 15, "{runs}");
    }
}
