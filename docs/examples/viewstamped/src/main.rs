//! A property test of a consensus protocol: `docs/guides/property-tests.md`.
//!
//! `cargo test --example viewstamped` runs the test. `cargo run --example viewstamped` is elara's
//! command line for this protocol.

mod adapter;
mod protocol;

use adapter::viewstamped;

fn main() -> std::process::ExitCode {
    elara::cli::main(&[&viewstamped()])
}

#[cfg(test)]
mod tests {
    use std::iter::zip;

    use elara_proptest::cases;
    use proptest::proptest;

    use super::viewstamped;

    proptest! {
        #[test]
        fn replicas_agree(case in cases("docs/examples/viewstamped/scenario.json")) {
            let system = viewstamped()
                .always("committed-logs-agree", |nodes| {
                    nodes.pairs().all(|(a, b)| {
                        zip(a.committed(), b.committed()).all(|(x, y)| x == y)
                    })
                })
                .eventually("one-view", |nodes| nodes.pairs().all(|(a, b)| a.view == b.view))
                .sometimes("view-change", |nodes| nodes.iter().any(|replica| replica.view > 0));
            case.check(&system)?;
        }
    }
}
