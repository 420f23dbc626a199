//! A property test of a consensus protocol: `docs/guides/property-tests.md`.
//!
//! `cargo test -p viewstamped` runs the test. `cargo run -p viewstamped` is elara's command line
//! for this protocol.

use viewstamped::adapter::viewstamped;

fn main() -> std::process::ExitCode {
    elara::cli::main(&[&viewstamped()])
}

#[cfg(test)]
mod tests {
    use elara_proptest::cases;
    use proptest::proptest;

    use super::viewstamped;

    proptest! {
        #[test]
        fn replicas_agree(case in cases()) {
            let system = viewstamped()
                .always("committed-logs-agree", |nodes| {
                    let logs = || nodes.iter().map(|node| node.replica.committed());
                    let longest = logs().max_by_key(|log| log.len()).unwrap_or_default();
                    logs().all(|log| longest.starts_with(log))
                })
                .eventually("one-view", |nodes| {
                    nodes.pairs().all(|(a, b)| a.replica.view == b.replica.view)
                })
                .sometimes("view-change", |nodes| nodes.iter().any(|node| node.replica.view > 0));
            case.check(&system)?;
        }
    }
}
