//! Real servers beside a service, such as its database.
//!
//! They are read by the parser of scenarios, and run on elara's kernel as those of a scenario do.
//! In the cluster they are the last of the other hosts. In process, the kernel runs on the thread
//! of the test, while the thread of the run waits for it.

use std::fmt::Display;
use std::sync::LazyLock;

use elara::checker::Checker;
use elara::internal::{HostRecord, HostResult, PlannedRun, Programs, read_recipes};
use elara::system::System;
use elara_base::node::host::Host;
use elara_base::primitives::ids::NodeId;
use elara_base::primitives::names::interned;
use elara_base::system::deployment::Deployment;
use elara_base::system::{HostRole, OtherHost, SystemConfig};
use elara_process::hosts::{self, ProgramHost};
use elara_process::servers::beside::{self, ProgramsOutside};
use elara_process::servers::checkers::of_servers;
use elara_sandbox::outside;

use crate::cluster::Cluster;
use crate::node::AsyncNode;

static PROGRAMS: LazyLock<ProgramsOutside> =
    LazyLock::new(|| ProgramsOutside { kernel: ProgramHost(hosts::servers().into()), outside });

impl<S: 'static, V: 'static> Cluster<S, V> {
    /// Adds a real server, which the other hosts reach by this name. It needs the feature `traced`,
    /// but the service itself may run in process.
    ///
    /// `recipe` is the name of a shipped server, such as `"postgresql"` or `"redis"`. Or it is the
    /// JSON of an entry of a scenario's `servers`: `{ "use": "postgresql", "setup": ".." }` changes
    /// a shipped one, and `{ "run": "..", "ready": { "port": 80 } }` is your own. Its commands
    /// start in the folder of your crate.
    ///
    /// The service, its clients and the faults begin when all servers are ready and set up. Faults
    /// hit a server as any node, and a supervisor starts it again if it exits.
    ///
    /// # Panics
    /// If the recipe is wrong, or if another host has this name.
    #[track_caller]
    pub fn server(mut self, name: &'static str, recipe: impl Display) -> Self {
        self.recipes.push((name, recipe.to_string()));
        let servers = match read_recipes(&self.recipes) {
            Ok(servers) => servers,
            Err(error) => panic!("{error}"),
        };

        let description = self.definition.edit();
        description.other_hosts.retain(|host| host.server_kind.is_none());
        for host in hosts_of(&servers) {
            self.check_host_name(host.name);
            self.check_host_name(host.server_kind.expect("it is a server"));
        }

        let description = self.definition.edit();
        description.other_hosts.extend(hosts_of(&servers));
        description.host = description.host.with_servers();
        description.servers = Some(servers);
        self
    }
}

fn hosts_of(servers: &Deployment) -> impl Iterator<Item = OtherHost> {
    servers.nodes().map(|(id, kind, _)| OtherHost {
        name: interned(&servers.host_name(id)),
        role: if kind.is_spared { HostRole::Spared } else { HostRole::Exposed },
        server_kind: Some(interned(&kind.name)),
    })
}

/// The machines of a run in process. `factory` builds the hosts that are no servers.
pub(crate) fn host(
    config: &SystemConfig,
    factory: impl Fn(NodeId) -> AsyncNode + 'static,
) -> Box<dyn Host> {
    beside::host(config, outside, factory)
}

/// Prepares this thread for the kernel, and calls `in_sandbox`, which makes the run.
pub(crate) fn around_run(
    planned: &PlannedRun<'_>,
    mut in_sandbox: impl FnMut() -> HostResult + Send,
) -> HostResult {
    let mut record = HostRecord::default();
    let of_kernel = PROGRAMS.kernel.around_run(planned, &mut || {
        record = in_sandbox()?;
        Ok(())
    })?;
    Ok(HostRecord { inputs: of_kernel.inputs, usage: of_kernel.usage, ..record })
}

pub(crate) fn checkers(servers: &Deployment) -> Vec<Box<dyn Checker>> {
    of_servers(Some(servers))
}

pub(crate) fn programs() -> &'static dyn Programs {
    &*PROGRAMS
}
