//! The published crate omnipaxos as a node: a replicated map of keys to values.
//!
//! omnipaxos owns its [`storage`]. Each handler enters omnipaxos through the machine, so that the
//! storage finds the disk. omnipaxos needs ordered links and notice of each new connection.

use elara::prelude::*;
use omnipaxos::messages::Message as Wire;
use omnipaxos::storage::{Entry, NoSnapshot};
use omnipaxos::util::LogEntry;
use omnipaxos::{ClusterConfig, OmniPaxos, OmniPaxosConfig, ServerConfig};
use serde::{Deserialize, Serialize};

use crate::storage::DurableStorage;

mod storage;

/// The interval of omnipaxos' ticks.
const TICK: Duration = Duration::from_millis(10);

/// An entry of the log.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Command(Vec<u8>);

impl Entry for Command {
    type Snapshot = NoSnapshot;
}

/// A node: omnipaxos, and the map that results from its log.
#[derive(Default)]
struct Replica {
    syncs: bool,
    paxos: Option<OmniPaxos<Command, DurableStorage>>,
    applied: usize,
    map: ReplicatedMap,
}

impl Replica {
    /// Calls omnipaxos, sends its messages, and applies the decided entries. If the disk fails,
    /// omnipaxos panics, which ends the process, as in production.
    fn step(
        &mut self,
        ctx: &mut Context<'_, Self>,
        act: impl FnOnce(&mut OmniPaxos<Command, DurableStorage>),
    ) {
        let paxos = self.paxos.as_mut().expect("it is built at the start");
        let mut messages = Vec::new();
        let decided = ctx.machine().enter_or_exit(|| {
            act(paxos);
            paxos.take_outgoing_messages(&mut messages);
            paxos.read_decided_suffix(self.applied).unwrap_or_default()
        });
        for message in messages {
            let to = NodeId(message.get_receiver() as u32 - 1);
            ctx.send(to, message);
        }
        for entry in decided.unwrap_or_default() {
            if let LogEntry::Decided(Command(command)) = entry {
                self.applied += 1;
                self.map.apply(&command, ctx.machine());
            }
        }
    }
}

impl Node for Replica {
    type Message = Wire<Command>;
    type Timer = ();

    fn on_start(&mut self, ctx: &mut Context<'_, Self>) {
        let nodes = ctx.nodes().map(pid).collect();
        let cluster_config = ClusterConfig { configuration_id: 1, nodes, flexible_quorum: None };
        let server_config = ServerConfig { pid: pid(ctx.id()), ..ServerConfig::default() };
        let config = OmniPaxosConfig { cluster_config, server_config };
        self.paxos = ctx.machine().enter_or_exit(|| {
            let storage = DurableStorage::open(self.syncs).expect("the journal can be read");
            config.build(storage).expect("the configuration is valid")
        });
        ctx.set_timer((), TICK);
    }

    fn on_timer(&mut self, (): (), ctx: &mut Context<'_, Self>) {
        self.step(ctx, OmniPaxos::tick);
        ctx.set_timer((), TICK);
    }

    fn on_message(&mut self, _: NodeId, message: Self::Message, ctx: &mut Context<'_, Self>) {
        self.step(ctx, |paxos| paxos.handle_incoming(message));
    }

    fn on_link(&mut self, peer: NodeId, state: LinkState, ctx: &mut Context<'_, Self>) {
        if state == LinkState::Up {
            self.step(ctx, |paxos| paxos.reconnected(pid(peer)));
        }
    }

    fn on_request(&mut self, request: Request, ctx: &mut Context<'_, Self>) {
        let command = Command(self.map.command(request));
        self.step(ctx, |paxos| paxos.append(command).expect("no new members are awaited"));
    }
}

/// omnipaxos numbers nodes from 1.
fn pid(node: NodeId) -> u64 {
    u64::from(node.0) + 1
}

fn system() -> Cluster<Replica> {
    let replica = |config: &NodeConfig| Replica {
        syncs: config.is_on("synced-journal"),
        ..Replica::default()
    };
    let replicas = Nodes::new("replica", 3..=5, replica)
        .may_lose(AtMost::Minority)
        .show(|replica| replica.applied)
        .message_kind(|message| match message {
            Wire::SequencePaxos(message) => &message.msg,
            Wire::BLE(message) => &message.msg,
        });

    Cluster::new("omnipaxos", replicas)
        .clients(&workload::REGISTER)
        .ordered_links()
        .survives([Fault::Crash, Fault::PowerFailure])
        .safeguard(
            "synced-journal",
            "Nothing is synced: a loss of power takes back promises and accepted commands.",
        )
}

fn main() -> ExitCode {
    elara::cli::main(&[&system()])
}

#[cfg(test)]
mod tests {
    use elara::testing::{expect_ok_on, load_for};

    use super::*;

    #[test]
    fn it_survives_cuts_and_power_failures() {
        let scenario = load_for(&system(), "scenarios/cuts-and-power.json");
        expect_ok_on(&system(), &scenario, 1..=50);
    }
}
