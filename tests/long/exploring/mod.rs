//! Sweeps, and the failures that they find: shrunk, grouped by cause, and explained.

mod branches;
mod causes;
mod chains;
mod chance;
mod crash_points;
mod crash_states;
mod fix_verdicts;
mod fixes;
mod proofs;
mod random_shrinks;
mod same_claims;
mod shrink;
mod shrink_causes;
mod shrinking_sweeps;
mod explanation;
mod true_explanations;
mod sweep;
mod trials;
mod animations;
mod late_notice;
mod lessons;
#[cfg(all(target_os = "linux", any(target_arch = "x86_64", target_arch = "aarch64")))]
mod stores;
#[cfg(all(target_os = "linux", any(target_arch = "x86_64", target_arch = "aarch64")))]
mod closures;
mod losses;
