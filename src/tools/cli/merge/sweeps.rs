//! Merges the results of a sweep's shards.
//!
//! Counts are added up. Reports of different sweeps, or with a missing shard, are rejected: their
//! sum would look like a valid result.

use elara_base::primitives::sorted::SortedMap;
use elara_run::report::Tolerance;

use elara_explore::causes::group;
use elara_explore::seeds::Shard;
use elara_explore::summary::{Stopped, SweepReport, UnknownReason};

/// The report of one shard, and its file.
#[derive(Clone, Debug)]
pub struct ShardReport {
    /// The file's name.
    pub file: String,
    /// The report.
    pub report: SweepReport,
}

/// Merges the reports of all shards. `wall_ns` is that of the slowest one.
///
/// # Errors
/// If there are no reports, if a shard is missing or given twice, or if the reports are of
/// different sweeps. The message names the files, and says what to do.
pub fn merge(reports: &[ShardReport]) -> Result<SweepReport, String> {
    let Some((first, others)) = reports.split_first() else {
        return Err("there is nothing to merge".into());
    };
    for other in others {
        check_same_sweep(first, other)?;
    }
    check_all_shards(reports)?;

    let mut merged = first.report.clone();
    merged.shard = None;
    for other in others {
        add_shard(&mut merged, &other.report);
    }
    for part in reports {
        propagate_shard_failure(&mut merged, part);
    }

    // The groups are formed anew. Each takes its explanation from the shard that ran its example.
    merged.causes = group(&mut merged.failures, merged.shard);
    for cause in &mut merged.causes {
        let mut groups = reports.iter().flat_map(|shard| &shard.report.causes);
        // The example is missing only if somebody has edited a report.
        if let Some(original) = groups.find(|group| group.example.seed == cause.example.seed) {
            let regrouped = std::mem::replace(cause, original.clone());
            cause.runs = regrouped.runs;
            cause.example = regrouped.example;
        }
    }
    Ok(merged)
}

/// A notice about the first two shards that have run with different packages, if any have.
#[must_use]
pub fn fingerprint_notice(reports: &[ShardReport]) -> Option<String> {
    reports.iter().enumerate().find_map(|(index, later)| {
        reports[..index].iter().find_map(|earlier| {
            let names = earlier.report.fingerprint.mismatch(&later.report.fingerprint)?;
            Some(format!(
                "the machines of {} and {} differ in {names}, so a seed may fail on only one of \
                 them",
                earlier.file, later.file
            ))
        })
    })
}

/// Checks that two reports have the same version of elara, scenario, ablations and range of seeds.
fn check_same_sweep(one: &ShardReport, other: &ShardReport) -> Result<(), String> {
    let a = &one.report;
    let b = &other.report;
    let differs = |property: &str, left: &str, right: &str| {
        Err(format!(
            "{} and {} are of different sweeps: {property} {left} and {right}; merge the shards of \
             one sweep",
            one.file, other.file
        ))
    };

    if a.elara != b.elara {
        return differs("elara", &a.elara, &b.elara);
    }
    if a.title() != b.title() {
        return differs("the scenarios", &a.title(), &b.title());
    }
    if a.scenario_digest != b.scenario_digest {
        let property = "two versions of the scenario, with the digests";
        return differs(property, &a.scenario_digest, &b.scenario_digest);
    }
    if a.without != b.without {
        let off = |without: &[String]| match without {
            [] => "nothing".to_owned(),
            some => some.join(", "),
        };
        return differs("without", &off(&a.without), &off(&b.without));
    }
    if a.seeds != b.seeds {
        return differs("the seeds", &a.seeds.to_string(), &b.seeds.to_string());
    }
    Ok(())
}

/// Checks that each shard is there exactly once.
fn check_all_shards(reports: &[ShardReport]) -> Result<(), String> {
    let count = shard(&reports[0]).of;
    let mut shards: SortedMap<u64, &ShardReport> = SortedMap::new();
    for part in reports {
        let file = &part.file;
        let shard = shard(part);
        if shard.of != count {
            let first = &reports[0].file;
            let other = shard.of;
            return Err(format!(
                "{first} is one of {count} shards, {file} is one of {other}; merge the shards of \
                 one sweep"
            ));
        }
        if let Some(other) = shards.insert(shard.index, part) {
            return Err(format!("{} and {file} are both shard {shard}; name one", other.file));
        }
    }

    match (1..=count).find(|index| !shards.contains_key(index)) {
        None => Ok(()),
        Some(missing) => Err(format!(
            "shard {missing}/{count} is missing; name the results of all {count} shards"
        )),
    }
}

fn shard(part: &ShardReport) -> Shard {
    part.report.shard.unwrap_or(Shard::WHOLE)
}

