//! Runs the protocol in elara. In production, another adapter gives it sockets and real timers.

use elara::prelude::*;

use super::protocol::{Action, Replica, VrMessage, VrTimer};

pub fn viewstamped() -> Cluster<Server> {
    let replicas = Nodes::new("replica", 3..=5, Server::new)
        .may_lose(AtMost::Minority)
        .role(|Server { replica, .. }| {
            (replica.view, if replica.leads { Role::Leader } else { Role::Follower })
        })
        .show(|server| Box::new(&server.replica));

    Cluster::new("viewstamped", replicas)
        .clients(&workload::REGISTER)
        .generation_name("view")
        .safeguard("log-transfer", "A new primary keeps its own log, which may lack commands.")
}

/// A replica, and the key-value store that it replicates.
pub struct Server {
    pub replica: Replica,
    map: ReplicatedMap,
}

impl Node for Server {
    type Message = VrMessage;
    type Timer = VrTimer;

    fn on_start(&mut self, ctx: &mut Context<'_, Self>) {
        self.perform_actions(ctx);
    }

    fn on_timer(&mut self, timer: VrTimer, ctx: &mut Context<'_, Self>) {
        self.replica.on_timer(timer);
        self.perform_actions(ctx);
    }

    fn on_message(&mut self, from: NodeId, message: VrMessage, ctx: &mut Context<'_, Self>) {
        self.replica.on_message(from.0, message);
        self.perform_actions(ctx);
    }

    fn on_request(&mut self, request: Request, ctx: &mut Context<'_, Self>) {
        if self.replica.leads {
            self.replica.propose(self.map.command(request));
            self.perform_actions(ctx);
        } else {
            ctx.reply(request.token, Reply::NotLeader(Some(NodeId(self.replica.primary()))));
        }
    }
}

impl Server {
    fn new(config: &NodeConfig) -> Self {
        let mut replica = Replica::new(config.id().0, config.cluster_size() as u32);
        replica.keeps_own_log = !config.is_on("log-transfer");
        Self { replica, map: ReplicatedMap::default() }
    }

    fn perform_actions(&mut self, ctx: &mut Context<'_, Self>) {
        for action in self.replica.take_actions() {
            match action {
                Action::Send(to, message) => ctx.send(NodeId(to), message),
                Action::SetTimer(timer, delay) => ctx.set_timer(timer, delay),
                Action::Execute(command) => _ = self.map.apply(&command, ctx.machine()),
                Action::Log(line) => ctx.note(|| line),
            }
        }
    }
}
