//! No system has a violation or panics because of its options: without any, or with one at ten
//! times or a tenth of its default.

use std::sync::Arc;

use elara::book::descriptions;
use elara_base::system::{Description, OptionValue};
use elara_run::report::{RunReport, RunVerdict};
use elara_run::warnings::warnings;
use elara_scenario::{Scenario, ScenarioFile};

const CRASH: &str = r#"faults=[{"at":"1s","crash":"n1","restart":"0.5s"}]"#;

fn shipped() -> impl Iterator<Item = Arc<Description>> {
    descriptions().into_iter().filter(|system| system.ships_with_elara)
}

fn scenario(system: &Description, set: &[&str]) -> Scenario {
    let text = format!(
        r#"{{ "elara": 1, "name": "defaults", "system": {{ "kind": "{}" }},
            "cluster": {{ "nodes": 3 }},
            "workload": {{ "clients": [{{ "count": 2 }}] }}, "duration": "2s" }}"#,
        system.name
    );
    let set: Vec<String> = set.iter().map(ToString::to_string).collect();
    support::parse("defaults", text.as_bytes(), &set).unwrap_or_else(|error| panic!("{error}"))
}

/// A value times `tenths / 10`; `None` if it is not a number.
fn scaled(value: &OptionValue, tenths: u32) -> Option<OptionValue> {
    let number = |number: u64| (number * u64::from(tenths) / 10).max(1);
    Some(match *value {
        OptionValue::Duration(span) => OptionValue::Duration(span * tenths / 10),
        OptionValue::DurationRange(low, high) => {
            OptionValue::DurationRange(low * tenths / 10, high * tenths / 10)
        }
        OptionValue::Count(count) => OptionValue::Count(number(count)),
        OptionValue::Size(size) => OptionValue::Size(number(size)),
        _ => return None,
    })
}

fn is_wrong(run: &RunReport) -> bool {
    !run.violations.is_empty() || run.stopped.is_some()
}

#[test]
fn every_system_is_ok_without_any_option() {
    for system in shipped() {
        let scenario = scenario(&system, &[]);
        assert_eq!(warnings(&ScenarioFile::from(&scenario)), []);
        let run = support::run(&scenario, 1, &[]);
        assert_eq!(run.verdict, RunVerdict::Ok, "{system:?}: {run}");
    }
}

#[test]
fn no_option_at_ten_times_or_a_tenth_causes_a_violation() {
    let mut wrong = Vec::new();
    for system in shipped() {
        let base = scenario(
            &system,
            &["network.delay=1ms", "disk.sync=1ms", "workload.think=100ms", CRASH],
        );
        for option in &system.options {
            let Some(default) = option.kind.default_value() else { continue };
            for value in [1, 100].into_iter().filter_map(|tenths| scaled(&default, tenths)) {
                let system = base.system.clone().with(option.name, value);
                let scenario = Scenario { system, ..base.clone() };
                let run = support::run(&scenario, 1, &[]);
                if is_wrong(&run) {
                    wrong.push(format!("{:?}: {run}", scenario.system));
                }
            }
        }
    }

    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn slow_machines_and_unusual_clients_cause_no_violation() {
    let settings = "workload.timeout=100ms workload.timeout=10s workload.timeout=3ms \
        workload.retry=30ms workload.retry=3s workload.backoff=2.5ms workload.backoff=250ms \
        workload.keys=1 workload.keys=80 network.delay=140ms network.delay=400ms disk.sync=70ms \
        disk.sync=300ms disk.sync=1200ms cpu.handler=15ms cpu.handler=100ms clock.bound=2s";

    let mut wrong = Vec::new();
    for system in shipped() {
        for setting in settings.split(' ') {
            let scenario =
                scenario(&system, &["network.delay=1ms", "workload.think=100ms", setting]);
            let run = support::run(&scenario, 1, &[]);
            if is_wrong(&run) {
                wrong.push(format!("{system:?} with {setting}: {run}"));
            }
        }
    }

    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn every_system_serves_the_functions_that_it_lists() {
    for system in shipped() {
        for function in system.functions.iter().chain(system.standard_functions) {
            let operations = format!(r#"workload.operations={{"{function}":1}}"#);
            let set = ["network.delay=1ms", "workload.think=300ms", &operations];
            let run = support::run(&scenario(&system, &set), 1, &[]);

            // If nothing was sent, the recovery phase has nothing to poll.
            let is_served = if *function == "poll" {
                run.operations.ok > 0
            } else {
                run.held.contains(&"progress".to_owned())
            };
            assert!(!is_wrong(&run) && is_served, "{system:?} {function}: {run}");
            assert!(
                !run.overview.failed.contains_key("malformed operation"),
                "{system:?} {function}"
            );
        }
    }
}
