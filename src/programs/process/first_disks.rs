//! The disks with which real servers begin: the `files` of their kinds, and all that `init` has
//! written.
//!
//! They depend on neither the seed nor the devices of a scenario. So they are made once, for all
//! runs and all threads.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use elara_base::primitives::time::Instant;
use elara_base::system::HostProfile;
use elara_base::system::deployment::Deployment;
use elara_base::words::format_duration;
use elara_checkers::Checkers;
use elara_simulation::Simulation;
use elara_simulation::options::SimulationOptions;
use elara_simulation::world::cluster::Topology;
use elara_simulation::world::disk::DiskImage;
use elara_simulation::world::options::ClockOptions;

use crate::has_host_error;
use crate::inputs::RunInputs;
use crate::servers::init;

/// The virtual time in which `init` must end. It begins this long before time 0, so no file is from
/// the future.
const TIME_MAX: Duration = Duration::from_secs(600);

/// The number of deployments whose disks are cached.
const CACHED_MAX: usize = 8;

type DisksResult = Result<Arc<[DiskImage]>, String>;

static CACHE: Mutex<VecDeque<(Deployment, RunInputs, DisksResult)>> = Mutex::new(VecDeque::new());

/// The first disk of each server. An error says which of them could not be made, and why.
pub(crate) fn first_disks(deployment: &Deployment) -> DisksResult {
    // Other threads wait meanwhile, since they most likely need the same disks.
    let mut cache = CACHE.lock().unwrap_or_else(PoisonError::into_inner);
    for (cached, inputs, disks) in &*cache {
        // `try_reuse` checks that this run sees the real machine as the cached `init` did, and adds
        // the files that `init` has read to this run's inputs.
        if cached == deployment && inputs.try_reuse() {
            return disks.clone();
        }
    }

    let disks = run_init(deployment);
    if let Some(inputs) = RunInputs::so_far()
        && !has_host_error()
    {
        cache.truncate(CACHED_MAX - 1);
        cache.push_front((deployment.clone(), inputs, disks.clone()));
    }
    disks
}

/// Runs the `init` of each server in a separate simulation, and returns the resulting disks.
fn run_init(deployment: &Deployment) -> DisksResult {
    let offset_ns = -(TIME_MAX.as_nanos() as i64);
    let options = SimulationOptions {
        cluster: Topology::of_servers(deployment),
        clock: ClockOptions { offset: (offset_ns, offset_ns), ..ClockOptions::default() },
        // These nodes only run one command each, without a supervisor or client programs. The
        // clients wait for a set-up that never ends, and the recovery phase, which would start the
        // nodes again, never comes.
        host: HostProfile { has_setup: true, ..HostProfile::RUST_NODES },
        duration: 2 * TIME_MAX,
        ..SimulationOptions::default()
    };

    // `unready` has the servers whose `init` has not succeeded, with their output and the reason.
    let (host, unready) = init::host(deployment);
    let simulation = Simulation::with_host(options, host, Checkers::default());
    let disks = simulation.first_disks_at(Instant::ZERO + TIME_MAX);

    let unready = unready.borrow();
    let Some((&server, (lines, reason))) = unready.iter().next() else { return Ok(disks.into()) };

    let too_long =
        || format!("it did not end within {} of virtual time", format_duration(TIME_MAX));
    let kind = deployment.kind_of(server).expect("only servers have first disks");
    let lines: String = lines.iter().flat_map(|line| ["\n  | ", line]).collect();
    Err(format!(
        "the disk of {} cannot be prepared: {}{lines}\ncorrect `init` or `files` of `servers.{}`; \
         `init` runs without a network, and not as root",
        deployment.host_name(server),
        reason.clone().unwrap_or_else(too_long),
        kind.name
    ))
}
