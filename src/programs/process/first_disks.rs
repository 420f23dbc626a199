//! The disks with which real servers begin: the `files` of their kinds, and all that `init` has
//! written.
//!
//! They depend on neither the seed nor the devices of a scenario. So they are made once, for all
//! runs and all threads, and the result of `init` is also [cached](inputs::cached) for other
//! processes.
//!
//! Each server's `init` runs alone, in a cluster that has only the servers. So its result does not
//! depend on the other servers' commands, or on the number of other machines. If it looks at the
//! network, it runs again at its real address, and the result is cached for that cluster only.

use std::collections::VecDeque;
use std::env::consts::ARCH;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use elara_base::primitives::ids::NodeId;
use elara_base::primitives::time::Instant;
use elara_base::system::HostProfile;
use elara_base::system::deployment::{Deployment, Placeholders, ServerKind};
use elara_base::words::format_duration;
use elara_checkers::Checkers;
use elara_simulation::Simulation;
use elara_simulation::options::SimulationOptions;
use elara_simulation::world::cluster::Topology;
use elara_simulation::world::disk::DiskImage;
use elara_simulation::world::options::ClockOptions;

use crate::inputs::{self, RunInputs};
use crate::servers::init;
use crate::{address_of, has_host_error};

/// Identifies the code of elara that decides what `init` writes.
const BUILD: [&str; 3] = [env!("CARGO_PKG_VERSION"), env!("ELARA_SOURCES"), ARCH];

/// The virtual time in which `init` must end. It begins this long before time 0, so no file is from
/// the future.
const TIME_MAX: Duration = Duration::from_secs(600);

/// The number of deployments whose disks are kept in memory.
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

    let disks = make_disks(deployment);
    if let Some(inputs) = RunInputs::so_far()
        && !has_host_error()
    {
        cache.truncate(CACHED_MAX - 1);
        cache.push_front((deployment.clone(), inputs, disks.clone()));
    }
    disks
}

fn make_disks(deployment: &Deployment) -> DisksResult {
    let mut disks = Vec::new();
    for (index, (server, kind, _)) in deployment.nodes().enumerate() {
        // Any machines before it are not servers, and begin with empty disks.
        disks.resize(server.index(), DiskImage::default());
        disks.push(match kind.init {
            Some(_) => cached_disk(deployment, server, index)?,
            None => prepare(deployment, server)?,
        });
    }
    Ok(disks.into())
}

/// The disk of a server with `init`, which has this index among the servers. The index chooses its
/// random numbers.
fn cached_disk(deployment: &Deployment, server: NodeId, index: usize) -> Result<DiskImage, String> {
    let alone = servers_alone(deployment, server);
    let node = NodeId(index as u32);
    let ServerKind { init, files, command, .. } = alone.kind_of(node).expect("it is a server");
    let recipe = (init, files, &command.environment);
    let key = (BUILD, recipe, alone.host_name(node), index, alone.date);

    let bytes = inputs::cached(&key, &placement(deployment), || {
        let mut disk = prepare(&alone, node);
        if inputs::was_placement_seen() && placement(&alone) != placement(deployment) {
            disk = prepare(deployment, server);
        }
        disk.map(|disk| disk.to_bytes())
    })?;
    // A new disk takes the same way as a cached one, so that the two cannot differ.
    DiskImage::from_bytes(&bytes).map_or_else(|| prepare(deployment, server), Ok)
}

/// The servers without any other machines. The placeholders in the inputs of `init` are filled as
/// they are for `server` in the whole deployment.
fn servers_alone(deployment: &Deployment, server: NodeId) -> Deployment {
    let address = |machine| address_of(machine).to_string();
    let placeholders = Placeholders { deployment, machine: server, server, address };

    let mut servers = deployment.servers.clone();
    for ServerKind { init, files, command, .. } in &mut servers {
        let values = files.iter_mut().chain(&mut command.environment).map(|(_, value)| value);
        for text in values.chain(init) {
            *text = placeholders.fill(text).unwrap_or_else(|_| text.clone());
        }
    }
    Deployment { servers, date: deployment.date, ..Deployment::default() }
}

/// All that a program can learn about the cluster: the host names, and the kind of each server.
fn placement(deployment: &Deployment) -> (Vec<String>, Vec<(NodeId, &str)>) {
    let kinds = deployment.nodes().map(|(server, kind, _)| (server, kind.name.as_str()));
    (Topology::of_servers(deployment).names, kinds.collect())
}

/// Writes the files of a server and runs its `init`, in a separate simulation.
fn prepare(deployment: &Deployment, server: NodeId) -> Result<DiskImage, String> {
    let offset_ns = -(TIME_MAX.as_nanos() as i64);
    let options = SimulationOptions {
        cluster: Topology::of_servers(deployment),
        clock: ClockOptions { offset: (offset_ns, offset_ns), ..ClockOptions::default() },
        // The node only runs one command, without a supervisor or client programs. The clients wait
        // for a set-up that never ends, and the recovery phase, which would start the node again,
        // never comes.
        host: HostProfile { has_setup: true, ..HostProfile::RUST_NODES },
        duration: 2 * TIME_MAX,
        ..SimulationOptions::default()
    };

    // `unready` has the server if its `init` has not succeeded, with its output and the reason.
    let (host, unready) = init::host(deployment);
    let simulation = Simulation::with_host(options, host, Checkers::default());
    let disk = simulation.first_disk_at(server, Instant::ZERO + TIME_MAX);

    let unready = unready.borrow();
    let Some((lines, reason)) = unready.get(&server) else { return Ok(disk) };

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
