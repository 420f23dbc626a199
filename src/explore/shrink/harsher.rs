//! Lists what shrinking has made harsher. A tiny limit or a certain loss shortens a run, but a
//! reader must not take it for a setting of the original scenario.

use std::fmt::Display;

use elara_base::primitives::distribution::Distribution;
use elara_base::primitives::random::Probability;
use elara_base::system::OptionKind;
use elara_scenario::{Scenario, duration_text};
use elara_simulation::world::fault::{
    DiskFault, Fault, MachineFault, PartitionShape, ScheduledFault,
};

/// The settings that are harsher in `new`, each as `key value (was value)`.
pub(super) fn settings(old: &Scenario, new: &Scenario) -> Vec<String> {
    let mut found = Vec::new();
    let mut add = |key: &str, is_harsher: bool, old: &dyn Display, new: &dyn Display| {
        if is_harsher {
            found.push(format!("{key} {new} (was {old})"));
        }
    };

    for (name, old, new) in limits(old, new) {
        add(&format!("system.options.{name}"), new < old, &old, &new);
    }

    let old_link = old.network.link;
    let new_link = new.network.link;
    let shown = |chance: Probability| (chance.as_f64() * 1e6).round() / 1e6;
    for (key, old, new) in [
        ("network.loss", old_link.loss, new_link.loss),
        ("network.duplication", old_link.duplication, new_link.duplication),
        ("network.corruption", old_link.corruption, new_link.corruption),
    ] {
        add(key, new > old, &shown(old), &shown(new));
    }

    if new.faults.iter().any(|scheduled| matches!(scheduled.fault, Fault::PowerFailure(_))) {
        let old = old.disk;
        let new = new.disk;
        add("disk.tearing", new.tearing > old.tearing, &shown(old.tearing), &shown(new.tearing));
        add(
            "disk.survival",
            new.survival < old.survival,
            &shown(old.survival),
            &shown(new.survival),
        );
    }

    for (key, old, new) in [
        ("network.delay", old_link.delay, new_link.delay),
        ("disk.access", old.disk.access, new.disk.access),
        ("disk.sync", old.disk.sync, new.disk.sync),
    ] {
        let up_to = if matches!(old, Distribution::Constant(_)) { "" } else { "up to " };
        let old = old.upper_bound();
        let new = new.upper_bound();
        add(key, new > old, &format!("{up_to}{}", duration_text(old)), &duration_text(new));
    }

    // Among steps, a client does not act by its timers.
    let is_timed = new.steps.is_none();
    for (key, old, new) in [
        ("workload.timeout", old.workload.timeout, new.workload.timeout),
        ("workload.retry", old.workload.retry, new.workload.retry),
        ("workload.backoff", old.workload.backoff, new.workload.backoff),
    ] {
        add(key, is_timed && new < old, &duration_text(old), &duration_text(new));
    }
    found
}

/// The limits of the system, each with its old and its new value.
pub(super) fn limits(old: &Scenario, new: &Scenario) -> Vec<(&'static str, u64, u64)> {
    let options = old.system.description.options.iter();
    let [old, new] = [old, new]
        .map(|scenario| scenario.system.config(&[]).expect("only an unknown pattern is an error"));
    options
        .filter(|option| matches!(option.kind, OptionKind::Limit(_) | OptionKind::Size(_)))
        .map(|option| (option.name, old.number(option.name), new.number(option.name)))
        .collect()
}

/// For each fault of the best scenario, the index of the original one that it comes from.
pub(super) struct FaultOrigins(Vec<usize>);

impl FaultOrigins {
    pub fn of(original: &Scenario) -> Self {
        Self((0..original.faults.len()).collect())
    }

    /// Updates the original index of each fault after an edit has turned the list `old` into `new`.
    /// The edit may have changed faults, removed some, or sorted them.
    pub fn follow(&mut self, old: &[ScheduledFault], new: &[ScheduledFault]) {
        let origin = |(index, fault): (usize, &ScheduledFault)| {
            // A fault that has changed is recognised by its random stream.
            let has_stream =
                |at: &usize| fault.stream_id == old[*at].stream_id.or(Some(*at as u64));
            let unchanged = old.iter().position(|other| other == fault);
            let position = unchanged.or_else(|| (index..old.len()).find(has_stream));
            self.0[position.unwrap_or(index)]
        };
        self.0 = new.iter().enumerate().map(origin).collect();
    }

