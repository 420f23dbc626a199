//! The order of the passes: see the diagram in [`shrink`](crate::shrink).

use elara_run::report::RunReport;

use crate::shrink::{
    Shrinker, aim, explicit, forms, lists, nodes, operations, roles, simplify, slow, steps, times,
};
use crate::trials::has_script;

/// The maximal number of rounds, in case two edits undo each other.
const ROUNDS_MAX: usize = 20;
/// The number of seeds per candidate, including the scenario's own, in the first large cuts and in
/// the last rounds.
const SEEDS_PER_CANDIDATE: u64 = 4;
/// The number of seeds for removing faults and operations when nothing else helps: a chain of
/// elections repeats only with some seeds.
const SEEDS_FOR_LISTS: u64 = 16;
/// The number of seeds for any candidate if the nodes are real programs.
const SEEDS_OF_PROGRAMS: u64 = 2;

/// Runs all passes, on the [form](forms) that explains the failure best: an explicit order of
/// steps, or faults at given times. Each `try_` call of `forms` switches to that form if it still
/// fails.
pub(super) fn run_all(shrinker: &mut Shrinker<'_>, original_run: &RunReport) {
    // A stepped run is shrunk as steps. If claims explain it, times are tried first.
    if shrinker.best().steps.is_some()
        && (shrinker.shows_messages || !forms::try_times(shrinker, original_run))
    {
        // Converting the recovery phase into steps may lose the failure of a long list but keep
        // that of a short one, so it is tried before and after shrinking.
        forms::try_steps(shrinker);
        steps::run_passes(shrinker);
        if forms::try_steps(shrinker) {
            steps::run_passes(shrinker);
        }

        // The search for a missing fsync needs timed faults.
        let listed = shrinker.best.clone();
        if shrinker.shows_messages
            && forms::may_lack_fsync(shrinker)
            && forms::try_times(shrinker, original_run)
        {
            run_timed(shrinker);
            if !forms::may_lack_fsync(shrinker) || shrinker.runner.must_stop() {
                shrinker.restart_from(listed);
            }
        }
        return;
    }

    // A run that is stuck has many events, and only a short one is worth trying as steps.
    let is_liveness = shrinker.violation().property.is_liveness();
    let timed = shrinker.best.clone();
    if !is_liveness && forms::try_steps(shrinker) {
        steps::run_passes(shrinker);
        if !forms::mostly_waits(shrinker.best()) || shrinker.runner.must_stop() {
            return;
        }
        shrinker.restart_from(timed);
    }

    // Any change may hide the failure of a long run, so these are tried again after shrinking.
    try_short_backoff(shrinker);
    try_fifo_tasks(shrinker);
    run_timed(shrinker);
    try_short_backoff(shrinker);
    try_fifo_tasks(shrinker);

    // A shrunk run often still fails as steps, even if the long one did not.
    let timed = shrinker.best.clone();
    if forms::try_steps(shrinker) {
        steps::run_passes(shrinker);
        if forms::mostly_waits(shrinker.best()) || shrinker.runner.must_stop() {
            shrinker.restart_from(timed);
        }
    }
}

/// Tries to let TCP retransmit each second, instead of backing off as on Linux.
fn try_short_backoff(shrinker: &mut Shrinker<'_>) {
    if shrinker.best().network.has_linux_backoff() {
        shrinker.apply(|scenario| scenario.network.linux_backoff = None);
    }
}

/// Tries to run async tasks first in, first out, as tokio does. If the run still fails, the failure
/// needs no unusual order of tasks.
fn try_fifo_tasks(shrinker: &mut Shrinker<'_>) {
    if shrinker.best().host().has_tasks {
        shrinker.apply(|scenario| scenario.cpu.fifo_tasks = true);
    }
}

/// The passes for a run whose faults and operations have times.
fn run_timed(shrinker: &mut Shrinker<'_>) {
    explicit::fix_roles(shrinker);
    // A test script may rely on all that the scenario states, so only random faults can go.
    if has_script(shrinker.runner.system()) {
        shrinker.apply(explicit::fix_stream_ids);
        while lists::remove_random_faults(shrinker) {}
        return;
    }

    if shrinker.best().host().has_slow_events() {
        shrinker.seeds_max = SEEDS_OF_PROGRAMS;
        slow::cut(shrinker);
    }

    // However short a run of servers is, it has their start and their set-up.
    if shrinker.best().host().has_slow_start() {
        slow::finish(shrinker);
    } else {
        run_passes(shrinker);
    }
}

/// The passes for runs that take milliseconds once they are short.
fn run_passes(shrinker: &mut Shrinker<'_>) {
    while times::drop_end(shrinker) {}
    shrinker.apply_all(explicit::faults_and_operations(shrinker));
    aim::narrow_faults(shrinker);

    // Long runs are slow, so large cuts come before the passes that try single items. A cut can
    // hide a failure that depends on chance, so each is tried with several seeds.
    shrinker.seeds = SEEDS_PER_CANDIDATE;
    simplify::lower_all_limits(shrinker);
    while times::drop_beginning(shrinker) {}
    simplify::remove_randomness(shrinker);
    lists::remove_faults(shrinker);
    times::remove_idle_time(shrinker);
    operations::remove_unneeded(shrinker);
    run_rounds(shrinker);

    // Losses name files, whose numbers may change with each operation that is removed. So they stay
    // random until now.
    if explicit::fix_losses(shrinker) {
        run_rounds(shrinker);
    }
    if explicit::fix_message_fates(shrinker) {
        run_rounds(shrinker);
    }

    simplify::restore_limits(shrinker);
    explicit::fix_fault_targets(shrinker);
    simplify::normalize(shrinker);
    times::round(shrinker);
    while lists::remove_faults(shrinker) | operations::remove_unneeded(shrinker) {}
    explicit::fix_losses(shrinker);
    roles::target_by_role(shrinker);
}

/// Repeats all passes until none finds a simpler scenario. The last rounds try several seeds.
fn run_rounds(shrinker: &mut Shrinker<'_>) {
    // The passes run each candidate with this many seeds, to see whether it still fails.
    shrinker.seeds = 1;
    let mut has_stalled_before = false;

    for _ in 0..ROUNDS_MAX {
        let passes = [
            simplify::environment,
            simplify::lower_custom_limits,
            lists::remove_fates,
            lists::remove_faults,
            times::remove_idle_time,
            operations::remove_unneeded,
            lists::remove_clients,
            nodes::remove,
            times::drop_end,
            simplify::faults,
        ];
        if passes.map(|pass| pass(shrinker)).contains(&true) {
            continue;
        }
        if shrinker.runner.must_stop() {
            break;
        }

        // No pass has made progress, so more seeds are tried before the search gives up.
        if has_stalled_before {
            // The last resort: even more seeds, for two passes only. `|` runs both.
            shrinker.seeds = SEEDS_FOR_LISTS;
            if !(lists::remove_faults(shrinker) | operations::remove_unneeded(shrinker)) {
                break;
            }
        }
        has_stalled_before = true;
        shrinker.seeds = SEEDS_PER_CANDIDATE;
    }
    shrinker.seeds = 1;
}
