//! Lists what shrinking has made harsher. A tiny limit or a certain loss shortens a run, but a
//! reader must not take it for a setting of the original scenario.

use std::fmt::Display;

use elara_base::primitives::distribution::Distribution;
use elara_base::primitives::random::Probability;
use elara_base::system::OptionKind;
use elara_scenario::{Scenario, duration_text};
use elara_simulation::world::fault::ConcreteFault;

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

    if new.faults.iter().any(|scheduled| matches!(scheduled.fault, ConcreteFault::PowerFailure(_)))
    {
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
    let is_timed = new.steps.is_none() && !new.workload.clients.is_empty();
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

#[cfg(test)]
mod tests {
    use elara_scenario::ScenarioFile;
    use elara_systems::SYSTEMS;

    use super::*;

    fn scenario(keys: &str) -> Scenario {
        let text = format!(
            r#"{{ "elara": 1, "name": "a", "cluster": {{ "nodes": 3 }},
            "duration": "9s", {keys} }}"#
        );
        let systems: Vec<_> = SYSTEMS.iter().map(|system| system.description.clone()).collect();
        ScenarioFile::parse(&systems, "a", text.as_bytes(), &[]).unwrap().scenario
    }

    #[test]
    fn only_harsher_settings_are_listed() {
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
        assert!(settings(&old, &old).is_empty());
    }
}
