//! Runs the protocol as a node of elara. In production, another adapter gives it sockets and real
//! timers.

use std::fmt;
use std::ops::Deref;

use elara::prelude::*;

use super::protocol::{Action, Replica, VrMessage, VrTimer};

static VIEWSTAMPED: Description = Description {
    about: "Viewstamped Replication, in memory.",
    promises: Some(&["linearizability", "progress"]),
    nodes_min: Some(3),
    generation_name: "view",
    survives: &["partition", "link", "pause"],
    ablations: &[Ablation {
        name: "log-transfer",
        about: "A new primary keeps its own log, though it may lack committed commands.",
        violates: &["linearizability"],
    }],
    ..Description::new("viewstamped")
};

pub fn viewstamped() -> OwnSystem<Server> {
    OwnSystem::described(&VIEWSTAMPED, |_, config| Server {
        keeps_own_log: config.is_off("log-transfer"),
        ..Server::default()
    })
    .role(|replica| (replica.view, if replica.leads { Role::Leader } else { Role::Follower }))
}

/// A replica, and the key-value store that it replicates.
#[derive(Default)]
pub struct Server {
    replica: Replica,
    map: ReplicatedMap,
    keeps_own_log: bool,
}

impl Message for VrMessage {}

impl Node for Server {
    type Message = VrMessage;
    type Timer = VrTimer;

    fn on_start(&mut self, ctx: &mut Context<'_, Self>) {
        self.replica = Replica::new(ctx.id().0, ctx.cluster_size() as u32);
        self.replica.keeps_own_log = self.keeps_own_log;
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

/// Invariants look at the replica.
impl Deref for Server {
    type Target = Replica;

    fn deref(&self) -> &Replica {
        &self.replica
    }
}

/// Counterexamples show the replica's fields.
impl fmt::Debug for Server {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.replica.fmt(f)
    }
}