    /// Describes each fault that shrinking has made harsher than it was in `old`, as in
    /// `faults[0] (partition) now isolates a node`.
    pub fn harsher(&self, old: &Scenario, new: &Scenario) -> Vec<String> {
        let mut found = Vec::new();
        for (index, (&origin, scheduled)) in self.0.iter().zip(&new.faults).enumerate() {
            let changes = changes(&old.faults[origin], scheduled, new).join(" and ");
            if !changes.is_empty() {
                found.push(format!("faults[{index}] ({}) now {changes}", scheduled.fault.kind()));
            }
        }
        found
    }
}

/// The ways in which a fault of this scenario is harsher than it was.
fn changes(old: &ScheduledFault, new: &ScheduledFault, scenario: &Scenario) -> Vec<&'static str> {
    let restart = |scheduled: &ScheduledFault| *scheduled.fault.clone().restart_mut()?;
    let time_left = scenario.fault_window().to.since(new.at);
    let would_restart = restart(old).is_some_and(|delay| delay.tenth_percentile() < time_left);
    let would_end = old.lasts.is_some_and(|lasts| lasts < time_left);

    let mut changes = vec![
        (would_restart && restart(new).is_none(), "lasts until the recovery phase"),
        (would_end && new.lasts > old.lasts, "lasts longer"),
    ];
    match (&old.fault, &new.fault) {
        (Fault::Link(old), Fault::Link(new)) => {
            changes.push((new.change.loss > old.change.loss, "loses every message"));
        }
        (Fault::Partition(old), Fault::Partition(new)) => {
            let isolates = |shape: &_| matches!(shape, PartitionShape::Isolate(_));
            let is_plainer = (old.mode, old.flapping, old.keeps_in_flight)
                != (new.mode, new.flapping, new.keeps_in_flight);
            changes.push((is_plainer, "loses every message"));
            changes.push((isolates(&new.shape) && !isolates(&old.shape), "isolates a node"));
        }
        (
            Fault::Machine { effect: MachineFault::Disk(old), .. },
            Fault::Machine { effect: MachineFault::Disk(new), .. },
        ) => {
            let mut pairs = chances(old).into_iter().zip(chances(new));
            changes.push((pairs.any(|(old, new)| new > old), "happens every time"));
        }
        _ => {}
    }

    changes.into_iter().filter_map(|(applies, text)| applies.then_some(text)).collect()
}

const fn chances(disk: &DiskFault) -> [Option<Probability>; 5] {
    [disk.sync_failure, disk.lying_sync, disk.read_error, disk.write_error, disk.misdirected_write]
}

#[cfg(test)]
mod tests {
    use super::*;

    fn scenario(keys: &str) -> Scenario {
        let text = format!(
            r#"{{ "elara": 1, "name": "a", "cluster": {{ "nodes": 3 }},
            "duration": "9s", {keys} }}"#
        );
        Scenario::parse("a", text.as_bytes(), &[]).unwrap()
    }

    #[test]
    fn only_what_has_become_harsher_is_listed() {
        let old = scenario(
            r#""system": { "kind": "raft-kv", "options": { "snapshot-every": 50 } },
            "network": { "loss": 0.01, "duplication": 0.1 },
            "faults": [{ "at": "1s", "crash": "n1" },
                { "at": "2s", "crash": "n2", "restart": "1s" }]"#,
        );
        let new = scenario(
            r#""system": { "kind": "raft-kv", "options": { "snapshot-every": 2 } },
            "network": { "loss": 0.3 }, "disk": { "access": "10ms" },
            "faults": [{ "at": "1s", "crash": "n2", "draws": 1 }]"#,
        );
        let expected = [
            "system.options.snapshot-every 2 (was 50)",
            "network.loss 0.3 (was 0.01)",
            "disk.access 10ms (was 0s)",
        ];
        assert_eq!(settings(&old, &new), expected);
        let mut origins = FaultOrigins::of(&old);
        assert!(origins.harsher(&old, &old).is_empty());
        origins.follow(&old.faults, &new.faults);
        assert_eq!(
            origins.harsher(&old, &new),
            ["faults[0] (crash) now lasts until the recovery phase"]
        );
    }
}
