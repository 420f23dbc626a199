//! Names the file of an update that a real server had only in its memory when power failed.
//!
//! The failing run cannot show that file, because the server never got to it. So a further run
//! leaves the power on.

use std::time::Duration;

use elara_base::node::disk::DiskAction;
use elara_base::primitives::sorted::SortedSet;
use elara_base::trace::{Event, Fact};
use elara_base::words::format_duration;
use elara_base::words::losses::shown_path;
use elara_explanation::Explanation;
use elara_explanation::servers::sent_answer;
use elara_run::options::RunOptions;
use elara_run::report::RunReport;
use elara_scenario::Scenario;

use crate::diagnosis::states::StateTrials;
use crate::shrink::explicit::fix_stream_ids;

/// The further run is longer by this time. Servers that sync in the background do so about once a
/// second.
const EXTRA_TIME: Duration = Duration::from_secs(2);

/// Reruns the scenario without the power failure, and returns a sentence that names the next file
/// which the server writes and syncs. `None` unless a single server has acknowledged the update
/// that the explanation finds missing, and has lost power before it wrote anything.
pub(super) fn next_durable_file(
    trials: &StateTrials<'_>,
    scenario: &Scenario,
    run: &RunReport,
    explanation: &Explanation,
) -> Option<String> {
    if scenario.cluster.size() != 1 {
        return None;
    }

    let words = run.words();
    let update = words.index().operation(explanation.missed?)?;
    let sent = sent_answer(&words, update)?;
    let server = sent.node?;
    let outages = &run.overview.power_losses;
    let outage = outages.iter().find(|outage| outage.node == server && outage.at >= sent.at)?;

    let mut since =
        words.index().after(update.begin.number).iter().take_while(|event| event.at <= outage.at);
    let has_written =
        since.any(|event| event.node == sent.node && path_of(event, DiskAction::Write).is_some());
    if has_written || !outage.loss.losses.is_empty() {
        return None;
    }

    let mut powered = Scenario { duration: scenario.duration + EXTRA_TIME, ..scenario.clone() };
    fix_stream_ids(&mut powered);
    powered.faults.remove(outage.index as usize);
    let other =
        trials.report(&powered, RunOptions { keep_events: true, ..RunOptions::default() })?;

    // The further run tells something only if it acknowledges the update in the same way.
    let other_words = other.words();
    let same = other_words.index().operation(update.invoked.request)?;
    let same_sent = sent_answer(&other_words, same)?;
    if same_sent.at != sent.at || same_sent.node != sent.node {
        return None;
    }

    let later = other_words.index().after(same_sent.number);
    let (sync, path) = first_synced_write(later.iter().filter(|event| event.node == sent.node))?;

    Some(format!(
        "The power failure loses nothing that {} had written. In a further run without it, the \
         next file that the server writes and syncs is {}, {} after the acknowledgement.",
        words.node(server),
        shown_path(path),
        format_duration(sync.at.since(sent.at))
    ))
}

/// The first sync of a file that was written among these events of a node, and the file's path.
/// `None` if the node stops before that.
fn first_synced_write<'a>(events: impl Iterator<Item = &'a Event>) -> Option<(&'a Event, &'a str)> {
    let mut written = SortedSet::new();
    for event in events.take_while(|event| !matches!(event.fact, Fact::Stopped(_))) {
        written.extend(path_of(event, DiskAction::Write));
        if let Some(path) = path_of(event, DiskAction::Sync)
            && written.contains(&path)
        {
            return Some((event, path));
        }
    }
    None
}

/// The file of an event, if that is a successful disk operation of this kind.
fn path_of(event: &Event, kind: DiskAction) -> Option<&str> {
    match &event.fact {
        Fact::Disk { action, error: None, file, .. } if *action == kind => Some(&file.get()?.path),
        _ => None,
    }
}