/// Keeps the merged report from passing if this shard has too few checked runs. Otherwise the runs
/// of the other shards could outnumber its unknown ones.
fn propagate_shard_failure(merged: &mut SweepReport, part: &ShardReport) {
    if !merged.as_expected() {
        return;
    }

    // The runs are counted already. Adding none only marks their reason as unacceptable.
    let tolerance = Tolerance::None;
    for (reason, runs) in part.report.untolerated_unknowns() {
        merged.add_unknown_reason(reason, UnknownReason { runs: 0, tolerance, ..*runs });
    }
    if part.report.unfinished().is_some() {
        merged.stopped = Some(Stopped::EmptyShard);
    }
}

/// Adds the counts and lists of one shard. The caller groups the failures by cause afterwards.
fn add_shard(merged: &mut SweepReport, part: &SweepReport) {
    merged.stopped = merged.stopped.max(part.stopped);
    merged.runs += part.runs;
    merged.ok += part.ok;
    merged.violations += part.violations;
    merged.unknown += part.unknown;
    merged.remembered.runs += part.remembered.runs;
    merged.remembered.failures += part.remembered.failures;

    merged.failures.extend(part.failures.iter().cloned());
    merged.failures.sort_by_key(|failure| failure.seed);
    merged.unknown_because_cut |= part.unknown_because_cut;
    for (reason, runs) in &part.unknown_because {
        merged.add_unknown_reason(reason, *runs);
    }

    merged.run_twice += part.run_twice;
    merged.not_deterministic.extend(&part.not_deterministic);
    merged.not_deterministic.sort_unstable();
    merged.differences.extend(part.differences.clone());

    merged.exposure.add(&part.exposure);
    merged.fingerprint.add(&part.fingerprint);
    merged.events += part.events;
    merged.virtual_ns += part.virtual_ns;
    merged.wall_ns = merged.wall_ns.max(part.wall_ns);

    for (sum, more) in [
        (&mut merged.known, &part.known),
        (&mut merged.caveats, &part.caveats),
        (&mut merged.faults, &part.faults),
        (&mut merged.held_back, &part.held_back),
        (&mut merged.notices, &part.notices),
        (&mut merged.coverage, &part.coverage),
    ] {
        for (name, runs) in more {
            *sum.entry(name.clone()).or_default() += runs;
        }
    }

    for (checker, runs) in &part.checkers {
        merged.checkers.entry(checker.clone()).or_default().add(runs);
    }
    for (key, runs) in &part.metrics {
        match merged.metrics.get_mut(key) {
            Some(earlier) => earlier.merge(runs),
            None => drop(merged.metrics.insert(key.clone(), runs.clone())),
        }
    }

    // A program may have declared a coverage point in only some of the shards.
    merged.never_reached.extend(part.never_reached.iter().cloned());
    merged.never_reached.retain(|point| !merged.coverage.contains_key(point));
}

#[cfg(test)]
mod tests {
    use super::*;

    fn part(file: &str, shard: Option<Shard>) -> ShardReport {
        let report =
            SweepReport { scenario: "coast".into(), shard, runs: 10, ..SweepReport::default() };
        ShardReport { file: file.into(), report }
    }

    fn message(reports: &[ShardReport]) -> String {
        merge(reports).expect_err("they do not fit")
    }

    #[test]
    fn shards_are_added_up() {
        let shards =
            [2, 1, 3].map(|index| part(&format!("{index}.json"), Some(Shard { index, of: 3 })));
        let merged = merge(&shards).expect("they fit");
        assert_eq!((merged.runs, merged.shard), (30, None));
        assert_eq!(merge(&[part("whole.json", None)]).map(|merged| merged.runs), Ok(10));
    }

    #[test]
    fn mismatched_reports_are_rejected_with_their_file_names() {
        let one = part("a.json", Some(Shard { index: 1, of: 2 }));
        let two = part("b.json", Some(Shard { index: 2, of: 2 }));

        assert!(message(&[]).contains("nothing to merge"));
        assert!(message(std::slice::from_ref(&one)).contains("shard 2/2 is missing"));
        assert!(message(&[one.clone(), one.clone()]).contains("are both shard 1/2"));
        let third = part("c.json", Some(Shard { index: 3, of: 3 }));
        assert!(message(&[one.clone(), third]).contains("c.json is one of 3"));

        let changed = |change: fn(&mut SweepReport)| {
            let mut other = two.clone();
            change(&mut other.report);
            message(&[one.clone(), other])
        };
        let error = changed(|report| report.scenario = "power".into());
        assert!(
            error.starts_with("a.json and b.json are of different sweeps: the scenarios coast")
        );
        assert!(changed(|report| report.elara = "9.9".into()).contains("elara  and 9.9"));
        assert!(changed(|report| report.scenario_digest = "x".into()).contains("two versions"));
        assert!(changed(|report| report.seeds.to = 7).contains("1 to 100 and 1 to 7"));
        let error = changed(|report| report.without.push("pre-vote".into()));
        assert!(error.contains("without nothing and pre-vote"), "{error}");
    }
}
